// The leader's half of ReplicaCore: sending its log, counting copies, leases and reads.
#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/mutant.h"
#include "replica/consensus/replica_core.h"

namespace holdfast {
namespace {

constexpr size_t kRoundsKept = 64;

}  // namespace

// --- beginning and ending ---

void ReplicaCore::set_members(std::vector<Member> members, std::vector<Member> learners,
                              uint32_t quorum) {
  members_ = std::move(members);
  learners_ = std::move(learners);
  write_quorum_ = quorum;
  if (!leading()) return;
  const auto named = [this](const Member& member) {
    return has(member) || std::find(learners_.begin(), learners_.end(), member) != learners_.end();
  };
  std::erase_if(peers_, [&](const auto& peer) { return !named(peer.first); });
  for (const std::vector<Member>* group : {&members_, &learners_}) {
    for (const Member& member : *group) {
      if (member != self()) peers_.try_emplace(member);
    }
  }
}

void ReplicaCore::lead(Role role, std::string_view start_payload) {
  leader_ = self();
  peers_.clear();
  set_members(std::move(members_), std::move(learners_), write_quorum_);
  active_ = false;
  start_durable_ = false;
  rounds_.clear();
  beat_at_ = {};
  led_since_ = now_;
  lease_renounced_ = false;
  epoch_start_ = last().seq + 1;
  set_role(role);
  append_own(EntryKind::kEpochStart, start_payload);
  for (auto& [id, peer] : peers_) begin_match(id, peer);
}

void ReplicaCore::activate() {
  active_ = true;
  set_role(Role::kPrimary);
  advance_commit();
}

void ReplicaCore::lead_alone() {
  alone_ = true;
  promised_.promised_epoch = 1;
  promised_.voted_for = self().store;
  leader_ = self();
  role_ = Role::kPrimary;
  committed_ = last();
  led_since_ = now_;
  active_ = start_durable_ = true;
  tail_.keep(0);
}

void ReplicaCore::end_alone() {
  alone_ = false;
  tail_.keep(options_.memory_bytes);
}

void ReplicaCore::stop_leading() {
  if (!leading()) return;
  leader_ = {};
  peers_.clear();
  epoch_start_ = 0;
  active_ = false;
  handover_.reset();
  awaited_round_ = 0;
  copies_are_full_ = false;
  for (const Read& read : reads_) act(ReadReady{read.token, false});
  reads_.clear();
}

// --- the log ---

void ReplicaCore::append_own(EntryKind kind, std::string_view payload) {
  EntryHeader header;
  header.kind = kind;
  header.epoch = epoch();
  header.seq = last().seq + 1;
  header.previous_crc = last().crc;
  std::string bytes;
  const uint32_t crc = append_entry(header, payload, &bytes);
  propose({last(),
           std::make_shared<const std::string>(std::move(bytes)),
           {header.epoch, header.seq, crc}});
  policy_log_changed(header.seq);
}

void ReplicaCore::propose(const LogSlice& slice) {
  HF_ASSERT(leading() && slice.previous == last() && slice.last.epoch == epoch());
  append_local(slice);
  for (auto& [id, peer] : peers_) replicate(id, peer);
}

void ReplicaCore::begin_match(const Member& id, Peer& peer) {
  peer.state = Peer::kMatching;
  peer.in_flight.clear();
  peer.in_flight_bytes = 0;
  peer.read = 0;
  peer.match_round = ++match_round_;
  send_match(id, peer);
}

// Sent again it is the same round: the answer may take longer than the patience.
void ReplicaCore::send_match(const Member& id, Peer& peer) {
  peer.match_sent_at = now_;
  send(id, LogMatch{peer.match_round, tail_.summary(), peer.asked});
}

void ReplicaCore::on(const Message& message, const MatchPoint& point) {
  Peer& peer = peers_[message.from];
  peer.heard_at = now_;
  if (peer.state != Peer::kMatching || point.round != peer.match_round) return;
  if (point.asks != 0 && point.asks != peer.asked) {
    peer.asked = point.asks;
    begin_match(message.from, peer);
    return;
  }
  peer.durable = std::min(peer.durable, point.at.seq);  // Its store may have forgotten the rest.
  if (!tail_.may_hold(point.at)) {
    peer.state = Peer::kSnapshot;
    act(SendSnapshot{message.from});
    return;
  }
  peer.state = Peer::kReplicating;
  peer.sent = point.at;
  peer.common = point.at.seq;
  peer.rounds.clear();
  // Even without an entry: it tells the follower what it has in common with its leader.
  if (peer.sent == last()) send(message.from, Prepare{last(), nullptr, committed_.seq});
  replicate(message.from, peer);
}

void ReplicaCore::replicate(const Member& id, Peer& peer) {
  while (peer.state == Peer::kReplicating && peer.read == 0 && peer.sent.seq < last().seq) {
    if (peer.in_flight.size() >= options_.window_prepares) return;
    if (peer.in_flight_bytes >= options_.window_bytes) return;
    const Seq next = peer.sent.seq + 1;
    if (tail_.in_memory(next)) {
      send_entries(id, peer, tail_.slice(next, options_.prepare_bytes).value());
    } else {
      peer.read = ++reads_asked_;
      act(ReadLog{peer.read, next, std::min(options_.prepare_bytes, options_.window_bytes)});
    }
  }
}

void ReplicaCore::send_entries(const Member& id, Peer& peer, const LogSlice& slice) {
  send(id, Prepare{slice.previous, slice.entries, committed_.seq});
  peer.sent = slice.last;
  peer.in_flight.push_back({slice.last.seq, slice.entries.size()});
  peer.in_flight_bytes += slice.entries.size();
}

// Nobody may wait for it any more.
void ReplicaCore::take(const LogRead& read) {
  const auto found = std::find_if(peers_.begin(), peers_.end(),
                                  [&](const auto& peer) { return peer.second.read == read.read; });
  if (found == peers_.end()) return;
  auto& [id, peer] = *found;
  peer.read = 0;
  using Slices = Result<std::vector<LogSlice>>;
  const uint64_t most = std::max(options_.prepare_bytes, options_.window_bytes);
  const Slices parts =
      read.status.ok() ? tail_.read_back(peer.sent, read.entries, most) : Slices(read.status);
  if (parts.ok()) {
    for (const LogSlice& part : parts.value()) send_entries(id, peer, part);
    replicate(id, peer);
  } else {
    peer.state = Peer::kSnapshot;
    act(SendSnapshot{id});
  }
}

void ReplicaCore::peer_has(Peer& peer, Seq durable, Seq matched) {
  if (durable > last().seq) return;  // it cannot know so much
  peer.durable = std::max(peer.durable, durable);
  // Who does not trust the end of its own log acknowledges nothing, but has to be sent it.
  const Seq taken = durable != 0 ? durable : matched;
  while (!peer.in_flight.empty() && peer.in_flight.front().last <= taken) {
    peer.in_flight_bytes -= peer.in_flight.front().bytes;
    peer.in_flight.pop_front();
  }
}

void ReplicaCore::on(const Message& message, const PrepareOk& ok) {
  Peer& peer = peers_[message.from];
  peer.heard_at = now_;
  peer_has(peer, ok.durable, ok.matched);
  copied(message.from);
}

void ReplicaCore::copied(const Member& id) {
  advance_commit();
  const auto peer = peers_.find(id);
  if (peer == peers_.end()) return;  // committing may end its membership, or the leader's
  replicate(id, peer->second);
  check_handover();
}

void ReplicaCore::on(const Message& message, const PrepareReject&) {
  Peer& peer = peers_[message.from];
  peer.heard_at = now_;
  if (peer.state == Peer::kReplicating) begin_match(message.from, peer);
}

Seq ReplicaCore::quorum_durable() const {
  std::vector<Seq> copies;
  for (const Member& member : members_) {
    if (member == self()) {
      copies.push_back(mutant(Mutant::kCountOwnUnflushed) ? last().seq : durable_);
    } else if (const auto peer = peers_.find(member); peer != peers_.end()) {
      copies.push_back(peer->second.durable);
    }
  }
  const size_t quorum =
      mutant(Mutant::kQuorumTooSmall) ? std::max(1U, write_quorum_ - 1) : write_quorum_;
  if (copies.size() < quorum || quorum == 0) return 0;
  std::sort(copies.begin(), copies.end(), std::greater<>());
  return copies[quorum - 1];
}

void ReplicaCore::advance_commit() {
  if (!leading() || (!promise_durable() && !alone_)) return;
  const Seq seq = quorum_durable();
  if (!start_durable_ && seq >= epoch_start_) {
    start_durable_ = true;
    policy_durable_start();
  }
  if (!active_ && !mutant(Mutant::kCommitForming)) return;                    // R3
  if (seq < epoch_start_ && !mutant(Mutant::kCommitOldEpochByCount)) return;  // R3
  if (seq <= committed_.seq) return;
  commit_to(seq);
  policy_committed();
}

// --- rounds: heartbeats, leases, reads ---

// The greatest value of the field that so many other members have reached, or else `none`. This
// runs at each step, and there are few members, so it counts instead of sorting a copy.
template <typename Value>
Value ReplicaCore::reached_by(size_t others, Value Peer::* field, Value none) const {
  Value best = none;
  for (const auto& [id, peer] : peers_) {
    const Value value = peer.*field;
    if (value <= best) continue;
    const auto reaches = [&](const auto& other) {
      return other.second.*field >= value && has(other.first);
    };
    if (std::cmp_greater_equal(std::ranges::count_if(peers_, reaches), others)) best = value;
  }
  return best;
}

void ReplicaCore::beat() {
  beat_at_ = now_;
  const uint64_t round = beat_round_ = ++round_;
  // Reads may have rounds follow each other fast: not each is remembered.
  const bool kept = rounds_.empty() || now_ - rounds_.back().second >= options_.heartbeat / 2;
  if (kept) rounds_.emplace_back(round, now_);
  if (rounds_.size() > kRoundsKept) rounds_.pop_front();
  for (auto& [id, peer] : peers_) {
    if (kept) peer.rounds.push_back({round, peer.sent.seq + 1});
    if (peer.rounds.size() > kRoundsKept) peer.rounds.pop_front();
    send(id, Heartbeat{round, committed_.seq});
  }
}

// One round is under way at a time, so that any number of reads costs no more than that. It goes
// only to the members that were quickest last time. If one of them is late, a tick asks all.
void ReplicaCore::begin_read_round() {
  if (confirmed_ != round_ || disk_stalled(now_)) return;
  const auto is_quick = [this](const auto& peer) {
    return peer.second.is_quick && has(peer.first);
  };
  const auto quick = std::ranges::count_if(peers_, is_quick) + (has(self()) ? 1 : 0);
  if (std::cmp_less(quick, write_quorum_)) return beat();
  ++round_;
  for (const auto& peer : peers_) {
    if (is_quick(peer)) send(peer.first, Heartbeat{round_, committed_.seq});
  }
}

void ReplicaCore::note_quick_members(uint64_t round) {
  for (auto& [id, peer] : peers_) peer.is_quick = peer.round_ok >= round;
}

void ReplicaCore::on(const Message& message, const HeartbeatOk& ok) {
  Peer& peer = peers_[message.from];
  (ok.stuck ? peer.stuck_at : peer.heard_at) = now_;
  if (std::exchange(peer.full, ok.full) != ok.full) look_at_room();
  peer_has(peer, ok.durable, ok.matched);
  if (ok.round > peer.round_ok && ok.round <= round_) {
    peer.round_ok = ok.round;
    // A round that is not remembered was sent after the one before it that is.
    const auto sent = std::find_if(rounds_.rbegin(), rounds_.rend(),
                                   [&](const auto& round) { return round.first <= ok.round; });
    if (sent != rounds_.rend()) {
      peer.round_ok_sent_at = mutant(Mutant::kLeaseFromReply) ? now_ : sent->second;
    }
  }
  while (peer.rounds.size() > 1 && peer.rounds[1].number <= ok.round) peer.rounds.pop_front();
  const bool missed = !peer.rounds.empty() && peer.rounds.front().number <= ok.round &&
                      ok.matched + 1 < peer.rounds.front().next;
  if (peer.state == Peer::kReplicating && missed) look_for_loss(message.from, peer, ok.matched);
  copied(message.from);
}

// Entries that were sent before a heartbeat are not there yet. Heartbeats overtake them, so they
// may only be on their way: what goes behind them finds out, as it is rejected if they were lost.
// Who has started anew has nothing in common with its leader, and is told (it may not trust its
// log).
void ReplicaCore::look_for_loss(const Member& id, Peer& peer, Seq matched) {
  const bool anew = matched < std::max<Seq>(peer.common, 1);
  if (anew && now_ - peer.match_sent_at >= options_.silence) {
    begin_match(id, peer);
  } else if (!anew && now_ - peer.probed_at >= 2 * options_.heartbeat) {
    peer.probed_at = now_;
    send(id, Prepare{peer.sent, nullptr, committed_.seq});
  }
}

void ReplicaCore::leader_tick() {
  look_at_room();
  if (handover_ && now_ - handover_since_ > options_.handover_time) handover_.reset();
  if (disk_stalled(now_) && !mutant(Mutant::kBeatWithStalledDisk)) return;  // look dead (I18)
  for (auto& [id, peer] : peers_) {
    const bool waiting = peer.state == Peer::kMatching;
    if (waiting && now_ - peer.match_sent_at >= 2 * options_.heartbeat) send_match(id, peer);
  }
  const bool is_late = confirmed_ < round_ && round_ == ticked_round_ && round_ != beat_round_;
  if (is_late || now_ - beat_at_ >= options_.heartbeat) beat();
  if (may_begin_round()) begin_read_round();
  ticked_round_ = round_;
}

std::vector<PeerStatus> ReplicaCore::peer_status() const {
  constexpr std::string_view kStates[] = {"matching", "replicating", "snapshot"};
  std::vector<PeerStatus> all;
  for (const auto& [id, peer] : peers_) {
    all.push_back({id, kStates[peer.state], peer.sent.seq + 1, peer.durable, peer.in_flight_bytes,
                   peer.heard_at});
  }
  return all;
}

bool ReplicaCore::heard_quorum(GoodFor use, BootTime since) const {
  uint32_t heard = has(self()) ? 1 : 0;
  for (const auto& [id, peer] : peers_) {
    if (!has(id) || (use == GoodFor::kMoreData && peer.full)) continue;
    if (peer.heard_at > since || (use == GoodFor::kReads && peer.stuck_at > since)) ++heard;
  }
  return heard >= write_quorum_;
}

void ReplicaCore::look_at_room() {
  const BootTime since = now_ - options_.quorum_lost_after;
  copies_are_full_ =
      !heard_quorum(GoodFor::kMoreData, since) && heard_quorum(GoodFor::kReads, since);
}

bool ReplicaCore::nearly_caught_up(const Member& member) const {
  constexpr Seq kNearEntries = 4096;
  const auto found = peers_.find(member);
  if (found == peers_.end()) return false;
  const Peer& peer = found->second;
  return peer.state == Peer::kReplicating && peer.durable != 0 &&
         peer.durable + kNearEntries > last().seq && now_ - peer.heard_at < options_.silence;
}

bool ReplicaCore::accepting(BootTime now) const {
  if (!serving() || !start_committed() || handover_) return false;
  if (only_voter()) return true;
  if (disk_stalled(now)) return false;
  const BootTime since = awake(now) - options_.quorum_lost_after;
  return led_since_ > since || heard_quorum(GoodFor::kWrites, since);
}

// A leader that is its own quorum has a lease that rests on no clock.
bool ReplicaCore::trusts_lease() const {
  return options_.lease_reads || (write_quorum_ <= 1 && has(self())) ||
         mutant(Mutant::kReadUnconfirmed);
}

// The sender had promised no later epoch, and neither has this replica.
bool ReplicaCore::is_confirmed_by(const Message& message) const {
  return ready() && message.epoch == epoch() && has(message.from) &&
         write_quorum_ <= (has(self()) ? 2U : 1U);
}

BootTime ReplicaCore::lease_end() const {
  if (mutant(Mutant::kReadWithoutLease) && serving() && start_committed()) return BootTime::max();
  if (lease_renounced_ || !serving()) return kNever;
  if (handover_ && !mutant(Mutant::kHandoverKeepsLease)) return kNever;
  if (!start_committed() && !mutant(Mutant::kReadBeforeStart)) return kNever;
  if (only_voter()) return BootTime::max();
  // A leader whom the newest members leave out is none of the W.
  const size_t others = write_quorum_ - (has(self()) && write_quorum_ != 0 ? 1 : 0);
  if (others == 0) return disk_stalls_at();  // whoever could lead instead has to ask this one first
  const BootTime sent_at = reached_by(others, &Peer::round_ok_sent_at, kNever);
  const Duration lasts = options_.lease_time - options_.lease_time / ReplicaOptions::kDrift;
  return std::min(sent_at + lasts, disk_stalls_at());
}

// The newest round that W members, self counted, have answered.
uint64_t ReplicaCore::confirmed_round() const {
  if (write_quorum_ == 0) return 0;
  const size_t others = write_quorum_ - (has(self()) ? 1 : 0);
  return others == 0 ? round_ : reached_by(others, &Peer::round_ok, uint64_t{0});
}

// Answers the reads that are confirmed (R6), and has the others asked for.
void ReplicaCore::answer_reads() {
  if (!leading()) return;
  if (const uint64_t round = confirmed_ < round_ ? confirmed_round() : 0; round > confirmed_) {
    const bool was_awaited = awaits_round();
    confirmed_ = round;
    note_quick_members(round);
    if (was_awaited) act(RoundConfirmed{});
    if (was_awaited && handover_) policy_committed();
  }
  if (handover_ && may_begin_round()) begin_read_round();
  if (reads_.empty() || (!start_committed() && !mutant(Mutant::kReadBeforeStart))) return;
  // Who is alone with its quorum needs no round.
  const bool known = (write_quorum_ <= 1 && has(self())) || lease_valid(now_) ||
                     (mutant(Mutant::kReadFromOlderRound) && confirmed_round() > 0);
  while (!reads_.empty() && (known || reads_.front().round <= confirmed_)) {
    act(ReadReady{reads_.front().token, true});
    reads_.pop_front();
  }
  if (!reads_.empty() && reads_.back().round > round_) begin_read_round();
}

// A leader that is deposed with uncommitted entries has to reload its shard.
void ReplicaCore::check_handover() {
  if (!handover_ || !may_step_down()) return;
  const auto peer = peers_.find(handover_->to);
  const bool has_all = peer == peers_.end() ? handover_->to == self() && durable_ == last().seq
                                            : peer->second.durable == last().seq;
  if (has_all) policy_handover();
}

}  // namespace holdfast
