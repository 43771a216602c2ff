// ZUNION, ZINTER, ZDIFF, ZINTERCARD and those that store: sorted sets put together, and sets too,
// whose members all have the score 1.
#include <algorithm>
#include <cmath>
#include <string_view>
#include <utility>
#include <vector>

#include "server/commands/data/zsets.h"
#include "server/commands/rows.h"
#include "server/request/needs.h"
#include "store/types/set.h"

namespace holdfast {
namespace {

enum class Operation : uint8_t { kUnion, kIntersection, kDifference };
enum class Aggregate : uint8_t { kSum, kMin, kMax, kCount };

struct Combination {
  Operation operation;
  bool store = false;       // argument 1 is where to
  bool count_only = false;  // ZINTERCARD
  bool with_scores = false;
  Aggregate aggregate = Aggregate::kSum;
  uint64_t limit = 0;  // of ZINTERCARD; 0: none
};

// A key that takes part.
class Input {
 public:
  explicit Input(const Object* object) : object_(object) {}

  double weight = 1;

  bool is_set() const { return object_->type() == ObjectType::kSet; }
  uint64_t size() const { return size_of(object_); }
  bool find(std::string_view member, double* score) const {
    if (object_ == nullptr) return false;
    if (!is_set()) return Zset(object_->collection()).score(member, score);
    *score = 1;
    return set_contains(object_->collection(), member);
  }
  // Calls visit(member, score) for all members, in order, until it gives false.
  template <typename Visit>
  void visit(Visit visit) const {
    if (object_ == nullptr) return;
    if (is_set()) {
      for (SetCursor cursor(object_->collection()); cursor.next();) {
        if (!visit(cursor.member(), 1.0)) return;
      }
      return;
    }
    for (Zset::Cursor cursor = Zset(object_->collection()).at(0); cursor.valid(); cursor.next()) {
      const ZsetItem item = cursor.item();
      if (!visit(item.member, item.score)) return;
    }
  }
  bool same_as(const Input& other) const { return object_ == other.object_; }

