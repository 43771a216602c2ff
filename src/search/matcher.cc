// See matcher.h.
#include "search/matcher.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <numeric>
#include <utility>

#include "base/mutant.h"

namespace holdfast::search {
namespace {

// How soon more occurrences of a word stop counting, and how much a long text is held against it.
constexpr double kSaturation = 1.2, kLengthShare = 0.75;
// A set of rows is *few* beside another that is so many times larger.
constexpr size_t kFewShare = 16;

// Copying from these is many times faster than counting.
std::basic_string_view<Row> all_rows() {
  static const Rows all = [] {
    Rows rows(UINT16_MAX, 0);
    std::iota(rows.begin(), rows.end(), Row{0});
    return rows;
  }();
  return all;
}

}  // namespace

float distance_of(Index& index, const Segment& segment, Row row, size_t field,
                  std::span<const float> vector) {
  const Field& definition = segment.definition().fields[field];
  const FieldRows& rows = segment.field(field);
  if (!rows.packed) return least_distance(definition.metric, vector, rows.vectors.of(row));
  if (rows.packed_starts[row] == rows.packed_starts[row + 1]) return NAN;
  return distance_of(definition, index.value_of(segment.key(row)->name()), vector);
}

Matcher::Matcher(Index& index, const Window& window, const SlotSet* slots, Expansions& expansions,
                 const std::function<void()>& check)
    : index_(index),
      segment_(*window.segment),
      first_(window.first),
      end_(window.end),
      slots_(mutant(Mutant::kSearchAllSlots) ? nullptr : slots),
      expansions_(expansions),
      check_(check) {}

Rows Matcher::matches(const Node& node) const {
  Rows rows = select(node, nullptr);
  const bool all_count = segment_.living() - segment_.broken().size() == segment_.size() &&
                         (slots_ == nullptr || segment_.is_within(*slots_));
  if (!all_count) std::erase_if(rows, [this](Row row) { return !counts(row); });
  return rows;
}

// --- sets of rows ---

template <typename Holds>
Rows Matcher::select_if(const Rows* within, const Holds& holds) const {
  Rows rows(within != nullptr ? within->size() : end_ - first_, 0);
  size_t kept = 0;
  for (size_t i = 0; i < rows.size(); ++i) {
    const Row row = within != nullptr ? (*within)[i] : static_cast<Row>(first_ + i);
    if (holds(row)) rows[kept++] = row;
  }
  rows.resize(kept);
  return rows;
}

// `rows` is in order, but may have a row more than once.
Rows Matcher::restricted(const Rows& rows, const Rows* within) const {
  if (within != nullptr && within->size() * kFewShare < rows.size()) {
    return select_if(within, [&rows](Row row) { return std::ranges::binary_search(rows, row); });
  }
  Rows kept;
  if (within != nullptr) {
    std::ranges::set_intersection(*within, rows, std::back_inserter(kept));
  } else {
    kept.assign(std::ranges::lower_bound(rows, first_), std::ranges::lower_bound(rows, end_));
    kept.erase(std::unique(kept.begin(), kept.end()), kept.end());
  }
  return kept;
}

Rows Matcher::in_order(Rows rows) const {
  if (rows.size() * kFewShare < segment_.size()) {
    std::ranges::sort(rows);
    rows.erase(std::unique(rows.begin(), rows.end()), rows.end());
    return rows;
  }
  std::vector<uint8_t> has(segment_.size());
  for (const Row row : rows) has[row] = 1;
  return select_if(nullptr, [&has](Row row) { return has[row] != 0; });
}

// --- the kinds of nodes ---

Rows Matcher::select(const Node& node, const Rows* within) const {
  if (node.kind != Node::kTerm || within != nullptr) check_();
  const auto own = [&]() -> const FieldRows& { return segment_.field(node.fields->front()); };
  switch (node.kind) {
    case Node::kAll:
    case Node::kOptional:
      return within != nullptr ? *within : Rows(all_rows().substr(first_, end_ - first_));
    case Node::kAnd:
      return select_all_of(node.children, within);
    case Node::kOr: {
      Rows any;
      for (const Node& child : node.children) {
        any += select(child, within);
        if (any.size() > 2 * segment_.size()) any = in_order(std::move(any));
      }
      return in_order(std::move(any));
    }
    case Node::kNot: {
      const Rows excluded = select(node.children[0], within);
      size_t next = 0;
      return select_if(within, [&](Row row) {
        const bool is_excluded = next < excluded.size() && excluded[next] == row;
        next += is_excluded ? 1 : 0;
        return !is_excluded;
      });
    }
    case Node::kTerm:
      return select_terms(node, within);
    case Node::kPattern:
    case Node::kFuzzy:
      return restricted(expansions_.of(node).rows, within);
    case Node::kPhrase: {
      const Rows with_all = select_all_of(node.children, within);
      return select_if(&with_all, [&](Row row) { return has_phrase(row, node); });
    }
    case Node::kMissing:
      return restricted(own().missing, within);
    case Node::kRange:
      return select_range(node, within);
    case Node::kCircle:
      return select_if(within, [&](Row row) {
        // The latitudes alone rule out most places, without any trigonometry.
        constexpr double kLeastMetersPerDegree = 111'000;
        for (auto at = own().numbers.of(row); !at.empty(); at = at.subspan(2)) {
          if (std::abs(at[1] - node.center.latitude) * kLeastMetersPerDegree > node.high) continue;
          if (geo_distance(node.center, {at[0], at[1]}) <= node.high) return true;
        }
        return false;
      });
    case Node::kNearVector:
      return select_near(node, within);
  }
  HF_ASSERT(false);
}

// Each node chooses from what the cheaper ones have left.
Rows Matcher::select_all_of(std::span<const Node> nodes, const Rows* within) const {
  std::vector<std::pair<size_t, const Node*>> by_cost;
  for (const Node& node : nodes) by_cost.emplace_back(estimate(node), &node);
  std::ranges::sort(by_cost);
  Rows rows;
  for (const auto& [cost, node] : by_cost) {
    rows = select(*node, within);
    if (rows.empty()) break;
    within = &rows;
  }
  return rows;
}

size_t Matcher::estimate(const Node& node) const {
  size_t cost = 0;
  if (node.kind == Node::kTerm) {
    visit_terms(node, [&cost](const Field&, const Rows& rows) { cost += rows.size(); });
    return std::min(cost, segment_.size());
  }
  if (node.kind == Node::kAll || node.kind == Node::kOptional) return SIZE_MAX / UINT16_MAX;
  if (node.kind != Node::kOr) return segment_.size() * node.kind;
  for (const Node& child : node.children) cost += estimate(child);
  return cost;
}

// Calls visit(field, rows) for each field that has the node's term.
template <typename Visit>
void Matcher::visit_terms(const Node& node, const Visit& visit) const {
  HF_ASSERT(node.kind == Node::kTerm);
  for (const size_t place : *node.fields) {
    const Field& field = segment_.definition().fields[place];
    const Terms& terms = segment_.field(place).terms;
    const bool by_stem = !node.stem.empty() && !field.no_stem;
    const auto id = terms.find(segment_.term(by_stem ? node.stem : node.text));
    if (id) visit(field, terms.rows(*id));
  }
}

Rows Matcher::select_terms(const Node& node, const Rows* within) const {
  Rows any;
  size_t lists = 0;
  visit_terms(node, [&](const Field&, const Rows& rows) {
    any += restricted(rows, within);
    ++lists;
  });
  if (lists > 1) any = in_order(std::move(any));
  return any;
}

Rows Matcher::select_range(const Node& node, const Rows* within) const {
  const FieldRows& field = segment_.field(node.fields->front());
  if (within != nullptr || first_ > 0 || end_ < segment_.size()) {
    const auto is_in = [&node](double number) { return number >= node.low && number <= node.high; };
    return select_if(within,
                     [&](Row row) { return std::ranges::any_of(field.numbers.of(row), is_in); });
  }
  Rows rows;
  field.order.find(node.low, node.high, &rows);
  return in_order(std::move(rows));
}

bool Matcher::has_phrase(Row row, const Node& phrase) const {
  return std::ranges::any_of(*phrase.fields, [&](size_t place) {
    const FieldRows& field = segment_.field(place);
    const auto is_word = [&field](Terms::Id id, const Node& word) {
      return id < field.terms.size() && field.terms.text(id) == word.text;
    };
    return !segment_.definition().fields[place].no_index &&
           !std::ranges::search(field.words.of(row), phrase.children, is_word).empty();
  });
}

// The result is exact with packed vectors too: those that their bounds leave in doubt are read.
Rows Matcher::select_near(const Node& node, const Rows* within) const {
  const size_t place = node.fields->front();
  const FieldRows& field = segment_.field(place);
  const auto is_near = [&](Row row) {
    return counts(row) && distance_of(index_, segment_, row, place, node.vector) <= node.high;
  };
  if (!field.packed) return select_if(within, is_near);
  const PackedVectors::Probe probe(*field.packed, node.vector);
  return select_if(within, [&](Row row) {
    for (size_t at = field.packed_starts[row]; at < field.packed_starts[row + 1]; ++at) {
      if (probe.least(at) > node.high) continue;
      return probe.most(at) <= node.high || is_near(row);
    }
    return false;
  });
}

// --- scores ---

void Matcher::count(const Query& query, Statistics* statistics) const {
  if (end_ - first_ == segment_.size() && (slots_ == nullptr || segment_.is_within(*slots_))) {
    statistics->documents += segment_.living() - segment_.broken().size();
    statistics->words += segment_.shown_words();
  } else {
    for (const Row row : matches({Node::kAll})) {
      ++statistics->documents;
      statistics->words += segment_.words(row);
    }
  }
  for (size_t i = 0; i < query.scored.size(); ++i) {
    check_();
    statistics->matching[i] += matches(query.scored[i]).size();
  }
}

std::vector<double> Matcher::scores(const Query& query, const Statistics& statistics,
                                    const Rows& rows) const {
  const double documents = std::max(1.0, static_cast<double>(statistics.documents));
  const double mean_words = std::max(1.0, static_cast<double>(statistics.words)) / documents;
  std::vector<double> scores(rows.size()), frequencies(rows.size());
  std::vector<size_t> with_word;  // places in `rows`, once for each field that has the word
  // `frequency` takes the places in `list` at which a row's entries begin and end.
  const auto add = [&](const Rows& list, const auto& frequency) {
    auto at = rows.begin();
    for (auto row = std::ranges::lower_bound(list, first_); row != list.end();) {
      if (at != rows.end() && *at < *row && ++at != rows.end() && *at < *row) {
        at = std::lower_bound(at, rows.end(), *row);
      }
      if (at == rows.end()) break;
      const auto begin = row;
      while (row != list.end() && *row == *begin) ++row;
      if (*at != *begin) continue;
      with_word.push_back(static_cast<size_t>(at - rows.begin()));
      frequencies[with_word.back()] += frequency(begin - list.begin(), row - list.begin());
    }
  };
  for (size_t word = 0; word < query.scored.size(); ++word) {
    check_();
    if (query.scored[word].is_inexact()) {
      const Expansions::Found& found = expansions_.of(query.scored[word]);
      add(found.rows, [&found](size_t begin, size_t) { return found.frequencies[begin]; });
    } else {
      visit_terms(query.scored[word], [&add](const Field& field, const Rows& with_term) {
        add(with_term, [&field](size_t begin, size_t end) {
          return field.weight * static_cast<double>(end - begin);
        });
      });
    }
    const double matching = std::min(documents, static_cast<double>(statistics.matching[word]));
    const double rarity = std::log(1 + (documents - matching + 0.5) / (matching + 0.5));
    for (const size_t i : with_word) {
      const double frequency = std::exchange(frequencies[i], 0);
      if (frequency == 0) continue;
      const double length = 1 - kLengthShare + kLengthShare * segment_.words(rows[i]) / mean_words;
      scores[i] += query.scored[word].weight * rarity * frequency * (kSaturation + 1) /
                   (frequency + kSaturation * length);
    }
    with_word.clear();
  }
  for (double& score : scores) {
    score *= segment_.definition().score;
    if (std::isnan(score)) score = INFINITY;  // Weights have overflowed.
  }
  return scores;
}

}  // namespace holdfast::search
