// Replica: planned changes of the primary, and how long entries stay in memory.
#include "replica/replica.h"

#include <doctest/doctest.h>

#include "tests/support/disk_group.h"

namespace holdfast::replica_test {

TEST_CASE("replica: a planned change of the primary restarts nobody") {
  DiskGroup group(1);
  group.check_same();
  DiskGroup::Node& old = group.primary();
  group.put("key", "value");  // in the same turn as the change
  SUBCASE("a handover") { old.shard().replica()->step(HandOver{group.backup().core().self()}); }
  SUBCASE("the primary is removed") {
    Membership rest = old.core().membership();
    std::erase(rest.voters, old.core().self());
    old.shard().replica()->step(ChangeMembers{rest});
    CHECK_FALSE(old.shard().accepts_writes());
  }
  REQUIRE(group.until([&old] { return !old.shard().serves(); }));
  CHECK(old.starts == 1);
  CHECK(group.value(group.primary(), "key") == "value");
}

TEST_CASE("replica: old entries leave memory unless the log is followed") {
  DiskGroup group(1);
  DiskGroup::Node& away = group.backup();
  group.stop(away);
  Replica& replica = *group.primary().shard().replica();
  group.put("key", "value");
  replica.step(LogFollowed{true});
  group.step(11'000);
  CHECK(replica.core().tail().memory() > 0);
  replica.step(LogFollowed{false});
  group.step(100);
  CHECK(replica.core().tail().memory() == 0);
  group.start(away);
  group.check_same();
}

}  // namespace holdfast::replica_test
