// PagedTable: random entries, whose pages are picked and read before they are drawn.
#include <algorithm>

#include "base/assert.h"
#include "store/parts/excerpt_reader.h"
#include "store/parts/paged_table.h"
#include "store/parts/part_store.h"
#include "store/types/hash_table.h"

namespace holdfast {

uint64_t PagedTable::excerpt_bytes_of(uint64_t draws) const {
  return draws * (Excerpt::kBytesOfName + pages_->bytes() / size_);
}

// Returns the draws that the script or transaction has made so far, while it can be undone.
uint64_t PagedTable::drawn_before() {
  const uint64_t attempt = pages_->store() == nullptr ? 0 : pages_->store()->attempt;
  if (attempt == 0 || attempt != attempt_.number) attempt_ = {.number = attempt};
  return attempt_.draws;
}

// An undo loses the picked pages that were used, but the drawn names are handed over again. So a
// request that draws again and again gets names, or it would never get further than the last time.
bool PagedTable::draws_again(uint64_t count) {
  const uint64_t before = drawn_before();
  if (before == 0 || attempt_.is_in_memory || !pages_->store()->defers_reads()) return false;
  attempt_.is_in_memory = is_in_memory();
  return !attempt_.is_in_memory &&
         pages_->store()->has_room(excerpt_bytes_of(count + before * 3 / 2));
}

bool PagedTable::draws_in_turns(uint64_t count) const {
  const PartStore* store = pages_->store();
  if (store == nullptr || count < 2 || listed_.empty()) return false;
  const uint64_t bytes = pages_->bytes();
  const uint64_t page_bytes = std::min<uint64_t>(count, listed_.size()) * (bytes / listed_.size());
  const uint64_t excerpt_bytes = excerpt_bytes_of(count);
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

// Some more are drawn than are missing, because others may remove or take some meanwhile. A
// request that has drawn before gets half as many again, so all its runs cost three times the last.
void PagedTable::expect_drawn(uint64_t count, Random& random) {
  if (has_drawn()) std::erase_if(drawn_, [this](uint64_t hash) { return !find_drawn(hash); });
  if (drawn_.size() >= count) return;
  const bool defers = pages_->store()->defers_reads();
  const uint64_t spare = count / 8 + 8 + drawn_before() / 2;
  std::vector<PageDraw> draws(defers ? count - drawn_.size() + spare : count);
  const Part* page = nullptr;
  for (PageDraw& draw : draws) {
    page = pick_page(random);
    const uint64_t position = page->from + random.below(uint64_t{page->to} - page->from + 1);
    draw = {static_cast<uint32_t>(position), static_cast<uint32_t>(random.next())};
  }
  if (defers) throw PageIsCold{page, {}, std::move(draws)};
  draw_on_the_spot(draws);
}

void PagedTable::draw_on_the_spot(std::span<const PageDraw> draws) const {
  ExcerptReader reader;
  reader.add(*this, draws);
  reader.read_on_the_spot();
}

// A request that starts over would pick other pages, and never find them in memory. So the picks
// are kept, and go to whoever draws once their pages have come.
void PagedTable::expect_draws(uint64_t count, Random& random) {
  if (draws_in_turns(count)) return expect_drawn(count, random);
  if (has_drawn() && drawn_.size() >= count) return;
  if (draws_again(count)) return expect_drawn(count, random);
  if (count > listed_.size() + 1) return load_all();
  std::vector<Part*> pages;
  uint64_t ready = 0;
  std::erase_if(picked_, [&](uint32_t position) {
    const Part* page = listed_page(position);
    if (page != nullptr && page->data != nullptr) ++ready;
    return page == nullptr || (page->data == nullptr && !page->fetching);
  });
  uint64_t cold_bytes = 0;
  for (; ready < count; ++ready) {
    const Part* page = pages.emplace_back(pick_page(random));
    cold_bytes += page->data == nullptr ? page->size : 0;
  }
  if (cold_bytes > 0 && pages_->store() != nullptr && !pages_->store()->defers_reads() &&
      pages_->loads_in_turns(cold_bytes, excerpt_bytes_of(count))) {
    std::vector<PageDraw> draws;
    draws.reserve(pages.size());
    for (const Part* page : pages)
      draws.push_back({page->from, static_cast<uint32_t>(random.next())});
    return draw_on_the_spot(draws);
  }
  for (const Part* page : pages) picked_.push_back(page->from);
  make_distinct(&pages);
  pages_->load(pages);
}

// Returns nothing if no draw has been prepared.
std::optional<PageEntry> PagedTable::take_draw(Random& random) {
  while (has_drawn()) {
    std::swap(drawn_[random.below(drawn_.size())], drawn_.back());
    const std::optional<PageEntry> entry = find_drawn(drawn_.back());
    drawn_.pop_back();
    if (entry) return entry;
  }
  for (size_t i = picked_.size(); i-- > 0;) {
    Part* page = listed_page(picked_[i]);
    if (page == nullptr || page->data == nullptr) continue;
    picked_.erase(picked_.begin() + static_cast<ptrdiff_t>(i));
    return read(*page).entry(static_cast<uint32_t>(random.below(page->count)));
  }
  return std::nullopt;
}

PageEntry PagedTable::draw(Random& random) {
  HF_ASSERT(size_ > 0);
  while (true) {
    if (const std::optional<PageEntry> entry = take_draw(random)) {
      const uint64_t before = drawn_before();
      attempt_.draws = before + 1;
      return *entry;
    }
    expect_draws(1, random);
  }
}

}  // namespace holdfast
