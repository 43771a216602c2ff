// Which slots a shard serves while changes of its holdings are not committed.
#include "replica/moves/moves.h"

#include <doctest/doctest.h>

#include "tests/support/disk_group.h"

namespace holdfast::moves_test {

TEST_CASE("moves: slots that came are served once committed, also while the next move begins") {
  DiskGroup group(1);
  Shard& shard = group.primary().shard();
  Moves::Hooks hooks;
  hooks.slots_changed = [] {};
  const Moves moves(group.reactor, shard, group.random, hooks);
  Holdings holdings;
  holdings.known = true;
  const auto write = [&] {
    shard.begin_move(0);
    shard.emit(Effect::hold(holdings.encode()));
    shard.end_own_command("move");
  };
  const auto served = [&] { return moves.held_slots().value().size(); };

  holdings.add({{5, 9}, 1});
  holdings.end_part(1, true);
  write();
  CHECK(served() == 0);
  shard.submit();
  REQUIRE(group.until([&] { return shard.commit_seq() == shard.last_seq(); }));
  CHECK(served() == 1);

  holdings.part = {MovePart::kPulls, 2, 7, {20, 29}, {}, 20};
  write();
  CHECK(served() == 1);
}

TEST_CASE("moves: a source that has missed the request is asked again, although it is often busy") {
  DiskGroup group(1);
  int asked = 0;
  MoveTarget target(group.reactor, group.primary().shard(), group.random,
                    [&asked](const Pull&) { ++asked; });
  for (int turn = 0; turn < 10; ++turn) {
    REQUIRE(target.work(turn % 2 == 1));
    group.reactor.run_for(5);
  }
  CHECK(asked == 2);
}

}  // namespace holdfast::moves_test
