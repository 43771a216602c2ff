// Session: a request that has been admitted and prepared is queued, answered again or run, and its
// reply is held until what it shows is committed.
#include <algorithm>
#include <string>

#include "base/assert.h"
#include "base/mutant.h"
#include "replica/replica.h"
#include "resp/protocol/refusals.h"
#include "server/copies.h"
#include "server/cross_shard/cross_shard_request.h"
#include "server/gateways/gateway_link.h"
#include "server/request/preparation.h"
#include "server/script_run.h"
#include "server/server.h"
#include "server/sync/redis_source.h"

namespace holdfast {
namespace {

// A gateway numbers WATCH only to say which of its clients watches.
bool names_watcher(const Command& command, const WriteTag& number) {
  return number.given() && command.spec.name == "watch";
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
  const NodeRequest::Nesting& script = c.origin.request.nesting;
  HF_ASSERT(!script.turned_away || !script.changed || mutant(Mutant::kRefuseWithinScript));
  return script.turned_away;
}

// A transaction has been prepared for the values of the keys that it names.
bool may_meet_cold_data(const Shards& shards, uint32_t flags, const Transaction* queue) {
  const auto finds_keys = [](const Transaction::Queued& each) {
    return each.command->finds_keys();
  };
  const bool has_script = (flags & kNoMandatoryKeys) != 0;
  return shards.any([&](Shard& shard) {
    // Any command on a hash may have to count its due fields.
    if (shard.keyspace().parts().cold_count() > 0 &&
        (has_script || (flags & kUsesPages) != 0 || has_expiring_fields(shard.keyspace()))) {
      return true;
    }
    return shard.keyspace().cold().count() > 0 &&
           (has_script || (queue != nullptr && std::ranges::any_of(queue->commands(), finds_keys)));
  });
}

}  // namespace

FrontClient::Greeting Session::greeting() const {
  return {server_.shards().in_cluster() ? "cluster" : "standalone",
          master_of(server_) ? "replica" : "master"};
}

[[gnu::always_inline]] inline void Session::finish_reply(const Command* ran, uint64_t start,
                                                         const Dependency& rests_on,
                                                         ClientConn& to) {
  if (wants_reply(ran)) {
    front.send_reply(to, start, rests_on);
  } else {
    to.output.rewind(start);
  }
  end_command(ran);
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
  finish_reply(command, start, {}, *this);
}

// A gateway's WATCH behind MULTI is queued too, as the check of the keys that its client watches.
bool Session::goes_into_queue(const Command& command, const WriteTag& number) const {
  return queues(command) || (in_multi && names_watcher(command, number) && may_span_shards());
}

// Returns the `cheap_bytes` of Rollback::begin() if the script or transaction may have to be
// undone. An undo that is only meant to save a read must not read much itself.
[[gnu::always_inline]] inline std::optional<uint64_t> Session::begin_nesting(
    const CommandContext& context, const Route& route, MonoTime now) {
  constexpr uint64_t kCheapBytes = 16 << 20, kCheaperThanReadsBytes = 256 << 10;
  const Command& command = context.command;
  const uint32_t flags = effective_flags(command);
  const bool has_script = (flags & kNoMandatoryKeys) != 0;
  NodeRequest::Nesting& nesting = request.nesting;
  nesting = {.home = route.keyless ? route.shard : nullptr,
             .may_prepare = request.small_reply_end != UINT64_MAX ||
                            may_meet_cold_data(server_.shards(), flags, transaction_.get())};
  if (source == nullptr && has_script) nesting.ends_at = server_.executor().end_of_scripts(now);
  if (rolls_back(*this, command, server_.options())) return 0;
  const bool may_reach_out = has_script && (may_span_shards() || may_span_node(*this, server_));
  if (nesting.ends_at != MonoTime() || may_reach_out) return kCheapBytes;
  if (nesting.may_prepare) return kCheaperThanReadsBytes;
  // A reply may outgrow the memory when only some of the writes have run.
  const Transaction* queue = queue_of(command);
  const bool may_fail_half_way = (has_script && (flags & kMayReplicate) != 0) ||
                                 (queue != nullptr && queue->may_fail_half_way());
  return may_fail_half_way && source == nullptr ? std::optional(kCheapBytes) : std::nullopt;
}

// Begins the entry and runs the handler. `alone`: the entry is not shared with like requests.
[[gnu::always_inline]] inline void Session::run_here(CommandContext& context, const Route& route,
                                                     bool alone, MonoTime* clock_now) {
  Executor& executor = server_.executor();
  const bool nests = context.command.has(kNoMandatoryKeys) || context.command.has(kRunsQueue);
  if (server_.admission().may_lack_readers() && may_wait_for_readers()) {
    request.small_reply_end = output.position() + clients().memory().unread().small_bytes();
  }
  const std::optional<uint64_t> undo =
      nests ? begin_nesting(context, route, *clock_now) : std::nullopt;
  const auto hits = front.stats().keyspace_hits, misses = front.stats().keyspace_misses;
  executor.begin(context, route, alone || undo ? 0 : server_.batch().run);
  if (undo) {
    executor.run_undoable(context, route, clock_now, *undo);
  } else if (!nests && !route.everywhere && has_cold_data(context.shard())) {
    executor.run_or_meet_pages(context, clock_now);
  } else {
    executor.run(context, clock_now);
  }
  request.small_reply_end = UINT64_MAX;
  if (context.restart() < CommandContext::Restart::kPrepared) return;
  front.stats().keyspace_hits = hits;
  front.stats().keyspace_misses = misses;
  if (!nests) return;
  request.told.shown = std::max(request.told.shown, request.nesting.told.shown);
  request.told.counted = std::max(request.told.counted, request.nesting.told.counted);
}

// The request has been undone, and stays in the buffer.
void Session::start_over(const CommandContext& context) {
  if (context.restart() == CommandContext::Restart::kPrepared) return block(BlockReason::kData);
  if (context.restart() == CommandContext::Restart::kOverShards) {
    request.stage = NodeRequest::Stage::kReachesOut;
  }
  repeat_call(0);
}

// Adds to the command's entry what keeps a gateway or a source from running it twice.
[[gnu::always_inline]] inline void Session::record_outcome(CommandContext& context,
                                                           const Route& route,
                                                           const WriteTag& number,
                                                           const ReplyWriter::Mark& start,
                                                           bool traced) {
  const bool failed = reply.error_count() != start.errors;
  if (failed && is_refusal(context, start)) {
    if (of_gateway()) gateway->refused.note(number, route.slot, request.came_at);
  } else {
    if (number.given()) gateway->end_run(context, route, number, start.position);
    if (failed && context.command.has(kNoMandatoryKeys) && !traced && of_gateway()) {
      gateway->mark_as_run(start.position);
    }
  }
  quotable.end();
  if (source != nullptr && !in_multi && server_.source().is_stream(source.get())) {
    server_.source().carried_out(*route.shard, settings.db);
  }
}

// The reply from `start` on waits until each shard that the command has used is known to have had
// no other primary. An entry that has not left yet proves that by its commit, so a write needs no
// round. `end`: of the request, in the buffer.
void Session::await_confirmation(const CommandContext& context, const Route& route, size_t end,
                                 uint64_t start, ClientConn& to) {
  const auto confirm = [&](Shard* shard) {
    if (!shard->serves() || shard->gathers(context.observed().of(shard)) ||
        is_confirmed(*shard, end)) {
      return;
    }
    const CommitPoint round = server_.confirmation(*shard);
    if (round.round == 0) return;
    to.output.hold_from(start, round);
    to.flush_soon();
    if (front.deliveries().pending() || front.relay().pending()) depends_on.add(round);
  };
  const bool nests = context.command.has(kNoMandatoryKeys) || context.command.has(kRunsQueue);
  if (route.shard != nullptr) confirm(route.shard);
  if (route.shard == nullptr || (nests && request.nesting.looked_everywhere)) {
    std::ranges::for_each(server_.shards().all(), confirm);
  }
}

void Session::apply(const Command& command, const ParsedRequest& parsed, const Route& route,
                    int64_t now_ms, MonoTime* clock_now) {
  const auto args = args_of(parsed);
  const uint64_t start = output.position();
  WriteTag number = std::exchange(request.number, {});
  auto slots = std::move(request.slots);
  request.stage = NodeRequest::Stage::kNew;
  const bool watches = names_watcher(command, number);
  if (watches) transaction().watcher = GatewayLink::watcher_name(number);
  if (goes_into_queue(command, number)) {
    request.number = number;  // it is EXEC's
    last_command = &command;
    const size_t before = transaction().queued_bytes();
    transaction().queue(command, args, route, multi_refused);
    // Unlike refuse(), this keeps the number, so an EXEC that has run before gets its stored reply.
    const std::string_view no_room =
        source == nullptr ? refusal_of_queue(before, transaction().queued_bytes()) : "";
    if (no_room.empty()) {
      reply.simple("QUEUED");
    } else {
      transaction().drop_commands();
      reply.error(front.note_refusal(*this, &command, no_room));
      front.stats().calls.count_error(reply.last_error_code());
    }
    return finish_reply(nullptr, start, {}, *this);
  }
  if (watches) number = {};
  Executor& executor = server_.executor();
  CommandContext context({*this, command, args, reply, now_ms}, *this, server_, executor, route);
  context.set_first_key(parsed.key, parsed.key_index);
  context.within = slots.get();
  last_command = &command;
  if (server_.scripting().running != nullptr) {  // Its entry is open, and this command only reads.
    executor.run(context, clock_now);
    return finish_reply(&command, start, context.observed(), *this);
  }
  request.rereads = false;
  if (number.given() && !gateway->is_first_run(context, route, number)) return;
  if (route.spans) {
    request.nesting = {};
    run_over_shards(context, route, number, parsed.traced,
                    rolls_back(*this, command, server_.options()));
    *clock_now = server_.clock().mono();
    return;
  }
  // EXEC forgets the flags of its commands when it runs.
  const bool is_confirmable = (route.shard == nullptr || !route.shard->replica()->core().alone()) &&
                              needs_data(effective_flags(command), command);
  CallTimes times{request.came_at, *clock_now};
  const ReplyWriter::Mark mark{start, reply.error_count()};
  run_here(context, route, parsed.traced || &command != parsed.command, clock_now);
  times.applied_at = *clock_now;
  if (context.waits() && (context.starts_over() || block_reason_ == BlockReason::kRepeat)) {
    executor.end(context, route, times);
    if (!context.starts_over()) depends_on.add(context.observed());
    output.rewind(start);
    request.number = number;
    request.slots = std::move(slots);
    if (context.starts_over()) start_over(context);
  } else {
    record_outcome(context, route, number, mark, parsed.traced);
    if (request.stands_in && reply.error_count() == mark.errors) ++front.stats().replica_reads;
    const CommitPoint wrote = executor.end(context, route, times);
    parsed.traced ? trace_reply(context, wrote, times, start) : finish_reply(context, start);
    if (is_confirmable && !closing()) await_confirmation(context, route, parsed.end, start, *this);
  }
  settle_pushes();
  if (server_.after_command()) *clock_now = server_.clock().mono();
}

Seq Session::apply_plain(const ParsedRequest& parsed, const Route& route, int64_t now_ms,
                         MonoTime* clock_now, ClientConn& to) {
  const Command& command = *parsed.command;
  const uint64_t start = to.output.position();
  last_command = &command;
  request.stands_in = false;
  Executor& executor = server_.executor();
  CommandContext context({*this, command, args_of(parsed), to.reply, now_ms}, *this, server_,
                         executor, route);
  context.set_first_key(parsed.key, parsed.key_index);
  executor.begin(context, route, server_.batch().run);
  CallTimes times{request.came_at, *clock_now};
  executor.run(context, clock_now);
  times.applied_at = *clock_now;
  const Seq wrote = executor.end(context, route, times).seq;
  depends_on.add(context.observed());
  if (block_reason_ == BlockReason::kRepeat) {
    to.output.rewind(start);
  } else {
    finish_reply(&command, start, context.observed(), to);
    if (!route.shard->replica()->core().alone() && needs_data(command.flags, command) &&
        !to.closing()) {
      await_confirmation(context, route, parsed.end, start, to);
    }
  }
  settle_pushes();
  if (server_.after_command()) *clock_now = server_.clock().mono();
  return wrote;
}

void Session::finish_reply(const CommandContext& context, uint64_t start) {
  depends_on.add(context.observed());
  finish_reply(&context.command, start, context.observed(), *this);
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

}  // namespace holdfast
