// Timekeeper sets the wall clock by which a node expires keys. A key that has expired is gone for
// good, so the node does not believe its machine's clock at once when that jumps.
//
// The time is chosen in two steps:
//  1. The node's *own time* is that of its machine, but ignores a jump until it has lasted for
//     kPatience. Meanwhile it runs on by the boot clock.
//  2. Nodes tell each other their own times. A node goes by its own unless most of them agree on
//     another. Since no node passes on a time that it took from others, they cannot keep each other
//     from following a correction.
//
// The clock may also have jumped while the node was down. The only sign of that is keys that are
// long overdue at the start. What is due is then hidden, and only writes erase it, until the clock
// has been steady for kPatience.
//
// Each time is kept as what it was when the boot clock started, which changes only when a clock is
// set.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "base/lifetime.h"
#include "base/problem.h"
#include "base/reactor/reactor.h"
#include "replica/consensus/message.h"
#include "replica/transport/peer_net.h"

namespace holdfast {

class Timekeeper {
 public:
  static constexpr WallTime::duration kTolerance = 1s;  // times that differ by no more agree
  static constexpr Duration kPatience = 60s;

  // The reactor outlives it. `net` returns null while there are no other nodes.
  Timekeeper(Reactor& reactor, std::function<PeerNet*()> net);

  void receive(NodeId from, const TimeIs& message);
  std::vector<Problem> problems() const;
  // Whether the keys that are due may be erased. `has_due` tells whether any key was due at a time.
  bool lets_expire(const std::function<bool(int64_t wall_ms)>& has_due);

 private:
  struct Peer {
    WallTime own;
    BootTime heard_at;
  };

  std::optional<WallTime> read_machine() const;
  std::optional<WallTime> majority_time() const;
  void tick();
  void watch_machine(WallTime machine);
  void ask_peers();
  void send(NodeId to, const TimeIs& message);

  Reactor& reactor_;
  Clock& clock_;
  const std::function<PeerNet*()> net_;
  WallTime own_;
  WallTime machine_;
  BootTime jumped_at_;     // when the machine's clock last jumped
  WallTime wall_;          // the time that this node goes by
  bool outvoted_ = false;  // that is the time of other nodes
  bool settled_ = false;   // the machine's clock has once been steady for kPatience
  bool doubted_ = false;   // until then: keys are long overdue
  std::map<NodeId, Peer> peers_;
  std::map<NodeId, BootTime> asked_at_;  // when each connected peer was asked last
  Lifetime lifetime_;
};

}  // namespace holdfast
