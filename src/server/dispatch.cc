// Session: the way of one command, from its name to its reply.
//
// The Front makes the checks that servers and gateways share. Then come those of the data, in
// Redis's order, and then the Executor or the queue of MULTI. A refused command counts as rejected
// and changes nothing.
#include <string>

#include "base/assert.h"
#include "base/mutant.h"
#include "base/text/quoted.h"
#include "replica/replica.h"
#include "resp/protocol/refusals.h"
#include "server/commands/scripting.h"
#include "server/copies.h"
#include "server/cross_shard/cross_shard_request.h"
#include "server/script_run.h"
#include "server/server.h"
#include "server/sync/redis_source.h"

namespace holdfast {
namespace {

// A numbered write that is remembered: it needs no room to be answered again.
bool done_before(const Route& route, const WriteTag& tag) {
  return tag.given() && route.shard != nullptr &&
         route.shard->keyspace().catalog().outcomes().find(tag).found != Outcomes::Found::kNothing;
}

// A gateway numbers WATCH only to say which of its clients watches.
bool names_watcher(const Command& command, const WriteTag& number) {
  return number.given() && command.spec.name == "watch";
}

// A gateway's WATCH behind MULTI is queued too, as the check of the keys that its client watches.
bool goes_into_queue(const Session& session, const Command& command, const WriteTag& number) {
  return session.queues(command) ||
         (session.in_multi && names_watcher(command, number) && session.may_span_shards());
}

// What another server has carried out is applied here as it was there, whatever the setting says.
bool rolls_back(const Session& session, const Command& command, const Options& options) {
  if (!command.has(kRunsQueue) && !command.has(kNoMandatoryKeys)) return false;
  return (options.transaction_rollback && session.source == nullptr) ||
         (session.effective_flags(command) & kRollsBack) != 0;
}

// Whether the error of a command that has begun is the node's own refusal, after which the command
// may come again. For a script, the text does not show that (G5).
bool is_refusal(CommandContext& c, const ReplyWriter::Mark& start) {
  // EXEC is refused only before it begins, and error_at() would copy all the values in its reply.
  if (c.command.has(kRunsQueue)) return false;
  if (!invites_retry(c.reply.error_at(start).value_or(""))) return false;
  if (!c.command.has(kNoMandatoryKeys)) return !c.has_shard() || !c.shard().has_emitted();
  const CallOrigin::Nesting& script = c.origin.nesting;
  HF_ASSERT(!script.turned_away || !script.changed || mutant(Mutant::kRefuseWithinScript));
  return script.turned_away;
}

// Whether this is a PUBLISH that belongs to no shard, or an EXEC with one and without keys.
bool has_message_for_any_node(uint32_t flags, const Route& route) {
  constexpr uint32_t kPublishes = kPubSub | kMayReplicate;
  return (flags & kPublishes) == kPublishes && route.shard == nullptr &&
         route.slot == Route::kNoSlot;
}

}  // namespace

FrontClient::Greeting Session::greeting() const {
  return {server_.shards().in_cluster() ? "cluster" : "standalone",
          master_of(server_) ? "replica" : "master"};
}

// REQUIRES: Front::paused().
bool Session::is_paused(const Command& command, std::span<const std::string_view> args) {
  const bool writes = (effective_flags(command) & (kWrite | kMayReplicate)) != 0 &&
                      command.arity_ok(args.size()) && !declares_no_writes(server_, command, args);
  return front.pauses(*this, command, args, writes);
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
  // In a cluster, any node takes a message once the subscribers have had time to listen there. Only
  // gateways that ask for GATEWAY FEATURES have such subscribers.
  if (withdraws_waits && has_message_for_any_node(flags, route)) {
    if (refuses_slot(route.slot)) return std::string(errors::kServedSince);
    if (server_.subscriber_links().awaits_links()) {
      slot_refused(route.slot);
      return std::string(errors::kNotServed);
    }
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
    const bool overtakes =
        refuses_slot(route.slot) || (of_gateway() && !tag_guards_ &&
                                     refused_writes_->overtakes(number, route.slot, received_ns_));
    if (!overtakes) return reason;
    reason = errors::kServedSince;
  } else if (!serves || reason == errors::kMoving) {
    slot_refused(route.slot);
  }
  if (of_gateway()) refused_writes_->note(number, route.slot, received_ns_);
  return reason;
}

// Empty if the command may run, or be queued. A write that was carried out before under this
// `number` needs no room: it is only answered again.
std::string Session::refusal(const Command& command, std::span<const std::string_view> args,
                             const Route& route, const WriteTag& number) {
  if (number.user == WriteTag::kNoLogin) return std::string(errors::kNoAuth);
  std::string reason = front.refusal(*this, command, args);
  if (!reason.empty()) return reason;
  if (server_.loading() != nullptr && !command.has(kLoading)) return std::string(errors::kLoading);
  const uint32_t flags = effective_flags(command);
  if (server_.follows()) reason = server_.source().refusal(source.get(), command, flags);
  if (!reason.empty()) return reason;
  const bool may_be_elsewhere = route.shard == nullptr || !route.shard->replica()->core().alone() ||
                                route.crosses_slots || route.spans || refuses_slot(route.slot);
  if (may_be_elsewhere && !is_listening(&command) &&
      !(goes_into_queue(*this, command, number) && may_span_shards())) {
    reason = not_served(command, args, route, number);
    if (!reason.empty()) return reason;
  }
  if (std::exchange(locked_out_, false)) {
    if (of_gateway()) refused_writes_->note(number, route.slot, received_ns_);
    return std::string(kKeyLocked);
  }
  if (settings.db != 0 && may_write(flags))
    reason = server_.router().refusal_of_database(route, settings.db);
  if (!reason.empty()) return reason;
  // Whatever is queued takes memory. But a gateway sends EXEC at once, and it also wraps pops and
  // deletes in MULTI, which have to work when memory is full.
  const bool needs_memory =
      (flags & kDenyOom) != 0 || (queues(command) && (multi_refused || !of_gateway()));
  Shard* shard = route.shard != nullptr ? route.shard : server_.shards().first();
  const bool needs_device =
      (flags & (source == nullptr ? kDenyOom : kDenyOom | kNoMandatoryKeys)) != 0;
  std::string_view no_room;
  if (needs_memory && source == nullptr && server_.memory().out_of_memory()) {
    no_room = errors::kOutOfMemory;
  } else if (needs_device && !command.only_moves && shard != nullptr &&
             shard->engine().out_of_space()) {
    no_room = errors::kDeviceFull;
  }
  if (!no_room.empty() && !done_before(route, number)) return std::string(no_room);
  if ((flags & kWrite) != 0) {
    const bool failed = route.shard != nullptr
                            ? route.shard->failed()
                            : server_.shards().any([](const Shard& one) { return one.failed(); });
    if (failed) return std::string(errors::kLogFailed);
    if (shard != nullptr && shard->engine().removed()) return std::string(errors::kStoreRemoved);
  }
  const ScriptRun* script = server_.scripting().running;
  if (script != nullptr && !command.has(kAllowBusy)) reason = script->busy_error();
  return reason;
}

void Session::refuse(const Command* command, std::string_view reason) {
  RedisSource& followed = server_.source();
  // BUSY, NOREPLICAS and their like pass: then the same command can be carried out.
  if (followed.is_stream(source.get()) && !reason.starts_with("ERR ")) return followed.go_back();
  // A gateway has sent the commands and EXEC already, and they must not run one by one.
  if (of_gateway() && command != nullptr && command->spec.name == "multi") in_multi = true;
  const uint64_t start = output.position();
  reply.error(front.note_refusal(*this, command, reason));
  front.stats().calls.count_error(reply.last_error_code());
  followed.failed(source.get(), command, reason, {});
  if (!wants_reply()) output.rewind(start);
  finish_reply(command, start, {});
}

void Session::execute(const ParsedRequest& request, std::span<const std::string_view> args,
                      const Route& route, int64_t now_ms, int64_t* clock_ns) {
  uint64_t& run = server_.batch().run;
  if (!request.same_command) ++run;
  const Command* called = Front::called(*this, request.command, args);
  if (called == nullptr) return;
  if (source != nullptr && source->no_such_db) return refuse(called, errors::kDbIndex);
  WriteTag number = std::exchange(tag, {});
  auto slots = std::exchange(within, nullptr);
  auto under_way = std::move(cross_shard_request_);  // It ends unless it is put back.
  reaches_out_ = false;
  std::string reason = refusal(*called, args, route, number);
  if (request.traced && reason.empty()) reason = trace_refusal(*called, route);
  if (!reason.empty()) {
    traced_lock_ = {};
    return refuse(called, reason);
  }
  const uint64_t start = output.position();
  const bool watches = names_watcher(*called, number);
  if (watches) transaction().watcher = watcher_name(number);
  if (goes_into_queue(*this, *called, number)) {
    tag = number;  // it is EXEC's
    transaction().queue(*called, args, route, multi_refused);
    reply.simple("QUEUED");
    return finish_reply(nullptr, start, {});
  }
  if (watches) number = {};
  Executor& executor = server_.executor();
  CommandContext context({*this, *called, args, reply, now_ms}, *this, server_, executor, route);
  context.set_first_key(request.key, request.key_index);
  context.within = slots.get();
  last_command = called;
  if (server_.scripting().running !=
      nullptr) {  // its entry is open, and this command writes nothing
    executor.run(context, clock_ns);
    return finish_reply(called, start, context.observed());
  }
  const bool looks_up = under_way == nullptr || !mutant(Mutant::kLookUpNumberEarly);  // T7
  if (number.given() && looks_up && answer_again(context, route, number)) return;
  if (number.given() && called->has(kBlocking) && !take_over_wait(number)) return;
  const bool scripted = called->has(kNoMandatoryKeys);
  const bool has_script = (effective_flags(*called) & kNoMandatoryKeys) != 0;
  const bool nests = scripted || called->has(kRunsQueue);
  if (nests) {
    nesting = {.came_ns = received_ns_, .home = route.keyless ? route.shard : nullptr};
    if (source == nullptr && has_script) nesting.ends_ns = executor.end_of_scripts(*clock_ns);
  }
  const bool strict = nests && rolls_back(*this, *called, server_.options());
  if (route.spans) {
    run_over_shards(context, route, number, request.traced, strict, std::move(under_way));
    *clock_ns = server_.clock().mono_ns();
    return;
  }
  const auto may_start_over = [&] {
    return (may_span_shards() || may_span_node(*this, server_)) &&
           may_reach_out(server_.scripting().scripts(), context, queue_of(*called));
  };
  const bool undoable =
      strict || (nests && has_script && (nesting.ends_ns != 0 || may_start_over()));
  const bool alone = request.traced || called != request.command || undoable;
  executor.begin(context, route, alone ? 0 : run);
  CallTimes times{received_ns_, *clock_ns};
  const uint64_t errors_before = reply.error_count();
  if (undoable) {
    executor.run_undoable(context, route, clock_ns, !strict);
  } else if (!route.everywhere && context.keyspace().parts().cold_count() > 0 && !nests) {
    run_or_await_pages(context, clock_ns);
  } else {
    executor.run(context, clock_ns);
  }
  times.applied_ns = *clock_ns;
  if (context.reaches_out()) [[unlikely]] {
    executor.end(context, route, times);
    output.rewind(start);
    settle_pushes();
    reaches_out_ = true;
    tag = number;
    return repeat_call(0);
  }
  const bool failed = reply.error_count() != errors_before;
  if (failed && is_refusal(context, {start, errors_before})) {
    if (of_gateway()) refused_writes_->note(number, route.slot, received_ns_);
  } else {
    if (number.given()) remember_outcome(context, route, number, start);
    if (failed && scripted && !request.traced) mark_as_run(start, false);
  }
  if (source != nullptr && !in_multi && server_.source().is_stream(source.get())) {
    server_.source().carried_out(*route.shard, settings.db);
  }
  const CommitPoint wrote = executor.end(context, route, times);
  depends_on.add(context.observed());
  if (block_reason_ == BlockReason::kRepeat) {
    output.rewind(start);
    within = std::move(slots);
  } else if (request.traced) {
    trace_reply(context, wrote, times, start);
    end_command(called);
  } else {
    finish_reply(called, start, context.observed());
  }
  settle_pushes();
  if (server_.after_command()) *clock_ns = server_.clock().mono_ns();
}

void Session::execute_plain(const ParsedRequest& request, std::span<const std::string_view> args,
                            const Route& route, int64_t now_ms, int64_t* clock_ns) {
  uint64_t& run = server_.batch().run;
  if (!request.same_command) ++run;
  const uint64_t start = output.position();
  last_command = request.command;
  Executor& executor = server_.executor();
  CommandContext context({*this, *request.command, args, reply, now_ms}, *this, server_, executor,
                         route);
  context.set_first_key(request.key, request.key_index);
  executor.begin(context, route, run);
  CallTimes times{received_ns_, *clock_ns};
  executor.run(context, clock_ns);
  times.applied_ns = *clock_ns;
  executor.end(context, route, times);
  depends_on.add(context.observed());
  if (block_reason_ == BlockReason::kRepeat) {
    output.rewind(start);
  } else {
    finish_reply(request.command, start, context.observed());
  }
  settle_pushes();
  if (server_.after_command()) *clock_ns = server_.clock().mono_ns();
}

// A command that meets a cold page before it has changed anything is run again when the page has
// come. Each wait brings four times as many pages as the last. A command that needs still more, or
// whose pages do not stay in memory, reads the rest on the spot.
void Session::run_or_await_pages(CommandContext& context, int64_t* clock_ns) {
  constexpr int kMostWaits = 5;
  constexpr int64_t kLookMs = 1000;  // Nobody wakes the session if the shard goes.
  PartStore& parts = context.keyspace().parts();
  const uint64_t start = output.position();
  const auto hits = front.stats().keyspace_hits, misses = front.stats().keyspace_misses;
  parts.defer_reads(page_waits_ < kMostWaits && context.may_pause());
  try {
    server_.executor().run(context, clock_ns);
  } catch (const PageIsCold& cold) {
    HF_ASSERT(!context.shard().has_emitted());
    output.rewind(start);
    front.stats().keyspace_hits = hits;
    front.stats().keyspace_misses = misses;
    context.repeat(std::move(progress), kLookMs);
    const size_t neighbours = (size_t{1} << 2 * page_waits_++) - 1;
    parts.fetch_all(parts.cold_pages_around(*cold.page, neighbours), waker());
  }
  parts.defer_reads(false);
}

// The reply from `start` on waits until all that it shows is committed, or is dropped.
void Session::finish_reply(const Command* ran, uint64_t start, const Dependency& rests_on) {
  if (wants_reply(ran)) {
    front.send_reply(*this, start, rests_on);
  } else {
    output.rewind(start);
  }
  end_command(ran);
}

// Sends what the command had to tell to others, and to its own client behind the reply.
void Session::settle_pushes() {
  front.deliveries().replied();
  front.tracking().after_reply(*this);
  if (front.deliveries().pending()) {
    const bool waits = clients().memory().slows_publishers() && front.deliveries().adds_to_flood();
    front.deliveries().settle(depends_on);
    if (waits) wait_for_subscribers();
  }
  if (front.relay().pending()) front.relay().settle(depends_on);
}

void Session::run_again(int64_t now_ms) {
  KeyWait& wait = *key_wait_;
  const Command& command = wait.command;
  // What is taken for a client that has left would be lost. MIGRATE has still to erase its keys.
  if (command.has(kWrite) && wait.migration == nullptr && close_if_gone()) return;
  const uint64_t start = output.position();
  const Route route{.shard = &wait.shard, .slot = wait.slot};
  if (may_meet_locks(server_.shards(), route) && obstacle(command, wait.args, route)) {
    return server_.wait_for_locks(*this);
  }
  Dependency rests_on;
  wait.found_nothing = false;
  const std::string reason = refusal(command, wait.args, route, {});
  if (!reason.empty()) {
    ++front.stats().calls.of(command).rejected;
    reply.error(reason);
    front.stats().calls.count_error(reply.last_error_code());
  } else {
    Executor& executor = server_.executor();
    CommandContext context({*this, command, wait.args, reply, now_ms}, *this, server_, executor,
                           route);
    int64_t clock_ns = server_.clock().mono_ns();
    CallTimes times{clock_ns, clock_ns};
    executor.begin(context, route, 0);
    executor.run(context, &clock_ns);
    times.applied_ns = clock_ns;
    if (wait.tag.given()) remember_outcome(context, route, wait.tag, start);
    executor.end(context, route, times);
    rests_on.add(context.observed());
    depends_on.add(rests_on);
  }
  const bool goes_on = !wait.found_nothing;  // else it keeps its places
  if (goes_on && !wants_late_reply_) {
    output.rewind(start);
  } else if (goes_on) {
    front.send_reply(*this, start, rests_on);
  }
  settle_pushes();
  if (goes_on && !closing()) unblock();
}

// Replies when a wait for keys ends without any: in time, or with an error.
void Session::key_wait_ends(std::string_view error) {
  const KeyWait& wait = *key_wait_;
  CallStats::OfCommand& stats = front.stats().calls.of(wait.command);
  ++stats.calls;
  ++front.stats().commands_processed;
  if (!error.empty()) {
    ++stats.failed;
    front.stats().calls.count_error("UNBLOCKED");
  }
  if (!wants_late_reply_) return;
  const uint64_t start = output.position();
  if (!error.empty()) {
    reply.error(error);
  } else {
    wait.awaited.on_timeout(reply);
    if (wait.tag.given()) remember_timeout(start);
  }
  // That there is nothing is as much of an answer as what there is.
  Keyspace& keyspace = wait.shard.keyspace();
  Dependency rests_on(&wait.shard);
  if (wait.tag.given()) rests_on.add(&wait.shard, wait.shard.last_seq());
  for (const auto& [entry, place] : wait.places) {
    const DbId db = keyspace.physical(entry->first.db);
    const KeyRef key = keyspace.key(entry->first.bytes);
    const Object* object = keyspace.find(db, key);
    rests_on.add(&wait.shard, keyspace.replaced_at(db));
    rests_on.add(&wait.shard, object == nullptr ? keyspace.erased_at(db, key) : object->mod_seq());
  }
  depends_on.add(rests_on);
  front.send_reply(*this, start, rests_on);
}

}  // namespace holdfast
