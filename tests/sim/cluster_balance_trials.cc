// What ClusterWorld demands of the balancer (C24), and of where primaries are (C25).
#include <algorithm>

#include "tests/sim/cluster_world.h"

namespace holdfast {

// C24: eight hash tags of one shard are spread over three, under a client that sees no error.
void ClusterWorld::try_balance() {
  constexpr int64_t kTags = 8, kKeysOfTag = 20, kMostMs = 40'000, kRestMs = 6000;
  const auto client = probe_gateway();
  note("a trial balances what it writes at " + client->door());
  std::vector<std::string> tags;
  for (int i = 0; std::ssize(tags) < kTags; ++i) {
    std::string tag = "{heavy" + std::to_string(i) + "}";
    if (shard_of(tag) == 1) tags.push_back(std::move(tag));
  }
  call(*client, {"FLUSHALL"});
  for (const std::string& tag : tags) {
    Request write = {"MSET"};
    for (int64_t i = 0; i < kKeysOfTag; ++i) {
      write.insert(write.end(), {tag + std::to_string(i), std::string(100, 'x')});
    }
    call(*client, write);
  }
  const auto fullest = [&] {
    std::map<ShardId, int64_t> of_shard;
    int64_t most = 0;
    for (const std::string& tag : tags) most = std::max(most, ++of_shard[shard_of(tag)]);
    return most;
  };
  int64_t count = 0;
  const auto work = [&] {
    ++count;
    for (const std::string& tag : tags) {
      if (call(*client, {"INCR", tag}).number != count) throw Violation("C24: a wrong count");
    }
    reactor_.run_for(250);
  };
  order({"SHARD", "BALANCE", "ON"});
  for (const int64_t end_ms = now_ms() + kMostMs; fullest() > 3; work()) {
    if (now_ms() > end_ms) throw Violation("C24: the shards stay uneven");
  }
  settle("balancing");
  const uint64_t moves = leading_coordinator()->map().last_number;
  for (const int64_t end_ms = now_ms() + kRestMs; now_ms() < end_ms;) work();
  if (leading_coordinator()->map().last_number != moves) {
    throw Violation("C24: slots go on moving although the shards are even");
  }
  call(*client, {"FLUSHALL"});
  mark("trials: balance");
}

// C25. REQUIRES: all shards have converged.
bool ClusterWorld::primaries_at_rest() {
  const ClusterCore* core = leading_coordinator();
  const auto rank = [&](NodeId node) {
    const NodeRecord* known = core == nullptr ? nullptr : core->map().node(node);
    const uint32_t priority = nodes_[node - 1]->options().cluster_priority;
    return std::tuple(known != nullptr && steps_back(known->state), priority == 0, priority);
  };
  std::vector<ShardId> shards{0};
  if (core != nullptr) {
    for (const ClusterShard& shard : core->map().shards) shards.push_back(shard.id);
  }
  for (const ShardId shard : shards) {
    const auto leads = rank(primary(shard)->number());
    const std::vector<Member> members =
        shard == 0 ? primary(0)->core(0)->membership().voters : members_of(shard);
    for (const Member& member : members) {
      if (rank(member.node) < leads && !std::get<0>(rank(member.node))) return false;
    }
  }
  mark("primaries at rest");
  return true;
}

}  // namespace holdfast
