// SUBSCRIBE and its kin. The Subscriber listens at the nodes. A client that has not logged in, or
// is at sentinel.port, gets only what the gateway itself announces as a Sentinel.
#include <algorithm>

#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "resp/protocol/errors.h"

namespace holdfast {
namespace {

bool names_only_sentinel_channels(CommandArgs args) {
  return std::ranges::all_of(args.subspan(1), Sentinel::has_channel);
}

// False: a node that matters has not confirmed the subscriptions in time.
Async<bool> listen_at_nodes(GatewaySession& session, SubscriptionKind kind, CommandArgs names) {
  Nodes& nodes = session.nodes;
  const MonoTime until = nodes.clock().mono() + from_ms(nodes.options().gateway_retry_ms);
  const auto has_hub = [&nodes] { return nodes.topology.hub() != nullptr; };
  if (session.subscriber == nullptr) {
    co_await session.steps.until([&] { return has_hub() || nodes.clock().mono() >= until; });
    if (!has_hub()) co_return false;
    session.subscriber =
        std::make_unique<Subscriber>(session, nodes, session.replies, session.links);
  }
  Subscriber& subscriber = *session.subscriber;
  subscriber.ask(kind, names);
  session.gateway.begin_subscribing(session);
  co_await session.steps.until([&subscriber] { return subscriber.has_answer(); });
  session.gateway.end_subscribing(session);
  const bool is_ready = subscriber.accept();
  if (subscriber.is_empty()) session.subscriber.reset();
  co_return is_ready;
}

Async<> subscribe(GatewaySession& session, ClientRequest& request) {
  const SubscriptionKind kind = subscription_kind(request.command->spec.name);
  const Topology& topology = session.nodes.topology;
  const CommandArgs names = request.args.subspan(1);
  for (const std::string_view name : names) {
    if (kind == SubscriptionKind::kShard && !topology.spans_shards &&
        topology.slot_for(0, name) != topology.slot_for(0, names[0])) {
      co_return session.replies.error(errors::kCrossSlot);
    }
  }
  if (std::ranges::any_of(names, Sentinel::has_channel)) session.gateway.sentinel().activate();
  bool listens = true;
  if (!session.front.access().needs_auth(session) && session.port != GatewayPort::kSentinel) {
    listens = co_await listen_at_nodes(session, kind, names);
  }
  if (listens) {
    session.run_here(request);
  } else {
    session.replies.error("CLUSTERDOWN The node of a channel cannot be reached");
  }
  if (session.subscriber != nullptr) session.subscriber->deliver_early();
}

Async<> unsubscribe(GatewaySession& session, ClientRequest& request) {
  session.run_here(request);
  if (session.subscriber == nullptr) co_return;
  session.subscriber->drop(subscription_kind(request.command->spec.name), request.args.subspan(1));
  if (session.subscriber->is_empty()) session.subscriber.reset();
}

constexpr CommandPlan of_sentinel(CommandPlan plan) {
  plan.discovers = names_only_sentinel_channels;
  return plan;
}

constexpr PlanRow kSubscriptionPlans[] = {
    {"subscribe", of_sentinel(runs_alone(subscribe))},
    {"psubscribe", runs_alone(subscribe)},
    {"ssubscribe", or_queued(runs_alone(subscribe))},
    {"unsubscribe", of_sentinel(runs_alone(unsubscribe))},
    {"punsubscribe", runs_alone(unsubscribe)},
    {"sunsubscribe", runs_alone(unsubscribe)},
};

}  // namespace

std::span<const PlanRow> subscription_plans() { return kSubscriptionPlans; }

}  // namespace holdfast
