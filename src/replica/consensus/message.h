// Messages: what replicas of a shard, and the coordinator, say to each other. Their bytes are
// wire.h's concern; what a receiver may do with them is the protocol cores'.
//
// A message may be lost, doubled, late or out of order. Every one carries the sender's epoch: what
// comes from an older epoch than the receiver has promised is answered with Stale and otherwise
// ignored.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/identity.h"
#include "base/store_format.h"
#include "base/types.h"
#include "replica/consensus/published.h"
#include "replica/consensus/ranks.h"
#include "replica/consensus/view.h"
#include "store/holdings.h"
#include "store/log_position.h"

namespace holdfast {

// The coordinator, as a sender and a receiver.
inline constexpr Member kCoordinatorMember{};

// --- a primary (or candidate) and its members ---

struct Prepare {
  LogPosition previous;  // of the entry before the first
  Bytes entries;
  Seq commit = 0;
};
// "My log is the same as that of this epoch's primary, and on stable media, through `durable`; in
// memory through `matched`." Cumulative.
struct PrepareOk {
  Seq durable = 0;
  Seq matched = 0;
};
// The previous entry is not there: send LogMatch.
struct PrepareReject {};

// Who hears it grants the sender a lease, and confirms that the epoch was the newest it knew after
// the message was sent. `round` is never used twice.
struct Heartbeat {
  uint64_t round = 0;
  Seq commit = 0;
};
struct HeartbeatOk {
  uint64_t round = 0;
  Seq durable = 0;
  Seq matched = 0;
  bool full = false;   // The sender's disk is full, so it can take only what adds no data.
  bool stuck = false;  // So is its log: it confirms reads, but counts for no write.
};

// Asks where the receiver's log leaves the sender's.
struct LogMatch {
  uint64_t round = 0;
  LogSummary log;
  uint64_t answers = 0;  // the newest `asks` of the receiver's: this was sent after it
};
struct MatchPoint {
  uint64_t round = 0;  // of the LogMatch
  LogPosition at;      // the last that may be the same
  // Not 0: the sender cannot prove the end of its log, and needs a LogMatch that is sent after
  // this.
  uint64_t asks = 0;
};

// The receiver has promised a later epoch.
struct Stale {
  Epoch promised = 0;
};

// --- the coordinator and members ---

struct Fence {};  // of the message's epoch, which is allocated
struct FenceOk {
  LogPosition last;
  Seq commit = 0;
  bool trusted = true;         // false: the head of the log could not be proven; no testimony
  uint32_t lease_left_us = 0;  // what a lease granted to an older primary may still last
};
struct Form {
  View view;
};
struct Ready {};  // the epoch's first entry is on W members' media
struct Activate {
  View view;
};

// The member has the whole log, and the sender answers nobody for a while: let it lead.
struct HandedOver {
  Member to;
};

// --- nodes of a cluster and its coordinators ---

// A replica of a shard, as its node finds it.
struct ReplicaReport {
  ShardId shard = 0;
  Role role = Role::kFenced;
  Epoch epoch = 0;  // promised
  Seq last = 0;     // of its log
  Seq committed = 0;
  bool accepting = false;     // leads, and takes writes
  bool stalled = false;       // its device does not complete what it was given
  bool hears_leader = false;  // of the epoch, lately
  // It is what a single server had, and nobody has been promised anything of it since.
  bool single = false;
  bool damaged = false;  // it lacks records or the end of its log

  bool operator==(const ReplicaReport&) const = default;
};
// From a node to every coordinator, again and again: it lives. Who stalls says so, and is as good
// as dead where it leads.
struct NodeReport {
  static constexpr size_t kMaxReplicas = 1024;  // as many as there may be shards
  static constexpr size_t kMaxSuspects = 64;
  static constexpr size_t kMaxAddress = 256;

