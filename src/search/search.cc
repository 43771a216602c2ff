// See search.h.
#include "search/search.h"

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "base/mutant.h"

namespace holdfast::search {

Result<Search> Search::begin(Request request, std::vector<Source> sources, bool of_part) {
  Result<Scan> scan = Scan::begin(std::move(request), std::move(sources), of_part);
  if (!scan.ok()) return scan.status();
  Search search(std::move(scan.value()));
  if (Status status = search.resolve_order(); !status.ok()) return status;
  return search;
}

Status Search::resolve_order() {
  const Request& request = scan_.request();
  const std::optional<uint64_t>& nearest = scan_.query().nearest;
  const std::optional<std::string>& by = request.sort_by;
  order_ = {nearest.value_or(Order::kAll), false, request.descending, request.offset,
            request.count};
  order_.by_distance = by ? scan_.is_distance(*by) : nearest.has_value();
  if (by && !order_.by_distance) {
    sort_field_ = scan_.definition().find(*by);
    const Field* field = sort_field_ ? &scan_.definition().fields[*sort_field_] : nullptr;
    if (scan_.find_distance(*by) != nullptr) {
      return Status::invalid("ERR after KNN, only FT.AGGREGATE can sort by another distance");
    }
    if (field == nullptr)
      return Status::invalid("Property " + shown(*by) + " not loaded nor in schema");
  }
  const bool by_score = !by && !order_.by_distance;
  if (by_score) order_.descending = true;
  if (order_.count > 0 && (by_score || request.with_scores)) scan_.compute_scores();
  return {};
}

// --- steps ---

bool Search::sorts_by_values() const {
  const Field* field = sort_field_ ? &scan_.definition().fields[*sort_field_] : nullptr;
  return field != nullptr && field->type != Field::kNumeric && !field->has_sort_texts() &&
         order_.kept() > 0;
}

// To be sorted by its value, each row is looked up in the keyspace, and maybe read from the device.
bool Search::step(int64_t now_ms, const std::function<void()>& check) {
  constexpr size_t kInMemory = 1024, kOnDevice = 32;
  const size_t rows = !sorts_by_values()        ? SIZE_MAX
                      : scan_.may_read_device() ? kOnDevice
                                                : kInMemory;
  return scan_.step(rows, now_ms, check, std::bind_front(&Search::add_part, this));
}

void Search::add_part(Index& index, const std::shared_ptr<Segment>& segment,
                      std::vector<Match> matches) {
  Part part{&index, segment, dead_rows(*segment), std::move(matches)};
  for (size_t i = 0; sorts_by_values() && i < part.matches.size(); ++i) {
    const Row row = part.matches[i].row;
    const Field& field = scan_.definition().fields[*sort_field_];
    const Object& object = index.value_of(segment->key(row)->name());
    if (auto text = sort_text(field, object)) part.texts[row] = std::move(*text);
  }
  choose_best(part);
  parts_.push_back(std::move(part));
}

Rank Search::rank_of(const Part& part, const Match& match) const {
  Rank rank{match.score, match.distance};
  if (!sort_field_) {
    rank.has_value = !order_.by_distance || !std::isnan(match.distance);
    if (rank.has_value) rank.number = order_.by_distance ? match.distance : match.score;
    return rank;
  }
  const Field& field = scan_.definition().fields[*sort_field_];
  const FieldRows& rows = part.segment->field(*sort_field_);
  if (field.type == Field::kNumeric) {
    const std::span<const double> numbers = rows.numbers.of(match.row);
    rank.has_value = !numbers.empty();
    if (rank.has_value) rank.number = numbers[0];
  } else if (field.has_sort_texts()) {
    const std::span<const char> text = rows.sort_texts.of(match.row);
    rank.has_value = !text.empty();
    if (rank.has_value) rank.text.assign(text.begin() + 1, text.end());
  } else {
    const auto text = part.texts.find(match.row);
    rank.has_value = text != part.texts.end();
    if (rank.has_value) rank.text = text->second;
  }
  return rank;
}

// Once enough are known, most matches are turned away by one comparison with the worst of them.
void Search::choose_best(Part& part) const {
  const uint64_t kept = order_.kept();
  std::vector<Candidate>& best = part.best;
  best.clear();
  bool has_worst = false;
  for (size_t i = 0; i < part.matches.size() && kept > 0; ++i) {
    const Match& match = part.matches[i];
    Candidate candidate{rank_of(part, match), part.segment.get(), match.row, part.index};
    if (has_worst && !order_.is_kept_before(candidate, best[kept - 1])) continue;
    best.push_back(std::move(candidate));
    if (best.size() / 2 < kept) continue;
    order_.keep(&best);
    has_worst = true;
  }
}

// --- the end ---

uint64_t Search::choose(int64_t now_ms) {
  for (size_t i = 0; i < contents_.size(); ++i) {
    earlier_[{chosen_[i].segment, chosen_[i].row}] = std::move(contents_[i]);
  }
  contents_.clear();
  chosen_.clear();
  total_ = looked_ahead_ = 0;
  for (Part& part : parts_) {
    const Segment& segment = *part.segment;
    const auto is_gone = [&](const auto& match) {
      return !segment.shows(match.row) || segment.has_expired(match.row, now_ms);
    };
    if (dead_rows(segment) != part.dead || segment.may_have_due(now_ms)) {
      part.dead = dead_rows(segment);
      const bool best_is_gone = std::ranges::any_of(part.best, is_gone);
      if (best_is_gone || !mutant(Mutant::kCountDeadRows)) std::erase_if(part.matches, is_gone);
      if (best_is_gone) choose_best(part);
    }
    total_ += part.matches.size();
    chosen_.insert(chosen_.end(), part.best.begin(), part.best.end());
    if (chosen_.size() / 2 > order_.kept()) order_.keep(&chosen_);
  }
  if (scan_.is_of_part()) {
    order_.keep(&chosen_);
  } else {
    order_.cut_page(&chosen_);
  }
  return std::min(total_, order_.nearest);
}

bool Search::needs_content(const Candidate& candidate) const {
  if (!candidate.segment->shows(candidate.row)) return false;
  const Hit hit{std::string(candidate.name()), candidate.rank, {}};
  return scan_.request().bounds.contain(order_, hit);
}

void Search::look_ahead(size_t count, const ColdVisitor& visit) {
  if (contents_.size() < looked_ahead_ || !scan_.needs_values() || !scan_.may_read_device()) return;
  looked_ahead_ = std::min(chosen_.size(), contents_.size() + count);
  for (size_t i = contents_.size(); i < looked_ahead_; ++i) {
    if (needs_content(chosen_[i])) visit_if_cold(*chosen_[i].index, chosen_[i].name(), visit);
  }
}

// Any change of a key kills its row, so what was read of a living row is still true.
void Search::read_next(uint64_t most_bytes) {
  const Candidate& candidate = chosen_[contents_.size()];
  if (auto known = earlier_.extract({candidate.segment, candidate.row})) {
    return contents_.push_back(std::move(known.mapped()));
  }
  if (!needs_content(candidate)) return contents_.push_back({});
  const Object* object =
      scan_.needs_values() ? &candidate.index->value_of(candidate.name()) : nullptr;
  contents_.push_back(scan_.content_of(object, candidate.rank.distance, [&](size_t bytes) {
    content_bytes_ += bytes;
    if (content_bytes_ > most_bytes) throw std::length_error("results");
  }));
  constexpr uint64_t kFewBytes = 64 << 10;
  if (content_bytes_ < kFewBytes) return;
  held_ = std::make_unique<HeldMemory>(content_bytes_, HeldMemory::kRead);
}

Results Search::finish() {
  HF_ASSERT(!has_unread());
  Results results = scan_.empty_results();
  results.order = order_;
  results.total = total_;
  results.is_by_text =
      sort_field_ && scan_.definition().fields[*sort_field_].type != Field::kNumeric;
  contents_.resize(chosen_.size());
  for (size_t i = 0; i < chosen_.size(); ++i) {
    results.hits.push_back(
        {std::string(chosen_[i].name()), std::move(chosen_[i].rank), std::move(contents_[i])});
  }
  return results;
}

IndexFacts facts_of(const Source& source) {
  const Index& index = *source.index;
  IndexFacts facts;
  facts.definition = index.definition()->words;
  facts.bytes = index.memory();
  facts.built = index.built();
  for (const auto& segment : index.segments()) {
    facts.vector_bytes += segment->vector_memory();
    for (size_t i = 0; i < index.definition()->fields.size(); ++i) {
      facts.terms += segment->field(i).terms.size();
    }
    if (source.slots == nullptr || segment->is_within(*source.slots)) {
      facts.documents += segment->living() - segment->broken().size();
      facts.failures += segment->broken().size();
      continue;
    }
    for (Row row = 0; row < static_cast<Row>(segment->size()); ++row) {
      if (segment->key(row) == nullptr || !(*source.slots)[segment->slot(row)]) continue;
      ++(segment->shows(row) ? facts.documents : facts.failures);
    }
  }
  if (facts.failures > 0) {
    facts.failed_key = index.last_failure().key;
    facts.why_failed = index.last_failure().why;
  }
  return facts;
}

void collect_tags(const Source& source, size_t field, int64_t now_ms,
                  std::set<std::string_view>* tags) {
  for (const auto& segment : source.index->segments()) {
    const auto counts = [&](Row row) {
      return segment->shows(row) && !segment->has_expired(row, now_ms) &&
             (source.slots == nullptr || (*source.slots)[segment->slot(row)]);
    };
    const Terms& terms = segment->field(field).terms;
    for (Terms::Id id = 0; id < terms.size(); ++id) {
      if (std::ranges::any_of(terms.rows(id), counts)) tags->insert(terms.text(id));
    }
  }
}

}  // namespace holdfast::search
