// Commands that set, tell and remove the expiry of a key.
//
// What must hold: effects carry a point in time, never a duration; a point that has passed erases
// the key at once; times that do not fit into 64 bits of milliseconds are refused.
#include "server/commands/data/expiry.h"

#include <string>

#include "base/clock.h"
#include "server/commands/data/values.h"
#include "server/commands/families.h"

namespace holdfast {
namespace {

constexpr int64_t kTtlNoKey = -2;
constexpr int64_t kTtlNone = -1;

bool parse_key_condition(CommandContext& c, ExpiryCondition* condition) {
  for (size_t i = 3; i < c.argc(); ++i) {
    if (condition->take(c, i)) continue;
    const std::string_view shown = c.args[i].substr(0, c.args[i].find('\0'));
    return refuse(c, "ERR Unsupported option " + std::string(shown));
  }
  if (condition->if_none && (condition->if_any || condition->if_later || condition->if_earlier)) {
    return refuse(c, "ERR NX and XX, GT or LT options at the same time are not compatible");
  }
  if (condition->if_later && condition->if_earlier) {
    return refuse(c, "ERR GT and LT options at the same time are not compatible");
  }
  return true;
}

// The point in time that argument 2 means, counted from `base_ms` in units of `unit_ms`.
bool parse_time(CommandContext& c, int64_t base_ms, int64_t unit_ms, int64_t* at_ms) {
  int64_t amount;
  if (!c.integer(2, &amount)) return false;
  int64_t offset_ms;
  if (__builtin_mul_overflow(amount, unit_ms, &offset_ms) ||
      __builtin_add_overflow(offset_ms, base_ms, at_ms)) {
    return refuse(c, invalid_expire_time(c));
  }
  return true;
}

void touch(CommandContext& c, Object* object) {
  if (!c.client.settings.no_touch) c.keyspace().use_clock().note_use(*object);
}

void key_expire(CommandContext& c, int64_t base_ms, int64_t unit_ms) {
  ExpiryCondition condition;
  int64_t at_ms;
  if (!parse_key_condition(c, &condition) || !parse_time(c, base_ms, unit_ms, &at_ms)) return;
  const KeyRef key = c.key(1);
  Object* object = c.find_write(key);
  if (object == nullptr) return c.reply.integer(0);
  touch(c, object);
  const int64_t current = object->expire_at_ms();
  if (!condition.allows(current, at_ms)) return c.reply.integer(0);
  if (c.has_passed(at_ms)) {
    delete_key(c, key);
  } else {
    if (at_ms != current) c.set_expiry(key, at_ms);
    c.notify_generic("expire", key);
  }
  c.reply.integer(1);
}

void expire_command(CommandContext& c) { key_expire(c, c.now_ms, kMsPerSecond); }
void pexpire_command(CommandContext& c) { key_expire(c, c.now_ms, 1); }
void expireat_command(CommandContext& c) { key_expire(c, 0, kMsPerSecond); }
void pexpireat_command(CommandContext& c) { key_expire(c, 0, 1); }

void persist_command(CommandContext& c) {
  const KeyRef key = c.key(1);
  Object* object = c.find_write(key);
  if (object == nullptr) return c.reply.integer(0);
  touch(c, object);
  if (object->expire_at_ms() == 0) return c.reply.integer(0);
  c.set_expiry(key, 0);
  c.notify_generic("persist", key);
  c.reply.integer(1);
}

// Replies the key's expiry less `base_ms`, in units of `unit_ms`, rounded to the nearest.
void tell_expiry(CommandContext& c, int64_t base_ms, int64_t unit_ms) {
  const Object* object = find_untouched(c, 1);  // asking is not a use of the key
  if (object == nullptr) return c.reply.integer(kTtlNoKey);
  if (object->expire_at_ms() == 0) return c.reply.integer(kTtlNone);
  const int64_t ms = object->expire_at_ms() - base_ms;
  const bool up = unit_ms > 1 && ms % unit_ms >= unit_ms / 2;
  c.reply.integer(ms / unit_ms + (up ? 1 : 0));
}

void ttl_command(CommandContext& c) { tell_expiry(c, c.now_ms, kMsPerSecond); }
void pttl_command(CommandContext& c) { tell_expiry(c, c.now_ms, 1); }
void expiretime_command(CommandContext& c) { tell_expiry(c, 0, kMsPerSecond); }
void pexpiretime_command(CommandContext& c) { tell_expiry(c, 0, 1); }

constexpr CommandSpec kExpiryCommands[] = {
    kGenericRows.row("expire", -3, kWrite | kFast, {kUpdatesKey}, expire_command, "1.0.0", "O(1)",
                     "Set a key's time to live in seconds", "key seconds [NX | XX | GT | LT]"),
    kGenericRows.row("expireat", -3, kWrite | kFast, {kUpdatesKey}, expireat_command, "1.2.0",
                     "O(1)", "Set the expiration for a key as a UNIX timestamp",
                     "key unix-time-seconds [NX | XX | GT | LT]"),
    kGenericRows.row("expiretime", 2, kReadonly | kFast, {kReadsKey}, expiretime_command, "7.0.0",
                     "O(1)", "Get the expiration Unix timestamp for a key", "key"),
    kGenericRows.row("persist", 2, kWrite | kFast, {kUpdatesKey}, persist_command, "2.2.0", "O(1)",
                     "Remove the expiration from a key", "key"),
    kGenericRows.row("pexpire", -3, kWrite | kFast, {kUpdatesKey}, pexpire_command, "2.6.0", "O(1)",
                     "Set a key's time to live in milliseconds",
                     "key milliseconds [NX | XX | GT | LT]"),
    kGenericRows.row("pexpireat", -3, kWrite | kFast, {kUpdatesKey}, pexpireat_command, "2.6.0",
                     "O(1)",
                     "Set the expiration for a key as a UNIX timestamp specified in milliseconds",
                     "key unix-time-milliseconds [NX | XX | GT | LT]"),
    kGenericRows.row("pexpiretime", 2, kReadonly | kFast, {kReadsKey}, pexpiretime_command, "7.0.0",
                     "O(1)", "Get the expiration Unix timestamp for a key in milliseconds", "key"),
    kGenericRows.row("pttl", 2, kReadonly | kFast, {kReadsKey}, pttl_command, "2.6.0", "O(1)",
                     "Get the time to live for a key in milliseconds", "key"),
    kGenericRows.row("ttl", 2, kReadonly | kFast, {kReadsKey}, ttl_command, "1.0.0", "O(1)",
                     "Get the time to live for a key in seconds", "key"),
};

}  // namespace

std::span<const CommandSpec> expiry_commands() { return kExpiryCommands; }

}  // namespace holdfast
