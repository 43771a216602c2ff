// Story: what a seed of the whole-node simulation plays. Every part is drawn from the seed, so any
// range of seeds has the same mixture.
#pragma once

#include <cstdint>
#include <string>

namespace holdfast {

struct Story {
  enum class Shape : uint8_t {
    kSingle,
    kGroup,      // one to five members that elect their primary
    kCluster,    // one or three coordinators, and three to five storage nodes
    kProcesses,  // as machine.processes lays them out: one copy of each shard, a gateway in each
  };

  explicit Story(uint64_t seed);

  bool coordinated() const { return shape == Shape::kCluster || shape == Shape::kProcesses; }
  bool is_short() const { return transactions || mixtures; }
  // Names the shape and the features, as `sim --with WORD` selects them.
  std::string words() const;

  Shape shape = Shape::kSingle;
  bool moves = false;     // Slots and copies move.
  bool one_slot = false;  // All objects of the workload share a slot, and nodes have zones.
  bool log = false;       // An application writes to a WAL device.
  bool feed = false;
  bool threads = false;       // Nodes have network threads.
  bool rollback = false;      // Transactions roll back by the setting, and not by ATOMIC.
  bool begins_alone = false;  // The group grows out of a single server.
  bool loses_coordinators = false;
  bool mislays_disks = false;  // Most members of the group start with empty disks for a while.
  bool small_queues = false;   // Queues and chunks are so small that a value of some KB is large.
  bool trials = false;         // The trials of cluster_trials.cc come before the random faults.
  int database = 0;            // If it is not 0, some clients of gateways work in it.
  bool flushes = false;        // They flush it now and then.
  bool users = false;          // Users and settings are changed at gateways.
  bool weighs = false;         // The balancer goes by size and load, however small they are.
  bool priorities = false;     // Nodes have different values of cluster.priority.
  bool parts = false;          // Values of a few elements are kept in parts, by most nodes.
  bool search = false;         // An application writes documents and searches them.
  bool compacts = false;       // Keys, members and tables move in memory all the time.
  bool nearest = false;        // Gateways, and clients that only watch, read at replicas.
  bool cloud = false;          // Nodes have cloud disks.
  bool leases = false;         // Primaries read under a lease, so no node's clocks may stand still.
  bool ordered = false;        // Gateways keep the order of a client's commands on different slots.
  // Clients use keys of several shards at once, and faults are aimed at the steps between those.
  // Such a story is short and has little else, so that thousands can be run.
  bool transactions = false;
  // Clients use features together, first in the trials of cluster_mixed_trials.cc. Such a story is
  // short too, and where there are shards it is also one of transactions.
  bool mixtures = false;
  bool forgets = false;  // In a story of transactions, the table of replies holds only a few.
};

}  // namespace holdfast
