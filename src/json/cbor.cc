// See cbor.h.
#include "json/cbor.h"

#include <bit>
#include <cmath>
#include <cstdint>
#include <utility>

#include "base/codec.h"
#include "json/text.h"

namespace holdfast::json {
namespace {

enum Major : uint8_t { kUnsigned, kNegative, kBytes, kText, kArray, kMap, kTag, kSimple };

// The tag of a typed array has the bits 010, float, signed, little-endian, and two for the width.
constexpr uint64_t kFirstTypedTag = 64, kLastTypedTag = 86;
constexpr uint64_t kFloatBit = 16, kSignedBit = 8, kLittleEndianBit = 4;
// Redis gives arrays of "brain floats" a tag of its own. Each is the upper half of a float.
constexpr uint64_t kBrainFloatTag = 0x10000;

float from_half(uint64_t bits) {
  const auto exponent = static_cast<int>(bits >> 10 & 31);
  const auto fraction = static_cast<float>(bits & 1023);
  const float size = exponent == 0    ? std::ldexp(fraction, -24)
                     : exponent == 31 ? INFINITY
                                      : std::ldexp(fraction + 1024, exponent - 25);
  return (bits & 0x8000) != 0 ? -size : size;
}

class CborReader {
 public:
  explicit CborReader(std::string_view bytes) : in_(bytes) {}

  std::optional<std::string> run() {
    return item(0) && in_.at_end() ? std::optional(std::move(out_)) : std::nullopt;
  }

 private:
  struct Head {
    Major major;
    size_t width;  // of the number, in bytes; 0 if it is part of the first byte
    uint64_t number;
  };

  // Lengths that are not known ahead are not written by Redis, and not read here.
  std::optional<Head> head() {
    constexpr uint8_t kFirstWide = 24, kLastWide = 27;
    const auto first = in_.fixed<uint8_t>();
    Head head{static_cast<Major>(first >> 5), 0, first & 31U};
    if (head.number > kLastWide) return std::nullopt;
    if (head.number >= kFirstWide) {
      head.width = size_t{1} << (std::exchange(head.number, 0) - kFirstWide);
      for (const char c : in_.bytes(head.width)) head.number = head.number << 8 | uint8_t(c);
    }
    return in_.ok() && out_.size() <= kMaxBytes ? std::optional(head) : std::nullopt;
  }

  bool item(size_t depth) {
    const std::optional<Head> next = head();
    if (!next || depth > kMaxDepth) return false;
    switch (next->major) {
      case kUnsigned:
        out_ += std::to_string(next->number);
        return true;
      case kNegative:
        out_ += '-' + std::to_string(next->number + 1);
        return next->number != UINT64_MAX;
      case kText:
        append_string(in_.bytes(next->number), &out_);
        return in_.ok();
      case kArray:
      case kMap:
        return children(*next, depth + 1);
      case kTag:
        return typed_array(next->number);
      case kSimple:
        return next->width >= 2 ? put_float(next->number, next->width) : put_simple(next->number);
      default:
        return false;
    }
  }

  bool children(const Head& container, size_t depth) {
    const bool named = container.major == kMap;
    out_ += named ? '{' : '[';
    for (uint64_t i = 0; i < container.number; ++i) {
      if (i > 0) out_ += ',';
      if (named && !item(depth)) return false;
      if (named) out_ += ':';
      if (!item(depth)) return false;
    }
    out_ += named ? '}' : ']';
    return true;
  }

  bool put_simple(uint64_t number) {
    constexpr uint64_t kFalse = 20, kTrue = 21, kNull = 22;
    out_ += number == kFalse ? "false" : number == kTrue ? "true" : "null";
    return number >= kFalse && number <= kNull;
  }

  // A writer takes the shortest width that holds a double exactly, so its digits are a double's.
  // In a typed array, the numbers were rounded to their width.
  bool put_float(uint64_t bits, size_t width, bool rounded = false) {
    const double value = width == 2   ? from_half(bits)
                         : width == 4 ? std::bit_cast<float>(static_cast<uint32_t>(bits))
                                      : std::bit_cast<double>(bits);
    if (!std::isfinite(value)) return false;
    if (rounded && width < sizeof(double)) {
      append_number(static_cast<float>(value), &out_);
    } else {
      append_number(value, &out_);
    }
    return true;
  }

  bool put_typed(uint64_t tag, uint64_t bits, size_t width) {
    if (tag == kBrainFloatTag) return put_float(bits << 16, sizeof(float), true);
    if ((tag & kFloatBit) != 0) return put_float(bits, width, true);
    const size_t unused = 64 - 8 * width;
    out_ += (tag & kSignedBit) != 0 ? std::to_string(static_cast<int64_t>(bits << unused) >> unused)
                                    : std::to_string(bits);
    return true;
  }

  bool typed_array(uint64_t tag) {
    const bool brain = tag == kBrainFloatTag;
    const size_t width = brain ? 2 : ((tag & kFloatBit) != 0 ? size_t{2} : 1) << (tag & 3);
    const bool known = tag >= kFirstTypedTag && tag <= kLastTypedTag &&
                       (width == 1 || (tag & kLittleEndianBit) != 0);
    const std::optional<Head> next = head();
    if ((!known && !brain) || !next || next->major != kBytes || next->number % width != 0) {
      return false;
    }
    const std::string_view bytes = in_.bytes(next->number);
    out_ += '[';
    for (size_t at = 0; at < bytes.size(); at += width) {
      uint64_t bits = 0;
      bytes.copy(reinterpret_cast<char*>(&bits), width, at);
      if (at > 0) out_ += ',';
      if (!put_typed(tag, bits, width) || out_.size() > kMaxBytes) return false;
    }
    out_ += ']';
    return in_.ok();
  }

  Reader in_;
  std::string out_;
};

}  // namespace

std::optional<std::string> from_cbor(std::string_view bytes) { return CborReader(bytes).run(); }

}  // namespace holdfast::json
