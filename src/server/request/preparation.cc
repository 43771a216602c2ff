// See preparation.h.
#include "server/request/preparation.h"

#include <algorithm>

#include "base/assert.h"
#include "replica/transactions/drafts.h"
#include "store/parts/in_parts.h"

namespace holdfast {
namespace {

bool is_on_its_way(const Needs::Found& found) {
  return found.shard->cold_values().is_fetching(*found.object);
}

}  // namespace

Preparation::~Preparation() {
  reactor_.cancel(timer_);
  leave_line();
  if (reads_.bytes() > memory_.bytes() / kShareOfLimit) memory_.expect_more();
}

// Searches come first, because they may take long. Large values that do not fit together push each
// other out, so another round of reads is made only if the last has brought at least half of them.
Preparation::State Preparation::step(Needs& needs, bool has_room) {
  constexpr int64_t kCopiesLookMs = 50;
  constexpr int64_t kLookMs = 1000;  // Nobody calls back if the shard goes.
  if (awaits_reads()) return wake_after(kLookMs);
  if (reads_.excerpts().has_work()) {
    if (!has_turn(UINT64_MAX)) return wake_after(kLookMs);
    reads_.start_excerpts();
    if (awaits_reads()) return wake_after(kLookMs);
  }
  for (const Met& met : met_) needs.add_kept(*met.command, met.words, met.db);
  for (const auto& [db, key] : wholes_) needs.add_copy(db, key);
  for (const Needs::Search& needed : needs.searches) {
    if (search(needed) == State::kWaits) return State::kWaits;
  }
  needs.add_met(met_values_);
  for (const Needs::Found& found : needs.cold) {
    if (found.object->cold()) memory_.want(*found.object);
  }
  if (!has_room && !needs.cold.empty() && asked_ == kUnasked) return State::kLacksRoom;
  const size_t missing =
      needs.cold.size() + (needs.blocks ? 1 : 0) + (needs.takes_turns ? needs.named_pages : 0);
  if (missing > 0 && missing <= asked_ / 2) {
    const bool has_rivals = starts_ > 0 && std::ranges::any_of(needs.cold, is_on_its_way);
    if (!has_turn(has_rivals ? UINT64_MAX : reads_.bytes() + needs.cold_bytes)) {
      return wake_after(kLookMs);
    }
    asked_ = missing;
    fetch(needs);
    if (awaits_reads()) return wake_after(kLookMs);
  }
  if (!needs.awaits_copies) return State::kReady;
  leave_line();
  return wake_after(kCopiesLookMs);
}

// Values that may never be used are kept only within the share, and read only as far as they fit.
void Preparation::fetch(const Needs& needs) {
  uint64_t guessed = 0;
  for (const Needs::Found& found : needs.cold) {
    if (found.is_for_names && needs.takes_turns) continue;
    if (found.is_guess) guessed += bytes_of_value(*found.object);
    if (found.is_guess && guessed > limit() / 2) continue;
    const bool keeps = !found.is_guess || guessed <= limit() / kShareOfLimit;
    if (found.pages.empty()) reads_.add(*found.shard, found.db, *found.object, keeps);
    for (const Part* page : found.pages) reads_.add(*found.shard, *page);
  }
  if (needs.takes_turns) {
    for (const auto& [table, names] : needs.named) reads_.excerpts().add(*table, names);
    reads_.start_excerpts();
  }
  met_values_ = {};
  awaits_blocks_ = needs.blocks && !needs.blocks(lifetime_.guard([this] {
    awaits_blocks_ = false;
    wake_();
  }));
}

bool Preparation::has_turn(uint64_t bytes) {
  if (line_ == nullptr || bytes <= kFewBytes) return true;
  if (std::exchange(line_bytes_, bytes) == 0) line_->push_back(this);
  awaits_turn_ = true;
  give_turns();
  return !awaits_turn_;
}

void Preparation::leave_line() {
  if (std::exchange(line_bytes_, 0) == 0) return;
  line_->erase(std::ranges::find(*line_, this));
  give_turns();
}

// A request that needs more than the share waits until it is the first, and lets others pass.
void Preparation::give_turns() {
  const uint64_t share = memory_.bytes() / kShareOfLimit;
  uint64_t taken = 0;
  for (Preparation* each : *line_) {
    const uint64_t bytes = each == line_->front() ? 0 : each->line_bytes_;
    if (bytes > share) continue;
    taken += bytes;
    if (taken > share) return;
    if (std::exchange(each->awaits_turn_, false) && each != this) each->wake_after(0);
  }
}

Preparation::State Preparation::search(const Needs::Search& needed) {
  constexpr int64_t kLookMs = 100;  // in case the device does not answer
  auto place = std::ranges::find_if(searches_, [&needed](const auto& each) {
    return each->is_for(needed.list, needed.wanted.element);
  });
  if (place == searches_.end()) {
    if (searches_.size() == kMaxSearches) return State::kReady;
    place = searches_.emplace(place);
  }
  ListSearch::State state = ListSearch::State::kDone;
  try {
    state = ListSearch::step(&*place, needed.list, needed.wanted, *needed.limits,
                             lifetime_.guard(wake_));
  } catch (const ValueUnreadable&) {
    place->reset();  // The command will meet the damage itself, and report it.
  }
  if (*place == nullptr) searches_.erase(place);
  if (state == ListSearch::State::kDone) return State::kReady;
  return wake_after(state == ListSearch::State::kGoesOn ? 0 : kLookMs);
}

Preparation::State Preparation::wake_after(int64_t ms) {
  reactor_.cancel(timer_);
  timer_ = reactor_.run_after(from_ms(ms), [this] {
    timer_ = 0;
    wake_();
  });
  return State::kWaits;
}

// Too much would be forgotten again before it is used. The values on their way are taken to be as
// large as the next one.
void Preparation::read_ahead(const Needs& needs, uint64_t limit) {
  for (const Needs::Found& found : needs.cold) {
    ColdValues& values = found.shard->cold_values();
    const auto has_room = [&](uint64_t bytes) {
      const uint64_t count =
          1 + needs.shards.sum([](Shard& shard) { return shard.cold_values().fetching(); });
      return values.fetching() < ColdValues::kMaxAhead &&
             (limit == 0 || count * bytes <= limit / kShareOfLimit);
    };
    if (found.object->cold() && has_room(found.object->cold_size().bytes)) {
      values.fetch(found.db, found.key, *found.object, nullptr);
    }
    if (is_queue(found.object->type())) continue;  // A queue reads ahead by itself.
    for (Part* page : found.pages) {
      if (page->data != nullptr || !has_room(page->size)) continue;
      found.shard->keyspace().parts().fetch_page(*page, nullptr);
    }
  }
}

bool Preparation::serves(const Needs& needs) const {
  bool has_all = needs.cold.empty();
  for (const Needs::Search& needed : needs.searches) {
    const auto made = std::ranges::find_if(searches_, [&needed](const auto& each) {
      return each->is_for(needed.list, needed.wanted.element);
    });
    if (made != searches_.end()) {
      (*made)->mark();
    } else if (ListSearch::is_needed(needed.list, needed.wanted, *needed.limits)) {
      has_all = false;
    }
  }
  return has_all;
}

// Values that do not fit together would be read again for each start.
bool Preparation::meet(const Command& command, const Needs& needs) {
  constexpr uint64_t kBytesOfRead = 128 << 10;  // They take as long as one more read.
  if (!met_.insert({{needs.args.begin(), needs.args.end()}, needs.db, &command}).second) {
    return false;
  }
  met_bytes_ += needs.takes_turns ? needs.cold_bytes - needs.named_page_bytes + needs.excerpt_bytes
                                  : needs.cold_bytes;
  if (!may_start_over() && met_bytes_ > limit() / 2) return false;
  const uint64_t reads = std::max<uint64_t>(needs.cold.size(), 1) + needs.cold_bytes / kBytesOfRead;
  const bool starts_over = widen(needs) || reads > reads_left_;
  reads_left_ -= starts_over ? 0 : reads;
  if (starts_over) start_over();
  return starts_over;
}

// A script that keeps missing pages of one hash or set gets all of them, if those are not too many.
// Returns whether this command has made it so.
bool Preparation::widen(const Needs& needs) {
  constexpr uint64_t kFewMisses = 4, kPagesPerMiss = 64;
  bool widens = false;
  for (const Needs::Found& found : needs.cold) {
    const PagedTable* table = paged_table(found.object);
    if (table == nullptr || met_bytes_ + table->pages().bytes() > limit() / 2) continue;
    const std::pair key(needs.db, std::string(found.key.bytes));
    const uint64_t misses = ++misses_[key];
    if (misses < std::max(kFewMisses, table->pages().count() / kPagesPerMiss)) continue;
    if (!wholes_.insert(key).second) continue;
    met_bytes_ += table->pages().bytes();
    widens = true;
  }
  return widens;
}

void Preparation::meet(ValuesAreCold values) {
  met_values_ = std::move(values);
  start_over();
}

void Preparation::meet(Shard& shard, const PageIsCold& cold) {
  HF_ASSERT(may_start_over());
  if (!cold.draws.empty()) {
    reads_.excerpts().add(*cold.page->owner->table, cold.draws);
    return ++draws_met_ <= kMaxDrawsMet ? look_again() : start_over();
  }
  if (cold.due_by_ms != 0) {
    // More fields become due meanwhile, so each start looks four times as far ahead as the last.
    constexpr int64_t kAheadMs = 100;
    const PagedTable& table = *cold.page->owner->table;
    const int64_t until_ms = cold.due_by_ms + (kAheadMs << 2 * starts_);
    reads_.excerpts().count_due(table,
                                cold.needed.empty() ? table.due_pages(until_ms) : cold.needed,
                                cold.due_by_ms, until_ms);
    return start_over();
  }
  const size_t neighbours = (size_t{1} << 2 * starts_) - 1;
  const std::vector<Part*> pages =
      cold.needed.empty() ? shard.keyspace().parts().cold_pages_around(*cold.page, neighbours)
                          : cold.needed;
  for (const Part* each : pages) reads_.add(shard, *each);
  start_over();
}

// The reads grow by a share too, so that all runs together cost a bounded multiple of the last.
void Preparation::start_over() {
  if (++starts_ >= kMaxStarts) reads_per_run_ += 1 + reads_per_run_ / 64;
  look_again();
}

void Preparation::look_again() {
  reads_left_ = reads_per_run_;
  asked_ = kUnasked;
  wake_after(0);
}

}  // namespace holdfast
