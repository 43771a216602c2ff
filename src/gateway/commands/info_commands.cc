// INFO, ROLE and the slow log, in which a gateway poses as a server, a replica or a Sentinel.
// gateway_info.cc has the text of INFO.
#include <algorithm>

#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "gateway/session/merge.h"

namespace holdfast {
namespace {

// Nodes are asked only for what comes from them, and a node that is down is left out.
Async<> gateway_info(GatewaySession& session, ClientRequest& request) {
  const std::vector<std::string> sections(request.args.begin() + 1, request.args.end());
  const MetricSheet asked(MetricSheet::Form::kInfo, {sections.begin(), sections.end()});
  if (session.port != GatewayPort::kData) {
    co_await settle_sentinel(session);
    if (sections.size() == 1 && sections[0] == "replication") note_role_asked(session);
  }
  const auto wants = [&](std::initializer_list<std::string_view> titles) {
    return session.port != GatewayPort::kSentinel &&
           std::ranges::any_of(titles, [&](std::string_view title) { return asked.wants(title); });
  };
  const bool of_others = wants({"Clients", "Stats"});
  const bool of_nodes = wants({"Health", "Memory", "Persistence", "Stats", "Keyspace", "Gateway"});
  const std::vector<std::string> question = {"info"};
  OtherGateways::Answers others;
  if (of_others) others = co_await session.ask_gateways(question);
  const auto reply = [&session, sections, others](std::span<const std::string_view> answers) {
    return text_reply(session.gateway.info_text(session, sections, answers, others),
                      session.protocol());
  };
  if (!of_nodes) co_return session.replies.as_told(reply({}));
  session.forwarder.send_to_all(encode_command({"INFO"}), {.writes = false}, nullptr, true).merge =
      reply;
}

Async<> gateway_role(GatewaySession& session, ClientRequest&) {
  if (session.port == GatewayPort::kRead) co_await settle_sentinel(session);
  session.replies.answer([&session](ReplyWriter& reply) {
    if (session.port == GatewayPort::kSentinel) {
      reply.array(2);
      reply.bulk("sentinel");
      reply.array(1);
      reply.bulk(session.nodes.options().sentinel_name);
    } else if (session.port == GatewayPort::kRead) {
      const Address master = shown_address(session, session.gateway.sentinel().named().address);
      reply.array(5);
      reply.bulk("slave");
      reply.bulk(master.host);
      reply.integer(master.port);
      reply.bulk("connected");
      reply.integer(0);
    } else {
      reply.array(3);
      reply.bulk("master");
      reply.integer(0);
      reply.array(0);
    }
  });
}

constexpr PlanRow kInfoPlans[] = {
    {"info", runs_here(gateway_info)},
    {"role", runs_here(gateway_role)},
};

}  // namespace

// The nodes check the count.
Async<> newest_entries(GatewaySession& session, ClientRequest& request) {
  const auto count = request.args.size() > 2 ? leading_number<int64_t>(request.args[2]) : 10;
  session.forwarder.send_to_all(request.raw, *request.plan).merge = [count](auto answers) {
    return merge_logs(answers, count < 0 ? SIZE_MAX : static_cast<size_t>(count));
  };
  co_return;
}

std::span<const PlanRow> info_plans() { return kInfoPlans; }

}  // namespace holdfast
