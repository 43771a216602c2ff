// See search_replies.h.
#include "server/commands/documents/search_replies.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "server/search/cursors.h"

namespace holdfast {
namespace {

using search::Field;

// These are not Facts, because Redis sends the labels as simple strings here.
void labelled_text(ReplyWriter& reply, std::string_view label, std::string_view value) {
  reply.simple(label);
  reply.bulk(value);
}

void labelled_count(ReplyWriter& reply, std::string_view label, uint64_t value) {
  reply.simple(label);
  reply.integer(static_cast<int64_t>(value));
}

void labelled_real(ReplyWriter& reply, std::string_view label, double value) {
  reply.simple(label);
  reply.real(value);
}

// In RESP3, results are a part of a map, and each is a map itself.
void begin_results(ReplyWriter& reply, size_t count, size_t parts_of_each, uint64_t total) {
  if (!reply.resp3()) {
    reply.array(1 + count * parts_of_each);
    return reply.integer(static_cast<int64_t>(total));
  }
  reply.map(5);
  reply.simple("attributes");
  reply.array(0);
  reply.simple("format");
  reply.simple("STRING");
  reply.simple("results");
  reply.array(count);
}

void end_results(ReplyWriter& reply, uint64_t total) {
  if (!reply.resp3()) return;
  labelled_count(reply, "total_results", total);
  reply.simple("warning");
  reply.array(0);
}

void begin_part(ReplyWriter& reply, std::string_view label) {
  if (reply.resp3()) reply.simple(label);
}

void end_result(ReplyWriter& reply) {
  begin_part(reply, "values");
  if (reply.resp3()) reply.array(0);
}

// Redis marks a text with a dollar sign, and a number with a hash sign.
void reply_sort_key(ReplyWriter& reply, const search::Rank& rank, bool is_text) {
  reply.bulk(is_text ? "$" + rank.text : fmt::format("#{:.17g}", rank.number));
}

void reply_datum(ReplyWriter& reply, Reader& in) {
  if (const std::optional<uint64_t> size = search::read_list_size(in)) {
    reply.array(*size);
    for (uint64_t i = 0; i < *size; ++i) reply.bulk(in.sized_bytes());
    return;
  }
  const search::Datum datum = search::read_datum(in);
  const bool is_missing = search::is_nothing(datum) && !search::is_nan(datum);
  is_missing ? reply.null() : reply.bulk(search::text_of(datum));
}

// --- FT.INFO ---

// In RESP2, the flags follow the pairs in the same array.
void reply_index_field(ReplyWriter& reply, const Field& field) {
  std::vector<std::string_view> flags;
  for (const auto& [is_set, flag] : {std::pair(field.case_sensitive, "CASESENSITIVE"),
                                     {field.sortable, "SORTABLE"},
                                     {field.unfolded, "UNF"},
                                     {field.no_stem, "NOSTEM"},
                                     {field.no_index, "NOINDEX"},
                                     {field.suffix_trie, "WITHSUFFIXTRIE"},
                                     {field.index_empty, "INDEXEMPTY"},
                                     {field.index_missing, "INDEXMISSING"}}) {
    if (is_set) flags.emplace_back(flag);
  }
  const size_t pairs = field.type == Field::kVector ? 7 : field.has_strings() ? 4 : 3;
  reply.resp3() ? reply.map(pairs + 1) : reply.array(2 * pairs + flags.size());
  labelled_text(reply, "identifier", field.identifier);
  labelled_text(reply, "attribute", field.name);
  labelled_text(reply, "type", Field::kTypeNames[field.type]);
  if (field.type == Field::kTag) labelled_text(reply, "SEPARATOR", field.separator);
  if (field.type == Field::kText) labelled_real(reply, "WEIGHT", field.weight);
  if (field.type == Field::kVector) {
    labelled_text(reply, "algorithm", field.algorithm);
    labelled_text(reply, "data_type",
                  Field::kNumberTypeNames[static_cast<size_t>(field.number_type)]);
    labelled_count(reply, "dim", field.dimensions);
    labelled_text(reply, "distance_metric", Field::kMetricNames[static_cast<size_t>(field.metric)]);
  }
  begin_part(reply, "flags");
  if (reply.resp3()) reply.array(flags.size());
  for (const std::string_view flag : flags) reply.simple(flag);
}

void reply_index_definition(ReplyWriter& reply, const search::Definition& index) {
  labelled_text(reply, "index_name", index.name);
  reply.simple("index_options");
  reply.array(0);
  reply.simple("index_definition");
  reply.map(4);
  reply.simple("key_type");
  reply.simple(index.on == ObjectType::kHash ? "HASH" : "JSON");
  reply.simple("prefixes");
  reply.bulks(index.prefixes);
  labelled_real(reply, "default_score", index.score);
  labelled_text(reply, "default_language", index.language);
  reply.simple("attributes");
  reply.array(index.fields.size());
  for (const Field& field : index.fields) reply_index_field(reply, field);
}

// Clients read these by their positions, so those that mean nothing here are there too, as 0.
void reply_index_figures(ReplyWriter& reply, const search::IndexFacts& facts) {
  constexpr double kMiB = 1 << 20;
  labelled_count(reply, "num_docs", facts.documents);
  labelled_count(reply, "max_doc_id", facts.documents);
  labelled_count(reply, "num_terms", facts.terms);
  labelled_count(reply, "num_records", 0);
  labelled_real(reply, "inverted_sz_mb",
                static_cast<double>(facts.bytes - facts.vector_bytes) / kMiB);
  labelled_real(reply, "vector_index_sz_mb", static_cast<double>(facts.vector_bytes) / kMiB);
  labelled_count(reply, "total_inverted_index_blocks", 0);
  for (const char* label : {"offset_vectors_sz_mb", "doc_table_size_mb", "sortable_values_size_mb",
                            "key_table_size_mb", "records_per_doc_avg", "bytes_per_record_avg",
                            "offsets_per_term_avg", "offset_bits_per_record_avg"}) {
    labelled_real(reply, label,
                  facts.documents == 0 && std::string_view(label).ends_with("_avg") ? NAN : 0);
  }
  labelled_count(reply, "hash_indexing_failures", facts.failures);
  labelled_count(reply, "indexing", facts.built < 1 ? 1 : 0);
  labelled_real(reply, "percent_indexed", facts.built);
}

void reply_counts(ReplyWriter& reply, std::string_view label,
                  std::initializer_list<std::pair<std::string_view, uint64_t>> counts) {
  reply.simple(label);
  reply.map(counts.size());
  for (const auto& [name, count] : counts) labelled_count(reply, name, count);
}

void reply_garbage_figures(ReplyWriter& reply) {
  constexpr std::string_view kLabels[] = {"bytes_collected",  "total_ms_run",
                                          "total_cycles",     "average_cycle_time_ms",
                                          "last_run_time_ms", "gc_numeric_trees_missed",
                                          "gc_blocks_denied"};
  reply.simple("gc_stats");
  reply.map(std::size(kLabels));
  for (const std::string_view label : kLabels) {
    labelled_real(reply, label, label.starts_with("average") ? NAN : 0);
  }
}

void reply_index_errors(ReplyWriter& reply, const search::IndexFacts& facts, bool has_any) {
  reply.simple("Index Errors");
  reply.map(3);
  labelled_count(reply, "indexing failures", has_any ? facts.failures : 0);
  labelled_text(reply, "last indexing error", has_any ? facts.why_failed : "N/A");
  labelled_text(reply, "last indexing error key", has_any ? facts.failed_key : "N/A");
}

// Failures are not counted by field. All are shown at the field that the last one names.
void reply_field_statistics(ReplyWriter& reply, const search::Definition& index,
                            const search::IndexFacts& facts) {
  reply.simple("field statistics");
  reply.array(index.fields.size());
  for (const Field& field : index.fields) {
    reply.map(3);
    labelled_text(reply, "identifier", field.identifier);
    labelled_text(reply, "attribute", field.name);
    const bool is_named = facts.why_failed.find(search::shown(field.name)) != std::string::npos;
    reply_index_errors(reply, facts, facts.failures > 0 && is_named);
  }
}

}  // namespace

void reply_search(ReplyWriter& reply, const search::Request& request,
                  const search::Results& results) {
  const uint64_t total = std::min(results.total, results.order.nearest);
  const size_t parts = 1 + (request.with_scores ? 1 : 0) + (request.with_sort_keys ? 1 : 0) +
                       (request.no_content ? 0 : 1);
  begin_results(reply, results.hits.size(), parts, total);
  for (const search::Hit& hit : results.hits) {
    if (reply.resp3()) reply.map(parts + 1);
    begin_part(reply, "id");
    reply.bulk(hit.key);
    if (request.with_scores) {
      begin_part(reply, "score");
      reply.real(hit.rank.score);
    }
    if (request.with_sort_keys) {
      begin_part(reply, "sortkey");
      const bool has_key = request.sort_by && hit.rank.has_value;
      has_key ? reply_sort_key(reply, hit.rank, results.is_by_text) : reply.null();
    }
    if (!request.no_content) {
      begin_part(reply, "extra_attributes");
      reply.map(hit.content.size());
    }
    for (const auto& [name, value] : hit.content) {
      reply.bulk(name);
      reply.bulk(value);
    }
    end_result(reply);
  }
  end_results(reply, total);
}

size_t reply_rows(ReplyWriter& reply, std::string_view rows, uint64_t count, uint64_t total) {
  Reader in(rows);
  begin_results(reply, count, 1, total);
  for (uint64_t row = 0; row < count; ++row) {
    if (reply.resp3()) reply.map(2);
    begin_part(reply, "extra_attributes");
    const uint64_t properties = in.varint();
    reply.map(properties);
    for (uint64_t i = 0; i < properties; ++i) {
      reply.bulk(in.sized_bytes());
      reply_datum(reply, in);
    }
    end_result(reply);
  }
  end_results(reply, total);
  HF_ASSERT(in.ok());
  return rows.size() - in.left();
}

void reply_index_info(ReplyWriter& reply, std::string_view name, const search::IndexFacts& facts,
                      CursorCounts cursors) {
  constexpr size_t kPairs = 34;  // without the stop words
  const Result<search::Definition> parsed =
      search::Definition::decode(facts.name.empty() ? name : facts.name, facts.definition);
  if (!parsed.ok()) return reply.error(parsed.status().message());
  const search::Definition& index = parsed.value();
  reply.map(kPairs + (index.stop_words ? 1 : 0));
  reply_index_definition(reply, index);
  reply_index_figures(reply, facts);
  reply_garbage_figures(reply);
  reply_counts(reply, "cursor_stats",
               {{"global_idle", cursors.all},
                {"global_total", cursors.all},
                {"index_capacity", Cursors::kMostOfIndex},
                {"index_total", cursors.of_index}});
  if (index.stop_words) {
    reply.simple("stopwords_list");
    reply.bulks(*index.stop_words);
  }
  labelled_real(reply, "total_index_memory_sz_mb", static_cast<double>(facts.bytes) / (1 << 20));
  for (const char* label :
       {"tag_overhead_sz_mb", "text_overhead_sz_mb", "geoshapes_sz_mb", "total_indexing_time"}) {
    labelled_real(reply, label, 0);
  }
  for (const char* label : {"number_of_uses", "cleaning"}) labelled_count(reply, label, 0);
  reply_counts(reply, "dialect_stats",
               {{"dialect_1", 0}, {"dialect_2", 0}, {"dialect_3", 0}, {"dialect_4", 0}});
  reply_index_errors(reply, facts, facts.failures > 0);
  reply_field_statistics(reply, index, facts);
}

}  // namespace holdfast
