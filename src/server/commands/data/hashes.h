// What the files of the hash family share.
#pragma once

#include <span>

#include "server/commands/data/values.h"
#include "store/types/hash.h"

namespace holdfast {

std::span<const CommandSpec> hash_expiry_rows();

inline FieldFinder fields_of(const Lookup& hash) {
  return hash ? FieldFinder(hash.collection()) : FieldFinder();
}

}  // namespace holdfast
