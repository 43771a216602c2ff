// StoreFormat: the number by which a store keeps out the releases that would misread it. Every
// release checks it before it changes anything. See docs/internals/ONDISK.md, "Store formats".
#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"

namespace holdfast {

enum class StoreFormat : uint8_t {
  kAnyRelease = 2,
  kLastOf01 = 3,  // The store needs 0.1.0 of revision 82fd054, or a later release.
  kOf02 = 4,      // The upgrade to 0.2.0 is finished.
  kOf03 = 5,      // The upgrade to 0.3.0 is finished.
  kOf04 = 6,      // The upgrade to 0.4.0 is finished.
};
inline constexpr StoreFormat kNewestFormat = StoreFormat::kOf04;

// The error for bytes that pass their checksum but have an unknown version. It is never kCorrupt,
// because a member of a group gives up what is damaged.
inline Status written_by_newer(const std::string& what, unsigned version) {
  return Status::invalid(what + ": version " + std::to_string(version) +
                         " was written by a newer holdfast");
}

}  // namespace holdfast
