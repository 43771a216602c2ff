// See shard.h.
#include "replica/shard.h"

#include <algorithm>

#include "base/assert.h"
#include "base/large_block.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/probe_room.h"
#include "replica/reads/reads.h"
#include "replica/reload.h"
#include "replica/repairs.h"
#include "replica/replica.h"
#include "replica/snapshots/snapshots.h"

namespace holdfast {
namespace {

// An effect that takes at least so many bytes is refused before it begins if they are not there.
constexpr uint64_t kProbed = 1 << 20;

// REQUIRES: the entry there is one of the log's.
LogSummary up_to(LogSummary log, const LogPosition& last) {
  std::erase_if(log.ended, [&last](const EpochEnd& end) { return end.epoch >= last.epoch; });
  log.last = last;
  return log;
}

// Room for the value, and for the log's copy of it, which may grow by as much again. What others
// have already needs none, unless it is one of several in its block: then the keyspace copies it.
void probe_memory(const Effect& effect, uint64_t string_bytes) {
  if (effect.offset + string_bytes == 0 && effect.value.size() >= LargeBlock::kLeast) {
    const auto block = LargeBlock::of(effect.value);
    if (block != nullptr && effect.value.size() >= block->size() / 2) return;
  }
  probe_room(string_bytes + 3 * effect.value.size());
}

// Returns the memory that a string takes anew when a range is written into it. Most writes take
// none, and a probe of the string's size would cost them a system call.
uint64_t room_for_range(const Effect& effect, const Object* object) {
  const uint64_t bytes = effect.value.size();
  if (object == nullptr || object->cold() || object->is_collection()) return effect.offset;
  if (object->encoding() != Encoding::kLarge) {
    return effect.offset + bytes <= object->string_size() ? 0 : effect.offset;
  }
  if (object->large()->make_room_in_place(effect.offset, bytes)) return 0;
  return std::max(effect.offset, 2 * object->string_size());
}

}  // namespace

Shard::Shard(Reactor& reactor, Engine& engine, Keyspace& keyspace, ShardOptions options)
    : reactor_(reactor),
      engine_(engine),
      keyspace_(keyspace),
      options_(std::move(options)),
      checkpoint_(reactor, engine, keyspace, options_.id, committed_),
      cold_values_(reactor, engine, keyspace, options_.id) {
  checkpoint_.on_state([this] {
    const LogSummary log = durable_log();
    checkpoint_at_ = log.last;
    log_bytes_at_start_ = engine_.log_bytes_of(options_.id);
    return CheckpointMeta{log.last.seq, checkpoint_state(log)};
  });
  checkpoint_.on_finished([this] { checkpoint_finished(); });
  checkpoint_.on_failure([this](const Status& status) { fail(status); });
}

Shard::~Shard() = default;

std::string Shard::checkpoint_state(const LogSummary& log) const {
  // Who has always been alone names nobody: whatever number its node has is right.
  if (replica_ == nullptr) return encode_checkpoint_state(log, {}, keyspace_);  // replays
  const ReplicaCore& core = replica_->core();
  return encode_checkpoint_state(
      log, core.alone() ? Membership{} : core.membership_at(log.last.seq), keyspace_);
}

// As far as it is committed, and on the device here. What is not may wait for the very room that a
// checkpoint is to make.
LogSummary Shard::durable_log() const {
  if (replica_ == nullptr) return committed_;
  if (options_.is_device) return up_to(committed_, kept_log_.trimmed_);
  const ReplicaCore& core = replica_->core();
  const Seq durable = core.durable();
  if (durable >= committed_.last.seq || durable < core.tail().base().seq) return committed_;
  const Result<LogPosition> at = core.tail().position(durable);
  return at.ok() ? up_to(committed_, at.value()) : committed_;
}

// What lies behind it is sent as the log. All that a device keeps is there.
LogSummary Shard::snapshot_base() const {
  return options_.is_device ? up_to(committed_, kept_log_.trimmed_) : committed_;
}

void Shard::set_listeners(const ChangeListeners& listeners) {
  listeners_ = listeners;
  listeners_end_ = listeners_.size();
  while (listeners_end_ > 0 && listeners_[listeners_end_ - 1] == nullptr) --listeners_end_;
}

size_t Shard::first_listener() const {
  return ChangeListener::kFeeds + (keyspace_.catalog().feeds().empty() ? 1 : 0);
}

void Shard::emit(const Effect& effect) {
  HF_ASSERT(!failed() && serves_);  // S4: commands that write are refused before they run
  const uint64_t string_bytes = effect.type == EffectType::kWriteRange
                                    ? room_for_range(effect, keyspace_.find(effect.db, effect.key))
                                    : 0;
  if (effect.value.size() + string_bytes >= kProbed) probe_memory(effect, string_bytes);
  // What the effect changes is read before the entry says that it did (K4).
  if (needs_value(effect.type) && keyspace_.cold().may_exist()) {
    keyspace_.find_value(effect.db, effect.key);
  }
  if (keyspace_.parts().cold_count() > 0) {
    const PartStore::LoadLimit limit(keyspace_.parts());  // a replica will have no choice
    load_pages(effect, keyspace_);
  }
  if (tried_ != nullptr) [[unlikely]]
    return try_effect(effect);
  HF_ASSERT(effect.type != EffectType::kRename || !keyspace_.renames().has_copies());  // N2
  if (has_key(effect.type)) {
    HF_ASSERT(moves_slots_ || !keyspace_.hides(effect.db, effect.key.slot));  // M4
    HF_ASSERT(locks_.empty() || locks_.holder(effect.db, effect.key, true) == nullptr ||
              is_feed(keyspace_.catalog().feeds(), effect.db, effect.key.bytes));  // T1
  }
  if (keyspace_.catalog().outcomes().has_quotes()) {
    endangered_.save(effect, moves_slots_, engine_.out_of_space());
  }
  const size_t first = first_listener();
  for (size_t i = first; i < listeners_end_; ++i) {
    if (listeners_[i] != nullptr) listeners_[i]->prepare(*this, effect);
  }
  if (!writer_.open()) begin_entry(EntryKind::kEffects);
  emitted_ = true;
  if (undo_.is_begun()) save_for_undo(effect);
  keyspace_.parts().defer_reads(false);  // The command cannot begin again any more.
  if (!undo_.is_begun()) {
    for (size_t i = first; i < listeners_end_; ++i) {
      if (listeners_[i] != nullptr) listeners_[i]->before(*this, effect);
    }
  }
  // Data and log would say different things if this were left half way.
  const bool emptied = [&]() noexcept {
    writer_.add(effect);
    large_values_.note(effect, last_.seq, writer_.written() - effect.value.size());
    if (!apply(effect, last_.seq, keyspace_)) return false;
    // Said in the entry too: a replay over newer images may have less in the collection than there
    // was, and could not tell when it ended.
    writer_.add(Effect::erase(effect.db, effect.key));
    return true;
  }();
  for (size_t i = listeners_end_; i > first; --i) {
    if (listeners_[i - 1] != nullptr) listeners_[i - 1]->after(*this, effect, emptied);
  }
}

// Edits of lists and streams on the device are costly once the whole undo would have cheap_bytes_.
void Shard::save_for_undo(const Effect& effect) {
  if (cheap_bytes_ == 0) return undo_.save(effect, last_.seq);
  try {
    const PartStore::OtherLimit limit(keyspace_.parts(),
                                      cheap_bytes_ - std::min(undo_.bytes(), cheap_bytes_ - 1));
    undo_.save(effect, last_.seq);
  } catch (const std::exception&) {
    keyspace_.parts().defer_reads(false);
    keep_effects();
  }
}

// The effect carries the number of the next entry, by which Undo knows what it has saved.
void Shard::try_effect(const Effect& effect) {
  HF_ASSERT(effect.type != EffectType::kRename);  // A draft has one key.
  const bool feeds = mutant(Mutant::kFeedFromTrial) && listeners_[0] != nullptr;
  if (feeds) listeners_[0]->prepare(*this, effect);
  const size_t before = tried_->size();
  try {
    append_effect(effect, tried_);
    undo_.save(effect, last_.seq + 1);
  } catch (...) {
    if (!mutant(Mutant::kRefuseSettlement)) tried_->resize(before);  // T10
    throw;
  }
  keyspace_.parts().defer_reads(false);
  [&]() noexcept { apply(effect, last_.seq + 1, keyspace_); }();
  if (feeds) listeners_[0]->after(*this, effect, false);
}

void Shard::begin_entry(EntryKind kind) {
  ++last_.seq;  // S1
  if (kind == EntryKind::kEffects) last_effects_ = last_.seq;
  if (pending_.empty()) pending_first_ = last_.seq;
  log_clock_ms_ = std::max(log_clock_ms_, now_ms_);
  writer_.begin({.kind = kind,
                 .epoch = epoch_,
                 .seq = last_.seq,
                 .log_clock_ms = log_clock_ms_,
                 .previous_crc = last_.crc});
}

Seq Shard::append(std::string_view bytes, int64_t now_ms) {
  HF_ASSERT(options_.is_device && !failed() && serves_);
  begin_command(now_ms);
  begin_entry(EntryKind::kCommand);
  writer_.add_bytes(bytes);
  end_entry();
  return last_.seq;
}

void Shard::keep_effects() {
  for (size_t i = first_listener(); emitted_ && i < listeners_end_; ++i) {
    if (ChangeListener* listener = listeners_[i]) {  // which may leave its place meanwhile
      undo_.visit([&](const Effect& effect) { listener->before(*this, effect); });
    }
  }
  undo_.keep();
}

// The entry stays, empty: the reply and the table of erases wait for its seq. A trial has none.
void Shard::undo_effects() {
  if (std::exchange(tried_, nullptr) != nullptr) return undo_.take_back(last_.seq);  // T2
  endangered_.clear();
  if (!emitted_) return undo_.keep();
  if (undo_.is_begun()) {
    undo_.take_back();
  } else {
    spoilt_ = true;
  }
  if (mutant(Mutant::kLogUndoneEffects)) return;
  writer_.drop_effects();  // S5
  large_values_.forget(last_.seq);
}

// Q2. No listener cares for these effects, and nothing undoes them any more.
void Shard::spell_out_replies() {
  if (emitted_) {
    endangered_.visit([this](const Effect& effect) {
      writer_.add(effect);
      apply(effect, last_.seq, keyspace_);
    });
  }
  endangered_.clear();
}

Seq Shard::end_command() {
  if (!endangered_.empty()) spell_out_replies();
  if (!std::exchange(emitted_, false)) return 0;
  if (run_ == 0) end_entry();
  if (spoilt_) stop_serving_spoilt();
  return last_.seq;
}

// Nothing may read the keyspace any more. What is logged is still committed, and answered.
void Shard::stop_serving_spoilt() {
  log_warning("writes that cannot be undone in memory are dropped: the shard hands over",
              {{"shard", uint64_t{options_.id}}});
  constexpr int kTries = 30;
  serves_ = false;
  checkpoint_.halt();
  snapshots_->stop_sending("this replica is about to be reloaded");
  if (events_.on_serving) events_.on_serving(false);
  reactor_.post(lifetime_.guard([this] { hand_over_spoilt(kTries); }));
}

// If no other member can take over, only a new start sets the keyspace right.
void Shard::hand_over_spoilt(int tries_left) {
  constexpr Duration kAgain = 100ms;
  if (!spoilt_ || deposed_ || failed()) return;
  if (tries_left == 0) {
    deposed_ = true;
    if (events_.on_outdated) events_.on_outdated("writes could not be undone in memory");
    return;
  }
  if (!replica_->core().hands_over()) replica_->hand_over();
  reactor_.run_after(kAgain,
                     lifetime_.guard([this, tries_left] { hand_over_spoilt(tries_left - 1); }));
}

void Shard::end_entry() {
  last_.crc = writer_.end();
  last_.epoch = epoch_;
}

void Shard::end_own_command(std::string_view what) {
  const Seq seq = end_command();
  if (seq == 0) return;
  const MonoTime now = reactor_.clock().mono();
  traces_.wrote({seq, 0, what, now, now, now});
}

// A group costs each member a write, two messages and their wake-ups, however small it is. While
// two are on their way, a third would have to wait for the devices anyway, so it grows meanwhile.
void Shard::submit(Haste haste) {
  constexpr size_t kGroupsOnTheirWay = 2, kFewBytes = 64 << 10;
  if (failed() || deposed_) return;
  if (writer_.open()) end_entry();
  if (haste == Haste::kMayGather && submitted_.size() >= kGroupsOnTheirWay && !pending_.empty() &&
      gathered_bytes() <= kFewBytes) {
    if (submit_timer_ != 0) return;
    submit_timer_ = reactor_.run_after(1ms, lifetime_.guard([this] {
      submit_timer_ = 0;
      submit();
    }));
    return;
  }
  if (submit_timer_ != 0) reactor_.cancel(std::exchange(submit_timer_, 0));
  if (checkpoint_due()) checkpoint_.start();
  checkpoint_.committed();
  if (pending_.empty()) return;
  LogGroup group{pending_first_, last_.seq, writer_.take(), large_values_.take()};
  const uint64_t bytes = group.bytes.size();
  submitted_.emplace_back(last_.seq, bytes);
  GroupTrace trace{.first = group.first, .last = group.last, .epoch = epoch_, .bytes = bytes};
  trace.logged_at = reactor_.clock().mono();
  traces_.logged(trace);
  uncommitted_bytes_ += bytes;
  brakes_.wrote(bytes);
  snapshots_->catch_ups().wrote(bytes);
  LogSlice slice{replica_->core().last(), group.bytes, last_};
  replica_->propose(std::move(group), std::move(slice));
}

// Entries that are not committed stay in the log however many checkpoints there are. They may wait
// for long: for other members, or at a fenced shard for its next epoch.
bool Shard::checkpoint_due() const {
  if (!engine_.info().wants_checkpoints || checkpoint_.running()) return false;
  if (committed_.last.seq == 0) return false;  // nothing could be covered
  if (options_.is_device) {
    return kept_log_.frees_room_now() && replica_->core().durable() >= kept_log_.trimmed_to();
  }
  if (engine_.found_damage()) return true;
  const ReplicaCore& core = replica_->core();
  if (has_others() || (core.role() == Role::kFenced && committed_.last.seq < core.last().seq)) {
    if (std::min(committed_.last.seq, core.durable()) <= kept_log_.retired_.seq) return false;
  }
  return changes_since_checkpoint() > options_.checkpoint_entries ||
         engine_.log_bytes_of(options_.id) >= log_bytes_kept_ + options_.checkpoint_log_bytes ||
         engine_.wants_checkpoint(options_.id) || checkpoint_.would_free_room() ||
         checkpoint_.has_many_renames();
}

// The log since the checkpoint before this one is kept for members that are behind.
void Shard::checkpoint_finished() {
  if (!engine_.info().wants_checkpoints) return;  // such an engine keeps no log
  if (kept_log_.frees_room() && checkpoint_at_.seq == kept_log_.trimmed_to() &&
      --kept_log_.checkpoints_left_ == 0) {
    kept_log_.hurries_ = false;
  }
  if (replica_ == nullptr) {
    engine_.release_prefix(options_.id, checkpoint_at_.seq, [](const Status&) {});
    return;
  }
  // Who lacks what was trimmed of a device begins behind it.
  const bool at_once = options_.is_device || !has_others();
  if (at_once) releasable_ = checkpointed_ = checkpoint_at_;
  const uint64_t before = engine_.log_bytes_of(options_.id);
  log_bytes_kept_ = log_bytes_at_start_;
  engine_.retire_prefix(options_.id, releasable_.seq);
  log_shrank(before);
  kept_log_.retire(releasable_);
  releasable_ = std::exchange(checkpointed_, checkpoint_at_);
}

void Shard::release_log(const LogPosition& upto) {
  const uint64_t before = engine_.log_bytes_of(options_.id);
  snapshots_->log_released(upto.seq);
  replica_->step(Released{upto});
  if (upto.seq > 0) engine_.release_prefix(options_.id, upto.seq, [](const Status&) {});
  log_shrank(before);
}

void Shard::log_shrank(uint64_t from_bytes) {
  const uint64_t gone = from_bytes - std::min(from_bytes, engine_.log_bytes_of(options_.id));
  log_bytes_kept_ -= std::min(log_bytes_kept_, gone);
  log_bytes_at_start_ -= std::min(log_bytes_at_start_, gone);
}

void Shard::committed(const LogPosition& upto) {
  HF_ASSERT(upto.seq >= committed_.last.seq);  // S2
  if (upto.seq > committed_.last.seq) committed_.advance(upto);
  while (!submitted_.empty() && submitted_.front().first <= upto.seq) {
    uncommitted_bytes_ -= submitted_.front().second;
    submitted_.pop_front();
  }
  if (serves_) traces_.committed(upto.seq, reactor_.clock().mono(), reactor_.clock().wall_ms());
  checkpoint_.committed();
  snapshots_->committed();
  reads_->on_applied();
  if (events_.on_commit) events_.on_commit();
}

// --- what the replica decides ---

// Whatever an earlier one had under way is dropped.
void Shard::start_applier() {
  applier_ = std::make_unique<LogApplier>(LogApplier::Host{
      reactor_, engine_, keyspace_, cold_values_, options_.id, replica_->core(),
      [this] { on_committed(replica_->core().committed()); },
      [this](const Status& status) { on_log_damaged(status); }, [this] { return memory_behind; }});
}

bool Shard::applies() const {
  return reload_ != nullptr || (!deposed_ && last_.seq < replica_->core().committed().seq &&
                                !failed() && !snapshots_->installing() && !repairs_->holds_up());
}

// Takes a step through entries that are committed, and not this primary's own. True: all are
// applied.
bool Shard::apply_upto(Seq seq) {
  Status applied;
  try {
    applied = applier_->step(&committed_, seq);
  } catch (const ValueUnreadable&) {
    // The same entries are applied again when the value is there, over what they did already.
    repairs_->hold_up(true);
    set_whole(false);
    return false;
  }
  if (!applied.ok()) {
    if (!deposed_) fail(applied);
    return false;
  }
  log_clock_ms_ = std::max(log_clock_ms_, applier_->log_clock_ms());
  const Seq before = std::exchange(last_, committed_.last).seq;
  if (last_.seq == seq) return true;
  if (last_.seq > before) {
    committed(last_);
    repairs_->applied();
  }
  return false;
}

// It has no effects: there is nothing to apply.
void Shard::after_own_entry() {
  if ((serves_ || spoilt_) && last_.seq < replica_->core().last().seq)
    last_ = replica_->core().last();
}

std::vector<LogGroup::Large> Shard::on_received(std::string_view entries) {
  if (failed() || deposed_ || snapshots_->installing()) return {};
  applier_->received(entries.size());
  LargeValues large;
  visit_entries(entries, [&](const EntryHeader& header, std::string_view entry) {
    if (header.length < LogGroup::kLarge) return true;
    const Status read = read_checked_effects(entry, keyspace_, [&](const Effect& effect) {
      const ptrdiff_t at = effect.value.empty() ? 0 : effect.value.data() - entries.data();
      large.note(effect, header.seq, static_cast<uint64_t>(at));
    });
    return read.ok();
  });
  return large.take();
}

void Shard::on_committed(const LogPosition& upto) {
  if (failed() || deposed_ || snapshots_->installing() || repairs_->holds_up()) return;
  if (last_.seq < upto.seq && !apply_upto(upto.seq)) return;
  committed(upto);
  set_whole(true);
  repairs_->applied();
  // A change of members may have been logged while the entries before it were applied.
  if (serves_ || spoilt_ || !replica_->core().ready() || last_ != replica_->core().last()) return;
  epoch_ = replica_->core().epoch();
  serves_ = true;
  checkpoint_.set_all_committed(false);
  if (events_.on_serving) events_.on_serving(true);
}

void Shard::on_copy(NodeId at, Seq upto) {
  if (!serves_) return;
  const MonoTime now = reactor_.clock().mono();
  if (at == replica_->core().self().node) {
    traces_.flushed(upto, now);
  } else {
    traces_.copied(at, upto, now);
  }
}

void Shard::on_role(Role role) {
  if (role == Role::kPrimary) kept_log_.led_from_ = replica_->core().committed().seq;
  snapshots_->role_changed();
  if ((!serves_ && !spoilt_) || role == Role::kPrimary) return;
  if (role == Role::kPoisoned && !has_others()) return;  // fail() tells clients more
  serves_ = false;
  const bool is_wrong = std::exchange(spoilt_, false) || last_effects_ > committed_.last.seq;
  // A shard whose store has failed is told of that a moment later.
  const bool goes_on = role != Role::kPoisoned && events_.on_outdated;
  if (is_wrong || (!goes_on && last_.seq > committed_.last.seq)) deposed_ = true;
  if (events_.on_serving) events_.on_serving(false);
  if (!goes_on) return;
  if (is_wrong && mutant(Mutant::kRestartDeposed)) return events_.on_outdated("deposed");
  drop_uncommitted();
  if (is_wrong && !mutant(Mutant::kKeepUncommitted)) reload();
  deposed_ = reload_ != nullptr;
}

void Shard::on_send_snapshot(const Member& to) {
  if (!spoilt_) snapshots_->send_to(to);
}

void Shard::on_snapshot(const Message& message) {
  if (!failed() && !deposed_) snapshots_->receive(message);
}

// --- damage ---

void Shard::start_repairs() {
  repairs_ = std::make_unique<Repairs>(
      Repairs::Host{reactor_, engine_, keyspace_, checkpoint_, *replica_, options_.id, committed_,
                    [this] { return exact(); }, [this] { return serves_; },
                    [this] { on_committed(replica_->core().committed()); }, options_.hooks,
                    [this] { give_up_copy(); }});
  cold_values_.on_part_damaged([this] { on_part_damaged(); });
  cold_values_.on_damaged(
      [this](DbId db, std::string_view key, RecordRef ref, const Repairs::Done& done) {
        repairs_->want(db, key, ref, done);
      });
  checkpoint_.on_damaged([this](DbId db, const KeyRef& key, RecordRef ref) {
    repairs_->want(db, key.bytes, ref, {});
  });
  for (const MissingRecord& one : missing_) repairs_->want_missing(one.db, one.key, one.ref);
  missing_.clear();
}

// The next start misses the key, and gets it from the others (Repairs). A replica may have stopped
// in the middle of an entry. A primary goes on answering with errors unless another copy has
// everything.
void Shard::on_part_damaged() {
  if (failed() || deposed_ || !has_others() || !events_.on_outdated) return;
  const auto has_all = [this](const PeerStatus& peer) {
    return peer.state == "replicating" && peer.durable >= commit_seq();
  };
  if (!serves_) {
    deposed_ = true;
    checkpoint_.halt();
  } else if (!accepts_writes() || std::ranges::none_of(replica_->core().peer_status(), has_all)) {
    return;
  }
  reactor_.post(lifetime_.guard([this] { events_.on_outdated("a part of a value is damaged"); }));
}

// The store is marked as an unfinished snapshot leaves it, so the next start asks for a whole one.
void Shard::give_up_copy() {
  if (serves_) return on_part_damaged();  // it comes back as a replica
  if (std::exchange(deposed_, true)) return;
  log_error(
      "a damaged value is too large to be repaired by itself: the group has to send everything",
      {{"shard", uint64_t{options_.id}}});
  checkpoint_.give_up_copy(members_, lifetime_.guard([this](const Status& status) {
    if (!status.ok()) return fail(status);
    if (events_.on_outdated) events_.on_outdated("a part of a value is damaged");
  }));
}

// Records may be newer than the checkpoint that they were found in: since the start the keyspace
// has come to what it shows when it has everything that was committed at a moment after that. So
// says the commit index of a leader that has committed an entry of its own epoch.
bool Shard::exact() {
  if (failed() || deposed_ || spoilt_ || snapshots_->installing()) return false;
  const ReplicaCore& core = replica_->core();
  const Seq told = core.leader_commit();
  const LogPosition& applied = committed_.last;
  if (serves_ || (told != 0 && told <= applied.seq && applied.epoch == core.epoch())) exact_ = true;
  return exact_;
}

// Other members have a copy, or are being given one.
bool Shard::has_others() const { return replica_->core().has_others(); }

bool Shard::holds_lease() const { return replica_->holds_lease(); }

void Shard::on_confirmed() {
  if (events_.on_commit) events_.on_commit();
}

void Shard::on_read_ready(uint64_t token, bool ok) { reads_->on_ready(token, ok); }

void Shard::on_reads(const Message& message) { reads_->receive(message); }

bool Shard::accepts_writes() const { return !failed() && serves_ && replica_->accepting(); }

bool copies_are_full(const Shard& shard) {
  return shard.serves() && shard.replica()->core().copies_are_full();
}

Epoch Shard::epoch() const { return replica_->core().epoch(); }

bool Shard::shows_committed() {
  return !serves_ && replica_->core().whole() && !repairs_->holds_up() && exact();
}

// Without its whole state this replica may follow, and nothing else.
void Shard::set_whole(bool whole) {
  if (replica_->core().whole() != whole) replica_->step(StateWhole{whole});
}

void Shard::on_repair(const Message& message) { repairs_->receive(message); }

// Who serves has applied all of its log: what of it cannot be read is not sent to others, who get
// a snapshot. Who follows may need it: its next start cuts the log there.
void Shard::on_log_damaged(const Status& status) {
  log_error("an entry of the log cannot be read back", {{"reason", status.message()}});
  if (serves_ || failed() || deposed_) return;
  deposed_ = true;
  if (events_.on_outdated) events_.on_outdated("its log is damaged");
}

void Shard::disconnected(const Member& member) {
  if (snapshots_ != nullptr) snapshots_->disconnected(member);
}

void Shard::fail(const Status& status) {
  if (failed()) return;
  failure_ = status;
  if (events_.on_failure) events_.on_failure(failure_);
}

void Shard::end() {
  deposed_ = true;
  kept_log_.release_all();
  replica_->step(LogHeld{});
  replica_->end();
  snapshots_.reset();
  reload_.reset();
  start_applier();
  repairs_->forget();
  checkpoint_.begin_tracking(0);  // forgets what it had listed
  keyspace_.clear();
  traces_ = {};
  std::string().swap(pending_);  // an assignment would keep the buffer
  submitted_.clear();
  free_memory();
}

void Shard::free_memory() {
  constexpr uint32_t kKeysPerTurn = 4096;
  if (!keyspace_.garbage().collect(kKeysPerTurn)) return;
  reactor_.post(lifetime_.guard([this] { free_memory(); }));
}

}  // namespace holdfast
