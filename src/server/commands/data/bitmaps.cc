// Bitmap commands: strings as arrays of bits and of small integers.
//
// Writes emit only the bytes that change. The highest bit is limited by proto-max-bulk-len.
#include <algorithm>
#include <string>
#include <vector>

#include "server/commands/data/repeated_names.h"
#include "server/commands/data/values.h"
#include "server/commands/families.h"
#include "store/types/bits.h"

namespace holdfast {
namespace {

constexpr std::string_view kBadOffset = "ERR bit offset is not an integer or out of range";

// A bit offset; with `field_bits` the form "#n" too, which counts in fields.
bool read_offset(CommandContext& c, size_t i, unsigned field_bits, uint64_t* offset) {
  std::string_view text = c.args[i];
  const bool counted = field_bits != 0 && text.starts_with('#');
  if (counted) text.remove_prefix(1);
  int64_t value;
  if (parse_int64(text, &value) && value >= 0 &&
      !__builtin_mul_overflow(value, counted ? field_bits : 1, &value) &&
      static_cast<uint64_t>(value) >> 3 < c.options().resp_max_bulk_bytes) {
    *offset = static_cast<uint64_t>(value);
    return true;
  }
  return refuse(c, kBadOffset);
}

void setbit_command(CommandContext& c) {
  uint64_t offset;
  if (!read_offset(c, 2, 0, &offset)) return;
  if (c.args[3] != "0" && c.args[3] != "1") {
    return c.fail("ERR bit is not an integer or out of range");
  }
  const Lookup string = find_to_change(c, 1, ObjectType::kString);
  if (string.answered) return;
  IntScratch scratch;
  const std::string_view value = string_of(string.object, scratch);
  if (offset >> 3 > value.size() && !c.may_make_value(offset >> 3)) return;
  const bool old = bit_at(value, offset), wanted = c.args[3] == "1";
  if (old != wanted || offset >> 3 >= value.size()) {
    const auto mask = static_cast<char>(1 << (7 - (offset & 7)));
    const char byte = offset >> 3 < value.size() ? value[offset >> 3] : '\0';
    const auto changed = static_cast<char>(wanted ? byte | mask : byte & ~mask);
    c.write_range(string.key, offset >> 3, {&changed, 1});
    c.notify_string("setbit", string.key);
  }
  c.reply.integer(old ? 1 : 0);
}

void getbit_command(CommandContext& c) {
  uint64_t offset;
  if (!read_offset(c, 2, 0, &offset)) return;
  const Lookup string = find_to_read(c, 1, ObjectType::kString);
  if (string.answered) return;
  IntScratch scratch;
  c.reply.integer(bit_at(string_of(string.object, scratch), offset) ? 1 : 0);
}

struct BitRange {
  int64_t start = 0;
  int64_t end = -1;
  bool in_bits = false;
};

bool read_unit(CommandContext& c, size_t i, BitRange* range) {
  return choice_argument(c, i, {{"BIT", true}, {"BYTE", false}}, &range->in_bits);
}

// Bits from..to of a value of `bytes` bytes; false when the range is empty.
bool resolve_range(const BitRange& range, uint64_t bytes, uint64_t* from, uint64_t* to) {
  const RankRange units = string_range(range.start, range.end, range.in_bits ? bytes * 8 : bytes);
  if (units.size() == 0) return false;
  const uint64_t unit = range.in_bits ? 1 : 8;
  *from = units.first * unit;
  *to = units.end * unit - 1;
  return true;
}

void bitcount_command(CommandContext& c) {
  // An absent key is answered before the range is looked at, as Redis 7.0 does.
  const Lookup string = find_to_read(c, 1, ObjectType::kString, IfAbsent::kZero);
  if (string.answered) return;
  IntScratch scratch;
  const std::string_view value = string.object->string(scratch);
  BitRange range;
  if (c.argc() == 3 || c.argc() > 5) return c.fail();  // a start needs an end
  if (c.argc() > 3) {
    if (!c.integer(2, &range.start) || !c.integer(3, &range.end)) return;
    // Redis answers an empty range before it looks at the unit.
    if (range.start < 0 && range.end < 0 && range.start > range.end) return c.reply.integer(0);
    if (c.argc() == 5 && !read_unit(c, 4, &range)) return;
  }
  uint64_t from, to;
  const bool any = resolve_range(range, value.size(), &from, &to);
  c.reply.integer(any ? static_cast<int64_t>(count_ones(value, from, to)) : 0);
}

void bitpos_command(CommandContext& c) {
  int64_t bit;
  if (!integer_within(c, 2, 0, 1, "ERR The bit argument must be 1 or 0.", &bit)) return;
  const Lookup string = find_to_read(c, 1, ObjectType::kString);
  if (string.answered) return;
  if (!string) return c.reply.integer(bit == 1 ? -1 : 0);
  IntScratch scratch;
  const std::string_view value = string.object->string(scratch);
  BitRange range;
  const bool has_end = c.argc() > 4;
  if (c.argc() > 6) return c.fail();
  if (c.argc() > 3 && !c.integer(3, &range.start)) return;
  if (c.argc() > 5 && !read_unit(c, 5, &range)) return;
  if (has_end && !c.integer(4, &range.end)) return;
  uint64_t from, to;
  if (!resolve_range(range, value.size(), &from, &to)) return c.reply.integer(-1);
  int64_t found = find_bit(value, bit == 1, from, to);
  // Without an end the string counts as followed by zeros.
  if (found < 0 && bit == 0 && !has_end) found = static_cast<int64_t>(value.size() * 8);
  c.reply.integer(found);
}

bool read_operation(CommandContext& c, BitOp* op) {
  constexpr std::string_view kNames[] = {"AND",  "OR",    "XOR",   "NOT",
                                         "DIFF", "DIFF1", "ANDOR", "ONE"};
  for (size_t i = 0; i < std::size(kNames); ++i) {
    if (!c.is(1, kNames[i])) continue;
    *op = static_cast<BitOp>(i);
    const bool single = c.argc() == 4;
    if (*op == BitOp::kNot && !single) {
      return refuse(c, "ERR BITOP NOT must be called with a single source key.");
    }
    if (!needs_others(*op) || !single) return true;
    return refuse(c, "ERR BITOP " + std::string(kNames[i]) +
                         " must be called with at least two source keys.");
  }
  return refuse(c);
}

void bitop_command(CommandContext& c) {
  BitOp op;
  if (!read_operation(c, &op)) return;
  const size_t count = c.argc() - 3;
  std::vector<std::string_view> operands(count);
  std::vector<IntScratch> scratch(count);
  for (size_t i = 0; i < count; ++i) {
    const Lookup source = find_to_read(c, i + 3, ObjectType::kString);
    if (source.answered) return;
    operands[i] = string_of(source.object, scratch[i]);
  }
  const std::string result = combine_bits(op, operands);
  const KeyRef key = c.key(2);
  const bool exists = (result.empty() || c.notifies()) && c.find_write(key) != nullptr;
  if (!result.empty()) {
    c.put_string(key, result, 0);
    c.notify_string("set", key);
  } else if (exists) {
    delete_key(c, key);
  }
  c.reply.integer(static_cast<int64_t>(result.size()));
}

struct FieldOp {
  enum Kind : uint8_t { kGet, kSet, kIncrBy };
  Kind kind;
  BitField field;
  uint64_t offset;
  int64_t value;
  Overflow overflow;
};

bool read_field_type(CommandContext& c, size_t i, BitField* field) {
  const std::string_view text = c.args[i];
  int64_t bits;
  field->is_signed = text.starts_with('i');
  if ((field->is_signed || text.starts_with('u')) && parse_int64(text.substr(1), &bits) &&
      bits >= 1 && bits <= (field->is_signed ? 64 : 63)) {
    field->bits = static_cast<unsigned>(bits);
    return true;
  }
  return refuse(
      c,
      "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but "
      "i64 is.");
}

bool read_overflow(CommandContext& c, size_t i, Overflow* overflow) {
  using enum Overflow;
  return choice_argument(c, i, {{"WRAP", kWrap}, {"SAT", kSaturate}, {"FAIL", kFail}}, overflow,
                         "ERR Invalid OVERFLOW type specified");
}

// GET type offset | SET type offset value | INCRBY type offset by | OVERFLOW policy ...
bool read_field_ops(CommandContext& c, std::vector<FieldOp>* ops) {
  Overflow overflow = Overflow::kWrap;
  ops->reserve(c.argc() / 3);
  for (size_t i = 2; i < c.argc();) {
    const size_t left = c.argc() - i - 1;
    if (c.is(i, "OVERFLOW") && left >= 1) {
      if (!read_overflow(c, i + 1, &overflow)) return false;
      i += 2;
      continue;
    }
    FieldOp op{};
    size_t needs = 0;
    if (c.is(i, "GET")) op.kind = FieldOp::kGet, needs = 2;
    if (c.is(i, "SET")) op.kind = FieldOp::kSet, needs = 3;
    if (c.is(i, "INCRBY")) op.kind = FieldOp::kIncrBy, needs = 3;
    if (needs == 0 || left < needs) return refuse(c);
    if (!read_field_type(c, i + 1, &op.field) ||
        !read_offset(c, i + 2, op.field.bits, &op.offset)) {
      return false;
    }
    if (op.kind != FieldOp::kGet && !c.integer(i + 3, &op.value)) return false;
    op.overflow = overflow;
    ops->push_back(op);
    i += needs + 1;
  }
  return true;
}

// Runs one write; the reply is the old value (SET), the new one (INCRBY), or nil on overflow.
enum class FieldWrite : uint8_t { kRefused, kSame, kChanged };
FieldWrite run_field_write(CommandContext& c, const KeyRef& key, std::string_view value,
                           const FieldOp& op) {
  const int64_t old = read_field(value, op.offset, op.field);
  int64_t fresh;
  const bool fits = op.kind == FieldOp::kSet
                        ? fit_field(op.value, op.field, op.overflow, &fresh)
                        : add_to_field(old, op.value, op.field, op.overflow, &fresh);
  if (!fits) {
    c.reply.null();
    return FieldWrite::kRefused;
  }
  c.reply.integer(op.kind == FieldOp::kSet ? old : fresh);
  if (fresh == old) return FieldWrite::kSame;
  const FieldBytes changed = with_field(value, op.offset, op.field, fresh);
  c.write_range(key, changed.offset, changed.view());
  return FieldWrite::kChanged;
}

// `grown`: the string was made longer for the writes.
void run_field_ops(CommandContext& c, const KeyRef& key, const std::vector<FieldOp>& ops,
                   bool grown) {
  bool changed = false;
  c.reply.array(ops.size());
  IntScratch scratch;
  std::string_view value = string_of(c.find_write(key), scratch);
  for (const FieldOp& op : ops) {
    if (op.kind == FieldOp::kGet) {
      c.reply.integer(read_field(value, op.offset, op.field));
    } else {
      const FieldWrite result = run_field_write(c, key, value, op);
      if (result == FieldWrite::kChanged) value = string_of(c.find_write(key), scratch);
      changed |= result == FieldWrite::kChanged || (grown && result == FieldWrite::kSame);
    }
  }
  if (changed) c.notify_string("setbit", key);
}

// Bytes that a string needs for all writes; 0 when there are none.
uint64_t bytes_for_writes(const std::vector<FieldOp>& ops) {
  uint64_t bytes = 0;
  for (const FieldOp& op : ops) {
    if (op.kind != FieldOp::kGet) bytes = std::max(bytes, (op.offset + op.field.bits + 7) >> 3);
  }
  return bytes;
}

void bitfield_command(CommandContext& c) {
  std::vector<FieldOp> ops;
  if (!read_field_ops(c, &ops)) return;
  const uint64_t needed = bytes_for_writes(ops);
  if (c.command.has(kReadonly) && needed != 0) {
    return c.fail("ERR BITFIELD_RO only supports the GET subcommand");
  }
  const KeyRef key = c.key(1);
  const Object* object = needed != 0 ? c.find_write(key) : c.find_read(key);
  if (!c.expect_type(object, ObjectType::kString)) return;
  const auto writes =
      std::ranges::count_if(ops, [](const FieldOp& op) { return op.kind != FieldOp::kGet; });
  if (!may_repeat_names(c, key.bytes.size(), writes)) return;
  // As in Redis the string is made long enough first, also for writes that then fail to fit.
  const uint64_t size = object == nullptr ? 0 : object->string_size();
  const bool grows = needed > size;
  if (grows && !c.may_make_value(needed)) return;
  if (grows) c.write_range(key, needed - 1, std::string_view("\0", 1));
  run_field_ops(c, key, ops, grows);
}

constexpr CommandSpec kBitmapCommands[] = {
    kBitmapRows.row("bitcount", -2, kReadonly, {kReadsKey}, bitcount_command, "2.6.0", "O(N)",
                    "Counts the number of set bits (population counting) in a string.",
                    "key [start end [BYTE | BIT]]"),
    kBitmapRows.row("bitfield", -2, kWrite | kDenyOom,
                    {KeySpec::range(kKeyRW | kKeyAccess | kKeyUpdate | kKeyVariableFlags, 1, 1)},
                    bitfield_command, "3.2.0", "O(1) for each subcommand specified",
                    "Performs arbitrary bitfield integer operations on strings.",
                    "key [GET encoding offset | [OVERFLOW <WRAP | SAT | FAIL>] <SET encoding "
                    "offset value:integer | INCRBY encoding offset increment> [GET encoding offset "
                    "| [OVERFLOW <WRAP | SAT | FAIL>] <SET encoding offset value:integer | INCRBY "
                    "encoding offset increment> ...]]"),
    kBitmapRows.row("bitfield_ro", -2, kReadonly | kFast, {kReadsKey}, bitfield_command, "6.0.0",
                    "O(1) for each subcommand specified",
                    "Performs arbitrary read-only bitfield integer operations on strings.",
                    "key [GET encoding offset [GET encoding offset ...]]"),
    kBitmapRows.row(
        "bitop", -4, kWrite | kDenyOom,
        {KeySpec::range(kKeyOW | kKeyUpdate, 2, 2), KeySpec::range(kKeyRO | kKeyAccess, 3, -1)},
        bitop_command, "2.6.0", "O(N)",
        "Performs bitwise operations on multiple strings, and stores the result.",
        "<AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE> destkey key [key ...]"),
    kBitmapRows.row("bitpos", -3, kReadonly, {kReadsKey}, bitpos_command, "2.8.7", "O(N)",
                    "Finds the first set (1) or clear (0) bit in a string.",
                    "key bit [start [end [BYTE | BIT]]]"),
    kBitmapRows.row("getbit", 3, kReadonly | kFast, {kReadsKey}, getbit_command, "2.2.0", "O(1)",
                    "Returns a bit value by offset.", "key offset"),
    kBitmapRows.row("setbit", 4, kWrite | kDenyOom, {kChangesKey}, setbit_command, "2.2.0", "O(1)",
                    "Sets or clears the bit at offset of the string value. Creates the key if it "
                    "doesn't exist.",
                    "key offset value:integer"),
};

}  // namespace

std::span<const CommandSpec> bitmap_commands() { return kBitmapCommands; }

}  // namespace holdfast
