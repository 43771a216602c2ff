// MULTI, EXEC, WATCH and WAIT. QueuedTransaction does most of their work.
#include <algorithm>
#include <array>

#include "gateway/commands/families.h"
#include "gateway/gateway.h"

namespace holdfast {
namespace {

bool sets_replies(const QueuedTransaction::Queue& queue, const char* mode) {
  return std::ranges::any_of(queue.own, [mode](const auto& command) {
    return std::ranges::equal(command.words, std::array{"client", "reply", mode},
                              equals_ignoring_case);
  });
}

// The node has nothing to do, or not all.
bool is_mixed(const GatewaySession& session) {
  return session.transaction.queue().is_mixed() || session.transaction.queue().count == 0;
}

// The queue has commands that no single node can run, because they are about the client's
// connection (HELLO, CLIENT SETNAME) or about all nodes (INFO, DBSIZE). The commands on keys run
// first, as one transaction at their node. If they were not refused, the gateway then runs the
// others one by one, and puts all replies into one array in the queue's order.
Async<> mixed_exec(GatewaySession& session) {
  co_await session.all_answered();
  while (!session.transaction.may_execute()) {
    co_await session.steps.until([&session] { return !session.delivery.holds(); });
  }
  std::string of_node;
  const std::optional<QueuedTransaction::Queue> queue = session.transaction.execute(&of_node);
  if (!queue) co_return;
  co_await session.all_answered();
  ReplyCursor node_replies(of_node);
  if (ReplyElement header;
      !of_node.empty() && (!node_replies.next(&header) || !header.is_aggregate() || header.null)) {
    co_return session.replies.as_told(of_node);
  }
  // The array is one reply, so CLIENT REPLY OFF or SKIP drops all of it.
  ReplyMode& mode = session.settings.reply_mode;
  const bool off = mode == ReplyMode::kOff || sets_replies(*queue, "off");
  const bool skips = !off && sets_replies(*queue, "skip");
  if (off || skips) mode = ReplyMode::kOff;
  session.replies.hold_pushes(true);
  session.replies.answer([&](ReplyWriter& to) { to.array(queue->count + queue->own.size()); });
  uint32_t passed = 0;
  const auto pass_on = [&](uint32_t count) {
    for (; passed < count; ++passed) {
      const std::string_view reply = node_replies.next_whole();
      session.replies.answer([reply](ReplyWriter& to) { to.output().append(reply); });
    }
  };
  for (const QueuedTransaction::Queue::Own& command : queue->own) {
    pass_on(command.behind);
    session.links.enter_database(command.database);
    co_await session.run(command.words);
    co_await session.all_answered();
  }
  pass_on(queue->count);
  if (skips) mode = ReplyMode::kSkipNext;
  session.links.enter_database(queue->selected < 0 ? session.settings.db : queue->selected);
  session.replies.hold_pushes(false);
}

bool needs_steps(GatewaySession& session, const ClientRequest& request) {
  return is_mixed(session) || may_batch(session, request);
}

Async<> exec_in_steps(GatewaySession& session, ClientRequest& request) {
  return is_mixed(session) ? mixed_exec(session) : send_batch(session, request);
}

Async<> watch_keys(GatewaySession& session, ClientRequest& request) {
  co_return session.transaction.watch(request.args.subspan(1));
}

Async<> unwatch_keys(GatewaySession& session, ClientRequest& request) {
  session.front.stats().calls.ran(*request.command, 0s);
  session.transaction.unwatch();
  co_return session.replies.ok();
}

Async<> wait_for_copies(GatewaySession& session, ClientRequest& request) {
  co_return session.forwarder.send_to_written(request);
}

constexpr PlanRow kTransactionPlans[] = {
    {"multi",
     as(Trait::kMulti, with(or_queued(runs_here(nullptr)), &CommandPlan::needs_permission))},
    {"exec", {.route = CommandRoute::kExec, .here = exec_in_steps, .applies = needs_steps}},
    {"discard", runs_alone(nullptr)},
    {"watch", with(runs_alone(watch_keys), &CommandPlan::needs_shape, &CommandPlan::needs_map)},
    {"unwatch", or_queued(runs_alone(unwatch_keys))},
    {"wait", or_queued(runs_alone(wait_for_copies))},
    {"waitaof", or_queued(runs_alone(wait_for_copies))},
};

}  // namespace

std::span<const PlanRow> transaction_plans() { return kTransactionPlans; }

}  // namespace holdfast
