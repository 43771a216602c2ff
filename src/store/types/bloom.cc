// See bloom.h.
#include "store/types/bloom.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <numbers>
#include <set>

#include "store/rdb/rdb_module.h"
#include "store/types/murmur.h"

namespace holdfast {
namespace {

// The options of a filter in RDB. Filters of Redis from before 2020 lack the first two, and hash
// differently.
constexpr uint64_t kBloomExactSize = 1, kBloomWideHash = 4, kBloomFixed = 8;
constexpr uint64_t kMaxBloomHashes = 2000;  // more than the smallest error rate needs

// The bits of an item are evenly spaced (Kirsch and Mitzenmacher, 2006).
class ItemBits {
 public:
  explicit ItemBits(std::string_view item)
      : first_(murmur64a(item, 0xc6a4a7935bd1e995)), step_(murmur64a(item, first_)) {}

  // Whether `holds` is true of each of the item's bits in a layer of that shape.
  template <typename Holds>
  bool all(const BloomShape& shape, const Holds& holds) const {
    for (uint64_t i = 0; i < shape.hashes; ++i) {
      if (!holds((first_ + i * step_) % (8 * shape.bytes))) return false;
    }
    return true;
  }

 private:
  const uint64_t first_, step_;
};

std::optional<BloomShape> sized(BloomShape shape, double capacity) {
  constexpr double kLn2 = std::numbers::ln2;
  shape.bits_per_item = -std::log(shape.error) / (kLn2 * kLn2);
  const double words = std::ceil(std::max(1.0, std::floor(capacity * shape.bits_per_item)) / 64);
  if (!(8 * words <= BloomFilter::kMaxBytes) || capacity > 0x1p62) return std::nullopt;
  shape.capacity = static_cast<uint64_t>(capacity);
  shape.hashes = static_cast<uint64_t>(std::ceil(kLn2 * shape.bits_per_item));
  shape.bytes = 8 * static_cast<uint64_t>(words);
  return shape;
}

}  // namespace

std::optional<BloomShape> BloomShape::first(uint64_t capacity, double error, uint64_t expansion) {
  return sized({.expansion = expansion, .error = expansion == 0 ? error : error / 2},
               static_cast<double>(capacity));
}

std::optional<BloomShape> BloomShape::next() const {
  return sized({.layer = layer + 1, .expansion = expansion, .error = error / 2},
               static_cast<double>(capacity) * static_cast<double>(expansion));
}

void BloomShape::encode(std::string* out) const {
  for (const uint64_t number : {layer, expansion, capacity, hashes, bytes})
    put_varint(*out, number);
  put_fixed(*out, error);
  put_fixed(*out, bits_per_item);
}

BloomShape BloomShape::decode(Reader& in) {
  BloomShape s;
  for (uint64_t* number : {&s.layer, &s.expansion, &s.capacity, &s.hashes, &s.bytes}) {
    *number = in.varint();
  }
  s.error = in.fixed<double>();
  s.bits_per_item = in.fixed<double>();
  return s;
}

bool BloomFilter::may_have(std::string_view item, uint64_t* probes) const {
  const ItemBits bits(item);
  return std::any_of(layers_.rbegin(), layers_.rend(), [&](const Layer& layer) {
    return bits.all(layer.shape, [&](uint64_t bit) {
      ++*probes;
      return layer.has(bit);
    });
  });
}

uint64_t BloomFilter::items() const {
  uint64_t all = 0;
  for (const Layer& layer : layers_) all += layer.items;
  return all;
}

uint64_t BloomFilter::capacity() const {
  uint64_t all = 0;
  for (const Layer& layer : layers_) all += layer.shape.capacity;
  return all;
}

uint64_t BloomFilter::bytes() const {
  uint64_t all = 0;
  for (const Layer& layer : layers_) all += layer.shape.bytes;
  return all;
}

void BloomFilter::apply(EffectType type, Reader& operands) {
  if (type == EffectType::kBloomGrow) {
    const BloomShape shape = BloomShape::decode(operands);
    HF_ASSERT(shape.bytes > 0 && shape.bytes <= kMaxBytes);
    if (shape.layer == layers_.size()) layers_.push_back({shape, 0, std::string(shape.bytes, 0)});
    return;
  }
  Layer& layer = layers_.back();
  ItemBits(operands.bytes(operands.left())).all(layer.shape, [&layer](uint64_t bit) {
    if (!layer.has(bit)) layer.flip(bit);
    return true;
  });
  ++layer.items;
}

// A note has the number of layers, and then the bits that an item is about to set.
void BloomFilter::note_edit(EffectType type, Reader& operands, std::string* note) const {
  put_varint(*note, layers_.size());
  if (type == EffectType::kBloomGrow) return;
  const Layer& layer = layers_.back();
  std::set<uint64_t> unset;
  ItemBits(operands.bytes(operands.left())).all(layer.shape, [&](uint64_t bit) {
    if (!layer.has(bit) && unset.insert(bit).second) put_varint(*note, bit);
    return true;
  });
}

void BloomFilter::revert_edit(EffectType type, Reader& note) {
  layers_.resize(note.varint());
  if (type == EffectType::kBloomGrow) return;
  while (!note.at_end()) layers_.back().flip(note.varint());
  --layers_.back().items;
}

bool BloomFilter::same_as(const BloomFilter& other) const {
  return std::ranges::equal(layers_, other.layers_, [](const Layer& a, const Layer& b) {
    return a.shape.capacity == b.shape.capacity && a.shape.expansion == b.shape.expansion &&
           a.shape.hashes == b.shape.hashes && a.items == b.items && a.bits == b.bits;
  });
}

void BloomFilter::encode(std::string* out) const {
  using namespace rdb_module;
  const uint64_t expansion = last_shape().expansion;
  begin(kBloomFilter, out);
  put_unsigned(items(), out);
  put_unsigned(layers_.size(), out);
  put_unsigned(kBloomExactSize | kBloomWideHash | (expansion == 0 ? kBloomFixed : 0), out);
  put_unsigned(expansion == 0 ? 2 : expansion, out);
  for (const auto& [shape, items, bits] : layers_) {
    put_unsigned(shape.capacity, out);
    put_double(shape.error, out);
    put_unsigned(shape.hashes, out);
    put_double(shape.bits_per_item, out);
    put_unsigned(8 * shape.bytes, out);
    put_unsigned(0, out);  // The number of bits is not a power of two.
    begin_text(bits.size(), out);
    out->append(bits);
    put_unsigned(items, out);
  }
  out->push_back(rdb_module::kEnd);
}

bool BloomFilter::decode(Reader& in) {
  using namespace rdb_module;
  uint64_t id = 0, all_items = 0, count = 0, options = 0, expansion = 0, all_bytes = 0;
  if (!take_rdb_length(in, &id) || !take_unsigned(in, &all_items) || !take_unsigned(in, &count) ||
      !take_unsigned(in, &options) || !take_unsigned(in, &expansion) || count == 0 ||
      count > kMaxLayers || (options & kBloomWideHash) == 0) {
    return false;
  }
  while (layers_.size() < count) {
    Layer layer{{layers_.size(), (options & kBloomFixed) != 0 ? 0 : expansion}, 0, {}};
    BloomShape& shape = layer.shape;
    uint64_t bits = 0, power = 0;
    const bool read = take_unsigned(in, &shape.capacity) && take_double(in, &shape.error) &&
                      take_unsigned(in, &shape.hashes) && take_double(in, &shape.bits_per_item) &&
                      take_unsigned(in, &bits) && take_unsigned(in, &power) &&
                      take_text(in, kMaxBytes - all_bytes, &layer.bits) &&
                      take_unsigned(in, &layer.items);
    shape.bytes = layer.bits.size();
    const bool sound = shape.bytes > 0 && bits == 8 * shape.bytes && shape.capacity > 0 &&
                       (power == 0 || (power < 64 && bits == uint64_t{1} << power)) &&
                       shape.hashes > 0 && shape.hashes <= kMaxBloomHashes && shape.error > 0 &&
                       shape.error < 1;
    if (!read || !sound) return false;
    all_bytes += shape.bytes;
    layers_.push_back(std::move(layer));
  }
  return take(in, rdb_module::kEnd);
}

const CollectionType kBloomType = {
    .create = [] { return Collection{Encoding::kBloom, new BloomFilter}; },
    .destroy_some =
        [](Collection& value, uint64_t* budget) {
          delete &BloomFilter::of(value);
          *budget -= *budget > 0 ? 1 : 0;
          return true;
        },
    .size = [](const Collection& value) -> uint64_t { return BloomFilter::of(value).layers(); },
    .memory = [](const Collection& value) -> size_t { return BloomFilter::of(value).bytes(); },
    .encode = [](const Collection& value, std::string* out) { BloomFilter::of(value).encode(out); },
    .decode =
        [](uint8_t, Reader& in, const CollectionLimits&, Collection* out) {
          auto filter = std::make_unique<BloomFilter>();
          if (!filter->decode(in)) return false;
          *out = {Encoding::kBloom, filter.release()};
          return true;
        },
    .creates = [](EffectType type) { return type == EffectType::kBloomGrow; },
    .apply = [](EffectType type, Reader& operands, const CollectionLimits&,
                Collection* value) { BloomFilter::of(*value).apply(type, operands); },
    .rdb_types = {},
};

}  // namespace holdfast
