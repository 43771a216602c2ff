// See cursors.h.
#include "server/search/cursors.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace holdfast {

Cursors::~Cursors() {
  for (const auto& [id, held] : by_id_) reactor_.cancel(held.timer);
}

size_t Cursors::count_of(std::string_view index) const {
  return std::ranges::count_if(
      by_id_, [index](const auto& each) { return each.second.cursor.index == index; });
}

bool Cursors::has_room(std::string_view index, const search::Table& table) const {
  return count_of(index) < kMostOfIndex && bytes_ + table.rows.size() <= kMostBytes;
}

void Cursors::add(uint64_t id, Cursor cursor) {
  cursor.table.rows.shrink_to_fit();
  bytes_ += cursor.table.rows.size();
  const auto [place, is_new] = by_id_.try_emplace(id, std::move(cursor));
  HF_ASSERT(is_new && bytes_ <= kMostBytes);
  start_timer(id, place->second);
}

void Cursors::start_timer(uint64_t id, Held& held) {
  held.timer = reactor_.run_after(from_ms(held.cursor.options.idle_ms), [this, id] { erase(id); });
}

Cursor* Cursors::use(uint64_t id, const std::shared_ptr<const bool>& identity,
                     std::string_view user) {
  const auto found = by_id_.find(id);
  if (found == by_id_.end()) return nullptr;
  Cursor& cursor = found->second.cursor;
  if (cursor.user != user || cursor.identity != identity) return nullptr;
  reactor_.cancel(found->second.timer);
  start_timer(id, found->second);
  return &cursor;
}

void Cursors::erase(uint64_t id) {
  const auto found = by_id_.find(id);
  HF_ASSERT(found != by_id_.end());
  reactor_.cancel(found->second.timer);
  bytes_ -= found->second.cursor.table.rows.size();
  by_id_.erase(found);
}

void Cursors::erase_if(const std::function<bool(const Cursor&)>& goes) {
  for (auto next = by_id_.begin(); next != by_id_.end();) {
    const auto& [id, held] = *next++;
    if (goes(held.cursor)) erase(id);
  }
}

void Cursors::erase_of(std::string_view index) {
  erase_if([index](const Cursor& cursor) { return cursor.index == index; });
}

void Cursors::erase_orphans() {
  erase_if([](const Cursor& cursor) { return !*cursor.identity; });
}

}  // namespace holdfast
