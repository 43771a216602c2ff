// Undo: whatever effects were applied, taking them back leaves what there was. With checkpoints,
// values on the device and power cuts it is tested wherever RandomReplica is used.
#include <doctest/doctest.h>

#include <set>

#include "store/effects/undo.h"
#include "store/types/edit_notes.h"
#include "tests/support/contents.h"
#include "tests/support/random_effects.h"

namespace holdfast::undo_test {
namespace {

struct World {
  World() {
    keyspace.set_limits(small_limits());
    keyspace.track_dirty(&dirty);
  }

  void emit(const Effect& effect) {
    const Object* object = keyspace.find(0, effect.key);
    const bool large = object != nullptr &&
                       (object->is_collection() ? !is_compact(object->collection())
                                                : object->string_size() > Object::kMaxEmbedded);
    if (large && object->mod_seq() != seq) on_large.insert(effect.type);
    undo.save(effect, seq);
    apply(effect, seq, keyspace);
  }

  void random_effect(Random& random) {
    const std::string name = "key" + std::to_string(random.below(6));
    const KeyRef key = keyspace.key(name);
    const std::string text(random.below(random.one_in(2) ? 8 : 3000), char('0' + seq % 10));
    const auto expiry = static_cast<int64_t>(random.below(2) * (5000 + random.below(100)));
    const Object* object = keyspace.find(0, key);
    if (random.one_in(60)) return emit(Effect::erase(0, key));
    if (random.one_in(60)) return emit(Effect::put_string(0, key, text, expiry));
    if (random.one_in(10)) return emit(Effect::set_expiry(0, key, expiry));
    RandomEffects effects(random, keyspace, 0, key, [this](const Effect& one) { emit(one); });
    if (object == nullptr) return effects.make();
    if (!object->is_collection()) {
      if (random.one_in(8)) return emit(Effect::erase(0, key));
      return emit(Effect::write_range(0, key, random.below(4000), text));
    }
    if (!random.one_in(40)) return effects.change(*object);
    std::string encoded;
    collection_type(object->type()).encode(object->collection(), &encoded);
    emit(Effect::put_value(0, key, encoded, expiry));
  }

  // The contents, and all that a checkpoint or DUMP could tell beyond them.
  Model state() const {
    Model all = contents(keyspace);
    all[{-2, "listed"}] = std::to_string(dirty.size());
    contents_detail::visit_objects(keyspace, 0, [&](const Object& object) {
      std::string& text = all[{0, std::string(object.key())}];
      put_fixed(text, object.version());
      if (object.type() == ObjectType::kList) return;  // its chunks may be cut elsewhere
      text += object.encoding_name();
      const bool table =
          object.encoding() == Encoding::kHashtable || object.encoding() == Encoding::kSkiplist;
      if (!table) encode_record(object, &text);
    });
    return all;
  }

  // As a checkpoint leaves it.
  void clean() {
    dirty = DirtyKeys(!dirty.odd());
    contents_detail::visit_objects(keyspace, 0, [&](Object& object) {
      object.set_clean();
      object.set_ref(seq);
    });
  }

  DirtyKeys dirty;
  Keyspace keyspace{7};
  Undo undo{keyspace};
  Seq seq = 1;
  std::set<EffectType> on_large;  // that were the first of an entry on a large value
};

}  // namespace

TEST_CASE("undo: every effect on a key is taken back" * doctest::test_suite("slow")) {
  World w;
  SeededRandom random(1);
  std::set<EffectType> undone;
  for (; w.seq < 12'000; ++w.seq) {
    if (random.one_in(20)) w.clean();
    const bool keeps = random.one_in(2);
    const Model before = keeps ? Model() : w.state();
    w.on_large.clear();
    for (uint64_t i = 1 + random.below(16); i > 0; --i) w.random_effect(random);
    if (keeps) {
      w.undo.keep();
      continue;
    }
    w.undo.take_back();
    undone.merge(w.on_large);
    INFO(w.seq);
    REQUIRE(w.state() == before);
    if (random.one_in(8)) REQUIRE(unsound(w.keyspace) == "");
    w.keyspace.garbage().collect(1000);
  }
  CHECK(undone.size() == 30);  // 5 on whole keys; hashes 4, lists 5, sets 2 and 2, streams 12
}

TEST_CASE("undo: strings that are, or become, so large that they are shared") {
  for (const size_t size : {size_t{10}, size_t{2000}, LargeBlock::kLeast + 1}) {
    World w;
    const KeyRef key = w.keyspace.key("k");
    apply(Effect::put_string(0, key, std::string(size, 'a'), 9000), w.seq++, w.keyspace);
    const Model before = w.state();
    w.emit(Effect::write_range(0, key, size - 2, "over the end"));
    w.emit(Effect::set_expiry(0, key, 0));
    w.emit(Effect::write_range(0, key, 3 * LargeBlock::kLeast, "far"));
    w.emit(Effect::put_string(0, key, "other", 0));
    CHECK(w.undo.bytes() < 1000);
    w.undo.take_back();
    CHECK(w.state() == before);
    CHECK(w.keyspace.find(0, key)->memory() < 2 * size + 100);
  }
}

}  // namespace holdfast::undo_test
