// See list_search.h.
#include "store/types/list_search.h"

#include <algorithm>

#include "base/mutant.h"
#include "store/types/list.h"

namespace holdfast {
namespace {

// Whether the search ends within so many bytes, all of which are in memory. Most searches do.
bool ends_nearby(const Quicklist& list, const ListSearch::Wanted& wanted, uint64_t bytes) {
  uint64_t found = 0, seen = 0;
  for (const Quicklist::Chunk* chunk = wanted.forward ? list.first() : list.last();
       chunk != nullptr; chunk = wanted.forward ? chunk->next : chunk->prev) {
    if (chunk->cold() || bytes == 0) return false;
    bytes -= std::min<uint64_t>(bytes, chunk->bytes());
    seen += chunk->count;
    if (seen >= wanted.most) break;
    found +=
        count_equal(*chunk->page, chunk->page->bytes(), wanted.element, wanted.matches - found);
    if (found >= wanted.matches) break;
  }
  return true;
}

uint64_t step_bytes(const CollectionLimits& limits) { return limits.large_bytes / 4 + 1; }

const Quicklist& chunks_of(const Collection& list) {
  return *static_cast<const Quicklist*>(list.data);
}

}  // namespace

bool ListSearch::is_long(const Collection& list, const CollectionLimits& limits) {
  return list.encoding == Encoding::kQuicklist && !mutant(Mutant::kSearchOnTheSpot) &&
         chunks_of(list).pages().bytes() >= limits.large_bytes;
}

bool ListSearch::is_needed(const Collection& list, const Wanted& wanted,
                           const CollectionLimits& limits) {
  return is_long(list, limits) && !ends_nearby(chunks_of(list), wanted, step_bytes(limits));
}

bool ListSearch::is_for(const Collection& list, std::string_view element) const {
  return list.encoding == Encoding::kQuicklist && &pages() == &chunks_of(list).pages() &&
         element == element_;
}

ListSearch::State ListSearch::step(std::unique_ptr<ListSearch>* search, const Collection& list,
                                   const Wanted& wanted, const CollectionLimits& limits,
                                   const std::function<void()>& arrived) {
  if (*search == nullptr || !(*search)->is_for(list, wanted.element)) {
    if (!is_needed(list, wanted, limits)) return State::kDone;
    *search = std::make_unique<ListSearch>(chunks_of(list).pages(), wanted, arrived);
  }
  return (*search)->go_on(chunks_of(list), step_bytes(limits));
}

ListSearch::ListSearch(Parts& pages, const Wanted& wanted, std::function<void()> arrived)
    : element_(wanted.element),
      forward_(wanted.forward),
      matches_(wanted.matches),
      most_(wanted.most),
      reader_(Hold(pages), std::move(arrived), wanted.forward) {}

ListSearch::~ListSearch() {
  if (pages().sought == &sought_) pages().sought = nullptr;
}

ListSearch::State ListSearch::go_on(const Quicklist& list, uint64_t bytes) {
  const uint64_t until = reader_.bytes_taken() + bytes;
  while (!reader_.at_end() && !has_enough(list)) {
    if (reader_.bytes_taken() >= until) return State::kGoesOn;
    if (!reader_.ready()) return State::kWaits;
    Part& page = reader_.next();
    const std::string_view found = reader_.take().bytes;
    const bool is_alive = page.died == Part::kAlive;
    if (is_alive) seen_ += std::max<uint32_t>(page.count, 1);
    const uint64_t equal = count_equal(page, found, element_, matches_);
    if (equal == 0) {
      without_.push_back(&page);
      continue;
    }
    with_.emplace_back(&page, equal);
    found_ += equal;
    if (is_alive) pages().keep(page, found);
  }
  mark();
  return State::kDone;
}

void ListSearch::mark() {
  for (Part* page : without_) page->lacks = sought_.number;
  pages().sought = &sought_;
}

// If the page of a match has left the list, a consumer has taken it, or an edit has copied it.
bool ListSearch::has_enough(const Quicklist& list) {
  if (found_ < matches_) return seen_ >= most_;
  std::erase_if(with_, [this](const auto& page) {
    if (page.first->died != Part::kAlive) found_ -= page.second;
    return page.first->died != Part::kAlive;
  });
  if (found_ >= matches_ || seen_ >= most_) return true;
  mark();
  return is_found_in(list);
}

// Whether the list, as it is now, has the matches before any page that is still to be read.
bool ListSearch::is_found_in(const Quicklist& list) const {
  uint64_t found = 0;
  for (const Quicklist::Chunk* chunk = forward_ ? list.first() : list.last();
       chunk != nullptr && found < matches_; chunk = forward_ ? chunk->next : chunk->prev) {
    const Part& page = *chunk->page;
    if (page.lacks == sought_.number) continue;
    if (!chunk->cold()) {
      found += count_equal(page, page.bytes(), element_, matches_);
    } else if (page.born <= sought_.number) {
      return false;
    }
  }
  return found >= matches_;
}

ListSearch::Wanted read_list_remove(std::string_view operands) {
  Reader in(operands);
  const bool forward = in.fixed<ListSide>() == ListSide::kFront;
  const uint64_t matches = in.varint();
  return {in.sized_bytes(), forward, matches};
}

}  // namespace holdfast
