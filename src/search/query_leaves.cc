// See query_leaves.h.
#include "search/query_leaves.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <utility>

#include "search/segment.h"
#include "search/words.h"

namespace holdfast::search {
namespace {

constexpr size_t kMaxEdits = 3;
// Comparing a text with a phrase takes the length of one times that of the other.
constexpr size_t kMaxPhraseWords = 128;

// Puts a backslash before the characters that a glob pattern would not take as they are.
std::string as_pattern(std::string_view text, std::string_view special = "*?[\\") {
  std::string pattern;
  for (const char c : text) pattern.append(is_among(c, special) ? "\\" : "").push_back(c);
  return pattern;
}

double above(double x) { return std::nextafter(x, INFINITY); }
double below(double x) { return std::nextafter(x, -INFINITY); }

}  // namespace

Clause joined(Node::Kind kind, std::vector<Node> nodes) {
  if (nodes.empty()) return std::nullopt;
  return nodes.size() == 1 ? std::move(nodes[0]) : Node{kind, std::move(nodes)};
}

Node wrapped(Node::Kind kind, Node child) {
  Node node{kind};
  node.children.push_back(std::move(child));
  return node;
}

// Null if no field is in scope, or there is a fault.
const Field* QueryLeaves::field_of(Field::Type type) {
  for (const size_t place : *scope) {
    const Field& field = index_.fields[place];
    if (field.type == type && (type == Field::kText || scope->size() == 1)) continue;
    in_.fail(fmt::format("this needs one {} field, and {} is {}", Field::kTypeNames[type],
                         shown(field.name), Field::kTypeNames[field.type]));
    return nullptr;
  }
  return scope->empty() ? nullptr : &index_.fields[scope->front()];
}

Node QueryLeaves::leaf(Node::Kind kind, std::string text) const {
  return {scope->empty() ? Node::kOr : kind, {}, scope, std::move(text)};
}

Node QueryLeaves::empty_value(const Field* field) {
  if (field != nullptr && !field->index_empty)
    in_.fail("an empty value needs a field with INDEXEMPTY");
  return leaf(Node::kTerm);
}

Node QueryLeaves::pattern(bool open_begin, std::string_view text, bool open_end) const {
  return leaf(Node::kPattern, (open_begin ? "*" : "") + as_pattern(text) + (open_end ? "*" : ""));
}

// In dialect 2, a pattern that lacks its closing quote is an error, and not text.
bool QueryLeaves::take_wildcards(bool in_tag) {
  return options_.dialect > 1 ? in_.take_exactly("w'") : in_.take_apostrophes("w'", in_tag);
}

// The rest of w'pattern' or w'$parameter'.
std::string_view QueryLeaves::wildcards(bool in_tag) {
  if ((in_tag && options_.parameters.empty()) || !in_.take_exactly("$")) return in_.quoted('\'');
  const std::string_view pattern = in_.parameter();
  in_.expect("'");
  return pattern;
}

// --- words ---

void QueryLeaves::add_word(std::string word, bool stems, std::vector<Node>* nodes) const {
  if (!options_.no_stop_words && index_.is_stop_word(word)) return;
  Node& node = nodes->emplace_back(leaf(Node::kTerm, std::move(word)));
  if (stems && !options_.verbatim) node.stem = stem_term(stem_of(node.text, index_.language));
}

bool QueryLeaves::ends_words() const {
  const std::string_view rest = in_.rest();
  return rest.empty() || is_blank(rest[0]) || is_among(rest[0], "(){}[]|\"*%") ||
         rest.starts_with("=>");
}

void QueryLeaves::words(std::vector<Node>* nodes) {
  const size_t begin = in_.offset();
  size_t edits = 0;
  while (in_.take_exactly("%")) ++edits;
  const bool any_before = in_.take_exactly("*");
  if (any_before && ends_words()) return nodes->push_back({Node::kAll});
  field_of(Field::kText);
  if (take_wildcards(false)) {
    if (in_.offset() != begin + 2) in_.fail();
    const std::string text = folded_term(wildcards(false), index_.language);
    return nodes->push_back(leaf(Node::kPattern, as_pattern(text, "[")));
  }
  const std::string_view text = in_.take_exactly("$") ? in_.parameter() : plain_text();
  std::vector<std::string> all = words_of(text, index_.language);
  const bool any_after = in_.take_exactly("*");
  const bool lacks_word = all.empty() && (edits > 0 || any_before);
  if (in_.offset() == begin || edits > kMaxEdits || lacks_word) in_.fail();
  for (size_t i = 0; i < edits; ++i) in_.expect("%");
  for (std::string& word : all) {
    const bool open_begin = any_before && &word == &all.front();
    const bool open_end = any_after && &word == &all.back();
    if (open_begin || open_end) {
      nodes->push_back(pattern(open_begin, word, open_end));
    } else if (edits > 0) {
      nodes->emplace_back(leaf(Node::kFuzzy, std::move(word))).high = static_cast<double>(edits);
    } else {
      add_word(std::move(word), true, nodes);
    }
  }
}

// As words, title:fox or a@title:fox would quietly find something else than was meant.
std::string_view QueryLeaves::plain_text() {
  const std::string_view text = in_.until([this](char) { return ends_words(); });
  const size_t colon = text.find(':');
  if (colon == std::string_view::npos) return text;
  const std::string_view before = text.substr(0, colon);
  if (index_.find(before.substr(before.rfind('@') + 1))) {
    in_.go_back(in_.offset() - text.size());
    in_.fail("a field needs a space and an @ before its name");
  }
  return text;
}

Clause QueryLeaves::phrase(std::string_view text) {
  const Field* field = field_of(Field::kText);
  if (text.empty()) return empty_value(field);
  Node node = leaf(Node::kPhrase);
  for (std::string& word : words_of(text, index_.language))
    add_word(std::move(word), false, &node.children);
  if (node.children.size() > kMaxPhraseWords) in_.refuse("ERR a phrase may have at most 128 words");
  return node.children.size() > 1 ? node : joined(Node::kAnd, std::move(node.children));
}

// --- tags ---

Clause QueryLeaves::tags() {
  const Field* field = field_of(Field::kTag);
  std::vector<Node> nodes;
  do nodes.push_back(tag(field));
  while (in_.take("|"));
  in_.expect("}");
  return joined(Node::kOr, std::move(nodes));
}

// Only | and } end a tag, and only a star at its beginning or end has a meaning.
Node QueryLeaves::tag(const Field* field) {
  const auto in_its_case = [field](std::string_view text) {
    return field != nullptr && field->case_sensitive ? std::string(text) : folded_term(text);
  };
  const auto normal = [&](std::string_view text) { return in_its_case(trimmed(text)); };
  const auto exactly = [&](std::string_view text) {
    return trimmed(text).empty() ? empty_value(field) : leaf(Node::kTerm, normal(text));
  };
  in_.peek();
  if (take_wildcards(true)) return leaf(Node::kPattern, as_pattern(normal(wildcards(true)), "["));
  const bool open_begin = in_.take("*");
  if (const std::optional<std::string> text = quoted_tag(open_begin)) {
    const bool ends_open = in_.take("*");
    return open_begin || ends_open ? pattern(open_begin, in_its_case(*text), ends_open)
                                   : exactly(*text);
  }
  const bool is_parameter = !options_.parameters.empty() && in_.take("$");
  const std::string_view raw = is_parameter ? in_.parameter() : plain_tag();
  const bool open_end = in_.take("*");
  if (trimmed(raw).empty() && !open_begin && (open_end || !is_parameter)) in_.fail();
  const std::string text = is_parameter ? std::string(raw) : without_escapes(raw);
  return open_begin || open_end ? pattern(open_begin, normal(text), open_end) : exactly(text);
}

// Only a double quote at the very beginning must be closed. Another quote counts only if its
// partner ends the tag, so 'tis and *"x"y stay as they are.
std::optional<std::string> QueryLeaves::quoted_tag(bool follows_star) {
  if (!follows_star && in_.take("\"")) return without_escapes(in_.quoted('"'));
  const char quote = in_.peek();
  if (quote != '"' && quote != '\'') return std::nullopt;
  const size_t begin = in_.offset();
  in_.take({&quote, 1});
  const std::string_view raw =
      in_.until([quote](char c) { return c == quote || (quote == '\'' && c == '}'); });
  const bool is_closed = in_.take_exactly({&quote, 1});
  const size_t end = in_.offset();
  in_.take("*");
  const bool ends_tag = is_closed && is_among(in_.peek(), "|}");
  in_.go_back(ends_tag ? end : begin);
  return ends_tag ? std::optional(without_escapes(raw)) : std::nullopt;
}

std::string_view QueryLeaves::plain_tag() {
  return in_.until([this](char c) {
    if (c != '*') return is_among(c, "|}");
    const size_t next = in_.rest().find_first_not_of(' ', 1);
    return next != std::string_view::npos && is_among(in_.rest()[next], "|}");
  });
}

// --- numbers, places and vectors ---

Node QueryLeaves::range(double low, double high) {
  field_of(Field::kNumeric);
  Node node = leaf(Node::kRange);
  node.low = low;
  node.high = high;
  return node;
}

Clause QueryLeaves::comparison() {
  if (in_.take(">=")) return range(in_.number(), INFINITY);
  if (in_.take("<=")) return range(-INFINITY, in_.number());
  if (in_.take(">")) return range(above(in_.number()), INFINITY);
  if (in_.take("<")) return range(-INFINITY, below(in_.number()));
  const bool differs = in_.take("!=");
  if (!differs) in_.expect("==");
  const double value = in_.number();
  return differs ? wrapped(Node::kNot, range(value, value)) : range(value, value);
}

Clause QueryLeaves::brackets() {
  Node node{Node::kAll};
  if (in_.take("VECTOR_RANGE")) {
    const double radius = in_.number();
    node = near_vector();
    node.high = radius;
  } else {
    node = range_or_circle();
  }
  in_.expect("]");
  return node;
}

Node QueryLeaves::range_or_circle() {
  const auto ends = [this] { return in_.peek() == ']' || in_.rest().empty(); };
  const double first = in_.take("(") ? above(in_.number()) : in_.number();
  const double second = ends() ? first : in_.take("(") ? below(in_.number()) : in_.number();
  return ends() ? range(first, second) : circle({first, second});
}

Node QueryLeaves::circle(const GeoPoint& center) {
  constexpr std::pair<std::string_view, double> kUnits[] = {
      {"m", 1}, {"km", 1000}, {"mi", 1609.34}, {"ft", 0.3048}};
  const double radius = in_.number();
  const std::string name = folded(in_.argument());
  field_of(Field::kGeo);
  const auto* unit = std::ranges::find(kUnits, name, &std::pair<std::string_view, double>::first);
  Node node = leaf(Node::kCircle);
  if (unit == std::end(kUnits) || radius < 0 || std::abs(center.longitude) > 180 ||
      std::abs(center.latitude) > 90) {
    in_.fail("a circle is a longitude, a latitude, a radius, and m, km, mi or ft");
    return node;
  }
  node.center = center;
  node.high = radius * unit->second;
  return node;
}

Node QueryLeaves::near_vector() {
  const Field* field = field_of(Field::kVector);
  in_.expect("$");
  const std::string_view bytes = in_.parameter();
  Node node = leaf(Node::kNearVector);
  if (field == nullptr) return node;
  node.vector.resize(field->dimensions);
  if (!read_vector(field->number_type, bytes, node.vector)) {
    in_.refuse(fmt::format(
        "ERR the query's vector has {} bytes, but {} needs {} numbers of {} bytes", bytes.size(),
        shown(field->name), field->dimensions, bytes_of(field->number_type)));
    return node;
  }
  if (!prepare_vector(field->metric, node.vector)) {
    in_.refuse("ERR the query's vector has a number that is not finite");
  }
  return node;
}

}  // namespace holdfast::search
