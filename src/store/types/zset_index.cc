// See zset_index.h.
#include "store/types/zset_index.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

namespace holdfast {

ZsetIndex::~ZsetIndex() {
  uint32_t freed;
  drain(UINT32_MAX, &freed);
}

bool ZsetIndex::set(std::string_view member, double score) {
  const MemberRef key(member, seed_);
  Place* place = table_.find(key);
  if (place != nullptr) {
    if ((*place)->score == score) return false;
    before_change(**place);
    if (ordered_) {
      order_.move(*place, score);
    } else {
      (*place)->score = score;
    }
    return false;
  }
  ScoredMember* entry = ScoredMember::create(member, score);
  insert(key, entry);
  if (ordered_) order_.insert(entry);
  return true;
}

bool ZsetIndex::erase(std::string_view member) {
  ScoredMember* entry = take(member);
  if (entry == nullptr) return false;
  if (ordered_) order_.erase(entry);
  destroy(entry);
  return true;
}

// Members that come in order need no search for their place.
void ZsetIndex::put_in_order(std::vector<Scored>& all) {
  const auto before = [](const Scored& a, const Scored& b) {
    return a.score != b.score ? a.score < b.score : a.entry->member() < b.entry->member();
  };
  if (all.size() > 1 && before(all[1], all[0])) std::ranges::reverse(all);
  if (!std::ranges::is_sorted(all, before)) std::ranges::sort(all, before);
  for (const Scored& one : all) order_.append(one.entry);
}

void ZsetIndex::order_now() {
  if (std::exchange(ordered_, true)) return;
  std::vector<Scored> all;
  all.reserve(size());
  uint64_t place = 0;
  do {
    place = table_.scan(place, [&all](ScoredMember* entry) { all.push_back({0, entry}); });
  } while (place != 0);
  for (Scored& one : all) one.score = one.entry->score;
  put_in_order(all);
}

bool ZsetIndex::drain(uint32_t limit, uint32_t* freed) {
  *freed = MemberTable::drain(limit);
  const bool emptied = *freed < limit;
  // Leaves hold more than this on average: hardly any are left with the last members.
  constexpr uint32_t kMembersPerLeaf = 8;
  uint64_t leaves = emptied ? UINT64_MAX : *freed / kMembersPerLeaf + 1;
  while (leaves > 0 && order_.drop_leaf()) --leaves;
  return emptied;
}

// The tree comes first, by rank, and moves the members. The table's buckets follow.
uint64_t ZsetIndex::compact(uint64_t place) {
  constexpr uint64_t kInTable = uint64_t{1} << 32;
  HF_ASSERT(ordered_);
  if (place >= kInTable) {
    const uint32_t next = table_.compact(static_cast<uint32_t>(place), std::identity());
    return next == 0 ? 0 : kInTable + next;
  }
  if (place >= order_.size()) return kInTable;
  return order_.compact(place, [this](ScoredMember* entry) {
    if (!slabs::should_move(entry)) return entry;
    Place* in_table = table_.find(MemberRef(entry->member(), seed_));
    *in_table = static_cast<ScoredMember*>(slabs::move(entry));
    return in_table->get();
  });
}

size_t ZsetIndex::memory() const {
  return sizeof(ZsetIndex) + table_.memory() + order_.memory() + entry_bytes_;
}

}  // namespace holdfast
