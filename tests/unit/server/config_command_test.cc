// CONFIG: names of ours and of Redis's, all-or-nothing SET, refusals in Redis's words.
#include <doctest/doctest.h>

#include <string>

#include "server/server.h"
#include "tests/support/command_fixture.h"

namespace holdfast::config_command_test {

namespace {

bool has(const std::string& reply, const std::string& part) {
  return reply.find(part) != std::string::npos;
}

std::string refusal(const std::string& name, const std::string& reason) {
  return "-ERR CONFIG SET failed (possibly related to argument '" + name + "') - " + reason +
         "\r\n";
}

}  // namespace

TEST_CASE("config get: by Redis's name, by ours, and what tools ask for") {
  CommandFixture f;
  CHECK(f.run({"CONFIG", "GET", "maxmemory"}) == "*2\r\n$9\r\nmaxmemory\r\n$1\r\n0\r\n");
  CHECK(f.run({"CONFIG", "GET", "memory.limit"}).starts_with("*2\r\n$12\r\nmemory.limit\r\n"));
  CHECK(f.run({"CONFIG", "GET", "save"}).starts_with("*2\r\n$4\r\nsave\r\n"));
  CHECK(f.run({"CONFIG", "GET", "appendonly"}).starts_with("*2\r\n$10\r\nappendonly\r\n"));
  CHECK(f.run({"CONFIG", "GET", "nosuch"}) == "*0\r\n");
  CHECK(f.run3({"CONFIG", "GET", "maxmemory"}) == "%1\r\n$9\r\nmaxmemory\r\n$1\r\n0\r\n");
}

TEST_CASE("config get: patterns, several, each setting once") {
  CommandFixture f;
  const std::string both = f.run({"CONFIG", "GET", "maxmem*", "maxmemory", "port"});
  CHECK(has(both, "$9\r\nmaxmemory\r\n"));
  CHECK(has(both, "$16\r\nmaxmemory-policy\r\n$10\r\nnoeviction\r\n"));
  CHECK(has(both, "$4\r\nport\r\n"));
  CHECK(both.find("$9\r\nmaxmemory\r\n") == both.rfind("$9\r\nmaxmemory\r\n"));
  CHECK(has(f.run({"CONFIG", "GET", "*"}), "$9\r\nresp.port\r\n"));
  CHECK(has(f.run({"CONFIG", "GET", "MAXMEM*"}), "$9\r\nmaxmemory\r\n"));
  // A name without wildcards comes back as it was written.
  CHECK(f.run({"CONFIG", "GET", "MaxMemory"}) == "*2\r\n$9\r\nMaxMemory\r\n$1\r\n0\r\n");
}

TEST_CASE("config set: takes effect, under either name") {
  CommandFixture f;
  CHECK(f.run({"CONFIG", "SET", "maxmemory", "100mb", "timeout", "30"}) == "+OK\r\n");
  CHECK(f.options().memory_limit == 100 << 20);
  CHECK(f.options().resp_idle_timeout_s == 30);
  CHECK(has(f.run({"CONFIG", "GET", "maxmemory"}), "$9\r\n104857600\r\n"));
  CHECK(f.run({"CONFIG", "SET", "memory.limit", "0"}) == "+OK\r\n");
  CHECK(f.options().memory_limit == 0);
}

TEST_CASE("config set: a password asks new clients, not those that are in") {
  CommandFixture f;
  CHECK(f.run({"PING"}) == "+PONG\r\n");
  CHECK(f.run({"CONFIG", "SET", "requirepass", "secret"}) == "+OK\r\n");
  CHECK(f.run({"PING"}) == "+PONG\r\n");
  CHECK(f.connect().run({"PING"}) == "-NOAUTH Authentication required.\r\n");
}

TEST_CASE("config set: all or nothing") {
  CommandFixture f;
  CHECK(f.run({"CONFIG", "SET", "maxmemory", "1mb", "foo", "1"}) ==
        "-ERR Unknown option or number of arguments for CONFIG SET - 'foo'\r\n");
  CHECK(f.run({"CONFIG", "SET", "maxmemory", "1mb", "timeout", "abc"}) ==
        refusal("timeout", "argument couldn't be parsed into an integer"));
  CHECK(f.run({"CONFIG", "SET", "timeout", "5", "maxmemory", "1mb", "logfile", "1"}) ==
        refusal("logfile", "can't set immutable config"));
  CHECK(f.options().memory_limit == 0);
  CHECK(f.options().resp_idle_timeout_s == 0);
}

TEST_CASE("config set: what has no effect here is taken, and told back") {
  CommandFixture f;
  CHECK(f.run({"CONFIG", "SET", "stop-writes-on-bgsave-error", "no", "hz", "50"}) == "+OK\r\n");
  CHECK(f.run({"CONFIG", "GET", "stop-writes-on-bgsave-error"}).ends_with("\r\n$2\r\nno\r\n"));
  CHECK(f.run({"CONFIG", "GET", "slave-read-only"}).ends_with("\r\n$3\r\nyes\r\n"));
  CHECK(f.run({"CONFIG", "SET", "hz", "1", "active-expire-effort", "0"}) ==
        refusal("active-expire-effort", "argument must be between 1 and 10 inclusive"));
  CHECK(f.run({"CONFIG", "GET", "hz"}).ends_with("\r\n$2\r\n50\r\n"));
  // It never promises less than what was asked for.
  CHECK(f.run({"CONFIG", "SET", "appendfsync", "everysec"}) == "+OK\r\n");
  CHECK(f.options().durability == Durability::kAlways);
  f.options().durability = Durability::kNone;
  CHECK(f.run({"CONFIG", "SET", "appendfsync", "always"}) ==
        refusal("appendfsync", "can't set immutable config"));
}

TEST_CASE("config set: the port, for who comes from then on") {
  CommandFixture f;
  const uint16_t before = f.server().addresses()[0].port;
  CHECK(f.run({"CONFIG", "SET", "port", "7123"}) == "+OK\r\n");
  CHECK(f.server().addresses()[0].port == 7123);
  CHECK(f.connect().run({"PING"}) == "+PONG\r\n");
  CHECK(f.run({"CONFIG", "SET", "port", std::to_string(before)}) == "+OK\r\n");
  f.options().replication = Replication::kRaft;
  CHECK(f.run({"CONFIG", "SET", "port", "7123"}) == refusal("port", "can't set immutable config"));
}

TEST_CASE("config set: what a server is a member of") {
  int changes = 0;
  ServerHooks hooks;
  hooks.change_group = [&changes](const Options&) {
    ++changes;
    return Status();
  };
  CommandFixture f([](Options&) {}, nullptr, 1, hooks);
  const std::string members = "1=127.0.0.1:7401/6380";
  const std::string alone =
      "this server is in no group; to found one, set cluster.replication to raft, cluster.node and "
      "cluster.members in one command";
  CHECK(f.run({"CONFIG", "SET", "cluster.node", "1"}) == refusal("cluster.node", alone));
  CHECK(f.run({"CONFIG", "SET", "cluster.id", "1", "cluster.secret", "s"}) ==
        refusal("cluster.secret", alone));
  CHECK(f.run({"CONFIG", "SET", "cluster.id", "1", "cluster.replication", "none"}) == "+OK\r\n");
  CHECK(changes == 0);

  const Loading loading;
  f.server().set_loading(&loading);
  CHECK(f.run({"CONFIG", "SET", "cluster.replication", "raft"}) ==
        refusal("cluster.replication", "the store is still being loaded"));
  f.server().set_loading(nullptr);
  CHECK(f.run({"CONFIG", "SET", "cluster.replication", "raft", "tls.clients", "no"}) ==
        refusal("cluster.replication", "change the group in a command of its own"));
  CHECK(changes == 0);

  CHECK(f.run({"CONFIG", "SET", "cluster.replication", "raft", "cluster.node", "1",
               "cluster.members", members}) == "+OK\r\n");
  CHECK(changes == 1);
  CHECK(f.run({"CONFIG", "SET", "cluster.members", members}) == "+OK\r\n");  // as it is
  CHECK(changes == 1);
  CHECK(f.run({"CONFIG", "SET", "cluster.replication", "none"}) == "+OK\r\n");
  CHECK(changes == 2);
  CHECK(f.run({"CONFIG", "SET", "cluster.node", "0", "cluster.members", ""}) == "+OK\r\n");
  CHECK(f.options().cluster_members.empty());
  CHECK(changes == 2);
}

TEST_CASE("config set: refusals") {
  CommandFixture f;
  CHECK(f.run({"CONFIG", "SET", "maxmemory", "abc"}) ==
        refusal("maxmemory", "argument must be a memory value"));
  CHECK(f.run({"CONFIG", "SET", "maxmemory", "0", "maxmemory", "1"}) ==
        refusal("maxmemory", "duplicate parameter"));
  CHECK(f.run({"CONFIG", "SET", "maxmemory", "0", "memory.limit", "1"}) ==
        refusal("memory.limit", "duplicate parameter"));
  CHECK(f.run({"CONFIG", "SET", "daemonize", "no"}) ==
        refusal("daemonize", "can't set immutable config"));
  CHECK(f.run({"CONFIG", "SET", "dir", "."}) == refusal("dir", "can't set protected config"));
  CHECK(f.run({"CONFIG", "SET", "engine.type", "rocks"}) ==
        refusal("engine.type", "can't set immutable config"));
  CHECK(f.run({"CONFIG", "SET", "appendonly", "yes", "save", "", "appendfsync", "always"}) ==
        "+OK\r\n");  // as it is
  CHECK(f.run({"CONFIG", "SET", "maxmemory", "abc", "nosuch", "1"}) ==
        "-ERR Unknown option or number of arguments for CONFIG SET - 'nosuch'\r\n");
  CHECK(f.run({"CONFIG", "SET", "maxmemory", "0", "timeout"}) == "-ERR syntax error\r\n");
  CHECK(f.run({"CONFIG", "SET", "maxmemory"}) ==
        "-ERR wrong number of arguments for 'config|set' command\r\n");
}

TEST_CASE("config rewrite: needs a file, and tells why it failed") {
  CommandFixture without;
  CHECK(without.run({"CONFIG", "REWRITE"}) ==
        "-ERR The server is running without a config file\r\n");
  Status outcome;
  uint64_t written_limit = 0;
  ServerHooks hooks;
  hooks.rewrite = [&](const Options& options) {
    written_limit = options.memory_limit;
    return outcome;
  };
  CommandFixture f([](Options& options) { options.config_file = "/etc/holdfast.yaml"; }, nullptr, 1,
                   hooks);
  CHECK(f.run({"CONFIG", "SET", "maxmemory", "7"}) == "+OK\r\n");
  CHECK(f.run({"CONFIG", "REWRITE"}) == "+OK\r\n");
  CHECK(written_limit == 7);
  outcome = Status::invalid("no room");
  CHECK(f.run({"CONFIG", "REWRITE"}) == "-ERR Rewriting config file: no room\r\n");
}

TEST_CASE("config resetstat: counters start again") {
  CommandFixture f;
  CHECK(f.run({"GET", "k"}) == "$-1\r\n");
  CHECK(f.run({"NOSUCH"}).starts_with("-ERR"));
  CHECK(f.server().stats().keyspace_misses == 1);
  CHECK(f.run({"CONFIG", "RESETSTAT"}) == "+OK\r\n");
  CHECK(f.server().stats().keyspace_misses == 0);
  CHECK(f.server().stats().calls.errors().empty());
  CHECK(!has(f.run({"INFO", "commandstats"}), "cmdstat_get"));
}

TEST_CASE("config: subcommands") {
  CommandFixture f;
  CHECK(f.run({"CONFIG"}) == "-ERR wrong number of arguments for 'config' command\r\n");
  CHECK(f.run({"CONFIG", "NO"}) == "-ERR unknown subcommand 'NO'. Try CONFIG HELP.\r\n");
  CHECK(f.run({"CONFIG", "GET"}) == "-ERR wrong number of arguments for 'config|get' command\r\n");
  CHECK(f.run({"CONFIG", "HELP"}).starts_with("*11\r\n+CONFIG <subcommand> "));
}

}  // namespace holdfast::config_command_test
