// What a server counts for INFO.
#pragma once

#include "base/metrics.h"
#include "resp/call_stats.h"

namespace holdfast {

// Since the start or CONFIG RESETSTAT.
struct ServerStats {
  explicit ServerStats(const CommandTable& table) : calls(table) {}

  CallStats calls;
  Counter commands_processed = 0;
  Counter keyspace_hits = 0;
  Counter keyspace_misses = 0;
  Counter expired_keys = 0;
  Counter evicted_keys = 0;
  Counter blocks_moved = 0, blocks_left = 0;  // by compaction
  int64_t longest_compaction_us = 0;          // of one turn
  Counter acl_denied_auth = 0;
  Counter acl_denied_command = 0;
  Counter acl_denied_key = 0;
  Counter acl_denied_channel = 0;
  Counter acl_denied_database = 0;
  Counter replica_reads = 0;
  Counter writes_paused = 0;        // turns from which on commands that write waited for the log
  Counter messages_from_nodes = 0;  // published there
  Counter replies_held = 0;         // replies that waited for a commit
  Counter undone_transactions = 0;  // that had written
  Counter undone_scripts = 0;
  Counter cross_shard_requests = 0;
  Counter cross_shard_shared_requests = 0;
  Counter peak_memory = 0;
};

}  // namespace holdfast
