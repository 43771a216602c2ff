// LinearTable: the hash table of everything here that has many members: the keys of a slot, the
// fields of a large hash, the members of a large set or sorted set. Linear hashing (Litwin 1980)
// over cache-line buckets.
//
// A bucket is one 64-byte line: nine one-byte tags (hash bits 56..63) and nine short pointers to
// entries; when it overflows, the ninth place links another bucket. The table grows and shrinks
// one bucket at a time, as entries come and go, so no operation ever touches more than two buckets'
// chains: growth cannot stall, at any number of entries.
//
// Invariants:
//   T1  an entry is in the chain of exactly one bucket, the one its hash's low bits address;
//   T2  a scan that goes from cursor to cursor returns every entry that was present all along.
//       A bucket covers a contiguous range of bit-reversed hashes; splitting and merging refine
//       and join ranges, so a cursor (a bit-reversed position) stays a boundary.
//
// The table does not own its entries: who uses it creates and destroys them.
//
//   struct Traits {
//     using Key = ...;  // has `bytes`, the name, and `hash`, what hash_of() gives for it
//     static std::string_view name(const Entry&);
//   };
//
// The seed is the same through the life of a table. Hashes decide places, so it must be one that
// clients do not know.
#pragma once

#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include <bit>
#include <cstdint>
#include <cstring>
#include <new>
#include <span>
#include <string_view>
#include <utility>

#include "base/assert.h"
#include "base/prefetch.h"
#include "base/segmented_array.h"
#include "base/short_pointer.h"
#include "base/slabs.h"
#include "store/key.h"

namespace holdfast {

template <typename Entry, typename Traits>
class LinearTable {
 public:
  using Key = typename Traits::Key;
  using Place = ShortPointer<Entry>;

  LinearTable() = default;
  ~LinearTable() { free_buckets(); }
  LinearTable(LinearTable&& other) noexcept { swap(other); }
  LinearTable& operator=(LinearTable&& other) noexcept {
    LinearTable taken(std::move(other));
    swap(taken);
    return *this;
  }

  uint32_t size() const { return count_; }

  // The place that holds the key's entry, or null. Valid until the table changes; another entry of
  // the same key may be put there.
  Place* find(const Key& key);
  const Entry* find(const Key& key) const {
    const Place* place = const_cast<LinearTable*>(this)->find(key);
    return place == nullptr ? nullptr : place->get();
  }
  // REQUIRES: the key is absent.
  void insert(const Key& key, Entry* entry, uint64_t seed);
  // REQUIRES: `place` came from find(key) just now. Does not destroy the entry.
  void erase(const Key& key, Place* place);

  // Room for `entries` in all, so that they are inserted without a split. REQUIRES: size() == 0.
  void reserve(uint64_t entries);

  // Cache hints for pipelines, in this order with other work in between.
  void prefetch_bucket(uint64_t hash) const;
  void prefetch_entry(uint64_t hash) const;
  // Prefetches the entries with which a scan begins.
  void prefetch_first_entries() const {
    if (count_ == 0) return;
    for (const Entry* entry : bucket_at(0).entries()) prefetch_line(entry);
  }

  // Calls visit(Entry*) for all entries of the bucket at `position` and returns the next position;
  // 0 when the scan is complete. Positions are below 2^kScanBits.
  static constexpr int kScanBits = 32;
  template <typename Visit>
  uint64_t scan(uint64_t position, Visit&& visit) const;
  // Where scan() comes to an entry of that hash: in the bucket that begins there or before.
  static uint64_t position_of(uint64_t hash) { return reverse_bits(hash) >> (64 - kScanBits); }

  // Any entry, each being about equally likely, with `random(uint64_t below)`. O(1).
  // REQUIRES: size() > 0.
  template <typename RandomBelow>
  Entry* random_entry(RandomBelow&& random) const;

  // Takes up to `limit` entries out, in any order, with take(Entry*), for a table that is being
  // thrown away. Returns how many; none are left when it is less than `limit`.
  template <typename Take>
  uint32_t drain(uint32_t limit, Take&& take);

  // All entries, one after the other, in the order of the buckets: the one in which entries can be
  // put into another table of the same seed while it grows without piling up in it (that of scan()
  // would). REQUIRES: the table does not change meanwhile.
  class Iterator;
  Iterator begin() const { return Iterator(this); }

  // A step of compaction (slabs.h): the bucket of that index may move, and each of its entries is
  // replaced by compact_entry(Entry*). Returns the next index, or 0 at the end. The table may
  // change between two steps, and a few entries are then missed.
  template <typename Compact>
  uint32_t compact(uint32_t index, Compact&& compact_entry);

  // Bytes of the buckets, not of the entries.
  size_t memory() const { return buckets_.memory() + overflow_ * sizeof(Bucket); }

