// Route: where a command runs: on the shard that has its keys.
//
// Outside of a cluster that is the only shard, whatever the keys. In a cluster the keys of one
// command are in one slot, which is not always here, unless it comes from a gateway.
#pragma once

namespace holdfast {

class Shard;

struct Route {
  static constexpr int kNoSlot = -1;

  Shard* shard = nullptr;       // null: it has no keys, or they are not here
  int slot = kNoSlot;           // of its first key; only looked for in a cluster
  bool crosses_slots = false;   // they are in several
  bool everywhere = false;      // it may work on any shard that is here: no keys, EXEC, a script
  bool spans = false;           // it runs as a cross-shard transaction, whose home is `shard`
  bool crosses_shards = false;  // the shard here that serves the first key does not serve them all
  bool keyless = false;  // it runs a script without keys, and `slot` is what its number names
};

}  // namespace holdfast
