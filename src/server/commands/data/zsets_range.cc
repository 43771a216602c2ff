// Sorted set commands on ranges of members, by rank, score or bytes: ZRANGE and the commands that
// it has replaced, those that count or remove a range, and those that pop from one end.
#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <string>
#include <string_view>
#include <utility>

#include "server/commands/data/pops.h"
#include "server/commands/data/zsets.h"
#include "server/commands/rows.h"

namespace holdfast {
namespace {

// As Redis reads a bound, which is more lenient than other numbers: leading space is skipped, and
// nothing at all is 0.
bool parse_bound(std::string_view text, double* score, bool* open) {
  *open = !text.empty() && text[0] == '(';
  if (*open) text.remove_prefix(1);
  if (parse_double(text, score)) return true;
  const std::string terminated(text);
  char* end = nullptr;
  *score = std::strtod(terminated.c_str(), &end);
  return *end == '\0' && !std::isnan(*score);
}

bool parse_bound(std::string_view text, LexBound* bound) {
  if (text.empty()) return false;
  const char first = text[0];
  text.remove_prefix(1);
  if (first == '(' || first == '[') {
    *bound = {LexBound::kMember, first == '(', text};
    return true;
  }
  if (first != '-' && first != '+') return false;
  *bound = {first == '-' ? LexBound::kLowest : LexBound::kHighest, false, {}};
  return text.empty() || text[0] == '\0';
}

// Bounds of scores at two arguments: "1.5", "(1.5", "-inf".
bool score_range_argument(CommandContext& c, size_t min, size_t max, ScoreRange* range) {
  if (parse_bound(c.args[min], &range->min, &range->min_open) &&
      parse_bound(c.args[max], &range->max, &range->max_open)) {
    return true;
  }
  return refuse(c, "ERR min or max is not a float");
}

// Bounds of members: "[a", "(a", "-", "+".
bool lex_range_argument(CommandContext& c, size_t min, size_t max, LexRange* range) {
  if (parse_bound(c.args[min], &range->min) && parse_bound(c.args[max], &range->max)) return true;
  return refuse(c, "ERR min or max not valid string range item");
}

// Removes what is at these ranks and tells of it: the event, and "del" if nothing is left.
// REQUIRES: the ranks are in the sorted set, and there are some.
void remove_ranks(CommandContext& c, const Lookup& found, const RankRange& ranks,
                  std::string_view event) {
  const Zset zset(found.collection());
  const bool all = ranks.size() == zset.size();
  std::string& operands = c.operands();
  Zset::Cursor cursor = zset.at(ranks.first);
  for (uint64_t i = ranks.first; i < ranks.end; ++i, cursor.next()) {
    put_bytes(operands, cursor.member());
  }
  c.edit(EffectType::kZsetRemove, found.key, operands);
  c.notify(NotifyClass::kZset, event, found.key);
  if (all) c.notify_generic("del", found.key);
}

enum class By : uint8_t { kOptions, kRank, kScore, kLex };
enum class Direction : uint8_t { kOptions, kForward, kReverse };

struct RangeCall {
  bool store = false;  // argument 1 is where to
  By by = By::kOptions;
  Direction direction = Direction::kOptions;
  bool with_scores = false;
  int64_t offset = 0;
  int64_t limit = -1;  // negative: none

