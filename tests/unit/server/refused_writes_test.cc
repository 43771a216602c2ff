// RefusedWrites: which writes of a gateway's client would overtake one that was refused.
#include "server/gateways/refused_writes.h"

#include <doctest/doctest.h>

namespace holdfast::refused_writes_test {

TEST_CASE("refused writes: later ones wait until the first comes again, or is answered") {
  constexpr uint64_t kClient = 7;
  constexpr int kSlot = 5;
  const auto tag = [](uint64_t number, uint64_t first) {
    return WriteTag{1, kClient, number, first};
  };
  RefusedWrites refused;
  CHECK_FALSE(refused.lately({}));
  refused.note(tag(2, 1), kSlot, {});
  refused.note(tag(3, 1), kSlot, {});
  CHECK(refused.lately(MonoTime(1ns)));
  CHECK(refused.overtakes(tag(3, 2), kSlot, MonoTime(1ns)));
  CHECK_FALSE(refused.overtakes(tag(4, 2), kSlot + 1, MonoTime(1ns)));
  CHECK_FALSE(refused.overtakes({1, kClient + 1, 4, 1}, kSlot, MonoTime(1ns)));
  SUBCASE("it comes again") {
    CHECK_FALSE(refused.overtakes(tag(2, 2), kSlot, MonoTime(1ns)));
    CHECK_FALSE(refused.overtakes(tag(3, 2), kSlot, MonoTime(1ns)));
  }
  SUBCASE("another node has answered it") {
    CHECK_FALSE(refused.overtakes(tag(3, 3), kSlot, MonoTime(1ns)));
  }
  SUBCASE("it is long ago") { CHECK_FALSE(refused.overtakes(tag(3, 2), kSlot, MonoTime(2s))); }
}

}  // namespace holdfast::refused_writes_test
