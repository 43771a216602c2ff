// Options: everything that a configuration file or CONFIG SET can say, as plain values. By name
// they are read, checked and explained through option_table.h.
//
// Threads: the reactor's only.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/log.h"
#include "base/net/tls_options.h"
#include "base/status.h"
#include "options/collection_limits.h"
#include "options/group_member.h"
#include "options/notify_class.h"

namespace holdfast {

enum class EngineType : uint8_t { kDisk, kMem, kRocks };
enum class Durability : uint8_t { kAlways, kInterval, kNone };
enum class Mode : uint8_t { kStandalone, kStorage, kCoordinator, kGateway };
enum class Replication : uint8_t { kNone, kRaft };
enum class Founding : uint8_t { kOnce, kAuto, kManual };
enum class ConsoleAccess : uint8_t { kNo, kLocal, kRemote };
enum class EvictionPolicy : uint8_t {
  kNone,
  kAllKeysLru,
  kAllKeysRandom,
  kVolatileLru,
  kVolatileRandom,
  kVolatileTtl,
  kAllKeysLfu,
  kVolatileLfu,
  kAllKeysLrm,
  kVolatileLrm,
};
constexpr bool counts_uses(EvictionPolicy policy) {
  return policy == EvictionPolicy::kAllKeysLfu || policy == EvictionPolicy::kVolatileLfu;
}
constexpr bool ignores_reads(EvictionPolicy policy) {
  return policy == EvictionPolicy::kAllKeysLrm || policy == EvictionPolicy::kVolatileLrm;
}

// Bounds of one client class's unsent replies; 0 is no bound (Redis's meaning).
struct OutputLimit {
  uint64_t hard_bytes = 0;
  uint64_t soft_bytes = 0;
  int64_t soft_seconds = 0;
  bool operator==(const OutputLimit&) const = default;
};
// A size, or a percentage of memory.limit. At most one of the two is not 0.
struct MemoryShare {
  uint64_t bytes = 0;
  uint32_t percent = 0;
  uint64_t of(uint64_t limit) const { return bytes + limit / 100 * percent; }
};
enum class ClientClass : uint8_t { kNormal, kReplica, kPubSub };
inline constexpr int kClientClasses = 3;

struct BalanceOptions {
  uint64_t split_bytes = 16ULL << 30;  // 0: never
  uint64_t merge_bytes = 0;
  int64_t window_s = 10;
  std::string primary_zone;
  // A cluster with less is not balanced by that measure. Only tests change these two.
  uint64_t least_bytes = 4 << 20;
  uint64_t least_commands = 500;  // a second
};

struct Options {
  Mode mode = Mode::kStandalone;

  std::vector<std::string> resp_bind = {"127.0.0.1"};
  uint16_t resp_port = 6380;  // 0: any free port
  bool resp_plain = true;     // clients may do without TLS
  std::string resp_unix_socket;
  uint32_t resp_unix_socket_mode = 0700;
  int resp_backlog = 511;
  uint64_t resp_max_clients = 10000;
  int64_t resp_idle_timeout_s = 0;  // 0: never
  int resp_keepalive_s = 300;
  bool resp_protected_mode = true;
  std::string resp_password;           // empty: no password
  std::string resp_previous_password;  // empty: none
  std::string resp_acl_file;           // empty: none
  bool resp_shared_users = true;
  bool shared_settings = true;  // false only while machine.processes changes (machine_data.h)
  // Users that the configuration names, each as a line of an ACL file without its first word.
  std::vector<std::string> users;
  uint64_t resp_acl_log_max_len = 128;
  bool resp_acl_all_channels = false;  // new users may use all channels
  uint64_t resp_max_bulk_bytes = 512ULL << 20;
  uint64_t resp_query_buffer_bytes = 1ULL << 30;
  std::array<OutputLimit, kClientClasses> resp_output_limits = {
      OutputLimit{256ULL << 20, 0, 0}, OutputLimit{256ULL << 20, 64ULL << 20, 60},
      OutputLimit{32ULL << 20, 8ULL << 20, 60}};

  TlsOptions tls;

  std::string data_dir = "./data";
  int64_t data_set_aside_s = 7 * 86'400;
  EngineType engine_type = EngineType::kDisk;
  uint64_t engine_wal_bytes = 1ULL << 30;
  bool engine_accept_uncertain_tail = false;
  bool engine_upgrade_format = false;
  uint64_t engine_scrub_mb_per_second = 32;
  Durability durability = Durability::kAlways;
  uint64_t checkpoint_log_bytes = 256ULL << 20;  // a checkpoint starts when this much was logged
  uint64_t memory_limit = 0;                     // 0: default_memory_limit
  uint64_t memory_available = 0;                 // 0: all of the container or machine
  // No option sets it: a process derives it from memory_available when it starts. 0: none.
  uint64_t default_memory_limit = 0;
  EvictionPolicy memory_policy = EvictionPolicy::kNone;
  MemoryShare memory_clients;  // 0: see resp/client_memory.h
  bool memory_compaction = true;
  bool compacts_eagerly = false;  // Only tests set it: all that can move does, again and again.
  uint32_t lfu_log_factor = 10;
  uint32_t lfu_decay_minutes = 1;

