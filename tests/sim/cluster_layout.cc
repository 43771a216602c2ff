// Who is there in a ClusterWorld: nodes, clients, the operator.
#include <algorithm>
#include <cstdlib>
#include <iterator>

#include "tests/sim/cluster_world.h"

namespace holdfast {
namespace {

constexpr uint16_t kPeerPort = 7000;
constexpr uint16_t kRespPort = 6379;
constexpr uint16_t kGatewayPort = 6380;

using Door = ClusterClient::Door;

std::string client_host(size_t client) { return "client" + std::to_string(client); }

}  // namespace

// What all nodes have in common.
ClusterNode::Knobs ClusterWorld::draw_knobs() {
  ClusterNode::Knobs knobs;
  Options& options = knobs.options;
  options.data_dir = "store";
  options.resp_bind = {"0.0.0.0"};
  options.resp_port = kRespPort;
  options.resp_protected_mode = false;
  options.cluster_founding = Founding::kAuto;
  options.transaction_rollback = story_.rollback;
  options.gateway_reads_nearest = story_.nearest;
  options.gateway_ordered = story_.ordered;
  options.cluster_lease_reads = story_.leases;
  options.compacts_eagerly = story_.compacts;
  options.cluster_secret = random_.one_in(2) ? "the secret of this cluster" : "";
  options.cluster_require_secret = !options.cluster_secret.empty();
  options.checkpoint_log_bytes = 4096ULL << random_.below(11);
  options.engine_wal_bytes = (512ULL << 10) << random_.below(5);
  if (random_.one_in(4)) options.memory_limit = 64ULL << 20;
  knobs.grow_bytes = (16ULL << 10) << random_.below(5);
  knobs.network_threads = story_.threads;
  knobs.has_cloud_disk = story_.cloud;
  options.cluster_busy_timeout_ms = 3000;  // Stories are short, and some tasks are to outlast it.
  if (!random_.one_in(3)) options.gateway_port = kGatewayPort;
  if (story_.small_queues) {
    knobs.link_queue_bytes = (16ULL << 10) << random_.below(4);
    options.gateway_queue_bytes = (64ULL << 10) << random_.below(3);
  }
  if (story_.parts) {
    CollectionLimits& limits = options.collections;
    limits.large_bytes = limits.part_bytes = 16ULL << random_.below(4);
    limits.stream_node_max_entries = 1 + random_.below(3);
    limits.list_max_listpack_size = 1 + up_to(3);
    limits.hash_max_listpack_entries = limits.set_max_intset_entries = 2;
    limits.set_max_listpack_entries = limits.zset_max_listpack_entries = 2;
    if (random_.one_in(2)) options.memory_limit = 64ULL << 20;
  }
  if (story_.search) {
    // Searches pause between small segments, and these are swept. Some stories keep large ones,
    // because a sweep also mends the rows that a mistake has left behind.
    if (!random_.one_in(story_.moves ? 3 : 6))
      options.collections.segment_rows = 3 + random_.below(14);
    options.search_approximate_vectors = options.collections.segment_rows % 2 == 0;
    options.collections.document_bytes = 16ULL << random_.below(4);
    if (coordinated()) options.gateway_port = kGatewayPort;  // Only gateways take searches there.
  }
  if (story_.is_short()) {
    options.gateway_port = kGatewayPort;
    // Trials need their replies. In the other stories, a handful of clients overfill the table.
    options.collections.outcome_bytes = story_.forgets ? 2 << 10 : 32 << 10;
    if (!random_.one_in(4)) options.memory_limit = 0;  // Cooling values takes a simulation long.
  }
  return knobs;
}

void ClusterWorld::make_node(const ClusterNode::Knobs& common) {
  ClusterNode::Knobs knobs = common;
  const Mode mode = knobs.options.mode;
  if (mode == Mode::kGateway || mode == Mode::kCoordinator) knobs.options.gateway_port = 0;
  if (story_.priorities) knobs.options.cluster_priority = static_cast<uint32_t>(random_.below(3));
  if (story_.parts) (void)random_.one_in(8);  // The stories in seeds.txt count on this draw.
  knobs.drift_ppm = up_to(998) - 499;
  if (std::abs(knobs.drift_ppm) > 400) mark("clocks that drift");
  knobs.head_start = up_to(1000s);
  const size_t index = nodes_.size();
  nodes_.push_back(std::make_unique<ClusterNode>(
      reactor_, net_, random_.next(), std::move(knobs),
      ClusterNode::Hooks{[this, index](ExitCode code, std::string_view why) {
                           ended(*nodes_[index], code, std::string(why));
                         },
                         [this, index](const Message& message) { sends(*nodes_[index], message); },
                         [this, index](NodeId to, const ShardStep& step) {
                           return takes_step(*nodes_[index], to, step);
                         }},
      marks_));
}

void ClusterWorld::make_group() {
  const bool alone = story_.shape == Story::Shape::kSingle;
  const auto count = static_cast<uint32_t>(alone ? 1 : 1 + random_.below(5));
  ClusterNode::Knobs knobs = draw_knobs();
  ClusterNode::Knobs gateway = knobs;
  knobs.options.replication = alone ? Replication::kNone : Replication::kRaft;
  for (uint32_t node = 1; node <= count; ++node) {
    knobs.options.cluster_members.push_back({node, cluster_host(node), kPeerPort, kRespPort});
    gateway.options.gateway_seeds.push_back(cluster_host(node) + ":" + std::to_string(kRespPort));
  }
  for (uint32_t node = 1; node <= count; ++node) {
    knobs.options.cluster_node = node;
    make_node(knobs);
  }
  if (!story_.mixtures && random_.one_in(3)) return;
  gateway.options.mode = Mode::kGateway;
  gateway.options.cluster_node = count + 1;
  make_node(gateway);
}

void ClusterWorld::make_cluster() {
  const uint32_t coordinators = story_.transactions || random_.one_in(4) ? 1 : 3;
  // try_balance() needs three shards with equal shares.
  const bool tries_balance = story_.weighs && story_.trials;
  const uint64_t choices = story_.transactions ? 2 : 3;
  const auto keepers = static_cast<uint32_t>(tries_balance ? 3 : 3 + random_.below(choices));
  const auto gateways = static_cast<uint32_t>(random_.below(choices));
  ClusterNode::Knobs knobs = draw_knobs();
  Options& options = knobs.options;
  options.engine_wal_bytes = (512ULL << 10) << random_.below(3);  // there are many of them
  if (story_.moves && random_.one_in(2)) {
    // A slot takes several chunks, and a collection several pieces.
    knobs.move_chunk_bytes = 1;
    CollectionLimits& limits = options.collections;
    limits.hash_max_listpack_entries = limits.set_max_intset_entries = 0;
    limits.set_max_listpack_entries = limits.zset_max_listpack_entries = 0;
  }
  options.cluster_shards = 1 + static_cast<uint32_t>(random_.below(2)) + (story_.moves ? 1 : 0);
  if (story_.weighs) options.balance = {tries_balance ? 0U : 3000U, 500, 1, "", 1, 1};
  if (tries_balance) options.cluster_shards = 3;
  // A node that leads several shards hands them to several others when it fails.
  if (!story_.moves && random_.one_in(2)) options.cluster_shards = keepers + 2;
  if (story_.transactions) options.cluster_shards = 2 + static_cast<uint32_t>(random_.below(2));
  options.cluster_replicas = random_.one_in(4) ? 5 : 3;
  if (options.cluster_replicas > keepers) options.cluster_replicas = 3;
  // Then shards have other members.
  if (story_.trials || story_.transactions) options.cluster_first_nodes = keepers;
  add_to_cluster(knobs, coordinators, keepers, gateways);
}

// The processes are laid out as machine_options() does, but each has a simulated host of its own.
void ClusterWorld::make_processes() {
  const auto count = static_cast<uint32_t>(2 + random_.below(3));
  ClusterNode::Knobs knobs = draw_knobs();
  knobs.options.cluster_shards = knobs.options.cluster_first_nodes = count;
  knobs.options.cluster_replicas = 1;
  knobs.options.gateway_port = kGatewayPort;
  add_to_cluster(knobs, 1, count, 0);
}

void ClusterWorld::add_to_cluster(ClusterNode::Knobs knobs, uint32_t coordinators, uint32_t keepers,
                                  uint32_t gateways) {
  Options& options = knobs.options;
  if (story_.transactions) options.engine_wal_bytes = 512 << 10;
  for (uint32_t node = 1; node <= coordinators; ++node) {
    options.cluster_coordinators.push_back({node, cluster_host(node), kPeerPort, kRespPort});
  }
  for (uint32_t node = 1; node <= coordinators + keepers + gateways; ++node) {
    options.cluster_node = node;
    options.mode = node <= coordinators             ? Mode::kCoordinator
                   : node <= coordinators + keepers ? Mode::kStorage
                                                    : Mode::kGateway;
    options.cluster_listen = cluster_host(node) + ":" + std::to_string(kPeerPort);
    options.cluster_announce = cluster_host(node) + ":" + std::to_string(kRespPort);
    if (story_.one_slot) options.cluster_zone = node % 3 == 0 ? "a" : "b";
    make_node(knobs);
  }
}

ClusterWorld::Hosts ClusterWorld::doors(Door kind) const {
  Hosts found;
  for (const auto& node : nodes_) {
    if (node->mode() == Mode::kCoordinator) continue;
    if (kind == Door::kMembersGateway) {
      if (node->options().gateway_port != 0) found.push_back(node->gateway_door());
    } else if (node->keeps_data() == (kind == Door::kDirect)) {
      found.push_back(node->host());
    }
  }
  return found;
}

ClusterWorld::Hosts ClusterWorld::gateways() const {
  Hosts all = doors(Door::kLoneGateway);
  std::ranges::move(doors(Door::kMembersGateway), std::back_inserter(all));
  return all;
}

void ClusterWorld::make_clients() {
  workloads_.emplace_back(random_, story_, 0);
  if (story_.transactions) return make_clients_over_shards();
  const bool has_database = story_.database != 0 && !gateways().empty();
  if (has_database) workloads_.emplace_back(random_, story_, story_.database);
  const Hosts servers = doors(Door::kDirect);
  const size_t count = has_database ? 4 + random_.below(5) : 2 + random_.below(7);
  const int64_t think_ms = static_cast<int64_t>(count) * (6 + up_to(30));
  for (size_t i = 0; i < count; ++i) {
    // Slow ones ask a node that stands still long after another one was elected.
    const bool slow = random_.one_in(3);
    ClusterClient::Manner manner;
    manner.think_ms = slow ? 300 + up_to(600) : think_ms;
    manner.pipeline = 1 + random_.below(slow ? 16 : 6);
    manner.patience_ms = 300 + up_to(slow ? 5000 : 2000);
    if (i == 0) manner.patience_ms = 100 + up_to(200);  // it is the first at a new primary
    manner.door = static_cast<Door>(random_.below(3));
    if (doors(manner.door).empty()) manner.door = Door::kDirect;
    const bool selects = has_database && i % 2 == 1;
    if (selects && manner.door == Door::kDirect) {
      manner.door = doors(Door::kLoneGateway).empty() ? Door::kMembersGateway : Door::kLoneGateway;
    }
    make_client(manner, workloads_[selects ? 1 : 0]);
  }
  if (servers.size() < 2) return;
  for (size_t i = random_.one_in(2) ? servers.size() : random_.below(2); i > 0; --i) {
    ClusterClient::Manner manner;
    manner.watches = true;
    manner.reads_replicas = story_.nearest;
    manner.think_ms = 20 + up_to(60);
    manner.pipeline = 100;
    manner.patience_ms = 2000 + up_to(6000);
    make_client(manner, workloads_[0]);
  }
}

// The first client goes to the nodes themselves, where its commands meet the locks of the others.
void ClusterWorld::make_clients_over_shards() {
  // A batch ends at any lock, so the others leave a crowd more room.
  const bool has_crowd = random_.one_in(3);
  const int64_t think_ms = (has_crowd ? 500 : 20) + up_to(60);
  for (size_t i = 0, count = 4 + random_.below(3); i < count; ++i) {
    ClusterClient::Manner manner;
    manner.think_ms = think_ms;
    manner.pipeline = 1 + random_.below(3);
    manner.patience_ms = 200 + up_to(1500);
    manner.door = i == 0 ? Door::kDirect : static_cast<Door>(1 + random_.below(2));
    if (doors(manner.door).empty()) manner.door = Door::kMembersGateway;
    make_client(manner, workloads_[0]);
  }
  const ClusterClient::Manner crowd{
      .think_ms = 40 + up_to(80), .pipeline = 1, .in_crowd = true, .door = Door::kMembersGateway};
  for (int i = has_crowd ? 10 : 0; i > 0; --i) make_client(crowd, workloads_[0]);
}

void ClusterWorld::make_client(const ClusterClient::Manner& manner, Workload& workload) {
  const size_t number = clients_.size();
  clients_.push_back(std::make_unique<ClusterClient>(
      static_cast<uint32_t>(number), doors(manner.door), reactor_, random_, workload, manner,
      connects_from(client_host(number))));
}

// A gateway may ask a second time for a slot that has moved. So where slots move, each has its own
// moment.
void ClusterWorld::make_searcher() {
  if (!story_.search) return;
  Searcher::Surroundings around{gateways(), {}, {}, connects_from("searcher"), {}};
  for (const auto& node : nodes_) {
    if (node->mode() == Mode::kCoordinator) around.coordinators.push_back(node->host());
  }
  std::ranges::move(doors(Door::kDirect),
                    std::back_inserter(coordinated() ? around.refusers : around.doors));
  around.shard_of = [this, known = std::map<SlotId, ShardId>()](SlotId slot) mutable -> uint32_t {
    if (!coordinated()) return 0;
    const ClusterCore* core = leading_coordinator();
    if (!story_.moves && !known.contains(slot) && core != nullptr && !core->map().shards.empty()) {
      known[slot] = SlotOwners(core->map()).owner(slot);
    }
    return known.contains(slot) ? kSlotCount + known[slot] : slot;
  };
  searcher_ = std::make_unique<Searcher>(story_, random_.next(), around, reactor_, marks_);
}

void ClusterWorld::make_operator() {
  if (coordinated()) {
    Hosts coordinators, nodes, servers;
    for (const auto& node : nodes_) {
      if (node->mode() == Mode::kCoordinator) coordinators.push_back(node->host());
      if (node->mode() != Mode::kStorage) continue;
      nodes.push_back(std::to_string(node->number()));
      servers.push_back(node->host());
    }
    if (story_.log) {
      log_writer_ = std::make_unique<LogWriter>(coordinators, servers, reactor_, random_, marks_,
                                                connects_from("application"));
    }
    if (story_.feed) {
      feed_reader_ = std::make_unique<FeedReader>(servers, reactor_, connects_from("subscriber"));
    }
    std::vector<SlotId> slots(story_.users ? 4 : 0, kSharedSlot);
    for (const Workload& workload : workloads_) {
      std::ranges::copy(workload.slots(), std::back_inserter(slots));
    }
    if (searcher_ != nullptr) std::ranges::copy(searcher_->slots(), std::back_inserter(slots));
    for (uint64_t i = 1 + random_.below(3); i > 0; --i) {
      coordinator_clients_.push_back(std::make_unique<CoordinatorClient>(
          coordinators, nodes, reactor_, random_, marks_, map_told_,
          connects_from("operator" + std::to_string(i))));
      if (story_.moves) coordinator_clients_.back()->move(slots);
    }
    return;
  }
  if (!nodes_.front()->grouped()) return;
  operator_ = std::make_unique<ClusterOperator>(keepers().size(), reactor_, random_, marks_,
                                                connects_from("operator"));
}

void ClusterWorld::make_administrator() {
  Hosts all = gateways();
  if (!story_.users || all.empty()) return;
  std::ranges::move(doors(Door::kDirect), std::back_inserter(all));
  administrator_ = std::make_unique<Administrator>(gateways(), all, reactor_, random_, marks_,
                                                   connects_from("administrator"));
}

ConnectTo ClusterWorld::connects_from(const std::string& host) {
  return [net = std::shared_ptr<Net>(net_.at(host))](
             const std::string& server) -> std::unique_ptr<Conn> {
    const bool has_port = server.find(':') != std::string::npos;
    auto conn =
        net->connect(has_port ? Address::parse(server).value() : Address::tcp(server, kRespPort));
    return conn.ok() ? std::move(conn.value()) : nullptr;
  };
}

}  // namespace holdfast
