// Random messages of every type, and a text of each that shows every field: what tests of the wire
// compare.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "replica/consensus/message.h"
#include "replica/transport/field_codec.h"
#include "replica/transport/message_codec.h"

namespace holdfast {

class RandomMessages {
 public:
  explicit RandomMessages(Random& random) : random_(random) {}

  // `type`: its place in MessageBody.
  MessageBody body(size_t type) { return make(type, kAll); }
  MessageBody body() { return body(random_.below(kTypes)); }
  Message message(Member from, Member to) {
    return {static_cast<ShardId>(number()), number(), from, to, body()};
  }

  static constexpr size_t kTypes = std::variant_size_v<MessageBody>;
  // Numbers of every length, with the extremes.
  uint64_t number() {
    switch (random_.below(8)) {
      case 0:
        return 0;
      case 1:
        return UINT64_MAX;
      default:
        return random_.next() >> random_.below(64);
    }
  }
  std::string text(size_t most) {
    std::string bytes(random_.below(most + 1), '\0');
    const bool dull = random_.one_in(2);  // compresses well
    for (char& c : bytes) c = static_cast<char>(dull ? 'a' + random_.below(2) : random_.next());
    return bytes;
  }

 private:
  static constexpr auto kAll = std::make_index_sequence<kTypes>();

  template <size_t... kIndex>
  MessageBody make(size_t type, std::index_sequence<kIndex...>) {
    MessageBody made;
    ((kIndex == type ? fill(made.emplace<kIndex>()) : void()), ...);
    return made;
  }

  uint32_t number32() { return static_cast<uint32_t>(number()); }
  bool coin() { return random_.one_in(2); }
  Bytes bytes() { return std::make_shared<const std::string>(text(3000)); }
  DbId db() { return static_cast<DbId>(random_.below(kDbCount)); }
  LogPosition position() { return {number(), number(), number32()}; }
  LogSummary log() {
    LogSummary made{position(), {}};
    made.ended.resize(random_.below(LogSummary::kMaxEpochs + 1));
    for (EpochEnd& end : made.ended) end = {number(), number()};
    return made;
  }
  Member member() { return {number32(), number()}; }
  View view() {
    View made;
    made.epoch = number();
    made.phase = static_cast<ViewPhase>(random_.below(3));
    made.primary = member();
    made.members.resize(random_.below(kMaxMembers + 1));
    for (Member& one : made.members) one = member();
    made.write_quorum = static_cast<uint32_t>(random_.below(made.members.size() + 1));
    return made;
  }

  uint32_t slot() { return static_cast<uint32_t>(random_.below(kSlotCount)); }
  SlotRange slots() {
    const auto first = static_cast<SlotId>(slot());
    return {first, static_cast<SlotId>(first + random_.below(kSlotCount - uint64_t{first}))};
  }
  Holdings holdings() {
    Holdings made;
    made.known = true;
    for (uint64_t n = random_.below(5); n > 0; --n) made.add({slots(), number()});
    made.last_move = number();
    made.last_taken = coin();
    if (coin()) {
      const auto role = coin() ? MovePart::kPulls : MovePart::kGives;
      made.part = {role, number(), number32(), slots(), position(), slot()};
    }
    return made;
  }

