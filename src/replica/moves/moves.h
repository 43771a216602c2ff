// Moves: a shard's part in the moves of slots between shards (docs/internals/REPLICATION_MOVES.md).
//
// Who has a slot is said by the shards' own logs; the cluster's map follows. The source's entry
// says that it gives the slots, then the target's that it has them. Between the two nobody serves
// them, and no timer ends that: only the target's log knows whether it has taken them.
//
// Invariants:
//   M1  at most one shard's committed log has a slot; one that none has is named by a "gives"
//       without a verdict.
//   M2  commands on a slot run, and are answered, only where the log has it.
//   M3  the target takes at the source's "gives", with as many keys in each slot, and not before.
//   M4  commands and cycles change held slots only, a move only others.
//   M5  a chunk, and how far it leads, are one entry.
//   M6  only committed state leaves the source.
//   M7  only the target's log ends a handover; the source empties nothing before it knows "taken".
//   M8  what became of a numbered write is known wherever its slot is.
//   M9  a move's number is given once, and no shard begins a move that is older than its last.
//
// Threads: the reactor's.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "base/lifetime.h"
#include "base/random.h"
#include "base/reactor/reactor.h"
#include "replica/cluster_map.h"
#include "replica/consensus/message.h"
#include "replica/moves/move_source.h"
#include "replica/moves/move_target.h"
#include "replica/shard.h"

namespace holdfast {

class Moves {
 public:
  struct Hooks {
    ReplicaHooks links;
    // Other slots are to be served than before, or are no more; see held_slots().
    std::function<void()> slots_changed;
    size_t chunk_bytes = MoveSource::kChunkBytes;
    std::function<bool()> serves_clients;  // this node does
    // How long they are to have to themselves between two chunks.
    std::function<Duration()> pause;
  };

  // All outlive it.
  Moves(Reactor& reactor, Shard& shard, Random& random, Hooks hooks);
  Moves(const Moves&) = delete;
  Moves& operator=(const Moves&) = delete;

  void map_changed(const ClusterMap& map);
  void receive(const Message& message);
  // There is a new connection to that node: whatever was on its way before is lost.
  void connected(NodeId node);

  // The slots that the shard may serve, as its log says; none: the map says it.
  std::optional<std::vector<HeldSlots>> held_slots() const;
  // Where the slots of a move have gone that the map does not know to be taken; 0: nowhere.
  ShardId gone_to(SlotId slot) const;
  // Something of it is under way here.
  bool active() const { return move_.has_value(); }
  // As a primary finds it; nothing while the newest change is not committed, or it leads nobody.
  std::optional<ShardLoad> load() const;

 private:
  static constexpr Duration kTellTime = 50ms;

  void look();
  void tell_slots();
  void lead();
  void begin_holding();
  void lead_source();
  void lead_target();
  void refuse();
  void tell_verdict();
  bool transactions_need(const SlotRange& slots);
  void end_source(bool taken);
  void sweep();
  void write(const Holdings& holdings);
  void send(MessageBody body);
  void tick_later();

  Reactor& reactor_;
  Shard& shard_;
  Random& random_;
  const Hooks hooks_;

  bool elastic_ = false;                // by the map, slots may move
  std::vector<SlotRange> first_slots_;  // the shard's, before its log says it
  std::optional<Move> move_;            // that the shard takes part in
  Member other_;                        // who leads the other one

  std::unique_ptr<MoveSource> source_;
  std::unique_ptr<MoveTarget> target_;
  bool target_serves_ = false;      // clients, as it said last
  std::optional<Verdict> verdict_;  // heard of the move
  Seq told_at_ = 0;                 // shaped_at() when slots_changed was called
  bool swept_ = false;
  MoveId verdict_told_ = 0;  // to the source, and when
  MonoTime verdict_told_at_;
  std::optional<MonoTime> needed_since_;  // see transactions_need()
  bool ticking_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
