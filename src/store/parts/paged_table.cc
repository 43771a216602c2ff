// See paged_table.h.
#include "store/parts/paged_table.h"

#include <algorithm>
#include <ranges>
#include <tuple>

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

bool adds_name(EffectType type) {
  return type == EffectType::kHashSet || type == EffectType::kHashUpdate ||
         type == EffectType::kSetAdd;
}

bool removes_name(EffectType type) {
  return type == EffectType::kHashDelete || type == EffectType::kSetRemove;
}

bool changes_page(EffectType type, bool is_there) {
  return is_there ? type != EffectType::kSetAdd : adds_name(type);
}

PageEntry edited_entry(EffectType type, const PageEntry& was, const PageEntry& operand) {
  return {operand.field(), (type == EffectType::kHashExpire ? was : operand).value(),
          (type == EffectType::kHashUpdate ? was : operand).expire_at_ms()};
}

PageEntry take_operand(EffectType type, Reader& in) {
  const auto at_ms = static_cast<int64_t>(type == EffectType::kHashExpire ? in.varint() : 0);
  const std::string_view name = in.sized_bytes();
  const bool has_value = type == EffectType::kHashSet || type == EffectType::kHashUpdate;
  return {name, has_value ? in.sized_bytes() : std::string_view(), at_ms};
}

// A page has up to 16 KiB.
size_t table_page_bytes(const CollectionLimits& limits) { return limits.part_bytes * 2 / 7; }

void make_distinct(std::vector<Part*>* pages) {
  std::ranges::sort(*pages, {}, &Part::from);
  pages->erase(std::ranges::unique(*pages).begin(), pages->end());
}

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
  if (page.due_ms != 0) due_.emplace(page.due_ms, &page);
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

std::vector<Part*> PagedTable::pages_of(std::span<const std::string_view> names) const {
  std::vector<Part*> pages;
  for (const std::string_view name : names) {
    if (Part* page = listed_page(position_of(name))) pages.push_back(page);
  }
  make_distinct(&pages);
  return pages;
}

