// See known_map.h.
#include "server/commands/cluster/known_map.h"

#include <string>

#include "base/mutant.h"
#include "resp/protocol/errors.h"
#include "server/commands/arguments.h"
#include "server/server.h"

namespace holdfast {
namespace {

bool leads(CommandContext& c, const ClusterAdmin& admin) {
  if (admin.leads()) {
    if (!mutant(Mutant::kTellMapWithoutLease)) c.observe(c.server.confirmation(c.shard()));
    return true;
  }
  const std::string leader = admin.leader_address();
  return refuse(
      c, leader.empty() ? "CLUSTERDOWN The coordinators have no leader" : errors::moved(0, leader));
}

}  // namespace

const ClusterMap* known_map(CommandContext& c) {
  const ServerHooks& hooks = c.server.hooks();
  if (hooks.admin != nullptr) return leads(c, *hooks.admin) ? &hooks.admin->map() : nullptr;
  const ClusterMap* map = hooks.cluster_map ? hooks.cluster_map() : nullptr;
  if (map == nullptr)
    c.fail("ERR this server is not part of a cluster with coordinators; see mode");
  return map;
}

ClusterAdmin* leading_admin(CommandContext& c) {
  ClusterAdmin* admin = c.server.hooks().admin;
  if (admin == nullptr) {
    c.fail("ERR only coordinators do this; see cluster.coordinators");
    return nullptr;
  }
  return leads(c, *admin) ? admin : nullptr;
}

bool id_argument(CommandContext& c, size_t i, uint32_t* id) {
  int64_t number = 0;
  if (!c.integer_between(i, 1, UINT32_MAX, &number)) return false;
  *id = static_cast<uint32_t>(number);
  return true;
}

bool id_arguments(CommandContext& c, size_t first, std::vector<uint32_t>* ids) {
  for (size_t i = first; i < c.argc(); ++i) {
    if (!id_argument(c, i, &ids->emplace_back())) return false;
  }
  return true;
}

bool off_argument(CommandContext& c, size_t i, bool* off) {
  *off = c.argc() == i + 1 && c.is(i, "off");
  if (*off || c.argc() == i) return true;
  return refuse(c);
}

bool bind_shard(CommandContext& c, size_t i) {
  if (i == 0) {
    if (c.server.shards().all().size() <= 1) return true;
    return refuse(c, "ERR this server hosts several shards; name one of them");
  }
  int64_t id = 0;
  if (!c.integer_between(i, 0, UINT32_MAX, &id)) return false;
  Shard* asked = c.server.router().find_hosted(static_cast<ShardId>(id));
  if (asked == nullptr) {
    return refuse(c, "ERR this server does not host shard " + std::to_string(id));
  }
  c.bind_all(*asked);
  return true;
}

void reply_decided(CommandContext& c, const Status& done) {
  if (!done.ok()) return c.fail((done.code() == Code::kStale ? "STALE " : "ERR ") + done.message());
  c.observe(c.shard().last_seq());
  c.reply.ok();
}

}  // namespace holdfast
