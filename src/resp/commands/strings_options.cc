// See strings_options.h.
#include "resp/commands/strings_options.h"

#include <cstdio>
#include <limits>
#include <string>

#include "front/command_table.h"

namespace holdfast {
namespace {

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

const OptionWord* option_word(const Caller& c, size_t i) {
  for (const OptionWord& word : kOptionWords) {
    if (c.is(i, word.word)) return &word;
  }
  return nullptr;
}

}  // namespace

unsigned set_option(const Caller& c, size_t i) {
  const OptionWord* word = option_word(c, i);
  return word == nullptr ? 0 : word->option;
}

bool read_options(CommandContext& c, size_t from, unsigned allowed, SetOptions* options) {
  for (size_t i = from; i < c.argc(); ++i) {
    const OptionWord* word = option_word(c, i);
    const bool more = word != nullptr && (word->option & (kTakesTime | kCompares)) != 0;
    const bool ok = word != nullptr && (word->option & allowed) != 0 &&
                    !options->has(word->group & ~word->option) && (!more || i + 1 < c.argc());
    if (!ok) {
      c.fail();
      return false;
    }
    options->given |= word->option;
    if (more) ((word->option & kCompares) != 0 ? options->match_at : options->time_at) = ++i;
  }
  return true;
}

bool read_time(CommandContext& c, size_t i, unsigned option, int64_t* at_ms) {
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
  c.fail("ERR invalid expire time in '" + c.command.full_name + "' command");
  return false;
}

bool read_time(CommandContext& c, const SetOptions& options, int64_t* at_ms) {
  *at_ms = 0;
  return !options.has(kTakesTime) || read_time(c, options.time_at, options.given, at_ms);
}

std::string string_digest(const Object& object) {
  IntScratch scratch;
  char text[17];
  std::snprintf(text, sizeof text, "%016llx",
                static_cast<unsigned long long>(hash_of(object.string(scratch), 0)));
  return text;
}

bool compare(CommandContext& c, const Object& object, unsigned option, size_t i, bool* holds) {
  if ((option & (kIfEqual | kIfOther)) != 0) {
    IntScratch scratch;
    *holds = (object.string(scratch) == c.args[i]) == ((option & kIfEqual) != 0);
    return true;
  }
  const std::string digest = string_digest(object);
  if (c.args[i].size() != digest.size()) {
    c.fail("ERR must be exactly 16 hexadecimal characters");
    return false;
  }
  *holds = equals_ignoring_case(digest, c.args[i]) == ((option & kIfDigest) != 0);
  return true;
}

}  // namespace holdfast
