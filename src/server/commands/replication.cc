// REPLICAOF, which makes this server follow a Redis (redis_source.h), and ROLE. Those that follow
// this one: followers.cc.
#include <algorithm>
#include <string>

#include "base/log.h"
#include "base/text/parse_number.h"
#include "replica/shard.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/copies.h"
#include "server/server.h"
#include "server/sync/redis_source.h"

namespace holdfast {
namespace {

void role(CommandContext& c) {
  if (const std::optional<Master> master = master_of(c.server)) {
    c.reply.array(5);
    c.reply.bulk("slave");
    c.reply.bulk(master->host);
    c.reply.integer(master->port);
    c.reply.bulk(master->link);
    return c.reply.integer(static_cast<int64_t>(master->offset));
  }
  const std::vector<Copy> copies = connected_copies(c.server);
  c.reply.array(3);
  c.reply.bulk("master");
  c.reply.integer(copies.empty() ? 0 : static_cast<int64_t>(c.shard().commit_seq()));
  c.reply.array(copies.size());
  for (const Copy& copy : copies) {
    c.reply.array(3);
    c.reply.bulk(copy.host);
    c.reply.bulk(std::to_string(copy.port));
    c.reply.bulk(std::to_string(copy.seq));
  }
}

uint64_t count_all_keys(CommandContext& c) {
  uint64_t keys = 0;
  for (int db = 0; db < kDbCount; ++db) keys += c.keyspace().size(static_cast<DbId>(db));
  return keys;
}

// Whom to follow is an entry of the log, as what is written is.
void follow(CommandContext& c, Followed whom) {
  if (c.shard().failed()) return c.fail(errors::kLogFailed);
  const Followed before = Followed::read(c.keyspace().catalog().outcomes());
  whom.decision = before.decision;
  if (before.partial() && whom.any()) {
    whom.master_id = before.master_id;
    whom.replaces_data = before.replaces_data;
    whom.first_copy = before.first_copy;
  } else if (before.partial() && c.server.source().has_whole_copy()) {
    return c.fail("LOADING a whole copy of the followed server is being loaded: try again soon");
  } else if (before.partial() && before.replaces_data) {
    return c.fail(
        "ERR only a part of the new copy is here. The member that was primary has all of it, so "
        "SHARD HANDOVER to it; or FLUSHALL first, to go on without data");
  } else if (before.partial()) {  // a part is of no use
    for (int db = 0; db < kDbCount; ++db) c.emit(Effect::flush_db(static_cast<DbId>(db)));
  }
  c.emit(Effect::remember(whom.decide()));
  c.server.source().look();
  c.reply.ok();
}

// It names its connections so. Whom it makes a replica, clients have left for another master: who
// would stay one for the sake of its keys would be a second.
bool is_sentinel(const CommandContext& c) {
  return c.client.settings.name.starts_with("sentinel-");
}

// This catches the plain cases at once. RedisSource::refuse_circle() catches the others later.
bool has_its_data_from_here(CommandContext& c, const Followed& whom) {
  const std::string host = whom.host == "localhost" ? "127.0.0.1" : whom.host;
  const auto is_it = [&](const auto& at) { return at.host == host && at.port == whom.port; };
  return is_it(c.client.conn().local()) ||
         std::ranges::any_of(c.server.front().clients().addresses(), is_it) ||
         std::ranges::any_of(connected_copies(c.server), is_it);
}

void replica_of(CommandContext& c) {
  const RedisSource& source = c.server.source();
  if (c.is(1, "NO") && c.is(2, "ONE")) {
    return source.follows() ? follow(c, {}) : c.reply.ok();
  }
  Followed whom;
  whom.host = c.args[1];
  if (parse_number(c.args[2], &whom.port) != std::errc() || whom.port == 0) {
    return c.fail("ERR Invalid master port");
  }
  const Shard* only = c.server.shards().only();
  if (only == nullptr) {
    return c.fail("ERR a cluster cannot follow another server: use `holdfast import --follow`");
  }
  if (!only->serves() || !only->accepts_writes()) {
    return c.fail("ERR only the primary of a group can follow another server");
  }
  if (source.follows()) {
    const Followed& at = source.stream().at;
    if (at.host == whom.host && at.port == whom.port) {
      return c.reply.simple("OK Already connected to specified master");
    }
  }
  if (!c.keyspace().catalog().feeds().empty() && !source.follows()) {
    return c.fail("ERR this server has feeds, whose streams a copy would replace: FEED DROP first");
  }
  const uint64_t keys = count_all_keys(c);
  if (keys > 0 && !source.follows()) {
    // After a partition, the replica that a Sentinel has promoted can still seem connected.
    if (!is_sentinel(c) && has_its_data_from_here(c, whom)) {
      return c.fail(
          "ERR that is this server, or one of its replicas: to change places with a replica, use "
          "FAILOVER");
    }
    if (!source.sets_aside() && !is_sentinel(c)) {
      return c.fail(
          "ERR this server has keys, and cannot set them aside before a copy of the other replaces "
          "them: FLUSHALL first");
    }
    log_warning("this server becomes a replica: a copy will replace its keys",
                {{"keys", keys}, {"host", whom.host}, {"port", uint64_t{whom.port}}});
  }
  follow(c, std::move(whom));
}

constexpr CommandSpec kReplicationCommands[] = {
    kServerRows.in(kCatAdmin | kCatDangerous)
        .row("role", 1, kNoScript | kLoading | kStale | kFast, {}, role, "2.8.12", "O(1)",
             "Returns the replication role."),
    kServerRows.row("replicaof", 3, kAdmin | kNoScript | kStale | kNoAsyncLoading, {}, replica_of,
                    "5.0.0", "O(1)",
                    "Configures a server as replica of another, or promotes it to a master.",
                    "<host port | NO ONE>"),
    kServerRows.row(
        "slaveof", 3, kAdmin | kNoScript | kStale | kNoAsyncLoading, {}, replica_of, "1.0.0",
        "O(1)", "Sets a Redis server as a replica of another, or promotes it to being a master.",
        "<host port | NO ONE>"),
};

}  // namespace

std::span<const CommandSpec> replication_commands() { return kReplicationCommands; }

}  // namespace holdfast
