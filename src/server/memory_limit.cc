// See memory_limit.h.
#include "server/memory_limit.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "base/assert.h"
#include "replica/replica.h"
#include "server/feed/feed_trim.h"
#include "store/parts/in_parts.h"

namespace holdfast {
namespace {

constexpr int64_t kWatchMs = 5;
constexpr int64_t kAmpleWatchMs = 100;
constexpr uint64_t kAmpleBytes = 1 << 30;  // more than a process can fill in that time
constexpr int64_t kUrgentWatchMs = 1;      // when commands wait for evictions
constexpr int64_t kCoolBudgetUs = 1000;
constexpr int64_t kUrgentBudgetUs = 3000;  // when commands wait
constexpr int64_t kEvictBudgetUs = 2000;
constexpr uint64_t kCheckpointShare =
    8;  // of the limit: as much log and changed pages make a checkpoint due
constexpr int64_t kExhaustedMs = 100;  // after nothing was left that could be forgotten
constexpr int64_t kWantedMs = 5000;    // so long a large value stays after it was wanted
constexpr int64_t kFutileMs = 5000;    // between checkpoints that such a value makes futile
constexpr int64_t kShareOutMs = 20;    // between requests to evict
constexpr int64_t kPatienceMs = 1000;  // so long writes wait for other primaries to evict
// So much growth ends the pause of kExhaustedMs, because what was read since can be forgotten.
constexpr uint64_t kReadSinceBytes = 1 << 20;

// What each shard keeps of its log in memory.
uint64_t log_share(uint64_t limit, size_t shards) {
  return std::max<uint64_t>(limit / 64, std::min<size_t>(shards, 4) << 20) / shards;
}
// So much of changed keys and change logs makes a checkpoint due. At the second mark, writers wait.
uint64_t backlog_mark(uint64_t limit) { return std::max<uint64_t>(limit / 64, 1 << 20); }
uint64_t backlog_limit(uint64_t limit) { return std::max<uint64_t>(limit / 24, 4 << 20); }
// From here on values are forgotten, or shards asked to evict, so that commands seldom wait.
uint64_t low_mark(uint64_t limit) { return limit - limit / 16; }
// Indexes may pass the limit by so much, because they take in a write only after it was admitted.
uint64_t index_slack(uint64_t limit) { return limit / 16 + (8 << 20); }
// Keys are erased down to here.
uint64_t evict_mark(uint64_t limit) { return limit - limit / 64; }
// A value of this size is large. None below a megabyte is, as it is read back in no time.
uint64_t large_mark(uint64_t limit) { return std::max<uint64_t>(limit / 4, 1 << 20); }

// A new primary must not be held up, because its clients wait for it.
bool is_replica(const Shard& shard) { return shard.replica()->core().role() != Role::kPrimary; }

// Whether a primary's memory grows although commands that add data wait. Slots may be moving here,
// and a command that removes from a hash or set makes new pages too.
bool grows_anyway(Shard& shard) {
  const PartStore& parts = shard.keyspace().parts();
  if (!shard.serves() || !shard.cold_values().supported()) return false;
  return shard.keyspace().catalog().holdings().part.role == MovePart::kPulls ||
         parts.changed_page_bytes() > parts.share() / kCheckpointShare;
}

// An undo leaves new pages in a value that counts as unchanged, so no checkpoint would write them.
void write_undone_pages(Shard& shard) {
  Keyspace& keyspace = shard.keyspace();
  for (const auto& [db, name] : keyspace.parts().keys_of_changed_pages()) {
    const KeyRef key = keyspace.key(name);
    const Object* object = keyspace.find(db, key);
    if (paged_table(object) == nullptr || !object->has_ref()) continue;
    shard.checkpoint().rewrite(db, key, object->ref());
    shard.checkpoint().start();
  }
}

uint64_t keys_of(Shard& shard) {
  uint64_t keys = 0;
  for (DbId db = 0; db < kDbCount; ++db) keys += shard.keyspace().size(db);
  return keys;
}

}  // namespace

uint64_t default_memory_limit(uint64_t available) {
  constexpr uint64_t kLeast = 8 << 20;
  const uint64_t most = available - available / 16;
  if (most <= most_resident(kLeast)) return kLeast;
  const uint64_t limit = (most - most_resident(0)) / 6 * 5;
  HF_ASSERT(most_resident(limit) <= most);
  return limit;
}

void MemoryLimit::add(Shard& shard) {
  hosted_.push_back(std::make_unique<Hosted>(reactor_, shard));
  const Keyspace& keyspace = shard.keyspace();
  // A start leaves values on the device only if memory is short.
  if (keyspace.cold().count() + keyspace.parts().cold_count() > 0) was_short_ = true;
}

// Once a volatile policy has evicted all that it may, values move to the device as without one.
bool MemoryLimit::policy_has_keys() const {
  using enum EvictionPolicy;
  const EvictionPolicy policy = options_.memory_policy;
  if (policy == kNone || is_default()) return false;
  constexpr std::array kOfAllKeys = {kAllKeysLru, kAllKeysLrm, kAllKeysLfu, kAllKeysRandom};
  return std::ranges::contains(kOfAllKeys, policy) || shards_.any([](Shard& shard) {
    for (DbId db = 0; db < kDbCount; ++db) {
      if (shard.keyspace().size_with_expiry(db) > 0) return true;
    }
    return false;
  });
}

void MemoryLimit::want(const Object& object) {
  const uint64_t size = object.cold() ? object.cold_size().bytes : object.memory();
  if (bytes() == 0 || size < large_mark(bytes())) return;
  const bool has_pages =
      (is_queue(object.type()) && !object.cold()) || paged_table(&object) != nullptr;
  if (has_pages) return;                                   // They can go one by one.
  if (wanted_.bytes > 0 && wanted_.key != object.key()) {  // the one before may go now
    exhausted_ = false;
    for (const auto& hosted : hosted_) {
      hosted->fruitful_round = hosted->shard.keyspace().cold().rounds();
    }
  }
  wanted_ = {std::string(object.key()), size, reactor_.clock().mono()};
}

void MemoryLimit::want_all(const Command& command, std::span<const std::string_view> args, int db) {
  if (evicts() || !can_cool() || !command.reads_values || command.reads_length) return;
  std::vector<FoundKey> keys;
  if (!command.arity_ok(args.size()) || !find_keys(command.spec, args, &keys)) return;
  for (const FoundKey& found : keys) {
    const KeyRef key = shards_.key(args[found.index]);
    Shard* shard = shards_.of_key(db, key);
    const Object* object =
        shard == nullptr ? nullptr : shard->keyspace().find(shards_.physical(db), key);
    if (object == nullptr || object->cold()) continue;
    want(*object);
    cut_into_pages(*shard, shards_.physical(db), key, *object);
  }
}

// A queue that an earlier release wrote whole would be cut by the checkpoint after its next change,
// but that change may be refused for want of memory.
void MemoryLimit::cut_into_pages(Shard& shard, DbId db, const KeyRef& key, const Object& object) {
  const Parts* pages = pages_of(object, shard.keyspace().limits());
  if (pages == nullptr) return;
  if (wanted_.key == key.bytes) wanted_ = {};
  if (pages->home() != nullptr || shard.failed()) return;
  if (object.has_ref()) shard.checkpoint().rewrite(db, key, object.ref());
  shard.checkpoint().start();
  expect_more();
}

void MemoryLimit::expect_more() {
  exhausted_ = false;
  for (const auto& hosted : hosted_) {
    hosted->fruitful_checkpoint = hosted->shard.checkpoint().finished_count();
  }
}

void MemoryLimit::watch() {
  relieve();
  has_looked_ = true;
  if (!is_at_rest_) look_soon();
}

void MemoryLimit::turn_end() {
  if (bytes() > 0 && timer_ == 0 && !has_looked_) {
    if (reactor_.clock().mono() - looked_at_ >= from_ms(is_ample_ ? kAmpleWatchMs : kWatchMs)) {
      watch();
    } else if (!is_ample_) {
      look_soon();
    }
  }
  has_looked_ = false;
}

void MemoryLimit::look_soon() {
  if (bytes() == 0 || timer_ != 0) return;
  timer_ =
      reactor_.run_after(from_ms(over_ && frees_ && evicts() ? kUrgentWatchMs : kWatchMs), [this] {
        timer_ = 0;
        watch();
      });
}

// Gives the bytes that were freed. Each shard gets its share of the work and of the time, whether
// it is served here or a backup: a backup has as many values as its primary.
uint64_t MemoryLimit::cool_values(uint64_t used) {
  const MonoTime now = reactor_.clock().mono();
  if (exhausted_ && now < cool_again_at_ && used < cool_again_bytes_) return 0;
  uint64_t freed = 0;
  bool exhausted = true;
  for (const auto& hosted : hosted_) {
    if (hosted->shard.failed()) continue;
    freed += cool_values(*hosted, used, &exhausted);
  }
  exhausted_ = exhausted;
  cool_again_at_ = now + from_ms(kExhaustedMs);
  cool_again_bytes_ = used + kReadSinceBytes;
  return freed;
}

// False in *exhausted when there may be more.
uint64_t MemoryLimit::cool_values(Hosted& hosted, uint64_t used, bool* exhausted) {
  const uint64_t limit = bytes(), excess = (used - low_mark(limit)) / hosted_.size();
  const int64_t budget_us =
      (used > stretched() ? kUrgentBudgetUs : kCoolBudgetUs) / std::ssize(hosted_);
  // Only readers take memory so far, and they may bring tables in faster than those can be cut.
  const bool can_wait = !far_over_;
  Shard& shard = hosted.shard;
  Keyspace& keyspace = shard.keyspace();
  Checkpoint& checkpoint = shard.checkpoint();
  const uint64_t freed = shard.cold_values().cool(excess, budget_us, [&](DbId db, Object& object) {
    const bool is_wanted = wanted_.bytes > 0 && object.key() == wanted_.key;
    if (!checkpoint.reshapes(db, object, can_wait)) return is_wanted;
    if (is_wanted) wanted_ = {};
    return true;
  });
  if (freed > 0 || checkpoint.has_reshapes()) {
    hosted.fruitful_round = keyspace.cold().rounds();
    hosted.fruitful_checkpoint = checkpoint.finished_count();
  }
  // A checkpoint that began since would have found it. Others may change a backup without end.
  const bool looked = checkpoint.finished_count() >= hosted.fruitful_checkpoint + 2;
  // What those have written is found only by two whole rounds, which take long among many keys.
  const uint64_t finished = checkpoint.finished_count();
  if (std::exchange(hosted.checkpoints, finished) != finished &&
      finished <= hosted.fruitful_checkpoint + 2) {
    hosted.fruitful_round = keyspace.cold().rounds() + 1;
  }
  const bool fruitless = keyspace.cold().rounds() >= hosted.fruitful_round + 2;
  // What was changed since the last checkpoint can only be forgotten after the next one.
  const bool changed = shard.changes_since_checkpoint() > 0;
  const bool much =
      shard.engine().log_bytes_of(shard.id()) + keyspace.parts().changed_page_bytes() >
      limit / kCheckpointShare;
  const bool futile = looked && wanted_.bytes > 0 &&
                      reactor_.clock().wall_ms() - checkpoint.finished_wall_ms() < kFutileMs;
  // A checkpoint covers only what is committed, and the rest may wait long for other members.
  const bool covers_more = shard.commit_seq() > checkpoint.finished_seq();
  if (checkpoint.has_reshapes() || (covers_more && (fruitless || much) && !futile))
    checkpoint.start();
  // Patched pages free their memory without cool(), and only when a checkpoint has caught up.
  const bool has_patches = keyspace.parts().changed_page_bytes() > limit / 64;
  if (has_patches && fruitless && !changed && !checkpoint.running()) write_undone_pages(shard);
  const bool may_find =
      (!looked || has_patches) && (changed || checkpoint.running()) && !checkpoint.is_stuck();
  // The buffers of reads count as data until they have arrived.
  const bool passes = shard.cold_values().frees_soon() || shard.cold_values().fetching() > 0;
  // A copy keeps the old pages of a value that changes, and frees them at its end. That is no help
  // if memory was full without them.
  const bool is_lent = !exhausted_ && shard.brakes().any_copy_goes_on();
  if (!fruitless || may_find || passes || is_lent) *exhausted = false;
  return freed;
}

// A shard that catches up cannot be helped by evictions, which come at the end of its log.
uint64_t MemoryLimit::cool_outdated(uint64_t used) {
  const uint64_t limit = bytes();
  const MonoTime now = reactor_.clock().mono();
  if (used <= limit + limit / 32 || now < cool_again_at_ || !can_cool()) return 0;
  const auto shards = hosted_.size();
  uint64_t freed = 0;
  for (const auto& hosted : hosted_) {
    Shard& shard = hosted->shard;
    const ReplicaCore& core = shard.replica()->core();
    const bool catches_up = !shard.shows_committed() || core.last().seq < core.leader_commit();
    if (shard.failed() || shard.serves() || !catches_up) continue;
    freed += shard.cold_values().cool((used - limit) / shards,
                                      kUrgentBudgetUs / static_cast<int64_t>(shards));
  }
  if (freed == 0) cool_again_at_ = now + from_ms(kExhaustedMs);
  return freed;
}

uint64_t MemoryLimit::evict_keys(uint64_t used) {
  const uint64_t wanted = used - evict_mark(bytes());
  const auto served = shards_.served().size();
  uint64_t freed = 0;
  bool exhausted = true;
  for (const auto& hosted : hosted_) {
    Shard& shard = hosted->shard;
    if (!shard.accepts_writes()) continue;  // evictions are entries, too
    if (shard.wants_pause()) {
      exhausted = false;
      continue;
    }
    freed += evict_keys(*hosted, {.bytes = wanted / served});
    // What FLUSHALL has set aside is about to be freed, so a write waits for that.
    exhausted =
        exhausted && hosted->eviction.exhausted() && shard.keyspace().garbage().count() == 0;
  }
  if (freed > 0) {
    exhausted_ = false;
  } else if (exhausted) {
    exhausted_ = true;
  }
  return freed;
}

uint64_t MemoryLimit::evict_keys(Hosted& hosted, Eviction::Enough enough) {
  const MonoTime start_time = reactor_.clock().mono();
  const uint64_t freed = hosted.eviction.evict(
      options_.memory_policy, enough, reactor_.clock().wall_ms(),
      kEvictBudgetUs / static_cast<int64_t>(shards_.served().size()),
      [&](DbId db, const KeyRef& key) {
        ++front_.stats().evicted_keys;
        if (hosted.owed > 0) --hosted.owed;
        front_.key_event(NotifyClass::kEvicted, "evicted", shards_.logical(db), key.bytes);
      });
  front_.settle_pushes_of(hosted.shard);
  latency_.record("eviction-cycle", reactor_.clock().wall_ms() / 1000,
                  (reactor_.clock().mono() - start_time) / 1ms, options_.latency_threshold_ms);
  return freed;
}

bool MemoryLimit::shares_out() const {
  return evicts() && host_.ask_to_evict && shards_.any([](Shard& s) { return !s.serves(); });
}

void MemoryLimit::share_out(uint64_t used) {
  const uint64_t limit = bytes();
  const MonoTime now = reactor_.clock().mono();
  if (used <= low_mark(limit) || now - shared_out_at_ < from_ms(kShareOutMs)) return;
  shared_out_at_ = now;
  const double fraction = static_cast<double>(used - low_mark(limit)) / static_cast<double>(used);
  for (const auto& hosted : hosted_) {
    Shard& shard = hosted->shard;
    const uint64_t has = keys_of(shard);
    // A shard of a few keys loses one only when writes have to wait.
    const double due = fraction * static_cast<double>(has);
    const auto keys = static_cast<uint64_t>(used > limit ? std::ceil(due) : due);
    if (keys == 0) continue;
    if (shard.serves()) {
      asked_to_evict(shard, {keys, has - keys});
    } else if (shard.shows_committed()) {
      host_.ask_to_evict(shard, {keys, has - keys});
    }
  }
}

void MemoryLimit::asked_to_evict(const Shard& shard, const Evict& evict) {
  for (const auto& hosted : hosted_) {
    if (&hosted->shard != &shard || options_.memory_limit == 0) continue;
    const uint64_t has = keys_of(hosted->shard);
    hosted->owed = std::max(hosted->owed, std::min(evict.keys, has - std::min(has, evict.room)));
  }
}

uint64_t MemoryLimit::evict_owed() {
  uint64_t freed = 0;
  for (const auto& hosted : hosted_) {
    if (hosted->owed == 0) continue;
    if (!evicts() || !hosted->shard.accepts_writes()) {
      hosted->owed = 0;
    } else if (!hosted->shard.wants_pause()) {
      freed += evict_keys(*hosted, {.keys = hosted->owed});
      if (hosted->eviction.exhausted()) hosted->owed = 0;
    }
  }
  return freed;
}

void MemoryLimit::share_among_shards() {
  const uint64_t limit = bytes();
  const bool cools = !policy_has_keys();
  for (const auto& hosted : hosted_) {
    Shard& shard = hosted->shard;
    const uint64_t share = limit / hosted_.size();
    if (is_default() && !(was_short_ && shard.cold_values().supported())) {
      shard.keyspace().parts().set_memory(0, 0);
    } else {
      shard.keyspace().parts().set_memory(limit, share, cools);
    }
    shard.keyspace().parts().set_stuck(over_ && !frees_);
    if (limit == 0 || shard.replica() == nullptr) continue;
    shard.replica()->shrink_log(log_share(limit, hosted_.size()));
    if (is_default() || shard.keyspace().catalog().feeds().empty() || host_.follows()) continue;
    if (!shard.accepts_writes() || shard.wants_pause()) continue;
    // Each shard has a stream of each feed.
    trim_feeds(shard, share, reactor_.clock().wall_ms());
    front_.settle_pushes_of(shard);
  }
}

// Each byte that is not committed, or not on this node's device, is in memory several times.
bool MemoryLimit::commits_lag(const Used& used) const {
  const uint64_t limit = bytes();
  const auto bytes = [](Shard& shard) {
    if (!shard.accepts_writes()) return uint64_t{0};
    return std::max(shard.uncommitted_bytes(), shard.replica()->core().unwritten_bytes());
  };
  return used.all > limit && shards_.sum(bytes) > std::max<uint64_t>(limit / 64, 2 << 20);
}

// A key stays listed after it was evicted, so in a cache only a checkpoint bounds the lists.
// Returns whether writers are to wait for it, which they do not for one that cannot go on.
bool MemoryLimit::shorten_backlog(const Used& used) {
  const uint64_t limit = bytes();
  if (used.all <= limit) return false;
  const uint64_t backlog =
      shards_.sum([](Shard& shard) { return shard.checkpoint().backlog_memory(); });
  if (backlog <= backlog_mark(limit)) return false;
  bool waits = false;
  const bool too_long =
      backlog > backlog_limit(limit) && used.data + backlog > limit + backlog_limit(limit);
  for (const auto& hosted : hosted_) {
    Shard& shard = hosted->shard;
    Checkpoint& checkpoint = shard.checkpoint();
    if (shard.failed() || checkpoint.backlog_memory() < backlog / hosted_.size() / 2) continue;
    if (!checkpoint.running() && shard.commit_seq() > checkpoint.finished_seq()) checkpoint.start();
    if (!too_long || !checkpoint.running() || shard.engine().out_of_space()) continue;
    shard.memory_behind = is_replica(shard) && checkpoint.goes_on();
    waits = waits || shard.accepts_writes();
  }
  return waits;
}

// What these shards take in cannot be refused, and leaves memory only after a checkpoint.
void MemoryLimit::hold_up_shards(uint64_t used, uint64_t freed) {
  constexpr uint64_t kMuchFreed = 256 << 10;  // Less may be only what clients have just read.
  const uint64_t limit = stretched();
  if (limit == 0 || used <= limit + limit / 16 || exhausted_ || evicts()) return;
  for (const auto& hosted : hosted_) {
    Shard& shard = hosted->shard;
    Checkpoint& checkpoint = shard.checkpoint();
    if (!(is_replica(shard) || grows_anyway(shard)) || shard.failed()) continue;
    if (freed < kMuchFreed && shard.commit_seq() > checkpoint.finished_seq()) checkpoint.start();
    if (freed >= kMuchFreed || checkpoint.goes_on()) shard.memory_behind = true;
  }
}

// Other data can usually be evicted or moved to the device. Once it cannot, only small indexes
// grow.
std::optional<uint64_t> MemoryLimit::most_for_indexes() const {
  const uint64_t limit = stretched();
  if (limit == 0 || is_ample_) return std::nullopt;
  return index_slack(limit) + (far_over_ && out_of_memory() ? 0 : limit);
}

// A build must not take the room that is being made for waiting writers. Nor may it outrun the
// checkpoints that show that nothing can be freed.
bool MemoryLimit::stops_builds(uint64_t index_bytes) const {
  constexpr uint64_t kHarmlessBytes = 1 << 20;
  const bool writers_wait = slabs_behind_ || work_behind_ || (makes_room() && can_be_freed());
  if (writers_wait) return index_bytes > kHarmlessBytes;
  return far_over_ && index_bytes > index_slack(bytes());
}

// The room between a limit and its bound on resident memory is for data that comes and goes. Data
// that stays may have it too. What is written on top of that gets a little at a time, because it
// may be able to leave.
void MemoryLimit::stretch(uint64_t used) {
  fixed_bytes_ = can_be_freed() ? std::min(fixed_bytes_, used) : used;
  stretch_ = 0;
  const uint64_t wanted = fixed_bytes_ + bytes() / 16;
  if (!is_default() || wanted <= bytes()) return;
  const uint64_t all = used + most_resident(bytes());
  const uint64_t possible = all - std::min(all, host_.resident());
  stretch_ = std::clamp(possible, bytes(), wanted) - bytes();
}

void MemoryLimit::relieve() {
  const uint64_t limit = bytes();
  for (const auto& hosted : hosted_) hosted->shard.memory_behind = false;
  share_among_shards();
  const Used found = limit > 0 ? host_.used(low_mark(limit)) : Used();
  work_behind_ = shorten_backlog(found) || commits_lag(found);
  uint64_t used = found.data + found.padding;
  is_ample_ = is_default() && found.all + kAmpleBytes < limit;
  if (is_default() && used > limit / 2 && !std::exchange(was_short_, true)) share_among_shards();
  const MonoTime now = looked_at_ = reactor_.clock().mono();
  if (holds_up_writes()) wanted_.at = now;  // a command that waits cannot ask again
  if (now - wanted_.at > from_ms(kWantedMs)) wanted_ = {};
  const uint64_t mark = evicts() ? limit : low_mark(limit);
  const auto serves = [](Shard& shard) { return shard.serves() && !shard.failed(); };
  if (evicts()) used -= std::min(used, cool_outdated(used));
  if (shares_out()) share_out(used);
  uint64_t freed = evict_owed();
  if (used <= limit || freed > 0) helped_at_ = now;
  const bool others_help = shares_out() && now - helped_at_ < from_ms(kPatienceMs);
  if (used <= mark || others_help || !(evicts() ? shards_.any(serves) : can_cool())) {
    expect_more();
  } else {
    freed += evicts() ? evict_keys(used - std::min(freed, used - limit)) : cool_values(used);
  }
  used -= std::min(used, freed);
  stretch(used);
  over_ = limit > 0 && used > stretched();
  // A stretched limit has no room left for padding or slack.
  full_ = over_ && (stretch_ > 0 || used - std::min(used, found.padding) > limit);
  far_over_ = full_ && (stretch_ > 0 || used > limit + index_slack(limit));
  frees_ = freed > 0;
  hold_up_shards(used, freed);
  host_.compact(used);
  const auto has_work = [](const auto& hosted) {
    return hosted->owed > 0 || hosted->shard.memory_behind;
  };
  is_at_rest_ = used <= (shares_out() ? low_mark(limit) : mark) && !frees_ && !holds_up_writes() &&
                std::ranges::none_of(hosted_, has_work);
}

}  // namespace holdfast
