// Images of collections that are made in steps: each is what the collection was when it was begun,
// whatever happens to it meanwhile.
#include "store/collection_image.h"

#include <doctest/doctest.h>

#include <memory>
#include <string>

#include "store/collection.h"
#include "store/effects/effect.h"
#include "tests/support/contents.h"
#include "tests/support/random_effects.h"

namespace holdfast::collection_image_test {

namespace {

// One key, changed by effects.
struct OneKey {
  OneKey() : keyspace(7) { keyspace.set_limits(small_limits()); }

  const Object* object() { return keyspace.find(0, key); }
  void emit(const Effect& effect) { apply(effect, ++seq, keyspace); }
  void edit(EffectType type, const std::string& operands) {
    emit(Effect::edit(type, 0, key, operands));
  }

  Keyspace keyspace;
  const std::string name = "key";
  const KeyRef key = keyspace.key(name);
  Seq seq = 0;
};

std::string text_of(const Object& object) {
  return contents_detail::collection_text(object.type(), object.collection());
}

// What an image's record gives when it is loaded.
std::string loaded(const std::string& record) {
  OneKey other;
  const Result<Object*> object = load_record(0, other.key, record, other.keyspace);
  REQUIRE_MESSAGE(object.ok(), object.status().message());
  return text_of(*object.value());
}

std::string one(std::string_view part) {
  std::string operands;
  put_bytes(operands, part);
  return operands;
}

std::string pair(std::string_view first, std::string_view second) {
  return one(first) + one(second);
}

}  // namespace

TEST_CASE("collection image: random effects of every type between its steps" *
          doctest::test_suite("slow")) {
  SeededRandom random(11);
  int whole = 0, lost = 0, in_one_go = 0;
  for (int round = 0; round < 4000; ++round) {
    OneKey key;
    RandomEffects effects(random, key.keyspace, 0, key.key,
                          [&](const Effect& effect) { key.emit(effect); });
    const auto change = [&] {
      const Object* object = key.object();
      object == nullptr ? effects.make() : effects.change(*object);
    };
    for (uint64_t i = 5 + random.below(60); i > 0; --i) change();
    if (key.object() == nullptr) continue;
    std::string record;
    const std::unique_ptr<CollectionImage> image = begin_record(*key.object(), &record);
    if (image == nullptr) {
      ++in_one_go;
      CHECK(record.empty());
      continue;
    }
    const std::string before = text_of(*key.object());
    bool more = true;
    while (more && !image->lost()) {
      more = image->append_some(1 + random.below(40), &record);
      for (uint64_t i = more ? random.below(4) : 0; i > 0; --i) change();
    }
    if (more) {
      ++lost;
      continue;
    }
    ++whole;
    REQUIRE(loaded(record) == before);
  }
  CHECK(whole > 1000);
  CHECK(lost > 0);
  CHECK(in_one_go > 0);
}

TEST_CASE("collection image: tables that grow and shrink manifold meanwhile" *
          doctest::test_suite("slow")) {
  SeededRandom random(12);
  const auto name = [](uint64_t i) { return "name" + std::to_string(i); };
  for (const ObjectType type : {ObjectType::kHash, ObjectType::kSet, ObjectType::kZset}) {
    for (int round = 0; round < 30; ++round) {
      OneKey one_key;
      const auto put = [&](uint64_t i) {
        std::string score;
        put_fixed(score, static_cast<double>(random.below(100)));
        if (type == ObjectType::kHash) {
          one_key.edit(EffectType::kHashSet, pair(name(i), std::to_string(random.next())));
        } else if (type == ObjectType::kSet) {
          one_key.edit(EffectType::kSetAdd, one(name(i)));
        } else {
          one_key.edit(EffectType::kZsetAdd, score + one(name(i)));
        }
      };
      const EffectType removes = type == ObjectType::kHash  ? EffectType::kHashDelete
                                 : type == ObjectType::kSet ? EffectType::kSetRemove
                                                            : EffectType::kZsetRemove;
      const uint64_t begins_with = 50 + random.below(3000);
      for (uint64_t i = 0; i < begins_with; ++i) put(i);
      const std::string before = text_of(*one_key.object());
      std::string record;
      const auto image = begin_record(*one_key.object(), &record);
      REQUIRE(image != nullptr);
      const bool grows = random.one_in(2);
      uint64_t next = begins_with, first = 0;
      while (image->append_some(500, &record)) {
        for (uint64_t i = random.below(200); i > 0; --i) {
          if (grows) {
            put(next++);
          } else if (first + 1 < begins_with) {
            one_key.edit(removes, one(name(first++)));
          }
        }
        put(random.below(begins_with));
      }
      REQUIRE(loaded(record) == before);
    }
  }
}

TEST_CASE("collection image: of a list whose ends and middle change") {
  SeededRandom random(13);
  for (int round = 0; round < 300; ++round) {
    OneKey one_key;
    const auto push = [&](ListSide side) {
      one_key.edit(EffectType::kListPush,
                   std::string(1, static_cast<char>(side)) + one(std::to_string(random.next())));
    };
    for (uint64_t i = 20 + random.below(500); i > 0; --i) push(ListSide::kBack);
    const std::string before = text_of(*one_key.object());
    std::string record;
    const auto image = begin_record(*one_key.object(), &record);
    REQUIRE(image != nullptr);
    RandomEffects effects(random, one_key.keyspace, 0, one_key.key,
                          [&](const Effect& effect) { one_key.emit(effect); });
    while (image->append_some(100, &record)) {
      push(random.one_in(2) ? ListSide::kFront : ListSide::kBack);
      push(ListSide::kBack);
      if (random.one_in(2)) effects.change(*one_key.object());
      if (image->lost()) break;
    }
    if (!image->lost()) REQUIRE(loaded(record) == before);
  }
}

}  // namespace holdfast::collection_image_test
