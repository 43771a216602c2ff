// See timekeeper.h.
#include "node/timekeeper.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

constexpr Duration kTick = 100ms;
constexpr Duration kAskInterval = 1s;
constexpr Duration kRememberTime = 10s;           // the time of a node that has stopped answering
constexpr WallTime::duration kPrecision = 500us;  // less is the noise of reading two clocks

bool agree(WallTime a, WallTime b) { return abs(a - b) <= Timekeeper::kTolerance; }

std::string difference(WallTime::duration lead) {
  return fmt::format("{:.1f} s {}", to_seconds(abs(lead)), lead > 0s ? "ahead of" : "behind");
}

}  // namespace

// A node that starts anew within its process goes on with the time that it had.
Timekeeper::Timekeeper(Reactor& reactor, std::function<PeerNet*()> net)
    : reactor_(reactor), clock_(reactor.clock()), net_(std::move(net)) {
  own_ = machine_ = wall_ = clock_.wall() - uptime(clock_.boot());
  jumped_at_ = clock_.boot();
  tick();
}

// Empty if the thread was interrupted between its readings.
std::optional<WallTime> Timekeeper::read_machine() const {
  const BootTime before = clock_.boot();
  const WallTime time = clock_.machine_time() - uptime(before);
  if (clock_.boot() - before > kPrecision) return std::nullopt;
  return time;
}

// The time on which more than half of the nodes agree; this node's own if it is among them.
std::optional<WallTime> Timekeeper::majority_time() const {
  std::vector<WallTime> all{own_};
  for (const auto& [node, peer] : peers_) all.push_back(peer.own);
  std::ranges::sort(all);
  for (const WallTime time : {own_, all[all.size() / 2]}) {
    const auto votes =
        std::ranges::count_if(all, [time](WallTime each) { return agree(each, time); });
    if (std::cmp_greater_equal(votes, majority(all.size()))) return time;
  }
  return std::nullopt;
}

void Timekeeper::tick() {
  reactor_.run_after(kTick, lifetime_.guard([this] { tick(); }));
  std::erase_if(peers_, [now = clock_.boot()](const auto& each) {
    return now - each.second.heard_at > kRememberTime;
  });
  if (const auto machine = read_machine()) watch_machine(*machine);
  // Without a majority, a node that was outvoted keeps the time that it took then.
  if (const auto most = majority_time()) {
    outvoted_ = !agree(*most, own_);
    // The times of others are measured anew each second, and differ a little each time.
    if (outvoted_ && !agree(*most, wall_)) wall_ = *most;
  } else if (agree(own_, wall_)) {
    outvoted_ = false;
  }
  if (!outvoted_) wall_ = own_;
  clock_.set_wall(wall_);
  ask_peers();
}

void Timekeeper::watch_machine(WallTime machine) {
  if (!agree(machine, machine_)) jumped_at_ = clock_.boot();
  machine_ = machine;
  const bool confirmed = outvoted_ && agree(machine, wall_);
  const bool has_lasted = clock_.boot() - jumped_at_ >= kPatience;
  const bool corrects = doubted_ && machine < own_;
  const bool believed = agree(machine, own_) || confirmed || has_lasted || corrects;
  settled_ = settled_ || has_lasted;
  doubted_ = doubted_ && !settled_;
  if (believed && abs(machine - own_) > kPrecision) own_ = machine;
}

bool Timekeeper::lets_expire(const std::function<bool(int64_t wall_ms)>& has_due) {
  doubted_ = !settled_ && has_due(clock_.wall_ms() - kPatience / 1ms);
  return !doubted_;
}

void Timekeeper::ask_peers() {
  const PeerNet* net = net_();
  if (net == nullptr) return;
  const BootTime now = clock_.boot();
  const std::map<NodeId, BootTime> before = std::exchange(asked_at_, {});
  for (const NodeId node : net->nodes()) {
    if (!net->link(node)->up()) continue;
    const auto last = before.find(node);
    const bool due = last == before.end() || now - last->second >= kAskInterval;
    asked_at_[node] = due ? now : last->second;
    if (due) send(node, {.asked_us = uptime(now) / 1us});
  }
}

void Timekeeper::send(NodeId to, const TimeIs& message) {
  if (PeerNet* net = net_()) net->send({0, 0, net->self(), {to, 0}, message});
}

// The other node read its clock at some moment between the question and the answer, so an answer
// that took long says too little.
void Timekeeper::receive(NodeId from, const TimeIs& message) {
  const BootTime now = clock_.boot();
  if (message.time_us == 0) {
    return send(from, {message.asked_us, (own_ + uptime(now)).time_since_epoch() / 1us});
  }
  const auto took = uptime(now) - message.asked_us * 1us;
  if (took < 0s || took > kTolerance / 2) return;
  peers_[from] = {WallTime(message.time_us * 1us) - (uptime(now) - took / 2), now};
}

std::vector<Problem> Timekeeper::problems() const {
  if (!agree(machine_, own_)) {
    return {{"clock-jumped",
             fmt::format("the clock of this machine has jumped, and is {} the time that it had: "
                         "expiry ignores the jump until it has lasted for {} s. Set the clock back "
                         "if it is wrong",
                         difference(machine_ - own_), kPatience / 1s)}};
  }
  if (outvoted_) {
    return {{"clock-wrong", "the clock of this machine is " + difference(own_ - wall_) +
                                " those of most other nodes: expiry goes by theirs. Synchronize "
                                "the clocks, for example with NTP"}};
  }
  if (majority_time()) return {};  // a node that differs says so itself
  const auto other = std::ranges::find_if(
      peers_, [this](const auto& each) { return !agree(each.second.own, own_); });
  return {{"clocks-differ",
           fmt::format("the clock of this machine is {} that of node {}, and no majority tells "
                       "which is right: keys may expire at the wrong time. Synchronize the clocks, "
                       "for example with NTP",
                       difference(own_ - other->second.own), other->first)}};
}

}  // namespace holdfast
