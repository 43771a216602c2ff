// Fields that expire: HEXPIRE and its like, as Redis 7.4 has them.
//
// As with keys, effects carry points in time, and a point that has passed deletes at once.
#include <string>

#include "base/clock.h"
#include "server/commands/data/hashes.h"
#include "server/commands/rows.h"
#include "store/distinct_names.h"
#include "store/types/hash.h"

namespace holdfast {
namespace {

// What Redis keeps of a point in time.
constexpr int64_t kMaxTimeMs = (int64_t{1} << 46) - 1;

// Replies for each field.
constexpr int64_t kNoField = -2;
constexpr int64_t kNoExpiry = -1;
constexpr int64_t kNotMet = 0;
constexpr int64_t kDone = 1;
constexpr int64_t kFieldDeleted = 2;

enum class FieldCondition : uint8_t { kNone, kIfNone, kIfAny, kIfLater, kIfEarlier };

// `current` 0: no expiry.
bool allows(FieldCondition condition, int64_t current, int64_t at_ms) {
  switch (condition) {
    case FieldCondition::kNone:
      return true;
    case FieldCondition::kIfNone:
      return current == 0;
    case FieldCondition::kIfAny:
      return current != 0;
    case FieldCondition::kIfLater:
      return current != 0 && at_ms > current;
    case FieldCondition::kIfEarlier:
      return current == 0 || at_ms < current;
  }
  return true;
}

// FIELDS numfields field [field ...] from argument `at` to the end. False when an error was
// replied; `count_error` is about the number.
bool parse_last_fields(
    CommandContext& c, size_t at,
    std::string_view count_error = "ERR Number of fields must be a positive integer") {
  if (!c.is(at, "fields")) {
    return refuse(c, "ERR Mandatory argument FIELDS is missing or not at the right position");
  }
  int64_t count = 0;
  if (at + 1 >= c.argc() || !parse_int64(c.args[at + 1], &count) || count < 1) {
    return refuse(c, count_error);
  }
  if (static_cast<uint64_t>(count) == c.argc() - at - 2) return true;
  return refuse(c, "ERR The `numfields` parameter must match the number of arguments");
}

// The point in time that argument `i` means. False when an error was replied.
bool parse_field_time(CommandContext& c, size_t i, int64_t base_ms, int64_t unit_ms,
                      int64_t* at_ms) {
  if (!c.integer(i, at_ms)) return false;
  if (*at_ms < 0) return refuse(c, "ERR invalid expire time, must be >= 0");
  if (*at_ms > kMaxTimeMs / unit_ms || *at_ms * unit_ms > kMaxTimeMs - base_ms) {
    return refuse(c, "ERR invalid expire time in '" + c.command.full_name + "' command");
  }
  *at_ms = *at_ms * unit_ms + base_ms;
  return true;
}

FieldCondition parse_field_condition(CommandContext& c) {
  if (c.is(3, "nx")) return FieldCondition::kIfNone;
  if (c.is(3, "xx")) return FieldCondition::kIfAny;
  if (c.is(3, "gt")) return FieldCondition::kIfLater;
  return c.is(3, "lt") ? FieldCondition::kIfEarlier : FieldCondition::kNone;
}

void field_expire(CommandContext& c, int64_t base_ms, int64_t unit_ms) {
  int64_t at_ms;
  const Lookup hash = find_to_change(c, 1, ObjectType::kHash);
  if (hash.answered || !parse_field_time(c, 2, base_ms, unit_ms, &at_ms)) return;
  const FieldCondition condition = parse_field_condition(c);
  const size_t fields_at = condition == FieldCondition::kNone ? 3 : 4;
  if (!parse_last_fields(c, fields_at, "ERR Parameter `numFields` should be greater than 0"))
    return;
  const size_t first = fields_at + 2;

  const bool passed = c.has_passed(at_ms);
  const uint64_t size = hash.size();
  uint64_t deleted = 0;
  std::string& operands = c.operands();
  LiveFields fields(c, hash.object);
  DistinctNames done = no_names(c);  // a field that is named again is found as it is then
  const bool remembers = c.argc() - first > 1 && (passed || condition != FieldCondition::kNone);
  c.reply.array(c.argc() - first);
  for (size_t i = first; i < c.argc(); ++i) {
    const std::string_view field = c.args[i];
    auto current = fields.expiry(field);
    if (remembers && done.find(field)) current = passed ? std::nullopt : std::optional(at_ms);
    if (!current) {
      c.reply.integer(kNoField);
    } else if (!allows(condition, *current, at_ms)) {
      c.reply.integer(kNotMet);
    } else {
      if (!passed) put_varint(operands, static_cast<uint64_t>(at_ms));
      put_bytes(operands, field);
      if (passed) ++deleted;
      if (remembers) done.insert(field);
      c.reply.integer(passed ? kFieldDeleted : kDone);
    }
  }
  if (operands.empty()) return;
  c.edit(passed ? EffectType::kHashDelete : EffectType::kHashExpire, hash.key, operands);
  c.notify(NotifyClass::kHash, passed ? "hdel" : "hexpire", hash.key);
  if (deleted == size) c.notify_generic("del", hash.key);
}

void tell(CommandContext& c, int64_t base_ms, int64_t unit_ms) {
  const Lookup hash = find_to_read(c, 1, ObjectType::kHash);
  if (hash.answered || !parse_last_fields(c, 2)) return;
  constexpr size_t kFirst = 4;
  LiveFields fields(c, hash.object);
  c.reply.array(c.argc() - kFirst);
  for (size_t i = kFirst; i < c.argc(); ++i) {
    const auto at_ms = fields.expiry(c.args[i]);
    if (!at_ms) {
      c.reply.integer(kNoField);
    } else {
      c.reply.integer(*at_ms == 0 ? kNoExpiry : (*at_ms - base_ms + unit_ms - 1) / unit_ms);
    }
  }
}

void hexpire_command(CommandContext& c) { field_expire(c, c.now_ms, kMsPerSecond); }
void hpexpire_command(CommandContext& c) { field_expire(c, c.now_ms, 1); }
void hexpireat_command(CommandContext& c) { field_expire(c, 0, kMsPerSecond); }
void hpexpireat_command(CommandContext& c) { field_expire(c, 0, 1); }

void httl_command(CommandContext& c) { tell(c, c.now_ms, kMsPerSecond); }
void hpttl_command(CommandContext& c) { tell(c, c.now_ms, 1); }
void hexpiretime_command(CommandContext& c) { tell(c, 0, kMsPerSecond); }
void hpexpiretime_command(CommandContext& c) { tell(c, 0, 1); }

void hpersist_command(CommandContext& c) {
  const Lookup hash = find_to_change(c, 1, ObjectType::kHash);
  if (hash.answered || !parse_last_fields(c, 2)) return;
  constexpr size_t kFirst = 4;
  std::string& operands = c.operands();
  DistinctNames done = no_names(c);
  LiveFields fields(c, hash.object);
  c.reply.array(c.argc() - kFirst);
  for (size_t i = kFirst; i < c.argc(); ++i) {
    const auto at_ms = fields.expiry(c.args[i]);
    if (!at_ms || *at_ms == 0 || done.find(c.args[i])) {
      c.reply.integer(at_ms ? kNoExpiry : kNoField);
      continue;
    }
    if (c.argc() - kFirst > 1) done.insert(c.args[i]);
    put_varint(operands, 0);
    put_bytes(operands, c.args[i]);
    c.reply.integer(kDone);
  }
  if (operands.empty()) return;
  c.edit(EffectType::kHashExpire, hash.key, operands);
  c.notify(NotifyClass::kHash, "hpersist", hash.key);
}

// --- HGETDEL, HGETEX, HSETEX ---
//
// Fields are read and changed, or set with their expiry, in one command, as in Redis 8.0 and, for
// NX and XX, in Valkey 9.1.

// What stands around the fields, in any order.
struct FieldOptions {
  enum class Expiry : uint8_t { kNone, kAt, kKeep, kPersist };