  void fill(Prepare& b) { b = {position(), bytes(), number()}; }
  void fill(PrepareOk& b) { b = {number(), number()}; }
  void fill(PrepareReject&) {}
  void fill(Heartbeat& b) { b = {number(), number()}; }
  void fill(HeartbeatOk& b) {
    b = {number(), number(), number()};
    b.full = b.round % 3 != 0;
    b.stuck = b.round % 3 == 2;
  }
  void fill(LogMatch& b) { b = {number(), log(), number()}; }
  void fill(MatchPoint& b) { b = {number(), position(), number()}; }
  void fill(Stale& b) { b = {number()}; }
  void fill(Fence&) {}
  void fill(FenceOk& b) { b = {position(), number(), coin(), number32()}; }
  void fill(Form& b) { b = {view()}; }
  void fill(Ready&) {}
  void fill(Activate& b) { b = {view()}; }
  void fill(HandedOver& b) { b = {member()}; }
  void fill(VoteRequest& b) { b = {coin(), coin(), position()}; }
  void fill(Vote& b) { b = {coin(), coin()}; }
  void fill(TimeoutNow&) {}
  void fill(Unformed&) {}
  void fill(NodeReport& b) {
    b = {number(), text(NodeReport::kMaxAddress), text(NodeReport::kMaxAddress), {}, {}};
    b.replicas.resize(random_.below(NodeReport::kMaxReplicas / 2));
    for (ReplicaReport& one : b.replicas) {
      const auto role = static_cast<Role>(random_.below(5));
      one = {number32(), role,   number(), number(), number(),
             coin(),     coin(), coin(),   coin(),   coin()};
    }
    b.suspects.resize(random_.below(NodeReport::kMaxSuspects + 1));
    for (NodeId& node : b.suspects) node = number32();
    b.zone = text(NodeReport::kMaxAddress);
    b.unheard.resize(random_.below(3));
    for (NodeId& node : b.unheard) node = number32();
  }
  void fill(TimeIs& b) { b = {number32(), static_cast<int64_t>(number() / 8)}; }
  void fill(SharedIs& b) { b = {number(), bytes()}; }
  void fill(RankIs& b) { b = {number(), coin()}; }
  void fill(StoreIs& b) {
    b = {coin() ? StoreFormat::kAnyRelease : kNewestFormat,
         coin(),
         coin(),
         coin(),
         coin(),
         coin() ? 0 : number()};
  }
  void fill(CommitIs& b) { b = {position(), static_cast<CommitIs::Kind>(random_.below(4))}; }
  void fill(ReadIndex& b) { b = {number()}; }
  void fill(ReadIndexIs& b) { b = {number(), number(), static_cast<int64_t>(number() >> 1)}; }
  void fill(KeysUsed& b) {
    b.keys.resize(random_.below(5));
    for (KeysUsed::Key& key : b.keys) {
      key = {static_cast<DbId>(random_.below(kDbCount)), static_cast<uint8_t>(number()),
             std::string(random_.below(20), 'k')};
    }
  }
  void fill(Evict& b) { b = {number(), number()}; }
  void fill(TransactionStep& b) { b.step = bytes(); }
  void fill(Weights& b) {
    b.shards.resize(random_.below(5));
    for (ShardWeights& shard : b.shards) {
      shard = {number32(), number(), coin(), coin()};
      shard.parts.resize(random_.below(20));
      for (SlotWeight& part : shard.parts) {
        const auto first = static_cast<SlotId>(random_.below(kSlotCount));
        const auto last = static_cast<SlotId>(first + random_.below(kSlotCount - first));
        part = {{first, last}, number(), number(), number(), text(20)};
      }
    }
  }
  void fill(MapIs& b) { b = {number(), bytes()}; }
  void fill(HandOverTo& b) { b = {member()}; }
  void fill(Busy& b) { b = {number32()}; }
  void fill(Pull& b) { b = {number(), number(), number(), position(), slot(), coin(), coin()}; }
  void fill(Pulled& b) {
    b = {number(), number(), number(), position(), slot(), number(), coin(), number32(), bytes()};
  }
  void fill(Verdict& b) { b = {number(), coin()}; }
  void fill(Loads& b) {
    b.shards.resize(random_.below(20));
    for (ShardLoad& one : b.shards) {
      one = {number32(), number(), holdings(), number(), number(), number()};
    }
  }
  void fill(Figures& b) {
    if (random_.one_in(2)) b.more = MoreFigures{number(), number()};
    if (b.more && coin()) {
      b.more->usage = {number(),
                       number(),
                       number(),
                       number(),
                       number(),
                       number(),
                       number(),
                       number(),
                       number(),
                       {{text(20), number()}},
                       {{number32(), number32()}},
                       coin() ? std::optional(number()) : std::nullopt};
      if (b.more->usage->resident_bytes && coin()) b.more->usage->problem_names = {text(20)};
    }
    b.url = text(40);
    for (uint64_t* one : {&b.commands, &b.clients, &b.commit_median_us, &b.commit_p99_us,
                          &b.memory_bytes, &b.disk_bytes}) {
      *one = number();
    }
    b.shards.resize(random_.below(20));
    for (ShardFigures& one : b.shards) one = {number32(), number(), number()};
    b.problems.resize(random_.below(4));
    for (std::string& one : b.problems) one = text(100);
    b.slow.resize(random_.below(Figures::kMaxSlow + 1));
    for (SlowCommand& one : b.slow) one = {static_cast<int64_t>(number()), number(), text(40)};
  }
  void fill(Published& b) {
    b.text = bytes();
    b.channel_bytes = random_.below(b.text->size() + 1);
  }
  void fill(SnapshotBegin& b) { b = {number(), log(), text(3000)}; }
  void fill(SnapshotChunk& b) { b = {number(), number(), bytes()}; }
  void fill(SnapshotEnd& b) { b = {number(), number(), number(), static_cast<uint32_t>(number())}; }
  void fill(SnapshotOk& b) { b = {number(), number(), coin()}; }
  void fill(GetRecord& b) { b = {db(), text(100), number()}; }
  void fill(RecordIs& b) {
    const auto state = static_cast<RecordIs::State>(random_.below(3));
    b = {db(), text(100), position(), state, state == RecordIs::kThere ? bytes() : nullptr};
  }

