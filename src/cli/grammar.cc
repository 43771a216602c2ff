// See grammar.h.
#include "cli/grammar.h"

#include <algorithm>
#include <memory>
#include <vector>

#include "base/net/net.h"
#include "base/version.h"
#include "cli/arguments.h"
#include "cli/backup/place_argument.h"
#include "cli/cluster/local_layout.h"
#include "cli/server_url.h"

namespace holdfast {
namespace {

constexpr const char* kAbout =
    "Holdfast, a durable key-value server that speaks the Redis protocol.\n";

constexpr const char* kFooter =
    "Examples:\n"
    "  holdfast                                      serve on 127.0.0.1:6380, data in ./data\n"
    "  holdfast cli set greeting hello               send it a command\n"
    "  holdfast --port 6381 --dir other              start a second server\n"
    "  holdfast holdfast.yaml --set log.level=debug  use a file, and override one option\n"
    "  holdfast check /etc/redis/redis.conf          show the settings that a file gives\n"
    "  holdfast status --port 6381                   report on a running server\n"
    "  holdfast reference                            describe every option\n"
    "  holdfast help backup                          describe one command\n"
    "\nEnvironment: HOLDFAST_RESP_PORT sets the option resp.port, and so on for every option.\n"
    "HOLDFAST_RESP_PASSWORD_FILE reads the value from a file. The environment overrides the\n"
    "configuration file, and the command line overrides both.\n"
    "\nSignals: SIGTERM and SIGINT stop the server cleanly. SIGHUP reopens the log file and\n"
    "reloads changed certificates.\n"
    "\nExit codes: 0 clean stop; 64 wrong command line; 65 damaged data; 69 address or directory\n"
    "not usable; 71 too few file descriptors; 74 a write to disk failed; 78 wrong configuration.\n";

struct HelpTask {
  const char* heading;
  std::vector<std::string> commands;
};

// The help lists the commands in this order. Those that are missing here come last.
std::vector<HelpTask> help_tasks() {
  return {{"Try it", {"cli", "demo", "cluster", "bench"}},
          {"Set it up", {"init", "check", "found"}},
          {"Watch it", {"status", "health", "dismiss"}},
          {"Change it while it runs", {"replace", "remove", "rebalance", "rotate", "upgrade"}},
          {"Back up and restore", {"backup", "restore", "verify"}},
          {"Move data in and out", {"import", "compare", "cut-over", "export"}},
          {"Work on a stopped server's data", {"inspect", "rescue", "relabel"}},
          {"Look things up", {"help", "reference", "version"}}};
}

// Groups the commands by task, and shows an option's value by its name alone, without the parser's
// types and checks.
class PlainHelp : public CLI::Formatter {
 public:
  PlainHelp() {
    label("Positionals", "Arguments");
    label("SUBCOMMAND", "COMMAND");
  }
  std::string make_option_opts(const CLI::Option* option) const override {
    if (option->get_positional() || option->get_items_expected_max() == 0) return {};
    const std::string type = option->get_type_name();
    return " " + type.substr(0, type.find(':'));
  }
  std::string make_option_desc(const CLI::Option* option) const override {
    const std::string value = option->get_default_str();
    const bool shown = !value.empty() && option->get_items_expected_max() > 0;
    return option->get_description() + (shown ? " (default: " + value + ")" : "");
  }
  std::string make_subcommands(const CLI::App* app, CLI::AppFormatMode /*mode*/) const override {
    std::vector<const CLI::App*> left = app->get_subcommands(nullptr);
    std::string out = left.empty() ? "" : "\nSubcommands:\n";  // Scripts look for this heading.
    for (const HelpTask& task : help_tasks()) {
      std::string lines;
      for (const std::string& name : task.commands) {
        const auto command = std::ranges::find(left, name, &CLI::App::get_name);
        if (command == left.end()) continue;
        lines += make_subcommand(*command);
        left.erase(command);
      }
      if (!lines.empty()) out.append("\n").append(task.heading).append(":\n").append(lines);
    }
    if (!left.empty()) out += "\nOther commands:\n";
    for (const CLI::App* command : left) out += make_subcommand(command);
    return out;
  }
};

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
  add_short_form("--password", "PASSWORD", "Password that clients must give (default: none)");
}

void describe_client(CLI::App& app, ClientCommand& out) {
  CLI::App* cli = app.add_subcommand("cli", "Send commands to a server, or open a prompt");
  cli->set_help_flag("--help", "Print this help");
  // This is only for the help. The words themselves bypass the parser: see own_arguments().
  cli->add_option("WORDS", out.words, "A command and its arguments, after all options");
  // Added first, so that the options below override its parts.
  const auto take_url = [&out](const std::string& text) {
    const Result<ServerUrl> parsed = ServerUrl::parse(text);
    if (!parsed.ok()) throw CLI::ValidationError("--uri", parsed.status().message());
    const ServerUrl& url = parsed.value();
    out.server.host = url.address.host;
    out.server.port = url.address.port;
    out.server.user = url.user;
    out.server.password = url.password;
    out.server.tls = out.server.tls || url.tls;
    out.db = static_cast<uint32_t>(std::max(url.db, 0));
  };
  cli->add_option_function<std::string>("-u,--uri", take_url,
                                        "The server, as redis[s]://USER:PASSWORD@HOST:PORT/DB")
      ->type_name("URL");
  add_server(*cli, "The server's host", out.server);
  cli->add_option("-s,--socket", out.socket, "Connect to this unix socket instead")
      ->type_name("PATH")
      ->transform(is_path());
  cli->add_option("-a,--pass", out.server.password, "The password; HOLDFAST_PASSWORD is safer")
      ->type_name("PASSWORD");
  cli->add_flag("--askpass", out.ask_password, "Ask for the password");
  cli->add_option("-n,--db", out.db, "Use this database")->type_name("N");
  cli->add_flag("-3,--resp3", out.resp3, "Speak RESP3");
  cli->add_flag("-x,--stdin", out.last_from_input, "Read the last argument from standard input");
  cli->add_flag("-e,--fail", out.stop_at_error, "Stop at an error reply, with exit code 1");
  CLI::Option* scan = cli->add_flag("--scan", out.scan, "List the keys, with SCAN");
  cli->add_option("--pattern", out.pattern, "List only the keys that match")
      ->type_name("GLOB")
      ->needs(scan);
  add_number(*cli, "--count", out.count, "How many keys each SCAN looks at", CLI::PositiveNumber)
      ->needs(scan);
  CLI::Option* raw = cli->add_flag("--raw", out.raw, "Print bare replies, as in a pipe");
  cli->add_flag("--no-raw", out.formatted, "Print types and quotes, as at a terminal")
      ->excludes(raw);
  cli->add_flag("-c,--no-auth-warning")->group("");  // redis-cli needs them to behave as this does
  cli->footer(
      "Without a command, it reads commands from standard input, one to a line. At a terminal\n"
      "it shows a prompt, with history and completion. It follows a cluster's redirections.\n"
      "Exit code 1: the connection failed, or with -e, a reply was an error.\n"
      "\nExamples:\n"
      "  holdfast cli set greeting \"hello world\"\n"
      "  holdfast cli -p 7380 subscribe news\n"
      "  holdfast cli -x set picture < picture.png\n");
}

void describe_cluster(CLI::App& app, LocalClusterCommand& out) {
  CLI::App* cluster = app.add_subcommand("cluster", "Run a cluster on this machine, to try it out");
  cluster->option_defaults()->take_last();
  cluster->add_option("ACTION", out.verb, "One of the actions below")
      ->required()
      ->check([](const std::string& word) {
        constexpr std::string_view kActions[] = {"start",   "stop", "status", "kill",
                                                 "restart", "grow", "logs"};
        return std::ranges::count(kActions, word) > 0 ? "" : "there is no action '" + word + "'";
      });
  cluster->add_option("NODE", out.argument, "A name such as s1, c1 or g1, or a number such as 11");
  add_directory(*cluster, out.directory, "The cluster's directory");
  const auto add_size = [&](const char* flag, const std::string& name, int usual,
                            const char* about) {
    const auto add = [&out, name](const std::string& value) {
      out.layout.push_back(name + "=" + value);
    };
    cluster->add_option_function<std::string>(flag, add, about)
        ->type_name("N")
        ->default_str(std::to_string(usual));
  };
  const LocalLayout usual;
  add_size("--base-port", "base", usual.base, "The first gateway's port; the others are above it");
  add_size("--coordinators", "coordinators", usual.coordinators,
           "How many; with 0, the storage nodes are a group");
  add_size("--storage", "storage", usual.storage, "How many storage nodes");
  add_size("--gateways", "gateways", usual.gateways, "How many gateways");
  cluster->add_flag("--nbd", out.nbd, "Let the gateways offer volumes over NBD, without a login");
  add_size("--shards", "shards", usual.shards, "How many shards divide the keys");
  add_size("--replicas", "replicas", 3, "How many copies each shard has");
  cluster->add_option("--set", out.settings, "Set an option on every node")
      ->type_name("KEY=VALUE")
      ->allow_extra_args(false)
      ->take_all();
  cluster
      ->add_option("--program", out.program,
                   "Start the nodes with this holdfast, such as an older one")
      ->type_name("FILE")
      ->transform(is_path());
  cluster->add_option("--called", out.called)->group("");
  cluster->footer(
      "Actions:\n"
      "  start             Start the nodes in the background, and wait until they serve\n"
      "  stop              Stop all nodes; their data stays\n"
      "  status            List the nodes and the shards\n"
      "  kill NODE         Kill a node with SIGKILL\n"
      "  restart NODE|all  Restart a node as soon as the others can do without it, or all in turn\n"
      "  grow N            Add N storage nodes; 'holdfast rebalance' gives them data\n"
      "  logs NODE         Print a node's log\n"
      "\nA directory keeps the ports, nodes and settings with which its cluster was started.\n");
}

void describe_identities(CLI::App& app, Parsed& out) {
  CLI::App* found = app.add_subcommand("found", "Let empty nodes begin a new group or cluster");
  add_server(*found, "Host of any of the first nodes", out.found.server);
  add_number(*found, "--seconds", out.found.seconds, "How long to wait for the nodes",
             CLI::PositiveNumber);
  found->footer(
      "First make sure that the nodes are not empty because their disks are not mounted. It "
      "changes\n"
      "nothing at a node that has data. Exit code 1: the node is still waiting.\n");
  CLI::App* relabel = app.add_subcommand("relabel", "Give a cloned disk a new identity");
  relabel->add_option("NAME", out.relabel.name, "A name for the clone, such as staging")
      ->required()
      ->check(is_given);
  add_configuration(*relabel, out.relabel.of);
  relabel->footer(
      "Run it for each node of the clone before you start any, with the node's settings and the\n"
      "same NAME. The clone and the original then refuse each other. It is safe to repeat.\n");
}

void describe_upgrade(CLI::App& app, UpgradeCommand& out) {
  CLI::App* upgrade = app.add_subcommand("upgrade", "Finish an upgrade, and switch on new formats");
  upgrade->add_option("ACTION", "The only action is 'finish'")
      ->required()
      ->check(CLI::IsMember({"finish"}));
  add_server(*upgrade, "Host of the server, or of any node", out.server);
  upgrade->footer(
      "Run it when all nodes and gateways have the new release. It switches on all that earlier\n"
      "releases cannot read, without restarts. Exit code 1: a node is older, or does not "
      "answer.\n");
}

// The commands for a server that follows a Redis.
void describe_following(CLI::App& app, Parsed& out) {
  constexpr const char* kPassword = "The other server's password is read from REDISCLI_AUTH.\n";
  CLI::App* cut_over =
      app.add_subcommand("cut-over", "Make a server take over from the Redis that it replicates");
  add_server(*cut_over, "Host of the server that takes over", out.cut_over.server);
  add_access(*cut_over, out.cut_over.source);
  cut_over->add_flag("--accept", out.cut_over.accept,
                     "Proceed even if data, users or settings are missing, or Redis cannot be "
                     "made to refuse writes");
  cut_over->footer(std::string("Redis refuses writes from then on.\n") + kPassword);
  CLI::App* compare = app.add_subcommand("compare", "Compare the data of two running servers");
  const auto is_address = [](const std::string& text) {
    return Address::parse(text).ok() ? "" : "\"" + text + "\" is not HOST:PORT";
  };
  compare
      ->add_option("SOURCE", out.compare.other,
                   "HOST:PORT of the other server (default: the one being replicated)")
      ->check(is_address);
  add_server(*compare, "The server's host", out.compare.server);
  add_access(*compare, out.compare.source);
  compare->footer(std::string("Exit code 1: the data differs; the first such keys are listed.\n") +
                  kPassword);
}

}  // namespace

