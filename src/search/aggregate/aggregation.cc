// See aggregation.h.
#include "search/aggregate/aggregation.h"

#include <algorithm>
#include <map>
#include <utility>

#include "search/words.h"

namespace holdfast::search {
namespace {

constexpr size_t kMaxSteps = 32;  // and properties in a step
constexpr size_t kMaxExpressionBytes = 4 << 10;
constexpr uint64_t kMaxSample = 1000;
constexpr char kTooLong[] = "ERR an aggregation may have 32 steps, with 32 properties each";
constexpr char kLongExpression[] = "ERR an expression may have at most 4 KiB";

constexpr std::pair<std::string_view, Reducer::Kind> kReducers[] = {
    {"count", Reducer::kCount},
    {"sum", Reducer::kSum},
    {"min", Reducer::kMin},
    {"max", Reducer::kMax},
    {"avg", Reducer::kAverage},
    {"stddev", Reducer::kDeviation},
    {"quantile", Reducer::kQuantile},
    {"count_distinct", Reducer::kCountDistinct},
    {"count_distinctish", Reducer::kCountDistinct},
    {"tolist", Reducer::kList},
    {"first_value", Reducer::kFirst},
    {"random_sample", Reducer::kSample}};

std::string_view without_sign(std::string_view name) {
  return name.substr(name.starts_with('@') ? 1 : 0);
}

class AggregationParser {
 public:
  explicit AggregationParser(Words words) : in_(words) {}

  Result<Aggregation> run() {
    Request& request = plan_.request;
    request.query = in_.next();
    request.whole_content = false;
    plan_.stages.emplace_back();
    for (size_t steps = 0; !in_.at_end();) {
      if (!read_step()) {
        read_option();
      } else if (++steps > kMaxSteps) {
        in_.fail(kTooLong);
      }
    }
    // redis-py names a scorer in every aggregation, also in those that compute no score.
    if (request.has_other_scorer && request.with_scores) {
      in_.fail(std::string(Request::kOtherScorer));
    }
    if (plan_.stages.back().groups) plan_.stages.emplace_back();
    end_slots();
    bind_parameters();
    if (!in_.status().ok()) return in_.status();
    for (Returned& field : request.returned) field.booleans_as_digits = true;
    for (Aggregation::Input& input : plan_.inputs) input.field.booleans_as_digits = true;
    return std::move(plan_);
  }

 private:
  bool read_step() {
    if (in_.take("GROUPBY")) {
      read_grouping();
    } else if (in_.take("SORTBY")) {
      read_sorting();
    } else if (in_.take("APPLY")) {
      Expression expression = read_expression();
      if (!in_.take("AS")) in_.fail("ERR APPLY needs AS and a name");
      open_stage().steps.push_back({std::move(expression), add_shown(in_.next())});
    } else if (in_.take("FILTER")) {
      Expression expression = read_expression();
      open_stage().steps.push_back({std::move(expression), std::nullopt});
    } else if (in_.take("LIMIT")) {
      const uint64_t offset = in_.count();
      add_cut(offset, in_.count());
    } else {
      return false;
    }
    return true;
  }

  void read_option() {
    if (in_.take("LOAD")) {
      read_load();
    } else if (in_.take("ADDSCORES")) {
      plan_.request.with_scores = true;
    } else if (in_.take("WITHCURSOR")) {
      read_cursor(&plan_.cursor.emplace());
    } else if (!in_.take_any({"WITHCOUNT", "WITHOUTCOUNT"}) &&
               !plan_.request.take_common_option(in_)) {
      in_.refuse_next({"WITHSCHEMA"});
    }
  }

  // 0 stands for the default.
  void read_cursor(CursorOptions* cursor) {
    while (true) {
      if (in_.take("COUNT")) {
        if (const uint64_t count = in_.count(); count > 0) cursor->count = count;
      } else if (in_.take("MAXIDLE")) {
        const auto idle_ms = static_cast<int64_t>(in_.count());
        if (idle_ms > 0) cursor->idle_ms = std::min(idle_ms, CursorOptions::kMaxIdleMs);
      } else {
        return;
      }
    }
  }

  // Fields are loaded before the first step, wherever LOAD stands.
  void read_load() {
    if (in_.take("*")) {
      plan_.request.whole_content = true;
      return;
    }
    std::vector<Returned>& returned = plan_.request.returned;
    size_t next = returned.size();
    plan_.request.take_returned(in_);
    for (; next < returned.size(); ++next) {
      loaded_[returned[next].name] = returned[next].identifier;
      for (Aggregation::Input& input : plan_.inputs) {
        if (input.field.name == returned[next].name) input.field = returned[next];
      }
    }
  }

  // A property that no step has made is loaded from the matches.
  size_t slot_of(std::string_view property) {
    const std::string name(without_sign(property));
    if (const auto known = slots_.find(name); known != slots_.end()) return known->second;
    if (!plan_.shows_contents) {
      in_.fail("Property " + shown(name) + " not loaded nor in pipeline");
      return 0;
    }
    const auto loaded = loaded_.find(name);
    const bool is_loaded = loaded != loaded_.end();
    const Returned field{is_loaded ? loaded->second : name, name};
    if (!is_loaded && name != Aggregation::kScoreProperty) plan_.request.returned.push_back(field);
    plan_.inputs.push_back({field, width_});
    return slots_[name] = width_++;
  }

  size_t add_shown(std::string_view name) {
    std::erase_if(plan_.shown, [name](const auto& each) { return each.name == name; });
    plan_.shown.push_back({std::string(name), width_});
    return slots_[std::string(name)] = width_++;
  }

  // Gives the stages since the last grouping their width.
  void end_slots() {
    for (; sized_ < plan_.stages.size(); ++sized_) plan_.stages[sized_].width = width_;
    width_ = 0;
  }