  Expiry expiry = Expiry::kNone;
  int64_t at_ms = 0;
  bool if_none = false, if_all = false;      // of the fields are there
  bool if_absent = false, if_there = false;  // the key is
  size_t first = 0, count = 0;  // arguments: the fields, each with its value if it has one
};

// "FIELDS numfields" at `i`, each with `width` arguments. False when an error was replied.
bool parse_fields(CommandContext& c, size_t* i, size_t width, FieldOptions* options) {
  int64_t count = 0;
  if (options->first != 0) return refuse(c, "ERR FIELDS keyword specified multiple times");
  if (*i + 1 >= c.argc() || !parse_int64(c.args[*i + 1], &count) || count < 1) {
    return refuse(c, "ERR invalid number of fields");
  }
  options->first = *i + 2;
  options->count = static_cast<size_t>(count);
  if (options->count > (c.argc() - options->first) / width) return refuse(c, wrong_arity(c));
  *i = options->first + options->count * width - 1;
  return true;
}

// `other`: KEEPTTL or PERSIST, as the command has it.
bool parse_expiry(CommandContext& c, size_t* i, std::string_view other, FieldOptions* options) {
  using Expiry = FieldOptions::Expiry;
  if (options->expiry != Expiry::kNone) {
    return refuse(c, "ERR Only one of EX, PX, EXAT, PXAT or " + std::string(other) +
                         " arguments can be specified");
  }
  if (c.is(*i, other)) {
    options->expiry = other == "KEEPTTL" ? Expiry::kKeep : Expiry::kPersist;
    return true;
  }
  const bool seconds = c.is(*i, "EX") || c.is(*i, "EXAT");
  const bool relative = c.is(*i, "EX") || c.is(*i, "PX");
  if (++*i >= c.argc()) return refuse(c, "ERR missing expire time");
  options->expiry = Expiry::kAt;
  return parse_field_time(c, *i, relative ? c.now_ms : 0, seconds ? kMsPerSecond : 1,
                          &options->at_ms);
}

bool parse_field_options(CommandContext& c, size_t width, FieldOptions* options) {
  const bool sets = width == 2;
  const std::string_view other = sets ? "KEEPTTL" : "PERSIST";
  for (size_t i = 2; i < c.argc(); ++i) {
    if (c.is(i, "FIELDS")) {
      if (!parse_fields(c, &i, width, options)) return false;
    } else if (c.is(i, "EX") || c.is(i, "PX") || c.is(i, "EXAT") || c.is(i, "PXAT") ||
               c.is(i, other)) {
      if (!parse_expiry(c, &i, other, options)) return false;
    } else if (sets && (c.is(i, "FNX") || c.is(i, "FXX"))) {
      if (options->if_none || options->if_all) {
        return refuse(c, "ERR Only one of FXX or FNX arguments can be specified");
      }
      (c.is(i, "FNX") ? options->if_none : options->if_all) = true;
    } else if (sets && (c.is(i, "NX") || c.is(i, "XX"))) {
      if (options->if_absent || options->if_there) {
        return refuse(c, "ERR Only one of NX or XX arguments can be specified");
      }
      (c.is(i, "NX") ? options->if_absent : options->if_there) = true;
    } else {
      return refuse(c, "ERR unknown argument: " + std::string(c.args[i]));
    }
  }
  if (options->first != 0) return true;
  return refuse(c, "ERR missing FIELDS argument");
}

// Those of the fields that are there.
void erase_fields(CommandContext& c, const Lookup& hash, const FieldOptions& options,
                  size_t width) {
  const uint64_t size = hash.size();
  LiveFields fields(c, hash.object);
  DistinctNames gone = no_names(c);
  std::string& operands = c.operands();
  for (size_t i = 0; i < options.count; ++i) {
    const std::string_view field = c.args[options.first + i * width];
    if (fields.expiry(field) && gone.add(field)) put_bytes(operands, field);
  }
  if (operands.empty()) return;
  c.edit(EffectType::kHashDelete, hash.key, operands);
  c.notify(NotifyClass::kHash, "hdel", hash.key);
  if (gone.size() == size) c.notify_generic("del", hash.key);
}

void expire_fields(CommandContext& c, const Lookup& hash, const FieldOptions& options) {
  const bool persists = options.expiry == FieldOptions::Expiry::kPersist;
  LiveFields fields(c, hash.object);
  std::string& operands = c.operands();
  for (size_t i = 0; i < options.count; ++i) {
    const std::string_view field = c.args[options.first + i];
    const auto current = fields.expiry(field);
    if (!current || (persists && *current == 0)) continue;
    put_varint(operands, persists ? 0 : static_cast<uint64_t>(options.at_ms));
    put_bytes(operands, field);
  }
  if (operands.empty()) return;
  c.edit(EffectType::kHashExpire, hash.key, operands);
  c.notify(NotifyClass::kHash, persists ? "hpersist" : "hexpire", hash.key);
}

void reply_values(CommandContext& c, const Lookup& hash, const FieldOptions& options, bool once) {
  LiveFields fields(c, hash.object);
  DistinctNames seen = no_names(c);
  c.reply.array(options.count);
  for (size_t i = 0; i < options.count; ++i) {
    const std::string_view field = c.args[options.first + i];
    IntScratch scratch;
    const auto value = fields.value(field, scratch);
    if (value && (!once || seen.add(field))) {
      c.reply.bulk(*value);
    } else {
      c.reply.null();
    }
  }
}

bool condition_holds(CommandContext& c, const Lookup& hash, const FieldOptions& options) {
  if (hash ? options.if_absent : options.if_there) return false;
  if (!options.if_none && !options.if_all) return true;
  LiveFields fields(c, hash.object);
  for (size_t i = 0; i < options.count; ++i) {
    const bool there = fields.expiry(c.args[options.first + 2 * i]).has_value();
    if (there != options.if_all) return false;
  }
  return true;
}

void hgetdel_command(CommandContext& c) {
  const Lookup hash = find_to_change(c, 1, ObjectType::kHash);
  if (hash.answered || !parse_last_fields(c, 2)) return;
  FieldOptions options;
  options.first = 4;
  options.count = c.argc() - options.first;
  reply_values(c, hash, options, true);
  erase_fields(c, hash, options, 1);
}

void hgetex_command(CommandContext& c) {
  FieldOptions options;
  if (!parse_field_options(c, 1, &options)) return;
  const Lookup hash = find_to_change(c, 1, ObjectType::kHash);
  if (hash.answered) return;
  const bool passed = options.expiry == FieldOptions::Expiry::kAt && c.has_passed(options.at_ms);
  reply_values(c, hash, options, passed);
  if (!hash || options.expiry == FieldOptions::Expiry::kNone) return;
  if (passed) return erase_fields(c, hash, options, 1);
  expire_fields(c, hash, options);
}

void hsetex_command(CommandContext& c) {
  FieldOptions options;
  if (!parse_field_options(c, 2, &options)) return;
  const Lookup hash = find_to_change(c, 1, ObjectType::kHash);
  if (hash.answered) return;
  if (!condition_holds(c, hash, options)) return c.reply.integer(0);
  c.reply.integer(1);
  using Expiry = FieldOptions::Expiry;
  LiveFields fields(c, hash.object);
  std::string expiries;  // setting a field ends its own
  std::string& operands = c.operands();
  for (size_t i = 0; i < options.count; ++i) {
    const std::string_view field = c.args[options.first + 2 * i];
    int64_t at_ms = options.at_ms;
    if (options.expiry == Expiry::kKeep) at_ms = fields.expiry(field).value_or(0);
    if (at_ms != 0) {
      put_varint(expiries, static_cast<uint64_t>(at_ms));
      put_bytes(expiries, field);
    }
    put_bytes(operands, field);
    put_bytes(operands, c.args[options.first + 2 * i + 1]);
  }
  c.edit(EffectType::kHashSet, hash.key, operands);
  c.notify(NotifyClass::kHash, "hset", hash.key);
  if (options.expiry == Expiry::kAt && c.has_passed(options.at_ms)) {
    // As in Redis, subscribers hear that the fields were set, and then that they were deleted.
    return erase_fields(c, find_to_change(c, 1, ObjectType::kHash), options, 2);
  }
  if (expiries.empty()) return;
  c.edit(EffectType::kHashExpire, hash.key, expiries);
  if (options.expiry == Expiry::kAt) c.notify(NotifyClass::kHash, "hexpire", hash.key);
}

constexpr std::string_view kPerField = "O(N) where N is the number of specified fields";

constexpr CommandSpec kFieldExpiryCommands[] = {
    kHashRows.row("hexpire", -6, kWrite | kFast, {kUpdatesKey}, hexpire_command, "7.4.0", kPerField,
                  "Set expiry for hash field using relative time to expire (seconds)",
                  "key seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]"),
    kHashRows.row("hexpireat", -6, kWrite | kFast, {kUpdatesKey}, hexpireat_command, "7.4.0",
                  kPerField, "Set expiry for hash field using an absolute Unix timestamp (seconds)",
                  "key unix-time-seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]"),
    kHashRows.row("hexpiretime", -5, kReadonly | kFast, {kReadsKey}, hexpiretime_command, "7.4.0",
                  kPerField,
                  "Returns the expiration time of a hash field as a Unix timestamp, in seconds.",
                  "key FIELDS numfields field [field ...]"),
    kHashRows.row("hgetdel", -5, kWrite | kFast, {kTakesFromKey}, hgetdel_command, "8.0.0",
                  kPerField, "Returns the value of a field and deletes it from the hash.",
                  "key FIELDS numfields field [field ...]"),
    kHashRows.row("hgetex", -5, kWrite | kFast, {kChangesKey}, hgetex_command, "8.0.0", kPerField,
                  "Get the value of one or more fields of a given hash key, and optionally set "
                  "their expiration.",
                  "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
                  "unix-time-milliseconds | PERSIST] FIELDS numfields field [field ...]"),
    kHashRows.row(
        "hsetex", -6, kWrite | kDenyOom | kFast, {kUpdatesKey}, hsetex_command, "8.0.0",
        "O(N) where N is the number of fields being set.",
        "Set the value of one or more fields of a given hash key, and optionally set their "
        "expiration.",
        "key [NX | XX] [FNX | FXX] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
        "unix-time-milliseconds | KEEPTTL] FIELDS numfields field value [field value ...]"),
    kHashRows.row("hpersist", -5, kWrite | kFast, {kUpdatesKey}, hpersist_command, "7.4.0",
                  kPerField, "Removes the expiration time for each specified field",
                  "key FIELDS numfields field [field ...]"),
    kHashRows.row("hpexpire", -6, kWrite | kFast, {kUpdatesKey}, hpexpire_command, "7.4.0",
                  kPerField,
                  "Set expiry for hash field using relative time to expire (milliseconds)",
                  "key milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]"),
    kHashRows.row(
        "hpexpireat", -6, kWrite | kFast, {kUpdatesKey}, hpexpireat_command, "7.4.0", kPerField,
        "Set expiry for hash field using an absolute Unix timestamp (milliseconds)",
        "key unix-time-milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]"),
    kHashRows.row("hpexpiretime", -5, kReadonly | kFast, {kReadsKey}, hpexpiretime_command, "7.4.0",
                  kPerField,
                  "Returns the expiration time of a hash field as a Unix timestamp, in msec.",
                  "key FIELDS numfields field [field ...]"),
    kHashRows.row("hpttl", -5, kReadonly | kFast, {kReadsKey}, hpttl_command, "7.4.0", kPerField,
                  "Returns the TTL in milliseconds of a hash field.",
                  "key FIELDS numfields field [field ...]"),
    kHashRows.row("httl", -5, kReadonly | kFast, {kReadsKey}, httl_command, "7.4.0", kPerField,
                  "Returns the TTL in seconds of a hash field.",
                  "key FIELDS numfields field [field ...]"),
};

}  // namespace

std::span<const CommandSpec> hash_expiry_rows() { return kFieldExpiryCommands; }

}  // namespace holdfast
