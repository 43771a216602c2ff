// A cluster's databases: each but 0 belongs whole to one slot.
#include <doctest/doctest.h>

#include "store/effects/effect.h"

namespace holdfast::databases_test {

TEST_CASE("databases: their slots are pinned, and no two share one") {
  CHECK(database_slot(1) == 10125);
  CHECK(database_slot(15) == 4419);
  for (int db = 1; db < kDbCount; ++db) CHECK(database_at(database_slot(db)) == db);
  CHECK(database_at(kSharedSlot) == 0);
}

TEST_CASE("databases: one is hidden, and does not expire, while its slot moves") {
  Keyspace keyspace(1);
  const KeyRef key = keyspace.key("key");
  for (const DbId db : {DbId{0}, DbId{1}, DbId{2}}) {
    apply(Effect::put_string(db, key, "value", 100), 1, keyspace);
  }
  const auto pull = [&keyspace](SlotId slot) {
    Holdings holdings;
    holdings.part = {MovePart::kPulls, 1, 2, {slot, slot}, {}, slot};
    keyspace.hold(holdings, 2);
  };
  const auto shows = [&keyspace](DbId db) {
    CHECK((keyspace.next_due(db, 200) != nullptr) == (keyspace.shown_size(db) == 1));
    return keyspace.shown_size(db) == 1;
  };
  pull(database_slot(1));
  CHECK((shows(0) && !shows(1) && shows(2)));
  pull(key.slot);
  CHECK((!shows(0) && shows(1) && shows(2)));
}

TEST_CASE("databases: slots of database 0 are emptied without those of other databases") {
  Keyspace keyspace(1);
  const KeyRef key = keyspace.key("key");
  const std::string slots = slots_image(kAllSlots);
  apply(Effect::put_string(0, key, "value", 0), 1, keyspace);
  apply(Effect::put_string(3, key, "value", 0), 2, keyspace);
  apply(Effect::empty(0, slots), 3, keyspace);
  CHECK((keyspace.size(0) == 0 && keyspace.size(3) == 1));
}

}  // namespace holdfast::databases_test
