// Nodes: the storage nodes as a gateway knows them, and its own connections to them.
//
// Who serves what comes from set_map(), which is the coordinators' word, or from the seeds
// (gateway.seeds), which are asked until the first such map comes.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "gateway/nodes/backend.h"
#include "gateway/nodes/cut_nodes.h"
#include "gateway/nodes/held_nodes.h"
#include "gateway/nodes/map_poller.h"
#include "gateway/nodes/nearest_copies.h"
#include "gateway/nodes/topology.h"
#include "gateway/nodes/write_series.h"
#include "server/cross_shard/checked_read.h"

namespace holdfast {

class Delivery;

// A client's id has the number of its gateway in these low bits, so no other gateway gives it out.
inline constexpr int kGatewayBits = 20;

class Nodes {
 public:
  struct Hooks {
    // The primary of a shard cannot be reached, broke its connection, or does not answer.
    std::function<void(ShardId, NodeId)> on_suspect;
    std::function<void()> on_change;  // Topology::generation() has changed.
    std::function<void()> on_map;     // That change came with a whole map.
    std::function<void()> on_doubt;   // The hub may have restarted unseen.
    std::function<ProcessUsage()> process_usage;
  };

  // Where a PUBLISH went. A lost fence makes a new way, so that each publisher sends another.
  struct MessageWay {
    const GatewayNode* node = nullptr;
    uint64_t lost_fences = 0;
    bool operator==(const MessageWay&) const = default;
  };

  // Suspects of a hold are sent again one client at a time, see G4.
  struct Trial {
    const Delivery* of = nullptr;
    MonoTime began_at = {};
    MonoTime passed_at = {};  // when a client's calls were last answered
  };

  // All references outlive the object. `name` is what the gateway is called in TAG.
  Nodes(Reactor& reactor, Net& net, const Options& options, const CommandTable& commands,
        std::string name, Hooks hooks);

  BackendContext context;
  Topology topology;
  const std::string tag_name;
  NearestCopies nearest{topology, context.options, hash_of(tag_name, 0)};
  WriteSeries series;
  Trial trial;
  ShardStamps stamps;                // the newest that any client's CheckedRead has learned
  MessageWay published_at;           // where the last PUBLISH of any client went
  std::vector<FoundKey> found_keys;  // a buffer that one command at a time uses

  Clock& clock() const { return context.reactor.clock(); }
  const Options& options() const { return context.options; }

  void start() { poller_.start(); }
  void every_100ms();
  // Writes what was sent in this turn.
  void flush();

  // The newest revision holds. The seeds are not asked any more. `unsharded`: see Topology.
  void set_map(ClusterMap map, bool unsharded);
  void moved(SlotId slot, std::string_view address);
  void refresh_map();
  // The node at that address computes: it is not silent for being gone.
  void is_busy(const std::string& address);

  HeldNodes& held_nodes() { return held_nodes_; }

  bool map_is_told() const { return map_is_told_; }
  // Seeds may be other servers. A gateway without seeds knows its nodes to be Holdfast even before
  // its first map.
  bool are_holdfast() const { return context.holdfast; }
  // False until the first map shows whether there is one server or a cluster behind this gateway.
  bool knows_shape() const {
    return map_is_told_ || learned_revision_ > 0 ||
           (options().gateway_seeds.empty() && !topology.unsharded);
  }
  // Why commands cannot be carried out; empty if they can. Connects to nodes, if it has not yet.
  std::string why_not_ready();

  // The connection for what the gateway asks of that node by itself.
  Backend& own_link(GatewayNode& node);
  // A client has left. Its writes on that connection are still to run, as they would at a server.
  void finish_writes(std::unique_ptr<Backend> backend);

 private:
  static constexpr Duration kTick = 100ms;

  void learned(MapPoller::Learned learned);
  void map_came(uint64_t generation_before);
  void trouble(const std::string& address);
  void retire_nodes(MonoTime now);

  const Hooks hooks_;
  MapPoller poller_;
  CutNodes cut_nodes_{context};
  HeldNodes held_nodes_;
  std::vector<std::unique_ptr<Backend>> finishing_;
  bool map_is_told_ = false;
  uint64_t learned_revision_ = 0;
  MonoTime ticked_at_;
  std::map<std::string, MonoTime> last_report_at_;  // of a node that made trouble
};

}  // namespace holdfast
