// MULTI, EXEC, WATCH and WAIT: what goes to one node as a whole, or over a
// connection of the session's own.
//
// What is queued stays here until EXEC, which sends all of it at once: until then nothing has
// happened anywhere, so that a node that is lost meanwhile costs nothing.
#include <algorithm>
#include <iterator>
#include <map>

#include "gateway/gateway.h"
#include "gateway/mixed_exec.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"

namespace holdfast {
namespace {

constexpr std::string_view kMulti = "*1\r\n$5\r\nMULTI\r\n";
constexpr std::string_view kExec = "*1\r\n$4\r\nEXEC\r\n";
constexpr std::string_view kUnwatch = "*1\r\n$7\r\nUNWATCH\r\n";

constexpr std::string_view kWatchedElsewhere =
    "ERR in a cluster, WATCH and the MULTI that follows it must be sent in the same database";
constexpr std::string_view kBehindAllSlots =
    "CROSSSLOT in a transaction of a cluster, a command on all keys runs last, so no command that "
    "it affects may follow it: send it separately";

}  // namespace

namespace here {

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
  const SlotId first =
      watching() ? static_cast<SlotId>(watched_slot_) : topology.slot_for(settings.db, keys[0]);
  std::map<SlotId, std::vector<std::string_view>> by_slot;
  for (const std::string_view key : keys) {
    auto& words = by_slot[topology.slot_for(settings.db, key)];
    if (words.empty()) words.emplace_back("WATCH");
    words.push_back(key);
  }
  const bool several = by_slot.size() > 1 || by_slot.begin()->first != first;
  if (several && !topology.spans_shards()) return answer_error(kSeveralSlots);
  if (several && watching() && watched_db_ != settings.db) return answer_error(kWatchedElsewhere);
  if (!watching()) watch_lost_ = false;
  watched_slot_ = first;
  watched_db_ = settings.db;
  watches_slots_ = watches_slots_ || several;
  watched_keys_.insert(watched_keys_.end(), keys.begin(), keys.end());
  constexpr CommandPlan kPlan{.merge = Merge::kOk, .writes = false};
  Fanout& fanout = start_fanout(kPlan);
  for (const auto& [slot, words] : by_slot) {
    NodeCall& part = add_part(fanout, slot, kPlan);
    part.own_link = true;  // even if it is sent again after the watch has ended
    // The number tells the node who watches, for a home that asks it later.
    if (topology.spans_shards()) part.number = next_number_++;
  }
  const std::vector<NodeCall*> parts = fanout.parts;
  for (NodeCall* part : parts) {
    std::string bytes;
    append_command(&bytes, by_slot.at(part->slot));
    send(*part, bytes);
  }
}

void GatewaySession::end_watching() {
  watched_slot_ = -1;
  watched_keys_.clear();
  watch_lost_ = watches_slots_ = false;
}

// EXEC ends the watch only at its own node.
void GatewaySession::unwatch_everywhere() {
  for (const OwnLink& link : own_links_) {
    if (link.use == LinkUse::kCommands && !link.backend->closed()) link.backend->ask(kUnwatch, {});
  }
}

void GatewaySession::discard_transaction() {
  if (transaction_.unanswered > 0) answer_queued();
  transaction_ = {};
  in_multi = multi_refused = false;
  drop_watch();
}

// The nodes forget the keys too, or a later EXEC on the same connection could be answered nil.
void GatewaySession::drop_watch() {
  if (!watching()) return;
  run_alone();
  unwatches_ = wants_idle_;  // A WATCH that is still to be sent again would come afterwards.
  if (!unwatches_) unwatch_everywhere();
  end_watching();
}

bool GatewaySession::queue(const Command& command, const CommandPlan& plan, CommandArgs args) {
  GatewayTransaction& queued = transaction_;
  if (plan.route == CommandRoute::kDevice) {
    return refused(
        &command,
        "ERR '" + command.full_name +
            "' is not possible inside a transaction through a gateway: send it before MULTI");
  }
  if (queued.bytes.size() + queued.own_bytes + raw_.size() >
      gateway_.options().resp_query_buffer_bytes) {
    return refused(&command, "ERR this transaction is too large");
  }
  if (plan.here == here::select) {
    queued.selected = parse_database(args[1]).value_or(queued.selected);
  } else if (!plan.in_multi) {
    return queue_own(command, plan, args);
  }
  int slot = -1;
  const bool keyed = plan.goes_by_keys() || plan.route == CommandRoute::kSplit;
  if (plan.route == CommandRoute::kChannel) slot = gateway_.topology().slot_for(0, args[plan.key]);
  // A command on all slots runs after the transaction, so none that it affects may follow it.
  const bool out_of_order =
      keyed && (queued.writes_all_slots || (queued.reads_all_slots && plan.writes));
  if (out_of_order) return refused(&command, kBehindAllSlots);
  const bool spans_shards = gateway_.topology().spans_shards();
  if ((keyed && !one_slot(database_of_queue(), command, args, &slot)) ||
      (slot >= 0 && queued.slot >= 0 && slot != queued.slot) ||
      (spans_shards && uses_unnamed_keys(command, args, database_of_queue()))) {
    if (!spans_shards) return refused(&command, kSeveralSlots);
    queued.spans = true;
  }
  if (keyed && queued.changes_tracking) {
    return refused(&command,
                   "ERR through a gateway, CLIENT TRACKING and CLIENT CACHING do not hold for the "
                   "rest of their transaction: send them before MULTI");
  }
  if (command.has(kNoMandatoryKeys) && !note_script(command, args, slot, &queued.roams)) {
    return false;
  }
  std::ranges::move(needed_scripts_, std::back_inserter(queued.named_scripts));
  needed_scripts_.clear();
  if (queued.slot < 0) queued.slot = slot;
  queued.bytes.append(raw_);
  queued.writes = queued.writes || (plan.writes && plan.here != here::select);
  queued.scripts = queued.scripts || command.has(kNoMandatoryKeys);
  ++queued.count;
  ++queued.unanswered;
  return true;
}

bool GatewaySession::queue_own(const Command& command, const CommandPlan& plan, CommandArgs args) {
  GatewayTransaction& queued = transaction_;
  if (plan.every_slot || plan.route == CommandRoute::kScan) {
    (plan.writes ? queued.writes_all_slots : queued.reads_all_slots) = true;
  }
  if (command.full_name == "client|tracking" || command.full_name == "client|caching") {
    queued.changes_tracking = true;
  }
  if (command.full_name == "script|load") gateway_.scripts().add(args[2]);  // EVALSHA may follow
  queued.own.push_back({queued.count, database_of_queue(), {args.begin(), args.end()}});
  queued.own_bytes += raw_.size();
  ++queued.unanswered;
  return true;
}

bool GatewaySession::exec_spans() const {
  return transaction_.spans || watches_slots_ ||
         (watching() && transaction_.slot >= 0 && transaction_.slot != watched_slot_);
}

void GatewaySession::exec() {
  if (!in_multi) return answer_error(errors::kExecWithoutMulti);
  const bool spans = exec_spans(), checks_watch = spans && watching();
  const std::string_view error = multi_refused                                  ? errors::kExecAbort
                                 : spans && !gateway_.topology().spans_shards() ? kSeveralSlots
                                 : checks_watch && watched_db_ != settings.db   ? kWatchedElsewhere
                                                                                : "";
  if (!error.empty()) {
    discard_transaction();
    return answer_error(error);
  }
  in_multi = false;
  GatewayTransaction queued = std::exchange(transaction_, {});
  transaction_.unanswered = queued.unanswered;  // they precede any answer that is given here
  if (watching() && watch_lost_) {              // as if a watched key had been changed
    drop_watch();
    return answer([](ReplyWriter& to) { to.null_array(); });
  }
  const bool mixed = !queued.own.empty() || queued.selected >= 0;
  if (mixed) answer_queued();
  if (queued.count == 0 && !watching()) {
    long_command_ = std::make_unique<MixedExec>(*this, std::move(queued), false);
    return;
  }
  std::string unit;
  unit.reserve(queued.bytes.size() + kMulti.size() + kExec.size());
  unit.append(kMulti);
  if (checks_watch) {
    std::vector<std::string_view> words = {"WATCH"};
    words.insert(words.end(), watched_keys_.begin(), watched_keys_.end());
    append_command(&unit, words);
    queued.slot = watched_slot_;
    unwatches_ = true;
  }
  unit.append(queued.bytes);
  // Others may share the connection, so the transaction leaves it in the database that it was in.
  if (queued.selected >= 0) unit += encode_command({"SELECT", std::to_string(settings.db)});
  unit.append(kExec);
  NodeCall& call = take_call();
  call.scripts = std::move(queued.named_scripts);
  call.preludes = queued.count + (queued.selected >= 0 ? 2 : 1) + (checks_watch ? 1 : 0);
  call.preludes_owed = std::exchange(transaction_.unanswered, 0);
  call.watched = watching();
  call.runs_scripts = queued.scripts;
  CommandPlan plan;
  plan.writes = queued.writes || checks_watch;  // Its number names the watcher.
  if (spans) call.caching = Caching::kUnsaid;
  const int slot = queued.slot >= 0 ? queued.slot
                   : watching()     ? watched_slot_
                                    : gateway_.any_slot();
  if (queued.slot >= 0) {
    give_number(call, plan);
  } else if (queued.scripts) {
    give_number_at(static_cast<SlotId>(slot), call, plan);
  }
  if (watching()) home_key_ = watched_keys_[0];
  if (watching() || spans) wants_idle_ = true;
  if (spans && queued.writes) written_parts_ = UINT64_MAX;
  if (mixed) {
    become_question(call, &verdicts_["EXEC"]);
    long_command_ = std::make_unique<MixedExec>(*this, std::move(queued), true);
  }
  call.own_link = spans;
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
  call.bytes = keep_bytes(encode_command({"EXPIRE", home_key_, "never"}));
  call.preludes = 0;
  call.watched = call.runs_scripts = false;
  call.asks_outcome = true;
  // Only an administrator is told another user's reply, and a shared "default" may be none.
  call.of_gateway = front.access().shared().key.empty();
  if (call.of_gateway) return;
  call.own_link = true;
  call.use = LinkUse::kOutcome;
}

}  // namespace holdfast
