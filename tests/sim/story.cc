// See story.h.
#include "tests/sim/story.h"

#include "base/random.h"
#include "store/key.h"

namespace holdfast {

Story::Story(uint64_t seed) {
  SeededRandom random(~seed);  // The world draws from the seed itself.
  const uint64_t twelfth = random.below(12);
  shape = twelfth < 1    ? Shape::kSingle
          : twelfth < 5  ? Shape::kGroup
          : twelfth < 11 ? Shape::kCluster
                         : Shape::kProcesses;
  moves = shape == Shape::kCluster && random.one_in(2);
  one_slot = moves && random.one_in(2);
  log = moves && random.one_in(3);
  feed = log && random.one_in(2);
  threads = random.one_in(7);
  rollback = random.below(5) < 2;
  begins_alone = shape == Shape::kGroup && random.one_in(4);
  loses_coordinators = shape == Shape::kCluster && random.one_in(4);
  small_queues = random.one_in(2);
  // A feed must see the first write, and a group that begins alone is not whole at the start.
  trials = !feed && !begins_alone && !random.one_in(3);
  mislays_disks = shape == Shape::kGroup && random.one_in(4);
  if (!random.one_in(moves ? 4 : 2)) database = 1 + static_cast<int>(random.below(kDbCount - 1));
  flushes = database != 0 && random.one_in(2);
  users = random.one_in(2);
  weighs = moves && random.one_in(2);
  // A trial chooses the primary itself.
  priorities =
      !trials && shape != Shape::kSingle && shape != Shape::kProcesses && !random.one_in(3);
  parts = !random.one_in(4);
  search = random.one_in(4);
  transactions = coordinated() && !trials && random.one_in(3);
  mixtures = shape != Shape::kSingle && random.one_in(10);
  compacts = random.one_in(4);
  nearest = (shape == Shape::kGroup || shape == Shape::kCluster) && random.one_in(2);
  cloud = random.one_in(6);
  leases = random.one_in(3);
  ordered = random.one_in(2);
  forgets = transactions && !mixtures && random.one_in(3);
  if (mixtures) {
    transactions = coordinated();
    parts = true;
    trials = feed = weighs = priorities = begins_alone = mislays_disks = false;
  }
  if (!is_short()) return;
  one_slot = log = flushes = users = search = false;
  database = 0;
}

std::string Story::words() const {
  constexpr const char* kShapes[] = {"single", "group", "cluster", "processes"};
  std::string text = kShapes[static_cast<int>(shape)];
  if (shape == Shape::kCluster) text += moves ? " moves" : " still";
  if (log) text += " log";
  if (feed) text += " feed";
  if (threads) text += " threads";
  if (small_queues) text += " small-queues";
  if (rollback) text += " rollback";
  if (parts) text += " parts";
  if (trials) text += " trials";
  if (database != 0) text += " database";
  if (users) text += " users";
  if (weighs) text += " weighs";
  if (priorities) text += " priorities";
  if (search) text += " search";
  if (compacts) text += " compacts";
  if (nearest) text += " nearest";
  if (cloud) text += " cloud";
  text += leases ? " leases" : " confirms";
  text += ordered ? " ordered" : " unordered";
  if (transactions) text += " transactions";
  if (mixtures) text += " mixtures";
  if (forgets) text += " forgets";
  return text;
}

}  // namespace holdfast
