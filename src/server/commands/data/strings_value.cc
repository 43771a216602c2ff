// SET, GET and their kin: string values as a whole.
//
// SET without options and GET are the hot path: they allocate nothing and copy no value.
#include <limits>
#include <string>

#include "base/text/quoted.h"
#include "resp/command_table.h"
#include "server/commands/data/expiry.h"
#include "server/commands/data/strings.h"
#include "server/commands/rows.h"
#include "server/request/needs.h"

namespace holdfast {
namespace {

// --- options ---

constexpr unsigned kLifetime = kTakesTime | kKeepTtl | kPersist;
constexpr unsigned kCondition = kNx | kXx | kCompares;

// An option may be repeated, but not stand beside another that contradicts it.
struct OptionWord {
  std::string_view word;
  unsigned option;
  unsigned group;  // of which one holds
};
constexpr OptionWord kOptionWords[] = {
    {"EX", kEx, kLifetime},
    {"PX", kPx, kLifetime},
    {"NX", kNx, kCondition},
    {"XX", kXx, kCondition},
    {"GET", kGet, 0},
    {"KEEPTTL", kKeepTtl, kLifetime},
    {"PERSIST", kPersist, kLifetime},
    {"EXAT", kExAt, kLifetime},
    {"PXAT", kPxAt, kLifetime},
    {"IFEQ", kIfEqual, kCondition},
    {"IFNE", kIfOther, kCondition},
    {"IFDEQ", kIfDigest, kCondition},
    {"IFDNE", kIfOtherDigest, kCondition},
};

const OptionWord* option_word(const Call& c, size_t i) {
  for (const OptionWord& word : kOptionWords) {
    if (c.is(i, word.word)) return &word;
  }
  return nullptr;
}

// The options from argument `from` on; false when an error was replied.
bool read_set_options(CommandContext& c, size_t from, unsigned allowed, SetOptions* options) {
  for (size_t i = from; i < c.argc(); ++i) {
    const OptionWord* word = option_word(c, i);
    const bool more = word != nullptr && (word->option & (kTakesTime | kCompares)) != 0;
    const bool ok = word != nullptr && (word->option & allowed) != 0 &&
                    !options->has(word->group & ~word->option) && (!more || i + 1 < c.argc());
    if (!ok) return refuse(c);
    options->given |= word->option;
    if (more) ((word->option & kCompares) != 0 ? options->match_at : options->time_at) = ++i;
  }
  return true;
}

// The time in argument i, whose meaning `option` tells; false when an error was replied.
bool time_argument(CommandContext& c, size_t i, unsigned option, int64_t* at_ms) {
  constexpr int64_t kMax = std::numeric_limits<int64_t>::max();
  const bool seconds = (option & (kEx | kExAt)) != 0, absolute = (option & (kExAt | kPxAt)) != 0;
  int64_t value;
  if (!c.integer(i, &value)) return false;
  if (value > 0 && (!seconds || value <= kMax / 1000)) {
    if (seconds) value *= 1000;
    if (absolute || value <= kMax - c.now_ms) {
      *at_ms = absolute ? value : value + c.now_ms;
      return true;
    }
  }
  return refuse(c, invalid_expire_time(c));
}

// XXH3 of a string, as DIGEST shows it.
std::string string_digest(const Object& object) {
  IntScratch scratch;
  return hex16(hash_of(object.string(scratch), 0));
}

// Whether a string is as one of kCompares asks with argument i; false when an error was replied.
bool compare(CommandContext& c, const Object& object, unsigned option, size_t i, bool* holds) {
  if ((option & (kIfEqual | kIfOther)) != 0) {
    IntScratch scratch;
    *holds = (object.string(scratch) == c.args[i]) == ((option & kIfEqual) != 0);
    return true;
  }
  const std::string digest = string_digest(object);
  if (c.args[i].size() != digest.size()) {
    return refuse(c, "ERR must be exactly 16 hexadecimal characters");
  }
  *holds = equals_ignoring_case(digest, c.args[i]) == ((option & kIfDigest) != 0);
  return true;
}

// --- setting and getting ---

constexpr unsigned kForSet = kNx | kXx | kGet | kKeepTtl | kTakesTime | kCompares;
constexpr unsigned kForGetEx = kPersist | kTakesTime;
constexpr unsigned kForMsetEx = kNx | kXx | kKeepTtl | kTakesTime;

void reply_string_value(CommandContext& c, const Object* object) {
  if (object == nullptr) return c.reply.null();
  IntScratch scratch;
  c.reply.bulk(object->string(scratch));
}

void string_put(CommandContext& c, const KeyRef& key, std::string_view value) {
  if (c.notifies()) c.find_write(key);
  c.put_string(key, value, 0);
  c.notify_string("set", key);
}

// Stores a value whose expiry may lie in the past already: then the key is simply gone.
void string_store(CommandContext& c, const KeyRef& key, std::string_view value,
                  int64_t expire_at_ms, const SetOptions& options, bool exists) {
  const bool gone = expire_at_ms != 0 && c.has_passed(expire_at_ms);
  if (!gone) {
    c.put_string(key, value, expire_at_ms);
  } else if (exists) {
    c.erase(key);
  }
  c.notify_string("set", key);
  if (options.has(kTakesTime)) c.notify_generic("expire", key);
  if (gone) c.notify(NotifyClass::kExpired, "expired", key);
}

// Whether what is there lets SET write; false when an error was replied.
bool check_condition(CommandContext& c, const Object* old, const SetOptions& options, bool* holds) {
  *holds = !options.has(old != nullptr ? kNx : kXx | kIfEqual | kIfDigest);
  return old == nullptr || !options.has(kCompares) ||
         compare(c, *old, options.given, options.match_at, holds);
}

void set_with_options(CommandContext& c, const KeyRef& key) {
  SetOptions options;
  int64_t expire_at_ms;
  if (!read_set_options(c, 3, kForSet, &options) || !read_time(c, options, &expire_at_ms)) return;
  const bool shows_old = options.has(kGet), needs_old = options.has(kGet | kCompares);
  if (needs_old) c.find_value(key);
  const Object* old = shows_old ? c.find_read(key) : c.find_write(key);
  if (needs_old && !c.expect_type(old, ObjectType::kString)) return;
  bool holds;
  if (!check_condition(c, old, options, &holds)) return;
  if (shows_old) reply_string_value(c, old);
  if (!holds) {
    if (!shows_old) c.reply.null();
    return;
  }
  const bool exists = old != nullptr;
  if (options.has(kKeepTtl) && exists) expire_at_ms = old->expire_at_ms();
  string_store(c, key, c.args[2], expire_at_ms, options, exists);
  if (!shows_old) c.reply.ok();
}

void set_with_time(CommandContext& c, unsigned option) {
  int64_t at_ms;
  if (!time_argument(c, 2, option, &at_ms)) return;
  const KeyRef key = c.key(1);
  if (c.notifies()) c.find_write(key);
  c.put_string(key, c.args[3], at_ms);
  c.notify_string("set", key);
  c.notify_generic("expire", key);
  c.reply.ok();
}

void put_pairs(CommandContext& c) {
  visit_keys(c, 1, c.argc(), 2,
             [&c](size_t i, const KeyRef& key) { string_put(c, key, c.args[i + 1]); });
}

// SET and the deletions need no value, unless they are to return it or to compare it.
void set_needs(Needs& n) {
  const auto asks = [](std::string_view option) {
    return equals_ignoring_case(option, "get") || equals_ignoring_case(option.substr(0, 2), "if");
  };
  if (std::ranges::any_of(n.args.subspan(3), asks)) n.value(1);
}

void compared_needs(Needs& n) {
  if (n.args.size() > 2) n.value(1);
}

void set_command(CommandContext& c) {
  const KeyRef key = c.key(1);
  if (c.argc() > 3) return set_with_options(c, key);
  string_put(c, key, c.args[2]);
  c.reply.ok();
}

void setnx_command(CommandContext& c) {
  const KeyRef key = c.key(1);
  const bool absent = c.find_write(key) == nullptr;
  if (absent) string_put(c, key, c.args[2]);
  c.reply.integer(absent ? 1 : 0);
}

void setex_command(CommandContext& c) { set_with_time(c, kEx); }
void psetex_command(CommandContext& c) { set_with_time(c, kPx); }

void get_command(CommandContext& c) {
  const Object* object = c.find_read(c.key(1));
  if (c.expect_type(object, ObjectType::kString)) reply_string_value(c, object);
}

void getset_command(CommandContext& c) {
  const Lookup old = find_to_read(c, 1, ObjectType::kString);
  if (old.answered) return;
  reply_string_value(c, old.object);
  string_put(c, old.key, c.args[2]);
}

void getdel_command(CommandContext& c) {
  const Lookup old = find_to_read(c, 1, ObjectType::kString);
  if (old.answered) return;
  reply_string_value(c, old.object);
  if (old) delete_key(c, old.key);
}

void getex_command(CommandContext& c) {
  SetOptions options;
  if (!read_set_options(c, 2, kForGetEx, &options)) return;
  const Lookup string = find_to_read(c, 1, ObjectType::kString, IfAbsent::kNull);
  if (string.answered) return;
  int64_t expire_at_ms;  // as in Redis, looked at only if the key is there
  if (!read_time(c, options, &expire_at_ms)) return;
  reply_string_value(c, string.object);
  if (options.has(kTakesTime)) {
    if (c.has_passed(expire_at_ms)) {
      delete_key(c, string.key);
    } else {
      c.set_expiry(string.key, expire_at_ms);
      c.notify_generic("expire", string.key);
    }
  } else if (options.has(kPersist) && string.expire_at_ms() != 0) {
    c.set_expiry(string.key, 0);
    c.notify_generic("persist", string.key);
  }
}

void mget_command(CommandContext& c) {
  c.reply.array(c.argc() - 1);
  visit_keys(c, 1, c.argc(), 1, [&c](size_t, const KeyRef& key) {
    const Object* object = c.find_read(key);
    reply_string_value(
        c, object != nullptr && object->type() == ObjectType::kString ? object : nullptr);
  });
}

void mset_command(CommandContext& c) {
  if (c.argc() % 2 == 0) return c.fail(wrong_arity(c));
  put_pairs(c);
  c.reply.ok();
}

void msetnx_command(CommandContext& c) {
  if (c.argc() % 2 == 0) return c.fail(wrong_arity(c));
  for (size_t i = 1; i < c.argc(); i += 2) {
    if (c.find_write(c.key(i)) != nullptr) return c.reply.integer(0);
  }
  put_pairs(c);
  c.reply.integer(1);
}

void msetex_command(CommandContext& c) {
  size_t count;
  if (!number_within(c, 1, 1, INT32_MAX, "ERR invalid numkeys value", &count)) return;
  const size_t end = 2 + 2 * count;
  if (end > c.argc()) return c.fail("ERR wrong number of key-value pairs");
  SetOptions options;
  int64_t expire_at_ms;
  if (!read_set_options(c, end, kForMsetEx, &options) || !read_time(c, options, &expire_at_ms))
    return;
  for (size_t i = 2; i < end && options.has(kNx | kXx); i += 2) {
    if (options.has(c.find_write(c.key(i)) != nullptr ? kNx : kXx)) return c.reply.integer(0);
  }
  visit_keys(c, 2, end, 2, [&](size_t i, const KeyRef& key) {
    const Object* old = c.find_write(key);
    if (options.has(kKeepTtl)) expire_at_ms = old == nullptr ? 0 : old->expire_at_ms();
    string_store(c, key, c.args[i + 1], expire_at_ms, options, old != nullptr);
  });
  c.reply.integer(1);
}

// --- DELEX and DELIFEQ delete a value that the client knows; DIGEST spares it sending one ---

void reply_deleted(CommandContext& c, const KeyRef& key, bool holds) {
  if (holds) delete_key(c, key);
  c.reply.integer(holds ? 1 : 0);
}

void digest_command(CommandContext& c) {
  const Lookup string = find_to_read(c, 1, ObjectType::kString, IfAbsent::kNull);
  if (string.answered) return;
  c.reply.bulk(string_digest(*string.object));
}

void delifeq_command(CommandContext& c) {
  const KeyRef key = c.key(1);
  const Object* object = c.find_value(key);
  if (!c.expect_type(object, ObjectType::kString)) return;
  bool holds = false;
  if (object != nullptr) compare(c, *object, kIfEqual, 2, &holds);
  reply_deleted(c, key, holds);
}

void delex_command(CommandContext& c) {
  const KeyRef key = c.key(1);
  if (c.argc() == 2) return reply_deleted(c, key, c.find_write(key) != nullptr);
  if (c.argc() != 4) return c.fail(wrong_arity(c));
  const Object* object = c.find_value(key);
  if (object == nullptr) return c.reply.integer(0);
  if (object->type() != ObjectType::kString) {
    return c.fail("ERR Key should be of string type if conditions are specified");
  }
  const unsigned option = set_option(c, 2) & kCompares;
  if (option == 0) return c.fail("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
  bool holds;
  if (compare(c, *object, option, 3, &holds)) reply_deleted(c, key, holds);
}

constexpr auto kInsertOnly = KeySpec::range(kKeyOW | kKeyInsert, 1, 1);

constexpr CommandSpec kStringValueCommands[] = {
    kStringRows
        .row("delex", -2, kWrite | kFast,
             {KeySpec::range(kKeyRW | kKeyDelete | kKeyVariableFlags, 1, 1)}, delex_command,
             "8.4.0",
             "O(1) for IFEQ/IFNE, O(N) for IFDEQ/IFDNE where N is the length of the string value.",
             "Deletes a key, if its value or the digest of that is as given.",
             "key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]")
        .needing(compared_needs),
    kStringRows
        .row("delifeq", 3, kWrite, {KeySpec::range(kKeyRM | kKeyAccess | kKeyDelete, 1, 1)},
             delifeq_command, "9.0.0", "O(1)", "Deletes a key if its value is as given.",
             "key value")
        .needing(compared_needs),
    kStringRows.row("digest", 2, kReadonly | kFast, {kReadsKey}, digest_command, "8.4.0",
                    "O(N) where N is the length of the string value.",
                    "Returns the XXH3 hash of a string value.", "key"),
    kStringRows.row("get", 2, kReadonly | kFast, {kReadsKey}, get_command, "1.0.0", "O(1)",
                    "Returns the string value of a key.", "key"),
    kStringRows.row("getdel", 2, kWrite | kFast, {kTakesFromKey}, getdel_command, "6.2.0", "O(1)",
                    "Returns the string value of a key after deleting the key.", "key"),
    kStringRows.row("getex", -2, kWrite | kFast, {kChangesKey}, getex_command, "6.2.0", "O(1)",
                    "Returns the string value of a key after setting its expiration time.",
                    "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
                    "unix-time-milliseconds | PERSIST]"),
    kStringRows.row(
        "getset", 3, kWrite | kDenyOom | kFast, {kChangesKey}, getset_command, "1.0.0", "O(1)",
        "Returns the previous string value of a key after setting it to a new value.", "key value"),
    kStringRows.row("mget", -2, kReadonly | kFast, {KeySpec::range(kKeyRO | kKeyAccess, 1, -1)},
                    mget_command, "1.0.0", "O(N) where N is the number of keys to retrieve.",
                    "Atomically returns the string values of one or more keys.", "key [key ...]"),
    kStringRows.row("mset", -3, kWrite | kDenyOom, {KeySpec::range(kKeyOW | kKeyUpdate, 1, -1, 2)},
                    mset_command, "1.0.1", "O(N) where N is the number of keys to set.",
                    "Atomically creates or modifies the string values of one or more keys.",
                    "key value [key value ...]"),
    kStringRows.row(
        "msetex", -4, kWrite | kDenyOom, {KeySpec{KeySpec::kCounted, kKeyOW | kKeyUpdate, 1, 0, 2}},
        msetex_command, "8.4.0", "O(N) where N is the number of keys to set.",
        "Atomically sets the string values of one or more keys, and their expiration time.",
        "numkeys key value [key value ...] [NX | XX] [EX seconds | PX milliseconds | EXAT "
        "unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]"),
    kStringRows.row(
        "msetnx", -3, kWrite | kDenyOom, {KeySpec::range(kKeyOW | kKeyInsert, 1, -1, 2)},
        msetnx_command, "1.0.1", "O(N) where N is the number of keys to set.",
        "Atomically modifies the string values of one or more keys only when all keys don't exist.",
        "key value [key value ...]"),
    kStringRows.row("psetex", 4, kWrite | kDenyOom, {kOverwritesKey}, psetex_command, "2.6.0",
                    "O(1)",
                    "Sets both string value and expiration time in milliseconds of a key. The key "
                    "is created if it doesn't exist.",
                    "key milliseconds value"),
    kStringRows
        .row("set", -3, kWrite | kDenyOom,
             {KeySpec::range(kKeyRW | kKeyAccess | kKeyUpdate | kKeyVariableFlags, 1, 1)},
             set_command, "1.0.0", "O(1)",
             "Sets the string value of a key, ignoring its type. The key is created if it "
             "doesn't exist.",
             "key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] "
             "[GET] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
             "unix-time-milliseconds | KEEPTTL]")
        .needing(set_needs),
    kStringRows.row(
        "setex", 4, kWrite | kDenyOom, {kOverwritesKey}, setex_command, "2.0.0", "O(1)",
        "Sets the string value and expiration time of a key. Creates the key if it doesn't exist.",
        "key seconds value"),
    kStringRows.row("setnx", 3, kWrite | kDenyOom | kFast, {kInsertOnly}, setnx_command, "1.0.0",
                    "O(1)", "Set the string value of a key only when the key doesn't exist.",
                    "key value"),
};

}  // namespace

unsigned set_option(const Call& c, size_t i) {
  const OptionWord* word = option_word(c, i);
  return word == nullptr ? 0 : word->option;
}

bool read_time(CommandContext& c, const SetOptions& options, int64_t* at_ms) {
  *at_ms = 0;
  return !options.has(kTakesTime) || time_argument(c, options.time_at, options.given, at_ms);
}

std::span<const CommandSpec> string_value_rows() { return kStringValueCommands; }

}  // namespace holdfast
