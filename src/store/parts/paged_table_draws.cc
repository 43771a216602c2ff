// PagedTable: random entries, whose pages are picked and read before they are drawn.
#include <algorithm>

#include "base/assert.h"
#include "store/parts/excerpt_reader.h"
#include "store/parts/paged_table.h"
#include "store/parts/part_store.h"
#include "store/types/hash_table.h"

namespace holdfast {

bool PagedTable::draws_in_turns(uint64_t count) const {
  const PartStore* store = pages_->store();
  if (store == nullptr || count < 2 || listed_.empty()) return false;
  const uint64_t bytes = pages_->bytes();
  const uint64_t page_bytes = std::min<uint64_t>(count, listed_.size()) * (bytes / listed_.size());
  const uint64_t excerpt_bytes = count * (Excerpt::kBytesOfName + bytes / size_);
  return pages_->takes_turns(page_bytes, excerpt_bytes) && store->has_room(excerpt_bytes) &&
         !is_in_memory();
}

bool PagedTable::has_drawn() {
  if (drawn_.empty()) return false;
  if (pages_->store() == nullptr || !pages_->leases().lasts(drawn_lease_)) forget_drawn();
  return !drawn_.empty();
}

// Returns nothing for a name that is absent, or would have to be read.
std::optional<PageEntry> PagedTable::find_drawn(uint64_t hash) const {
  const auto position = static_cast<uint32_t>(HashTable::Table::position_of(hash));
  const Part* page = listed_page(position);
  std::optional<PageEntry> found;
  const auto look_at = [&](const PageEntry& entry) {
    if (!found && hash_of_name(entry.field()) == hash) found = entry;
  };
  if (page != nullptr && page->data != nullptr) {
    const TablePage entries(*page, page->bytes());
    uint32_t at = entries.lower_bound(position);
    while (at < entries.count() && entries.position(at) == position) look_at(entries.entry(at++));
  } else if (page != nullptr && page->excerpt != nullptr) {
    page->excerpt->visit(look_at);
  }
  return found;
}

// Some more are drawn than are missing, because others may remove or take some meanwhile.
void PagedTable::expect_drawn(uint64_t count, Random& random) {
  if (has_drawn()) std::erase_if(drawn_, [this](uint64_t hash) { return !find_drawn(hash); });
  if (drawn_.size() >= count) return;
  const bool defers = pages_->store()->defers_reads();
  std::vector<PageDraw> draws(defers ? count - drawn_.size() + count / 8 + 8 : count);
  const Part* page = nullptr;
  for (PageDraw& draw : draws) {
    page = pick_page(random);
    const uint64_t position = page->from + random.below(uint64_t{page->to} - page->from + 1);
    draw = {static_cast<uint32_t>(position), static_cast<uint32_t>(random.next())};
  }
  if (defers) throw PageIsCold{page, {}, std::move(draws)};
  ExcerptReader reader;
  reader.add(*this, draws);
  reader.read_on_the_spot();
}

// A request that starts over would pick other pages, and never find them in memory. So the picks
// are kept, and go to whoever draws once their pages have come.
void PagedTable::expect_draws(uint64_t count, Random& random) {
  if (draws_in_turns(count)) return expect_drawn(count, random);
  if (count > listed_.size() + 1) return load_all();
  std::vector<Part*> pages;
  uint64_t ready = 0;
  std::erase_if(picked_, [&](uint32_t position) {
    const Part* page = listed_page(position);
    if (page != nullptr && page->data != nullptr) ++ready;
    return page == nullptr || (page->data == nullptr && !page->fetching);
  });
  for (; ready < count; ++ready) picked_.push_back(pages.emplace_back(pick_page(random))->from);
  make_distinct(&pages);
  pages_->load(pages);
}

PageEntry PagedTable::draw(Random& random) {
  HF_ASSERT(size_ > 0);
  while (has_drawn()) {
    std::swap(drawn_[random.below(drawn_.size())], drawn_.back());
    const std::optional<PageEntry> entry = find_drawn(drawn_.back());
    drawn_.pop_back();
    if (entry) return *entry;
  }
  while (true) {
    for (size_t i = picked_.size(); i-- > 0;) {
      Part* page = listed_page(picked_[i]);
      if (page == nullptr || page->data == nullptr) continue;
      picked_.erase(picked_.begin() + static_cast<ptrdiff_t>(i));
      return read(*page).entry(static_cast<uint32_t>(random.below(page->count)));
    }
    expect_draws(1, random);
  }
}

}  // namespace holdfast
