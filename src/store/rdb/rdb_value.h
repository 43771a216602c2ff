// Values in Redis's own serialized form, as DUMP gives and RESTORE takes it, so that keys can move
// between Redis and Holdfast in both directions.
//
//   type       1 byte; 0 is a string
//   value      a string (rdb_codec.h), or as the type's encode() writes it (collection.h)
//   version    2 bytes, little-endian: the RDB version of the writer
//   checksum   8 bytes, little-endian: CRC64 (Jones, reflected, starting at 0) of all before
//
// Payloads come from clients: any bytes are safe to read.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "options/collection_limits.h"
#include "store/object.h"

namespace holdfast {

inline constexpr uint16_t kRdbVersionWritten = 10;  // Redis 7.0
inline constexpr uint16_t kRdbVersionOfValkey9 = 80;

// The readers of RDB differ in how they want a hash whose fields expire.
enum class RdbDialect : uint8_t {
  kRedis70,  // It has no form for the times. Every server reads this dialect.
  kRedis74,  // Holdfast's own
  kValkey9,
};

// `before`: of the bytes in front of these.
uint64_t crc64(std::string_view bytes, uint64_t before = 0);

// The payload of an object's value: what DUMP replies. REQUIRES: !object.cold().
std::string dump_value(const Object& object);

struct FieldExpiry {
  int64_t at_ms = 0;
  std::string field;
};
// What encode() gave, in a form that Redis 7.0 knows: of a hash without the expiries of its fields,
// which are added to `expiries`, of a stream without when its consumers were active.
std::string for_redis_7_0(std::string_view encoded, std::vector<FieldExpiry>* expiries);
// Whether the value, as encode() or DUMP gives it, is a hash with fields that expire.
bool is_expiring_hash(std::string_view encoded);
// Such a hash in Valkey's form, which needs kRdbVersionOfValkey9.
std::string for_valkey_9(std::string_view encoded);

inline constexpr size_t kDumpFooterBytes = 10;
// Completes a payload of which type and value are there.
void put_dump_footer(uint16_t version, std::string* payload);

// Whether the checksum of a payload is right.
bool dump_is_intact(std::string_view payload);
// The RDB version of who wrote it: 10 is Redis 7.0, 12 Redis 7.4 and 8, from 80 on it is Valkey's.
// REQUIRES: dump_is_intact(payload).
uint16_t dump_version(std::string_view payload);
// Whether values of its type are known here. What a type means does not change with the version.
bool dump_is_known(std::string_view payload);
// Rewrites a payload of a newer Redis (rdb_saved_value.h) as one that is known; empty if it cannot.
// REQUIRES: dump_is_intact(payload) and !dump_is_known(payload).
std::string as_known_dump(std::string_view payload);

struct RestoredValue {
  ObjectType type = ObjectType::kString;
  std::string bytes;  // of a string; of a collection as its encode() gives it
};

// Reads the value out of a payload. False when it cannot be decoded, or is a string longer than
// `max_size`. REQUIRES: dump_is_known(payload).
bool restore_value(std::string_view payload, uint64_t max_size, const CollectionLimits& limits,
                   RestoredValue* value);

// All libraries of functions: what FUNCTION DUMP replies. A type byte 0xf5 and a string for each.
std::string dump_functions(const std::vector<std::string_view>& codes);
// False when it holds something else or cannot be decoded. REQUIRES: dump_is_intact(payload).
bool restore_functions(std::string_view payload, uint64_t max_size,
                       std::vector<std::string>* codes);

}  // namespace holdfast