std::string version_text() {
  return "holdfast " + std::string(kHoldfastVersion) + " (commands of Redis " +
         std::string(kRedisVersion) + "), revision " + std::string(revision()) + "\n";
}

void describe_command_line(CLI::App& app, Parsed& out) {
  app.name("holdfast");
  app.description(kAbout);
  app.formatter(std::make_shared<PlainHelp>());
  app.set_help_flag("-h,--help", "Print this help");
  app.set_version_flag("-v,--version", version_text(), "Print the version");
  app.require_subcommand(0, 1);
  add_configuration(app, out.run);
  app.add_flag("--empty", out.run.empty,
               "Start with no data, even if the directory has data saved by Redis");
  describe_client(app, out.client);
  describe_cluster(app, out.cluster);
  describe_init(app, out);
  describe_rotate(app, out);
  describe_identities(app, out);
  CLI::App* check =
      app.add_subcommand("check", "Print the settings of a configuration, or its mistakes");
  add_configuration(*check, out.check.of);
  check->footer("Nothing is started or written. Exit code 78: the configuration is wrong.\n");
  CLI::App* health = app.add_subcommand("health", "Check that a server on this machine is ready");
  add_configuration(*health, out.health.of);
  health->footer(
      "Give it the same file, options and environment as the server. It prints one line and takes\n"
      "at most 3 seconds. Exit code 0: the server is ready; 1: it is not.\n");
  describe_status(app, out);
  describe_bench(app, out);
  CLI::App* rebalance =
      app.add_subcommand("rebalance", "Spread a cluster's data evenly over its nodes");
  rebalance->add_flag("--dry-run,--plan", out.reshape.plan, "Only show what would move");
  CLI::App* remove =
      app.add_subcommand("remove", "Move a node's data to the others, so that it can be stopped");
  remove->add_option("NODE", out.reshape.node, "The node's number")
      ->required()
      ->check(CLI::PositiveNumber);
  remove->add_flag("--forget", out.reshape.forget,
                   "Take a node that has stopped for good off the cluster's list");
  for (CLI::App* command : {rebalance, remove}) {
    add_server(*command, "Host of any node of the cluster", out.reshape.server);
    command->add_flag("--wait", out.reshape.wait,
                      "Wait until the work is done or stops making progress");
    command->footer("Exit code 1: the work is not finished; what remains is printed.\n");
  }
  describe_import(app, out.import);
  describe_upgrade(app, out.upgrade);
  describe_following(app, out);
  describe_backup(app, out.backup, out.restore);
  CLI::App* demo =
      app.add_subcommand("demo", "Start a small cluster, kill its primary, and count lost writes");
  add_number(*demo, "--seconds", out.demo.seconds, "How long the clients write",
             CLI::Range(1, 120));
  demo->footer("Uses a temporary directory. Exit code 1: an acknowledged write was lost.\n");
  CLI::App* reference = app.add_subcommand("reference", "Describe every option, as YAML");
  CLI::Option* man =
      reference->add_flag("--man", out.man, "Print the manual page holdfast.yaml(5) instead");
  reference->add_flag("--metrics", out.metrics, "Describe every field of INFO and /metrics instead")
      ->excludes(man);
  reference->add_flag("--commands", out.commands, "Describe Holdfast's own commands instead")
      ->excludes(man)
      ->excludes("--metrics");
  CLI::App* version = app.add_subcommand("version", "Print the version");
  CLI::App* inspect = app.add_subcommand("inspect", "Describe a stopped server's data directory");
  CLI::App* verify =
      app.add_subcommand("verify", "Check every byte of a stopped server's data, or of a backup");
  add_path(*inspect, "DIR", out.inspect.directory, "The directory (engine.type disk only)");
  add_backup_place(*verify, out.inspect.directory, "The directory (engine.type disk only)");
  for (CLI::App* command : {inspect, verify}) {
    command->footer("Nothing is written. Exit code 65: something is damaged.\n");
  }
  CLI::App* rescue = app.add_subcommand(
      "rescue", "Convert a lost group's or shard's copy into a single server's data");
  add_path(*rescue, "FROM", out.rescue.from,
           "A stopped node's data.dir, or data that was set aside");
  add_path(*rescue, "TO", out.rescue.to, "A new directory");
  rescue->footer(
      "Choose the copy with the longest log: writes acknowledged after its end are lost.\n"
      "Each shard of a storage node goes to TO/shard-N.\n");
  inspect->add_flag("--log", out.inspect.log, "Also list every record of the write-ahead log");
  inspect->add_flag("--records", out.inspect.records, "Also list every live record");
  app.add_subcommand("help", "Print this help, or that of a command")
      ->add_option("COMMAND", out.topic, "The command to describe");
  // Set last, because a subcommand inherits the footer that its parent has when it is added.
  for (CLI::App* command : {&app, reference, version}) command->footer(kFooter);
}

}  // namespace holdfast
