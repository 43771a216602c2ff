// Sorted set commands on single members: adding, removing and looking at them. Conditions and sums
// are resolved here; the effect says the scores that come out.
#include "server/commands/data/zsets.h"

#include <cmath>
#include <span>
#include <string>
#include <string_view>
#include <unordered_set>
#include <utility>

#include "server/commands/data/collection_scan.h"
#include "server/commands/data/random_members.h"
#include "server/commands/families.h"

namespace holdfast {
namespace {

// --- ZADD, ZINCRBY, ZREM ---

struct ZaddOptions {
  bool nx = false;
  bool xx = false;
  bool gt = false;
  bool lt = false;
  bool ch = false;
  bool incr = false;
};

// Takes the options; gives the argument behind them.
size_t take_zadd_options(const CommandContext& c, ZaddOptions* options) {
  size_t i = 2;
  for (; i < c.argc(); ++i) {
    if (c.is(i, "nx")) {
      options->nx = true;
    } else if (c.is(i, "xx")) {
      options->xx = true;
    } else if (c.is(i, "gt")) {
      options->gt = true;
    } else if (c.is(i, "lt")) {
      options->lt = true;
    } else if (c.is(i, "ch")) {
      options->ch = true;
    } else if (c.is(i, "incr")) {
      options->incr = true;
    } else {
      break;
    }
  }
  return i;
}

// False when an error was replied.
bool check_zadd_options(CommandContext& c, const ZaddOptions& options, size_t pairs_at) {
  const size_t rest = c.argc() - pairs_at;
  if (rest == 0 || rest % 2 != 0) return refuse(c);
  if (options.nx && options.xx) {
    return refuse(c, "ERR XX and NX options at the same time are not compatible");
  }
  if ((options.gt && options.nx) || (options.lt && options.nx) || (options.gt && options.lt)) {
    return refuse(c, "ERR GT, LT, and/or NX options at the same time are not compatible");
  }
  return !options.incr || rest == 2 ||
         refuse(c, "ERR INCR option supports a single increment-element pair");
}

// The scores of members as they are and as one command has changed them so far.
class Scores {
 public:
  Scores(const Object* object, size_t pairs, uint64_t seed)
      : object_(object), one_(pairs == 1), changed_(seed) {
    if (!one_) changed_.reserve(pairs);
  }

  bool find(std::string_view member, double* score) {
    if (const double* changed = one_ ? nullptr : changed_.find(member)) {
      *score = *changed;
      return true;
    }
    return object_ != nullptr && Zset(object_->collection()).score(member, score);
  }

  void set(std::string_view member, double score) {
    if (!one_) changed_.set(member, score);
  }

