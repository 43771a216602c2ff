// PagedTable: the fields of a hash that are due.
#include <algorithm>
#include <ranges>

#include "store/parts/paged_table.h"
#include "store/parts/part_store.h"
#include "store/types/hash_table.h"

namespace holdfast {

int64_t PagedTable::next_expiry_ms() const {
  const HashTable* rest = uncut_hash();
  return std::min(due_.empty() ? INT64_MAX : due_.begin()->first.first,
                  rest == nullptr ? INT64_MAX : rest->next_expiry_ms());
}

void PagedTable::visit_due(int64_t now_ms, uint32_t limit, const Visit& visit) const {
  if (const HashTable* rest = uncut_hash()) {
    rest->visit_due(now_ms, limit, [&](const HashEntry* entry) {
      --limit;
      visit({entry->field(), entry->value(), entry->expire_at_ms()});
    });
  }
  const auto visit_if_due = [&](const PageEntry& entry) {
    if (limit == 0 || entry.expire_at_ms() == 0 || entry.expire_at_ms() > now_ms) return;
    --limit;
    visit(entry);
  };
  for (const auto& [due_ms, page] : due_ | std::views::keys) {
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
  for (const auto& [due_ms, page] : due_ | std::views::keys) {
    if (due_ms > now_ms || bytes >= kMaxBytes) break;
    if (page->data == nullptr) bytes += cold.emplace_back(page)->size;
  }
  return cold;
}

std::vector<Part*> PagedTable::due_pages(int64_t now_ms) const {
  std::vector<Part*> pages;
  for (const auto& [due_ms, page] : due_ | std::views::keys) {
    if (due_ms > now_ms) break;
    pages.push_back(page);
  }
  return pages;
}

uint64_t PagedTable::count_uncut_due(int64_t now_ms) const {
  uint64_t count = 0;
  if (const HashTable* rest = uncut_hash()) {
    rest->visit_due(now_ms, UINT32_MAX, [&count](const HashEntry*) { ++count; });
  }
  return count;
}

uint32_t PagedTable::count_due(Part& page, DueCounts& counts, int64_t now_ms) const {
  if (const std::optional<uint32_t> known = counts.at(now_ms)) return *known;
  if (page.data == nullptr && pages_->store() != nullptr && pages_->store()->defers_reads()) {
    throw PageIsCold{.page = &page, .due_by_ms = now_ms};
  }
  const std::string bytes = page.data == nullptr ? pages_->read(page) : std::string();
  counts = {{page, bytes.empty() ? page.bytes() : bytes}, now_ms};
  return counts.at(now_ms).value_or(0);
}

uint64_t PagedTable::count_due(int64_t now_ms) {
  uint64_t count = count_uncut_due(now_ms);
  for (auto& [due, counts] : due_) {
    if (due.first > now_ms) break;
    count += count_due(*due.second, counts, now_ms);
  }
  return count;
}

// One page usually tells. If the first has no live field, probably none has.
bool PagedTable::has_live_field(int64_t now_ms) {
  if (due_.size() < listed_.size() || (!due_.empty() && due_.rbegin()->first.first > now_ms))
    return true;
  uint64_t in_pages = 0;
  // The page whose first field expires last is the likeliest to have a live one.
  for (auto& [due, counts] : due_ | std::views::reverse) {
    Part& page = *due.second;
    try {
      if (count_due(page, counts, now_ms) < page.count) return true;
    } catch (PageIsCold& cold) {
      if (in_pages == 0) cold.needed = {&page};
      throw;
    }
    in_pages += page.count;
  }
  return in_pages + count_uncut_due(now_ms) < size_;
}

}  // namespace holdfast
