// Session: whether a request goes on, waits or is refused.
//
// The waits come first, because a refusal is final. Of the refusals, the Front makes those that
// servers and gateways share. Then come those of the data, in Redis's order. A refused command
// counts as rejected and changes nothing.
#include <algorithm>
#include <string>

#include "base/mutant.h"
#include "replica/reads/reads.h"
#include "replica/replica.h"
#include "resp/protocol/refusals.h"
#include "server/cluster_replies.h"
#include "server/commands/scripting.h"
#include "server/gateways/gateway_link.h"
#include "server/script_run.h"
#include "server/server.h"
#include "server/sync/redis_source.h"

namespace holdfast {
namespace {

// A checkpoint that is stuck on a value in pages frees the log only after that has been deleted. So
// such a deletion must not wait for the log, whose reserve has room for it.
bool may_free_checkpoint(Shard& shard, const Command& command,
                         std::span<const std::string_view> args, int db) {
  if (!shard.checkpoint().is_stuck()) return false;
  if (command.spec.name != "del" && command.spec.name != "unlink") return false;
  Keyspace& keyspace = shard.keyspace();
  return std::ranges::any_of(args.subspan(1), [&](std::string_view name) {
    const Object* object = keyspace.find(keyspace.physical(db), keyspace.key(name));
    return object != nullptr && object->encoding() == Encoding::kPaged;
  });
}

// A numbered write that is remembered: it needs no room to be answered again.
bool done_before(const Route& route, const WriteTag& tag) {
  return tag.given() && route.shard != nullptr &&
         route.shard->keyspace().catalog().outcomes().find(tag).found != Outcomes::Found::kNothing;
}

// Whether this is a PUBLISH that belongs to no shard, or an EXEC with one and without keys.
bool has_message_for_any_node(uint32_t flags, const Route& route) {
  constexpr uint32_t kPublishes = kPubSub | kMayReplicate;
  return (flags & kPublishes) == kPublishes && route.shard == nullptr &&
         route.slot == Route::kNoSlot;
}

// An empty node goes by the password of its file, which may have been revoked long ago. So it can
// be told where its group is, and nothing else.
bool changes_node(const Command& command, std::span<const std::string_view> args) {
  if (command.full_name == "acl|setuser" || command.full_name == "acl|deluser") return true;
  for (size_t i = 2; command.full_name == "config|set" && i < args.size(); i += 2) {
    if (!lower_case(args[i]).starts_with("cluster.")) return true;
  }
  return false;
}

}  // namespace

// --- waits ---

// REQUIRES: Front::paused().
bool Session::is_paused(const Command& command, std::span<const std::string_view> args,
                        const Route& route) {
  const bool writes = (effective_flags(command) & (kWrite | kMayReplicate)) != 0 &&
                      command.arity_ok(args.size()) &&
                      !(command.has(kNoMandatoryKeys) &&
                        (script_flags(server_, route.shard, command, args) & kScriptNoWrites) != 0);
  return front.pauses(*this, command, args, writes);
}

// A request for slots that are being handed over looks again a few times, and one that has waited
// in vain does so for all that came with it. A gateway retries by itself, so it waits once, and
// not at all while it is retrying what was refused.
[[gnu::always_inline]] inline bool Session::waits_for_move(const Command& command,
                                                           const Route& route) {
  constexpr int kMostLooks = 10;
  const int most = !of_gateway() ? kMostLooks : gateway->refused.lately(request.came_at) ? 0 : 1;
  if (moves_awaited_ >= most) return false;
  const uint32_t flags = effective_flags(command);
  if (server_.router().waits_for_move(flags, command, route) ||
      server_.router().awaits_primary(reads_backups(), flags, command, route)) {
    return true;
  }
  moves_awaited_ = 0;
  return false;
}

// A client that is behind itself has waited for that already (ClientConn::wait_for_itself).
bool Session::may_wait_for_readers() const {
  return request.large_reply_bytes == 0 && source == nullptr &&
         output.unsent_bytes() < ClientMemory::kBehindBytes;
}

// No request over shards begins in a slot that is about to be given away (T9).
[[gnu::always_inline]] inline bool Session::is_held_back(const Route& route) const {
  return route.spans && request.over_shards == nullptr && route.shard != nullptr &&
         route.shard->locks().holds_back(static_cast<SlotId>(route.slot));
}

[[gnu::always_inline]] inline BlockReason Session::wait_for_room(
    const Command& command, std::span<const std::string_view> args, const Route& route) {
  const uint32_t flags = effective_flags(command);
  if (may_write(flags)) {
    full_log_ = server_.admission().full_log(id(), route, (flags & kDenyOom) != 0);
    // The log has no prospect of room then, and the request is about to be refused.
    const bool is_hopeless =
        full_log_ != nullptr && copies_are_full(*full_log_) && !full_log_->accepts_writes();
    if (is_hopeless) return BlockReason::kNone;
    if (full_log_ != nullptr && !may_free_checkpoint(*full_log_, command, args, settings.db)) {
      return BlockReason::kLog;
    }
  }
  // A request that has had its turn, and has then read its values, does not line up again.
  if (request.large_reply_bytes > 0 &&
      (request.preparation ? clients().memory().lacks_room_for_replies()
                           : server_.admission().lacks_readers(id()))) {
    return BlockReason::kReaders;
  }
  server_.memory().want(command, args, settings.db);
  const bool may_add =
      (flags & kDenyOom) != 0 || (flags & (kMayReplicate | kPubSub)) == kMayReplicate;
  return may_add && server_.admission().lacks_memory(id()) ? BlockReason::kMemory
                                                           : BlockReason::kNone;
}

// --- reads at a replica ---

// A library that is told of nodes in both roles may send no READONLY to them. After READONLY, a
// node that leads nothing answers without its primary, as a replica of Redis does.
bool Session::needs_newest() const {
  if (of_gateway()) return gateway->reads_replicas;
  if (!server_.shards().in_cluster() || !takes_both_roles(*this)) return false;
  const ServerHooks& hooks = server_.hooks();
  return !settings.reads_backups || hooks.cluster_map()->leads_any_shard(hooks.cluster_self());
}

// A client that has just been sent to the primary took this node for it. Its reads must not
// overtake the command that it now sends there.
[[gnu::always_inline]] inline bool Session::suits_replica(const Command& command,
                                                          const Route& route) const {
  if (route.shard == nullptr || route.shard->serves() || !needs_newest()) return false;
  return command.suits_replicas && !route.spans && !route.crosses_slots && !in_multi &&
         request.stage == NodeRequest::Stage::kNew && request.came_at >= redirects_until_ &&
         route.shard->shows_committed() && !server_.source().refuses_stale_data();
}

bool Session::waits_for_read_index(const Command& command, const Route& route, size_t end) {
  if (!suits_replica(command, route) || is_confirmed(*route.shard, end) ||
      !route.shard->reads().may_ask_primary() || mutant(Mutant::kSkipReadIndex)) {
    return false;
  }
  server_.confirm_later(*route.shard, *this);
  return true;
}

// A script may read any key, so any pledge stops it.
bool Session::replica_answers(const Command& command, const ParsedRequest& parsed,
                              const Route& route) {
  if (!suits_replica(command, route)) return false;
  Shard& shard = *route.shard;
  if (!is_confirmed(shard, parsed.end) && !mutant(Mutant::kSkipReadIndex)) return false;
  if (!server_.shards().in_cluster()) return true;
  if (shard.reads().lacks_slot(static_cast<SlotId>(route.slot))) return false;
  const auto& pledged = shard.reads().pledged_keys();
  if (pledged.empty()) return true;
  const auto args = args_of(parsed);
  std::vector<FoundKey> keys;
  if (command.has(kNoMandatoryKeys) || command.finds_keys() ||
      !find_keys(command.spec, args, &keys)) {
    return false;
  }
  return std::ranges::none_of(keys, [&](const FoundKey& key) {
    return pledged.contains({static_cast<DbId>(settings.db), std::string(args[key.index])});
  });
}

// --- refusals ---

[[gnu::always_inline]] inline std::string_view Session::lack_of_room(const Command& command,
                                                                     const Route& route,
                                                                     const WriteTag& number) {
  uint32_t flags = effective_flags(command);
  // What a source has carried out is applied whatever memory.limit is. Its script is refused as a
  // whole if the device is full, so that it can come again.
  if (source != nullptr) flags &= ~kDenyOom;
  if (source != nullptr && (flags & kNoMandatoryKeys) != 0) flags |= kFillsDevice;
  const Admission& admission = server_.admission();
  const auto refusal_at = [&](Shard* shard) {
    const std::string_view reason = admission.refusal(shard, flags);
    // A write that was carried out before needs no room, because it is only answered again.
    if (reason.empty() || !done_before(route, number)) return reason;
    return admission.refusal(shard, flags & ~kNeedsRoom);
  };
  if ((flags & (kWrite | kNeedsRoom)) == 0) return {};
  if (route.shard != nullptr) return refusal_at(route.shard);
  const auto failed = std::ranges::find_if(server_.shards().all(), &Shard::failed);
  return refusal_at(failed != server_.shards().all().end() ? *failed : server_.shards().first());
}

[[gnu::always_inline]] inline bool Session::may_be_elsewhere(const Command& command,
                                                             const Route& route,
                                                             const WriteTag& number) const {
  if (is_listening(&command) || (goes_into_queue(command, number) && may_span_shards())) {
    return false;
  }
  return route.shard == nullptr || !route.shard->replica()->core().alone() || route.crosses_slots ||
         route.spans || refuses_slot(route.slot);
}

// Why the command has to go elsewhere, or come again later; empty if it may run here. A request
// must not overtake one for its slot that was refused. In a group, all keys count as one slot.
std::string Session::not_served(const Command& command, std::span<const std::string_view> args,
                                const Route& route, const WriteTag& number) {
  const Router& router = server_.router();
  uint32_t flags = effective_flags(command);
  // The subscribers of gateways listen at a group's primary, so messages go where writes go.
  const bool publishes = command.has(kPubSub) && command.has(kMayReplicate);
  if (publishes && of_gateway() && route.shard != nullptr) flags |= kWrite;
  // In a cluster, any node takes a message once the subscribers have had time to listen there.
  if (of_gateway() && has_message_for_any_node(flags, route)) {
    if (refuses_slot(route.slot)) return std::string(errors::kServedSince);
    if (server_.subscriber_links().awaits_links()) {
      slot_refused(route.slot);
      return std::string(errors::kNotServed);
    }
  }
  // A script without keys would get its function from any copy, however old that is.
  if (of_gateway() && gateway->reads_replicas && route.shard == nullptr && command.suits_replicas) {
    return std::string(errors::kNotServed);
  }
  std::string reason;
  if (of_gateway()) reason = router.refusal_if_stranded(flags, command, route);
  if (reason.empty()) reason = router.not_served(reads_backups(), route, flags, command, args);
  const bool serves = route.shard != nullptr && route.shard->serves();
  const bool one_slot = !route.crosses_slots &&
                        (route.slot != Route::kNoSlot || (of_gateway() && route.shard != nullptr));
  if (!one_slot) return reason;
  if (reason.empty()) {
    if (!serves || !needs_data(flags, command)) return reason;
    // The number behind BEFORE is that of a later write, so it does not give the read's own place.
    const bool overtakes = refuses_slot(route.slot) ||
                           (of_gateway() && !request.guards &&
                            gateway->refused.overtakes(number, route.slot, request.came_at));
    if (!overtakes) return reason;
    reason = errors::kServedSince;
  } else if (!serves || reason == errors::kMoving) {
    slot_refused(route.slot);
    if (!of_gateway() && !command.suits_replicas) redirects_until_ = request.came_at + 1s;
  }
  if (of_gateway()) gateway->refused.note(number, route.slot, request.came_at);
  return reason;
}

// Empty if the command may run, or be queued.
std::string Session::refusal(const Command& command, std::span<const std::string_view> args,
                             const Route& route, const WriteTag& number, Lock lock) {
  if (source != nullptr && source->no_such_db && command.full_name != "select") {
    return std::string(errors::kDbIndex);
  }
  if (number.user == WriteTag::kNoLogin) return std::string(errors::kNoAuth);
  std::string reason = front.refusal(*this, command, args);
  if (!reason.empty()) return reason;
  if (server_.loading() != nullptr && !command.has(kLoading)) return std::string(errors::kLoading);
  if (command.has(kAdmin) && changes_node(command, args) && server_.hooks().belonging().is_nobody) {
    return "CLUSTERDOWN this node is empty, and takes no changes until its group or cluster has "
           "admitted it";
  }
  const uint32_t flags = effective_flags(command);
  if (server_.follows()) reason = server_.source().refusal(source.get(), command, flags);
  if (reason.empty() && !request.stands_in && may_be_elsewhere(command, route, number)) {
    reason = not_served(command, args, route, number);
  }
  if (!reason.empty()) return reason;
  if (lock == Lock::kOverdue) {
    if (of_gateway()) gateway->refused.note(number, route.slot, request.came_at);
    return std::string(kKeyLocked);
  }
  if (settings.db != 0 && may_write(flags)) {
    reason = server_.router().refusal_of_database(route, settings.db);
  }
  if (!reason.empty()) return reason;
  const std::string_view no_room = lack_of_room(command, route, number);
  if (!no_room.empty()) return std::string(no_room);
  const ScriptRun* script = server_.scripting().running;
  if (script != nullptr && !command.has(kAllowBusy) && !is_greeting(command)) {
    return std::string(script->busy_error());
  }
  return {};
}

// --- the verdict ---

Session::Verdict Session::admit(const Command& command, const ParsedRequest& parsed,
                                const Route& route, int64_t now_ms) {
  const auto args = args_of(parsed);
  const uint32_t flags = effective_flags(command);
  Lock lock = Lock::kNone;
  if (!is_listening(&command)) {
    if (front.paused(now_ms) && is_paused(command, args, route)) return {BlockReason::kPause};
    // Nothing is worth waiting for at a shard without a majority.
    if (!of_gateway() || server_.router().refusal_if_stranded(flags, command, route).empty()) {
      if (server_.waits_for_lease(*this, command, route, parsed.end)) return {BlockReason::kLease};
      if (waits_for_read_index(command, route, parsed.end)) return {BlockReason::kLease};
      if (waits_for_move(command, route)) return {BlockReason::kMove};
      if (may_meet_locks(server_.shards(), route)) lock = lock_before(command, parsed, route);
      if (lock == Lock::kAwaited || is_held_back(route)) return {BlockReason::kLock};
      if (const BlockReason wait = wait_for_room(command, args, route);
          wait != BlockReason::kNone) {
        return {wait};
      }
    }
  }
  request.stands_in = replica_answers(command, parsed, route);
  if (parsed.traced) [[unlikely]] {
    std::string reason = refusal(command, args, route, request.number, lock);
    return {BlockReason::kNone, reason.empty() ? trace_refusal(command, route) : std::move(reason)};
  }
  return {BlockReason::kNone, refusal(command, args, route, request.number, lock)};
}

}  // namespace holdfast
