// See definition.h.
#include "search/definition.h"

#include <algorithm>

#include "base/codec.h"
#include "search/words.h"
#include "store/catalog.h"

namespace holdfast::search {
namespace {

constexpr std::string_view kAliasWords[] = {"ALIAS", "FOR"};

// Lucene's, which are also Redis's. Sorted.
constexpr std::string_view kUsualStopWords[] = {
    "a",   "an",    "and",  "are",   "as",    "at",   "be",   "but", "by",  "for",  "if",
    "in",  "into",  "is",   "it",    "no",    "not",  "of",   "on",  "or",  "such", "that",
    "the", "their", "then", "there", "these", "they", "this", "to",  "was", "will", "with"};

// The place of the next word among `names`, if it is one of them.
std::optional<size_t> take_choice(Arguments& in, Words names) {
  for (size_t i = 0; i < names.size(); ++i) {
    if (in.take(names[i])) return i;
  }
  return std::nullopt;
}

// There is no graph, so what tunes one is accepted and has no effect.
void read_vector_options(Arguments& outer, Field* field) {
  constexpr std::string_view kAlgorithms[] = {"FLAT", "HNSW", "SVS-VAMANA"};
  const std::optional<size_t> algorithm = take_choice(outer, kAlgorithms);
  if (!algorithm) return outer.fail("ERR VECTOR must be followed by FLAT or HNSW");
  field->algorithm = kAlgorithms[*algorithm];
  Arguments in(outer.counted());
  std::optional<size_t> type, metric;
  while (!in.at_end()) {
    if (in.take("TYPE")) {
      type = take_choice(in, Field::kNumberTypeNames);
      if (!type) break;
    } else if (in.take("DIM")) {
      field->dimensions = in.count();
    } else if (in.take("DISTANCE_METRIC")) {
      metric = take_choice(in, Field::kMetricNames);
      if (!metric) break;
    } else if (in.take("EF_RUNTIME")) {
      field->effort = in.number();
    } else if (in.take_any({"INITIAL_CAP", "BLOCK_SIZE", "M", "EF_CONSTRUCTION", "EPSILON",
                            "GRAPH_MAX_DEGREE", "CONSTRUCTION_WINDOW_SIZE",
                            "SEARCH_WINDOW_SIZE"})) {
      in.number();
    } else {
      in.refuse_next({"COMPRESSION"});
    }
  }
  if (!in.status().ok()) return outer.fail(in.status().message());
  if (!type || !metric || field->dimensions == 0 ||
      field->dimensions > Definition::kMaxDimensions) {
    return outer.fail(
        "ERR a vector needs a TYPE such as FLOAT32, a DIM from 1 to 32768, and a DISTANCE_METRIC "
        "of L2, IP or COSINE");
  }
  field->metric = static_cast<Metric>(*metric);
  field->number_type = static_cast<NumberType>(*type);
}

// False: the next word is not an option of this field.
bool read_field_option(Arguments& in, Field* field) {
  const auto flag = [&in](std::string_view word, bool* set) {
    return in.take(word) && (*set = true);
  };
  if (field->type == Field::kTag && in.take("SEPARATOR")) {
    field->separator = in.next();
    if (field->separator.size() > 1) in.fail("ERR a SEPARATOR is one ASCII character");
    return true;
  }
  if (field->type == Field::kText && in.take("WEIGHT")) {
    field->weight = in.number();
    return true;
  }
  if (field->type == Field::kText && in.take("PHONETIC")) {
    in.fail("ERR PHONETIC is not supported; see LIMITS.md");
  }
  return flag("SORTABLE", &field->sortable) || flag("UNF", &field->unfolded) ||
         flag("NOINDEX", &field->no_index) || flag("INDEXMISSING", &field->index_missing) ||
         (field->type == Field::kTag && flag("CASESENSITIVE", &field->case_sensitive)) ||
         (field->type == Field::kText && flag("NOSTEM", &field->no_stem)) ||
         (field->has_strings() &&
          (flag("INDEXEMPTY", &field->index_empty) || flag("WITHSUFFIXTRIE", &field->suffix_trie)));
}

Field read_field(Arguments& in, ObjectType on) {
  Field field;
  field.identifier = in.next();
  field.name = in.take("AS") ? in.next() : field.identifier;
  const std::optional<size_t> type = take_choice(in, Field::kTypeNames);
  if (!type) {
    in.fail("ERR the field " + shown(field.name) +
            " needs a type: TAG, NUMERIC, TEXT, GEO or VECTOR");
    return field;
  }
  field.type = static_cast<Field::Type>(*type);
  if (field.type == Field::kTag && on == ObjectType::kHash) field.separator = ",";
  if (field.type == Field::kVector) read_vector_options(in, &field);
  while (read_field_option(in, &field)) continue;
  if (on == ObjectType::kHash) return field;
  Result<json::Path> path = json::Path::parse(field.identifier);
  if (!path.ok()) in.fail("ERR " + shown(field.identifier) + ": " + path.status().message());
  if (path.ok()) field.path = std::move(path.value());
  return field;
}

void read_index_option(Arguments& in, Definition* index) {
  if (in.take("ON")) {
    index->on = in.take("JSON") ? ObjectType::kDocument : ObjectType::kHash;
    if (index->on == ObjectType::kHash && !in.take("HASH")) in.fail("ERR ON takes HASH or JSON");
  } else if (in.take("PREFIX")) {
    for (const std::string_view prefix : in.counted()) index->prefixes.emplace_back(prefix);
  } else if (in.take("SCORE")) {
    index->score = in.number();
  } else if (in.take("LANGUAGE")) {
    index->language = folded(in.next());
    if (!is_language(index->language)) in.fail("ERR no stemmer knows " + shown(index->language));
  } else if (in.take("STOPWORDS")) {
    index->stop_words.emplace();
    for (const std::string_view word : in.counted())
      index->stop_words->insert(folded_term(word, index->language));
  } else if (!in.take_any({"MAXTEXTFIELDS", "NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS"})) {
    in.refuse_next({"FILTER", "TEMPORARY", "SKIPINITIALSCAN", "LANGUAGE_FIELD", "SCORE_FIELD",
                    "PAYLOAD_FIELD"});
  }
}

std::vector<std::string> shortest_of(const std::vector<std::string>& prefixes) {
  std::vector<std::string_view> sorted(prefixes.begin(), prefixes.end());
  std::ranges::sort(sorted);
  std::vector<std::string> shortest;
  for (const std::string_view prefix : sorted) {
    if (shortest.empty() || !prefix.starts_with(shortest.back())) shortest.emplace_back(prefix);
  }
  return shortest;
}

}  // namespace

Result<Definition> Definition::parse(std::string_view name, Words words) {
  constexpr size_t kMaxBytes = 256 << 10;
  Definition index;
  index.name = name;
  for (const std::string_view word : words) put_bytes(index.words, word);
  Arguments in(words);
  if (name.empty() || name.size() + index.words.size() > kMaxBytes) {
    in.fail("ERR an index needs a name, and its definition may have at most 256 KiB");
  }
  while (!in.at_end() && !in.take("SCHEMA")) read_index_option(in, &index);
  if (in.at_end()) in.fail("ERR an index needs SCHEMA and at least one field");
  while (!in.at_end()) {
    Field field = read_field(in, index.on);
    if (index.find(field.name)) in.fail("Duplicate field in schema - " + field.name);
    if (index.fields.size() == kMaxFields) in.fail("ERR an index may have at most 1024 fields");
    index.fields.push_back(std::move(field));
  }
  if (!in.status().ok()) return in.status();
  if (index.prefixes.empty()) index.prefixes.emplace_back();
  index.shortest_prefixes = shortest_of(index.prefixes);
  return index;
}

Result<Definition> Definition::decode(std::string_view name, std::string_view words) {
  return parse(name, Words(index_command(name, words)).subspan(2));
}

// A first word such as SORTABLE would be read as an option of the last field.
Result<Definition> Definition::with_fields(Words more) const {
  Field last = fields.back();
  if (Arguments in(more); read_field_option(in, &last)) {
    return Status::invalid("ERR FT.ALTER cannot add a field that has the name of an option");
  }
  std::string all = words;
  for (const std::string_view word : more) put_bytes(all, word);
  return decode(name, all);
}

// Whatever sorts between a prefix and a key that has it would begin with that prefix too.
bool Definition::covers(std::string_view key) const {
  const auto behind = std::ranges::upper_bound(shortest_prefixes, key, std::less<>());
  return behind != shortest_prefixes.begin() && key.starts_with(behind[-1]);
}

bool Definition::is_stop_word(std::string_view word) const {
  return stop_words ? stop_words->contains(word)
                    : std::ranges::binary_search(kUsualStopWords, word);
}

std::optional<size_t> Definition::find(std::string_view field) const {
  const auto found = std::ranges::find(fields, field, &Field::name);
  if (found == fields.end()) return std::nullopt;
  return static_cast<size_t>(found - fields.begin());
}

std::string alias_words(std::string_view index) {
  std::string words;
  for (const std::string_view word : {kAliasWords[0], kAliasWords[1], index})
    put_bytes(words, word);
  return words;
}

std::optional<std::string_view> aliased_by(std::string_view words) {
  Reader in(words);
  if (in.sized_bytes() != kAliasWords[0] || in.sized_bytes() != kAliasWords[1]) return std::nullopt;
  const std::string_view index = in.sized_bytes();
  return in.ok() && in.at_end() ? std::optional(index) : std::nullopt;
}

std::optional<std::string_view> aliased_by(Words words) {
  const bool is_alias = words.size() == 3 && std::ranges::equal(words.first(2), kAliasWords);
  return is_alias ? std::optional(words[2]) : std::nullopt;
}

std::string_view index_named(const Catalog& catalog, std::string_view name) {
  const auto found = catalog.indexes().find(name);
  return found == catalog.indexes().end() ? name : aliased_by(found->second).value_or(name);
}

}  // namespace holdfast::search