  size_t key() const { return store ? 2 : 1; }
  bool reverse() const { return direction == Direction::kReverse; }
};

// Takes the options; replies and returns false when they are wrong.
bool take_zrange_options(CommandContext& c, RangeCall* call) {
  for (size_t i = call->key() + 3; i < c.argc(); ++i) {
    if (!call->store && c.is(i, "withscores")) {
      call->with_scores = true;
    } else if (c.is(i, "limit") && i + 2 < c.argc()) {
      if (!c.integer(i + 1, &call->offset) || !c.integer(i + 2, &call->limit)) return false;
      i += 2;
    } else if (call->direction == Direction::kOptions && c.is(i, "rev")) {
      call->direction = Direction::kReverse;
    } else if (call->by == By::kOptions && c.is(i, "bylex")) {
      call->by = By::kLex;
    } else if (call->by == By::kOptions && c.is(i, "byscore")) {
      call->by = By::kScore;
    } else {
      return refuse(c);
    }
  }
  if (call->by == By::kOptions) call->by = By::kRank;
  if (call->limit != -1 && call->by == By::kRank) {
    return refuse(
        c, "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
  }
  if (call->with_scores && call->by == By::kLex) {
    return refuse(c, "ERR syntax error, WITHSCORES not supported in combination with BYLEX");
  }
  return true;
}

// What is asked for, before it is known of which sorted set.
struct WantedRange {
  int64_t start = 0;
  int64_t stop = 0;
  ScoreRange scores;
  LexRange members;
};

bool take_bounds(CommandContext& c, const RangeCall& call, WantedRange* wanted) {
  const size_t first = call.key() + 1;
  if (call.by == By::kRank) {
    return c.integer(first, &wanted->start) && c.integer(first + 1, &wanted->stop);
  }
  const size_t min = call.reverse() ? first + 1 : first;
  const size_t max = call.reverse() ? first : first + 1;
  if (call.by == By::kScore) return score_range_argument(c, min, max, &wanted->scores);
  return lex_range_argument(c, min, max, &wanted->members);
}

// Ranks from the lowest score on, also if the direction is the other.
RankRange ranks_of(const Zset& zset, const RangeCall& call, const WantedRange& wanted) {
  const uint64_t size = zset.size();
  if (call.by == By::kRank) {
    RankRange ranks = rank_range(wanted.start, wanted.stop, size);
    if (call.reverse()) ranks = {size - ranks.end, size - ranks.first};
    return ranks;
  }
  RankRange ranks =
      call.by == By::kScore ? zset.within(wanted.scores) : zset.within(wanted.members);
  if (call.offset < 0) return {};
  const uint64_t skipped = std::min(static_cast<uint64_t>(call.offset), ranks.size());
  uint64_t taken = ranks.size() - skipped;
  if (call.limit >= 0) taken = std::min(taken, static_cast<uint64_t>(call.limit));
  if (call.reverse()) return {ranks.end - skipped - taken, ranks.end - skipped};
  return {ranks.first + skipped, ranks.first + skipped + taken};
}

// Calls visit(cursor) for what is at the ranks, in the call's direction.
template <typename Visit>
void visit_ranks(const Zset& zset, const RankRange& ranks, bool reverse, Visit visit) {
  if (ranks.size() == 0) return;
  Zset::Cursor cursor = zset.at(reverse ? ranks.end - 1 : ranks.first);
  for (uint64_t left = ranks.size(); left > 0; --left) {
    visit(cursor);
    if (reverse) {
      cursor.prev();
    } else {
      cursor.next();
    }
  }
}

void zset_range(CommandContext& c, By by, Direction direction) {
  RangeCall call{c.command.has(kWrite), by, direction};
  WantedRange wanted;
  if (!take_zrange_options(c, &call) || !take_bounds(c, call, &wanted)) return;
  const Object* object = c.find_read(c.key(call.key()));
  if (!c.expect_type(object, ObjectType::kZset)) return;
  if (call.store) {
    ZsetBuilder result(c.keyspace().limits().hash_seed);
    if (object != nullptr) {
      const Zset zset(object->collection());
      const RankRange ranks = ranks_of(zset, call, wanted);
      result.reserve(ranks.size());
      visit_ranks(zset, ranks, false,
                  [&result](Zset::Cursor& at) { result.set(at.member(), at.score()); });
    }
    store_zset(c, c.key(1), std::move(result), "zrangestore");
    return;
  }
  if (object == nullptr) return c.reply.array(0);
  const Zset zset(object->collection());
  const RankRange ranks = ranks_of(zset, call, wanted);
  begin_items(c, ranks.size(), call.with_scores);
  visit_ranks(zset, ranks, call.reverse(), [&](Zset::Cursor& at) {
    call.with_scores ? reply_item(c, at.item(), true) : c.reply.bulk(at.member());
  });
}

void zrange_command(CommandContext& c) { zset_range(c, By::kOptions, Direction::kOptions); }
void zrevrange_command(CommandContext& c) { zset_range(c, By::kRank, Direction::kReverse); }
void zrangebyscore_command(CommandContext& c) { zset_range(c, By::kScore, Direction::kForward); }
void zrevrangebyscore_command(CommandContext& c) { zset_range(c, By::kScore, Direction::kReverse); }
void zrangebylex_command(CommandContext& c) { zset_range(c, By::kLex, Direction::kForward); }
void zrevrangebylex_command(CommandContext& c) { zset_range(c, By::kLex, Direction::kReverse); }

// Replies how many members are between the bounds in arguments 2 and 3; a command that writes
// removes them too.
void count_range(CommandContext& c, By by) {
  const RangeCall call{false, by, Direction::kForward};
  WantedRange wanted;
  if (!take_bounds(c, call, &wanted)) return;
  const bool removes = c.command.has(kWrite);
  const Lookup found = removes ? find_to_change(c, 1, ObjectType::kZset, IfAbsent::kZero)
                               : find_to_read(c, 1, ObjectType::kZset, IfAbsent::kZero);
  if (found.answered) return;
  const RankRange ranks = ranks_of(Zset(found.collection()), call, wanted);
  if (removes && ranks.size() > 0) remove_ranks(c, found, ranks, c.command.spec.name);
  c.reply.integer(static_cast<int64_t>(ranks.size()));
}

void count_by_rank(CommandContext& c) { count_range(c, By::kRank); }
void count_by_score(CommandContext& c) { count_range(c, By::kScore); }
void count_by_lex(CommandContext& c) { count_range(c, By::kLex); }

// --- popping ---

// Replies with `count` members from one end, each with its score, and takes them out.
void zset_pop(CommandContext& c, const Lookup& found, bool max, uint64_t count, bool nested) {
  const Zset zset(found.collection());
  const RankRange ranks = max ? RankRange{zset.size() - count, zset.size()} : RankRange{0, count};
  visit_ranks(zset, ranks, max, [&](Zset::Cursor& at) {
    if (nested) c.reply.array(2);
    c.reply.bulk(at.member());
    c.reply.real(at.score());
  });
  remove_ranks(c, found, ranks, max ? "zpopmax" : "zpopmin");
}

void pop_command(CommandContext& c, bool max) {
  if (c.argc() > 3) return c.fail();
  uint64_t count = 1;
  if (c.argc() == 3 && !c.number_from(2, 0, errors::kNotPositive, &count)) return;
  const Lookup zset = find_to_change(c, 1, ObjectType::kZset);
  if (zset.answered) return;
  const uint64_t taken = std::min(count, zset.size());
  const bool nested = c.reply.resp3() && c.argc() == 3;
  c.reply.array(nested ? taken : taken * 2);
  if (taken > 0) zset_pop(c, zset, max, taken, nested);
}

void zpopmin_command(CommandContext& c) { pop_command(c, false); }
void zpopmax_command(CommandContext& c) { pop_command(c, true); }

void blocking_zset_pop(CommandContext& c, bool max) {
  const Lookup zset = find_for_blocking_pop(c, ObjectType::kZset);
  if (zset.answered) return;
  c.reply.array(3);
  c.reply.bulk(zset.key.bytes);
  zset_pop(c, zset, max, 1, false);
}

void bzpopmin_command(CommandContext& c) { blocking_zset_pop(c, false); }
void bzpopmax_command(CommandContext& c) { blocking_zset_pop(c, true); }

// ZMPOP and BZMPOP.
void zmpop_command(CommandContext& c) {
  bool max = false;
  uint64_t count;
  const Lookup zset = find_for_multi_pop(c, ObjectType::kZset, "min", "max", &max, &count);
  if (zset.answered) return;
  c.reply.array(2);
  c.reply.bulk(zset.key.bytes);
  c.reply.array(count);
  zset_pop(c, zset, max, count, true);
}

constexpr std::string_view kRangeCost =
    "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
    "elements being returned. If M is constant (e.g. always asking for the first 10 elements with "
    "LIMIT), you can consider it O(log(N)).";
constexpr std::string_view kRemovalCost =
    "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
    "elements removed by the operation.";
constexpr std::string_view kSeekCost =
    "O(log(N)) with N being the number of elements in the sorted set.";

constexpr CommandSpec kZrangeCommands[] = {
    kZsetRows.row(
        "bzmpop", -5, kWrite | kBlocking | kMovableKeys,
        {KeySpec::counted(kKeyRW | kKeyAccess | kKeyDelete, 2)}, zmpop_command, "7.0.0",
        "O(K) + O(M*log(N)) where K is the number of provided keys, N being the number of elements "
        "in the sorted set, and M being the number of elements popped.",
        "Remove and return members with scores in a sorted set or block until one is available",
        "timeout:double numkeys key [key ...] <MIN | MAX> [COUNT count]"),
    kZsetRows.row("bzpopmax", -3, kWrite | kBlocking | kFast,
                  {KeySpec::range(kKeyRW | kKeyAccess | kKeyDelete, 1, -2)}, bzpopmax_command,
                  "5.0.0", kSeekCost,
                  "Remove and return the member with the highest score from one or more sorted "
                  "sets, or block until one is available",
                  "key [key ...] timeout:double"),
    kZsetRows.row("bzpopmin", -3, kWrite | kBlocking | kFast,
                  {KeySpec::range(kKeyRW | kKeyAccess | kKeyDelete, 1, -2)}, bzpopmin_command,
                  "5.0.0", kSeekCost,
                  "Remove and return the member with the lowest score from one or more sorted "
                  "sets, or block until one is available",
                  "key [key ...] timeout:double"),
    kZsetRows.row("zcount", 4, kReadonly | kFast, {kReadsKey}, count_by_score, "2.0.0", kSeekCost,
                  "Count the members in a sorted set with scores within the given values",
                  "key min:double max:double"),
    kZsetRows.row(
        "zlexcount", 4, kReadonly | kFast, {kReadsKey}, count_by_lex, "2.8.9", kSeekCost,
        "Count the number of members in a sorted set between a given lexicographical range",
        "key min max"),
    kZsetRows.row("zmpop", -4, kWrite | kMovableKeys,
                  {KeySpec::counted(kKeyRW | kKeyAccess | kKeyDelete, 1)}, zmpop_command, "7.0.0",
                  "O(K) + O(M*log(N)) where K is the number of provided keys, N being the number "
                  "of elements in the sorted set, and M being the number of elements popped.",
                  "Remove and return members with scores in a sorted set",
                  "numkeys key [key ...] <MIN | MAX> [COUNT count]"),
    kZsetRows.row("zpopmax", -2, kWrite | kFast, {kTakesFromKey}, zpopmax_command, "5.0.0",
                  "O(log(N)*M) with N being the number of elements in the sorted set, and M being "
                  "the number of elements popped.",
                  "Remove and return members with the highest scores in a sorted set",
                  "key [count]"),
    kZsetRows.row("zpopmin", -2, kWrite | kFast, {kTakesFromKey}, zpopmin_command, "5.0.0",
                  "O(log(N)*M) with N being the number of elements in the sorted set, and M being "
                  "the number of elements popped.",
                  "Remove and return members with the lowest scores in a sorted set",
                  "key [count]"),
    kZsetRows.row(
        "zrange", -4, kReadonly, {kReadsKey}, zrange_command, "1.2.0",
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
        "elements returned.",
        "Return a range of members in a sorted set",
        "key start:string stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]"),
    kZsetRows.row("zrangebylex", -4, kReadonly, {kReadsKey}, zrangebylex_command, "2.8.9",
                  kRangeCost, "Return a range of members in a sorted set, by lexicographical range",
                  "key min max [LIMIT offset count]"),
    kZsetRows.row("zrangebyscore", -4, kReadonly, {kReadsKey}, zrangebyscore_command, "1.0.5",
                  kRangeCost, "Return a range of members in a sorted set, by score",
                  "key min:double max:double [WITHSCORES] [LIMIT offset count]"),
    kZsetRows.row("zrangestore", -5, kWrite | kDenyOom,
                  {kOverwritesKey, KeySpec::range(kKeyRO | kKeyAccess, 2, 2)}, zrange_command,
                  "6.2.0",
                  "O(log(N)+M) with N being the number of elements in the sorted set and M the "
                  "number of elements stored into the destination key.",
                  "Store a range of members from sorted set into another key",
                  "dst:key src:key min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]"),
    kZsetRows.row("zremrangebylex", 4, kWrite, {kRemovesFromKey}, count_by_lex, "2.8.9",
                  kRemovalCost,
                  "Remove all members in a sorted set between the given lexicographical range",
                  "key min max"),
    kZsetRows.row("zremrangebyrank", 4, kWrite, {kRemovesFromKey}, count_by_rank, "2.0.0",
                  kRemovalCost, "Remove all members in a sorted set within the given indexes",
                  "key start stop:integer"),
    kZsetRows.row("zremrangebyscore", 4, kWrite, {kRemovesFromKey}, count_by_score, "1.2.0",
                  kRemovalCost, "Remove all members in a sorted set within the given scores",
                  "key min:double max:double"),
    kZsetRows.row(
        "zrevrange", -4, kReadonly, {kReadsKey}, zrevrange_command, "1.2.0",
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
        "elements returned.",
        "Return a range of members in a sorted set, by index, with scores ordered from high to low",
        "key start stop:integer [WITHSCORES]"),
    kZsetRows.row("zrevrangebylex", -4, kReadonly, {kReadsKey}, zrevrangebylex_command, "2.8.9",
                  kRangeCost,
                  "Return a range of members in a sorted set, by lexicographical range, ordered "
                  "from higher to lower strings.",
                  "key max min [LIMIT offset count]"),
    kZsetRows.row(
        "zrevrangebyscore", -4, kReadonly, {kReadsKey}, zrevrangebyscore_command, "2.2.0",
        kRangeCost,
        "Return a range of members in a sorted set, by score, with scores ordered from high to low",
        "key max:double min:double [WITHSCORES] [LIMIT offset count]"),
};

}  // namespace

std::span<const CommandSpec> zset_range_rows() { return kZrangeCommands; }

}  // namespace holdfast
