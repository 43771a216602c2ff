// CommitPoint: an entry of a shard's log, or a round of its members, which something waits for. A
// round confirms that the shard's primary still was one when it was read. Dependency: all that a
// reply or a push waits for: the newest such entry and round of each shard.
//
// Nearly every reply rests on one shard: that costs no more than the number of the entry. Commands
// on all shards of a node, and pushes of clients that work on several, rest on more.
#pragma once

#include <memory>
#include <vector>

#include "base/mutant.h"
#include "base/types.h"
#include "replica/shard.h"

namespace holdfast {

struct CommitPoint {
  const Shard* shard = nullptr;  // null: nothing, which is committed
  Seq seq = 0;
  uint64_t round = 0;

  static bool is_committed(const Shard* shard, Seq seq) {
    return seq == 0 || seq <= shard->commit_seq() || mutant(Mutant::kReplyBeforeCommit);
  }
  bool committed() const { return is_committed(shard, seq) && (round == 0 || confirmed()); }
  bool confirmed() const;
  // It never will be.
  bool lost() const { return !committed() && shard->failed(); }
};

class Dependency {
 public:
  Dependency() = default;
  // Of nothing yet; add() is cheap for this shard.
  explicit Dependency(const Shard* shard) : shard_(shard) {}

  void add(const Shard* shard, Seq seq) {
    if (shard == shard_) {
      if (seq > seq_) seq_ = seq;
    } else if (seq != 0) {
      add_other({shard, seq});
    }
  }
  void add(const CommitPoint& point) {
    add(point.shard, point.seq);
    if (point.round != 0) add_more({point.shard, 0, point.round});
  }
  void add(const Dependency& other) {
    add(other.shard_, other.seq_);
    if (other.more_ == nullptr) return;
    for (const CommitPoint& point : *other.more_) add(point);
  }

  // In the order in which they came.
  template <typename Visit>
  void visit(Visit visit) const {
    visit(CommitPoint{shard_, seq_});
    if (more_ == nullptr) return;
    for (const CommitPoint& point : *more_) visit(point);
  }
  bool committed() const {
    return CommitPoint::is_committed(shard_, seq_) && (more_ == nullptr || others_committed());
  }
  bool lost() const;
  // The newest entry of this shard; 0: none.
  Seq of(const Shard* shard) const;
  bool waits_for(const Shard& shard) const;

 private:
  void add_other(const CommitPoint& point);
  void add_more(const CommitPoint& point);
  bool others_committed() const;

  const Shard* shard_ = nullptr;
  Seq seq_ = 0;
  std::unique_ptr<std::vector<CommitPoint>> more_;  // other shards, and rounds; null as a rule
};

}  // namespace holdfast