 private:
  void swap(LinearTable& other) noexcept {
    buckets_.swap(other.buckets_);
    std::swap(count_, other.count_);
    std::swap(overflow_, other.overflow_);
  }

  static constexpr int kPlaces = 9;
  static constexpr uint32_t kGrowLoad = 7;  // entries per bucket, on average, before one splits

  // A bucket's entries are in its first places, and only the last bucket of a chain has room.
  struct alignas(64) Bucket {
    uint8_t tags[kPlaces];
    uint8_t taken;  // places; kPlaces + 1 if the last of them links a Bucket
    Place places[kPlaces];

    bool linked() const { return taken > kPlaces; }
    int size() const { return linked() ? kPlaces - 1 : taken; }
    std::span<Place> entries() { return {places, static_cast<size_t>(size())}; }
    Bucket* next() const {
      void* last = places[kPlaces - 1].get();
      return linked() ? static_cast<Bucket*>(last) : nullptr;
    }
  };
  static_assert(sizeof(Bucket) == 64);

  static uint8_t tag_of(uint64_t hash) { return static_cast<uint8_t>(hash >> 56); }
  static unsigned matches(const Bucket& bucket, uint8_t tag);
  static uint64_t reverse_bits(uint64_t v);
  Bucket& bucket_at(uint32_t i) const { return const_cast<SegmentedArray<Bucket>&>(buckets_)[i]; }

  uint32_t address(uint64_t hash) const;
  uint32_t split_mask() const;
  void put(Bucket* bucket, uint8_t tag, Entry* entry);
  void remove(Bucket* head, Bucket* bucket, ptrdiff_t index);
  void split(uint64_t seed);
  void merge();
  void free_linked(Bucket* b) {
    slabs::free(b);
    --overflow_;
  }
  void free_buckets();

  SegmentedArray<Bucket> buckets_;
  uint32_t count_ = 0;
  uint32_t overflow_ = 0;  // linked buckets
};

template <typename Entry, typename Traits>
class LinearTable<Entry, Traits>::Iterator {
 public:
  Iterator() = default;  // of nothing
  explicit Iterator(const LinearTable* table) : table_(table) { enter(0); }
  // The next entry; null behind the last one.
  Entry* next() {
    while (bucket_ != nullptr && at_ == bucket_->size()) {
      at_ = 0;
      bucket_ = bucket_->next();
      if (bucket_ == nullptr) enter(index_ + 1);
    }
    return bucket_ == nullptr ? nullptr : bucket_->places[at_++].get();
  }

 private:
  static constexpr uint32_t kAhead = 2;  // buckets whose entries are asked for before their turn

  Bucket* bucket_at(uint32_t index) const {
    return index < table_->buckets_.size() ? &table_->bucket_at(index) : nullptr;
  }
  void enter(uint32_t index) {
    index_ = index;
    bucket_ = bucket_at(index);
    for (Bucket* ahead = bucket_at(index + kAhead); ahead != nullptr; ahead = ahead->next()) {
      for (const Entry* entry : ahead->entries()) prefetch_line(entry);
    }
  }

