// TableImage: the CollectionImage of what is kept in a LinearTable: hashes, sets and sorted sets.
//
// It goes through the table in the order of its scan, in which each entry has a place that does not
// change while the table grows and shrinks. An entry behind that point that is about to change or
// to go is encoded early; it and those that came later are `settled`, and passed over.
//
// Invariant: as many elements are appended as the collection had when the image was begun;
// asserted.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <string_view>
#include <unordered_set>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/prefetch.h"
#include "store/collection_image.h"
#include "store/linear_table.h"

namespace holdfast {

template <typename Entry, typename Traits>
class TableImage final : public CollectionImage {
 public:
  using Table = LinearTable<Entry, Traits>;
  using Encode = std::function<void(const Entry& entry, std::string* out)>;

  // `first`: the owner's list of the images that it tells of changes. The owner outlives the image,
  // or calls let_go(). `head`: what comes before the elements.
  TableImage(const Table& table, uint64_t seed, TableImage** first, std::string head, Encode encode)
      : table_(table),
        seed_(seed),
        place_(first),
        other_(std::exchange(*first, this)),
        early_{std::move(head)},
        encode_(std::move(encode)),
        left_(table.size()) {
    if (other_ != nullptr) other_->place_ = &other_;
  }
  ~TableImage() override { leave_list(); }

  bool append_some(size_t bytes, std::string* out) override {
    HF_ASSERT(!lost());
    const size_t end = out->size() + bytes;
    for (; !early_.empty() && out->size() < end; early_.pop_front()) out->append(early_.front());
    while (next_ != kEnd && out->size() < end) append_next(out);
    return next_ != kEnd || !early_.empty();
  }
  bool lost() const override { return place_ == nullptr && !insists_; }
  void insist() override { insists_ = true; }

  // --- told by the table's owner ---

  TableImage* other() const { return other_; }
  // The entry is about to be changed or destroyed.
  void before_change(const Entry& entry) {
    if (place_of(entry) < next_) return;
    if (settled_.emplace(Traits::name(entry)).second) append(entry, early());
  }
  // The entry is new.
  void added(const Entry& entry) {
    if (place_of(entry) >= next_) settled_.emplace(Traits::name(entry));
  }
  // All entries are to go. False: the image still needs them, after about `limit` were encoded.
  bool let_go(uint32_t limit) {
    for (uint64_t seen = 0; insists_ && next_ != kEnd; seen += found_.size()) {
      if (seen >= limit) return false;
      append_next(early());
    }
    leave_list();
    return true;
  }

 private:
  static constexpr uint64_t kEnd = 1ULL << Table::kScanBits;
  struct Hash : std::hash<std::string_view> {
    using is_transparent = void;
  };

  struct Found {
    const Entry* entry;
    uint64_t from;  // the place of its bucket
  };

  void leave_list() {
    if (place_ == nullptr) return;
    if (other_ != nullptr) other_->place_ = place_;
    *std::exchange(place_, nullptr) = other_;
  }

  // What is encoded early lies in pieces, because it can be all of a large table.
  std::string* early() {
    constexpr size_t kPieceBytes = 64 << 10;
    if (early_.empty() || early_.back().size() >= kPieceBytes) early_.emplace_back();
    return &early_.back();
  }

  void append_next(std::string* out) {
    ask_for_some();
    for (const Found& found : found_) {
      // A bucket may reach back to before its place, if others were joined with it.
      if (place_of(*found.entry) < found.from || settled(*found.entry)) continue;
      append(*found.entry, out);
    }
    HF_ASSERT(next_ != kEnd || left_ == 0);
  }

  // Each entry lies elsewhere in memory: those of the next buckets are asked for together.
  void ask_for_some() {
    constexpr size_t kTogether = 64;
    found_.clear();
    while (next_ != kEnd && found_.size() < kTogether) {
      const uint64_t from = next_;
      const uint64_t next = table_.scan(from, [&](const Entry* entry) {
        prefetch_line(entry);
        found_.push_back({entry, from});
      });
      next_ = next == 0 ? kEnd : next;
    }
  }

  uint64_t place_of(const Entry& entry) const {
    return Table::position_of(hash_of(Traits::name(entry), seed_));
  }
  bool settled(const Entry& entry) const {
    return !settled_.empty() && settled_.find(Traits::name(entry)) != settled_.end();
  }
  void append(const Entry& entry, std::string* out) {
    HF_ASSERT(left_ > 0);
    --left_;
    encode_(entry, out);
  }

  const Table& table_;
  const uint64_t seed_;
  TableImage** place_;  // in the owner's list; null: the table is gone
  TableImage* other_;   // the next in that list
  bool insists_ = false;
  std::deque<std::string> early_;  // encoded, and not handed out yet
  const Encode encode_;
  uint64_t next_ = 0;  // what lies before it is done
  uint64_t left_;      // elements to be appended
  std::vector<Found> found_;
  std::unordered_set<std::string, Hash, std::equal_to<>> settled_;  // behind next_
};

}  // namespace holdfast
