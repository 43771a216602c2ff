// See which_shard.h.
#include "server/commands/cluster/which_shard.h"

#include <string>

#include "server/commands/arguments.h"
#include "server/server.h"

namespace holdfast {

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

}  // namespace holdfast
