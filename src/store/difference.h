// Differences between two versions of a value that changes little, such as the shared users.
// docs/internals/ONDISK.md describes the bytes. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace holdfast {

// A difference is a run of steps. Each has bytes of its own, and then a range of `base`.
std::string difference_from(std::string_view base, std::string_view value);
// Returns nothing if the difference makes no sense.
std::optional<std::string> with_difference(std::string_view base, std::string_view difference);

// An *update* is a difference with the checksums of both versions. It changes no other version than
// its base, so it can be replayed over a newer one.
inline constexpr char kUpdateMark = 2;  // its first byte
std::string update_from(std::string_view base, std::string_view value);
// Returns nothing if the update is damaged, or has another base.
std::optional<std::string> with_update(std::string_view base, std::string_view update);

}  // namespace holdfast
