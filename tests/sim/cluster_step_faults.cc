// The faults of ClusterWorld that are aimed at the steps of cross-shard transactions, and the
// oracles of their locks.
//
// The world sees each step before it leaves. It may lose the step or carry it by itself: late,
// twice, to nodes that do not lead, or past a cut. A blow hits the primary at either end of a step.
#include <algorithm>
#include <utility>

#include "resp/protocol/errors.h"
#include "server/cross_shard/cross_shard.h"
#include "tests/sim/cluster_world.h"

namespace holdfast {
namespace {

// In the order of ShardStep::Body. The last is the moment after a decision was logged.
constexpr const char* kAims[] = {"Try",     "Pledge", "Decided", "Tried",
                                 "Pledged", "Ask",    "Settled", "a decision"};
constexpr size_t kAtDecision = std::size(kAims) - 1;
static_assert(kAtDecision == std::variant_size_v<ShardStep::Body>);

constexpr int64_t kHopUs = 300;

ptrdiff_t count_calls(const ShardStep& step, ShardCall::Kind kind) {
  const auto* tries = std::get_if<Try>(&step.body);
  return tries == nullptr ? 0 : std::ranges::count(tries->calls, kind, &ShardCall::kind);
}

// A long script keeps its locks for long too, but it gets one answer after another.
bool has_overdue_lock(ClusterNode& node, ShardId shard, std::map<AttemptId, MonoTime>& tried_at,
                      MonoTime now) {
  const KeyLocks::Owner* oldest = node.server().shards().find(shard)->locks().holder(kAllSlots);
  return oldest != nullptr && oldest->overdue(node.server().clock().mono()) &&
         now - tried_at[oldest->attempt] > KeyLocks::kOverdueTime;
}

}  // namespace

// C28. Later, a fault would end a deadlock before anybody noticed it.
void ClusterWorld::try_conflicts() {
  constexpr int64_t kTrialMs = 600;
  conflicts_on_trial_ = true;
  reactor_.run_for(kTrialMs);
  conflicts_on_trial_ = false;
  chaos_ms_ += kTrialMs;
  mark("trials: conflicts");
}

void ClusterWorld::aim_at_step() { aims_.insert(random_.below(std::size(kAims))); }

// Returns true if the node is not to send the step itself, as do the functions that this one asks.
bool ClusterWorld::takes_step(ClusterNode& from, NodeId to, const ShardStep& step) {
  const auto* tried = std::get_if<Tried>(&step.body);
  if (tried != nullptr && tried->outcome == Tried::kLocked) mark("conflicts of locks");
  const MonoTime now = reactor_.clock().mono();
  if (tried != nullptr && tried->round > 0) tried_at_[step.attempt] = now;
  if (conflicts_on_trial_ && step.body == ShardStep::Body(Ask{.busy = true}) &&
      has_overdue_lock(from, step.participant, tried_at_, now)) {
    throw Violation("C28: transactions wait for each other in vain");
  }
  if (decisions_late_ms_ > 0 && to != 0 && std::holds_alternative<Decided>(step.body)) {
    carry({from.number(), to, step}, decisions_late_ms_ * 1000);
    return true;
  }
  // The shards that only read hear at once, and the home's own effects wait for their answers.
  const auto* pledge = std::get_if<Pledge>(&step.body);
  if (pledges_late_ms_ > 0 && to != 0 &&
      (pledge != nullptr ? pledge->writes : std::holds_alternative<Pledged>(step.body))) {
    carry({from.number(), to, step}, pledges_late_ms_ * 1000);
    return true;
  }
  // Shards count their keys at moments so far apart that whole transactions fit in between.
  if (decisions_late_ms_ > 0 && to != 0 && count_calls(step, ShardCall::kReadAll) > 0) {
    carry({from.number(), to, step}, up_to(3 * decisions_late_ms_ * 1000));
    return true;
  }
  if (count_calls(step, ShardCall::kRun) > 1 && std::get<Try>(step.body).calls[0].in_script) {
    mark("over shards: deferred calls");
  }
  if (!story_.transactions || calm_ || conflicts_on_trial_ || to == 0) return false;
  const Sent sent{from.number(), to, step};
  if (const auto* tries = std::get_if<Try>(&step.body); tries != nullptr && tries->round == 0) {
    first_tries_[step.participant] = sent;
  }
  if (std::holds_alternative<Pledged>(step.body) && aims_.contains(kAtDecision)) {
    carry_to_decision(sent);
    return true;
  }
  if (aims_.erase(step.body.index()) > 0) {
    mark(std::string("blows at ") + kAims[step.body.index()]);
    if (replay_after_restart(sent) || (random_.one_in(5) && repeat_request(sent))) return true;
    const bool at_home = random_.one_in(2);
    strike(*nodes_[(at_home == step.is_for_home() ? to : sent.from) - 1],
           at_home ? step.attempt.home : step.participant, up_to(4 * kHopUs));
  }
  if (ask_old_home(sent) || (random_.below(100) < mishap_percent_ && mishandle(sent))) return true;
  if (now_ms() >= std::max(lonely_until_ms_[sent.from], lonely_until_ms_[to])) return false;
  carry(sent, up_to(kHopUs));
  return true;
}

void ClusterWorld::carry(const Sent& sent, int64_t us) {
  reactor_.run_after(us * 1us,
                     [this, sent] { nodes_[sent.to - 1]->take_step(sent.from, sent.step); });
}

bool ClusterWorld::mishandle(const Sent& sent) {
  const std::string name = kAims[sent.step.body.index()];
  const int64_t late_us = up_to(random_.one_in(4) ? 400'000 : 20'000);
  // The loss of a step that is never repeated stops its keys for a second.
  const bool repeated = name == "Decided" || name == "Ask" || name == "Settled";
  if (random_.one_in(repeated ? 3 : 30)) {
    mark("steps lost: " + name);
    return true;
  }
  const bool doubled = !random_.one_in(3);
  mark((doubled ? "steps doubled: " : "steps late: ") + name);
  carry(sent, late_us);
  // The sender's map may name any node, also a primary that does not know of its successor yet.
  if (doubled) carry({sent.from, any_keeper().number(), sent.step}, up_to(late_us));
  return !doubled;
}

// If this is the last answer that the home needs, it decides within a few turns.
void ClusterWorld::carry_to_decision(const Sent& pledged) {
  carry(pledged, kHopUs);
  reactor_.run_after(2 * kHopUs * 1us, [this, pledged] {
    ClusterNode& node = *nodes_[pledged.to - 1];
    Shard* home = node.shard(pledged.step.attempt.home);
    if (home == nullptr || home->commit_seq() == home->last_seq() ||
        !home->keyspace().catalog().transactions().contains(pledged.step.attempt.text()) ||
        aims_.erase(kAtDecision) == 0) {
      return;
    }
    mark(std::string("blows at ") + kAims[kAtDecision]);
    strike(node, pledged.step.attempt.home, 0);
  });
}

// The participant starts anew, and gets a copy of the first Try before the Pledge. It must be its
// shard's only copy, because a home gives up as soon as it hears of another primary.
bool ClusterWorld::replay_after_restart(const Sent& pledge) {
  const Sent tries = first_tries_[pledge.step.participant];
  if (story_.shape != Story::Shape::kProcesses || pledge.from == pledge.to ||
      !std::holds_alternative<Pledge>(pledge.step.body) ||
      tries.step.attempt != pledge.step.attempt) {
    return false;
  }
  mark("Tries repeated after a restart");
  after(0, [this, &node = *nodes_[pledge.to - 1]] {
    kill(node);
    start_after(node, 1);
  });
  const int64_t us = 400'000 + up_to(400'000);
  carry(tries, us);
  carry(pledge, us + 20'000);
  return true;
}

// The home loses its connections while the step is late, so the gateway sends the request again
// beside the attempt that is still running.
bool ClusterWorld::repeat_request(const Sent& sent) {
  const NodeId home = sent.step.is_for_home() ? sent.to : sent.from;
  note(cluster_host(home) + " loses its connections");
  mark("requests repeated during an attempt");
  lonely_until_ms_[home] = now_ms() + 500;
  after(0, [this, home] {
    for (const auto& other : nodes_) net_.reset(cluster_host(home), other->host());
  });
  carry(sent, 20'000 + up_to(180'000));
  return true;
}