 private:
  const Object* object_;
  const bool one_;  // nothing will be asked for after set()
  ZsetBuilder changed_;
};

enum class Outcome : uint8_t { kNothing, kAdded, kUpdated, kUnchanged, kNotANumber };

// What becomes of a member. `*score`: what was given; then what it has.
Outcome resolve(const ZaddOptions& options, Scores& scores, std::string_view member,
                double* score) {
  double now;
  if (!scores.find(member, &now)) return options.xx ? Outcome::kNothing : Outcome::kAdded;
  if (options.nx) return Outcome::kNothing;
  if (options.incr) *score += now;
  if (std::isnan(*score)) return Outcome::kNotANumber;
  if ((options.lt && *score >= now) || (options.gt && *score <= now)) return Outcome::kNothing;
  return *score == now ? Outcome::kUnchanged : Outcome::kUpdated;
}

// `item(i)`: the i-th member with the score that is given for it.
template <typename Item>
void zset_add(CommandContext& c, const ZaddOptions& options, size_t items, Item item) {
  const Lookup zset = find_to_change(c, 1, ObjectType::kZset);
  if (zset.answered) return;
  Scores scores(zset.object, items, c.keyspace().limits().hash_seed);
  std::string& operands = c.operands();
  int64_t added = 0;
  int64_t updated = 0;
  bool processed = false;
  double score = 0;
  for (size_t i = 0; i < items; ++i) {
    const ZsetItem given = item(i);
    const std::string_view member = given.member;
    score = given.score;
    const Outcome outcome = resolve(options, scores, member, &score);
    if (outcome == Outcome::kNotANumber) return c.fail("ERR resulting score is not a number (NaN)");
    processed = processed || outcome != Outcome::kNothing;
    if (outcome == Outcome::kAdded) ++added;
    if (outcome == Outcome::kUpdated) ++updated;
    if (outcome != Outcome::kAdded && outcome != Outcome::kUpdated) continue;
    put_zset_add(member, score, &operands);
    scores.set(member, score);
  }
  if (added + updated > 0) {
    c.edit(EffectType::kZsetAdd, zset.key, operands);
    c.notify(NotifyClass::kZset, options.incr ? "zincr" : "zadd", zset.key);
  }
  if (!options.incr) {
    c.reply.integer(options.ch ? added + updated : added);
  } else if (processed) {
    c.reply.real(score);
  } else {
    c.reply.null();
  }
}

// The arguments from `pairs_at` on: scores and members.
void add_arguments(CommandContext& c, const ZaddOptions& options, size_t pairs_at) {
  const size_t pairs = (c.argc() - pairs_at) / 2;
  double score = 0;
  // All are checked before anything is changed; a single one need not be read twice.
  for (size_t i = pairs_at; i < c.argc(); i += 2) {
    if (!c.real(i, &score)) return;
  }
  zset_add(c, options, pairs, [&](size_t i) {
    const size_t at = pairs_at + 2 * i;
    if (pairs > 1) parse_double(c.args[at], &score);
    return ZsetItem{c.args[at + 1], score};
  });
}

void zadd_command(CommandContext& c) {
  ZaddOptions options;
  const size_t pairs_at = take_zadd_options(c, &options);
  if (check_zadd_options(c, options, pairs_at)) add_arguments(c, options, pairs_at);
}

void zincrby_command(CommandContext& c) {
  ZaddOptions options;
  options.incr = true;
  add_arguments(c, options, 2);
}

void zrem_command(CommandContext& c) {
  remove_members(c, ObjectType::kZset, EffectType::kZsetRemove, NotifyClass::kZset,
                 [](const Collection& zset, std::string_view member) {
                   double score;
                   return Zset(zset).score(member, &score);
                 });
}

// --- reading ---

void rank(CommandContext& c, bool reverse) {
  if (c.argc() > 4) return c.fail(wrong_arity(c));
  const bool with_score = c.argc() == 4;
  if (with_score && !c.is(3, "withscore")) return c.fail();
  const Lookup found = find_to_read(c, 1, ObjectType::kZset);
  if (found.answered) return;
  uint64_t rank = 0;
  double score = 0;
  if (!found || !Zset(found.collection()).rank(c.args[2], &rank, &score)) {
    return with_score ? c.reply.null_array() : c.reply.null();
  }
  if (reverse) rank = found.size() - 1 - rank;
  if (with_score) c.reply.array(2);
  c.reply.integer(static_cast<int64_t>(rank));
  if (with_score) c.reply.real(score);
}

// So many different members. REQUIRES: fewer than there are.
void reply_sample(CommandContext& c, const Zset& zset, uint64_t count, bool with_scores) {
  // Floyd's: each of the last `count` ranks is drawn from those up to it.
  const uint64_t size = zset.size();
  std::unordered_set<uint64_t> drawn;
  drawn.reserve(count);
  for (uint64_t last = size - count; last < size; ++last) {
    uint64_t rank = c.random().below(last + 1);
    if (!drawn.insert(rank).second) {
      rank = last;
      drawn.insert(rank);
    }
    reply_item(c, zset.at(rank).item(), with_scores);
  }
}

void zcard_command(CommandContext& c) { reply_size(c, ObjectType::kZset); }

void reply_score(CommandContext& c, const Lookup& zset, std::string_view member) {
  double score;
  if (!find_score(zset, member, &score)) return c.reply.null();
  c.reply.real(score);
}

void zscore_command(CommandContext& c) {
  const Lookup zset = find_to_read(c, 1, ObjectType::kZset);
  if (!zset.answered) reply_score(c, zset, c.args[2]);
}

void zmscore_command(CommandContext& c) {
  const Lookup zset = find_to_read(c, 1, ObjectType::kZset);
  if (zset.answered) return;
  c.reply.array(c.argc() - 2);
  for (size_t i = 2; i < c.argc(); ++i) reply_score(c, zset, c.args[i]);
}

void zrank_command(CommandContext& c) { rank(c, false); }
void zrevrank_command(CommandContext& c) { rank(c, true); }

void zrandmember_command(CommandContext& c) {
  Draws draws;
  const Lookup found = begin_draws(c, ObjectType::kZset, "withscores", &draws);
  if (found.answered) return;
  const Zset zset(found.collection());
  if (draws.repeats) {
    for (uint64_t i = 0; i < draws.count; ++i) {
      reply_item(c, zset.at(c.random().below(zset.size())).item(), draws.paired);
    }
  } else if (draws.count < zset.size()) {
    reply_sample(c, zset, draws.count, draws.paired);
  } else {
    for (Zset::Cursor cursor = zset.at(0); cursor.valid(); cursor.next()) {
      reply_item(c, cursor.item(), draws.paired);
    }
  }
}

void zscan_command(CommandContext& c) {
  CollectionScan scan(c);
  const Lookup found = scan.begin(ObjectType::kZset);
  if (found.answered) return;
  const Zset zset(found.collection());
  const auto visit = [&scan](const ZsetItem& item) {
    if (!scan.wants(item.member)) return;
    char text[kMaxDoubleText];
    scan.add(item.member);
    if (!scan.no_values) scan.add(format_double(item.score, text));
  };
  if (zset.index() != nullptr) {
    return scan.reply_from(zset.index()->table(), [&visit](const ScoredMember& entry) {
      visit({entry.member(), entry.score});
    });
  }
  for (Zset::Cursor cursor = zset.at(0); cursor.valid(); cursor.next()) visit(cursor.item());
  scan.reply(0);
}

constexpr CommandSpec kZsetCommands[] = {
    kZsetRows.row(
        "zadd", -4, kWrite | kDenyOom | kFast, {kUpdatesKey}, zadd_command, "1.2.0",
        "O(log(N)) for each item added, where N is the number of elements in the sorted set.",
        "Add one or more members to a sorted set, or update its score if it already exists",
        "key [NX | XX] [GT | LT] [CH] [INCR] score:double member [score:double member ...]"),
    kZsetRows.row("zcard", 2, kReadonly | kFast, {kLooksAtKey}, zcard_command, "1.2.0", "O(1)",
                  "Get the number of members in a sorted set", "key"),
    kZsetRows.row("zincrby", 4, kWrite | kDenyOom | kFast, {kChangesKey}, zincrby_command, "1.2.0",
                  "O(log(N)) where N is the number of elements in the sorted set.",
                  "Increment the score of a member in a sorted set", "key increment member"),
    kZsetRows.row("zmscore", -3, kReadonly | kFast, {kReadsKey}, zmscore_command, "6.2.0",
                  "O(N) where N is the number of members being requested.",
                  "Get the score associated with the given members in a sorted set",
                  "key member [member ...]"),
    kZsetRows.row("zrandmember", -2, kReadonly, {kReadsKey}, zrandmember_command, "6.2.0",
                  "O(N) where N is the number of elements returned",
                  "Get one or multiple random elements from a sorted set",
                  "key [count [WITHSCORES]]"),
    kZsetRows.row("zrank", -3, kReadonly | kFast, {kReadsKey}, zrank_command, "2.0.0", "O(log(N))",
                  "Determine the index of a member in a sorted set", "key member [WITHSCORE]"),
    kZsetRows.row("zrem", -3, kWrite | kFast, {kRemovesFromKey}, zrem_command, "1.2.0",
                  "O(M*log(N)) with N being the number of elements in the sorted set and M the "
                  "number of elements to be removed.",
                  "Remove one or more members from a sorted set", "key member [member ...]"),
    kZsetRows.row(
        "zrevrank", -3, kReadonly | kFast, {kReadsKey}, zrevrank_command, "2.0.0", "O(log(N))",
        "Determine the index of a member in a sorted set, with scores ordered from high to low",
        "key member [WITHSCORE]"),
    kZsetRows.row(
        "zscan", -3, kReadonly, {kReadsKey}, zscan_command, "2.8.0",
        "O(1) for every call. O(N) for a complete iteration, including enough command calls for "
        "the cursor to return back to 0. N is the number of elements inside the collection..",
        "Incrementally iterate sorted sets elements and associated scores",
        "key cursor [MATCH pattern] [COUNT count] [NOSCORES]"),
    kZsetRows.row("zscore", 3, kReadonly | kFast, {kReadsKey}, zscore_command, "1.2.0", "O(1)",
                  "Get the score associated with the given member in a sorted set", "key member"),
};

}  // namespace

void zadd_items(CommandContext& c, std::span<const ZsetItem> items) {
  ZaddOptions options;
  take_zadd_options(c, &options);
  if (items.empty()) return c.fail();
  zset_add(c, options, items.size(), [items](size_t i) { return items[i]; });
}

void store_zset(CommandContext& c, const KeyRef& key, ZsetBuilder&& zset, std::string_view event) {
  const uint64_t size = zset.size();
  if (size == 0) {
    if (c.find_write(key) != nullptr) delete_key(c, key);
  } else {
    std::string encoded;
    ZsetBuilder(std::move(zset)).encode(c.keyspace().limits(), &encoded);  // This frees it.
    c.put_value(c.db(), key, ObjectType::kZset, encoded, 0);
    c.notify(NotifyClass::kZset, event, key);
  }
  c.reply.integer(static_cast<int64_t>(size));
}

std::span<const CommandSpec> zset_commands() {
  static const auto all = joined_rows({kZsetCommands, zset_range_rows(), zset_combine_rows()});
  return all;
}

}  // namespace holdfast
