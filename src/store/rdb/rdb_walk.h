// RdbWalk: goes over the parts of an RDB file that is still arriving, and tells apart what is
// missing so far from what is wrong. After either nothing moves any more.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/codec.h"

namespace holdfast {

class RdbWalk {
 public:
  explicit RdbWalk(std::string_view bytes) : bytes_(bytes), in_(bytes) {}

  bool ok() const { return in_.ok() && why_.empty(); }
  // The bytes end too early: with more of them it may go on. Else why() has what is wrong.
  bool missing() const { return why_.empty() && !in_.ok(); }
  const std::string& why() const { return why_; }
  // The first one counts.
  void refuse(std::string why) {
    if (ok()) why_ = std::move(why);
  }
  // Where that was.
  void at_key(std::string_view name);

  size_t at() const { return bytes_.size() - in_.left(); }
  // Like at(), but with the strings that were passed over at their size without compression.
  uint64_t unpacked() const { return at() + saved_; }
  // Everything from there to here.
  std::string_view since(size_t start) const { return bytes_.substr(start, at() - start); }

  template <typename T>
  T fixed() {
    return ok() ? in_.fixed<T>() : T{};
  }
  std::string_view bytes(uint64_t size) { return ok() ? in_.bytes(size) : std::string_view(); }
  uint64_t length();
  std::string string();
  // Passes over a string, and returns it as it is in the file.
  std::string_view raw_string();
  // Over `count` of them.
  void lengths(uint64_t count);
  void strings(uint64_t count);

 private:
  std::string_view bytes_;
  Reader in_;
  std::string why_;
  uint64_t saved_ = 0;  // by compression
};

}  // namespace holdfast
