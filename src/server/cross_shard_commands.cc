// Session: which requests use several shards, and which have to wait for their locks.
#include <utility>

#include "server/commands/scripting.h"
#include "server/script_run.h"
#include "server/server.h"

namespace holdfast {
namespace {

Obstacle obstacle_to_script(const Session& session, Server& server, const Route& route,
                            uint32_t flags, int db, int64_t came_ns) {
  const bool any_slot = (flags & kScriptAllowCrossSlotKeys) != 0;
  const bool keyless = route.keyless || route.slot == Route::kNoSlot;
  Obstacle found;
  if (!keyless && route.shard != nullptr) {
    const auto slot = static_cast<SlotId>(route.slot);
    found = find_obstacle(*route.shard, any_slot ? kAllSlots : SlotRange{slot, slot});
    if (found) return found;
  }
  // A script without keys may choose any slot. Usually it can start over if that slot has a lock.
  const bool any_key = keyless && (any_slot || session.in_multi || !session.may_span_shards());
  if (any_key || db == 0) found = obstacle_to_all_keys(server.shards(), any_key, came_ns);
  if (!found || !(any_key || ScriptRun::may_use_all_keys(session, server.shards()))) return {};
  // Few scripts need these keys, so a transaction that has stalled must not stop them all.
  return found.holder->overdue(server.clock().mono_ns()) ? Obstacle() : found;
}

}  // namespace

bool Session::may_span_shards() const {
  return of_gateway() && server_.hooks().cluster_map && server_.hooks().cluster_map()->transactions;
}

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
  if (command == nullptr || queues(*command) || !may_span_shards()) return route;
  const Transaction* queue = queue_of(*command);
  const bool crosses = std::exchange(route.crosses_slots, false);
  if (command->has(kRunsQueue) && queue == nullptr) return route;
  Shards& shards = server_.shards();
  if (route.slot == Route::kNoSlot && tag.given() &&
      (effective_flags(*command) & kNoMandatoryKeys) != 0) {
    if (tag_guards_) return route;  // No shard can tell what the read must not see, so it fails.
    const auto home = static_cast<SlotId>(tag.number % kSlotCount);
    route = {.shard = shards.of_slot(home), .slot = home, .everywhere = true, .keyless = true};
  }
  route.spans = reaches_out_ || cross_shard_request_ != nullptr ||
                (queue != nullptr && queue->checks_watch());
  visit_commands(queue, *command, args, settings.db, [&](const Command& each, auto words, int db) {
    if (route.spans || !each.arity_ok(words.size())) return;
    if (each.has(kNoMandatoryKeys)) {
      // In a transaction, a script cannot start over if its key is at another shard of this node.
      const bool may_leave = queue != nullptr && route.keyless && shards.served().size() > 1;
      route.spans =
          crosses || may_leave ||
          (script_flags(server_, route.shard, each, words) & kScriptAllowCrossShardKeys) != 0;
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
  const auto look = [&](const Command& each, std::span<const std::string_view> words, int db) {
    if (found || !each.arity_ok(words.size())) return;
    if (!each.has(kNoMandatoryKeys)) {
      found = find_obstacle(server_.shards(), db, each, words, received_ns_);
    } else {
      found = obstacle_to_script(*this, server_, route,
                                 script_flags(server_, route.shard, each, words), db, received_ns_);
    }
  };
  const Transaction* queue = queue_of(command);
  if (queue != nullptr) found = find_obstacle(server_.shards(), queue->watches);
  visit_commands(queue, command, args, settings.db, look);
  return found;
}

// The clients of a gateway share its connection, so it is refused as soon as the lock is overdue.
bool Session::waits_for_locks(const Command& command, const ParsedRequest& request,
                              const Route& route) {
  constexpr int64_t kPatienceNs = 5 * kNsPerSecond;
  const int64_t now_ns = server_.clock().mono_ns();
  const Obstacle found = obstacle(command, args_of(request), route);
  if (!found) return false;
  if (request.traced) traced_lock_ = found.holder->attempt;
  const bool overdue = found.holder->overdue(now_ns);
  if (overdue && counts_keys(command)) return false;
  locked_out_ = of_gateway() ? overdue : overdue && now_ns - received_ns_ > kPatienceNs;
  if (!overdue) found.shard->locks().hold_back(found.slots);
  return !locked_out_;
}

}  // namespace holdfast
