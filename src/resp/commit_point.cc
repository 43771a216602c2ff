// See commit_point.h.
#include "resp/commit_point.h"

#include <algorithm>

#include "replica/replica.h"

namespace holdfast {

bool CommitPoint::confirmed() const { return round <= shard->replica()->core().confirmed(); }

void Dependency::add_other(const CommitPoint& point) {
  if (seq_ != 0) return add_more(point);
  shard_ = point.shard;
  seq_ = point.seq;
}

void Dependency::add_more(const CommitPoint& point) {
  if (more_ == nullptr) more_ = std::make_unique<std::vector<CommitPoint>>();
  const auto found = std::ranges::find(*more_, point.shard, &CommitPoint::shard);
  if (found == more_->end()) {
    more_->push_back(point);
  } else {
    found->seq = std::max(found->seq, point.seq);
    found->round = std::max(found->round, point.round);
  }
}

bool Dependency::others_committed() const {
  return std::ranges::all_of(*more_, &CommitPoint::committed);
}

bool Dependency::lost() const {
  bool any = false;
  visit([&any](const CommitPoint& point) { any = any || point.lost(); });
  return any;
}

Seq Dependency::of(const Shard* shard) const {
  Seq seq = 0;
  visit([&](const CommitPoint& point) {
    if (point.shard == shard) seq = std::max(seq, point.seq);
  });
  return seq;
}

bool Dependency::waits_for(const Shard& shard) const {
  bool any = false;
  visit([&](const CommitPoint& point) {
    any = any || (point.shard == &shard && !point.committed());
  });
  return any;
}

}  // namespace holdfast
