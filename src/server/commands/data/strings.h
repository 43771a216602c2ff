// What the files of the string family share: the options of SET, GETEX and MSETEX, of which DELEX,
// INCREX, HGETEX and HSETEX have some.
//
// Times (EX, PX, EXAT, PXAT) become one absolute time in milliseconds before an effect is emitted,
// so that replicas and recovery need no clock.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "server/commands/data/values.h"

namespace holdfast {

std::span<const CommandSpec> string_value_rows();
std::span<const CommandSpec> string_number_rows();

enum SetOption : unsigned {
  kNx = 1 << 0,
  kXx = 1 << 1,
  kGet = 1 << 2,
  kKeepTtl = 1 << 3,
  kPersist = 1 << 4,
  kEx = 1 << 5,
  kPx = 1 << 6,
  kExAt = 1 << 7,
  kPxAt = 1 << 8,
  kIfEqual = 1 << 9,
  kIfOther = 1 << 10,
  kIfDigest = 1 << 11,
  kIfOtherDigest = 1 << 12,
};
constexpr unsigned kTakesTime = kEx | kPx | kExAt | kPxAt;
constexpr unsigned kCompares = kIfEqual | kIfOther | kIfDigest | kIfOtherDigest;

struct SetOptions {
  unsigned given = 0;
  size_t time_at = 0;   // the argument of kTakesTime
  size_t match_at = 0;  // and of kCompares

  bool has(unsigned options) const { return (given & options) != 0; }
};

// 0: argument i is none.
unsigned set_option(const Call& c, size_t i);
// The time that the options ask for, 0 if none. False when an error was replied.
bool read_time(CommandContext& c, const SetOptions& options, int64_t* at_ms);

}  // namespace holdfast
