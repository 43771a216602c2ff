// See aggregation.h.
#include "search/aggregation.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <utility>

#include "search/words.h"

namespace holdfast::search {
namespace {

using Table = Aggregation::Table;
using Group = std::vector<const Properties*>;

constexpr size_t kMaxSteps = 32;  // and properties in a step
constexpr size_t kMaxExpressionBytes = 4 << 10, kMaxTableBytes = 1 << 30;
constexpr char kTooLarge[] = "ERR the rows of this aggregation take more than 1 GiB: load less";
constexpr char kTooLong[] = "ERR an aggregation may have 32 steps, with 32 properties each";
constexpr std::string_view kKeyProperty = "__key", kScoreProperty = "__score";
constexpr std::string_view kReducers[] = {
    "count", "count_distinct", "tolist", "first_value", "sum", "min", "max", "avg"};

struct Reducer {
  std::string function, property, name;
};

size_t bytes_of(const Properties& row) {
  size_t bytes = 0;
  for (const auto& each : row) {
    const std::string* text = std::get_if<std::string>(&each.second);
    bytes += sizeof(each) + each.first.size() + (text != nullptr ? text->size() : 0);
  }
  return bytes;
}

Datum reduce_numbers(const Reducer& reducer, const Group& group) {
  double sum = 0, count = 0, least = NAN, most = NAN;
  for (const Properties* row : group) {
    const std::optional<double> number = number_of(property(*row, reducer.property));
    if (!number) continue;
    sum += *number;
    ++count;
    least = std::fmin(least, *number);
    most = std::fmax(most, *number);
  }
  const std::string& f = reducer.function;
  const double result = f == "sum" ? sum : f == "min" ? least : f == "max" ? most : sum / count;
  return std::isnan(result) ? Datum() : Datum(result);
}

Datum reduce(const Reducer& reducer, const Group& group) {
  if (reducer.function == "count") return static_cast<double>(group.size());
  if (reducer.function == "first_value") return property(*group[0], reducer.property);
  if (reducer.function != "tolist" && reducer.function != "count_distinct") {
    return reduce_numbers(reducer, group);
  }
  std::set<std::string> distinct;
  for (const Properties* row : group) {
    const Datum& value = property(*row, reducer.property);
    if (value.index() != 0) distinct.insert(text_of(value));
  }
  if (reducer.function == "count_distinct") return static_cast<double>(distinct.size());
  return std::vector(distinct.begin(), distinct.end());
}

Table grouped(const Table& table, const std::vector<std::string>& by,
              const std::vector<Reducer>& reducers) {
  std::map<std::vector<Datum>, Group> groups;
  for (const Properties& row : table) {
    std::vector<Datum> values;
    for (const std::string& name : by) values.push_back(property(row, name));
    groups[std::move(values)].push_back(&row);
  }
  Table result;
  for (const auto& [values, group] : groups) {
    Properties& row = result.emplace_back();
    for (size_t i = 0; i < by.size(); ++i) row.emplace_back(by[i], values[i]);
    for (const Reducer& reducer : reducers) row.emplace_back(reducer.name, reduce(reducer, group));
  }
  return result;
}

}  // namespace

// A property that no step has made is loaded from the matches.
std::string Aggregation::needed(Arguments& in, std::string_view name) {
  if (name.starts_with('@')) name.remove_prefix(1);
  if (known_.contains(name)) return std::string(name);
  if (grouped_) in.fail("Property " + shown(name) + " not loaded nor in pipeline");
  request_.returned.push_back({std::string(name), std::string(name)});
  return *known_.emplace(name).first;
}

Expression Aggregation::read_expression(Arguments& in) {
  const std::string_view text = in.next();
  if (text.size() > kMaxExpressionBytes) in.fail("ERR an expression may have at most 4 KiB");
  Result<Expression> expression = Expression::parse(text);
  if (!expression.ok()) {
    in.fail(expression.status().message());
    return {};
  }
  std::vector<std::string> names;
  expression.value().add_properties(&names);
  for (const std::string& name : names) needed(in, name);
  return std::move(expression.value());
}

void Aggregation::read_apply(Arguments& in) {
  const Expression expression = read_expression(in);
  if (!in.take("AS")) in.fail("ERR APPLY needs AS and a name");
  const std::string name = *known_.emplace(in.next()).first;
  steps_.push_back({[expression, name](Table& table) {
    for (Properties& row : table) {
      Datum value = expression.evaluate(row);
      std::erase_if(row, [&name](const auto& each) { return each.first == name; });
      row.emplace_back(name, std::move(value));
    }
  }});
}

void Aggregation::read_grouping(Arguments& in) {
  std::vector<std::string> by;
  for (const std::string_view name : in.counted()) by.push_back(needed(in, name));
  std::vector<Reducer> reducers;
  while (in.take("REDUCE")) {
    Reducer& reducer = reducers.emplace_back(Reducer{folded(in.next()), {}, {}});
    const Words arguments = in.counted();
    if (std::ranges::count(kReducers, reducer.function) == 0 ||
        arguments.size() != (reducer.function == "count" ? 0 : 1)) {
      in.fail(
          "ERR REDUCE takes COUNT 0, or one property for COUNT_DISTINCT, SUM, MIN, MAX, AVG, "
          "TOLIST or FIRST_VALUE");
    }
    if (!arguments.empty()) reducer.property = needed(in, arguments[0]);
    reducer.name = in.take("AS")
                       ? std::string(in.next())
                       : "__generated_alias" + reducer.function + folded(reducer.property);
  }
  if (by.size() + reducers.size() > kMaxSteps) in.fail(kTooLong);
  grouped_ = true;
  known_ = {by.begin(), by.end()};
  for (const Reducer& reducer : reducers) known_.insert(reducer.name);
  steps_.push_back({[by, reducers](Table& table) { table = grouped(table, by, reducers); }});
}

void Aggregation::read_sorting(Arguments& outer) {
  std::vector<std::pair<std::string, bool>> by;  // with whether it is descending
  for (Arguments in(outer.counted()); !in.at_end();) {
    std::string name = needed(outer, in.next());
    by.emplace_back(std::move(name), !in.take("ASC") && in.take("DESC"));
  }
  if (by.size() > kMaxSteps) outer.fail(kTooLong);
  steps_.push_back({[by](Table& table) {
    std::ranges::stable_sort(table, [&by](const Properties& a, const Properties& b) {
      for (const auto& [name, descending] : by) {
        const Datum &x = property(a, name), &y = property(b, name);
        const int order = compare(x, y);
        const bool both = x.index() != 0 && y.index() != 0;  // Rows without it come last.
        if (order != 0) return (order < 0) != (descending && both);
      }
      return false;
    });
  }});
  if (outer.take("MAX")) add_cut(0, outer.count());
}

void Aggregation::add_cut(uint64_t offset, uint64_t count) {
  const auto cut = [offset, count](Table& table) {
    table.erase(table.begin(),
                table.begin() + static_cast<ptrdiff_t>(std::min(offset, table.size())));
    table.resize(std::min(count, table.size()));
  };
  steps_.push_back({cut, true});
}

Result<Aggregation> Aggregation::parse(Words words) {
  Aggregation all;
  Request& request = all.request_;
  Arguments in(words);
  request.query = in.next();
  request.whole_content = false;
  request.count = request.most_matches = kMaxMatches;
  while (!in.at_end()) {
    if (in.take("LOAD")) {
      if (in.take("*")) {
        request.whole_content = true;
      } else {
        size_t next = request.returned.size();
        request.take_returned(in);
        for (; next < request.returned.size() && !all.grouped_; ++next) {
          all.known_.insert(request.returned[next].name);
        }
      }
    } else if (in.take("ADDSCORES")) {
      request.with_scores = true;
      all.known_.emplace(kScoreProperty);
    } else if (in.take("GROUPBY")) {
      all.read_grouping(in);
    } else if (in.take("SORTBY")) {
      all.read_sorting(in);
    } else if (in.take("APPLY")) {
      all.read_apply(in);
    } else if (in.take("FILTER")) {
      all.steps_.push_back({[test = all.read_expression(in)](Table& table) {
        std::erase_if(table,
                      [&test](const Properties& row) { return !is_true(test.evaluate(row)); });
      }});
    } else if (in.take("LIMIT")) {
      const uint64_t offset = in.count();
      all.add_cut(offset, in.count());
    } else if (!in.take("WITHCOUNT") && !request.take_common_option(in)) {
      in.refuse_next({"WITHCURSOR", "WITHSCHEMA"});
    }
    if (all.steps_.size() > kMaxSteps) in.fail(kTooLong);
  }
  // redis-py names a scorer in every aggregation, also in those that compute no score.
  if (request.has_other_scorer && request.with_scores) in.fail(std::string(Request::kOtherScorer));
  if (!in.status().ok()) return in.status();
  return all;
}

Result<Table> Aggregation::run(std::vector<Hit> hits, const std::function<bool()>& is_late,
                               uint64_t* total) const {
  Table table(hits.size());
  size_t bytes = 0;
  for (size_t i = 0; i < hits.size(); ++i) {
    Properties& row = table[i];
    if (request_.with_scores) row.emplace_back(kScoreProperty, hits[i].rank.score);
    for (const Returned& field : request_.returned) {
      if (field.identifier == kKeyProperty) row.emplace_back(field.name, hits[i].key);
    }
    for (auto& [name, value] : hits[i].content) {
      const bool is_repeated = request_.whole_content && property(row, name).index() != 0;
      if (!is_repeated) row.emplace_back(std::move(name), std::move(value));
    }
    bytes += bytes_of(row);
    if (bytes > kMaxTableBytes) return Status::invalid(kTooLarge);
  }
  *total = table.size();
  for (const Step& step : steps_) {
    if (is_late()) return Status::invalid(std::string(Request::kTimedOut));
    step.run(table);
    bytes = 0;
    for (const Properties& row : table) bytes += bytes_of(row);
    if (bytes > kMaxTableBytes) return Status::invalid(kTooLarge);
    if (!step.cuts) *total = table.size();
  }
  return table;
}

}  // namespace holdfast::search
