// DEBUG: the subcommands that tests and client libraries use. None of them can harm the server:
// SLEEP stops the caller alone, RELOAD waits for a checkpoint (this server's memory is never ahead
// of its log, so there is nothing to reload).
#include <cstdlib>

#include "base/log.h"
#include "options/option_kinds.h"
#include "options/redis_settings.h"
#include "replica/shard.h"
#include "resp/command_table.h"
#include "resp/help.h"
#include "server/commands/checkpoint_wait.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/dataset_digest.h"
#include "server/server.h"
#include "server/session.h"
#include "store/glob.h"
#include "store/parts/in_parts.h"
#include "store/rdb/rdb_value.h"

namespace holdfast {
namespace {

constexpr double kMaxSleepSeconds = 24.0 * 3600;
constexpr uint64_t kMaxPackedBytes = 4ULL << 30;  // Redis's bound

void sleep_caller(CommandContext& c) {
  const double seconds = std::strtod(std::string(c.args[2]).c_str(), nullptr);
  const auto ms = static_cast<int64_t>(std::min(seconds, kMaxSleepSeconds) * 1000);
  if (!(seconds > 0) || ms == 0) return c.reply.ok();
  if (!c.may_block()) return c.fail("ERR DEBUG SLEEP can't wait in a transaction");
  session_of(c).block(BlockReason::kSleep, ms, [](ReplyWriter& reply) { reply.ok(); });
}

void set_active_expire(CommandContext& c) {
  c.server.set_active_expire(std::atoi(std::string(c.args[2]).c_str()) != 0);
  c.reply.ok();
}

void cool(CommandContext& c) {
  constexpr int64_t kNoHurryUs = 60'000'000;
  const auto cool_all = [](Shard& shard) {
    return shard.cold_values().cool(UINT64_MAX, kNoHurryUs);
  };
  c.reply.integer(static_cast<int64_t>(c.server.shards().sum(cool_all)));
}

// The payload of DUMP without its type byte, version and checksum: what Redis calls the length.
// Pages that have records are not read for it.
size_t serialized_length(const Object& object) {
  const Parts* pages = pages_of(object, {});
  return pages != nullptr && pages->home() != nullptr ? pages->bytes()
                                                      : dump_value(object).size() - 11;
}

// Null: there is none, or it is not here. These commands' keys are not known to be keys.
Object* find(CommandContext& c, size_t i) {
  const KeyRef key = c.server.shards().key(c.args[i]);
  Shard* shard = c.server.shards().of_key(c.client.settings.db, key);
  if (shard == nullptr) return nullptr;
  if (shard != &c.shard()) c.bind(owning_slot(c.client.settings.db, key.slot), *shard);
  return c.find_value(key);
}

void object(CommandContext& c) {
  if (c.argc() > 4) return fail_subcommand(c);
  const Object* found = find(c, 2);
  if (found == nullptr) return c.fail(errors::kNoSuchKey);
  const uint32_t idle = c.keyspace().use_clock().idle_seconds(found->access());
  // No address: it would tell an attacker where memory is and differ from run to run.
  c.reply.simple("Value at:0x0 refcount:1 encoding:" + std::string(found->encoding_name()) +
                 " serializedlength:" + std::to_string(serialized_length(*found)) +
                 " lru:" + std::to_string(found->access() & 0xffffff) +
                 " lru_seconds_idle:" + std::to_string(idle));
}

void digest(CommandContext& c) {
  for (int db = 0; db < kDbCount; ++db) c.observe_database(static_cast<DbId>(db));
  std::vector<const Keyspace*> keyspaces;
  for (Shard* shard : c.server.shards().served()) keyspaces.push_back(&shard->keyspace());
  c.reply.simple(to_hex(dataset_digest(keyspaces)));
}

void digest_value(CommandContext& c) {
  c.reply.array(c.argc() - 2);
  for (size_t i = 2; i < c.argc(); ++i) {
    c.reply.simple(to_hex(value_digest(find(c, i))));
  }
}

void protocol_attribute(ReplyWriter& reply) {
  if (reply.resp3()) {
    reply.attribute(1);
    reply.bulk("key-popularity");
    reply.array(2);
    reply.bulk("key:123");
    reply.integer(90);
  }
  reply.bulk("Some real reply following the attribute");
}

void protocol_push(ReplyWriter& reply) {
  if (!reply.resp3()) return reply.error("ERR RESP2 is not supported by this command");
  reply.push(2);
  reply.bulk("server-cpu-usage");
  reply.integer(42);
  reply.bulk("Some real reply following the push reply");
}

void three_integers(ReplyWriter& reply) {
  for (int i = 0; i < 3; ++i) reply.integer(i);
}

void protocol_map(ReplyWriter& reply) {
  reply.map(3);
  for (int i = 0; i < 3; ++i) {
    reply.integer(i);
    reply.boolean(i == 1);
  }
}

// One row a type of reply: the values are Redis's, since client libraries check them.
struct ProtocolSample {
  std::string_view type;
  void (*write)(ReplyWriter&);
};

constexpr ProtocolSample kSamples[] = {
    {"string", [](ReplyWriter& r) { r.bulk("Hello World"); }},
    {"integer", [](ReplyWriter& r) { r.integer(12345); }},
    {"double", [](ReplyWriter& r) { r.real(3.141); }},
    {"bignum", [](ReplyWriter& r) { r.big_number("1234567999999999999999999999999999999"); }},
    {"null", [](ReplyWriter& r) { r.null(); }},
    {"array",
     [](ReplyWriter& r) {
       r.array(3);
       three_integers(r);
     }},
    {"set",
     [](ReplyWriter& r) {
       r.set(3);
       three_integers(r);
     }},
    {"map", protocol_map},
    {"attrib", protocol_attribute},
    {"push", protocol_push},
    {"verbatim", [](ReplyWriter& r) { r.verbatim("txt", "This is a verbatim\nstring"); }},
    {"true", [](ReplyWriter& r) { r.boolean(true); }},
    {"false", [](ReplyWriter& r) { r.boolean(false); }},
};

void protocol(CommandContext& c) {
  std::string names;
  for (const ProtocolSample& sample : kSamples) {
    if (c.is(2, sample.type)) return sample.write(c.reply);
    names.append(names.empty() ? "" : "|").append(sample.type);
  }
  c.fail("ERR Wrong protocol type name. Please use one of the following: " + names);
}

void string_match(CommandContext& c) { c.reply.integer(glob_match(c.args[2], c.args[3]) ? 1 : 0); }

void error(CommandContext& c) { c.fail(c.args[2]); }

void debug_log(CommandContext& c) {
  log_warning("DEBUG LOG", {{"message", c.args[2]}});
  c.reply.ok();
}

void struct_size(CommandContext& c) {
  c.reply.bulk("bits:" + std::to_string(sizeof(void*) * 8) +
               " object:" + std::to_string(sizeof(Object)) +
               " session:" + std::to_string(sizeof(Session)) + " ");
}

// A setting of Redis's lists that has no meaning here; tests set it before they use big elements.
void packed_threshold(CommandContext& c) {
  auto bytes = parse_bytes(c.args[2]);
  if (!bytes.ok() || bytes.value() > kMaxPackedBytes) {
    return c.fail("ERR argument must be a memory value bigger than 1 and smaller than 4gb");
  }
  c.reply.ok();
}

// count [prefix [size]]: strings "value:0" and so on, cut or filled with zeros to the size. What is
// there already stays.
void populate(CommandContext& c) {
  if (c.argc() > 5) return fail_subcommand(c);
  uint64_t count, size = 0;
  if (!c.number_from(2, 0, errors::kNotPositive, &count)) return;
  if (c.argc() == 5 && !c.number_from(4, 0, errors::kNotPositive, &size)) return;
  if (size > c.options().resp_max_bulk_bytes) return c.fail(errors::kStringTooLong);
  const std::string prefix(c.argc() > 3 ? c.args[3] : "key");
  for (uint64_t i = 0; i < count; ++i) {
    const std::string name = prefix + ":" + std::to_string(i);
    const KeyRef key = c.server.shards().key(name);
    Shard* shard = c.server.shards().of_key(c.client.settings.db, key);
    if (shard == nullptr || !shard->accepts_writes()) continue;
    if (c.server.memory().out_of_memory()) return c.fail(errors::kOutOfMemory);
    if (shard->entry_bytes() > Shard::kMaxEntryBytes) return c.fail(errors::kEntryFull);
    if (shard != &c.shard()) c.bind(owning_slot(c.client.settings.db, key.slot), *shard);
    if (c.find_write(key) != nullptr) continue;
    std::string value = "value:" + std::to_string(i);
    if (size > 0) value.resize(size);
    c.put_string(key, value, 0);
  }
  c.reply.ok();
}

void debug_help(Call& c) { reply_help_of(c, debug_subcommands()); }

constexpr CommandSpec debug_row(std::string_view name, int arity, Handler handler,
                                std::string_view summary, std::string_view syntax = {}) {
  return kServerRows.row(name, arity, 0, {}, handler, {}, {}, summary, syntax);
}

// As in Redis, these rows are not in the command table: ACL rules and statistics know only DEBUG.
constexpr CommandSpec kDebugSubcommands[] = {
    debug_row("cool", 2, cool, "Drops from memory all values that can be read back from disk."),
    debug_row("digest", 2, digest,
              "Returns a hash of all data, equal to that of a Redis server with the same data."),
    debug_row("digest-value", -2, digest_value, "Returns a hash of each key's value.",
              "key [key ...]"),
    debug_row("error", 3, error, "Replies with the given error.", "string"),
    kServerRows.help(debug_help, {}),
    debug_row("log", 3, debug_log, "Writes a message to the server's log.", "message"),
    debug_row("object", -3, object, "Returns how a key's value is stored.", "key"),
    debug_row("populate", -3, populate,
              "Creates strings with the keys prefix:0, prefix:1 and so on.",
              "count [prefix [size]]"),
    debug_row("protocol", 3, protocol,
              "Returns a reply of the type: string, integer, double, bignum, null, array, set, "
              "map, attrib, push, verbatim, true or false.",
              "type"),
    debug_row("quicklist-packed-threshold", 3, packed_threshold, "Has no effect.", "size"),
    debug_row("reload", -2, wait_for_checkpoint, "Waits for a checkpoint."),
    debug_row("set-active-expire", 3, set_active_expire,
              "Sets whether expired keys are erased in the background.", "<0 | 1>"),
    debug_row("sleep", 3, sleep_caller, "Makes this connection wait. Decimals are allowed.",
              "seconds"),
    debug_row("stringmatch-len", 4, string_match,
              "Returns 1 if the glob pattern matches the string, and otherwise 0.",
              "pattern string"),
    debug_row("structsize", 2, struct_size,
              "Returns the sizes of some of the server's structures."),
};

void debug_command(CommandContext& c) {
  const std::string enabled = redis_setting_text("enable-debug-command", c.options());
  const bool is_local = c.client.conn().peer().is_loopback() && c.client.address().is_loopback();
  if (enabled == "no" || (enabled == "local" && !is_local)) {
    return c.fail(
        "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", "
        "you can run it from a local connection, otherwise you need to set this option in the "
        "configuration file, and then restart the server.");
  }
  for (const CommandSpec& row : kDebugSubcommands) {
    if (c.is(1, row.name) && Command(row, nullptr).arity_ok(c.argc())) return row.handler.run(c);
  }
  fail_subcommand(c);
}

constexpr CommandSpec kDebugCommands[] = {
    kServerRows.row("debug", -2, kAdmin | kNoScript | kLoading | kStale, {}, debug_command, "1.0.0",
                    "Depends on subcommand.", "A container for debugging commands."),
};

}  // namespace

std::span<const CommandSpec> debug_commands() { return kDebugCommands; }
std::span<const CommandSpec> debug_subcommands() { return kDebugSubcommands; }

}  // namespace holdfast
