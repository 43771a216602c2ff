// Runs seeds of the simulation of whole nodes: each twice, with the same trace, and every mark at
// least once.
//
//   sim [--seeds N] [--seed S] [--first S] [--jobs N] [--once] [--until-failure] [--with WORD]...
//       [--slips]
// --slips runs the table of slips.h instead, in which a seed is a row.
// A failing seed prints itself, what was broken, its timeline and the command that repeats it; put
// it into tests/sim/seeds.txt, whose seeds run first in every campaign.
#include <cstdio>
#include <memory>
#include <string_view>
#include <vector>

#include "base/assert.h"
#include "base/log_hook.h"
#include "tests/sim/campaign.h"
#include "tests/sim/cluster_world.h"
#include "tests/sim/slips.h"

namespace {

using holdfast::ClusterWorld;

const std::vector<std::string> kMarks = {
    "NODE CAN-STOP",
    "NODE DRAIN",
    "SHARD FAILOVER",
    "SHARD MOVE",
    "moves taken",
    "VIEW LIST",
    "WAL APPEND",
    "acknowledged through a lone gateway",
    "acknowledged through a member's gateway",
    "acknowledged by a hash",
    "acknowledged by a hash in a transaction",
    "acknowledged in another database",
    "acknowledged in a function",
    "acknowledged in a script",
    "acknowledged in a script in a transaction",
    "blocking pops",
    "databases flushed",
    "databases moved under faults",
    "logins of shared users",
    "pops over several slots",
    "documents undone",
    "items found in Bloom filters",
    "searches in undone transactions",
    "searches of new indexes",
    "searches refused by a node",
    "searches that showed a write before its reply",
    "searches that showed an expiry",
    "searches where slots move",
    "searches where slots stay",
    "searches without shards",
    "direct requests",
    "direct requests taken back",
    "settings shared",
    "users deleted",
    "users shared",
    "conflicts of locks",
    "over shards: MGET",
    "over shards: MULTI",
    "over shards: WATCH",
    "over shards: deferred calls",
    "over shards: joint reads",
    "over shards: scripts",
    "over shards: shared commits",
    "over shards: spoiled watches",
    "scripts that return a refusal",
    "trials: conflicts",
    "trials: counts of keys",
    "trials: long searches",
    "trials: forgotten writes",
    "trials: direct requests",
    "trials: frozen primaries",
    "trials: lost replies",
    "trials: reads at replicas beside transactions",
    "trials: odd scripts",
    "trials: transactions without memory",
    "trials: watches of unused keys",
    "blows at Try",
    "blows at Tried",
    "blows at Pledge",
    "blows at Pledged",
    "blows at a decision",
    "blows at Decided",
    "blows at Ask",
    "blows at Settled",
    "pairs cut",
    "primaries at rest",
    "reads at replicas",
    "trials: balance",
    "trials: bursts",
    "trials: copies of large values",
    "trials: cut links",
    "trials: exact counts",
    "trials: flushes",
    "trials: messages",
    "trials: subscribers that stayed",
    "trials: subscribers that were closed",
    "trials: moves of large values",
    "trials: scans",
    "trials: shards without a majority",
    "trials: slow nodes",
    "trials: strangers",
    "trials: stream readers",
    "trials: users",
    "SHARD ADDMEMBER",
    "SHARD HANDOVER",
    "SHARD REMOVEMEMBER",
    "caught up by the log",
    "checkpoints",
    "clients cut off",
    "clients sent elsewhere",
    "clients that do not read",
    "clients that waited in vain",
    "clocks that drift",
    "clogs",
    "contents compared",
    "deposed with uncommitted effects",
    "disks replaced",
    "elections with slow disks",
    "failed logs",
    "failovers",
    "full devices",
    "groups that began alone",
    "handed over as was wished",
    "late answers to a primary",
    "long tasks",
    "majorities without their disks",
    "members taken out",
    "network threads changed",
    "members that healed",
    "nodes frozen with their clocks",
    "other weather",
    "pages on the device only",
    "partitions",
    "pauses",
    "pauses of a primary that is cut off",
    "power lost",
    "power lost after a vote",
    "power lost everywhere",
    "power lost in a write",
    "power lost within recovery",
    "primaries cut off from members",
    "processes killed",
    "reads that waited for a lease",
    "refused: the device is full",
    "renames without their value",
    "replies held for a commit",
    "replies that quote",
    "resets",
    "resets of clients",
    "slow disks",
    "snapshots installed",
    "stalled disks",
    "stopped in order",
    "suffixes truncated",
    "transactions and scripts undone",
    "turns that waited for reads",
    "unknown outcomes",
    "values in parts",
    "views",
    "wall clock steps",
    "writes failed",
};

ClusterWorld* running_world = nullptr;

void logged(holdfast::LogLevel, std::string_view message,
            std::initializer_list<holdfast::LogField> fields) {
  if (running_world != nullptr) running_world->logged(message, fields);
}

// Said at once too: what is thrown within a destructor ends the process.
[[noreturn]] void broken(const char* expression, const char* file, int line) {
  const std::string what = "C5: broken invariant: " + std::string(expression) + " at " + file +
                           ":" + std::to_string(line);
  std::fprintf(stderr, "%s\n", what.c_str());
  throw holdfast::Violation(what);
}

holdfast::SeedResult run_seed(uint64_t seed) {
  holdfast::SeedResult result;
  auto world = std::make_unique<ClusterWorld>(seed);
  running_world = world.get();
  try {
    world->run();
  } catch (const holdfast::Violation& violation) {
    result.failure = violation.what();
    world->describe();
    result.timeline = {world->timeline().begin(), world->timeline().end()};
  }
  result.hash = world->trace_hash();
  result.marks = world->marks();
  result.faults = world->faults();
  result.virtual_ms = world->now_ms();
  running_world = nullptr;
  if (!result.failure.empty()) (void)world.release();  // its state is broken: not to be destroyed
  return result;
}

}  // namespace

int main(int argc, char** argv) {
  holdfast::set_assert_handler(broken);
  holdfast::set_log_level(holdfast::LogLevel::kOff);
  std::vector<char*> words(argv, argv + argc);
  if (std::erase(words, std::string_view("--slips")) > 0) {
    return holdfast::run_slips(static_cast<int>(words.size()), words.data());
  }
  holdfast::set_log_hook(logged);
  const auto story = [](uint64_t seed) { return holdfast::Story(seed).words(); };
  return holdfast::run_campaign(argc, argv, {"sim", "tests/sim/seeds.txt", kMarks, 300, story},
                                run_seed);
}
