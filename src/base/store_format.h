// StoreFormat: the number by which a store keeps out the releases that would misread it. Every
// release checks it before it changes anything. See docs/internals/ONDISK.md, "Store formats".
#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"

namespace holdfast {

// This release writes only the last two. It reads the others, and migrates such an *old* store to
// kOf03 before it uses it (docs/internals/BELONGING.md, "Old stores").
enum class StoreFormat : uint8_t {
  kAnyRelease = 2,
  kLastOf01 = 3,
  kOf02 = 4,
  kOf03 = 5,
  kOf04 = 6,  // The upgrade to 0.4.0 is finished.
};
inline constexpr StoreFormat kNewestFormat = StoreFormat::kOf04;

// The error for bytes that pass their checksum but have an unknown version. It is never kCorrupt,
// because a member of a group gives up what is damaged.
inline Status written_by_newer(const std::string& what, unsigned version) {
  return Status::invalid(what + ": version " + std::to_string(version) +
                         " was written by a newer holdfast");
}

}  // namespace holdfast
