// Commands on whole keys, whatever their value: DEL, UNLINK, EXISTS, TYPE, TOUCH, RENAME, COPY,
// MOVE and OBJECT.
//
// What must hold: a value is written to its new key before the old key is erased, in one entry, so
// that no crash loses it; a key that is renamed to itself is left alone.
#include <algorithm>
#include <array>
#include <limits>
#include <string_view>

#include "base/mutant.h"
#include "server/commands/data/values.h"
#include "server/commands/families.h"
#include "server/commands/within.h"
#include "server/request/needs.h"
#include "server/server.h"
#include "store/glob.h"
#include "store/parts/in_parts.h"

namespace holdfast {
namespace {

constexpr std::string_view kNotFrequencies =
    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that "
    "when switching between policies at runtime LRU and LFU data will take some time to adjust.";
constexpr std::string_view kNotIdleTimes =
    "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when "
    "switching between policies at runtime LRU and LFU data will take some time to adjust.";

// Redis shares one object for each of the integers below, and says so in OBJECT REFCOUNT.
constexpr int64_t kSharedIntegers = 10000;
constexpr int64_t kSharedReferences = std::numeric_limits<int32_t>::max();

// Looks at a key as a read that is no use of it and of which nobody is told.
Object* find_unnoticed(CommandContext& c, const KeyRef& key) {
  Object* object = c.find_write(key);
  ServerStats& stats = c.server.stats();
  ++(object == nullptr ? stats.keyspace_misses : stats.keyspace_hits);
  return object;
}

// The number of a logical database in argument `i`; replies with the error and returns false when
// it is none.
bool database_argument(CommandContext& c, size_t i, int* db) {
  int64_t number;
  if (!c.integer_between(i, INT32_MIN, INT32_MAX, &number)) return false;
  if (number < 0 || number >= kDbCount) return refuse(c, errors::kDbIndex);
  *db = static_cast<int>(number);
  return true;
}

// Writes a copy of `source`, expiry included, to another key. REQUIRES: the keys differ.
// `replaces`: there is one, which counts as deleted, and the key as new.
void put_copy(CommandContext& c, const Object& source, DbId db, const KeyRef& key, bool replaces) {
  IntScratch scratch;
  std::string encoded;
  if (source.is_collection()) {
    expect_room_for(source);
    if (PagedTable* paged = paged_table(&source)) paged->load_all();
    collection_type(source.type()).encode(source.collection(), &encoded);
  }
  c.put_value(db, key, source.type(), source.is_collection() ? encoded : source.string(scratch),
              source.expire_at_ms());
  if (replaces) c.notify(NotifyClass::kNew, "new", db, key);
}

void del_command(CommandContext& c) {
  int64_t erased = 0;
  visit_keys(c, 1, c.argc(), 1, [&](size_t, const KeyRef& key) {
    if (c.find_write(key) == nullptr) return;
    delete_key(c, key);
    ++erased;
  });
  c.reply.integer(erased);
}

void exists_command(CommandContext& c) {
  int64_t found = 0;
  for (size_t i = 1; i < c.argc(); ++i) found += find_untouched(c, i) != nullptr ? 1 : 0;
  c.reply.integer(found);
}

void touch_command(CommandContext& c) {
  int64_t touched = 0;
  for (size_t i = 1; i < c.argc(); ++i) {
    Object* object = c.find_read(c.key(i));
    if (object == nullptr) continue;
    c.keyspace().use_clock().note_use(*object);  // even under CLIENT NO-TOUCH
    ++touched;
  }
  c.reply.integer(touched);
}

void type_command(CommandContext& c) {
  const Object* object = find_untouched(c, 1);
  c.reply.simple(object == nullptr ? "none" : type_name(object->type()));
}

// Whether the log can name the value instead of holding it. A feed needs the value of each key that
// it tells of, and so do the branches of a transaction over several slots.
bool can_log_names(const Shards& shards, Shard& shard, int db, const Object& object,
                   const KeyRef& from, const KeyRef& to) {
  const Keyspace& keyspace = shard.keyspace();
  const bool is_large =
      in_parts(object, keyspace.parts(), keyspace.limits()) ||
      (object.is_collection() && object.memory() >= keyspace.limits().large_bytes);
  if (!is_large) return false;
  if (shards.spreads(db) && from.slot != to.slot) return false;
  const Feeds& feeds = keyspace.catalog().feeds();
  return std::ranges::none_of(std::array{from.bytes, to.bytes}, [&](std::string_view key) {
    const auto matches = [key](const Feed& feed) { return glob_match(feed.pattern, key); };
    return is_feed(feeds, keyspace.physical(db), key) || std::ranges::any_of(feeds, matches);
  });
}

bool is_too_large_to_log(const Object& object, Keyspace& keyspace) {
  constexpr uint64_t kMaxBytes = Shard::kMaxEntryBytes / 4;
  const Parts* pages = any_pages_of(object);
  if (pages == nullptr) return object.memory() > kMaxBytes;
  return pages->bytes() > kMaxBytes || !keyspace.parts().has_room(pages->bytes());
}

// While the shard is being copied, the log has to hold the value (N2), so a very large one waits
// instead. A standby that waits falls behind, and does so only for a value that it cannot log.
void rename_needs(Needs& n) {
  constexpr uint64_t kVeryLarge = 16;  // times the size from which values are in parts
  const auto is_copied = [](Shard& shard) { return shard.keyspace().renames().has_copies(); };
  if (!n.shards.any(is_copied) || mutant(Mutant::kRenameWhileCopied)) return;
  const Needs::Found from = n.find(1), to = n.find(2);
  if (from.object == nullptr || from.object->cold() || from.shard != to.shard ||
      from.object == to.object || !is_copied(*from.shard) ||
      !can_log_names(n.shards, *from.shard, n.db, *from.object, from.key, to.key)) {
    return;
  }
  Keyspace& keyspace = from.shard->keyspace();
  n.awaits_copies |= n.caller == Needs::Caller::kSource
                         ? is_too_large_to_log(*from.object, keyspace)
                         : n.caller == Needs::Caller::kClient &&
                               from.object->memory() > kVeryLarge * keyspace.limits().large_bytes;
}

void renamenx_needs(Needs& n) {
  if (n.find(2).object == nullptr) rename_needs(n);
}

// Gives the value to the key `to`, which `replaces` says is there.
void give_value(CommandContext& c, const Object& object, const KeyRef& from, const KeyRef& to,
                bool replaces) {
  const bool by_name =
      !c.origin.is_trial &&
      (!c.keyspace().renames().has_copies() || mutant(Mutant::kRenameWhileCopied)) &&
      can_log_names(c.server.shards(), c.shard(), c.client.settings.db, object, from, to);
  if (!by_name) return put_copy(c, object, c.db(), to, replaces);
  c.emit(Effect::rename(c.db(), from.bytes, to, object.type()));
  if (replaces) c.notify(NotifyClass::kNew, "new", to);
}

void rename(CommandContext& c, bool only_to_new) {
  const KeyRef from = c.key(1);
  const KeyRef to = c.key(2);
  const Object* object = c.find_write(from);
  if (object == nullptr) return c.fail(errors::kNoSuchKey);
  const bool same = from.bytes == to.bytes;
  const bool exists = same || c.find_write(to) != nullptr;
  const bool taken = only_to_new && exists;
  if (!same && !taken) {
    give_value(c, *object, from, to, exists);
    c.erase(from);
    c.notify_generic("rename_from", from);
    c.notify_generic("rename_to", to);
  }
  if (only_to_new) {
    c.reply.integer(taken ? 0 : 1);
  } else {
    c.reply.ok();
  }
}

void rename_command(CommandContext& c) { rename(c, false); }

void renamenx_command(CommandContext& c) { rename(c, true); }

void copy_command(CommandContext& c) {
  bool replace = false;
  int target = c.client.settings.db;
  for (size_t i = 3; i < c.argc(); ++i) {
    if (c.is(i, "replace")) {
      replace = true;
    } else if (c.is(i, "db") && i + 1 < c.argc()) {
      if (!database_argument(c, ++i, &target)) return;
    } else {
      return c.fail();
    }
  }
  if (target != c.client.settings.db && !may_span_databases(c, "Copying to another database"))
    return;
  const KeyRef from = c.key(1);
  const KeyRef to = c.key(2);
  const DbId db = c.keyspace().physical(target);
  if (db == c.db() && from.bytes == to.bytes) return c.fail(errors::kSameObject);
  const Object* object = c.find_read(from);
  const bool exists = object != nullptr && c.find_write(db, to) != nullptr;
  const bool copies = object != nullptr && (!exists || replace);
  if (copies) {
    put_copy(c, *object, db, to, exists);
    c.notify(NotifyClass::kGeneric, "copy_to", db, to);
  }
  c.reply.integer(copies ? 1 : 0);
}

void move_command(CommandContext& c) {
  if (!may_span_databases(c, "MOVE")) return;
  int target;
  if (!database_argument(c, 2, &target)) return;
  const DbId db = c.keyspace().physical(target);
  if (db == c.db()) return c.fail(errors::kSameObject);
  const KeyRef key = c.key(1);
  const Object* object = c.find_write(key);
  const bool moves = object != nullptr && c.find_write(db, key) == nullptr;
  if (moves) {
    put_copy(c, *object, db, key, false);
    c.erase(key);
    c.notify_generic("move_from", key);
    c.notify(NotifyClass::kGeneric, "move_to", db, key);
  }
  c.reply.integer(moves ? 1 : 0);
}

// --- OBJECT ---

// The object of OBJECT's key; replies null when there is none.
const Object* inspected(CommandContext& c) {
  const Object* object = find_unnoticed(c, c.key(2));
  if (object == nullptr) c.reply.null();
  return object;
}

void object_encoding_needs(Needs& n) {
  const Object* object = n.find(2).object;
  if (object != nullptr && object->is_collection()) n.value(2);
}

void object_encoding(CommandContext& c) {
  const Object* object = inspected(c);
  if (object == nullptr) return;
  // Of a string on the device its size tells enough.
  if (object->cold() && object->is_collection()) object = c.find_value(c.key(2));
  c.reply.bulk(object->encoding_name());
}

void object_refcount(CommandContext& c) {
  const Object* object = inspected(c);
  if (object == nullptr) return;
  int64_t value;
  const bool shared = object->encoding() == Encoding::kInt && object->integer(&value) &&
                      value >= 0 && value < kSharedIntegers;
  c.reply.integer(shared ? kSharedReferences : 1);
}

void object_idletime(CommandContext& c) {
  const Object* object = inspected(c);
  if (object == nullptr) return;
  if (counts_uses(c.options().memory_policy)) return c.fail(kNotIdleTimes);
  c.reply.integer(c.keyspace().use_clock().idle_seconds(object->access()));
}

void object_freq(CommandContext& c) {
  const Object* object = inspected(c);
  if (object == nullptr) return;
  if (!counts_uses(c.options().memory_policy)) return c.fail(kNotFrequencies);
  c.reply.integer(c.keyspace().use_clock().frequency(object->access()));
}

constexpr KeySpec kObjectKey = KeySpec::range(kKeyRO, 2, 2);

constexpr CommandSpec kObjectSubcommands[] = {
    kGenericRows
        .row("encoding", 3, kReadonly, {kObjectKey}, object_encoding, "2.2.3", "O(1)",
             "Inspect the internal encoding of a Redis object", "key")
        .needing(object_encoding_needs),
    kGenericRows.row("freq", 3, kReadonly, {kObjectKey}, object_freq, "4.0.0", "O(1)",
                     "Get the logarithmic access frequency counter of a Redis object", "key"),
    kGenericRows.help("6.2.0"),
    kGenericRows.row("idletime", 3, kReadonly, {kObjectKey}, object_idletime, "2.2.3", "O(1)",
                     "Get the approximate time in seconds since a Redis object was last accessed",
                     "key"),
    kGenericRows.row("refcount", 3, kReadonly, {kObjectKey}, object_refcount, "2.2.3", "O(1)",
                     "Get the number of references to the value of the key", "key"),
};

constexpr int kRemoved = kKeyRM | kKeyDelete;

constexpr CommandSpec kKeyCommands[] = {
    kGenericRows
        .row("copy", -3, kWrite | kDenyOom | kReachesOut,
             {kReadsKey, KeySpec::range(kKeyOW | kKeyUpdate, 2, 2)}, copy_command, "6.2.0",
             "O(N) worst case for collections, where N is the number of nested items. O(1) "
             "for string values.",
             "Copy a key", "source destination [DB destination-db] [REPLACE]")
        .needing(needs_whole_tables),
    kGenericRows.row("del", -2, kWrite, {KeySpec::range(kRemoved, 1, -1)}, del_command, "1.0.0",
                     "O(N) where N is the number of keys that will be removed. When a key to "
                     "remove holds a value other than a string, the individual complexity for this "
                     "key is O(M) where M is the number of elements in the list, set, sorted set "
                     "or hash. Removing a single key that holds a string value is O(1).",
                     "Delete a key", "key [key ...]"),
    kGenericRows.row("exists", -2, kReadonly | kFast, {KeySpec::range(kKeyRO, 1, -1)},
                     exists_command, "1.0.0", "O(N) where N is the number of keys to check.",
                     "Determine if a key exists", "key [key ...]"),
    kGenericRows
        .row("move", 3, kWrite | kFast | kReachesOut, {kChangesKey}, move_command, "1.0.0", "O(1)",
             "Move a key to another database", "key db")
        .needing(needs_whole_tables),
    kGenericRows.container("object", kObjectSubcommands, "2.2.3",
                           "A container for object introspection commands"),
    kGenericRows
        .row("rename", 3, kWrite, {kTakesFromKey, KeySpec::range(kKeyOW | kKeyUpdate, 2, 2)},
             rename_command, "1.0.0", "O(1)", "Rename a key", "key newkey")
        .needing(rename_needs),
    kGenericRows
        .row("renamenx", 3, kWrite | kFast,
             {kTakesFromKey, KeySpec::range(kKeyOW | kKeyInsert, 2, 2)}, renamenx_command, "1.0.0",
             "O(1)", "Rename a key, only if the new key does not exist", "key newkey")
        .needing(renamenx_needs),
    kGenericRows.row(
        "touch", -2, kReadonly | kFast, {KeySpec::range(kKeyRO, 1, -1)}, touch_command, "3.2.1",
        "O(N) where N is the number of keys that will be touched.",
        "Alters the last access time of a key(s). Returns the number of existing keys specified.",
        "key [key ...]"),
    kGenericRows.row("type", 2, kReadonly | kFast, {kLooksAtKey}, type_command, "1.0.0", "O(1)",
                     "Determine the type stored at key", "key"),
    kGenericRows.row("unlink", -2, kWrite | kFast, {KeySpec::range(kRemoved, 1, -1)}, del_command,
                     "4.0.0",
                     "O(1) for each key removed regardless of its size. Then the command does O(N) "
                     "work in a different thread in order to reclaim memory, where N is the number "
                     "of allocations the deleted objects where composed of.",
                     "Delete a key asynchronously in another thread. Otherwise it is just as DEL, "
                     "but non blocking.",
                     "key [key ...]"),
};

}  // namespace

const Object* find_untouched(CommandContext& c, size_t i) {
  const KeyRef key = c.key(i);
  const Object* object = find_unnoticed(c, key);
  if (object == nullptr) c.notify(NotifyClass::kKeyMiss, "keymiss", key);
  return object;
}

std::string_view type_name(ObjectType type) {
  switch (type) {
    case ObjectType::kString:
      return "string";
    case ObjectType::kList:
      return "list";
    case ObjectType::kSet:
      return "set";
    case ObjectType::kZset:
      return "zset";
    case ObjectType::kHash:
      return "hash";
    case ObjectType::kStream:
      return "stream";
    case ObjectType::kDocument:
      return "ReJSON-RL";
    case ObjectType::kBloom:
      return "MBbloom--";
  }
  HF_ASSERT(false);
}

std::span<const CommandSpec> key_commands() { return kKeyCommands; }

}  // namespace holdfast
