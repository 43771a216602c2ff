// See sentinel.h. A beat has the gateway's number, run ID, address and the time since when it is
// healthy.
#include "gateway/sentinel.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/log.h"
#include "base/text/parse_number.h"

namespace holdfast {

Sentinel::Sentinel(Nodes& nodes, OtherGateways& others, std::string run_id, Hooks hooks)
    : nodes_(nodes),
      others_(others),
      hooks_(std::move(hooks)),
      started_ms_(nodes.clock().wall_ms()) {
  self_.run_id = std::move(run_id);
}

bool Sentinel::has_channel(std::string_view name) {
  constexpr std::string_view kChannels[] = {kSwitchChannel,
                                            "+replica-reconf-done",
                                            "+slave-reconf-done",
                                            "+sentinel",
                                            "+slave",
                                            "+sdown",
                                            "-sdown",
                                            "+odown",
                                            "-odown",
                                            "+reboot"};
  return std::ranges::count(kChannels, name) > 0;
}

void Sentinel::activate() {
  if (activated_ns_ != 0) return;
  activated_ns_ = nodes_.clock().mono_ns();
  beat();
}

void Sentinel::beat() {
  nodes_.context.reactor.run_after(kBeatMs, lifetime_.guard([this] { beat(); }));
  self_.address = hooks_.own_address();
  // While this process has stood still, nobody else was silent.
  const int64_t now_ns = nodes_.clock().mono_ns();
  const int64_t late_ns = now_ns - std::exchange(beat_ns_, now_ns);
  if (is_healthy() && late_ns > 2 * kBeatMs * kNsPerMs) {
    reached_ns_ = std::min(reached_ns_ + late_ns, now_ns);
  }
  probe();
  look();
  ask_peers();
  const bool was_cut_off = cut_off_ns_ != 0;
  if (!is_healthy() && !was_cut_off) look_at_answers();
  // Another gateway may send clients here until it has found out too.
  if (was_named_ && cut_off_ns_ != 0 && now_ns - cut_off_ns_ < kUnhealthyNs) {
    hooks_.on_cut_off(was_cut_off);
  }
  tell_all();
}

void Sentinel::tell_all() {
  if (reached_ns_ == 0 && !settled_) return;  // It has nothing to say yet.
  const std::string number = std::to_string(others_.number());
  const std::string address = self_.address.to_string();
  const std::string since = std::to_string(self_.healthy_since_ms);
  const std::string_view words[] = {"sentinel", number, self_.run_id, address, since};
  others_.tell(others_.number(), words);
  for (const uint64_t member : others_.members()) others_.tell(member, words);
}

// A refusal comes as no reply. Any other error is that of a node which does not know the question.
void Sentinel::probe() {
  for (GatewayNode* node : nodes_.topology.primaries()) {
    Backend& link = nodes_.own_link(*node);
    if (link.unanswered() > 0 || !link.may_send(nodes_.clock().mono_ns())) continue;
    const std::string question =
        nodes_.are_holdfast() ? encode_command({"GATEWAY", "READY"}) : encode_command({"PING"});
    link.ask(question, lifetime_.guard([this, node](std::string_view reply) {
      if (!reply.empty()) ready_ns_[node] = nodes_.clock().mono_ns();
      look();
    }));
  }
}

// The questions begin early, because it takes a second to find that a peer is out of reach. A peer
// gets two more beats than this gateway in which to notice an outage that hits both.
void Sentinel::ask_peers() {
  const int64_t silent_ns = nodes_.clock().mono_ns() - reached_ns_;
  if (silent_ns < 3 * kBeatMs * kNsPerMs) {
    asked_.clear();
    if (std::exchange(cut_off_ns_, 0) != 0) was_named_ = false;
    return;
  }
  const bool is_late = silent_ns >= kUnhealthyNs + 2 * kBeatMs * kNsPerMs;
  for (const auto& [number, peer] : peers_) {
    if (cut_off_ns_ != 0 || peer.address.port == 0) continue;
    Asked& asked = asked_[number];
    if (asked.link == nullptr) {
      BackendOptions options;
      options.quiet = options.optional = options.may_be_silent = true;
      asked.link = std::make_unique<Backend>(nodes_.context, peer.address.to_string(), options);
    }
    if (asked.link->unanswered() > 0) continue;
    asked.link->ask(encode_command({"SENTINEL", "CKQUORUM", nodes_.options().sentinel_name}),
                    [&asked, is_late](std::string_view reply) {
                      asked.is_healthy = is_late && reply.starts_with('+');
                      asked.is_out_of_reach = !asked.link->was_reached();
                    });
  }
}

void Sentinel::look_at_answers() {
  std::vector<const Peer*> healthy, out_of_reach;
  for (const auto& [number, asked] : asked_) {
    const auto peer = peers_.find(number);
    if (peer != peers_.end() && asked.is_healthy) healthy.push_back(&peer->second);
    if (peer != peers_.end() && asked.is_out_of_reach) out_of_reach.push_back(&peer->second);
  }
  if (healthy.empty() && 2 * out_of_reach.size() <= peers_.size()) return;
  log_warning("this gateway is cut off: clients that ask a Sentinel are to use another");
  cut_off_ns_ = nodes_.clock().mono_ns();
  self_.healthy_since_ms = 0;
  choose(healthy.empty() ? out_of_reach : healthy);
}

void Sentinel::heard(CommandArgs words) {
  uint64_t number = 0;
  Peer peer;
  if (words.size() < 4 || parse_number(words[0], &number) != std::errc() ||
      parse_number(words[3], &peer.healthy_since_ms) != std::errc()) {
    return;
  }
  const int64_t now_ns = nodes_.clock().mono_ns();
  if (number == others_.number()) {
    if (now_ns - std::exchange(echo_ns_, now_ns) > 3 * kBeatMs * kNsPerMs)
      echoes_since_ns_ = now_ns;
  } else {
    if (const Result<Address> address = Address::parse(words[2]); address.ok())
      peer.address = address.value();
    peer.run_id = words[1];
    peer.heard_ns = now_ns;
    const bool is_new = peers_.insert_or_assign(number, std::move(peer)).second;
    activate();
    if (is_new) tell_all();
  }
  look();
}

void Sentinel::look() {
  const int64_t now_ns = nodes_.clock().mono_ns();
  const std::vector<GatewayNode*>& primaries = nodes_.topology.primaries();
  std::vector<int64_t> ready;
  for (const GatewayNode* node : primaries) ready.push_back(ready_ns_[node]);
  std::ranges::sort(ready, std::greater<>());
  if (!ready.empty()) reached_ns_ = std::max(reached_ns_, ready[(ready.size() - 1) / 2]);

  is_healthy_ = reached_ns_ != 0 && now_ns - reached_ns_ < kUnhealthyNs;
  // Which gateway is the oldest must not depend on which was asked first.
  if (is_healthy_ && self_.healthy_since_ms == 0) {
    self_.healthy_since_ms = settled_ ? nodes_.clock().wall_ms() : started_ms_;
    tell_all();
  }
  const auto missed_ns = [this](const Peer& peer) {
    return echo_ns_ - std::max(peer.heard_ns, echoes_since_ns_);
  };
  std::erase_if(peers_, [&](const auto& each) { return missed_ns(each.second) > kForgottenNs; });
  std::vector<const Peer*> all = {&self_};
  for (auto& [number, peer] : peers_) {
    peer.is_gone = peer.is_gone || missed_ns(peer) > kGoneNs;
    if (!peer.is_gone) all.push_back(&peer);
  }
  if (settled_ && is_healthy_) choose(all);
  if (settled_) return;
  const auto is_heard = [this](uint64_t member) { return peers_.contains(member); };
  const bool knows_all =
      is_healthy_ && others_.settled() && std::ranges::all_of(others_.members(), is_heard);
  if (!knows_all && now_ns - activated_ns_ < kSettlesNs) return;
  named_ = self_;
  choose(all);
  settled_ = true;
  hooks_.on_settled();
}

// If none is healthy, the last choice stays.
void Sentinel::choose(const std::vector<const Peer*>& among) {
  const auto age = [](const Peer* of) { return std::tie(of->healthy_since_ms, of->run_id); };
  const Peer* best = nullptr;
  for (const Peer* peer : among) {
    const bool may_be_named = peer->healthy_since_ms != 0 && peer->address.port != 0;
    if (may_be_named && (best == nullptr || age(peer) < age(best))) best = peer;
  }
  was_named_ = was_named_ || best == &self_;
  if (best == nullptr) return;
  const Address before = std::exchange(named_, *best).address;
  if (!settled_ || before.to_string() == named_.address.to_string()) return;
  log_info("clients that ask a Sentinel are sent to another gateway",
           {{"from", before.to_string()}, {"to", named_.address.to_string()}});
  hooks_.on_switch(before, named_.address);
}

// The gateways of a server of several processes share one address.
std::vector<Sentinel::Peer> Sentinel::others() const {
  std::map<std::string, Peer> by_address;
  for (const auto& [number, peer] : peers_) {
    if (peer.address.port == 0 || peer.is_gone) continue;
    by_address.emplace(peer.address.to_string(), peer);
  }
  by_address.erase(self_.address.to_string());
  std::vector<Peer> all;
  all.reserve(by_address.size());
  for (auto& [address, peer] : by_address) all.push_back(std::move(peer));
  return all;
}

}  // namespace holdfast
