// See index_call.h.
#include "server/commands/documents/index_call.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "server/commands/arguments.h"
#include "server/commands/documents/search_replies.h"
#include "server/server.h"

namespace holdfast {
namespace {

constexpr Duration kIndexSlice = 500us;
constexpr size_t kExpiredInStep = 128, kHiddenBytesInStep = 256 << 10;

// While writers wait for memory to be freed, so does a build.
bool lacks_memory_for_good(const CommandContext& c, const search::Index& index) {
  return index.lacks_memory() && !c.server.memory().holds_up_writes();
}

}  // namespace

std::optional<Within> begin_on_indexes(CommandContext& c, bool directly) {
  if (c.server.shards().in_cluster() && c.within == nullptr && !directly) {
    c.fail(
        "ERR an index spans all shards of a cluster: send this command to a gateway, and outside "
        "of scripts");
    return std::nullopt;
  }
  std::optional<Within> within = begin_within(c);
  if (!within) return std::nullopt;
  for (Shard* shard : within->shards) c.observe(*shard, shard->keyspace().catalog().indexes_at());
  return within;
}

bool may_use_index(CommandContext& c, const search::Definition& index, uint16_t key_flags) {
  const AclUser& user = *c.client.user;
  for (const std::string& prefix : index.shortest_prefixes) {
    if (user.unrestricted() || user.check_with_prefix(c.command, c.args, prefix, key_flags, 0))
      continue;
    return refuse(c, fmt::format("NOPERM User {} may not {} all keys of this index, which match {}",
                                 user.name(), (key_flags & kKeyDelete) != 0 ? "write" : "read",
                                 search::shown(prefix + '*')));
  }
  return true;
}

void reply_timeout(CommandContext& c, const IndexCall& call) {
  double built = 1;
  for (const search::Source& source : call.sources()) {
    if (lacks_memory_for_good(c, *source.index))
      return c.fail("OOM memory.limit has no room for the index; raise it, or drop an index");
    built = std::min(built, source.index->built());
  }
  if (built == 1) return c.fail(search::Request::kTimedOut);
  c.fail(fmt::format("ERR the index is still being built ({:.0f}% is done): try again soon",
                     100 * built));
}

// The progress in a session is that of the request at hand.
IndexCall::IndexCall(CommandContext& c, int64_t timeout_ms)
    : c_(c),
      clock_(c.server.clock()),
      timeout_ms_(timeout_ms),
      began_at_(clock_.mono()),
      progress_(static_cast<IndexProgress*>(c.origin.request.progress.release())) {
  if (progress_ != nullptr) return;
  progress_ = std::make_unique<IndexProgress>();
  progress_->began_at = began_at_;
}

bool IndexCall::open(const std::function<std::string()>& missing, uint16_t key_flags) {
  if (c_.client.settings.db != 0) return refuse(c_, "ERR indexes cover only database 0: SELECT it");
  std::optional<Within> within = begin_on_indexes(c_);
  if (!within) return false;
  shards_ = std::move(within->shards);
  if (within->hold != nullptr) progress_->hold = std::move(within->hold);
  for (const Shard* shard : shards_) {
    search::Index* index = c_.server.indexing().find(*shard, c_.args[1]);
    if (index == nullptr) return refuse(c_, missing());
    if (!sources_.empty() && index->definition()->words != sources_[0].index->definition()->words) {
      return refuse(c_, kIndexesDiffer);
    }
    std::shared_ptr<SlotSet> slots;
    if (c_.server.shards().in_cluster()) slots = std::make_shared<SlotSet>();
    for (const SlotId slot : within->slots) {
      if (slots != nullptr && c_.server.shards().of_slot(slot) == shard) slots->set(slot);
    }
    sources_.push_back({index, std::move(slots)});
  }
  began_at_ = clock_.mono();  // Going through the slots must not use up the slice.
  return may_use_index(c_, *sources_[0].index->definition(), key_flags);
}

Shard& IndexCall::shard_of(const search::Index& index) const {
  const auto found = std::ranges::find(sources_, &index, &search::Source::index);
  return *shards_[static_cast<size_t>(found - sources_.begin())];
}

void IndexCall::observe() {
  if (mutant(Mutant::kSearchUncommitted)) return;
  for (size_t i = 0; i < shards_.size(); ++i)
    c_.observe_database(*shards_[i], sources_[i].index->db());
}

// --- time ---

void IndexCall::check_time() const {
  if (clock_.mono() - progress_->began_at > from_ms(timeout_ms_)) throw TimedOut();
}

// In the simulation, work takes no time. There a call gets one more step after each pause, so that
// it meets the writes of others and yet comes to an end.
bool IndexCall::pauses() {
  check_time();
  const Duration took = clock_.mono() - began_at_;
  const bool over = took == 0s ? ++steps_ > progress_->pauses + 1 : took >= kIndexSlice;
  if (!over || !may_pause()) return false;
  pause_in_line(took == 0s ? 1 : 0);
  return true;
}

void IndexCall::pause_in_line(int64_t least_ms) {
  std::optional<PlaceInLine>& place = progress_->place;
  if (!place) place.emplace(c_.server.indexing().paused_calls, c_.origin.waker());
  const int64_t left_ms = timeout_ms_ - (clock_.mono() - progress_->began_at) / 1ms;
  const int64_t rest_ms = 8 * kIndexSlice * (place->length() - 1) / 1ms;
  pause(!place->is_first() ? std::min(rest_ms, left_ms + 1) : least_ms);
}

void IndexCall::pause_for_device() {
  progress_->place.reset();
  pause(1);
}

void IndexCall::pause(int64_t ms) {
  ++progress_->pauses;
  c_.repeat(std::move(progress_), ms);
}

// --- the indexes ---

bool IndexCall::catch_up(search::Index& index) {
  if (!may_pause()) index.catch_up([] { return true; });
  if (c_.server.indexing().catch_up(index)) return true;
  check_time();
  pause_in_line(0);
  return false;
}

bool IndexCall::catch_up() {
  return std::ranges::all_of(
      sources_, [this](const search::Source& source) { return catch_up(*source.index); });
}

bool IndexCall::complete(search::Index& index) {
  if (!catch_up(index)) return false;
  if (!index.complete() && c_.stands_in()) throw AskPrimary{};  // Its index may be there by now.
  if (!index.complete()) progress_->hold = nullptr;  // No transaction is to wait for a build.
  // No turn ends within a transaction, so the indexes that it builds and drops would pile up.
  if (!may_pause() && !index.complete()) c_.server.indexing().of(shard_of(index)).free_dropped();
  while (!index.complete() && !mutant(Mutant::kSearchWhileBuilding)) {
    index.read_awaited(!may_pause());
    if (index.complete()) break;
    if (index.lacks_memory()) c_.server.indexing().renew_headroom();
    if (lacks_memory_for_good(c_, index)) throw TimedOut();
    if (!index.work()) {
      if (!may_pause()) throw TimedOut();  // Only a later turn could let the index go on.
      check_time();
      pause_for_device();
      return false;
    }
    if (pauses()) return false;
  }
  return true;
}

// Returns how many keys have changed. Where nothing may be erased, as at a standby, the search
// leaves out expired keys, and the index hides expired fields. That may add segments.
size_t IndexCall::erase_due(const search::Source& source) {
  search::Index& index = *source.index;
  c_.bind_all(shard_of(index));
  size_t changed = 0, hidden_bytes = 0;
  std::vector<std::string> cold;
  for (size_t i = 0, count = index.segments().size(); i < count; ++i) {
    search::Segment* segment = index.segments()[i].get();
    for (const search::Row row : segment->due_rows(c_.now_ms)) {
      if (source.slots != nullptr && !(*source.slots)[segment->slot(row)]) continue;
      const size_t before = c_.shard().entry_bytes();
      const KeyRef key = c_.keyspace().key(segment->key(row)->name());
      const Object* object = c_.keyspace().find(index.db(), key);
      if (object != nullptr && object->cold() && may_pause() &&
          !segment->has_expired(row, c_.now_ms)) {
        if (cold.size() < kExpiredInStep) cold.emplace_back(key.bytes);
        continue;
      }
      c_.expire(index.db(), key);
      if (c_.shard().entry_bytes() == before) {
        if (segment->has_expired(row, c_.now_ms)) continue;
        hidden_bytes += index.hide_due_fields(segment->key(row)->name(), c_.now_ms);
      }
      if (++changed == kExpiredInStep || hidden_bytes >= kHiddenBytesInStep) return changed;
    }
  }
  // The index fetches cold hashes in the background, for the next step. They come last, or those
  // that have arrived would leave memory again before their turn.
  for (const std::string& key : cold) {
    ++changed;
    hidden_bytes += index.hide_due_fields(key, c_.now_ms);
    if (hidden_bytes >= kHiddenBytesInStep) break;
  }
  return changed;
}

bool IndexCall::bring_up_to_date() {
  for (const search::Source& source : sources_) {
    source.index->reveal_fields(c_.now_ms);
    while (true) {
      if (!complete(*source.index)) return false;
      if (mutant(Mutant::kShowExpired) || erase_due(source) == 0) break;
      if (pauses()) return false;
    }
  }
  return true;
}

}  // namespace holdfast
