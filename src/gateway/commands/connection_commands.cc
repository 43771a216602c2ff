// The commands that change what a server keeps for a connection: its user, protocol and database,
// tracking and MONITOR.
#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"
#include "store/object.h"

namespace holdfast {
namespace {

// AUTH and HELLO.
Async<> log_in(GatewaySession& session, ClientRequest& request) {
  const int protocol = session.protocol();
  session.run_here(request);
  if (session.login) {
    const std::string auth = encode_command({"AUTH", session.login->user, session.login->password});
    session.login->verdict = co_await session.ask(auth, {.use = LinkUse::kLogin});
    session.links.drop(LinkUse::kLogin);
    // Libraries try the next Sentinel when a connection ends, but take a failed login for fatal.
    if (session.port == GatewayPort::kSentinel && invites_retry(error_in(session.login->verdict))) {
      co_return session.close_now("no node can check its login");
    }
    session.run_here(request);
    session.login.reset();
  }
  if (session.protocol() != protocol) session.links.protocol_changed();
}

// The node knows how many databases there are and who may select them. It is asked over the
// client's own connection, which keeps what it watches and tracks.
Async<> select_database(GatewaySession& session, ClientRequest& request) {
  int64_t number = 0;
  if (!parse_int64(request.args[1], &number)) co_return session.replies.error(errors::kNotInteger);
  if (number < 0 || number > INT32_MAX) co_return session.replies.error(errors::kDbIndex);
  const auto database = static_cast<int>(number);
  OwnLinks& links = session.links;
  int& highest = session.gateway.highest_database;
  if (database != session.settings.db && (links.have_state() || database > highest)) {
    links.drop_other_databases();
    const SlotId slot = links.watch.is_on() ? static_cast<SlotId>(links.watch.slot)
                                            : session.nodes.topology.slot_for(database, {});
    const Question how{.slot = slot, .selects = database};
    const std::string verdict = co_await session.ask(std::string(request.raw), how);
    if (verdict.starts_with('-')) co_return session.refuse_as_told(request, error_in(verdict));
    if (!links.have_state()) highest = std::max(highest, database);
  }
  links.enter_database(database);
  session.front.stats().calls.ran(*request.command, 0s);
  session.replies.ok();
}

// Answers OK when every primary has greeted the connection that carries the client's invalidations
// or its lines of MONITOR, so that no later write goes untold. A node that cannot be reached is not
// waited for: when it is back, caches are told to forget all.
Async<> confirm_when_listening(GatewaySession& session) {
  session.links.confirming = true;
  session.replies.hold_pushes(true);
  session.links.listen_everywhere();
  co_await session.steps.until([&session] { return session.links.are_settled(); });
  session.links.confirming = false;
  session.replies.ok();
  session.replies.hold_pushes(false);
}

Async<> monitor_nodes(GatewaySession& session, ClientRequest& request) {
  const bool permitted = co_await session.permitted(request);
  if (permitted && session.apply_here(request)) co_await confirm_when_listening(session);
}

// A node is asked first, because it knows whether the user may track keys. It does not know the
// client that invalidations are redirected to, and pushes them to the gateway instead.
Async<> change_tracking(GatewaySession& session, ClientRequest& request) {
  // A Sentinel has no keys to track, but rueidis gives up unless it agrees.
  if (session.port == GatewayPort::kSentinel) co_return session.replies.ok();
  const CommandArgs args = request.args;
  std::vector<std::string_view> words(args.begin(), args.begin() + 3);
  session.redirects_to = 0;
  for (size_t i = 3; i < args.size(); ++i) {
    const bool has_value = i + 1 < args.size();
    if (has_value && equals_ignoring_case(args[i], "redirect")) {
      const std::vector<std::string> question = {"redirect", std::string(args[++i])};
      const OtherGateways::Answers found = co_await session.ask_gateways(question);
      int64_t other = 0;
      if (std::ranges::count(found, "1") > 0 && parse_int64(args[i], &other)) {
        session.redirects_to = static_cast<uint64_t>(other);
      }
      words.emplace_back("PUSH");
      continue;
    }
    words.push_back(args[i]);
    if (has_value && equals_ignoring_case(args[i], "prefix")) words.push_back(args[++i]);
  }
  if (equals_ignoring_case(args[2], "on")) {
    std::string question;
    append_command(&question, words);
    const std::string verdict = co_await session.ask(question, {});
    if (verdict.starts_with('-')) co_return session.replies.as_told(verdict);
  }
  const std::string before = session.links.tracking_command();
  // Without tracking, dropping the links does not tell the client to forget what it has cached.
  if (before.empty()) session.links.drop_all();
  if (!session.apply_here(request)) co_return;
  if (session.links.tracking_command() != before) session.links.drop_all();
  co_await confirm_when_listening(session);
}

// READONLY and READWRITE.
Async<> choose_copies(GatewaySession& session, ClientRequest& request) {
  session.settings.reads_backups = request.command->spec.name == "readonly";
  co_return session.replies.ok();
}

constexpr PlanRow kConnectionPlans[] = {
    {"quit", runs_alone(nullptr)},
    {"reset", runs_alone(nullptr)},
    {"auth", runs_alone(log_in)},
    {"hello", runs_alone(log_in)},
    {"ping", for_discovery(or_queued(runs_here(nullptr)))},
    {"client|setinfo", for_discovery(runs_here(nullptr))},
    {"client|setname", for_discovery(runs_here(nullptr))},
    {"select", as(Trait::kSelect, with(runs_alone(select_database), &CommandPlan::needs_shape))},
    {"readonly", runs_here(choose_copies)},
    {"readwrite", runs_here(choose_copies)},
    {"monitor", or_queued(runs_alone(monitor_nodes))},
    {"client|tracking", as(Trait::kChangesTracking, runs_alone(change_tracking))},
    {"client|caching", as(Trait::kChangesTracking, runs_here(nullptr))},
};

}  // namespace

std::span<const PlanRow> connection_plans() { return kConnectionPlans; }

}  // namespace holdfast
