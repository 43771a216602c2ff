// See awaiters.h.
#include "server/gateways/awaiters.h"

#include "store/collection_type.h"
#include "store/types/stream/stream.h"

namespace holdfast {

bool Awaiters::is_ready(const AwaitedKey& awaited) const {
  const KeyRef key = shards_.key(awaited.key);
  Shard* shard = shards_.serving(key.slot);
  if (shard == nullptr) return true;
  const Object* object = shard->keyspace().find(shard->keyspace().physical(0), key);
  const std::string_view condition = awaited.condition;
  if (object == nullptr) return condition.starts_with('@');
  if (condition.size() < 2 || object->type() != ObjectType::kStream || object->cold()) return true;
  const Stream& stream = Stream::of(*object);
  StreamId seen;
  if (condition.starts_with('@')) {
    const StreamGroup* group = stream.group(condition.substr(1));
    if (group == nullptr) return true;
    seen = group->last_id;
  } else if (!parse_stream_id(condition.substr(1), 0, &seen)) {
    return true;
  }
  return stream.length() > 0 && stream.top_id() > seen;
}

void Awaiters::add(uint64_t session, const std::vector<AwaitedKey>& keys) {
  for (const AwaitedKey& awaited : keys) {
    auto& entry = registry_.entry(0, shards_.key(awaited.key));
    entry.second.push_back({session, awaited.condition});
    places_[session].emplace_back(&entry, std::prev(entry.second.end()));
  }
  shards_.listen(kAwaiters, this);
}

void Awaiters::remove(uint64_t session) {
  const auto found = places_.find(session);
  if (found == places_.end()) return;
  for (const auto& [entry, at] : found->second) {
    entry->second.erase(at);
    if (entry->second.empty()) registry_.erase(registry_.find(entry->first));
  }
  places_.erase(found);
  if (places_.empty()) shards_.listen(kAwaiters, nullptr);
}

void Awaiters::after(Shard&, const Effect& effect, bool) {
  if (!has_key(effect.type)) {
    if (emptied_slots(effect, 0)) look_at_all();
  } else if (effect.db == 0 && registry_.find_key(0, effect.key) != registry_.end()) {
    changed_.emplace(effect.key.bytes);
  }
}

void Awaiters::look_at_all() {
  for (const auto& [key, waiters] : registry_) changed_.insert(key.bytes);
  if (!changed_.empty()) reactor_.post([] {});  // this turn may have ended
}

void Awaiters::serve() {
  if (changed_.empty()) return;
  const bool timer_is_set = !later_.empty();
  for (const std::string& key : std::exchange(changed_, {})) {
    if (!serve(key)) later_.insert(key);
  }
  if (timer_is_set || later_.empty()) return;
  reactor_.run_after(from_ms(kAgainMs), lifetime_.guard([this] {
    changed_.merge(later_);
    later_.clear();
  }));
}

// False if sessions are left for which the key is ready.
bool Awaiters::serve(const std::string& key) {
  const KeyRef ref = shards_.key(key);
  const auto found = registry_.find_key(0, ref);
  if (found == registry_.end()) return true;
  Shard* shard = shards_.serving(ref.slot);
  const Object* object = shard == nullptr ? nullptr : shard->keyspace().find(0, ref);
  uint64_t elements = UINT64_MAX;
  if (object != nullptr && object->is_collection() && !object->cold()) {
    const bool is_stream = object->type() == ObjectType::kStream;
    elements = is_stream ? 1 : collection_type(object->type()).size(object->collection());
  }
  std::vector<uint64_t> woken;
  bool all = true;
  for (const Waiter& waiter : found->second) {
    const bool takes = !waiter.condition.starts_with('>');
    if (!is_ready({key, waiter.condition})) continue;
    all = all && !(takes && elements == 0);
    if (takes && elements == 0) continue;
    woken.push_back(waiter.session);
    elements -= takes ? 1 : 0;
  }
  for (const uint64_t session : woken) wake_(session);
  return all;
}

}  // namespace holdfast
