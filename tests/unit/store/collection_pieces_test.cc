// A collection that is sent in pieces, with its changes in between, is the same in the end.
#include "store/collection_pieces.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <string>

#include "tests/support/contents.h"
#include "tests/support/random_effects.h"

namespace holdfast::collection_pieces_test {

namespace {

struct OneKey {
  OneKey() : keyspace(7) { keyspace.set_limits(small_limits()); }

  const Object* object() { return keyspace.find(0, key); }
  void take(const Effect& effect) {
    const EntryHeader header{.seq = ++seq};
    EntryWriter writer(&bytes);
    writer.begin(header);
    writer.add(effect);
    writer.end();
    const Bytes entry = writer.take();
    const Status read = read_effects(*entry, keyspace,
                                     [&](const Effect& decoded) { apply(decoded, seq, keyspace); });
    REQUIRE_MESSAGE(read.ok(), read.message());
  }
  // A piece is at least one bucket, and random effects have too few names to fill several.
  void add_members(uint64_t count) {
    const ObjectType type = object()->type();
    std::string operands;
    for (uint64_t i = 0; i < count; ++i) {
      if (type == ObjectType::kZset) put_fixed(operands, 1.5);
      put_bytes(operands, "more" + std::to_string(i));
      if (type == ObjectType::kHash) put_bytes(operands, "value");
    }
    const EffectType adds = type == ObjectType::kZset   ? EffectType::kZsetAdd
                            : type == ObjectType::kHash ? EffectType::kHashSet
                                                        : EffectType::kSetAdd;
    take(Effect::edit(adds, 0, key, operands));
  }
  std::string text() {
    const Object* at = object();
    if (at == nullptr) return "none";
    std::string found = std::to_string(at->expire_at_ms()) + " ";
    if (!at->is_collection()) {
      IntScratch scratch;
      return found.append(at->string(scratch));
    }
    return found + contents_detail::collection_text(at->type(), at->collection());
  }

  Keyspace keyspace;
  const std::string name = "key";
  const KeyRef key = keyspace.key(name);
  Seq seq = 0;
  std::string bytes;
};

}  // namespace

TEST_CASE("collection pieces: random changes of every kind between them" *
          doctest::test_suite("slow")) {
  SeededRandom random(13);
  int many = 0, replaced = 0;
  for (int round = 0; round < 4000; ++round) {
    OneKey from, to;
    bool begun = false;
    RandomEffects effects(random, from.keyspace, 0, from.key, [&](const Effect& effect) {
      from.take(effect);
      if (begun) to.take(effect);
    });
    const auto change = [&] {
      const Object* object = from.object();
      object == nullptr ? effects.make() : effects.change(*object);
    };
    for (uint64_t i = 5 + random.below(60); i > 0; --i) change();
    if (from.object() == nullptr || !has_pieces(*from.object())) continue;
    if (round % 2 == 0) from.add_members(1 + random.below(20));
    begun = true;  // its changes are passed on, though there is nothing yet of what they change
    for (uint64_t i = random.below(4); i > 0; --i) change();
    if (from.object() == nullptr || !has_pieces(*from.object())) continue;
    uint64_t place = 0;
    int pieces = 0;
    do {
      place = read_piece(*from.object(), place, 1 + random.below(100),
                         [&](EffectType piece, std::string_view operands) {
                           to.take(Effect::edit(piece, 0, to.key, operands));
                         });
      ++pieces;
      for (uint64_t i = place == 0 ? 0 : random.below(4); i > 0; --i) change();
    } while (place != 0 && from.object() != nullptr && has_pieces(*from.object()));
    if (place != 0) {  // what came since was passed on
      ++replaced;
      if (from.object() != nullptr) continue;
    }
    to.take(Effect::set_expiry(0, to.key, from.object() ? from.object()->expire_at_ms() : 0));
    if (pieces > 2) ++many;
    REQUIRE(to.text() == from.text());
  }
  CHECK(many > 200);
  CHECK(replaced > 0);
}

}  // namespace holdfast::collection_pieces_test
