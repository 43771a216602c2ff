// Identity: the random number that tells one deployment from every other. A deployment is a single
// server, a group or a cluster. See docs/internals/BELONGING.md.
#pragma once

#include <cstdint>

namespace holdfast {

using Identity = uint64_t;  // 0: none is known

inline bool are_strangers(Identity one, Identity other) {
  return one != 0 && other != 0 && one != other;
}

// A rescued copy takes the next number. The old members are strangers to it, but a gateway can
// tell that it continues their deployment.
inline Identity after_rescue(Identity identity) { return identity + 1; }

// Whether `later` is the same deployment as `earlier`, or was rescued from it.
inline bool continues(Identity earlier, Identity later) {
  constexpr uint64_t kMaxRescues = 64;
  return later != 0 && later - earlier <= kMaxRescues;
}

}  // namespace holdfast