  uint64_t revision = 0;     // of the newest map it has
  std::string address;       // "HOST:PORT" for other nodes; empty: it keeps no data
  std::string resp_address;  // for clients
  std::vector<ReplicaReport> replicas;
  std::vector<NodeId> suspects;  // nodes that it cannot reach, or that do not answer
  std::string zone = {};
  // Storage nodes to which its link does not work, at most kMaxSuspects.
  std::vector<NodeId> unheard = {};
};
// From a coordinator: what is decided (cluster_map.h).
struct MapIs {
  uint64_t revision = 0;
  Bytes map;
  uint64_t identity = 0;  // ClusterMap::identity
};
// From the coordinator to a primary: let that member lead, in order. HandedOver is the answer.
struct HandOverTo {
  Member to;
};

// --- elections ---

struct VoteRequest {
  bool pre = false;       // would you vote? (nothing is promised)
  bool transfer = false;  // the leader itself asked for this election
  LogPosition last;
};
struct Vote {
  bool pre = false;
  bool granted = false;
};
struct TimeoutNow {};  // hold an election at once: the leader hands over

// Between members: the sender's store is new, or it hears no leader and may have been removed.
struct Unformed {};

// --- a copy of the whole state, for who is too far behind the log ---

struct SnapshotBegin {
  uint64_t id = 0;    // of this transfer
  LogSummary base;    // the log goes on behind it
  std::string state;  // as a checkpoint has it
};
// Records: key and image, as wire.h encodes rows; `number` counts from 0.
struct SnapshotChunk {
  uint64_t id = 0;
  uint64_t number = 0;
  Bytes records;
};
// All that the chunks may show is committed by now: what they hold may be installed.
struct SnapshotEnd {
  uint64_t id = 0;
  uint64_t chunks = 0;
  uint64_t rows = 0;    // in all of them
  uint32_t digest = 0;  // CRC32C of all their records, one behind the other
};
// So many chunks were taken (it is said again every second meanwhile); `installed`: all of them,
// durably.
struct SnapshotOk {
  uint64_t id = 0;
  uint64_t chunks = 0;
  bool installed = false;
};

// --- repair of what is damaged (repairs.h) ---

// What is the key's object, after entry `from` or a later one?
struct GetRecord {
  DbId db = 0;
  std::string key;
  Seq from = 0;
};
// What it was after the entry `at`, which is committed.
struct RecordIs {
  enum State : uint8_t {
    kUnknown,  // the sender cannot tell now; `at` says nothing
    kAbsent,   // there was no such key
    kThere,
    kInParts,  // it is there, but too large for a message
  };
  DbId db = 0;
  std::string key;
  LogPosition at;
  State state = kUnknown;
  Bytes image;  // kThere: as a checkpoint has it, but that its mod_seq says nothing
};

// --- that a node which answers nobody is not gone (beacon.h) ---

// That node computes: its thread is at one long task, and goes on when that is done. Said by the
// node itself, and to gateways by the coordinator that leads.
struct Busy {
  NodeId node = 0;
};

// --- slots that move between shards (moves.h) ---

// From the primary of the target to that of the source, which is the message's shard: stream the
// move's slots from there on; or, of a stream that has begun, how far it came.
struct Pull {
  MoveId move = 0;
  uint64_t stream = 0;     // drawn by the target for each beginning
  uint64_t committed = 0;  // chunks of it, there
  LogPosition at;          // as MovePart
  uint32_t next = 0;
  bool wants_libraries = false;  // and indexes and feeds: it has none, having had no slots
  bool serves_clients = false;   // this node does: who sends lets them have their turn
};
// To the target: what is committed at the source of the slots that were begun, in order.
struct Pulled {
  MoveId move = 0;
  uint64_t stream = 0;
  uint64_t number = 0;  // from 0
  LogPosition at;       // with this chunk
  uint32_t next = 0;    //
  uint64_t left = 0;    // keys that are still to come
  // The source has given the slots, and this is the last: so many keys, of which `counts` is a
  // checksum by slot.
  bool given = false;
  uint32_t counts = 0;
  Bytes effects;  // an entry that has them
};
// To the source: how the move has ended, as the target's log says.
struct Verdict {
  MoveId move = 0;
  bool taken = false;
};
// From a node to the coordinators: what the primaries on it find of their shards.
struct ShardLoad {
  ShardId shard = 0;
  Epoch epoch = 0;
  Holdings holdings;  // committed
  uint64_t keys = 0;
  // Of the move that is open, at its target.
  uint64_t keys_moved = 0, keys_left = 0;
};
struct Loads {
  std::vector<ShardLoad> shards;
};

// --- how large and how busy slots are (coord/balancer.h) ---

// A run of slots. A slot that weighs much is a run of its own.
struct SlotWeight {
  static constexpr uint64_t kBytesPerKey = 32;  // beside its name and value
  static constexpr size_t kMaxKeyBytes = 128;

  SlotRange slots;
  uint64_t keys = 0, bytes = 0;
  uint64_t commands = 0;     // a second
  std::string hot_key = {};  // The start of a key that gets most of these commands, if one does.
};
struct ShardWeights {
  ShardId shard = 0;
  Epoch epoch = 0;
  // Whether all slots have been measured since they came to this primary.
  bool has_bytes = false, has_load = false;
  std::vector<SlotWeight> parts = {};  // in order of their slots
};
// From a node to the coordinators, about the shards that it leads.
struct Weights {
  std::vector<ShardWeights> shards;
};

// --- what people look at, and nothing is decided by (node/dashboard/figures_exchange.h) ---

struct ShardFigures {
  ShardId shard = 0;
  Seq last = 0;       // of its log there
  uint64_t keys = 0;  // of a device: bytes that it takes
};
struct SlowCommand {
  int64_t wall_ms = 0;
  uint64_t took_us = 0;
  std::string text;  // its first words
};
struct UsageFigures {
  static constexpr size_t kMaxBusiest = 12;
  uint64_t memory_limit = 0, memory_counted = 0;  // the bytes that count toward that limit
  uint64_t reads = 0, writes = 0, others = 0;     // commands
  uint64_t hits = 0, misses = 0, evicted = 0, expired = 0;     // keys
  std::vector<std::pair<std::string, uint64_t>> busiest = {};  // calls in about the last minute
  std::vector<std::pair<ShardId, int64_t>> backups = {};       // see Followers::backed_up_ms()
  std::optional<uint64_t> resident_bytes = {};
  std::string note = {};                        // for operators, of a slow layout
  std::vector<std::string> problem_names = {};  // of Figures::problems
};
struct MoreFigures {
  uint64_t device_bytes = 0, device_free_bytes = 0;  // of its file system; both 0: not known
  std::optional<UsageFigures> usage = {};
};
// Of one node, in the last second.
struct Figures {
  static constexpr size_t kMaxProblems = 32;
  static constexpr size_t kMaxSlow = 5;
  static constexpr size_t kMaxText = 1024;

