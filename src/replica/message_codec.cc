// See message_codec.h. For each message: put() writes its fields, get() reads them in the same
// order; those with bulk also have bulk_of() and take_bulk().
#include "replica/message_codec.h"

#include <limits>
#include <memory>
#include <utility>

#include "replica/field_codec.h"

namespace holdfast {
namespace {

constexpr size_t kTrailerBytes = sizeof(uint16_t);  // the size of the fields, behind them

// The types in the order of MessageBody.
constexpr FrameType kTypes[] = {
    FrameType::kPrepare,       FrameType::kPrepareOk,   FrameType::kPrepareReject,
    FrameType::kHeartbeat,     FrameType::kHeartbeatOk, FrameType::kLogMatch,
    FrameType::kMatchPoint,    FrameType::kStale,       FrameType::kFence,
    FrameType::kFenceOk,       FrameType::kForm,        FrameType::kReady,
    FrameType::kActivate,      FrameType::kHandedOver,  FrameType::kVoteRequest,
    FrameType::kVote,          FrameType::kTimeoutNow,  FrameType::kSnapshotBegin,
    FrameType::kSnapshotChunk, FrameType::kSnapshotEnd, FrameType::kSnapshotOk,
    FrameType::kGetRecord,     FrameType::kRecordIs,    FrameType::kUnformed,
    FrameType::kNodeReport,    FrameType::kMapIs,       FrameType::kHandOverTo,
    FrameType::kPublished,     FrameType::kBusy,        FrameType::kPull,
    FrameType::kPulled,        FrameType::kVerdict,     FrameType::kLoads,
    FrameType::kFigures};
constexpr std::string_view kNames[] = {
    "Prepare",       "PrepareOk",   "PrepareReject", "Heartbeat", "HeartbeatOk", "LogMatch",
    "MatchPoint",    "Stale",       "Fence",         "FenceOk",   "Form",        "Ready",
    "Activate",      "HandedOver",  "VoteRequest",   "Vote",      "TimeoutNow",  "SnapshotBegin",
    "SnapshotChunk", "SnapshotEnd", "SnapshotOk",    "GetRecord", "RecordIs",    "Unformed",
    "NodeReport",    "MapIs",       "HandOverTo",    "Published", "Busy",        "Pull",
    "Pulled",        "Verdict",     "Loads",         "Figures"};
static_assert(std::size(kTypes) == std::variant_size_v<MessageBody>);
static_assert(std::size(kNames) == std::variant_size_v<MessageBody>);

constexpr size_t kFirst = static_cast<size_t>(FrameType::kPrepare);

// --- parts ---

void put(std::string& out, const LogPosition& at) {
  put_varint(out, at.epoch);
  put_varint(out, at.seq);
  put_fixed(out, at.crc);
}
void get(Fields& in, LogPosition& at) {
  at.epoch = in.number();
  at.seq = in.number();
  at.crc = in.fixed<uint32_t>();
}

void put(std::string& out, const LogSummary& log) {
  HF_ASSERT(log.ended.size() <= LogSummary::kMaxEpochs);
  put(out, log.last);
  put_varint(out, log.ended.size());
  for (const EpochEnd& end : log.ended) {
    put_varint(out, end.epoch);
    put_varint(out, end.last);
  }
}
void get(Fields& in, LogSummary& log) {
  get(in, log.last);
  log.ended.resize(in.count(LogSummary::kMaxEpochs));
  for (EpochEnd& end : log.ended) {
    end.epoch = in.number();
    end.last = in.number();
  }
}

DbId get_db(Fields& in) {
  const auto db = in.fixed<DbId>();
  in.require(db < kDbCount);
  return db;
}

// --- messages without bulk ---

void put(std::string& out, const PrepareOk& body) {
  put_varint(out, body.durable);
  put_varint(out, body.matched);
}
void get(Fields& in, PrepareOk& body) {
  body.durable = in.number();
  body.matched = in.number();
}

void put(std::string& out, const Heartbeat& body) {
  put_varint(out, body.round);
  put_varint(out, body.commit);
}
void get(Fields& in, Heartbeat& body) {
  body.round = in.number();
  body.commit = in.number();
}

void put(std::string& out, const HeartbeatOk& body) {
  put_varint(out, body.round);
  put_varint(out, body.durable);
  put_varint(out, body.matched);
}
void get(Fields& in, HeartbeatOk& body) {
  body.round = in.number();
  body.durable = in.number();
  body.matched = in.number();
}

void put(std::string& out, const LogMatch& body) {
  put_varint(out, body.round);
  put_varint(out, body.answers);
  put(out, body.log);
}
void get(Fields& in, LogMatch& body) {
  body.round = in.number();
  body.answers = in.number();
  get(in, body.log);
}
void put(std::string& out, const MatchPoint& body) {
  put_varint(out, body.round);
  put_varint(out, body.asks);
  put(out, body.at);
}
void get(Fields& in, MatchPoint& body) {
  body.round = in.number();
  body.asks = in.number();
  get(in, body.at);
}

void put(std::string& out, const Stale& body) { put_varint(out, body.promised); }
void get(Fields& in, Stale& body) { body.promised = in.number(); }

void put(std::string& out, const FenceOk& body) {
  put(out, body.last);
  put_varint(out, body.commit);
  put_fixed<uint8_t>(out, body.trusted ? 1 : 0);
  put_varint(out, body.lease_left_us);
}
void get(Fields& in, FenceOk& body) {
  get(in, body.last);
  body.commit = in.number();
  body.trusted = in.flags(1) != 0;
  body.lease_left_us = in.number32();
}

void put(std::string& out, const Form& body) { put(out, body.view); }
void get(Fields& in, Form& body) { get(in, body.view); }
void put(std::string& out, const Activate& body) { put(out, body.view); }
void get(Fields& in, Activate& body) { get(in, body.view); }

void put(std::string& out, const HandedOver& body) { put(out, body.to); }
void get(Fields& in, HandedOver& body) { get(in, body.to); }

void put(std::string& out, const HandOverTo& body) { put(out, body.to); }
void get(Fields& in, HandOverTo& body) { get(in, body.to); }

constexpr uint8_t kAccepting = 1, kStalled = 2, kHearsLeader = 4, kSingle = 8;

void put(std::string& out, const ReplicaReport& replica) {
  put_varint(out, replica.shard);
  put_fixed(out, replica.role);
  put_varint(out, replica.epoch);
  put_varint(out, replica.last);
  put_varint(out, replica.committed);
  put_fixed(out, static_cast<uint8_t>(
                     (replica.accepting ? kAccepting : 0) | (replica.stalled ? kStalled : 0) |
                     (replica.hears_leader ? kHearsLeader : 0) | (replica.single ? kSingle : 0)));
}
void get(Fields& in, ReplicaReport& replica) {
  replica.shard = in.number32();
  const auto role = in.fixed<uint8_t>();
  in.require(role <= static_cast<uint8_t>(Role::kPoisoned));
  replica.role = static_cast<Role>(role);
  replica.epoch = in.number();
  replica.last = in.number();
  replica.committed = in.number();
  const uint8_t bits = in.flags(kAccepting | kStalled | kHearsLeader | kSingle);
  replica.accepting = (bits & kAccepting) != 0;
  replica.stalled = (bits & kStalled) != 0;
  replica.hears_leader = (bits & kHearsLeader) != 0;
  replica.single = (bits & kSingle) != 0;
}

void put(std::string& out, const NodeReport& body) {
  HF_ASSERT(body.replicas.size() <= NodeReport::kMaxReplicas &&
            body.suspects.size() <= NodeReport::kMaxSuspects);
  put_varint(out, body.revision);
  put_bytes(out, body.address);
  put_bytes(out, body.resp_address);
  put_varint(out, body.replicas.size());
  for (const ReplicaReport& replica : body.replicas) put(out, replica);
  put_varint(out, body.suspects.size());
  for (const NodeId node : body.suspects) put_varint(out, node);
  if (!body.zone.empty()) put_bytes(out, body.zone);
}
void get(Fields& in, NodeReport& body) {
  body.revision = in.number();
  body.address = in.text(NodeReport::kMaxAddress);
  body.resp_address = in.text(NodeReport::kMaxAddress);
  body.replicas.resize(in.count(NodeReport::kMaxReplicas));
  for (ReplicaReport& replica : body.replicas) get(in, replica);
  body.suspects.resize(in.count(NodeReport::kMaxSuspects));
  for (NodeId& node : body.suspects) node = in.number32();
  if (in.done()) return;
  body.zone = in.text(NodeReport::kMaxAddress);
  in.require(!body.zone.empty());
}

constexpr uint8_t kPre = 1, kTransfer = 2, kGranted = 2;

void put(std::string& out, const VoteRequest& body) {
  put_fixed(out, static_cast<uint8_t>((body.pre ? kPre : 0) | (body.transfer ? kTransfer : 0)));
  put(out, body.last);
}
void get(Fields& in, VoteRequest& body) {
  const uint8_t bits = in.flags(kPre | kTransfer);
  body.pre = (bits & kPre) != 0;
  body.transfer = (bits & kTransfer) != 0;
  get(in, body.last);
}

void put(std::string& out, const Vote& body) {
  put_fixed(out, static_cast<uint8_t>((body.pre ? kPre : 0) | (body.granted ? kGranted : 0)));
}
void get(Fields& in, Vote& body) {
  const uint8_t bits = in.flags(kPre | kGranted);
  body.pre = (bits & kPre) != 0;
  body.granted = (bits & kGranted) != 0;
}

void put(std::string& out, const SnapshotEnd& body) {
  put_varint(out, body.id);
  put_varint(out, body.chunks);
  put_varint(out, body.rows);
  put_fixed(out, body.digest);
}
void get(Fields& in, SnapshotEnd& body) {
  body.id = in.number();
  body.chunks = in.number();
  body.rows = in.number();
  body.digest = in.fixed<uint32_t>();
}

void put(std::string& out, const SnapshotOk& body) {
  put_varint(out, body.id);
  put_varint(out, body.chunks);
  put_fixed<uint8_t>(out, body.installed ? 1 : 0);
}
void get(Fields& in, SnapshotOk& body) {
  body.id = in.number();
  body.chunks = in.number();
  body.installed = in.flags(1) != 0;
}

// Those that say all by their type.
void put(std::string&, const PrepareReject&) {}
void get(Fields&, PrepareReject&) {}
void put(std::string&, const Fence&) {}
void get(Fields&, Fence&) {}
void put(std::string&, const Ready&) {}
void get(Fields&, Ready&) {}
void put(std::string&, const TimeoutNow&) {}
void get(Fields&, TimeoutNow&) {}
void put(std::string&, const Unformed&) {}
void get(Fields&, Unformed&) {}
void put(std::string& out, const Busy& body) { put_varint(out, body.node); }
void get(Fields& in, Busy& body) { body.node = in.number32(); }

void put(std::string& out, const Pull& body) {
  put_varint(out, body.move);
  put_varint(out, body.stream);
  put_varint(out, body.committed);
  put(out, body.at);
  put_varint(out, body.next);
  put_fixed(out,
            static_cast<uint8_t>((body.wants_libraries ? 1 : 0) | (body.serves_clients ? 2 : 0)));
}
void get(Fields& in, Pull& body) {
  body.move = in.number();
  body.stream = in.number();
  body.committed = in.number();
  get(in, body.at);
  body.next = static_cast<uint32_t>(in.at_most(kSlotCount));
  const uint8_t bits = in.flags(3);
  body.wants_libraries = (bits & 1) != 0;
  body.serves_clients = (bits & 2) != 0;
}

void put(std::string& out, const Verdict& body) {
  put_varint(out, body.move);
  put_fixed<uint8_t>(out, body.taken ? 1 : 0);
}
void get(Fields& in, Verdict& body) {
  body.move = in.number();
  body.taken = in.flags(1) != 0;
}

// --- messages with bulk ---

Bytes shared(std::string bytes) { return std::make_shared<const std::string>(std::move(bytes)); }

void put(std::string& out, const Prepare& body) {
  put(out, body.previous);
  put_varint(out, body.commit);
}
void get(Fields& in, Prepare& body) {
  get(in, body.previous);
  body.commit = in.number();
}
Bytes bulk_of(const Prepare& body) { return body.entries; }
bool take_bulk(Prepare& body, const Bytes& bulk) {
  body.entries = bulk;
  return true;
}

void put(std::string& out, const SnapshotBegin& body) {
  put_varint(out, body.id);
  put(out, body.base);
}
void get(Fields& in, SnapshotBegin& body) {
  body.id = in.number();
  get(in, body.base);
}
Bytes bulk_of(const SnapshotBegin& body) { return shared(body.state); }
bool take_bulk(SnapshotBegin& body, const Bytes& bulk) {
  body.state = *bulk;
  return true;
}

void put(std::string& out, const SnapshotChunk& body) {
  put_varint(out, body.id);
  put_varint(out, body.number);
}
void get(Fields& in, SnapshotChunk& body) {
  body.id = in.number();
  body.number = in.number();
}
Bytes bulk_of(const SnapshotChunk& body) { return body.records; }
bool take_bulk(SnapshotChunk& body, const Bytes& bulk) {
  body.records = bulk;
  return true;
}

void put(std::string& out, const MapIs& body) { put_varint(out, body.revision); }
void get(Fields& in, MapIs& body) { body.revision = in.number(); }
Bytes bulk_of(const MapIs& body) { return body.map; }
bool take_bulk(MapIs& body, const Bytes& bulk) {
  body.map = bulk;
  return true;
}

void put(std::string& out, const Published& body) { put_varint(out, body.channel_bytes); }
void get(Fields& in, Published& body) { body.channel_bytes = in.number(); }
Bytes bulk_of(const Published& body) { return body.text; }
bool take_bulk(Published& body, const Bytes& bulk) {
  if (body.channel_bytes > bulk.size()) return false;
  body.text = bulk;
  return true;
}

void put(std::string& out, const GetRecord& body) {
  put_fixed(out, body.db);
  put_varint(out, body.from);
}
void get(Fields& in, GetRecord& body) {
  body.db = get_db(in);
  body.from = in.number();
}
Bytes bulk_of(const GetRecord& body) { return shared(body.key); }
bool take_bulk(GetRecord& body, const Bytes& bulk) {
  body.key = *bulk;
  return true;
}

void put(std::string& out, const Pulled& body) {
  put_varint(out, body.move);
  put_varint(out, body.stream);
  put_varint(out, body.number);
  put(out, body.at);
  put_varint(out, body.next);
  put_varint(out, body.left);
  put_fixed<uint8_t>(out, body.given ? 1 : 0);
  put_fixed(out, body.counts);
}
void get(Fields& in, Pulled& body) {
  body.move = in.number();
  body.stream = in.number();
  body.number = in.number();
  get(in, body.at);
  body.next = static_cast<uint32_t>(in.at_most(kSlotCount));
  body.left = in.number();
  body.given = in.flags(1) != 0;
  body.counts = in.fixed<uint32_t>();
}
Bytes bulk_of(const Pulled& body) { return body.effects; }
bool take_bulk(Pulled& body, const Bytes& bulk) {
  body.effects = bulk;
  return true;
}

void put(std::string& out, const Loads& body) { put_varint(out, body.shards.size()); }
void get(Fields& in, Loads& body) {
  body.shards.resize(static_cast<size_t>(in.at_most(NodeReport::kMaxReplicas)));
}
Bytes bulk_of(const Loads& body) {
  std::string bytes;
  for (const ShardLoad& load : body.shards) {
    put_varint(bytes, load.shard);
    put_varint(bytes, load.epoch);
    put_bytes(bytes, load.holdings.encode());
    put_varint(bytes, load.keys);
    put_varint(bytes, load.keys_moved);
    put_varint(bytes, load.keys_left);
  }
  return shared(std::move(bytes));
}
bool take_bulk(Loads& body, const Bytes& bulk) {
  Fields in(*bulk);
  for (ShardLoad& load : body.shards) {
    load.shard = in.number32();
    load.epoch = in.number();
    in.require(Holdings::decode(in.text((*bulk).size()), &load.holdings));
    load.keys = in.number();
    load.keys_moved = in.number();
    load.keys_left = in.number();
  }
  return in.done();
}

void put(std::string& out, const Figures& body) {
  put_varint(out, body.shards.size());
  put_varint(out, body.problems.size());
  put_varint(out, body.slow.size());
}
void get(Fields& in, Figures& body) {
  body.shards.resize(static_cast<size_t>(in.at_most(NodeReport::kMaxReplicas)));
  body.problems.resize(static_cast<size_t>(in.at_most(Figures::kMaxProblems)));
  body.slow.resize(static_cast<size_t>(in.at_most(Figures::kMaxSlow)));
}
Bytes bulk_of(const Figures& body) {
  std::string bytes;
  put_bytes(bytes, body.url);
  for (const uint64_t number : {body.commands, body.clients, body.commit_median_us,
                                body.commit_p99_us, body.memory_bytes, body.disk_bytes}) {
    put_varint(bytes, number);
  }
  for (const ShardFigures& shard : body.shards) {
    put_varint(bytes, shard.shard);
    put_varint(bytes, shard.last);
    put_varint(bytes, shard.keys);
  }
  for (const std::string& problem : body.problems) put_bytes(bytes, problem);
  for (const SlowCommand& slow : body.slow) {
    put_varint(bytes, static_cast<uint64_t>(slow.wall_ms));
    put_varint(bytes, slow.took_us);
    put_bytes(bytes, slow.text);
  }
  if (body.more) {
    put_varint(bytes, body.more->device_bytes);
    put_varint(bytes, body.more->device_free_bytes);
    put_varint(bytes, body.more->links.size());
    for (const auto& [address, count] : body.more->links) {
      put_bytes(bytes, address);
      put_varint(bytes, count);
    }
  }
  return shared(std::move(bytes));
}
bool take_bulk(Figures& body, const Bytes& bulk) {
  Fields in(*bulk);
  body.url = in.text(Figures::kMaxText);
  for (uint64_t* number : {&body.commands, &body.clients, &body.commit_median_us,
                           &body.commit_p99_us, &body.memory_bytes, &body.disk_bytes}) {
    *number = in.number();
  }
  for (ShardFigures& shard : body.shards) {
    shard.shard = in.number32();
    shard.last = in.number();
    shard.keys = in.number();
  }
  for (std::string& problem : body.problems) problem = in.text(Figures::kMaxText);
  for (SlowCommand& slow : body.slow) {
    slow.wall_ms = static_cast<int64_t>(in.number());
    slow.took_us = in.number();
    slow.text = in.text(Figures::kMaxText);
  }
  if (in.done()) return true;
  MoreFigures more;
  more.device_bytes = in.number();
  more.device_free_bytes = in.number();
  for (uint64_t left = in.at_most(MoreFigures::kMaxLinks); left > 0; --left) {
    const std::string address(in.text(Figures::kMaxText));
    in.require(more.links.empty() || more.links.rbegin()->first < address);
    more.links[address] = in.number();
  }
  body.more = std::move(more);
  return in.done();
}

// The bulk is the image and then the key, which may be long too.
void put(std::string& out, const RecordIs& body) {
  put_fixed(out, body.db);
  put(out, body.at);
  put_varint(out, body.key.size());
  put_fixed<uint8_t>(out, body.state);
}
void get(Fields& in, RecordIs& body, uint64_t* key_bytes) {
  body.db = get_db(in);
  get(in, body.at);
  *key_bytes = in.number();
  const auto state = in.fixed<uint8_t>();
  in.require(state <= RecordIs::kThere);
  body.state = static_cast<RecordIs::State>(state);
}
Bytes bulk_of(const RecordIs& body) {
  HF_ASSERT((body.image != nullptr) == (body.state == RecordIs::kThere));
  return shared(body.image ? std::string(*body.image) + body.key : body.key);
}
bool take_bulk(RecordIs& body, const Bytes& bulk, uint64_t key_bytes) {
  const bool there = body.state == RecordIs::kThere;
  if (key_bytes > bulk.size() || (!there && key_bytes != bulk.size())) return false;
  const size_t image_bytes = bulk.size() - static_cast<size_t>(key_bytes);
  body.key = bulk->substr(image_bytes);
  if (there) body.image = bulk.cut(0, image_bytes);
  return true;
}

// --- all of them ---

template <typename Body>
concept HasBulk = requires(const Body& body) {
  bulk_of(body);
};

template <typename Body>
bool decode_as(std::string_view fields, const Bytes& bulk, Body& body) {
  Fields in(fields);
  [[maybe_unused]] uint64_t key_bytes = 0;
  if constexpr (std::is_same_v<Body, RecordIs>) {
    get(in, body, &key_bytes);
    return in.done() && take_bulk(body, bulk, key_bytes);
  } else {
    get(in, body);
    if constexpr (HasBulk<Body>) return in.done() && take_bulk(body, bulk);
  }
  return in.done();
}

using DecodeFn = bool (*)(std::string_view, const Bytes&, MessageBody&);

template <size_t... kIndex>
constexpr auto decoders(std::index_sequence<kIndex...>) {
  return std::array<DecodeFn, sizeof...(kIndex)>{
      +[](std::string_view fields, const Bytes& bulk, MessageBody& body) {
        return decode_as(fields, bulk, body.emplace<kIndex>());
      }...};
}
template <size_t... kIndex>
constexpr auto bulk_table(std::index_sequence<kIndex...>) {
  return std::array<bool, sizeof...(kIndex)>{
      HasBulk<std::variant_alternative_t<kIndex, MessageBody>>...};
}
constexpr auto kAll = std::make_index_sequence<std::variant_size_v<MessageBody>>();
constexpr auto kDecoders = decoders(kAll);
constexpr auto kHasBulk = bulk_table(kAll);

// The place of a message's type in MessageBody: types are numbered in its order.
size_t index_of(FrameType type) { return static_cast<size_t>(type) - kFirst; }
static_assert([] {
  for (size_t i = 0; i < std::size(kTypes); ++i) {
    if (static_cast<size_t>(kTypes[i]) != kFirst + i) return false;
  }
  return true;
}());

}  // namespace

Payload encode_message(const Message& message) {
  Payload payload;
  payload.type = kTypes[message.body.index()];
  HF_ASSERT(message.from.valid() || message.to.valid());
  if (message.from == kCoordinatorMember) payload.flags = kFlagFromCoordinator;
  if (message.to == kCoordinatorMember) payload.flags = kFlagToCoordinator;
  payload.shard = message.shard;
  payload.epoch = message.epoch;
  std::visit(
      [&payload]<typename Body>(const Body& body) {
        put(payload.fields, body);
        if constexpr (HasBulk<Body>) {
          payload.bulk = bulk_of(body);
          HF_ASSERT(payload.fields.size() <= std::numeric_limits<uint16_t>::max());
          put_fixed(payload.fields, static_cast<uint16_t>(payload.fields.size()));
        } else {
          HF_ASSERT(payload.fields.size() <= kMaxUrgentBytes);
        }
      },
      message.body);
  return payload;
}

bool is_message(FrameType type) { return index_of(type) < std::size(kTypes); }

bool has_bulk(FrameType type) { return is_message(type) && kHasBulk[index_of(type)]; }

std::string_view frame_type_name(FrameType type) {
  static constexpr std::string_view kOthers[] = {"none",    "Hello", "Welcome", "Proof",
                                                 "Refusal", "Ping",  "Pong"};
  if (is_message(type)) return kNames[index_of(type)];
  const auto number = static_cast<size_t>(type);
  return number < std::size(kOthers) ? kOthers[number] : "unknown";
}

bool split_payload(FrameType type, std::string_view payload, std::string_view* bulk,
                   std::string_view* fields) {
  *bulk = {};
  *fields = payload;
  if (!has_bulk(type)) return true;
  if (payload.size() < kTrailerBytes) return false;
  const size_t rest = payload.size() - kTrailerBytes;
  const auto fields_bytes = load_fixed<uint16_t>(payload.data() + rest);
  if (fields_bytes > rest) return false;
  *bulk = payload.substr(0, rest - fields_bytes);
  *fields = payload.substr(rest - fields_bytes, fields_bytes);
  return true;
}

Result<MessageBody> decode_message(FrameType type, std::string_view fields, const Bytes& bulk) {
  HF_ASSERT(is_message(type) && (bulk != nullptr) == has_bulk(type));
  MessageBody body;
  if (!kDecoders[index_of(type)](fields, bulk, body)) return malformed(type);
  return body;
}

Status malformed(FrameType type) {
  return Status::corrupt("malformed " + std::string(frame_type_name(type)));
}

}  // namespace holdfast
