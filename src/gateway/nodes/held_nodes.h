// HeldNodes: notices that a node has computed for cluster.busy_timeout_ms, so that it is about to
// be replaced, and marks the calls that may be to blame. A mark matters only if its call is then
// lost.
//
// No node says which request holds it, and it sends no reply until its turn ends. So all calls that
// were under way when the hold began are suspects, except those that cannot take long.
//
// A node that is killed, frozen or cut off must not count as held. What shows a hold depends on
// where the node is:
// - In this process: the process has stood still, and has used the processor meanwhile.
// - In a cluster with coordinators: is_busy() has been called all the time.
// - Elsewhere: it answers on no connection, although its machine takes new ones. A frozen node
//   looks the same, but is replaced much sooner.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/process.h"
#include "gateway/nodes/backend.h"
#include "resp/command_table.h"

namespace holdfast {

class HeldNodes {
 public:
  // The references outlive it. Without `usage`, a hold of this process is taken for a freeze.
  HeldNodes(BackendContext& context, const CommandTable& commands,
            std::function<ProcessUsage()> usage);

  void is_busy(const std::string& address);
  // Regularly, not within a callback of a backend. `told`: is_busy() tells of all other nodes.
  void look(MonoTime now, bool told);
  // After a long turn, the own node may close its connections before the next look().
  void look_at_own_node(MonoTime now);
  // Whether a direct request that has just taken so long has held the own node. No call is
  // suspected of that hold then.
  bool is_held_by(Duration took) {
    return took >= limit() && limit() > 0s && take_own_hold(context_.reactor.clock().mono());
  }

 private:
  struct Silence {
    MonoTime since = {};
    MonoTime busy_at = {};  // when it was last said to compute
    std::unique_ptr<Backend> probe;
    bool reached = false;  // by the last probe
  };

  Duration limit() const { return from_ms(context_.options.cluster_busy_timeout_ms); }
  double processor_seconds() const;
  bool take_own_hold(MonoTime now);
  void note_silent_nodes(MonoTime now);
  void probe(const std::string& address, Silence& silence, MonoTime now);
  void blame(const std::function<bool(const Backend&)>& is_held, MonoTime began_at, bool is_sure);
  bool may_take_long(const NodeCall& call) const;

  BackendContext& context_;
  const CommandTable& commands_;
  const std::function<ProcessUsage()> usage_;
  std::map<std::string, Silence> silent_;  // by address
  MonoTime looked_at_;
  double looked_seconds_ = 0;  // of processor time, at looked_at_
};

}  // namespace holdfast
