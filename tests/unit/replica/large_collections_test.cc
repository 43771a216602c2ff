// Checkpoints write large collections in steps, beside commands that change them, empty them or put
// others in their place: what a restart finds is what there was.
#include <doctest/doctest.h>

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "store/types/list.h"
#include "store/types/stream/stream_effects.h"
#include "tests/support/sim_store.h"

namespace holdfast::large_collections_test {

namespace {

std::string operand(std::string_view part) {
  std::string operands;
  put_bytes(operands, part);
  return operands;
}

struct LargeStore : SimStore {
  using SimStore::SimStore;

  KeyRef key() { return replica.keyspace.key("large"); }
  void edit(EffectType type, const std::string& operands) {
    replica.command(Effect::edit(type, 0, key(), operands));
  }
  void push(int elements) {
    for (int i = 0; i < elements; ++i) edit(EffectType::kListPush, "\1" + operand("element"));
  }
  void pop(uint64_t elements) {
    std::string operands;
    put_list_pop(operands, ListSide::kFront, elements);
    edit(EffectType::kListPop, operands);
  }
  void add(int members) {
    for (int i = 0; i < members; ++i) {
      edit(EffectType::kSetAdd, operand("member" + std::to_string(i)));
    }
  }
};

// What happens to the collection while the checkpoint writes it.
const std::vector<std::pair<const char*, std::function<void(LargeStore&)>>> kChanges = {
    {"a list grows", [](LargeStore& store) { store.push(3); }},
    {"a list becomes a small one", [](LargeStore& store) { store.pop(99); }},
    {"... and a large one again",
     [](LargeStore& store) {
       store.pop(99);
       store.push(95);
     }},
    {"it is erased", [](LargeStore& store) { store.erase("large"); }},
    {"... and made anew",
     [](LargeStore& store) {
       store.erase("large");
       store.add(70);
     }},
    {"a string takes its place", [](LargeStore& store) { store.put("large", 100); }},
    {"its database is flushed", [](LargeStore& store) { store.replica.flush(0); }},
};

}  // namespace

TEST_CASE("large collections: changed at every moment of the checkpoint that writes them" *
          doctest::test_suite("slow")) {
  for (const auto& [what, change] : kChanges) {
    CAPTURE(what);
    for (int moment = 0; moment < 40; ++moment) {
      CAPTURE(moment);
      SimDisk disk(1);
      Model expected;
      {
        LargeStore store(disk, 1 << 20);
        store.push(50);
        store.checkpoint();
        store.push(50);
        store.turn();
        store.replica.shard.checkpoint().start();
        int events = 0;
        store.reactor.run_until([&] { return ++events > moment; }, 1000);
        change(store);
        store.checkpoint();
        expected = contents(store.replica.keyspace);
        store.engine.close();
      }
      LargeStore again(disk, 1 << 20);
      REQUIRE(contents(again.replica.keyspace) == expected);
    }
  }
}

TEST_CASE("large collections: what the checkpoint of one took is given back") {
  SimDisk disk(1);
  LargeStore store(disk, 1 << 20);
  std::string operands;
  put_stream_id(operands, {1, 0});
  put_varint(operands, 1);
  store.edit(EffectType::kStreamAdd,
             operands + operand("field") + operand(std::string(100'000, 'v')));
  store.put("small", 1000);
  store.checkpoint();
  CHECK(store.replica.shard.checkpoint().memory() == 0);
}

}  // namespace holdfast::large_collections_test
