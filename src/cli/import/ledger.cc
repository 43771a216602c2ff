// See ledger.h.
#include "cli/import/ledger.h"

#include <utility>

#include "base/assert.h"
#include "base/codec.h"

namespace holdfast {

bool Ledger::has(int db, std::string_view name) const {
  return names_.has(NameSet::hash_of(db, name));
}

void Ledger::add(int db, std::string_view name) {
  const uint64_t record = NameSet::hash_of(db, name) | kAdded;
  if (apply(record)) put_fixed(news_, record);
}

void Ledger::remove(int db, std::string_view name) {
  if (const uint64_t record = NameSet::hash_of(db, name); apply(record)) put_fixed(news_, record);
}

bool Ledger::apply(uint64_t record) { return names_.set(record & ~kAdded, (record & kAdded) != 0); }

void Ledger::load(std::string_view page) {
  for (; page.size() >= sizeof(uint64_t); page.remove_prefix(sizeof(uint64_t))) {
    apply(load_fixed<uint64_t>(page.data()));
    ++saved_records_;
  }
}

std::string Ledger::take_news() {
  saved_records_ += news_.size() / sizeof(uint64_t);
  return std::exchange(news_, {});
}

bool Ledger::is_bloated() const {
  constexpr uint64_t kSlackRecords = 4096;
  return saved_records_ > 2 * names_.size() + kSlackRecords;
}

std::string Ledger::take_all() {
  news_.clear();
  news_.reserve(names_.size() * sizeof(uint64_t));
  for (const uint64_t hash : names_.hashes()) put_fixed(news_, hash | kAdded);
  HF_ASSERT(news_.size() == names_.size() * sizeof(uint64_t));
  saved_records_ = 0;
  return take_news();
}

}  // namespace holdfast
