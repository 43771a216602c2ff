// See difference.h.
#include "store/difference.h"

#include <algorithm>
#include <unordered_map>

#include "base/assert.h"
#include "base/codec.h"
#include "base/crc32c.h"

namespace holdfast {

std::string difference_from(std::string_view base, std::string_view value) {
  constexpr size_t kBlock = 32;
  std::unordered_map<std::string_view, size_t> blocks;
  for (size_t at = 0; at + kBlock <= base.size(); at += kBlock) {
    blocks.emplace(base.substr(at, kBlock), at);
  }
  std::string steps;
  while (!value.empty()) {
    size_t own = 0;
    while (own < value.size() && !blocks.contains(value.substr(own, kBlock))) ++own;
    put_bytes(steps, value.substr(0, own));
    value.remove_prefix(own);
    const size_t offset = value.empty() ? 0 : blocks.at(value.substr(0, kBlock));
    const auto length =
        static_cast<size_t>(std::ranges::mismatch(value, base.substr(offset)).in1 - value.begin());
    put_varint(steps, offset);
    put_varint(steps, length);
    value.remove_prefix(length);
  }
  return steps;
}

std::optional<std::string> with_difference(std::string_view base, std::string_view difference) {
  constexpr size_t kMaxValueBytes = 1 << 30;
  std::string value;
  for (Reader in(difference); !in.at_end();) {
    value += in.sized_bytes();
    const uint64_t offset = in.varint(), length = in.varint();
    const bool is_within = offset <= base.size() && length <= base.size() - offset;
    if (!in.ok() || !is_within || value.size() + length > kMaxValueBytes) return std::nullopt;
    value += base.substr(offset, length);
  }
  return value;
}

std::string update_from(std::string_view base, std::string_view value) {
  std::string update(1, kUpdateMark);
  put_fixed(update, crc32c(base.data(), base.size()));
  put_fixed(update, crc32c(value.data(), value.size()));
  update += difference_from(base, value);
  HF_ASSERT(with_update(base, update) == value);
  return update;
}

std::optional<std::string> with_update(std::string_view base, std::string_view update) {
  Reader in(update);
  const auto mark = in.fixed<uint8_t>();
  const auto of_base = in.fixed<uint32_t>(), of_value = in.fixed<uint32_t>();
  if (!in.ok() || mark != kUpdateMark || of_base != crc32c(base.data(), base.size())) return {};
  std::optional<std::string> value = with_difference(base, in.bytes(in.left()));
  if (value && crc32c(value->data(), value->size()) != of_value) value.reset();
  return value;
}

}  // namespace holdfast
