// See subscriber.h.
#include "gateway/session/subscriber.h"

#include <algorithm>

#include "base/assert.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/text/parse_number.h"
#include "gateway/sentinel.h"
#include "options/notify_class.h"
#include "store/glob.h"
#include "store/key.h"

namespace holdfast {
namespace {

constexpr std::string_view kOn[] = {"subscribe", "psubscribe", "ssubscribe"};
constexpr std::string_view kOff[] = {"unsubscribe", "punsubscribe", "sunsubscribe"};

constexpr Duration kAgain = 20ms;
// So long, SUBSCRIBE waits for a node that serves nothing, and PUBLISH for a SUBSCRIBE.
constexpr Duration kMoment = 200ms;

uint64_t max_held_bytes(const Options& options) {
  constexpr uint64_t kLeast = 32 << 20;
  const OutputLimit& limit = options.resp_output_limits[static_cast<size_t>(ClientClass::kPubSub)];
  return limit.hard_bytes == 0 ? UINT64_MAX : std::max(limit.hard_bytes, kLeast);
}

bool relays(const Topology& topology) { return !topology.unsharded && !topology.spans_shards; }

}  // namespace

Subscriber::Subscriber(FrontClient& client, Nodes& nodes, ReplyQueue& replies,
                       const OwnLinks& links)
    : client_(client),
      nodes_(nodes),
      replies_(replies),
      own_links_(links),
      relay_(relays(nodes.topology) ? nodes.topology.hub() : nullptr) {
  HF_ASSERT(nodes.topology.hub() != nullptr);
}

// --- subscriptions ---

bool Subscriber::is_of_sentinel() const {
  const auto has = [](const Name& name) {
    return name.first == Kind::kChannel && Sentinel::has_channel(name.second);
  };
  return std::ranges::all_of(names_, has) && std::ranges::all_of(asked_, has);
}

bool Subscriber::belongs(const Name& name, const Link& link) const {
  if (relay_ == nullptr || name.first == Kind::kPattern) return true;
  if (name.first == Kind::kShard) return link.node == nodes_.topology.owner(slot_of(name.second));
  return link.node == relay_ || is_event_channel(name.second);
}

// Whether messages may come from that node now.
bool Subscriber::matters(const Link& link) const {
  if (link.state == Link::State::kTwin) return false;
  if (!link.run_id.empty()) return link.serves;
  const GatewayNode& node = *link.node;
  // Seeds do not say which nodes are down.
  const bool is_down = node.down || (!nodes_.map_is_told() && node.unreachable_at != MonoTime() &&
                                     &node != nodes_.topology.hub());
  return &node == relay_ || (node.primary && !is_down && !link.has_resigned);
}

void Subscriber::ask(Kind kind, CommandArgs names) {
  HF_ASSERT(asked_.empty());
  asked_at_ = nodes_.clock().mono();
  for (const std::string_view name : names) asked_.emplace(kind, name);
  look();
  for (const auto& [number, link] : links_) {
    for (const Name& name : asked_) place(*link, name);
  }
  look_soon();
}

bool Subscriber::is_ready() const {
  const bool is_patient = nodes_.clock().mono() - asked_at_ < kMoment;
  if (!is_patient && is_of_sentinel()) return true;
  bool has_source = false;
  for (const auto& [number, link] : links_) {
    const bool is_open = link->has_all();
    const bool is_needed = std::ranges::any_of(
        asked_, [&, at = link.get()](const Name& name) { return belongs(name, *at); });
    has_source = has_source || (is_open && is_needed && matters(*link));
    if (is_open || !is_needed || link->state == Link::State::kTwin) continue;
    if (matters(*link) ||
        (is_patient && !link->backend->closed() && link->node->unreachable_at == MonoTime()))
      return false;
  }
  return has_source;
}

bool Subscriber::is_late() const {
  return nodes_.clock().mono() - asked_at_ >= from_ms(nodes_.options().gateway_retry_ms);
}

bool Subscriber::is_about_to_hear(std::optional<std::string_view> channel, MonoTime by) const {
  if (asked_at_ > by || nodes_.clock().mono() - asked_at_ >= kMoment) return false;
  return std::ranges::any_of(asked_, [channel](const Name& name) {
    if (!channel) return true;
    return name.first == Kind::kPattern ? glob_match(name.second, *channel)
                                        : name.second == *channel;
  });
}

bool Subscriber::accept() {
  const bool ready = is_ready();
  for (const Name& name : std::exchange(asked_, {})) {
    if (ready) names_.insert(name);
    if (!names_.contains(name)) unplace(name);
  }
  for (const auto& [number, link] : links_) update(*link);
  return ready;
}

void Subscriber::drop(Kind kind, CommandArgs names) {
  std::vector<Name> dropped;
  for (const std::string_view name : names) dropped.emplace_back(kind, name);
  if (names.empty()) {
    std::ranges::copy_if(names_, std::back_inserter(dropped),
                         [kind](const Name& name) { return name.first == kind; });
  }
  for (const Name& name : dropped) {
    if (names_.erase(name) > 0) unplace(name);
  }
}

void Subscriber::place(Link& link, const Name& name) {
  if (link.state != Link::State::kOpen || !belongs(name, link)) return;
  if (!link.placed.emplace(name, link.sent + 1).second) return;
  ++link.sent;
  link.backend->send_plain(encode_command({kOn[static_cast<size_t>(name.first)], name.second}));
}

void Subscriber::unplace(const Name& name) {
  for (const auto& [number, link] : links_) {
    if (link->placed.erase(name) == 0) continue;
    link->backend->send_plain(encode_command({kOff[static_cast<size_t>(name.first)], name.second}));
  }
}

// Finds out whether the link is deaf, and closes the client if that matters (G9).
void Subscriber::update(Link& link) {
  const auto is_lacking = [&](const Name& name) {
    const auto placed = link.placed.find(name);
    return placed == link.placed.end() ? belongs(name, link) : placed->second > link.confirmed;
  };
  const bool is_deaf = !link.has_all() && link.state != Link::State::kTwin &&
                       std::ranges::any_of(names_, is_lacking);
  if (is_deaf && link.deaf_since == MonoTime()) link.deaf_since = nodes_.clock().mono();
  const bool was_deaf = link.deaf_since != MonoTime() && link.state != Link::State::kTwin;
  if (was_deaf && (matters(link) || link.served_until > link.deaf_since)) close(link);
  if (!is_deaf) link.deaf_since = {};
}

void Subscriber::close(const Link& link) {
  if (client_.closing() || is_of_sentinel() || mutant(Mutant::kMissMessages)) return;
  log_info("a subscriber is closed: it may have missed messages",
           {{"client", client_.id()}, {"node", link.node->address}});
  client_.close_after_reply();
}

// --- links ---

void Subscriber::look() {
  if (client_.closing()) return;
  Topology& topology = nodes_.topology;
  const MonoTime now = nodes_.clock().mono();
  for (GatewayNode* node : topology.primaries()) add_link(*node);
  if (relay_ != nullptr) {
    add_link(*relay_);
    for (const NodeRecord& node : topology.map().nodes) {
      if (!node.resp_address.empty()) add_link(topology.node(node.resp_address));
    }
  }
  const bool moved = std::exchange(generation_, topology.generation()) != topology.generation();
  for (const auto& [number, link] : links_) {
    if (!link->node->primary) link->has_resigned = false;
    const bool is_named = told_.contains(number) || link->node->id != 0 || matters(*link);
    if (link->state == Link::State::kDown && is_named) connect(*link, now);
    if (moved && relay_ != nullptr) place_all(*link);  // A shard channel may belong elsewhere.
    update(*link);
  }
  const Duration patience = std::max<Duration>(from_ms(nodes_.options().gateway_retry_ms), 1s);
  if (!fences_.empty() && now - fences_.begin()->second.since > patience) {
    client_.close_after_reply();
  }
  if (asked_.empty()) return;
  look_soon();
  if (has_answer()) client_.resume_soon();
}

void Subscriber::look_soon() {
  if (std::exchange(looks_soon_, true)) return;
  nodes_.context.reactor.run_after(kAgain, lifetime_.guard([this] {
    looks_soon_ = false;
    look();
  }));
}

void Subscriber::add_link(GatewayNode& node) {
  std::unique_ptr<Link>& link = links_[node.number];
  if (link != nullptr) return;
  link = std::make_unique<Link>();
  link->node = &node;
  BackendOptions options = own_links_.options(3);
  options.quiet = options.optional = true;
  options.on_push = [this, &at = *link](std::string_view frame, uint64_t) { on_push(at, frame); };
  options.on_ready = [this, &at = *link] { on_ready(at); };
  options.on_break = [this, &at = *link] { on_break(at); };
  link->backend = std::make_unique<Backend>(nodes_.context, node.address, std::move(options));
}

// While a node is down, one subscriber at a time finds out whether it is back.
void Subscriber::connect(Link& link, MonoTime now) {
  MonoTime& tried_at = link.node->unreachable_at;
  if (!link.backend->closed()) return;
  look_soon();
  if (tried_at != MonoTime() && now - tried_at < kAgain) return;
  if (tried_at != MonoTime()) tried_at = now;
  link.backend->open(now);
}

void Subscriber::on_ready(Link& link) {
  link.node->unreachable_at = {};
  link.state = Link::State::kGreeting;
  if (relay_ != nullptr || !link.backend->has_features()) return open(link);
  link.backend->ask(encode_command({"GATEWAY", "LISTEN"}), {});  // on_source() goes on.
}

// A node may be known under two addresses, and is listened to only once.
void Subscriber::open(Link& link) {
  const bool is_twin = std::ranges::any_of(links_, [&link](const auto& each) {
    return each.second->state == Link::State::kOpen && !link.run_id.empty() &&
           each.second->run_id == link.run_id;
  });
  link.state = is_twin ? Link::State::kTwin : Link::State::kOpen;
  place_all(link);
}

void Subscriber::place_all(Link& link) {
  for (const std::set<Name>* names : {&names_, &asked_}) {
    for (const Name& name : *names) place(link, name);
  }
}

void Subscriber::on_break(Link& link) {
  const bool mattered = link.state == Link::State::kOpen && matters(link);
  const auto is_the_clients = [this](const auto& placed) { return names_.contains(placed.first); };
  if (mattered && std::ranges::any_of(link.placed, is_the_clients)) close(link);
  if (link.state == Link::State::kDown) link.node->unreachable_at = nodes_.clock().mono();
  if (!link.run_id.empty()) link.has_resigned = !link.serves;
  const bool was_original = link.state == Link::State::kOpen;
  const std::string run_id = std::exchange(link.run_id, {});
  link.state = Link::State::kDown;
  link.placed.clear();
  link.sent = link.confirmed = 0;
  for (const auto& [number, twin] : links_) {
    if (was_original && twin->state == Link::State::kTwin && twin->run_id == run_id) open(*twin);
  }
  update(link);
  look_soon();
}

// --- messages ---

void Subscriber::on_push(Link& link, std::string_view frame) {
  ReplyCursor cursor(frame);
  ReplyElement header, type, name;
  if (!cursor.next(&header) || !cursor.next(&type)) return;
  if (type.text == "source") return on_source(link, cursor);
  if (!cursor.next(&name)) return;
  if (type.text.ends_with("message")) {
    ReplyElement channel = name;
    if (type.text == "pmessage" && !cursor.next(&channel)) return;
    if (type.text != "smessage" && channel.text == kSwitchChannel) return;  // It is the gateway's.
    const bool is_relayed = type.text != "smessage" && !is_event_channel(channel.text);
    if (relay_ != nullptr && is_relayed && link.node != relay_) return;
    if (!link.fence) return deliver(frame);
    fences_.at(*link.fence).held.emplace_back(frame);
    held_bytes_ += frame.size();
    if (held_bytes_ > max_held_bytes(nodes_.options())) client_.close_after_reply();
    return;
  }
  if (type.text == "sunsubscribe") {  // A Redis says so by itself when the slot has left it.
    const auto placed = link.placed.find({Kind::kShard, std::string(name.text)});
    if (placed != link.placed.end() && placed->second <= link.confirmed) close(link);
  } else if (std::ranges::count(kOn, type.text) > 0 && ++link.confirmed == link.sent) {
    update(link);
    if (!asked_.empty() && is_ready()) client_.resume_soon();
  }
}

void Subscriber::on_source(Link& link, ReplyCursor& cursor) {
  ReplyElement run_id, idle, time, address;
  int64_t idle_ms = 0, time_us = 0;
  if (!cursor.next(&run_id) || !cursor.next(&idle) || !cursor.next(&time) ||
      parse_number(time.text, &time_us) != std::errc() ||
      parse_number(idle.text, &idle_ms) != std::errc()) {
    return;
  }
  const bool served = std::exchange(link.serves, idle_ms == 0);
  link.run_id = run_id.text;
  link.has_resigned = false;
  if (idle_ms >= 0) link.served_until = nodes_.clock().mono() - from_ms(idle_ms);
  told_ = {link.node->number};
  while (cursor.next(&address)) {
    const Result<Address> parsed = Address::parse(address.text);
    if (!parsed.ok()) continue;
    GatewayNode& node = nodes_.topology.node(parsed.value().to_string());
    told_.insert(node.number);
    add_link(node);
  }
  if (link.state == Link::State::kGreeting) {
    open(link);
  } else if (link.state == Link::State::kOpen) {
    if (time_us != 0) set_fence(link, time_us);
    if (served != link.serves) nodes_.refresh_map();
  }
  look();
}

// A fence that holds nothing gives way to the next, so the bound on messages bounds the fences.
void Subscriber::set_fence(Link& link, int64_t time_us) {
  if (is_of_sentinel() || mutant(Mutant::kNoFence)) return;
  const FenceId number{std::max(time_us, link.fence ? link.fence->first : 0), ++last_fence_};
  if (link.fence && fences_.at(*link.fence).held.empty()) fences_.erase(*link.fence);
  link.fence = number;
  fences_[number].since = nodes_.clock().mono();
  for (const auto& [at, other] : links_) {
    if (other.get() == &link || other->state != Link::State::kOpen) continue;
    other->wanted = last_fence_;
    ask_for_fences(*other);
  }
  pass_fences();
}

// Any node answers this question, whatever its state and version, and a broken link needs no
// answer.
void Subscriber::ask_for_fences(Link& link) {
  HF_ASSERT(link.answered <= link.asked && link.asked <= link.wanted);
  if (link.answered < link.asked || link.asked == link.wanted) return;
  link.asked = link.wanted;
  link.backend->ask(encode_command({"GATEWAY", "FEATURES"}), [this, &link](std::string_view reply) {
    if (reply.empty() && matters(link)) close(link);
    if (reply.empty()) link.asked = link.wanted;
    link.answered = link.asked;
    ask_for_fences(link);
    pass_fences();
  });
}

void Subscriber::pass_fences() {
  const auto holds_first = [this](const auto& each) {
    const uint64_t number = fences_.begin()->first.second;
    return each.second->answered < number && number <= each.second->wanted;
  };
  while (!fences_.empty() && std::ranges::none_of(links_, holds_first)) {
    const auto passed = fences_.extract(fences_.begin());
    for (const std::string& frame : passed.mapped().held) {
      held_bytes_ -= frame.size();
      deliver(frame);
    }
    for (const auto& [number, link] : links_) {
      if (link->fence == passed.key()) link->fence.reset();
    }
  }
}

void Subscriber::deliver_early() {
  HF_ASSERT(asked_.empty());
  for (const std::string& frame : std::exchange(early_, {})) {
    held_bytes_ -= frame.size();
    deliver(frame);
  }
}

// A message may come before the client has been told of its subscription, or may have outlived it.
void Subscriber::deliver(std::string_view frame) {
  ReplyCursor cursor(frame);
  ReplyElement header, type, name;
  if (!cursor.next(&header) || !cursor.next(&type) || !cursor.next(&name)) return;
  const Kind kind = type.text == "message"    ? Kind::kChannel
                    : type.text == "pmessage" ? Kind::kPattern
                                              : Kind::kShard;
  if (!early_.empty() || (!asked_.empty() && asked_.contains({kind, std::string(name.text)}))) {
    held_bytes_ += early_.emplace_back(frame).size();
    if (held_bytes_ > max_held_bytes(nodes_.options())) client_.close_after_reply();
    return;
  }
  if (!client_.subscribed() || !client_.subscriptions->of(kind).contains(name.text)) return;
  std::string bytes(frame);
  if (!client_.reply.resp3()) bytes[0] = '*';
  replies_.push(bytes);
}

}  // namespace holdfast
