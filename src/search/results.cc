// See results.h.
#include "search/results.h"

#include <iterator>
#include <type_traits>
#include <utility>

#include "base/codec.h"

namespace holdfast::search {
namespace {

constexpr uint8_t kResultsVersion = 1, kPartVersion = 2;
constexpr uint64_t kMostScoredWords = 1 << 21;  // more than a query and its parameters can have

// Each structure is described once, by a function that either of these is given.
struct FieldWriter {
  std::string out;

  void one(const std::string& text) { put_bytes(out, text); }
  void one(uint64_t number) { put_varint(out, number); }
  void one(bool flag) { put_varint(out, flag ? 1 : 0); }
  void one(double number) { put_fixed(out, number); }
  void one(float number) { put_fixed(out, number); }
  void operator()(const auto&... fields) { (one(fields), ...); }
  void unless_empty(const std::string& text) {
    if (!text.empty()) one(text);
  }
  void each(const auto& list, const auto& describe, uint64_t /*most*/ = 0) {
    put_varint(out, list.size());
    for (const auto& element : list) describe(element);
  }
};

struct FieldReader {
  Reader in;

  void one(std::string& text) { text = in.sized_bytes(); }
  void one(uint64_t& number) { number = in.varint(); }
  void one(bool& flag) { flag = in.varint() != 0; }
  void one(double& number) { number = in.fixed<double>(); }
  void one(float& number) { number = in.fixed<float>(); }
  void operator()(auto&... fields) { (one(fields), ...); }
  void unless_empty(std::string& text) {
    if (!in.at_end()) one(text);
  }
  // `most` bounds the memory of a list that any client may send. A longer one leaves bytes over.
  void each(auto& list, const auto& describe, uint64_t most = UINT64_MAX) {
    for (uint64_t left = std::min(in.varint(), most); left > 0 && in.ok(); --left) {
      describe(list.emplace_back());
    }
  }
};

constexpr auto kStatisticsFields = [](auto& io, auto& s) {
  io(s.documents, s.words);
  io.each(s.matching, [&io](auto& count) { io(count); }, kMostScoredWords);
};

constexpr auto kRankFields = [](auto& io, auto& hit) {
  io(hit.key, hit.rank.score, hit.rank.distance, hit.rank.has_value, hit.rank.number,
     hit.rank.text);
};

constexpr auto kBoundsFields = [](auto& io, auto& bounds) {
  io.each(bounds.first, [&io](auto& hit) { kRankFields(io, hit); }, 1);
  io.each(bounds.last, [&io](auto& hit) { kRankFields(io, hit); }, 1);
};

constexpr auto kWishFields = [](auto& io, auto& wish) {
  io(wish.with_contents, wish.start, wish.offset);
};

constexpr auto kPartFields = [](auto& io, auto& part) {
  io.each(part.shards, [&io](auto& shard) { io(shard); });
  io(part.results, part.rows, part.skipped);
};

constexpr auto kResultsFields = [](auto& io, auto& r, auto& statistics) {
  io(r.definition, statistics, r.total);
  io(r.order.nearest, r.order.by_distance, r.order.descending, r.order.offset, r.order.count);
  io.each(r.hits, [&io](auto& hit) {
    kRankFields(io, hit);
    io.each(hit.content, [&io](auto& field) { io(field.first, field.second); });
  });
};

constexpr auto kFactsFields = [](auto& io, auto& f) {
  io(f.definition, f.documents, f.failures, f.terms, f.bytes, f.vector_bytes, f.built, f.failed_key,
     f.why_failed);
  io.unless_empty(f.name);
};

template <uint8_t kVersion = kResultsVersion>
std::string encoded(const auto& describe, const auto&... values) {
  FieldWriter io{std::string(1, kVersion)};
  describe(io, values...);
  return std::move(io.out);
}

template <uint8_t kVersion = kResultsVersion>
bool decode_into(std::string_view bytes, const auto& describe, auto&... values) {
  FieldReader io{Reader(bytes)};
  if (io.in.fixed<uint8_t>() != kVersion) return false;
  describe(io, values...);
  return io.in.ok() && io.in.at_end();
}

}  // namespace

std::string Statistics::encode() const { return encoded(kStatisticsFields, *this); }

std::optional<Statistics> Statistics::decode(std::string_view bytes) {
  Statistics statistics;
  if (!decode_into(bytes, kStatisticsFields, statistics)) return std::nullopt;
  return statistics;
}

bool Results::add(Results other) {
  if (definition != other.definition || statistics.has_value() != other.statistics.has_value()) {
    return false;
  }
  total += other.total;
  std::ranges::move(other.hits, std::back_inserter(hits));
  if (!statistics) return true;
  if (statistics->matching.size() != other.statistics->matching.size()) return false;
  statistics->documents += other.statistics->documents;
  statistics->words += other.statistics->words;
  for (size_t i = 0; i < statistics->matching.size(); ++i) {
    statistics->matching[i] += other.statistics->matching[i];
  }
  return true;
}

PageBounds Results::cut_page(uint64_t margin) {
  if (order.keeps_nearest()) order.keep(&hits);
  std::ranges::sort(hits, [this](const Hit& a, const Hit& b) { return order.is_before(a, b); });
  const uint64_t size = std::min(hits.size(), order.nearest);
  const uint64_t first = std::min(order.offset, size);
  const uint64_t end = first + std::min(order.count, size - first);
  const auto rank_at = [this](size_t at) { return Hit{hits[at].key, hits[at].rank, {}}; };
  PageBounds bounds;
  if (margin < first) bounds.first.push_back(rank_at(first - margin - 1));
  if (margin < hits.size() - end) bounds.last.push_back(rank_at(end + margin));
  hits.resize(end);
  hits.erase(hits.begin(), hits.begin() + static_cast<ptrdiff_t>(first));
  return bounds;
}

std::string Results::encode() const {
  return encoded(kResultsFields, *this, statistics ? statistics->encode() : std::string());
}

// Sorting is safe only while the numbers that it goes by are numbers.
std::optional<Results> Results::decode(std::string_view bytes) {
  Results results;
  std::string counts;
  if (!decode_into(bytes, kResultsFields, results, counts)) return std::nullopt;
  if (!counts.empty()) {
    results.statistics = Statistics::decode(counts);
    if (!results.statistics) return std::nullopt;
  }
  for (const Hit& hit : results.hits) {
    const bool lacks_distance = results.order.keeps_nearest() && std::isnan(hit.rank.distance);
    if (std::isnan(hit.rank.number) || lacks_distance) return std::nullopt;
  }
  return results;
}

bool PageBounds::contain(const Order& order, const Hit& hit) const {
  return (first.empty() || !order.is_before(hit, first[0])) &&
         (last.empty() || !order.is_before(last[0], hit));
}

std::string PageBounds::encode() const { return encoded(kBoundsFields, *this); }

std::optional<PageBounds> PageBounds::decode(std::string_view bytes) {
  PageBounds bounds;
  if (!decode_into(bytes, kBoundsFields, bounds)) return std::nullopt;
  return bounds;
}

// The offset travels with its lowest bit set, or a node of 0.3.0 would sort the numbers in fields
// outside the index by their bytes.
std::string RowsWish::encode() const {
  HF_ASSERT(offset % 2 == 0);
  RowsWish sent = *this;
  ++sent.offset;
  return encoded(kWishFields, sent);
}

std::optional<RowsWish> RowsWish::decode(std::string_view bytes) {
  RowsWish wish;
  if (!decode_into(bytes, kWishFields, wish) || wish.start.size() > kMostStartBytes) {
    return std::nullopt;
  }
  wish.offset -= wish.offset % 2;
  return wish;
}

std::string NodePart::encode() const { return encoded<kPartVersion>(kPartFields, *this); }

std::optional<NodePart> NodePart::decode(std::string_view bytes) {
  NodePart part;
  if (!decode_into<kPartVersion>(bytes, kPartFields, part)) return std::nullopt;
  return part;
}

bool IndexFacts::add(IndexFacts other) {
  documents += other.documents;
  failures += other.failures;
  terms += other.terms;
  bytes += other.bytes;
  vector_bytes += other.vector_bytes;
  built = std::min(built, other.built);
  if (!other.why_failed.empty()) {
    failed_key = std::move(other.failed_key);
    why_failed = std::move(other.why_failed);
  }
  return definition == other.definition;
}

std::string IndexFacts::encode() const { return encoded(kFactsFields, *this); }

std::optional<IndexFacts> IndexFacts::decode(std::string_view bytes) {
  IndexFacts facts;
  if (!decode_into(bytes, kFactsFields, facts)) return std::nullopt;
  return facts;
}

}  // namespace holdfast::search
