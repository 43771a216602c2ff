// Ledger: which keys, libraries and indexes an import has brought to its target. Whatever else is
// there belongs to other clients.
//
// The ledger keeps a hash of each name. It is saved as pages of records, each of which is such a
// hash, with a lowest bit that says whether the name was added or removed.
//
// Pure. Any bytes are safe to load.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "cli/import/name_set.h"

namespace holdfast {

class Ledger {
 public:
  // Libraries, indexes, feeds and completed copies have these numbers in place of a database's.
  static constexpr int kLibraries = -1, kIndexes = -2, kFeeds = -3, kCopies = -4;
  static constexpr size_t kPageBytes = 64 << 10;

  bool has(int db, std::string_view name) const;
  void add(int db, std::string_view name);
  void remove(int db, std::string_view name);

  // Takes the saved pages, in their order.
  void load(std::string_view page);
  // The records that have yet to be saved behind the others.
  std::string take_news();
  // Whether most of the saved records are outdated.
  bool is_bloated() const;
  // The records that take the place of all saved ones.
  std::string take_all();

 private:
  static constexpr uint64_t kAdded = 1;

  // False: the record changes nothing.
  bool apply(uint64_t record);

  NameSet names_;
  uint64_t saved_records_ = 0;
  std::string news_;
};

}  // namespace holdfast
