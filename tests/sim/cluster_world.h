// ClusterWorld: one seed's simulation of whole nodes: src/node/ and all below it, on simulated
// disks, network and clocks; two to eight clients, others that only read and stay with one node
// each whatever becomes of it, and an operator. Everything that happens follows from the seed.
//
// The seed's Story (story.h) gives the shape: a single server, a group, a cluster whose slots stay
// or move, or the processes of one machine. Clients reach it directly, through the gateways of its
// nodes, or through lone gateways. Some clients of gateways work in another database than 0.
//
// Most seeds begin with trials (cluster_trials.cc): one known change or fault at a time in a
// healthy system, so that oracles can say what must still work. Random faults follow.
//
// Faults, of which each seed turns on some: processes killed, power lost (of one, of all, in the
// middle of a write, within recovery), failed, slow and stalled disks, pauses, partitions (also
// one-way, of one pair, and clogs opened in random order), resets, slow networks, wall clock steps,
// drifting boot clocks, clients that stop reading, primaries that only their clients reach, power
// lost right after a vote, full devices, disks that are replaced, also those of all coordinators,
// or that most members of a group start without for a while; members taken out and back, handovers,
// processes that are stopped in order. Small logs and checkpoints, so that logs are released.
//
// In a story without leases, nodes are also frozen together with their clocks.
// In a story of transactions, further faults are aimed at their steps (cluster_step_faults.cc).
//
// Oracles:
//   C1  the history of the clients is linearizable, its transactions strictly serializable
//       (tests/support/history), and each connection's commands on a key keep their order; the last
//       reads of it come after the faults
//   C2  the same entry at a seq, once committed, on every node and in every life
//   C3  replicas have equal contents when they have applied the same entries
//   C4  after the faults end, all nodes come to the same commit, and all clients are answered,
//       within 60 s of virtual time
//   C5  no assertion of the product is broken; a store is always recovered
//   C6  no checkpoints without end when there is nothing new
//   C7  what a store told the others, it knows in later lives (cluster_told.h)
//   C8  a shard has one view of an epoch, whoever is asked; who leads in it, is its primary; no
//       process goes back to an older map
//   C10 in the end each slot has one shard, as its log says, and the map says the same; nothing is
//       left of slots elsewhere, and all that was wanted is done
//   C13 in the end each shard has as many copies as it is to have, and who leaves has none,
//       but where the coordinators say what is missing
//   C11 a log of an application has what that was answered (log_writer.h)
//   C14 a feed tells all changes, each once (feed_reader.h)
//   C15 what an undone transaction wrote is in no keyspace, so in no feed, and in no log, which
//       is what backups and followers are made from
//   C9  what coordinators tell of the map is never older than what they told (coordinator_client.h)
//   C21 a gateway's client never loses a script (workload.h)
//   C22 users and settings that were changed at a gateway hold everywhere (administrator.h)
//   C25 in the end no member has a better priority than its primary
//   C26 each search equals a full scan at a moment between its request and its reply (searcher.h)
//   C27 in the end no node has a lock, a pledge or a decision of a cross-shard transaction
//   C33 a deposed primary does not restart its node
//   C36 an entry that brings keys of a move also says how far the move has come (M5)
//   C37 a stored reply that quotes values can be spelled out wherever its slot is (Q2)
// Of the trials:
//   C16 commands on whole databases cover every shard, or fail
//   C17 through a gateway, one change of the primary is only a pause: each write is done once and
//       in order, and a blocked reader gets the next entry
//   C18 published messages arrive, in order, whichever gateways publisher and subscriber use
//   C19 a shard without a majority holds up no other, and its commands end
//   C20 `status` and CAN-STOP agree with what the simulator knows
//   C23 nodes that meet another cluster keep their data
//   C24 the balancer spreads large slots, unnoticed by clients, and then rests
//   C28 transactions that want the same keys wait for each other, but not long for an idle one
//   C29 a script runs once and to its end, whatever it calls and whichever error it returns
//   C30 a write that was acknowledged before EXEC spoils a WATCH of its key
//   C31 however short memory is, a transaction does what its reply says, and frees its keys
//   C32 without a fault or an order no epoch changes, however much is asked at once, and a long
//       search does not make a node wait for its device
//   C34 a subscriber gets every message, in order, or is closed, which no planned change causes
//   I48 a lost primary is replaced while any one node stays slow
//   C35 DBSIZE counts a transaction over shards wholly or not at all
//   C38 a scan of a hash, set or sorted set ends and gives every member, whichever nodes answer it
// A broken oracle throws Violation.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/log.h"
#include "tests/sim/administrator.h"
#include "tests/sim/campaign.h"
#include "tests/sim/cluster_client.h"
#include "tests/sim/cluster_node.h"
#include "tests/sim/cluster_operator.h"
#include "tests/sim/cluster_told.h"
#include "tests/sim/coordinator_client.h"
#include "tests/sim/feed_reader.h"
#include "tests/sim/log_writer.h"
#include "tests/sim/probe.h"
#include "tests/sim/searcher.h"
#include "tests/sim/story.h"
#include "tests/sim/violation.h"
#include "tests/sim/workload.h"

