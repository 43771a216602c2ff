// MULTI, EXEC, WATCH and WAIT: what goes to one node as a whole, or over a
// connection of the session's own.
//
// What is queued stays here until EXEC, which sends all of it at once: until then nothing has
// happened anywhere, so that a node that is lost meanwhile costs nothing.
#include "gateway/gateway.h"
#include "resp/protocol/errors.h"

namespace holdfast {
namespace {

constexpr std::string_view kMulti = "*1\r\n$5\r\nMULTI\r\n";
constexpr std::string_view kExec = "*1\r\n$4\r\nEXEC\r\n";
constexpr std::string_view kUnwatch = "*1\r\n$7\r\nUNWATCH\r\n";

}  // namespace

namespace here {

void exec(GatewaySession& session, CommandArgs) { session.exec(); }

void watch(GatewaySession& session, CommandArgs args) { session.watch(args.subspan(1)); }

void unwatch(GatewaySession& session, CommandArgs) {
  session.drop_watch();
  session.answer_ok();
}

void wait(GatewaySession& session, CommandArgs) { session.wait_for_copies(); }

}  // namespace here

void GatewaySession::watch(CommandArgs keys) {
  if (in_multi) return answer_error(errors::kWatchInMulti);
  const Topology& topology = gateway_.topology();
  const SlotId slot = watching() ? static_cast<SlotId>(watched_slot_) : topology.slot_for(keys[0]);
  for (const std::string_view key : keys) {
    if (topology.slot_for(key) != slot) return answer_error(kSeveralSlots);
  }
  if (!watching()) watch_lost_ = false;
  watched_slot_ = slot;
  watched_key_ = keys[0];
  forward(take_call(), slot, raw_, {.writes = false});
}

void GatewaySession::end_watching() {
  watched_slot_ = -1;
  watch_lost_ = false;
}

void GatewaySession::discard_transaction() {
  if (transaction_.unanswered > 0) answer_queued();
  transaction_ = {};
  in_multi = multi_refused = false;
  drop_watch();
}

// The watched keys are forgotten by the node too, unless its connection is gone.
void GatewaySession::drop_watch() {
  if (!watching()) return;
  const auto slot = static_cast<SlotId>(watched_slot_);
  if (!watch_lost_) {
    NodeCall& call = take_call();
    call.silent = true;
    forward(call, slot, kUnwatch, {.writes = false});
    wants_idle_ = true;
  }
  end_watching();
}

void GatewaySession::exec() {
  if (!in_multi) return answer_error(errors::kExecWithoutMulti);
  const bool elsewhere = watching() && transaction_.slot >= 0 && transaction_.slot != watched_slot_;
  if (multi_refused || elsewhere) {
    const std::string_view error = multi_refused ? errors::kExecAbort : kSeveralSlots;
    discard_transaction();
    return answer_error(error);
  }
  in_multi = false;
  const GatewayTransaction queued = std::exchange(transaction_, {});
  transaction_.unanswered = queued.unanswered;  // they precede any answer that is given here
  if (watching() && watch_lost_) {              // as if a watched key had been changed
    end_watching();
    return answer([](ReplyWriter& to) { to.null_array(); });
  }
  if (queued.count == 0 && !watching()) {
    return answer([](ReplyWriter& to) { to.array(0); });
  }
  std::string unit;
  unit.reserve(queued.bytes.size() + kMulti.size() + kExec.size());
  unit.append(kMulti).append(queued.bytes).append(kExec);
  NodeCall& call = take_call();
  call.preludes = queued.count + 1;
  call.preludes_owed = std::exchange(transaction_.unanswered, 0);
  call.watched = watching();
  call.runs_scripts = queued.scripts;
  CommandPlan plan;
  plan.writes = queued.writes;
  const int slot = queued.slot >= 0 ? queued.slot
                   : watching()     ? watched_slot_
                                    : gateway_.any_slot();
  if (queued.slot >= 0) give_number(call, plan);
  if (watching()) wants_idle_ = true;
  forward(call, static_cast<SlotId>(slot), unit, plan);
  end_watching();
}

void GatewaySession::answer_queued() {
  answer([count = std::exchange(transaction_.unanswered, 0)](ReplyWriter& to) {
    for (uint32_t i = 0; i < count; ++i) to.simple("QUEUED");
  });
}

// What the client gets for the first piece of EXEC's answer. The answers to queued commands that
// were held back come first. If the node refused a command that is answered already, EXEC says why.
std::string GatewaySession::begin_exec_answer(NodeCall& call, std::string_view piece) {
  std::string text, outcome(piece);
  if (call.asks_outcome && error_in(piece) == errors::kNotInteger) {
    outcome = protocol() == 3 ? "_\r\n" : "*-1\r\n";
    call.failed = false;
  }
  std::map<uint32_t, std::string_view> refused;
  if (piece.starts_with("-EXECABORT Transaction discarded")) {
    for (const auto& [distance, error] : call.prelude_errors) {
      if (classify_refusal(error).kind == RefusalKind::kNone) refused[distance] = error;
    }
  }
  if (!refused.empty() && refused.rbegin()->first > call.preludes_owed) {
    outcome =
        "-EXECABORT Transaction discarded because of: " + std::string(refused.rbegin()->second) +
        "\r\n";
  }
  for (uint32_t distance = call.preludes_owed; distance > 0; --distance) {
    const auto error = refused.find(distance);
    text += error == refused.end() ? "+QUEUED\r\n" : "-" + std::string(error->second) + "\r\n";
  }
  return text + outcome;
}

// An EXEC that depends on WATCH cannot be sent again, because the watch ended with its connection.
// A write that always fails goes in its place, under the same number. If the transaction was
// carried out, the node gives its remembered answer. If not, the node remembers the failure, so a
// late copy cannot run, and the client is answered as if a watched key had changed.
void GatewaySession::ask_outcome(NodeCall& call) {
  call.bytes = keep_bytes(encode_command({"EXPIRE", watched_key_, "never"}));
  call.preludes = 0;
  call.watched = call.runs_scripts = false;
  call.asks_outcome = call.of_gateway = true;
}

}  // namespace holdfast
