// ListSearch: looks for an element in a long list ahead of the command or effect that needs it, in
// short steps and without waiting for the device.
//
// The list may change meanwhile, so the search decides nothing. It only marks the pages that lack
// the element, and keeps those in memory that have it. Whoever goes through the list while the
// search lives skips the marked pages (Parts::lacking), and so needs one short turn for all of it.
// A marked page cannot change, because the search holds it.
//
// Threads: the keyspace's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/collection.h"
#include "store/parts/part_reader.h"

namespace holdfast {

class Quicklist;

class ListSearch {
 public:
  struct Wanted {
    std::string_view element;
    bool forward = true;
    uint64_t matches = 1;
    uint64_t most = UINT64_MAX;  // elements to look at
  };
  enum class State : uint8_t {
    kDone,
    kGoesOn,  // It has more to do.
    kWaits,   // `arrived` is called when it has.
  };

  static bool is_long(const Collection& list, const CollectionLimits& limits);
  // Whether the list is long, and the element is not found near its end in memory.
  static bool is_needed(const Collection& list, const Wanted& wanted,
                        const CollectionLimits& limits);
  // Takes a step of `*search`, which is made if the list needs one, and made anew if it was that of
  // another list. Throws ValueUnreadable.
  static State step(std::unique_ptr<ListSearch>* search, const Collection& list,
                    const Wanted& wanted, const CollectionLimits& limits,
                    const std::function<void()>& arrived);

  ListSearch(Parts& pages, const Wanted& wanted, std::function<void()> arrived);
  ~ListSearch();
  ListSearch(const ListSearch&) = delete;
  ListSearch& operator=(const ListSearch&) = delete;

  bool is_for(const Collection& list, std::string_view element) const;
  // The marks hold until the next search of the list takes a step or marks.
  void mark();

 private:
  Parts& pages() const { return reader_.hold().parts(); }
  State go_on(const Quicklist& list, uint64_t bytes);
  bool has_enough(const Quicklist& list);
  bool is_found_in(const Quicklist& list) const;

  const std::string element_;
  const bool forward_;
  const uint64_t matches_, most_;
  PartReader reader_;
  const Parts::Sought sought_{element_, reader_.hold().version()};
  std::vector<Part*> without_;
  std::vector<std::pair<const Part*, uint64_t>> with_;  // and how often each has the element
  uint64_t found_ = 0, seen_ = 0;
};

// The operands of kListRemove.
ListSearch::Wanted read_list_remove(std::string_view operands);

}  // namespace holdfast