namespace holdfast {

class ClusterWorld {
 public:
  explicit ClusterWorld(uint64_t seed);
  ~ClusterWorld();

  void run();
  uint64_t trace_hash() const { return reactor_.trace_hash(); }
  const MarkCounts& marks() const { return marks_; }
  uint64_t faults() const { return faults_; }
  int64_t now_ms();
  // The newest events, oldest first.
  const std::deque<std::string>& timeline() const { return timeline_; }
  // After a violation, what explains it shortest: who led when, and how far each node is.
  void describe();
  // An event that the product logged.
  void logged(std::string_view message, std::initializer_list<LogField> fields);

 private:
  // --- who is there: cluster_layout.cc ---
  using Hosts = std::vector<std::string>;

  void make_group();
  void make_cluster();
  void make_processes();
  void add_to_cluster(ClusterNode::Knobs knobs, uint32_t coordinators, uint32_t keepers,
                      uint32_t gateways);
  void make_node(const ClusterNode::Knobs& knobs);
  ClusterNode::Knobs draw_knobs();
  Hosts doors(ClusterClient::Door kind) const;
  Hosts gateways() const;
  void make_clients();
  void make_clients_over_shards();
  void make_client(const ClusterClient::Manner& manner, Workload& workload);
  void make_administrator();
  void make_searcher();
  void make_operator();
  ConnectTo connects_from(const std::string& host);
  bool coordinated() const { return story_.coordinated(); }
  void note(const std::string& what);
  void note_primaries(const ClusterNode& node);
  void mark(const std::string& name) { ++marks_[name]; }
  int64_t up_to(int64_t most) { return static_cast<int64_t>(random_.below(uint64_t(most) + 1)); }
  Duration up_to(Duration most) { return Duration(up_to(most / 1ns)); }
  void after(int64_t ms, std::function<void()> task) {
    reactor_.run_after(from_ms(ms), std::move(task));
  }
  ClusterNode& any() { return *nodes_[random_.below(nodes_.size())]; }
  // The nodes that keep data come first, and lone gateways after them.
  std::span<const std::unique_ptr<ClusterNode>> keepers() const;
  ClusterNode& any_keeper() { return *nodes_[random_.below(keepers().size())]; }
  // Of some shard; null: no shard has one.
  ClusterNode* primary();
  ClusterNode* primary(ShardId shard);
  // Who leads the cluster, as far as it knows; null: nobody, or there are no coordinators.
  const ClusterCore* leading_coordinator();

  void begin_alone();
  void begin_feed();
  void begin_short_story();
  std::vector<Shard*> served();
  void lose_coordinators();

  // --- lives of processes ---
  void start(ClusterNode& node);
  void start_after(ClusterNode& node, int64_t ms);
  void kill(ClusterNode& node);
  void lose_power(ClusterNode& node);
  void charge_read(ClusterNode& node);
  void ended(ClusterNode& node, ExitCode code, const std::string& why);
  int64_t downtime() { return 1 + up_to(random_.one_in(4) ? 4000 : 300); }

