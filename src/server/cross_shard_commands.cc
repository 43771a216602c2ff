// Session: which requests use several shards, how they end, and which have to wait for their locks.
#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "base/assert.h"
#include "server/commands/scripting.h"
#include "server/cross_shard/cross_shard.h"
#include "server/cross_shard/cross_shard_request.h"
#include "server/gateways/gateway_link.h"
#include "server/script_run.h"
#include "server/server.h"

namespace holdfast {
namespace {

Obstacle obstacle_to_script(const Session& session, Server& server, const Route& route,
                            const Command& command, std::span<const std::string_view> args, int db,
                            MonoTime came_at) {
  const uint32_t flags = script_flags(server, route.shard, command, args);
  // Few scripts need more than their own slot, so a transaction that has stalled must not stop them
  // all.
  const auto unless_stalled = [&server](const Obstacle& found) {
    return found && !found.holder->overdue(server.clock().mono()) ? found : Obstacle();
  };
  const bool any_slot = (flags & kScriptAllowCrossSlotKeys) != 0;
  const bool keyless = route.keyless || route.slot == Route::kNoSlot;
  Obstacle found;
  if (!keyless && route.shard != nullptr) {
    const auto slot = static_cast<SlotId>(route.slot);
    found = find_obstacle(*route.shard, any_slot ? kAllSlots : SlotRange{slot, slot});
    if (!found && may_use_other_slots(session, flags)) {
      found = unless_stalled(find_obstacle(*route.shard, kAllSlots));
    }
    if (found) return found;
  }
  // A script without keys may choose any slot. Usually it can start over if that slot has a lock.
  const bool any_key = keyless && (any_slot || session.in_multi || !session.may_span_shards());
  if (any_key || db == 0) found = obstacle_to_all_keys(server.shards(), any_key, came_at);
  if (!found || !(any_key || ScriptRun::may_use_all_keys(session, server.shards()))) return {};
  return unless_stalled(found);
}

// The requests of a batch would each have been answered by their own shards. So their replies must
// not rest on the home alone, which may be lost for good (T16).
bool is_batch_of_writes(const Transaction* queue, const WriteTag& number) {
  return queue != nullptr && queue->is_gathered() && number.given();
}

}  // namespace

bool Session::may_span_shards() const { return of_gateway() && server_.hooks().cluster_map; }

// Null unless the command is an EXEC that is going to run its queue.
const Transaction* Session::queue_of(const Command& command) const {
  const bool runs = command.has(kRunsQueue) && in_multi && !multi_refused && has_transaction() &&
                    !transaction_->spoiled();
  return runs ? transaction_.get() : nullptr;
}

// Keys of several slots are no obstacle if this shard has them all. That does not hold for a
// script, because its further keys would work here only until a slot moves.
Route Session::widen(Route route, const Command& named, std::span<const std::string_view> args) {
  const Command* command = named.called(args);
  const bool has_spanned =
      (request.stage == NodeRequest::Stage::kReachesOut && server_.shards().in_cluster()) ||
      request.over_shards != nullptr;
  if (command == nullptr || queues(*command) || !(may_span_shards() || has_spanned)) return route;
  // A watch belongs to its connection, so no other shard can keep it.
  if (command->spec.name == "watch") return route;
  const Transaction* queue = queue_of(*command);
  const bool crosses = std::exchange(route.crosses_slots, false);
  if (command->has(kRunsQueue) && queue == nullptr) return route;
  Shards& shards = server_.shards();
  if (route.slot == Route::kNoSlot && request.number.given() &&
      (effective_flags(*command) & kNoMandatoryKeys) != 0) {
    if (request.guards) return route;  // No shard can tell what the read must not see, so it fails.
    const auto home = static_cast<SlotId>(request.number.number % kSlotCount);
    route = {.shard = shards.of_slot(home), .slot = home, .everywhere = true, .keyless = true};
  }
  // A gateway that wants all keys counted asks one node for all slots.
  const bool counts_all = command->full_name == "dbsize" && settings.db == 0 &&
                          request.slots != nullptr && *request.slots == std::vector{kAllSlots} &&
                          can_run_over_shards(*command);
  route.spans = has_spanned || counts_all ||
                (queue != nullptr && (queue->checks_watch() || queue->is_gathered()));
  visit_commands(queue, *command, args, settings.db, [&](const Command& each, auto words, int db) {
    if (route.spans || !each.arity_ok(words.size())) return;
    if (each.has(kNoMandatoryKeys)) {
      route.spans = crosses || (script_flags(server_, route.shard, each, words) &
                                kScriptAllowCrossShardKeys) != 0;
    } else if (uses_unnamed_keys(each, words, db)) {
      route.spans = true;
    } else if (crosses) {
      const Route own = server_.router().route_of_keys(db, each, words);
      route.spans =
          own.crosses_shards || (own.slot != Route::kNoSlot &&
                                 shards.serving(static_cast<SlotId>(own.slot)) != route.shard);
    }
  });
  if (!route.spans) return route;
  // A script without keys is at home in any slot, as long as that is not given away (T9).
  for (SlotId slot = 0; route.slot == Route::kNoSlot && slot < kSlotCount; ++slot) {
    if (Shard* shard = shards.serving(slot)) route = {shard, slot, false, false, true};
  }
  // This node serves none, so the script is sent to one that does.
  if (route.slot == Route::kNoSlot) route = {shards.of_slot(0), 0, false, false, true};
  route.everywhere = route.keyless = false;
  return route;
}

Obstacle Session::obstacle(const Command& command, std::span<const std::string_view> args,
                           const Route& route) {
  Obstacle found;
  if (route.spans || queues(command) || route.crosses_slots) return found;
  const int64_t now_ms = server_.clock().wall_ms();
  const auto look = [&](const Command& each, std::span<const std::string_view> words, int db) {
    if (found || !each.arity_ok(words.size())) return;
    if (!each.has(kNoMandatoryKeys)) {
      found = find_obstacle(server_.shards(), db, each, words, now_ms, request.came_at);
    } else {
      found = obstacle_to_script(*this, server_, route, each, words, db, request.came_at);
    }
  };
  const Transaction* queue = queue_of(command);
  if (queue != nullptr) found = find_obstacle(server_.shards(), queue->watches, now_ms);
  visit_commands(queue, command, args, settings.db, look);
  return found;
}

// A gateway retries by itself, so it is refused as soon as the lock is overdue.
Session::Lock Session::lock_before(const Command& command, const ParsedRequest& parsed,
                                   const Route& route) {
  constexpr Duration kPatience = 5s;
  const MonoTime now = server_.clock().mono();
  const Obstacle found = obstacle(command, args_of(parsed), route);
  if (!found) return Lock::kNone;
  if (parsed.traced) request.traced_lock = found.holder->attempt;
  if (!found.holder->overdue(now)) {
    found.shard->locks().hold_back(found.slots);
    return Lock::kAwaited;
  }
  if (counts_keys(command)) return Lock::kNone;
  return of_gateway() || now - request.came_at > kPatience ? Lock::kOverdue : Lock::kAwaited;
}

void Session::run_over_shards(CommandContext& context, const Route& route, const WriteTag& number,
                              bool traced, bool rolls_back) {
  auto spanning = std::move(request.over_shards);  // It ends unless it is put back.
  HF_ASSERT(route.shard != nullptr && route.shard->serves());
  const Command& command = context.command;
  const bool starts_over = spanning != nullptr && spanning->starts_over();
  if (spanning == nullptr || starts_over || &spanning->home() != route.shard) {
    const auto wake = [this] {
      if (block_reason_ == BlockReason::kShards) unblock();
    };
    const bool shares =
        of_gateway() && !starts_over && !traced && !request.guards && tracking == nullptr;
    CrossShard& all = *server_.cross_shard();
    const CrossShardRequest::Host host{
        server_.reactor(),   all.home(*route.shard), shares ? &all.line() : nullptr,
        server_.scripting(), server_.hooks(),        of_gateway() ? nullptr : &server_.shards()};
    spanning = nullptr;
    spanning =
        std::make_unique<CrossShardRequest>(host, context, queue_of(command), rolls_back, wake);
  }
  if (spanning->waits()) {
    request.over_shards = std::move(spanning);
    request.number = number;
    // DBSIZE keeps its WITHIN, because a pause drops the request and lets the command come again.
    if (command.on_all_keys())
      request.slots = std::make_unique<std::vector<SlotRange>>(1, kAllSlots);
    return block(BlockReason::kShards);
  }
  const uint64_t start = output.position();
  Executor& executor = server_.executor();
  executor.begin(context, route, 0);
  const bool is_batch = is_batch_of_writes(queue_of(command), number);
  const bool decided = decide_group(spanning->group(), number);
  if (decided) take_decision(*spanning, number, traced);
  // A refusal says nothing about an earlier copy, unless it is stored under their number. Only then
  // can the gateway send the requests of a lost batch one by one.
  const bool stores_refusal =
      !decided && is_batch && !number.is_lone && route.shard->accepts_writes();
  if (stores_refusal) {
    std::string_view reason = spanning->error();
    if (reason.starts_with("ERR ")) reason.remove_prefix(sizeof "ERR");
    discard_transaction();
    reply.error(std::string(errors::kUndone) + " because of: " + std::string(reason));
    gateway->remember_outcome(context, route, number, start);
  }
  const MonoTime now = server_.clock().mono();
  const CallTimes times{request.came_at, now, now};
  const CommitPoint wrote = executor.end(context, route, times);
  if (decided) {
    // No shard knows which keys the client has read.
    if (tracking != nullptr && (command.has(kRunsQueue) || command.has(kNoMandatoryKeys))) {
      front.tracking().forget_all_of_caller();
    } else if (tracking != nullptr) {
      front.tracking().forget_keys_of_caller(*this, command, context.args);
    }
    context.observe(spanning->context().observed());
    traced ? trace_reply(context, wrote, times, start, spanning->id())
           : finish_reply(context, start);
    if (is_batch && !traced) gateway->await_settlement(context, spanning->id(), start);
  } else if (stores_refusal) {
    finish_reply(context, start);
  } else {
    if (of_gateway()) gateway->refused.note(number, route.slot, request.came_at);
    refuse(&command, spanning->error());
  }
  settle_pushes();
  server_.after_command();
}

// Emits the decision, and answers all requests of the group but the first, which is this session's.
// The others were checked when they came, so only their slots and numbers need another look (T7).
bool Session::decide_group(RequestGroup& group, const WriteTag& number) {
  std::vector<CrossShardRequest*> others;
  for (RequestGroup::Request* other : std::span(group.requests()).subspan(1)) {
    others.push_back(static_cast<CrossShardRequest*>(other));
  }
  std::set numbers = {std::tuple(number.gateway, number.session, number.number)};
  const auto may_share = [&](CrossShardRequest* other) {
    CommandContext& context = other->context();
    const Session& session = session_of(context);
    const WriteTag& its = session.request.number;
    const bool is_new =
        !its.given() ||
        (numbers.emplace(its.gateway, its.session, its.number).second &&
         context.keyspace().catalog().outcomes().find(its).found == Outcomes::Found::kNothing);
    return is_new && !session.closing() &&
           server_.shards().serving(static_cast<SlotId>(context.slot())) == &context.shard();
  };
  if (!std::ranges::all_of(others, may_share)) group.attempt().fail(kShardChanges);
  if (!group.decide()) return false;
  for (CrossShardRequest* other : others) session_of(other->context()).end_shared_request();
  return true;
}

void Session::take_decision(CrossShardRequest& spanning, const WriteTag& number, bool traced) {
  CommandContext& context = spanning.context();
  const uint64_t start = output.position();
  spanning.write_reply();
  if (in_multi) discard_transaction();
  if (number.given() && (!number.is_lone || spanning.group().attempt().took_effect())) {
    gateway->remember_outcome(context, {&context.shard(), context.slot()}, number, start);
  }
  quotable.end();
  if (context.command.has(kNoMandatoryKeys) && !traced && of_gateway()) gateway->mark_as_run(start);
  server_.executor().count_over_shards(context);
}

// The request must not meet admit() again, because a refusal would say that it has
// not run.
void Session::end_shared_request() {
  const std::unique_ptr<CrossShardRequest> spanning = std::move(request.over_shards);
  CommandContext& context = spanning->context();
  const uint64_t start = output.position();
  const bool is_batch = is_batch_of_writes(queue_of(context.command), request.number);
  take_decision(*spanning, std::exchange(request.number, {}), false);
  context.observe(context.shard().last_seq());
  finish_reply(context, start);
  ++front.stats().cross_shard_shared_requests;
  request.stage = NodeRequest::Stage::kAnswered;
  if (blocked()) unblock();
  if (is_batch) gateway->await_settlement(context, spanning->id(), start);
}

}  // namespace holdfast
