// See sentinel.h. A beat has the gateway's number, run ID, address, the time since when it is
// healthy, its Sentinel and read ports, its claim, and whether it leads.
#include "gateway/sentinel.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/log.h"
#include "base/text/parse_number.h"

namespace holdfast {
namespace {

void tell_of_peer(OtherGateways& others, uint64_t to, std::string_view what, uint64_t number,
                  const Sentinel::Peer& peer) {
  const std::string words[] = {std::string(what),
                               std::to_string(number),
                               peer.run_id,
                               peer.address.to_string(),
                               std::to_string(peer.healthy_since_ms),
                               std::to_string(peer.sentinel_port),
                               std::to_string(peer.read_port),
                               std::to_string(peer.claim),
                               peer.leads ? "1" : "0"};
  others.tell(to, std::vector<std::string_view>(std::begin(words), std::end(words)));
}

bool parse_peer(CommandArgs words, uint64_t* number, Sentinel::Peer* peer) {
  const auto read = [words](size_t i, auto* to) {
    return parse_number(words[i], to) == std::errc();
  };
  if (words.size() < 8 || !read(0, number) || !read(3, &peer->healthy_since_ms)) return false;
  peer->run_id = words[1];
  if (const Result<Address> address = Address::parse(words[2]); address.ok()) {
    peer->address = address.value();
  }
  peer->leads = words[7] == "1";
  return read(4, &peer->sentinel_port) && read(5, &peer->read_port) && read(6, &peer->claim);
}

std::unique_ptr<Backend> link_to(Nodes& nodes, const Sentinel::Peer& peer,
                                 std::function<void()> on_ready = {}) {
  BackendOptions options;
  options.on_ready = std::move(on_ready);
  options.quiet = options.optional = options.may_be_silent = options.own_socket = true;
  return std::make_unique<Backend>(nodes.context, peer.address.to_string(), options);
}

bool is_at(const Sentinel::Peer& peer, const Address& address) {
  return peer.address.host == address.host && peer.address.port == address.port;
}

}  // namespace

Sentinel::Sentinel(Nodes& nodes, OtherGateways& others, std::string run_id, Hooks hooks)
    : nodes_(nodes),
      others_(others),
      hooks_(std::move(hooks)),
      started_ms_(nodes.clock().wall_ms()) {
  self_.run_id = std::move(run_id);
  self_.sentinel_port = nodes.options().sentinel_port;
  self_.read_port = nodes.options().gateway_read_port;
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
  if (activated_at_ != MonoTime()) return;
  activated_at_ = nodes_.clock().mono();
  beat();
}

void Sentinel::beat() {
  nodes_.context.reactor.run_after(kBeatTime, lifetime_.guard([this] { beat(); }));
  self_.address = hooks_.own_address();
  // While this process has stood still, nobody else was silent.
  const MonoTime now = nodes_.clock().mono();
  const Duration late = now - std::exchange(beat_at_, now);
  if (is_healthy_ && late > 2 * kBeatTime) {
    reached_at_ = std::min(reached_at_ + late, now);
  }
  probe();
  look();
  if (self_.sentinel_port != 0) watch_peers();
  ask_peers();
  const bool was_cut_off = cut_off_at_ != MonoTime();
  if (!is_healthy_ && !was_cut_off) look_at_answers();
  // Another gateway may send clients here until it has found out too.
  if (was_named_ && cut_off_at_ != MonoTime() && now - cut_off_at_ < kUnhealthyTime) {
    hooks_.on_cut_off(was_cut_off);
  }
  tell_all();
}

void Sentinel::tell_all() {
  if (reached_at_ == MonoTime() && !settled_) return;  // It has nothing to say yet.
  const uint64_t own = others_.number();
  tell_of_peer(others_, own, "sentinel", own, self_);
  for (const uint64_t member : others_.members()) {
    tell_of_peer(others_, member, "sentinel", own, self_);
  }
}

// A refusal comes as no reply. Any other error is that of a node which does not know the question.
void Sentinel::probe() {
  for (GatewayNode* node : nodes_.topology.primaries()) {
    Backend& link = nodes_.own_link(*node);
    if (link.unanswered() > 0 || !link.may_send(nodes_.clock().mono())) continue;
    const std::string question =
        nodes_.are_holdfast() ? encode_command({"GATEWAY", "READY"}) : encode_command({"PING"});
    link.ask(question, lifetime_.guard([this, node](std::string_view reply) {
      if (!reply.empty()) ready_at_[node] = nodes_.clock().mono();
      look();
    }));
  }
}

// A client asks a Sentinel as soon as its connection ends, long before beats are missed. If it is
// then sent to the dead process, node-redis 5 waits there for ever.
void Sentinel::watch_peers() {
  std::erase_if(watched_, [this](const auto& each) {
    return std::ranges::none_of(peers_, [&](auto& one) { return one.second.run_id == each.first; });
  });
  for (const auto& [number, peer] : peers_) {
    if (peer.address.port == 0) continue;
    Watched& watched = watched_[peer.run_id];
    if (watched.link == nullptr) {
      watched.link = link_to(nodes_, peer, [&watched] { watched.was_connected = true; });
    }
    watched.link->open(nodes_.clock().mono());
  }
}

bool Sentinel::is_named() const { return is_at(named_, self_.address); }

bool Sentinel::is_disconnected(const std::string& run_id) const {
  const auto found = watched_.find(run_id);
  return found != watched_.end() && found->second.was_connected && !found->second.link->connected();
}

// The questions begin early, because it takes a second to find that a peer is out of reach. No two
// gateways notice the start or the end of an outage at the same moment. So a peer counts as better
// off only once it has stayed healthy for longer than it takes to notice either.
void Sentinel::ask_peers() {
  const MonoTime now = nodes_.clock().mono();
  if (now - reached_at_ < 3 * kBeatTime) {
    asked_.clear();
    if (std::exchange(cut_off_at_, {}) != MonoTime()) was_named_ = false;
    return;
  }
  for (const auto& [number, peer] : peers_) {
    if (cut_off_at_ != MonoTime() || peer.address.port == 0) continue;
    Asked& asked = asked_[number];
    if (asked.link == nullptr) asked.link = link_to(nodes_, peer);
    if (asked.link->unanswered() > 0) continue;
    const MonoTime since = std::max(reached_at_, asked.unhealthy_at);
    const bool is_late = now - since >= kUnhealthyTime + 2 * kBeatTime;
    asked.link->ask(encode_command({"SENTINEL", "CKQUORUM", nodes_.options().sentinel_name}),
                    [&asked, now, is_late](std::string_view reply) {
                      if (reply.starts_with('-')) asked.unhealthy_at = now;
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
  cut_off_at_ = nodes_.clock().mono();
  self_.healthy_since_ms = 0;
  take_back_last_heard();
  choose(healthy.empty() ? out_of_reach : healthy);
}

// A gateway that is cut off together with the hub goes on hearing its own beats for a while, so it
// has given up peers whose silence was only the cut. Without them it could name no other gateway.
void Sentinel::take_back_last_heard() {
  MonoTime last_at = {};
  for (const auto& [number, peer] : peers_) last_at = std::max(last_at, peer.heard_at);
  for (auto& [number, peer] : peers_) {
    if (last_at - peer.heard_at > kGoneTime) continue;
    peer.is_gone = false;
    peer.heard_at = cut_off_at_;
  }
}

void Sentinel::heard(CommandArgs words) {
  uint64_t number = 0;
  Peer peer;
  if (!parse_peer(words, &number, &peer)) return;
  const MonoTime now = nodes_.clock().mono();
  if (number == others_.number()) {
    if (now - std::exchange(echo_at_, now) > 3 * kBeatTime) echoes_since_ = now;
  } else {
    peer.heard_at = now;
    std::erase_if(lost_, [&](const auto& each) {
      return each.first == number || is_at(each.second, peer.address);
    });
    Peer& known = peers_[number];
    const bool is_new = known.run_id != peer.run_id;
    if (peer.address.port == 0 && !is_new) peer.address = known.address;  // It is stopping.
    known = std::move(peer);
    activate();
    if (is_new) {
      tell_all();
      for (const auto* all : {&peers_, &lost_}) {
        for (const auto& [its, other] : *all) {
          if (other.is_gone) tell_of_peer(others_, number, "sentinel-lost", its, other);
        }
      }
    }
  }
  look();
}

void Sentinel::heard_of_lost(CommandArgs words) {
  uint64_t number = 0;
  Peer peer;
  if (parse_peer(words, &number, &peer) && !peers_.contains(number)) note_lost(number, peer);
}

void Sentinel::note_lost(uint64_t number, const Peer& peer) {
  if (number == others_.number() || (peer.sentinel_port == 0 && peer.read_port == 0)) return;
  (lost_[number] = peer).is_gone = true;
  if (lost_.size() <= kMaxLost) return;
  lost_.erase(std::ranges::min_element(lost_, {}, [](auto& each) { return each.second.heard_at; }));
}

void Sentinel::forget_lost() {
  lost_.clear();
  std::erase_if(peers_, [](const auto& each) { return each.second.is_gone; });
  show();
}

bool Sentinel::can_move_clients() const {
  const auto can_take_them = [this](const auto& each) {
    return each.second.may_be_named() && !is_at(each.second, self_.address);
  };
  return settled_ && is_healthy_ &&
         (was_named_ || self_.read_port != 0 || self_.sentinel_port != 0) &&
         std::ranges::any_of(peers_, can_take_them);
}

void Sentinel::leave() {
  is_leaving_ = true;
  self_.healthy_since_ms = 0;
  tell_all();
  look();
}

void Sentinel::look_at_lead(MonoTime now) {
  const Options& options = nodes_.options();
  const ClusterMap& map = nodes_.topology.map();
  const bool leads = self_.sentinel_port != 0 && options.replication != Replication::kNone &&
                     !map.shards.empty() && map.shards[0].primary().node == options.cluster_node &&
                     options.mode == Mode::kStandalone;
  const bool is_news = std::exchange(self_.leads, leads) != leads;
  if (is_news) leads_since_ = now;
  const bool claims = leads && settled_ && self_.may_be_named() && self_.claim <= highest_claim() &&
                      (named_.run_id == self_.run_id || now - leads_since_ >= kClaimsTime);
  if (claims) self_.claim = highest_claim() + 1;
  if (is_news || claims) tell_all();
}

// Of the others.
uint64_t Sentinel::highest_claim() const {
  uint64_t highest = 0;
  for (const auto& [number, peer] : peers_) highest = std::max(highest, peer.claim);
  return highest;
}

void Sentinel::look() {
  const MonoTime now = nodes_.clock().mono();
  const std::vector<GatewayNode*>& primaries = nodes_.topology.primaries();
  std::vector<MonoTime> ready;
  for (const GatewayNode* node : primaries) ready.push_back(ready_at_[node]);
  std::ranges::sort(ready, std::greater<>());
  if (!ready.empty()) reached_at_ = std::max(reached_at_, ready[(ready.size() - 1) / 2]);

  is_healthy_ = reached_at_ != MonoTime() && now - reached_at_ < kUnhealthyTime;
  // Which gateway is the oldest must not depend on which was asked first.
  if (is_healthy() && self_.healthy_since_ms == 0) {
    self_.healthy_since_ms = settled_ ? nodes_.clock().wall_ms() : started_ms_;
    tell_all();
  }
  const auto missed_for = [this](const Peer& peer) {
    return echo_at_ - std::max(peer.heard_at, echoes_since_);
  };
  std::erase_if(peers_, [&](const auto& each) {
    const bool is_lost = missed_for(each.second) > kForgottenTime;
    if (is_lost) note_lost(each.first, each.second);
    return is_lost;
  });
  look_at_lead(now);
  std::vector<const Peer*> all = {&self_};
  for (auto& [number, peer] : peers_) {
    peer.is_gone = peer.is_gone || missed_for(peer) > kGoneTime;
    if (!peer.is_gone) all.push_back(&peer);
  }
  if (settled_ && is_healthy_) choose(all);
  if (woke_at_ == MonoTime() && is_healthy_) woke_at_ = now;
  const bool was_waking =
      std::exchange(is_waking_, woke_at_ != MonoTime() && now - woke_at_ < kSettlesTime);
  if (was_waking && !is_waking_) hooks_.on_settled();
  if (settled_) return;
  const auto is_heard = [this](uint64_t member) { return peers_.contains(member); };
  const bool knows_all =
      is_healthy_ && others_.settled() && std::ranges::all_of(others_.members(), is_heard);
  if (!knows_all && now - activated_at_ < kSettlesTime) return;
  named_ = self_;
  choose(all);
  show();
  settled_ = true;
  hooks_.on_settled();
}

// If none is healthy, the last choice stays.
void Sentinel::choose(const std::vector<const Peer*>& among) {
  const uint64_t highest = std::max(highest_claim(), self_.claim);
  const auto rank = [highest](const Peer* of) {
    return std::tuple(highest == 0 || of->claim != highest, !of->leads, of->healthy_since_ms,
                      std::string_view(of->run_id));
  };
  const Peer* best = nullptr;
  for (const Peer* peer : among) {
    if (peer->may_be_named() && (best == nullptr || rank(peer) < rank(best))) best = peer;
  }
  was_named_ = was_named_ || best == &self_;
  if (settled_) show();  // Clients hear that the master is down before they hear of the next.
  if (best == nullptr) return;
  const Address before = std::exchange(named_, *best).address;
  if (!settled_) return;
  if (!is_at(named_, before)) {
    log_info("clients that ask a Sentinel are sent to another gateway",
             {{"from", before.to_string()}, {"to", named_.address.to_string()}});
  }
  show();
}

// A gateway that has started anew may be there twice, with different numbers. The live one counts.
void Sentinel::show() {
  std::map<std::string, const Peer*> by_address = {{self_.address.to_string(), &self_}};
  for (const auto* all : {&peers_, &lost_}) {
    for (const auto& [number, peer] : *all) {
      const Peer*& listed = by_address[peer.address.to_string()];
      if (listed == nullptr || (listed->is_gone && !peer.is_gone)) listed = &peer;
    }
  }
  SentinelView view{{named_.address, named_.run_id, true}};
  for (const auto& [address, peer] : by_address) {
    if (peer->address.port == 0) continue;
    if (is_at(*peer, named_.address)) view.master.is_down = !peer->may_be_named();
    const std::string& host = peer->address.host;
    if (peer->read_port != 0) {
      view.replicas.push_back(
          {Address::tcp(host, peer->read_port), peer->run_id, !peer->may_be_named()});
    }
    if (peer->sentinel_port != 0 && peer != &self_) {
      view.sentinels.push_back(
          {Address::tcp(host, peer->sentinel_port), peer->run_id, peer->is_gone});
    }
  }
  note_down_times(view_, &view, nodes_.clock().mono());
  std::swap(view, view_);
  if (!settled_) return;
  for (const SentinelEvent& event : events_between(view, view_, nodes_.options().sentinel_name)) {
    hooks_.on_event(event);
  }
}

// The gateways of a server of several processes share one address.
std::vector<SentinelView::Instance> Sentinel::others() const {
  std::map<std::string, const Peer*> by_address;
  for (const auto& [number, peer] : peers_) {
    if (peer.address.port != 0 && !peer.is_gone)
      by_address.emplace(peer.address.to_string(), &peer);
  }
  by_address.erase(self_.address.to_string());
  std::vector<SentinelView::Instance> all;
  all.reserve(by_address.size());
  for (const auto& [address, peer] : by_address) all.push_back({peer->address, peer->run_id});
  return all;
}

}  // namespace holdfast
