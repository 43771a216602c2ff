// MoveTarget: the writing half of a move of slots (moves.h), at the primary that is to have them.
// It asks the source for a stream, and makes of each chunk one entry of its own log, with the
// position that the copy has come to: so whatever becomes of either primary, the copy goes on from
// there.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>

#include "base/random.h"
#include "base/reactor/reactor.h"
#include "base/reactor/time_share.h"
#include "replica/consensus/message.h"
#include "replica/shard.h"

namespace holdfast {

class MoveTarget {
 public:
  using Ask = std::function<void(const Pull& pull)>;

  // The shard outlives it, and pulls.
  MoveTarget(Reactor& reactor, Shard& shard, Random& random, Ask ask)
      : reactor_(reactor),
        shard_(shard),
        random_(random),
        ask_(std::move(ask)),
        share_(reactor.clock()) {}

  void receive(const Pulled& chunk);
  // The source has another primary or connection, or none is known: another stream is needed.
  void source_changed() { stream_ = 0; }
  // Asks, applies and acknowledges. At the end of each turn; false: the copy is not what it should
  // be, and is to be refused. `source_delayed`: the source's silence means nothing now.
  bool work(bool source_delayed);

  uint64_t keys_left() const { return keys_left_; }

 private:
  // So long a stream may be silent; at first, as the source may not know of the move yet, then
  // twice as long each time, as its chunks may be waiting behind much else on a slow link.
  static constexpr Duration kSilence = 1s, kFirstSilence = 10ms, kMostSilence = 30s;

  void ask();
  bool apply(const Pulled& chunk);
  bool may_apply(const Pulled& chunk);

  Reactor& reactor_;
  Shard& shard_;
  Random& random_;
  const Ask ask_;
  TimeShare share_;
  uint64_t stream_ = 0;    // 0: none
  uint64_t received_ = 0;  // chunks of it
  uint64_t told_ = 0;      // that are committed
  MonoTime heard_at_;      // of the stream, or when it was asked for
  MonoTime worked_at_;     // when work() was last called
  Duration patience_ = kFirstSilence;
  std::deque<Pulled> chunks_;                     // to be applied
  std::deque<std::pair<Seq, uint64_t>> applied_;  // entries, and how many chunks they complete
  uint64_t keys_left_ = 0;
  ColdValues::Awaited awaited_{shard_.cold_values(), [] {}};  // The turn's end calls work().
};

}  // namespace holdfast
