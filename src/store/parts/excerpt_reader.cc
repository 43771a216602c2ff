// See excerpt_reader.h.
#include "store/parts/excerpt_reader.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "store/parts/part_store.h"

namespace holdfast {

ExcerptReader::~ExcerptReader() {
  for (TableRead& source : sources_) {
    if (source.pages->store() != nullptr) source.pages->leases().end(source.lease);
    PagedTable* table = source.pages->table;
    if (arrived_ && table != nullptr && table->drawn_lease_ == source.lease) table->forget_drawn();
    Parts::let_go(std::move(source.pages));
  }
}

size_t ExcerptReader::source_of(const PagedTable& table) {
  Parts& pages = table.pages();
  const auto [place, is_new] = places_.try_emplace(&pages, sources_.size());
  if (is_new) {
    const ExcerptLease lease = pages.store() == nullptr ? 0 : pages.leases().begin();
    sources_.push_back({pages.shared_from_this(), lease});
  }
  return place->second;
}

void ExcerptReader::add(const PagedTable& table, std::span<const std::string_view> names) {
  const size_t source = source_of(table);
  for (const std::string_view name : names) {
    wanted_.push_back({source, table.position_of(name), std::nullopt, std::string(name)});
  }
}

void ExcerptReader::add(const PagedTable& table, std::span<const PageDraw> draws) {
  const size_t source = source_of(table);
  for (const PageDraw& draw : draws) wanted_.push_back({source, draw.position, draw.chance});
}

void ExcerptReader::count_due(const PagedTable& table, std::span<Part* const> pages, int64_t now_ms,
                              int64_t until_ms) {
  HF_ASSERT(0 < now_ms && now_ms <= until_ms);
  const size_t source = source_of(table);
  for (const Part* page : pages)
    wanted_.push_back({source, page->from, std::nullopt, {}, now_ms, until_ms});
}

// A shard that goes drops the callbacks of its reads.
bool ExcerptReader::under_way() const {
  return fetching_bytes_ > 0 && std::ranges::any_of(sources_, [](const TableRead& source) {
           return source.fetching > 0 && source.pages->store() != nullptr;
         });
}

// Null: none of the page's fields expires.
DueCounts* ExcerptReader::counts_of(Part& page) {
  auto& due = page.owner->table->due_;
  const auto found = due.find({page.due_ms, &page});
  return found == due.end() ? nullptr : &found->second;
}

bool ExcerptReader::are_at_hand(Part& page, const Group& group) {
  return std::ranges::all_of(group, [&page](const Wanted& one) {
    if (one.now_ms != 0) {
      const DueCounts* counts = counts_of(page);
      return counts == nullptr || counts->end_ms() > one.until_ms;
    }
    return !one.chance && is_at_hand(page, {one.position, one.name});
  });
}

// Null: the value is gone, or has no page there.
Part* ExcerptReader::page_of(const Wanted& wanted) const {
  const Parts& pages = *sources_[wanted.source].pages;
  const bool is_gone = pages.table == nullptr || pages.store() == nullptr;
  return is_gone ? nullptr : pages.table->listed_page(wanted.position);
}

// Takes what is wanted of the next page off the list. Null: nothing is left.
Part* ExcerptReader::take_group(Group* group) {
  group->clear();
  while (!wanted_.empty() && page_of(wanted_.front()) == nullptr) wanted_.pop_front();
  if (wanted_.empty()) return nullptr;
  Part* page = page_of(wanted_.front());
  const size_t source = wanted_.front().source;
  while (!wanted_.empty() && wanted_.front().source == source &&
         page->from <= wanted_.front().position && wanted_.front().position <= page->to) {
    group->push_back(std::move(wanted_.front()));
    wanted_.pop_front();
  }
  return page;
}

void ExcerptReader::sort() {
  std::ranges::stable_sort(wanted_, {},
                           [](const Wanted& one) { return std::pair(one.source, one.position); });
}

void ExcerptReader::start() {
  sort();
  go_on();
}

// A page that is in memory gets an excerpt too, because it may leave before the last has come.
void ExcerptReader::go_on() {
  Group group;
  while (fetching_bytes_ < kAheadBytes || !under_way()) {
    Part* page = take_group(&group);
    if (page == nullptr) break;
    if (!page->owner->store()->has_room(bytes_)) {
      wanted_.clear();
    } else if (page->data != nullptr) {
      take(*page, page->bytes(), group);
    } else if (are_at_hand(*page, group)) {
      take(*page, {}, group);
    } else if (page->owner->store()->find_cold_page(page->ref) != nullptr) {
      fetch(*page, std::move(group));
    }
  }
  if (!under_way()) hand_over_draws();
}

// A value that fits well keeps its pages too, or it would be read again for each command. A page
// that is only counted is not kept, because the request would delete its fields and need the next
// one.
void ExcerptReader::fetch(const Part& page, Group group) {
  ++sources_[group.front().source].fetching;
  fetching_bytes_ += page.size;
  auto arrived = [this, ref = page.ref, label = static_cast<const PartLabel&>(page),
                  group = std::move(group)](const Result<std::string>& bytes) {
    --sources_[group.front().source].fetching;
    fetching_bytes_ -= label.size;
    Part* found = page_of(group.front());
    if (found == nullptr || found->ref != ref || label != *found) {
      wanted_.insert(wanted_.begin(), group.begin(), group.end());  // It has changed on its way.
    } else if (bytes.ok()) {
      take(*found, bytes.value(), group);
      const Parts& pages = *found->owner;
      const bool keeps = group.front().now_ms == 0 && pages.store()->has_room(4 * pages.bytes());
      if (keeps) pages.keep(*found, bytes.value());
    }
    go_on();
    arrived_();
  };
  page.owner->store()->fetch(page, lifetime_.guard(std::move(arrived)));
}

void ExcerptReader::read_on_the_spot() {
  sort();
  Group group;
  while (Part* page = take_group(&group)) {
    if (are_at_hand(*page, group)) continue;
    take(*page, page->data != nullptr ? std::string(page->bytes()) : page->owner->read(*page),
         group);
    page->owner->expect_room_for_load(bytes_);
  }
  hand_over_draws();
}

// `bytes` may be empty if all that is wanted of the page is at hand.
void ExcerptReader::take(Part& page, std::string_view bytes, const Group& group) {
  TableRead& source = sources_[group.front().source];
  const TablePage entries = bytes.empty() ? TablePage() : TablePage(page, bytes);
  std::vector<PageName> names;
  for (const Wanted& one : group) {
    if (one.now_ms != 0) {
      DueCounts* counts = bytes.empty() ? nullptr : counts_of(page);
      if (counts != nullptr) *counts = {entries, one.now_ms};
      continue;
    }
    if (!one.chance) {
      names.push_back({one.position, one.name});
      continue;
    }
    const auto index = static_cast<uint32_t>(uint64_t{*one.chance} * page.count >> 32);
    names.push_back({entries.position(index), entries.entry(index).field()});
    source.drawn.push_back(source.pages->table->hash_of_name(names.back().text));
  }
  if (names.empty()) return;
  std::ranges::sort(names);
  names.erase(std::ranges::unique(names).begin(), names.end());
  if (page.excerpt == nullptr) page.excerpt = new Excerpt();
  source.pages->leases().watch(page);
  Excerpt& excerpt = *page.excerpt;
  std::vector<PageName> fresh;
  for (const PageName& name : names) {
    if (!excerpt.knows(name)) fresh.push_back(name);
  }
  if (!fresh.empty()) excerpt.add(entries, fresh);
  HF_ASSERT(excerpt.applied_to(page) == page);  // P5
  for (const PageName& name : fresh) bytes_ += excerpt.memory_of(name);
  for (const PageName& name : names) excerpt.renew(name, source.lease);
}

void ExcerptReader::hand_over_draws() {
  for (const TableRead& source : sources_) {
    PagedTable* table = source.pages->table;
    if (table == nullptr || source.drawn.empty()) continue;
    table->drawn_ = source.drawn;
    table->drawn_lease_ = source.lease;
  }
}

}  // namespace holdfast
