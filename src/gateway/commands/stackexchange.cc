// What a gateway does differently for StackExchange.Redis, the usual library of .NET.
//
// In a failover, that library counts on one of the replicas that it knows becoming the master. If
// it is sent to a new address instead, it keeps its old connections, and can stall for ever. So it
// is told only of read ports. That of the named gateway is *promoted*: to this library, it is a
// data port.
#include "base/text/plain_text.h"
#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "gateway/session/session.h"

namespace holdfast {
namespace {

bool has_its_name(const GatewaySession& session) {
  return session.library_name.starts_with("SE.Redis");
}

bool may_run_info(GatewaySession& session) {
  constexpr std::string_view kWords[] = {"info"};
  const Command& info = *session.gateway.commands().find(kWords[0]);
  return session.front.access().check(session, info, kWords).allowed();
}

// Without sentinel.port, this gateway's read port is never given out as the master.
bool is_named(const GatewaySession& session) {
  return session.nodes.options().sentinel_port != 0 && session.gateway.sentinel().is_named();
}

}  // namespace

// The library sends SENTINEL MASTERS to every server, right after CONFIG GET. Unless that
// fails, or INFO corrects it, it takes the server for a Sentinel and writes nothing there.
// When it really looks for a Sentinel, it sends no CONFIG, CLIENT or GET.
//
// An application can switch those commands off. Without CONFIG, only the handshake shows what the
// library wants, so the session remembers it for the probes that follow. It does the same for a
// user without INFO, because the application's commands can come between those of a later probe.
bool probes_for_sentinel(GatewaySession& session, const ClientRequest& request) {
  constexpr size_t kHandshakeBytes = 512;
  if (request.command->full_name != "sentinel|masters") return false;
  const auto follows = [&session](std::string_view name) {
    return session.last_command != nullptr && session.last_command->full_name == name;
  };
  bool& without_config = session.stackexchange.probes_without_config;
  if (follows("config|get")) {
    if (has_its_name(session) && !may_run_info(session)) without_config = true;
    return true;
  }
  const std::string_view rest = session.input_behind().substr(0, kHandshakeBytes);
  if ((follows("client|id") && has_its_name(session)) ||
      rest.find("__Booksleeve_TieBreak") != std::string_view::npos) {
    without_config = true;
  }
  return without_config;
}

void note_question(GatewaySession& session, const Command& command, CommandArgs args) {
  if (args.size() == 2 && command.full_name == "sentinel" &&
      equals_ignoring_case(args[1], "masters")) {
    session.stackexchange.asked_for_masters = true;
  }
}

void note_role_asked(GatewaySession& session) {
  StackExchangeSigns& signs = session.stackexchange;
  signs.is_known = signs.asked_for_masters || has_its_name(session);
  if (session.port != GatewayPort::kRead || !signs.is_known || !is_named(session)) return;
  signs.is_promoted = true;
  session.port = GatewayPort::kData;
}

bool is_sent_to_read_port(const GatewaySession& session) {
  const Sentinel::Peer& named = session.gateway.sentinel().named();
  return session.port == GatewayPort::kSentinel && session.stackexchange.is_known &&
         named.read_port != 0 && named.sentinel_port != 0;
}

bool has_outdated_role(const GatewaySession& session) {
  const StackExchangeSigns& signs = session.stackexchange;
  return signs.is_known && session.port != GatewayPort::kSentinel &&
         signs.is_promoted != is_named(session);
}

}  // namespace holdfast
