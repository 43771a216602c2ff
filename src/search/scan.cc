// See scan.h.
#include "search/scan.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "search/matcher.h"

namespace holdfast::search {
namespace {

// The number of times that a query may look at each row. A list of alternative terms mostly looks
// only at those that match.
double passes_of(const Node& node) {
  constexpr double kAlternativeTerm = 1.0 / 16;
  double passes = 1;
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

void add_distance(const std::string& name, float distance, Content* content) {
  if (!std::isnan(distance)) content->emplace_back(name, fmt::format("{:.12g}", double{distance}));
}

}  // namespace

void visit_if_cold(Index& index, std::string_view name, const ColdVisitor& visit) {
  Keyspace& keyspace = index.keyspace();
  if (!keyspace.cold().may_exist()) return;
  const KeyRef key = keyspace.key(name);
  const Object* object = keyspace.find(index.db(), key);
  if (object != nullptr && object->cold()) visit(index, key, *object);
}

Scan::Scan(Request request, Query query, std::vector<Source> sources, bool of_part)
    : request_(std::move(request)),
      query_(std::move(query)),
      sources_(std::move(sources)),
      definition_(sources_.front().index->definition()),
      of_part_(of_part),
      window_rows_(window_rows(query_)),
      places_(sources_.size()) {
  for (const Source& source : sources_) holds_.push_back(source.index->hold_rows());
  if (query_.nearest && definition_->fields[query_.distances.front().field].packed) {
    nearest_.emplace(query_);
  }
}

Result<Scan> Scan::begin(Request request, std::vector<Source> sources, bool of_part) {
  Result<Query> query =
      Query::parse(request.query, *sources.front().index->definition(), request.options);
  if (!query.ok()) return query.status();
  std::vector<Distance>& distances = query.value().distances;
  const auto sorting = std::ranges::find(distances, request.sort_by, &Distance::name);
  if (sorting != distances.end() && !query.value().nearest) std::swap(*sorting, distances.front());
  Scan scan(std::move(request), std::move(query.value()), std::move(sources), of_part);
  for (Returned& field : scan.request_.returned) {
    if (Status status = scan.resolve(&field); !status.ok()) return status;
  }
  return scan;
}

const Distance* Scan::find_distance(std::string_view identifier) const {
  const auto found = std::ranges::find(query_.distances, identifier, &Distance::name);
  return found == query_.distances.end() ? nullptr : &*found;
}

Status Scan::resolve(Returned* field) const {
  if (find_distance(field->identifier) != nullptr) return {};
  const std::optional<size_t> place = definition_->find(field->identifier);
  if (place) field->identifier = definition_->fields[*place].identifier;
  if (definition_->on == ObjectType::kHash || !(place || field->identifier.starts_with('$'))) {
    return {};
  }
  Result<json::Path> path = json::Path::parse(field->identifier);
  if (!path.ok()) {
    return Status::invalid("ERR " + shown(field->identifier) + ": " + path.status().message());
  }
  field->path = std::move(path.value());
  return {};
}

void Scan::compute_scores() {
  scores_ = !query_.scored.empty();
  scores_inexact_ = std::ranges::any_of(query_.scored, &Node::is_inexact);
  counts_ = scores_ && !request_.statistics;
  statistics_ = request_.statistics.value_or(Statistics());
  statistics_.matching.resize(query_.scored.size());
}

bool Scan::has_sources(std::span<const Source> sources) const {
  if (sources.size() != sources_.size()) return false;
  for (size_t i = 0; i < sources.size(); ++i) {
    const auto &slots = sources[i].slots, &before = sources_[i].slots;
    if (sources[i].index->hold_rows() != holds_[i]) return false;
    if (slots == nullptr || before == nullptr ? slots != before : *slots != *before) return false;
  }
  return true;
}

bool Scan::may_read_device() const {
  return std::ranges::any_of(
      sources_, [](const Source& source) { return source.index->keyspace().cold().may_exist(); });
}

size_t Scan::most_reads(const Field& field) const {
  constexpr size_t kNumbersOfHashes = 128 << 10, kOnDevice = 16, kSlownessOfText = 8;
  const size_t numbers =
      kNumbersOfHashes / (definition_->on == ObjectType::kHash ? 1 : kSlownessOfText);
  return std::clamp<size_t>(numbers / field.dimensions, 1, may_read_device() ? kOnDevice : 1024);
}

// Any row may have to be read to tell whether it is within a distance.
size_t Scan::most_rows_of(const Node& node) const {
  const Field* field =
      node.kind == Node::kNearVector ? &definition_->fields[node.fields->front()] : nullptr;
  size_t most = field != nullptr && field->packed ? most_reads(*field) : SIZE_MAX;
  for (const Node& child : node.children) most = std::min(most, most_rows_of(child));
  return most;
}

bool Scan::find_window(size_t most_rows) {
  size_t rows = window_rows_;
  if (!counts_) rows = std::min({rows, nearest_ ? rows : most_rows, most_rows_of(query_.root)});
  for (source_ = 0; source_ < sources_.size(); ++source_) {
    std::optional<Window> window = sources_[source_].index->next_window(&places_[source_], rows);
    if (!window) continue;
    window_ = std::move(*window);
    return true;
  }
  return false;
}

bool Scan::find_candidates(size_t most_rows) {
  if (!nearest_) return false;
  const Field& field = definition_->fields[query_.distances.front().field];
  std::optional<Nearest::Candidates> taken = nearest_->take(std::min(most_rows, most_reads(field)));
  if (!taken) return false;
  source_ = taken->source;
  window_ = std::move(taken->window);
  candidates_ = std::move(taken->rows);
  return true;
}

// This leaves the window for a later step if it turns out to need the expansions.
void Scan::match_window(const std::function<void()>& check, const Visitor& visit) {
  const Source& source = sources_[source_];
  const Matcher matcher(*source.index, window_, source.slots.get(), expansions_, check);
  if (counts_) return matcher.count(query_, &statistics_);
  if (candidates_) {
    // Some may have died while the expansions were found.
    std::erase_if(*candidates_, [this](Row row) { return !window_.segment->shows(row); });
  }
  const Rows rows = candidates_ ? *candidates_ : matcher.matches(query_.root);
  if (expansions_.are_wanted()) return;
  if (nearest_ && !candidates_) return nearest_->consider(source_, window_, rows);
  std::vector<Match> matches = matches_of(matcher, rows);
  if (!matches.empty()) visit(*source.index, window_.segment, std::move(matches));
}

bool Scan::step(size_t most_rows, int64_t now_ms, const std::function<void()>& check,
                const Visitor& visit) {
  if (!expansions_.are_wanted()) {
    candidates_.reset();
    if (!find_window(most_rows) && !find_candidates(most_rows)) return begins_again(now_ms);
    expansions_.turn_to(window_);
    if (scores_inexact_) expansions_.want();
  }
  if (expansions_.are_wanted() && !expansions_.step(query_.inexact)) return true;
  match_window(check, visit);
  HF_ASSERT(!scores_inexact_ || !expansions_.are_wanted());
  return true;
}

bool Scan::begins_again(int64_t now_ms) {
  const bool again = counts_ ? !of_part_ : nearest_ && nearest_->begins_again(now_ms);
  if (!again) return false;
  counts_ = false;
  places_.assign(sources_.size(), {});
  return true;
}

std::vector<Match> Scan::matches_of(const Matcher& matcher, const Rows& rows) {
  Index& index = *sources_[source_].index;
  const Distance* from = query_.distances.empty() ? nullptr : &query_.distances.front();
  std::vector<Match> matches;
  matches.reserve(rows.size());
  for (const Row row : rows) {
    const float distance =
        from != nullptr ? distance_of(index, *window_.segment, row, from->field, from->vector)
                        : NAN;
    if (query_.nearest && std::isnan(distance)) continue;
    if (nearest_) nearest_->measured(window_, row, distance);
    matches.push_back({row, distance, definition_->score});
  }
  if (query_.nearest && !nearest_) advise_packing(matches.size());
  if (!scores_ || matches.empty()) return matches;
  Rows scored;
  for (const Match& match : matches) scored.push_back(match.row);
  const std::vector<double> scores = matcher.scores(query_, statistics_, scored);
  for (size_t i = 0; i < matches.size(); ++i) matches[i].score = scores[i];
  return matches;
}

void Scan::advise_packing(size_t rows) {
  constexpr size_t kSlowNumbers = 16 << 20;  // They take some milliseconds.
  const Field& field = definition_->fields[query_.distances.front().field];
  measured_ += rows;
  if (!field.allows_packing() || measured_ * field.dimensions < kSlowNumbers) return;
  if (!sources_.front().index->takes_advice()) return;
  log_warning("exact KNN is slow on so many vectors; search.approximate_vectors makes it faster",
              {{"index", definition_->name}, {"field", field.name}});
}

bool Scan::needs_values() const {
  const auto is_of_value = [this](const Returned& field) { return !is_distance(field.identifier); };
  return !request_.no_content &&
         (request_.whole_content || std::ranges::any_of(request_.returned, is_of_value));
}

json::Kind Scan::add_value(const Object& object, const Returned& field, StepBudget& budget,
                           Content* content) const {
  const Distance* from = find_distance(field.identifier);
  if (from == nullptr) return add_content(object, field, budget, content);
  const float distance = distance_of(definition_->fields[from->field], object, from->vector);
  add_distance(field.name, distance, content);
  return std::isnan(distance) ? json::Kind::kNull : json::Kind::kNumber;
}

Content Scan::content_of(const Object* object, float distance,
                         const std::function<void(size_t bytes)>& spend) const {
  Content content;
  size_t counted = 0;
  const auto count_bytes = [&] {
    for (; counted < content.size(); ++counted) {
      const auto& [name, value] = content[counted];
      spend(sizeof(content[counted]) + name.size() + value.size());
    }
  };
  StepBudget budget;
  const auto add = [&](const Returned& field) {
    if (is_distance(field.identifier)) {
      add_distance(field.name, distance, &content);
    } else if (object != nullptr) {
      add_value(*object, field, budget, &content);
    }
    count_bytes();
  };
  for (const Distance& each : query_.distances) {
    const bool is_named =
        std::ranges::count(request_.returned, each.name, &Returned::identifier) > 0;
    if (request_.with_distance && !is_named) add({each.name, each.name});
  }
  if (object != nullptr && request_.whole_content) add_whole_content(*object, &content);
  std::ranges::for_each(request_.returned, add);
  count_bytes();
  return content;
}

Results Scan::empty_results() const {
  Results results;
  results.definition = hash_of(definition_->words, 0);
  results.order.nearest = query_.nearest.value_or(Order::kAll);
  if (counts_) results.statistics = statistics_;
  return results;
}

}  // namespace holdfast::search
