// What servers that follow this one ask for, as Redis has it: SYNC, PSYNC and REPLCONF, which the
// stream of a followed server uses too; and FAILOVER, which gives them the lead.
#include <algorithm>
#include <string>

#include "base/text/parse_number.h"
#include "base/text/plain_text.h"
#include "base/text/quoted.h"
#include "options/option_kinds.h"
#include "options/option_lists.h"
#include "replica/consensus/forks.h"
#include "replica/replica.h"
#include "replica/shard.h"
#include "server/commands/arguments.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/copies.h"
#include "server/server.h"
#include "server/session.h"
#include "server/sync/failover.h"
#include "server/sync/followers.h"
#include "server/sync/redis_source.h"
#include "store/effects/entry_text.h"

namespace holdfast {
namespace {

// --- a copy, and the stream behind it ---

// It begins with the deployment's identity, by which a standby knows its source in a new stream.
std::string new_stream_id(Server& server) {
  constexpr size_t kDigits = 40;
  Random& random = server.random();
  std::string id = hex16(random.next()) + hex16(random.next()) + hex16(random.next());
  if (const Identity identity = server.hooks().belonging().identity; identity != 0) {
    id.replace(0, Followed::kDeploymentDigits, hex16(identity));
  }
  return id.substr(0, kDigits);
}

Follower& follower_of(Session& session) {
  if (session.follower == nullptr) session.follower = std::make_shared<Follower>();
  return *session.follower;
}

// Those that are served here; of several, the one that it has named.
std::vector<Shard*> wanted_shards(CommandContext& c) {
  std::vector<Shard*> served = c.server.shards().served();
  const auto wanted = follower_of(session_of(c)).terms.shard;
  std::erase_if(served, [&](Shard* shard) {
    const bool has_all = shard->serves() || shard->shows_committed();
    return !has_all || (wanted && shard->id() != *wanted);
  });
  return served;
}

// What a Redis takes for "later".
bool may_be_followed(CommandContext& c) {
  if (session_of(c).follower != nullptr && session_of(c).follower->begun())
    return false;  // as Redis does
  if (!c.may_block()) return refuse(c, "ERR " + c.command.full_name + " is not allowed here");
  if (wanted_shards(c).empty() || c.server.source().has_part_of_copy()) {
    return refuse(c, "NOMASTERLINK this server has no data to send now: replicate the primary");
  }
  return true;
}

void copy_to(CommandContext& c) {
  Follower& follower = follower_of(session_of(c));
  std::vector<Shard*> served = wanted_shards(c);
  c.bind_all(*served.front());
  follower.copy(std::move(served), new_stream_id(c.server));
  c.server.followers().add(session_of(c).follower, c.client.id());
  if (!follower.terms.silent) c.reply.simple("FULLRESYNC " + follower.id() + " 0");
}

// What the copy is to have, of all that there may be.
bool take_filter(CommandContext& c, std::string_view words, FollowerTerms* terms) {
  terms->keys = terms->functions = false;
  for (const std::string_view word : kinds::split_words(words)) {
    terms->functions = equals_ignoring_case(word, "functions");
    if (terms->functions) continue;
    return refuse(c, "ERR Unsupported rdb-filter-only option: " + std::string(word));
  }
  return true;
}

// One option of REPLCONF, with its value behind it. False when an error was replied.
bool take_term(CommandContext& c, size_t i, FollowerTerms* terms) {
  const std::string_view value = c.args[i + 1];
  bool is_number = true;
  if (c.is(i, "listening-port")) {
    terms->is_import = value == "-1";
    is_number = terms->is_import || parse_number(value, &terms->port) == std::errc();
  } else if (c.is(i, "ip-address")) {
    terms->host = value;
  } else if (c.is(i, "capa")) {  // those that are not known are for another server
    terms->reads_to_mark = terms->reads_to_mark || c.is(i + 1, "eof");
    terms->fields_expire = terms->fields_expire || c.is(i + 1, "field-expiry");
    terms->drops_expiries = terms->drops_expiries || c.is(i + 1, "no-field-expiry");
    terms->wants_whole = terms->wants_whole || c.is(i + 1, "whole");
    terms->notes = terms->notes || c.is(i + 1, "notes");
    terms->continuous = terms->continuous || c.is(i + 1, "continuous");
    terms->moves = terms->moves || c.is(i + 1, "moves");
  } else if (c.is(i, "rdb-only")) {
    terms->copy_only = value == "1";
  } else if (c.is(i, "rdb-filter-only")) {
    return take_filter(c, value, terms);
  } else if (c.is(i, "shard")) {
    is_number = parse_number(value, &terms->shard.emplace()) == std::errc();
  } else if (c.is(i, "behind")) {
    if (!parse_position(value, &terms->behind.emplace())) {
      return refuse(c, "ERR an entry is EPOCH:SEQ:CRC");
    }
  } else if (c.is(i, "version")) {  // Only Valkey sends it, as in "9.1.0".
    int major = 0;
    (void)parse_number(value.substr(0, value.find('.')), &major);
    terms->valkey_9 = major >= 9;
  } else {
    return refuse(c, "ERR Unrecognized REPLCONF option: " + std::string(c.args[i]));
  }
  return is_number || refuse(c, errors::kNotInteger);
}

// A backup must not go on with a fork of the log that it has, such as that of a clone. Without
// durability, any crash makes a fork, and the backup then takes a new copy.
bool continues_backup(CommandContext& c, const LogPosition& end) {
  if (end.seq == 0 || c.options().durability != Durability::kAlways) return true;
  const std::vector<Shard*> wanted = wanted_shards(c);
  if (wanted.empty()) return refuse(c, "TRYAGAIN this server does not serve that shard now");
  Shard& shard = *wanted.front();
  const LogTail& log = shard.replica()->core().tail();
  if (end.seq <= log.last().seq && !has_forked(log, log.last(), end)) return true;
  const bool is_primary = shard.accepts_writes() && shard.holds_lease();
  return refuse(c, is_primary ? kLogHasForked : "TRYAGAIN this copy of the shard may be behind");
}

// What it says before, and while it follows.
void replconf_of_follower(CommandContext& c) {
  if (c.is(1, "ACK") && c.argc() > 2) {  // which has no answer
    uint64_t offset = 0, synced = 0;
    const bool syncs = c.argc() > 4 && c.is(3, "FACK");
    if (syncs && parse_number(c.args[4], &synced) != std::errc()) synced = 0;
    if (session_of(c).follower != nullptr && parse_number(c.args[2], &offset) == std::errc()) {
      session_of(c).follower->confirmed(offset, synced, c.server.clock().mono());
    }
    return;
  }
  if (c.argc() % 2 == 0) return c.fail();
  FollowerTerms& terms = follower_of(session_of(c)).terms;
  for (size_t i = 1; i < c.argc(); i += 2) {
    if (!take_term(c, i, &terms)) return;
  }
  if (terms.notes && terms.behind && !continues_backup(c, *terms.behind)) return;
  c.reply.ok();
}

// What the stream of a followed server says of itself.
void replconf(CommandContext& c) {
  if (!c.server.source().is_stream(c.origin.source.get())) return replconf_of_follower(c);
  if (c.shard().failed()) return c.reply.ok();
  RedisSource& source = c.server.source();
  uint64_t offset = 0;
  if (c.is(1, "GETACK")) {
    source.tell_soon();
  } else if (c.is(1, "COPY-BEGINS")) {
    c.client.settings.db = 0;
    source.copy_begins(c.shard());
  } else if (c.is(1, "COPY-ENDS") && c.argc() == 4 &&
             parse_number(c.args[3], &offset) == std::errc()) {
    c.client.settings.db = 0;
    source.copy_ends(c.shard(), c.args[2], offset);
  } else if (c.is(1, "PRIMARY") && c.argc() == 4) {
    source.referred(c.shard(), c.args[2], c.args[3]);
  } else if (c.is(1, "CONTINUES")) {
    source.continues(c.shard(), c.argc() > 2 ? c.args[2] : std::string_view());
  }
  c.reply.ok();
}

// `redis-cli --rdb`, and servers older than PSYNC.
void follower_sync(CommandContext& c) {
  if (!may_be_followed(c)) return;
  follower_of(session_of(c)).terms.silent = true;
  copy_to(c);
}

// The followed server gives this one the lead, as far as it is: it is the one that follows then.
void take_over(CommandContext& c) {
  const RedisSource& source = c.server.source();
  if (!source.follows()) return c.fail("ERR PSYNC FAILOVER can't be sent to a master.");
  const Followed at = source.stream().at;
  uint64_t next = 0;
  if (at.master_id != c.args[1]) {
    return c.fail("ERR PSYNC FAILOVER replid must match my replid.");
  }
  // It may not know that its last questions have come.
  const bool same = parse_number(c.args[2], &next) == std::errc() && next <= at.offset + 1 &&
                    next > source.stream().changed_offset;
  if (same && at.left_out + at.failed > 0) {
    return c.fail(
        "ERR this replica lacks some of the data: see holdfast status. To promote it anyway, stop "
        "the writers and send it REPLICAOF NO ONE");
  }
  Followed nobody;
  nobody.decision = at.decision;
  c.emit(Effect::remember(nobody.decide()));
  c.server.source().look();
  if (!same) return copy_to(c);  // it was forced to, or this server has more than that
  const std::string id = new_stream_id(c.server);
  follower_of(session_of(c)).go_on({&c.shard()}, id, next - 1);
  c.server.followers().add(session_of(c).follower, c.client.id());
  c.reply.simple("CONTINUE " + id);
}

// PSYNC id offset [FAILOVER]
void psync(CommandContext& c) {
  if (!may_be_followed(c)) return;
  if (c.argc() > 3 && c.is(3, "FAILOVER")) return take_over(c);
  Follower& follower = follower_of(session_of(c));
  if (follower.terms.behind) {
    const std::string id = new_stream_id(c.server);
    if (!follower.go_on_behind(*wanted_shards(c).front(), id)) return copy_to(c);
    c.server.followers().add(session_of(c).follower, c.client.id());
    return c.reply.simple("CONTINUE " + id);
  }
  uint64_t next = 0;
  const std::shared_ptr<Follower> known = c.server.followers().find(c.args[1]);
  if (known != nullptr && !c.server.followers().is_another(*known, c.client, follower.terms.port) &&
      parse_number(c.args[2], &next) == std::errc() && next > 0 &&
      known->resume(next - 1, c.client)) {
    known->terms = follower_of(session_of(c)).terms;
    session_of(c).follower = known;
    return c.server.followers().add(session_of(c).follower, c.client.id());
  }
  copy_to(c);
}

// --- FAILOVER ---

// False, and the reason is replied.
bool parse_failover(CommandContext& c, Failover::Plan& plan, bool* aborts) {
  for (size_t i = 1; i < c.argc(); ++i) {
    const size_t more = c.argc() - 1 - i;
    if (c.is(i, "ABORT")) {
      *aborts = true;
    } else if (c.is(i, "FORCE")) {
      plan.forced = true;
    } else if (c.is(i, "TIMEOUT") && more >= 1) {
      if (!c.integer(++i, &plan.timeout_ms)) return false;
      if (plan.timeout_ms <= 0) return refuse(c, "ERR FAILOVER timeout must be greater than 0");
    } else if (c.is(i, "TO") && more >= 2 && plan.host.empty()) {
      plan.host = c.args[i + 1];
      int64_t port = 0;
      if (!c.integer_between(i + 2, 1, UINT16_MAX, &port)) return false;
      plan.port = static_cast<uint16_t>(port);
      i += 2;
    } else {
      return refuse(c);
    }
  }
  if (plan.forced && (plan.timeout_ms == 0 || plan.host.empty())) {
    return refuse(c,
                  "ERR FAILOVER with force option requires both a timeout and target HOST and IP.");
  }
  return true;
}

bool has_feeds_or_devices(CommandContext& c) {
  const auto has_some = [](const Devices* all) { return all != nullptr && all->count() > 0; };
  return !c.shard().keyspace().catalog().feeds().empty() ||
         std::ranges::any_of(c.server.hooks().devices(), has_some);
}

void follower_failover(CommandContext& c) {
  Failover::Plan plan;
  bool aborts = false;
  if (!parse_failover(c, plan, &aborts)) return;
  Failover& running = c.server.failover();
  if (aborts) {
    if (!running.waits()) return c.fail("ERR No failover in progress.");
    running.abort("FAILOVER ABORT");
    return c.reply.ok();
  }
  if (c.server.shards().in_cluster()) {
    return c.fail("ERR FAILOVER not allowed in cluster mode. SHARD HANDOVER changes a primary.");
  }
  if (c.server.follows()) return c.fail("ERR FAILOVER is not valid when server is a replica.");
  if (running.waits()) return c.fail("ERR FAILOVER already in progress.");
  if (master_of(c.server)) {
    return c.fail(
        "ERR FAILOVER needs the primary of this group: send it there, or SHARD HANDOVER to this "
        "member first");
  }
  const auto followers = c.server.followers().connected();
  if (followers.empty()) return c.fail("ERR FAILOVER requires connected replicas.");
  if (!plan.forced && has_feeds_or_devices(c)) {
    return c.fail(
        "ERR FAILOVER would leave this server's feeds, WAL devices or volumes behind, because a "
        "replica does not get them. Use FORCE to go on without them");
  }
  for (const Followers::Connected& one : followers) {
    const uint16_t port = one.follower->terms.port;
    if (port == 0) continue;  // a tool
    if (!plan.host.empty() && (plan.host != one.host() || plan.port != port)) continue;
    if (one.follower->copies()) return c.fail("ERR FAILOVER target replica is not online.");
    const std::string values = one.follower->modules.needed(FollowerModules::Support::kMissing);
    if (!values.empty() && !plan.forced) {
      return c.fail("ERR FAILOVER target replica has no module for " + values +
                    ", so it lacks those keys. Use FORCE to go on without them");
    }
    plan.host = one.host();
    plan.port = port;
    running.begin(c.shard(), one.follower, std::move(plan));
    return c.reply.ok();
  }
  c.fail("ERR FAILOVER target HOST and PORT is not a replica.");
}

constexpr CommandSpec kFollowerCommands[] = {
    kServerRows.row("failover", -1, kAdmin | kNoScript | kStale, {}, follower_failover, "6.2.0",
                    "O(1)", "Starts a coordinated failover from a server to one of its replicas.",
                    "[TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]"),
    kServerRows.row("sync", -1, kAdmin | kNoScript | kNoMulti | kNoAsyncLoading, {}, follower_sync,
                    "1.0.0", "O(N) where N is the number of keys",
                    "An internal command used in replication."),
    kServerRows.row("psync", -3, kAdmin | kNoScript | kNoMulti | kNoAsyncLoading, {}, psync,
                    "2.8.0", "O(1)", "An internal command used in replication."),
    kServerRows.row("replconf", -1, kAdmin | kNoScript | kLoading | kStale | kAllowBusy, {},
                    replconf, "3.0.0", "O(1)",
                    "An internal command for configuring the replication stream."),
};

}  // namespace

std::span<const CommandSpec> follower_commands() { return kFollowerCommands; }

}  // namespace holdfast
