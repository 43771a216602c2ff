// See cluster_world.h. Faults are in cluster_faults.cc, oracles in cluster_oracles.cc.
#include "tests/sim/cluster_world.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace holdfast {
namespace {

constexpr size_t kTimelineKept = 4000;
constexpr int64_t kLookMs = 100;

}  // namespace

ClusterWorld::ClusterWorld(uint64_t seed) : story_(seed), random_(seed), net_(reactor_, random_) {
  note("the story: " + story_.words());
  if (story_.shape == Story::Shape::kCluster) {
    make_cluster();
  } else if (story_.shape == Story::Shape::kProcesses) {
    make_processes();
  } else {
    make_group();
  }
  make_clients();
  make_searcher();
  make_operator();
  make_administrator();
  chaos_ms_ = 4000 + up_to(random_.one_in(4) ? 16'000 : 6000);
  fault_every_ms_ = 40 + up_to(1200);
  rare_recovery_faults_ = random_.one_in(2);
  draw_faults();
  if (!story_.is_short()) return;
  chaos_ms_ = 1500 + up_to(1500);
  fault_every_ms_ = 200 + up_to(800);
  mishap_percent_ = random_.one_in(4) ? 0 : random_.below(10);
  reactor_.set_turn_window(100us);  // Most of a seed's time would go into the ends of turns.
}

ClusterWorld::~ClusterWorld() = default;

int64_t ClusterWorld::now_ms() { return reactor_.clock().mono().time_since_epoch() / 1ms; }

void ClusterWorld::note(const std::string& what) {
  reactor_.trace(what);
  timeline_.push_back(std::to_string(now_ms()) + " ms  " + what);
  if (timeline_.size() > kTimelineKept) timeline_.pop_front();
}

void ClusterWorld::logged(std::string_view message, std::initializer_list<LogField> fields) {
  std::string line = reactor_.running() + ": " + std::string(message);
  for (const LogField& field : fields) line += " " + std::string(field.key) + "=" + field.value;
  note(line);
  if (message == "role" && !strangers_ && line.find("role=primary") != std::string::npos) {
    for (const auto& node : nodes_) {
      if (node->host() == reactor_.running()) note_primaries(*node);
    }
  }
  if (message == "reloaded") mark("deposed with uncommitted effects");
  if (message == "log truncated") mark("suffixes truncated");
  if (message == "a snapshot was installed") mark("snapshots installed");
  if (message == "a snapshot was not finished") mark("snapshots given up");
  if (message == "slots were taken") mark("moves taken");
  if (message == "slots were refused") mark("moves refused");
  if (message == "a lost store is removed") mark("members that healed");
  if (message == "the group is formed") mark("groups formed");
}

void ClusterWorld::note_primaries(const ClusterNode& node) {
  for (const Shard* shard : node.shards()) {
    const ReplicaCore* core = node.core(shard->id());
    Seen& seen = seen_[shard->id()];
    if (core == nullptr || core->role() != Role::kPrimary || seen.last_led == core->epoch())
      continue;
    seen.last_led = core->epoch();
    seen.told.leads(core->epoch(), core->self());
    views_.push_back("shard " + std::to_string(shard->id()) + ", epoch " +
                     std::to_string(core->epoch()) + ": " + node.host() + " from " +
                     std::to_string(now_ms()) + " ms, entry " + std::to_string(core->last().seq) +
                     ", committed before: " + std::to_string(core->committed().seq));
  }
}

std::span<const std::unique_ptr<ClusterNode>> ClusterWorld::keepers() const {
  return {nodes_.begin(), std::ranges::find(nodes_, false, &ClusterNode::keeps_data)};
}

ClusterNode* ClusterWorld::primary() {
  std::vector<ClusterNode*> found;
  for (const auto& node : nodes_) {
    if (node->accepts_writes()) found.push_back(node.get());
  }
  if (found.empty()) return nullptr;
  return found.size() == 1 ? found[0] : found[random_.below(found.size())];
}

ClusterNode* ClusterWorld::primary(ShardId shard) {
  for (const auto& node : nodes_) {
    const Shard* hosted = node->shard(shard);
    if (hosted != nullptr && hosted->accepts_writes()) return node.get();
  }
  return nullptr;
}

const ClusterCore* ClusterWorld::leading_coordinator() {
  for (const auto& node : nodes_) {
    const Coordinator* coordinator = node->coordinator();
    if (coordinator != nullptr && coordinator->leads()) return &coordinator->core();
  }
  return nullptr;
}

// --- lives of processes ---

void ClusterWorld::start(ClusterNode& node) {
  if (node.running()) return;
  if (!calm_ && rare_recovery_faults_ && random_.one_in(4)) {
    lose_power_in_write(node, 1 + random_.below(12));
  }
  // A snapshot that it got may show what its sender had committed by then, or in an earlier life.
  for (const auto& other : nodes_) {
    for (const auto& [shard, seq] : other->known_before()) node.may_show(shard, seq);
    for (const Shard* shard : other->shards()) node.may_show(shard->id(), shard->commit_seq());
  }
  node.disk().on_waited_read([this, &node](size_t) { charge_read(node); });
  if (searcher_ != nullptr && node.is_clock_ahead()) searcher_->note_start_ahead();
  const auto started = node.start();
  note(node.host() + " starts");
  if (started == ClusterNode::Start::kOk) {
    for (const Shard* shard : node.shards()) {
      const ReplicaCore* core = node.core(shard->id());
      if (core == nullptr || strangers_) continue;
      const Seen& seen = seen_[shard->id()];
      const auto view = seen.views.find(core->epoch());
      const bool elected = shard->id() == 0;
      seen.told.starts(*core,
                       elected || (view != seen.views.end() && view->second.has(core->self())));
    }
    return;
  }
  if (started == ClusterNode::Start::kNoRoom) {
    mark("no room to start");
    start_after(node, downtime());
    return;
  }
  ++faults_;
  mark(node.disk().powered() ? "writes failed within recovery" : "power lost within recovery");
  node.lose_power();
  start_after(node, downtime());
}

void ClusterWorld::start_after(ClusterNode& node, int64_t ms) {
  after(ms, [this, &node, life = node.life()] {
    if (node.life() == life) start(node);
  });
}

void ClusterWorld::kill(ClusterNode& node) {
  if (!node.running()) return;
  note(node.host() + " is killed");
  mark("processes killed");
  node.kill();
  start_after(node, downtime());
}

void ClusterWorld::lose_power(ClusterNode& node) {
  if (!node.running()) return;
  note(node.host() + " loses power");
  mark("power lost");
  node.lose_power();
  start_after(node, downtime());
}

// No time passes within an event, so a node pays for its reads on the spot right after it. What the
// oracles read is free.
void ClusterWorld::charge_read(ClusterNode& node) {
  if (reactor_.running() != node.host() || !node.running()) return;
  if (unpaid_reads_[node.number()]++ > 0) return;
  reactor_.run_after(0s, [this, &node] {
    mark("turns that waited for reads");
    keep_busy(node, std::exchange(unpaid_reads_[node.number()], 0) * read_time_);
  });
}

// By itself, or as it was told: what follows is not within its own event.
void ClusterWorld::ended(ClusterNode& node, ExitCode code, const std::string& why) {
  note(node.host() + " ends: " + why);
  if (code == ExitCode::kIoError) mark("failed logs");
  if (code == ExitCode::kOk) mark("stopped in order");
  if (code == ExitCode::kAgain) mark("started anew");
  reactor_.run_after(0s, [this, &node, code, why, life = node.life()] {
    if (why.starts_with("deposed")) throw Violation("C33: " + node.host() + " ends: " + why);
    if (!node.running() || node.life() != life) return;
    if (code == ExitCode::kIoError) {
      node.lose_power();  // which makes the file usable again
    } else if (code == ExitCode::kAgain) {
      node.end_server();
    } else {
      node.kill();
    }
    start_after(node, code == ExitCode::kAgain ? 1 + up_to(20) : downtime());
  });
}

// --- a run ---

// The first node is a single server with data when the others come.
void ClusterWorld::begin_alone() {
  mark("groups that began alone");
  ClusterNode& first = *nodes_.front();
  first.configure(Replication::kNone);
  start_after(first, 0);
  after(300 + up_to(2500), [this, &first] {
    note(first.host() + " gets company");
    first.configure(Replication::kRaft);
    kill(first);
    for (const auto& node : nodes_) {
      if (node.get() == &first) continue;
      start_after(*node, up_to(500));
      if (node->keeps_data()) operator_->take_back(node->number());
    }
  });
}

// All their disks, whatever is going on; nodes restart meanwhile, and may have missed the last
// maps.
void ClusterWorld::lose_coordinators() {
  if (calm_) return;
  if (copy_missing_ && !all_is_well()) return after(100, [this] { lose_coordinators(); });
  copy_missing_ = false;
  note("the coordinators lose their disks");
  mark("coordinators that lost their disks");
  for (const auto& node : nodes_) {
    if (node->mode() == Mode::kCoordinator) {
      node->lose_power();
      node->replace_disk();
      start_after(*node, downtime());
    } else if (random_.one_in(3)) {
      lose_power(*node);
    } else if (random_.one_in(2)) {
      kill(*node);
    }
  }
  seen_[0] = {};
  for (auto& [shard, seen] : seen_) seen.views.clear();  // one that is recovered names every copy
  std::erase_if(checkpoints_, [](const auto& each) { return each.first.second == 0; });
  map_told_ = {};
  for (const auto& client : coordinator_clients_) client->recover();
}

std::vector<Shard*> ClusterWorld::served() {
  std::vector<Shard*> found;
  for (const auto& node : nodes_) {
    for (Shard* shard : node->shards()) {
      const ClusterShard* known =
          node->map() == nullptr ? nullptr : node->map()->shard(shard->id());
      if (shard->accepts_writes() && known != nullptr && !known->is_device())
        found.push_back(shard);
    }
  }
  return found;
}

// All shards have it before anything is written.
void ClusterWorld::begin_feed() {
  constexpr int64_t kMostMs = 60'000;
  feed_reader_->start();
  const size_t shards = nodes_.front()->options().cluster_shards;
  const bool made = reactor_.run_until(
      [&] {
        const std::vector<Shard*> all = served();
        return all.size() == shards && std::ranges::all_of(all, [](Shard* shard) {
                 return !shard->keyspace().catalog().feeds().empty() &&
                        shard->keyspace().catalog().feeds_at() <= shard->commit_seq();
               });
      },
      kMostMs);
  feed_reader_->stop();
  if (!made) throw Violation("C14: no feed was made");
  if (!story_.transactions) chaos_ms_ += now_ms();
}

// The story is short, so its time counts only from when the cluster serves.
void ClusterWorld::begin_short_story() {
  calm_ = true;
  heal();
  settle("the start");
  if (story_.mixtures) try_mixtures();
  calm_ = false;
  chaos_ms_ += now_ms();
}

void ClusterWorld::run() {
  if (story_.begins_alone && keepers().size() > 1) {
    begin_alone();
  } else {
    for (const auto& node : nodes_) start_after(*node, up_to(500));
  }
  if (story_.trials) run_trials();
  if (!story_.is_short()) draw_weather();
  if (feed_reader_ != nullptr) begin_feed();
  if (story_.is_short()) begin_short_story();
  for (const auto& client : clients_) client->start();
  if (story_.transactions && !story_.moves && !story_.priorities) try_conflicts();
  if (operator_ != nullptr) operator_->start();
  for (const auto& client : coordinator_clients_) client->start();
  if (log_writer_ != nullptr) log_writer_->start();
  if (administrator_ != nullptr) administrator_->start();
  if (searcher_ != nullptr) searcher_->start();
  schedule_fault();
  bool loses_coordinators = story_.loses_coordinators;
  bool mislays_disks = story_.mislays_disks && keepers().size() >= 3;
  while (now_ms() < chaos_ms_) {
    reactor_.run_for(story_.is_short() ? 4 * kLookMs : kLookMs);
    look();
    if (mislays_disks && converged()) {
      mislays_disks = false;
      mislay_disks();
    }
    if (loses_coordinators && all_is_well()) {
      loses_coordinators = false;
      after(up_to(2000), [this] { lose_coordinators(); });
    }
  }
  calm();
  if (feed_reader_ != nullptr) FeedReader::check(served(), marks_);
  for (Workload& workload : workloads_) {
    const std::string wrong = workload.judge();
    if (!wrong.empty()) throw Violation("C1: " + wrong);
    workload.count(marks_);
  }
  if (administrator_ != nullptr) expect_same_users();
  for (const auto& client : clients_) {
    marks_["clients sent elsewhere"] += client->moved();
    marks_["clients that waited in vain"] += client->timeouts();
    const ClusterClient::Door door = client->manner().door;
    if (door == ClusterClient::Door::kDirect) continue;
    const bool lone = door == ClusterClient::Door::kLoneGateway;
    marks_[lone ? "acknowledged through a lone gateway"
                : "acknowledged through a member's gateway"] += client->acknowledged();
  }
}

}  // namespace holdfast
