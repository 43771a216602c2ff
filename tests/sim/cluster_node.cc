// See cluster_node.h.
#include "tests/sim/cluster_node.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/reactor/reactor_scope.h"
#include "node/gateway_process.h"
#include "node/node.h"
#include "replica/replica.h"
#include "server/cross_shard/cross_shard.h"
#include "tests/sim/violation.h"
#include "tests/support/sim_threads.h"

namespace holdfast {

std::string cluster_host(size_t node) { return "10.0.0." + std::to_string(node); }

// What is made last goes first.
struct ClusterNode::Process {
  explicit Process(ClusterNode& node)
      : reactor(node.reactor_, node.host_),
        net(node.net_.at(node.host_)),
        random(node.random_.next()),
        options(node.knobs_.options) {
    if (node.knobs_.network_threads) {
      threaded.emplace(reactor, *net, options.network_threads, 1,
                       sim_threads(node.reactor_, node.host_, random.next()));
      change_threads(node.marks_);
    }
    reactor.clock().drift(node.knobs_.drift_ppm);
    reactor.clock().sleep_through(node.knobs_.head_start);
    reactor.clock().step_wall(node.wall_step_us_);
    if (options.gateway_port == 0) return;
    GatewayHooks hooks;
    hooks.on_suspect = [this](ShardId, NodeId primary) {
      if (keeper != nullptr) keeper->suspect(primary);
    };
    own_gateway = std::make_unique<Gateway>(reactor, sockets(), random, options, std::move(hooks));
  }
  Net& sockets() { return threaded ? *threaded : *net; }
  Status start(ClusterNode& node) {
    scope.emplace(reactor);
    NodeSystem system{*scope, sockets(), *node.disk_, random, node.hooks_.ended};
    system.peers.max_queue_bytes = node.knobs_.link_queue_bytes;
    system.peers.watch = node.hooks_.sends;
    system.facts.takes_step = node.hooks_.takes_step;
    system.nonce = [this] {
      Handshake::Nonce nonce;
      for (char& byte : nonce) byte = static_cast<char>(random.next());
      return nonce;
    };
    system.gateway = own_gateway.get();
    system.engine.grow_bytes = node.knobs_.grow_bytes;
    system.move_chunk_bytes = node.knobs_.move_chunk_bytes;
    system.joined = [this] { has_peers = true; };
    if (!node.keeps_data()) {
      gateway = std::make_unique<GatewayProcess>(std::move(system), options);
      return gateway->start();
    }
    // Always nearly full: all that is not in use is forgotten.
    system.facts.memory_used = [this, &node] {
      return node.exceeds_memory_ ? options.memory_limit + 1 : options.memory_limit - 1;
    };
    keeper = std::make_unique<Node>(std::move(system), options);
    return keeper->start();
  }
  void end_server() {
    has_peers = false;
    keeper.reset();
    gateway.reset();
    scope.reset();
  }
  // Keeps the clients' connections on the move.
  void change_threads(MarkCounts& marks) {
    if (threaded->threads_in_use() > 0) ++marks["network threads changed"];
    options.network_threads = static_cast<int>(random.below(4));
    reactor.run_after(from_ms(static_cast<int64_t>(1 + random.below(1000))),
                      [this, &marks] { change_threads(marks); });
  }

