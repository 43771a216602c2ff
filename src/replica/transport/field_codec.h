// Fields: what messages and the cluster's map are made of (docs/internals/PROTOCOL.md, "Messages").
//
// A function fields(io, value) names the fields of a type once, and serves for writing and reading.
// Reading checks all that bytes from another node could get wrong. Writing changes no value.
#pragma once

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <limits>
#include <string>
#include <string_view>
#include <type_traits>

#include "base/assert.h"
#include "base/codec.h"
#include "replica/consensus/view.h"

namespace holdfast {

inline constexpr size_t kMaxMembers = 64;  // of a view

class Fields {
 public:
  static Fields reading(std::string_view bytes) { return {bytes, nullptr}; }
  static Fields writing(std::string* out) { return {{}, out}; }
  bool reads() const { return out_ == nullptr; }

  // Varints. One above `most`, or above what its type holds, is refused and read as 0.
  template <typename T>
  void number(T& value, uint64_t most = std::numeric_limits<std::make_unsigned_t<T>>::max()) {
    if (!reads()) return put_varint(*out_, static_cast<uint64_t>(value));
    const uint64_t read = in_.varint();
    value = static_cast<T>(require(read <= most) ? read : 0);
  }
  void numbers(auto&... values) { (number(values), ...); }
  template <typename T>
  void fixed(T& value) {
    if (!reads()) return put_fixed(*out_, value);
    value = in_.fixed<T>();
  }
  template <typename T>
  void fixed(T& value, T most) {
    fixed(value);
    require(value <= most);
  }
  // One byte, the first flag in its lowest bit. Other bits are refused.
  void flags(std::initializer_list<bool*> all) {
    uint8_t bits = 0;
    for (size_t i = 0; const bool* flag : all) bits |= static_cast<uint8_t>(*flag << i++);
    fixed(bits);
    require(bits >> all.size() == 0);
    if (!reads()) return;
    for (size_t i = 0; bool* flag : all) *flag = (bits >> i++ & 1) != 0;
  }
  void text(std::string& value, size_t most) {
    if (!reads()) return put_bytes(*out_, value);
    const std::string_view bytes = in_.sized_bytes();
    if (require(bytes.size() <= most)) value = bytes;
  }
  // The number of items, which come elsewhere.
  void count(auto& items, size_t most) {
    size_t size = items.size();
    number(size, most);
    if (reads()) items.resize(size);
  }
  // The number of items, whose fields the caller goes through next.
  auto& list(auto& items, size_t most) {
    count(items, std::min(most, in_.left()));
    return items;
  }
  // Whether an optional last part follows. `present`: when writing.
  bool goes_on(bool present) const { return reads() ? !done() : present; }

  bool require(bool holds) {
    valid_ = valid_ && holds;
    return holds;
  }
  // All was read, nothing is left, and nothing was refused.
  bool done() const { return valid_ && in_.ok() && in_.at_end(); }

 private:
  Fields(std::string_view in, std::string* out) : in_(in), out_(out) {}

  Reader in_;
  std::string* out_;
  bool valid_ = true;
};

inline void fields(Fields& io, Member& member) {
  io.number(member.node);
  io.fixed(member.store);
}

inline void fields(Fields& io, View& view) {
  HF_ASSERT(view.members.size() <= kMaxMembers);
  io.number(view.epoch);
  io.fixed(view.phase, ViewPhase::kActive);
  fields(io, view.primary);
  for (Member& member : io.list(view.members, kMaxMembers)) fields(io, member);
  io.number(view.write_quorum, view.members.size());
}

}  // namespace holdfast
