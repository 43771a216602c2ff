// Options from the environment, from files of their own, and from --port, --dir and --password.
#include <doctest/doctest.h>

#include <algorithm>
#include <cctype>
#include <set>
#include <string>
#include <vector>

#include "base/io/real_disk.h"
#include "base/process.h"
#include "node/config/config.h"
#include "tests/support/scratch_directory.h"

namespace holdfast::config_environment_test {
namespace {

using Strings = std::vector<std::string>;

Config good(const Environment& environment, const Strings& overrides = {},
            std::string_view text = "mode: standalone\n") {
  const Result<Config> config = load_config_text(text, "x.yaml", overrides, nullptr, environment);
  REQUIRE(config.status().message() == "");
  return config.value();
}

std::string errors(const Environment& environment, const Strings& overrides = {}) {
  return load_config("", overrides, nullptr, environment).status().message();
}

}  // namespace

TEST_CASE("environment: wins over the file, and loses to the command line") {
  const Environment environment = {{"HOLDFAST_RESP_PORT", "2"},
                                   {"HOLDFAST_RESP_BIND", "::1, 127.0.0.1\r"},
                                   {"HOLDFAST_LOG_FILE", "/no/such/log"}};
  const Config config = good(environment, {}, "resp.port: 1\n");
  CHECK(config.options.resp_port == 2);
  CHECK(config.options.resp_bind == Strings{"::1", "127.0.0.1"});
  CHECK(config.options.log.file == "/no/such/log");
  CHECK(config.places.at(find_option("resp.port")) == "HOLDFAST_RESP_PORT");
  CHECK(good(environment, {"resp.port=3"}).options.resp_port == 3);
  CHECK(good(environment, {"--port=4"}).options.resp_port == 4);
  CHECK(errors({{"HOLDFAST_RESP_PORT", "x"}}).starts_with("HOLDFAST_RESP_PORT: \"x\" is not"));
  CHECK(errors({}, {"--port=x"}).starts_with("--port: \"x\" is not a port"));
}

TEST_CASE("environment: every option has variables of its own") {
  std::set<std::string> names;
  for (const OptionSpec& option : option_table()) {
    std::string name = "HOLDFAST_";
    for (const char c : option.name) name += c == '.' ? '_' : static_cast<char>(std::toupper(c));
    CAPTURE(name);
    CHECK(names.insert(name).second);
    CHECK(names.insert(name + "_FILE").second);
    const auto config = load_config("", {}, nullptr, {{name, "1"}});
    CHECK((config.ok() ? config.value().is_set(option.name) : true));
    CHECK(errors({{name + "_FILE", "/"}}).starts_with(name + "_FILE: read /"));
  }
}

TEST_CASE("environment: variables of Kubernetes and of tools are no options") {
  const Config config = good({{"HOLDFAST_PORT", "tcp://10.0.0.1:6380"},
                              {"HOLDFAST_SERVICE_HOST", "10.0.0.1"},
                              {"HOLDFAST_GATEWAY_PORT", "tcp://10.0.0.1:6380"},
                              {"HOLDFAST_GATEWAY_PORT_6380_TCP_PORT", "6380"},
                              {"HOLDFAST_HTTP_SERVICE_PORT_WEB", "9380"},
                              {"HOLDFAST_FAIL_FILE", "wal"},
                              {"HOLDFAST_NO_URING", "1"}});
  CHECK(config.options.external.empty());
  CHECK(config.warnings.empty());
}

TEST_CASE("environment: a likely mistake gets a warning") {
  for (const auto& [name, meant] :
       Environment{{"HOLDFAST_TLS_CRT_FILE", "did you mean HOLDFAST_TLS_CERT_FILE?"},
                   {"HOLDFAST_MAXMEMORY", "did you mean HOLDFAST_MEMORY_LIMIT?"},
                   {"HOLDFAST_RESP_SOMETHING_QUITE_DIFFERENT", "lists all options"},
                   {"HOLDFAST_PASSWORD", "set HOLDFAST_RESP_PASSWORD"}}) {
    const Strings warnings = good({{name, "1"}}).warnings;
    REQUIRE(warnings.size() == 1);
    CAPTURE(warnings[0]);
    CHECK(warnings[0].ends_with(meant));
  }
  const Config config = good({{"HOLDFAST_RESP_PASSWORD", ""}}, {}, "resp.password: kept\n");
  CHECK(config.options.resp_password == "kept");
  CHECK(config.warnings == Strings{"HOLDFAST_RESP_PASSWORD is empty and is ignored"});
}

TEST_CASE("environment: a mistake that would misplace data or open the server is refused") {
  for (const auto& [name, meant] : Environment{{"HOLDFAST_DIR", "DATA_DIR"},
                                               {"HOLDFAST_DATADIR", "DATA_DIR"},
                                               {"HOLDFAST_DATA_PATH", "DATA_DIR"},
                                               {"HOLDFAST_ACLFILE", "RESP_ACL_FILE"},
                                               {"HOLDFAST_REQUIREPASS_FILE", "RESP_PASSWORD_FILE"},
                                               {"HOLDFAST_CLUSTER_SECRT", "CLUSTER_SECRET"}}) {
    CHECK(errors({{name, "x"}}) ==
          name + " is not an option; did you mean HOLDFAST_" + meant + "?");
  }
  CHECK(good({{"HOLDFAST_DIR", "x"}}, {"--dir=x"}).options.data_dir == "x");
  CHECK(errors({{"HOLDFAST_DIR", "x"}, {"HOLDFAST_DATA_DIR", "y"}}) != "");
  for (const std::string name :
       {"HOLDFAST_RESP_PASSWORD", "HOLDFAST_RESP_PASSWORD_FILE", "HOLDFAST_DATA_DIR"}) {
    CHECK(errors({{name, ""}}) == name + " is empty; give it a value, or unset it");
    CHECK(errors({{name, ""}}, {"--password=word", "--dir=x"}) == "");
  }
  CHECK(errors({{"HOLDFAST_PORT", "6380"}, {"HOLDFAST_SOURCE_PASSWORD", ""}}) == "");
}

TEST_CASE("secret files: a space at the end stays, with a warning") {
  const ScratchDirectory scratch;
  const std::string path = scratch.path() + "/secret";
  REQUIRE(RealDisk().replace_file(path, std::string_view("word \r\n")).ok());
  const Config config = good({{"HOLDFAST_RESP_PASSWORD_FILE", path}}, {}, "http.port: 0\n");
  CHECK(config.options.resp_password == "word ");
  REQUIRE(config.warnings.size() == 1);
  CHECK(config.warnings[0].starts_with(path + " begins or ends with a space"));
}

TEST_CASE("secret files: line ends are dropped, and an empty one is never no password") {
  const ScratchDirectory scratch;
  RealDisk disk;
  const std::string path = scratch.path() + "/secret";
  const auto refused = [&path] {
    CHECK(errors({{"HOLDFAST_RESP_PASSWORD_FILE", path}}).find(path) != std::string::npos);
    CHECK(errors({}, {"cluster.secret@=" + path}).find(path) != std::string::npos);
    const Config config =
        good({}, {"resp.previous_password@=" + path}, "resp.previous_password: a");
    CHECK(config.options.resp_previous_password == "");
  };
  refused();
  for (const std::string_view text : {"", "\n", " \r\n", "\xef\xbb\xbf"}) {
    REQUIRE(disk.replace_file(path, text).ok());
    refused();
  }
  for (const std::string_view text : {"a b", "a b\n", "a b\r\n\r\n", "\357\273\277a b\r\n"}) {
    REQUIRE(disk.replace_file(path, text).ok());
    CHECK(good({{"HOLDFAST_RESP_PASSWORD_FILE", path}}).options.resp_password == "a b");
    CHECK(good({}, {"resp.password@=" + path}).options.resp_password == "a b");
  }
  CHECK(errors({{"HOLDFAST_RESP_PASSWORD", "a"}, {"HOLDFAST_RESP_PASSWORD_FILE", path}})
            .ends_with("keep only one of them"));
  CHECK(errors({}, {"resp.password@=/dev/zero"}).find("too large") != std::string::npos);
}

TEST_CASE("without a file: the dashboard follows the port") {
  const auto options = [](const Strings& sets) { return load_config("", sets).value().options; };
  CHECK(load_config("", {}).value().warnings.empty());
  CHECK(options({}).http_port == 9380);
  CHECK(options({"--port=6381"}).http_port == 9381);
  for (const char* none : {"--port=0", "--port=65000", "http.port=0"}) {
    CHECK(options({none}).http_port == 0);
  }
  CHECK(good({}).options.http_port == 0);
}

TEST_CASE("memory.limit: a percentage is of the usable memory, and survives a rewrite") {
  const std::string text = "memory.limit: 70%\n";
  const Options options = good({}, {"slowlog.max_len=5"}, text).options;
  CHECK(options.memory_limit == process_facts().usable_memory_bytes * 70 / 100);
  CHECK(rewritten_config(text, options).value() == text + "slowlog.max_len: 5\n");
  for (const char* wrong : {"0%", "101%", "%", "-5%", "0.5%", "70mb%"}) {
    CHECK(errors({{"HOLDFAST_MEMORY_LIMIT", wrong}}).find("percentage") != std::string::npos);
  }
}

}  // namespace holdfast::config_environment_test
