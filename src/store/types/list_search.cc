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

}  // namespace

ListSearch::State ListSearch::step(std::unique_ptr<ListSearch>* search, const Collection& list,
                                   const Wanted& wanted, const CollectionLimits& limits,
                                   const std::function<void()>& arrived) {
  if (list.encoding != Encoding::kQuicklist || mutant(Mutant::kSearchOnTheSpot)) {
    return State::kDone;
  }
  const Quicklist& chain = *static_cast<const Quicklist*>(list.data);
  const uint64_t step_bytes = limits.large_bytes / 4 + 1;
  if (*search == nullptr || &(*search)->pages() != &chain.pages()) {
    const bool is_long = chain.pages().bytes() >= limits.large_bytes;
    if (!is_long || ends_nearby(chain, wanted, step_bytes)) return State::kDone;
    *search = std::make_unique<ListSearch>(chain.pages(), wanted, arrived);
  }
  return (*search)->go_on(step_bytes);
}

ListSearch::ListSearch(Parts& pages, const Wanted& wanted, std::function<void()> arrived)
    : element_(wanted.element),
      matches_(wanted.matches),
      most_(wanted.most),
      reader_(Hold(pages), std::move(arrived), wanted.forward) {}

ListSearch::~ListSearch() {
  if (pages().sought == &sought_) pages().sought = nullptr;
}

// The pages are marked last, because another search may mark them too.
ListSearch::State ListSearch::go_on(uint64_t bytes) {
  const uint64_t until = reader_.bytes_taken() + bytes;
  while (!reader_.at_end() && !has_enough()) {
    if (reader_.bytes_taken() >= until) return State::kGoesOn;
    if (!reader_.ready()) return State::kWaits;
    Part& page = reader_.next();
    const std::string_view found = reader_.take().bytes;
    if (page.died != Part::kAlive) continue;
    seen_ += std::max<uint32_t>(page.count, 1);
    const uint64_t equal = count_equal(page, found, element_, matches_);
    if (equal == 0) {
      without_.push_back(&page);
      continue;
    }
    with_.emplace_back(&page, equal);
    found_ += equal;
    pages().keep(page, found);
  }
  for (Part* page : without_) page->lacks = sought_.number;
  pages().sought = &sought_;
  return State::kDone;
}

// A match counts only while its page is in the list: a consumer may have taken it.
bool ListSearch::has_enough() {
  if (found_ >= matches_) {
    std::erase_if(with_, [this](const auto& page) {
      if (page.first->died != Part::kAlive) found_ -= page.second;
      return page.first->died != Part::kAlive;
    });
  }
  return found_ >= matches_ || seen_ >= most_;
}

ListSearch::Wanted read_list_remove(std::string_view operands) {
  Reader in(operands);
  const bool forward = in.fixed<ListSide>() == ListSide::kFront;
  const uint64_t matches = in.varint();
  return {in.sized_bytes(), forward, matches};
}

}  // namespace holdfast
