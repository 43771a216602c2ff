// Files in the form of Redis's configuration: what is taken, noted and refused, and how CONFIG
// REWRITE changes them. Runs in the root of the repository.
#include <doctest/doctest.h>

#include <fstream>
#include <functional>
#include <string>
#include <vector>

#include "node/config/config.h"
#include "node/config/config_draft.h"
#include "options/option_table.h"
#include "options/redis_settings.h"
#include "tests/support/scratch_directory.h"

namespace holdfast::config_redis_test {
namespace {

Config good(std::string_view text, const std::vector<std::string>& overrides = {}) {
  Result<Config> read = load_config_text(text, "redis.conf", overrides);
  REQUIRE(read.status().message() == "");
  return std::move(read.value());
}

std::string errors(std::string_view text) {
  return load_config_text(text, "redis.conf", {}).status().message();
}

std::string write(const ScratchDirectory& directory, const std::string& name,
                  std::string_view text) {
  std::ofstream(directory.file(name)) << text;
  return directory.file(name);
}

// The file after CONFIG REWRITE of what it says with that change.
std::string rewritten(const std::string& text, const std::function<void(Options&)>& change) {
  Options options = good(text).options;
  change(options);
  const Result<std::string> now = rewritten_config(text, options);
  REQUIRE(now.status().message() == "");
  const Options read = good(now.value()).options;
  for (const OptionSpec& each : option_table()) {
    CAPTURE(each.name);
    CHECK(each.get(read) == each.get(options));
  }
  CHECK(read.users == options.users);
  return now.value();
}

}  // namespace

TEST_CASE("redis.conf: told from YAML by its first line that says anything") {
  for (const char* redis :
       {"port 7", "# x\n\n  BIND 127.0.0.1 -::1\n", "include x.conf", "user bob on", "save \"\"",
        "requirepass \"a: b\"", "slaveof h 1", "newer-directive 5\nport 7"}) {
    CAPTURE(redis);
    CHECK(is_redis_conf(redis));
  }
  for (const char* yaml :
       {"", "# port 7\n", "port: 7", "port : 7", "resp:\n  port 7\n", "{port: 7}", "\"port\": 7",
        "- port 7", "port", "mode standalone\n", "--- \nport: 7"}) {
    CAPTURE(yaml);
    CHECK(!is_redis_conf(yaml));
  }
}

TEST_CASE("redis.conf: what means the same is taken") {
  const Options o = good(
                        "port 7000\nbind 127.0.0.1 -::1\nrequirepass \"a b\"\nMaxMemory 100mb\n"
                        "maxmemory-policy allkeys-lru\nmaxclients 77\ntimeout 5\ntcp-keepalive 60\n"
                        "loglevel notice\ndatabases 16\nnotify-keyspace-events \"\"\n"
                        "hash-max-ziplist-entries 9\nprotected-mode no\nslowlog-max-len 3\n"
                        "client-output-buffer-limit normal 0 0 0\n"
                        "client-output-buffer-limit slave 1gb 0 0\nport 7001\n")
                        .options;
  CHECK(o.resp_port == 7001);
  CHECK(good("port 7\n\v\n").options.resp_port == 7);
  CHECK(o.resp_bind == std::vector<std::string>{"127.0.0.1", "-::1"});
  CHECK(o.resp_password == "a b");
  CHECK(o.memory_limit == 100 << 20);
  CHECK(o.memory_policy == EvictionPolicy::kAllKeysLru);
  CHECK(o.resp_max_clients == 77);
  CHECK(o.resp_idle_timeout_s == 5);
  CHECK(o.collections.hash_max_listpack_entries == 9);
  CHECK(!o.resp_protected_mode);
  CHECK(o.resp_output_limits[0] == OutputLimit{0, 0, 0});
  CHECK(o.resp_output_limits[1].hard_bytes == 1ULL << 30);
}

TEST_CASE("redis.conf: what it does not say is as in Redis where clients notice") {
  const Options silent = good("maxclients 10000\n").options;
  CHECK(silent.resp_port == 6379);
  CHECK(silent.resp_bind == std::vector<std::string>{"*", "-::*"});
  CHECK(good("maxclients 1\n", {"resp.port=5"}).options.resp_port == 5);
  // No TCP at all, where resp.port: 0 is any port.
  const Options closed = good("port 0\nunixsocket /run/x\nunixsocketperm 0\n").options;
  CHECK(closed.resp_bind.empty());
  CHECK(closed.resp_unix_socket_mode == Options().resp_unix_socket_mode);
  CHECK(errors("port 0\n").find("nowhere to listen") != std::string::npos);
}

TEST_CASE("redis.conf: how safe a write is stays with our own options") {
  const Config cache = good("appendonly no\nsave \"\"\nappendfsync no\n");
  CHECK(cache.options.durability == Durability::kAlways);
  CHECK(cache.options.engine_type == EngineType::kDisk);
  for (const char* name : {"appendonly", "save", "appendfsync"}) CHECK(cache.notes.contains(name));
  CHECK(good("appendonly no\ndurability interval\n").options.durability == Durability::kInterval);
}

TEST_CASE("redis.conf: what has no meaning is noted, and told by CONFIG GET") {
  const Config config = good("daemonize yes\nhz 50\nsave 900 1\nsave 300 10\nslave-priority 5\n");
  CHECK(config.notes.size() == 3);
  CHECK(!config.notes.contains("slave-priority"));  // it has one
  const auto told = [&config](std::string_view name) {
    return redis_setting_text(*find_redis_setting(name), config.options);
  };
  CHECK(told("hz") == "50");
  CHECK(told("save") == "900 1 300 10");
  CHECK(config.options.cluster_priority == 5);
}

TEST_CASE("redis.conf: what a Sentinel is told is kept there, and YAML has no place for it") {
  const auto not_the_master = [](Options& options) {
    const RedisSetting& announced = *find_redis_setting("replica-announced");
    CHECK(keep_redis_setting(announced, options, "no").ok());
  };
  CHECK(rewritten("port 7\n", not_the_master).find("replica-announced no") != std::string::npos);
  Options options;
  not_the_master(options);
  CHECK(rewritten_config("resp:\n  port: 6380\n", options).value() ==
        "resp:\n  port: 6380\nreplica-announced: no\n");
}

TEST_CASE("redis.conf: promises that nobody would keep are refused, with what to do instead") {
  const std::pair<std::string, std::string> cases[] = {
      {"replicaof 10.0.0.1 6379", "REPLICAOF"},
      {"slaveof 10.0.0.1 6379", "REPLICAOF"},
      {"cluster-enabled yes", "docs/CLUSTER.md"},
      {"min-slaves-to-write 1", "cluster.replication"},
      {"rename-command FLUSHALL \"\"", "-command"},
      {"loadmodule rejson.so", "JSON, search and Bloom filters are built in"},
      {"sentinel monitor m 127.0.0.1 6379 2", "Sentinel"}};
  for (const auto& [line, advice] : cases) {
    const std::string told = errors("port 1\n" + line + "\n");
    CAPTURE(told);
    CHECK(told.starts_with("redis.conf:2: " + line.substr(0, line.find(' ')) + ": "));
    CHECK(told.find(advice) != std::string::npos);
  }
  good("replicaof no one\ncluster-enabled no\ntls-port 0\nmin-replicas-to-write 0\n");
}

TEST_CASE("redis.conf: TLS, beside plain text and alone") {
  const std::string files =
      "tls-cert-file /c.crt\ntls-key-file /c.key\ntls-ca-cert-file ca.crt\ndir /etc/redis\n";
  const Options both = good("port 7000\ntls-port 7001\n" + files).options;
  CHECK((both.resp_plain && both.resp_port == 7000 && both.tls.port == 7001));
  CHECK(both.tls.ca_file == "/etc/redis/ca.crt");
  const Options alone = good("port 0\ntls-port 7001\ntls-auth-clients optional\n" + files).options;
  CHECK((!alone.resp_plain && alone.tls.port == 7001 && !alone.resp_bind.empty()));
  CHECK(alone.tls.clients == Demand::kOptional);
  CHECK(redis_text(*find_option("port"), alone) == "0");
  CHECK(errors("tls-port 7001\n").find("tls.cert_file: empty") != std::string::npos);
  CHECK(errors("tls-protocols \"TLSv1.1 TLSv1.2\"\n").find("TLSv1.3") != std::string::npos);
}

TEST_CASE("redis.conf: mistakes, all at once") {
  CHECK(errors("port abc\nprot 1\nport 1 2\ntimeout 5 # s\nrequirepass \"a\nhz x\ndatabases 32\n"
               "user bob +nosuch\nuser joe on\nuser joe on\n") ==
        "redis.conf:1: port: \"abc\" is not a port; allowed: 0 to 65535\n"
        "redis.conf:2: prot: not a directive of Redis 8.8, Valkey 9.1 or Holdfast\n"
        "redis.conf:3: port: takes one value\n"
        "redis.conf:4: timeout: takes one value; a comment has a line of its own in this kind of "
        "file\n"
        "redis.conf:5: a quote is not closed, or something follows it directly\n"
        "redis.conf:6: hz: argument couldn't be parsed into an integer\n"
        "redis.conf:7: databases: argument must be between 1 and 16 inclusive\n"
        "redis.conf:8: user: Error in ACL SETUSER modifier '+nosuch': Unknown command or category "
        "name in ACL\n"
        "redis.conf:10: user: joe is there twice");
  CHECK(errors("user joe on\naclfile /x\n").find("keep them in one") != std::string::npos);
}

TEST_CASE("redis.conf: users, with passwords as hashes") {
  const Config config = good("user bob on \">my pw\" ~a* +get\nuser default off\n");
  REQUIRE(config.options.users.size() == 2);
  CHECK(config.options.users[0].starts_with("bob on #"));
  CHECK(config.options.users[0].ends_with(" ~a* +get"));
}

TEST_CASE("redis.conf: includes, and paths that begin at dir") {
  const ScratchDirectory directory;
  const std::string dir = directory.path();
  write(directory, "a.conf", "maxclients 5\r\nport 7\n");
  write(directory, "b.conf", "include b.conf\n");
  const Options o = good("dir " + dir + "\nlogfile x.log\naclfile /y\nunixsocket s\ninclude a.*\n" +
                         "include none*\nport 8\n")
                        .options;
  CHECK(o.resp_max_clients == 5);
  CHECK(o.resp_port == 8);
  CHECK(o.log.file == dir + "/x.log");
  CHECK(o.resp_acl_file == "/y");
  CHECK(o.resp_unix_socket == dir + "/s");
  CHECK(errors("dir " + dir + "\ninclude none\n").find("redis.conf:2: include: open ") == 0);
  CHECK(errors("dir " + dir + "\ninclude b.conf\n").find("more than 100 files") !=
        std::string::npos);
}

TEST_CASE("redis.conf rewrite: lines stay where they are, in Redis's words") {
  CHECK(rewritten("# mine\nport 7\nbind 127.0.0.1\nmaxclients 5\n\ntimeout 1\nMAXCLIENTS 6\n",
                  [](Options& o) {
                    o.resp_max_clients = 77;
                    o.resp_password = "a \"b\" \xc3\xbc";
                    o.log.level = LogLevel::kDebug;
                    o.durability = Durability::kInterval;
                    o.gateway_retry_ms = 5;
                  }) ==
        "# mine\nport 7\nbind 127.0.0.1\nmaxclients 77\n\ntimeout 1\n"
        "requirepass \"a \\\"b\\\" \\xc3\\xbc\"\ndurability interval\ngateway.retry_ms 5\n"
        "loglevel debug\n");
  CHECK(rewritten("user bob on +get\nport 7\nuser joe on\nhz 10\nsave \"\"\n",
                  [](Options& o) {
                    o.users = {"eve on +set"};
                    (void)keep_redis_setting(*find_redis_setting("hz"), o, "20");
                    (void)keep_redis_setting(*find_redis_setting("save"), o, "60 1");
                    o.resp_output_limits[0] = {1, 2, 3};
                  }) ==
        "user eve on +set\nport 7\nhz 20\nsave 60 1\nclient-output-buffer-limit normal 1 2 3 slave "
        "268435456 67108864 60 pubsub 33554432 8388608 60\n");
}

TEST_CASE("redis.conf rewrite: relative paths, whatever dir becomes") {
  CHECK(rewritten("dir /a\nlogfile x\nunixsocket s\n", [](Options& o) { o.data_dir = "./b"; }) ==
        "dir ./b\nlogfile /a/x\nunixsocket /a/s\n");
  rewritten("port 7\n", [](Options& o) {
    o.data_dir = "./b";
    o.log.file = "./b/x";
    o.resp_unix_socket = "s";
  });
}

TEST_CASE("redis.conf rewrite: every option survives it") {
  for (const OptionSpec& each : option_table()) {
    CAPTURE(each.name);
    rewritten("maxclients 10000\n", [&each](Options& o) {
      if (each.name.starts_with("tls.") || each.name == "resp.plain") {
        o.tls.cert_file = o.tls.ca_file = "/etc/x.crt";  // without them it means nothing
      }
      if (each.name == "cluster.previous_secret") o.cluster_secret = "new";
      if (each.name == "gateway.read_port" || each.name == "sentinel.port") o.gateway_port = 7380;
      for (const char* value : {"5000000", "error", "json", "no", "yes", "640", "a \"'#: b",
                                "pubsub 1 2 3", "localhost", "h:1", "7=h:1/2"}) {
        const std::string before = each.get(o);
        if (each.set(o, value).ok() && each.get(o) != before) break;
      }
    });
  }
}

TEST_CASE("redis.conf: tls-replication also encrypts a node's links, unless tls-cluster is there") {
  const std::string tls = "tls-cert-file a\ntls-ca-cert-file b\ntls-replication yes\n";
  const std::string member =
      tls + "cluster.replication raft\ncluster.node 1\ncluster.members 1=h:1/2\n";
  CHECK(good(tls).options.tls.for_foreign() == Demand::kYes);
  CHECK(good(tls).options.tls.links == Demand::kYes);  // The command line may make it a node.
  CHECK(good(member).options.tls.links == Demand::kYes);
  CHECK(good("tls-cluster no\n" + member).options.tls.links == Demand::kNo);
  for (const std::string& text : {tls, member}) {
    rewritten(text, [](Options& options) { options.tls.replication = Demand::kNo; });
  }
}

TEST_CASE("redis.conf: rules may name what only Redis's modules have") {
  good("user a -@cuckoo -@timeseries +ft.alter +TS.ADD -ft.config|set +cf.add\n");
  CHECK(errors("user a -json.sett\n") != "");
}

}  // namespace holdfast::config_redis_test
