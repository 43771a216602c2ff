// ZsetIndex: a large sorted set: a hash table finds a member, a counted tree knows the order. Both
// point to the same entries, one allocation for each member.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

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
  // Gives an empty set `count` members, each from next(&member, &score). That is fastest if they
  // come in order, or against it. False if next() fails or a member comes twice; the set can then
  // only be destroyed.
  template <typename Next>
  bool fill(uint64_t count, const Next& next) {
    reserve(count);
    std::vector<Scored> all;
    for (uint64_t i = 0; i < count; ++i) {
      std::string_view member;
      double score = 0;
      if (!next(&member, &score)) return false;
      const MemberRef key(member, seed_);
      if (table_.find(key) != nullptr) return false;
      all.push_back({score, ScoredMember::create(member, score)});
      insert(key, all.back().entry);
    }
    put_in_order(all);
    return true;
  }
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
  struct Scored {
    double score;
    ScoredMember* entry;
  };

  void put_in_order(std::vector<Scored>& all);

  RankTree order_;
  bool ordered_ = true;
};

}  // namespace holdfast
