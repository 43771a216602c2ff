// Fields that expire: HEXPIRE and its like, as Redis 7.4 has them.
//
// As with keys, effects carry points in time, and a point that has passed deletes at once.
#include <algorithm>
#include <span>
#include <string>

#include "base/clock.h"
#include "base/text/plain_text.h"
#include "server/commands/data/expiry.h"
#include "server/commands/data/hashes.h"
#include "server/commands/data/strings.h"
#include "server/commands/rows.h"
#include "server/request/needs.h"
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

// The arguments that name fields. For HSETEX, each is followed by its value.
using FieldArguments = std::span<const std::string_view>;

// FIELDS numfields field [field ...] from argument `at` to the end. False when an error was
// replied; `count_error` is about the number.
bool parse_last_fields(
    CommandContext& c, size_t at, FieldArguments* named,
    std::string_view count_error = "ERR Number of fields must be a positive integer") {
  if (!c.is(at, "fields")) {
    return refuse(c, "ERR Mandatory argument FIELDS is missing or not at the right position");
  }
  int64_t count = 0;
  if (at + 1 >= c.argc() || !parse_int64(c.args[at + 1], &count) || count < 1) {
    return refuse(c, count_error);
  }
  *named = c.args.subspan(at + 2);
  if (static_cast<uint64_t>(count) == named->size()) return true;
  return refuse(c, "ERR The `numfields` parameter must match the number of arguments");
}

// The point in time that argument `i` means. False when an error was replied.
bool parse_field_time(CommandContext& c, size_t i, int64_t base_ms, int64_t unit_ms,
                      int64_t* at_ms) {
  if (!c.integer(i, at_ms)) return false;
  if (*at_ms < 0) return refuse(c, "ERR invalid expire time, must be >= 0");
  if (*at_ms > kMaxTimeMs / unit_ms || *at_ms * unit_ms > kMaxTimeMs - base_ms) {
    return refuse(c, invalid_expire_time(c));
  }
  *at_ms = *at_ms * unit_ms + base_ms;
  return true;
}

