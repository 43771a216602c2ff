// The structures in which a segment (segment.h) keeps the values of one field.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/distinct_names.h"

namespace holdfast::search {

using Row = char16_t;
// In ascending order. It is a string because most terms have few rows, which then need no block.
using Rows = std::basic_string<Row>;

// Any number of values for each row.
template <typename T>
class Column {
 public:
  void add(std::span<const T> values) {
    values_.insert(values_.end(), values.begin(), values.end());
  }
  void end_row() { ends_.push_back(static_cast<uint32_t>(values_.size())); }

  std::span<const T> of(Row row) const {
    const uint32_t begin = row == 0 ? 0 : ends_[row - 1];
    return std::span(values_).subspan(begin, ends_[row] - begin);
  }
  T& last_of(Row row) { return values_[ends_[row] - 1]; }  // REQUIRES: the row has a value.
  std::span<const T> all() const { return values_; }
  void shrink() {
    if (values_.capacity() > values_.size() + values_.size() / 16) values_.shrink_to_fit();
    ends_.shrink_to_fit();
  }

 private:
  std::vector<T> values_;
  std::vector<uint32_t> ends_;
};

// The tags or words of a field, each with the rows that have it.
class Terms {
 public:
  using Id = DistinctNames::Id;
  using Key = DistinctNames::Key;

  size_t size() const { return names_.size(); }
  std::optional<Id> find(const Key& key) const { return names_.find(key); }
  // Finds the term, or adds it with the next ID.
  Id insert(const Key& key);
  std::string_view text(Id id) const { return names_.text(id); }
  Key key(Id id) const { return names_.key(id); }

  // A row is there as often as it has the term.
  Rows& rows(Id id) { return rows_[id]; }
  const Rows& rows(Id id) const { return rows_[id]; }
  void shrink();

  static constexpr size_t kBytesOfTerm = 48;  // beside its text

 private:
  DistinctNames names_;
  std::vector<Rows> rows_;
};

// The value of a field as it was written, for each row. Only short values are kept, and only so
// many different ones, because it is by such values that rows are grouped.
class Spellings {
 public:
  // Each of these adds a row. add() returns the bytes that this has taken.
  size_t add(const Terms::Key& value);
  void add_unknown() { ids_.push_back(kUnknown); }
  void add_missing() { ids_.push_back(kMissing); }

  bool knows(Row row) const { return ids_[row] != kUnknown; }
  // Nothing if the row lacks the field. REQUIRES: knows(row).
  std::optional<std::string_view> of(Row row) const;
  void shrink();

 private:
  static constexpr uint16_t kUnknown = UINT16_MAX, kMissing = UINT16_MAX - 1;

  Terms values_;
  std::vector<uint16_t> ids_;
};

// Finds the rows that have a number in a range. The numbers are sorted in blocks, each when it is
// full, so adding one takes little time.
class NumberOrder {
 public:
  void add(double number, Row row);
  // REQUIRES: the row has exactly one number.
  void replace(double number, Row row);
  // Appends the rows, in any order.
  void find(double low, double high, Rows* rows) const;
  void shrink() { entries_.shrink_to_fit(); }

  static constexpr size_t kBytesOfNumber = 10;

 private:
  static constexpr size_t kBlock = 4096;
  struct [[gnu::packed]] Entry {
    double number;
    Row row;
  };

  std::vector<Entry> entries_;
};

}  // namespace holdfast::search
