// Scripts through a gateway: which texts it remembers (known_scripts.h), and which it sends along.
#include "base/mutant.h"
#include "gateway/commands/families.h"
#include "gateway/gateway.h"

namespace holdfast {
namespace {

constexpr CommandPlan to_all(Merge merge) {
  return {.route = CommandRoute::kAll, .merge = merge, .writes = false, .repeatable = true};
}

void use_script(GatewaySession& session, ClientRequest& request,
                std::shared_ptr<KnownScript> script) {
  script->named = true;
  session.named_scripts.insert(script->serial);
  if (!mutant(Mutant::kLoseScript)) request.scripts.push_back(std::move(script));
}

// The other gateways are told at once, because a pool may use the hash there after a failover.
Async<> script_load(GatewaySession& session, ClientRequest& request) {
  const std::string loaded =
      co_await session.ask_primaries(std::string(request.raw), to_all(Merge::kFirst));
  if (!loaded.starts_with('-')) {
    use_script(session, request, session.gateway.scripts().add(request.args[2]));
    const std::vector<std::string> news = {"script-load", std::string(request.args[2])};
    co_await session.ask_gateways(news);
  }
  session.replies.as_told(loaded);
}

Async<> script_exists(GatewaySession& session, ClientRequest& request) {
  for (const std::string_view sha : request.args.subspan(2))
    co_await find_script(session, request, sha);
  session.forwarder.send_to_all(request.raw, to_all(Merge::kAllTrue), &request);
}

Async<> script_show(GatewaySession& session, ClientRequest& request) {
  co_await find_script(session, request, request.args[2]);
  session.forwarder.send_to_all(request.raw, to_all(Merge::kAnyOk), &request);
}

// The nodes go first, because they know whether the user may do this.
Async<> script_flush(GatewaySession& session, ClientRequest& request) {
  const std::string flushed =
      co_await session.ask_primaries(std::string(request.raw), to_all(Merge::kOk));
  if (!flushed.starts_with('-')) {
    session.gateway.scripts().clear();
    const std::vector<std::string> news = {"script-flush"};
    co_await session.ask_gateways(news);
  }
  session.replies.as_told(flushed);
}

Async<> ask_busy_node(GatewaySession& session, ClientRequest& request) {
  const std::string& name =
      session.links.has_user() ? session.links.user() : session.nodes.options().gateway_user;
  session.replies.answer([&](ReplyWriter& reply) {
    (*session.gateway.busy_node)(name.empty() ? std::string_view("default") : name,
                                 *request.command, request.args, reply);
  });
  co_return;
}

// A busy node would not read such a command behind what makes it busy, so it has a connection of
// its own. A gateway within that node asks it directly.
constexpr CommandPlan urgent(Merge merge) {
  return {.route = CommandRoute::kAll,
          .merge = merge,
          .waits = true,
          .urgent = true,
          .writes = false,
          .in_multi = false,
          .here = ask_busy_node,
          .applies = [](GatewaySession& session, const ClientRequest&) {
            return session.gateway.busy_node != nullptr;
          }};
}

constexpr CommandPlan loads(CommandPlan plan) {
  plan.script = ScriptUse::kLoads;
  return plan;
}

constexpr PlanRow kScriptPlans[] = {
    {"script|load", loads(runs_alone(script_load))}, {"script|exists", runs_alone(script_exists)},
    {"script|show", runs_alone(script_show)},        {"script|flush", runs_alone(script_flush)},
    {"script|kill", urgent(Merge::kAnyOk)},          {"function|kill", urgent(Merge::kAnyOk)},
    {"function|stats", urgent(Merge::kLongest)},
};

}  // namespace

std::span<const PlanRow> script_plans() { return kScriptPlans; }

bool note_script(GatewaySession& session, ClientRequest& request) {
  KnownScripts& scripts = session.gateway.scripts();
  const ScriptUse use = request.plan->script;
  if (use == ScriptUse::kLoads) {
    if (request.queued) scripts.add(request.args[2]);  // EVALSHA may follow in the transaction.
    return true;
  }
  std::shared_ptr<KnownScript> script;
  if (use == ScriptUse::kText) script = scripts.add(request.args[1]);
  if (use == ScriptUse::kBySha) script = scripts.find(request.args[1]);
  if (use == ScriptUse::kBySha && script != nullptr && request.scripts.empty()) {
    use_script(session, request, script);
  }
  request.roams = session.nodes.topology.spans_shards &&
                  !session.nodes.options().gateway_declared_keys &&
                  !mutant(Mutant::kOvertakeScript);
  return script != nullptr || use != ScriptUse::kBySha;
}

// A client may have loaded the script through another gateway, or before this one started.
Async<> find_script(GatewaySession& session, ClientRequest& request, std::string_view sha) {
  constexpr size_t kShaDigits = 40;
  KnownScripts& scripts = session.gateway.scripts();
  const MonoTime now = session.nodes.clock().mono();
  if (scripts.find(sha) == nullptr && sha.size() == kShaDigits && session.nodes.are_holdfast() &&
      now >= scripts.ask_nodes_from) {
    Question how{.use = LinkUse::kNone, .fails_fast = true};
    const int slot =
        session.forwarder.slots_of(session.transaction.database(), *request.command, request.args)
            .first;
    if (slot >= 0) how.slot = static_cast<SlotId>(slot);
    const std::string question = encode_command({"SCRIPT", "SHOW", sha});
    const std::string shown = co_await session.ask(question, how);
    if (shown.starts_with("-ERR") || shown.starts_with("-NOPERM")) {
      scripts.ask_nodes_from = now + 1s;
    }
    if (ReplyElement text; ReplyCursor(shown).next(&text) && text.kind == '$') {
      scripts.add(text.text);
    } else {
      const std::vector<std::string> wanted = {"script-show", std::string(sha)};
      const OtherGateways::Answers texts = co_await session.ask_gateways(wanted);
      for (const std::string& each : texts) {
        if (!each.empty()) scripts.add(each);
      }
    }
  }
  if (auto script = scripts.find(sha)) use_script(session, request, std::move(script));
}

}  // namespace holdfast
