// See excerpt.h.
#include "store/parts/excerpt.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/assert.h"

namespace holdfast {
namespace {

// 0 stands for never.
int64_t earlier_expiry(int64_t a_ms, int64_t b_ms) {
  return a_ms == 0 || b_ms == 0 ? a_ms + b_ms : std::min(a_ms, b_ms);
}

}  // namespace

void Excerpt::Item::set(std::string_view its_name, const std::optional<PageEntry>& its_entry) {
  const PageEntry taken = its_entry.value_or(PageEntry());
  HF_ASSERT(its_name.size() + taken.value().size() <= INT32_MAX);
  // Most changes leave the text as it is, so the old page and the new one share it.
  std::shared_ptr<char[]> copy = text;
  if (text == nullptr || entry().value() != taken.value()) {
    copy = std::make_shared_for_overwrite<char[]>(its_name.size() + taken.value().size() + 1);
    std::ranges::copy(taken.value(), std::ranges::copy(its_name, copy.get()).out);
  }
  count = its_entry ? 1 : 0;
  bytes = its_entry ? static_cast<uint32_t>(TablePage::bytes_of(taken)) : 0;
  due_ms = taken.expire_at_ms();
  name_size = static_cast<uint32_t>(its_name.size());
  value_size = taken.value().size() & INT32_MAX;
  text = std::move(copy);
}

void Excerpt::Item::add(const TablePage& page, uint32_t first, uint32_t end) {
  count += end - first;
  bytes += static_cast<uint32_t>(page.bytes_of(first, end));
  due_ms = earlier_expiry(due_ms, page.due_ms(first, end));
}

const Excerpt::Item* Excerpt::item_of(const PageName& name) const {
  for (const Item& item : std::ranges::equal_range(items_, name.position, {}, &Item::position)) {
    if (item.text != nullptr && item.name() == name.text) return &item;
  }
  return nullptr;
}

size_t Excerpt::index_of(const PageName& name) const {
  const Item* item = item_of(name);
  HF_ASSERT(item != nullptr);  // V5
  return static_cast<size_t>(item - items_.data());
}

std::optional<PageEntry> Excerpt::find(const PageName& name) const {
  const Item& item = items_[index_of(name)];
  return item.count > 0 ? std::optional(item.entry()) : std::nullopt;
}

uint64_t Excerpt::memory_of(const PageName& name) const { return items_[index_of(name)].memory(); }

void Excerpt::renew(const PageName& name, ExcerptLease lease) {
  items_[index_of(name)].lease = lease;
}

void Excerpt::visit(const std::function<void(const PageEntry&)>& visit) const {
  for (const Item& item : items_) {
    if (item.text != nullptr && item.count > 0) visit(item.entry());
  }
}

// A run begins at each name, and one in the middle, so that the page can be divided there.
void Excerpt::add(const TablePage& page, std::span<const PageName> names) {
  std::vector<Item> all;
  for (const PageName& name : names) {
    if (knows(name)) continue;
    const std::optional<uint32_t> index = page.find(name.position, name.text);
    Item& item = all.emplace_back(Item{.position = name.position});
    item.set(name.text, index ? std::optional(page.entry(*index)) : std::nullopt);
    if (index) item.bytes = static_cast<uint32_t>(page.bytes_of(*index, *index + 1));
  }
  std::erase_if(items_, [](const Item& item) { return item.text == nullptr; });
  std::ranges::move(all, std::back_inserter(items_));
  std::ranges::stable_sort(items_, {}, &Item::position);

  std::set<uint32_t> borders = {page.position(0), page.position(page.count() / 2)};
  for (const Item& item : items_) borders.insert(item.position);
  std::vector<Item> runs;
  uint32_t at = 0;
  for (auto border = borders.begin(); border != borders.end();) {
    Item run{.position = *border};
    for (; at < page.count() && page.position(at) == run.position; ++at) {
      if (!knows({run.position, page.entry(at).field()})) run.add(page, at, at + 1);
    }
    const uint32_t end = ++border == borders.end() ? page.count() : page.lower_bound(*border);
    run.add(page, std::exchange(at, end), end);
    if (run.count > 0) runs.push_back(run);
  }
  all = {};
  all.reserve(items_.size() + runs.size());
  std::ranges::merge(items_, runs, std::back_inserter(all), {}, &Item::position, &Item::position);
  items_ = std::move(all);
}

void Excerpt::put(const PageName& name, const std::optional<PageEntry>& entry) {
  Item& item = items_[index_of(name)];
  item.set(name.text, entry);
  item.is_changed = true;
}

// Names of one position stay together, because a scan cannot stop between them.
std::optional<Excerpt> Excerpt::split(uint32_t* border) {
  const uint64_t all = applied_to({}).size;
  uint64_t below = 0, best_bytes = 0;  // of the smaller side
  size_t best = 0;
  for (size_t i = 1; i < items_.size(); ++i) {
    below += items_[i - 1].bytes;
    const uint64_t smaller = std::min(below, all - below);
    if (items_[i].position == items_[i - 1].position || smaller <= best_bytes) continue;
    best_bytes = smaller;
    best = i;
  }
  if (best == 0) return std::nullopt;
  *border = items_[best].position;
  Excerpt upper;
  upper.base = base;
  upper.items_.assign(items_.begin() + static_cast<ptrdiff_t>(best), items_.end());
  items_.resize(best);
  items_.shrink_to_fit();
  return upper;
}

// A name that is forgotten joins the run in front of it, or begins one.
bool Excerpt::trim(const std::set<ExcerptLease>& leases) {
  const auto is_read = [](const Item& item) { return item.text != nullptr && !item.is_changed; };
  const auto goes = [&](const Item& item) { return is_read(item) && !leases.contains(item.lease); };
  if (std::ranges::any_of(items_, goes)) {
    std::vector<Item> kept;
    for (size_t i = 0; i < items_.size(); ++i) {
      Item& item = items_[i];
      if (goes(item)) item.text = nullptr;
      const bool is_tied = i + 1 < items_.size() && items_[i + 1].position == item.position;
      if (item.text != nullptr || is_tied || kept.empty() || kept.back().text != nullptr) {
        kept.push_back(std::move(item));
        continue;
      }
      kept.back().count += item.count;
      kept.back().bytes += item.bytes;
      kept.back().due_ms = earlier_expiry(kept.back().due_ms, item.due_ms);
    }
    items_ = std::move(kept);
  }
  return std::ranges::any_of(items_, is_read);
}

void Excerpt::settle() {
  base = nullptr;
  for (Item& item : items_) item.is_changed = false;
}

PartLabel Excerpt::applied_to(PartLabel label) const {
  uint64_t bytes = 0;
  label.count = 0;
  label.due_ms = 0;
  for (const Item& item : items_) {
    bytes += item.bytes;
    label.count += item.count;
    label.due_ms = earlier_expiry(label.due_ms, item.due_ms);
  }
  HF_ASSERT(bytes <= UINT32_MAX);
  label.size = static_cast<uint32_t>(bytes);
  return label;
}

uint64_t Excerpt::memory_of_changes() const {
  uint64_t bytes = sizeof(Part) + sizeof(Excerpt);
  for (const Item& item : items_) bytes += item.is_changed ? item.memory() : 0;
  return bytes;
}

std::string Excerpt::rebuild(const PartLabel& label, const TablePage& of_base) const {
  PageMaker made(label.size);
  uint32_t at = of_base.lower_bound(label.from);
  const auto copy_up_to = [&](uint32_t end) { made.add(of_base, std::exchange(at, end), end); };
  for (const Item& item : items_) {
    if (!item.is_changed) continue;
    copy_up_to(std::max(at, of_base.lower_bound(item.position)));
    for (; at < of_base.count() && of_base.position(at) == item.position; ++at) {
      const Item* known = item_of({item.position, of_base.entry(at).field()});
      if (known == nullptr || !known->is_changed) made.add(of_base, at, at + 1);
    }
    if (item.count > 0) made.add(item.position, item.entry());
  }
  copy_up_to(label.to == UINT32_MAX ? of_base.count() : of_base.lower_bound(label.to + 1));
  std::string bytes = made.page().bytes();
  HF_ASSERT(bytes.size() == label.size && TablePage::valid(ObjectType::kHash, label, bytes));  // P5
  return bytes;
}

void ExcerptLeases::trim() {
  if (ended_.empty()) return;
  for (const ExcerptLease lease : std::exchange(ended_, {})) leases_.erase(lease);
  for (Part* page : std::exchange(pages_, {})) trim(*page);
}

void ExcerptLeases::trim(Part& page) {
  if (page.excerpt->trim(leases_)) return watch(page);
  forget(page);
  if (page.excerpt->base == nullptr) delete std::exchange(page.excerpt, nullptr);
}

}  // namespace holdfast
