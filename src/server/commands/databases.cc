// Commands on whole databases: counting, listing, swapping and emptying them. Of a cluster's node
// that is what it serves, or after READONLY what it is listed as a replica of.
//
// What must hold: a reply that shows (or depends on) a whole database waits for its newest change;
// a key that has expired is in no listing, though DBSIZE counts it until it is erased, as Redis's
// does; a key that may yet be prolonged has not expired; emptying a database that is empty changes
// nothing.
#include <bitset>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "resp/command_table.h"
#include "server/commands/data/collection_scan.h"
#include "server/commands/families.h"
#include "server/commands/within.h"
#include "server/context.h"
#include "server/cross_shard/obstacles.h"
#include "server/server.h"
#include "server/session.h"
#include "server/sync/followers.h"
#include "server/sync/redis_source.h"
#include "store/glob.h"
#include "store/scan_cursor.h"

namespace holdfast {
namespace {

// Expired keys that RANDOMKEY draws before it looks for a live one in order.
constexpr int kRandomTries = 100;

// A transaction over shards runs at the time at which it began, so it may still prolong a key that
// has come due under its lock. A trial's own locks never count, as it goes by that same time.
bool may_be_prolonged(const CommandContext& c, const Object& object) {
  const Shards& shards = c.server.shards();
  if (!may_meet_locks(shards, {.everywhere = true})) return false;
  const KeyRef key = shards.key(object.key());
  const Shard* shard = shards.of_slot(owning_slot(c.db(), key.slot));
  return shard != nullptr && shard->locks().is_held_before(c.db(), key, object.expire_at_ms());
}

bool expired_key(const CommandContext& c, const Object& object) {
  return object.expire_at_ms() != 0 && object.expire_at_ms() <= c.now_ms &&
         !may_be_prolonged(c, object);
}

using Listed = std::vector<Shard*>;

// Nothing, and the error is replied, if keys would be missing. A branch of a transaction over
// shards speaks only for its own shard.
std::optional<Listed> listed_shards(CommandContext& c) {
  if (c.origin.is_trial) return Listed{&c.shard()};
  std::optional<Listed> listed = c.server.router().shards_to_list(
      c.client.settings.reads_backups && c.within == nullptr, c.client.library_name);
  if (!listed) c.fail(errors::kNotServed);
  return listed;
}

void dbsize_command(CommandContext& c) {
  const Shards& shards = c.server.shards();
  const std::optional<Listed> listed = listed_shards(c);
  if (!listed) return;
  const std::optional<Within> within = begin_within(c);
  if (!within) return;
  c.observe_database(c.db());
  uint64_t keys = c.within == nullptr ? Shards::size(*listed, c.db()) : 0;
  for (const SlotId slot : within->slots) {
    keys += shards.serving(slot)->keyspace().size_of_slot(c.db(), slot);
  }
  c.reply.integer(static_cast<int64_t>(keys));
}

void keys_command(CommandContext& c) {
  const Shards& shards = c.server.shards();
  const std::optional<Listed> listed = listed_shards(c);
  if (!listed) return;
  const std::optional<Within> within = begin_within(c);
  if (!within) return;
  c.observe_database(c.db());
  const std::string_view pattern = c.args[1];
  const bool all = pattern == "*";
  std::vector<std::string_view> keys;
  const auto visit = [&](const Object& object) {
    if (expired_key(c, object) || !(all || glob_match(pattern, object.key()))) return;
    keys.push_back(object.key());
  };
  uint64_t cursor = 0;
  while (c.within == nullptr) {
    cursor = shards.scan(*listed, c.db(), cursor, [&visit](Object* object) { visit(*object); });
    if (cursor == 0) break;
  }
  for (const SlotId slot : within->slots) {
    visit_slot(shards.serving(slot)->keyspace(), c.db(), slot, visit);
  }
  c.reply.bulks(keys);
}

// --- SCAN ---

constexpr uint32_t type_bit(ObjectType type) { return uint32_t{1} << static_cast<int>(type); }

// A bit for each type that is wanted. An unknown type has no keys.
uint32_t wanted_types(const ScanArguments& scan) {
  if (!scan.type) return ~uint32_t{0};
  for (const ObjectType type :
       {ObjectType::kString, ObjectType::kList, ObjectType::kSet, ObjectType::kZset,
        ObjectType::kHash, ObjectType::kStream, ObjectType::kDocument, ObjectType::kBloom}) {
    if (equals_ignoring_case(*scan.type, type_name(type))) return type_bit(type);
  }
  return 0;
}

uint64_t keys_in_slot(const CommandContext& c, SlotId slot) {
  Shard* shard = c.server.shards().of_slot(owning_slot(c.db(), slot));
  return shard == nullptr ? 0 : shard->keyspace().size_of_slot(c.db(), slot);
}

void reply_scan(CommandContext& c, uint64_t cursor, const std::vector<std::string_view>& keys) {
  c.reply.array(2);
  c.reply.bulk(std::to_string(cursor));
  c.reply.bulks(keys);
}

void scan_command(CommandContext& c) {
  ScanArguments options;
  if (!parse_cursor(c.args[1], &options.cursor)) return c.fail(errors::kInvalidCursor);
  if (!parse_scan_options(c, 2, &options)) return;
  const std::optional<Listed> listed = listed_shards(c);
  if (!listed) return;
  const uint32_t types = wanted_types(options);
  c.observe_database(c.db());
  std::vector<std::string_view> keys;
  uint64_t seen = 0;
  uint64_t cursor = options.cursor;
  const SlotId slot = ScanCursor::slot_of(cursor);
  uint32_t restarts = ScanCursor::restarts_of(cursor);
  if (ScanCursor::is_foreign(cursor, c.server.shards().hash_seed())) {
    if (!restarts_now(restarts, keys_in_slot(c, slot), c.random()))
      return reply_scan(c, cursor, {});
    ++restarts;
  }
  for (uint64_t calls = 0; calls <= options.most_buckets() && cursor != ScanCursor::kEnd; ++calls) {
    const uint64_t before = cursor;
    cursor = c.server.shards().scan(*listed, c.db(), cursor, [&](Object* object) {
      ++seen;
      if ((types & type_bit(object->type())) == 0 || expired_key(c, *object)) return;
      if (options.wants(object->key())) keys.push_back(object->key());
    });
    if (cursor == 0 || cursor == before || seen >= options.count) break;  // before: see kInOrder
  }
  reply_scan(c, ScanCursor::with_restarts(cursor, slot, restarts), keys);
}

// --- RANDOMKEY ---

// The first live key from the beginning of the database; null if all have expired.
const Object* first_live(const CommandContext& c, const Listed& listed) {
  const Object* found = nullptr;
  uint64_t cursor = 0;
  do {
    cursor = c.server.shards().scan(listed, c.db(), cursor, [&](Object* object) {
      if (found == nullptr && !expired_key(c, *object)) found = object;
    });
  } while (cursor != 0 && found == nullptr);
  return found;
}

void randomkey_command(CommandContext& c) {
  const std::optional<Listed> listed = listed_shards(c);
  if (!listed || !begin_within(c)) return;
  c.observe_database(c.db());
  const auto draw = [&] { return Shards::random_object(*listed, c.db(), c.random()); };
  const Object* object = draw();
  for (int i = 0; i < kRandomTries && object != nullptr && expired_key(c, *object); ++i) {
    object = draw();
  }
  if (object != nullptr && expired_key(c, *object)) object = first_live(c, *listed);
  if (object == nullptr) return c.reply.null();
  c.reply.bulk(object->key());
}

// --- SWAPDB, FLUSHDB, FLUSHALL ---

bool is_database(int64_t index) { return index >= 0 && index < kDbCount; }

void swapdb_command(CommandContext& c) {
  if (!may_span_databases(c, "SWAPDB")) return;
  int64_t first;
  int64_t second;
  if (!number_within(c, 1, INT32_MIN, INT32_MAX, "ERR invalid first DB index", &first)) return;
  if (!number_within(c, 2, INT32_MIN, INT32_MAX, "ERR invalid second DB index", &second)) return;
  if (!is_database(first) || !is_database(second)) return c.fail(errors::kDbIndex);
  if (!c.keyspace().catalog().feeds().empty() && !c.from_source()) {
    return c.fail("ERR SWAPDB is not possible while there are feeds: FEED DROP ends them");
  }
  if ((first == 0) != (second == 0) && !c.keyspace().catalog().indexes().empty() &&
      !c.from_source()) {
    return c.fail(
        "ERR SWAPDB of database 0 is not possible while there are indexes: drop them first");
  }
  if (first != second) {
    DbMap map = c.keyspace().catalog().db_map();
    std::swap(map[static_cast<size_t>(first)], map[static_cast<size_t>(second)]);
    static_assert(sizeof map == kDbCount);
    c.emit(Effect::map_databases({reinterpret_cast<const char*>(map.data()), map.size()}));
    c.server.front().tracking().flushed();  // the names mean other keys now
  }
  c.reply.ok();
}

// The streams of feeds stay, with what was not read yet, so each has to fit into one entry.
bool feeds_fit(CommandContext& c) {
  if (c.from_source()) return true;
  for (Shard* shard : c.server.shards().served()) {
    Keyspace& keyspace = shard->keyspace();
    if (keyspace.catalog().feeds().empty()) continue;
    size_t all = 0;
    const SlotSet slots = c.server.shards().slots_of(*shard);
    for (const Feed& feed : keyspace.catalog().feeds()) {
      visit_streams(keyspace, feed, slots,
                    [&all](const std::string&, const Object& stream) { all += stream.memory(); });
      if (all <= FeedWriter::kMostKept) continue;
      return refuse(c, "ERR the streams of the feed '" + feed.name +
                           "' are too large to be kept: XTRIM them first; FEED LIST names them");
    }
  }
  return true;
}

// As in Redis, the indexes go with the keys of database 0.
void drop_indexes(CommandContext& c, Shard& shard) {
  const Catalog& catalog = shard.keyspace().catalog();
  c.observe(shard, catalog.indexes_at());
  while (!catalog.indexes().empty()) {
    shard.emit(Effect::erase_index(std::string(catalog.indexes().begin()->first)));
  }
}

// Whether SYNC or ASYNC was asked for, tables are handed away at once and freed bit by bit.
void database_flush(CommandContext& c, const Within& within, DbId db) {
  c.observe_database(db);  // "it is empty now" must hold even if it was empty before
  const bool followed = !c.server.followers().empty();
  for (Shard* shard : within.shards) {
    const Keyspace& keyspace = shard->keyspace();
    if (db == keyspace.physical(0)) drop_indexes(c, *shard);
    if (keyspace.shown_size(db) == 0) continue;
    if (db != 0 || keyspace.catalog().holdings().part.role == MovePart::kNone) {
      c.server.feeds().flush(*shard, Effect::flush_db(db), followed);
      continue;
    }
    for (const HeldSlots& held : std::vector(keyspace.catalog().holdings().slots)) {
      c.server.feeds().flush(*shard, Effect::empty(0, slots_image(held.slots)), followed);
    }
  }
}

void flushdb_command(CommandContext& c) {
  if (!flush_mode_argument(c, 1) || !feeds_fit(c)) return;
  const std::optional<Within> within = begin_within(c);
  if (!within) return;
  database_flush(c, *within, c.db());
  c.server.front().tracking().flushed();
  c.reply.ok();
}

void flushall_command(CommandContext& c) {
  if (!flush_mode_argument(c, 1) || !feeds_fit(c)) return;
  const std::optional<Within> within = begin_within(c);
  if (!within) return;
  // A database with a feed's stream is flushed fastest when the others are empty, so it comes last.
  std::bitset<kDbCount> has_feed;
  for (Shard* shard : c.server.shards().served()) {
    for (const Feed& feed : shard->keyspace().catalog().feeds()) has_feed.set(feed.db);
  }
  for (const bool last : {false, true}) {
    for (DbId db = 0; db < kDbCount; ++db) {
      if (has_feed[db] == last) database_flush(c, *within, db);
    }
  }
  if (!c.from_source() && c.server.source().copies()) c.server.source().give_up_part(c.shard());
  c.server.front().tracking().flushed();
  c.reply.ok();
}

constexpr CommandSpec kDatabaseCommands[] = {
    kServerRows.in(kCatKeyspace)
        .row("dbsize", 1, kReadonly | kFast, {}, dbsize_command, "1.0.0", "O(1)",
             "Return the number of keys in the selected database"),
    kServerRows.in(kCatKeyspace | kCatDangerous)
        .row("flushall", -1, kWrite, {}, flushall_command, "1.0.0",
             "O(N) where N is the total number of keys in all databases",
             "Remove all keys from all databases", "[ASYNC | SYNC]"),
    kServerRows.in(kCatKeyspace | kCatDangerous)
        .row("flushdb", -1, kWrite, {}, flushdb_command, "1.0.0",
             "O(N) where N is the number of keys in the selected database",
             "Remove all keys from the current database", "[ASYNC | SYNC]"),
    kGenericRows.in(kCatKeyspace | kCatDangerous)
        .row("keys", 2, kReadonly, {}, keys_command, "1.0.0",
             "O(N) with N being the number of keys in the database, under the assumption that the "
             "key names in the database and the given pattern have limited length.",
             "Find all keys matching the given pattern", "pattern"),
    kGenericRows.row("randomkey", 1, kReadonly, {}, randomkey_command, "1.0.0", "O(1)",
                     "Return a random key from the keyspace"),
    kGenericRows.row(
        "scan", -2, kReadonly, {}, scan_command, "2.8.0",
        "O(1) for every call. O(N) for a complete iteration, including enough command calls for "
        "the cursor to return back to 0. N is the number of elements inside the collection.",
        "Incrementally iterate the keys space", "cursor [MATCH pattern] [COUNT count] [TYPE type]"),
    kServerRows.in(kCatKeyspace | kCatDangerous)
        .row("swapdb", 3, kWrite | kFast, {}, swapdb_command, "4.0.0",
             "O(N) where N is the count of clients watching or blocking on keys from both "
             "databases.",
             "Swaps two Redis databases", "index1 index2"),
};

}  // namespace

std::span<const CommandSpec> database_commands() { return kDatabaseCommands; }

}  // namespace holdfast