void field_expire(CommandContext& c, int64_t base_ms, int64_t unit_ms) {
  int64_t at_ms;
  const Lookup hash = find_to_change(c, 1, ObjectType::kHash);
  if (hash.answered || !parse_field_time(c, 2, base_ms, unit_ms, &at_ms)) return;
  ExpiryCondition condition;
  const bool conditional = condition.take(c, 3);
  FieldArguments named;
  constexpr std::string_view kNoCount = "ERR Parameter `numFields` should be greater than 0";
  if (!parse_last_fields(c, conditional ? 4 : 3, &named, kNoCount)) return;

  const bool passed = c.has_passed(at_ms);
  const uint64_t size = hash.size();
  uint64_t deleted = 0;
  std::string& operands = c.operands();
  LiveFields fields(c, hash.object);
  DistinctNames done = no_names(c);  // a field that is named again is found as it is then
  const bool remembers = named.size() > 1 && (passed || conditional);
  c.reply.array(named.size());
  for (const std::string_view field : named) {
    auto current = fields.expiry(field);
    if (remembers && done.find(field)) current = passed ? std::nullopt : std::optional(at_ms);
    if (!current) {
      c.reply.integer(kNoField);
    } else if (!condition.allows(*current, at_ms)) {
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
  FieldArguments named;
  if (hash.answered || !parse_last_fields(c, 2, &named)) return;
  LiveFields fields(c, hash.object);
  c.reply.array(named.size());
  for (const std::string_view field : named) {
    const auto at_ms = fields.expiry(field);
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
  FieldArguments named;
  if (hash.answered || !parse_last_fields(c, 2, &named)) return;
  std::string& operands = c.operands();
  DistinctNames done = no_names(c);
  LiveFields fields(c, hash.object);
  c.reply.array(named.size());
  for (const std::string_view field : named) {
    const auto at_ms = fields.expiry(field);
    if (!at_ms || *at_ms == 0 || done.find(field)) {
      c.reply.integer(at_ms ? kNoExpiry : kNoField);
      continue;
    }
    if (named.size() > 1) done.insert(field);
    put_varint(operands, 0);
    put_bytes(operands, field);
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
  unsigned expiry = 0;  // one of kTakesTime, kKeepTtl and kPersist; 0: not given
  int64_t at_ms = 0;
  bool if_none = false, if_all = false;      // of the fields are there
  bool if_absent = false, if_there = false;  // the key is
  FieldArguments named;

  bool has_time() const { return (expiry & kTakesTime) != 0; }
};

// "FIELDS numfields" at `i`, each with `width` arguments. False when an error was replied.
bool parse_fields(CommandContext& c, size_t* i, size_t width, FieldOptions* options) {
  int64_t count = 0;
  if (!options->named.empty()) return refuse(c, "ERR FIELDS keyword specified multiple times");
  if (*i + 1 >= c.argc() || !parse_int64(c.args[*i + 1], &count) || count < 1) {
    return refuse(c, "ERR invalid number of fields");
  }
  const FieldArguments rest = c.args.subspan(*i + 2);
  if (static_cast<size_t>(count) > rest.size() / width) return refuse(c, wrong_arity(c));
  options->named = rest.first(static_cast<size_t>(count) * width);
  *i += 1 + options->named.size();
  return true;
}

// `other`: KEEPTTL or PERSIST, as the command has it.
bool parse_expiry(CommandContext& c, size_t* i, std::string_view other, FieldOptions* options) {
  if (options->expiry != 0) {
    return refuse(c, "ERR Only one of EX, PX, EXAT, PXAT or " + std::string(other) +
                         " arguments can be specified");
  }
  options->expiry = set_option(c, *i);
  if (!options->has_time()) return true;
  const bool seconds = (options->expiry & (kEx | kExAt)) != 0;
  const bool relative = (options->expiry & (kEx | kPx)) != 0;
  if (++*i >= c.argc()) return refuse(c, "ERR missing expire time");
  return parse_field_time(c, *i, relative ? c.now_ms : 0, seconds ? kMsPerSecond : 1,
                          &options->at_ms);
}

bool parse_field_options(CommandContext& c, size_t width, FieldOptions* options) {
  const bool sets = width == 2;
  const std::string_view other = sets ? "KEEPTTL" : "PERSIST";
  for (size_t i = 2; i < c.argc(); ++i) {
    if (c.is(i, "FIELDS")) {
      if (!parse_fields(c, &i, width, options)) return false;
    } else if ((set_option(c, i) & kTakesTime) != 0 || c.is(i, other)) {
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
  if (!options->named.empty()) return true;
  return refuse(c, "ERR missing FIELDS argument");
}

// Those of the fields that are there.
void erase_fields(CommandContext& c, const Lookup& hash, FieldArguments named, size_t width) {
  const uint64_t size = hash.size();
  LiveFields fields(c, hash.object);
  DistinctNames gone = no_names(c);
  std::string& operands = c.operands();
  for (size_t i = 0; i < named.size(); i += width) {
    if (fields.expiry(named[i]) && gone.add(named[i])) put_bytes(operands, named[i]);
  }
  if (operands.empty()) return;
  c.edit(EffectType::kHashDelete, hash.key, operands);
  c.notify(NotifyClass::kHash, "hdel", hash.key);
  if (gone.size() == size) c.notify_generic("del", hash.key);
}

void expire_fields(CommandContext& c, const Lookup& hash, const FieldOptions& options) {
  const bool persists = options.expiry == kPersist;
  LiveFields fields(c, hash.object);
  std::string& operands = c.operands();
  for (const std::string_view field : options.named) {
    const auto current = fields.expiry(field);
    if (!current || (persists && *current == 0)) continue;
    put_varint(operands, persists ? 0 : static_cast<uint64_t>(options.at_ms));
    put_bytes(operands, field);
  }
  if (operands.empty()) return;
  c.edit(EffectType::kHashExpire, hash.key, operands);
  c.notify(NotifyClass::kHash, persists ? "hpersist" : "hexpire", hash.key);
}

void reply_values(CommandContext& c, const Lookup& hash, FieldArguments named, bool once) {
  LiveFields fields(c, hash.object);
  DistinctNames seen = no_names(c);
  c.reply.array(named.size());
  for (const std::string_view field : named) {
    IntScratch scratch;
    const auto value = fields.value(field, scratch);
    reply_or_null(c, value && (!once || seen.add(field)) ? value : std::nullopt);
  }
}

bool condition_holds(CommandContext& c, const Lookup& hash, const FieldOptions& options) {
  if (hash ? options.if_absent : options.if_there) return false;
  if (!options.if_none && !options.if_all) return true;
  LiveFields fields(c, hash.object);
  for (size_t i = 0; i < options.named.size(); i += 2) {
    const bool there = fields.expiry(options.named[i]).has_value();
    if (there != options.if_all) return false;
  }
  return true;
}

void hgetdel_command(CommandContext& c) {
  const Lookup hash = find_to_change(c, 1, ObjectType::kHash);
  FieldArguments named;
  if (hash.answered || !parse_last_fields(c, 2, &named)) return;
  reply_values(c, hash, named, true);
  erase_fields(c, hash, named, 1);
}

void hgetex_command(CommandContext& c) {
  FieldOptions options;
  if (!parse_field_options(c, 1, &options)) return;
  const Lookup hash = find_to_change(c, 1, ObjectType::kHash);
  if (hash.answered) return;
  const bool passed = options.has_time() && c.has_passed(options.at_ms);
  reply_values(c, hash, options.named, passed);
  if (!hash || options.expiry == 0) return;
  if (passed) return erase_fields(c, hash, options.named, 1);
  expire_fields(c, hash, options);
}

void hsetex_command(CommandContext& c) {
  FieldOptions options;
  if (!parse_field_options(c, 2, &options)) return;
  const Lookup hash = find_to_change(c, 1, ObjectType::kHash);
  if (hash.answered) return;
  if (!condition_holds(c, hash, options)) return c.reply.integer(0);
  c.reply.integer(1);
  LiveFields fields(c, hash.object);
  std::string expiries;  // setting a field ends its own
  std::string& operands = c.operands();
  for (size_t i = 0; i < options.named.size(); i += 2) {
    const std::string_view field = options.named[i];
    int64_t at_ms = options.at_ms;
    if (options.expiry == kKeepTtl) at_ms = fields.expiry(field).value_or(0);
    if (at_ms != 0) {
      put_varint(expiries, static_cast<uint64_t>(at_ms));
      put_bytes(expiries, field);
    }
    put_bytes(operands, field);
    put_bytes(operands, options.named[i + 1]);
  }
  c.edit(EffectType::kHashSet, hash.key, operands);
  c.notify(NotifyClass::kHash, "hset", hash.key);
  if (options.has_time() && c.has_passed(options.at_ms)) {
    // As in Redis, subscribers hear that the fields were set, and then that they were deleted.
    return erase_fields(c, find_to_change(c, 1, ObjectType::kHash), options.named, 2);
  }
  if (expiries.empty()) return;
  c.edit(EffectType::kHashExpire, hash.key, expiries);
  if (options.has_time()) c.notify(NotifyClass::kHash, "hexpire", hash.key);
}

// No option has the word FIELDS as its argument. Options that follow the fields count as fields,
// which costs at most a page each.
template <size_t kStep>
void needs_listed_fields(Needs& needs) {
  for (size_t i = 2; i < needs.args.size(); ++i) {
    if (equals_ignoring_case(needs.args[i], "fields")) return needs.members(1, i + 2, kStep);
  }
}

constexpr std::string_view kPerField = "O(N) where N is the number of specified fields";

constexpr CommandSpec kFieldExpiryCommands[] = {
    kHashRows
        .row("hexpire", -6, kWrite | kFast, {kUpdatesKey}, hexpire_command, "7.4.0", kPerField,
             "Set expiry for hash field using relative time to expire (seconds)",
             "key seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]")
        .needing(needs_listed_fields<1>),
    kHashRows
        .row("hexpireat", -6, kWrite | kFast, {kUpdatesKey}, hexpireat_command, "7.4.0", kPerField,
             "Set expiry for hash field using an absolute Unix timestamp (seconds)",
             "key unix-time-seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]")
        .needing(needs_listed_fields<1>),
    kHashRows
        .row("hexpiretime", -5, kReadonly | kFast, {kReadsKey}, hexpiretime_command, "7.4.0",
             kPerField,
             "Returns the expiration time of a hash field as a Unix timestamp, in seconds.",
             "key FIELDS numfields field [field ...]")
        .needing(needs_listed_fields<1>),
    kHashRows
        .row("hgetdel", -5, kWrite | kFast, {kTakesFromKey}, hgetdel_command, "8.0.0", kPerField,
             "Returns the value of a field and deletes it from the hash.",
             "key FIELDS numfields field [field ...]")
        .needing(needs_listed_fields<1>),
    kHashRows
        .row("hgetex", -5, kWrite | kFast, {kChangesKey}, hgetex_command, "8.0.0", kPerField,
             "Get the value of one or more fields of a given hash key, and optionally set "
             "their expiration.",
             "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
             "unix-time-milliseconds | PERSIST] FIELDS numfields field [field ...]")
        .needing(needs_listed_fields<1>),
    kHashRows
        .row("hsetex", -6, kWrite | kDenyOom | kFast, {kUpdatesKey}, hsetex_command, "8.0.0",
             "O(N) where N is the number of fields being set.",
             "Set the value of one or more fields of a given hash key, and optionally set their "
             "expiration.",
             "key [NX | XX] [FNX | FXX] [EX seconds | PX milliseconds | EXAT unix-time-seconds | "
             "PXAT "
             "unix-time-milliseconds | KEEPTTL] FIELDS numfields field value [field value ...]")
        .needing(needs_listed_fields<2>),
    kHashRows
        .row("hpersist", -5, kWrite | kFast, {kUpdatesKey}, hpersist_command, "7.4.0", kPerField,
             "Removes the expiration time for each specified field",
             "key FIELDS numfields field [field ...]")
        .needing(needs_listed_fields<1>),
    kHashRows
        .row("hpexpire", -6, kWrite | kFast, {kUpdatesKey}, hpexpire_command, "7.4.0", kPerField,
             "Set expiry for hash field using relative time to expire (milliseconds)",
             "key milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]")
        .needing(needs_listed_fields<1>),
    kHashRows
        .row("hpexpireat", -6, kWrite | kFast, {kUpdatesKey}, hpexpireat_command, "7.4.0",
             kPerField, "Set expiry for hash field using an absolute Unix timestamp (milliseconds)",
             "key unix-time-milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]")
        .needing(needs_listed_fields<1>),
    kHashRows
        .row("hpexpiretime", -5, kReadonly | kFast, {kReadsKey}, hpexpiretime_command, "7.4.0",
             kPerField, "Returns the expiration time of a hash field as a Unix timestamp, in msec.",
             "key FIELDS numfields field [field ...]")
        .needing(needs_listed_fields<1>),
    kHashRows
        .row("hpttl", -5, kReadonly | kFast, {kReadsKey}, hpttl_command, "7.4.0", kPerField,
             "Returns the TTL in milliseconds of a hash field.",
             "key FIELDS numfields field [field ...]")
        .needing(needs_listed_fields<1>),
    kHashRows
        .row("httl", -5, kReadonly | kFast, {kReadsKey}, httl_command, "7.4.0", kPerField,
             "Returns the TTL in seconds of a hash field.",
             "key FIELDS numfields field [field ...]")
        .needing(needs_listed_fields<1>),
};

}  // namespace

std::span<const CommandSpec> hash_expiry_rows() { return kFieldExpiryCommands; }

}  // namespace holdfast
