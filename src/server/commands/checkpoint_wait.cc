// See checkpoint_wait.h.
#include "server/commands/checkpoint_wait.h"

#include <memory>
#include <vector>

#include "replica/shards.h"
#include "server/server.h"
#include "server/session.h"

namespace holdfast {

void wait_for_checkpoint(CommandContext& c) {
  if (!c.may_block()) return c.fail("ERR a checkpoint can't be waited for in a transaction");
  // The last of the checkpoints may end after the client, or even the server, has gone.
  struct Wait {
    size_t left;
    Status error;
  };
  const std::vector<Shard*>& all = c.server.shards().all();
  if (all.empty()) return c.reply.ok();
  const auto wait = std::make_shared<Wait>(Wait{all.size(), {}});
  session_of(c).wait_until(BlockReason::kSave, [wait, &server = c.server](ReplyWriter& reply) {
    if (wait->left > 0) {
      const auto is_stuck = [](Shard& shard) { return shard.engine().device().waits_for_space; };
      if (!server.shards().any(is_stuck)) return false;
      wait->error = {Code::kNoSpace, "the device of data.dir is full; free some space on it"};
    }
    if (wait->error.ok()) {
      reply.ok();
    } else {
      reply.error("ERR checkpoint failed: " + wait->error.message());
    }
    return true;
  });
  for (Shard* shard : all) {
    shard->checkpoint().start([wait](const Status& ended) {
      if (!ended.ok()) wait->error = ended;
      --wait->left;
    });
  }
}

}  // namespace holdfast
