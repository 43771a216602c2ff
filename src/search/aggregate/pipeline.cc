// See pipeline.h.
#include "search/aggregate/pipeline.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <set>
#include <utility>

#include "base/assert.h"

namespace holdfast::search {
namespace {

// Work is counted in bytes. Rows and values cost some beside their own.
constexpr size_t kWorkOfStep = 32 << 10, kWorkOfRow = 64, kWorkOfListed = 256;

size_t bytes_of_row(const TableRow& row) {
  return sizeof row + bytes_of(row.values) + row.origin.key.size() + bytes_of(row.content);
}

size_t bytes_of_group(const Values& key, size_t tallies) {
  constexpr size_t kBytesOfNode = 96;
  return kBytesOfNode + bytes_of(key) + tallies * sizeof(Tally);
}

size_t hash_of_group(const Values& key) {
  size_t hash = 0;
  for (const Datum& value : key) {
    hash *= 31;
    if (const double* number = std::get_if<double>(&value)) hash += std::hash<double>()(*number);
    if (const auto* text = std::get_if<std::string>(&value))
      hash += std::hash<std::string>()(*text);
  }
  return hash;
}

void put_row(std::string& out, const TableRow& row) {
  for (const Datum& value : row.values) put_datum(out, value);
  put_datum(out, row.origin.order);
  put_bytes(out, row.origin.key);
  put_varint(out, row.content.size());
  for (const auto& [name, value] : row.content) {
    put_bytes(out, name);
    put_bytes(out, value);
  }
}

TableRow read_table_row(Reader& in, size_t width) {
  TableRow row;
  row.values.resize(width);
  for (Datum& value : row.values) value = read_datum(in);
  row.origin.order = number_of(read_datum(in)).value_or(0);
  row.origin.key = in.sized_bytes();
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    const std::string_view name = in.sized_bytes();
    row.content.emplace_back(name, in.sized_bytes());
  }
  return row;
}

// False if a filter turns the row away.
bool run_steps(const Stage& stage, Values& row, RowBudget& budget) {
  for (const Stage::Step& step : stage.steps) {
    Datum value = step.expression.evaluate(row, budget);
    if (step.slot) {
      row[*step.slot] = std::move(value);
    } else if (!is_true(value)) {
      return false;
    }
  }
  return true;
}

size_t work_of(const Reducer& reducer, const Values& row) {
  if (reducer.kind == Reducer::kCount) return 1;
  const Texts* list = std::get_if<Texts>(&row[reducer.slot]);
  return bytes_of(row[reducer.slot]) + (reducer.by ? bytes_of(row[*reducer.by]) : 0) +
         (list != nullptr ? list->size() * kWorkOfListed : 0);
}

// Negative if `a` comes first, and 0 if the keys have to decide.
int compare_rows(const Stage& stage, const TableRow& a, const TableRow& b) {
  for (const auto& [slot, descending, is_untyped] : stage.sort_by) {
    const auto compares = is_untyped ? compare_untyped : compare;
    if (const int order = compares(a.values[slot], b.values[slot], descending)) return order;
  }
  return a.origin.order < b.origin.order ? -1 : a.origin.order > b.origin.order ? 1 : 0;
}

bool comes_before(const Stage& stage, const TableRow& row, const KeyOf& key,
                  const TableRow& other) {
  const int order = compare_rows(stage, row, other);
  return order != 0 ? order < 0 : key() < other.origin.key;
}

auto row_order(const Stage& stage) {
  return [&stage](const TableRow& a, const TableRow& b) {
    const int order = compare_rows(stage, a, b);
    return order != 0 ? order < 0 : a.origin.key < b.origin.key;
  };
}

}  // namespace

size_t bytes_of(const Content& content) {
  size_t bytes = 0;
  for (const auto& field : content)
    bytes += sizeof field + field.first.size() + field.second.size();
  return bytes;
}

