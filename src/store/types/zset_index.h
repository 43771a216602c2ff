// ZsetIndex: a large sorted set: a hash table finds a member, a counted tree knows the order. Both
// point to the same entries, one allocation for each member.
#pragma once

#include <cstdint>
#include <string_view>

#include "store/types/member_table.h"
#include "store/types/rank_tree.h"

namespace holdfast {

class ZsetIndex : public MemberTable<ScoredMember, &ScoredMember::member> {
 public:
  using MemberTable::MemberTable;
  ~ZsetIndex();

  const RankTree& order() const { return order_; }

  // True when the member is new. REQUIRES: the score is no NaN.
  bool set(std::string_view member, double score);
  bool erase(std::string_view member);
  // Between these two only set() and erase() may be called, which are much faster then.
  // REQUIRES: order_later() is called while the set is empty.
  void order_later() { ordered_ = false; }
  void order_now();

  // Frees up to `limit` members; true when none are left. REQUIRES: nothing but this and the
  // destructor is called from now on.
  bool drain(uint32_t limit, uint32_t* freed);
  // A step of compaction (slabs.h), which begins at place 0. Returns the next place, or 0 at the
  // end.
  uint64_t compact(uint64_t place);
  size_t memory() const;

 private:
  RankTree order_;
  bool ordered_ = true;
};

}  // namespace holdfast
