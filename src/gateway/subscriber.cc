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

bool Subscriber::everywhere(Kind kind, std::string_view name) {
  return kind == kPattern || (kind == kChannel && is_event_channel(name));
}

// Empty: nobody serves it now.
std::vector<GatewayNode*> Subscriber::nodes_for(Kind kind, const std::string& name) const {
  const Topology& topology = gateway_.topology();
  if (everywhere(kind, name)) return topology.primaries();
  GatewayNode* owner = kind == kShard ? topology.owner(slot_of(name)) : topology.hub();
  return owner == nullptr ? std::vector<GatewayNode*>() : std::vector<GatewayNode*>{owner};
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

void Subscriber::place_all() {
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

void Subscriber::deliver(std::string_view frame) {
  std::string bytes(frame);
  if (session_.protocol() == 2) bytes[0] = '*';
  session_.push(bytes);
}

void Subscriber::on_push(Link& link, std::string_view frame) {
  ReplyCursor cursor(frame);
  ReplyElement header, type, name, channel;
  if (!cursor.next(&header) || !cursor.next(&type) || !cursor.next(&name)) return;
  if (type.text == "message") {
    if (subscribed(kChannel, name.text)) deliver(frame);
  } else if (type.text == "smessage") {
    if (subscribed(kShard, name.text)) deliver(frame);
  } else if (type.text == "pmessage") {
    if (!cursor.next(&channel) || !subscribed(kPattern, name.text)) return;
    if (link.node == gateway_.topology().hub() || is_event_channel(channel.text)) deliver(frame);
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
    if (kind == kShard && topology.slot_for(0, name) != topology.slot_for(0, args[1])) {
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
