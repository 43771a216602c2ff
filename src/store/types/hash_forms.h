// What hash.cc and hash_rdb.cc share: how small hashes are laid out.
#pragma once

#include <cstdint>
#include <string>

#include "base/codec.h"
#include "store/collection_type.h"
#include "store/types/listpack.h"

namespace holdfast {

// A small hash with an expiry for each field. The size of a field's triple is three elements.
struct ExpiringListpack {
  char* block;
  int64_t next_ms = INT64_MAX;
  uint32_t place_in_keyspace = UINT32_MAX;
};

// Elements of the listpack for each field. REQUIRES: not a table.
uint32_t hash_pack_step(const Collection& hash);
Listpack hash_pack(const Collection& hash);
// With room for `fields`. A table stays as it is.
void hash_into_table(Collection* hash, uint64_t fields, uint64_t seed);

// Values of RDB's type byte. The last three are those of hashes whose fields expire:
//   22  Valkey 9's: (field; value; expiry, or -1)...
//   24  Redis 7.4's: the time of the first expiry, then (expiry relative to it + 1, or 0; field;
//       value)...
//   25  its small ones: the same time, then a listpack of (field; value; expiry, or 0)...
inline constexpr char kRdbHash = 4, kRdbHashZipmap = 9, kRdbHashZiplist = 13, kRdbHashListpack = 16,
                      kRdbHashValkey = 22, kRdbHashExpiring = 24, kRdbHashExpiringListpack = 25;
void encode_hash(const Collection& hash, std::string* out);
// The same in steps. `first_ms`: kNoFieldExpires, or when the first field does.
void encode_hash_head(int64_t first_ms, uint64_t fields, std::string* out);
void encode_field(int64_t first_ms, std::string_view field, std::string_view value,
                  int64_t expire_at_ms, std::string* out);
std::unique_ptr<CollectionImage> begin_hash_image(const Collection& hash);
bool decode_hash(uint8_t rdb_type, Reader& in, const CollectionLimits& limits, Collection* out);

}  // namespace holdfast
