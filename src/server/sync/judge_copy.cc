// How a RedisSource decides whether a copy may replace the data here: see redis_source.h.
#include <cstdint>

#include "base/log.h"
#include "base/random.h"
#include "resp/client_conn.h"
#include "server/sync/redis_source.h"

namespace holdfast {
namespace {

// Keys, libraries and indexes.
uint64_t count_items(const Keyspace& keyspace) {
  uint64_t items = keyspace.catalog().libraries().size() + keyspace.catalog().indexes().size();
  for (DbId db = 0; db < kDbCount; ++db) items += keyspace.size(db);
  return items;
}

// Estimates the keys that have expired, and wait here only for the source to erase them.
uint64_t count_expired(const Keyspace& keyspace, int64_t now_ms) {
  constexpr uint64_t kSample = 256;
  uint64_t expiring = 0, seen = 0, due = 0;
  for (DbId db = 0; db < kDbCount; ++db) expiring += keyspace.size_with_expiry(db);
  SeededRandom random(now_ms);
  keyspace.sample(kSample, true, random, [&](DbId, const Object& object) {
    ++seen;
    if (object.expire_at_ms() <= now_ms) ++due;
  });
  return seen == 0 ? 0 : expiring * due / seen;
}

}  // namespace

bool RedisSource::has_data() const { return count_items(host_.shards.only()->keyspace()) > 0; }

// A source that has its data from here would send each change back, including the flush before a
// copy. A server can have many addresses, so its IDs decide.
bool RedisSource::refuse_circle() {
  if (!watch_) return false;
  watch_->read({});
  if (!host_.is_named_in(watch_->lineage())) return false;
  stream_->problem = "it is this server, or one of its replicas. Run REPLICAOF NO ONE here";
  log_warning("a copy of the followed server is not loaded", {{"reason", stream_->problem}});
  return true;
}

// This waits for another turn, because the connection is being read now. A circle shows only in the
// answer to INFO, which a small copy can overtake.
void RedisSource::judge_copy(int64_t after_ms) {
  constexpr int64_t kLookMs = 10;
  host_.reactor.run_after(from_ms(after_ms), lifetime_.guard([this, of = client_] {
    if (client_ != of || client() == nullptr) return;
    if (refuse_circle()) return client()->close_now("its server has its data from here");
    if (watch_ && watch_->awaits_first_info()) return judge_copy(kLookMs);
    if (!halt_if_data_is_lost()) set_old_data_aside();
  }));
}

// IDs cannot show a loss by themselves, because a Redis gets a new one at each start. Nor need the
// copy be empty, because clients write as soon as the source is back. The halt is logged, or the
// source would be accepted once they have written enough.
bool RedisSource::halt_if_data_is_lost() {
  const Keyspace& keyspace = host_.shards.only()->keyspace();
  const uint64_t here =
      count_items(keyspace) - count_expired(keyspace, host_.reactor.clock().wall_ms());
  const bool lacks_most = 2 * stream_->received_items < here;
  if (!lacks_most || !stream_->at.came_from_other_than(stream_->received_id)) return false;
  log_warning("the followed server has lost its data, and is followed no more",
              {{"keys_there", stream_->received_items}, {"keys_here", here}});
  client()->close_now("its server has lost its data");
  if (!may_decide()) return true;  // The next copy is judged again.
  Followed next = logged();
  next.halted = true;
  decide(std::move(next), stream_->at.decision, "replicaof");
  look();
  return true;
}

// What a copy replaces may be the last of its kind.
void RedisSource::set_old_data_aside() {
  const auto load = [this](const Status& set_aside) {
    ClientConn* source = client();
    if (source == nullptr) return;
    if (!set_aside.ok()) {
      stream_->problem = "the old data cannot be set aside: " + set_aside.message();
      log_warning("a copy of the followed server is not loaded", {{"reason", stream_->problem}});
      return source->close_now("the old data cannot be set aside");
    }
    stream_->state = SourceStream::State::kCopies;
    host_.reactor.post(lifetime_.guard([this] {
      if (ClientConn* loader = client()) loader->on_readable();
    }));
  };
  if (host_.hooks.set_aside == nullptr) return load({});
  setting_aside_ = host_.hooks.set_aside->begin(*host_.shards.only(), "replaced", load);
}

// A whole copy stays for as long as the log may say that only a part of it is loaded.
void RedisSource::remove_spent_copy() {
  Shard* shard = host_.shards.only();
  if (!incoming_.exists() || shard == nullptr || (client() != nullptr && syncs())) return;
  if (incoming_.whole()) {
    if (!shard->serves() && !shard->shows_committed()) return;
    const Outcomes& outcomes = shard->keyspace().catalog().outcomes();
    const Followed at = Followed::read(outcomes);
    if (at.partial() || at.decided_at(outcomes) > shard->commit_seq()) return;
  }
  incoming_.remove();
}

}  // namespace holdfast
