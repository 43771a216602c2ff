// See paged_table.h. This file finds, cuts and reads pages.
#include "store/parts/paged_table.h"

#include <algorithm>

#include "base/assert.h"
#include "store/parts/excerpt_reader.h"
#include "store/parts/part_store.h"
#include "store/types/hash_table.h"
#include "store/types/set_table.h"

namespace holdfast {
namespace {

constexpr uint64_t kPositions = uint64_t{1} << HashTable::Table::kScanBits;

// Calls visit() with the HashTable or SetTable.
template <typename Visit>
auto with_table(ObjectType type, const Collection& table, const Visit& visit) {
  return type == ObjectType::kHash ? visit(*static_cast<HashTable*>(table.data))
                                   : visit(*static_cast<SetTable*>(table.data));
}

void destroy_table(ObjectType type, Collection table) {
  if (table.data != nullptr) with_table(type, table, [](auto& whole) { delete &whole; });
}

PageEntry as_page_entry(const HashEntry& entry) {
  return {entry.field(), entry.value(), entry.expire_at_ms()};
}
PageEntry as_page_entry(const SetEntry& entry) { return {entry.member(), {}, 0}; }

// A page has up to 16 KiB.
size_t table_page_bytes(const CollectionLimits& limits) { return limits.part_bytes * 2 / 7; }

}  // namespace

bool PagedTable::can_take(ObjectType type, const Collection& value) {
  if (value.encoding != Encoding::kHashtable) return false;
  return with_table(type, value,
                    [](auto& table) { return table.size() > 1 && !table.has_images(); });
}

PagedTable::PagedTable(ObjectType type, Collection table, const CollectionLimits& limits)
    : type_(type),
      page_bytes_(table_page_bytes(limits)),
      pages_(std::make_shared<Parts>()),
      table_(table) {
  HF_ASSERT(can_take(type, table));
  pages_->table = this;
  with_table(type_, table_, [this](auto& whole) {
    whole.changes.reset();
    seed = whole.seed();
    size_ = whole.size();
    width_ = kPositions / std::clamp<uint64_t>(whole.memory() * 4 / 3 / page_bytes_, 1, size_);
  });
  if (const HashTable* hash = uncut_hash()) place_in_keyspace = hash->place_in_keyspace;
}

PagedTable::PagedTable(ObjectType type, Parts& pages, const CollectionLimits& limits)
    : type_(type), page_bytes_(table_page_bytes(limits)), pages_(pages.shared_from_this()) {
  pages_->table = this;
}

PagedTable::~PagedTable() {
  HF_ASSERT(pages_->table == this);
  pages_->table = nullptr;
  destroy_table(type_, table_);
  Parts::let_go(std::move(pages_));
}

bool PagedTable::append_page(Part& page) {
  const bool follows = listed_.empty() || listed_.back().page->to < page.from;
  if (!follows || page.from > page.to || page.count == 0) return false;  // P1
  listed_.push_back({page.from, &page});
  count_page(page);
  size_ += page.count;
  return true;
}

void PagedTable::count_page(Part& page) {
  max_count_ = std::max(max_count_, page.count);
  if (page.due_ms != 0) due_.try_emplace({page.due_ms, &page});
}

size_t PagedTable::memory() const {
  const size_t uncut = table_.data == nullptr
                           ? 0
                           : with_table(type_, table_, [](auto& rest) { return rest.memory(); });
  return sizeof(PagedTable) + uncut + pages_->bytes() + pages_->count() * sizeof(Part);
}

bool PagedTable::is_in_memory() const {
  return std::ranges::all_of(listed_,
                             [](const Listed& each) { return each.page->data != nullptr; });
}

// A cut takes entries from all slabs of the table alike, so these empty only if the rest is moved.
uint64_t PagedTable::compact(uint64_t place) {
  if (table_.data == nullptr) return pages_->compact(place == 0) ? 1 : 0;
  return with_table(type_, table_,
                    [place](auto& rest) { return rest.compact(static_cast<uint32_t>(place)); });
}

bool PagedTable::destroy_some(Collection& value, uint64_t* budget) {
  PagedTable* table = paged_table(value);
  const auto drains = [budget](auto& rest) {
    *budget -= rest.drain(static_cast<uint32_t>(std::min<uint64_t>(*budget, UINT32_MAX)));
    return rest.size() == 0;
  };
  if (table->table_.data != nullptr && !with_table(table->type_, table->table_, drains))
    return false;
  delete table;
  value.data = nullptr;
  return true;
}

// --- finding pages ---

uint64_t PagedTable::hash_of_name(std::string_view name) const { return hash_of(name, seed); }

uint32_t PagedTable::position_of(std::string_view name) const {
  return static_cast<uint32_t>(HashTable::Table::position_of(hash_of_name(name)));
}

// Returns the index of the first page that begins behind the position.
size_t PagedTable::index_behind(uint32_t position) const {
  return static_cast<size_t>(std::ranges::upper_bound(listed_, position, {}, &Listed::from) -
                             listed_.begin());
}

Part* PagedTable::listed_page(uint32_t position) const {
  const size_t behind = index_behind(position);
  Part* page = behind == 0 ? nullptr : listed_[behind - 1].page;
  return page != nullptr && position <= page->to ? page : nullptr;
}

// Null: no name has that position.
Part* PagedTable::page_at(uint32_t position) {
  Part* page = listed_page(position);
  return page != nullptr || table_.data == nullptr || cut(position) == 0 ? page
                                                                         : listed_page(position);
}

void PagedTable::make_distinct(std::vector<Part*>* pages) {
  std::ranges::sort(*pages, {}, &Part::from);
  pages->erase(std::ranges::unique(*pages).begin(), pages->end());
}

std::vector<Part*> PagedTable::pages_of(std::span<const std::string_view> names) const {
  std::vector<Part*> pages;
  for (const std::string_view name : names) {
    if (Part* page = listed_page(position_of(name))) pages.push_back(page);
  }
  make_distinct(&pages);
  return pages;
}

PagedTable::Demand PagedTable::demand_of(std::span<const std::string_view> names) const {
  Demand demand;
  for (const std::string_view text : names) {
    const PageName name{position_of(text), text};
    Part* page = listed_page(name.position);
    if (page == nullptr) continue;
    if (page->data == nullptr && is_at_hand(*page, name)) {
      demand.excerpt_bytes += page->excerpt->memory_of(name);
      continue;
    }
    demand.pages.push_back(page);
    if (page->data == nullptr) demand.excerpt_bytes += Excerpt::kBytesOfName + text.size();
  }
  make_distinct(&demand.pages);
  for (const Part* page : demand.pages) demand.cold_bytes += page->data == nullptr ? page->size : 0;
  return demand;
}

void PagedTable::load(std::span<const std::string_view> names) {
  const Demand demand = demand_of(names);
  if (demand.cold_bytes == 0) return;
  if (!pages_->loads_in_turns(demand.cold_bytes, demand.excerpt_bytes)) {
    return pages_->load(demand.pages);
  }
  pages_->expect_room_for_load(demand.excerpt_bytes);
  ExcerptReader reader;
  reader.add(*this, names);
  reader.read_on_the_spot();
}

// --- cutting ---

// Returns the range that a new page for the position would have. REQUIRES: it has none.
PagedTable::Range PagedTable::free_range(uint32_t position) const {
  const size_t behind = index_behind(position);
  uint64_t from = behind == 0 ? 0 : listed_[behind - 1].page->to + uint64_t{1};
  uint64_t end = behind == listed_.size() ? kPositions : listed_[behind].from;
  if (table_.data != nullptr) {  // P2
    from = std::max(from, position - position % width_);
    end = std::min(end, position - position % width_ + width_);
  }
  HF_ASSERT(from <= position && position < end);
  return {static_cast<uint32_t>(from), static_cast<uint32_t>(end - 1)};
}

// Moves the names of the position's free range from the table into pages, and returns their bytes.
uint64_t PagedTable::cut(uint32_t position) {
  const Range range = free_range(position);
  PageMaker made(page_bytes_);
  const bool is_last = with_table(type_, table_, [&](auto& table) {
    std::vector<std::pair<uint32_t, PageEntry>> found;
    uint64_t place = range.from;
    do {
      place = table.table().scan(place, [&](const auto* entry) {
        const uint32_t at = position_of(as_page_entry(*entry).field());
        if (range.from <= at && at <= range.to) found.emplace_back(at, as_page_entry(*entry));
      });
    } while (place != 0 && place <= range.to);
    std::ranges::sort(found, {}, [](const auto& each) { return each.first; });
    for (const auto& [at, entry] : found) made.add(at, entry);
    for (const auto& [at, entry] : found) table.erase(entry.field());
    return table.size() == 0;
  });
  if (is_last) destroy_table(type_, std::exchange(table_, {}));
  const TablePage entries = made.page();
  replace(index_behind(position), 0, entries, range);
  return entries.bytes_of(0, entries.count());
}

bool PagedTable::cut_some(uint64_t bytes) {
  constexpr uint64_t kBytesOfLook = 256;  // A range costs some time even if it is empty.
  if (table_.data == nullptr) return false;
  for (uint64_t done = 0; table_.data != nullptr && done < bytes; cut_to_ += width_) {
    HF_ASSERT(cut_to_ < kPositions);  // P2
    const auto position = static_cast<uint32_t>(cut_to_);
    done += kBytesOfLook + (listed_page(position) == nullptr ? cut(position) : 0);
  }
  return true;
}

// --- reading ---

TablePage PagedTable::read(Part& page) const {
  pages_->use(page);
  return {page, page.bytes()};
}

std::optional<PageEntry> PagedTable::find(std::string_view name) {
  const uint32_t position = position_of(name);
  Part* page = page_at(position);
  if (page == nullptr) return std::nullopt;
  if (!is_at_hand(*page, {position, name})) load({&name, 1});
  if (page->data == nullptr) return page->excerpt->find({position, name});
  const TablePage entries = read(*page);
  const std::optional<uint32_t> index = entries.find(position, name);
  return index ? std::optional(entries.entry(*index)) : std::nullopt;
}

// The labels tell how many pages have enough entries, so these are read together.
uint64_t PagedTable::scan(uint32_t from, uint64_t count, const Visit& visit) {
  constexpr uint64_t kMaxBytes = 1 << 20;
  std::vector<Part*> pages;
  uint64_t next = from, bytes = 0;
  for (uint64_t found = 0; next < kPositions && found < count && bytes < kMaxBytes;) {
    const auto position = static_cast<uint32_t>(next);
    Part* page = page_at(position);
    next = (page != nullptr ? page->to : free_range(position).to) + uint64_t{1};
    if (page == nullptr) continue;
    pages.push_back(page);
    found += uint64_t{page->count} * (next - position) / (next - page->from);
    bytes += page->size;
  }
  pages_->load(pages);
  uint64_t seen = 0;
  for (Part* page : pages) {
    const TablePage entries = read(*page);
    for (uint32_t i = entries.lower_bound(from); i < entries.count(); ++i, ++seen) {
      const bool is_tied = i > 0 && entries.position(i) == entries.position(i - 1);
      if (seen >= count && !is_tied) return entries.position(i);
      visit(entries.entry(i));
    }
  }
  return next % kPositions;
}

void PagedTable::load_all() {
  pages_->expect_room(pages_->bytes());
  std::vector<Part*> pages;
  pages.reserve(listed_.size());
  for (const Listed& each : listed_) pages.push_back(each.page);
  pages_->load(pages);
}

// Each page is as likely as its share of the entries.
Part* PagedTable::pick_page(Random& random) {
  const auto below = [&random](uint64_t end) { return random.below(end); };
  const auto size_of = [](auto& rest) { return rest.size(); };
  if (table_.data != nullptr && below(size_) < with_table(type_, table_, size_of)) {
    return page_at(with_table(type_, table_, [&](auto& table) {
      return position_of(as_page_entry(*table.table().random_entry(below)).field());
    }));
  }
  while (true) {
    Part* page = listed_[below(listed_.size())].page;
    if (below(max_count_) < page->count) return page;
  }
}

const HashTable* PagedTable::uncut_hash() const {
  return type_ == ObjectType::kHash ? static_cast<const HashTable*>(table_.data) : nullptr;
}

PagedTable::Cursor::Cursor(PagedTable& table) : table_(table) { table.cut_some(UINT64_MAX); }

std::optional<PageEntry> PagedTable::Cursor::next() {
  if (next_entry_ == page_.count()) {
    if (next_page_ == table_.listed_.size()) return std::nullopt;
    Part& page = *table_.listed_[next_page_++].page;
    page_ = {page, {walk_.enter(page), page.size}};
    next_entry_ = 0;
  }
  return page_.entry(next_entry_++);
}

}  // namespace holdfast
