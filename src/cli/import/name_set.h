// NameSet: a set of the names of keys, for millions of them. It keeps only a hash of each.
//
// Pure.
#pragma once

#include <xxhash.h>

#include <algorithm>
#include <cstdint>
#include <ranges>
#include <string_view>
#include <vector>

namespace holdfast {

class NameSet {
 public:
  // The lowest bit of a hash is 0. Ledgers are saved with these hashes, so they must not change.
  static uint64_t hash_of(int db, std::string_view name) {
    return XXH3_64bits_withSeed(name.data(), name.size(), static_cast<uint64_t>(db)) & ~uint64_t{1};
  }

  bool has(uint64_t hash) const {
    return std::ranges::binary_search(buckets_[bucket_of(hash)], hash);
  }
  // Adds or removes a name, and returns whether that has changed the set.
  bool set(uint64_t hash, bool is_member) {
    std::vector<uint64_t>& bucket = buckets_[bucket_of(hash)];
    const auto at = std::ranges::lower_bound(bucket, hash);
    if ((at != bucket.end() && *at == hash) == is_member) return false;
    is_member ? bucket.insert(at, hash) : bucket.erase(at);
    is_member ? ++size_ : --size_;
    return true;
  }
  uint64_t size() const { return size_; }
  auto hashes() const { return std::views::join(buckets_); }

 private:
  static constexpr int kBucketBits = 16;

  static size_t bucket_of(uint64_t hash) { return hash >> (64 - kBucketBits); }

  // Sorted buckets take about 12 bytes for a name, and a node of a standard set 40.
  std::vector<std::vector<uint64_t>> buckets_{size_t{1} << kBucketBits};
  uint64_t size_ = 0;
};

}  // namespace holdfast