  // --- faults: cluster_faults.cc, cluster_aimed_faults.cc ---
  static constexpr int kFaultKinds = 36;
  void draw_faults();
  void draw_weather();
  void schedule_fault();
  void one_fault();
  void process_fault(int kind);
  void disk_fault(int kind);
  void network_fault(int kind);
  void lose_power_in_write(ClusterNode& node, uint64_t changes);
  void stand_still(ClusterNode& node, int64_t ms);
  void freeze(ClusterNode& node, int64_t ms);
  void keep_busy(ClusterNode& node, Duration time);
  void tell_busy(ClusterNode& node, MonoTime until);
  void partition();
  void cut_pair();
  void swizzle();
  void clock_step(ClusterNode& node);
  void cut_for(std::vector<std::pair<std::string, std::string>> links, int64_t ms);
  void aimed_fault(int kind);
  void answer_late(ClusterNode& node);
  void cut_off_from_members(ClusterNode& node, int64_t ms);
  void sends(ClusterNode& node, const Message& message);
  void operator_fault(int kind);
  bool all_is_well();
  void take_out();
  void replace_disk();
  void mislay_disks();
  void fill_device(ClusterNode& node);
  void hand_over();
  void stop_in_order(ClusterNode& node);
  void heal();

  // --- steps of transactions: cluster_step_faults.cc ---
  struct Sent {
    NodeId from = 0, to = 0;
    ShardStep step;
  };
  void try_conflicts();
  void aim_at_step();
  bool takes_step(ClusterNode& from, NodeId to, const ShardStep& step);
  void carry(const Sent& sent, int64_t us);
  bool mishandle(const Sent& sent);
  void carry_to_decision(const Sent& pledged);
  bool replay_after_restart(const Sent& pledge);
  bool repeat_request(const Sent& sent);
  bool ask_old_home(const Sent& sent);
  void strike(ClusterNode& node, ShardId shard, int64_t in_us);
  std::string left_of_transactions();

  // --- trials: cluster_trials.cc, cluster_hard_trials.cc, cluster_balance_trials.cc ---
  void run_trials();
  void settle(const std::string& what);
  std::unique_ptr<Probe> probe(const std::string& door);
  std::unique_ptr<Probe> probe_gateway();
  Reply expect(Probe& probe, const std::string& oracle, int64_t patience_ms);
  Reply call(Probe& probe, const Request& request);
  ShardId shard_of(SlotId slot);
  ShardId shard_of(const std::string& key) { return shard_of(slot_of(key)); }
  std::string key_in(ShardId shard);
  std::vector<Member> members_of(ShardId shard);
  void order(const Request& request);
  void make_primary(ShardId shard, NodeId node);
  void move_away(SlotId slot);
  bool change_primary(SlotId slot, const Probe& spared, bool may_stop = true);
  int select_any(Probe& client);
  void expect_password(const std::string& accepted, const std::string& refused);
  void try_counting();
  void try_blocked_clients();
  void try_whole_database();
  void try_scan();
  void try_messages();
  void try_subscriber();
  void try_large_values();
  void try_stuck_shard();
  void try_healthy_shard(ShardId healthy, ShardId stuck, const std::vector<NodeId>& lost);
  void try_cut_link();
  void expect_cut_is_told(ShardId shard, const ClusterNode& leads, const ClusterNode& replica);
  void expect_all_is_well();
  void try_direct_requests();
  void try_strangers();
  void try_balance();

  // --- trials of features that are used together: cluster_mixed_trials.cc ---
  void try_mixtures();
  std::vector<std::string> key_of_each_shard(const std::string& name);
  void try_odd_scripts();
  void try_unused_watch();
  void try_counts();
  void try_full_memory();
  void limit_memory(uint64_t bytes, bool exceeded);
  void try_pipelines();
  void lose_replies(const Probe& client);
  void try_full_table();
  void try_frozen_primary();
  void try_replica_beside_transaction();

  // --- trials of overload: cluster_overload_trials.cc ---
  void try_burst();
  void try_slow_node();
  void try_long_search();
  std::vector<Epoch> epochs();

