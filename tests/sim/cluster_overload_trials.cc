// The trials of ClusterWorld in which clients ask too much (C32, I48). See cluster_trials.cc.
#include <algorithm>
#include <utility>

#include "replica/replica.h"
#include "tests/sim/cluster_world.h"

namespace holdfast {
namespace {

constexpr int64_t kPatienceMs = 9000;

}  // namespace

std::vector<Epoch> ClusterWorld::epochs() {
  std::vector<Epoch> found;
  for (const auto& node : keepers()) {
    for (const Shard* shard : node->shards()) found.push_back(shard->replica()->core().epoch());
  }
  return found;
}

// Clients write at once what the devices need seconds for, to all shards, which share them.
void ClusterWorld::try_burst() {
  constexpr uint64_t kValueBytes = 4000, kClients = 24;
  const std::vector<std::string> keys = key_of_each_shard("burst");
  const uint64_t log_bytes = primary(shard_of(keys[0]))->options().engine_wal_bytes;
  if (log_bytes > 512 << 10) return;  // To fill a larger one takes a simulation long.
  note("a trial sends a burst of writes");
  const std::vector<Epoch> before = epochs();
  for (const auto& node : keepers()) node->disk().set_speed(log_bytes / 4);
  std::string value(kValueBytes, 0);
  for (char& byte : value) byte = static_cast<char>(random_.next());
  const uint64_t writes = log_bytes * 3 / 4 / kValueBytes / kClients;
  std::vector<std::unique_ptr<Probe>> clients;
  while (clients.size() < kClients) {
    clients.push_back(probe(primary(shard_of(keys[clients.size() % keys.size()]))->host()));
    call(*clients.back(), {"PING"});
  }
  for (uint64_t i = 0; i < writes; ++i) {
    for (size_t c = 0; c < kClients; ++c) clients[c]->send({"SET", keys[c % keys.size()], value});
  }
  for (uint64_t i = 0; i < writes; ++i) {
    for (const auto& client : clients) expect(*client, "C32: a burst", kPatienceMs);
  }
  for (size_t c = 0; c < keys.size(); ++c) call(*clients[c], {"DEL", keys[c]});
  for (const auto& node : keepers()) node->disk().set_speed(0);
  settle("a burst");
  if (epochs() != before) throw Violation("C32: an epoch changes in a burst of writes");
  mark("trials: bursts");
}

// I48: one node goes from one long task to the next. The primary of a shard, or of the
// coordinators, is killed and stays down, unless it is the slow node itself.
void ClusterWorld::try_slow_node() {
  constexpr int kMaxTurns = 100;
  const ShardId shard = random_.one_in(2) ? 0 : shard_of(std::string("slow"));
  ClusterNode& former = *primary(shard);
  ClusterNode& slow = any();
  const ReplicaCore& core = former.shard(shard)->replica()->core();
  if (core.members().size() < 3 || !slow.keeps_data()) return;
  const Epoch epoch = core.epoch();
  const auto leads = [&](const auto& node) {
    const ReplicaCore* copy = node->core(shard);
    return copy != nullptr && copy->ready() && copy->epoch() > epoch;
  };
  note("a trial kills " + former.host() + " while " + slow.host() + " is slow");
  former.kill();
  if (&former == &slow) start(former);
  reactor_.run_for(100);
  const int64_t turn_ms = 110 + up_to(500);
  for (int turn = 0; std::ranges::none_of(nodes_, leads); ++turn) {
    if (turn == kMaxTurns) throw Violation("I48: no primary while " + slow.host() + " is slow");
    keep_busy(slow, from_ms(turn_ms));
    reactor_.run_for(turn_ms + 3);
  }
  start(former);
  settle("a slow node");
  mark("trials: slow nodes");
}

// The job lies in the middle of a backlog whose pages are on the devices only. Another client works
// at both ends meanwhile. Reads on the spot are so slow that a node which made them for half of the
// pages would outlast cluster.busy_timeout_ms, as it would in a real backlog of some GB.
void ClusterWorld::try_long_search() {
  constexpr int64_t kJobs = 160, kWanted = kJobs / 2, kTurns = 5;
  constexpr uint64_t kMostWaitedReads = 12;  // The ends, and the neighbours of the job's page.
  const std::string queue = "{backlog}";
  const ShardId shard = shard_of(queue);
  const auto job = [](int64_t i) { return std::to_string(i) + std::string(60, 'j'); };
  const auto client = probe_gateway(), other = probe_gateway();
  Request push = {"RPUSH", queue};
  for (int64_t i = 0; i < kJobs; ++i) push.push_back(job(i));
  call(*client, push);
  const auto waited_reads = [this] {
    std::vector<uint64_t> counts;
    for (const auto& node : keepers()) counts.push_back(node->disk().waited_reads());
    return counts;
  };
  const auto is_cold = [&] {
    return primary(shard)->shard(shard)->keyspace().parts().cold_count() > 2 * kMostWaitedReads;
  };
  limit_memory(64 << 20, true);
  const bool cooled = reactor_.run_until(is_cold, 500);
  limit_memory(nodes_.front()->options().memory_limit, false);

  const std::pair<Request, int64_t> searches[] = {
      {{"LREM", queue, "1", job(kWanted)}, -1},
      {{"LREM", queue, "0", job(kWanted)}, -1},
      {{"LPOS", queue, job(kWanted), "RANK", "-1"}, 0},
      {{"LINSERT", queue, "BEFORE", job(kWanted), "new"}, 1}};
  const auto& [search, growth] = searches[random_.below(std::size(searches))];
  note("a trial runs " + search[0] + " in a backlog at " + client->door());
  const std::vector<Epoch> before = epochs();
  const std::vector<uint64_t> reads_before = waited_reads();
  const Duration usual_read = std::exchange(read_time_, 150ms);
  client->send(search);
  for (int64_t i = 0; i < kTurns; ++i) {
    other->send({"LMOVE", queue, queue, "LEFT", "RIGHT"});
    const std::optional<Reply> moved = other->next(kPatienceMs);
    if (epochs() != before) throw Violation("C32: an epoch changes in a long search");
    if (!moved || moved->error()) throw Violation("C32: a long search holds up LMOVE");
  }
  const Reply reply = expect(*client, "C32: a long search", kPatienceMs);
  const bool found = search[0] == "LPOS"
                         ? reply.number >= kWanted - kTurns && reply.number <= kWanted
                         : reply.number == (growth < 0 ? 1 : kJobs + 1);
  if (!found || call(*client, {"LLEN", queue}).number != kJobs + growth) {
    throw Violation("C32: " + search[0] + " in a backlog returns " + reply.text);
  }
  reactor_.run_for(500);
  read_time_ = usual_read;
  const std::vector<uint64_t> reads = waited_reads();  // before the oracles read the list
  settle("a long search");
  if (epochs() != before) throw Violation("C32: an epoch changes after a long search");
  for (size_t i = 0; i < reads.size(); ++i) {
    if (reads[i] - reads_before[i] <= kMostWaitedReads) continue;
    throw Violation("C32: " + search[0] + " makes " + nodes_[i]->host() + " wait for " +
                    std::to_string(reads[i] - reads_before[i]) + " reads");
  }
  call(*client, {"DEL", queue});
  if (cooled) mark("trials: long searches");
}

}  // namespace holdfast
