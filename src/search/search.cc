// See search.h.
#include "search/search.h"

#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "base/mutant.h"
#include "search/matcher.h"

namespace holdfast::search {
namespace {

// The number of times that a query may look at each row. A list of alternative terms mostly looks
// only at those that match, and a pattern looks at all terms of a segment, whatever the window.
double passes_of(const Node& node) {
  constexpr double kAlternativeTerm = 1.0 / 16;
  double passes = node.kind == Node::kPattern || node.kind == Node::kFuzzy ? 0 : 1;
  for (const Node& child : node.children) {
    const bool is_alternative = node.kind == Node::kOr && child.kind == Node::kTerm;
    passes += is_alternative ? kAlternativeTerm : passes_of(child);
  }
  return passes;
}

size_t window_rows(const Query& query) {
  constexpr double kRowsTimesPasses = 1 << 20;
  return 1 + static_cast<size_t>(kRowsTimesPasses / std::max(1.0, passes_of(query.root)));
}

size_t dead_rows(const Segment& segment) { return segment.size() - segment.living(); }

const Object& value_of(Index& index, std::string_view key) {
  const Object* object = index.keyspace().find_value(index.db(), index.keyspace().key(key));
  HF_ASSERT(object != nullptr);  // X2
  return *object;
}

}  // namespace

Search::Search(Request request, Query query, std::vector<Source> sources, bool of_part)
    : request_(std::move(request)),
      query_(std::move(query)),
      sources_(std::move(sources)),
      definition_(sources_.front().index->definition()),
      of_part_(of_part),
      window_rows_(window_rows(query_)),
      places_(sources_.size()) {
  for (const Source& source : sources_) identities_.push_back(source.index->identity());
}

Result<Search> Search::begin(Request request, std::vector<Source> sources, bool of_part) {
  Result<Query> query =
      Query::parse(request.query, *sources.front().index->definition(), request.options);
  if (!query.ok()) return query.status();
  Search search(std::move(request), std::move(query.value()), std::move(sources), of_part);
  if (Status status = search.resolve_order(); !status.ok()) return status;
  if (Status status = search.resolve_returned(); !status.ok()) return status;
  return search;
}

Status Search::resolve_order() {
  const std::optional<std::string>& by = request_.sort_by;
  order_ = {query_.nearest.value_or(Order::kAll), false, request_.descending, request_.offset,
            request_.count};
  order_.by_distance =
      by ? query_.distance && *by == query_.distance->name : query_.nearest.has_value();
  if (by && !order_.by_distance) {
    sort_field_ = definition_->find(*by);
    const Field* field = sort_field_ ? &definition_->fields[*sort_field_] : nullptr;
    if (field == nullptr)
      return Status::invalid("Property " + shown(*by) + " not loaded nor in schema");
    if (!field->has_strings() && field->type != Field::kNumeric) {
      return Status::invalid("ERR SORTBY needs a TAG, NUMERIC or TEXT field, or a distance");
    }
  }
  const bool by_score = !by && !order_.by_distance;
  if (by_score) order_.descending = true;
  scores_ = !query_.scored.empty() && order_.count > 0 && (by_score || request_.with_scores);
  counts_ = scores_ && !request_.statistics;
  statistics_ = request_.statistics.value_or(Statistics());
  statistics_.matching.resize(query_.scored.size());
  return {};
}

Status Search::resolve_returned() {
  for (Returned& returned : request_.returned) {
    if (query_.distance && returned.identifier == query_.distance->name) continue;
    const std::optional<size_t> place = definition_->find(returned.identifier);
    if (place) returned.identifier = definition_->fields[*place].identifier;
    if (definition_->on == ObjectType::kHash || !(place || returned.identifier.starts_with('$')))
      continue;
    Result<json::Path> path = json::Path::parse(returned.identifier);
    if (!path.ok()) {
      return Status::invalid("ERR " + shown(returned.identifier) + ": " + path.status().message());
    }
    returned.path = std::move(path.value());
  }
  return {};
}

bool Search::has_sources(std::span<const Source> sources) const {
  if (sources.size() != sources_.size()) return false;
  for (size_t i = 0; i < sources.size(); ++i) {
    const auto &slots = sources[i].slots, &before = sources_[i].slots;
    if (sources[i].index->identity() != identities_[i]) return false;
    if (slots == nullptr || before == nullptr ? slots != before : *slots != *before) return false;
  }
  return true;
}

// --- steps ---

bool Search::sorts_by_values() const {
  const Field* field = sort_field_ ? &definition_->fields[*sort_field_] : nullptr;
  return field != nullptr && field->has_strings() && !field->sortable && order_.kept() > 0;
}

// To be sorted by its value, each row is looked up in the keyspace, and maybe read from the device.
size_t Search::rows_in_step(const Source& source) const {
  constexpr size_t kInMemory = 1024, kOnDevice = 32;
  if (!sorts_by_values() || counts_) return window_rows_;
  const bool has_cold = source.index->keyspace().cold().may_exist();
  return std::min(window_rows_, has_cold ? kOnDevice : kInMemory);
}

bool Search::step(const std::function<void()>& check) {
  for (size_t i = 0; i < sources_.size(); ++i) {
    const std::optional<Window> window =
        sources_[i].index->next_window(&places_[i], rows_in_step(sources_[i]));
    if (!window) continue;
    if (counts_) {
      Matcher(*window, sources_[i].slots.get(), check).count(query_, &statistics_);
    } else {
      search_window(sources_[i], *window, check);
    }
    return true;
  }
  if (!counts_ || of_part_) return false;
  counts_ = false;
  places_.assign(sources_.size(), {});
  return true;
}

void Search::search_window(const Source& source, const Window& window,
                           const std::function<void()>& check) {
  const Matcher matcher(window, source.slots.get(), check);
  const Rows rows = matcher.matches(query_.root);
  if (rows.empty()) return;
  const std::vector<double> scores =
      scores_ ? matcher.scores(query_, statistics_, rows) : std::vector<double>();
  Part part{source.index, window.segment, dead_rows(*window.segment)};
  part.matches.reserve(rows.size());
  const std::optional<Distance>& from = query_.distance;
  for (size_t i = 0; i < rows.size(); ++i) {
    const float distance = from ? matcher.distance_of(rows[i], from->field, from->vector) : NAN;
    if (query_.nearest && std::isnan(distance)) continue;
    part.matches.push_back({rows[i], distance, scores_ ? scores[i] : definition_->score});
    if (!sorts_by_values()) continue;
    const Field& field = definition_->fields[*sort_field_];
    FieldValues values;
    json::Budget budget;
    read_values(field, value_of(*part.index, part.segment->key(rows[i])->name()), budget, &values);
    if (auto text = sort_text(field, values)) part.texts[rows[i]] = std::move(*text);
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
  const Field& field = definition_->fields[*sort_field_];
  const FieldRows& rows = part.segment->field(*sort_field_);
  if (field.type == Field::kNumeric) {
    const std::span<const double> numbers = rows.numbers.of(match.row);
    rank.has_value = !numbers.empty();
    if (rank.has_value) rank.number = numbers[0];
  } else if (field.sortable) {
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
  if (of_part_) {
    order_.keep(&chosen_);
  } else {
    order_.cut_page(&chosen_);
  }
  return std::min(total_, order_.nearest);
}

bool Search::needs_values() const {
  const auto is_of_value = [this](const Returned& field) {
    return !query_.distance || field.identifier != query_.distance->name;
  };
  return !request_.no_content &&
         (request_.whole_content || std::ranges::any_of(request_.returned, is_of_value));
}

void Search::look_ahead(size_t count,
                        const std::function<void(Index&, const KeyRef&, const Object&)>& visit) {
  if (contents_.size() < looked_ahead_) return;
  looked_ahead_ = std::min(chosen_.size(), contents_.size() + count);
  for (size_t i = contents_.size(); i < looked_ahead_; ++i) {
    const Candidate& candidate = chosen_[i];
    Keyspace& keyspace = candidate.index->keyspace();
    if (!keyspace.cold().may_exist() || !needs_values()) continue;
    if (!candidate.segment->shows(candidate.row)) continue;
    const KeyRef key = keyspace.key(candidate.name());
    const Object* object = keyspace.find(candidate.index->db(), key);
    if (object != nullptr && object->cold()) visit(*candidate.index, key, *object);
  }
}

Content Search::content_of(const Candidate& candidate, uint64_t most_bytes) {
  Content content;
  size_t counted = 0;
  const auto count_bytes = [&] {
    for (; counted < content.size(); ++counted) {
      const auto& [name, value] = content[counted];
      content_bytes_ += sizeof(content[counted]) + name.size() + value.size();
    }
    if (content_bytes_ > most_bytes) throw std::length_error("results");
  };
  const auto add_distance = [&](const std::string& name) {
    if (std::isnan(candidate.rank.distance)) return;
    content.emplace_back(name, fmt::format("{:.12g}", double{candidate.rank.distance}));
  };
  const Object* object = needs_values() ? &value_of(*candidate.index, candidate.name()) : nullptr;
  const std::string* distance = query_.distance ? &query_.distance->name : nullptr;
  const bool names_distance =
      distance != nullptr &&
      std::ranges::count(request_.returned, *distance, &Returned::identifier) > 0;
  if (distance != nullptr && request_.with_distance && !names_distance) add_distance(*distance);
  if (request_.whole_content) add_whole_content(*object, &content);
  json::Budget budget;
  for (const Returned& field : request_.returned) {
    if (distance != nullptr && field.identifier == *distance) {
      add_distance(field.name);
    } else {
      add_content(*object, field, budget, &content);
    }
    count_bytes();
  }
  count_bytes();
  return content;
}

// Any change of a key kills its row, so what was read of a living row is still true.
void Search::read_next(uint64_t most_bytes) {
  const Candidate& candidate = chosen_[contents_.size()];
  if (auto known = earlier_.extract({candidate.segment, candidate.row})) {
    return contents_.push_back(std::move(known.mapped()));
  }
  const bool lives = candidate.segment->shows(candidate.row);
  contents_.push_back(lives ? content_of(candidate, most_bytes) : Content());
}

Results Search::finish() {
  HF_ASSERT(!has_unread());
  Results results;
  results.definition = hash_of(definition_->words, 0);
  results.order = order_;
  results.total = total_;
  if (counts_) results.statistics = statistics_;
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
      facts.documents += segment->living() - segment->broken();
      facts.failures += segment->broken();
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

}  // namespace holdfast::search
