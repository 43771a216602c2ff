// See segment.h.
#include "search/segment.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/slabs.h"
#include "search/words.h"

namespace holdfast::search {
namespace {

// Going through either of these takes about a millisecond.
constexpr size_t kSegmentBytes = 8 << 20, kSegmentVectorBytes = 4 << 20;
// It stands between the values of a field, so that no phrase goes from one to the next.
constexpr Terms::Id kNoWord = UINT32_MAX;
constexpr size_t kBytesOfMapEntry = 64;
constexpr size_t kLargeRowBytes = 1024;

bool is_one_number(const Field& field, const FieldValues& values) {
  return field.type == Field::kNumeric && values.numbers.size() == 1;
}

}  // namespace

Segment::Segment(std::shared_ptr<const Definition> definition, uint64_t number, uint64_t hash_seed)
    : definition_(std::move(definition)),
      number_(number),
      hash_seed_(hash_seed),
      fields_(definition_->fields.size()) {}

Segment::~Segment() {
  for (IndexedKey* key : keys_) slabs::free(key);
}

void Segment::add(IndexedKey* key, SlotId slot, const Expiry& expiry,
                  std::span<const FieldValues> values) {
  HF_ASSERT(size() < UINT16_MAX);
  const auto row = static_cast<Row>(size());
  const IndexedKey last = *key;
  const size_t bytes_before = bytes_;
  key->segment = this;
  key->row = row;
  keys_.emplace_back(key);
  shown_.push_back(!values.empty());
  slots_.push_back(slot);
  all_slots_.set(slot);
  ++living_;
  if (values.empty()) broken_.push_back(row);
  bytes_ += sizeof(*key) + key->size + sizeof keys_[0] + sizeof slot;
  set_expiry(row, expiry);
  const FieldValues none;
  for (size_t i = 0; i < fields_.size(); ++i) {
    add_values(i, values.empty() ? none : values[i], last, row);
  }
  shown_words_ += words(row);
  if (bytes_ >= bytes_before + kLargeRowBytes) {
    large_rows_.push_back({row, static_cast<uint32_t>(bytes_ - bytes_before)});
    large_bytes_ += large_rows_.back().bytes;
  }
  if (std::ranges::any_of(values, &FieldValues::digest)) {
    digests_[row] = digest_of(values);
    bytes_ += kBytesOfMapEntry;
  }
}

void Segment::set_expiry(Row row, const Expiry& expiry) {
  if (row >= expiries_.size()) {
    if (expiry.due_ms == INT64_MAX) return;
    expiries_.resize(size_t{row} + 1);
    bytes_ += sizeof expiry;
  }
  expiries_[row] = expiry;
  soonest_ms_ = std::min(soonest_ms_, expiry.due_ms);
}

// The digest covers all that amend() cannot change.
uint64_t Segment::digest_of(std::span<const FieldValues> values) const {
  uint64_t digest = hash_seed_;
  const auto add = [&digest](const auto& items) {
    const auto bytes = std::as_bytes(std::span(items));
    digest = hash_of({reinterpret_cast<const char*>(bytes.data()), bytes.size()}, digest);
  };
  for (size_t i = 0; i < values.size(); ++i) {
    const FieldValues& each = values[i];
    const size_t shape[] = {each.present, each.is_plain, each.strings.size(), each.numbers.size()};
    add(shape);
    for (const std::string& text : each.strings) add(text);
    add(each.vectors);
    if (!is_one_number(definition_->fields[i], each)) add(each.numbers);
  }
  return digest;
}

bool Segment::amend(Row row, const Expiry& expiry, std::span<const FieldValues> values) {
  HF_ASSERT(shows(row));
  if (digests_.at(row) != digest_of(values)) return false;
  set_expiry(row, expiry);
  for (size_t i = 0; i < values.size(); ++i) {
    if (!is_one_number(definition_->fields[i], values[i])) continue;
    const double number = values[i].numbers[0];
    if (std::exchange(fields_[i].numbers.last_of(row), number) != number) {
      fields_[i].order.replace(number, row);
    }
  }
  return true;
}

void Segment::recognize(const IndexedKey& key, std::span<FieldValues> values) const {
  constexpr size_t kLongBytes = 512;
  const Segment* last = key.segment;
  for (size_t i = 0; i < values.size(); ++i) {
    FieldValues& text = values[i];
    if (definition_->fields[i].type != Field::kText || text.bytes < kLongBytes) continue;
    for (const std::string& value : text.strings)
      text.digest = hash_of(value, hash_seed_ ^ text.digest);
    if (last == nullptr) continue;
    const std::map<Row, LongText>& known = last->fields_[i].long_texts;
    const auto found = known.find(Row{key.row});
    if (found != known.end() && found->second.digest == text.digest) {
      text.known_words = found->second.words;
    }
  }
}

void Segment::add_values(size_t place, const FieldValues& values, const IndexedKey& last, Row row) {
  const Field& field = definition_->fields[place];
  FieldRows& to = fields_[place];
  if (field.index_missing && !values.present) to.missing.push_back(row);
  if (field.type == Field::kTag) {
    if (!field.no_index) add_tags(field, values, row, to);
    if (values.is_plain) {
      bytes_ += to.spellings.add(term(values.strings[0]));
    } else {
      values.present ? to.spellings.add_unknown() : to.spellings.add_missing();
    }
  } else if (field.type == Field::kText) {
    words_.resize(size());
    if (!field.no_index) words_[row] += add_text(place, values, last, row);
  } else if (field.type == Field::kVector) {
    add_vectors(field, values.vectors, to);
  } else {
    to.numbers.add(values.numbers);
    to.numbers.end_row();
    to.is_plain.push_back(values.is_plain || !values.present);
    for (const double number : values.numbers) {
      if (field.type == Field::kNumeric) to.order.add(number, row);
    }
    bytes_ +=
        sizeof(uint32_t) + values.numbers.size() * (sizeof(double) + NumberOrder::kBytesOfNumber);
  }
  if (!field.has_sort_texts()) return;
  if (const std::optional<std::string> text = sort_text(field, values)) {
    to.sort_texts.add('+' + *text);
    bytes_ += text->size();
  }
  to.sort_texts.end_row();
}

Terms::Id Segment::insert_term(const Terms::Key& key, FieldRows& to) {
  const size_t before = to.terms.size();
  const Terms::Id id = to.terms.insert(key);
  if (id == before) bytes_ += Terms::kBytesOfTerm + key.text.size();
  return id;
}

void Segment::add_tags(const Field& field, const FieldValues& values, Row row, FieldRows& to) {
  for (const std::string_view value : values.strings) {
    visit_tags(field, value, [&](std::string_view tag) {
      const Terms::Id id = insert_term(term(field.case_sensitive ? tag : folded_term(tag)), to);
      to.terms.rows(id).push_back(row);
      bytes_ += sizeof row;
      return true;
    });
  }
}

// `stem` inserts the word's stem. It is called only if the word is new here.
template <typename Stem>
Terms::Id Segment::insert_word(const Field& field, const Terms::Key& word, FieldRows& to,
                               const Stem& stem) {
  const Terms::Id id = insert_term(word, to);
  if (!field.no_stem && id == to.stems.size()) {
    const Terms::Id of_stem = stem();
    to.stems.resize(to.terms.size(), of_stem);
  }
  return id;
}

// Returns the number of words, with stop words.
size_t Segment::split_text(const Field& field, const FieldValues& values, FieldRows& to) {
  size_t count = 0;
  const auto add_word = [&](const std::string& word) {
    ++count;
    if (definition_->is_stop_word(word) || is_stem_term(word)) return true;
    const Terms::Id id = insert_word(field, term(word), to, [&] {
      return insert_term(term(stem_term(stem_of(word, definition_->language))), to);
    });
    to.words.add({&id, 1});
    return true;
  };
  for (const std::string& value : values.strings) {
    if (&value != &values.strings.front()) to.words.add({&kNoWord, 1});
    if (value.empty() && field.index_empty) add_word({});
    visit_words(value, definition_->language, add_word);
  }
  return count;
}

void Segment::copy_text(size_t place, const IndexedKey& last) {
  FieldRows& to = fields_[place];
  const FieldRows& from = last.segment->fields_[place];
  const std::span<const Terms::Id> earlier = from.words.of(last.row);
  std::vector<Terms::Id> words(earlier.begin(), earlier.end());
  if (&from != &to) {
    by_term_.resize(std::max(by_term_.size(), from.terms.size()));
    const std::vector<Terms::Id> different = count_words(words);
    for (const Terms::Id id : different) {
      by_term_[id] = insert_word(definition_->fields[place], from.terms.key(id), to,
                                 [&] { return insert_term(from.terms.key(from.stems[id]), to); });
    }
    for (Terms::Id& id : words) id = id == kNoWord ? id : by_term_[id];
    for (const Terms::Id id : different) by_term_[id] = 0;
  }
  to.words.add(words);
}

// Counts each word in `by_term_`, and returns the different ones.
std::vector<Terms::Id> Segment::count_words(std::span<const Terms::Id> words) {
  std::vector<Terms::Id> different;
  different.reserve(words.size());
  for (const Terms::Id id : words) {
    if (id != kNoWord && by_term_[id]++ == 0) different.push_back(id);
  }
  return different;
}

// Returns the number of words.
uint32_t Segment::add_text(size_t place, const FieldValues& values, const IndexedKey& last,
                           Row row) {
  const Field& field = definition_->fields[place];
  FieldRows& to = fields_[place];
  if (values.known_words) copy_text(place, last);
  const size_t all_words = values.known_words ? *values.known_words : split_text(field, values, to);
  to.words.end_row();
  if (values.digest != 0) {
    to.long_texts.emplace(row, LongText{values.digest, all_words});
    bytes_ += kBytesOfMapEntry;
  }
  uint32_t count = 0;
  by_term_.resize(std::max(by_term_.size(), to.terms.size()));
  const std::vector<Terms::Id> different = count_words(to.words.of(row));
  for (const Terms::Id id : different) {
    const uint32_t times = std::exchange(by_term_[id], 0);
    to.terms.rows(id).append(times, row);
    if (!field.no_stem) to.terms.rows(to.stems[id]).append(times, row);
    count += times;
  }
  bytes_ += (count + 1) * (sizeof(Terms::Id) + 2 * sizeof row);
  return count;
}

// Vectors stay as they are until there are enough to find their centre.
void Segment::add_vectors(const Field& field, std::span<const float> vectors, FieldRows& to) {
  constexpr size_t kSampleVectors = 256, kSampleNumbers = 128 << 10;
  if (!to.packed) {
    to.vectors.add(vectors);
    to.vectors.end_row();
    vector_bytes_ += vectors.size_bytes();
    const size_t enough = std::min(kSampleVectors * field.dimensions, kSampleNumbers);
    if (to.vectors.all().size() >= enough) pack_vectors(field, to);
    return;
  }
  vector_bytes_ -= to.packed->memory();
  to.packed_starts.push_back(to.packed_starts.back());
  for (; !vectors.empty(); vectors = vectors.subspan(field.dimensions)) {
    to.packed->add(vectors.first(field.dimensions));
    ++to.packed_starts.back();
  }
  vector_bytes_ += to.packed->memory();
}

void Segment::pack_vectors(const Field& field, FieldRows& to) {
  if (!field.packed || to.vectors.all().empty()) return;
  const Column<float> plain = std::exchange(to.vectors, {});
  to.packed.emplace(field.metric, field.dimensions, plain.all());
  to.packed_starts.push_back(0);
  vector_bytes_ += to.packed->memory();
  vector_bytes_ -= plain.all().size_bytes();
  for (Row row = 0; row < static_cast<Row>(size()); ++row) add_vectors(field, plain.of(row), to);
}

void Segment::kill(Row row) {
  HF_ASSERT(keys_[row] != nullptr);
  if (const auto dead = dead_keys_.lock()) dead->emplace(row, keys_[row]->name());
  keys_[row] = nullptr;
  --living_;
  if (!shown_[row]) broken_.erase(std::ranges::lower_bound(broken_, row));
  shown_words_ -= words(row);
  shown_[row] = false;
  const auto large = std::ranges::lower_bound(large_rows_, row, {}, &LargeRow::row);
  if (large != large_rows_.end() && large->row == row) dead_large_bytes_ += large->bytes;
}

size_t Segment::dead_memory() const {
  HF_ASSERT(size() > 0 && dead_large_bytes_ <= large_bytes_ && large_bytes_ <= bytes_);
  return dead_large_bytes_ + (memory() - large_bytes_) * (size() - living_) / size();
}

std::shared_ptr<const Segment::DeadKeys> Segment::keep_dead_keys() {
  std::shared_ptr<DeadKeys> keys = dead_keys_.lock();
  if (keys == nullptr) dead_keys_ = keys = std::make_shared<DeadKeys>();
  return keys;
}

bool Segment::is_full(size_t most_rows) const {
  // The next row is probably like the others, and would make the column of vectors double.
  const size_t next_vector = size() == 0 ? 0 : vector_bytes_ / size();
  return size() >= most_rows || bytes_ >= kSegmentBytes ||
         vector_bytes_ + next_vector > kSegmentVectorBytes;
}

void Segment::close() {
  for (size_t i = 0; i < fields_.size(); ++i) {
    FieldRows& field = fields_[i];
    pack_vectors(definition_->fields[i], field);
    if (field.packed) field.packed->shrink();
    field.terms.shrink();
    field.words.shrink();
    field.numbers.shrink();
    field.order.shrink();
    field.spellings.shrink();
    field.vectors.shrink();
    field.sort_texts.shrink();
  }
  by_term_ = std::vector<uint32_t>();
  keys_.shrink_to_fit();
  expiries_.shrink_to_fit();
}

Rows Segment::due_rows(int64_t now_ms) {
  Rows due;
  if (!may_have_due(now_ms)) return due;
  soonest_ms_ = INT64_MAX;
  for (Row row = 0; row < static_cast<Row>(expiries_.size()); ++row) {
    if (keys_[row] == nullptr) continue;
    soonest_ms_ = std::min(soonest_ms_, expiries_[row].due_ms);
    if (expiries_[row].due_ms <= now_ms) due.push_back(row);
  }
  return due;
}

}  // namespace holdfast::search
