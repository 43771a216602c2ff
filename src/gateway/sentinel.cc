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
  probe();
  look();
  ask_successor();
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

// The successor gets two beats in which to notice an outage that hits all gateways.
void Sentinel::ask_successor() {
  if (is_healthy()) successor_.reset();
  const int64_t unhealthy_ns = nodes_.clock().mono_ns() - reached_ns_ - kUnhealthyNs;
  if (successor_ == nullptr || has_let_go_ || successor_->unanswered() > 0 ||
      unhealthy_ns < 2 * kBeatMs * kNsPerMs) {
    return;
  }
  successor_->ask(encode_command({"SENTINEL", "CKQUORUM", nodes_.options().sentinel_name}),
                  lifetime_.guard([this](std::string_view reply) {
                    has_let_go_ = !is_healthy() && !reply.starts_with('-');
                    if (has_let_go_) hooks_.on_cut_off();
                  }));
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

  const bool was_healthy = is_healthy();
  const bool healthy = reached_ns_ != 0 && now_ns - reached_ns_ < kUnhealthyNs;
  // Which gateway is the oldest must not depend on which was asked first.
  if (healthy != was_healthy) {
    self_.healthy_since_ms = !healthy ? 0 : settled_ ? nodes_.clock().wall_ms() : started_ms_;
    tell_all();
  }
  std::erase_if(peers_, [this](const auto& peer) {
    return echo_ns_ - std::max(peer.second.heard_ns, echoes_since_ns_) > kGoneNs;
  });
  if (settled_) {
    const bool was_named = named_.run_id == self_.run_id;
    choose();
    if (healthy || !was_named || named_.run_id == self_.run_id) return;
    BackendOptions options;
    options.quiet = options.optional = options.may_be_silent = true;
    successor_ = std::make_unique<Backend>(nodes_.context, named_.address.to_string(), options);
    has_let_go_ = false;
    return;
  }
  const auto is_heard = [this](uint64_t member) { return peers_.contains(member); };
  const bool knows_all =
      healthy && others_.settled() && std::ranges::all_of(others_.members(), is_heard);
  if (!knows_all && now_ns - activated_ns_ < kSettlesNs) return;
  named_ = self_;
  choose();
  settled_ = true;
  hooks_.on_settled();
}

// If none is healthy, the last choice stays.
void Sentinel::choose() {
  const Peer* best = nullptr;
  const auto consider = [&best](const Peer& peer) {
    if (peer.healthy_since_ms == 0 || peer.address.port == 0) return;
    const auto age = [](const Peer& of) { return std::tie(of.healthy_since_ms, of.run_id); };
    if (best == nullptr || age(peer) < age(*best)) best = &peer;
  };
  consider(self_);
  for (const auto& [number, peer] : peers_) consider(peer);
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
    if (peer.address.port != 0) by_address.emplace(peer.address.to_string(), peer);
  }
  by_address.erase(self_.address.to_string());
  std::vector<Peer> all;
  all.reserve(by_address.size());
  for (auto& [address, peer] : by_address) all.push_back(std::move(peer));
  return all;
}

}  // namespace holdfast