bool Table::is_sound(uint64_t most_elements) const {
  const auto allows = [&most_elements](uint64_t elements) {
    if (elements > most_elements) return false;
    most_elements -= elements;
    return true;
  };
  Reader in(rows);
  if (!allows(size)) return false;
  for (uint64_t row = 0; row < size && in.ok(); ++row) {
    uint64_t left = in.varint();
    if (!allows(left)) return false;
    for (; left > 0 && in.ok(); --left) {
      in.sized_bytes();
      const std::optional<uint64_t> listed = read_list_size(in);
      if (!listed) read_datum(in);
      if (!allows(listed.value_or(0))) return false;
      for (uint64_t i = 0; i < listed.value_or(0) && in.ok(); ++i) in.sized_bytes();
    }
  }
  return in.ok() && in.at_end();
}

Pipeline::Pipeline(const Aggregation& plan, uint64_t nearest, uint64_t spare_rows, uint64_t seed,
                   Charge& room)
    : plan_(plan), room_(room), spare_rows_(spare_rows), random_(seed), stages_(plan.stages) {
  if (nearest != Order::kAll) {
    stages_.insert(stages_.begin(), Stage{.width = width(), .count = nearest});
  } else if (!plan.start.empty()) {
    Reader in(plan.start);
    start_ = read_table_row(in, width());
  }
  kept_.resize(stages_.size());
}

// A value stays untyped wherever it is passed on as it is.
void Pipeline::set_untyped(const std::vector<bool>& inputs) {
  HF_ASSERT(inputs.size() == plan_.inputs.size() && arrived() == 0);
  std::vector<bool> slots(width());
  for (size_t i = 0; i < inputs.size(); ++i) slots[plan_.inputs[i].slot] = inputs[i];
  for (Stage& stage : stages_) {
    slots.resize(stage.width);
    for (Stage::Step& step : stage.steps) {
      step.expression.visit_all([&slots](Expression& part) {
        part.is_untyped = part.kind == Expression::kProperty && slots[part.slot];
      });
      if (step.slot) slots[*step.slot] = step.expression.is_untyped;
    }
    for (Stage::SortKey& key : stage.sort_by) key.is_untyped = slots[key.slot];
    if (!stage.groups) continue;
    std::vector<bool> of_group;
    of_group.reserve(stage.group_by.size() + stage.reducers.size());
    for (const size_t slot : stage.group_by) of_group.push_back(slots[slot]);
    for (Reducer& reducer : stage.reducers) {
      reducer.by_untyped = reducer.by && slots[*reducer.by];
      of_group.push_back(reducer.kind == Reducer::kFirst && slots[reducer.slot]);
    }
    slots = std::move(of_group);
  }
}

bool Pipeline::ends_step() {
  work_ += kWorkOfRow;
  if (work_ < kWorkOfStep) return false;
  work_ = 0;
  return true;
}

// --- into a stage ---

void Pipeline::add(size_t at, TableRow& row, const KeyOf& key) {
  const size_t bytes = bytes_of(row.values);
  work_ += bytes;
  if (at == 0) data_bytes_ = std::max(data_bytes_, bytes);
  RowBudget budget(room_, data_bytes_);
  if (run_steps(stages_[at], row.values, budget)) {
    ++kept_[at].arrived;
    stages_[at].groups ? add_to_group(at, row, key, budget) : keep(at, row, key);
  }
  work_ += budget.spent();
}

void Pipeline::add_to_group(size_t at, const TableRow& row, const KeyOf& key, RowBudget& budget) {
  const Stage& stage = stages_[at];
  group_key_.resize(stage.group_by.size());
  for (size_t i = 0; i < group_key_.size(); ++i) {
    budget.spend(bytes_of(row.values[stage.group_by[i]]));
    group_key_[i] = row.values[stage.group_by[i]];
  }
  std::vector<Tally>& tallies = group(at);
  for (size_t i = 0; i < tallies.size(); ++i) {
    budget.spend(work_of(stage.reducers[i], row.values));
    tallies[i].add(stage.reducers[i], row.values, row.origin.order, key, random_, room_);
  }
}