  // --- oracles: cluster_oracles.cc ---
  void look();
  void look_at(const ClusterNode& node, Shard& shard);
  void look_at_log(const ClusterNode& node, Shard& shard, const ReplicaCore& core);
  void compare_contents(const ClusterNode& node, Shard& shard);
  void look_at_quotes(const ClusterNode& node, Keyspace& keyspace);
  void watch_checkpoints(const ClusterNode& node, const Shard& shard);
  void look_at_map();
  static void look_at_chunks(Shard& shard, const Bytes& entries);
  bool converged();
  bool converged(ShardId shard, const std::vector<Member>& members);
  bool slots_at_rest(const ClusterMap& map);
  bool primaries_at_rest();
  bool copies_at_rest(const ClusterCore& core);
  std::string state(const ClusterNode& node);
  void describe_map(const ClusterMap& map);
  void calm();
  void expect_same_users();

  SimReactor reactor_;
  const Story story_;
  SeededRandom random_;
  SimNet net_;
  MarkCounts marks_;
  uint64_t faults_ = 0;
  std::deque<std::string> timeline_;
  std::deque<Workload> workloads_;  // The first is that of database 0.
  std::vector<std::unique_ptr<ClusterNode>> nodes_;
  std::vector<std::unique_ptr<ClusterClient>> clients_;
  std::unique_ptr<ClusterOperator> operator_;  // null: no group that elects its primary
  CoordinatorClient::Told map_told_;           // C9
  std::vector<std::unique_ptr<CoordinatorClient>> coordinator_clients_;
  std::unique_ptr<LogWriter> log_writer_;         // null: none
  std::unique_ptr<FeedReader> feed_reader_;       // likewise
  std::unique_ptr<Administrator> administrator_;  // likewise
  std::unique_ptr<Searcher> searcher_;            // likewise
  ShardId database_at_ = 0;        // the shard that had the story's database at the last look
  std::unique_ptr<Probe> orders_;  // carries the last order of a trial
  bool calm_ = false;
  bool strangers_ = false;     // Two clusters share the addresses, so `seen_` applies to neither.
  bool copy_missing_ = false;  // a disk was replaced, and it may not have everything again
  bool conflicts_on_trial_ = false;
  int64_t decisions_late_ms_ = 0;              // A trial keeps pledges open for so long.
  int64_t pledges_late_ms_ = 0;                // A trial keeps writers from pledging for so long.
  std::set<size_t> aims_;                      // the kinds of steps that get the next blows
  std::map<ShardId, Sent> first_tries_;        // the newest of each participant
  std::map<AttemptId, MonoTime> tried_at_;     // when each last had a round other than its first
  std::map<NodeId, int64_t> lonely_until_ms_;  // Only steps reach these nodes.
  std::map<NodeId, int64_t> unpaid_reads_;     // on the spot, in the present turn

  // Knobs.
  Duration read_time_ = 100us;   // what a read on the spot takes
  uint64_t mishap_percent_ = 0;  // of the steps
  std::vector<int> enabled_;     // faults
  int64_t fault_every_ms_ = 1;
  int64_t chaos_ms_ = 1;
  bool rare_recovery_faults_ = false;

  struct Contents {
    std::string host;                        // who had them first
    std::map<std::string, uint64_t> hashes;  // of the values
  };
  // What was seen of a shard, on whichever node.
  struct Seen {
    std::map<Seq, LogPosition> ledger;  // C2
    std::map<Seq, Contents> contents;   // C3
    Told told;                          // C7
    std::map<Epoch, View> views;        // C8
    Epoch newest_epoch = 0;
    Seq searched = 0;    // C15
    Epoch last_led = 0;  // what describe() tells of
  };
  std::map<ShardId, Seen> seen_;
  struct Checkpoints {
    uint64_t life = 0;
    Seq committed = 0;
    uint64_t finished = 0;
  };
  std::map<std::pair<std::string, ShardId>, Checkpoints> checkpoints_;  // C6
  std::map<std::pair<std::string, uint64_t>, uint64_t> revisions_;      // C8, of each life
  std::vector<std::string> views_;                                      // for describe()
};

}  // namespace holdfast
