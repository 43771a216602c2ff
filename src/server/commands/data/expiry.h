// What the commands that set the expiry of a key or of a field share.
#pragma once

#include <cstdint>
#include <string>

#include "resp/call.h"

namespace holdfast {

// When the expiry may be set: conditions on the one that the key or field has.
struct ExpiryCondition {
  bool if_none = false;     // NX
  bool if_any = false;      // XX
  bool if_later = false;    // GT
  bool if_earlier = false;  // LT

  // Adds the condition that argument `i` names. Returns false if it names none.
  bool take(const Call& c, size_t i) {
    if (c.is(i, "nx")) {
      if_none = true;
    } else if (c.is(i, "xx")) {
      if_any = true;
    } else if (c.is(i, "gt")) {
      if_later = true;
    } else if (c.is(i, "lt")) {
      if_earlier = true;
    } else {
      return false;
    }
    return true;
  }

  // `current` 0: no expiry, which counts as one infinitely late.
  bool allows(int64_t current, int64_t at_ms) const {
    if (if_none && current != 0) return false;
    if (if_any && current == 0) return false;
    if (if_later && (current == 0 || at_ms <= current)) return false;
    return !if_earlier || current == 0 || at_ms < current;
  }
};

inline std::string invalid_expire_time(const Call& c) {
  return "ERR invalid expire time in '" + c.command.full_name + "' command";
}

}  // namespace holdfast