// Most aggregations have few groups, which a hash finds sooner than the map does.
std::vector<Tally>& Pipeline::group(size_t at) {
  constexpr size_t kRecentGroups = 2048;
  Kept& kept = kept_[at];
  kept.recent.resize(kRecentGroups);
  Groups::value_type*& recent = kept.recent[hash_of_group(group_key_) % kRecentGroups];
  if (recent != nullptr && recent->first == group_key_) return recent->second;
  const size_t tallies = stages_[at].reducers.size();
  const auto [place, is_new] = kept.groups.try_emplace(group_key_, tallies);
  if (is_new) room_.take(bytes_of_group(group_key_, tallies));
  recent = &*place;
  return place->second;
}

// Whether the stage has at least so many rows more than its cut can leave.
bool Pipeline::keeps_more(size_t at, uint64_t surplus) const {
  const Stage& stage = stages_[at];
  const uint64_t rows = kept_[at].rows.size();
  return rows >= stage.offset && rows - stage.offset >= stage.count &&
         rows - stage.offset - stage.count >= surplus;
}

// Once enough are known, most rows are turned away by one comparison with the worst of them.
void Pipeline::keep(size_t at, TableRow& row, const KeyOf& key) {
  const Stage& stage = stages_[at];
  std::deque<TableRow>& rows = kept_[at].rows;
  if (at == 0 && start_ && comes_before(stage, row, key, *start_)) {
    ++skipped_;
    return;
  }
  if (stage.count == 0) return;
  if (keeps_more(at, at == 0 ? spare_rows_ : 0)) {
    if (!comes_before(stage, row, key, rows.front())) return;
    drop_worst(at);
  }
  row.origin.key = std::string(key());
  work_ += row.origin.key.size();
  room_.take(bytes_of_row(row));
  rows.push_back(std::move(row));
  std::ranges::push_heap(rows, row_order(stage));
  kept_[at].heap = rows.size();
}

// --- out of a stage ---

// Returns the row's match.
uint64_t Pipeline::drop_worst(size_t at) {
  std::deque<TableRow>& rows = kept_[at].rows;
  std::ranges::pop_heap(rows, row_order(stages_[at]));
  const uint64_t match = rows.back().match;
  work_ += bytes_of_row(rows.back());
  room_.give_back(bytes_of_row(rows.back()));
  rows.pop_back();
  kept_[at].heap = rows.size();
  return match;
}

std::optional<uint64_t> Pipeline::drop_spare() {
  if (!keeps_more(0, 1)) return std::nullopt;
  return drop_worst(0);
}

TableRow Pipeline::take_first(size_t at) {
  TableRow row = std::move(kept_[at].rows.front());
  kept_[at].rows.pop_front();
  work_ += bytes_of_row(row);
  room_.give_back(bytes_of_row(row));
  return row;
}

// Nothing if the step is over before the reducers of the first group have their results.
std::optional<TableRow> Pipeline::take_group(size_t at) {
  Kept& kept = kept_[at];
  std::vector<Tally>& tallies = kept.groups.begin()->second;
  kept.results.resize(tallies.size());
  for (size_t i = 0; i < tallies.size(); ++i) {
    while (const size_t bytes = tallies[i].finish_next(stages_[at].reducers[i], &kept.results[i])) {
      kept.bytes_of_results += bytes;
      work_ += bytes;
      if (work_ >= kWorkOfStep) return std::nullopt;
    }
  }
  auto first = kept.groups.extract(kept.groups.begin());
  const size_t bytes = bytes_of_group(first.key(), tallies.size());
  work_ += bytes;
  if (std::none_of(&stages_[0], &stages_[at], std::mem_fn(&Stage::groups))) {
    data_bytes_ = std::max(data_bytes_, bytes + kept.bytes_of_results);
  }
  room_.give_back(bytes + std::exchange(kept.bytes_of_results, 0));
  TableRow row;
  row.values = std::move(first.key());
  std::ranges::move(kept.results, std::back_inserter(row.values));
  kept.results.clear();
  return row;
}

bool Pipeline::free_some() {
  for (size_t at = 0; at < kept_.size(); ++at) {
    while (!kept_[at].rows.empty() || !kept_[at].groups.empty()) {
      kept_[at].rows.empty() ? (void)take_group(at) : (void)take_first(at);
      if (ends_step()) return true;
    }
  }
  return false;
}

