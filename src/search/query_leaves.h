// QueryLeaves: parses what a query asks of single fields, which is words, tags, numbers, places and
// vectors. query_parser.cc joins these by operators. Pure; any bytes are safe.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "search/query.h"
#include "search/query_text.h"

namespace holdfast::search {

// Nothing: a stop word, or punctuation, which counts as if it were not there.
using Clause = std::optional<Node>;

Clause joined(Node::Kind kind, std::vector<Node> nodes);
Node wrapped(Node::Kind kind, Node child);

class QueryLeaves {
 public:
  // All three outlive this.
  QueryLeaves(QueryText& in, const Definition& index, const QueryOptions& options)
      : in_(in), index_(index), options_(options) {}

  FieldPlaces scope;  // the fields that the clause at hand is about

  // Reads up to the next blank or operator. Punctuation on the way separates words as in a
  // document.
  void words(std::vector<Node>* nodes);
  Clause phrase(std::string_view text);
  Clause tags();        // after the opening brace
  Clause comparison();  // after the name of the field
  Clause brackets();    // after the opening one
  Node range_or_circle();
  Node near_vector();

 private:
  const Field* field_of(Field::Type type);
  Node leaf(Node::Kind kind, std::string text = {}) const;
  Node empty_value(const Field* field);
  Node pattern(bool open_begin, std::string_view text, bool open_end) const;
  bool take_wildcards(bool in_tag);
  std::string_view wildcards(bool in_tag);
  void add_word(std::string word, bool stems, std::vector<Node>* nodes) const;
  bool ends_words() const;
  std::string_view plain_text();
  Node tag(const Field* field);
  std::optional<std::string> quoted_tag(bool follows_star);
  std::string_view plain_tag();
  Node range(double low, double high);
  Node circle(const GeoPoint& center);

  QueryText& in_;
  const Definition& index_;
  const QueryOptions& options_;
};

}  // namespace holdfast::search
