// Needs: what the commands of a request lack before they can run without holding up other clients.
//
// Needs come from one look at the data, which changes nothing and holds for this turn only. The
// values of a command's keys follow from its row. A row that needs more names a function
// (CommandSpec::needs).
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replica/devices/volume.h"
#include "replica/shards.h"
#include "resp/command.h"
#include "store/types/list_search.h"

namespace holdfast {

class PagedTable;

inline bool has_cold_data(Shard& shard) {
  return shard.keyspace().cold().may_exist() || shard.keyspace().parts().cold_count() > 0;
}

// Thrown by CommandContext::need_values().
struct ValuesAreCold {
  int db = 0;  // logical
  std::vector<std::string> keys;
};

class Needs {
 public:
  // A key's object, or null if it is absent or not here.
  struct Found {
    Shard* shard = nullptr;
    DbId db = 0;
    KeyRef key;
    const Object* object = nullptr;
    std::vector<Part*> pages = {};  // those that are needed, if the object itself is in memory
    bool is_guess = false;          // A script has declared the key, and may never read it.
    bool is_for_names = false;      // Excerpts of the pages would do.
  };
  struct Named {
    PagedTable* table;
    std::vector<std::string_view> names;
  };
  struct Search {
    Collection list;
    const CollectionLimits* limits;
    ListSearch::Wanted wanted;
  };

  enum class Caller : uint8_t { kClient, kTransactionOrScript, kSource };

  Needs(Shards& all, Caller from, const Volumes* own = nullptr)
      : shards(all), caller(from), volumes(own) {}

  // `db` is logical. A call with wrong arguments needs nothing, because its handler refuses it.
  void add(const Command& command, std::span<const std::string_view> words, int db);
  // Does the same for words that were kept as strings.
  void add_kept(const Command& command, std::span<const std::string> words, int db);
  // Adds the whole value of a key that is going to be copied.
  void add_copy(int its_db, std::string_view key);
  // Adds those that are in memory too, or they might be the next to leave it.
  void add_met(const ValuesAreCold& met);
  bool empty() const { return cold.empty() && searches.empty() && !blocks && !awaits_copies; }

  // --- for the function of a row ---
  Found find(size_t argument) const { return find(db, args[argument]); }
  void value(size_t argument) { add_value(find(argument), Pages::kNone); }
  void all_pages(size_t argument) { add_value(find(argument), Pages::kAll); }
  void search(size_t argument, const ListSearch::Wanted& wanted);
  // Adds the pages that a hash or set has for every `step`th argument from `first` on.
  void members(size_t argument, size_t first, size_t step = 1);
  // Which input of an operation on sets is gone through, and looked up in the others.
  enum class Probe : uint8_t { kNone, kFirst, kSmallest };
  // Adds all pages of the hashes and sets that the command reads, or only those that a short
  // probe leads to.
  void tables(Probe probe);

  Shards& shards;
  const Caller caller;
  const Volumes* const volumes;
  std::span<const std::string_view> args;  // of the command that is being added
  int db = 0;

  std::vector<Found> cold;  // Each value and each page is there once.
  uint64_t cold_bytes = 0;
  std::vector<Named> named;  // All are here, also if nothing of them has to be read.
  bool takes_turns = false;  // The pages of those names are too many to be kept.
  uint64_t named_pages = 0, named_page_bytes = 0, excerpt_bytes = 0;
  std::vector<Search> searches;
  // Asks for blocks of a volume. It returns true if all are here, and else calls back later.
  std::function<bool(const std::function<void()>&)> blocks;
  bool is_too_large = false;   // What is needed of a hash or set is left out: it does not fit.
  bool awaits_copies = false;  // The copies of the shard have to end first.

 private:
  enum class Pages : uint8_t { kNone, kIfFew, kAll };

  Found find(int logical_db, std::string_view name) const;
  void add_value(Found found, Pages which);
  void add_members(Found found, std::vector<std::string_view> names);
  void add_found(Found found);

  const CommandSpec* spec_ = nullptr;           // of the command that is being added
  std::set<const void*> added_;                 // objects and pages
  std::list<std::vector<std::string>> probes_;  // the text of names that are no arguments
};

// These are the functions of many rows.
inline void needs_members(Needs& needs) { needs.members(1, 2); }
inline void needs_whole_tables(Needs& needs) { needs.tables(Needs::Probe::kNone); }
inline void needs_difference(Needs& needs) { needs.tables(Needs::Probe::kFirst); }
inline void needs_intersection(Needs& needs) { needs.tables(Needs::Probe::kSmallest); }

}  // namespace holdfast