  SimNodeReactor reactor;
  std::unique_ptr<Net> net;
  SeededRandom random;
  Options options;  // as CONFIG SET leaves them
  std::optional<ThreadedNet> threaded;
  std::unique_ptr<Gateway> own_gateway;  // null without gateway.port
  std::optional<ReactorScope> scope;     // of the server, which is one of the next two
  std::unique_ptr<Node> keeper;
  std::unique_ptr<GatewayProcess> gateway;
  bool has_peers = false;
};

ClusterNode::ClusterNode(SimReactor& reactor, SimNet& net, uint64_t seed, Knobs knobs, Hooks hooks,
                         MarkCounts& marks)
    : reactor_(reactor),
      net_(net),
      random_(seed),
      knobs_(std::move(knobs)),
      hooks_(std::move(hooks)),
      marks_(marks),
      host_(knobs_.host.empty() ? cluster_host(knobs_.options.cluster_node) : knobs_.host),
      disk_(std::make_unique<SimDisk>(seed ^ 0xd15c)) {}

ClusterNode::~ClusterNode() = default;

ClusterNode::Start ClusterNode::start() {
  HF_ASSERT(!running());
  ++life_;
  if (knobs_.has_cloud_disk) disk_->be_in_cloud();
  net_.power_on(host_);
  reactor_.set_running(host_);
  std::unique_ptr<Process> process = std::move(process_);
  if (process == nullptr) process = std::make_unique<Process>(*this);
  if (const Status status = process->start(*this); !status.ok()) {
    const bool broken = status.code() == Code::kIo || status.code() == Code::kPoisoned;
    if (!disk_->powered() || broken) return Start::kDiskFailed;
    if (status.code() == Code::kNoSpace) return Start::kNoRoom;
    throw Violation(host_ + " does not start: " + status.message());
  }
  process_ = std::move(process);
  recovered_.clear();
  for (const Shard* shard : shards()) {
    const ReplicaCore* replica = core(shard->id());
    recovered_[shard->id()] = replica != nullptr ? replica->last().seq : shard->last_seq();
  }
  return Start::kOk;
}

void ClusterNode::count_process() {
  for (const Shard* shard : shards()) {
    may_show(shard->id(), shard->commit_seq());
    marks_["checkpoints"] += shard->checkpoint().finished_count();
  }
  if (process_->own_gateway != nullptr) {
    const GatewayStats& stats = process_->own_gateway->context().stats;
    marks_["over shards: joint reads"] += stats.joint_reads;
    marks_["direct requests"] += stats.direct;
    marks_["direct requests taken back"] += stats.taken_back;
  }
  if (keeps_data()) {
    marks_["over shards: shared commits"] +=
        process_->keeper->server().stats().cross_shard_shared_requests;
    marks_["reads at replicas"] += process_->keeper->server().stats().replica_reads;
    marks_["replies held for a commit"] += process_->keeper->server().stats().replies_held;
  }
}

// A server that is being destroyed may still send a step, and no longer counts as running then.
bool ClusterNode::running() const {
  return process_ != nullptr && (process_->keeper != nullptr || process_->gateway != nullptr);
}

void ClusterNode::end_server() {
  count_process();
  process_->end_server();
}

void ClusterNode::kill() {
  if (running()) count_process();
  process_.reset();
}

void ClusterNode::lose_power() {
  net_.power_off(host_);
  disk_->crash();
  kill();
}

void ClusterNode::stop() {
  HF_ASSERT(running());
  if (process_->keeper != nullptr) {
    process_->keeper->stop();
  } else {
    process_->gateway->stop();
  }
}

std::shared_ptr<SimDisk> ClusterNode::replace_disk(std::shared_ptr<SimDisk> disk) {
  HF_ASSERT(!running());
  if (disk == nullptr) disk = std::make_shared<SimDisk>(random_.next());
  return std::exchange(disk_, std::move(disk));
}

void ClusterNode::pause_for(Duration time) {
  if (!running()) return;
  // When it goes on, it may see its sockets before its timers.
  process_->reactor.pause_for(time + Duration(random_.below(2'000'000)));
  net_.pause(host_, time);
  process_->reactor.post([] {});  // The pause may have cut a turn short, which must end then.
}

void ClusterNode::freeze_for(Duration time) {
  if (!running()) return;
  process_->reactor.freeze_for(time);
  pause_for(time);
}

MonoTime ClusterNode::mono() const {
  return (process_ != nullptr ? process_->reactor.clock() : reactor_.clock()).mono();
}

void ClusterNode::say_busy() {
  if (process_->has_peers) process_->keeper->say_busy();
}

void ClusterNode::step_wall(int64_t us) {
  wall_step_us_ += us;
  if (process_ != nullptr) process_->reactor.clock().step_wall(us);
}

void ClusterNode::take_step(NodeId from, const ShardStep& step) {
  if (!running() || mode() != Mode::kStorage) return;
  process_->scope->post(
      [this, from, bytes = encode(step)] { server().cross_shard()->receive(from, bytes); });
}

std::vector<Shard*> ClusterNode::shards() const {
  if (!running() || !keeps_data()) return {};
  return process_->keeper->server().router().hosted_shards();
}

Shard* ClusterNode::shard(ShardId id) const {
  for (Shard* each : shards()) {
    if (each->id() == id) return each;
  }
  return nullptr;
}

const ReplicaCore* ClusterNode::core(ShardId id) const {
  const Shard* hosted = shard(id);
  return hosted == nullptr || hosted->replica() == nullptr ? nullptr : &hosted->replica()->core();
}

// What `status` asks of a server changes nothing, but is not declared const.
Server& ClusterNode::server() const { return const_cast<Server&>(process_->keeper->server()); }

const Coordinator* ClusterNode::coordinator() const {
  return running() && keeps_data() ? process_->keeper->coordinator() : nullptr;
}

const ClusterMap* ClusterNode::map() const {
  if (!running()) return nullptr;
  return keeps_data() ? process_->keeper->map() : process_->gateway->map();
}

bool ClusterNode::accepts_writes() const {
  return std::ranges::any_of(shards(), [](const Shard* each) { return each->accepts_writes(); });
}

uint64_t ClusterNode::waiting_for_lease() const {
  if (!running() || !keeps_data()) return 0;
  uint64_t waiting = 0;
  for (const Session& session : process_->keeper->server().sessions()) {
    if (session.block_reason() == BlockReason::kLease) ++waiting;
  }
  return waiting;
}

}  // namespace holdfast
