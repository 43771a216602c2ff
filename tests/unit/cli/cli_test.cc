// The command line: each form gives its command; mistakes are refused with exit code 64.
#include "cli/cli.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <string>
#include <vector>

#include "base/version.h"
#include "cli/status/status_command.h"
#include "gateway/gateway_info.h"
#include "node/config/config.h"
#include "node/exit_codes.h"
#include "resp/protocol/resp_client.h"

namespace holdfast::cli_test {
namespace {

CliCommand parse(std::vector<const char*> args) {
  args.insert(args.begin(), "holdfast");
  return parse_command_line(static_cast<int>(args.size()), args.data());
}

template <typename T>
T parsed(std::vector<const char*> args) {
  const CliCommand command = parse(std::move(args));
  REQUIRE(std::holds_alternative<T>(command));
  return std::get<T>(command);
}

}  // namespace

TEST_CASE("cli: found and relabel") {
  CHECK(parsed<FoundCommand>({"found", "--seconds", "5"}).seconds == 5);
  const auto relabel = parsed<RelabelCommand>({"relabel", "staging", "a.yaml"});
  CHECK(relabel.name == "staging");
  CHECK(relabel.of.config_path == "a.yaml");
  CHECK(std::holds_alternative<RefuseCommand>(parse({"relabel"})));
  CHECK(std::holds_alternative<RefuseCommand>(parse({"relabel", ""})));
}

TEST_CASE("cli: a configuration and its overrides") {
  CHECK(parsed<RunCommand>({"a.yaml"}).config_path == "a.yaml");
  CHECK(parsed<RunCommand>({"a.yaml"}).overrides.empty());
  using Strings = std::vector<std::string>;
  CHECK(parsed<RunCommand>({"a.yaml", "--set", "resp.port=1", "--set=resp.bind=a b"}).overrides ==
        Strings{"resp.port=1", "resp.bind=a b"});
  const RunCommand first = parsed<RunCommand>({"--set", "slowlog.slower_than_us=-1", "a.yaml"});
  CHECK(first.config_path == "a.yaml");
  CHECK(first.overrides == Strings{"slowlog.slower_than_us=-1"});
}

TEST_CASE("cli: a server needs no file, and has short forms for three options") {
  CHECK(parsed<RunCommand>({}).config_path.empty());
  CHECK(parsed<RunCommand>({"--password", "status", "--dir=d", "--set", "a=b", "--port", "1"})
            .overrides ==
        std::vector<std::string>{"a=b", "--port=1", "--dir=d", "--password=status"});
}

TEST_CASE("cli: secrets are overwritten, and nothing else") {
  std::vector<std::string> args = {"holdfast",
                                   "--password",
                                   "a=b",
                                   "--password=c",
                                   "--set",
                                   "http.password=d",
                                   "--set=cluster.secret=e",
                                   "--set",
                                   "resp.password@=f",
                                   "--dir=g"};
  std::vector<char*> argv;
  argv.reserve(args.size());
  for (std::string& each : args) argv.push_back(each.data());
  hide_secrets(static_cast<int>(argv.size()), argv.data());
  CHECK(args == std::vector<std::string>{"holdfast", "--password", "***", "--password=*", "--set",
                                         "http.password=*", "--set=cluster.secret=*", "--set",
                                         "resp.password@=f", "--dir=g"});
}

TEST_CASE("cli: a mistyped command or flag gets a suggestion") {
  const auto refusal = [](std::vector<const char*> args) {
    return parsed<RefuseCommand>(std::move(args)).message;
  };
  CHECK(refusal({"stauts"}) == "there is no command or file 'stauts'; did you mean 'status'?");
  CHECK(refusal({"stauts", "--port", "7000"}) == refusal({"stauts"}));
  CHECK(refusal({"xyzzy"}) ==
        "there is no command or file 'xyzzy'; 'holdfast --help' shows the usage");
  CHECK(refusal({"status", "--password", "x"}).ends_with("into HOLDFAST_PASSWORD"));
  CHECK(refusal({"--prot", "7"}) == "there is no option '--prot'; did you mean '--port'?");
  CHECK(refusal({"--pasword=x"}) == "there is no option '--pasword'; did you mean '--password'?");
  CHECK(refusal({"-p", "7"}).ends_with("did you mean '--port'?"));
  CHECK(refusal({"status", "--jsno"}).ends_with("did you mean '--json'?"));
  CHECK(refusal({"--maxmemory", "1gb"}).ends_with("did you mean '--set memory.limit=VALUE'?"));
  CHECK(parsed<RunCommand>({"src"}).config_path == "src");  // it is there
}

TEST_CASE("cli: check takes what serving takes, and tells who said what") {
  const auto check = parsed<CheckCommand>({"check", "a.yaml", "--set", "resp.port=1"});
  CHECK(check.of.config_path == "a.yaml");
  CHECK(check.of.overrides.size() == 1);
  CHECK(parsed<CheckCommand>({"check"}).of.config_path.empty());
  CHECK(parsed<HealthCommand>({"health", "--port", "1"}).of.overrides[0] == "--port=1");

  const auto config = load_config_text("resp: {port: 7, password: hunter2}\n", "x.yaml",
                                       {"cluster.secret=hunter2", "log.level=debug"});
  const std::string text = format_config(config.value());
  const auto line = [&text](const std::string& key) {
    const size_t start = text.find("\n" + key + ": ") + 1;
    return text.substr(start, text.find('\n', start) - start);
  };
  CHECK(line("resp.port").ends_with("  # x.yaml:1"));
  CHECK(line("log.level").starts_with("log.level: debug "));
  CHECK(line("log.level").ends_with("  # --set log.level"));
  CHECK(line("data.dir").ends_with("  # default"));
  CHECK(text.find("hunter2") == std::string::npos);
  // Whoever takes it for a file is told that the secrets are missing.
  CHECK(load_config_text(text, "y", {}).status().message().find("resp.password") !=
        std::string::npos);
  CHECK(load_config_text(format_config(Config()), "y", {}).ok());
}

TEST_CASE("cli: status") {
  CHECK(parsed<StatusCommand>({"status"}).server.host == "127.0.0.1");
  CHECK(parsed<StatusCommand>({"status"}).server.port == 6380);
  const StatusCommand other = parsed<StatusCommand>({"status", "--host", "::1", "--port", "7"});
  CHECK(other.server.host == "::1");
  CHECK(other.server.port == 7);
  CHECK(parsed<RefuseCommand>({"status", "--port", "70000"}).exit_code == 64);
}

TEST_CASE("cli: the words of a command to send bypass the parser") {
  const auto client =
      parsed<ClientCommand>({"cli", "-h", "a", "-3", "--db=2", "set", "-p", "[1,2]"});
  CHECK(client.server.host == "a");
  CHECK(client.server.port == 6380);
  CHECK(client.db == 2);
  CHECK(client.words == std::vector<std::string>{"set", "-p", "[1,2]"});
  CHECK(parsed<RefuseCommand>({"cli", "-x"}).exit_code == 64);
  CHECK(parsed<RefuseCommand>({"cli", "-p"})
            .message.ends_with("'holdfast help cli' shows the usage"));
  CHECK(parsed<LocalClusterCommand>({"cluster", "status"}).verb == "status");
  CHECK(parsed<RefuseCommand>({"cluster", "stauts"}).exit_code == 64);
}

TEST_CASE("cli: texts to print") {
  CHECK(parsed<PrintCommand>({"reference"}).text == reference_yaml());
  CHECK(parsed<PrintCommand>({"reference", "--man"}).text == reference_man());
  CHECK(parsed<PrintCommand>({"reference", "--metrics"}).text == metrics_reference().text());
  CHECK(parsed<PrintCommand>({"version"})
            .text.starts_with("holdfast " + std::string(kHoldfastVersion)));
  CHECK(parsed<PrintCommand>({"version"}).text.ends_with(", revision unknown\n"));
  CHECK(parsed<PrintCommand>({"--version"}).text == parsed<PrintCommand>({"version"}).text);
  const std::string help = parsed<PrintCommand>({"--help"}).text;
  CHECK(help == parsed<PrintCommand>({"-h"}).text);
  CHECK(help.ends_with(".\n"));
  for (const char* word : {"--set", "Examples:", "status", "reference", "Exit codes:"}) {
    CHECK(help.find(word) != std::string::npos);
  }
  CHECK(parsed<PrintCommand>({"status", "--help"}).text.find("--port") != std::string::npos);
  CHECK(parsed<PrintCommand>({"restore", "--help"}).text.find("Examples:") == std::string::npos);
}

TEST_CASE("cli: refusals are one line and have an exit code") {
  for (const std::vector<const char*>& args : {std::vector<const char*>{"--bad"},
                                               {"a.yaml", "b.yaml"},
                                               {"a.yaml", "status"},
                                               {"status", "version"},
                                               {"a.yaml", "--set"},
                                               {"--password", ""},
                                               {""},
                                               {"--port", "1", "status"},
                                               {"status", "x"}}) {
    const RefuseCommand refuse = parsed<RefuseCommand>(args);
    CHECK(refuse.exit_code == 64);
    CHECK(refuse.message.find('\n') == std::string::npos);
  }
  CHECK(parsed<RefuseCommand>({"inspect"}).exit_code == 64);
  CHECK(parsed<RefuseCommand>({"verify", "/data", "--deep"}).exit_code == 64);
  CHECK(parsed<InspectCommand>({"verify", "/data"}).quiet);
  const auto inspect = parsed<InspectCommand>({"inspect", "--log", "/data"});
  CHECK(inspect.directory == "/data");
  CHECK(inspect.log);
  CHECK(!inspect.records);
  CHECK(!inspect.quiet);
}

TEST_CASE("cli: paths, times and sizes are what people mean by them, or refused") {
  const std::string home = std::getenv("HOME");
  CHECK(parsed<BackupCommand>({"backup", "~/b"}).directory == home + "/b");
  CHECK(parsed<RestoreCommand>({"restore", "d", "--cacert=~/ca"}).server.ca_file == home + "/ca");
  CHECK(parsed<RestoreCommand>({"export", "d", "~/x.rdb"}).export_path == home + "/x.rdb");
  CHECK(parsed<ImportCommand>({"import", "-"}).path == "-");
  for (const char* host : {"::1", "[::1]", "db-1.example", "127.0.0.1"}) {
    CHECK(parsed<StatusCommand>({"status", "--host", host}).server.host == host);
  }
  CHECK(parsed<BackupCommand>({"backup", "d", "--prune", "7d", "--renew", "2H"}).keep_s ==
        7 * 86'400);
  CHECK(parsed<BackupCommand>({"backup", "d", "--renew", "3600s"}).renew_s == 3600);
  CHECK(parsed<BackupCommand>({"backup", "d", "--rate", "64mb"}).bytes_per_second == 64 << 20);
  for (const std::vector<const char*>& args : {std::vector<const char*>{"backup", "gs://bucket/x"},
                                               {"backup", "$HOME/x"},
                                               {"backup", ""},
                                               {"export", "d", "https://host/x.rdb"},
                                               {"verify", "${DIR}"},
                                               {"${DIR}/holdfast.yaml"},
                                               {"backup", "d", "--prune", "6M"},
                                               {"backup", "d", "--prune", "-5d"},
                                               {"backup", "d", "--renew", "0"},
                                               {"backup", "d", "--renew", "soon"},
                                               {"backup", "d", "--rate", "64"},
                                               {"backup", "d", "--port", "6380x"},
                                               {"status", "--host", "127.0.0.1:6380"},
                                               {"status", "--host", "redis://127.0.0.1"},
                                               {"status", "--host", ""}}) {
    CAPTURE(args.back());
    CHECK(parsed<RefuseCommand>(args).exit_code == 64);
  }
}

TEST_CASE("cli: whoever asks a server may name a user, also at the other one") {
  CHECK(parsed<StatusCommand>({"status", "--user", "ops"}).server.user == "ops");
  CHECK(parsed<BackupCommand>({"backup", "d", "--user", "ops"}).server.user == "ops");
  const auto cut = parsed<CutOverCommand>(
      {"cut-over", "--user", "a", "--source-user", "b", "--source-tls", "--source-cacert", "/ca"});
  CHECK(cut.server.user == "a");
  CHECK(!cut.server.tls);
  CHECK(cut.source.user == "b");
  CHECK(cut.source.tls);
  CHECK(cut.source.ca_file == "/ca");
  CHECK(parsed<CompareCommand>({"compare"}).other.empty());
  CHECK(parsed<CompareCommand>({"compare", "h:1", "--source-user", "b"}).source.user == "b");
  CHECK(parsed<RefuseCommand>({"compare", "6379"}).exit_code == 64);

  ServerChoice other;
  other.source = true;
  other.key_file = "/key";
  CHECK(other.credentials().status().message() == "--source-key: needs --source-cert, too");
}

TEST_CASE("cli: run_cli gives the server's exit code on") {
  const char* args[] = {"holdfast", "a.yaml", "--set", "b=c"};
  int calls = 0;
  const int code = run_cli(4, args, [&calls](const RunCommand& command) {
    ++calls;
    CHECK(command.overrides.size() == 1);
    return 74;
  });
  CHECK(code == 74);
  CHECK(calls == 1);
}

TEST_CASE("status: INFO in short") {
  CHECK(format_status("# Server\r\nholdfast_version:0.1.0\r\nprocess_id:7\r\n\r\n# Clients\r\n"
                      "connected_clients:3\r\nmaxclients:100\r\n# Keyspace\r\n"
                      "db0:keys=5,expires=1,avg_ttl=0\r\ndb10:keys=1,expires=0,avg_ttl=0\r\n") ==
        "server    version 0.1.0, pid 7\n"
        "clients   connected 3, at most 100\n"
        "db0       keys=5,expires=1,avg_ttl=0\n"
        "db10      keys=1,expires=0,avg_ttl=0\n");
  CHECK(format_status("") == "");
  CHECK(format_status("garbage\r\n:::\r\n\r\n") == "");
}

TEST_CASE("status: INFO for programs") {
  CHECK(info_json("# Server\r\nversion:7\r\nodd:a \"b\"\\\r\n\r\nno colon\r\n") ==
        R"({"version":"7","odd":"a \"b\"\\"})");
  CHECK(info_json("") == "{}");
}

TEST_CASE("status: a server that is not there") {
  RespClient client{{}};
  CHECK(client.connect("127.0.0.1", 1).message() == "connect to 127.0.0.1:1: Connection refused");
}

TEST_CASE("status: a cluster, for people and for programs") {
  ClusterStatus cluster;
  cluster.revision = 12;
  cluster.nodes = {{11, "up", "h:1", 1, 1, 30}, {12, "down", "h:2", 0, 1, -1}};
  cluster.shards = {{1, "0-16383", "active", 3, 11, 2, {{11, 0}, {12, -1, true}}}};
  cluster.problems = {{"node 12", "node 12 (h:2) is down"}};
  CHECK(format_cluster(cluster, false) ==
        "cluster   revision 12\n"
        "\n"
        " node  state     address                primaries copies  silent ms\n"
        "   11  up        h:1                            1      1         30\n"
        "   12  down      h:2                            0      1          -\n"
        "\n"
        "shard  view       epoch  primary  copies (entries behind)  slots\n"
        "    1  active         3       11  11 (0) 12 (-)            0-16383\n");
  CHECK(format_cluster(cluster, true).find("\033[31mdown") != std::string::npos);
  CHECK(
      cluster_json(cluster) ==
      R"({"revision":12,"nodes":[{"node":11,"state":"up","address":"h:1","primaries":1,"copies":1,)"
      R"("silent_ms":30},{"node":12,"state":"down","address":"h:2","primaries":0,"copies":1,)"
      R"("silent_ms":null}],"shards":[{"shard":1,"slots":"0-16383","view":"active","epoch":3,)"
      R"("primary":11,"write_quorum":2,"copies":[{"node":11,"behind":0,"stalled":false},)"
      R"({"node":12,"behind":null,"stalled":true}]}],)"
      R"("problems":["node 12 (h:2) is down"]})");
}

}  // namespace holdfast::cli_test
