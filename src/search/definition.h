// Definition: what FT.CREATE says about an index. The catalog keeps the command's words, and every
// copy of a shard parses them again. Pure; any words are safe.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "json/path.h"
#include "search/arguments.h"
#include "search/distance.h"
#include "store/value_type.h"

namespace holdfast {
class Catalog;
}

namespace holdfast::search {

struct Field {
  enum Type : uint8_t { kTag, kNumeric, kText, kGeo, kVector };
  static constexpr std::string_view kTypeNames[] = {"TAG", "NUMERIC", "TEXT", "GEO", "VECTOR"};
  static constexpr std::string_view kMetricNames[] = {"L2", "IP", "COSINE"};
  static constexpr std::string_view kNumberTypeNames[] = {"FLOAT32",  "FLOAT64", "FLOAT16",
                                                          "BFLOAT16", "INT8",    "UINT8"};

  std::string identifier;  // a hash's field, or a path
  std::string name;        // in queries
  json::Path path;
  Type type = kTag;
  bool sortable = false;
  bool unfolded = false;  // it sorts as it is written
  bool no_index = false;
  bool index_missing = false;
  bool index_empty = false;
  bool suffix_trie = false;  // It has no effect, but FT.INFO shows it.

  std::string separator;  // of tags: one character, or none
  bool case_sensitive = false;

  double weight = 1;  // of text
  bool no_stem = false;

  std::string_view algorithm;  // of vectors, as it was asked for
  size_t dimensions = 0;
  Metric metric = Metric::kL2;
  NumberType number_type = NumberType::kFloat32;
  double effort = 10;   // EF_RUNTIME
  bool packed = false;  // as in packed_vectors.h; that depends on a setting of the node

  bool allows_packing() const { return type == kVector && algorithm != "FLAT"; }
  bool has_strings() const { return type == kTag || type == kText; }
  bool has_sort_texts() const { return sortable && has_strings(); }
};

struct Definition {
  static constexpr size_t kMaxFields = 1024;
  static constexpr size_t kMaxDimensions = 32768;

  std::string name;
  std::string words;  // as Catalog::indexes() has them
  ObjectType on = ObjectType::kHash;
  std::vector<std::string> prefixes;  // as they were given; never empty
  // The prefixes that begin with no other, sorted.
  std::vector<std::string> shortest_prefixes;
  double score = 1;
  std::string language = "english";
  std::optional<std::set<std::string, std::less<>>> stop_words;  // nothing: the usual ones
  std::vector<Field> fields;

  // `words`: those of FT.CREATE that follow the name. An error is the whole reply.
  static Result<Definition> parse(std::string_view name, Words words);
  static Result<Definition> decode(std::string_view name, std::string_view words);
  // With more fields, which are written as after SCHEMA.
  Result<Definition> with_fields(Words more) const;

  bool covers(std::string_view key) const;
  bool is_stop_word(std::string_view word) const;
  // The place among `fields` of the one with that name.
  std::optional<size_t> find(std::string_view field) const;
};

// An alias is kept among the definitions, with the words ALIAS FOR and the name of its index. So it
// goes wherever they go.
std::string alias_words(std::string_view index);
// Nothing if these words define an index.
std::optional<std::string_view> aliased_by(std::string_view words);
std::optional<std::string_view> aliased_by(Words words);
// The name of the index that a name stands for, which need not exist.
std::string_view index_named(const Catalog& catalog, std::string_view name);

}  // namespace holdfast::search
