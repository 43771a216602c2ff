// PagedTable: the fields of a hash that are due.
#include <algorithm>
#include <ranges>

#include "store/parts/paged_table.h"
#include "store/types/hash_table.h"

namespace holdfast {

int64_t PagedTable::next_expiry_ms() const {
  const HashTable* rest = uncut_hash();
  return std::min(due_.empty() ? INT64_MAX : due_.begin()->first,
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

}  // namespace holdfast
