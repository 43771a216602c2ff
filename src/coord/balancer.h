// Balancer: the part of ClusterCore that keeps the shards even in bytes and in load, adds a shard
// when one has grown too large, and merges small ones. It goes by the weights that primaries
// report, and does no I/O.
//
// What must hold:
//  - a plan is made from figures that were all measured after the last move, and is carried out to
//    its end before the next is made;
//  - a plan that only load calls for waits until that load has lasted;
//  - a plan lives in memory only, and gives way to any order of an operator;
//  - a cluster with hardly any data is balanced by the number of slots (planner.h).
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "coord/even_out.h"
#include "coord/planner.h"
#include "options/options.h"
#include "replica/cluster_map.h"
#include "replica/consensus/message.h"
#include "server/shard_order.h"

namespace holdfast {

// How the reason for a wait ends if the wait is sure to end. `holdfast rebalance` goes by it.
inline constexpr std::string_view kIsBeingMeasured = " is being measured";

class Balancer {
 public:
  // `options` outlives the balancer, and may change. No merge leaves fewer than `least_shards`.
  Balancer(const BalanceOptions& options, uint32_t least_shards)
      : options_(options), least_shards_(least_shards) {}

  void report(const ClusterMap& map, const Member& from, const Weights& weights, BootTime now);
  void drop_plan();
  // Looks at the cluster, now and then only. Returns a change of the shards if one is due.
  std::optional<ShardOrder> look(const ClusterMap& map, BootTime now);
  // What the planner is to do for balance now.
  Balancing wish() const;

  // What is left of the plan, or what would be done if the map balanced.
  std::vector<BalanceStep> plan(const ClusterMap& map, BootTime now) const;
  BalanceStatus status(const ClusterMap& map) const;

 private:
  struct Told {
    ShardWeights weights;
    BootTime heard_at = {};
    // A shard that is still being measured, as after a failover, must not be taken for empty.
    uint64_t least_bytes = 0;
  };
  struct Survey {
    std::vector<WeighedShard> shards;
    std::vector<BalanceStatus::OfShard> totals;  // in the same order
    uint64_t bytes = 0, least_bytes = 0, commands = 0;
    std::string waits_for;  // Empty: the sizes are known, and nothing is under way.
    bool all_report = true, has_load = true;
  };

  Survey survey(const ClusterMap& map) const;
  bool counts_slots(const Survey& survey, BootTime now) const;
  std::vector<BalanceStep> steps_for(const ClusterMap& map, const Survey& survey,
                                     bool with_load) const;
  std::optional<BalanceStep> reshape(const ClusterMap& map, const Survey& survey) const;
  std::vector<BalanceStep> left_of_plan(const ClusterMap& map) const;

  const BalanceOptions& options_;
  const uint32_t least_shards_;
  std::map<ShardId, Told> told_;
  std::optional<BootTime> first_report_at_;
  BootTime last_report_at_, looked_at_;
  std::optional<BootTime> uneven_since_;  // in load alone
  std::vector<BalanceStep> plan_;
  bool by_count_ = false;  // as of the last look
};

}  // namespace holdfast
