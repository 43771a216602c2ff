// See timekeeper.h.
#include "node/timekeeper.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace holdfast {
namespace {

constexpr int64_t kTickMs = 100;
constexpr int64_t kAskUs = 1'000'000;
constexpr int64_t kRememberUs = 10'000'000;  // the time of a node that has stopped answering
constexpr int64_t kPrecisionUs = 500;        // less is the noise of reading two clocks

bool agree(int64_t a_us, int64_t b_us) { return std::abs(a_us - b_us) <= Timekeeper::kToleranceUs; }

std::string difference(int64_t us) {
  return fmt::format("{:.1f} s {}", static_cast<double>(std::abs(us)) / 1e6,
                     us > 0 ? "ahead of" : "behind");
}

}  // namespace

// A node that starts anew within its process goes on with the time that it had.
Timekeeper::Timekeeper(Reactor& reactor, std::function<PeerNet*()> net)
    : reactor_(reactor), clock_(reactor.clock()), net_(std::move(net)) {
  own_us_ = machine_us_ = wall_us_ = clock_.wall_us() - boot_us();
  jumped_us_ = boot_us();
  tick();
}

// Empty if the thread was interrupted between its readings.
std::optional<int64_t> Timekeeper::machine_offset_us() const {
  const int64_t before_us = boot_us();
  const int64_t offset_us = clock_.machine_us() - before_us;
  if (boot_us() - before_us > kPrecisionUs) return std::nullopt;
  return offset_us;
}

// The time on which more than half of the nodes agree; this node's own if it is among them.
std::optional<int64_t> Timekeeper::majority_offset_us() const {
  std::vector<int64_t> all{own_us_};
  for (const auto& [node, peer] : peers_) all.push_back(peer.offset_us);
  std::ranges::sort(all);
  for (const int64_t offset_us : {own_us_, all[all.size() / 2]}) {
    const auto votes =
        std::ranges::count_if(all, [offset_us](int64_t each) { return agree(each, offset_us); });
    if (std::cmp_greater_equal(votes, majority(all.size()))) return offset_us;
  }
  return std::nullopt;
}

void Timekeeper::tick() {
  reactor_.run_after(kTickMs, lifetime_.guard([this] { tick(); }));
  std::erase_if(peers_, [now_us = boot_us()](const auto& each) {
    return now_us - each.second.heard_us > kRememberUs;
  });
  if (const auto machine_us = machine_offset_us()) watch_machine(*machine_us);
  // Without a majority, a node that was outvoted keeps the time that it took then.
  if (const auto most_us = majority_offset_us()) {
    outvoted_ = !agree(*most_us, own_us_);
    // The times of others are measured anew each second, and differ a little each time.
    if (outvoted_ && !agree(*most_us, wall_us_)) wall_us_ = *most_us;
  } else if (agree(own_us_, wall_us_)) {
    outvoted_ = false;
  }
  if (!outvoted_) wall_us_ = own_us_;
  clock_.set_wall_offset(wall_us_);
  ask_peers();
}

void Timekeeper::watch_machine(int64_t machine_us) {
  if (!agree(machine_us, machine_us_)) jumped_us_ = boot_us();
  machine_us_ = machine_us;
  const bool confirmed = outvoted_ && agree(machine_us, wall_us_);
  const bool has_lasted = boot_us() - jumped_us_ >= kPatienceUs;
  const bool corrects = doubted_ && machine_us < own_us_;
  const bool believed = agree(machine_us, own_us_) || confirmed || has_lasted || corrects;
  settled_ = settled_ || has_lasted;
  doubted_ = doubted_ && !settled_;
  if (believed && std::abs(machine_us - own_us_) > kPrecisionUs) own_us_ = machine_us;
}

bool Timekeeper::lets_expire(const std::function<bool(int64_t wall_ms)>& has_due) {
  doubted_ = !settled_ && has_due(clock_.wall_ms() - kPatienceUs / 1000);
  return !doubted_;
}

void Timekeeper::ask_peers() {
  const PeerNet* net = net_();
  if (net == nullptr) return;
  const int64_t now_us = boot_us();
  const std::map<NodeId, int64_t> before = std::exchange(asked_us_, {});
  for (const NodeId node : net->nodes()) {
    if (!net->link(node)->up()) continue;
    const auto last = before.find(node);
    const bool due = last == before.end() || now_us - last->second >= kAskUs;
    asked_us_[node] = due ? now_us : last->second;
    if (due) send(node, {.asked_us = now_us});
  }
}

void Timekeeper::send(NodeId to, const TimeIs& message) {
  if (PeerNet* net = net_()) net->send({0, 0, net->self(), {to, 0}, message});
}

// The other node read its clock at some moment between the question and the answer, so an answer
// that took long says too little.
void Timekeeper::receive(NodeId from, const TimeIs& message) {
  const int64_t now_us = boot_us();
  if (message.time_us == 0) return send(from, {message.asked_us, now_us + own_us_});
  const int64_t took_us = now_us - message.asked_us;
  if (took_us < 0 || took_us > kToleranceUs / 2) return;
  peers_[from] = {message.time_us - (now_us - took_us / 2), now_us};
}

std::vector<Problem> Timekeeper::problems() const {
  if (!agree(machine_us_, own_us_)) {
    return {{"clock-jumped",
             fmt::format("the clock of this machine has jumped, and is {} the time that it had: "
                         "expiry ignores the jump until it has lasted for {} s. Set the clock back "
                         "if it is wrong",
                         difference(machine_us_ - own_us_), kPatienceUs / 1'000'000)}};
  }
  if (outvoted_) {
    return {{"clock-wrong", "the clock of this machine is " + difference(own_us_ - wall_us_) +
                                " those of most other nodes: expiry goes by theirs. Synchronize "
                                "the clocks, for example with NTP"}};
  }
  if (majority_offset_us()) return {};  // a node that differs says so itself
  const auto other = std::ranges::find_if(
      peers_, [this](const auto& each) { return !agree(each.second.offset_us, own_us_); });
  return {{"clocks-differ",
           fmt::format("the clock of this machine is {} that of node {}, and no majority tells "
                       "which is right: keys may expire at the wrong time. Synchronize the clocks, "
                       "for example with NTP",
                       difference(own_us_ - other->second.offset_us), other->first)}};
}

}  // namespace holdfast
