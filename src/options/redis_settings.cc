// See redis_settings.h. The defaults and bounds are those of Redis, as CONFIG GET and SET show
// them, or those of Valkey where only Valkey has the setting. Only enable-debug-command differs,
// because DEBUG cannot harm this server.
#include "options/redis_settings.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/text/double_text.h"
#include "base/text/plain_text.h"
#include "options/option_kinds.h"
#include "options/option_lists.h"

namespace holdfast {
namespace {

using Setting = RedisSetting;

// --- why they have no effect ---
constexpr std::string_view kLog = "every write is in the log, by the option durability";
constexpr std::string_view kBackup = "there are no dumps: everything is on disk already";
constexpr std::string_view kReplication = "copies are kept by Holdfast's own replication";
constexpr std::string_view kObeyed = {};
constexpr std::string_view kReadOnly = "a server that follows another never takes writes";
constexpr std::string_view kQuorum = "a write is answered when a majority of the copies has it";
constexpr std::string_view kCluster = "the cluster is set up in section cluster";
constexpr std::string_view kTls = "OpenSSL does what can be done";
constexpr std::string_view kTlsKeys = "tls.key_file takes a key without a password";
constexpr std::string_view kTlsRoles =
    "to other nodes, too, a node shows the certificate of tls.cert_file";
constexpr std::string_view kThreads = "set threads.network instead";
constexpr std::string_view kTables = "tables grow without a pause";
constexpr std::string_view kAllocator = "compaction needs no tuning";
constexpr std::string_view kTimers = "timers run when something is due";
constexpr std::string_view kExpiry = "expired keys are found without a search";
constexpr std::string_view kFreeing = "what takes long to free is freed bit by bit in any case";
constexpr std::string_view kProcess = "how the process runs is up to who starts it";
constexpr std::string_view kSystemLog = "the log goes to log.file or standard error";
constexpr std::string_view kEviction = "eviction needs no tuning";
constexpr std::string_view kCrash = "what a crash leaves behind is up to the system";
constexpr std::string_view kEnd = "nothing is left to save at the end";
constexpr std::string_view kLatency = "the latency of commands is always tracked";
constexpr std::string_view kLogFormat = "set log.format instead";
constexpr std::string_view kBatches = "the server chooses the size of its batches";
constexpr std::string_view kSlowLog = "the slow log keeps 32 arguments of 128 bytes each";
constexpr std::string_view kIdempotence = "use XCFGSET to change it for a stream";
constexpr std::string_view kTypes = "there are no arrays or vector sets";
constexpr std::string_view kTcp = "connections use ordinary TCP";
constexpr std::string_view kStatistics = "these statistics are not collected";

// --- kinds of rows ---
constexpr Setting yes_no(std::string_view name, bool initial, std::string_view why,
                         std::string_view old_name = {}) {
  return {name, Setting::kYesNo, initial ? "yes" : "no", why, old_name};
}
constexpr Setting choice(std::string_view name, std::string_view initial, std::string_view words,
                         std::string_view why) {
  return {name, Setting::kChoice, initial, why, {}, words};
}
constexpr Setting choices(std::string_view name, std::string_view initial, std::string_view words,
                          std::string_view why) {
  return {name, Setting::kChoices, initial, why, {}, words};
}
constexpr Setting number(std::string_view name, std::string_view initial, int64_t min, int64_t max,
                         std::string_view why, std::string_view old_name = {}) {
  return {name, Setting::kInteger, initial, why, old_name, {}, min, max};
}
constexpr Setting bytes(std::string_view name, std::string_view initial, int64_t min,
                        std::string_view why) {
  return {name, Setting::kBytes, initial, why, {}, {}, min, kinds::kMaxBytes};
}
constexpr Setting numbers(std::string_view name, std::string_view initial, std::string_view why) {
  return {name, Setting::kNumbers, initial, why};
}
constexpr Setting text(std::string_view name, std::string_view initial, std::string_view why,
                       std::string_view old_name = {}) {
  return {name, Setting::kText, initial, why, old_name};
}

constexpr Setting at_start(Setting setting) {
  setting.change = Setting::kAtStart;
  return setting;
}
constexpr Setting guarded(Setting setting) {
  setting.change = Setting::kProtected;
  return setting;
}
constexpr Setting only_initial(Setting setting) {
  setting.only_initial = true;
  return setting;
}
constexpr Setting always(Setting setting, std::string (*get)(const Options&)) {
  setting.get = get;
  return setting;
}

std::string logs_writes(const Options& o) {
  return o.engine_type == EngineType::kMem ? "no" : "yes";
}
// Backup scripts go on to look for this file: their error is to say what is the matter.
std::string no_dump(const Options&) {
  return "no-dump-is-written:a-snapshot-of-the-file-system-with-this-directory-is-a-backup";
}
std::string in_cluster(const Options& o) { return o.mode == Mode::kStorage ? "yes" : "no"; }

constexpr std::string_view kShutdownWords = "default, save, nosave, now, force, safe, failover";
constexpr int64_t kMaxInt = kinds::kMaxInt;
constexpr int64_t kMaxLong = kinds::kMaxBytes;

constexpr std::array kSettings = {
    // Persistence.
    always(yes_no("appendonly", false, kLog), logs_writes),
    at_start(text("appendfilename", "appendonly.aof", kLog)),
    at_start(text("appenddirname", "appendonlydir", kLog)),
    yes_no("no-appendfsync-on-rewrite", false, kLog),
    number("auto-aof-rewrite-percentage", "100", 0, kMaxInt, kLog),
    bytes("auto-aof-rewrite-min-size", "67108864", 0, kLog),
    yes_no("aof-load-truncated", true, kLog),
    number("aof-load-corrupt-tail-max-size", "0", 0, kMaxLong, kLog),
    yes_no("aof-use-rdb-preamble", true, kLog),
    yes_no("aof-timestamp-enabled", false, kLog),
    yes_no("aof-disable-auto-gc", false, kLog),
    yes_no("aof-rewrite-incremental-fsync", true, kLog),
    numbers("save", "", kBackup),
    always(guarded(text("dbfilename", "dump.rdb", kBackup)), no_dump),
    yes_no("stop-writes-on-bgsave-error", true, kBackup),
    yes_no("rdbcompression", true, kBackup),
    at_start(yes_no("rdbchecksum", true, kBackup)),
    yes_no("rdb-save-incremental-fsync", true, kBackup),
    yes_no("rdb-del-sync-files", false, kBackup),
    choice("rdb-version-check", "strict", "strict, relaxed", kBackup),
    choice("sanitize-dump-payload", "no", "no, yes, clients", "RESTORE checks all that it reads"),

    // Replication.
    only_initial(at_start(text("replicaof", "", kReplication, "slaveof"))),
    yes_no("replica-serve-stale-data", true, kObeyed, "slave-serve-stale-data"),
    yes_no("replica-read-only", true, kReadOnly, "slave-read-only"),
    yes_no("replica-lazy-flush", false, kReplication, "slave-lazy-flush"),
    only_initial(yes_no("replica-ignore-maxmemory", true,
                        "a server that follows another keeps all its keys",
                        "slave-ignore-maxmemory")),
    yes_no("replica-ignore-disk-write-errors", false, kReplication),
    yes_no("replica-announced", true, kObeyed),
    text("replica-announce-ip", "", kObeyed, "slave-announce-ip"),
    number("replica-announce-port", "0", 0, 65535, kObeyed, "slave-announce-port"),
    yes_no("repl-diskless-sync", true, kReplication),
    number("repl-diskless-sync-delay", "5", 0, kMaxInt, kReplication),
    number("repl-diskless-sync-max-replicas", "0", 0, kMaxInt, kReplication),
    choice("repl-diskless-load", "disabled",
           "disabled, on-empty-db, swapdb, flushdb, flush-before-load", kReplication),
    number("repl-ping-replica-period", "10", 1, kMaxInt, kReplication, "repl-ping-slave-period"),
    number("repl-timeout", "60", 1, kMaxInt, kReplication),
    yes_no("repl-disable-tcp-nodelay", false, kReplication),
    bytes("repl-backlog-size", "1048576", 1, kReplication),
    number("repl-backlog-ttl", "3600", 0, kMaxLong, kReplication),
    bytes("replica-full-sync-buffer-limit", "0", 0, kReplication),
    yes_no("dual-channel-replication-enabled", false, kReplication),
    only_initial(yes_no("import-mode", false, "keys expire even while they are being imported")),
    only_initial(choice("propagation-error-behavior", "ignore", "ignore, panic, panic-on-replicas",
                        "a command of the source that fails is logged, and status reports it")),
    only_initial(number("min-replicas-to-write", "0", 0, kMaxInt, kQuorum, "min-slaves-to-write")),
    number("min-replicas-max-lag", "10", 0, kMaxInt, kQuorum, "min-slaves-max-lag"),

    // Cluster.
    always(at_start(yes_no("cluster-enabled", false, kCluster)), in_cluster),
    at_start(text("cluster-config-file", "nodes.conf", kCluster)),
    at_start(number("cluster-port", "0", 0, 65535, kCluster)),
    number("cluster-node-timeout", "15000", 0, kMaxLong, kCluster),
    text("cluster-announce-ip", "", kCluster),
    text("cluster-announce-hostname", "", kCluster),
    text("cluster-announce-human-nodename", "", kCluster),
    number("cluster-announce-port", "0", 0, 65535, kCluster),
    number("cluster-announce-tls-port", "0", 0, 65535, kCluster),
    number("cluster-announce-bus-port", "0", 0, 65535, kCluster),
    choice("cluster-preferred-endpoint-type", "ip", "ip, hostname, unknown-endpoint", kCluster),
    number("cluster-migration-barrier", "1", 0, kMaxInt, kCluster),
    yes_no("cluster-allow-replica-migration", true, kCluster),
    only_initial(yes_no("cluster-replica-no-failover", false,
                        "any copy may become the primary; cluster.priority says which should",
                        "cluster-slave-no-failover")),
    number("cluster-replica-validity-factor", "10", 0, kMaxInt, kCluster,
           "cluster-slave-validity-factor"),
    yes_no("cluster-require-full-coverage", true, kCluster),
    yes_no("cluster-allow-reads-when-down", false, kCluster),
    yes_no("cluster-allow-pubsubshard-when-down", true, kCluster),
    bytes("cluster-link-sendbuf-limit", "0", 0, kCluster),
    text("cluster-announce-client-ipv4", "", kCluster),
    text("cluster-announce-client-ipv6", "", kCluster),
    number("cluster-announce-client-port", "0", 0, 65535, kCluster),
    number("cluster-announce-client-tls-port", "0", 0, 65535, kCluster),
    number("cluster-blacklist-ttl", "60", 0, kMaxLong, kCluster),
    choice("cluster-config-save-behavior", "sync", "sync, best-effort", kCluster),
    at_start(number("cluster-databases", "1", 1, kMaxInt, "a cluster has all databases")),
    number("cluster-manual-failover-timeout", "5000", 1, kMaxInt, kCluster),
    bytes("cluster-slot-migration-handoff-max-lag-bytes", "1048576", 0, kCluster),
    number("cluster-slot-migration-write-pause-timeout", "10000", 0, kMaxLong, kCluster),
    number("cluster-slot-migration-log-max-len", "1000", 0, kMaxLong, kCluster),
    text("slot-migration-max-failover-repl-bytes", "0", kCluster),  // a size, or -1
    number("cluster-compatibility-sample-ratio", "0", 0, 100, kStatistics),
    choices("cluster-slot-stats-enabled", "no", "no, yes, cpu, net, mem", kStatistics),
    text("availability-zone", "", "set cluster.zone instead"),

    // Connections.
    number("max-new-connections-per-cycle", "10", 1, 1000, kBatches),
    number("max-new-tls-connections-per-cycle", "1", 1, 1000, kBatches),
    number("lookahead", "16", 1, kMaxInt, kBatches),
    number("prefetch-batch-max-size", "16", 0, 128, kBatches),
    at_start(yes_no("mptcp", false, kTcp)),
    at_start(yes_no("repl-mptcp", false, kTcp)),
    only_initial(number("rdma-port", "0", 0, 65535, kTcp)),
    text("rdma-bind", "", kTcp),
    at_start(number("rdma-rx-size", "1048576", 64 << 10, 16 << 20, kTcp)),
    at_start(number("rdma-completion-vector", "-1", -1, 1024, kTcp)),
    only_initial(at_start(text("unixsocketgroup", "", "the socket has the server's own group"))),

    // TLS.
    yes_no("tls-prefer-server-ciphers", false, "the server's order of ciphers always counts"),
    yes_no("tls-session-caching", true, "clients keep their sessions, in tickets"),
    number("tls-session-cache-size", "20480", 0, kMaxInt,
           "clients keep their sessions, in tickets"),
    only_initial(number("tls-session-cache-timeout", "300", 0, kMaxInt, "tickets last that long")),
    only_initial(text("tls-key-file-pass", "", kTlsKeys)),
    text("tls-client-cert-file", "", kTlsRoles),
    text("tls-client-key-file", "", kTlsRoles),
    text("tls-client-key-file-pass", "", kTlsRoles),
    text("tls-dh-params-file", "", kTls),
    only_initial(text("tls-ca-cert-dir", "", "tls.ca_file names the authorities, all in one file")),
    only_initial(choice("tls-auth-clients-user", "off", "CN, URI, off",
                        "a certificate does not log a client in; use AUTH")),

    // Commands and data types.
    only_initial(number("stream-idmp-duration", "100", 1, 86400, kIdempotence)),
    only_initial(number("stream-idmp-maxsize", "100", 1, 10000, kIdempotence)),
    number("array-slice-size", "4096", 256, 65536, kTypes),
    number("array-sparse-kmax", "10", 0, 256, kTypes),
    number("array-sparse-kmin", "5", 0, 256, kTypes),
    yes_no("vset-force-single-threaded-execution", false, kTypes),
    number("slowlog-entry-max-argc", "32", 2, kMaxInt, kSlowLog),
    number("slowlog-entry-max-string-len", "128", 1, kMaxLong, kSlowLog),
    at_start(text("hash-seed", "", "the order of SCAN differs between nodes and between starts")),
    yes_no("extended-redis-compatibility", false, "the server always answers as Redis does"),

    // Memory.
    number("maxmemory-samples", "5", 1, kMaxInt, kEviction),
    number("maxmemory-eviction-tenacity", "10", 0, 100, kEviction),
    yes_no("lazyfree-lazy-eviction", false, kFreeing),
    yes_no("lazyfree-lazy-expire", false, kFreeing),
    yes_no("lazyfree-lazy-server-del", false, kFreeing),
    yes_no("lazyfree-lazy-user-del", false, kFreeing),
    yes_no("lazyfree-lazy-user-flush", false, kFreeing),
    bytes("active-defrag-ignore-bytes", "104857600", 1, kAllocator),
    number("active-defrag-threshold-lower", "10", 0, 1000, kAllocator),
    number("active-defrag-threshold-upper", "100", 0, 1000, kAllocator),
    number("active-defrag-cycle-min", "1", 1, 99, kAllocator),
    number("active-defrag-cycle-max", "25", 1, 99, kAllocator),
    number("active-defrag-max-scan-fields", "1000", 1, kMaxLong, kAllocator),
    number("active-defrag-cycle-us", "500", 0, 100000, kAllocator),
    yes_no("key-memory-histograms", false, kStatistics),
    yes_no("jemalloc-bg-thread", true, "free pages always go back in the background"),
    yes_no("activerehashing", true, kTables),
    number("list-compress-depth", "0", 0, kMaxInt, "lists are kept as they are"),

    // Time.
    number("hz", "10", 0, kMaxInt, kTimers),
    yes_no("dynamic-hz", true, kTimers),
    number("active-expire-effort", "1", 1, 10, kExpiry),
    yes_no("latency-tracking", true, kLatency),
    numbers("latency-tracking-info-percentiles", "50 99 99.9", kLatency),

    // The process.
    at_start(number("databases", "16", 1, 16, "there are always 16")),
    at_start(yes_no("daemonize", false, kProcess)),
    at_start(choice("supervised", "no", "upstart, systemd, auto, no", kProcess)),
    at_start(text("pidfile", "", kProcess)),
    at_start(yes_no("set-proc-title", true, kProcess)),
    text("proc-title-template", "{title} {listen-addr} {server-mode}", kProcess),
    at_start(yes_no("disable-thp", true, kProcess)),
    choice("oom-score-adj", "no", "no, yes, relative, absolute", kProcess),
    numbers("oom-score-adj-values", "0 200 800", kProcess),
    at_start(text("server-cpulist", "", kProcess, "server_cpulist")),
    at_start(text("bio-cpulist", "", kProcess, "bio_cpulist")),
    at_start(text("aof-rewrite-cpulist", "", kProcess, "aof_rewrite_cpulist")),
    at_start(text("bgsave-cpulist", "", kProcess, "bgsave_cpulist")),
    at_start(number("io-threads", "1", 1, 256, kThreads)),
    at_start(yes_no("io-threads-do-reads", false, kThreads)),
    only_initial(text("bind-source-addr", "", "the system's routes choose the source address")),
    only_initial(at_start(number("socket-mark-id", "0", 0, 4294967295, "sockets are not marked"))),
    text("locale-collate", "", "SORT ALPHA compares bytes"),
    at_start(yes_no("syslog-enabled", false, kSystemLog)),
    at_start(text("syslog-ident", "redis", kSystemLog)),
    at_start(choice("syslog-facility", "local0",
                    "user, local0, local1, local2, local3, local4, local5, local6, local7",
                    kSystemLog)),
    at_start(yes_no("always-show-logo", false, kSystemLog)),
    choice("log-format", "legacy", "legacy, logfmt, json", kLogFormat),
    choice("log-timestamp-format", "legacy", "legacy, iso8601, milliseconds", kLogFormat),
    yes_no("crash-log-enabled", true, kCrash),
    yes_no("crash-memcheck-enabled", true, kCrash),
    text("ignore-warnings", "", kCrash),
    choices("shutdown-on-sigint", "default", kShutdownWords, kEnd),
    choices("shutdown-on-sigterm", "default", kShutdownWords, kEnd),
    number("shutdown-timeout", "10", 0, kMaxInt, kEnd),
    at_start(choice("enable-protected-configs", "no", "no, yes, local", "they never change")),
    at_start(choice("enable-debug-command", "yes", "no, yes, local", kObeyed)),
    at_start(choice("enable-module-command", "no", "no, yes, local", "there are no modules")),
};

// --- values ---

// Redis's words for what it refuses.
constexpr const char* kNotYesNo = "argument must be 'yes' or 'no'";
constexpr const char* kNotOneOf = "argument(s) must be one of the following: ";
constexpr const char* kNotInteger = "argument couldn't be parsed into an integer";
constexpr const char* kNotBytes = "argument must be a memory value";

std::string between(auto min, auto max) {
  return fmt::format("argument must be between {} and {} inclusive", min, max);
}

Result<std::string> checked_word(std::string_view words, std::string_view value,
                                 std::string refusal) {
  for (const std::string_view word : kinds::split_words(words)) {
    if (equals_ignoring_case(word, value)) return std::string(word);
  }
  return Status::invalid(std::move(refusal));
}

Result<std::string> checked_choices(const Setting& setting, std::string_view value) {
  const std::string refusal = kNotOneOf + std::string(setting.words);
  std::vector<std::string> chosen;
  for (const std::string_view each : kinds::split_words(value)) {
    Result<std::string> word = checked_word(setting.words, each, refusal);
    if (!word.ok()) return word;
    chosen.push_back(std::move(word.value()));
  }
  if (chosen.empty()) return Status::invalid(refusal);
  return fmt::to_string(fmt::join(chosen, " "));
}

Result<std::string> checked_range(const Setting& setting, auto number) {
  if (std::cmp_less(number, setting.min) || std::cmp_greater(number, setting.max)) {
    return Status::invalid(between(setting.min, setting.max));
  }
  return std::to_string(number);
}

Result<std::string> checked_numbers(const Setting& setting, std::string_view value) {
  const std::vector<std::string_view> words = kinds::split_words(value);
  double number = 0;
  if (!std::ranges::all_of(words, [&](auto word) { return parse_double(word, &number); })) {
    return Status::invalid("Invalid " + std::string(setting.name) + " parameters");
  }
  return fmt::to_string(fmt::join(words, " "));
}

// The value as CONFIG GET tells it.
Result<std::string> checked(const Setting& setting, std::string_view value) {
  const Result<uint64_t> size = parse_bytes(value);
  int64_t number = 0;
  switch (setting.kind) {
    case Setting::kYesNo:
      return checked_word("yes, no", value, kNotYesNo);
    case Setting::kChoice:
      return checked_word(setting.words, value, kNotOneOf + std::string(setting.words));
    case Setting::kChoices:
      return checked_choices(setting, value);
    case Setting::kInteger:
      if (parse_number(value, &number) != std::errc()) return Status::invalid(kNotInteger);
      return checked_range(setting, number);
    case Setting::kBytes:
      return size.ok() ? checked_range(setting, size.value()) : Status::invalid(kNotBytes);
    case Setting::kNumbers:
      return checked_numbers(setting, value);
    case Setting::kText:
      break;
  }
  return std::string(value);
}

// --- options ---

std::string output_limits_refusal(std::string_view refusal) {
  const auto about = [refusal](std::string_view what) {
    return refusal.find(what) != std::string_view::npos;
  };
  if (about("groups of four;")) return "Wrong number of arguments in buffer limit configuration.";
  if (about("is not a client class")) {
    return "Invalid client class specified in buffer limit configuration.";
  }
  return "Error in hard, soft or soft_seconds setting in buffer limit configuration.";
}

}  // namespace

std::span<const RedisSetting> redis_settings() { return kSettings; }

const RedisSetting* find_redis_setting(std::string_view name) {
  const auto found = std::ranges::find_if(kSettings, [name](const Setting& each) {
    return equals_ignoring_case(each.name, name) ||
           (!each.old_name.empty() && equals_ignoring_case(each.old_name, name));
  });
  return found == kSettings.end() ? nullptr : &*found;
}

std::string redis_setting_text(const RedisSetting& setting, const Options& options) {
  if (setting.get != nullptr) return setting.get(options);
  const auto kept = options.redis_settings.find(setting.name);
  return kept == options.redis_settings.end() ? std::string(setting.initial) : kept->second;
}

std::string redis_setting_text(std::string_view name, const Options& options) {
  return redis_setting_text(*find_redis_setting(name), options);
}

std::vector<std::string_view> ignored_settings(const Options& options) {
  std::vector<std::string_view> names;
  for (const auto& [name, value] : options.redis_settings) {
    const RedisSetting& setting = *find_redis_setting(name);
    if (!setting.why.empty() && value != setting.initial) names.push_back(setting.name);
  }
  return names;
}

Status keep_redis_setting(const RedisSetting& setting, Options& options, std::string_view value) {
  const Result<std::string> text = checked(setting, value);
  if (!text.ok()) return text.status();
  if (setting.only_initial && text.value() != setting.initial) {
    return Status::invalid("it can only be '" + std::string(setting.initial) +
                           "' here: " + std::string(setting.why));
  }
  options.redis_settings.insert_or_assign(std::string(setting.name), text.value());
  return {};
}

std::string redis_text(const OptionSpec& option, const Options& options) {
  return option.redis_get != nullptr ? option.redis_get(options) : option.get(options);
}

std::string redis_refusal(const OptionSpec& option, std::string_view value) {
  Options scratch;
  const std::string refusal = option.set(scratch, value).message();
  if (option.type == "yes or no") return kNotYesNo;
  if (option.type == "size or percentage") return "argument must be a memory or percent value";
  if (option.type == "choice") return kNotOneOf + option.allowed;
  if (option.type == "event classes") {
    return "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.";
  }
  if (option.type == "output limits") return output_limits_refusal(refusal);
  if (option.type != "integer" && option.type != "port" && option.type != "size") return refusal;
  const bool in_bounds = refusal.find("is out of range;") == std::string::npos;
  if (in_bounds) return option.type == "size" ? kNotBytes : kNotInteger;
  const std::vector<std::string_view> range = kinds::split_words(option.allowed);  // "MIN to MAX"
  return between(range[0], range[2]);
}

std::string_view redis_change_refusal(std::string_view name) {
  constexpr std::string_view kImmutable = "can't set immutable config";
  constexpr std::string_view kProtected = "can't set protected config";
  constexpr std::array<std::string_view, 5> kOptionsAtStart = {"unixsocket", "unixsocketperm",
                                                               "tcp-backlog", "aclfile", "logfile"};
  const auto is = [name](std::string_view other) { return equals_ignoring_case(name, other); };
  if (is("dir")) return kProtected;
  if (std::ranges::any_of(kOptionsAtStart, is)) return kImmutable;
  const RedisSetting* setting = find_redis_setting(name);
  if (setting == nullptr || setting->change == Setting::kAnyTime) return {};
  return setting->change == Setting::kAtStart ? kImmutable : kProtected;
}

bool does_as_much(const OptionSpec& option, const Options& options, std::string_view value) {
  if (option.redis_name != "appendfsync") return false;
  if (equals_ignoring_case(value, "no")) return true;
  return equals_ignoring_case(value, "everysec") && options.durability != Durability::kNone;
}

}  // namespace holdfast
