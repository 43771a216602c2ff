// The commands that a gateway runs itself, a file for each family. Each file ends with the rows
// that say which handler a command has. docs/internals/FORWARDING.md shows how to add one.
#pragma once

#include <span>
#include <string_view>

#include "base/net/net.h"
#include "gateway/command_plan.h"

namespace holdfast {

struct PlanRow {
  std::string_view name;  // as Command::full_name
  CommandPlan plan;       // replaces the one that follows from the command's keys and flags
};

// The handler runs at once, while earlier requests of the client may be on their way. Inside MULTI,
// it runs after the node's commands.
constexpr CommandPlan runs_here(CommandPlan::Handler handler) {
  return {.route = CommandRoute::kHere, .in_multi = false, .here = handler};
}
// The handler runs only when all earlier requests have been answered.
constexpr CommandPlan runs_alone(CommandPlan::Handler handler) {
  CommandPlan plan = runs_here(handler);
  plan.alone = true;
  return plan;
}
// Inside MULTI, the node that runs the transaction answers it.
constexpr CommandPlan or_queued(CommandPlan plan) {
  plan.in_multi = true;
  plan.writes = false;
  return plan;
}
// Under sentinel.open it needs no login.
constexpr CommandPlan for_discovery(CommandPlan plan) {
  plan.discovers = [](CommandArgs) { return true; };
  return plan;
}
constexpr CommandPlan as(Trait trait, CommandPlan plan) {
  plan.trait = trait;
  return plan;
}
template <typename... Flags>
constexpr CommandPlan with(CommandPlan plan, Flags... flags) {
  ((plan.*flags = true), ...);
  return plan;
}

std::span<const PlanRow> client_plans();
std::span<const PlanRow> cluster_plans();
std::span<const PlanRow> connection_plans();
std::span<const PlanRow> info_plans();
std::span<const PlanRow> script_plans();
std::span<const PlanRow> search_plans();
std::span<const PlanRow> sentinel_plans();
std::span<const PlanRow> shared_plans();
std::span<const PlanRow> subscription_plans();
std::span<const PlanRow> transaction_plans();
std::span<const PlanRow> whole_copy_plans();

// For commands that have too many subcommands for a row each.
CommandPlan operator_plan(const Command& command);
CommandPlan no_cluster_plan();
// Adds a handler to the plan of a pop, or of a read of streams.
void plan_pop(const Command& command, CommandPlan& plan);

// SLOWLOG GET and COMMANDLOG GET, which make one list of those of the nodes.
Async<> newest_entries(GatewaySession& session, ClientRequest& request);

// Whether a Sentinel has the command, or the subcommand that the arguments name.
bool is_of_sentinels(const Command& command, CommandArgs args);
// The master and its replicas are known once this has ended.
Async<> settle_sentinel(GatewaySession& session);
// A gateway that knows no address of its own is reached where the client has reached it.
Address shown_address(const GatewaySession& session, const Address& address);

// Sends a request together with those that follow it in a pipeline, or with the reads of other
// clients (batches.cc).
bool may_batch(GatewaySession& session, const ClientRequest& request);
Async<> send_batch(GatewaySession& session, ClientRequest& request);

// Notes the script that the request names, so that its node gets it. False: its text is not known
// here, and find_script() has to ask.
bool note_script(GatewaySession& session, ClientRequest& request);
// Asks the nodes and the other gateways for a script that is not known here, and notes it.
Async<> find_script(GatewaySession& session, ClientRequest& request, std::string_view sha);

// --- for StackExchange.Redis ---

// Whether the request is a SENTINEL by which a client that wants data tests the kind of server.
// REQUIRES: the session's last command is still the one before the request.
bool probes_for_sentinel(GatewaySession& session, const ClientRequest& request);

// This sees each request at the read port and the Sentinel port, even one that is refused.
void note_question(GatewaySession& session, const Command& command, CommandArgs args);
// The client is about to learn its server's role from INFO replication. This may promote its port.
void note_role_asked(GatewaySession& session);
// A Sentinel is to give this client the named gateway's read port as the master.
bool is_sent_to_read_port(const GatewaySession& session);
// The client has to connect again, because only then does it ask for the role.
bool has_outdated_role(const GatewaySession& session);

}  // namespace holdfast
