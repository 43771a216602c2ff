// Bloom filters, with the bits and the hash function that Redis's have, so that DUMP and RESTORE
// carry them both ways.
//
// A filter is a chain of *layers*. An item goes into the last one. When that holds as many items as
// it was made for, a larger one with half the error rate is added, so the rates add up to no more
// than the one that was asked for (Almeida et al., "Scalable Bloom Filters", 2007).
//
// The effect that adds a layer states its size, so applying it needs no floating point.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/collection_type.h"

namespace holdfast {

extern const CollectionType kBloomType;

// What the effect kBloomGrow says.
struct BloomShape {
  static constexpr double kMaxErrorOfRedis = 0.25;  // Redis 8 takes this for any higher rate.

  uint64_t layer = 0;      // its place in the chain
  uint64_t expansion = 0;  // how many times larger the next layer is; 0: there will be none
  uint64_t capacity = 0;   // items
  double error = 0;
  double bits_per_item = 0;
  uint64_t hashes = 0;
  uint64_t bytes = 0;

  // The first layer of a filter with that rate of false positives. Nothing: it is too large.
  static std::optional<BloomShape> first(uint64_t capacity, double error, uint64_t expansion);
  std::optional<BloomShape> next() const;
  // The rate that first() was given. REQUIRES: this is a first layer.
  double error_of_filter() const { return expansion == 0 ? error : 2 * error; }

  void encode(std::string* out) const;
  static BloomShape decode(Reader& in);
};

class BloomFilter {
 public:
  static constexpr uint64_t kMaxBytes = 256 << 20;  // of all layers
  static constexpr uint64_t kMaxLayers = 2000;

  static BloomFilter& of(const Collection& value) { return *static_cast<BloomFilter*>(value.data); }

  // Adds to `*probes` the number of bits that it has looked at.
  bool may_have(std::string_view item, uint64_t* probes) const;
  uint64_t items() const;
  uint64_t capacity() const;
  uint64_t bytes() const;
  size_t layers() const { return layers_.size(); }
  // REQUIRES: layers() > 0.
  const BloomShape& last_shape() const { return layers_.back().shape; }
  bool full() const { return layers_.back().items >= last_shape().capacity; }
  // Whether no further layer is possible, whatever its size. The error rate halves with each layer,
  // and a double can be halved only about a thousand times.
  bool has_all_layers() const { return layers() == kMaxLayers || last_shape().error / 2 == 0; }
  // Whether both have the same items in layers of the same size. Rates are left out, because
  // programs round them differently.
  bool same_as(const BloomFilter& other) const;

  void apply(EffectType type, Reader& operands);
  void encode(std::string* out) const;
  bool decode(Reader& in);
  // For edit_notes.h.
  void note_edit(EffectType type, Reader& operands, std::string* note) const;
  void revert_edit(EffectType type, Reader& note);

 private:
  struct Layer {
    BloomShape shape;
    uint64_t items = 0;
    std::string bits;

    bool has(uint64_t bit) const { return (bits[bit / 8] >> bit % 8 & 1) != 0; }
    void flip(uint64_t bit) { bits[bit / 8] = static_cast<char>(bits[bit / 8] ^ 1 << bit % 8); }
  };

  std::vector<Layer> layers_;
};

}  // namespace holdfast
