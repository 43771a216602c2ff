// See bits.h.
#include "store/types/bits.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "base/assert.h"
#include "base/wide_registers.h"

namespace holdfast {
namespace {

uint64_t word_at(const char* bytes) {
  uint64_t word;
  std::memcpy(&word, bytes, sizeof word);
  return word;
}

uint8_t byte_of(std::string_view bytes, uint64_t i) { return static_cast<uint8_t>(bytes[i]); }

// Bits of byte `byte` that lie in from..to.
uint8_t mask_of(uint64_t byte, uint64_t from, uint64_t to) {
  auto mask = static_cast<uint8_t>(0xff);
  if (byte == from >> 3) mask &= static_cast<uint8_t>(0xff >> (from & 7));
  if (byte == to >> 3) mask &= static_cast<uint8_t>(0xff << (7 - (to & 7)));
  return mask;
}

// The compiler makes two narrower vectors of this where the processor needs that. It is passed
// only by reference, because the calling convention would differ.
using Block = uint64_t __attribute__((vector_size(32)));

// The bytes need not be aligned.
void load_block(const char* bytes, Block& block) { std::memcpy(&block, bytes, sizeof block); }

// Calls op(out[i], operand[i]), which changes the first, for blocks and then for single bytes.
template <typename Op>
void combine_into(std::string* out, std::string_view operand, Op op) {
  with_wide_registers([to = out->data(), operand, op] {
    size_t i = 0;
    for (; i + sizeof(Block) <= operand.size(); i += sizeof(Block)) {
      Block a, b;
      load_block(to + i, a);
      load_block(&operand[i], b);
      op(a, b);
      std::memcpy(to + i, &a, sizeof a);
    }
    for (; i < operand.size(); ++i) op(to[i], operand[i]);
  });
}

constexpr auto kAndBits = [](auto& a, const auto& b) { a &= b; };
constexpr auto kOrBits = [](auto& a, const auto& b) { a |= b; };
constexpr auto kXorBits = [](auto& a, const auto& b) { a ^= b; };
constexpr auto kClearBits = [](auto& a, const auto& b) { a &= a ^ b; };

uint64_t ones_in(const Block& block) {
  return std::popcount(block[0]) + std::popcount(block[1]) + std::popcount(block[2]) +
         std::popcount(block[3]);
}

// Adds two bits to each bit of `sum`.
void add_bits(Block& sum, const Block& a, const Block& b, Block& carry) {
  const Block odd = sum ^ a;
  carry = (sum & a) | (odd & b);
  sum = odd ^ b;
}

// Does the same with the two blocks that begin at `bytes`.
void add_blocks(Block& sum, const char* bytes, Block& carry) {
  Block a, b;
  load_block(bytes, a);
  load_block(bytes + sizeof(Block), b);
  add_bits(sum, a, b, carry);
}

// Harley and Seal's method, as in Mula, Kurz and Lemire, "Faster population counts", 2018: eight
// blocks are added bit by bit, and only the last carry is counted.
constexpr size_t kCountedAtOnce = 8 * sizeof(Block);

uint64_t count_in_blocks(const char* at, const char* end) {
  Block ones = {}, twos = {}, fours = {};
  uint64_t eights = 0;
  for (; at != end; at += kCountedAtOnce) {
    Block two[2], four[2], eight;
#pragma GCC unroll 2
    for (size_t half = 0; half < 2; ++half) {
      add_blocks(ones, at + 4 * half * sizeof(Block), two[0]);
      add_blocks(ones, at + (4 * half + 2) * sizeof(Block), two[1]);
      add_bits(twos, two[0], two[1], four[half]);
    }
    add_bits(fours, four[0], four[1], eight);
    eights += ones_in(eight);
  }
  return 8 * eights + 4 * ones_in(fours) + 2 * ones_in(twos) + ones_in(ones);
}

// The first place from `at` on, in steps of four blocks, where not all words are `word`.
uint64_t skip_blocks(std::string_view bytes, uint64_t at, uint64_t word) {
  for (; at + 4 * sizeof(Block) <= bytes.size(); at += 4 * sizeof(Block)) {
    Block other = {};
#pragma GCC unroll 4
    for (size_t i = 0; i < 4; ++i) {
      Block block;
      load_block(&bytes[at + i * sizeof(Block)], block);
      other |= block ^ word;
    }
    if ((other[0] | other[1] | other[2] | other[3]) != 0) break;
  }
  return at;
}

using Wide = __int128;
using UWide = unsigned __int128;

// The bytes under a field as one number, those behind the end of the string being zeros.
struct Window {
  Window(std::string_view bytes, uint64_t offset, unsigned width)
      : first(offset >> 3),
        size(((offset & 7) + width + 7) >> 3),
        below(static_cast<unsigned>(size * 8 - (offset & 7) - width)) {
    for (uint64_t i = first; i < first + size; ++i) {
      bits = bits << 8 | (i < bytes.size() ? byte_of(bytes, i) : uint8_t{0});
    }
  }
  uint64_t first;
  size_t size;
  unsigned below;  // bits behind the field
  UWide bits = 0;
};

bool fit(Wide value, BitField field, Overflow policy, int64_t* out) {
  const Wide max =
      field.is_signed ? (Wide{1} << (field.bits - 1)) - 1 : (Wide{1} << field.bits) - 1;
  const Wide min = field.is_signed ? -(Wide{1} << (field.bits - 1)) : Wide{0};
  if (value >= min && value <= max) {
    *out = static_cast<int64_t>(value);
    return true;
  }
  if (policy == Overflow::kFail) return false;
  if (policy == Overflow::kSaturate) {
    *out = static_cast<int64_t>(value > max ? max : min);
    return true;
  }
  const Wide range = Wide{1} << field.bits;
  Wide wrapped = value & (range - 1);
  if (field.is_signed && wrapped > max) wrapped -= range;
  *out = static_cast<int64_t>(wrapped);
  return true;
}

}  // namespace

uint64_t count_ones(std::string_view bytes) {
  size_t i = bytes.size() - bytes.size() % kCountedAtOnce;
  uint64_t ones =
      with_wide_registers([&] { return count_in_blocks(bytes.data(), bytes.data() + i); });
  for (; i + 8 <= bytes.size(); i += 8) {
    ones += static_cast<uint64_t>(std::popcount(word_at(bytes.data() + i)));
  }
  for (; i < bytes.size(); ++i) ones += static_cast<uint64_t>(std::popcount(byte_of(bytes, i)));
  return ones;
}

uint64_t count_ones(std::string_view bytes, uint64_t from, uint64_t to) {
  const uint64_t first = from >> 3, last = to >> 3;
  HF_ASSERT(from <= to && last < bytes.size());
  const auto masked = [&](uint64_t byte) {
    return static_cast<uint64_t>(
        std::popcount(static_cast<uint8_t>(byte_of(bytes, byte) & mask_of(byte, from, to))));
  };
  if (first == last) return masked(first);
  return masked(first) + count_ones(bytes.substr(first + 1, last - first - 1)) + masked(last);
}

int64_t find_bit(std::string_view bytes, bool value, uint64_t from, uint64_t to) {
  const uint64_t last = to >> 3;
  HF_ASSERT(from <= to && last < bytes.size());
  const uint8_t without = value ? 0 : 0xff;  // a byte that does not have the bit
  const uint64_t word_without = value ? 0 : ~uint64_t{0};
  uint64_t byte = from >> 3;
  uint8_t mask = mask_of(byte, from, to);
  while (((byte_of(bytes, byte) ^ without) & mask) == 0) {
    if (++byte > last) return -1;
    if (byte == (from >> 3) + 1) {
      byte = with_wide_registers(
          [&] { return skip_blocks(bytes.substr(0, last), byte, word_without); });
    }
    while (byte + 8 <= last && word_at(bytes.data() + byte) == word_without) byte += 8;
    mask = mask_of(byte, from, to);
  }
  const auto found = static_cast<uint8_t>((byte_of(bytes, byte) ^ without) & mask);
  return static_cast<int64_t>(byte * 8) + std::countl_zero(found);
}

namespace {

// The first operand with all others together.
std::string combine_with_others(BitOp op, std::span<const std::string_view> operands) {
  std::string out(operands[0]);
  std::string others = combine_bits(BitOp::kOr, operands.subspan(1));
  out.resize(std::max(out.size(), others.size()));
  others.resize(out.size());
  if (op == BitOp::kDiff) {
    combine_into(&out, others, kClearBits);
  } else if (op == BitOp::kDiff1) {
    combine_into(&others, out, kClearBits);
    return others;
  } else {
    combine_into(&out, others, kAndBits);
  }
  return out;
}

std::string in_exactly_one(std::span<const std::string_view> operands) {
  std::string any = combine_bits(BitOp::kOr, operands);
  std::string once(any.size(), '\0'), more(any.size(), '\0');
  for (const std::string_view operand : operands) {
    std::string again = once;
    again.resize(operand.size());
    combine_into(&again, operand, kAndBits);
    combine_into(&more, again, kOrBits);
    combine_into(&once, operand, kOrBits);
  }
  combine_into(&any, more, kClearBits);
  return any;
}

}  // namespace

std::string combine_bits(BitOp op, std::span<const std::string_view> operands) {
  if (needs_others(op)) return combine_with_others(op, operands);
  if (op == BitOp::kOne) return in_exactly_one(operands);
  std::string out(operands[0]);
  if (op == BitOp::kNot) {
    HF_ASSERT(operands.size() == 1);
    combine_into(&out, operands[0], [](auto& a, const auto&) { a ^= -1; });
    return out;
  }
  for (const std::string_view operand : operands.subspan(1)) {
    if (operand.size() > out.size()) out.resize(operand.size(), '\0');
    switch (op) {
      case BitOp::kAnd:
        combine_into(&out, operand, kAndBits);
        // The rest meets zeros; to OR and XOR those change nothing.
        std::fill(out.begin() + static_cast<ptrdiff_t>(operand.size()), out.end(), '\0');
        break;
      case BitOp::kOr:
        combine_into(&out, operand, kOrBits);
        break;
      default:
        combine_into(&out, operand, kXorBits);
        break;
    }
  }
  return out;
}

int64_t read_field(std::string_view bytes, uint64_t offset, BitField field) {
  const Window window(bytes, offset, field.bits);
  auto value = static_cast<uint64_t>(window.bits >> window.below);
  if (field.bits == 64) return static_cast<int64_t>(value);
  value &= ~(~uint64_t{0} << field.bits);
  if (field.is_signed && (value >> (field.bits - 1)) != 0) value |= ~uint64_t{0} << field.bits;
  return static_cast<int64_t>(value);
}

FieldBytes with_field(std::string_view bytes, uint64_t offset, BitField field, int64_t value) {
  Window window(bytes, offset, field.bits);
  const UWide mask = ((UWide{1} << field.bits) - 1) << window.below;
  const UWide wanted = UWide{static_cast<uint64_t>(value)} << window.below;
  window.bits = (window.bits & ~mask) | (wanted & mask);
  FieldBytes out{window.first, window.size, {}};
  for (size_t i = out.size; i-- > 0; window.bits >>= 8) {
    out.bytes[i] = static_cast<char>(window.bits & 0xff);
  }
  return out;
}

bool fit_field(int64_t value, BitField field, Overflow policy, int64_t* out) {
  const Wide wide = field.is_signed ? Wide{value} : Wide{static_cast<uint64_t>(value)};
  return fit(wide, field, policy, out);
}

bool add_to_field(int64_t value, int64_t by, BitField field, Overflow policy, int64_t* out) {
  return fit(Wide{value} + by, field, policy, out);
}

}  // namespace holdfast
