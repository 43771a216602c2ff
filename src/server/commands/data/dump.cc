// DUMP and RESTORE: one value in Redis's serialized form, to carry it between servers.
//
// What must hold: any payload is safe. Its checksum is verified before it is decoded, and a payload
// that decodes to nothing changes nothing.
#include <algorithm>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "server/commands/data/hashes.h"
#include "server/commands/data/repeated_names.h"
#include "server/commands/data/streams.h"
#include "server/commands/data/values.h"
#include "server/commands/families.h"
#include "server/request/needs.h"
#include "server/sync/source_conn.h"
#include "store/collection.h"
#include "store/rdb/rdb_value.h"
#include "store/types/live_hash.h"

namespace holdfast {
namespace {

constexpr int64_t kNotGiven = -1;
constexpr int64_t kMaxFrequency = 255;

struct RestoreOptions {
  bool replace = false;
  bool absolute = false;
  bool adds_groups = false;
  int64_t idle_s = kNotGiven;
  int64_t frequency = kNotGiven;
};

void dump_command(CommandContext& c) {
  const Object* object = c.find_read(c.key(1));
  if (object == nullptr) return c.reply.null();
  HashCopy live;
  if (object->type() == ObjectType::kHash && LiveFields(c, object).hides_any())
    live = without_due_fields(*object, c.now_ms, c.keyspace().limits());
  c.reply.bulk(dump_value(live ? *live : *object));
}

bool parse_restore_options(CommandContext& c, RestoreOptions* options) {
  for (size_t i = 4; i < c.argc(); ++i) {
    const bool has_value = i + 1 < c.argc();
    if (c.is(i, "replace")) {
      options->replace = true;
    } else if (c.is(i, "absttl")) {
      options->absolute = true;
    } else if (c.is(i, "addgroups") && c.argc() == 5 && c.args[2] == "0") {
      options->adds_groups = true;
    } else if (c.is(i, "idletime") && has_value && options->frequency == kNotGiven) {
      if (!integer_within(c, ++i, 0, INT64_MAX, "ERR Invalid IDLETIME value, must be >= 0",
                          &options->idle_s)) {
        return false;
      }
    } else if (c.is(i, "freq") && has_value && options->idle_s == kNotGiven) {
      if (!integer_within(c, ++i, 0, kMaxFrequency,
                          "ERR Invalid FREQ value, must be >= 0 and <= 255", &options->frequency)) {
        return false;
      }
    } else {
      return refuse(c);
    }
  }
  return true;
}

// Reads the value; replies why it cannot be read.
bool decode(CommandContext& c, std::string_view payload, RestoredValue* value) {
  if (!dump_is_intact(payload)) return refuse(c, "ERR DUMP payload version or checksum are wrong");
  std::string rewritten;
  if (!dump_is_known(payload)) {
    constexpr uint16_t kRedis72 = 11;
    const uint16_t version = dump_version(payload);
    if (version <= kRedis72) return refuse(c, "ERR Bad data format");
    rewritten = as_known_dump(payload);
    if (rewritten.empty()) {
      return refuse(c, "ERR Bad data format: a value of this type, of RDB version " +
                           std::to_string(version) + ", cannot be read here");
    }
    payload = rewritten;
  }
  const uint64_t max_bytes =
      c.from_source() ? SourceStream::kMaxBulkBytes : c.options().resp_max_bulk_bytes;
  if (!restore_value(payload, max_bytes, c.keyspace().limits(), value)) {
    return refuse(c, "ERR Bad data format");
  }
  return true;
}

// --- RESTORE key 0 payload ADDGROUPS ---
//
// A large stream is restored in pieces (rdb_large_stream.h). XCLAIM cannot set the times of a
// consumer, nor make a deleted entry pending, so the groups come as payloads without entries.

void restore_consumer(CommandContext& c, const KeyRef& key, std::string_view group_name,
                      const StreamGroup& group, const StreamConsumers::value_type& consumer) {
  const StreamConsumer& state = consumer.second;
  const bool active = state.active_ms != StreamConsumer::kNever;
  // A claim says when its consumer was seen, and whether it was active at that time.
  const auto claim = [&](int64_t seen_ms, bool active_then, int64_t delivered_ms = 0,
                         std::span<const ClaimedEntry> entries = {}) {
    emit_claim(c, key, group_name, {consumer.first, seen_ms, active_then, delivered_ms}, entries);
  };
  create_consumer(c, key, group_name, consumer.first, state.seen_ms);
  for (const StreamId& id : group.ids_of(consumer)) {
    const StreamPending& pending = *group.pending.find(id);
    const ClaimedEntry entry{id, pending.deliveries};
    claim(active ? state.active_ms : state.seen_ms, active, pending.delivered_ms, {&entry, 1});
  }
  // Followers take each claim of a producer for a message (EffectCommands).
  if (!active || group_name == kStreamProducers) return;
  if (state.pending.empty()) claim(state.active_ms, true);
  if (state.seen_ms != state.active_ms) claim(state.seen_ms, false);
}

void restore_group(CommandContext& c, const KeyRef& key, std::string_view name,
                   const StreamGroup& group) {
  const Stream& stream = Stream::of(*c.find_write(key));
  if ((name == kStreamProducers ? stream.producers() : stream.group(name)) == nullptr) {
    set_group(c, EffectType::kStreamGroupCreate, key, name, group.last_id, group.entries_read);
  }
  for (const auto& consumer : group.consumers) restore_consumer(c, key, name, group, consumer);
  set_group(c, EffectType::kStreamGroupSet, key, name, group.last_id, group.entries_read);
}

uint64_t repeated_by_group(const KeyRef& key, std::string_view name, const StreamGroup& group) {
  const size_t name_bytes = key.bytes.size() + name.size();
  uint64_t bytes = repeated_bytes(name_bytes, 3);  // the group takes two further effects
  for (const auto& [consumer, state] : group.consumers) {
    bytes += repeated_bytes(name_bytes + consumer.size(), state.pending.size() + 3);
  }
  return bytes;
}

void restore_groups(CommandContext& c) {
  RestoredValue value;
  if (!decode(c, c.args[3], &value)) return;
  Collection decoded;
  if (value.type != ObjectType::kStream ||
      !decode_collection(value.bytes, c.keyspace().limits(), &value.type, &decoded)) {
    return c.fail("ERR Bad data format");
  }
  const std::unique_ptr<Stream> given(static_cast<Stream*>(decoded.data));
  if (given->length() != 0) return c.fail("ERR Bad data format");
  const Lookup found = find_to_change(c, 1, ObjectType::kStream, IfAbsent::kNoSuchKey);
  if (found.answered) return;
  std::vector<std::pair<std::string_view, const StreamGroup*>> groups;
  for (const auto& [name, group] : given->groups()) groups.emplace_back(name, &group);
  if (given->producers() != nullptr) groups.emplace_back(kStreamProducers, given->producers());
  uint64_t repeated = 0;
  for (const auto& [name, group] : groups) repeated += repeated_by_group(found.key, name, *group);
  if (repeats_too_much(c, repeated)) return c.fail(kNamesRepeatTooOften);
  for (const auto& [name, group] : groups) restore_group(c, found.key, name, *group);
  c.notify_generic("restore", found.key);
  c.reply.ok();
}

void restore_command(CommandContext& c) {
  RestoreOptions options;
  if (!parse_restore_options(c, &options)) return;
  if (options.adds_groups) return restore_groups(c);
  const KeyRef key = c.key(1);
  const Object* old = c.find_write(key);
  if (old != nullptr && !options.replace) return c.fail("BUSYKEY Target key name already exists.");
  int64_t ttl_ms;
  if (!integer_within(c, 2, 0, INT64_MAX, "ERR Invalid TTL value, must be >= 0", &ttl_ms)) return;
  RestoredValue value;
  if (!decode(c, c.args[3], &value)) return;

  int64_t expire_at_ms = ttl_ms;
  // Redis lets the sum wrap, which makes it lie in the past.
  if (ttl_ms != 0 && !options.absolute) __builtin_add_overflow(ttl_ms, c.now_ms, &expire_at_ms);
  if (expire_at_ms != 0 && c.has_passed(expire_at_ms)) {
    if (old != nullptr) delete_key(c, key);
    c.reply.ok();
    return;
  }
  c.put_value(c.db(), key, value.type, value.bytes, expire_at_ms);
  if (old != nullptr) c.notify(NotifyClass::kNew, "new", key);
  c.notify_generic("restore", key);
  const UseClock& clock = c.keyspace().use_clock();
  const bool counts = counts_uses(c.options().memory_policy);
  if (counts && options.frequency != kNotGiven) {
    c.find_write(key)->set_access(clock.with_frequency(static_cast<uint8_t>(options.frequency)));
  } else if (!counts && options.idle_s > 0) {
    const auto idle_s = static_cast<uint32_t>(std::min<int64_t>(options.idle_s, UINT32_MAX));
    c.find_write(key)->set_access(clock.idle_for(idle_s));
  }
  c.reply.ok();
}

constexpr CommandSpec kDumpCommands[] = {
    kGenericRows
        .row("dump", 2, kReadonly, {kReadsKey}, dump_command, "2.6.0",
             "O(1) to access the key and additional O(N*M) to serialize it, where N is the number "
             "of "
             "Redis objects composing the value and M their average size. For small string values "
             "the "
             "time complexity is thus O(1)+O(1*M) where M is small, so simply O(1).",
             "Return a serialized version of the value stored at the specified key.", "key")
        .needing(needs_whole_tables),
    kGenericRows.in(kCatKeyspace | kCatDangerous)
        .row("restore", -4, kWrite | kDenyOom, {kOverwritesKey}, restore_command, "2.6.0",
             "O(1) to create the new key and additional O(N*M) to reconstruct the serialized "
             "value, where N is the number of Redis objects composing the value and M their "
             "average size. For small string values the time complexity is thus O(1)+O(1*M) where "
             "M is small, so simply O(1). However for sorted set values the complexity is "
             "O(N*M*log(N)) because inserting values into sorted sets is O(log(N)).",
             "Create a key using the provided serialized value, previously obtained using DUMP.",
             "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]"),
    kServerRows.in(kCatKeyspace | kCatDangerous)
        .row("restore-asking", -4, kWrite | kDenyOom | kAsking, {kOverwritesKey}, restore_command,
             "3.0.0", "As of RESTORE.", "An internal command for migrating keys in a cluster.",
             "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]"),
};

}  // namespace

std::span<const CommandSpec> dump_commands() { return kDumpCommands; }

}  // namespace holdfast
