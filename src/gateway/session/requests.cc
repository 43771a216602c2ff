// GatewaySession: what becomes of one request: the checks, and then the way that its plan says.
#include <algorithm>
#include <iterator>
#include <utility>

#include "base/assert.h"
#include "base/lifetime.h"
#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "gateway/session/waits.h"
#include "resp/audit.h"
#include "resp/call.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"
#include "resp/redact.h"
#include "server/server.h"

namespace holdfast {
namespace {

// An operator's command would act on the primary or on all nodes, so it counts unless it only
// looks.
bool changes_something(const Command& command) {
  constexpr std::string_view kLooks[] = {"config|get",  "client|list",     "client|no-evict",
                                         "slowlog|get", "slowlog|len",     "latency|latest",
                                         "monitor",     "latency|history", "latency|histogram"};
  if (command.has(kWrite) || command.full_name == "script|flush") return true;
  return command.has(kAdmin) && std::ranges::count(kLooks, command.full_name) == 0;
}

}  // namespace

// --- the checks ---

void GatewaySession::refuse(const Command* command, std::string_view reason) {
  last_command = command;
  const std::string error = front.note_refusal(*this, command, reason);
  replies.error(error);
  // No node sees this request, so the one in this process counts it.
  if (Server* node = gateway.own_node) {
    if (command != nullptr) ++node->stats().calls.of(*command).rejected;
    node->stats().calls.count_error(error_code(error));
  }
}

// Clients do not expect MULTI or SELECT to fail for want of a node. The commands that follow must
// not run outside of their transaction or in another database, so the connection ends.
void GatewaySession::refuse_as_told(const ClientRequest& request, std::string_view error) {
  refuse(request.command, error);
  const Trait trait = request.plan->trait;
  if ((trait == Trait::kSelect || trait == Trait::kMulti) && invites_retry(error))
    close_after_reply();
}

GatewaySession::Verdict GatewaySession::hold() {
  held_ = true;
  gateway.release_later(*this);
  return Verdict::kLater;
}

// Returns what the command is at a port other than that for data. A Sentinel knows few commands. A
// replica runs scripts until they write, so they go the way of their _RO forms.
const Command* GatewaySession::at_own_port(const Command* command, CommandArgs* words,
                                           ClientRequest& request) {
  if (command == nullptr) return nullptr;
  note_question(*this, *command, request.args);
  if (port == GatewayPort::kSentinel) {
    return !request.traced && is_of_sentinels(*command, request.args) ? command : nullptr;
  }
  if (!command->has(kNoMandatoryKeys) || command->has(kReadonly)) return command;
  const Command* reading = gateway.commands().find(command->full_name + "_ro");
  HF_ASSERT(reading != nullptr);
  words_.assign(words->begin(), words->end());
  words_[request.traced ? 1 : 0] = reading->full_name;
  *words = words_;
  request.args = words->last(request.args.size());
  encoded_.clear();
  append_command(&encoded_, *words);
  request.raw = encoded_;
  request.as_replica = true;
  return reading;
}

// Only a primary tells of changes, so a client that caches or watches reads there.
inline bool GatewaySession::suits_nearest(const ClientRequest& request) const {
  if (!request.command->suits_replicas || request.plan->route == CommandRoute::kHere ||
      request.queued || request.traced || tracking != nullptr || links.watch.is_on() ||
      !nodes.are_holdfast()) {
    return false;
  }
  const bool has_no_shard =
      !nodes.topology.unsharded && request.command->has(kNoMandatoryKeys) && request.args[2] == "0";
  return wants_nearest() && !has_no_shard;
}

// `request` has only `raw` and `last` so far.
inline GatewaySession::Verdict GatewaySession::admit(CommandArgs words, ClientRequest& request) {
  const Topology& topology = nodes.topology;
  const Command* command = gateway.commands().find(words[0]);
  request.args = words;
  if (command != nullptr && command->has(kTraces) && command->traces_another(words)) {
    request.traced = true;  // It goes the way of what is traced.
    request.args = words.subspan(1);
    command = gateway.commands().find(request.args[0]);
  }
  if (port != GatewayPort::kData) [[unlikely]]
    command = at_own_port(command, &words, request);
  command = request.command = Front::called(*this, command, request.args);
  if (command == nullptr) return Verdict::kAnswered;
  request.queued = queues(*command);
  request.plan = &gateway.plans().of(*command, topology.unsharded, transaction.database());
  if (const std::string reason = front.refusal(*this, *command, request.args);
      !reason.empty() && !(reason == errors::kNoAuth && is_open_to_strangers(request))) {
    refuse(command, reason);
    return Verdict::kAnswered;
  }
  if (port == GatewayPort::kRead && changes_something(*command)) [[unlikely]] {
    refuse(command, errors::kFollows);
    return Verdict::kAnswered;
  }
  if (request.plan->is_unusual || request.traced || !gateway.is_ready() ||
      front.paused(last_active_ms_)) {
    if (const Verdict verdict = admit_unusual(request); verdict != Verdict::kGoes) return verdict;
  }
  const bool moved = generation_ != topology.generation();
  if (!delivery.takes_more(request.last) || !delivery.choose_copy(suits_nearest(request))) {
    return Verdict::kLater;
  }
  if (((request.plan->alone && !request.queued) || moved) && !delivery.is_alone())
    return Verdict::kLater;
  if (moved) {
    generation_ = topology.generation();
    if (links.watch.is_on()) links.drop_all();  // EXEC may go to another node than WATCH did.
  }
  const std::string_view raw = request.raw;
  if (raw[0] != '*' || raw[1] <= '0' || raw[1] > '9') {
    encoded_.clear();
    append_command(&encoded_, words);
    request.raw = encoded_;
  }
  last_command = command;
  blocks_ = request.blocks;
  if (clients().memory().slows_publishers() && command->has(kPubSub) &&
      command->has(kMayReplicate)) {
    adds_to_flood_ =
        front.pubsub().reaches_flooded(request.args[1], command->spec.name == "spublish");
  }
  return Verdict::kGoes;
}

GatewaySession::Verdict GatewaySession::admit_unusual(ClientRequest& request) {
  const Command& command = *request.command;
  const auto refused = [&](std::string_view reason) {
    refuse(&command, reason);
    return Verdict::kAnswered;
  };
  if (front.paused(last_active_ms_) && port != GatewayPort::kSentinel) {
    const bool writes = command.has(kWrite) || command.has(kMayReplicate) ||
                        (command.has(kRunsQueue) && transaction.queue().writes);
    held_ = front.pauses(*this, command, request.args, writes);
    if (held_) return Verdict::kLater;
  }
  const bool needs_turn = request.plan->route != CommandRoute::kHere && !request.plan->urgent;
  if (gateway.busy_node != nullptr && needs_turn) return hold();
  if (const Verdict verdict = await_map(request); verdict != Verdict::kGoes) return verdict;
  if (request.plan->trait == Trait::kDescribesCluster &&
      (nodes.options().gateway_standalone || port == GatewayPort::kRead)) {
    request.plan = &gateway.plans().of(command, true);
  }
  if (request.traced && request.queued) return refused(errors::kTraceInMulti);
  if (request.traced && !forwarder.can_trace(request)) {
    return refused("ERR TRACE takes commands on keys that do not block, outside of transactions");
  }
  if (request.queued) return Verdict::kGoes;
  if (port != GatewayPort::kSentinel && probes_for_sentinel(*this, request)) {
    return refused("ERR this connection is used for data: send SENTINEL MASTERS on a new one");
  }
  if (awaits_subscribers(request)) return hold();
  if (request.plan->here != nullptr && request.plan->route == CommandRoute::kHere &&
      !delivery.keeps_order(-1, false)) {
    return Verdict::kLater;
  }
  request.blocks = command.has(kBlocking) && may_wait(command, request.args);
  return Verdict::kGoes;
}

// A client may go on without waiting for the reply to its SUBSCRIBE on another connection. Later
// subscriptions do not count, because a steady stream of them would hold the request for ever.
bool GatewaySession::awaits_subscribers(const ClientRequest& request) {
  const bool publishes = request.command->has(kPubSub) && request.command->has(kMayReplicate);
  if (!publishes && request.plan->trait != Trait::kCountsSubscribers) return false;
  if (unheard_since_ == MonoTime()) unheard_since_ = nodes.clock().mono();
  const auto channel = publishes ? std::optional(request.args[1]) : std::nullopt;
  if (gateway.is_about_to_hear(channel, unheard_since_)) return true;
  unheard_since_ = {};
  return false;
}

// A command waits for the first map as it would for a node, until gateway.retry_ms is over.
GatewaySession::Verdict GatewaySession::await_map(const ClientRequest& request) {
  const CommandPlan& plan = *request.plan;
  const bool needs_map = plan.needs_map || (request.queued && plan.goes_by_keys());
  if ((plan.needs_shape && !nodes.knows_shape()) ||
      (needs_map && nodes.topology.map().shards.empty())) {
    const MonoTime now = nodes.clock().mono();
    if (mapless_since_ == MonoTime()) mapless_since_ = now;
    if (now - mapless_since_ <= from_ms(nodes.options().gateway_retry_ms)) return hold();
    mapless_since_ = {};
    ++nodes.context.stats.given_up;
    refuse_as_told(request, errors::kNotServed);
    return Verdict::kAnswered;
  }
  return plan.needs_shape && !gateway.knows_users() ? hold() : Verdict::kGoes;
}

bool GatewaySession::is_open_to_strangers(const ClientRequest& request) {
  if (!nodes.options().sentinel_open) return false;
  if (port == GatewayPort::kSentinel)
    return !request.command->has(kAdmin) && request.command->full_name != "info";
  const auto& discovers = request.plan->discovers;
  return discovers != nullptr && discovers(request.args);
}

// A client that waits for each QUEUED is told of a missing right now, others together with EXEC.
// That is too late for a command that the gateway runs itself, behind the node's transaction.
inline bool GatewaySession::needs_permission(const ClientRequest& request) const {
  return links.has_user() && links.has_nodes_user() &&
         (request.queued ? request.last || !request.plan->in_multi
                         : request.plan->needs_permission);
}

// --- running ---

inline bool GatewaySession::has_handler(const ClientRequest& request) {
  const CommandPlan& plan = *request.plan;
  return plan.here != nullptr && !request.queued &&
         (plan.applies == nullptr || plan.applies(*this, request));
}

// False: it has not ended, and stays in the buffer.
bool GatewaySession::execute(CommandArgs words, std::string_view raw) {
  ClientRequest request{.raw = raw, .last = input_behind_.empty()};
  const Verdict verdict = admit(words, request);
  if (verdict != Verdict::kGoes) return verdict == Verdict::kAnswered;
  const bool lacks_script =
      request.plan->script != ScriptUse::kNone && !note_script(*this, request);
  // An audited command goes in steps, because hand_on() may have it come here again.
  const bool audited = request.command->audited;
  if (audited) audit_request(*this, request.args);
  if (audited || lacks_script || has_handler(request) || needs_permission(request)) {
    return steps.begin(run_in_steps(std::move(request)));
  }
  if (!hand_on(request)) return false;
  note_done(request);
  return true;
}

Async<> GatewaySession::run_in_steps(ClientRequest request) {
  const std::string raw(request.raw);  // The client's buffer may move.
  std::vector<std::string_view> words;
  size_t parsed = 0;
  RequestParser().parse(raw, &parsed, &words, {raw.size(), true});
  HF_ASSERT(parsed == raw.size());
  request.raw = raw;
  request.args = CommandArgs(words).subspan(request.traced ? 1 : 0);
  if (needs_permission(request)) {
    const bool may = co_await permitted(request);
    if (!may) co_return;
  }
  if (request.plan->script == ScriptUse::kBySha && request.scripts.empty()) {
    co_await find_script(*this, request, request.args[1]);
    if (!note_script(*this, request) && suits_nearest(request)) {
      co_await all_answered();
      delivery.choose_copy(false);  // A replica may still have a script that was flushed.
    }
  }
  if (has_handler(request)) {
    co_await request.plan->here(*this, request);
  } else {
    co_await forward(request);
  }
  note_done(request);
}

// What no node has seen is shown at the hub, so that MONITOR has it among the client's other
// commands. Our own connections from other gateways are left out.
void GatewaySession::note_done(const ClientRequest& request) {
  const Command& command = *request.command;
  const bool is_here = request.plan->route == CommandRoute::kHere;
  if (is_here && is_gateway()) return;
  ++front.stats().commands_processed;
  if (!is_here || request.queued || !is_of_front(command)) return;
  if (Server* node = gateway.own_node) {
    ++node->stats().commands_processed;
    node->stats().calls.ran(command, 0s);
  }
  const bool is_shown = !command.has(kSkipMonitor) && !command.has(kAdmin);
  const bool is_monitored = front.monitored() || gateway.others().hub_is_monitored();
  GatewayNode* hub = nodes.topology.hub();
  if (!is_shown || !is_monitored || hub == nullptr || port == GatewayPort::kSentinel ||
      !nodes.are_holdfast() || is_blocked()) {
    return;
  }
  std::vector<std::string_view> words = redact(request.args);
  words.insert(words.begin(), {"GATEWAY", "SHOW"});
  std::string bytes;
  append_command(&bytes, words);
  links.to(*hub).ask(bytes, {});
}

Async<> GatewaySession::run(const std::vector<std::string>& words) {
  const std::vector<std::string_view> args(words.begin(), words.end());
  std::string raw;
  append_command(&raw, args);
  for (;;) {
    ClientRequest request{.raw = raw, .last = true};
    const Verdict verdict = admit(args, request);
    if (verdict == Verdict::kGoes) co_await run_in_steps(request);
    if (verdict != Verdict::kLater) co_return;
    co_await steps.until([this] { return is_free(); });
  }
}

Async<> GatewaySession::forward(ClientRequest& request) {
  while (!hand_on(request)) co_await steps.until([this] { return is_free(); });
}

// False: it cannot go yet.
bool GatewaySession::hand_on(ClientRequest& request) {
  if (request.as_replica && nodes.are_holdfast()) [[unlikely]] {
    const std::string bytes = encode_command({"GATEWAY", "REPLICA"}).append(request.raw);
    ClientRequest marked = request;
    marked.raw = bytes;
    marked.as_replica = false;
    return hand_on(marked);
  }
  const CommandRoute route = request.plan->route;
  if (route == CommandRoute::kRefused || route == CommandRoute::kContainer) {
    refuse(request.command, "ERR '" + request.command->full_name +
                                "' is not possible through a gateway: ask a node");
  } else if (request.queued) {
    transaction.add(request);
  } else if (route == CommandRoute::kHere) {
    run_here(request);
  } else if (route != CommandRoute::kExec) {
    return forwarder.forward(request);
  } else if (transaction.may_execute()) {
    transaction.execute(nullptr);
  } else {
    return false;
  }
  return true;
}

void GatewaySession::run_here(const ClientRequest& request) {
  const Command& command = *request.command;
  CallStats& calls = front.stats().calls;
  const auto run = [&](ReplyWriter& to) {
    const uint64_t errors_before = to.error_count();
    Call call(*this, command, request.args, to, nodes.clock().wall_ms());
    command.spec.handler.on_client(call);
    if (to.error_count() == errors_before) return;
    ++calls.of(command).failed;
    calls.count_error(to.last_error_code());
    if (Server* node = gateway.own_node) {
      ++node->stats().calls.of(command).failed;
      node->stats().calls.count_error(to.last_error_code());
    }
  };
  const std::string name = settings.name;
  replies.answer(run, &command);
  if (settings.name != name) links.name_changed();
  if (!login || !login->verdict.empty()) calls.ran(command, 0s);
}

bool GatewaySession::apply_here(const ClientRequest& request) {
  Output aside;
  ReplyWriter writer(&aside);
  Call call(*this, *request.command, request.args, writer, nodes.clock().wall_ms());
  request.command->spec.handler.on_client(call);
  std::string said;
  aside.copy_to(&said);
  if (said.starts_with('-')) replies.as_told(said);
  return !said.starts_with('-');
}

// --- questions ---

Async<> GatewaySession::all_answered() {
  delivery.run_alone();
  co_await steps.until([this] { return delivery.idle(); });
}

Async<std::string> GatewaySession::ask(std::string question, Question how) {
  std::string answer;
  NodeCall& call = delivery.take_call();
  call.command = nullptr;
  call.caching = Caching::kUnsaid;
  call.silent = true;
  call.result = &answer;
  call.use = how.use;
  if (how.apart || how.use > LinkUse::kNone) call.pace = Pace::kLong;
  call.fails_fast = how.fails_fast;
  call.selects = how.selects;
  call.preludes = how.preludes;
  if (how.runs_scripts) call.runs = CallScripts::kMarked;
  call.scripts = std::move(how.scripts);
  if (how.writes) delivery.number_write(call);
  forwarder.send(call, how.slot.value_or(nodes.topology.any_slot()), question, how.writes);
  co_await all_answered();
  co_return answer;
}

Async<std::string> GatewaySession::ask_primaries(std::string question, CommandPlan plan) {
  std::string answer;
  NodeCall& whole = *forwarder.send_to_all(question, plan).whole;
  whole.silent = true;
  whole.result = &answer;
  co_await all_answered();
  co_return answer;
}

Async<OtherGateways::Answers> GatewaySession::ask_gateways(std::vector<std::string> question) {
  if (!gateway.others().may_exist()) co_return OtherGateways::Answers();
  std::optional<OtherGateways::Answers> answers;
  const Lifetime waiting;
  const std::vector<std::string_view> words(question.begin(), question.end());
  gateway.others().ask(words, waiting.guard([this, &answers](OtherGateways::Answers told) {
    answers = std::move(told);
    resume_soon();
  }));
  co_await steps.until([&answers] { return answers.has_value(); });
  co_return std::move(*answers);
}

// A client of the user "default" has only the rights that the gateway's own login has at the nodes.
// So unless that user is shared, the question goes over a connection with that login.
Async<std::string> GatewaySession::denial(ClientRequest& request, bool fails_fast) {
  const std::string& own_login = nodes.options().gateway_user;
  const SharedState& shared = front.access().shared();
  const bool checked_here = links.has_user()
                                ? !links.has_nodes_user()
                                : own_login.empty() && shared.users.contains("default");
  if (checked_here || request.permitted) co_return std::string();
  const std::string& name = links.has_user() ? links.user() : own_login;
  std::vector<std::string_view> words = {"ACL", "DRYRUN", name};
  if (name.empty()) words.back() = "default";
  // Passwords decide on no right, and the node's slow log would show them.
  std::ranges::copy(redact(request.args), std::back_inserter(words));
  std::string question;
  append_command(&question, words);
  Question how = as_gateway();
  if (how.use == LinkUse::kItself && settings.db != 0) how.use = LinkUse::kItselfInDatabase;
  how.fails_fast = fails_fast;
  const std::string verdict = co_await ask(std::move(question), how);
  ReplyElement said;
  request.permitted = ReplyCursor(verdict).next(&said) && said.kind == '+';
  // A queued SELECT was permitted, but the node has judged by the database from before it. Its
  // refusal then names the command, and otherwise the database that the command names.
  request.permitted |= transaction.database() != settings.db &&
                       said.text.ends_with(fmt::format(" access database {}", request.args[0]));
  if (request.permitted) co_return std::string();
  co_return (said.is_error() ? "" : "NOPERM ") + std::string(said.text);
}

Async<bool> GatewaySession::permitted(ClientRequest& request) {
  const std::string denied = co_await denial(request, false);
  const bool is_permitted = denied.empty();
  if (!is_permitted) refuse_as_told(request, denied);
  co_return is_permitted;
}

// The login for the user "default" may be of no use while there are other users, or if that user is
// shared and restricted. The gateway has then checked the client's rights itself.
Question GatewaySession::as_gateway() const {
  const SharedState& shared = front.access().shared();
  const bool lacks_rights = !user->unrestricted() && nodes.options().gateway_user.empty() &&
                            shared.users.contains("default");
  if ((links.has_user() || lacks_rights) && !shared.key.empty()) return {.use = LinkUse::kItself};
  return {.use = LinkUse::kNone};
}

}  // namespace holdfast
