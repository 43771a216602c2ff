// String commands: the family's rows, and those that look at or change a part of a value. Whole
// values, numbers and LCS are in strings_value.cc, strings_number.cc and lcs.cc.
//
// A part is changed by an effect with the changed bytes only, however long the value is.
#include "resp/commands/strings.h"

#include <algorithm>

#include "resp/commands/families.h"
#include "resp/context.h"

namespace holdfast {
namespace {

// False when an error was replied.
bool check_size(CommandContext& c, uint64_t size) {
  if (size <= c.options().resp_max_bulk_bytes || c.from_source()) return true;
  c.fail(errors::kStringTooLong);
  return false;
}

void append_command(CommandContext& c) {
  const KeyRef key = c.key(1);
  const Object* object = c.find_write(key);
  if (!c.expect_type(object, ObjectType::kString)) return;
  const uint64_t size = object == nullptr ? 0 : object->string_size();
  if (!check_size(c, size + c.args[2].size())) return;
  if (object == nullptr) {
    c.put_string(key, c.args[2], 0);
  } else if (!c.args[2].empty()) {
    c.write_range(key, size, c.args[2]);
  }
  c.notify_string("append", key);
  c.reply.integer(static_cast<int64_t>(size + c.args[2].size()));
}

void strlen_command(CommandContext& c) {
  const Object* object = c.find_read(c.key(1));
  if (!c.expect_type(object, ObjectType::kString)) return;
  c.reply.integer(object == nullptr ? 0 : static_cast<int64_t>(object->string_size()));
}

void setrange_command(CommandContext& c) {
  int64_t offset;
  if (!c.integer(2, &offset)) return;
  if (offset < 0) {
    c.fail("ERR offset is out of range");
    return;
  }
  const KeyRef key = c.key(1);
  const Object* object = c.find_write(key);
  if (!c.expect_type(object, ObjectType::kString)) return;
  const uint64_t size = object == nullptr ? 0 : object->string_size();
  if (c.args[3].empty()) {
    c.reply.integer(static_cast<int64_t>(size));
    return;
  }
  const uint64_t end = static_cast<uint64_t>(offset) + c.args[3].size();
  if (!check_size(c, end)) return;
  c.write_range(key, static_cast<uint64_t>(offset), c.args[3]);
  c.notify_string("setrange", key);
  c.reply.integer(static_cast<int64_t>(std::max(size, end)));
}

void getrange_command(CommandContext& c) {
  int64_t start, end;
  if (!c.integer(2, &start) || !c.integer(3, &end)) return;
  const Object* object = c.find_read(c.key(1));
  if (!c.expect_type(object, ObjectType::kString)) return;
  IntScratch scratch;
  const std::string_view value = object == nullptr ? std::string_view() : object->string(scratch);
  const auto size = static_cast<int64_t>(value.size());
  if (start < 0 && end < 0 && start > end) {
    c.reply.bulk("");
    return;
  }
  if (start < 0) start = std::max<int64_t>(0, start + size);
  if (end < 0) end = std::max<int64_t>(0, end + size);
  end = std::min(end, size - 1);
  c.reply.bulk(
      start > end ? std::string_view()
                  : value.substr(static_cast<size_t>(start), static_cast<size_t>(end - start + 1)));
}

constexpr auto kRead = KeySpec::range(kKeyRO | kKeyAccess, 1, 1);
constexpr auto kOverwrite = KeySpec::range(kKeyOW | kKeyUpdate, 1, 1);
constexpr auto kInsertOnly = KeySpec::range(kKeyOW | kKeyInsert, 1, 1);
constexpr auto kReplace = KeySpec::range(kKeyRW | kKeyAccess | kKeyUpdate, 1, 1);

constexpr CommandSpec kCommands[] = {
    kStringRows.row(
        "append", 3, kWrite | kDenyOom | kFast, {KeySpec::range(kKeyRW | kKeyInsert, 1, 1)},
        append_command, "2.0.0",
        "O(1). The amortized time complexity is O(1) assuming the appended value is small and the "
        "already present value is of any size.",
        "Appends a string to the value of a key. Creates the key if it doesn't exist.",
        "key value"),
    kStringRows.row(
        "delex", -2, kWrite | kFast,
        {KeySpec::range(kKeyRW | kKeyDelete | kKeyVariableFlags, 1, 1)}, delex_command, "8.4.0",
        "O(1) for IFEQ/IFNE, O(N) for IFDEQ/IFDNE where N is the length of the string value.",
        "Deletes a key, if its value or the digest of that is as given.",
        "key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]"),
    kStringRows.row("delifeq", 3, kWrite, {KeySpec::range(kKeyRM | kKeyAccess | kKeyDelete, 1, 1)},
                    delifeq_command, "9.0.0", "O(1)", "Deletes a key if its value is as given.",
                    "key value"),
    kStringRows.row("digest", 2, kReadonly | kFast, {kRead}, digest_command, "8.4.0",
                    "O(N) where N is the length of the string value.",
                    "Returns the XXH3 hash of a string value.", "key"),
    kStringRows.row("get", 2, kReadonly | kFast, {kRead}, get_command, "1.0.0", "O(1)",
                    "Returns the string value of a key.", "key"),
    kStringRows.row("getdel", 2, kWrite | kFast,
                    {KeySpec::range(kKeyRW | kKeyAccess | kKeyDelete, 1, 1)}, getdel_command,
                    "6.2.0", "O(1)", "Returns the string value of a key after deleting the key.",
                    "key"),
    kStringRows.row("getex", -2, kWrite | kFast, {kReplace}, getex_command, "6.2.0", "O(1)",
                    "Returns the string value of a key after setting its expiration time.",
                    "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
                    "unix-time-milliseconds | "
                    "PERSIST]"),
    kStringRows.row("getrange", 4, kReadonly, {kRead}, getrange_command, "2.4.0",
                    "O(N) where N is the length of the returned string.",
                    "Returns a substring of the string stored at a key.", "key start end"),
    kStringRows.row(
        "getset", 3, kWrite | kDenyOom | kFast, {kReplace}, getset_command, "1.0.0", "O(1)",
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
    kStringRows.row(
        "psetex", 4, kWrite | kDenyOom, {kOverwrite}, psetex_command, "2.6.0", "O(1)",
        "Sets both string value and expiration time in milliseconds of a key. The key is "
        "created if it doesn't exist.",
        "key milliseconds value"),
    kStringRows.row(
        "set", -3, kWrite | kDenyOom,
        {KeySpec::range(kKeyRW | kKeyAccess | kKeyUpdate | kKeyVariableFlags, 1, 1)}, set_command,
        "1.0.0", "O(1)",
        "Sets the string value of a key, ignoring its type. The key is created if it doesn't "
        "exist.",
        "key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET] [EX "
        "seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
        "unix-time-milliseconds | KEEPTTL]"),
    kStringRows.row(
        "setex", 4,
        kWrite | kDenyOom, {kOverwrite}, setex_command, "2.0.0", "O(1)",
        "Sets the string value and expiration time of a key. Creates the key if it doesn't exist.",
        "key seconds value"),
    kStringRows.row("setnx", 3, kWrite | kDenyOom | kFast, {kInsertOnly}, setnx_command, "1.0.0",
                    "O(1)", "Set the string value of a key only when the key doesn't exist.",
                    "key value"),
    kStringRows.row("setrange", 4, kWrite | kDenyOom, {KeySpec::range(kKeyRW | kKeyUpdate, 1, 1)},
                    setrange_command, "2.2.0",
                    "O(1), not counting the time taken to copy the new string in place. Usually, "
                    "this string is "
                    "very small so the amortized complexity is O(1). Otherwise, complexity is O(M) "
                    "with M being "
                    "the length of the value argument.",
                    "Overwrites a part of a string value with another by an offset. Creates the "
                    "key if it doesn't "
                    "exist.",
                    "key offset value"),
    kStringRows.row("strlen", 2, kReadonly | kFast, {KeySpec::range(kKeyRO, 1, 1)}, strlen_command,
                    "2.2.0", "O(1)", "Returns the length of a string value.", "key"),
    kStringRows.row("substr", 4, kReadonly, {kRead}, getrange_command, "1.0.0",
                    "O(N) where N is the length of the returned string.",
                    "Returns a substring from a string value.", "key start end"),
    kStringRows.row(
        "decr", 2, kWrite | kDenyOom | kFast, {kReplace}, decr_command, "1.0.0", "O(1)",
        "Decrements the integer value of a key by one. Uses 0 as initial value if the key "
        "doesn't exist.",
        "key"),
    kStringRows.row("decrby", 3, kWrite | kDenyOom | kFast, {kReplace}, decrby_command, "1.0.0",
                    "O(1)",
                    "Decrements a number from the integer value of a key. Uses 0 as initial "
                    "value if the key doesn't exist.",
                    "key decrement"),
    kStringRows.row(
        "incr", 2, kWrite | kDenyOom | kFast, {kReplace}, incr_command, "1.0.0", "O(1)",
        "Increments the integer value of a key by one. Uses 0 as initial value if the key "
        "doesn't exist.",
        "key"),
    kStringRows.row("incrby", 3, kWrite | kDenyOom | kFast, {kReplace}, incrby_command, "1.0.0",
                    "O(1)",
                    "Increments the integer value of a key by a number. Uses 0 as initial value "
                    "if the key doesn't exist.",
                    "key increment"),
    kStringRows.row("incrbyfloat", 3, kWrite | kDenyOom | kFast, {kReplace}, incrbyfloat_command,
                    "2.6.0", "O(1)",
                    "Increment the floating point value of a key by a number. Uses 0 "
                    "as initial value if the key doesn't exist.",
                    "key increment:double"),
    kStringRows.row(
        "increx", -2, kWrite | kDenyOom | kFast, {kReplace}, increx_command, "8.8.0", "O(1)",
        "Increments the number at a key within bounds, and sets its expiration time. Uses 0 as "
        "initial "
        "value if the key doesn't exist.",
        "key [BYFLOAT increment:double | BYINT increment] [LBOUND lower-bound:string] [UBOUND "
        "upper-bound:string] [SATURATE] [EX seconds | PX milliseconds | EXAT unix-time-seconds | "
        "PXAT "
        "unix-time-milliseconds | PERSIST] [ENX]"),
    kStringRows.row("lcs", -3, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, 2)}, lcs_command,
                    "7.0.0", "O(N*M) where N and M are the lengths of s1 and s2, respectively",
                    "Finds the longest common substring.",
                    "key1 key2 [LEN] [IDX] [MINMATCHLEN min-match-len] [WITHMATCHLEN]"),
};

}  // namespace

std::span<const CommandSpec> string_commands() { return kCommands; }

}  // namespace holdfast