  std::optional<int> network_threads;  // empty: auto
  uint32_t machine_processes = 1;

  int64_t poll_us = 50;             // of the reactor, before it sleeps
  int64_t expire_budget_us = 1000;  // of reactor time, per active-expiry slice
  bool transaction_rollback = false;
  bool search_booleans_as_digits = false;
  bool search_approximate_vectors = false;
  int64_t script_busy_ms = 5000;           // 0: a script may run for ever
  int64_t slowlog_slower_than_us = 10000;  // <0: off, 0: everything
  uint64_t slowlog_max_len = 128;
  int64_t commandlog_request_bytes = 1 << 20;  // <0: off, 0: everything
  int64_t commandlog_reply_bytes = 1 << 20;    // likewise
  uint64_t commandlog_max_requests = 128;
  uint64_t commandlog_max_replies = 128;
  uint64_t hll_sparse_max_bytes = 3000;  // a HyperLogLog above this is dense
  int64_t latency_threshold_ms = 0;      // 0: off

  NotifyMask notify_events = 0;  // classes of keyspace events that are published

  Replication replication = Replication::kNone;
  uint64_t cluster_id = 1;
  uint32_t cluster_node = 0;
  std::vector<GroupMember> cluster_members;
  std::vector<GroupMember> cluster_coordinators;
  std::string cluster_listen;
  std::string cluster_announce;
  std::string cluster_announce_links;
  std::string cluster_zone;
  uint32_t cluster_priority = 100;
  uint64_t cluster_move_rate = 1 << 20;  // bytes a second; 0: no limit
  uint32_t cluster_shards = 1;
  uint32_t cluster_replicas = 3;
  uint32_t cluster_first_nodes = 0;
  Founding cluster_founding = Founding::kOnce;
  std::string cluster_label_copy;
  int64_t cluster_failure_timeout_ms = 250;
  bool cluster_lease_reads = false;
  int64_t cluster_busy_timeout_ms = 15000;
  std::string cluster_secret;
  std::string cluster_previous_secret;  // empty: none
  bool cluster_require_secret = true;
  BalanceOptions balance;

  uint64_t tracking_table_max_keys = 1000000;  // 0: no limit

  CollectionLimits collections;

  double bloom_error_rate = 0.01;
  uint64_t bloom_capacity = 100;
  uint64_t bloom_expansion = 2;  // 0: new filters do not grow

  uint16_t nbd_port = 0;  // 0: none
  std::vector<std::string> nbd_bind = {"127.0.0.1"};
  uint16_t http_port = 0;  // 0: none
  std::vector<std::string> http_bind = {"127.0.0.1"};
  std::string http_password;  // empty: the port admits whom resp.port admits as "default"
  ConsoleAccess http_console = ConsoleAccess::kLocal;
  std::vector<std::string> http_hosts;

  LogOptions log;

  uint64_t accepted_identity = 0;  // by GATEWAY ACCEPT, for the gateway that starts anew
  std::string config_file;         // absolute path of the file read at start; empty if none
  // Names of options from the environment, from a file of their own, or from --password. CONFIG
  // REWRITE leaves them as config_file has them.
  std::vector<std::string_view> external;
  // What the environment and the command line have said, by the option's name. They will say it
  // again at the next start, whatever CONFIG REWRITE saves.
  struct Override {
    std::string value, place;
  };
  std::map<std::string_view, Override> overrides;

  // What was set under names of Redis's that have no effect here (redis_settings.h).
  std::map<std::string, std::string, std::less<>> redis_settings;

  std::string source_user;      // empty: default
  std::string source_password;  // empty: none

  uint16_t gateway_port = 0;       // of the gateway within a server; 0: none
  uint16_t gateway_read_port = 0;  // 0: none
  bool gateway_reads_nearest = false;
  std::vector<std::string> gateway_seeds;  // "HOST:PORT"
  std::string gateway_user;                // empty: default
  std::string gateway_password;            // empty: none
  int gateway_connections = 1;             // to each node, for each protocol
  int64_t gateway_retry_ms = 10000;
  bool gateway_split = false;
  bool gateway_declared_keys = false;
  bool gateway_ordered = true;
  bool gateway_standalone = false;
  uint64_t gateway_queue_bytes = 64ULL << 20;  // that wait on one connection
  uint16_t sentinel_port = 0;                  // 0: none
  std::string sentinel_name = "mymaster";
  std::string sentinel_announce;
  bool sentinel_open = false;

  uint64_t memory_limit_or_default() const {
    return memory_limit > 0 ? memory_limit : default_memory_limit;
  }
};

}  // namespace holdfast
