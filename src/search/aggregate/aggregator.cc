// See aggregator.h.
#include "search/aggregate/aggregator.h"

#include <algorithm>
#include <set>
#include <utility>

#include "search/aggregate/merger.h"

namespace holdfast::search {
namespace {

// The place of the field that has this name, or else this identifier.
std::optional<size_t> place_of_field(const Definition& index, std::string_view identifier) {
  if (const std::optional<size_t> place = index.find(identifier)) return place;
  const auto found = std::ranges::find(index.fields, identifier, &Field::identifier);
  if (found == index.fields.end()) return std::nullopt;
  return found - index.fields.begin();
}

// The value of a key, which was `kind` there. `field` is null if the index does not have it.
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

// Throws std::length_error if the key is asked for so often that this would be huge.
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

}  // namespace

Aggregator::Aggregator(Aggregation plan, Scan scan, uint64_t seed, std::unique_ptr<Charge> room)
    : plan_(std::move(plan)), scan_(std::move(scan)), seed_(seed), room_(std::move(room)) {
  const auto is_of_value = [this](const Returned& field) {
    return field.identifier != Aggregation::kKeyProperty && !scan_.is_distance(field.identifier);
  };
  const Request& request = scan_.request();
  reads_contents_ =
      plan_.shows_contents && (request.whole_content || scan_.query().distances.size() > 1 ||
                               std::ranges::any_of(request.returned, is_of_value));
  if (!scan_.query().nearest || request.with_scores) scan_.compute_scores();
}

Result<std::unique_ptr<Aggregator>> Aggregator::begin(Aggregation plan, std::vector<Source> sources,
                                                      bool of_part, uint64_t seed,
                                                      std::unique_ptr<Charge> room) {
  Result<Scan> scan = Scan::begin(plan.request, std::move(sources), of_part);
  if (!scan.ok()) return scan.status();
  auto all =
      std::make_unique<Aggregator>(std::move(plan), std::move(scan.value()), seed, std::move(room));
  if (Status status = all->resolve_inputs(); !status.ok()) return status;
  return all;
}

Status Aggregator::resolve_inputs() {
  const Definition& index = scan_.definition();
  std::set<std::string_view> identifiers;
  for (const Aggregation::Input& planned : plan_.inputs) {
    const std::string& identifier = planned.field.identifier;
    Input input{Input::kValue, planned.field, place_of_field(index, identifier), planned.slot};
    if (identifier == Aggregation::kKeyProperty) {
      input.from = Input::kKey;
    } else if (identifier == Aggregation::kScoreProperty && plan_.request.with_scores) {
      input.from = Input::kScore;
    } else if (scan_.is_distance(identifier)) {
      input.from = Input::kDistance;
    } else if (input.place && index.fields[*input.place].type == Field::kNumeric) {
      input.from = Input::kNumbers;
    } else if (input.place && index.fields[*input.place].type == Field::kTag) {
      input.from = Input::kSpellings;
    }
    input.is_repeated = !identifiers.insert(identifier).second;
    if (Status status = scan_.resolve(&input.field); !status.ok()) return status;
    untyped_.push_back(input.from == Input::kValue && !input.place);
    inputs_.push_back(std::move(input));
  }
  return {};
}

bool Aggregator::step(int64_t now_ms, const std::function<void()>& check) {
  constexpr size_t kRowsInStep = 16384, kFewInputs = 8;
  HF_ASSERT(!has_unread());
  if (phase_ == kScanning) {
    const size_t rows = kRowsInStep / (1 + inputs_.size() / kFewInputs);
    if (!scan_.step(rows, now_ms, check, std::bind_front(&Aggregator::add_part, this))) {
      end_scan(now_ms);
    }
  } else if (phase_ == kAdding) {
    add_rows();
  } else if (phase_ == kSparing) {
    ask_for_spare_rows();
  } else if (phase_ == kAdvancing) {
    advance();
  } else if (phase_ == kReading) {
    end_round();
  } else {
    return write_rows();
  }
  return true;
}

// --- the scan ---

bool Aggregator::needs_copy(const Input& input, const Segment& segment, Row row) {
  if (input.from == Input::kNumbers) return !segment.field(*input.place).is_plain[row];
  if (input.from == Input::kSpellings) return !segment.field(*input.place).spellings.knows(row);
  return input.from == Input::kValue;
}

void Aggregator::add_part(Index& index, const std::shared_ptr<Segment>& segment,
                          const std::vector<Match>& matches) {
  Part& part =
      parts_.emplace_back(Part{&index, segment, segment->keep_dead_keys(), dead_rows(*segment)});
  part.rows.reserve(matches.size());
  part.gone.resize(matches.size());
  for (const Match& match : matches) {
    const auto is_copied = [&](const Input& input) {
      return needs_copy(input, *segment, match.row);
    };
    if (misses_ > 0 || std::ranges::any_of(inputs_, is_copied)) {
      unread_.push_back((parts_.size() - 1) * kMatchesInPart + part.rows.size());
    }
    part.rows.push_back(match.row);
    if (!scan_.query().scored.empty()) part.scores.push_back(match.score);
    if (!scan_.query().distances.empty()) part.distances.push_back(match.distance);
  }
  room_->take(sizeof part + matches.size() * sizeof(Row) + part.scores.size() * sizeof(double) +
              part.distances.size() * sizeof(float));
}

// This is the moment of the result.
void Aggregator::end_scan(int64_t now_ms) {
  for (Part& part : parts_) {
    const Segment& segment = *part.segment;
    if (dead_rows(segment) == part.dead && !segment.may_have_due(now_ms)) continue;
    part.dead = dead_rows(segment);
    for (size_t at = 0; at < part.rows.size(); ++at) {
      const Row row = part.rows[at];
      if (!segment.shows(row) || segment.has_expired(row, now_ms)) part.gone[at] = true;
    }
  }
  constexpr int kMostDoublings = 20;
  const uint64_t spare_rows =
      misses_ == 0 ? 0 : uint64_t{4} << std::min(2 * misses_, kMostDoublings);
  pipeline_.emplace(plan_, scan_.query().nearest.value_or(Order::kAll), spare_rows, seed_, *room_);
  pipeline_->set_untyped(untyped_);
  next_ = matches_ = 0;
  phase_ = kAdding;
}

// --- values ---

void Aggregator::look_ahead(size_t count, const ColdVisitor& visit) {
  if (looked_ahead_ > 0 || !scan_.may_read_device()) return;
  for (; looked_ahead_ < std::min(count, unread_.size()); ++looked_ahead_) {
    const Part& part = parts_[unread_[looked_ahead_] / kMatchesInPart];
    const IndexedKey* key = part.segment->key(part.rows[unread_[looked_ahead_] % kMatchesInPart]);
    if (key != nullptr) visit_if_cold(*part.index, key->name(), visit);
  }
}

// Any change of a key kills its row, so the value of a living row is the one that was matched.
void Aggregator::read_next() {
  const uint64_t match = unread_.front();
  unread_.pop_front();
  if (looked_ahead_ > 0) --looked_ahead_;
  Part& part = parts_[match / kMatchesInPart];
  const size_t at = match % kMatchesInPart;
  if (!part.segment->shows(part.rows[at])) {
    missed_ = missed_ || phase_ == kAdvancing || phase_ == kReading;
    return;
  }
  const Object& object = part.index->value_of(key_of(part, at));
  if (phase_ == kScanning) copy_inputs(part, at, object);
  if (phase_ != kScanning || misses_ > 0) contents_[match] = content_of(part, at, &object);
}

void Aggregator::copy_inputs(Part& part, size_t at, const Object& object) {
  if (part.copy_ids.empty()) {
    room_->take(part.rows.size() * inputs_.size() * sizeof(Terms::Id));
    part.copy_ids.resize(part.rows.size() * inputs_.size());
  }
  StepBudget budget;
  RowBudget copied(*room_);
  for (size_t i = 0; i < inputs_.size(); ++i) {
    const Input& input = inputs_[i];
    if (!needs_copy(input, *part.segment, part.rows[at])) continue;
    Content content;
    const json::Kind kind = scan_.add_value(object, input.field, budget, &content);
    Datum value;
    if (!content.empty()) {
      const Field* field = input.place ? &scan_.definition().fields[*input.place] : nullptr;
      value = typed(std::move(content[0].second), kind, field);
    }
    std::string bytes;
    put_datum(bytes, value);
    if (!input.is_repeated) copied.allow_for(bytes.size());
    copied.spend(bytes.size());
    const size_t before = part.copies.size();
    part.copy_ids[at * inputs_.size() + i] = part.copies.insert(part.segment->term(bytes));
    if (part.copies.size() > before) room_->take(2 * (Terms::kBytesOfTerm + bytes.size()));
  }
}

std::string_view Aggregator::key_of(const Part& part, size_t at) {
  const IndexedKey* key = part.segment->key(part.rows[at]);
  return key != nullptr ? key->name() : part.dead_keys->at(part.rows[at]);
}

double Aggregator::score_of(const Part& part, size_t at) const {
  return part.scores.empty() ? scan_.definition().score : part.scores[at];
}

void Aggregator::read_input(const Part& part, size_t at, size_t input, Datum* value) const {
  const Input& from = inputs_[input];
  const Row row = part.rows[at];
  if (needs_copy(from, *part.segment, row)) {
    Reader in(part.copies.text(part.copy_ids[at * inputs_.size() + input]));
    *value = read_datum(in);
  } else if (from.from == Input::kNumbers) {
    const std::span<const double> numbers = part.segment->field(*from.place).numbers.of(row);
    *value = as_datum(numbers.empty() ? NAN : numbers[0]);
  } else if (from.from == Input::kSpellings) {
    const auto text = part.segment->field(*from.place).spellings.of(row);
    *value = text ? Datum(std::string(*text)) : Datum();
  } else if (from.from == Input::kKey) {
    *value = std::string(key_of(part, at));
  } else {
    *value = as_datum(from.from == Input::kScore ? score_of(part, at) : part.distances[at]);
  }
}

Content Aggregator::content_of(const Part& part, size_t at, const Object* object) {
  const float distance = part.distances.empty() ? NAN : part.distances[at];
  Content content =
      scan_.content_of(object, distance, [this](size_t bytes) { room_->take(bytes); });
  room_->give_back(bytes_of(content));
  add_key_and_score(plan_.request, key_of(part, at), score_of(part, at), *room_, &content);
  room_->take(bytes_of(content));
  return content;
}

// --- the pipeline ---

void Aggregator::add_rows() {
  if (next_ / kMatchesInPart == parts_.size()) {
    next_ = 0;
    phase_ = kSparing;
    return;
  }
  const Part& part = parts_[next_ / kMatchesInPart];
  const uint64_t first = next_ - next_ % kMatchesInPart;
  const uint64_t nearest = scan_.query().nearest.value_or(Order::kAll);
  size_t at = next_ - first;
  const KeyOf key = [&part, &at] { return key_of(part, at); };
  for (TableRow row; at < part.rows.size() && !pipeline_->ends_step(); ++at) {
    if (part.gone[at]) continue;
    ++matches_;
    row.values.resize(pipeline_->width());
    RowBudget budget(*room_);
    for (size_t i = 0; i < inputs_.size(); ++i) {
      Datum& value = row.values[inputs_[i].slot];
      read_input(part, at, i, &value);
      const size_t bytes = bytes_of(value);
      if (!inputs_[i].is_repeated) budget.allow_for(bytes);
      budget.spend(bytes);
    }
    const float distance = part.distances.empty() ? NAN : part.distances[at];
    row.origin.order = order_of_match(nearest, distance, score_of(part, at));
    row.match = first + at;
    pipeline_->add(row, key);
  }
  next_ = first + (at == part.rows.size() ? kMatchesInPart : at);
}

// The phase ends only after the last of these has been read, because their death is no miss.
void Aggregator::ask_for_spare_rows() {
  do {
    const std::optional<uint64_t> match = pipeline_->drop_spare();
    if (!match) {
      if (unread_.empty()) phase_ = kAdvancing;
      return;
    }
    if (!contents_.contains(*match)) unread_.push_back(*match);
  } while (!pipeline_->ends_step());
}

// Brings the rows to the end, unless a gateway will do that, and then asks for their contents.
void Aggregator::advance() {
  while (!pipeline_->ends_step()) {
    if (!scan_.is_of_part() && pipeline_->advance()) continue;
    if (!reads_contents_ || next_ == pipeline_->rows().size()) {
      phase_ = kReading;
      return;
    }
    const uint64_t match = pipeline_->rows()[next_++].match;
    if (!contents_.contains(match)) unread_.push_back(match);
  }
}

void Aggregator::end_round() {
  if (!missed_) {
    phase_ = kWriting;
  } else if (!pipeline_->free_some()) {
    missed_ = false;
    ++misses_;
    phase_ = kScanning;
  }
}

bool Aggregator::write_rows() {
  while (!pipeline_->ends_step()) {
    if (plan_.shows_contents && !pipeline_->rows().empty()) {
      TableRow& row = pipeline_->rows().front();
      row.content = reads_contents_ ? std::move(contents_.extract(row.match).mapped())
                                    : content_of(parts_[row.match / kMatchesInPart],
                                                 row.match % kMatchesInPart, nullptr);
    }
    const bool wrote =
        scan_.is_of_part() ? pipeline_->encode_next(&table_.rows) : pipeline_->write_next(&table_);
    if (!wrote) return false;
  }
  return true;
}

NodePart Aggregator::node_part() {
  Results results = scan_.empty_results();
  results.total = matches_;
  std::string rows;
  put_varint(rows, pipeline_->arrived());
  for (const bool is_untyped : untyped_) put_varint(rows, is_untyped ? kUntypedInput : kTypedInput);
  return {{}, results.encode(), std::move(table_.rows.insert(0, rows)), pipeline_->skipped()};
}

bool Aggregator::free_some() {
  constexpr size_t kContentsInStep = 1024, kPartsInStep = 128;
  if (pipeline_ && pipeline_->free_some()) return true;
  for (size_t i = 0; i < kContentsInStep && !contents_.empty(); ++i)
    contents_.erase(contents_.begin());
  for (size_t i = 0; i < kPartsInStep && !parts_.empty(); ++i) parts_.pop_back();
  return !contents_.empty() || !parts_.empty();
}

}  // namespace holdfast::search
