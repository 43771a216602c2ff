// A transaction over several shards takes two commits, and the client's next request waits for it.
// So the transactions that follow it in a pipeline are gathered, and go to its home with it, as
// one.
//
// They stay in the client's buffer until that is answered. If it is refused, nothing has happened,
// and they go one by one, each to its own answer.
#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/refusals.h"

namespace holdfast {
namespace {

struct Gathered {
  std::string commands;
  std::vector<uint32_t> counts;  // of each transaction's commands
  size_t input_bytes = 0;
  bool writes = false;
};

// Null unless the gateway would only queue the command for a node.
const CommandPlan* plan_if_plain(const Gateway& gateway, CommandArgs args) {
  const Command* command = gateway.commands().find(args[0]);
  if (command == nullptr || !command->subcommands.empty() || !command->arity_ok(args.size()) ||
      command->has(kNoMandatoryKeys)) {
    return nullptr;
  }
  const CommandPlan& plan = gateway.plans().of(*command);
  const bool has_keys = plan.goes_by_keys() || plan.route == CommandRoute::kSplit;
  return has_keys && plan.in_multi && !plan.one_slot ? &plan : nullptr;
}

// Takes the whole transactions with which the input begins.
Gathered gather(const GatewaySession& session, std::string_view input) {
  constexpr size_t kMostTransactions = 128, kMostBytes = 256 << 10;
  input = input.substr(0, kMostBytes);
  Gathered all;
  RequestParser parser;
  std::vector<std::string_view> args;
  size_t at = 0;
  const auto next = [&] {
    args.clear();
    return input.substr(at).starts_with('*') &&
           parser.parse(input, &at, &args, {session.nodes.options().resp_max_bulk_bytes, true}) ==
               RequestParser::Outcome::kCommand;
  };
  const auto is = [&args](std::string_view name) {
    return args.size() == 1 && equals_ignoring_case(args[0], name);
  };
  while (all.counts.size() < kMostTransactions && next() && is("multi")) {
    std::string commands;
    uint32_t count = 0;
    bool writes = false;
    for (;; ++count) {
      if (!next()) return all;
      if (is("exec")) break;
      const CommandPlan* plan = plan_if_plain(session.gateway, args);
      if (plan == nullptr) return all;
      writes = writes || plan->writes;
      append_command(&commands, args);
    }
    all.commands += commands;
    all.counts.push_back(count);
    all.input_bytes = at;
    all.writes = all.writes || writes;
  }
  return all;
}

void write_replies(GatewaySession& session, ReplyWriter& to, std::string_view of_all,
                   const std::vector<uint32_t>& counts) {
  ReplyCursor replies(of_all.substr(of_all.find('\n') + 1));
  for (size_t i = 0; i < counts.size(); ++i) {
    if (i > 0) {
      to.ok();
      for (uint32_t n = 0; n < counts[i]; ++n) to.simple("QUEUED");
      session.front.stats().commands_processed += counts[i] + 2;
    }
    session.front.stats().calls.ran(*session.last_command, 0);
    if (!of_all.starts_with('*')) {
      to.output().append(of_all);
      continue;
    }
    to.array(counts[i]);
    for (uint32_t n = 0; n < counts[i]; ++n) to.output().append(replies.next_whole());
  }
}

}  // namespace

// Whatever the gateway would have to check for each command keeps a client's transactions apart.
bool may_gather_exec(GatewaySession& session, const ClientRequest& request) {
  const QueuedTransaction::Queue& queue = session.transaction.queue();
  if (!queue.spans || request.last) return false;
  return !queue.is_mixed() && !queue.runs_scripts && !queue.publishes && !session.multi_refused &&
         !session.links.are_needed() && !session.links.watch.lost && session.user->unrestricted() &&
         session.settings.reply_mode == ReplyMode::kOn && session.settings.db == 0 &&
         !session.front.paused(session.nodes.clock().wall_ms());
}

Async<> gathered_exec(GatewaySession& session, ClientRequest& request) {
  Gathered all;
  if (session.ungathered > 0) {
    --session.ungathered;
  } else {
    all = gather(session, session.input_behind());
  }
  if (!all.counts.empty()) {
    co_await session.all_answered();
    const QueuedTransaction::Queue& first = session.transaction.queue();
    all.counts.insert(all.counts.begin(), first.count);
    Question how{.slot = static_cast<SlotId>(first.slot), .apart = true, .preludes = 1};
    for (const uint32_t count : all.counts) how.preludes += count;
    how.writes = all.writes || first.writes;
    if (how.writes) session.forwarder.wrote_everywhere();
    const std::string unit =
        encode_command({"MULTI"}) + first.bytes + all.commands + encode_command({"EXEC"});
    const std::string reply = co_await session.ask(unit, how);
    const bool is_refused = reply.starts_with("-EXECABORT") ||
                            (reply.starts_with('-') && invites_retry(error_in(reply)));
    if (!is_refused) {
      session.transaction.discard();
      session.replies.answer(
          [&](ReplyWriter& to) { write_replies(session, to, reply, all.counts); });
      co_return session.take_input(all.input_bytes);
    }
    session.ungathered = all.counts.size() - 1;
  }
  co_await session.forward(request);
}

}  // namespace holdfast
