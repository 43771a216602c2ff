// Segment: a part of an index, small enough to be searched in one step.
//
// Each version of a key is a *row*. Rows are only added, and only to the newest segment. When its
// key changes or goes, a row dies, and all else stays as it is. So a search that has seen a row has
// to ask only one thing at its end: whether the row is still alive. While no search is under way,
// a row with a long text may be amended instead.
//
// Threads: the keyspace's.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/short_pointer.h"
#include "search/columns.h"
#include "search/definition.h"
#include "search/packed_vectors.h"
#include "search/record.h"
#include "store/slot_set.h"

namespace holdfast::search {

class Segment;

// A key of an index, with its living row. The bytes of the key follow it, in one block of `slabs`.
struct [[gnu::packed]] IndexedKey {
  ShortPointer<Segment> segment;
  Row row;
  uint32_t size;

  std::string_view name() const { return {reinterpret_cast<const char*>(this + 1), size}; }
};

// A long value of a TEXT field.
struct LongText {
  uint64_t digest;
  size_t words;  // with stop words
};

// What a key has of one field's type is in these; the others stay empty.
struct FieldRows {
  Terms terms;                   // tags, or words and their stems
  std::vector<Terms::Id> stems;  // of each term
  Column<Terms::Id> words;       // in the order of the text, for phrases
  std::map<Row, LongText> long_texts;
  Column<double> numbers;  // or places
  NumberOrder order;
  std::vector<bool> is_plain;  // of a NUMERIC field: the row has just a number, or lacks the field
  Spellings spellings;         // of a TAG field
  Column<float> vectors;       // It has no rows once they are packed.
  std::optional<PackedVectors> packed;
  // The number of each row's first packed vector, and then their count.
  std::vector<uint32_t> packed_starts;
  Column<char> sort_texts;  // of a SORTABLE field, after one byte; empty if it has no value
  Rows missing;             // of an INDEXMISSING field
};

// No word begins with this byte, which is not UTF-8.
inline std::string stem_term(std::string_view stem) { return '\xff' + std::string(stem); }
inline bool is_stem_term(std::string_view term) { return term.starts_with('\xff'); }

class Segment {
 public:
  struct Expiry {
    int64_t of_key_ms = INT64_MAX;
    int64_t due_ms = INT64_MAX;  // of the key, or of one of its fields
  };

  Segment(std::shared_ptr<const Definition> definition, uint64_t number, uint64_t hash_seed);
  ~Segment();  // frees the keys of its living rows
  Segment(const Segment&) = delete;
  Segment& operator=(const Segment&) = delete;

  // Takes over the key. Without `values` the row is *broken*: it is there, but matches nothing.
  // REQUIRES: the values went through recognize() with this key.
  void add(IndexedKey* key, SlotId slot, const Expiry& expiry, std::span<const FieldValues> values);
  // Notes in the values which long texts are the same as in the key's last row. add() then takes
  // their words from that row, and need not split, fold and stem them again.
  void recognize(const IndexedKey& key, std::span<FieldValues> values) const;
  bool has_long_text(Row row) const { return digests_.contains(row); }
  // Gives the row the new numbers and expiry, if it differs in nothing else. False: it does.
  // REQUIRES: has_long_text(row), and no search is under way.
  bool amend(Row row, const Expiry& expiry, std::span<const FieldValues> values);
  // Gives the key back.
  void kill(Row row);
  // Compaction (slabs.h) has put the key of a living row there.
  void moved(IndexedKey* key) { keys_[key->row] = key; }
  // The keys of rows that die are put there for as long as somebody holds the result.
  using DeadKeys = std::map<Row, std::string>;
  std::shared_ptr<const DeadKeys> keep_dead_keys();
  bool is_full(size_t most_rows) const;
  // No more rows will come.
  void close();

  const Definition& definition() const { return *definition_; }
  uint64_t number() const { return number_; }  // newer segments have higher ones
  size_t size() const { return keys_.size(); }
  size_t living() const { return living_; }
  const Rows& broken() const { return broken_; }                            // of the living
  size_t memory() const { return bytes_ + vector_bytes_ + sizeof(*this); }  // an estimate
  size_t dead_memory() const;  // the part of that which dead rows take
  size_t vector_memory() const { return vector_bytes_; }

  const FieldRows& field(size_t place) const { return fields_[place]; }
  Terms::Key term(std::string_view text) const { return {text, hash_of(text, hash_seed_)}; }
  IndexedKey* key(Row row) const { return keys_[row]; }  // null: the row is dead
  SlotId slot(Row row) const { return slots_[row]; }
  uint32_t words(Row row) const { return words_.empty() ? 0 : words_[row]; }  // in all its text
  uint64_t shown_words() const { return shown_words_; }

  // The row is alive and not broken.
  bool shows(Row row) const { return shown_[row]; }
  bool is_within(const SlotSet& slots) const { return (all_slots_ & slots) == all_slots_; }
  bool has_expired(Row row, int64_t now_ms) const {
    return row < expiries_.size() && expiries_[row].of_key_ms <= now_ms;
  }
  int64_t due_ms(Row row) const {
    return row < expiries_.size() ? expiries_[row].due_ms : INT64_MAX;
  }
  bool may_have_due(int64_t now_ms) const { return soonest_ms_ <= now_ms; }
  // The living rows whose key, or a field of it, has expired.
  Rows due_rows(int64_t now_ms);

 private:
  uint64_t digest_of(std::span<const FieldValues> values) const;
  void set_expiry(Row row, const Expiry& expiry);
  void add_tags(const Field& field, const FieldValues& values, Row row, FieldRows& to);
  uint32_t add_text(size_t place, const FieldValues& values, const IndexedKey& last, Row row);
  size_t split_text(const Field& field, const FieldValues& values, FieldRows& to);
  void copy_text(size_t place, const IndexedKey& last);
  std::vector<Terms::Id> count_words(std::span<const Terms::Id> words);
  template <typename Stem>
  Terms::Id insert_word(const Field& field, const Terms::Key& word, FieldRows& to,
                        const Stem& stem);
  void add_vectors(const Field& field, std::span<const float> vectors, FieldRows& to);
  void pack_vectors(const Field& field, FieldRows& to);
  void add_values(size_t place, const FieldValues& values, const IndexedKey& last, Row row);
  Terms::Id insert_term(const Terms::Key& key, FieldRows& to);

  const std::shared_ptr<const Definition> definition_;
  const uint64_t number_, hash_seed_;
  std::vector<FieldRows> fields_;
  std::vector<ShortPointer<IndexedKey>> keys_;
  std::weak_ptr<DeadKeys> dead_keys_;
  std::vector<bool> shown_;
  std::vector<SlotId> slots_;
  std::vector<uint32_t> words_;      // empty if the index has no text
  std::vector<Expiry> expiries_;     // up to the last row that has one
  std::map<Row, uint64_t> digests_;  // of the rows with a long text
  // A number for each term, so that each different word of a text is handled once. All are 0
  // between uses.
  std::vector<uint32_t> by_term_;
  SlotSet all_slots_;
  int64_t soonest_ms_ = INT64_MAX;  // No living row is due before this.
  Rows broken_;
  size_t living_ = 0, bytes_ = 0, vector_bytes_ = 0;
  uint64_t shown_words_ = 0;
  // The rows that have added much to bytes_, in order. All others count as equal in size.
  struct LargeRow {
    Row row;
    uint32_t bytes;
  };
  std::vector<LargeRow> large_rows_;
  size_t large_bytes_ = 0, dead_large_bytes_ = 0;
};

}  // namespace holdfast::search
