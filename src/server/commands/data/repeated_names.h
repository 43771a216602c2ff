// An effect carries the whole name of its key, and that of its group and consumer. A command with
// an effect for each element therefore multiplies those names, in memory and in the log, and must
// ask before its first effect whether it may.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/commands/arguments.h"
#include "server/context.h"

namespace holdfast {

inline constexpr std::string_view kNamesRepeatTooOften =
    "ERR too many elements for such a long name: send fewer at a time, or use a shorter name";

// What `effects` add by repeating names of that size. Names of an ordinary size count nothing, so
// they allow any number of elements.
inline uint64_t repeated_bytes(uint64_t name_bytes, uint64_t effects) {
  constexpr uint64_t kOrdinaryBytes = 256;
  if (name_bytes <= kOrdinaryBytes || effects == 0) return 0;
  return (name_bytes - kOrdinaryBytes) * (effects - 1);
}

inline bool repeats_too_much(const CommandContext& c, uint64_t repeated) {
  constexpr uint64_t kMostBytes = 64 << 20;
  return repeated > kMostBytes && !c.from_source();
}

// False, and the error is replied, if the command would repeat too much.
inline bool may_repeat_names(CommandContext& c, uint64_t name_bytes, uint64_t effects) {
  return !repeats_too_much(c, repeated_bytes(name_bytes, effects)) ||
         refuse(c, kNamesRepeatTooOften);
}

}  // namespace holdfast
