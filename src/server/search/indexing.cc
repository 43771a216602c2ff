// See indexing.h.
#include "server/search/indexing.h"

#include <algorithm>

#include "base/assert.h"
#include "server/memory_limit.h"
#include "server/search/cursors.h"

namespace holdfast {
namespace {

size_t row_room_under(const MemoryLimit& limit) {
  if (limit.bytes() == 0) return search::kMaxRowRoom;
  const uint64_t room = std::max(limit.bytes() / 4, limit.unused_bytes());
  return std::clamp(room, search::kMinRowRoom, search::kMaxRowRoom);
}

}  // namespace

Indexing::Indexing(Reactor& reactor, const MemoryLimit& limit)
    : reactor_(reactor),
      limit_(limit),
      share_(reactor.clock()),
      cursors_(std::make_unique<Cursors>(reactor)) {}

Indexing::~Indexing() = default;

// The limit cannot act on values before they have arrived, so those on their way have a share.
void Indexing::add(Shard& shard, bool packs_vectors) {
  constexpr uint64_t kShareOfLimit = 32;
  const auto on_their_way = std::make_shared<uint64_t>(0);  // bytes
  const auto fetch = [&shard, on_their_way](DbId db, const KeyRef& key, const Object& object,
                                            std::function<void()> done) {
    const uint64_t bytes = object.cold_size().bytes;
    *on_their_way += bytes;
    shard.cold_values().fetch(db, key, object, [on_their_way, bytes, done = std::move(done)] {
      HF_ASSERT(*on_their_way >= bytes);
      *on_their_way -= bytes;
      done();
    });
  };
  const auto has_room = [this, on_their_way] {
    const uint64_t share = limit_.bytes() / kShareOfLimit / hosted_.size();
    return !limit_.makes_room() && (limit_.bytes() == 0 || *on_their_way <= share);
  };
  hosted_.emplace_back(
      &shard, std::make_unique<search::Indexes>(
                  shard.keyspace(), search::ColdReader{fetch, has_room}, headroom_, packs_vectors));
}

void Indexing::remove(const Shard& shard) {
  std::erase_if(hosted_, [&shard](const auto& hosted) { return hosted.first == &shard; });
}

search::Index* Indexing::find(const Shard& shard, std::string_view name) {
  headroom_.row_room = row_room_under(limit_);  // The first index can be used before a turn ends.
  for (const auto& [hosted, indexes] : hosted_) {
    if (hosted == &shard) return indexes->find(name);
  }
  return nullptr;
}

search::Indexes& Indexing::of(const Shard& shard) {
  const auto found = std::ranges::find(hosted_, &shard, [](const auto& one) { return one.first; });
  HF_ASSERT(found != hosted_.end());
  return *found->second;
}

size_t Indexing::memory() const {
  size_t bytes = 0;
  for (const auto& [shard, indexes] : hosted_) bytes += indexes->memory();
  return bytes;
}

std::vector<std::string> Indexing::notes() const {
  constexpr size_t kMaxNotes = 10;
  std::vector<std::string> notes;
  for (const auto& [shard, indexes] : hosted_) {
    if (shard->serves()) indexes->describe_left_out(kMaxNotes, &notes);
  }
  return notes;
}

void Indexing::renew_headroom() {
  headroom_ = {};
  if (const std::optional<uint64_t> most = limit_.most_for_indexes()) {
    const size_t used = memory();
    headroom_ = {*most, limit_.stops_builds(used), row_room_under(limit_)};
    headroom_.take(used);
  }
}

std::function<bool()> Indexing::time_to_catch_up() const {
  constexpr Duration kCatchUpTime = 25ms;
  Clock& clock = reactor_.clock();
  const MonoTime until = clock.mono() + kCatchUpTime - catch_up_time_;
  return [&clock, until] { return clock.mono() < until; };
}

// Searches share the time with the turn's end. So a search that runs out of it leaves its shard
// behind, and meets no new writes in the next turn.
bool Indexing::catch_up(search::Index& index) {
  if (!index.is_behind()) return true;
  const MonoTime began_at = reactor_.clock().mono();
  index.catch_up(time_to_catch_up());
  catch_up_time_ += reactor_.clock().mono() - began_at;
  return !index.is_behind();
}

// The shard at which the time runs out comes last in the next turn, so it can starve no other.
void Indexing::work() {
  const std::function<bool()> has_time = time_to_catch_up();
  catch_up_time_ = {};
  renew_headroom();
  bool ran_out = false, held_up = false;
  for (size_t place = first_, end = first_ + hosted_.size(); place < end; ++place) {
    const auto& [shard, indexes] = hosted_[place % hosted_.size()];
    const bool behind = !indexes->catch_up(has_time);
    held_up = std::exchange(shard->indexes_behind, behind) || held_up;
    if (behind && !std::exchange(ran_out, true)) first_ = (place + 1) % hosted_.size();
  }
  if (ran_out || held_up) reactor_.post([] {});  // for the rest, or for those who have waited
  share_.begin();
  for (size_t idle = 0; idle < hosted_.size();) {
    if (!hosted_[next_++ % hosted_.size()].second->work()) {
      ++idle;
      continue;
    }
    idle = 0;
    if (share_.over()) return reactor_.post([] {});  // another turn, even if no client asks for one
  }
}

}  // namespace holdfast
