// A primary that is deposed with uncommitted writes sets its keyspace right without a new start,
// and applies the log in steps as a follower does.
#include <doctest/doctest.h>

#include "tests/support/disk_group.h"

namespace holdfast::reload_test {
namespace {

// Cuts the primary off while it writes, until another one leads.
DiskGroup::Node& depose(DiskGroup& group, bool checkpoints) {
  DiskGroup::Node& old = group.primary();
  group.change = [&old](Message* m) { return m->from.node != old.id && m->to.node != old.id; };
  group.put("lost", "never committed");
  old.replica->command(Effect::put_index(library_image("lost", "words")));
  old.replica->command(Effect::put_transaction(library_image("lost", "record")));
  group.step(20);
  if (checkpoints) old.shard().checkpoint().start({});
  for (int ms = 0; ms < 5000 && !old.shard().replica()->is_absent(); ++ms) group.reactor.run_for(1);
  REQUIRE(old.shard().replica()->is_absent());
  return old;
}

}  // namespace

TEST_CASE("reload: the keyspace becomes that of the last commit, and the shard goes on") {
  for (uint64_t seed = 1; seed <= 8; ++seed) {
    CAPTURE(seed);
    DiskGroup group(seed);
    group.load = true;
    group.step(200);
    if (seed % 2 == 0) group.checkpoint_all();
    group.step(100);
    group.load = false;
    REQUIRE(group.until([&] { return group.settled(); }));
    const Model committed = contents(group.primary().keyspace());
    group.primary().cold = seed % 3 == 0;
    group.load = true;
    DiskGroup::Node& old = depose(group, seed > 4);
    const uint64_t waited_reads = old.disk.waited_reads();
    REQUIRE(group.until([&] { return !old.shard().replica()->is_absent(); }));
    if (!old.cold) CHECK(old.disk.waited_reads() == waited_reads);
    CHECK(contents(old.keyspace()) == committed);
    CHECK(old.keyspace().catalog().changed_at() <= old.shard().commit_seq());

    REQUIRE(&group.primary() != &old);
    group.change = {};
    group.step(200);
    group.check_same();
    CHECK(old.starts == 1);
    group.checkpoint(old);
    group.stop(old);
    group.start(old);
    group.check_same();
    CHECK(group.value(old, "lost") == "(none)");
  }
}

TEST_CASE("reload: a damaged record is left to a new start, which repairs it") {
  DiskGroup group(1);
  group.put("rotten", "value");
  group.step(50);
  group.checkpoint_all();
  group.damage_record(group.primary(), "rotten", 20);
  DiskGroup::Node& old = depose(group, false);
  REQUIRE(group.until([&] { return old.starts == 2; }));
  group.primary();
  group.change = {};
  group.check_same();
  CHECK(group.value(old, "rotten") == "value");
}

// Otherwise entries would leave its memory, and it would fall behind for good on a busy device.
TEST_CASE("log applier: a follower applies at once what it has received, however it is committed") {
  DiskGroup group(1);
  DiskGroup::Node& follower = group.backup();
  CollectionLimits limits = follower.keyspace().limits();
  limits.large_bytes = 1000;
  follower.keyspace().set_limits(limits);
  int late = 0;
  group.change = [&](Message*) {
    late += follower.shard().applies() ? 1 : 0;
    return true;
  };
  for (int turn = 0; turn < 100; ++turn) {
    for (int i = 0; i < 10; ++i) group.put("key", std::string(900, 'v'));
    group.primary().shard().submit();
    group.reactor.run_for(1);
  }
  group.check_same();
  CHECK(late == 0);
}

}  // namespace holdfast::reload_test
