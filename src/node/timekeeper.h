// Timekeeper sets the wall clock by which a node expires keys. A key that has expired is gone for
// good, so the node does not believe its machine's clock at once when that jumps.
//
// The time is chosen in two steps:
//  1. The node's *own time* is that of its machine, but ignores a jump until it has lasted for
//     kPatienceUs. Meanwhile it runs on by the boot clock.
//  2. Nodes tell each other their own times. A node goes by its own unless most of them agree on
//     another. Since no node passes on a time that it took from others, they cannot keep each other
//     from following a correction.
//
// The clock may also have jumped while the node was down. The only sign of that is keys that are
// long overdue at the start. What is due is then hidden, and only writes erase it, until the clock
// has been steady for kPatienceUs.
//
// The times are kept as offsets from the boot clock, which change only when a clock is set.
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
  static constexpr int64_t kToleranceUs = 1'000'000;  // times that differ by no more agree
  static constexpr int64_t kPatienceUs = 60'000'000;

  // The reactor outlives it. `net` returns null while there are no other nodes.
  Timekeeper(Reactor& reactor, std::function<PeerNet*()> net);

  void receive(NodeId from, const TimeIs& message);
  std::vector<Problem> problems() const;
  // Whether the keys that are due may be erased. `has_due` tells whether any key was due at a time.
  bool lets_expire(const std::function<bool(int64_t wall_ms)>& has_due);

 private:
  struct Peer {
    int64_t offset_us = 0;  // of its own time
    int64_t heard_us = 0;
  };

  int64_t boot_us() const { return clock_.boot_ns() / 1000; }
  std::optional<int64_t> machine_offset_us() const;
  std::optional<int64_t> majority_offset_us() const;
  void tick();
  void watch_machine(int64_t machine_us);
  void ask_peers();
  void send(NodeId to, const TimeIs& message);

  Reactor& reactor_;
  Clock& clock_;
  const std::function<PeerNet*()> net_;
  int64_t own_us_ = 0;      // the offset of this node's own time
  int64_t machine_us_ = 0;  // that of the machine's clock
  int64_t jumped_us_ = 0;   // when the machine's clock last jumped, by the boot clock
  int64_t wall_us_ = 0;     // the offset that this node goes by
  bool outvoted_ = false;   // that is the offset of other nodes
  bool settled_ = false;    // the machine's clock has once been steady for kPatienceUs
  bool doubted_ = false;    // until then: keys are long overdue
  std::map<NodeId, Peer> peers_;
  std::map<NodeId, int64_t> asked_us_;  // when each connected peer was asked last
  Lifetime lifetime_;
};

}  // namespace holdfast
