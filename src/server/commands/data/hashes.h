// What the files of the hash family share.
#pragma once

#include <optional>
#include <span>
#include <string_view>

#include "server/commands/data/values.h"
#include "store/types/hash.h"

namespace holdfast {

std::span<const CommandSpec> hash_expiry_rows();

// Nothing when there is no such hash or field.
inline std::optional<std::string_view> field_value(const Lookup& hash, std::string_view field,
                                                   IntScratch& scratch) {
  return hash ? hash_get(hash.collection(), field, scratch) : std::nullopt;
}

// Nothing when there is no such hash or field; 0: the field never expires.
inline std::optional<int64_t> field_expiry(const Lookup& hash, std::string_view field) {
  return hash ? hash_expiry(hash.collection(), field) : std::nullopt;
}

}  // namespace holdfast