  Random& random_;
};

// --- what a message holds, as text ---

class MessageText {
 public:
  static std::string of(const Message& message) {
    MessageText text;
    text.add(message.shard, message.epoch, message.from, message.to);
    text.out_ += std::to_string(message.body.index()) + ": ";
    std::visit([&text](const auto& body) { text.show(body); }, message.body);
    return text.out_;
  }

 private:
  template <typename... Fields>
  void add(const Fields&... fields) {
    (field(fields), ...);
  }
  void field(uint64_t number) { out_ += std::to_string(number) + ' '; }
  void field(std::string_view bytes) {
    out_.append(std::to_string(bytes.size()) + '=').append(bytes) += ' ';
  }
  void field(const Bytes& bytes) { field(bytes ? *bytes : "null"); }
  void field(const LogPosition& at) { add(at.epoch, at.seq, uint64_t{at.crc}); }
  void field(const Member& member) { add(uint64_t{member.node}, member.store); }
  void field(const LogSummary& log) {
    add(log.last, log.ended.size());
    for (const EpochEnd& end : log.ended) add(end.epoch, end.last);
  }
  void field(const View& view) {
    add(view.epoch, static_cast<uint64_t>(view.phase), view.primary, view.members.size());
    for (const Member& member : view.members) field(member);
    field(view.write_quorum);
  }