 private:
  const Object* object_;  // null: the key is not there
};

bool take_inputs(CommandContext& c, size_t count_at, std::vector<Input>* inputs) {
  int64_t count;
  if (!c.integer(count_at, &count)) return false;
  if (count < 1) {
    return refuse(c,
                  "ERR at least 1 input key is needed for '" + c.command.full_name + "' command");
  }
  if (static_cast<uint64_t>(count) > c.argc() - count_at - 1) return refuse(c);
  for (size_t i = count_at + 1; i <= count_at + static_cast<size_t>(count); ++i) {
    const Object* object = c.find_read(c.key(i));
    if (object != nullptr && object->type() != ObjectType::kSet &&
        !c.expect_type(object, ObjectType::kZset)) {
      return false;
    }
    inputs->emplace_back(object);
  }
  return true;
}

bool take_aggregate(CommandContext& c, size_t i, Aggregate* aggregate) {
  using enum Aggregate;
  return choice_argument(c, i, {{"sum", kSum}, {"min", kMin}, {"max", kMax}, {"count", kCount}},
                         aggregate);
}

bool take_zset_options(CommandContext& c, size_t i, Combination* call, std::vector<Input>* inputs) {
  const bool weighs = call->operation != Operation::kDifference && !call->count_only;
  for (; i < c.argc(); ++i) {
    const size_t behind = c.argc() - i - 1;
    if (weighs && behind >= inputs->size() && c.is(i, "weights")) {
      for (Input& input : *inputs) {
        if (!c.real(++i, &input.weight, "ERR weight value is not a float")) return false;
      }
    } else if (weighs && behind >= 1 && c.is(i, "aggregate")) {
      if (!take_aggregate(c, ++i, &call->aggregate)) return false;
    } else if (!call->store && !call->count_only && c.is(i, "withscores")) {
      call->with_scores = true;
    } else if (call->count_only && behind >= 1 && c.is(i, "limit")) {
      if (!c.number_from(++i, 0, "ERR LIMIT can't be negative", &call->limit)) return false;
    } else {
      return refuse(c);
    }
  }
  return true;
}

// What is no number counts as 0, so that infinities can be weighed with 0 and added.
double or_zero(double score) { return std::isnan(score) ? 0 : score; }

// What an input gives for a member; who only counts adds weights.
double weighed(Aggregate how, const Input& input, double score) {
  return how == Aggregate::kCount ? input.weight : score * input.weight;
}

double combined(Aggregate how, double so_far, double score) {
  switch (how) {
    case Aggregate::kSum:
    case Aggregate::kCount:
      return or_zero(so_far + score);
    case Aggregate::kMin:
      return score < so_far ? score : so_far;
    case Aggregate::kMax:
      return score > so_far ? score : so_far;
  }
  return so_far;
}

void zset_unite(const Combination& call, const std::vector<Input>& inputs, ZsetBuilder* result) {
  result->reserve(inputs.back().size());
  for (const Input& input : inputs) {
    input.visit([&](std::string_view member, double given) {
      const double score = or_zero(weighed(call.aggregate, input, given));
      if (double* before = result->find(member)) {
        *before = combined(call.aggregate, *before, score);
      } else {
        result->set(member, score);
      }
      return true;
    });
  }
}

// Calls visit(member, score) for the members of all inputs, the smallest being the first, until it
// gives false.
template <typename Visit>
void zset_intersect(const Combination& call, const std::vector<Input>& inputs, Visit visit) {
  inputs[0].visit([&](std::string_view member, double given) {
    double score = or_zero(weighed(call.aggregate, inputs[0], given));
    for (size_t i = 1; i < inputs.size(); ++i) {
      double other = given;
      if (!inputs[i].same_as(inputs[0]) && !inputs[i].find(member, &other)) return true;
      score = combined(call.aggregate, score, weighed(call.aggregate, inputs[i], other));
    }
    return visit(member, score);
  });
}

void zset_subtract(const std::vector<Input>& inputs, ZsetBuilder* result) {
  inputs[0].visit([&](std::string_view member, double score) {
    double unused;
    for (size_t i = 1; i < inputs.size(); ++i) {
      if (inputs[i].same_as(inputs[0]) || inputs[i].find(member, &unused)) return true;
    }
    result->set(member, score);
    return true;
  });
}

void reply_count(CommandContext& c, const Combination& call, const std::vector<Input>& inputs) {
  uint64_t count = 0;
  zset_intersect(call, inputs, [&](std::string_view, double) { return ++count != call.limit; });
  c.reply.integer(static_cast<int64_t>(count));
}

void zset_combine(CommandContext& c, Operation operation, bool count_only = false) {
  Combination call{operation, c.command.has(kWrite), count_only};
  const size_t count_at = call.store ? 2 : 1;
  std::vector<Input> inputs;
  if (!take_inputs(c, count_at, &inputs)) return;
  if (!take_zset_options(c, count_at + 1 + inputs.size(), &call, &inputs)) return;
  if (call.operation != Operation::kDifference) {
    // Also decides in which order scores are added.
    std::ranges::stable_sort(inputs, {}, &Input::size);
  }
  if (call.count_only) return reply_count(c, call, inputs);
  ZsetBuilder result(c.keyspace().limits().hash_seed);
  switch (call.operation) {
    case Operation::kUnion:
      zset_unite(call, inputs, &result);
      break;
    case Operation::kIntersection:
      zset_intersect(call, inputs, [&result](std::string_view member, double score) {
        result.set(member, score);
        return true;
      });
      break;
    case Operation::kDifference:
      zset_subtract(inputs, &result);
      break;
  }
  if (call.store) return store_zset(c, c.key(1), std::move(result), c.command.spec.name);
  begin_items(c, result.size(), call.with_scores);
  for (const ZsetItem& item : result.in_order()) reply_item(c, item, call.with_scores);
}

void zunion_command(CommandContext& c) { zset_combine(c, Operation::kUnion); }
void zinter_command(CommandContext& c) { zset_combine(c, Operation::kIntersection); }
void zintercard_command(CommandContext& c) { zset_combine(c, Operation::kIntersection, true); }
void zdiff_command(CommandContext& c) { zset_combine(c, Operation::kDifference); }

constexpr std::string_view kZinterCost =
    "O(N*K)+O(M*log(M)) worst case with N being the smallest input sorted set, K being the number "
    "of input sorted sets and M being the number of elements in the resulting sorted set.";
constexpr std::string_view kZdiffCost =
    "O(L + (N-K)log(N)) worst case where L is the total number of elements in all the sets, N is "
    "the size of the first set, and K is the size of the result set.";

constexpr CommandSpec kZsetCombineCommands[] = {
    kZsetRows
        .row("zdiff", -3, kReadonly | kMovableKeys, {KeySpec::counted(kKeyRO | kKeyAccess, 1)},
             zdiff_command, "6.2.0", kZdiffCost, "Subtract multiple sorted sets",
             "numkeys key [key ...] [WITHSCORES]")
        .needing(needs_difference),
    kZsetRows
        .row("zdiffstore", -4, kWrite | kDenyOom | kMovableKeys,
             {kOverwritesKey, KeySpec::counted(kKeyRO | kKeyAccess, 2)}, zdiff_command, "6.2.0",
             kZdiffCost,
             "Subtract multiple sorted sets and store the resulting sorted set in a new key",
             "destination numkeys key [key ...]")
        .needing(needs_difference),
    kZsetRows
        .row("zinter", -3, kReadonly | kMovableKeys, {KeySpec::counted(kKeyRO | kKeyAccess, 1)},
             zinter_command, "6.2.0", kZinterCost, "Intersect multiple sorted sets",
             "numkeys key [key ...] [WEIGHTS weight:integer [weight:integer ...]] [AGGREGATE "
             "<SUM | MIN | MAX | COUNT>] [WITHSCORES]")
        .needing(needs_intersection),
    kZsetRows
        .row("zintercard", -3, kReadonly | kMovableKeys, {KeySpec::counted(kKeyRO | kKeyAccess, 1)},
             zintercard_command, "7.0.0",
             "O(N*K) worst case with N being the smallest input sorted set, K being the "
             "number of input sorted sets.",
             "Intersect multiple sorted sets and return the cardinality of the result",
             "numkeys key [key ...] [LIMIT limit:integer]")
        .needing(needs_intersection),
    kZsetRows
        .row("zinterstore", -4, kWrite | kDenyOom | kMovableKeys,
             {kOverwritesKey, KeySpec::counted(kKeyRO | kKeyAccess, 2)}, zinter_command, "2.0.0",
             kZinterCost,
             "Intersect multiple sorted sets and store the resulting sorted set in a new key",
             "destination numkeys key [key ...] [WEIGHTS weight:integer [weight:integer ...]] "
             "[AGGREGATE <SUM | MIN | MAX | COUNT>]")
        .needing(needs_intersection),
    kZsetRows
        .row("zunion", -3, kReadonly | kMovableKeys, {KeySpec::counted(kKeyRO | kKeyAccess, 1)},
             zunion_command, "6.2.0",
             "O(N)+O(M*log(M)) with N being the sum of the sizes of the input sorted sets, "
             "and M being the number of elements in the resulting sorted set.",
             "Add multiple sorted sets",
             "numkeys key [key ...] [WEIGHTS weight:integer [weight:integer ...]] [AGGREGATE "
             "<SUM | MIN | MAX | COUNT>] [WITHSCORES]")
        .needing(needs_whole_tables),
    kZsetRows
        .row("zunionstore", -4, kWrite | kDenyOom | kMovableKeys,
             {kOverwritesKey, KeySpec::counted(kKeyRO | kKeyAccess, 2)}, zunion_command, "2.0.0",
             "O(N)+O(M log(M)) with N being the sum of the sizes of the input sorted sets, "
             "and M being the number of elements in the resulting sorted set.",
             "Add multiple sorted sets and store the resulting sorted set in a new key",
             "destination numkeys key [key ...] [WEIGHTS weight:integer [weight:integer ...]] "
             "[AGGREGATE <SUM | MIN | MAX | COUNT>]")
        .needing(needs_whole_tables),
};

}  // namespace

std::span<const CommandSpec> zset_combine_rows() { return kZsetCombineCommands; }

}  // namespace holdfast
