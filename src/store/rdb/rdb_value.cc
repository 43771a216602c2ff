// See rdb_value.h.
#include "store/rdb/rdb_value.h"

#include <isa-l/crc64.h>

#include "base/assert.h"
#include "base/codec.h"
#include "base/wide_registers.h"
#include "store/collection.h"
#include "store/parts/in_parts.h"
#include "store/rdb/rdb_codec.h"
#include "store/rdb/rdb_saved_value.h"
#include "store/types/hash.h"

namespace holdfast {
namespace {

constexpr char kTypeString = 0, kTypeHash = 4, kTypeExpiringHash = 24, kTypeStream = 21;
constexpr uint8_t kLastShared = 21;  // Redis and Valkey give higher types different meanings.
constexpr char kTypeValkeyHash = 22;
constexpr char kFunction = static_cast<char>(0xf5);

}  // namespace

uint64_t crc64(std::string_view bytes, uint64_t before) {
  // ISA-L's function starts from and gives the complement.
  const uint64_t crc = ~crc64_jones_refl(
      ~before, reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size());
  clear_wide_registers();
  return crc;
}

void put_dump_footer(uint16_t version, std::string* payload) {
  put_fixed(*payload, version);
  put_fixed(*payload, crc64(*payload));
}

std::string dump_value(const Object& object) {
  std::string out;
  if (object.is_collection()) {
    expect_room_for(object);
    const CollectionType& functions = collection_type(object.type());
    (functions.dump != nullptr ? functions.dump : functions.encode)(object.collection(), &out);
  } else {
    IntScratch scratch;
    const std::string_view value = object.string(scratch);
    out.reserve(1 + 9 + value.size() + kDumpFooterBytes);
    out.push_back(kTypeString);
    put_rdb_compressed(value, &out);
  }
  put_dump_footer(kRdbVersionWritten, &out);
  return out;
}

std::string for_redis_7_0(std::string_view encoded, std::vector<FieldExpiry>* expiries) {
  if (!is_expiring_hash(encoded) && encoded[0] != kTypeStream) return std::string(encoded);
  ObjectType type;
  Collection value;
  const bool is_one = decode_collection(encoded, {}, &type, &value);
  HF_ASSERT(is_one);
  std::string form;
  if (type == ObjectType::kHash) {
    form.push_back(kTypeHash);
    put_rdb_length(hash_size(value), &form);
    for (HashCursor at(value); at.next();) {
      put_rdb_string(at.field(), &form);
      put_rdb_string(at.value(), &form);
      if (at.expire_at_ms() != 0) expiries->push_back({at.expire_at_ms(), std::string(at.field())});
    }
  } else {
    collection_type(type).dump(value, &form);
  }
  destroy_collection(type, value);
  return form;
}

bool is_expiring_hash(std::string_view encoded) { return encoded.starts_with(kTypeExpiringHash); }

std::string for_valkey_9(std::string_view encoded) {
  ObjectType type;
  Collection hash;
  const bool is_one = decode_collection(encoded, {}, &type, &hash);
  HF_ASSERT(is_one && type == ObjectType::kHash);
  std::string form(1, kTypeValkeyHash);
  put_rdb_length(hash_size(hash), &form);
  for (HashCursor at(hash); at.next();) {
    put_rdb_string(at.field(), &form);
    put_rdb_string(at.value(), &form);
    put_fixed(form, at.expire_at_ms() == 0 ? int64_t{-1} : at.expire_at_ms());
  }
  destroy_collection(type, hash);
  return form;
}

bool dump_is_intact(std::string_view payload) {
  if (payload.size() < kDumpFooterBytes) return false;
  const char* footer = payload.data() + payload.size() - kDumpFooterBytes;
  const std::string_view checked = payload.substr(0, payload.size() - sizeof(uint64_t));
  return load_fixed<uint64_t>(footer + sizeof(uint16_t)) == crc64(checked);
}

uint16_t dump_version(std::string_view payload) {
  return load_fixed<uint16_t>(payload.data() + payload.size() - kDumpFooterBytes);
}

bool dump_is_known(std::string_view payload) {
  if (payload.size() == kDumpFooterBytes) return true;  // it is no value at all
  const auto type = static_cast<uint8_t>(payload[0]);
  const bool of_valkey = dump_version(payload) >= kRdbVersionOfValkey9;
  if (type > kLastShared && of_valkey != (type == kTypeValkeyHash)) return false;
  ObjectType known;
  return type == kTypeString || type_of_rdb(payload, &known);
}

std::string as_known_dump(std::string_view payload) {
  RdbWalk in(payload.substr(0, payload.size() - kDumpFooterBytes));
  const auto type = in.fixed<uint8_t>();
  if (type <= kLastShared) return {};
  const bool of_valkey = dump_version(payload) >= kRdbVersionOfValkey9;
  std::string known = take_saved_value(type, of_valkey, {}, in).payload;
  if (!in.ok() || known.empty()) return {};
  put_dump_footer(kRdbVersionWritten, &known);
  return known;
}

bool restore_value(std::string_view payload, uint64_t max_size, const CollectionLimits& limits,
                   RestoredValue* value) {
  HF_ASSERT(payload.size() >= kDumpFooterBytes);
  // Redis does not mind bytes behind the value, so neither do we.
  Reader in(payload.substr(0, payload.size() - kDumpFooterBytes));
  const auto type = in.fixed<uint8_t>();
  if (!in.ok()) return false;
  if (type == kTypeString) {
    value->type = ObjectType::kString;
    return take_rdb_string(in, max_size, &value->bytes);
  }
  Collection collection;
  if (!type_of_rdb(payload, &value->type)) return false;
  const CollectionType& functions = collection_type(value->type);
  if (!functions.decode(type, in, limits, &collection)) return false;
  value->bytes.clear();
  functions.encode(collection, &value->bytes);
  destroy_collection(value->type, collection);
  return true;
}

std::string dump_functions(const std::vector<std::string_view>& codes) {
  std::string out;
  for (const std::string_view code : codes) {
    out.push_back(kFunction);
    put_rdb_compressed(code, &out);
  }
  put_dump_footer(kRdbVersionWritten, &out);
  return out;
}

bool restore_functions(std::string_view payload, uint64_t max_size,
                       std::vector<std::string>* codes) {
  HF_ASSERT(payload.size() >= kDumpFooterBytes);
  Reader reader(payload.substr(0, payload.size() - kDumpFooterBytes));
  while (!reader.at_end()) {
    std::string code;
    if (reader.fixed<char>() != kFunction || !take_rdb_string(reader, max_size, &code))
      return false;
    codes->push_back(std::move(code));
  }
  return true;
}

}  // namespace holdfast
