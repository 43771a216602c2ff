// ACL and CONFIG through a gateway: changes go to SHARE (server/commands/share.cc), and so hold for
// all nodes and gateways. Operators' commands go to whoever decides on them.
#include <algorithm>
#include <map>

#include "base/log.h"
#include "base/text/parse_number.h"
#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "gateway/session/merge.h"
#include "options/option_table.h"
#include "resp/notices.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"
#include "server/commands/config.h"
#include "server/metrics/health.h"

namespace holdfast {
namespace {

// A gateway that runs alone has its own listeners, log and threads. Inside a node they are the
// node's.
bool is_gateways_own(const OptionSpec* option, const Options& options) {
  const auto of = [option](std::string_view group) { return option->name.starts_with(group); };
  if (option == nullptr) return false;
  const bool is_address = of("resp.bind") || of("resp.port") || of("tls.port");
  const bool of_process = of("resp.") || of("log.") || of("tls.") || of("threads.");
  return of("gateway.") || of("sentinel.") ||
         (options.mode == Mode::kGateway && of_process && !is_address);
}

bool names_password(std::string_view name) {
  return find_option(name) == find_option("resp.password");
}

void refuse_config(GatewaySession& session, std::string_view name, std::string_view reason) {
  session.replies.error("ERR CONFIG SET failed (possibly related to argument '" +
                        std::string(name.substr(0, 128)) + "') - " + std::string(reason));
}

void set_own(GatewaySession& session, CommandArgs args) {
  Gateway& gateway = session.gateway;
  if (session.nodes.context.deployment.node_is_nobody) {
    return session.replies.error(
        "CLUSTERDOWN this node is empty, and takes no changes until its group or cluster has "
        "admitted it");
  }
  Options changed = gateway.options();
  for (size_t i = 2; i < args.size(); i += 2) {
    const OptionSpec* option = find_option(args[i]);
    const Status set =
        !is_gateways_own(option, changed)
            ? Status::invalid("the others are this gateway's own: set it in a command of its own")
        : option->runtime ? option->set(changed, args[i + 1])
                          : Status::invalid("can't set immutable config");
    if (!set.ok()) return refuse_config(session, args[i], set.message());
  }
  const auto& change_tls = gateway.hooks().change_tls;
  if (change_tls && changed.tls != gateway.options().tls) {
    const Status done = change_tls(changed.tls);
    if (!done.ok()) return refuse_config(session, args[2], done.message());
  }
  std::swap(gateway.options(), changed);
  if (gateway.options().log.level != changed.log.level) set_log_level(gateway.options().log.level);
  gateway.has_own_settings = true;
  session.replies.ok();
}

// Puts what the node has answered to CONFIG GET in the place of this gateway's own values, for the
// options that are about data.
void take_nodes_values(std::string_view reply, const Options& options,
                       std::map<std::string, std::string, std::less<>>* values) {
  ReplyCursor cursor(reply);
  ReplyElement header, name, value;
  if (!cursor.next(&header) || !header.is_aggregate()) return;
  while (cursor.next(&name) && cursor.next(&value)) {
    const OptionSpec* option = find_option(name.text);
    const auto own = values->find(name.text);
    const bool of_data = option == nullptr || option->name == "durability" ||
                         option->name.starts_with("engine.") ||
                         (is_shareable(*option) && !is_gateways_own(option, options));
    if (of_data && own != values->end()) own->second = value.text;
  }
}

// `change` begins with SHARE, and has been carried out.
void learn_new_password(Gateway& gateway, CommandArgs change) {
  if (change.size() < 5) return;
  for (size_t i = 3; equals_ignoring_case(change[1], "config") && i + 1 < change.size(); i += 2) {
    if (names_password(change[i])) gateway.learn_password("default", change[i + 1]);
  }
  if (!equals_ignoring_case(change[2], "setuser")) return;
  for (const std::string_view rule : change.subspan(4)) {
    if (rule.starts_with('>')) gateway.learn_password(change[3], rule.substr(1));
  }
}

// The reply waits until the other nodes have the change. The hub is one of them, and sends it to a
// gateway before any question that comes later.
Async<> share(GatewaySession& session, ClientRequest& request) {
  const bool permitted = co_await session.permitted(request);
  if (!permitted) co_return;
  std::vector<std::string_view> words(request.args.begin(), request.args.end());
  // A client that sends SHARE itself goes by its own login, so that the node checks what is inside.
  const bool is_share = request.command->has(kOnShared);
  if (!is_share) words.insert(words.begin(), "SHARE");
  std::string change;
  append_command(&change, words);
  const Question how{.slot = kSharedSlot,
                     .use = is_share ? LinkUse::kCommands : LinkUse::kItself,
                     .writes = true,
                     .apart = true};
  const std::string changed = co_await session.ask(change, how);
  if (changed.starts_with("-ERR unknown command")) {
    co_return session.replies.error("ERR '" + request.command->full_name +
                                    "' is not possible through a gateway to Redis: ask each node");
  }
  if (!changed.starts_with('-')) {
    learn_new_password(session.gateway, words);
    const std::string wait = encode_command({"SHARE", "WAIT"});
    co_await session.ask(wait, {.slot = kSharedSlot, .use = LinkUse::kItself});
    const std::vector<std::string> ping = {"ping"};
    co_await session.ask_gateways(ping);
    // The first change makes the key, so this connection may have logged in without it.
    session.links.drop(LinkUse::kItself);
  }
  session.replies.as_told(changed);
}

// What is shared is on disk already, unless the engine is mem.
Async<> acl_save(GatewaySession& session, ClientRequest& request) {
  const bool permitted = co_await session.permitted(request);
  if (!permitted) co_return;
  const Access& access = session.front.access();
  const auto exists = [](const auto& user) { return !user.second.empty(); };
  if (access.shared_state_lasts() && std::ranges::any_of(access.shared().users, exists)) {
    co_return session.replies.ok();
  }
  session.forwarder.send_to(kSharedSlot, request);
}

Async<> config_rewrite(GatewaySession& session, ClientRequest& request) {
  const bool permitted = co_await session.permitted(request);
  if (!permitted) co_return;
  if (session.gateway.has_own_settings) {
    co_return session.replies.error(
        "ERR this gateway has changed settings of its own, and cannot save them: edit its file");
  }
  const SharedState shared = without_notices(session.front.access().shared());
  const bool has_some = !shared.users.empty() || !shared.settings.empty();
  if (has_some && session.front.access().shared_state_lasts()) co_return session.replies.ok();
  session.forwarder.send_to(kSharedSlot, request);
}

Async<> config_set(GatewaySession& session, ClientRequest& request) {
  const CommandArgs args = request.args;
  if (args.size() % 2 != 0) co_return session.replies.error(errors::kSyntax);
  // The password is that of the user "default", which is one for all ports of a Holdfast.
  const Options& options = session.nodes.options();
  const bool shares_password =
      options.resp_shared_users && (session.nodes.are_holdfast() || !session.nodes.knows_shape());
  bool has_own = false, has_password = false;
  for (size_t i = 2; i < args.size(); i += 2) {
    if (shares_password && names_password(args[i])) {
      has_password = true;
    } else if (is_gateways_own(find_option(args[i]), options)) {
      has_own = true;
    }
  }
  if (has_own && has_password) {
    co_return refuse_config(session, "requirepass", "it is shared: set it in a command of its own");
  }
  if (has_own) co_return set_own(session, args);
  co_await share(session, request);
}

Async<> config_get(GatewaySession& session, ClientRequest& request) {
  const CommandArgs names = request.args.subspan(2);
  // Rollback is done by the nodes, so a client that asks for it is told yes only if all primaries
  // do.
  if (names.size() == 1 && lower_case(names[0]).starts_with("transaction")) {
    session.forwarder.send_to_all(request.raw, {.merge = Merge::kShortest, .writes = false});
    co_return;
  }
  const Options& options = session.gateway.shown_options();
  auto values = config_values(options, session.front.access().shared(), names);
  if (options.mode == Mode::kGateway) {
    const Question how{.use = LinkUse::kNone, .fails_fast = true};
    const std::string told = co_await session.ask(std::string(request.raw), how);
    take_nodes_values(told, options, &values);
  }
  session.replies.answer([&values](ReplyWriter& reply) {
    reply.map(values.size());
    for (const auto& [name, value] : values) {
      reply.bulk(name);
      reply.bulk(value);
    }
  });
}

Async<> config_resetstat(GatewaySession& session, ClientRequest& request) {
  session.nodes.context.stats = {};
  co_return session.run_here(request);
}

// The gateway acts as itself, because a coordinator may not know the client's user.
NodeCall& operators_call(GatewaySession& session) {
  NodeCall& call = session.delivery.take_call();
  call.pace = Pace::kLong;
  call.use = LinkUse::kItself;
  return call;
}

// Without coordinators, the primary decides.
Async<> operate(GatewaySession& session, ClientRequest& request) {
  const bool permitted = co_await session.permitted(request);
  if (!permitted) co_return;
  const Topology& topology = session.nodes.topology;
  NodeCall& call = operators_call(session);
  if (!topology.coordinator().empty()) {
    const bool reads_map = request.plan->trait == Trait::kReadsMap;
    call.addressee = reads_map ? Addressee::kAnyMap : Addressee::kCoordinator;
  }
  session.forwarder.send(call, topology.any_slot(), request.raw, request.plan->writes);
  session.delivery.run_alone();
}

Async<> shard_info(GatewaySession& session, ClientRequest& request) {
  const bool permitted = co_await session.permitted(request);
  if (!permitted) co_return;
  Topology& topology = session.nodes.topology;
  NodeCall& call = operators_call(session);
  if (ShardId shard;
      request.args.size() == 3 && parse_number(request.args[2], &shard) == std::errc()) {
    if (const GatewayNode* leader = topology.leader(shard)) call.hint = leader->address;
  }
  session.forwarder.send(call, topology.any_slot(), request.raw, false);
  session.delivery.run_alone();
}

Async<> shut_down(GatewaySession& session, ClientRequest& request) {
  const auto& stop = session.gateway.hooks().shutdown;
  if (!stop) {
    co_return session.replies.error(
        "ERR 'shutdown' is not possible through a gateway, which stands for several nodes: ask a "
        "node");
  }
  const bool permitted = co_await session.permitted(request);
  if (!permitted) co_return;
  for (const std::string_view word : request.args.subspan(1)) {
    const std::string option = lower_case(word);
    if (option == "abort") co_return session.replies.error("ERR No shutdown in progress.");
    if (option != "nosave" && option != "save" && option != "now" && option != "force") {
      co_return session.replies.error(errors::kSyntax);
    }
  }
  stop();
}

// A gateway can be another one's seed.
Async<> meet_gateway(GatewaySession& session, ClientRequest& request) {
  const OwnDeployment& own = session.nodes.context.deployment;
  const Introduction met =
      Introduction::of(session.nodes.options(), own.identity(), own.is_labelled(), request.args);
  if (!met.proof.empty()) session.front.access().logins().forget(session);  // as a node does
  const std::string text = met.encode();
  co_return session.replies.answer([&text](ReplyWriter& reply) { reply.simple(text); });
}

// The answer takes the way of INFO, where a server of several processes has the last word.
Async<> tell_health(GatewaySession& session, ClientRequest&) {
  constexpr std::string_view kField = "\r\nreadiness:";
  std::string info = std::string(kField) + readiness(session.gateway.why_not_ready()) + "\r\n";
  if (session.gateway.edit_info) session.gateway.edit_info(&info);
  const std::string text = info.substr(kField.size(), info.size() - kField.size() - 2);
  co_return session.replies.answer([&text](ReplyWriter& reply) { reply.simple(text); });
}

// A gateway reaches no node before there is a deployment, so it cannot pass the order on.
Async<> order_founding(GatewaySession& session, ClientRequest& request) {
  const bool has_begun = session.nodes.options().mode == Mode::kGateway
                             ? session.nodes.why_not_ready().empty()
                             : !session.nodes.topology.map().shards.empty();
  if (!has_begun) {
    co_return session.replies.error(
        "ERR this is a gateway's port: send SHARD FOUND to a node's own port, its resp.port");
  }
  const bool permitted = co_await session.permitted(request);
  if (permitted) session.replies.answer([](ReplyWriter& reply) { reply.integer(0); });
}

// The gateway has checked a shared user's rights itself, and the nodes have told it of "default".
bool may_accept_unasked(const GatewaySession& session) {
  if (session.links.has_user()) return !session.links.has_nodes_user();
  return session.nodes.options().gateway_user.empty() &&
         (session.front.access().shared().users.contains("default") ||
          session.nodes.context.deployment.default_may_accept());
}

Async<> accept_deployment(GatewaySession& session, ClientRequest& request) {
  if (session.nodes.why_not_ready().empty()) {
    const bool permitted = co_await session.permitted(request);
    if (!permitted) co_return;
  } else if (!may_accept_unasked(session)) {
    co_return session.replies.error(
        "NOPERM only the nodes know this user's rights: restart the gateway instead");
  }
  const auto& accept = session.gateway.hooks().accept;
  if (!accept) {
    co_return session.replies.error("ERR GATEWAY ACCEPT is for a gateway that runs alone");
  }
  Identity identity = 0;
  if (parse_number(request.args[2], &identity, 16) != std::errc() ||
      !session.nodes.context.deployment.has_refused(identity)) {
    co_return session.replies.error(
        "ERR this gateway has refused no deployment with that identity: see holdfast status");
  }
  session.replies.answer([](ReplyWriter& reply) { reply.ok(); });
  accept(identity);
}

constexpr CommandPlan kOperates = with(runs_alone(operate), &CommandPlan::needs_shape);

constexpr CommandPlan looks(Trait trait) {
  CommandPlan plan = as(trait, kOperates);
  plan.writes = false;
  return plan;
}

constexpr PlanRow kSharedPlans[] = {
    {"acl|setuser", runs_alone(share)},
    {"acl|deluser", runs_alone(share)},
    {"acl|load", runs_alone(share)},
    {"acl|save", runs_alone(acl_save)},
    {"share|acl", runs_alone(share)},
    {"share|config", runs_alone(share)},
    {"share|drop", runs_alone(share)},
    {"notice|set", runs_alone(share)},
    {"notice|del", runs_alone(share)},
    {"config|get", runs_here(config_get)},
    {"config|set", runs_alone(config_set)},
    {"config|rewrite", runs_alone(config_rewrite)},
    {"config|resetstat", runs_here(config_resetstat)},
    {"shutdown", runs_alone(shut_down)},
    {"gateway|meet", with(runs_here(meet_gateway), &CommandPlan::urgent)},
    {"gateway|health", with(runs_here(tell_health), &CommandPlan::urgent)},
    {"gateway|accept", with(runs_alone(accept_deployment), &CommandPlan::urgent)},
    {"shard|found", runs_alone(order_founding)},
    {"shard|info", with(runs_alone(shard_info), &CommandPlan::needs_shape)},
    {"view|list", looks(Trait::kReadsMap)},
    {"view|get", looks(Trait::kReadsMap)},
    {"node|list", looks(Trait::kReadsMap)},
    {"coordinator|list", looks(Trait::kReadsMap)},
    {"view|watch", looks(Trait::kNone)},
    {"wal|create", kOperates},
    {"wal|drop", kOperates},
    {"volume|create", kOperates},
    {"volume|resize", kOperates},
    {"volume|drop", kOperates},
};

}  // namespace

std::span<const PlanRow> shared_plans() { return kSharedPlans; }

CommandPlan operator_plan(const Command& command) {
  return command.has(kNoMulti) || command.has(kWrite) ? kOperates : looks(Trait::kNone);
}

}  // namespace holdfast