  // APPLY and FILTER may run before a sorting that cuts nothing, so a later LIMIT still bounds it.
  Stage& open_stage() {
    const Stage& last = plan_.stages.back();
    return last.groups || last.cuts ? plan_.stages.emplace_back() : plan_.stages.back();
  }

  Expression read_expression() {
    const std::string_view text = in_.next();
    if (text.size() > kMaxExpressionBytes) in_.fail(kLongExpression);
    if (!in_.status().ok()) return {};
    Result<Expression> expression = Expression::parse(text);
    if (!expression.ok()) {
      in_.fail(expression.status().message());
      return {};
    }
    expression.value().visit_all([this](Expression& part) {
      if (part.kind == Expression::kProperty) part.slot = slot_of(part.name);
    });
    return std::move(expression.value());
  }

  void bind_parameters() {
    const auto& parameters = plan_.request.options.parameters;
    size_t bytes = 0;
    const auto bind = [&](Expression& part) {
      if (part.kind != Expression::kParameter) return;
      const auto found = parameters.find(part.name);
      if (found == parameters.end()) return in_.fail("No such parameter " + shown(part.name));
      if (found->second.size() > kMaxExpressionBytes) return in_.fail(kLongExpression);
      bytes += found->second.size();
      if (bytes > kMaxParameterBytes) return in_.fail(kTooManyParameters);
      part = {.constant = found->second};
    };
    for (Stage& stage : plan_.stages) {
      for (Stage::Step& step : stage.steps) step.expression.visit_all(bind);
    }
  }

  // False if the arguments do not fit the function.
  bool read_reducer(std::string_view function, Arguments in, Reducer* reducer) {
    const auto* known = std::ranges::find(kReducers, function, [](auto& r) { return r.first; });
    if (known == std::end(kReducers)) return false;
    reducer->kind = known->second;
    if (reducer->kind != Reducer::kCount) reducer->slot = slot_of(in.next());
    if (reducer->kind == Reducer::kQuantile) reducer->fraction = in.number();
    if (reducer->kind == Reducer::kSample) reducer->picks = in.count();
    if (reducer->kind == Reducer::kFirst && in.take("BY")) {
      reducer->by = slot_of(in.next());
      reducer->descending = !in.take("ASC") && in.take("DESC");
    }
    return in.status().ok() && in.at_end() && reducer->fraction <= 1 &&
           reducer->picks <= kMaxSample;
  }

  static std::string default_name(const std::string& function, Words arguments) {
    std::string name = "__generated_alias" + function;
    for (size_t i = 0; i < arguments.size(); ++i) {
      name += (i == 0 ? "" : ",") + folded(without_sign(arguments[i]));
    }
    return name;
  }

  void read_grouping() {
    if (!plan_.stages.back().sort_by.empty()) plan_.stages.back().cuts = true;
    Stage& stage = open_stage();
    stage.groups = true;
    std::vector<std::string> names;
    const Words by = in_.counted();
    if (by.size() > kMaxSteps) return in_.fail(kTooLong);
    for (const std::string_view name : by) {
      stage.group_by.push_back(slot_of(name));
      names.emplace_back(without_sign(name));
    }
    while (in_.take("REDUCE")) {
      const std::string function = folded(in_.next());
      const Words arguments = in_.counted();
      if (!read_reducer(function, Arguments(arguments), &stage.reducers.emplace_back())) {
        return in_.fail("ERR REDUCE has no function " + shown(function) + " with these arguments");
      }
      names.push_back(in_.take("AS") ? std::string(in_.next()) : default_name(function, arguments));
      if (names.size() > kMaxSteps) in_.fail(kTooLong);
    }
    end_slots();
    slots_.clear();
    plan_.shown.clear();
    plan_.shows_contents = false;
    for (const std::string& name : names) add_shown(name);
  }

  // Sorting is stable, so the keys of an earlier SORTBY decide the ties.
  void read_sorting() {
    std::vector<Stage::SortKey> keys;
    for (Arguments in(in_.counted()); !in.at_end();) {
      const size_t slot = slot_of(in.next());
      keys.push_back({slot, !in.take("ASC") && in.take("DESC")});
      if (keys.size() > kMaxSteps) return in_.fail(kTooLong);
    }
    std::vector<Stage::SortKey>& sort_by = open_stage().sort_by;
    keys.insert(keys.end(), sort_by.begin(), sort_by.end());
    sort_by.clear();
    // A property decides nothing a second time, and may be long to compare.
    for (const Stage::SortKey& key : keys) {
      if (std::ranges::count(sort_by, key.slot, &Stage::SortKey::slot) == 0) sort_by.push_back(key);
    }
    if (in_.take("MAX")) add_cut(0, in_.count());
  }

  void add_cut(uint64_t offset, uint64_t count) {
    Stage& stage = plan_.stages.back().groups ? open_stage() : plan_.stages.back();
    offset = std::min({offset, stage.count, UINT64_MAX - stage.offset});
    stage.cuts = true;
    stage.offset += offset;
    stage.count = std::min(count, stage.count - offset);
  }

  Arguments in_;
  Aggregation plan_;
  std::map<std::string, std::string> loaded_;  // identifiers, by name
  std::map<std::string, size_t> slots_;        // of the properties after the steps so far
  size_t width_ = 0;
  size_t sized_ = 0;  // stages that have their width
};

}  // namespace

Result<Aggregation> Aggregation::parse(Words words) { return AggregationParser(words).run(); }

void Aggregation::narrow(RowsWish wish) {
  shows_contents = shows_contents && wish.with_contents;
  start = std::move(wish.start);
  if (!start.empty()) stages.front().offset = wish.offset;
}

}  // namespace holdfast::search
