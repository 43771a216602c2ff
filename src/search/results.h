// What a search or FT.INFO has found on some shards. A node sends it to a gateway as bytes, which
// adds up those of all nodes and so answers as one server would. Pure; any bytes are safe to
// decode.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "search/record.h"

namespace holdfast::search {

// The counts that scores depend on.
struct Statistics {
  uint64_t documents = 0;
  uint64_t words = 0;
  std::vector<uint64_t> matching;  // documents, for each of Query::scored

  std::string encode() const;
  static std::optional<Statistics> decode(std::string_view bytes);
};

// What decides the place of a result. Ties go by key, so every copy of the data gives one order.
struct Rank {
  double score = 0;
  float distance = NAN;
  bool has_value = true;  // to be sorted by; results without one come last
  double number = 0;
  std::string text = {};
};

struct Order {
  static constexpr uint64_t kAll = UINT64_MAX;

  uint64_t nearest = kAll;  // KNN: only so many of the nearest count
  bool by_distance = false;
  bool descending = false;
  uint64_t offset = 0, count = 0;

  // How many of each shard's first results are needed. See also is_kept_before().
  uint64_t kept() const {
    return keeps_nearest() ? nearest : std::min(nearest, offset + std::min(count, kAll - offset));
  }
  bool keeps_nearest() const { return nearest != kAll && (!by_distance || descending); }

  // `a` and `b` have a `rank` and a name(), which is only asked for in a tie.
  template <typename T>
  bool is_before(const T& a, const T& b) const {
    if (a.rank.has_value != b.rank.has_value) return a.rank.has_value;
    if (a.rank.number != b.rank.number) return (a.rank.number < b.rank.number) != descending;
    if (a.rank.text != b.rank.text) return (a.rank.text < b.rank.text) != descending;
    return a.name() < b.name();
  }
  template <typename T>
  bool is_kept_before(const T& a, const T& b) const {
    if (!keeps_nearest()) return is_before(a, b);
    return a.rank.distance != b.rank.distance ? a.rank.distance < b.rank.distance
                                              : a.name() < b.name();
  }
  // Leaves only those that are kept, in their order.
  template <typename T>
  void keep(std::vector<T>* all) const;
  // Leaves only the page that was asked for.
  template <typename T>
  void cut_page(std::vector<T>* all) const;
};

struct Hit {
  std::string key;
  Rank rank;
  Content content;

  std::string_view name() const { return key; }
};

struct PageBounds;

struct Results {
  uint64_t definition = 0;  // a hash of it
  // If this is there, nothing else is: the search has to be asked again with the sum of the
  // counts of all shards.
  std::optional<Statistics> statistics;
  Order order;
  uint64_t total = 0;  // of the matches, before KNN has chosen
  std::vector<Hit> hits;
  // This flag tells the rank of an empty text from that of the number 0. It travels as
  // NodePart::kByText.
  bool is_by_text = false;

  // False if the other shards have another definition.
  [[nodiscard]] bool add(Results other);
  // Leaves only the hits of the page, and returns the ranks that lie `margin` hits outside of it.
  PageBounds cut_page(uint64_t margin);
  std::string encode() const;
  static std::optional<Results> decode(std::string_view bytes);
};

// A gateway needs the contents only of the hits from `first` to `last`. Each is one hit, or none if
// there is no such bound.
struct PageBounds {
  std::vector<Hit> first, last;

  bool contain(const Order& order, const Hit& hit) const;
  std::string encode() const;
  static std::optional<PageBounds> decode(std::string_view bytes);
};

// What a gateway needs of an aggregation's first stage. For a deep page, it first asks without
// contents, and then for the rows from one that lies shortly before the page.
struct RowsWish {
  static constexpr size_t kMostStartBytes = 64 << 10;

  bool with_contents = true;
  std::string start = {};  // an encoded row; empty: all rows count
  uint64_t offset = 0;     // With `start`, this replaces the stage's own. It is even.

  std::string encode() const;
  static std::optional<RowsWish> decode(std::string_view bytes);
};

// A node's answer to a gateway's search or aggregation.
struct NodePart {
  static constexpr std::string_view kByText = "text";

  std::vector<uint64_t> shards;  // that were searched
  std::string results;           // encoded
  std::string rows;              // see Pipeline::merge_next(); of a search, kByText or empty
  uint64_t skipped = 0;          // rows that come before RowsWish::start

  std::string encode() const;
  static std::optional<NodePart> decode(std::string_view bytes);
};

struct IndexFacts {
  std::string definition;  // Definition::words
  uint64_t documents = 0, failures = 0, terms = 0, bytes = 0, vector_bytes = 0;
  double built = 1;
  std::string failed_key, why_failed;
  std::string name;  // of the index, if it was asked for by an alias; otherwise empty

  [[nodiscard]] bool add(IndexFacts other);
  std::string encode() const;
  static std::optional<IndexFacts> decode(std::string_view bytes);
};

template <typename T>
void Order::keep(std::vector<T>* all) const {
  const auto before = [this](const T& a, const T& b) { return is_kept_before(a, b); };
  if (all->size() > kept()) {
    const auto end = all->begin() + static_cast<ptrdiff_t>(kept());
    std::nth_element(all->begin(), end, all->end(), before);
    all->erase(end, all->end());
  }
  std::ranges::sort(*all, before);
}

template <typename T>
void Order::cut_page(std::vector<T>* all) const {
  keep(all);
  if (keeps_nearest())
    std::ranges::sort(*all, [this](const T& a, const T& b) { return is_before(a, b); });
  all->erase(all->begin(), all->begin() + static_cast<ptrdiff_t>(std::min(offset, all->size())));
  if (all->size() > count) all->erase(all->begin() + static_cast<ptrdiff_t>(count), all->end());
}

}  // namespace holdfast::search
