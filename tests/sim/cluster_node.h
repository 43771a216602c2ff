// ClusterNode: a node of a ClusterWorld: its machine (disk, clocks, network) and, while it runs,
// its process, which is src/node/ with a simulated NodeSystem.
//
// A process ends by kill (what the system has, stays), by power loss (the disk keeps what it must),
// or by itself after a failed write. A server that has found its store damaged starts anew
// within its process, whose gateway (gateway.port) keeps its clients meanwhile.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "coord/coordinator.h"
#include "node/exit_codes.h"
#include "options/options.h"
#include "replica/moves/move_source.h"
#include "replica/shard.h"
#include "replica/transport/peer_conn.h"
#include "server/server.h"
#include "tests/sim/campaign.h"
#include "tests/support/sim/sim_disk.h"
#include "tests/support/sim/sim_net.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast {

class ClusterNode {
 public:
  struct Knobs {
    Options options;          // of the process
    std::string host;         // empty: the cluster_host() of its number
    uint64_t grow_bytes = 0;  // of the data file
    bool network_threads = false;
    bool has_cloud_disk = false;
    size_t move_chunk_bytes = MoveSource::kChunkBytes;
    size_t link_queue_bytes = PeerOptions().max_queue_bytes;
    int64_t drift_ppm = 0;
    Duration head_start = 0s;  // by which its machine is older than the simulation
  };
  // Called in an event of the process, which must not be destroyed in it.
  struct Hooks {
    std::function<void(ExitCode, std::string_view why)> ended;
    // To another node, before it leaves.
    std::function<void(const Message&)> sends;
    // See ServerHooks.
    std::function<bool(NodeId, const ShardStep&)> takes_step;
  };
  enum class Start : uint8_t {
    kOk,
    kDiskFailed,  // of a fault, within recovery
    kNoRoom,      // for a new store
  };

  ClusterNode(SimReactor& reactor, SimNet& net, uint64_t seed, Knobs knobs, Hooks hooks,
              MarkCounts& marks);
  ~ClusterNode();
  ClusterNode(const ClusterNode&) = delete;
  ClusterNode& operator=(const ClusterNode&) = delete;

  // REQUIRES: !running(). Throws Violation when the store cannot be recovered.
  Start start();
  // Ends the server but not the process, in which start() then makes the next one.
  void end_server();
  void kill();
  void lose_power();
  // As SIGTERM does; it ends later. REQUIRES: running().
  void stop();

  const Options& options() const { return knobs_.options; }
  Mode mode() const { return knobs_.options.mode; }
  bool keeps_data() const { return mode() != Mode::kGateway; }
  bool grouped() const { return knobs_.options.replication != Replication::kNone; }
  // From its next start on.
  void configure(Replication replication) { knobs_.options.replication = replication; }
  bool running() const;
  // Counts the starts; tells whether the process is still the one that an event was meant for.
  uint64_t life() const { return life_; }
  const std::string& host() const { return host_; }
  // REQUIRES: it has a gateway.port.
  std::string gateway_door() const { return host_ + ":" + std::to_string(options().gateway_port); }
  NodeId number() const { return knobs_.options.cluster_node; }
  SimDisk& disk() { return *disk_; }
  // Returns the old disk. Without a `disk` the new one is empty, so the next process has another
  // store. REQUIRES: !running().
  std::shared_ptr<SimDisk> replace_disk(std::shared_ptr<SimDisk> disk = nullptr);
  void pause_for(Duration time);
  // Its clocks stand still too, and stay behind until its next process starts.
  void freeze_for(Duration time);
  // The time that its process and its disk go by.
  MonoTime mono() const;
  // As Beacon does for a node that computes. REQUIRES: running().
  void say_busy();
  void step_wall(int64_t us);
  bool is_clock_ahead() const { return wall_step_us_ > 0; }
  // Its memory is just below memory.limit, or just above it, whatever it frees.
  void exceed_memory(bool exceeds) { exceeds_memory_ = exceeds; }
  // As if the step had come over a link. It is lost if the node has no server for it.
  void take_step(NodeId from, const ShardStep& step);

  // Those that its process hosts; none when there is no process.
  std::vector<Shard*> shards() const;
  Shard* shard(ShardId id) const;             // null: not hosted now
  const ReplicaCore* core(ShardId id) const;  // null: not hosted now, or alone
  // REQUIRES: running(), keeps_data().
  Server& server() const;
  // Null: this process is no coordinator.
  const Coordinator* coordinator() const;
  // The one that it goes by; null: none.
  const ClusterMap* map() const;
  bool accepts_writes() const;  // in any shard
  // Sessions that wait until the primary is sure to be one.
  uint64_t waiting_for_lease() const;
  // The newest entry of its log when it started; 0: it had none.
  Seq recovered_seq(ShardId shard) const { return get(recovered_, shard); }
  // What its earlier processes, or whoever sent it a snapshot, knew to be committed. There may be
  // images as new as that, so before it has come there again, its contents are of no one seq.
  Seq known_before(ShardId shard) const { return get(known_before_, shard); }
  const std::map<ShardId, Seq>& known_before() const { return known_before_; }
  void may_show(ShardId shard, Seq committed) {
    known_before_[shard] = std::max(known_before_[shard], committed);
  }

 private:
  struct Process;
  using Seqs = std::map<ShardId, Seq>;

  static Seq get(const Seqs& seqs, ShardId shard) {
    const auto found = seqs.find(shard);
    return found == seqs.end() ? 0 : found->second;
  }
  void count_process();

  SimReactor& reactor_;
  SimNet& net_;
  SeededRandom random_;
  Knobs knobs_;
  const Hooks hooks_;
  MarkCounts& marks_;
  const std::string host_;
  std::shared_ptr<SimDisk> disk_;
  int64_t wall_step_us_ = 0;
  bool exceeds_memory_ = false;
  uint64_t life_ = 0;
  Seqs recovered_, known_before_;
  std::unique_ptr<Process> process_;
};

// Of node 1, 2, ...
std::string cluster_host(size_t node);

}  // namespace holdfast
