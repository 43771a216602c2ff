// SENTINEL: the questions that client libraries ask a Redis Sentinel. sentinel.h says which gateway
// is named, and why.
#include <algorithm>

#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "store/glob.h"

namespace holdfast {
namespace {

using Fields = std::vector<std::pair<std::string_view, std::string>>;

using Instance = SentinelView::Instance;

// The data ports answer as in 0.2.0, so they list no gateway that is down.
bool is_sentinel_port(const GatewaySession& session) {
  return session.port == GatewayPort::kSentinel;
}

std::vector<Instance> sentinels_for(const GatewaySession& session) {
  const Sentinel& sentinel = session.gateway.sentinel();
  return is_sentinel_port(session) ? sentinel.view().sentinels : sentinel.others();
}

Fields fields_of(const GatewaySession& session, const Instance& instance, std::string_view name,
                 std::string flags) {
  const Address address = shown_address(session, instance.address);
  const bool is_master = flags == "master";
  if (instance.is_down) flags.insert(0, is_master ? "s_down,o_down," : "s_down,");
  if (instance.is_down ||
      (is_sentinel_port(session) && session.gateway.sentinel().is_disconnected(instance.run_id))) {
    flags += ",disconnected";
  }
  Fields fields = {{"name", name.empty() ? address.to_string() : std::string(name)},
                   {"ip", address.host},
                   {"port", std::to_string(address.port)},
                   {"runid", instance.run_id},
                   {"flags", flags}};
  if (!instance.is_down) return fields;
  // rueidis ignores the flags, and takes a replica for down only if it has s-down-time.
  const int64_t down_ms = (session.nodes.clock().mono() - instance.down_since) / 1ms;
  fields.emplace_back("s-down-time", std::to_string(down_ms));
  if (is_master) fields.emplace_back("o-down-time", std::to_string(down_ms));
  return fields;
}

void reply_fields(ReplyWriter& reply, const Fields& fields) {
  reply.map(fields.size());
  for (const auto& [name, value] : fields) {
    reply.bulk(name);
    reply.bulk(value);
  }
}

void reply_master(GatewaySession& session, ReplyWriter& reply) {
  const SentinelView& view = session.gateway.sentinel().view();
  Instance master = view.master;
  master.is_down = master.is_down && is_sentinel_port(session);
  Fields fields = fields_of(session, master, session.nodes.options().sentinel_name, "master");
  fields.insert(fields.end(),
                {{"role-reported", "master"},
                 {"num-slaves", std::to_string(view.replicas.size())},
                 {"num-other-sentinels", std::to_string(sentinels_for(session).size())},
                 {"quorum", "1"}});
  reply_fields(reply, fields);
}

void reply_masters(GatewaySession& session, ReplyWriter& reply) {
  reply.array(1);
  reply_master(session, reply);
}

// A gateway that has not yet seen a healthy one knows no master, so its client asks another.
void reply_address(GatewaySession& session, ReplyWriter& reply) {
  const Sentinel::Peer& named = session.gateway.sentinel().named();
  if (is_sentinel_port(session) && !named.may_be_named()) return reply.null_array();
  const Address address = shown_address(session, named.address);
  reply.array(2);
  reply.bulk(address.host);
  reply.bulk(std::to_string(is_sent_to_read_port(session) ? named.read_port : address.port));
}

void reply_sentinels(GatewaySession& session, ReplyWriter& reply) {
  const std::vector<Instance> others = sentinels_for(session);
  reply.array(others.size());
  for (const Instance& other : others) {
    reply_fields(reply, fields_of(session, other, other.run_id, "sentinel"));
  }
}

void reply_replicas(GatewaySession& session, ReplyWriter& reply) {
  const SentinelView& view = session.gateway.sentinel().view();
  const Address master = shown_address(session, view.master.address);
  reply.array(view.replicas.size());
  for (const Instance& replica : view.replicas) {
    Fields fields = fields_of(session, replica, {}, "slave");
    fields.insert(fields.end(), {{"role-reported", "slave"},
                                 {"master-link-status", replica.is_down ? "err" : "ok"},
                                 {"master-host", master.host},
                                 {"master-port", std::to_string(master.port)},
                                 {"slave-priority", "0"},
                                 {"slave-repl-offset", "0"}});
    reply_fields(reply, fields);
  }
}

void reply_quorum(GatewaySession& session, ReplyWriter& reply) {
  if (session.gateway.sentinel().is_healthy())
    return reply.simple("OK this gateway reaches a majority");
  reply.error("NOQUORUM This gateway reaches no majority: use another, and see 'holdfast status'");
}

void reply_id(GatewaySession& session, ReplyWriter& reply) { reply.bulk(session.gateway.run_id()); }

template <void (*Reply)(GatewaySession&, ReplyWriter&)>
Async<> sentinel(GatewaySession& session, ClientRequest& request) {
  const std::string& name = session.nodes.options().sentinel_name;
  if (request.args.size() > 2 && request.args[2] != name) {
    if (Reply == reply_address) co_return session.replies.as_told(null_array(session.protocol()));
    co_return session.replies.error("ERR No such master with that name");
  }
  co_await settle_sentinel(session);
  session.replies.answer([&session](ReplyWriter& reply) { Reply(session, reply); });
  session.front.stats().calls.ran(*request.command, 0s);
}

Async<> sentinel_reset(GatewaySession& session, ClientRequest& request) {
  const bool permitted = co_await session.permitted(request);
  if (!permitted) co_return;
  const bool matches = glob_match(request.args[2], session.nodes.options().sentinel_name);
  if (matches) session.gateway.sentinel().forget_lost();
  session.replies.answer([matches](ReplyWriter& reply) { reply.integer(matches ? 1 : 0); });
}

constexpr PlanRow kSentinelPlans[] = {
    {"sentinel|get-primary-addr-by-name", for_discovery(runs_here(sentinel<reply_address>))},
    {"sentinel|primary", for_discovery(runs_here(sentinel<reply_master>))},
    {"sentinel|primaries", for_discovery(runs_here(sentinel<reply_masters>))},
    {"sentinel|reset", runs_alone(sentinel_reset)},
    {"sentinel|get-master-addr-by-name", for_discovery(runs_here(sentinel<reply_address>))},
    {"sentinel|master", for_discovery(runs_here(sentinel<reply_master>))},
    {"sentinel|masters", for_discovery(runs_here(sentinel<reply_masters>))},
    {"sentinel|sentinels", for_discovery(runs_here(sentinel<reply_sentinels>))},
    {"sentinel|replicas", for_discovery(runs_here(sentinel<reply_replicas>))},
    {"sentinel|slaves", for_discovery(runs_here(sentinel<reply_replicas>))},
    {"sentinel|ckquorum", for_discovery(runs_here(sentinel<reply_quorum>))},
    {"sentinel|myid", for_discovery(runs_here(sentinel<reply_id>))},
};

}  // namespace

Address shown_address(const GatewaySession& session, const Address& address) {
  const bool is_known = !address.host.empty() && !listens_everywhere(address.host);
  return is_known ? address : Address::tcp(session.conn().local().host, address.port);
}

Async<> settle_sentinel(GatewaySession& session) {
  Sentinel& sentinel = session.gateway.sentinel();
  sentinel.activate();
  co_await session.steps.until([&] {
    return sentinel.is_settled() && !(is_sentinel_port(session) && sentinel.is_waking());
  });
}

bool is_of_sentinels(const Command& command, CommandArgs args) {
  constexpr std::string_view kNames[] = {
      "acl|whoami",     "auth",           "client|getname",  "client|id",  "client|info",
      "client|setinfo", "client|setname", "client|tracking", "hello",      "info",
      "ping",           "psubscribe",     "punsubscribe",    "quit",       "reset",
      "role",           "sentinel",       "subscribe",       "unsubscribe"};
  const auto has = [&kNames](const Command* each) {
    return each != nullptr && std::ranges::count(kNames, each->full_name) > 0;
  };
  return has(&command) || has(command.called(args));
}

std::span<const PlanRow> sentinel_plans() { return kSentinelPlans; }

}  // namespace holdfast
