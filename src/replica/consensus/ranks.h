// Ranks: where the operator wants primaries. Each node derives its rank from its own settings and
// tells the others, so all nodes order the candidates alike. The lowest rank is preferred.
//
// A rank only chooses among members that may lead. Safety never rests on it.
#pragma once

#include <cstdint>
#include <map>

#include "base/clock.h"
#include "replica/consensus/view.h"

namespace holdfast {

struct RankIs {
  static constexpr uint64_t kUsual = 100;  // Nodes that send no rank have this one.
  static constexpr uint64_t kOtherZone = 1ULL << 32;
  static constexpr uint64_t kLastResort = 1ULL << 33;

  uint64_t rank = kUsual;
  bool full = false;  // The node's disk is full, so it does not want the lead back yet.
  bool operator==(const RankIs&) const = default;
};

class Ranks {
 public:
  // A member must have been fit to lead for so long before the lead returns to it.
  static constexpr Duration kProbation = 5s;

  void set(NodeId node, const RankIs& told) { told_[node] = told; }
  RankIs told(NodeId node) const {
    const auto found = told_.find(node);
    return found == told_.end() ? RankIs() : found->second;
  }
  uint64_t of(NodeId node) const { return told(node).rank; }
  bool wants_lead(NodeId node, NodeId primary) const {
    return of(node) < of(primary) && !told(node).full;
  }

 private:
  std::map<NodeId, RankIs> told_;
};

// Follows the member that should lead in place of the primary.
class Probation {
 public:
  // `member` is not valid() if there is none. Returns true each time that one has served its
  // probation.
  bool passes(const Member& member, BootTime now) {
    const bool passed = member == member_ && now - since_ >= Ranks::kProbation;
    if (member != member_ || passed) since_ = now;
    member_ = member;
    return passed && member.valid();
  }

 private:
  Member member_;
  BootTime since_;
};

}  // namespace holdfast
