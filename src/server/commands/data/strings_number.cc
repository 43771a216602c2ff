// INCR and its kin: strings as numbers. The effect is the new value, with the expiry kept, so that
// applying it needs no arithmetic.
#include <algorithm>
#include <cfloat>
#include <cmath>
#include <limits>
#include <string>

#include "resp/long_double.h"
#include "server/commands/data/strings.h"
#include "server/commands/rows.h"

namespace holdfast {
namespace {

void increment(CommandContext& c, int64_t by) {
  const Lookup string = find_to_change(c, 1, ObjectType::kString);
  if (string.answered) return;
  int64_t value = 0;
  if (string && !string.object->integer(&value)) return c.fail(errors::kNotInteger);
  if (__builtin_add_overflow(value, by, &value)) return c.fail(errors::kOverflow);
  char text[24];
  c.put_string(string.key, format_int64(value, text), string.expire_at_ms());
  c.notify_string("incrby", string.key);
  c.reply.integer(value);
}

void incr_command(CommandContext& c) { increment(c, 1); }
void decr_command(CommandContext& c) { increment(c, -1); }

void incrby_command(CommandContext& c) {
  int64_t by;
  if (c.integer(2, &by)) increment(c, by);
}

void decrby_command(CommandContext& c) {
  int64_t by;
  if (!c.integer(2, &by)) return;
  if (by == std::numeric_limits<int64_t>::min()) return c.fail("ERR decrement would overflow");
  increment(c, -by);
}

void incrbyfloat_command(CommandContext& c) {
  const Lookup string = find_to_change(c, 1, ObjectType::kString);
  if (string.answered) return;
  long double value = 0, by = 0;
  IntScratch scratch;
  if ((string && !parse_long_double(string.object->string(scratch), &value)) ||
      !parse_long_double(c.args[2], &by)) {
    return c.fail(errors::kNotFloat);
  }
  value += by;
  if (std::isnan(value) || std::isinf(value)) {
    return c.fail("ERR increment would produce NaN or Infinity");
  }
  const std::string text = format_long_double(value);
  c.put_string(string.key, text, string.expire_at_ms());
  c.notify_string("incrbyfloat", string.key);
  c.reply.bulk(text);
}

// --- INCREX ---
//
// A number is counted up or down within bounds, with its expiry, in one command: what limits of
// rates are made of. A sum out of bounds is refused, or with SATURATE the bound is taken.

struct IncrexOptions {
  // Arguments; 0: not given.
  size_t by_int = 0, by_float = 0, lower = 0, upper = 0, saturate = 0, if_none = 0;
  SetOptions expiry;  // what ENX is about
};

// An option may not be repeated.
bool read_increx_options(CommandContext& c, IncrexOptions* options) {
  struct Word {
    std::string_view word;
    size_t IncrexOptions::* at;
    bool takes_argument;
  };
  constexpr Word kWords[] = {
      {"BYINT", &IncrexOptions::by_int, true},       {"BYFLOAT", &IncrexOptions::by_float, true},
      {"LBOUND", &IncrexOptions::lower, true},       {"UBOUND", &IncrexOptions::upper, true},
      {"SATURATE", &IncrexOptions::saturate, false}, {"ENX", &IncrexOptions::if_none, false},
  };
  SetOptions& expiry = options->expiry;
  for (size_t i = 2; i < c.argc(); ++i) {
    const auto* word =
        std::ranges::find_if(kWords, [&](const Word& each) { return c.is(i, each.word); });
    const bool own = word != std::end(kWords);
    const unsigned lifetime = own ? 0 : set_option(c, i) & (kTakesTime | kPersist);
    const bool takes_argument = own ? word->takes_argument : (lifetime & kTakesTime) != 0;
    const bool again = own ? options->*(word->at) != 0 : expiry.given != 0;
    if ((!own && lifetime == 0) || again || (takes_argument && i + 1 == c.argc())) return refuse(c);
    if (takes_argument) ++i;
    if (own) {
      options->*(word->at) = i;
    } else {
      expiry = {lifetime, i};
    }
  }
  const bool contradicts = (options->by_int != 0 && options->by_float != 0) ||
                           (options->if_none != 0 && expiry.has(kPersist));
  return !contradicts || refuse(c);
}

// Replies with the new number and what was added. False when an error was replied instead.
// `counted`: the new number as text; it stays empty if the sum was refused.
bool count_integer(CommandContext& c, const Object* object, const IncrexOptions& options,
                   std::string* counted) {
  using Limits = std::numeric_limits<int64_t>;
  int64_t by = 1, lower = Limits::min(), upper = Limits::max(), old = 0;
  const auto read = [&c](size_t at, int64_t* out, std::string_view error) {
    return at == 0 || c.integer(at, out, error);
  };
  if (!read(options.by_int, &by, "ERR Increment is not an integer or out of range") ||
      !read(options.lower, &lower, "ERR LBOUND is not an integer or out of range") ||
      !read(options.upper, &upper, "ERR UBOUND is not an integer or out of range")) {
    return false;
  }
  if (lower > upper) return refuse(c, "ERR LBOUND can't be greater than UBOUND");
  if (!c.expect_type(object, ObjectType::kString)) return false;
  if (object != nullptr && !object->integer(&old)) return refuse(c, errors::kNotInteger);
  int64_t sum, applied = 0;
  const bool overflows = __builtin_add_overflow(old, by, &sum);
  const bool fits = !overflows && sum >= lower && sum <= upper;
  const bool counts = fits || options.saturate != 0;
  if (overflows) sum = by < 0 ? Limits::min() : Limits::max();
  const int64_t value = counts ? std::clamp(sum, lower, upper) : old;
  if (__builtin_sub_overflow(value, old, &applied)) {
    return refuse(c, "ERR applied increment would overflow");
  }
  c.reply.array(2);
  c.reply.integer(value);
  c.reply.integer(applied);
  if (counts) *counted = std::to_string(value);
  return true;
}

bool count_float(CommandContext& c, const Object* object, const IncrexOptions& options,
                 std::string* counted) {
  long double by = 0, lower = -LDBL_MAX, upper = LDBL_MAX, old = 0;
  if (!parse_long_double(c.args[options.by_float], &by)) {
    return refuse(c, "ERR Increment is not a valid float");
  }
  if (std::isinf(by)) return refuse(c, "ERR BYFLOAT increment cannot be Infinity");
  if (options.lower != 0 && !parse_long_double(c.args[options.lower], &lower)) {
    return refuse(c, "ERR LBOUND is not a valid float");
  }
  if (options.upper != 0 && !parse_long_double(c.args[options.upper], &upper)) {
    return refuse(c, "ERR UBOUND is not a valid float");
  }
  if (lower > upper) return refuse(c, "ERR LBOUND can't be greater than UBOUND");
  if (!c.expect_type(object, ObjectType::kString)) return false;
  IntScratch scratch;
  if (object != nullptr && !parse_long_double(object->string(scratch), &old)) {
    return refuse(c, errors::kNotFloat);
  }
  if (std::isinf(old)) return refuse(c, "ERR value cannot be Infinity");
  const long double sum = old + by;
  const bool fits = !std::isinf(sum) && sum >= lower && sum <= upper;
  const bool counts = fits || options.saturate != 0;
  const long double value = counts ? std::clamp(sum, lower, upper) : old;
  if (std::isinf(value - old)) return refuse(c, "ERR applied increment would be Infinity");
  std::string text = format_long_double(value);
  c.reply.array(2);
  c.reply.real_text(text);
  c.reply.real_text(format_long_double(value - old));
  if (counts) *counted = std::move(text);
  return true;
}

void increx_command(CommandContext& c) {
  IncrexOptions options;
  int64_t at_ms;
  if (!read_increx_options(c, &options)) return;
  const SetOptions& expiry = options.expiry;
  if (options.if_none != 0 && !expiry.has(kTakesTime)) {
    return c.fail("ERR ENX flag requires an expiration");
  }
  if (!read_time(c, expiry, &at_ms)) return;
  const KeyRef key = c.key(1);
  const Object* object = c.find_write(key);
  const bool real = options.by_float != 0;
  std::string counted;
  if (!(real ? count_float : count_integer)(c, object, options, &counted) || counted.empty())
    return;
  const int64_t old_at_ms = object == nullptr ? 0 : object->expire_at_ms();
  const bool expires = expiry.has(kTakesTime) && (options.if_none == 0 || old_at_ms == 0);
  if (expires && c.has_passed(at_ms)) {
    if (object != nullptr) delete_key(c, key);
    return;
  }
  const bool keeps = !expires && !expiry.has(kPersist);
  c.put_string(key, counted, keeps ? old_at_ms : at_ms);
  c.notify_string(real ? "incrbyfloat" : "incrby", key);
  if (expires) c.notify_generic("expire", key);
  if (expiry.has(kPersist) && old_at_ms != 0) c.notify_generic("persist", key);
}

constexpr CommandSpec kCounterCommands[] = {
    kStringRows.row("decr", 2, kWrite | kDenyOom | kFast, {kChangesKey}, decr_command, "1.0.0",
                    "O(1)",
                    "Decrements the integer value of a key by one. Uses 0 as initial value if the "
                    "key doesn't exist.",
                    "key"),
    kStringRows.row("decrby", 3, kWrite | kDenyOom | kFast, {kChangesKey}, decrby_command, "1.0.0",
                    "O(1)",
                    "Decrements a number from the integer value of a key. Uses 0 as initial value "
                    "if the key doesn't exist.",
                    "key decrement"),
    kStringRows.row("incr", 2, kWrite | kDenyOom | kFast, {kChangesKey}, incr_command, "1.0.0",
                    "O(1)",
                    "Increments the integer value of a key by one. Uses 0 as initial value if the "
                    "key doesn't exist.",
                    "key"),
    kStringRows.row("incrby", 3, kWrite | kDenyOom | kFast, {kChangesKey}, incrby_command, "1.0.0",
                    "O(1)",
                    "Increments the integer value of a key by a number. Uses 0 as initial value if "
                    "the key doesn't exist.",
                    "key increment"),
    kStringRows.row("incrbyfloat", 3, kWrite | kDenyOom | kFast, {kChangesKey}, incrbyfloat_command,
                    "2.6.0", "O(1)",
                    "Increment the floating point value of a key by a number. Uses 0 as initial "
                    "value if the key doesn't exist.",
                    "key increment:double"),
    kStringRows.row("increx", -2, kWrite | kDenyOom | kFast, {kChangesKey}, increx_command, "8.8.0",
                    "O(1)",
                    "Increments the number at a key within bounds, and sets its expiration time. "
                    "Uses 0 as initial value if the key doesn't exist.",
                    "key [BYFLOAT increment:double | BYINT increment] [LBOUND lower-bound:string] "
                    "[UBOUND upper-bound:string] [SATURATE] [EX seconds | PX milliseconds | EXAT "
                    "unix-time-seconds | PXAT unix-time-milliseconds | PERSIST] [ENX]"),
};

}  // namespace

std::span<const CommandSpec> string_number_rows() { return kCounterCommands; }

}  // namespace holdfast
