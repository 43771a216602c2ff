// Server::execute: the way of one command, from its name to its reply.
//
// Order of the checks as in Redis: known, arguments, authenticated, permitted, paused, memory, then
// the handler, or the queue of MULTI. A refused command counts as rejected and changes nothing.
#include <algorithm>
#include <new>
#include <stdexcept>
#include <string>

#include "base/assert.h"
#include "base/log.h"
#include "base/quoted.h"
#include "front/errors.h"
#include "front/unknown_command.h"
#include "replica/replica.h"
#include "resp/commands/pubsub.h"
#include "resp/commands/scripting.h"
#include "resp/commands/transactions.h"
#include "resp/redis_source.h"
#include "resp/script_run.h"
#include "resp/server.h"

namespace holdfast {
namespace {

// It tells a client of a cluster where else to ask, or to ask otherwise.
bool is_redirection(std::string_view reason) {
  return reason.starts_with("MOVED ") || reason.starts_with("ASK ") ||
         reason.starts_with("CROSSSLOT ") || reason.starts_with("CLUSTERDOWN ") ||
         reason.starts_with("TRYAGAIN ");
}

// A numbered write that is remembered: it needs no room to be answered again.
bool done_before(const Route& route, const WriteTag& tag) {
  return tag.given() && route.shard != nullptr &&
         route.shard->keyspace().outcomes().find(tag).found != Outcomes::Found::kNothing;
}

// What a script does is known only when it has run.
bool may_write(uint32_t flags) {
  const bool script = (flags & kNoMandatoryKeys) != 0 && (flags & kReadonly) == 0;
  return script || (flags & kWrite) != 0;
}

// What another server has carried out is applied here as it was there, whatever the setting says.
bool rolls_back(const Session& session, const Command& command, const Options& options) {
  if (!command.has(kRunsQueue) && !command.has(kNoMandatoryKeys)) return false;
  return (options.transaction_rollback && session.source == nullptr) ||
         (session.effective_flags(command) & kRollsBack) != 0;
}

// CLIENT CACHING holds for one command, even a refused one, or for one transaction.
void end_caching(Session& session, const Command* command) {
  if (session.tracking == nullptr || !session.tracking->caching || session.in_multi()) return;
  if (command != nullptr && command->full_name.starts_with("client|")) return;
  session.tracking->caching = false;
}

}  // namespace

// What is going to be refused in any case need not wait, and CLIENT UNPAUSE must get through.
bool Server::paused_for(const Session& session, const Command& command,
                        std::span<const std::string_view> args) {
  if (!command.arity_ok(args.size()) || command.full_name.starts_with("client|")) return false;
  if (front_.access().needs_auth(session) && !command.has(kNoAuth)) return false;
  if (!front_.access().check(session, command, args).allowed()) return false;
  if (!front_.pause().writes_only) return true;
  return (session.effective_flags(command) & (kWrite | kMayReplicate)) != 0 &&
         !declares_no_writes(*this, command, args);
}

// What is going to be refused for want of room need not wait.
bool Server::waits_for_log(const Session& session, const Command* command,
                           const Route& route) const {
  if (behind_.empty() || command == nullptr) return false;
  const uint32_t flags = session.effective_flags(*command);
  if (!may_write(flags)) return false;
  const auto holds_up = [flags](Shard* shard) {
    return (flags & kDenyOom) == 0 || !shard->engine().out_of_space();
  };
  if (route.slot != Route::kNoSlot || route.shard != nullptr) {
    return std::ranges::find(behind_, route.shard) != behind_.end() && holds_up(route.shard);
  }
  return shards_.any([&](Shard& shard) {
    return std::ranges::find(behind_, &shard) != behind_.end() && holds_up(&shard);
  });
}

std::string Server::denial(Session& session, const AclDecision& access, const Command& command,
                           std::span<const std::string_view> args) {
  front_.access().record_denial(session, access,
                                session.in_multi() ? AclContext::kMulti : AclContext::kTopLevel,
                                command, args);
  return "NOPERM " + acl_denial_text(access, *session.user, command, args, false);
}

std::string Server::refusal(Session& session, const Command& command,
                            std::span<const std::string_view> args, const Route& route,
                            const WriteTag& tag) {
  if (!command.arity_ok(args.size()) || !command.spec.handler) {
    return "ERR wrong number of arguments for '" + command.full_name + "' command";
  }
  if (!command.has(kNoAuth) && front_.access().needs_auth(session))
    return std::string(errors::kNoAuth);
  const bool queues = session.in_multi() && !runs_inside_multi(command);
  if (queues && command.has(kNoMulti)) return "ERR Command not allowed inside a transaction";
  const AclDecision access = front_.access().check(session, command, args);
  if (!access.allowed()) return denial(session, access, command, args);
  if (loading_ != nullptr && !command.has(kLoading)) return std::string(errors::kLoading);
  const uint32_t flags = session.effective_flags(command);
  if (follows()) {
    std::string reason = refusal_of_follower(session, command, flags);
    if (!reason.empty()) return reason;
  }
  if (route.shard == nullptr || !route.shard->replica()->core().alone() || route.crosses_slots) {
    std::string reason = router_.not_served(session.reads_backups(), route, flags, command, args);
    if (!reason.empty()) {
      const bool served =
          route.shard != nullptr && route.shard->serves() && reason != errors::kMoving;
      const bool one_slot = route.slot != Route::kNoSlot && !route.crosses_slots;
      if (one_slot && !served) session.slot_refused(route.slot);
      return reason;
    }
  }
  if (session.refuses_slot(route.slot) && route.shard != nullptr && route.shard->serves()) {
    return std::string(errors::kServedSince);
  }
  // Whatever is queued takes memory.
  const bool needs_memory = (flags & kDenyOom) != 0 || queues;
  Shard* shard = route.shard != nullptr ? route.shard : shards_.first();
  std::string_view no_room;
  if (needs_memory && session.source == nullptr && memory_.out_of_memory()) {
    no_room = errors::kOutOfMemory;
  } else if ((flags & kDenyOom) != 0 && shard != nullptr && shard->engine().out_of_space()) {
    no_room = errors::kDeviceFull;
  }
  if (!no_room.empty() && !done_before(route, tag)) return std::string(no_room);
  if ((flags & kWrite) != 0) {
    const bool failed = route.shard != nullptr
                            ? route.shard->failed()
                            : shards_.any([](const Shard& one) { return one.failed(); });
    if (failed) return std::string(errors::kLogFailed);
    if (shard != nullptr && shard->engine().removed()) return std::string(errors::kStoreRemoved);
  }
  if (session.subscribed() && !session.reply.resp3() && !allowed_while_subscribed(command)) {
    return "ERR Can't execute '" + command.full_name +
           "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this "
           "context";
  }
  if (scripting_.running != nullptr && !command.has(kAllowBusy))
    return std::string(scripting_.running->busy_error());
  return {};
}

void Server::refuse(Session& session, const Command* command, std::string_view reason) {
  // BUSY, NOREPLICAS and their like pass: then the same command can be carried out.
  if (is_stream(session) && !reason.starts_with("ERR ")) return source_->go_back();
  const uint64_t start = session.output.position();
  if (command != nullptr) ++stats_.calls.of(*command).rejected;
  const bool ends = session.in_multi() && command != nullptr && command->has(kRunsQueue);
  if (ends && is_redirection(reason)) {
    discard_transaction(*this, session);
    session.reply.error(reason);  // as clients of a cluster expect it
  } else if (ends) {
    abort_exec(*this, session, reason);
  } else {
    if (session.in_multi()) session.transaction().refuse();
    session.reply.error(reason);
  }
  stats_.calls.count_error(session.reply.last_error_code());
  unexpected(session, command, reason, {});
  front_.finish_reply(session, nullptr, start, {});
  end_caching(session, command);
}

void Server::execute(Session& session, const ParsedRequest& request,
                     std::span<const std::string_view> args, const Route& route, int64_t now_ms,
                     int64_t* clock_ns) {
  if (session.source != nullptr) {  // all that came together share entries
    if (std::exchange(session.source->first_command, false)) ++request_run_;
  } else if (!request.same_command) {
    ++request_run_;
  }
  const Command* command = request.command;
  if (command == nullptr && is_http(args[0])) {
    log_warning("client closed: it speaks HTTP",
                {{"client", session.id()}, {"address", session.conn().peer().to_string()}});
    return session.close_now("HTTP");
  }
  if (command == nullptr) return refuse(session, nullptr, unknown_command(args));
  const Command* called = command->called(args);
  if (called == nullptr) return refuse(session, nullptr, unknown_subcommand(*command, args[1]));
  if (session.source != nullptr && session.source->no_such_db) {
    session.source->no_such_db = called->full_name != "select";
    if (session.source->no_such_db) return refuse(session, called, errors::kDbIndex);
  }
  const WriteTag tag = std::exchange(session.tag, {});
  const auto within = std::exchange(session.within, nullptr);
  std::string reason = refusal(session, *called, args, route, tag);
  if (request.traced && reason.empty()) reason = trace_refusal(session, *called, route);
  if (!reason.empty()) return refuse(session, called, reason);
  const uint64_t start = session.output.position();
  if (session.in_multi() && !runs_inside_multi(*called)) {
    session.tag = tag;  // it is EXEC's
    session.transaction().queue(*called, args, route.slot);
    session.reply.simple("QUEUED");
    front_.finish_reply(session, nullptr, start, {});
    return;
  }
  CommandContext context(*this, session, *called, args, route, now_ms);
  context.set_first_key(request.key, request.key_index);
  context.within = within.get();
  session.last_command = called;
  if (scripting_.running !=
      nullptr) {  // another client's, whose entry is open: this writes nothing
    run(context, clock_ns);
    front_.finish_reply(session, called, start, context.observed());
    return;
  }
  if (tag.given() && answer_again(context, route, tag)) return;
  if (tag.given() && called->has(kBlocking) && !take_over_wait(session, tag)) return;
  const bool undoable = rolls_back(session, *called, options_);
  const bool alone = tag.given() || request.traced || called != command || undoable;
  begin_entries(context, route, alone ? 0 : request_run_);
  front_.deliveries().begin(session);
  CallTimes times{session.received_ns(), *clock_ns};
  if (undoable) {
    run_undoable(context, route, clock_ns);
  } else {
    run(context, clock_ns);
  }
  times.applied_ns = *clock_ns;
  if (tag.given()) remember_outcome(context, route, tag, start);
  if (session.source != nullptr && !session.in_multi() && is_stream(session)) {
    source_->carried_out(*route.shard, session.state.db);
  }
  const CommitPoint wrote = end_entries(context, route, times);
  session.depends_on.add(context.observed());
  if (request.traced) {
    trace_reply(context, wrote, times, start);
  } else {
    front_.finish_reply(session, called, start, context.observed());
  }
  settle_pushes(session);
  end_caching(session, called);
  // What has to follow a whole command, transaction or script, and not the parts of one, belongs
  // here: its entry is complete and new ones may be begun.
  if (std::exchange(memory_limit_changed_, false)) {
    memory_.watch();
    *clock_ns = clock().mono_ns();
  }
  if (blocked_keys_.any_ready()) {
    serve_ready_keys();
    *clock_ns = clock().mono_ns();
  }
}

// A command with keys has one shard; others may have any of them.
void Server::begin_entries(const CommandContext& context, const Route& route, uint64_t run) {
  if (!route.everywhere) return context.shard().begin_command(context.now_ms, run);
  for (Shard* shard : shards_.all()) shard->begin_command(context.now_ms);
}

CommitPoint Server::end_entries(CommandContext& context, const Route& route,
                                const CallTimes& times) {
  CommitPoint wrote;
  const auto end = [&](Shard& shard) {
    const Seq seq = shard.end_command();
    if (seq == 0) return;
    context.observe(shard, seq);
    shard.traces().wrote({seq, context.session.id(), context.command.full_name, times.received_ns,
                          times.started_ns, times.applied_ns});
    wrote = {&shard, seq};
  };
  if (!route.everywhere) {
    end(context.shard());
  } else {
    for (Shard* shard : shards_.all()) end(*shard);
  }
  return wrote;
}

// What the command had to tell to others, and to its own client behind the reply.
void Server::settle_pushes(Session& session) {
  front_.deliveries().replied();
  front_.tracking().after_reply(session);
  front_.deliveries().settle(session.depends_on);
  if (front_.relay().pending()) front_.relay().settle(session.depends_on);
}

void Server::serve_ready_keys() {
  const int64_t now_ms = clock().wall_ms();
  if (front_.paused(now_ms)) return;  // end_pause() asks again
  while (blocked_keys_.any_ready()) {
    blocked_keys_.begin_serving();
    while (Session* session = blocked_keys_.next_to_serve()) run_again(*session, now_ms);
  }
}

// As one command more, with an entry of its own.
void Server::run_again(Session& session, int64_t now_ms) {
  KeyWait& wait = *session.key_wait();
  const Command& command = wait.command;
  const uint64_t start = session.output.position();
  const Route route{.shard = &wait.shard, .slot = wait.slot};
  Dependency depends_on;
  wait.found_nothing = false;
  const std::string reason = refusal(session, command, wait.args, route, {});
  if (!reason.empty()) {
    ++stats_.calls.of(command).rejected;
    session.reply.error(reason);
    stats_.calls.count_error(session.reply.last_error_code());
  } else {
    CommandContext context(*this, session, command, wait.args, route, now_ms);
    int64_t clock_ns = clock().mono_ns();
    CallTimes times{clock_ns, clock_ns};
    begin_entries(context, route, 0);
    front_.deliveries().begin(session);
    run(context, &clock_ns);
    times.applied_ns = clock_ns;
    if (wait.tag.given()) remember_outcome(context, route, wait.tag, start);
    end_entries(context, route, times);
    depends_on.add(context.observed());
    session.depends_on.add(depends_on);
  }
  const bool goes_on = !wait.found_nothing;  // else it keeps its places
  if (goes_on && !wait.wants_reply) {
    session.output.rewind(start);
  } else if (goes_on) {
    front_.send_reply(session, start, depends_on);
  }
  settle_pushes(session);
  if (goes_on && !session.closing()) session.unblock();
}

void Server::key_wait_ends(Session& session, std::string_view error) {
  const KeyWait& wait = *session.key_wait();
  CallStats::OfCommand& stats = stats_.calls.of(wait.command);
  ++stats.calls;
  ++stats_.commands_processed;
  if (!error.empty()) {
    ++stats.failed;
    stats_.calls.count_error("UNBLOCKED");
  }
  if (!wait.wants_reply) return;
  const uint64_t start = session.output.position();
  if (!error.empty()) {
    session.reply.error(error);
  } else {
    wait.awaited.on_timeout(session.reply);
    if (wait.tag.given()) remember_timeout(session, start);
  }
  // That there is nothing is as much of an answer as what there is.
  Keyspace& keyspace = wait.shard.keyspace();
  Dependency depends_on(&wait.shard);
  if (wait.tag.given()) depends_on.add(&wait.shard, wait.shard.last_seq());
  for (const auto& [entry, place] : wait.places) {
    const DbId db = keyspace.physical(entry->first.db);
    const KeyRef key = keyspace.key(entry->first.bytes);
    const Object* object = keyspace.find(db, key);
    depends_on.add(&wait.shard, keyspace.replaced_at(db));
    depends_on.add(&wait.shard,
                   object == nullptr ? keyspace.erased_at(db, key) : object->mod_seq());
  }
  session.depends_on.add(depends_on);
  front_.send_reply(session, start, depends_on);
}

void Server::run(CommandContext& context, int64_t* clock_ns) {
  const Command& command = context.command;
  const bool monitored = !command.has(kSkipMonitor) && !command.has(kAdmin);
  const uint64_t errors_before = context.reply.error_count();
  const int64_t start_ns = *clock_ns;
  // A command that waits for keys is shown when it comes and counted when it goes.
  const bool runs_again = context.session.key_wait() != nullptr;
  Output& output = context.reply.output();
  const uint64_t start = output.position();
  const uint64_t outer_end = output.end_at(start + hooks_.memory_for_one());
  if (outer_end < start + hooks_.memory_for_one()) output.end_at(outer_end);
  try {
    command.spec.handler.run(context);
    output.end_at(outer_end);
  } catch (...) {
    output.end_at(outer_end);
    answer_thrown(context, start);
  }
  Session& session = context.session;
  if (session.tracking != nullptr) front_.tracking().remember(session, command, context.args);
  *clock_ns = clock().mono_ns();
  if (!context.waits()) record_call(context, errors_before, start_ns, *clock_ns);
  if (monitored && !runs_again) context.show_to_monitors();
}

void Server::run_undoable(CommandContext& context, const Route& route, int64_t* clock_ns) {
  constexpr uint64_t kLeastUndoBytes = 16 << 20;
  const uint64_t most_bytes = options_.memory_limit == 0
                                  ? hooks_.memory_for_one()
                                  : std::clamp<uint64_t>(options_.memory_limit / 4, kLeastUndoBytes,
                                                         hooks_.memory_for_one());
  Shard* const own = route.everywhere ? nullptr : &context.shard();
  rollback_.begin(route.everywhere ? std::span(shards_.all()) : std::span(&own, 1), most_bytes);
  const int db = context.session.state.db;
  const Counter expired_keys = stats_.expired_keys;
  const ReplyWriter::Mark start = context.reply.mark();
  run(context, clock_ns);
  const std::optional<std::string> error = context.reply.error_at(start);
  if (!error) return rollback_.keep();

  const std::vector<Rollback::Key> keys = rollback_.undo(*error);
  context.session.state.db = db;
  stats_.expired_keys = expired_keys;
  if (keys.empty()) return;
  ++(context.command.has(kRunsQueue) ? stats_.undone_transactions : stats_.undone_scripts);
  // The error may tell that a key has expired. That must stay true on a node with a slower clock.
  for (const Rollback::Key& key : keys) {
    context.bind_all(*key.shard);
    context.expire(key.db, shards_.key(key.bytes));
  }
}

// What was written before the end stays, as after any other error within a command. What changes
// data does not throw half way (Shard::emit).
void Server::answer_thrown(CommandContext& context, uint64_t start) {
  std::string error;
  try {
    throw;
  } catch (const ValueUnreadable&) {
    error = errors::kUnreadable;
  } catch (const AskPrimary&) {
    const Route route{.shard = &context.shard(), .slot = context.slot()};
    error = router_.moved(route, context.command, context.args);
  } catch (const ReplyTooLong&) {
    error = errors::kTooMuchMemory;
  } catch (const std::bad_alloc&) {
    error = errors::kTooMuchMemory;
  } catch (const std::length_error&) {
    error = errors::kTooMuchMemory;
  }
  context.reply.output().rewind(start);
  context.reply.error(error);
}

void Server::run_nested(CommandContext& outer, ReplyWriter& reply, const Command& command,
                        std::span<const std::string_view> args, bool in_script) {
  std::string reason;
  if (command.has(kWrite) && outer.has_shard() && outer.shard().entry_is_full()) {
    reason = errors::kEntryFull;
  } else if (shards_.in_cluster() && router_.route_of_keys(command, args).slot == Route::kNoSlot &&
             !router_.may_look_everywhere(command)) {
    reason = errors::kNotServed;
  } else if (follows()) {
    reason = refusal_of_follower(outer.session, command, command.spec.flags);
  }
  if (rollback_.active() && reason.empty()) reason = rollback_.refusal(command);
  if (!reason.empty()) {
    ++stats_.calls.of(command).rejected;
    reply.error(reason);
    return;
  }
  CommandContext context(outer, reply, command, args, in_script);
  int64_t clock_ns = clock().mono_ns();
  const uint64_t errors_before = reply.error_count();
  run(context, &clock_ns);
  outer.take_from_nested(context, reply.error_count() - errors_before);
}

void Server::record_call(CommandContext& context, uint64_t errors_before, int64_t start_ns,
                         int64_t end_ns) {
  const Command& command = context.command;
  const Session& session = context.session;
  const auto took_ns = static_cast<uint64_t>(end_ns - start_ns);
  // TAG and WITHIN belong to the command behind them.
  const bool is_prefix = command.has(kSkipMonitor) && command.has(kSkipSlowlog);
  if (!is_prefix) ++stats_.commands_processed;
  stats_.calls.ran(command, took_ns);
  // Errors of nested commands are theirs.
  if (context.reply.error_count() - errors_before > context.nested_errors()) {
    ++stats_.calls.of(command).failed;
    unexpected(session, &command, context.reply.last_error_code(), context.args);
    // Empty: what a command of a script answered is counted already.
    if (!context.reply.last_error_code().empty()) {
      stats_.calls.count_error(context.reply.last_error_code());
    }
  }
  const auto took_us = static_cast<int64_t>(took_ns / 1000);
  if (options_.slowlog_slower_than_us >= 0 && took_us >= options_.slowlog_slower_than_us &&
      !command.has(kSkipSlowlog)) {
    slowlog_.record(context.args, context.now_ms / 1000, took_us, options_.slowlog_slower_than_us,
                    options_.slowlog_max_len, session.conn().peer().to_string(),
                    session.settings.name);
  }
  if (options_.latency_threshold_ms > 0) {
    latency_.record(command.has(kFast) ? "fast-command" : "command", context.now_ms / 1000,
                    took_us / 1000, options_.latency_threshold_ms);
  }
}

}  // namespace holdfast
