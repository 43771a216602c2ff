// See admission.h.
#include "server/admission.h"

#include <algorithm>

#include "base/assert.h"
#include "base/mutant.h"
#include "replica/replica.h"

namespace holdfast {

bool Admission::is_paused(const Shard& shard) const {
  return std::ranges::find(paused_, &shard) != paused_.end();
}

// A shard that is not served refuses what comes, or sends it elsewhere.
bool Admission::is_full(const Shard& shard) const {
  if (!shard.serves() || mutant(Mutant::kAdmitAll)) return false;
  const uint64_t gathered = shard.gathered_bytes();
  const uint64_t sent =
      std::max(shard.uncommitted_bytes(), shard.replica()->core().unwritten_bytes());
  return gathered >= backlog_bytes_ / 8 || sent + gathered >= share_bytes_;
}

// A command without keys waits its turn at one shard only. It would hardly find all of them with
// room at the same moment.
Shard* Admission::find_full_log(uint64_t client, const Route& route, bool grows) const {
  const auto holds_up = [&](Shard* shard) {
    if (!shard->serves() || (grows && shard->engine().out_of_space())) return false;
    if (is_paused(*shard)) return true;
    if (client == admitted_) return route.shard != nullptr && is_full(*shard);
    return is_full(*shard) || std::ranges::find(lines_, shard, &Line::shard) != lines_.end();
  };
  if (route.shard != nullptr) return holds_up(route.shard) ? route.shard : nullptr;
  if (route.slot != Route::kNoSlot) return nullptr;
  const auto found = std::ranges::find_if(shards_.all(), holds_up);
  return found == shards_.all().end() ? nullptr : *found;
}

void Admission::enter(uint64_t client, MonoTime since, BlockReason wait, Shard* shard) {
  HF_ASSERT(waits_in_line(wait) && (wait == BlockReason::kLog) == (shard != nullptr));
  auto line = std::ranges::find_if(
      lines_, [&](const Line& each) { return each.wait == wait && each.shard == shard; });
  if (line == lines_.end()) line = lines_.insert(line, {wait, shard});
  line->clients.emplace(since, client);
  has_full_ = has_full_ || wait == BlockReason::kLog;
  awaited_[static_cast<size_t>(wait)] = true;
}

// Writers stay in their shard's line while memory is short, or all would move to the next line.
bool Admission::is_open(const Line& line) const {
  if (line.wait == BlockReason::kTurn) return true;
  if (line.wait == BlockReason::kRoom) return !memory_.makes_room();
  if (line.wait == BlockReason::kReaders) return !clients_.lacks_room_for_replies();
  if (line.wait == BlockReason::kLog && !line.shard->serves()) return true;
  return !memory_.holds_up_writes() &&
         (line.wait == BlockReason::kMemory || !(is_paused(*line.shard) || is_full(*line.shard)));
}

void Admission::run_first(Line& line) {
  const BlockReason wait = line.wait;
  const uint64_t client = line.clients.extract(line.clients.begin()).value().second;
  if (line.clients.empty()) {
    awaited_[static_cast<size_t>(wait)] = false;
    lines_.erase(lines_.begin() + (&line - lines_.data()));
  }
  const uint64_t outer = std::exchange(admitted_, client);
  host_.run(client, wait);
  admitted_ = outer;
}

void Admission::admit() {
  constexpr Duration kLeastTime = 1us;  // The turn ends even if clients only go back into line.
  if (lines_.empty()) return;
  look();
  spent_ = 0s;
  while (spent_ <= kTurnTime) {
    Line* oldest = nullptr;
    for (Line& line : lines_) {
      if (!is_open(line)) continue;
      if (oldest == nullptr || *line.clients.begin() < *oldest->clients.begin()) oldest = &line;
    }
    if (oldest == nullptr) return;
    run_first(*oldest);
    spent_ += kLeastTime;
  }
}

void Admission::admit_while_busy() {
  while (is_awaited(BlockReason::kTurn))
    run_first(*std::ranges::find(lines_, BlockReason::kTurn, &Line::wait));
}

void Admission::turn_end() {
  spent_ = 0s;
  look();
  clients_.look_at_replies(is_awaited(BlockReason::kReaders));
  const auto opens = [this](const Line& line) { return is_open(line); };
  if (std::ranges::any_of(lines_, opens)) reactor_.post([] {});
}

// The shards of a node share its device.
void Admission::look() {
  paused_.clear();
  uint64_t served = 0;
  for (Shard* shard : shards_.all()) {
    served += shard->serves() ? 1 : 0;
    if (shard->serves() && (shard->wants_pause() || shard->indexes_behind))
      paused_.push_back(shard);
  }
  host_.add_busy(&paused_);
  share_bytes_ = backlog_bytes_ / std::clamp<uint64_t>(served, 2, 16);
  if (!std::exchange(was_paused_, !paused_.empty()) && was_paused_) ++stats_.writes_paused;
  has_full_ = was_paused_ || shards_.any([this](const Shard& shard) { return is_full(shard); }) ||
              std::ranges::find(lines_, BlockReason::kLog, &Line::wait) != lines_.end();
}

}  // namespace holdfast