std::vector<std::string_view> PagedTable::names_in(EffectType type, Reader operands) {
  std::vector<std::string_view> names;
  while (operands.ok() && !operands.at_end()) names.push_back(take_operand(type, operands).field());
  return names;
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

const HashTable* PagedTable::uncut_hash() const {
  return type_ == ObjectType::kHash ? static_cast<const HashTable*>(table_.data) : nullptr;
}

int64_t PagedTable::next_expiry_ms() const {
  const HashTable* rest = uncut_hash();
  return std::min(due_.empty() ? INT64_MAX : due_.begin()->first,
                  rest == nullptr ? INT64_MAX : rest->next_expiry_ms());
}

void PagedTable::visit_due(int64_t now_ms, uint32_t limit, const Visit& visit) const {
  if (const HashTable* rest = uncut_hash()) {
    rest->visit_due(now_ms, limit, [&](const HashEntry* entry) {
      --limit;
      visit(as_page_entry(*entry));
    });
  }
  const auto visit_if_due = [&](const PageEntry& entry) {
    if (limit == 0 || entry.expire_at_ms() == 0 || entry.expire_at_ms() > now_ms) return;
    --limit;
    visit(entry);
  };
  for (const auto& [due_ms, page] : due_) {
    if (due_ms > now_ms || limit == 0) return;
    if (page->data != nullptr) {
      const TablePage entries(*page, page->bytes());
      for (uint32_t i = 0; i < entries.count(); ++i) visit_if_due(entries.entry(i));
    } else if (page->excerpt != nullptr) {
      page->excerpt->visit(visit_if_due);
    }
  }
}

std::vector<Part*> PagedTable::cold_due_pages(int64_t now_ms) const {
  constexpr uint64_t kMaxBytes = 1 << 20;
  std::vector<Part*> cold;
  uint64_t bytes = 0;
  for (const auto& [due_ms, page] : due_) {
    if (due_ms > now_ms || bytes >= kMaxBytes) break;
    if (page->data == nullptr) bytes += cold.emplace_back(page)->size;
  }
  return cold;
}

uint64_t PagedTable::count_due(int64_t now_ms) const {
  pages_->load(cold_due_pages(now_ms));
  uint64_t count = 0;
  if (const HashTable* rest = uncut_hash()) {
    rest->visit_due(now_ms, UINT32_MAX, [&count](const HashEntry*) { ++count; });
  }
  for (const auto& [due_ms, page] : due_) {
    if (due_ms > now_ms) break;
    const std::string bytes = page->data == nullptr ? pages_->read(*page) : std::string();
    count += TablePage(*page, bytes.empty() ? page->bytes() : bytes).count_due(now_ms);
  }
  return count;
}

bool PagedTable::has_live_field(int64_t now_ms) const {
  uint64_t in_doubt = 0;
  if (const HashTable* rest = uncut_hash()) {
    rest->visit_due(now_ms, UINT32_MAX, [&in_doubt](const HashEntry*) { ++in_doubt; });
  }
  auto pages = due_ | std::views::take_while([now_ms](auto due) { return due.first <= now_ms; }) |
               std::views::values;
  for (const Part* page : pages) in_doubt += page->count;
  PageWalk walk;
  return in_doubt < size_ ||
         std::ranges::any_of(
             pages,
             [&](Part* page) {
               return TablePage(*page, {walk.enter(*page), page->size}).count_due(now_ms) <
                      page->count;
             });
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

// --- changing ---

// Each page is made anew only once. Of the operands with one name, the last decides.
void PagedTable::apply(EffectType type, Reader& operands) {
  std::vector<Operand> all;
  while (operands.ok() && !operands.at_end()) {
    const PageEntry entry = take_operand(type, operands);
    if (operands.ok()) all.push_back({position_of(entry.field()), entry});
  }
  const auto name_of = [](const Operand& each) {
    return std::pair(each.position, each.entry.field());
  };
  std::ranges::reverse(all);
  std::ranges::stable_sort(all, {}, name_of);
  all.erase(std::ranges::unique(all, {}, name_of).begin(), all.end());
  for (std::span rest(all); !rest.empty();) rest = rest.subspan(edit(type, rest));
}

// Applies the operands that are for the same page as the first, and returns their number.
size_t PagedTable::edit(EffectType type, std::span<Operand> operands) {
  const uint32_t position = operands.front().position;
  Part* page = page_at(position);
  const Range range = page == nullptr ? free_range(position) : Range{page->from, page->to};
  operands = {operands.begin(),
              std::ranges::upper_bound(operands, range.to, {}, &Operand::position)};
  if (page != nullptr && page->data == nullptr) {
    patch(type, operands, *page);
    return operands.size();
  }
  const TablePage old = page == nullptr ? TablePage() : TablePage(*page, page->bytes());
  size_t bytes = old.bytes_of(0, old.count());
  for (Operand& each : operands) {
    const std::optional<uint32_t> found = old.find(each.position, each.entry.field());
    each.is_there = found.has_value();
    each.index = found ? *found : old.lower_bound(each.position);
    bytes += each.entry.field().size() + each.entry.value().size() + 2 * kMaxVarintBytes;
  }
  const auto changes = [type](const Operand& each) { return changes_page(type, each.is_there); };
  if (std::ranges::none_of(operands, changes)) return operands.size();
  // Names of one position are in no order in a page.
  std::ranges::sort(operands, {}, [](const Operand& each) {
    return std::tuple(each.index, each.is_there, each.position, each.entry.field());
  });

  const bool removes = removes_name(type);
  PageMaker made(bytes);
  uint32_t copied = 0;
  for (const Operand& each : operands) {
    if (!changes(each)) continue;
    made.add(old, copied, each.index);
    copied = each.index + (each.is_there ? 1 : 0);
    if (removes) continue;
    const PageEntry was = each.is_there ? old.entry(each.index) : PageEntry();
    made.add(each.position, edited_entry(type, was, each.entry));
  }
  made.add(old, copied, old.count());
  size_ = size_ + made.page().count() - old.count();
  const size_t replaced = page == nullptr ? 0 : 1, index = index_behind(position) - replaced;
  replace(index, replaced, made.page(), range);
  if (removes && made.page().count() > 0) join_if_small(index);
  return operands.size();
}

// A hold may see the old page, so the new one gets a copy of its excerpt.
void PagedTable::patch(EffectType type, std::span<const Operand> operands, Part& page) {
  HF_ASSERT(page.excerpt != nullptr);  // V5
  std::optional<Excerpt> made;
  for (const Operand& each : operands) {
    const PageName name{each.position, each.entry.field()};
    const std::optional<PageEntry> was = page.excerpt->find(name);
    if (!changes_page(type, was.has_value())) continue;
    if (!made) made = *page.excerpt;
    const PageEntry entry = edited_entry(type, was.value_or(PageEntry()), each.entry);
    made->put(name, removes_name(type) ? std::nullopt : std::optional(entry));
  }
  if (!made) return;
  if (made->base == nullptr) made->base = &page;
  const uint32_t count = made->applied_to({}).count;
  size_ = size_ + count - page.count;
  std::vector<Listed> fresh;
  if (count > 0) divide(std::move(*made), {page.from, page.to}, &fresh);
  replace(index_behind(page.from) - 1, 1, fresh);
}

// Only a neighbour that is in memory is joined (P4), and only when nothing lies between them (P2).
void PagedTable::join_if_small(size_t index) {
  if (table_.data != nullptr || listed_[index].page->size > page_bytes_ / 4) return;
  for (size_t low = std::max<size_t>(index, 1) - 1; low <= index && low + 1 < listed_.size();
       ++low) {
    const Part &first = *listed_[low].page, &second = *listed_[low + 1].page;
    if (first.data == nullptr || second.data == nullptr) continue;
    if (uint64_t{first.size} + second.size > page_bytes_ * 3 / 4) continue;
    PageMaker made(page_bytes_);
    for (const Part* page : {&first, &second}) made.add({*page, page->bytes()}, 0, page->count);
    return replace(low, 2, made.page(), {first.from, second.to});
  }
}

// Puts pages with these entries, if there are any, in the place of `count` pages.
void PagedTable::replace(size_t index, size_t count, const TablePage& entries, Range range) {
  std::vector<Listed> fresh;
  if (entries.count() > 0) divide(entries, 0, entries.count(), range, &fresh);
  replace(index, count, fresh);
}

void PagedTable::replace(size_t index, size_t count, std::span<const Listed> fresh) {
  const auto place = listed_.begin() + static_cast<ptrdiff_t>(index);
  for (const Listed& each : fresh) {
    each.page->edited = count > 0;
    pages_->insert_unwritten(each.page, place == listed_.end() ? nullptr : place->page);
    count_page(*each.page);
  }
  for (const Listed& old : std::span(place, count)) {
    due_.erase({old.page->due_ms, old.page});
    pages_->drop(old.page);
  }
  if (fresh.size() == count) {
    std::ranges::copy(fresh, place);
  } else {
    listed_.insert(listed_.erase(place, place + static_cast<ptrdiff_t>(count)), fresh.begin(),
                   fresh.end());
  }
}

void PagedTable::divide(Excerpt excerpt, Range range, std::vector<Listed>* out) const {
  PartLabel label = excerpt.applied_to({});
  uint32_t border = 0;
  if (auto upper = label.size > page_bytes_ ? excerpt.split(&border) : std::nullopt) {
    HF_ASSERT(range.from < border && border <= range.to);  // P1
    divide(std::move(excerpt), {range.from, border - 1}, out);
    return divide(std::move(*upper), {border, range.to}, out);
  }
  HF_ASSERT(label.count > 0);  // P1
  label.from = range.from;
  label.to = range.to;
  auto* page = new Part();
  static_cast<PartLabel&>(*page) = label;
  page->excerpt = new Excerpt(std::move(excerpt));
  out->push_back({range.from, page});
}

// Names of one position stay together, because a scan cannot stop between them.
void PagedTable::divide(const TablePage& entries, uint32_t first, uint32_t end, Range range,
                        std::vector<Listed>* out) const {
  const uint32_t border = entries.position(first + (end - first) / 2);
  const uint32_t middle = entries.lower_bound(border);
  if (entries.bytes_of(first, end) > page_bytes_ && middle > first) {
    divide(entries, first, middle, {range.from, border - 1}, out);
    return divide(entries, middle, end, {border, range.to}, out);
  }
  Part* page = entries.make_part(first, end);
  page->from = range.from;
  page->to = range.to;
  out->push_back({range.from, page});
}

}  // namespace holdfast
