// See preparation.h.
#include "server/request/preparation.h"

#include <algorithm>

#include "base/assert.h"

namespace holdfast {

// Searches come first, because values may leave memory again during a long one. Values that do not
// fit together push each other out, so another round of reads is made only if the last has brought
// at least half of them.
Preparation::State Preparation::step(Needs& needs, bool has_room) {
  constexpr int64_t kCopiesLookMs = 50;
  if (awaited_ > 0) return State::kWaits;
  for (const Met& met : met_) needs.add_kept(*met.command, met.words, met.db);
  for (const Needs::Search& needed : needs.searches) {
    if (search(needed) == State::kWaits) return State::kWaits;
  }
  for (const Needs::Found& found : needs.cold) {
    if (found.object->cold()) memory_.want(*found.object);
  }
  if (!has_room && !needs.cold.empty() && asked_ == kUnasked) return State::kLacksRoom;
  const size_t missing = needs.cold.size() + (needs.blocks ? 1 : 0);
  if (missing > 0 && missing <= asked_ / 2) {
    asked_ = missing;
    fetch(needs);
    if (awaited_ > 0) return State::kWaits;
  }
  return needs.awaits_copies ? wake_after(kCopiesLookMs) : State::kReady;
}

void Preparation::fetch(const Needs& needs) {
  const std::function<void()> arrived = lifetime_.guard([this] {
    HF_ASSERT(awaited_ > 0);
    if (--awaited_ == 0) wake_();
  });
  awaited_ = needs.cold.size();
  for (const Needs::Found& found : needs.cold) {
    if (found.pages.empty()) {
      found.shard->cold_values().fetch(found.db, found.key, *found.object, arrived);
    } else {
      found.shard->keyspace().parts().fetch_all(found.pages, arrived);
    }
  }
  if (needs.blocks && !needs.blocks(arrived)) ++awaited_;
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
  timer_ = reactor_.run_after(ms, [this] {
    timer_ = 0;
    wake_();
  });
  return State::kWaits;
}

// Too much would be forgotten again before it is used. The values on their way are taken to be as
// large as the next one.
void Preparation::read_ahead(const Needs& needs, uint64_t limit) {
  constexpr uint64_t kAheadShare = 16;  // of the limit
  for (const Needs::Found& found : needs.cold) {
    ColdValues& values = found.shard->cold_values();
    if (!found.object->cold() || values.fetching() >= ColdValues::kMaxAhead) continue;
    const uint64_t count =
        1 + needs.shards.sum([](Shard& shard) { return shard.cold_values().fetching(); });
    if (limit == 0 || count * found.object->cold_size().bytes <= limit / kAheadShare) {
      values.fetch(found.db, found.key, *found.object, nullptr);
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

bool Preparation::meet(const Command& command, std::span<const std::string_view> args, int db) {
  Met met{&command, {args.begin(), args.end()}, db};
  if (std::ranges::find(met_, met) != met_.end()) return false;
  HF_ASSERT(may_start_over());
  ++starts_;
  met_.push_back(std::move(met));
  asked_ = kUnasked;
  wake_after(0);
  return true;
}

void Preparation::meet(PartStore& parts, const Part& page) {
  constexpr int64_t kLookMs = 1000;  // Nobody calls back if the shard goes.
  HF_ASSERT(may_start_over());
  const size_t neighbours = (size_t{1} << 2 * starts_++) - 1;
  parts.fetch_all(parts.cold_pages_around(page, neighbours), lifetime_.guard(wake_));
  wake_after(kLookMs);
}

}  // namespace holdfast