  void show(const Prepare& b) { add(b.previous, b.entries, b.commit); }
  void show(const PrepareOk& b) { add(b.durable, b.matched); }
  void show(const PrepareReject&) {}
  void show(const Heartbeat& b) { add(b.round, b.commit); }
  void show(const HeartbeatOk& b) { add(b.round, b.durable, b.matched, b.full, b.stuck); }
  void show(const LogMatch& b) { add(b.round, b.log, b.answers); }
  void show(const MatchPoint& b) { add(b.round, b.at, b.asks); }
  void show(const Stale& b) { add(b.promised); }
  void show(const Fence&) {}
  void show(const FenceOk& b) { add(b.last, b.commit, b.trusted, b.lease_left_us); }
  void show(const Form& b) { add(b.view); }
  void show(const Ready&) {}
  void show(const Activate& b) { add(b.view); }
  void show(const HandedOver& b) { add(b.to); }
  void show(const VoteRequest& b) { add(b.pre, b.transfer, b.last); }
  void show(const Vote& b) { add(b.pre, b.granted); }
  void show(const TimeoutNow&) {}
  void show(const Unformed&) {}
  void show(const NodeReport& b) {
    add(b.revision, b.address, b.resp_address, b.replicas.size());
    for (const ReplicaReport& r : b.replicas) {
      add(uint64_t{r.shard}, static_cast<uint64_t>(r.role), r.epoch, r.last, r.committed,
          r.accepting, r.stalled, r.hears_leader, r.single, r.damaged);
    }
    for (const NodeId node : b.suspects) field(node);
    add(b.zone);
    for (const NodeId node : b.unheard) field(node);
  }
  void show(const TimeIs& b) {
    add(static_cast<uint64_t>(b.asked_us), static_cast<uint64_t>(b.time_us));
  }
  void show(const SharedIs& b) { add(b.revision, b.state); }
  void show(const RankIs& b) { add(b.rank, b.full); }
  void show(const StoreIs& b) {
    add(static_cast<uint64_t>(b.format), b.parts, b.has_data, b.awaits_founding, b.founds,
        b.identity);
  }
  void show(const CommitIs& b) { add(b.at, static_cast<uint64_t>(b.kind)); }
  void show(const ReadIndex& b) { add(b.number); }
  void show(const ReadIndexIs& b) { add(b.number, b.index, static_cast<uint64_t>(b.wall_ms)); }
  void show(const KeysUsed& b) {
    for (const KeysUsed::Key& key : b.keys)
      add(uint64_t{key.db}, uint64_t{key.frequency}, key.name);
  }
  void show(const Evict& b) { add(b.keys, b.room); }
  void show(const TransactionStep& b) { add(b.step); }
  void show(const Weights& b) {
    for (const ShardWeights& shard : b.shards) {
      add(uint64_t{shard.shard}, shard.epoch, shard.has_bytes, shard.has_load);
      for (const SlotWeight& part : shard.parts) {
        add(slots_text({part.slots}), part.keys, part.bytes, part.commands, part.hot_key);
      }
    }
  }
  void show(const MapIs& b) { add(b.revision, b.map); }
  void show(const HandOverTo& b) { add(b.to); }
  void show(const Busy& b) { add(uint64_t{b.node}); }
  void show(const Pull& b) {
    add(b.move, b.stream, b.committed, b.at, uint64_t{b.next}, b.wants_libraries, b.serves_clients);
  }
  void show(const Pulled& b) {
    add(b.move, b.stream, b.number, b.at, uint64_t{b.next}, b.left, b.given, uint64_t{b.counts});
    field(b.effects);
  }
  void show(const Verdict& b) { add(b.move, b.taken); }
  void show(const Loads& b) {
    for (const ShardLoad& load : b.shards) {
      add(uint64_t{load.shard}, load.epoch, load.holdings.encode(), load.keys, load.keys_moved,
          load.keys_left);
    }
  }
  void show(const UsageFigures& b) {
    add(b.memory_limit, b.memory_counted, b.reads, b.writes, b.others, b.hits, b.misses, b.evicted,
        b.expired, b.resident_bytes.value_or(1), b.note);
    for (const std::string& name : b.problem_names) add(name);
    for (const auto& [command, calls] : b.busiest) add(command, calls);
    for (const auto& [shard, ms] : b.backups) add(uint64_t{shard}, static_cast<uint64_t>(ms));
  }
  void show(const Figures& b) {
    if (b.more && b.more->usage) show(*b.more->usage);
    if (b.more) add(b.more->device_bytes, b.more->device_free_bytes);
    add(b.url, b.commands, b.clients, b.commit_median_us, b.commit_p99_us, b.memory_bytes,
        b.disk_bytes);
    for (const ShardFigures& one : b.shards) add(uint64_t{one.shard}, one.last, one.keys);
    for (const std::string& one : b.problems) field(one);
    for (const SlowCommand& one : b.slow) {
      add(static_cast<uint64_t>(one.wall_ms), one.took_us, one.text);
    }
  }
  void show(const Published& b) { add(b.channel_bytes, b.text); }
  void show(const SnapshotBegin& b) { add(b.id, b.base, b.state); }
  void show(const SnapshotChunk& b) { add(b.id, b.number, b.records); }
  void show(const SnapshotEnd& b) { add(b.id, b.chunks, b.rows, b.digest); }
  void show(const SnapshotOk& b) { add(b.id, b.chunks, b.installed); }
  void show(const GetRecord& b) { add(b.db, b.key, b.from); }
  void show(const RecordIs& b) { add(b.db, b.key, b.at, uint64_t{b.state}, b.image); }

  std::string out_;
};

}  // namespace holdfast
