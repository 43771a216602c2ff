// The command line of `holdfast rotate`. See grammar.h.
#include <memory>

#include "base/text/shell_word.h"
#include "cli/arguments.h"
#include "cli/grammar.h"
#include "cli/rotate/rotate_command.h"

namespace holdfast {
namespace {

std::string arguments_to_repeat(const CLI::App& rotate) {
  std::string words;
  for (const CLI::Option* option : rotate.parse_order()) {
    if (option->get_name() == "--revoke") continue;
    if (!option->get_positional()) words += " " + option->get_name();
    if (option->get_expected_min() > 0) words += " " + shell_word(option->results().back());
  }
  return words;
}

}  // namespace

void describe_rotate(CLI::App& app, Parsed& parsed) {
  const auto out = std::make_shared<RotateCommand>();
  CLI::App* rotate = app.add_subcommand("rotate", "Change a password without locking anyone out");
  rotate->add_option("USER", out->user, "Whose password changes")->capture_default_str();
  add_server(*rotate, "Any node or gateway", out->server);
  rotate->add_flag("--revoke", out->revoke, "Revoke the old password, and close its connections");
  const auto add_file = [rotate](const char* name, std::string& path, const char* about) {
    rotate->add_option(name, path, about)->type_name("FILE")->transform(is_path())->check(is_given);
  };
  add_file("--password-file", out->password_file,
           "Take the new password from this file, or with - from standard input");
  add_directory(*rotate, out->directory,
                "The folder of 'holdfast init', which gets the new password");
  add_file("--save", out->save, "Keep the new password in this file instead");
  rotate->footer(
      "The first run adds a new password. Later runs show who still uses the old one, until\n"
      "--revoke ends the rotation. Each step can be interrupted and run again.\n"
      "The password to log in with is read from HOLDFAST_PASSWORD.\n");
  rotate->callback([&parsed, out, rotate] {
    out->arguments = arguments_to_repeat(*rotate);
    parsed.tool.run = [out] { return run_rotate(*out); };
  });
}

}  // namespace holdfast
