// The option table: every row round-trips, refuses what is out of its bounds in exact words, and
// keeps its value when it refuses.
#include <doctest/doctest.h>

#include <set>
#include <string>

#include "options/option_kinds.h"
#include "options/option_table.h"
#include "options/options.h"
#include "options/redis_settings.h"

namespace holdfast::options_test {
namespace {

const OptionSpec& option(std::string_view name) {
  const OptionSpec* found = find_option(name);
  REQUIRE(found != nullptr);
  return *found;
}

// "" when accepted, else the refusal.
std::string set(Options& options, std::string_view name, std::string_view value) {
  return option(name).set(options, value).message();
}

std::string refusal(std::string_view name, std::string_view value) {
  Options options;
  const std::string before = option(name).get(options);
  const std::string message = set(options, name, value);
  CHECK(option(name).get(options) == before);
  return message;
}

std::string accepted(std::string_view name, std::string_view value) {
  Options options;
  CHECK(set(options, name, value) == "");
  return option(name).get(options);
}

}  // namespace

TEST_CASE("options: every default round-trips through its text") {
  const Options defaults;
  for (const OptionSpec& each : option_table()) {
    CAPTURE(each.name);
    Options options;
    const std::string text = each.get(defaults);
    CHECK(each.set(options, text).message() == "");
    CHECK(each.get(options) == text);
  }
}

TEST_CASE("options: members of a group") {
  for (const std::string_view wrong : {"1", "1=h", "1=h:1", "0=h:1/2", "1=:1/2", "1=h:x/2",
                                       "1=h:1/y", "1=h:70000/1", "1=h:1/2 1=h:3/4", "a=h:1/2"}) {
    CAPTURE(wrong);
    Options options;
    CHECK(set(options, "cluster.members", wrong).find("NODE=HOST:PORT/RESP-PORT") !=
          std::string::npos);
  }
  CHECK(accepted("cluster.members", " 3=[::1]:1/2, 4=::2:3/4 ") == "3=[::1]:1/2 4=[::2]:3/4");
}

TEST_CASE("options: endpoints") {
  for (const std::string_view name : {"cluster.listen", "cluster.announce", "gateway.seeds"}) {
    CHECK(accepted(name, "h:7") == "h:7");
    CHECK(accepted(name, "[::1]:19013") == "[::1]:19013");
    CHECK(accepted(name, "::1:19013") == "[::1]:19013");
    for (const std::string_view wrong : {"h", "::1", "h:", ":7", "h:70000", "[::1", "fe80::"}) {
      CAPTURE(wrong);
      CHECK(refusal(name, wrong).find("is not an endpoint") != std::string::npos);
    }
  }
}

TEST_CASE("options: a value other than the default round-trips") {
  const std::pair<std::string_view, std::string_view> values[] = {
      {"mode", "coordinator"},
      {"resp.bind", "0.0.0.0 ::1 localhost *"},
      {"resp.port", "65535"},
      {"resp.plain", "no"},
      {"resp.unix_socket", "/run/holdfast.sock"},
      {"resp.unix_socket_mode", "077"},
      {"resp.backlog", "1"},
      {"resp.max_clients", "4294967295"},
      {"resp.idle_timeout_s", "2147483647"},
      {"resp.keepalive_s", "0"},
      {"resp.protected_mode", "no"},
      {"resp.password", " a \"b\" \\ # c "},
      {"resp.previous_password", "old"},
      {"resp.acl_file", "/etc/holdfast/users acl"},
      {"resp.shared_users", "no"},
      {"resp.acl_log_max_len", "0"},
      {"resp.acl_pubsub_default", "allchannels"},
      {"resp.max_bulk_bytes", "1048576"},
      {"resp.query_buffer_bytes", "3221225472"},
      {"resp.output_limits", "normal 1 2 3 replica 4 5 6 pubsub 7 8 9"},
      {"tls.port", "6390"},
      {"tls.cert_file", "/etc/a b.crt"},
      {"tls.key_file", "a.key"},
      {"tls.ca_file", "ca.crt"},
      {"tls.clients", "optional"},
      {"tls.links", "yes"},
      {"tls.replication", "no"},
      {"tls.check_names", "no"},
      {"tls.protocols", "TLSv1.3"},
      {"tls.ciphers", "HIGH:!aNULL"},
      {"tls.ciphersuites", "TLS_AES_128_GCM_SHA256"},
      {"tls.reload_s", "0"},
      {"data.dir", "/var/lib/hold fast"},
      {"data.set_aside_s", "60"},
      {"engine.type", "mem"},
      {"engine.wal_bytes", "1048576"},
      {"engine.accept_uncertain_tail", "yes"},
      {"engine.upgrade_format", "yes"},
      {"engine.scrub_mb_per_second", "100"},
      {"durability", "interval"},
      {"checkpoint.log_bytes", "1024"},
      {"memory.limit", "1"},
      {"memory.available", "1"},
      {"memory.policy", "allkeys-lru"},
      {"memory.clients", "5%"},
      {"memory.compaction", "no"},
      {"memory.lfu_log_factor", "1"},
      {"memory.lfu_decay_minutes", "0"},
      {"threads.network", "4"},
      {"machine.processes", "2"},
      {"reactor.poll_us", "0"},
      {"expire.budget_us", "50"},
      {"cluster.replication", "raft"},
      {"cluster.id", "7"},
      {"cluster.node", "2"},
      {"cluster.members", "1=127.0.0.1:7401/6381 2=host-b:7402/6382"},
      {"cluster.coordinators", "1=127.0.0.1:7401/6381"},
      {"cluster.listen", "127.0.0.1:7411"},
      {"cluster.announce", "127.0.0.1:6391"},
      {"cluster.announce_links", "127.0.0.1:7511"},
      {"cluster.move_rate", "8388608"},
      {"cluster.zone", "a"},
      {"cluster.shards", "2"},
      {"cluster.replicas", "1"},
      {"cluster.first_nodes", "5"},
      {"cluster.founding", "manual"},
      {"cluster.label_copy", "node.label"},
      {"cluster.failure_timeout_ms", "3000"},
      {"cluster.busy_timeout_ms", "60000"},
      {"cluster.lease_reads", "yes"},
      {"cluster.secret", "a \"b\""},
      {"cluster.require_secret", "no"},
      {"cluster.previous_secret", "old"},
      {"source.user", "replica"},
      {"source.password", "a \"b\""},
      {"gateway.port", "7380"},
      {"gateway.read_port", "7381"},
      {"gateway.reads", "nearest"},
      {"gateway.seeds", "127.0.0.1:6380 host-b:6381"},
      {"gateway.user", "proxy"},
      {"gateway.password", "a \"b\""},
      {"gateway.connections", "2"},
      {"gateway.retry_ms", "100"},
      {"gateway.split", "yes"},
      {"gateway.declared_keys", "yes"},
      {"gateway.ordered", "no"},
      {"gateway.standalone", "yes"},
      {"gateway.queue_bytes", "1048576"},
      {"sentinel.port", "26379"},
      {"sentinel.name", "shop"},
      {"sentinel.announce", "host-a:7380"},
      {"sentinel.open", "yes"},
      {"transaction.rollback", "yes"},
      {"script.busy_ms", "100"},
      {"slowlog.slower_than_us", "-1"},
      {"slowlog.max_len", "0"},
      {"commandlog.request_bytes", "-1"},
      {"commandlog.max_requests", "0"},
      {"commandlog.reply_bytes", "0"},
      {"commandlog.max_replies", "1000000"},
      {"hyperloglog.sparse_max_bytes", "3001"},
      {"latency.threshold_ms", "9223372036854775807"},
      {"notify.keyspace_events", "g$lshzxetnKEm"},
      {"tracking.table_max_keys", "0"},
      {"collections.hash_max_listpack_entries", "77"},
      {"collections.hash_max_listpack_value", "77"},
      {"collections.list_max_listpack_size", "-5"},
      {"collections.set_max_intset_entries", "77"},
      {"collections.set_max_listpack_entries", "77"},
      {"collections.set_max_listpack_value", "77"},
      {"collections.zset_max_listpack_entries", "77"},
      {"collections.zset_max_listpack_value", "77"},
      {"collections.stream_node_max_bytes", "77"},
      {"collections.stream_node_max_entries", "77"},
      {"search.approximate_vectors", "yes"},
      {"search.booleans_as_digits", "yes"},
      {"bloom.error_rate", "0.077"},
      {"bloom.capacity", "77"},
      {"bloom.expansion", "77"},
      {"http.port", "9121"},
      {"nbd.port", "10809"},
      {"nbd.bind", "127.0.0.1"},
      {"http.bind", "0.0.0.0 -::1"},
      {"http.password", "a b"},
      {"http.console", "remote"},
      {"cluster.priority", "0"},
      {"balance.primary_zone", "east"},
      {"balance.split_bytes", "77"},
      {"balance.merge_bytes", "77"},
      {"balance.window_s", "77"},
      {"http.hosts", "a.example b.example"},
      {"log.level", "off"},
      {"log.format", "json"},
      {"log.hide_keys", "yes"},
      {"log.file", "log"},
  };
  REQUIRE(std::size(values) == option_table().size());
  for (const auto& [name, value] : values) {
    CAPTURE(name);
    CHECK(accepted(name, value) == value);
  }
}

TEST_CASE("options: every row explains itself, and no name is given twice") {
  std::set<std::string_view> names;
  for (const OptionSpec& each : option_table()) {
    CAPTURE(each.name);
    CHECK(names.insert(each.name).second);
    if (!each.redis_name.empty()) CHECK(names.insert(each.redis_name).second);
    if (!each.redis_old_name.empty()) CHECK(names.insert(each.redis_old_name).second);
    CHECK(!each.type.empty());
    CHECK(!each.allowed.empty());
    CHECK(each.doc.ends_with('.'));
    CHECK(find_option(each.name) == &each);
  }
  for (const RedisSetting& each : redis_settings()) {
    CAPTURE(each.name);
    CHECK(names.insert(each.name).second);
    if (!each.old_name.empty()) CHECK(names.insert(each.old_name).second);
    CHECK(find_redis_setting(each.name) == &each);
    const bool is_obeyed = each.name.starts_with("replica-announce") ||
                           each.name == "replica-serve-stale-data" ||
                           each.name == "enable-debug-command";
    CHECK(each.why.empty() == is_obeyed);
    Options options;
    CHECK(keep_redis_setting(each, options, each.initial).ok());
    if (each.get == nullptr) CHECK(redis_setting_text(each, options) == each.initial);
  }
}

TEST_CASE("options: found by either name in any case") {
  CHECK(find_option("MaxClients") == find_option("resp.max_clients"));
  CHECK(find_option("requirepass")->name == "resp.password");
  CHECK(find_option("appendfsync")->runtime == false);
  CHECK(find_option("Hash-Max-Ziplist-Entries") == find_option("hash-max-listpack-entries"));
  CHECK(find_option("") == nullptr);
  CHECK(find_option("resp") == nullptr);
  CHECK(find_option("save") == nullptr);
  CHECK(find_redis_setting("SAVE") != nullptr);
  CHECK(find_redis_setting("slave-read-only") == find_redis_setting("replica-read-only"));
  CHECK(find_redis_setting("port") == nullptr);
  CHECK(find_redis_setting("") == nullptr);
}

TEST_CASE("options: integers outside their bounds and texts that are none") {
  CHECK(refusal("resp.port", "abc") == "\"abc\" is not a port; allowed: 0 to 65535");
  CHECK(refusal("resp.port", "65536") == "\"65536\" is out of range; allowed: 0 to 65535");
  CHECK(refusal("resp.port", "-1") == "\"-1\" is out of range; allowed: 0 to 65535");
  CHECK(refusal("resp.port", "99999999999999999999") ==
        "\"99999999999999999999\" is out of range; allowed: 0 to 65535");
  for (const char* wrong : {"", " 1", "1 ", "+1", "1.0", "0x10", "1k"}) {
    CAPTURE(wrong);
    CHECK(refusal("resp.port", wrong).find("is not a port") != std::string::npos);
  }
  CHECK(refusal("slowlog.slower_than_us", "-2") ==
        "\"-2\" is out of range; allowed: -1 to 9223372036854775807");
  CHECK(refusal("resp.backlog", "0") == "\"0\" is out of range; allowed: 1 to 65535");
  CHECK(refusal("resp.keepalive_s", "x") == "\"x\" is not an integer; allowed: 0 to 2147483647");
}

TEST_CASE("options: words") {
  CHECK(accepted("resp.protected_mode", "NO") == "no");
  CHECK(accepted("resp.protected_mode", "false") == "no");
  CHECK(accepted("engine.accept_uncertain_tail", "On") == "yes");
  CHECK(refusal("resp.protected_mode", "sure") == "\"sure\" is not yes or no; allowed: yes, no");
  CHECK(accepted("durability", "everysec") == "interval");
  CHECK(accepted("engine.type", "Mem") == "mem");
  CHECK(accepted("log.level", "warn") == "warning");
  CHECK(refusal("engine.type", "leveldb") == "\"leveldb\" is not known; allowed: disk, mem, rocks");
  CHECK(refusal("mode", "proxy") ==
        "\"proxy\" is not known; allowed: standalone, storage, coordinator, gateway");
  CHECK(accepted("log.level", "notice") == "info");
  CHECK(accepted("log.level", "verbose") == "debug");
  CHECK(accepted("log.level", "WARNING") == "warning");
  CHECK(refusal("log.level", "loud") ==
        "\"loud\" is not known; allowed: debug, info, warning, error, off");
}

TEST_CASE("options: every word that a choice says it allows is allowed") {
  for (const OptionSpec& each : option_table()) {
    if (each.type != "choice" && each.type != "yes or no") continue;
    std::string_view rest = each.allowed;
    while (!rest.empty()) {
      const size_t end = std::min(rest.find(", "), rest.size());
      CHECK(accepted(each.name, rest.substr(0, end)) == rest.substr(0, end));
      rest.remove_prefix(std::min(rest.size(), end + 2));
    }
  }
}

TEST_CASE("options: paths, addresses, file modes") {
  CHECK(refusal("data.dir", "") == "\"\" is not a path; allowed: 1 to 4095 bytes");
  CHECK(refusal("log.file", std::string_view("a\0b", 3)) ==
        "\"a\\x00b\" is not a path; allowed: 0 to 4095 bytes");
  CHECK(accepted("resp.unix_socket", std::string(107, 's')).size() == 107);
  CHECK(refusal("resp.unix_socket", std::string(108, 's')) ==
        "\"" + std::string(60, 's') + "...\" is not a path; allowed: 0 to 107 bytes");
  CHECK(accepted("resp.bind", "  127.0.0.1\t::1 ") == "127.0.0.1 ::1");
  CHECK(accepted("resp.bind", "") == "");
  CHECK(accepted("resp.bind", "127.0.0.1, [::1] -::1 ::* -[::2]") == "127.0.0.1 ::1 -::1 ::* -::2");
  CHECK(refusal("resp.bind", "10.0.0.1;::1").starts_with("\"10.0.0.1;::1\" is not an address"));
  CHECK(refusal("resp.bind", "-").starts_with("\"-\" is not an address"));
  for (const std::string with_port : {"127.0.0.1:6380", "[::1]:6380", "host:1"}) {
    CHECK(refusal("resp.bind", with_port).find("has a port") != std::string::npos);
  }
  CHECK(accepted("resp.unix_socket_mode", "0770") == "770");
  CHECK(accepted("resp.unix_socket_mode", "0o770") == "770");
  CHECK(refusal("resp.unix_socket_mode", "1000") ==
        "\"1000\" is not an octal file mode; allowed: 000 to 777");
  CHECK(refusal("resp.unix_socket_mode", "8") ==
        "\"8\" is not an octal file mode; allowed: 000 to 777");
}

TEST_CASE("options: output limits change only the classes that are named") {
  CHECK(accepted("resp.output_limits", "pubsub 1mb 1k 5") ==
        "normal 268435456 0 0 replica 268435456 67108864 60 pubsub 1048576 1000 5");
  CHECK(accepted("resp.output_limits", "slave 0 0 0 NORMAL 0 0 0") ==
        "normal 0 0 0 replica 0 0 0 pubsub 33554432 8388608 60");
  for (const char* wrong :
       {"", "normal", "normal 0 0", "normal 0 0 0 pubsub", "master 0 0 0", "normal x 0 0",
        "normal 0 0 -1", "normal 0 0 2147483648", "normal 0 -1 0", "pubsub 0 0 0 normal 0 0 x"}) {
    CAPTURE(wrong);
    CHECK(refusal("resp.output_limits", wrong) != "");
  }
}

TEST_CASE("options: sizes with units") {
  const std::pair<std::string_view, uint64_t> good[] = {
      {"0", 0},
      {"512", 512},
      {"1b", 1},
      {"1k", 1000},
      {"1kb", 1024},
      {"1K", 1000},
      {"1m", 1000000},
      {"1MB", 1048576},
      {"100mb", 104857600},
      {"1g", 1000000000},
      {"1gb", 1073741824},
      {"1T", 1000000000000},
      {"200 MB", 200 << 20},
      {"200MiB", 200 << 20},
      {"200Mi", 200 << 20},
      {"2 b", 2},
      {"007", 7},
      {"1.5 GB", 3 << 29},
      {"0.001k", 1},
      {"1.99999999999999999999999kb", 2047},
      {"18446744073709551615", 18446744073709551615ULL},
      {"17179869183gb", 17179869183ULL << 30}};
  for (const auto& [text, bytes] : good) {
    CAPTURE(text);
    REQUIRE(parse_bytes(text).ok());
    CHECK(parse_bytes(text).value() == bytes);
  }
  for (const char* wrong : {"",
                            "mb",
                            "-1",
                            "+1",
                            " 1",
                            "1.5",
                            "1.5b",
                            "1.gb",
                            ".5gb",
                            "1.5.5gb",
                            "18446744073709551.616k",
                            "1mbb",
                            "1bb",
                            "1ki b",
                            "1pb",
                            "1q",
                            "0x1",
                            "18446744073709551616",
                            "17179869184gb",
                            "18446744073709551615k",
                            "99999999999999999999999"}) {
    CAPTURE(wrong);
    CHECK(!parse_bytes(wrong).ok());
  }
  CHECK(parse_bytes("17179869184gb").status().message() ==
        "\"17179869184gb\" is more than 64 bits can hold");
  CHECK(accepted("memory.limit", "1gb") == "1073741824");
  CHECK(refusal("memory.limit", "9223372036854775808") ==
        "\"9223372036854775808\" is out of range; allowed: 0 to 9223372036854775807 (units k, kb, "
        "m, mb, g, gb, t, tb), or 1% to 100%");
  CHECK(refusal("memory.limit", "1pb").starts_with("\"1pb\" is not a size; allowed: 0 to "));
  CHECK(refusal("resp.max_bulk_bytes", "1023kb").find("is out of range") != std::string::npos);
}

TEST_CASE("options: Redis's words for values") {
  Options options;
  const auto redis = [&options](std::string_view name) {
    return redis_text(option(name), options);
  };
  CHECK(redis("loglevel") == "notice");
  CHECK(redis("appendfsync") == "always");
  CHECK(redis("client-output-buffer-limit") ==
        "normal 268435456 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60");
  CHECK(redis("port") == "6380");
  options.log.level = LogLevel::kOff;
  CHECK(redis("loglevel") == "warning");
  options.durability = Durability::kInterval;
  CHECK(redis("appendfsync") == "everysec");
  options.durability = Durability::kNone;
  CHECK(redis("appendfsync") == "no");
}

TEST_CASE("options: Redis's words for refusals") {
  const auto words = [](std::string_view name, std::string_view value) {
    return redis_refusal(option(name), value);
  };
  CHECK(words("maxmemory", "100q") == "argument must be a memory value");
  CHECK(words("proto-max-bulk-len", "1") ==
        "argument must be between 1048576 and 1073741824 inclusive");
  CHECK(words("timeout", "abc") == "argument couldn't be parsed into an integer");
  CHECK(words("maxclients", "0") == "argument must be between 1 and 4294967295 inclusive");
  CHECK(words("protected-mode", "q") == "argument must be 'yes' or 'no'");
  CHECK(words("loglevel", "q") ==
        "argument(s) must be one of the following: debug, info, warning, error, off");
  CHECK(words("client-output-buffer-limit", "normal 0 0") ==
        "Wrong number of arguments in buffer limit configuration.");
  CHECK(words("client-output-buffer-limit", "foo 0 0 0") ==
        "Invalid client class specified in buffer limit configuration.");
  CHECK(words("client-output-buffer-limit", "normal 1x 0 0") ==
        "Error in hard, soft or soft_seconds setting in buffer limit configuration.");
}

TEST_CASE("options: maxmemory-clients is a size, or a share of the limit") {
  Options options;
  const OptionSpec& option = *find_option("memory.clients");
  REQUIRE(option.set(options, "5%").ok());
  CHECK(options.memory_clients.of(2000) == 100);
  REQUIRE(option.set(options, "1kb").ok());
  CHECK(options.memory_clients.of(2000) == 1024);
  for (const char* wrong : {"5%%", "101%", "-1%", "%"}) {
    CHECK(!option.set(options, wrong).ok());
    CHECK(redis_refusal(option, wrong) == "argument must be a memory or percent value");
  }
}

TEST_CASE("options: Redis's settings that have no effect are checked and kept") {
  Options options;
  const auto set = [&options](std::string_view name, std::string_view value) {
    const RedisSetting* found = find_redis_setting(name);
    REQUIRE(found != nullptr);
    const Status status = keep_redis_setting(*found, options, value);
    return status.ok() ? redis_setting_text(*found, options) : "ERR " + status.message();
  };
  CHECK(set("stop-writes-on-bgsave-error", "NO") == "no");
  CHECK(set("stop-writes-on-bgsave-error", "off") == "ERR argument must be 'yes' or 'no'");
  CHECK(set("hz", "0100") == "100");
  CHECK(set("hz", "x") == "ERR argument couldn't be parsed into an integer");
  CHECK(set("active-expire-effort", "11") == "ERR argument must be between 1 and 10 inclusive");
  CHECK(set("repl-backlog-size", "1mb") == "1048576");
  CHECK(set("repl-backlog-size", "1q") == "ERR argument must be a memory value");
  CHECK(set("repl-diskless-load", "SwapDB") == "swapdb");
  CHECK(set("repl-diskless-load", "q") ==
        "ERR argument(s) must be one of the following: disabled, on-empty-db, swapdb, flushdb, "
        "flush-before-load");
  CHECK(set("save", " 3600 1  300 100") == "3600 1 300 100");
  CHECK(set("save", "x") == "ERR Invalid save parameters");
  // What is asked for in earnest is not waved through.
  CHECK(set("tls-key-file-pass", "x").starts_with("ERR it can only be '' here: tls.key_file"));
  CHECK(set("min-slaves-to-write", "1").starts_with("ERR it can only be '0' here"));
  // What is so is told, whatever was set.
  CHECK(set("appendonly", "no") == "yes");
  CHECK(set("appendonly", "maybe") == "ERR argument must be 'yes' or 'no'");
  options.engine_type = EngineType::kMem;
  CHECK(set("appendonly", "yes") == "no");
}

TEST_CASE("options: what Redis does not let be changed, and what may be asked for all the same") {
  CHECK(redis_change_refusal("daemonize") == "can't set immutable config");
  CHECK(redis_change_refusal("LogFile") == "can't set immutable config");
  CHECK(redis_change_refusal("dir") == "can't set protected config");
  CHECK(redis_change_refusal("maxmemory").empty());
  CHECK(redis_change_refusal("data.dir").empty());
  Options options;
  CHECK(does_as_much(option("appendfsync"), options, "everysec"));
  CHECK(does_as_much(option("appendfsync"), options, "no"));
  options.durability = Durability::kNone;
  CHECK(!does_as_much(option("appendfsync"), options, "everysec"));
  CHECK(!does_as_much(option("port"), options, "no"));
}

}  // namespace holdfast::options_test
