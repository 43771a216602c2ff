// See executor.h.
#include "server/executor.h"

#include <algorithm>
#include <new>
#include <stdexcept>
#include <utility>

#include "base/mutant.h"
#include "base/reactor/beacon.h"
#include "base/recycle.h"
#include "replica/expire_due.h"
#include "replica/replica.h"
#include "resp/audit.h"
#include "resp/protocol/refusals.h"
#include "server/admission.h"
#include "server/cross_shard/obstacles.h"
#include "server/request/preparation.h"
#include "server/sync/redis_source.h"

namespace holdfast {
namespace {

constexpr std::string_view kMayHaveWritten =
    "UNKNOWN this command has run out of memory, and may have changed its keys; ask for less at a "
    "time";

// Whether an earlier run of the command's script or transaction has come this far.
bool was_counted(const CommandContext& context) {
  NodeRequest& request = context.origin.request;
  return context.outer() != nullptr && request.nesting.told.counted++ < request.told.counted;
}

[[gnu::cold]] void add_to_log(const CommandContext& context, CommandLog& log, int64_t amount,
                              int64_t threshold, uint64_t max_len) {
  log.record(context.args, context.now_ms / 1000, amount, threshold, max_len,
             context.client.address().to_string(), context.client.settings.name);
}

}  // namespace

// A command with keys has one shard; others may have any of them.
void Executor::begin(const CommandContext& context, const Route& route, uint64_t run) {
  front_.deliveries().begin(context.client);
  if (!route.everywhere) return context.shard().begin_command(context.now_ms, run);
  for (Shard* shard : shards_.all()) shard->begin_command(context.now_ms);
}

CommitPoint Executor::end(CommandContext& context, const Route& route, const CallTimes& times) {
  CommitPoint wrote;
  const auto end_on = [&](Shard& shard) {
    const Seq seq = shard.end_command();
    if (seq == 0) return;
    context.observe(shard, seq);
    shard.traces().wrote({seq, context.client.id(), context.command.full_name, times.received_at,
                          times.started_at, times.applied_at});
    wrote = {&shard, seq};
  };
  if (!route.everywhere) {
    end_on(context.shard());
  } else {
    for (Shard* shard : shards_.all()) end_on(*shard);
  }
  return wrote;
}

// The processes of one server share their container. In a simulation, its size is not known.
uint64_t Executor::usable_memory() const {
  const uint64_t usable = hooks_.process.usable_memory_bytes;
  return usable == 0 ? UINT64_MAX : usable / options_.machine_processes;
}

// The other half stays for the log, for other clients, and for what the allocator holds unused.
uint64_t Executor::spare_memory() const {
  const uint64_t usable = usable_memory();
  return (usable - std::min(usable, hooks_.used_bytes())) / 2;
}

[[gnu::always_inline]] inline void Executor::record_call(CommandContext& context,
                                                         const ReplyWriter::Mark& start,
                                                         Duration took) {
  const Command& command = context.command;
  // TAG and WITHIN belong to the command behind them.
  const bool is_prefix = command.has(kSkipMonitor) && command.has(kSkipSlowlog);
  // A gateway opens its link with two commands, which come before it has any stream.
  if (is_prefix && command.full_name.starts_with("gateway|")) return;
  if (!is_prefix) ++stats_.commands_processed;
  stats_.calls.ran(command, took);
  // Errors of nested commands are theirs.
  if (context.reply.error_count() - start.errors > context.nested_errors()) {
    count_failure(context, start);
  }
  if (options_.latency_threshold_ms > 0) {
    latency_.record(command.has(kFast) ? "fast-command" : "command", context.now_ms / 1000,
                    took / 1ms, options_.latency_threshold_ms);
  }
}

[[gnu::always_inline]] inline void Executor::log_call(const CommandContext& context,
                                                      int64_t took_us, uint64_t reply_bytes) {
  if (context.command.has(kSkipSlowlog)) return;
  const auto log = [&context](CommandLog& to, int64_t amount, int64_t threshold, uint64_t max_len) {
    if (threshold >= 0 && amount >= threshold) add_to_log(context, to, amount, threshold, max_len);
  };
  log(logs_.slow, took_us, options_.slowlog_slower_than_us, options_.slowlog_max_len);
  log(logs_.large_requests, request_bytes(context.args, options_.commandlog_request_bytes),
      options_.commandlog_request_bytes, options_.commandlog_max_requests);
  log(logs_.large_replies, static_cast<int64_t>(reply_bytes), options_.commandlog_reply_bytes,
      options_.commandlog_max_replies);
}

void Executor::run(CommandContext& context, MonoTime* clock_now) {
  const Command& command = context.command;
  // The home of a request over shards shows its commands, except those of its scripts.
  const bool shown = !command.has(kSkipMonitor) && !command.has(kAdmin) &&
                     (!context.origin.is_trial || context.in_script());
  const uint64_t errors_before = context.reply.error_count();
  const MonoTime start_time = *clock_now;
  // A command that waits for keys is shown when it comes and counted when it goes.
  const bool runs_again =
      context.origin.key_wait() != nullptr || context.origin.request.progress != nullptr;
  if (command.audited && !runs_again) audit_request(context.client, context.args);
  Output& output = context.reply.output();
  const uint64_t start = output.position();
  const bool bounds = !output.bounded();  // the commands of EXEC share its reply and its bound
  if (bounds) output.bound(hooks_.memory_for_one(), spare_);
  try {
    command.spec.handler.run(context);
    if (bounds) output.unbound();
  } catch (...) {
    if (bounds) output.unbound();
    answer_thrown(context, start);
  }
  if (output.position() > context.origin.request.small_reply_end) take_back(context);
  FrontClient& client = context.client;
  if (command.audited && context.reply.error_count() != errors_before) {
    audit_failure(client, context.args, context.reply.last_error_code());
  }
  if (client.tracking != nullptr) front_.tracking().remember(client, command, context.args);
  *clock_now = clock_.mono();
  if (client.is_stream && context.outer() == nullptr && is_of_front(command)) return;
  if (!context.waits() && !was_counted(context)) {
    const Duration took = *clock_now - start_time;
    record_call(context, {start, errors_before}, took);
    log_call(context, took / 1us, output.position() - start);
    if (context.slot() != Route::kNoSlot || hot_keys != nullptr) {
      count_cost(context, took, output.position() - start);
    }
  }
  if (!front_.monitored() || !shown || runs_again || context.starts_over()) return;
  // A stream's MULTI may begin a batch, which no client has sent, so it is left to EXEC.
  if (!client.is_stream || command.spec.name != "multi") context.show_to_monitors();
}

// The size of a reply shows only when it has been made. EXEC is taken back by one of its commands.
void Executor::take_back(CommandContext& context) {
  const Command& command = context.command;
  NodeRequest& request = context.origin.request;
  if (context.waits() || context.in_script() || command.has(kRunsQueue)) return;
  request.small_reply_end = UINT64_MAX;
  if (!admission_.lacks_readers(context.client.id())) return;
  const bool reads_keys = command.has(kReadonly) && !command.on_device() &&
                          (command.spec.keys[0].has_keys() || command.on_all_keys());
  const bool nests = context.outer() != nullptr || command.has(kNoMandatoryKeys);
  if (!(nests ? request.nesting.may_prepare && rollback_.insist() : reads_keys)) return;
  request.large_reply_bytes = context.reply.output().unsent_bytes();
  context.start_over(CommandContext::Restart::kWithRoom);
}

void Executor::run_or_meet_pages(CommandContext& context, MonoTime* clock_now) {
  PartStore& parts = context.keyspace().parts();
  NodeRequest& request = context.origin.request;
  request.nesting.meets_pages = !request.preparation || request.preparation->may_start_over();
  parts.defer_reads(request.nesting.meets_pages);
  run(context, clock_now);
  parts.defer_reads(request.nesting.meets_pages = false);
}

MonoTime Executor::end_of_scripts(MonoTime now) const {
  const auto can_be_replaced = [](const Shard& shard) {
    return shard.replica()->core().members().size() > 1;
  };
  if (options_.cluster_busy_timeout_ms == 0 || !shards_.any(can_be_replaced)) return {};
  begin_long_task();
  return now + from_ms(options_.cluster_busy_timeout_ms);
}

void Executor::run_undoable(CommandContext& context, const Route& route, MonoTime* clock_now,
                            uint64_t cheap_bytes) {
  constexpr uint64_t kLeastUndoBytes = 16 << 20;
  const uint64_t memory = options_.memory_limit > 0 ? options_.memory_limit : usable_memory();
  const uint64_t most_bytes = std::clamp(memory / 4, kLeastUndoBytes, hooks_.memory_for_one());
  Shard* const own = route.everywhere ? nullptr : &context.shard();
  const auto shards = route.everywhere ? std::span(shards_.all()) : std::span(&own, 1);
  rollback_.begin(shards, most_bytes, cheap_bytes);
  const int db = context.client.settings.db;
  const Counter expired_keys = stats_.expired_keys;
  const ReplyWriter::Mark start = context.reply.mark();
  run(context, clock_now);
  if (!rollback_.active()) return rollback_.keep();
  const std::string cut = take_cut_short();
  const auto undo = [&](std::string_view error) {
    context.client.settings.db = db;
    stats_.expired_keys = expired_keys;
    return rollback_.undo(error);
  };
  if (context.starts_over()) {
    undo({});
    return;
  }
  if (!cut.empty() && !context.reply.error_at(start)) {
    context.reply.output().rewind(start.position);  // A script has caught the error.
    context.reply.error(cut);
  }
  const std::optional<std::string> error = context.reply.error_at(start);
  if (!error) return rollback_.keep();

  const std::vector<Rollback::Key> keys = undo(*error);
  if (keys.empty()) return;
  ++(context.command.has(kRunsQueue) ? stats_.undone_transactions : stats_.undone_scripts);
  // The error may tell that a key has expired. That must stay true on a node with a slower clock.
  for (const Rollback::Key& key : keys) {
    context.bind_all(*key.shard);
    context.expire(key.db, shards_.key(key.bytes));
  }
}

// Lack of memory is no fault of a script or transaction, so that is undone if it can be. Otherwise
// what was written stays, as after any other error. No single effect is left half way
// (Shard::emit).
void Executor::answer_thrown(CommandContext& context, uint64_t start) {
  context.reply.output().rewind(start);
  const auto start_over = [&]() -> Preparation& {
    if (context.origin.is_trial) throw;  // The branch tries all calls of its round again.
    const bool can_undo = context.outer() == nullptr || rollback_.insist();
    HF_ASSERT(can_undo);
    context.start_over(CommandContext::Restart::kPrepared);
    return context.origin.preparation();
  };
  const auto redirect = [&] {
    // A script could catch the error. So it starts over, and the router then redirects it.
    if (context.in_script() && (shards_.in_cluster() || context.stands_in())) {
      context.start_over(CommandContext::Restart::kOverShards);
    }
    const Route route{.shard = &context.shard(), .slot = context.slot()};
    return router_.moved(route, context.command, context.args);
  };
  std::string error;
  bool lacks_memory = true;
  try {
    throw;
  } catch (const PageIsCold& cold) {
    return start_over().meet(context.shard(), cold);
  } catch (ValuesAreCold& cold) {
    return start_over().meet(std::move(cold));
  } catch (const ValueUnreadable&) {
    error = context.stands_in() ? redirect() : std::string(errors::kUnreadable);
    lacks_memory = false;
  } catch (const AskPrimary&) {
    error = redirect();
    lacks_memory = false;
  } catch (const std::bad_alloc&) {
    error = errors::kTooMuchMemory;
  } catch (const ValueTooLarge&) {
    error = errors::kValueTooLarge;
  } catch (const std::length_error&) {
    error = errors::kTooMuchMemory;
  }
  const Command& command = context.command;
  const bool is_trial = context.origin.is_trial;
  const bool undoable = is_trial || (lacks_memory ? rollback_.insist() : rollback_.active());
  const bool may_write =
      command.has(kWrite) || command.has(kMayReplicate) || command.has(kRunsQueue);
  if (error == errors::kTooMuchMemory && !undoable && may_write && !context.from_source() &&
      context.has_shard() && context.shard().has_emitted()) {
    error = kMayHaveWritten;
  }
  if (command.has(kRunsQueue) && !context.starts_over()) context.client.discard_transaction();
  context.reply.output().allow_short_reply();
  context.reply.error(error);
  if (undoable && (command.has(kWrite) || (is_trial && lacks_memory)))
    cut_short_ = std::move(error);
}

std::string Executor::take_cut_short() { return std::exchange(cut_short_, {}); }

void Executor::run_nested(CommandContext& outer, ReplyWriter& reply, const Command& command,
                          std::span<const std::string_view> args, bool in_script) {
  NodeRequest& request = outer.origin.request;
  NodeRequest::Nesting& nesting = request.nesting;
  const bool mistaken = mutant(Mutant::kRefuseWithinScript);
  std::string reason;
  if (command.has(kWrite) && outer.has_shard() &&
      outer.shard().entry_bytes() > Shard::kMaxEntryBytes) {
    reason = errors::kEntryFull;
  } else if (!command.suits_replicas && outer.stands_in() && needs_data(command.flags, command)) {
    outer.start_over(CommandContext::Restart::kOverShards);
    reason = errors::kNotServed;
  } else if (shards_.in_cluster() && !(outer.origin.is_trial && command.on_all_keys()) &&
             router_.route_of_keys(outer.client.settings.db, command, args).slot ==
                 Route::kNoSlot &&
             !router_.may_look_everywhere(command, &nesting.looked_everywhere)) {
    reason = errors::kNotServed;
  } else if (in_script && !outer.origin.is_trial && may_meet_locks(shards_, {.everywhere = true}) &&
             (!counts_keys(command) || mistaken) &&
             find_obstacle(shards_, outer.client.settings.db, command, args, outer.now_ms,
                           mistaken ? MonoTime::max() : request.came_at)) {
    reason = kKeyLocked;
  } else if (source_.follows()) {
    reason = source_.refusal(outer.origin.source.get(), command, command.spec.flags);
  }
  if (rollback_.begun() && reason.empty()) reason = rollback_.admit(command);
  if (!reason.empty()) {
    ++stats_.calls.of(command).rejected;
    if (invites_retry(reason) && (nesting.changed || outer.origin.is_trial) && !mistaken) {
      reason = "ERR '" + command.full_name +
               "' could not run, but the commands before it did:" + reason.substr(reason.find(' '));
    }
    if (invites_retry(reason)) nesting.turned_away = true;
    reply.error(reason);
    return;
  }
  const bool changes =
      command.has(kWrite) || (command.has(kMayReplicate) && !command.has(kNoMandatoryKeys));
  if (changes) {
    nesting.changed = true;
    nesting.turned_away = false;
    if (request.rereads) return reply.error(kReadLost);
  }
  CommandContext context(outer, reply, command, args, in_script);
  MonoTime clock_now = clock_.mono();
  const uint64_t errors_before = reply.error_count();
  if (!nesting.may_prepare && request.preparation == nullptr) {
    run(context, &clock_now);
  } else {
    prepare_or_run(context, &clock_now);
  }
  if (changes && took_effect(context)) nesting.took_effect = true;
  outer.take_from_nested(context, reply.error_count() - errors_before);
}

// The commands of a transaction were prepared before it began, but those of a script are new.
void Executor::prepare_or_run(CommandContext& nested, MonoTime* clock_now) {
  const Command& command = nested.command;
  if (!(command.spec.keys[0].has_keys() || command.finds_keys()) || command.has(kNoMandatoryKeys)) {
    return run(nested, clock_now);
  }
  CallOrigin& origin = nested.origin;
  Needs needs(shards_, Needs::Caller::kTransactionOrScript);
  needs.add(command, nested.args, nested.client.settings.db);
  const bool lacks = !needs.empty() && !origin.preparation().serves(needs);
  if (!origin.request.nesting.may_prepare || !rollback_.can_undo()) return run(nested, clock_now);
  if (lacks && nested.in_script() && origin.preparation().meet(command, needs)) {
    rollback_.insist();
    return nested.start_over(CommandContext::Restart::kPrepared);
  }
  run_or_meet_pages(nested, clock_now);
}

// The commands on keys are counted by the shards that ran them.
void Executor::count_over_shards(CommandContext& context) {
  ++stats_.cross_shard_requests;
  if (!context.command.has(kRunsQueue) && !context.command.has(kNoMandatoryKeys)) return;
  record_call(context, context.reply.mark(), 0s);
}

void Executor::count_failure(CommandContext& context, const ReplyWriter::Mark& start) {
  ++stats_.calls.of(context.command).failed;
  const std::string& code = context.reply.last_error_code();
  if (context.from_source()) {
    source_.failed(context.origin.source.get(), &context.command,
                   context.reply.error_at(start).value_or(code), context.args);
  }
  // Empty: what a command of a script answered is counted already.
  if (!code.empty()) stats_.calls.count_error(code);
}

void Executor::count_cost(const CommandContext& context, Duration took, uint64_t reply_bytes) {
  const CallCost cost{static_cast<uint64_t>(took / 1ns), encoded_bytes(context.args), reply_bytes};
  const CountedCall call{context.command, context.args, context.slot(), context.outer() != nullptr,
                         cost};
  if (call.slot != Route::kNoSlot) slot_stats_.count(call);
  // The keys of a transaction are counted command by command, and those of a script as a whole.
  if (tracks_hot_keys() && !context.in_script()) hot_keys->count(call, random_);
}

void Executor::every_100ms(int64_t now_ms) {
  recycle(operands_);  // The next write may be refused, or far off.
  slot_stats_.tick(clock_.mono().time_since_epoch() / 1ms, options_.balance.window_s * 1000);
  if (!tracks_hot_keys() || hot_keys->seconds == 0) return;
  if (std::cmp_less(now_ms - hot_keys->started_ms, hot_keys->seconds * 1000)) return;
  hot_keys->stop(now_ms, hooks_.process_usage ? hooks_.process_usage() : ProcessUsage());
}

void Executor::trim_logs() {
  logs_.slow.trim(options_.slowlog_max_len);
  logs_.large_requests.trim(options_.commandlog_max_requests);
  logs_.large_replies.trim(options_.commandlog_max_replies);
}

std::string& Executor::operands() {
  recycle(operands_, 1 << 20);
  return operands_;
}

bool Executor::erases_expired() const { return !imports && !source_.follows(); }

bool Executor::doubts_clock() const {
  return !hooks_.lets_expire([this](int64_t ms) {
    return shards_.any([ms](Shard& shard) { return has_due_keys(shard, ms); });
  });
}

}  // namespace holdfast