// While a primary of the home does not know of its successor, participants often miss the decision,
// and ask that primary as if their map were old.
bool ClusterWorld::ask_old_home(const Sent& sent) {
  const AttemptId& attempt = sent.step.attempt;
  const auto* decided = std::get_if<Decided>(&sent.step.body);
  const bool asks = std::holds_alternative<Ask>(sent.step.body);
  if (!asks && (decided == nullptr || decided->outcome != Decided::kCommit)) return false;
  for (const auto& node : nodes_) {
    const Shard* old = node->shard(attempt.home);
    if (old == nullptr || !old->serves() || old->epoch() >= attempt.serial.epoch) continue;
    if (random_.one_in(3)) return false;
    if (asks) mark("questions to a deposed home");
    if (asks) carry({sent.from, node->number(), sent.step}, up_to(kHopUs));
    return true;
  }
  return false;
}

// Steps still reach a node that is cut off, as other links would carry them in a larger cluster.
void ClusterWorld::strike(ClusterNode& node, ShardId shard, int64_t in_us) {
  reactor_.run_after(in_us * 1us, [this, &node, shard, life = node.life()] {
    if (calm_ || !node.running() || node.life() != life) return;
    const int64_t ms = 200 + up_to(1000);
    const uint64_t kind = random_.below(8);
    if (kind == 0) return kill(node);
    if (kind == 1) return lose_power(node);
    if (kind == 2) {
      note(node.host() + " stands still for " + std::to_string(ms) + " ms");
      return node.pause_for(from_ms(ms));
    }
    lonely_until_ms_[node.number()] = now_ms() + ms;
    if (kind > 4) return cut_off_from_members(node, ms);
    // Its last entries may survive, and it hears that it is deposed before it hears of them.
    note(node.host() + " hears only the coordinators");
    std::vector<std::pair<std::string, std::string>> cuts;
    for (const auto& other : nodes_) {
      if (other.get() == &node || other->mode() != Mode::kStorage) continue;
      cuts.emplace_back(other->host(), node.host());
    }
    cut_for(std::move(cuts), ms);
    coordinator_clients_.front()->order({"SHARD", "FAILOVER", std::to_string(shard)});
  });
}

// C27. Returns what is left, or nothing.
std::string ClusterWorld::left_of_transactions() {
  for (const auto& node : nodes_) {
    for (Shard* shard : node->shards()) {
      const std::string where = " at " + node->host() + " in shard " + std::to_string(shard->id());
      const auto& logged = shard->keyspace().catalog().transactions();
      if (!shard->locks().idle()) return "a lock is left" + where;
      if (!logged.empty()) return "transaction " + logged.begin()->first + " is left" + where;
      if (!shard->serves() || node->server().cross_shard() == nullptr) continue;
      if (node->server().cross_shard()->figures().decisions > 0)
        return "a decision is left" + where;
    }
  }
  return {};
}

}  // namespace holdfast
