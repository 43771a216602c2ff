// See message_codec.h. One function for each message both writes and reads it (field_codec.h).
#include "replica/transport/message_codec.h"

#include <limits>
#include <memory>
#include <utility>

#include "replica/transport/field_codec.h"

namespace holdfast {
namespace {

constexpr size_t kTrailerBytes = sizeof(uint16_t);  // the size of the fields, behind them

// In the order of MessageBody, which is that of the numbers of FrameType.
constexpr std::string_view kNames[] = {
    "Prepare",       "PrepareOk",   "PrepareReject",   "Heartbeat", "HeartbeatOk", "LogMatch",
    "MatchPoint",    "Stale",       "Fence",           "FenceOk",   "Form",        "Ready",
    "Activate",      "HandedOver",  "VoteRequest",     "Vote",      "TimeoutNow",  "SnapshotBegin",
    "SnapshotChunk", "SnapshotEnd", "SnapshotOk",      "GetRecord", "RecordIs",    "Unformed",
    "NodeReport",    "MapIs",       "HandOverTo",      "Published", "Busy",        "Pull",
    "Pulled",        "Verdict",     "Loads",           "Figures",   "TimeIs",      "SharedIs",
    "RankIs",        "Weights",     "TransactionStep", "Evict",     "StoreIs",     "CommitIs",
    "ReadIndex",     "ReadIndexIs", "KeysUsed"};
static_assert(std::size(kNames) == std::variant_size_v<MessageBody>);

constexpr size_t kFirst = static_cast<size_t>(FrameType::kPrepare);

// --- parts ---

void fields(Fields& io, LogPosition& at) {
  io.numbers(at.epoch, at.seq);
  io.fixed(at.crc);
}

void fields(Fields& io, LogSummary& log) {
  HF_ASSERT(log.ended.size() <= LogSummary::kMaxEpochs);
  fields(io, log.last);
  for (EpochEnd& end : io.list(log.ended, LogSummary::kMaxEpochs)) io.numbers(end.epoch, end.last);
}

// --- messages without bulk ---

void fields(Fields& io, PrepareOk& m) { io.numbers(m.durable, m.matched); }
void fields(Fields& io, Heartbeat& m) { io.numbers(m.round, m.commit); }
void fields(Fields& io, Stale& m) { io.number(m.promised); }
void fields(Fields& io, Form& m) { fields(io, m.view); }
void fields(Fields& io, Activate& m) { fields(io, m.view); }
void fields(Fields& io, HandedOver& m) { fields(io, m.to); }
void fields(Fields& io, HandOverTo& m) { fields(io, m.to); }
void fields(Fields& io, Vote& m) { io.flags({&m.pre, &m.granted}); }
void fields(Fields& io, Busy& m) { io.number(m.node); }
void fields(Fields& io, ReadIndex& m) { io.number(m.number); }

void fields(Fields& io, ReadIndexIs& m) {
  io.numbers(m.number, m.index);
  io.number(m.wall_ms, INT64_MAX);
}

void fields(Fields& io, LogMatch& m) {
  io.numbers(m.round, m.answers);
  fields(io, m.log);
}

void fields(Fields& io, MatchPoint& m) {
  io.numbers(m.round, m.asks);
  fields(io, m.at);
}

void fields(Fields& io, HeartbeatOk& m) {
  io.numbers(m.round, m.durable, m.matched);
  if (!io.goes_on(m.full)) return;
  // With two bytes, neither one too many nor one too few makes another valid message.
  io.flags({&m.full});
  io.flags({&m.stuck});
  io.require(m.full);
}

void fields(Fields& io, FenceOk& m) {
  fields(io, m.last);
  io.number(m.commit);
  io.flags({&m.trusted});
  io.number(m.lease_left_us);
}

void fields(Fields& io, NodeReport& m) {
  HF_ASSERT(m.replicas.size() <= NodeReport::kMaxReplicas &&
            m.suspects.size() <= NodeReport::kMaxSuspects);
  io.number(m.revision);
  io.text(m.address, NodeReport::kMaxAddress);
  io.text(m.resp_address, NodeReport::kMaxAddress);
  for (ReplicaReport& replica : io.list(m.replicas, NodeReport::kMaxReplicas)) {
    io.number(replica.shard);
    io.fixed(replica.role, Role::kPoisoned);
    io.numbers(replica.epoch, replica.last, replica.committed);
    io.flags({&replica.accepting, &replica.stalled, &replica.hears_leader, &replica.single,
              &replica.damaged});
  }
  for (NodeId& node : io.list(m.suspects, NodeReport::kMaxSuspects)) io.number(node);
  if (!io.goes_on(!m.zone.empty() || !m.unheard.empty())) return;
  io.text(m.zone, NodeReport::kMaxAddress);
  if (!io.goes_on(!m.unheard.empty())) {
    io.require(!m.zone.empty());
    return;
  }
  for (NodeId& node : io.list(m.unheard, NodeReport::kMaxSuspects)) io.number(node);
  io.require(!m.unheard.empty());
}

void fields(Fields& io, TimeIs& m) {
  io.number(m.asked_us, TimeIs::kMostUs);
  io.number(m.time_us, TimeIs::kMostUs);
}

void fields(Fields& io, RankIs& m) {
  io.number(m.rank);
  io.flags({&m.full});
}

void fields(Fields& io, StoreIs& m) {
  io.fixed(m.format);
  io.flags({&m.parts, &m.has_data, &m.awaits_founding, &m.founds});
  if (!io.goes_on(m.identity != 0)) return;
  io.fixed(m.identity);
  io.require(m.identity != 0);
}

void fields(Fields& io, CommitIs& m) {
  fields(io, m.at);
  io.fixed(m.kind, CommitIs::kBegan);
}

void fields(Fields& io, Evict& m) {
  io.number(m.keys);
  io.number(m.room);
}

void fields(Fields& io, VoteRequest& m) {
  io.flags({&m.pre, &m.transfer});
  fields(io, m.last);
}

void fields(Fields& io, SnapshotEnd& m) {
  io.numbers(m.id, m.chunks, m.rows);
  io.fixed(m.digest);
}

void fields(Fields& io, SnapshotOk& m) {
  io.numbers(m.id, m.chunks);
  io.flags({&m.installed});
}

void fields(Fields& io, Pull& m) {
  io.numbers(m.move, m.stream, m.committed);
  fields(io, m.at);
  io.number(m.next, kSlotCount);
  io.flags({&m.wants_libraries, &m.serves_clients});
}

void fields(Fields& io, Verdict& m) {
  io.number(m.move);
  io.flags({&m.taken});
}

// --- messages with bulk: one function for the fields and the bulk ---

void bulk_is(const Fields& io, Bytes& bulk, Bytes& member) {
  if (io.reads()) {
    member = bulk;
  } else {
    bulk = member;
  }
}

void bulk_is(const Fields& io, Bytes& bulk, std::string& member) {
  if (io.reads()) {
    member = *bulk;
  } else {
    bulk = std::make_shared<const std::string>(member);
  }
}

// A bulk that consists of fields itself.
template <typename Body>
void bulk_has(Fields& io, Bytes& bulk, Body& m, void (*contents)(Fields&, Body&)) {
  std::string bytes;
  Fields inner = io.reads() ? Fields::reading(*bulk) : Fields::writing(&bytes);
  contents(inner, m);
  io.require(inner.done());
  if (!io.reads()) bulk_is(io, bulk, bytes);
}

void fields(Fields& io, Prepare& m, Bytes& bulk) {
  fields(io, m.previous);
  io.number(m.commit);
  bulk_is(io, bulk, m.entries);
}

void fields(Fields& io, SnapshotBegin& m, Bytes& bulk) {
  io.number(m.id);
  fields(io, m.base);
  bulk_is(io, bulk, m.state);
}

void fields(Fields& io, SnapshotChunk& m, Bytes& bulk) {
  io.numbers(m.id, m.number);
  bulk_is(io, bulk, m.records);
}

void fields(Fields& io, SharedIs& m, Bytes& bulk) {
  io.number(m.revision);
  bulk_is(io, bulk, m.state);
}

void fields(Fields& io, TransactionStep& m, Bytes& bulk) { bulk_is(io, bulk, m.step); }

void fields(Fields& io, MapIs& m, Bytes& bulk) {
  io.number(m.revision);
  bulk_is(io, bulk, m.map);
  if (!io.goes_on(m.identity != 0)) return;
  io.fixed(m.identity);
  io.require(m.identity != 0);
}

void fields(Fields& io, Published& m, Bytes& bulk) {
  bulk_is(io, bulk, m.text);
  io.number(m.channel_bytes, bulk.size());
}

void fields(Fields& io, GetRecord& m, Bytes& bulk) {
  io.fixed(m.db, DbId{kDbCount - 1});
  io.number(m.from);
  bulk_is(io, bulk, m.key);
}

void fields(Fields& io, Pulled& m, Bytes& bulk) {
  io.numbers(m.move, m.stream, m.number);
  fields(io, m.at);
  io.number(m.next, kSlotCount);
  io.number(m.left);
  io.flags({&m.given});
  io.fixed(m.counts);
  bulk_is(io, bulk, m.effects);
}

void loads_bulk(Fields& io, Loads& m) {
  for (ShardLoad& load : m.shards) {
    io.numbers(load.shard, load.epoch);
    std::string holdings = io.reads() ? "" : load.holdings.encode();
    io.text(holdings, SIZE_MAX);
    if (io.reads()) io.require(Holdings::decode(holdings, &load.holdings));
    io.numbers(load.keys, load.keys_moved, load.keys_left);
  }
}

void fields(Fields& io, Loads& m, Bytes& bulk) {
  io.count(m.shards, NodeReport::kMaxReplicas);
  bulk_has(io, bulk, m, loads_bulk);
}

void used_keys_bulk(Fields& io, KeysUsed& m) {
  for (KeysUsed::Key& key : m.keys) {
    io.fixed(key.db, DbId{kDbCount - 1});
    io.fixed(key.frequency);
    io.text(key.name, SIZE_MAX);
  }
}

void fields(Fields& io, KeysUsed& m, Bytes& bulk) {
  io.count(m.keys, KeysUsed::kMaxKeys);
  bulk_has(io, bulk, m, used_keys_bulk);
}

void weights_bulk(Fields& io, Weights& m) {
  for (ShardWeights& shard : m.shards) {
    io.numbers(shard.shard, shard.epoch);
    io.flags({&shard.has_bytes, &shard.has_load});
    for (SlotWeight& part : io.list(shard.parts, kSlotCount)) {
      io.number(part.slots.last, kSlotCount - 1);
      io.number(part.slots.first, part.slots.last);
      io.numbers(part.keys, part.bytes, part.commands);
      io.text(part.hot_key, SlotWeight::kMaxKeyBytes);
    }
  }
}

void fields(Fields& io, Weights& m, Bytes& bulk) {
  io.count(m.shards, NodeReport::kMaxReplicas);
  bulk_has(io, bulk, m, weights_bulk);
}

void fields(Fields& io, UsageFigures& m) {
  io.numbers(m.memory_limit, m.memory_counted, m.reads, m.writes, m.others, m.hits, m.misses,
             m.evicted, m.expired);
  for (auto& [command, calls] : io.list(m.busiest, UsageFigures::kMaxBusiest)) {
    io.text(command, Figures::kMaxText);
    io.number(calls);
  }
  for (auto& [shard, ms] : io.list(m.backups, NodeReport::kMaxReplicas)) io.numbers(shard, ms);
  if (!io.goes_on(m.resident_bytes.has_value())) return;
  io.number(m.resident_bytes ? *m.resident_bytes : m.resident_bytes.emplace());
  if (!io.goes_on(!m.note.empty() || !m.problem_names.empty())) return;
  io.text(m.note, Figures::kMaxText);
  for (std::string& name : io.list(m.problem_names, Figures::kMaxProblems)) {
    io.text(name, Figures::kMaxText);
  }
  io.require(!m.note.empty() || !m.problem_names.empty());
}

void figures_bulk(Fields& io, Figures& m) {
  io.text(m.url, Figures::kMaxText);
  io.numbers(m.commands, m.clients, m.commit_median_us, m.commit_p99_us, m.memory_bytes,
             m.disk_bytes);
  for (ShardFigures& shard : m.shards) io.numbers(shard.shard, shard.last, shard.keys);
  for (std::string& problem : m.problems) io.text(problem, Figures::kMaxText);
  for (SlowCommand& slow : m.slow) {
    io.numbers(slow.wall_ms, slow.took_us);
    io.text(slow.text, Figures::kMaxText);
  }
  if (!io.goes_on(m.more.has_value())) return;
  MoreFigures& more = m.more ? *m.more : m.more.emplace();
  io.numbers(more.device_bytes, more.device_free_bytes);
  // A node of 0.3.0 lists the connections of its gateway here, and expects such a list.
  constexpr size_t kMaxUnused = 1024;
  std::vector<std::pair<std::string, uint64_t>> unused;
  for (auto& [address, count] : io.list(unused, kMaxUnused)) {
    io.text(address, Figures::kMaxText);
    io.number(count);
  }
  if (!io.goes_on(more.usage.has_value())) return;
  fields(io, more.usage ? *more.usage : more.usage.emplace());
}

void fields(Fields& io, Figures& m, Bytes& bulk) {
  io.count(m.shards, NodeReport::kMaxReplicas);
  io.count(m.problems, Figures::kMaxProblems);
  io.count(m.slow, Figures::kMaxSlow);
  bulk_has(io, bulk, m, figures_bulk);
}

// The bulk is the image and then the key, which may be long too.
void fields(Fields& io, RecordIs& m, Bytes& bulk) {
  size_t key_bytes = m.key.size();
  io.fixed(m.db, DbId{kDbCount - 1});
  fields(io, m.at);
  io.number(key_bytes, bulk.size());
  io.fixed(m.state, RecordIs::kInParts);
  const bool there = m.state == RecordIs::kThere;
  if (io.reads()) {
    const size_t image_bytes = bulk.size() - key_bytes;
    io.require(there || image_bytes == 0);
    m.key = bulk->substr(image_bytes);
    if (there) m.image = bulk.cut(0, image_bytes);
  } else {
    HF_ASSERT((m.image != nullptr) == there);
    bulk = std::make_shared<const std::string>(there ? std::string(*m.image) + m.key : m.key);
  }
}

// --- all of them ---

template <typename Body>
concept HasBulk = requires(Fields& io, Body& body, Bytes& bulk) { fields(io, body, bulk); };

template <typename Body>
void message_fields(Fields& io, Body& body, Bytes& bulk) {
  if constexpr (HasBulk<Body>) {
    fields(io, body, bulk);
  } else if constexpr (!std::is_empty_v<Body>) {
    fields(io, body);
  }
}

template <typename Body>
bool decode_as(std::string_view bytes, Bytes bulk, Body& body) {
  Fields in = Fields::reading(bytes);
  message_fields(in, body, bulk);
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
static_assert(kFirst + std::size(kNames) - 1 == static_cast<size_t>(FrameType::kKeysUsed));

}  // namespace

Payload encode_message(const Message& message) {
  Payload payload;
  payload.type = static_cast<FrameType>(kFirst + message.body.index());
  HF_ASSERT(message.from.valid() || message.to.valid());
  if (message.from == kCoordinatorMember) payload.flags = kFlagFromCoordinator;
  if (message.to == kCoordinatorMember) payload.flags = kFlagToCoordinator;
  payload.shard = message.shard;
  payload.epoch = message.epoch;
  std::visit(
      [&payload]<typename Body>(const Body& body) {
        Fields out = Fields::writing(&payload.fields);
        message_fields(out, const_cast<Body&>(body), payload.bulk);
        if constexpr (HasBulk<Body>) {
          HF_ASSERT(payload.fields.size() <= std::numeric_limits<uint16_t>::max());
          put_fixed(payload.fields, static_cast<uint16_t>(payload.fields.size()));
        } else {
          HF_ASSERT(payload.fields.size() <= kMaxUrgentBytes);
        }
      },
      message.body);
  return payload;
}

bool is_message(FrameType type) { return index_of(type) < std::size(kNames); }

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