  const LinearTable* table_ = nullptr;
  Bucket* bucket_ = nullptr;
  uint32_t index_ = 0;
  int at_ = 0;
};

// Bits of the places whose tag equals `tag` and which hold an entry.
template <typename Entry, typename Traits>
inline unsigned LinearTable<Entry, Traits>::matches(const Bucket& bucket, uint8_t tag) {
#ifdef __SSE2__
  const __m128i tags = _mm_load_si128(reinterpret_cast<const __m128i*>(&bucket));
  const __m128i wanted = _mm_set1_epi8(static_cast<char>(tag));
  const auto equal = static_cast<unsigned>(_mm_movemask_epi8(_mm_cmpeq_epi8(tags, wanted)));
#else
  constexpr uint64_t kOnes = 0x0101010101010101, kLow = 0x7f * kOnes;
  uint64_t differ;
  std::memcpy(&differ, &bucket, sizeof differ);
  differ ^= tag * kOnes;
  // The top bit is set in each byte that is zero. The product gathers those bits in its top byte.
  const uint64_t zero = ~(((differ & kLow) + kLow) | differ | kLow);
  const auto equal = static_cast<unsigned>((zero >> 7) * 0x0102040810204080 >> 56) |
                     (bucket.tags[8] == tag ? 1U << 8 : 0);
#endif
  return equal & ((1U << bucket.size()) - 1);
}

template <typename Entry, typename Traits>
inline uint64_t LinearTable<Entry, Traits>::reverse_bits(uint64_t v) {
  v = ((v >> 1) & 0x5555555555555555ULL) | ((v & 0x5555555555555555ULL) << 1);
  v = ((v >> 2) & 0x3333333333333333ULL) | ((v & 0x3333333333333333ULL) << 2);
  v = ((v >> 4) & 0x0f0f0f0f0f0f0f0fULL) | ((v & 0x0f0f0f0f0f0f0f0fULL) << 4);
  return std::byteswap(v);
}

// The mask of the level that has been reached everywhere: with n buckets, 2^k <= n < 2^(k+1),
// every hash is addressed by k bits, and by k+1 where that bucket exists already.
template <typename Entry, typename Traits>
inline uint32_t LinearTable<Entry, Traits>::split_mask() const {
  return std::bit_floor(buckets_.size()) - 1;
}

template <typename Entry, typename Traits>
inline uint32_t LinearTable<Entry, Traits>::address(uint64_t hash) const {
  const uint32_t low = split_mask();
  const auto a = static_cast<uint32_t>(hash) & (low << 1 | 1);
  return a < buckets_.size() ? a : a & low;
}

template <typename Entry, typename Traits>
ShortPointer<Entry>* LinearTable<Entry, Traits>::find(const Key& key) {
  if (count_ == 0) return nullptr;
  const uint8_t tag = tag_of(key.hash);
  for (Bucket* b = &buckets_[address(key.hash)]; b != nullptr; b = b->next()) {
    for (unsigned hit = matches(*b, tag); hit != 0; hit &= hit - 1) {
      Place* place = &b->places[std::countr_zero(hit)];
      if (same_text(Traits::name(**place), key.bytes)) return place;
    }
  }
  return nullptr;
}

template <typename Entry, typename Traits>
void LinearTable<Entry, Traits>::prefetch_bucket(uint64_t hash) const {
  if (count_ != 0) buckets_.prefetch(address(hash));
}

template <typename Entry, typename Traits>
void LinearTable<Entry, Traits>::prefetch_entry(uint64_t hash) const {
  if (count_ == 0) return;
  for (const Bucket* b = &buckets_[address(hash)]; b != nullptr; b = b->next()) {
    const unsigned hit = matches(*b, tag_of(hash));
    // An entry with a short value often spans two lines.
    if (hit != 0) return prefetch_lines(b->places[std::countr_zero(hit)].get(), 128);
  }
}

template <typename Entry, typename Traits>
void LinearTable<Entry, Traits>::put(Bucket* bucket, uint8_t tag, Entry* entry) {
  while (bucket->linked()) bucket = bucket->next();
  if (bucket->taken == kPlaces) {
    // The last place becomes the link; its entry moves on.
    auto* next = new (slabs::allocate(sizeof(Bucket)))
        Bucket{{bucket->tags[kPlaces - 1]}, 1, {bucket->places[kPlaces - 1]}};
    bucket->places[kPlaces - 1] = reinterpret_cast<Entry*>(next);
    ++bucket->taken;
    ++overflow_;
    bucket = next;
  }
  bucket->tags[bucket->taken] = tag;
  bucket->places[bucket->taken++] = entry;
}

template <typename Entry, typename Traits>
void LinearTable<Entry, Traits>::insert(const Key& key, Entry* entry, uint64_t seed) {
  if (buckets_.empty()) buckets_.push_back({});
  put(&buckets_[address(key.hash)], tag_of(key.hash), entry);
  ++count_;
  if (count_ > uint64_t{buckets_.size()} * kGrowLoad) split(seed);
}

template <typename Entry, typename Traits>
void LinearTable<Entry, Traits>::reserve(uint64_t entries) {
  HF_ASSERT(count_ == 0);
  while (uint64_t{buckets_.size()} * kGrowLoad < entries) buckets_.push_back({});
}

// Takes one place out and fills the hole from the end of the chain, so that chains stay dense.
template <typename Entry, typename Traits>
void LinearTable<Entry, Traits>::remove(Bucket* head, Bucket* bucket, ptrdiff_t index) {
  Bucket* before = nullptr;
  Bucket* last = head;
  while (last->linked()) before = std::exchange(last, last->next());
  --last->taken;
  bucket->tags[index] = last->tags[last->taken];
  bucket->places[index] = last->places[last->taken];
  if (last->taken == 0 && before != nullptr) {
    free_linked(last);
    before->taken = kPlaces - 1;
  }
}

template <typename Entry, typename Traits>
void LinearTable<Entry, Traits>::erase(const Key& key, Place* place) {
  Bucket* head = &buckets_[address(key.hash)];
  for (Bucket* b = head; b != nullptr; b = b->next()) {
    if (place < b->places || place >= b->places + kPlaces) continue;
    remove(head, b, place - b->places);
    --count_;
    if (count_ == 0) {
      free_buckets();
    } else if (buckets_.size() > 1 && count_ < buckets_.size()) {
      merge();
    }
    return;
  }
  HF_ASSERT(false);  // T1
}

// Adds one bucket and moves to it, from its lower buddy, the entries with the new address bit.
template <typename Entry, typename Traits>
void LinearTable<Entry, Traits>::split(uint64_t seed) {
  const uint32_t target = buckets_.size();
  const uint32_t source = target - std::bit_floor(target);
  buckets_.push_back({});
  Bucket moved_chain = buckets_[source];
  buckets_[source] = {};
  for (Bucket* b = &moved_chain; b != nullptr; b = b->next()) {
    for (const Entry* entry : b->entries()) prefetch_line(entry);
  }
  Bucket* b = &moved_chain;
  while (b != nullptr) {
    Bucket* next = b->next();
    for (Entry* entry : b->entries()) {
      const uint64_t hash = hash_of(Traits::name(*entry), seed);
      put(&buckets_[address(hash)], tag_of(hash), entry);
    }
    if (b != &moved_chain) free_linked(b);
    b = next;
  }
}

// The reverse of split: the last bucket's chain joins its lower buddy's.
template <typename Entry, typename Traits>
void LinearTable<Entry, Traits>::merge() {
  const uint32_t last = buckets_.size() - 1;
  const uint32_t buddy = last - std::bit_floor(last);
  Bucket chain = buckets_[last];
  buckets_.pop_back();
  Bucket* b = &chain;
  while (b != nullptr) {
    Bucket* next = b->next();
    for (int i = 0; i < b->size(); ++i) put(&buckets_[buddy], b->tags[i], b->places[i]);
    if (b != &chain) free_linked(b);
    b = next;
  }
}

template <typename Entry, typename Traits>
template <typename Visit>
uint64_t LinearTable<Entry, Traits>::scan(uint64_t position, Visit&& visit) const {
  if (count_ == 0) return 0;
  const uint64_t hash = reverse_bits(position) >> (64 - kScanBits);
  const uint32_t a = address(hash);
  for (Bucket* b = &bucket_at(a); b != nullptr; b = b->next()) {
    for (const Entry* entry : b->entries()) prefetch_line(entry);
    for (Entry* entry : b->entries()) visit(entry);
  }
  // The bucket is addressed by one bit more if it, or its upper buddy, exists at that level.
  const uint32_t level = std::bit_floor(buckets_.size());
  const bool split_already = a >= level || a + level < buckets_.size();
  const int bits = std::countr_zero(level) + (split_already ? 1 : 0);
  if (bits == 0) return 0;
  const uint64_t next = ((position >> (kScanBits - bits)) + 1) << (kScanBits - bits);
  return next >> kScanBits != 0 ? 0 : next;
}

template <typename Entry, typename Traits>
template <typename RandomBelow>
Entry* LinearTable<Entry, Traits>::random_entry(RandomBelow&& random) const {
  HF_ASSERT(count_ > 0);
  while (true) {
    // A random place in a random bucket's chain, until one is hit that is taken. Chains longer
    // than four buckets, which a good hash hardly makes, lose their tail's share.
    Bucket* b = &bucket_at(static_cast<uint32_t>(random(buckets_.size())));
    uint64_t skip = random(overflow_ == 0 ? kPlaces : uint64_t{kPlaces} * 4);
    for (; b != nullptr; b = b->next()) {
      if (skip < b->entries().size()) return b->places[skip];
      skip -= b->entries().size();
    }
  }
}

template <typename Entry, typename Traits>
template <typename Take>
uint32_t LinearTable<Entry, Traits>::drain(uint32_t limit, Take&& take) {
  uint32_t taken = 0;
  while (taken < limit && !buckets_.empty()) {
    Bucket* head = &buckets_[buckets_.size() - 1];
    while (head->taken != 0 && taken < limit) {
      take(head->places[0].get());
      remove(head, head, 0);
      --count_;
      ++taken;
    }
    if (head->taken == 0) buckets_.pop_back();
  }
  return taken;
}

template <typename Entry, typename Traits>
template <typename Compact>
uint32_t LinearTable<Entry, Traits>::compact(uint32_t index, Compact&& compact_entry) {
  if (index >= buckets_.size()) return 0;
  buckets_.compact(index);
  for (Bucket* b = &buckets_[index]; b != nullptr; b = b->next()) {
    for (const Entry* entry : b->entries()) prefetch_line(entry);
    for (Place& place : b->entries()) place = compact_entry(place.get());
    if (b->linked()) b->places[kPlaces - 1] = reinterpret_cast<Entry*>(slabs::compact(b->next()));
  }
  return index + 1 < buckets_.size() ? index + 1 : 0;
}

template <typename Entry, typename Traits>
void LinearTable<Entry, Traits>::free_buckets() {
  for (uint32_t i = 0; i < buckets_.size() && overflow_ > 0; ++i) {
    Bucket* b = buckets_[i].next();
    while (b != nullptr) {
      Bucket* next = b->next();
      free_linked(b);
      b = next;
    }
  }
  buckets_.clear();
}

}  // namespace holdfast
