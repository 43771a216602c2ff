// Transactions: MULTI, EXEC, DISCARD, WATCH, UNWATCH, ATOMIC.
//
// EXEC runs its queue as one command, so that all effects are one entry of the log: after a crash
// all of them are there or none. A command of the queue that fails undoes nothing, as in Redis,
// unless rollback was asked for (server/rollback.h), or it has run out of memory.
#include <string>
#include <utility>

#include "server/commands/families.h"
#include "server/server.h"
#include "server/session.h"
#include "server/transaction.h"

namespace holdfast {
namespace {

void multi(Call& c) {
  if (std::exchange(c.client.in_multi, true)) return c.fail("ERR MULTI calls can not be nested");
  c.reply.ok();
}

void discard(Call& c) {
  if (!c.client.in_multi) return c.fail("ERR DISCARD without MULTI");
  c.client.discard_transaction();
  c.reply.ok();
}

void watch(CommandContext& c) {
  if (c.client.in_multi) return c.fail(errors::kWatchInMulti);
  // Once one of them has changed it makes no difference what else is watched.
  const bool spoiled = session_of(c).transaction().spoiled();
  for (size_t i = 1; i < c.argc() && !spoiled; ++i) {
    c.server.watched_keys().watch(session_of(c).transaction(), c.client.settings.db, c.key(i),
                                  c.now_ms);
  }
  c.reply.ok();
}

// A transaction that starts over needs its watches again, so a queued UNWATCH leaves them to EXEC.
void unwatch(CommandContext& c) {
  if (session_of(c).has_transaction() && c.outer() == nullptr) {
    c.server.watched_keys().unwatch_all(session_of(c).transaction());
    session_of(c).transaction().clear_spoiled();
  }
  c.reply.ok();
}

// ATOMIC works through its flag, which EXEC sees before it runs the queue.
void atomic(CommandContext& c) {
  if (c.outer() == nullptr) return c.fail("ERR ATOMIC without MULTI");
  c.reply.ok();
}

void run_queued(CommandContext& c, const Command& command, std::span<const std::string_view> args) {
  const std::string denied = denial_at_exec(c.client, command, args);
  if (!denied.empty()) return c.fail(denied);
  c.executor.run_nested(c, c.reply, command, args, false);
}

void exec_command(CommandContext& c) {
  if (!c.client.in_multi) return c.fail(errors::kExecWithoutMulti);
  if (c.client.is_stream && c.client.front.monitored()) {
    constexpr std::string_view kMulti[] = {"MULTI"};
    const Command& opening = *c.server.commands().find(kMulti[0]);
    CommandContext(c, c.reply, opening, kMulti, false).show_to_monitors();
  }
  Transaction& transaction = session_of(c).transaction();
  if (c.client.multi_refused) {
    c.client.discard_transaction();
    return c.fail(errors::kExecAbort);
  }
  // The refusal tells of a change, so it waits for it like a read.
  if (transaction.spoiled()) c.observe(transaction.spoiled_by());
  if (transaction.spoiled() || c.server.watched_keys().any_lapsed(transaction, c.now_ms)) {
    c.client.discard_transaction();
    return c.reply.null_array();
  }
  // A transaction that starts over needs its watches again.
  if (!c.origin.may_span_shards() && !c.origin.request.nesting.may_prepare) {
    c.server.watched_keys().unwatch_all(transaction);
  }
  const uint64_t start = c.reply.output().position();
  c.reply.array(transaction.commands().size());
  size_t number = 0;
  for (const Transaction::Queued& queued : transaction.commands()) {
    ++number;
    c.reply.output().allow_short_reply();
    const ReplyWriter::Mark mark = c.reply.mark();
    run_queued(c, *queued.command, transaction.args(queued));
    if (c.starts_over()) return;
    if (!c.executor.rollback().active()) continue;
    if (const std::optional<std::string> error = c.reply.error_at(mark)) {
      c.reply.output().rewind(start);
      c.fail(undone_because(number, *queued.command, *error));
      break;
    }
  }
  c.client.discard_transaction();
}

constexpr uint32_t kTransactionAnyTime = kNoScript | kLoading | kStale;
constexpr uint32_t kAtOnce = kTransactionAnyTime | kNotQueued;

constexpr CommandSpec kTransactionCommands[] = {
    kTransactionRows.row("multi", 1, kAtOnce | kFast | kAllowBusy, {}, multi, "1.2.0", "O(1)",
                         "Starts a transaction."),
    kTransactionRows.row("exec", 1, kAtOnce | kSkipSlowlog | kRunsQueue, {}, exec_command, "1.2.0",
                         "Depends on commands in the transaction",
                         "Executes all commands in a transaction."),
    kTransactionRows.row("atomic", 1, kTransactionAnyTime | kFast | kRollsBack, {}, atomic, "0.1.0",
                         "O(1)",
                         "Makes the transaction undo its writes if one of its commands fails."),
    kTransactionRows.row("discard", 1, kAtOnce | kFast | kAllowBusy, {}, discard, "2.0.0",
                         "O(N), when N is the number of queued commands",
                         "Discards a transaction."),
    kTransactionRows.row("watch", -2, kAtOnce | kFast | kAllowBusy, {KeySpec::range(kKeyRO, 1, -1)},
                         watch, "2.2.0", "O(1) for every key.",
                         "Monitors changes to keys to determine the execution of a transaction.",
                         "key [key ...]"),
    kTransactionRows.row("unwatch", 1, kTransactionAnyTime | kFast | kAllowBusy, {}, unwatch,
                         "2.2.0", "O(1)", "Forgets about watched keys of a transaction."),
};

}  // namespace

std::span<const CommandSpec> transaction_commands() { return kTransactionCommands; }

}  // namespace holdfast
