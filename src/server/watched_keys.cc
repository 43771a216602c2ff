// See watched_keys.h.
#include "server/watched_keys.h"

#include <algorithm>
#include <optional>

#include "server/transaction.h"

namespace holdfast {
namespace {

bool has_expired(const Object* object, int64_t now_ms) {
  return object != nullptr && object->expire_at_ms() != 0 && object->expire_at_ms() <= now_ms;
}

}  // namespace

const Object* WatchedKeys::find(int db, const KeyRef& key) const {
  Shard* shard = shards_.of_key(db, key);
  if (shard == nullptr) return nullptr;
  return shard->keyspace().find(shard->keyspace().physical(db), key);
}

void WatchedKeys::watch(Transaction& by, int db, const KeyRef& key, int64_t now_ms) {
  auto* entry = &registry_.entry(db, key);
  WatchList& own = by.watches;
  const bool known =
      std::any_of(own.begin(), own.end(), [entry](const auto& w) { return w.first == entry; });
  if (known) return;
  const Shard* shard = shards_.of_key(db, key);
  entry->second.push_front(
      {&by, has_expired(find(db, key), now_ms), shard == nullptr ? 0 : shard->epoch()});
  own.emplace_back(entry, entry->second.begin());
  listen_if_needed();
}

void WatchedKeys::unwatch_all(Transaction& by) {
  for (const auto& [entry, place] : by.watches) {
    entry->second.erase(place);
    if (entry->second.empty()) registry_.erase(registry_.find(entry->first));
  }
  WatchList().swap(by.watches);
  listen_if_needed();
}

// Only a primary tells its listeners of changes, so a watch does not outlast its epoch.
bool WatchedKeys::has_lapsed(const Watch& watch, int db, const KeyRef& key, int64_t now_ms) const {
  const Shard* shard = shards_.serving(owning_slot(db, key.slot));
  if (shard == nullptr || shard->epoch() != watch.epoch) return true;
  return !watch.expired && has_expired(find(db, key), now_ms);
}

bool WatchedKeys::any_lapsed(const Transaction& by, int64_t now_ms) const {
  for (const auto& [entry, place] : by.watches) {
    if (has_lapsed(*place, entry->first.db, shards_.key(entry->first.bytes), now_ms)) return true;
  }
  return false;
}

bool WatchedKeys::still_watches(std::string_view watcher, int db, const KeyRef& key,
                                int64_t now_ms) const {
  const auto found = registry_.find(RegisteredKeyView{key.hash, db, key.bytes});
  return found != registry_.end() && std::ranges::any_of(found->second, [&](const Watch& watch) {
           return watch.by->watcher == watcher && !has_lapsed(watch, db, key, now_ms);
         });
}

void WatchedKeys::before(Shard& shard, const Effect& effect) {
  switch (effect.type) {
    case EffectType::kFlushDb:
    case EffectType::kEmpty:
    case EffectType::kEmptyDb:
      keys_go(shard, effect);
      break;
    case EffectType::kMapDatabases:
      databases_mapped(shard, effect);
      break;
    default:
      if (has_key(effect.type)) key_changes(shard, effect);
  }
}

void WatchedKeys::key_changes(Shard& shard, const Effect& effect) {
  const auto found = registry_.find_key(shard.keyspace().logical(effect.db), effect.key);
  if (found == registry_.end()) return;
  for (Watch& watch : found->second) {
    if (watch.expired && effect.type == EffectType::kErase) {
      watch.expired = false;
    } else {
      marked_.push_back(watch.by);
    }
  }
  spoil_marked(shard);
}

// What the key was to its watchers and what it is from now on.
void WatchedKeys::replaced(Watchers& watchers, const Object* old, const Object* now,
                           int64_t now_ms) {
  if (old == nullptr && now == nullptr) return;
  const bool stays_expired = has_expired(now, now_ms);
  for (Watch& watch : watchers) {
    if (watch.expired && now == nullptr) {
      watch.expired = false;
    } else if ((watch.expired || old == nullptr) && stays_expired) {
      watch.expired = true;
    } else {
      marked_.push_back(watch.by);
    }
  }
}

void WatchedKeys::keys_go(Shard& shard, const Effect& effect) {
  Keyspace& keyspace = shard.keyspace();
  for (auto& [key, watchers] : registry_) {
    const KeyRef ref = keyspace.key(key.bytes);
    const DbId db = keyspace.physical(key.db);
    const std::optional<SlotRange> slots = emptied_slots(effect, db);
    if (!slots || !slots->has(ref.slot) || shards_.of_key(key.db, ref) != &shard) continue;
    replaced(watchers, keyspace.find(db, ref), nullptr, shard.now_ms());
  }
  spoil_marked(shard);
}

// There is only one shard.
void WatchedKeys::databases_mapped(Shard& shard, const Effect& effect) {
  Keyspace& keyspace = shard.keyspace();
  DbMap next;
  if (!parse_db_map(effect.value, &next)) return;
  for (auto& [key, watchers] : registry_) {
    const DbId old_db = keyspace.physical(key.db);
    const DbId new_db = next[static_cast<size_t>(key.db)];
    if (old_db == new_db) continue;
    const KeyRef ref = keyspace.key(key.bytes);
    replaced(watchers, keyspace.find(old_db, ref), keyspace.find(new_db, ref), shard.now_ms());
  }
  spoil_marked(shard);
}

// Apart from the loops above: a transaction that is spoiled leaves the registry.
void WatchedKeys::spoil_marked(Shard& by) {
  for (Transaction* transaction : marked_) {
    if (transaction->spoiled()) continue;
    transaction->spoil({&by, by.last_seq()});
    unwatch_all(*transaction);
  }
  marked_.clear();
}

}  // namespace holdfast
