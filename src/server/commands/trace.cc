// TRACE: a command of our own: what became of a command, step by step. SLOWLOG TRACES: the same of
// writes that were slow.
#include "server/commands/trace.h"

#include <algorithm>
#include <vector>

#include "replica/replica.h"
#include "resp/help.h"
#include "server/commands/cluster/operator_rows.h"
#include "server/commands/families.h"
#include "server/context.h"

namespace holdfast {
namespace {

struct Step {
  std::string name;
  MonoTime at;
};

std::vector<Step> steps_of(const WriteTrace* write, const GroupTrace* group, MonoTime answered_at) {
  std::vector<Step> steps;
  const auto add = [&steps](std::string name, MonoTime at) {
    if (at != MonoTime()) steps.push_back({std::move(name), at});
  };
  if (write != nullptr) {
    add("received", write->received_at);
    add("started", write->started_at);
    add(write->seq != 0 ? "applied" : "read", write->applied_at);
  }
  if (group != nullptr) {
    add("logged", group->logged_at);
    add("flushed", group->flushed_at);
    for (const GroupTrace::Copy& copy : group->copies) {
      add("prepared_by_" + std::to_string(copy.node), copy.at);
    }
    add("committed", group->committed_at);
  }
  add("answered", answered_at);
  std::ranges::stable_sort(steps, {}, &Step::at);
  return steps;
}

}  // namespace

void trace_facts(ReplyWriter& reply, CountedFacts& facts, const WriteTrace* write,
                 const GroupTrace* group, MonoTime answered_at) {
  if (group != nullptr) {
    facts.number("group_entries", group->last - group->first + 1);
    facts.number("group_bytes", group->bytes);
  }
  const std::vector<Step> steps = steps_of(write, group, answered_at);
  facts.name("steps_usec");
  reply.map(steps.size());
  const Facts each{reply};
  for (const Step& step : steps) {
    each.number(step.name, static_cast<uint64_t>((step.at - steps[0].at) / 1us));
  }
}

void origin_facts(const Server& server, CountedFacts& facts, const WriteTrace& write) {
  facts.text("command", write.command);
  facts.number("client_id", write.client);
  if (write.client == 0) return;
  const ClientName client = server.front().client_name(write.client);
  facts.text("client", client.address);
  facts.text("client_name", client.name);
}

void reply_trace(ReplyWriter& reply, const TracedCall& call, MonoTime answered_at) {
  CountedFacts facts(reply);
  facts.name("reply");
  reply.output().append(call.reply);
  facts.number("shard", call.shard->id());
  if (call.slot >= 0) facts.number("slot", static_cast<uint64_t>(call.slot));
  if (!call.shard->replica()->core().alone())
    facts.number("node", call.shard->replica()->core().self().node);
  if (call.wrote != 0) facts.number("seq", call.wrote);
  if (call.undone) facts.number("undone", 1);
  if (call.wrote == 0 && call.waited) facts.number("waited_for", call.saw);
  if (call.transaction != AttemptId()) facts.text("transaction", call.transaction.text());
  if (call.awaited != AttemptId()) facts.text("locked_by", call.awaited.text());
  const WriteTrace times{call.wrote,           0, {}, call.times.received_at, call.times.started_at,
                         call.times.applied_at};
  facts.number("epoch", call.shard->epoch());
  const GroupTrace* group = call.waited ? call.shard->traces().group_of(call.saw) : nullptr;
  trace_facts(reply, facts, &times, group, answered_at);
  facts.end();
}

void slowlog_traces_command(CommandContext& c) {
  int64_t count = 10;
  if (c.argc() > 3) return fail_subcommand(c);
  if (c.argc() == 3 && !c.integer_between(2, -1, INT32_MAX, &count)) return;
  struct Row {
    const SlowWrite* slow;
    const Shard* shard;
  };
  std::vector<Row> rows;
  for (Shard* shard : c.server.shards().all()) {
    for (const SlowWrite& slow : shard->traces().slow()) rows.push_back({&slow, shard});
  }
  std::ranges::stable_sort(rows, std::greater<>(),
                           [](const Row& row) { return row.slow->wall_ms; });
  if (count >= 0 && rows.size() > static_cast<size_t>(count))
    rows.resize(static_cast<size_t>(count));
  c.reply.array(rows.size());
  for (const auto& [slow, shard] : rows) {
    CountedFacts facts(c.reply);
    facts.number("time_ms", static_cast<uint64_t>(slow->wall_ms));
    facts.number("took_usec", static_cast<uint64_t>(slow->took() / 1us));
    origin_facts(c.server, facts, slow->write);
    facts.number("shard", shard->id());
    facts.number("seq", slow->write.seq);
    facts.number("epoch", slow->group.epoch);
    trace_facts(c.reply, facts, &slow->write, &slow->group, {});
    facts.end();
  }
}

namespace {

// The handler sees only TRACE HELP: before any other word, TRACE is taken off the request.
constexpr CommandSpec kTraceCommands[] = {
    operator_row("trace", -2, kNoScript | kStale | kTraces, subcommand_help,
                 "Runs a command, and returns its reply, its entry in the log, and the "
                 "microseconds until each step.",
                 "command [arg [arg ...]]"),
};

}  // namespace

std::span<const CommandSpec> trace_commands() { return kTraceCommands; }

}  // namespace holdfast