  std::string url;        // "http://HOST:PORT" of its dashboard; empty: others cannot reach it
  uint64_t commands = 0;  // of clients
  uint64_t clients = 0;
  // From a write's arrival to its commit, of the slowest write of each turn. 0: there were none.
  uint64_t commit_median_us = 0, commit_p99_us = 0;
  uint64_t memory_bytes = 0;
  uint64_t disk_bytes = 0;
  std::vector<ShardFigures> shards;
  std::vector<std::string> problems;
  std::vector<SlowCommand> slow;  // the newest first
  std::optional<MoreFigures> more = {};
};

// --- the wall clocks of nodes (node/timekeeper.h) ---

// Asks for the receiver's time, or answers.
struct TimeIs {
  static constexpr int64_t kMostUs = INT64_MAX / 4;  // so that differences do not overflow

  int64_t asked_us = 0;  // by the boot clock of the node that asks
  int64_t time_us = 0;   // since 1970; 0: this is the question
};

// --- users and settings (server/gateways/shared_keeper.h) ---

struct SharedIs {
  uint64_t revision = 0;  // that the sender has
  Bytes state;            // empty if the receiver does not need it
};

// --- transactions over several shards (transactions/steps.h) ---

struct TransactionStep {
  Bytes step;
};

// --- eviction (server/memory_limit.h) ---

// A backup that is short of memory asks its primary to evict `keys` keys. The backup may not yet
// have applied the latest evictions, so it also says how many keys it has room for.
struct Evict {
  uint64_t keys = 0;
  uint64_t room = 0;
};

// A node tells each peer about its store, when they connect and after each change.
struct StoreIs {
  StoreFormat format = StoreFormat::kOf03;
  bool parts = false;  // The store takes values in parts.
  bool has_data = false;
  bool awaits_founding = false;  // The node begins no deployment without an order.
  bool founds = false;           // It has that order.
  Identity identity = 0;         // It may have come since the handshake.
  bool operator==(const StoreIs&) const = default;
};

// This entry of the sender's log is committed (node/belonging/commit_guard.h).
struct CommitIs {
  // A copy that has been left out asks the primary whether its log has that entry too.
  // With kBegan, the entry is the second of its epoch.
  enum Kind : uint8_t { kTold, kAsked, kThere, kLost, kBegan };
  LogPosition at;
  Kind kind = kTold;
};

// --- reads at replicas (reads/reads.h) ---

// A replica asks its primary how much of the log a read has to see.
struct ReadIndex {
  uint64_t number = 0;
};
struct ReadIndexIs {
  uint64_t number = 0;
  Seq index = 0;  // 0: the sender is no primary
  int64_t wall_ms = 0;
};
// A replica has served these keys lately.
struct KeysUsed {
  static constexpr size_t kMaxKeys = 1024;
  struct Key {
    DbId db = 0;
    uint8_t frequency = 0;  // as UseClock counts it there
    std::string name;
  };
  std::vector<Key> keys;
};

using MessageBody =
    std::variant<Prepare, PrepareOk, PrepareReject, Heartbeat, HeartbeatOk, LogMatch, MatchPoint,
                 Stale, Fence, FenceOk, Form, Ready, Activate, HandedOver, VoteRequest, Vote,
                 TimeoutNow, SnapshotBegin, SnapshotChunk, SnapshotEnd, SnapshotOk, GetRecord,
                 RecordIs, Unformed, NodeReport, MapIs, HandOverTo, Published, Busy, Pull, Pulled,
                 Verdict, Loads, Figures, TimeIs, SharedIs, RankIs, Weights, TransactionStep, Evict,
                 StoreIs, CommitIs, ReadIndex, ReadIndexIs, KeysUsed>;

struct Message {
  ShardId shard = 0;
  Epoch epoch = 0;  // of the sender
  Member from;
  Member to;
  MessageBody body;
};

}  // namespace holdfast
