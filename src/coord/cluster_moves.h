// ClusterMoves: the part of ClusterCore that moves slots between shards. It makes the map follow
// what the shards' logs say, and begins the next moves of what is wanted (planner.h). What it
// changes is the map that is proposed next.
//
// What must hold:
//  - who has a slot is said by the shards' logs. The map follows them, never the other way;
//  - only the primary of a shard's active view is believed, and nothing that is older than what it
//    said before;
//  - a move is in the map until both shards have written down how it ended. A shard takes part in
//    one at a time;
//  - numbers of moves, goals and shards are given out once.
//
// After the coordinators have lost their data the map may be behind: what it does not know is
// learnt from the same reports.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "coord/planner.h"
#include "replica/cluster_map.h"
#include "replica/consensus/message.h"
#include "server/shard_order.h"

namespace holdfast {

class ClusterMoves {
 public:
  // Of another leader's time: what was reported is not believed any more.
  void forget() { *this = {}; }
  void report(const ClusterMap& map, const Member& from, const Loads& loads);
  // The map is another one than before.
  void map_changed() { changed_ = true; }
  // Both return what they changed, for the history; empty: nothing. The first has nothing to do
  // unless what a shard has, or the map, has changed since; the second does something now and then
  // only, however often it is called.
  std::string follow(ClusterMap* map, BootTime now);
  std::string begin_moves(ClusterMap* map, const Balancing& balancing, BootTime now);
  // Notes what goes on and how fast; now and then only, likewise. begin_moves() does it, too: this
  // is for who decides nothing.
  void watch(const ClusterMap& map, BootTime now);

  // What has not gone on for a while, and why; empty: all does.
  const std::string& waits_for() const { return waits_for_; }
  std::vector<SlotWork> work(const ClusterMap& map) const;

 private:
  struct Seen {
    SlotWork work;
    BootTime since = {};  // it looks like this
    BootTime first_seen_at = {};
    uint64_t keys_per_second = 0;
  };

  const ShardLoad* told(const ClusterMap& map, ShardId shard) const;
  std::string busy(const ClusterMap& map, const ClusterShard& shard) const;
  std::set<ShardId> busy_shards(const ClusterMap& map) const;
  void say(const std::string& what);
  void learn(ClusterMap* map, const ShardLoad& load);
  void end(ClusterMap* map, Move* move, BootTime now);
  void correct(ClusterMap* map, const ShardLoad& load);
  std::vector<SlotWork> look(const ClusterMap& map) const;
  SlotWork work(const ClusterMap& map, const Move& move) const;
  SlotWork work(const ClusterMap& map, const Goal& goal) const;

  std::map<ShardId, ShardLoad> loads_;
  bool changed_ = false;
  std::map<ShardId, BootTime> rest_until_;  // of shards that refused a move
  BootTime planned_at_, watched_at_;
  std::map<std::pair<uint64_t, ShardId>, Seen> seen_;
  std::string waits_for_;
  std::string why_;
};

}  // namespace holdfast
