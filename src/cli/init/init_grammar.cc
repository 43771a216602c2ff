// The command lines of `holdfast init` and `holdfast replace`. See grammar.h.
#include <memory>

#include "cli/arguments.h"
#include "cli/grammar.h"
#include "cli/init/replace_command.h"
#include "cli/quantities.h"
#include "options/option_table.h"

namespace holdfast {
namespace {

void add_memory_limit(CLI::App& app, const std::string& about, std::string& out) {
  app.add_option("--memory", out, about)
      ->type_name("SIZE")
      ->check(is_given)
      ->check(has_unit("512mb or 8gb"))
      ->check([](const std::string& text) {
        Options trial;
        return find_option("memory.limit")->set(trial, text).message();
      });
}

void describe_replace(CLI::App& app, Parsed& parsed) {
  const auto out = std::make_shared<ReplaceCommand>();
  CLI::App* replace =
      app.add_subcommand("replace", "Put a new machine in the place of a dead or running one");
  replace->add_option("OLD", out->old_host, "The machine that leaves")->required();
  replace->add_option("NEW", out->new_host, "The machine that comes; OLD again if it is rebuilt")
      ->required();
  add_directory(*replace, out->directory, "The directory that 'holdfast init' wrote");
  replace->add_option("--host", out->any_host, "A running machine, if the directory names none")
      ->type_name("HOST");
  add_memory_limit(*replace, "The new machine's memory.limit, if not the old one's", out->memory);
  add_number(*replace, "--timeout", out->seconds, "How long to wait without progress",
             CLI::Range(1, 86'400), "SECONDS");
  add_access(*replace, out->access);
  replace->footer(
      "It writes the new machine's folder, prints what to run there, and waits until all copies\n"
      "are whole again. If it is interrupted, run it again.\n");
  replace->callback([&parsed, out] { parsed.tool.run = [out] { return run_replace(*out); }; });
}

}  // namespace

void describe_init(CLI::App& app, Parsed& parsed) {
  InitCommand& out = parsed.init;
  CLI::App* init = app.add_subcommand("init", "Write the files for a group or cluster of machines");
  init->add_option("ACTION", out.verb, "One of the actions below")
      ->required()
      ->check(CLI::IsMember({"group", "cluster", "add", "renew"}));
  init->add_option("HOST", out.hosts, "The name or IP address of each machine");
  add_directory(*init, out.directory, "Where the files go");
  CLI::Option* name =
      init->add_option("--name", out.names,
                       "A further name for all certificates, such as a load balancer's")
          ->type_name("HOST")
          ->allow_extra_args(false);
  CLI::Option* days = add_number(*init, "--days", out.days,
                                 "How long the machines' certificates last", CLI::Range(1, 3650));
  add_memory_limit(*init, "Each machine's memory.limit, such as 8gb; by default 70%", out.memory);
  init->add_flag("--no-tls", out.plain, "Leave out TLS, for a network that you trust")
      ->excludes(name)
      ->excludes(days);
  init->footer(
      "Actions:\n"
      "  group HOST...    Set up three to nine machines that each hold all the data\n"
      "  cluster HOST...  Set up three or more machines that divide the data\n"
      "  add HOST         Set up one more machine\n"
      "  renew            Make new certificates for all machines\n"
      "\nIt writes a folder for each machine, and prints what to run where. It connects to "
      "nothing,\n"
      "and overwrites nothing.\n");
  describe_replace(app, parsed);
}

}  // namespace holdfast
