// How a shard starts: its records are loaded, and the log behind them is given to its replica. Of a
// store that has always been alone all of the log is committed, and replayed at once. Who finds
// damage that others have copies of gives up as little as it may.
#include "replica/shard.h"

#include <optional>

#include "base/assert.h"
#include "base/log.h"
#include "replica/consensus/elected_core.h"
#include "replica/reads/reads.h"
#include "replica/record_loader.h"
#include "replica/reload.h"
#include "replica/repairs.h"
#include "replica/replica.h"
#include "replica/snapshots/snapshots.h"
#include "store/effects/entry_replay.h"

namespace holdfast {
namespace {

Status other_entry() {
  return Status::corrupt("the checkpoint's state is of another entry than the checkpoint");
}

// What an operator can do about a damaged store that others have copies of.
Status with_advice(const Status& status, bool in_group) {
  if (status.code() != Code::kCorrupt || !in_group) return status;
  return Status::corrupt(status.message() +
                         ". The group has copies: empty data.dir and start this node again. "
                         "The primary then sends it a new copy");
}

// A member of a group gives up what is damaged and can be had from the others, as little as it may.
Result<std::vector<RecoveredShard>> salvage_store(Engine& engine, ShardId id, const Status& damage,
                                                  Salvage how) {
  Result<std::vector<RecoveredShard>> salvaged = engine.salvage(id, how);
  if (salvaged.status().code() == Code::kInvalid) return damage;
  if (!salvaged.ok()) return salvaged.status();
  log_error(how == Salvage::kCutLog
                ? "the log is damaged: what follows is given up, and the group has to send it"
                : "the store is damaged: it is emptied, and the group has to send everything",
            {{"reason", damage.message()}});
  return salvaged;
}

// A copy that was given up stays marked as useless until its next checkpoint. If it is refilled
// from the primary's log, nothing else would start one, and each start would empty it again.
void unmark_when_trusted(Reactor& reactor, Shard& shard, const std::shared_ptr<const bool>& alive) {
  constexpr Duration kPollInterval = 20ms;
  reactor.run_after(kPollInterval, [&reactor, &shard, alive] {
    if (!*alive || shard.replica() == nullptr || shard.snapshots() == nullptr) return;
    if (shard.checkpoint().finished_seq() != 0) return;
    if (shard.replica()->core().trusted() && shard.commit_seq() != 0) shard.checkpoint().start();
    unmark_when_trusted(reactor, shard, alive);
  });
}

}  // namespace

Result<std::vector<RecoveredShard>> open_store(Engine& engine, ShardId id, bool in_group) {
  Result<std::vector<RecoveredShard>> opened = engine.open();
  if (opened.ok()) return opened;
  if (opened.status().code() != Code::kCorrupt || !in_group) return opened.status();
  opened = salvage_store(engine, id, opened.status(), Salvage::kCutLog);
  if (!opened.ok() && opened.status().code() == Code::kCorrupt) {
    opened = salvage_store(engine, id, opened.status(), Salvage::kEmpty);
  }
  if (!opened.ok()) return with_advice(opened.status(), in_group);
  return opened;
}

Result<RecoveryReport> open_and_recover(Shard& shard, bool whole) {
  Result<std::vector<RecoveredShard>> opened =
      open_store(shard.engine(), shard.id(), shard.in_group());
  if (!opened.ok()) return opened.status();
  RecoveredShard found = recovered_shard(opened.value(), shard.id());
  if (!whole) found.hard_state.distrusted = true;
  return shard.recover(found);
}

Result<RecoveryReport> Shard::recover(const RecoveredShard& own) {
  HF_ASSERT(own.shard == options_.id);
  const MonoTime start_time = reactor_.clock().mono();
  Status status = load(own);
  if (status.code() == Code::kCorrupt && others_have_it(members_) && !options_.shares_store) {
    const auto emptied = salvage_store(engine_, options_.id, status, Salvage::kEmpty);
    if (emptied.ok()) {
      forget_all();
      status = load(recovered_shard(emptied.value(), options_.id));
    } else {
      status = emptied.status();
    }
  }
  if (!status.ok()) return with_advice(status, others_have_it(members_));
  recovery_.milliseconds = (reactor_.clock().mono() - start_time) / 1ms;
  return recovery_;
}

void Shard::loaded(uint64_t bytes) {
  constexpr uint64_t kTellBytes = 1 << 20;
  loaded_bytes_ += bytes;
  if (loaded_bytes_ >= kTellBytes && options_.loading) {
    options_.loading(std::exchange(loaded_bytes_, 0));
  }
}

bool Shard::others_have_it(const Membership& named) const {
  return options_.replica.coordinated || named.voters.size() + named.learners.size() > 1;
}

void Shard::forget_all() {
  keyspace_.clear();
  while (keyspace_.garbage().collect(1 << 20)) {
  }
  forget_layout(keyspace_);
  committed_ = {};
  members_ = {};
  missing_.clear();
}

Status Shard::load(const RecoveredShard& recovered) {
  bool whole = true;
  Status status =
      load_checkpoint_state(recovered.checkpoint.state, &committed_, &members_, keyspace_, &whole);
  if (!status.ok()) return status;
  if (!whole) return join_emptied(recovered);
  status = load_records(recovered);
  if (!status.ok()) return status;
  try {
    return join(recovered, true);
  } catch (const ValueUnreadable& unreadable) {
    return Status::corrupt(unreadable.what());
  }
}

Status Shard::load_records(const RecoveredShard& recovered) {
  // A cluster's shard has only some slots, and room in the others would never be given back.
  if (!options_.replica.coordinated) {
    for (const auto& [db, count] : recovered.records) keyspace_.reserve(db, count);
  }
  // The log comes behind the records, and what it changes stays in memory.
  const auto is_short = [this] {
    return options_.memory_is_short && options_.memory_is_short(engine_.log_bytes());
  };
  RecordLoader loader(keyspace_, recovered.checkpoint.seq, is_short, true);
  Status status;
  const Engine::RecordVisitor add = [&](const RecordKey& record, std::string_view image) {
    status = loader.add(record, image);
    loaded(image.size());
    return status.ok();
  };
  const Status visited =
      !others_have_it(members_)
          ? engine_.visit_records(options_.id, add)
          : engine_.visit_records(
                options_.id, add, [this](const RecordKey& record, const Status& damage) {
                  log_error("a record is damaged; the group has to send it",
                            {{"reason", damage.message()}});
                  missing_.push_back({record.db, std::string(record.key), record.ref});
                });
  if (status.ok()) status = visited;
  if (status.ok()) {
    status = loader.finish(engine_, options_.id, others_have_it(members_) ? &missing_ : nullptr);
  }
  if (!status.ok()) return status;
  recovery_.records = loader.count();
  checkpoint_.begin_tracking(recovered.checkpoint.seq);
  loader.replace_newer();
  return {};
}

// A snapshot was to take the place of everything, and is not whole: what is there is of no use, and
// neither is this replica's word on what it has acknowledged (SnapshotReceiver).
Status Shard::join_emptied(RecoveredShard recovered) {
  if (!in_group()) {
    return Status::invalid(
        "the store holds a part of a snapshot, which only the other members of its group can "
        "complete: start it as one of them");
  }
  log_warning("the store holds a part of a snapshot, and waits for a whole one", {});
  const auto failed = [this](const Status& status) {
    if (!status.ok()) fail(status);
  };
  for (int db = 0; db < kDbCount; ++db) {
    engine_.erase_database(options_.id, static_cast<DbId>(db), failed);
  }
  if (recovered.last_seq != 0) engine_.truncate_suffix(options_.id, 0, failed);
  if (!engine_.info().refs) {  // which has erased the records in place
    engine_.finish_checkpoint(options_.id, {0, encode_unfinished_state(members_)}, failed);
  }
  checkpoint_.begin_tracking(0);
  recovered.checkpoint.seq = recovered.first_seq = recovered.last_seq = 0;
  unmark_when_trusted(reactor_, *this, lifetime_.alive());
  return join(recovered, false);
}

// Entries that are not of the checkpoint's log lie before it, if it is a snapshot's that was
// installed a moment before a crash.
Status Shard::drop_replaced_log(const RecoveredShard& recovered) {
  const LogPosition& base = committed_.last;
  if (recovered.last_seq == 0 || recovered.first_seq > base.seq) return {};
  bool same = false;
  if (recovered.last_seq >= base.seq) {
    const Status read =
        engine_.read_log(options_.id, base.seq, base.seq, [&](Seq, std::string_view entry) {
          const Result<EntryHeader> header = read_entry_header(entry);
          same = header.ok() && position_of(header.value()) == base;
          return false;
        });
    if (!read.ok()) return read;
  }
  if (!same) engine_.release_prefix(options_.id, base.seq, [](const Status&) {});
  return {};
}

// Where the log leads, behind the checkpoint, and which members it names last. Of what cannot be
// read nothing is kept.
Status Shard::read_positions(const RecoveredShard& recovered, LogSummary* log, Membership* newest) {
  if (recovered.last_seq <= log->last.seq) return {};
  Status chained;
  Status read = engine_.read_log(
      options_.id, log->last.seq + 1, recovered.last_seq, [&](Seq, std::string_view entry) {
        const Result<EntryHeader> header = read_entry_header(entry);
        chained = header.status();
        if (!chained.ok()) return false;
        if (header.value().previous_crc != log->last.crc) {
          chained = Status::corrupt("log entry " + std::to_string(log->last.seq + 1) +
                                    " does not follow the one before");
          return false;
        }
        log->advance(position_of(header.value()));
        if (const auto named = members_named(header.value(), entry)) *newest = *named;
        loaded(entry.size());
        return true;
      });
  if (read.ok()) read = chained;
  if (read.code() != Code::kCorrupt) return read;
  const Status cut = engine_.cut_log(options_.id, log->last.seq);
  if (cut.code() == Code::kInvalid) return read;
  log_error("the log is damaged: what follows is given up, and the group has to send it",
            {{"reason", read.message()}, {"kept", log->last.seq}});
  return cut;
}

// Who was never one of several may be told so now, or not: it goes on where it was. What others
// have a part in is applied when they say that it is committed.
Status Shard::join(const RecoveredShard& recovered, bool trusted) {
  if (Status status = drop_replaced_log(recovered); !status.ok()) return status;
  if (committed_.last.seq != recovered.checkpoint.seq) return other_entry();
  ReplicaState state{recovered.hard_state, committed_.last, committed_, trusted, missing_.empty()};
  state.alone = was_always_alone(recovered);
  Membership newest = members_;
  if (Status single = check_single(recovered); !single.ok()) return single;
  if (state.alone || options_.was_single) {
    if (Status status = replay(recovered); !status.ok()) return status;
    state.log = committed_;
    if (checkpoint_at_.seq > state.base.seq) state.base = checkpoint_at_;
    // The group may have a primary already, so this replica does not lead before it is told to
    // (Found), unless it has voted for itself to take in members. The same holds for a learner that
    // has got only the entries from before the first change of members.
    if (state.alone && in_group() && recovered.hard_state.voted_for == 0) {
      state.alone = false;
      state.base = committed_.last;
    }
  } else {
    const Status status = read_positions(recovered, &state.log, &newest);
    if (!status.ok()) return status;
    if (state.log.last.seq < recovered.last_seq) state.hard_state.distrusted = true;
  }
  return start_replica(std::move(state), newest);
}

Status Shard::replay(const RecoveredShard& recovered) {
  const Seq to = recovered.last_seq;
  Status status;
  for (uint64_t bytes = 0; status.ok() && committed_.last.seq < to;) {
    if (should_empty_memory(bytes)) {
      bytes = 0;
      status = empty_memory();
    } else {
      bytes += fetch_for_replay(to);
      status = replay_some(to, &bytes);
    }
  }
  return status;
}

bool Shard::should_empty_memory(uint64_t replayed_bytes) const {
  constexpr uint64_t kLeastBytes = 16 << 20;
  return replayed_bytes >= kLeastBytes && options_.turn && !checkpoint_.is_held() &&
         options_.memory_is_short && options_.memory_is_short(0);
}

// Reads the cold values of the next entries side by side, and returns their size.
uint64_t Shard::fetch_for_replay(Seq to) {
  if (!options_.turn || keyspace_.cold().count() + keyspace_.parts().cold_count() == 0) return 0;
  ColdValues::Ahead ahead(cold_values_);
  (void)engine_.read_log(options_.id, committed_.last.seq + 1, to,
                         [&ahead](Seq, std::string_view entry) { return ahead.add(entry); });
  while (cold_values_.fetching() > 0) options_.turn();
  return ahead.value_bytes();
}

// Goes up to that entry, but stops if memory is short, or before an entry that needs a cold value.
Status Shard::replay_some(Seq to, uint64_t* bytes) {
  EntryReplay entries(keyspace_, committed_);
  Status applied;
  const auto add = [&](Seq, std::string_view entry) {
    bool lacks = false;
    if (options_.turn && entries.count() > 0) {
      visit_cold_values(
          entry, keyspace_, [&lacks](DbId, const Object&) { lacks = true; },
          [&lacks](Part&) { lacks = true; });
    }
    if (lacks) return false;
    applied = entries.add(entry);
    loaded(entry.size());
    *bytes += entry.size();
    return applied.ok() && !should_empty_memory(*bytes);
  };
  Status status = engine_.read_log(options_.id, committed_.last.seq + 1, to, add);
  if (status.ok()) status = applied;
  if (status.ok()) status = entries.flush();
  committed_ = entries.log();
  log_clock_ms_ = std::max(log_clock_ms_, entries.log_clock_ms());
  recovery_.entries += entries.count();
  return status;
}

// What was replayed is written to records, so that the memory that its values take can be had back.
Status Shard::empty_memory() {
  constexpr int64_t kBudgetUs = 10'000'000;
  if (!cold_values_.supported()) return {};
  std::optional<Status> ended;
  checkpoint_.set_all_committed(true);
  checkpoint_.start([&ended](const Status& status) { ended = status; });
  while (!ended) options_.turn();
  checkpoint_.set_all_committed(false);
  keyspace_.parts().collect(UINT64_MAX);
  cold_values_.cool(UINT64_MAX, kBudgetUs);
  return *ended;
}

// No other store has a part of this one: no member was ever named, and nothing was promised, unless
// the first change of members was begun a moment before the end. A new store that is meant for a
// group waits for its members.
bool Shard::was_always_alone(const RecoveredShard& recovered) {
  const Epoch promised = recovered.hard_state.promised_epoch;
  if (options_.replica.coordinated || !members_.voters.empty()) return false;
  if (promised > 1 || recovered.hard_state.distrusted) return false;
  const Seq first = std::max(recovered.first_seq, recovered.checkpoint.seq + 1);
  if (recovered.last_seq < first) return !in_group() || recovered.checkpoint.seq != 0;
  bool named = false;
  (void)engine_.read_log(options_.id, first, promised == 0 ? first : recovered.last_seq,
                         [&named](Seq, std::string_view entry) {
                           const Result<EntryHeader> header = read_entry_header(entry);
                           named = header.ok() && (header.value().kind == EntryKind::kMembers ||
                                                   header.value().kind == EntryKind::kEpochStart);
                           return !named;
                         });
  return !named;  // what cannot be read is for replay() to tell
}

Status Shard::check_single(const RecoveredShard& recovered) const {
  if (!options_.was_single || recovered.hard_state.promised_epoch == 0) return {};
  Membership newest = members_;
  const Seq first = std::max(recovered.first_seq, recovered.checkpoint.seq + 1);
  if (recovered.last_seq >= first) {
    const Status read = engine_.read_log(
        options_.id, first, recovered.last_seq, [&newest](Seq, std::string_view entry) {
          const Result<EntryHeader> header = read_entry_header(entry);
          if (!header.ok()) return false;  // replay() tells of it
          if (const auto named = members_named(header.value(), entry)) newest = *named;
          return true;
        });
    if (!read.ok()) return read;
  }
  if (newest.voters.size() + newest.learners.size() <= 1) return {};
  return Status::invalid(
      "this store is one of several copies: make a single server of it first, as "
      "docs/GROUPS.md says");
}

// What is wrong with starting this store so, if it belongs to others, too. `named`: with its
// members.
Status Shard::check_owner(const Membership& named, const Member& self) const {
  std::string numbers;
  for (const std::vector<Member>* members : {&named.voters, &named.learners}) {
    for (const Member& member : *members) {
      // A cluster's coordinators give numbers anew to what was a group's.
      const bool other = member.node != self.node && !options_.replica.coordinated;
      if (member.store == self.store && other) {
        return Status::invalid("this store is that of node " + std::to_string(member.node) +
                               " of its group; cluster.node says " + std::to_string(self.node));
      }
      numbers += (numbers.empty() ? "" : ", ") + std::to_string(member.node);
    }
  }
  if (in_group() || !others_have_it(named)) return {};
  return Status::invalid(
      "this store is one of several copies (nodes " + numbers +
      "), and may lack writes that the others have answered. Start it as a member of its group, as "
      "before: cluster.replication, cluster.node, cluster.members. If the others are lost for "
      "good, "
      "`holdfast rescue` makes a store of its own of it");
}

Status Shard::start_replica(ReplicaState state, const Membership& newest) {
  Random& random = options_.random != nullptr ? *options_.random : own_random_;
  ReplicaOptions replica = options_.replica;
  replica.shard = options_.id;
  if (replica.self.store == 0) replica.self.store = engine_.identity();
  if (replica.self.store == 0) replica.self.store = random.next() | 1;
  if (!replica.self.valid()) {  // a single server's number is what it was, if it has one
    const auto own = std::ranges::find(newest.voters, replica.self.store, &Member::store);
    replica.self.node = own != newest.voters.end() ? own->node : 1;
  }
  if (Status owner = check_owner(newest, replica.self); !owner.ok()) return owner;
  last_ = checkpointed_ = releasable_ = committed_.last;
  kept_log_.begin_behind(state.base);
  ReplicaOwner& owner = *this;
  replica_ = std::make_unique<Replica>(reactor_, engine_, random, owner, options_.hooks);
  checkpoint_.on_durable([this] { return replica_->core().durable(); });
  start_snapshots(random);
  replica_->start(replica, std::move(state), members_);
  serves_ = replica_->core().ready();
  checkpoint_.set_all_committed(!serves_);  // see take_state()
  reads_ = std::make_unique<Reads>(
      Reads::Host{reactor_, keyspace_, *replica_, options_.hooks, committed_, serves_});
  start_repairs();
  start_applier();
  return {};
}

// --- another state in place of this one ---

// What is in the log may still be committed, and is then applied like any other primary's entries.
void Shard::drop_uncommitted() {
  if (last_.seq == committed_.last.seq) return;
  if (writer_.open()) end_entry();
  writer_.take();
  large_values_.take();
  submitted_.clear();
  uncommitted_bytes_ = last_effects_ = 0;
  traces_.forget_writes();
  keyspace_.renames().forget_behind(committed_.last.seq);
  last_ = committed_.last;
}

void Shard::reload() {
  log_warning("deposed with writes that are not committed: the shard is reloaded from its store",
              {{"shard", uint64_t{options_.id}}});
  replica_->set_absent(true);
  repairs_->forget();
  const auto done = [this, began_at = reactor_.clock().mono()](const Status& status) {
    reload_.reset();
    if (!status.ok()) {
      log_error("the shard cannot be reloaded", {{"reason", status.message()}});
      if (events_.on_outdated) events_.on_outdated("a shard could not be reloaded");
      return;
    }
    log_info("reloaded", {{"shard", uint64_t{options_.id}},
                          {"ms", (reactor_.clock().mono() - began_at) / 1ms}});
    deposed_ = false;
    checkpoint_.go_on();
    replica_->set_absent(false);
    on_committed(replica_->core().committed());
  };
  const auto memory_is_short = [this] {
    return options_.memory_is_short && options_.memory_is_short(0);
  };
  reload_ =
      std::make_unique<Reload>(Reload::Host{reactor_, engine_, keyspace_, cold_values_, checkpoint_,
                                            options_.id, replica_->core(), memory_is_short, done},
                               committed_.last);
}

void Shard::start_snapshots(Random& random) {
  SnapshotHost host{reactor_,  engine_, keyspace_,   cold_values_, checkpoint_,
                    *replica_, random,  options_.id, committed_,   options_.hooks};
  host.catch_up = {options_.checkpoint_log_bytes, [this](bool pause) { slowed_ = pause; }};
  host.base = [this] { return snapshot_base(); };
  host.state = [this](const LogSummary& base) { return checkpoint_state(base); };
  host.brake = [this] { return brakes_.begin(keyspace_.parts().bytes()); };
  host.applied = [this] { return last_.seq; };
  host.memory_is_short = [this] { return options_.memory_is_short && options_.memory_is_short(0); };
  host.forget_state = [this] { forget_state(); };
  host.take_state = [this](const LogSummary& log, const Membership& members) {
    take_state(log, members);
  };
  host.start_anew = [this](std::string_view why) {
    if (events_.on_outdated) events_.on_outdated(why);
  };
  host.store_failed = [this](const Status& status) { fail(status); };
  snapshots_ = std::make_unique<Snapshots>(std::move(host));
}

void Shard::forget_state() {
  kept_log_.release_all();
  start_applier();
  keyspace_.clear();
  repairs_->forget();
  exact_ = false;
}

// The keyspace and the store have it, and changes are tracked. What follows is as after a start.
void Shard::take_state(const LogSummary& log, const Membership& members) {
  HF_ASSERT(!serves_ && log.last.seq >= committed_.last.seq);  // S2
  committed_ = log;
  last_ = checkpointed_ = releasable_ = checkpoint_at_ = log.last;
  kept_log_.begin_behind(log.last);
  log_bytes_kept_ = 0;
  // Objects may be ahead of the log by more than the log has room for. They are committed, so the
  // checkpoints that make room need not wait until the log has reached them.
  checkpoint_.set_all_committed(true);
  checkpoint_.go_on();
  replica_->step(SnapshotInstalled{log, members});
  set_whole(true);
  committed(log.last);
}

}  // namespace holdfast
