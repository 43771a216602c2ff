// See cli.h.
#include "node/cli.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <cstring>
#include <map>
#include <sstream>

#include "base/net.h"
#include "base/real_disk.h"
#include "base/version.h"
#include "gateway/gateway_info.h"
#include "node/config.h"
#include "node/exit_codes.h"
#include "node/typed.h"

namespace holdfast {
namespace {

constexpr const char* kAbout =
    "Holdfast, a durable key-value server that speaks the Redis protocol.\n";

constexpr const char* kFooter =
    "\nExamples:\n"
    "  holdfast conf/standalone.yaml                            serve on 127.0.0.1:6380\n"
    "  holdfast conf/standalone.yaml --set resp.port=7000 \\\n"
    "           --set data.dir=/var/lib/holdfast                another port and directory\n"
    "  holdfast conf/memory.yaml                                a cache: nothing is kept\n"
    "  holdfast check /etc/redis/redis.conf                     what would it serve with?\n"
    "  holdfast status --port 7000                              how is the server there?\n"
    "  holdfast verify /var/lib/holdfast                        is all of it whole?\n"
    "  holdfast reference > reference.yaml                      every option, explained\n"
    "\nSignals: SIGTERM and SIGINT stop in good order, SIGHUP opens the log file anew and\n"
    "loads changed certificates.\n"
    "\nExit codes: 0 stopped in good order; 64 wrong command line;\n"
    "65 damaged data; 69 address or directory not usable; 71 too few file descriptors;\n"
    "74 a write to the log failed; 78 wrong configuration.\n";

std::string version_text() {
  return "holdfast " + std::string(kHoldfastVersion) + " (commands of Redis " +
         std::string(kRedisVersion) + "), revision " + std::string(revision()) + "\n";
}

RefuseCommand usage(const std::string& message) {
  return {static_cast<int>(ExitCode::kUsage), message + "; 'holdfast --help' tells more"};
}

// What the parser fills.
struct Parsed {
  RunCommand run;
  CheckCommand check;
  HealthCommand health;
  StatusCommand status;
  InspectCommand inspect;
  RescueCommand rescue;
  ReshapeCommand reshape;
  ImportCommand import;
  CutOverCommand cut_over;
  CompareCommand compare;
  BackupCommand backup;
  RestoreCommand restore;
  bool man = false, metrics = false;
};

// Where no shell has replaced them: in a unit of systemd, in quotes, behind "=".
const CLI::Validator& is_path() {
  static const CLI::Validator path(
      [](std::string& text) {
        Result<std::string> typed = typed_path(text);
        if (typed.ok()) text = std::move(typed.value());
        return typed.status().message();
      },
      "");
  return path;
}

// An empty argument usually comes from a shell variable that is not set.
std::string is_given(const std::string& text) { return text.empty() ? "it is empty" : ""; }

void add_path(CLI::App& app, const char* name, std::string& out, const char* about) {
  app.add_option(name, out, about)->required()->transform(is_path())->check(is_given);
}

void add_configuration(CLI::App& app, RunCommand& out) {
  app.add_option("CONFIG", out.config_path, "Configuration file: YAML or redis.conf")
      ->transform(is_path())
      ->check(is_given);
  // Added first, so that the short forms below are appended to what it has filled in.
  app.add_option("--set", out.overrides, "Set any option; KEY@=FILE reads the value from a file")
      ->type_name("KEY=VALUE")
      ->allow_extra_args(false);
  const auto add_short_form = [&](const std::string& flag, const char* type, const char* about) {
    const auto add = [&out, flag](const std::string& value) {
      out.overrides.push_back(flag + "=" + value);
    };
    app.add_option_function<std::string>(flag, add, about)->type_name(type)->check(is_given);
  };
  add_short_form("--port", "PORT", "Port for clients (default: 6380)");
  add_short_form("--dir", "DIR", "Data directory (default: ./data)");
  add_short_form("--password", "TEXT", "Password that clients must give (default: none)");
}

// As people copy it from elsewhere: "redis://HOST", "HOST:PORT", "HOST/0".
std::string host_mistake(const std::string& text) {
  const Address address = Address::tcp(std::string(without_brackets(text)), 1);
  const bool is_host = text.find('/') == text.npos && Address::parse(address.to_string()).ok();
  return is_host ? "" : "\"" + text + "\" is no host; the port is --port";
}

void add_access(CLI::App& app, ServerChoice& out) {
  const std::string prefix = out.source ? "--source-" : "--";
  const std::string there = out.source ? " to the other server" : "";
  app.add_option(prefix + "user", out.user, "Log in" + there + " as this user");
  app.add_flag(prefix + "tls", out.tls, "Connect" + there + " with TLS");
  app.add_option(prefix + "cacert", out.ca_file, "Use TLS, and trust this authority")
      ->transform(is_path());
  app.add_option(prefix + "cert", out.cert_file, "Use TLS, and show this certificate")
      ->transform(is_path());
  app.add_option(prefix + "key", out.key_file, "Its key, if that is in a file of its own")
      ->transform(is_path());
}

void add_server(CLI::App& app, const std::string& about, ServerChoice& out) {
  app.add_option("--host", out.host, about)->capture_default_str()->check(host_mistake);
  app.add_option("--port", out.port, "Its port")->capture_default_str();
  add_access(app, out);
}

// The commands for a server that follows a Redis.
void describe_following(CLI::App& app, Parsed& out) {
  constexpr const char* kPassword = "The Redis's password is taken from REDISCLI_AUTH.\n";
  CLI::App* cut_over = app.add_subcommand(
      "cut-over", "Let a server take the place of the Redis that it follows (REPLICAOF)");
  add_server(*cut_over, "The server that follows", out.cut_over.server);
  add_access(*cut_over, out.cut_over.source);
  cut_over->add_flag(
      "--accept", out.cut_over.accept,
      "Go on although some of the data could not be taken, or the Redis still takes writes");
  cut_over->footer(std::string("The Redis refuses writes from then on. ") + kPassword);
  CLI::App* compare =
      app.add_subcommand("compare", "Tell whether two running servers have the same data");
  const auto is_address = [](const std::string& text) {
    return Address::parse(text).ok() ? "" : "\"" + text + "\" is not HOST:PORT";
  };
  compare
      ->add_option("SOURCE", out.compare.other,
                   "HOST:PORT of the other server; without it, the one that the server follows")
      ->check(is_address);
  add_server(*compare, "The server", out.compare.server);
  add_access(*compare, out.compare.source);
  compare->footer(std::string("Exit code 1: they differ, and the first keys that do are named. ") +
                  kPassword);
}

void describe_backup(CLI::App& app, Parsed& out) {
  // Not M, which may be months.
  const std::map<std::string, int64_t> units = {
      {"s", 1},      {"S", 1},      {"m", 60},         {"h", 3600},      {"H", 3600},
      {"d", 86'400}, {"D", 86'400}, {"w", 7 * 86'400}, {"W", 7 * 86'400}};
  const auto duration = CLI::AsNumberWithUnit(units, CLI::AsNumberWithUnit::CASE_SENSITIVE);
  constexpr int64_t kLongest = 100 * 366 * int64_t{86'400};
  const auto has_unit = [](const std::string& bytes) {
    return bytes.size() < 4 && bytes != "0" ? "is less than 1 kb a second; write a unit, as 64mb"
                                            : "";
  };
  CLI::App* backup = app.add_subcommand(
      "backup", "Copy what a running server, group or cluster has into a directory");
  add_path(*backup, "DIR", out.backup.directory, "The directory");
  add_server(*backup, "Any of its servers", out.backup.server);
  backup->add_flag("--follow", out.backup.follow,
                   "Go on with all that is written, until the command is ended");
  backup
      ->add_option("--rate", out.backup.bytes_per_second,
                   "Read each shard no faster than this, as 64mb a second")
      ->transform(CLI::AsSizeValue(false))
      ->check(has_unit);
  backup
      ->add_option("--renew", out.backup.renew_s,
                   "With --follow: begin a new copy after this time, as 1d")
      ->transform(duration)
      ->check(CLI::Range(int64_t{1}, kLongest))
      ->default_str("1d");
  backup
      ->add_option("--prune", out.backup.keep_s,
                   "Remove what is needed only for moments longer ago than this, as 7d")
      ->transform(duration)
      ->check(CLI::Range(int64_t{0}, kLongest));
  backup->footer("An interrupted backup resumes where it was. `holdfast verify DIR` checks it.\n");
  CLI::App* restore =
      app.add_subcommand("restore", "Put a backup into a running server, group or cluster");
  CLI::App* to_file = app.add_subcommand("export", "Make an RDB file of a backup");
  for (CLI::App* command : {restore, to_file}) {
    add_path(*command, "DIR", out.restore.directory, "The directory of the backup");
    command->add_option("--to", out.restore.moment,
                        "Take what there was at that time, as \"2026-12-20 07:30:00\"");
    command->add_option("--entry", out.restore.entry,
                        "Take what there was after that entry of the log (OPLOG, WHY)");
  }
  add_server(*restore, "The server", out.restore.server);
  restore->add_flag("--replace", out.restore.replace, "Replace keys that are there already");
  restore->add_flag("--exact", out.restore.exact,
                    "Replace them, and delete keys that the backup does not have");
  add_path(*to_file, "FILE", out.restore.export_path, "The file to make");
  to_file->add_flag("--no-field-expiry", out.restore.no_field_expiry,
                    "Leave out when hash fields expire, for Valkey and Redis before 7.4");
}

void describe(CLI::App& app, Parsed& out) {
  app.set_help_flag("-h,--help", "Print this help");
  app.set_version_flag("-v,--version", version_text());
  app.require_subcommand(0, 1);
  add_configuration(app, out.run);
  app.add_flag("--empty", out.run.empty,
               "Start a new store although a Redis has left its data in that directory");
  CLI::App* check = app.add_subcommand("check", "Tell what a configuration says, and its mistakes");
  add_configuration(*check, out.check.of);
  check->footer("Starts nothing and makes nothing. Exit code 78: it is wrong.\n");
  CLI::App* health = app.add_subcommand("health", "Check that a server on this machine is ready");
  add_configuration(*health, out.health.of);
  health->footer(
      "Give it the same file, options and environment as the server. It prints one line and takes\n"
      "at most 3 seconds. Exit code 0: the server is ready; 1: it is not.\n");
  CLI::App* status = app.add_subcommand("status", "Ask a running server how it is");
  add_server(*status, "Its address", out.status.server);
  status->add_flag("--json", out.status.json, "Print JSON, for programs");
  status->footer(
      "Any node or gateway of a cluster or group tells of all of it. Exit code 1: something is "
      "wrong.\n"
      "A password is taken from the environment: HOLDFAST_PASSWORD.\n");
  CLI::App* rebalance =
      app.add_subcommand("rebalance", "Spread slots and copies over a cluster's nodes");
  rebalance->add_flag("--plan", out.reshape.plan, "Only tell what would move");
  CLI::App* remove =
      app.add_subcommand("remove", "Let others have what a cluster's node has, so that it can go");
  remove->add_option("NODE", out.reshape.node, "Its number")
      ->required()
      ->check(CLI::PositiveNumber);
  for (CLI::App* command : {rebalance, remove}) {
    add_server(*command, "Any server of the cluster", out.reshape.server);
    command->add_flag("--wait", out.reshape.wait, "Wait until it is done, or makes no progress");
    command->footer("Exit code 1: it is not done yet, and what is left is printed.\n");
  }
  CLI::App* import = app.add_subcommand(
      "import", "Put what a Redis or Valkey has saved into a running server or cluster");
  add_path(*import, "FILE", out.import.path,
           "A dump.rdb, appendonlydir or appendonly.aof; -: standard input");
  add_server(*import, "The server", out.import.server);
  import->add_flag("--check", out.import.check, "Only read it");
  import->add_flag("--replace", out.import.replace, "Replace keys that are there already");
  import->add_option("--to", out.import.moment,
                     "Of an append-only log, take what there was at that time");
  import
      ->add_option("--db", out.import.db,
                   "Only the file's database of this number, into database 0")
      ->check(CLI::NonNegativeNumber);
  import->footer("Exit code 1: some keys were left out, and are named.\n");
  describe_following(app, out);
  describe_backup(app, out);
  CLI::App* reference = app.add_subcommand("reference", "Print every option as YAML");
  CLI::Option* man = reference->add_flag("--man", out.man, "As a manual page: holdfast.yaml(5)");
  reference->add_flag("--metrics", out.metrics, "Every figure of INFO instead, and what it means")
      ->excludes(man);
  CLI::App* version = app.add_subcommand("version", "Print the version");
  CLI::App* inspect = app.add_subcommand("inspect", "Tell what is in a stopped server's data");
  CLI::App* verify =
      app.add_subcommand("verify", "Check every byte of a stopped server's data, or of a backup");
  for (CLI::App* command : {inspect, verify}) {
    add_path(*command, "DIR", out.inspect.directory, "Its directory (engine.type disk)");
    command->footer("Never writes. Exit code 65: something is damaged.\n");
  }
  CLI::App* rescue = app.add_subcommand(
      "rescue", "Make a single server's store of one copy of a group that is lost");
  add_path(*rescue, "FROM", out.rescue.from, "The copy: a stopped node's data.dir");
  add_path(*rescue, "TO", out.rescue.to, "A new directory");
  rescue->footer(
      "Take the copy whose log is longest: what others answered behind its end is lost.\n");
  inspect->add_flag("--log", out.inspect.log, "Each record of the log, too");
  inspect->add_flag("--records", out.inspect.records, "Each live record, too");
  // Commands that are made later would have the footer, too. In these two people find examples.
  for (CLI::App* command : {&app, reference, version}) {
    command->footer(kFooter);
  }
}

CliCommand decide(const CLI::App& app, Parsed& parsed) {
  if (app.get_subcommands().empty()) return parsed.run;
  const std::string& name = app.get_subcommands().front()->get_name();
  if (!parsed.run.config_path.empty() || !parsed.run.overrides.empty() || parsed.run.empty) {
    return usage("the command '" + name + "' must come first, before its arguments");
  }
  parsed.inspect.quiet = name == "verify";
  if (name == "check") return parsed.check;
  if (name == "health") return parsed.health;
  if (name == "status") return parsed.status;
  if (name == "inspect" || name == "verify") return parsed.inspect;
  if (name == "rescue") return parsed.rescue;
  if (name == "rebalance" || name == "remove") return parsed.reshape;
  if (name == "import") return parsed.import;
  if (name == "cut-over") return parsed.cut_over;
  if (name == "compare") return parsed.compare;
  if (name == "backup") return parsed.backup;
  if (name == "restore" || name == "export") return parsed.restore;
  if (name == "version") return PrintCommand{version_text()};
  if (parsed.metrics) return PrintCommand{metrics_reference().text()};
  return PrintCommand{parsed.man ? reference_man() : reference_yaml()};
}

// A first word that is neither a command nor a file; empty: it is one, or meant as one.
std::string unknown_command(const CLI::App& app, std::string_view word) {
  const bool plain =
      !word.empty() && word.front() != '-' &&
      word.find_first_not_of("abcdefghijklmnopqrstuvwxyz-") == std::string_view::npos;
  if (!plain || RealDisk().exists(std::string(word))) return {};
  std::vector<std::string> names;
  for (const CLI::App* command : app.get_subcommands(nullptr)) names.push_back(command->get_name());
  if (std::ranges::find(names, word) != names.end()) return {};
  const std::vector<std::string_view> views(names.begin(), names.end());
  const std::string_view nearest = nearest_word(word, views);
  const std::string hint = nearest.empty() ? "" : "; did you mean '" + std::string(nearest) + "'?";
  return "there is no command or file '" + std::string(word) + "'" + hint;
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
    std::string meant(nearest_word(name, views));
    for (const std::string& each : flags) {
      if (meant.empty() && each.starts_with(name)) meant = each;
    }
    // Redis takes each of its settings as a flag.
    const OptionSpec* option = find_option(name);
    if (option != nullptr && command.get_option_no_throw("--set") != nullptr) {
      meant = "set " + std::string(option->name) + "=VALUE";
    }
    const std::string error = "there is no option '" + flag + "'";
    return meant.empty() ? usage(error).message : error + "; did you mean '--" + meant + "'?";
  }
  return {};
}

ExitCode run_tool(const CliCommand& command) {
  if (const auto* check = std::get_if<CheckCommand>(&command)) return run_check(check->of);
  if (const auto* health = std::get_if<HealthCommand>(&command)) return run_health(health->of);
  unset_option_variables();  // some tools start servers of their own
  if (const auto* inspect = std::get_if<InspectCommand>(&command)) {
    const bool backup = inspect->quiet && is_backup(inspect->directory);
    return backup ? verify_backup(inspect->directory) : run_inspect(*inspect);
  }
  if (const auto* rescue = std::get_if<RescueCommand>(&command)) return run_rescue(*rescue);
  if (const auto* reshape = std::get_if<ReshapeCommand>(&command)) return run_reshape(*reshape);
  if (const auto* import = std::get_if<ImportCommand>(&command)) return run_import(*import);
  if (const auto* cut = std::get_if<CutOverCommand>(&command)) return run_cut_over(*cut);
  if (const auto* compare = std::get_if<CompareCommand>(&command)) return run_compare(*compare);
  if (const auto* backup = std::get_if<BackupCommand>(&command)) return run_backup(*backup);
  if (const auto* restore = std::get_if<RestoreCommand>(&command)) return run_restore(*restore);
  std::fputs(std::get<PrintCommand>(command).text.c_str(), stdout);
  return ExitCode::kOk;
}

}  // namespace

CliCommand parse_command_line(int argc, const char* const* argv) {
  CLI::App app(kAbout, "holdfast");
  Parsed parsed;
  try {
    describe(app, parsed);
    const std::string unknown = argc > 1 ? unknown_command(app, argv[1]) : "";
    if (!unknown.empty()) return RefuseCommand{static_cast<int>(ExitCode::kUsage), unknown};
    app.parse(argc, argv);
  } catch (const CLI::Success& wanted) {  // --help, --version
    std::ostringstream out, error;
    app.exit(wanted, out, error);
    std::string text = out.str();
    if (text.ends_with("\n\n")) text.pop_back();
    return PrintCommand{text};
  } catch (const CLI::Error& error) {
    const std::string unknown = unknown_flag(app);
    if (!unknown.empty()) return RefuseCommand{static_cast<int>(ExitCode::kUsage), unknown};
    return usage(error.what());
  }
  return decide(app, parsed);
}

void hide_secrets(int argc, char** argv) {
  for (int i = 1; i < argc; ++i) {
    std::string_view value = argv[i];
    if (std::string_view(argv[i - 1]) != "--password") {
      if (value.starts_with("--set=")) value.remove_prefix(std::strlen("--set="));
      const size_t equals = value.find('=');
      if (equals == value.npos) continue;
      const std::string_view key = value.substr(0, equals);
      const OptionSpec* option = find_option(key);
      if (key != "--password" && (option == nullptr || option->type != "secret")) continue;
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
  if (refuse == nullptr) return static_cast<int>(run_tool(command));
  std::fprintf(stderr, "holdfast: %s\n", refuse->message.c_str());
  return refuse->exit_code;
}

}  // namespace holdfast
