// See indexing.h.
#include "server/search/indexing.h"

#include <algorithm>

#include "base/assert.h"
#include "server/search/cursors.h"

namespace holdfast {

Indexing::Indexing(Reactor& reactor, std::function<bool()> has_room)
    : reactor_(reactor),
      has_room_(std::move(has_room)),
      share_(reactor.clock()),
      cursors_(std::make_unique<Cursors>(reactor)) {}

Indexing::~Indexing() = default;

void Indexing::add(Shard& shard, bool packs_vectors) {
  const auto fetch = [&shard](DbId db, const KeyRef& key, const Object& object,
                              std::function<void()> done) {
    shard.cold_values().fetch(db, key, object, std::move(done));
  };
  hosted_.emplace_back(&shard,
                       std::make_unique<search::Indexes>(
                           shard.keyspace(), search::ColdReader{fetch, has_room_}, packs_vectors));
}

void Indexing::remove(const Shard& shard) {
  std::erase_if(hosted_, [&shard](const auto& hosted) { return hosted.first == &shard; });
  std::erase(behind_, &shard);
}

search::Index* Indexing::find(const Shard& shard, std::string_view name) {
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

std::function<bool()> Indexing::time_to_catch_up() const {
  constexpr int64_t kCatchUpNs = 25'000'000;
  Clock& clock = reactor_.clock();
  const int64_t until_ns = clock.mono_ns() + kCatchUpNs - caught_up_ns_;
  return [&clock, until_ns] { return clock.mono_ns() < until_ns; };
}

// Searches share the time with the turn's end. So a search that runs out of it leaves its shard
// behind, and meets no new writes in the next turn.
bool Indexing::catch_up(search::Index& index) {
  if (!index.is_behind()) return true;
  const int64_t began_ns = reactor_.clock().mono_ns();
  index.catch_up(time_to_catch_up());
  caught_up_ns_ += reactor_.clock().mono_ns() - began_ns;
  return !index.is_behind();
}

void Indexing::add_busy(std::vector<Shard*>* busy) const {
  for (Shard* shard : behind_) {
    if (shard->serves()) busy->push_back(shard);
  }
}

// The shards that were behind come first, so that no other can keep them waiting.
void Indexing::work() {
  const std::function<bool()> has_time = time_to_catch_up();
  caught_up_ns_ = 0;
  std::erase_if(behind_, [&](const Shard* shard) { return of(*shard).catch_up(has_time); });
  for (const auto& [shard, indexes] : hosted_) {
    if (std::ranges::count(behind_, shard) == 0 && !indexes->catch_up(has_time))
      behind_.push_back(shard);
  }
  if (!behind_.empty()) reactor_.post([] {});
  share_.begin();
  for (size_t idle = 0; idle < hosted_.size();) {
    if (!hosted_[next_++ % hosted_.size()].second->work()) {
      ++idle;
    } else if (share_.over()) {
      return reactor_.post([] {});  // another turn soon, even if no client asks for one
    }
  }
}

}  // namespace holdfast
