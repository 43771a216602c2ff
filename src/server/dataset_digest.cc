// See dataset_digest.h. The scheme: what has no order is combined by xor of SHA-1s, what has one by
// hashing the digest again after each part.
#include "server/dataset_digest.h"

#include <fmt/format.h>

#include "store/types/hash.h"
#include "store/types/list.h"
#include "store/types/set.h"
#include "store/types/stream/stream.h"
#include "store/types/zset.h"

namespace holdfast {
namespace {

std::string_view bytes_of(const Sha1& digest) {
  return {reinterpret_cast<const char*>(digest.data()), digest.size()};
}

void add_unordered(Sha1& digest, std::string_view part) {
  const Sha1 hash = sha1(part);
  for (size_t i = 0; i < digest.size(); ++i) digest[i] ^= hash[i];
}

void add_ordered(Sha1& digest, std::string_view part) {
  add_unordered(digest, part);
  digest = sha1(bytes_of(digest));
}

void add_number(Sha1& digest, uint32_t number) {  // as four bytes, big-endian
  const char bytes[4] = {static_cast<char>(number >> 24), static_cast<char>(number >> 16),
                         static_cast<char>(number >> 8), static_cast<char>(number)};
  add_ordered(digest, {bytes, sizeof bytes});
}

void add_stream(Sha1& digest, const Stream& stream) {
  StreamIterator entry(stream, StreamId(), StreamId::max());
  while (entry.next()) {
    add_ordered(digest, fmt::format("{}.{}", entry.id().ms, entry.id().seq));
    for (uint64_t i = 0; i < entry.pairs(); ++i) {
      std::string_view field, value;
      entry.pair(&field, &value);
      add_ordered(digest, field);
      add_ordered(digest, value);
    }
  }
}

// A field with its value, or a member with its score.
void add_pair(Sha1& digest, std::string_view name, std::string_view value) {
  Sha1 pair{};
  add_ordered(pair, name);
  add_ordered(pair, value);
  add_unordered(digest, bytes_of(pair));
}

void add_collection(Sha1& digest, ObjectType type, const Collection& value) {
  switch (type) {
    case ObjectType::kList: {
      IntScratch scratch;
      for (ListCursor at(value, 0, true); at.valid(); at.step()) {
        add_ordered(digest, element_text(at.get(), scratch));
      }
      return;
    }
    case ObjectType::kSet:
      for (SetCursor at(value); at.next();) add_unordered(digest, at.member());
      return;
    case ObjectType::kZset:
      for (Zset::Cursor at = Zset(value).at(0); at.valid(); at.next()) {
        add_pair(digest, at.member(), fmt::format("{:.17g}", at.score()));
      }
      return;
    case ObjectType::kHash:
      for (HashCursor at(value); at.next();) add_pair(digest, at.field(), at.value());
      return;
    case ObjectType::kStream:
      return add_stream(digest, *static_cast<Stream*>(value.data));
    default:  // Redis has the other types in modules.
      std::string encoded;
      collection_type(type).encode(value, &encoded);
      add_ordered(digest, encoded);
  }
}

// `encoded`: as CollectionType::encode() gives it.
void add_encoded(Sha1& digest, std::string_view encoded, const CollectionLimits& limits) {
  ObjectType type;
  Collection value;
  if (!decode_collection(encoded, limits, &type, &value)) return;
  add_collection(digest, type, value);
  destroy_collection(type, value);
}

void add_value(Sha1& digest, const Object& object, const Keyspace* keyspace, DbId db) {
  // Redis numbers the types as ObjectType does, but for streams and modules.
  constexpr uint32_t kModule = 5, kStream = 6;
  const ObjectType type = object.type();
  add_number(digest, type == ObjectType::kStream ? kStream
                                                 : std::min(kModule, static_cast<uint32_t>(type)));
  IntScratch scratch;
  if (object.is_collection()) {
    if (object.cold()) {
      add_encoded(digest, keyspace->cold().read(db, object), keyspace->limits());
    } else {
      add_collection(digest, object.type(), object.collection());
    }
  } else if (object.cold()) {
    add_ordered(digest, keyspace->cold().read(db, object));
  } else {
    add_ordered(digest, object.string(scratch));
  }
  if (object.expire_at_ms() != 0) add_unordered(digest, "!!expire!!");
}

void add_database(Sha1& all, const Keyspace& keyspace, DbId db) {
  uint64_t cursor = 0;
  do {
    // Nothing changes meanwhile, so each key is visited once.
    cursor = keyspace.scan(db, cursor, [&](Object* object) {
      Sha1 digest{};
      add_ordered(digest, object->key());
      add_value(digest, *object, &keyspace, db);
      add_unordered(all, bytes_of(digest));
    });
  } while (cursor != 0);
}

}  // namespace

Sha1 value_digest(const Object* object) {
  Sha1 digest{};
  if (object != nullptr) add_value(digest, *object, nullptr, 0);
  return digest;
}

Sha1 dataset_digest(std::span<const Keyspace* const> keyspaces) {
  Sha1 all{};
  for (int logical = 0; logical < kDbCount; ++logical) {
    bool known = false;
    for (const Keyspace* keyspace : keyspaces) {
      const DbId db = keyspace->physical(logical);
      if (keyspace->size(db) == 0) continue;
      if (!known) add_number(all, static_cast<uint32_t>(logical));
      known = true;
      add_database(all, *keyspace, db);
    }
  }
  return all;
}

}  // namespace holdfast
