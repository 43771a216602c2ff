// See cli.h.
#include "cli/cli.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <cstring>
#include <sstream>

#include "base/io/real_disk.h"
#include "cli/grammar.h"
#include "cli/notice.h"
#include "gateway/gateway_info.h"
#include "node/config/config.h"
#include "node/config/typed.h"
#include "node/exit_codes.h"
#include "server/commands/reference.h"

namespace holdfast {
namespace {

// `app` has parsed the command line, perhaps only in part.
RefuseCommand usage(const CLI::App& app, const std::string& message) {
  const auto& given = app.get_subcommands();
  const bool general = given.empty() || given.front()->get_name() == "help";
  const std::string help = general ? "--help" : "help " + given.front()->get_name();
  return {static_cast<int>(ExitCode::kUsage),
          message + "; 'holdfast " + help + "' shows the usage"};
}

// How many of the arguments are for the parser. The rest is a command for `holdfast cli` to send,
// whose words may look like options or lists.
int own_arguments(CLI::App& app, int argc, const char* const* argv) {
  if (argc < 2 || std::string_view(argv[1]) != "cli") return argc;
  int count = 2;
  while (count < argc && argv[count][0] == '-') {
    const CLI::Option* option = app.get_subcommand("cli")->get_option_no_throw(argv[count]);
    count += option != nullptr && option->get_items_expected_max() > 0 ? 2 : 1;
  }
  return std::min(count, argc);
}

// Refuses a word that is not a command, and suggests the nearest one; empty: it is a command.
std::string not_a_command(const CLI::App& app, std::string_view word, const std::string& error) {
  std::vector<std::string> names;
  for (const CLI::App* command : app.get_subcommands(nullptr)) names.push_back(command->get_name());
  if (std::ranges::find(names, word) != names.end()) return {};
  const std::vector<std::string_view> views(names.begin(), names.end());
  const std::string_view nearest = nearest_word(word, views);
  if (nearest.empty()) return usage(app, error).message;
  return error + "; did you mean '" + std::string(nearest) + "'?";
}

CliCommand help_about(const CLI::App& app, const std::string& topic) {
  const std::string unknown =
      topic.empty() ? "" : not_a_command(app, topic, "there is no command '" + topic + "'");
  if (!unknown.empty()) return RefuseCommand{static_cast<int>(ExitCode::kUsage), unknown};
  std::vector<const char*> words = {"holdfast", "--help"};
  if (!topic.empty()) words.insert(words.begin() + 1, topic.c_str());
  return parse_command_line(static_cast<int>(words.size()), words.data());
}

CliCommand decide(const CLI::App& app, Parsed& parsed) {
  if (app.get_subcommands().empty()) return parsed.run;
  const std::string& name = app.get_subcommands().front()->get_name();
  if (!parsed.run.config_path.empty() || !parsed.run.overrides.empty() || parsed.run.empty) {
    return usage(app, "the command '" + name + "' must come first, before its arguments");
  }
  if (parsed.tool.run) return parsed.tool;
  parsed.inspect.quiet = name == "verify";
  if (name == "help") return help_about(app, parsed.topic);
  if (name == "cli" && parsed.client.last_from_input && parsed.client.words.empty()) {
    return usage(app, "-x needs a command, as in: holdfast cli -x set KEY");
  }
  if (name == "cli" && parsed.client.scan && !parsed.client.words.empty()) {
    return usage(app, "--scan takes no command; choose keys with --pattern");
  }
  if (name == "init") return parsed.init;
  if (name == "cli") return parsed.client;
  if (name == "cluster") return parsed.cluster;
  if (name == "check") return parsed.check;
  if (name == "health") return parsed.health;
  if (name == "status") return parsed.status;
  if (name == "inspect" || name == "verify") return parsed.inspect;
  if (name == "rescue") return parsed.rescue;
  if (name == "rebalance" || name == "remove") return parsed.reshape;
  if (name == "found") return parsed.found;
  if (name == "relabel") return parsed.relabel;
  if (name == "upgrade") return parsed.upgrade;
  if (name == "import") return parsed.import;
  if (name == "cut-over") return parsed.cut_over;
  if (name == "compare") return parsed.compare;
  if (name == "backup") return parsed.backup;
  if (name == "restore" || name == "export") return parsed.restore;
  if (name == "demo") return parsed.demo;
  if (name == "version") return PrintCommand{version_text()};
  if (parsed.commands) return PrintCommand{command_reference()};
  if (parsed.metrics) return PrintCommand{metrics_reference().text()};
  return PrintCommand{parsed.man ? reference_man() : reference_yaml()};
}

// A first word that is neither a command nor a file; empty: it is one, or meant as one.
std::string unknown_command(const CLI::App& app, std::string_view word) {
  const bool plain =
      !word.empty() && word.front() != '-' &&
      word.find_first_not_of("abcdefghijklmnopqrstuvwxyz-") == std::string_view::npos;
  if (!plain || RealDisk().exists(std::string(word))) return {};
  return not_a_command(app, word, "there is no command or file '" + std::string(word) + "'");
}

// "-h HOST" is what redis-cli takes. To print the help and succeed would mislead a script.
bool takes_h_for_host(const CLI::App& app, int argc, const char* const* argv) {
  const auto& given = app.get_subcommands();
  if (given.empty() || given.front()->get_option_no_throw("--host") == nullptr) return false;
  for (int i = 2; i + 1 < argc; ++i) {
    if (std::string_view(argv[i]) == "-h" && argv[i + 1][0] != '-') return true;
  }
  return false;
}

// Names the first flag that the parser did not know, with a suggestion; empty: there is none.
std::string unknown_flag(const CLI::App& app) {
  const CLI::App& command = app.get_subcommands().empty() ? app : *app.get_subcommands().front();
  std::vector<std::string> flags;
  for (const CLI::Option* option : command.get_options()) {
    flags.insert(flags.end(), option->get_lnames().begin(), option->get_lnames().end());
  }
  for (const std::string& argument : app.remaining(true)) {
    const std::string flag = argument.substr(0, argument.find('='));
    const size_t dashes = flag.find_first_not_of('-');
    if (dashes == 0 || dashes == flag.npos) continue;
    const std::string name = flag.substr(dashes);
    const std::vector<std::string_view> views(flags.begin(), flags.end());
    const std::string error = "there is no option '" + flag + "'";
    if (name == "password" && command.get_option_no_throw("--user") != nullptr) {
      return error + " for this command; put the password into HOLDFAST_PASSWORD";
    }
    std::string meant(nearest_word(name, views));
    for (const std::string& each : flags) {
      if (meant.empty() && each.starts_with(name)) meant = each;
    }
    // Redis takes each of its settings as a flag.
    const OptionSpec* option = find_option(name);
    if (option != nullptr && command.get_option_no_throw("--set") != nullptr) {
      meant = "set " + std::string(option->name) + "=VALUE";
    }
    return meant.empty() ? usage(app, error).message
                         : fmt::format("{}; did you mean '--{}'?", error, meant);
  }
  return {};
}

ExitCode run_tool(const CliCommand& command) {
  if (const auto* check = std::get_if<CheckCommand>(&command)) return run_check(check->of);
  if (const auto* health = std::get_if<HealthCommand>(&command)) return run_health(health->of);
  if (const auto* client = std::get_if<ClientCommand>(&command)) return run_client(*client);
  if (const auto* local = std::get_if<LocalClusterCommand>(&command))
    return run_local_cluster(*local);
  if (const auto* init = std::get_if<InitCommand>(&command)) return run_init(*init);
  if (const auto* found = std::get_if<FoundCommand>(&command)) return run_found(*found);
  if (const auto* relabel = std::get_if<RelabelCommand>(&command)) return run_relabel(*relabel);
  if (const auto* tool = std::get_if<ToolCommand>(&command)) return tool->run();
  unset_option_variables();  // some tools start servers of their own
  if (const auto* inspect = std::get_if<InspectCommand>(&command)) {
    return inspect->quiet ? run_verify(*inspect) : run_inspect(*inspect);
  }
  if (const auto* rescue = std::get_if<RescueCommand>(&command)) return run_rescue(*rescue);
  if (const auto* reshape = std::get_if<ReshapeCommand>(&command)) return run_reshape(*reshape);
  if (const auto* upgrade = std::get_if<UpgradeCommand>(&command))
    return run_upgrade_finish(*upgrade);
  if (const auto* import = std::get_if<ImportCommand>(&command)) return run_import(*import);
  if (const auto* cut = std::get_if<CutOverCommand>(&command)) return run_cut_over(*cut);
  if (const auto* compare = std::get_if<CompareCommand>(&command)) return run_compare(*compare);
  if (const auto* backup = std::get_if<BackupCommand>(&command)) return run_backup(*backup);
  if (const auto* restore = std::get_if<RestoreCommand>(&command)) return run_restore(*restore);
  if (const auto* demo = std::get_if<DemoCommand>(&command)) return run_demo(*demo);
  std::fputs(std::get<PrintCommand>(command).text.c_str(), stdout);
  return ExitCode::kOk;
}

// Overwrites the user and password of a URL in the text.
void hide_login(char* text) {
  constexpr std::string_view kSlashes = "://";
  const std::string_view view = text;
  const size_t scheme = view.find(kSlashes), at = view.rfind('@');
  if (scheme < at && at != view.npos) std::fill(text + scheme + kSlashes.size(), text + at, '*');
}

}  // namespace

CliCommand parse_command_line(int argc, const char* const* argv) {
  CLI::App app;
  Parsed parsed;
  try {
    describe_command_line(app, parsed);
    const std::string unknown = argc > 1 ? unknown_command(app, argv[1]) : "";
    if (!unknown.empty()) return RefuseCommand{static_cast<int>(ExitCode::kUsage), unknown};
    const int own = own_arguments(app, argc, argv);
    app.parse(own, argv);
    parsed.client.words.insert(parsed.client.words.end(), argv + own, argv + argc);
  } catch (const CLI::Success& wanted) {  // --help, --version
    if (takes_h_for_host(app, argc, argv)) return usage(app, "-h asks for help; use --host");
    std::ostringstream out, error;
    app.exit(wanted, out, error);
    std::string text = out.str();
    if (text.ends_with("\n\n")) text.pop_back();
    if (const size_t gap = text.find("\n\n\n"); gap != text.npos)
      text.erase(gap, 1);  // hidden options
    return PrintCommand{text};
  } catch (const CLI::Error& error) {
    const std::string unknown = unknown_flag(app);
    if (!unknown.empty()) return RefuseCommand{static_cast<int>(ExitCode::kUsage), unknown};
    std::string text = error.what();  // The parser quotes what it could not take.
    hide_login(text.data());
    return usage(app, text);
  }
  return decide(app, parsed);
}

void hide_secrets(int argc, char** argv) {
  const auto takes_password = [](std::string_view flag) {
    return flag == "--password" || flag == "--pass" || flag == "-a" || flag == "-u" ||
           flag == "--uri";
  };
  for (int i = 1; i < argc; ++i) {
    std::string_view value = argv[i];
    hide_login(argv[i]);
    if (!takes_password(argv[i - 1])) {
      if (value.starts_with("--set=")) value.remove_prefix(std::strlen("--set="));
      const size_t equals = value.find('=');
      if (equals == value.npos) continue;
      const std::string_view key = value.substr(0, equals);
      const OptionSpec* option = find_option(key);
      if (!takes_password(key) && (option == nullptr || option->type != "secret")) continue;
      value.remove_prefix(equals + 1);
    }
    std::fill_n(argv[i] + (value.data() - argv[i]), value.size(), '*');
  }
}

int run_cli(int argc, const char* const* argv, const std::function<int(const RunCommand&)>& run) {
  const CliCommand command = parse_command_line(argc, argv);
  if (const auto* serve = std::get_if<RunCommand>(&command)) return run(*serve);
  if (const auto* status = std::get_if<StatusCommand>(&command)) return run_status(*status);
  const auto* refuse = std::get_if<RefuseCommand>(&command);
  if (argc > 2) remember_arguments({argv + 2, argv + argc});
  if (refuse == nullptr) return static_cast<int>(run_tool(command));
  std::fprintf(stderr, "holdfast: %s\n", refuse->message.c_str());
  return refuse->exit_code;
}

}  // namespace holdfast
