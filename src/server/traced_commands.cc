// Session: commands that are traced (TRACE): what is answered is the command's reply and what
// became of the command, step by step.
//
// TRACE is taken off where the request is parsed (Session::resolve): the command finds its way as
// if it had come alone. Its reply is kept until what it wrote or saw is committed, and is then a
// part of the trace.
#include <memory>

#include "server/commands/trace.h"
#include "server/server.h"

namespace holdfast {

std::string Session::trace_refusal(const Command& command, const Route& route) {
  const Command* trace = server_.commands().find("trace");
  const std::string_view words[] = {"trace"};
  if (std::string denied = front.denial(*this, *trace, words); !denied.empty()) return denied;
  if (queues(command)) {
    return std::string(errors::kTraceInMulti);
  }
  const uint32_t flags = effective_flags(command);
  const bool works_on_data = (flags & (kWrite | kReadonly | kNoMandatoryKeys)) != 0;
  if (!works_on_data || command.has(kBlocking) || route.shard == nullptr) {
    return "ERR TRACE takes commands on keys that do not block";
  }
  return {};
}

void Session::trace_reply(CommandContext& context, const CommitPoint& wrote, const CallTimes& times,
                          uint64_t start, const AttemptId& transaction) {
  std::string said;
  output.copy_from(start, &said);
  output.rewind(start);
  depends_on.add(context.observed());
  if (!wants_reply()) return end_command(&context.command);
  TracedCall call{&context.shard(), context.slot(), wrote.seq, 0, times, std::move(said)};
  call.transaction = transaction;
  call.awaited = std::exchange(request.traced_lock, {});
  call.saw = context.observed().of(call.shard);
  const auto& undone = call.shard->traces().undone();
  call.undone = !undone.empty() && undone.front().seq == wrote.seq;
  const bool is_committed = context.observed().committed();
  if (is_committed) reply_trace(reply, call, server_.clock().mono());
  finish_reply(context, start);  // Even without a reply, a client that loses its commit is closed.
  if (is_committed || closing()) return;
  call.waited = true;
  auto rests_on = std::make_shared<Dependency>();
  rests_on->add(context.observed());
  wait_until(BlockReason::kSleep, [this, rests_on, call = std::move(call)](ReplyWriter& to) {
    if (!rests_on->committed()) return false;
    reply_trace(to, call, server_.clock().mono());
    return true;
  });
}

}  // namespace holdfast
