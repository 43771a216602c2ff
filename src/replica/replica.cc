// See replica.h.
#include "replica/replica.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "replica/consensus/coordinated_core.h"
#include "replica/consensus/elected_core.h"
#include "replica/consensus/forks.h"

namespace holdfast {
namespace {

constexpr Duration kTick = 20ms;

// Whether the core may append an entry of its own, or give up the lead because all is committed.
// For both it has to know of the entries that its owner has gathered in this turn. Even during a
// handover there may be some: a read logs the erasure of an expired key.
bool needs_all_entries(const ReplicaCore& core, const Event& event) {
  if (const auto* received = std::get_if<Received>(&event)) {
    return core.hands_over() || std::holds_alternative<Fence>(received->message.body);
  }
  if (std::holds_alternative<Written>(event)) return core.hands_over();
  return std::holds_alternative<ChangeMembers>(event) || std::holds_alternative<HandOver>(event);
}

}  // namespace

Replica::Replica(Reactor& reactor, Engine& engine, Random& random, ReplicaOwner& owner,
                 ReplicaHooks hooks)
    : reactor_(reactor),
      engine_(engine),
      random_(random),
      owner_(owner),
      hooks_(std::move(hooks)) {}

void Replica::start(const ReplicaOptions& options, ReplicaState state, Membership members) {
  HF_ASSERT(core_ == nullptr);
  shard_ = options.shard;
  silence_ = options.silence;
  logged_ = state.log.last.seq;
  if (options.coordinated) {
    core_ = std::make_unique<CoordinatedCore>(options, std::move(state), *this, random_, now());
  } else {
    core_ = std::make_unique<ElectedCore>(options, std::move(state), std::move(members), *this,
                                          random_, now());
  }
  lease_end_ = core_->lease_end();
  tick_later();
}

// Nothing becomes of time where there are no others.
void Replica::tick_later() {
  if (ticking_ || failed_ || core_->alone()) return;
  ticking_ = true;
  reactor_.run_after(kTick, lifetime_.guard([this] {
    ticking_ = false;
    step(Tick{});
    evict_old_entries();
    tick_later();
  }));
}

// Entries that were committed seconds ago are rarely wanted again, and the device has them.
void Replica::evict_old_entries() {
  constexpr Duration kAgeTime = 5s;
  if (now() - aged_at_ >= kAgeTime) {
    aged_at_ = now();
    old_ = std::exchange(aging_, core_->committed().seq);
  }
  if (!followed_) core_->evict_log(old_);
}

LogPosition Replica::known_commit() const {
  return recalled_.seq > core_->committed().seq ? recalled_ : core_->committed();
}

LogPosition Replica::possible_commit() const {
  return doubted_.seq > known_commit().seq ? doubted_ : known_commit();
}

// An entry can be committed by the others before it is on this device.
void Replica::recall_commit(const LogPosition& at) {
  const LogPosition& last = core_->last();
  if (at.seq > last.seq && at.epoch == last.epoch) {
    recalled_ = last;
  } else if (at.seq > core_->committed().seq) {
    const Result<LogPosition> own = core_->tail().position(at.seq);
    if (own.ok() && own.value() == at) recalled_ = at;
  }
}

// The very first entry of an epoch has no time, and so can be the same on both sides of a fork.
const std::vector<LogPosition>& Replica::beginnings() {
  constexpr size_t kMaxEpochs = 8;
  const LogPosition commit = known_commit();
  const Epoch epoch = commit.epoch;
  if (epoch <= looked_up_ || failed_) return beginnings_;
  Seq second = 2;
  for (const EpochEnd& end : core_->tail().summary().ended) {
    if (end.epoch < epoch) second = end.last + 2;
  }
  if (commit.seq < second) return beginnings_;
  looked_up_ = epoch;
  const Result<LogPosition> found = core_->tail().position(second);
  if (found.ok() && found.value().epoch == epoch) beginnings_.push_back(found.value());
  if (beginnings_.size() > kMaxEpochs) beginnings_.erase(beginnings_.begin());
  return beginnings_;
}

void Replica::recall_beginning(const LogPosition& at) {
  if (at.epoch <= looked_up_ || lacks_entry(core_->tail().summary(), at)) return;
  looked_up_ = at.epoch;
  beginnings_.push_back(at);
}

void Replica::end() {
  failed_ = true;
  core_->forget_log();
}

void Replica::step(const Event& event) {
  if (core_ == nullptr || failed_) return;
  if (acting_) {
    events_.push_back(event);
    return;
  }
  if (needs_all_entries(*core_, event)) owner_.before_own_entry();
  acting_ = true;
  handle(event);
  while (!events_.empty() && !failed_) {
    const Event next = std::move(events_.front());
    events_.pop_front();
    handle(next);
  }
  acting_ = false;
}

void Replica::handle(const Event& event) {
  ReplicaCore::Actions actions;
  const DeviceState device = engine_.device();
  core_->device_wrote(device.last_write_at);
  if (std::holds_alternative<Tick>(event)) {
    core_->set_full(device.out_of_space && engine_.info().allows(StoreFormat::kOf04));
  }
  core_->step(event, now(), &actions);
  lease_end_ = core_->lease_end();
  if (std::holds_alternative<SnapshotInstalled>(event)) {
    logged_ = core_->last().seq;
    recalled_ = doubted_ = {};
    beginnings_.clear();
    looked_up_ = 0;
  }
  if (const auto* log = std::get_if<LogFollowed>(&event)) followed_ = log->followed;
  for (Action& action : actions) perform(action);
  if (std::holds_alternative<ChangeMembers>(event)) {
    owner_.after_own_entry();
    tick_later();
  }
}

void Replica::receive(const Message& message) {
  if (absent_) return;
  const MessageBody& body = message.body;
  const bool snapshot =
      std::holds_alternative<SnapshotBegin>(body) || std::holds_alternative<SnapshotChunk>(body) ||
      std::holds_alternative<SnapshotEnd>(body) || std::holds_alternative<SnapshotOk>(body);
  const bool repair =
      std::holds_alternative<GetRecord>(body) || std::holds_alternative<RecordIs>(body);
  const bool tells_commit = std::holds_alternative<ReadIndexIs>(body);
  const bool reads = tells_commit || std::holds_alternative<ReadIndex>(body) ||
                     std::holds_alternative<KeysUsed>(body);
  if (tells_commit) step(Received{message});
  if (!snapshot && !repair && !reads) {
    note_copy(message);
    step(Received{message});
    return;
  }
  if (core_ == nullptr || failed_) return;
  if (message.shard != shard_ || message.to != core_->self()) return;
  if (snapshot) {
    owner_.on_snapshot(message);
  } else if (repair) {
    owner_.on_repair(message);
  } else {
    owner_.on_reads(message);
  }
}

void Replica::note_copy(const Message& message) {
  if (core_ == nullptr || message.shard != shard_ || message.to != core_->self()) return;
  if (message.epoch != core_->epoch()) return;
  if (const auto* ok = std::get_if<PrepareOk>(&message.body)) {
    owner_.on_copy(message.from.node, ok->durable);
  } else if (const auto* beat = std::get_if<HeartbeatOk>(&message.body)) {
    owner_.on_copy(message.from.node, beat->durable);
  }
}

void Replica::send(MessageBody body, const Member& to) {
  hooks_.send({shard_, core_->epoch(), core_->self(), to, std::move(body)});
}

bool Replica::hand_over() {
  if (core_ == nullptr || failed_ || !core_->serving()) return false;
  const std::vector<Member>& members = core_->members();
  Member to;
  // A member that lags far would not take over in time, whatever its rank.
  std::tuple<bool, uint64_t, Seq> best;
  uint64_t equal = 0;  // that are as good: any of them
  for (const PeerStatus& peer : core_->peer_status()) {
    const bool votes = std::find(members.begin(), members.end(), peer.member) != members.end();
    const bool heard = now() - peer.heard_at < silence_;
    const uint64_t rank = hooks_.rank ? hooks_.rank(peer.member.node) : 0;
    const std::tuple merit{core_->nearly_caught_up(peer.member), UINT64_MAX - rank, peer.durable};
    if (!votes || !heard || merit < best) continue;
    equal = merit == best ? equal + 1 : 1;
    if (!random_.one_in(equal)) continue;
    to = peer.member;
    best = merit;
  }
  if (to.valid()) step(HandOver{to});
  return to.valid();
}

void Replica::propose(LogGroup group, LogSlice slice) {
  HF_ASSERT(!acting_);
  proposed_ = std::move(group);
  step(Proposed{std::move(slice)});
}

Engine::Done Replica::when_written(uint64_t write, Seq upto) {
  return lifetime_.guard([this, write, upto](const Status& status) {
    if (failed_) return;
    if (status.ok()) {
      if (upto != 0) owner_.on_copy(core_->self().node, upto);
      step(Written{write});
      return;
    }
    step(StoreFailed{});
    failed_ = true;
    owner_.on_store_failed(status);
  });
}

void Replica::append(const AppendLog& append) {
  LogGroup group;
  if (proposed_.first == append.slice.previous.seq + 1) {
    group = std::move(proposed_);
  } else {
    group = {append.slice.previous.seq + 1,
             append.slice.last.seq,
             {},
             owner_.on_received(*append.slice.entries)};
  }
  proposed_ = {};
  group.bytes = append.slice.entries;
  logged_ = group.last;
  engine_.append(shard_, std::move(group), when_written(append.write, append.slice.last.seq));
}

void Replica::perform(Action& action) {
  if (auto* send = std::get_if<Send>(&action)) {
    if (!absent_) hooks_.send(send->message);
  } else if (const auto* log = std::get_if<AppendLog>(&action)) {
    append(*log);
  } else if (const auto* cut = std::get_if<TruncateLog>(&action)) {
    log_info("log truncated", {{"shard", uint64_t{shard_}}, {"kept", cut->last_kept}});
    logged_ = cut->last_kept;
    if (recalled_.seq > logged_) recalled_ = {};
    if (doubted_.seq > logged_) doubted_ = {};
    engine_.truncate_suffix(shard_, cut->last_kept, when_written(cut->write, 0));
  } else if (const auto* save = std::get_if<SaveHardState>(&action)) {
    engine_.save_hard_state(shard_, save->state, when_written(save->write, 0));
  } else if (const auto* committed = std::get_if<Committed>(&action)) {
    if (hooks_.on_lead && core_->ready() && engine_.info().is_old()) hooks_.on_lead(*core_);
    owner_.on_committed(committed->upto);
  } else if (const auto* role = std::get_if<RoleChanged>(&action)) {
    // The steps of a shard's first election are routine, and only its outcome is news.
    const bool settled = role->role == Role::kPrimary || role->role == Role::kBackup;
    log_line(
        settled || role->epoch > 1 ? LogLevel::kInfo : LogLevel::kDebug, "role",
        {{"shard", uint64_t{shard_}}, {"role", role_name(role->role)}, {"epoch", role->epoch}});
    owner_.on_role(role->role);
  } else if (const auto* ready = std::get_if<ReadReady>(&action)) {
    owner_.on_read_ready(ready->token, ready->ok);
  } else if (std::holds_alternative<RoundConfirmed>(action)) {
    owner_.on_confirmed();
  } else if (const auto* log_read = std::get_if<ReadLog>(&action)) {
    read(*log_read);
  } else if (const auto* snapshot = std::get_if<SendSnapshot>(&action)) {
    owner_.on_send_snapshot(snapshot->to);
  } else if (const auto* change = std::get_if<ChangeAgain>(&action)) {
    reactor_.post(lifetime_.guard([this, to = change->to] { step(ChangeMembers{to}); }));
  }
}

void Replica::read(const ReadLog& read) {
  auto done = lifetime_.guard([this, number = read.read](Result<std::string> entries) {
    if (failed_) return;
    note_damage(entries.status());
    if (!entries.ok()) return step(LogRead{number, entries.status(), nullptr});
    step(LogRead{number, {}, std::make_shared<const std::string>(std::move(entries.value()))});
  });
  engine_.fetch_log(shard_, read.from, logged_, read.max_bytes, done);
}

void Replica::note_damage(const Status& read) {
  if (!read.ok() && read.code() != Code::kNotFound) owner_.on_log_damaged(read);
}

Result<LogSlice> Replica::read_entries(Seq from, uint64_t max_bytes) {
  LogSlice slice;
  std::string bytes;
  const Status read = engine_.read_log(shard_, from, logged_, [&](Seq, std::string_view entry) {
    if (!bytes.empty() && bytes.size() + entry.size() > max_bytes) return false;
    bytes.append(entry);
    slice.last = position_of(peek_entry_header(entry));
    return bytes.size() < max_bytes;
  });
  note_damage(read);
  if (!read.ok()) return read;
  slice.entries = std::make_shared<const std::string>(std::move(bytes));
  return slice;
}

}  // namespace holdfast
