// MachineNode: what a storage node needs to be one of the processes of a Machine (machine.h). The
// parent fills it in, and the node uses it after the fork. The coordinator gets the first node's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/lifetime.h"
#include "options/options.h"

namespace holdfast {

class Gateway;
class LibeventNet;
class Server;

// The figures of all nodes, in memory that their processes share. Each node publishes its own, and
// the parent publishes which nodes are ready. Gateways add up INFO by themselves, but they miss the
// processors' time, and the cluster clients at the nodes' own ports.
class MachineFigures {
 public:
  explicit MachineFigures(size_t nodes);
  ~MachineFigures();
  MachineFigures(const MachineFigures&) = delete;
  MachineFigures& operator=(const MachineFigures&) = delete;

  // `node` counts from 0.
  void publish(size_t node, Server& server);
  // Returns a gateway's INFO with the sums in place of its own figures.
  std::string with_sums(std::string_view info, uint64_t memory_limit) const;
  void publish_metrics(size_t node, std::string_view page);
  // Returns /metrics of the whole server, given the coordinator's own page.
  std::string whole_metrics(std::string_view own, uint16_t port) const;

  void set_ready(size_t node, bool ready);
  // Returns an empty string if all nodes are ready.
  std::string why_not_ready() const;

  enum class Phase : uint8_t { kRunning, kFirstStart, kStopping };
  void set_phase(Phase phase);
  // Whether a line of the log only tells how the processes find or leave each other.
  bool is_routine(LogLevel level, std::string_view message) const;

 private:
  struct Row;

  double sum_of(size_t figure) const;
  std::string metrics_of(size_t node) const;

  const size_t nodes_;
  Row* const rows_;
};

struct MachineNode {
  // How long a node serves on after SIGTERM. The other gateways are stopping, too, and need it for
  // the commands that they have already read.
  static constexpr Duration kStopDelay = 250ms;

  size_t index = 0;                            // from 0
  Options common;                              // where its gateway listens
  std::map<std::string, std::string> sockets;  // of all nodes, by the "HOST:PORT" they announce
  MachineFigures* figures = nullptr;

  // Lets the gateway share its ports with the other gateways, and reach nodes by unix socket.
  void prepare(LibeventNet& net) const;
  // Publishes the node's figures, and puts the sums into the gateway's INFO, until `lifetime` ends.
  void share_figures(Server& server, Gateway& gateway, const Lifetime& lifetime) const;
  // Whether the node serves its shard, and its gateway reaches all nodes.
  static bool is_ready(Server& server, Gateway& gateway);
};

}  // namespace holdfast
