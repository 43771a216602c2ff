// See merger.h.
#include "search/aggregate/merger.h"

#include <algorithm>
#include <utility>

namespace holdfast::search {

std::optional<size_t> place_of_field(const Definition& index, std::string_view identifier) {
  if (const std::optional<size_t> place = index.find(identifier)) return place;
  const auto found = std::ranges::find(index.fields, identifier, &Field::identifier);
  if (found == index.fields.end()) return std::nullopt;
  return found - index.fields.begin();
}

// An ID that is too long for a double stays a text, unless the index has it as a number.
Datum typed(std::string text, json::Kind kind, const Field* field) {
  Datum value = std::move(text);
  const std::optional<double> number = number_of(value);
  if (!number) return value;
  const bool is_number = field != nullptr
                             ? field->type == Field::kNumeric
                             : kind == json::Kind::kNumber && std::abs(*number) < kInexactInteger;
  return is_number || kind == json::Kind::kBoolean ? as_datum(*number) : value;
}

void add_key_and_score(const Request& request, std::string_view key, double score, Charge& room,
                       Content* content) {
  Content first;
  RowBudget budget(room, key.size());
  if (request.with_scores) first.emplace_back(Aggregation::kScoreProperty, text_of(score));
  for (const Returned& field : request.returned) {
    if (field.identifier != Aggregation::kKeyProperty) continue;
    budget.spend(key.size());
    first.emplace_back(field.name, key);
  }
  content->insert(content->begin(), first.begin(), first.end());
}

Merger::Merger(const Aggregation& plan, Results results, std::vector<std::string> parts,
               const Definition* index, uint64_t seed, std::unique_ptr<Charge> room)
    : plan_(plan),
      results_(std::move(results)),
      parts_(std::move(parts)),
      index_(index),
      room_(std::move(room)),
      pipeline_(plan, results_.order.nearest, 0, seed, *room_),
      is_sound_(index != nullptr || results_.hits.empty()) {
  std::vector<bool> untyped(plan.inputs.size());
  for (size_t i = 0; i < untyped.size() && index != nullptr; ++i) {
    const std::string& identifier = plan.inputs[i].field.identifier;
    untyped[i] = identifier != Aggregation::kKeyProperty && !place_of_field(*index, identifier);
  }
  for (const std::string& part : parts_) {
    Reader in(part);
    in.varint();  // the number of rows that have arrived
    for (auto&& is_untyped : untyped) is_untyped = in.varint() == kUntypedInput || is_untyped;
  }
  pipeline_.set_untyped(untyped);
}

void Merger::add_hit(Hit hit) {
  TableRow row;
  row.origin.order = order_of_match(results_.order.nearest, hit.rank.distance, hit.rank.score);
  is_sound_ = !std::isnan(row.origin.order);
  add_key_and_score(plan_.request, hit.key, hit.rank.score, *room_, &hit.content);
  row.values.resize(pipeline_.width());
  for (size_t i = 0; i < plan_.inputs.size(); ++i) {
    const auto& [field, slot] = plan_.inputs[i];
    const std::optional<size_t> place = place_of_field(*index_, field.identifier);
    const auto value = std::ranges::find(hit.content, field.name, &Content::value_type::first);
    if (value == hit.content.end()) continue;
    const bool may_be_number =
        field.identifier.starts_with('$') || field.identifier == Aggregation::kScoreProperty ||
        (!std::isnan(hit.rank.distance) && value->second == text_of(double{hit.rank.distance}));
    row.values[slot] =
        typed(value->second, may_be_number ? json::Kind::kNumber : json::Kind::kString,
              place ? &index_->fields[*place] : nullptr);
  }
  if (plan_.shows_contents) row.content = std::move(hit.content);
  if (is_sound_) pipeline_.add(row, [&hit] { return hit.name(); });
}

bool Merger::take_one() {
  if (!results_.hits.empty()) {
    add_hit(std::move(results_.hits.back()));
    results_.hits.pop_back();
  } else if (parts_.empty()) {
    return pipeline_.advance() || pipeline_.write_next(&table_);
  } else if (!in_) {
    in_.emplace(parts_.back());
    pipeline_.arrived() += in_->varint();
    for (size_t i = 0; i < plan_.inputs.size(); ++i) in_->varint();
  } else if (in_->ok() && !in_->at_end()) {
    pipeline_.merge_next(*in_);
  } else {
    is_sound_ = in_->ok();
    in_.reset();
    parts_.pop_back();
  }
  return true;
}

bool Merger::step() {
  do {
    if (!is_sound_ || !take_one()) return false;
  } while (!pipeline_.ends_step());
  return true;
}

Result<Table> Merger::table() {
  if (!is_sound_) return Status::invalid("ERR a node's part of this aggregation cannot be read");
  return std::move(table_);
}

}  // namespace holdfast::search
