// Subscriber: carries the subscriptions of one client to the nodes, on connections of its own.
//
// G9 The client gets every message, in order, or its connection is closed.
//
// A message comes from the node where it was published, and any node may become a primary. So the
// subscriber listens at all of them (subscriber_links.h), and a handover loses nothing.
//
//  - A link is *deaf* while it lacks a subscription that the client has. If its node serves slots
//    meanwhile, messages may be missing, and the client is closed.
//  - When a node says that the source of messages may have changed, what it sends next is held
//    until all other nodes have answered a question. Their earlier messages have come by then.
//    Such *fences* of several nodes may arrive in any order, so they pass in that of their times.
//
// G9 does not cover a client that has only the channels of a Sentinel. It must stay connected when
// a node fails, because that is when the gateway has something to announce.
//
// Redis does not tell when it serves, so the map is believed instead. In a Redis cluster, every
// message of PUBLISH is taken from one node, to which the others *relay* it.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/lifetime.h"
#include "gateway/nodes/nodes.h"
#include "gateway/session/own_links.h"
#include "gateway/session/reply_queue.h"
#include "resp/pubsub/pubsub.h"

namespace holdfast {

class Subscriber {
 public:
  using Kind = SubscriptionKind;

  // All outlive the subscriber. REQUIRES: the gateway knows a primary.
  Subscriber(FrontClient& client, Nodes& nodes, ReplyQueue& replies, const OwnLinks& links);

  // Subscribes at the nodes. The client is woken when has_answer().
  void ask(Kind kind, CommandArgs names);
  bool has_answer() const { return is_ready() || is_late(); }
  // Every node that matters has confirmed what was asked for.
  bool is_ready() const;
  // Whether the client waits for a subscription that it has only just asked for, but no later than
  // `by`. If a channel is given, the subscription must match it.
  bool is_about_to_hear(std::optional<std::string_view> channel, MonoTime by) const;
  // True if the client has what it asked for from now on. Otherwise it never will.
  bool accept();
  // Delivers the messages that have come before the client was told of its subscription.
  void deliver_early();
  // Without names, all of that kind are dropped.
  void drop(Kind kind, CommandArgs names);
  bool is_empty() const { return names_.empty() && asked_.empty(); }
  size_t memory() const { return held_bytes_; }

  // Called regularly, and when the map has changed.
  void look();

 private:
  using Name = std::pair<Kind, std::string>;
  using FenceId = std::pair<int64_t, uint64_t>;  // its time, and its number
  struct Link {
    enum class State : uint8_t { kDown, kGreeting, kOpen, kTwin };

    GatewayNode* node = nullptr;
    std::unique_ptr<Backend> backend;
    State state = State::kDown;
    std::map<Name, uint64_t> placed;  // with the number of each, which are confirmed in order
    uint64_t sent = 0, confirmed = 0;
    MonoTime deaf_since = {};  // 0: it is not deaf
    // What the node has told on this connection; an empty ID if it has not.
    std::string run_id;
    bool serves = false;
    MonoTime served_until = {};
    bool has_resigned = false;     // It said so before it left, and the map may not know yet.
    std::optional<FenceId> fence;  // The last that it has set, until that is passed.
    // The numbers of the newest fences that want its answer, that it was asked for, and that it has
    // answered for. One question covers all fences before it, so only one is on its way.
    uint64_t wanted = 0, asked = 0, answered = 0;

    bool has_all() const { return state == State::kOpen && confirmed == sent; }
  };

  bool is_of_sentinel() const;
  bool belongs(const Name& name, const Link& link) const;
  bool matters(const Link& link) const;
  void add_link(GatewayNode& node);
  void connect(Link& link, MonoTime now);
  void on_ready(Link& link);
  void open(Link& link);
  void on_break(Link& link);
  void place(Link& link, const Name& name);
  void place_all(Link& link);
  void unplace(const Name& name);
  void update(Link& link);
  void on_push(Link& link, std::string_view frame);
  void on_source(Link& link, ReplyCursor& cursor);
  void set_fence(Link& link, int64_t time_us);
  void ask_for_fences(Link& link);
  void pass_fences();
  void deliver(std::string_view frame);
  bool is_late() const;
  void close(const Link& link);
  void look_soon();

  FrontClient& client_;
  Nodes& nodes_;
  ReplyQueue& replies_;
  const OwnLinks& own_links_;
  GatewayNode* const relay_;  // null: the nodes do not relay for this subscriber
  std::map<uint16_t, std::unique_ptr<Link>> links_;  // by GatewayNode::number
  std::set<uint16_t> told_;                          // the nodes that the last news has named

  uint64_t generation_ = 0;  // of the topology, at the last look

  std::set<Name> names_;  // that the client has
  std::set<Name> asked_;  // that it is waiting for
  MonoTime asked_at_;
  std::vector<std::string> early_;  // messages that wait for the answer to that

  struct Fence {
    MonoTime since = {};
    std::vector<std::string> held;
  };
  std::map<FenceId, Fence> fences_;
  uint64_t last_fence_ = 0;
  size_t held_bytes_ = 0;
  bool looks_soon_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
