// See rdb_walk.h.
#include "store/rdb/rdb_walk.h"

#include <algorithm>

#include "base/text/quoted.h"
#include "store/rdb/rdb_codec.h"

namespace holdfast {

void RdbWalk::at_key(std::string_view name) {
  why_ = "at the key " + quoted(name, kQuotedBytes) + ": " + why_;
}

uint64_t RdbWalk::length() {
  uint64_t length = 0;
  if (ok() && !take_rdb_length(in_, &length) && in_.ok()) refuse("a length is none");
  return ok() ? length : 0;
}

std::string RdbWalk::string() {
  constexpr uint64_t kLongest = uint64_t{1} << 32;
  std::string value;
  if (ok() && !take_rdb_string(in_, kLongest, &value) && in_.ok()) refuse("a string is none");
  return value;
}

std::string_view RdbWalk::raw_string() {
  constexpr char kCompressed = '\xc3';
  const size_t start = at();
  if (ok() && !skip_rdb_string(in_) && in_.ok()) refuse("a string is none");
  if (!ok()) return {};
  const std::string_view raw = since(start);
  if (raw[0] == kCompressed) {
    Reader sizes(raw.substr(1));
    uint64_t packed = 0, size = 0;
    if (take_rdb_length(sizes, &packed) && take_rdb_length(sizes, &size) && size > packed) {
      saved_ += std::min<uint64_t>(size - packed, UINT32_MAX);
    }
  }
  return raw;
}

void RdbWalk::lengths(uint64_t count) {
  for (; count > 0 && ok(); --count) length();
}

void RdbWalk::strings(uint64_t count) {
  for (; count > 0 && ok(); --count) raw_string();
}

}  // namespace holdfast
