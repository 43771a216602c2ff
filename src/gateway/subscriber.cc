// See subscriber.h.
#include "gateway/subscriber.h"

#include <algorithm>

#include "gateway/gateway.h"
#include "gateway/session.h"
#include "options/notify_class.h"
#include "resp/protocol/errors.h"
#include "store/key.h"

namespace holdfast {
namespace {

constexpr std::string_view kOn[] = {"subscribe", "psubscribe", "ssubscribe"};
constexpr std::string_view kOff[] = {"unsubscribe", "punsubscribe", "sunsubscribe"};

constexpr auto kChannel = SubscriptionKind::kChannel;
constexpr auto kPattern = SubscriptionKind::kPattern;
constexpr auto kShard = SubscriptionKind::kShard;

}  // namespace

// The client has been told so.
bool Subscriber::subscribed(Kind kind, std::string_view name) const {
  return session_.subscribed() && session_.subscriptions->of(kind).contains(name);
}

// Empty: nobody serves it now.
std::vector<GatewayNode*> Subscriber::nodes_for(Kind kind, const std::string& name) const {
  const Topology& topology = gateway_.topology();
  if (kind == kChannel && is_event_channel(name)) return topology.primaries();
  std::vector<GatewayNode*> nodes;
  const auto add = [&nodes](GatewayNode* node) {
    if (node != nullptr && std::ranges::count(nodes, node) == 0) nodes.push_back(node);
  };
  if (kind == kPattern) nodes = topology.primaries();
  add(kind == kShard ? topology.owner(slot_of(name)) : topology.hub());
  if (kind != kShard) add(old_hub_);
  return nodes;
}

Subscriber::Link& Subscriber::link(GatewayNode& node) {
  std::unique_ptr<Link>& link = links_[node.address];
  if (link != nullptr) return *link;
  link = std::make_unique<Link>();
  link->node = &node;
  BackendOptions options = session_.link_options(3);
  Link* self = link.get();
  options.on_push = [this, self](std::string_view frame) { on_push(*self, frame); };
  options.on_break = [this, self] { link_broke(*self); };
  link->backend = std::make_unique<Backend>(gateway_.context(), node.address, std::move(options));
  return *link;
}

void Subscriber::place(Kind kind, const std::string& name) {
  for (GatewayNode* node : nodes_for(kind, name)) {
    Link& at = link(*node);
    if (at.placed.contains({kind, name})) continue;
    if (!at.backend->may_send(gateway_.clock().mono_ns())) {
      place_later();
      continue;
    }
    at.placed[{kind, name}] = false;
    at.backend->send_plain(encode_command({kOn[static_cast<size_t>(kind)], name}));
  }
}

// The members of a group do not pass messages on, so there is nothing to splice. If the hub changes
// again, or there is none, the splice goes on from the same node.
void Subscriber::follow_hub() {
  if (gateway_.topology().hub() == hub_) return;
  GatewayNode* const last = std::exchange(hub_, gateway_.topology().hub());
  if (old_hub_ == nullptr) old_hub_ = last;
  splice_ = {};
  const uint64_t change = ++hub_changes_;
  const auto old = old_hub_ == nullptr ? links_.end() : links_.find(old_hub_->address);
  if (old == links_.end() || old->second->placed.empty() || old_hub_ == hub_ || old_hub_->down ||
      gateway_.topology().unsharded) {
    old_hub_ = nullptr;
    return;
  }
  const auto after = [&](int64_t ms, auto step) {
    gateway_.run_after(ms, lifetime_.guard([this, change, step] {
      if (change == hub_changes_ && !session_.closing()) step();
    }));
  };
  after(kSpliceMs / 2, [this] { splice_.mark_early(); });
  after(kSpliceMs, [this] {
    close_splice();
    place_all();
  });
  after(kSpliceMs * 2, [this] { splice_ = {}; });
}

void Subscriber::close_splice() {
  old_hub_ = nullptr;
  for (const std::string& frame : splice_.close()) deliver(frame);
}

void Subscriber::place_all() {
  follow_hub();
  for (const auto& [address, link] : links_) {
    auto* const at = link.get();
    std::erase_if(at->placed, [&](const auto& entry) {
      const auto& [kind, name] = entry.first;
      const std::vector<GatewayNode*> wanted = nodes_for(kind, name);
      const bool asked = kind == pending_.kind && pending_.names.contains(name);
      const bool stays =
          (asked || subscribed(kind, name)) && std::ranges::count(wanted, at->node) > 0;
      if (!stays) at->backend->send_plain(encode_command({kOff[static_cast<size_t>(kind)], name}));
      return !stays;
    });
  }
  for (const Kind kind : {kChannel, kPattern, kShard}) {
    if (!session_.subscribed()) break;
    for (const auto& entry : session_.subscriptions->of(kind))
      place(kind, std::string(entry.first));
  }
  for (const std::string& name : pending_.names) place(pending_.kind, name);
  drop_unused();
}

// Not inside a callback of theirs: they go with the next look.
void Subscriber::drop_unused() {
  for (auto it = links_.begin(); it != links_.end();) {
    if (it->second->placed.empty()) {
      old_links_.push_back(std::move(it->second));
      it = links_.erase(it);
    } else {
      ++it;
    }
  }
  if (!old_links_.empty()) gateway_.post(lifetime_.guard([this] { old_links_.clear(); }));
}

bool Subscriber::ready(Kind kind, const std::string& name) const {
  const std::vector<GatewayNode*> nodes = nodes_for(kind, name);
  return !nodes.empty() && std::all_of(nodes.begin(), nodes.end(), [&](const GatewayNode* node) {
    const auto found = links_.find(node->address);
    if (found == links_.end()) return false;
    const auto placed = found->second->placed.find({kind, name});
    return placed != found->second->placed.end() && placed->second;
  });
}

bool Subscriber::pending_is_ready() const {
  return std::ranges::all_of(
      pending_.names, [this](const std::string& name) { return ready(pending_.kind, name); });
}

bool Subscriber::pending_is_late() const {
  const int64_t waited_ms = (gateway_.clock().mono_ns() - pending_.since_ns) / 1'000'000;
  return waited_ms >= gateway_.options().gateway_retry_ms;
}

bool Subscriber::listens(Kind kind, CommandArgs names) {
  if (pending_.names.empty()) {
    follow_hub();
    pending_ = {kind, {}, gateway_.clock().mono_ns()};
    for (const std::string_view name : names) place(kind, *pending_.names.emplace(name).first);
  }
  const bool all = pending_is_ready();
  if (!all && !pending_is_late()) {
    session_.set_subscribing(true);
    place_later();  // which looks whether it takes too long
    return false;
  }
  pending_ = {};
  if (all) return true;
  place_all();
  session_.answer_error("CLUSTERDOWN The node of a channel cannot be reached");
  return false;
}

void Subscriber::look_at_pending() {
  if (pending_.names.empty()) return;
  if (pending_is_ready() || pending_is_late()) session_.set_subscribing(false);
}

// A held message may have outlived its subscription.
void Subscriber::deliver(std::string_view frame) {
  ReplyCursor cursor(frame);
  ReplyElement header, type, name;
  if (!cursor.next(&header) || !cursor.next(&type) || !cursor.next(&name)) return;
  const Kind kind = type.text == "message" ? kChannel : type.text == "pmessage" ? kPattern : kShard;
  if (!subscribed(kind, name.text)) return;
  std::string bytes(frame);
  if (session_.protocol() == 2) bytes[0] = '*';
  session_.push(bytes);
}

// A message of PUBLISH, which every node sends.
void Subscriber::on_message(const Link& link, std::string_view frame) {
  if (link.node != hub_ && link.node != old_hub_) return;
  if (link.node == old_hub_) {
    splice_.came_from_old(frame);
    deliver(frame);
  } else if (old_hub_ != nullptr) {
    splice_.hold(frame);
  } else if (splice_.is_new(frame)) {
    deliver(frame);
  }
}

void Subscriber::on_push(Link& link, std::string_view frame) {
  ReplyCursor cursor(frame);
  ReplyElement header, type, name;
  if (!cursor.next(&header) || !cursor.next(&type) || !cursor.next(&name)) return;
  if (type.text == "smessage") {
    deliver(frame);
  } else if (type.text.ends_with("message")) {
    ReplyElement channel = name;
    if (type.text == "pmessage" && !cursor.next(&channel)) return;
    if (!is_event_channel(channel.text)) return on_message(link, frame);
    if (std::ranges::count(gateway_.topology().primaries(), link.node) > 0) deliver(frame);
  } else if (type.text.ends_with("unsubscribe")) {
    // By itself only when its slot has moved.
    const bool asked = pending_.kind == kShard && pending_.names.contains(std::string(name.text));
    if (type.text != "sunsubscribe" || !(asked || subscribed(kShard, name.text))) return;
    link.placed.erase({kShard, std::string(name.text)});
    gateway_.refresh_map();
    place_later();
  } else if (type.text.ends_with("subscribe")) {
    const auto placed = link.placed.find({subscription_kind(type.text), std::string(name.text)});
    if (placed != link.placed.end()) placed->second = true;
    look_at_pending();
  }
}

void Subscriber::link_broke(Link& link) {
  link.placed.clear();
  if (link.node == old_hub_) close_splice();
  place_later();
}

void Subscriber::place_later() {
  if (place_posted_) return;
  place_posted_ = true;
  gateway_.run_after(kAgainMs, lifetime_.guard([this] {
    place_posted_ = false;
    if (session_.closing()) return;
    place_all();
    look_at_pending();
    if (!pending_.names.empty()) place_later();
  }));
}

namespace here {

void subscribe(GatewaySession& session, CommandArgs args) {
  const SubscriptionKind kind = subscription_kind(session.last_command->spec.name);
  const Topology& topology = session.gateway().topology();
  for (const std::string_view name : args.subspan(1)) {
    if (kind == kShard && !topology.spans_shards() &&
        topology.slot_for(0, name) != topology.slot_for(0, args[1])) {
      return session.answer_error(errors::kCrossSlot);
    }
  }
  if (session.subscriber().listens(kind, args.subspan(1))) session.run_here(args);
}

void unsubscribe(GatewaySession& session, CommandArgs args) {
  session.run_here(args);
  session.subscriber().place_all();
}

}  // namespace here
}  // namespace holdfast