// In the next stage, ties go by the order in which the rows have left this one.
void Pipeline::pass_on(TableRow row) {
  row.origin = {static_cast<double>(kept_[stage_].passed++), {}};
  row.values.resize(stages_[stage_ + 1].width);
  add(stage_ + 1, row, [] { return std::string_view(); });
}

bool Pipeline::advance() {
  const Stage& stage = stages_[stage_];
  Kept& kept = kept_[stage_];
  if (kept.heap > 1) {
    const auto end = kept.rows.begin() + static_cast<ptrdiff_t>(kept.heap--);
    work_ += bytes_of_row(kept.rows.front());
    std::pop_heap(kept.rows.begin(), end, row_order(stage));
  } else if (!kept.rows.empty() && kept.passed < stage.offset) {
    const TableRow row = take_first(stage_);
    if (stage_ == 0 && kept.passed == plan_.marked) put_row(mark_, row);
    ++kept.passed;
  } else if (stage_ + 1 == stages_.size()) {
    return false;
  } else if (!kept.rows.empty()) {
    pass_on(take_first(stage_));
  } else if (!kept.groups.empty()) {
    if (std::optional<TableRow> row = take_group(stage_)) pass_on(std::move(*row));
  } else {
    ++stage_;
  }
  return true;
}

bool Pipeline::write_next(Table* table) {
  table->total = kept_.back().arrived;
  if (rows().empty()) {
    table->mark = mark_;
    return false;
  }
  const TableRow row = take_first(stage_);
  std::set<std::string_view> names;
  for (const Aggregation::Shown& property : plan_.shown) names.insert(property.name);
  std::string fields;
  for (const auto& [name, value] : row.content) {
    if (!names.insert(name).second) continue;
    put_bytes(fields, name);
    put_datum(fields, value);
  }
  for (const auto& [name, slot] : plan_.shown) {
    put_bytes(fields, name);
    put_datum(fields, row.values[slot]);
  }
  work_ += fields.size();
  room_.take(2 * fields.size());  // The string grows by doubling.
  put_varint(table->rows, names.size());
  table->rows += fields;
  ++table->size;
  return true;
}

// --- between nodes ---

// A group with many values goes in several pieces, each of which is mostly values.
void Pipeline::encode_group(std::string* part) {
  Groups& groups = kept_[0].groups;
  auto& [key, tallies] = *groups.begin();
  for (const Datum& value : key) put_datum(*part, value);
  const size_t most_bytes = part->size() + kWorkOfStep / 4 + bytes_of(key);
  for (Tally& tally : tallies) room_.give_back(tally.encode_some(*part, most_bytes));
  put_varint(*part, 0);  // so that a group without values or reducers is there too
  if (!std::ranges::all_of(tallies, &Tally::is_empty)) return;
  room_.give_back(bytes_of_group(key, tallies.size()));
  groups.erase(groups.begin());
}

bool Pipeline::encode_next(std::string* part) {
  const size_t before = part->size();
  if (!kept_[0].groups.empty()) {
    encode_group(part);
  } else if (!rows().empty()) {
    put_row(*part, take_first(0));
  }
  work_ += part->size() - before;
  room_.take(2 * (part->size() - before));
  return part->size() > before;
}

void Pipeline::merge_next(Reader& in) {
  constexpr size_t kWorkOfByte = 4;  // Encoded values are shorter than those in memory.
  const Stage& stage = stages_[0];
  const size_t before = in.left();
  if (stage.groups) {
    group_key_.resize(stage.group_by.size());
    for (Datum& value : group_key_) value = read_datum(in);
    std::vector<Tally>& tallies = group(0);
    for (size_t i = 0; i < tallies.size(); ++i) tallies[i].merge(stage.reducers[i], in, room_);
    in.varint();
  } else {
    TableRow row = read_table_row(in, stage.width);
    data_bytes_ = std::max(data_bytes_, bytes_of(row.values));
    keep(0, row, [&row] { return std::string_view(row.origin.key); });
  }
  work_ += kWorkOfByte * (before - in.left());
}

}  // namespace holdfast::search
