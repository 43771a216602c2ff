// Hash commands that set, get and delete fields. Those that have to do with the expiry of fields
// are in hashes_expiry.cc.
#include "server/commands/data/hashes.h"

#include <cmath>
#include <cstdint>
#include <string>
#include <vector>

#include "resp/long_double.h"
#include "server/commands/data/collection_scan.h"
#include "server/commands/data/random_members.h"
#include "server/commands/families.h"
#include "server/request/needs.h"
#include "store/types/hash.h"

namespace holdfast {

// A hash is found cold only if none of its fields is due. A borrowed one is judged by the shard
// that lends it.
LiveFields::LiveFields(const CommandContext& c, const Object* hash) : hash_(hash) {
  if (hash == nullptr || hash->cold()) return;
  HF_ASSERT(hash->type() == ObjectType::kHash);
  finder_ = FieldFinder(hash->collection());
  if (c.has_passed(hash_next_expiry_ms(hash->collection())) && !c.borrows()) due_by_ms_ = c.now_ms;
}

uint64_t LiveFields::size() const {
  return size_of(hash_) - (hides_any() ? hash_count_due(hash_->collection(), due_by_ms_) : 0);
}

std::optional<std::string_view> LiveFields::value(std::string_view field, IntScratch& scratch) {
  if (hides_any() && !expiry(field)) return std::nullopt;
  return finder_.value(field, scratch);
}

std::optional<int64_t> LiveFields::expiry(std::string_view field) {
  const std::optional<int64_t> at_ms = finder_.expiry(field);
  return at_ms && shows(*at_ms) ? at_ms : std::nullopt;
}

namespace {

// --- HSET, HMSET, HSETNX, HDEL ---

void set_fields(CommandContext& c, bool tell_count) {
  if (c.argc() % 2 != 0) return c.fail(wrong_arity(c));
  const Lookup hash = find_to_change(c, 1, ObjectType::kHash);
  if (hash.answered) return;
  const uint64_t before = hash.size();
  std::string& operands = c.operands();
  for (size_t i = 2; i < c.argc(); ++i) put_bytes(operands, c.args[i]);
  c.edit(EffectType::kHashSet, hash.key, operands);
  if (tell_count) {
    c.reply.integer(static_cast<int64_t>(size_now(c, hash.key) - before));
  } else {
    c.reply.ok();
  }
  c.notify(NotifyClass::kHash, "hset", hash.key);
}

void hset_command(CommandContext& c) { set_fields(c, true); }
void hmset_command(CommandContext& c) { set_fields(c, false); }

void put_field(CommandContext& c, EffectType type, const KeyRef& key, std::string_view value) {
  std::string& operands = c.operands();
  put_bytes(operands, c.args[2]);
  put_bytes(operands, value);
  c.edit(type, key, operands);
}

void hsetnx_command(CommandContext& c) {
  const Lookup hash = find_to_change(c, 1, ObjectType::kHash);
  if (hash.answered) return;
  if (LiveFields(c, hash.object).expiry(c.args[2])) return c.reply.integer(0);
  put_field(c, EffectType::kHashSet, hash.key, c.args[3]);
  c.reply.integer(1);
  c.notify(NotifyClass::kHash, "hset", hash.key);
}

void hdel_command(CommandContext& c) {
  remove_members(c, ObjectType::kHash, EffectType::kHashDelete, NotifyClass::kHash, hash_expiry);
}

// --- HINCRBY, HINCRBYFLOAT ---

// Where no field expires it is an effect that every Redis has a command for.
EffectType update_of(const Lookup& hash) {
  const bool expires = hash && hash_next_expiry_ms(hash.collection()) != kNoFieldExpires;
  return expires ? EffectType::kHashUpdate : EffectType::kHashSet;
}

void hincrby_command(CommandContext& c) {
  int64_t by;
  if (!c.integer(3, &by)) return;
  const Lookup hash = find_to_change(c, 1, ObjectType::kHash);
  if (hash.answered) return;
  int64_t value = 0;
  IntScratch scratch;
  const auto old = LiveFields(c, hash.object).value(c.args[2], scratch);
  if (old && !parse_int64(*old, &value)) return c.fail("ERR hash value is not an integer");
  if (__builtin_add_overflow(value, by, &value)) return c.fail(errors::kOverflow);
  put_field(c, update_of(hash), hash.key, format_int64(value, scratch.bytes));
  c.reply.integer(value);
  c.notify(NotifyClass::kHash, "hincrby", hash.key);
}

void hincrbyfloat_command(CommandContext& c) {
  long double by = 0, value = 0;
  if (!parse_long_double(c.args[3], &by)) return c.fail(errors::kNotFloat);
  if (std::isinf(by)) return c.fail("ERR value is NaN or Infinity");
  const Lookup hash = find_to_change(c, 1, ObjectType::kHash);
  if (hash.answered) return;
  IntScratch scratch;
  const auto old = LiveFields(c, hash.object).value(c.args[2], scratch);
  if (old && !parse_long_double(*old, &value)) return c.fail("ERR hash value is not a float");
  value += by;
  if (std::isnan(value) || std::isinf(value)) {
    return c.fail("ERR increment would produce NaN or Infinity");
  }
  const std::string text = format_long_double(value);
  put_field(c, update_of(hash), hash.key, text);
  c.reply.bulk(text);
  c.notify(NotifyClass::kHash, "hincrbyfloat", hash.key);
}

// --- reading ---

void hget_command(CommandContext& c) {
  const Lookup hash = find_to_read(c, 1, ObjectType::kHash);
  if (hash.answered) return;
  IntScratch scratch;
  reply_or_null(c, LiveFields(c, hash.object).value(c.args[2], scratch));
}

void hmget_command(CommandContext& c) {
  const Lookup hash = find_to_read(c, 1, ObjectType::kHash);
  if (hash.answered) return;
  c.reply.array(c.argc() - 2);
  LiveFields fields(c, hash.object);
  IntScratch scratch;
  for (size_t i = 2; i < c.argc(); ++i) reply_or_null(c, fields.value(c.args[i], scratch));
}

void hlen_command(CommandContext& c) {
  const Lookup hash = find_to_read(c, 1, ObjectType::kHash);
  if (!hash.answered) c.reply.integer(static_cast<int64_t>(LiveFields(c, hash.object).size()));
}

void hstrlen_command(CommandContext& c) {
  const Lookup hash = find_to_read(c, 1, ObjectType::kHash);
  if (hash.answered) return;
  IntScratch scratch;
  const auto value = LiveFields(c, hash.object).value(c.args[2], scratch);
  c.reply.integer(value ? static_cast<int64_t>(value->size()) : 0);
}

void hexists_command(CommandContext& c) {
  const Lookup hash = find_to_read(c, 1, ObjectType::kHash);
  if (hash.answered) return;
  c.reply.integer(LiveFields(c, hash.object).expiry(c.args[2]) ? 1 : 0);
}

void reply_all(CommandContext& c, bool fields, bool values) {
  const Lookup hash = find_to_read(c, 1, ObjectType::kHash);
  if (hash.answered) return;
  const LiveFields live(c, hash.object);
  if (fields && values) {
    c.reply.map(live.size());
  } else {
    c.reply.array(live.size());
  }
  if (!hash) return;
  HashCursor cursor(hash.collection());
  while (cursor.next()) {
    if (!live.shows(cursor.expire_at_ms())) continue;
    if (fields) c.reply.bulk(cursor.field());
    if (values) c.reply.bulk(cursor.value());
  }
}

void hgetall_command(CommandContext& c) { reply_all(c, true, true); }
void hkeys_command(CommandContext& c) { reply_all(c, true, false); }
void hvals_command(CommandContext& c) { reply_all(c, false, true); }

// Calls visit(field, value) for each draw from a hash that hides some of its fields.
void draw_live_fields(CommandContext& c, const Lookup& hash, const Draws& draws,
                      const auto& visit) {
  LiveFields live(c, hash.object);
  IntScratch field_scratch, value_scratch;
  PagedTable* paged = paged_table(hash.collection());
  // Most draws may hit hidden fields, so there are some to spare.
  const uint64_t tries = (draws.count + draws.count / 4 + 4) * hash.size() / draws.size;
  const bool are_few =
      hash.size() <= draws.size * 2 || (paged != nullptr && tries <= paged->pages().count());
  if (draws.count * 3 < draws.size && are_few) {
    if (paged != nullptr) paged->expect_draws(tries, c.random());
    DistinctNames seen = no_names(c);
    for (uint64_t left = draws.count; left > 0;) {
      const HashField one =
          hash_random(hash.collection(), c.random(), field_scratch, value_scratch);
      if (!live.expiry(one.field) || (!draws.repeats && !seen.add(one.field))) continue;
      visit(one.field, one.value);
      --left;
    }
    return;
  }
  if (paged != nullptr && c.keyspace().parts().has_room(paged->pages().bytes())) paged->load_all();
  std::vector<std::string> names;
  for (HashCursor at(hash.collection()); at.next();) {
    if (live.shows(at.expire_at_ms())) names.emplace_back(at.field());
  }
  HF_ASSERT(names.size() == draws.size);
  for (uint64_t i = 0; i < draws.count; ++i) {
    std::string& name = names[c.random().below(names.size())];
    visit(name, live.value(name, value_scratch).value_or(""));
    if (draws.repeats) continue;
    name.swap(names.back());
    names.pop_back();
  }
}

void hrandfield_command(CommandContext& c) {
  Draws draws;
  const Lookup hash =
      begin_draws(c, ObjectType::kHash, "withvalues", &draws,
                  [&c](const Object* found) { return LiveFields(c, found).size(); });
  if (hash.answered) return;
  const auto reply = [&](std::string_view field, std::string_view value) {
    if (draws.paired && c.reply.resp3()) c.reply.array(2);
    c.reply.bulk(field);
    if (draws.paired) c.reply.bulk(value);
  };
  if (draws.size < hash.size()) return draw_live_fields(c, hash, draws, reply);
  Random& random = c.random();
  if (!draws.repeats) {
    return sample<HashCursor>(hash.collection(), hash_table(hash.collection()), hash.size(),
                              draws.count, random,
                              [&](const auto& each) { reply(each.field(), each.value()); });
  }
  for (uint64_t i = 0; i < draws.count; ++i) {
    IntScratch field_scratch, value_scratch;
    const HashField drawn = hash_random(hash.collection(), random, field_scratch, value_scratch);
    reply(drawn.field, drawn.value);
  }
}

void hscan_command(CommandContext& c) {
  CollectionScan scan(c);
  const Lookup hash = scan.begin(ObjectType::kHash);
  if (hash.answered) return;
  const LiveFields live(c, hash.object);
  const auto visit = [&](const auto& each) {
    if (!live.shows(each.expire_at_ms()) || !scan.wants(each.field())) return;
    scan.add(each.field());
    if (!scan.no_values) scan.add(each.value());
  };
  if (const HashTable* large = hash_table(hash.collection()))
    return scan.reply_from(large->table(), visit);
  if (PagedTable* paged = paged_table(hash.collection())) return scan.reply_from(*paged, visit);
  for (HashCursor fields(hash.collection()); fields.next();) visit(fields);
  scan.reply(0);
}

void needs_fields_of_pairs(Needs& needs) { needs.members(1, 2, 2); }

constexpr CommandSpec kHashCommands[] = {
    kHashRows
        .row("hdel", -3, kWrite | kFast, {kRemovesFromKey}, hdel_command, "2.0.0",
             "O(N) where N is the number of fields to be removed.",
             "Deletes one or more fields and their values from a hash. Deletes the hash if no "
             "fields remain.",
             "key field [field ...]")
        .needing(needs_members),
    kHashRows
        .row("hexists", 3, kReadonly | kFast, {kLooksAtKey}, hexists_command, "2.0.0", "O(1)",
             "Determines whether a field exists in a hash.", "key field")
        .needing(needs_members),
    kHashRows
        .row("hget", 3, kReadonly | kFast, {kReadsKey}, hget_command, "2.0.0", "O(1)",
             "Returns the value of a field in a hash.", "key field")
        .needing(needs_members),
    kHashRows
        .row("hgetall", 2, kReadonly, {kReadsKey}, hgetall_command, "2.0.0",
             "O(N) where N is the size of the hash.", "Returns all fields and values in a hash.",
             "key")
        .needing(needs_whole_tables),
    kHashRows
        .row("hincrby", 4, kWrite | kDenyOom | kFast, {kChangesKey}, hincrby_command, "2.0.0",
             "O(1)",
             "Increments the integer value of a field in a hash by a number. Uses 0 as "
             "initial value if the field doesn't exist.",
             "key field increment")
        .needing(needs_fields_of_pairs),
    kHashRows
        .row("hincrbyfloat", 4, kWrite | kDenyOom | kFast, {kChangesKey}, hincrbyfloat_command,
             "2.6.0", "O(1)",
             "Increments the floating point value of a field by a number. Uses 0 as initial "
             "value if the field doesn't exist.",
             "key field increment:double")
        .needing(needs_fields_of_pairs),
    kHashRows
        .row("hkeys", 2, kReadonly, {kReadsKey}, hkeys_command, "2.0.0",
             "O(N) where N is the size of the hash.", "Returns all fields in a hash.", "key")
        .needing(needs_whole_tables),
    kHashRows.row("hlen", 2, kReadonly | kFast, {kLooksAtKey}, hlen_command, "2.0.0", "O(1)",
                  "Returns the number of fields in a hash.", "key"),
    kHashRows
        .row("hmget", -3, kReadonly | kFast, {kReadsKey}, hmget_command, "2.0.0",
             "O(N) where N is the number of fields being requested.",
             "Returns the values of all fields in a hash.", "key field [field ...]")
        .needing(needs_members),
    kHashRows
        .row("hmset", -4, kWrite | kDenyOom | kFast, {kUpdatesKey}, hmset_command, "2.0.0",
             "O(N) where N is the number of fields being set.",
             "Sets the values of multiple fields.", "key field value [field value ...]")
        .needing(needs_fields_of_pairs),
    kHashRows.row("hrandfield", -2, kReadonly, {kReadsKey}, hrandfield_command, "6.2.0",
                  "O(N) where N is the number of fields returned",
                  "Returns one or more random fields from a hash.", "key [count [WITHVALUES]]"),
    kHashRows.row(
        "hscan", -3, kReadonly, {kReadsKey}, hscan_command, "2.8.0",
        "O(1) for every call. O(N) for a complete iteration, including enough command calls for "
        "the cursor to return back to 0. N is the number of elements inside the collection.",
        "Iterates over fields and values of a hash.",
        "key cursor [MATCH pattern] [COUNT count] [NOVALUES]"),
    kHashRows
        .row("hset", -4, kWrite | kDenyOom | kFast, {kUpdatesKey}, hset_command, "2.0.0",
             "O(1) for each field/value pair added, so O(N) to add N field/value pairs when "
             "the command is called with multiple field/value pairs.",
             "Creates or modifies the value of a field in a hash.",
             "key field value [field value ...]")
        .needing(needs_fields_of_pairs),
    kHashRows
        .row("hsetnx", 4, kWrite | kDenyOom | kFast, {kAddsToKey}, hsetnx_command, "2.0.0", "O(1)",
             "Sets the value of a field in a hash only when the field doesn't exist.",
             "key field value")
        .needing(needs_fields_of_pairs),
    kHashRows
        .row("hstrlen", 3, kReadonly | kFast, {kLooksAtKey}, hstrlen_command, "3.2.0", "O(1)",
             "Returns the length of the value of a field.", "key field")
        .needing(needs_members),
    kHashRows
        .row("hvals", 2, kReadonly, {kReadsKey}, hvals_command, "2.0.0",
             "O(N) where N is the size of the hash.", "Returns all values in a hash.", "key")
        .needing(needs_whole_tables),
};

}  // namespace

std::span<const CommandSpec> hash_commands() {
  static const auto all = joined_rows({kHashCommands, hash_expiry_rows()});
  return all;
}

}  // namespace holdfast
