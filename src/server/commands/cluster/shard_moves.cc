// See shard_moves.h.
#include "server/commands/cluster/shard_moves.h"

#include <optional>
#include <string>
#include <string_view>
#include <type_traits>

#include "base/text/quoted.h"
#include "resp/facts.h"
#include "server/commands/cluster/known_map.h"
#include "server/server.h"

namespace holdfast {
namespace {

// Replies the number that an order was answered with, when that is committed, or why there is none.
void reply_numbered(CommandContext& c, const Result<uint64_t>& answer) {
  if (!answer.ok()) return reply_decided(c, answer.status());
  c.observe(c.shard().last_seq());
  c.reply.integer(static_cast<int64_t>(answer.value()));
}

void reply_balance_plan(ReplyWriter& reply, const std::vector<BalanceStep>& steps) {
  constexpr std::string_view kActions[] = {"move", "split", "merge", "wait"};
  reply.array(steps.size());
  for (const BalanceStep& step : steps) {
    CountedFacts facts(reply);
    facts.number("from", step.from);
    facts.number("to", step.to);
    facts.text("slots", slots_text(step.slots));
    facts.text("action", kActions[step.kind]);
    facts.number("bytes", step.bytes);
    facts.number("commands_per_second", step.commands);
    facts.text("waits_for", step.waits_for);
    facts.end();
  }
}

void reply_balance_status(ReplyWriter& reply, const BalanceStatus& status) {
  reply.map(3);
  reply.bulk("shards");
  reply.array(status.shards.size());
  for (const BalanceStatus::OfShard& shard : status.shards) {
    CountedFacts facts(reply);
    facts.number("shard", shard.shard);
    facts.number("keys", shard.keys);
    facts.number("bytes", shard.bytes);
    facts.number("commands_per_second", shard.commands);
    facts.number("measured", shard.measured ? 1 : 0);
    facts.end();
  }
  reply.bulk("notes");
  reply.bulks(status.notes);
  Facts{reply}.number("has_preferred_nodes", status.has_preferred_nodes ? 1 : 0);
}

}  // namespace

// SHARD JOIN [node ...]
void shard_join(CommandContext& c, ClusterAdmin& admin) {
  JoinShard join;
  if (!id_arguments(c, 2, &join.nodes)) return;
  reply_numbered(c, admin.carry_out(join));
}

// SHARD LEAVE shard [OFF | LOST node ...]
void shard_leave(CommandContext& c, ClusterAdmin& admin) {
  LeaveShard leave;
  if (!id_argument(c, 2, &leave.shard)) return;
  if (c.argc() > 3 && c.is(3, "lost")) {
    LoseShard lose{leave.shard, {}};
    if (!id_arguments(c, 4, &lose.nodes)) return;
    return reply_numbered(c, admin.carry_out(lose));
  }
  if (!off_argument(c, 3, &leave.off)) return;
  reply_decided(c, admin.carry_out(leave).status());
}

// SHARD RESCUE shard LOST node ...
void shard_rescue(CommandContext& c, ClusterAdmin& admin) {
  RescueShard rescue;
  if (!id_argument(c, 2, &rescue.shard)) return;
  if (!c.is(3, "lost")) return c.fail();
  if (!id_arguments(c, 4, &rescue.nodes)) return;
  const Result<uint64_t> left = admin.carry_out(rescue);
  if (!left.ok()) return reply_decided(c, left.status());
  c.observe(c.shard().last_seq());
  c.reply.bulk("Shard " + std::to_string(rescue.shard) + " goes on from " +
               (left.value() == 1 ? "its last copy" : "the newest of its remaining copies") +
               ". Writes that had reached only the lost nodes are lost, even if they were "
               "acknowledged.");
}

// SHARD MOVE to slots [slots ...]
void shard_move(CommandContext& c, ClusterAdmin& admin) {
  MoveSlots move;
  if (!id_argument(c, 2, &move.to)) return;
  for (size_t i = 3; i < c.argc(); ++i) {
    std::optional<SlotRange> slots = parse_slots(c.args[i]);
    if (const std::string word = lower_case(c.args[i]); word.starts_with("db")) {
      const int db = parse_database(word.substr(2)).value_or(0);
      if (db != 0) slots = {database_slot(db), database_slot(db)};
    }
    if (!slots) {
      return c.fail(
          "ERR " + quoted(c.args[i], 32) +
          " names no slots; they are 0 to 16383, as in 100, 0-99 or 0..99, or db1 to db15");
    }
    move.slots.push_back(*slots);
  }
  reply_numbered(c, admin.carry_out(move));
}

// SHARD SPLIT shard
void shard_split(CommandContext& c, ClusterAdmin& admin) {
  SplitShard split;
  if (!id_argument(c, 2, &split.shard)) return;
  reply_numbered(c, admin.carry_out(split));
}

// SHARD MERGE shard into
void shard_merge(CommandContext& c, ClusterAdmin& admin) {
  MergeShard merge;
  if (!id_argument(c, 2, &merge.shard) || !id_argument(c, 3, &merge.into)) return;
  reply_numbered(c, admin.carry_out(merge));
}

// SHARD CANCEL goal
void shard_cancel(CommandContext& c, ClusterAdmin& admin) {
  CancelGoal cancel;
  if (!c.number_from(2, 1, errors::kNotPositive, &cancel.goal)) return;
  reply_decided(c, admin.carry_out(cancel).status());
}

void shard_moves(CommandContext& c, ClusterAdmin& admin) {
  const std::vector<SlotWork> all = admin.slot_work();
  c.reply.array(all.size());
  for (const SlotWork& work : all) {
    CountedFacts facts(c.reply);
    work.tell([&facts](std::string_view name, const auto& value) {
      if constexpr (std::is_arithmetic_v<std::remove_cvref_t<decltype(value)>>) {
        facts.number(name, value);
      } else {
        facts.text(name, value);
      }
    });
    facts.end();
  }
}

// SHARD BALANCE [ON|OFF|PLAN|STATUS]
void shard_balance(CommandContext& c, ClusterAdmin& admin) {
  if (c.argc() == 2) return c.reply.bulk(admin.map().balances ? "on" : "off");
  if (c.argc() > 3) return c.fail();
  if (c.is(2, "on") || c.is(2, "off")) {
    return reply_decided(c, admin.carry_out(BalanceSlots{c.is(2, "on")}).status());
  }
  if (c.is(2, "plan")) return reply_balance_plan(c.reply, admin.balance_plan());
  if (c.is(2, "status")) return reply_balance_status(c.reply, admin.balance_status());
  c.fail("ERR SHARD BALANCE takes ON, OFF, PLAN or STATUS");
}

// SHARD TRANSACTIONS [ON]
void shard_transactions(CommandContext& c, ClusterAdmin&) {
  if (c.argc() == 2) return c.reply.bulk("on");
  if (c.argc() == 3 && c.is(2, "on")) return c.reply.ok();
  c.fail("ERR SHARD TRANSACTIONS takes ON or nothing: they cannot be switched off");
}

// SHARD COPIES copies [shard]
void shard_copies(CommandContext& c, ClusterAdmin& admin) {
  int64_t copies = 0;
  SetCopies order;
  if (!c.integer_between(2, 1, SetCopies::kMost, &copies)) return;
  if (c.argc() > 4) return c.fail();
  if (c.argc() == 4 && !id_argument(c, 3, &order.shard)) return;
  order.copies = static_cast<uint32_t>(copies);
  reply_decided(c, admin.carry_out(order).status());
}

// NODE LEAVE node [OFF]
void node_leave(CommandContext& c, ClusterAdmin& admin) {
  LeaveNode leave;
  if (!id_argument(c, 2, &leave.node)) return;
  if (!off_argument(c, 3, &leave.off)) return;
  reply_decided(c, admin.carry_out(leave).status());
}

}  // namespace holdfast
