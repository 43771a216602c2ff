// String commands that look at or change a part of a value. Whole values are in strings_value.cc,
// numbers in strings_number.cc.
//
// A part is changed by an effect with the changed bytes only, however long the value is.
#include "server/commands/data/strings.h"

#include <algorithm>
#include <vector>

#include "server/commands/families.h"
#include "store/types/lcs.h"

namespace holdfast {
namespace {

// False when an error was replied.
bool check_size(CommandContext& c, uint64_t size) {
  return size <= c.options().resp_max_bulk_bytes || c.from_source() ||
         refuse(c, errors::kStringTooLong);
}

void append_command(CommandContext& c) {
  const Lookup string = find_to_change(c, 1, ObjectType::kString);
  if (string.answered) return;
  const uint64_t size = string ? string.object->string_size() : 0;
  if (!check_size(c, size + c.args[2].size())) return;
  if (!string) {
    c.put_string(string.key, c.args[2], 0);
  } else if (!c.args[2].empty()) {
    c.write_range(string.key, size, c.args[2]);
  }
  c.notify_string("append", string.key);
  c.reply.integer(static_cast<int64_t>(size + c.args[2].size()));
}

void strlen_command(CommandContext& c) {
  const Object* object = c.find_read(c.key(1));
  if (!c.expect_type(object, ObjectType::kString)) return;
  c.reply.integer(object == nullptr ? 0 : static_cast<int64_t>(object->string_size()));
}

void setrange_command(CommandContext& c) {
  uint64_t offset;
  if (!integer_within(c, 2, 0, INT64_MAX, "ERR offset is out of range", &offset)) return;
  const Lookup string = find_to_change(c, 1, ObjectType::kString);
  if (string.answered) return;
  const uint64_t size = string ? string.object->string_size() : 0;
  if (c.args[3].empty()) return c.reply.integer(static_cast<int64_t>(size));
  const uint64_t end = offset + c.args[3].size();
  if (!check_size(c, end) || (offset > size && !c.may_make_value(end))) return;
  c.write_range(string.key, offset, c.args[3]);
  c.notify_string("setrange", string.key);
  c.reply.integer(static_cast<int64_t>(std::max(size, end)));
}

void getrange_command(CommandContext& c) {
  int64_t start, end;
  if (!c.integer(2, &start) || !c.integer(3, &end)) return;
  const Object* object = c.find_read(c.key(1));
  if (!c.expect_type(object, ObjectType::kString)) return;
  IntScratch scratch;
  const std::string_view value = string_of(object, scratch);
  if (start < 0 && end < 0 && start > end) return c.reply.bulk("");
  const RankRange range = string_range(start, end, value.size());
  c.reply.bulk(value.substr(range.first, range.size()));
}

// --- LCS: the longest common subsequence of two values ---
//
// The table of the textbook algorithm takes 4 bytes per pair of positions. As in Redis that is
// bounded by proto-max-bulk-len, also for LEN, which needs two rows of it only: the bound is on the
// time as well.

struct LcsOptions {
  bool length = false;
  bool positions = false;
  bool with_length = false;
  int64_t min_length = 0;
};

bool read_lcs_options(CommandContext& c, LcsOptions* options) {
  for (size_t i = 3; i < c.argc(); ++i) {
    if (c.is(i, "IDX")) {
      options->positions = true;
    } else if (c.is(i, "LEN")) {
      options->length = true;
    } else if (c.is(i, "WITHMATCHLEN")) {
      options->with_length = true;
    } else if (c.is(i, "MINMATCHLEN") && i + 1 < c.argc()) {
      if (!c.integer(++i, &options->min_length)) return false;
      options->min_length = std::max<int64_t>(0, options->min_length);
    } else {
      return refuse(c);
    }
  }
  if (options->length && options->positions) {
    return refuse(c, "ERR If you want both the length and indexes, please just use IDX.");
  }
  return true;
}

void reply_string_range(CommandContext& c, const LcsRange& range) {
  c.reply.array(2);
  c.reply.integer(static_cast<int64_t>(range.start));
  c.reply.integer(static_cast<int64_t>(range.end));
}

void reply_positions(CommandContext& c, const LcsOptions& options, const Lcs& lcs) {
  std::vector<const LcsMatch*> shown;
  for (const LcsMatch& match : lcs.matches) {
    if (match.length() >= static_cast<uint64_t>(options.min_length)) shown.push_back(&match);
  }
  c.reply.map(2);
  c.reply.bulk("matches");
  c.reply.array(shown.size());
  for (const LcsMatch* match : shown) {
    c.reply.array(options.with_length ? 3 : 2);
    reply_string_range(c, match->a);
    reply_string_range(c, match->b);
    if (options.with_length) c.reply.integer(static_cast<int64_t>(match->length()));
  }
  c.reply.bulk("len");
  c.reply.integer(static_cast<int64_t>(lcs.text.size()));
}

void lcs_command(CommandContext& c) {
  const Object* a = c.find_read(c.key(1));
  const Object* b = c.find_read(c.key(2));
  for (const Object* object : {a, b}) {
    if (object != nullptr && object->type() != ObjectType::kString) {
      return c.fail("ERR The specified keys must contain string values");
    }
  }
  LcsOptions options;
  if (!read_lcs_options(c, &options)) return;
  IntScratch scratch_a, scratch_b;
  const std::string_view text_a = string_of(a, scratch_a);
  const std::string_view text_b = string_of(b, scratch_b);
  const uint64_t cells = lcs_cells(text_a.size(), text_b.size());
  if (cells > std::min(kMaxLcsCells, c.options().resp_max_bulk_bytes / kLcsCellBytes)) {
    return c.fail("ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
  }
  if (options.positions) {
    reply_positions(c, options, longest_common_subsequence(text_a, text_b));
  } else if (options.length) {
    c.reply.integer(static_cast<int64_t>(lcs_length(text_a, text_b)));
  } else {
    c.reply.bulk(longest_common_subsequence(text_a, text_b).text);
  }
}

constexpr CommandSpec kStringCommands[] = {
    kStringRows.row("append", 3, kWrite | kDenyOom | kFast, {kAddsToKey}, append_command, "2.0.0",
                    "O(1). The amortized time complexity is O(1) assuming the appended value is "
                    "small and the already present value is of any size.",
                    "Appends a string to the value of a key. Creates the key if it doesn't exist.",
                    "key value"),
    kStringRows.row("getrange", 4, kReadonly, {kReadsKey}, getrange_command, "2.4.0",
                    "O(N) where N is the length of the returned string.",
                    "Returns a substring of the string stored at a key.", "key start end"),
    kStringRows.row("setrange", 4, kWrite | kDenyOom, {kUpdatesKey}, setrange_command, "2.2.0",
                    "O(1), not counting the time taken to copy the new string in place. Usually, "
                    "this string is very small so the amortized complexity is O(1). Otherwise, "
                    "complexity is O(M) with M being the length of the value argument.",
                    "Overwrites a part of a string value with another by an offset. Creates the "
                    "key if it doesn't exist.",
                    "key offset value"),
    kStringRows.row("strlen", 2, kReadonly | kFast, {kLooksAtKey}, strlen_command, "2.2.0", "O(1)",
                    "Returns the length of a string value.", "key"),
    kStringRows.row("substr", 4, kReadonly, {kReadsKey}, getrange_command, "1.0.0",
                    "O(N) where N is the length of the returned string.",
                    "Returns a substring from a string value.", "key start end"),
    kStringRows.row("lcs", -3, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, 2)}, lcs_command,
                    "7.0.0", "O(N*M) where N and M are the lengths of s1 and s2, respectively",
                    "Finds the longest common substring.",
                    "key1 key2 [LEN] [IDX] [MINMATCHLEN min-match-len] [WITHMATCHLEN]"),
};

}  // namespace

std::span<const CommandSpec> string_commands() {
  static const auto all = joined_rows({kStringCommands, string_value_rows(), string_number_rows()});
  return all;
}

}  // namespace holdfast
