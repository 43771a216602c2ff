// See copy_wait.h.
#include "server/commands/copy_wait.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "replica/replica.h"
#include "replica/shard.h"
#include "resp/help.h"
#include "server/commands/arguments.h"
#include "server/commands/within.h"
#include "server/context.h"
#include "server/copies.h"
#include "server/server.h"
#include "server/session.h"

namespace holdfast {
namespace {

struct WantedCopies {
  int64_t local = 0;  // WAITAOF: 1: this server's own media, too
  int64_t copies = 0;
  bool synced = false;  // WAITAOF: on media
};

struct Counted {
  int64_t local = 0, copies = 0;
};

class CopyWait {
 public:
  CopyWait(CommandContext& c, const WantedCopies& wanted)
      : server_(c.server), wanted_(wanted), durable_(is_durable(c)) {
    find_written(c);
  }

  static bool is_durable(const CommandContext& c) {
    return c.has_shard() && c.shard().engine().info().durable &&
           c.options().durability == Durability::kAlways;
  }

  // False: none of the slots that a gateway asks about is served here.
  bool served() const { return !elsewhere_ || !written_.empty(); }

  Counted count() const {
    Counted all{.local = durable_ ? 1 : 0, .copies = written_.empty() ? 0 : INT64_MAX};
    for (const CommitPoint& point : written_) {
      all.copies = std::min(all.copies, copies_with(server_, point, wanted_.synced));
      if (point.shard->replica()->core().durable() < point.seq) all.local = 0;
    }
    return all;
  }
  bool enough(const Counted& all) const {
    return all.local >= wanted_.local && all.copies >= wanted_.copies;
  }

  void answer(const Counted& all, ReplyWriter& reply) const {
    if (elsewhere_) {
      reply.array(2);
      reply.bulk(*elsewhere_);
    }
    if (wanted_.synced) {
      reply.array(2);
      reply.integer(all.local);
    }
    reply.integer(all.copies);
  }

 private:
  // The newest entry of each shard that has a write of this client's. A gateway's client wrote over
  // other connections, and has its answers: it is among what is committed.
  void find_written(CommandContext& c) {
    std::vector<SlotRange> elsewhere;
    const std::vector<Shard*> shards = find_within(c, &elsewhere).shards;
    if (c.within != nullptr) {
      elsewhere_ = slots_text(elsewhere);
    } else {
      for (const Shard* shard : shards) {
        if (const Seq seq = session_of(c).depends_on.of(shard); seq != 0)
          written_.push_back({shard, seq});
      }
    }
    if (written_.empty()) {
      for (const Shard* shard : shards) written_.push_back({shard, shard->commit_seq()});
    }
    for (const CommitPoint& point : written_) c.observe(point);  // it ends when they serve no more
  }

  Server& server_;
  const WantedCopies wanted_;
  const bool durable_;
  std::vector<CommitPoint> written_;
  std::optional<std::string> elsewhere_;  // see within.h
};

void wait_for_copies(CommandContext& c, const WantedCopies& wanted, int64_t timeout_ms) {
  const auto wait = std::make_shared<const CopyWait>(c, wanted);
  if (!wait->served()) return c.fail(errors::kNotServed);
  const Counted now = wait->count();
  if (wait->enough(now) || !c.may_block()) return wait->answer(now, c.reply);
  const auto look = [wait](ReplyWriter& reply) {
    const Counted all = wait->count();
    if (wait->enough(all)) wait->answer(all, reply);
    return wait->enough(all);
  };
  session_of(c).wait_until(BlockReason::kWait, look, timeout_ms,
                           [wait](ReplyWriter& reply) { wait->answer(wait->count(), reply); });
}

bool refused_as_replica(CommandContext& c) {
  if (c.within != nullptr || !master_of(c.server)) return false;
  c.fail("ERR " + std::string(c.command.spec.name == "wait" ? "WAIT" : "WAITAOF") +
         " cannot be used with replica instances.");
  return true;
}

}  // namespace

void wait_for_replicas(CommandContext& c) {
  WantedCopies wanted;
  int64_t timeout_ms;
  if (!c.integer(1, &wanted.copies) || !timeout_argument(c, 2, &timeout_ms)) return;
  if (!refused_as_replica(c)) wait_for_copies(c, wanted, timeout_ms);
}

void wait_for_files(CommandContext& c) {
  WantedCopies wanted{.synced = true};
  int64_t timeout_ms;
  if (!c.integer_between(1, 0, 1, &wanted.local)) return;
  if (!number_within(c, 2, 0, INT64_MAX, errors::kNotPositive, &wanted.copies)) return;
  if (!timeout_argument(c, 3, &timeout_ms) || refused_as_replica(c)) return;
  if (wanted.local > 0 && !CopyWait::is_durable(c)) {
    return c.fail("ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.");
  }
  // What others wrote before is told of, too: the answer waits for its commit.
  for (Shard* shard : c.server.shards().served()) c.observe(*shard, shard->last_seq());
  wait_for_copies(c, wanted, timeout_ms);
}

}  // namespace holdfast
