// See blocked_keys.h.
#include "server/blocked_keys.h"

#include "base/assert.h"
#include "resp/command.h"
#include "store/types/stream/stream_effects.h"

namespace holdfast {
namespace {

// Whether there may be more in the key than before, or less of what a wait stands on. A stream has
// readers that wait while it is there: what they do to their groups must not wake all the others,
// unless it leaves entries for them to claim.
bool may_end_a_wait(const Effect& effect) {
  switch (effect.type) {
    case EffectType::kRename:
    case EffectType::kPutValue:
    case EffectType::kPutString:
    case EffectType::kWriteRange:
    case EffectType::kListPush:
    case EffectType::kZsetAdd:
    case EffectType::kStreamAdd:
    case EffectType::kStreamGroupDrop:
      return true;
    case EffectType::kStreamClaim:
      return claim_is_backdated(effect.value);
    default:
      return false;
  }
}

}  // namespace

void KeyWait::keep(std::span<const std::string_view> arguments) {
  size_t total = 0;
  for (const std::string_view arg : arguments) total += arg.size();
  bytes.reserve(total);
  args.reserve(arguments.size());
  for (const std::string_view arg : arguments) {
    const size_t at = bytes.size();
    bytes.append(arg);
    args.emplace_back(bytes.data() + at, arg.size());
  }
}

size_t KeyWait::memory() const {
  return sizeof(*this) + bytes.capacity() + args.capacity() * sizeof(std::string_view) +
         places.capacity() * sizeof(BlockedKeys::Place);
}

void BlockedKeys::add(Session& session, KeyWait& wait, int db,
                      std::span<const std::string_view> keys) {
  wait.places.reserve(keys.size());
  for (const std::string_view bytes : keys) {
    auto& entry = registry_.entry(db, shards_.key(bytes));
    Waiters& waiters = entry.second;
    // This session came last: if it is there already, it is at the end.
    if (!waiters.list.empty() && waiters.list.back().session == &session) continue;
    waiters.list.push_back({&session, wait.awaited.type, wait.awaited.or_gone});
    if (wait.awaited.or_gone && waiters.or_gone++ == 0) ++keys_or_gone_;
    wait.places.emplace_back(&entry, std::prev(waiters.list.end()));
  }
  listen_if_needed();
}

void BlockedKeys::remove(KeyWait& wait) {
  for (const Place& place : wait.places) leave(place);
  wait.places.clear();
  drop_alarm(wait);
  if (wait.tag.given()) numbered_.erase({wait.tag.gateway, wait.tag.session, wait.tag.user});
  listen_if_needed();
}

void BlockedKeys::set_number(Session& session, KeyWait& wait, const WriteTag& tag) {
  wait.tag = tag;
  Session*& waiting = numbered_[{tag.gateway, tag.session, tag.user}];
  HF_ASSERT(waiting == nullptr || waiting == &session);
  waiting = &session;
}

Session* BlockedKeys::numbered(const WriteTag& tag) const {
  const auto found = numbered_.find({tag.gateway, tag.session, tag.user});
  return found == numbered_.end() ? nullptr : found->second;
}

void BlockedKeys::leave(const Place& place) {
  const auto& [entry, at] = place;
  Waiters& waiters = entry->second;
  if (at->or_gone && --waiters.or_gone == 0) --keys_or_gone_;
  if (entry == serving_ && at == next_) ++next_;
  waiters.list.erase(at);
  drop_if_unused(entry);
}

void BlockedKeys::drop_if_unused(Registry::value_type* entry) {
  const Waiters& waiters = entry->second;
  if (!waiters.list.empty() || waiters.ready || entry == serving_) return;
  registry_.erase(registry_.find(entry->first));
}

void BlockedKeys::after(Shard& shard, const Effect& effect, bool emptied) {
  switch (effect.type) {
    case EffectType::kFlushDb:
      for (auto& entry : registry_) {
        const bool here = shard.keyspace().physical(entry.first.db) == effect.db &&
                          shards_.of_key(entry.first.db, shards_.key(entry.first.bytes)) == &shard;
        if (here && entry.second.or_gone > 0) mark_ready(entry);
      }
      return;
    case EffectType::kEmpty:
    case EffectType::kEmptyDb:
    case EffectType::kMapDatabases:
      for (auto& entry : registry_) mark_ready(entry);
      return;
    default:
      break;
  }
  const bool gone = emptied || effect.type == EffectType::kErase;
  if (!gone && !may_end_a_wait(effect)) return;
  const int db = shard.keyspace().logical(effect.db);
  const auto found = registry_.find_key(db, effect.key);
  if (found == registry_.end() || (gone && found->second.or_gone == 0)) return;
  mark_ready(*found);
}

void BlockedKeys::look_again(const KeyWait& wait) {
  for (const Place& place : wait.places) mark_ready(*place.first);
}

void BlockedKeys::look_again_at(KeyWait& wait, int64_t at_ms) {
  drop_alarm(wait);
  wait.alarm = alarms_.emplace(at_ms, &wait);
}

void BlockedKeys::look_at_due(int64_t now_ms) {
  while (!alarms_.empty() && alarms_.begin()->first <= now_ms) {
    KeyWait& wait = *alarms_.begin()->second;
    drop_alarm(wait);
    look_again(wait);
  }
}

void BlockedKeys::drop_alarm(KeyWait& wait) {
  if (wait.alarm) alarms_.erase(*wait.alarm);
  wait.alarm.reset();
}

void BlockedKeys::mark_ready(Registry::value_type& entry) {
  if (entry.second.ready) return;
  entry.second.ready = true;
  ready_.push_back(&entry);
}

void BlockedKeys::begin_serving() {
  HF_ASSERT(serving_ == nullptr);
  serving_ = ready_.front();
  ready_.pop_front();
  // What its own clients do to the key may make it ready again.
  serving_->second.ready = false;
  next_ = serving_->second.list.begin();
}

Session* BlockedKeys::next_to_serve() {
  HF_ASSERT(serving_ != nullptr);
  while (next_ != serving_->second.list.end()) {
    const Waiter& waiter = *next_++;
    if (may_go_on(waiter, serving_->first)) return waiter.session;
  }
  Registry::value_type* served = serving_;
  serving_ = nullptr;
  drop_if_unused(served);
  listen_if_needed();
  return nullptr;
}

bool BlockedKeys::may_go_on(const Waiter& waiter, const RegisteredKey& key) const {
  if (waiter.or_gone) return true;
  const KeyRef ref = shards_.key(key.bytes);
  Shard* shard = shards_.of_key(key.db, ref);
  if (shard == nullptr) return false;
  const Object* object = shard->keyspace().find(shard->keyspace().physical(key.db), ref);
  return object != nullptr && object->type() == waiter.type;
}

}  // namespace holdfast
