// See context.h.
#include "server/context.h"

#include <algorithm>

#include "base/mutant.h"
#include "replica/expire_due.h"
#include "replica/reads/reads.h"
#include "replica/replica.h"
#include "replica/shard.h"
#include "server/executor.h"
#include "server/request/needs.h"
#include "store/types/live_hash.h"

namespace holdfast {
namespace {

bool has_live_field(const Collection& hash, int64_t now_ms) {
  if (PagedTable* paged = paged_table(hash)) return paged->has_live_field(now_ms);
  const HashTable* large = hash_table(hash);
  if (large != nullptr && large->expiring() < large->size()) return true;
  return hash_count_due(hash, now_ms) < hash_size(hash);
}

// While the clock is in doubt, a read only hides what was due at `due_ms`, so that setting the
// clock back restores it. What has only just expired is erased if the shard has other copies,
// because their clocks may be a little slower, and they would still show it.
[[gnu::noinline]] bool spares_expired(const Executor& executor, const Shard& shard, int64_t due_ms,
                                      int64_t now_ms) {
  constexpr int64_t kMaxSkewMs = 2000;
  return shard.serves() && (shard.replica()->core().alone() || now_ms - due_ms > kMaxSkewMs) &&
         executor.doubts_clock();
}

}  // namespace

CommandContext::CommandContext(const Call& call, CallOrigin& from, Server& on, Executor& by,
                               const Route& route)
    : Call(call),
      server(on),
      origin(from),
      executor(by),
      options_(by.options()),
      shard_(route.shard != nullptr ? route.shard : by.shards().first()),
      keyspace_(shard_ == nullptr ? nullptr : &shard_->keyspace()),
      slot_(route.keyless ? Route::kNoSlot : route.slot),
      db_(shard_ == nullptr ? DbId{0} : keyspace_->physical(client.settings.db)),
      observed_(shard_) {}

CommandContext::CommandContext(CommandContext& outer, ReplyWriter& reply_to, const Command& called,
                               std::span<const std::string_view> arguments, bool in_script)
    : Call(outer.client, called, arguments, reply_to, outer.now_ms),
      server(outer.server),
      origin(outer.origin),
      executor(outer.executor),
      options_(outer.options()),
      outer_(&outer),
      in_script_(in_script),
      shard_(outer.shard_),
      keyspace_(outer.keyspace_),
      slot_(outer.slot_),
      db_(shard_ == nullptr ? DbId{0} : keyspace_->physical(client.settings.db)),
      observed_(shard_) {}

void CommandContext::bind_all(Shard& shard) {
  shard_ = &shard;
  keyspace_ = &shard.keyspace();
  db_ = keyspace_->physical(client.settings.db);
}

KeyRef CommandContext::key(size_t i) const {
  return i == first_key_index_ && i != 0 ? first_key_ : keyspace_->key(args[i]);
}

// Whatever the preparation has left out of a hash or set is asked for at once, or refused before
// the first read. An intersection knows its other pages only when it has those of its shortest
// input.
void CommandContext::need_pages() {
  if (command.spec.needs == nullptr || std::exchange(has_pages_, true)) return;
  for (int round = 0; round < 2 && keyspace_->parts().cold_count() > 0; ++round) {
    Needs needs(executor.shards(), from_source() ? Needs::Caller::kSource : Needs::Caller::kClient);
    needs.add(command, args, client.settings.db);
    if (needs.is_too_large) throw ValueTooLarge();
    std::vector<Part*> pages;
    for (const Needs::Found& found : needs.cold) {
      if (found.shard != shard_ || found.is_for_names) continue;
      pages.insert(pages.end(), found.pages.begin(), found.pages.end());
    }
    if (pages.empty() && needs.named_page_bytes == 0) return;
    keyspace_->parts().load(pages);
    for (const auto& [table, names] : needs.named) {
      if (table->pages().store() == &keyspace_->parts()) table->load(names);
    }
  }
}

// Only the value of a hash with due fields tells how many are left, and so whether its key is
// there.
// One that is too large or damaged counts as there, so that it can be deleted.
Object* CommandContext::read_if_needed(DbId db, const KeyRef& key, Object* cold, bool with_value) {
  const auto [bytes, length] = cold->cold_size();
  const bool is_due = has_passed(next_field_expiry_ms(*cold));
  const bool is_needed = with_value ? is_due || !command.reads_length || length == 0
                                    : is_due && keyspace_->parts().has_room(bytes);
  if (!is_needed) return cold;
  try {
    return keyspace_->find_value(db, key);
  } catch (const ValueUnreadable&) {
    if (with_value) throw;
    return cold;
  }
}

Object* CommandContext::find(DbId db, const KeyRef& key, bool with_value) {
  if (borrows()) [[unlikely]] {
    origin.looked_for->push_back({db, std::string(key.bytes), command.has(kWrite)});
  }
  Object* object = keyspace_->find(db, key);
  if (object == nullptr) {
    observe(keyspace_->erased_at(db, key));
    return nullptr;
  }
  if (object->cold()) object = read_if_needed(db, key, object, with_value);
  if (object->encoding() == Encoding::kPaged && with_value) [[unlikely]]
    need_pages();
  if (origin.quotable.is_on() && with_value) origin.quotable.note(db, key.bytes, *object);
  // The shard that has lent a key has judged its expiry, by the time of its own branch.
  if (borrows() && executor.shards().serving(owning_slot(db, key.slot)) != shard_) [[unlikely]] {
    return object;
  }
  const int64_t expire_at_ms = object->expire_at_ms();
  const auto erases = [&](int64_t due_ms) {
    // A write must never build on what has expired, nor may one at the shard that borrows the key.
    // A standby refuses writes.
    const bool may =
        command.has(kWrite) || (origin.is_trial && outer_ == nullptr) ||
        (executor.erases_expired() && !spares_expired(executor, *shard_, due_ms, now_ms));
    return may && !shard_->failed() && !from_source() &&
           (origin.is_trial || shard_->locks().holder(db, key, true) == nullptr);  // T1
  };
  // Unlike the command's own effects, an expiry does not keep it from starting over.
  const auto expiring = [this](const auto& emit_expiry) {
    const bool deferred = keyspace_->parts().defers_reads();
    emit_expiry();
    keyspace_->parts().defer_reads(deferred && (outer_ == nullptr || shard_->undo().is_begun()));
  };
  if (expire_at_ms != 0 && has_passed(expire_at_ms)) {
    if (stands_in()) throw AskPrimary{};
    // "Gone because expired" is a fact only once the erase is committed, so it is logged first.
    if (shard_->serves() && erases(expire_at_ms)) {
      client.front.key_event(NotifyClass::kExpired, "expired", keyspace_->logical(db), key.bytes);
      expiring([&] { shard_->emit(Effect::erase(db, key)); });
      ++client.front.stats().expired_keys;
    } else {
      observe(object->mod_seq());
    }
    return nullptr;
  }
  const bool has_due_fields = object->type() == ObjectType::kHash && !object->cold() &&
                              has_passed(hash_next_expiry_ms(object->collection()));
  if (has_due_fields && erases(hash_next_expiry_ms(object->collection()))) {
    if (!shard_->serves()) throw AskPrimary{};  // its fields are deleted there first
    // Fields on cold pages are left for the command that reads them, or for the expiry cycle.
    std::string fields;
    const uint32_t taken = hash_take_due(object->collection(), now_ms, UINT32_MAX, &fields);
    if (taken > 0 || !has_live_field(object->collection(), now_ms)) {
      const bool emptied = taken == 0 || taken == hash_size(object->collection());
      expiring([&] {
        shard_->emit(taken > 0 ? Effect::edit(EffectType::kHashDelete, db, key, fields)
                               : Effect::erase(db, key));
      });
      client.front.fields_expired(keyspace_->logical(db), key.bytes, emptied);
      return find(db, key, with_value);
    }
  }
  if (!mutant(Mutant::kReadUncommitted)) observe(object->mod_seq());
  observe(keyspace_->replaced_at(db));  // SWAPDB shows objects that are older than itself
  // The commands on hashes skip due fields (LiveFields), so they are spared the search.
  if (has_due_fields && command.spec.group != "hash" &&
      !has_live_field(object->collection(), now_ms)) {
    return nullptr;
  }
  return object;
}

Object* CommandContext::find_read(DbId db, const KeyRef& key) {
  Object* object = find_write(db, key);
  if (object == nullptr) {
    ++client.front.stats().keyspace_misses;
    notify(NotifyClass::kKeyMiss, "keymiss", db, key);
    return nullptr;
  }
  ++client.front.stats().keyspace_hits;
  if (ignores_reads(options_.memory_policy)) return object;
  object->set_used();
  if (client.settings.no_touch) return object;
  if (shard_->serves()) [[likely]] {
    keyspace_->use_clock().note_use(*object);
  } else {
    note_use_at_replica(db, *object);
  }
  return object;
}

void CommandContext::note_use_at_replica(DbId db, Object& object) {
  const uint32_t before = object.access();
  keyspace_->use_clock().note_use(object);
  if (object.access() != before && options_.memory_policy != EvictionPolicy::kNone) {
    shard_->reads().note_use(db, object);
  }
}

void CommandContext::need_values(std::span<const Object* const> found) const {
  if (!keyspace_->parts().defers_reads() || std::ranges::none_of(found, &Object::cold)) return;
  std::vector<std::string> keys;
  for (const Object* object : found) keys.emplace_back(object->key());
  throw ValuesAreCold{client.settings.db, std::move(keys)};
}

bool CommandContext::expect_type(const Object* object, ObjectType type) {
  if (object == nullptr || object->type() == type) return true;
  reply.error(errors::kWrongType);
  return false;
}

void CommandContext::observe_database(DbId db) {
  for (Shard* of : executor.shards().served()) observe_database(*of, db);
}

void CommandContext::block_on(std::span<const std::string_view> keys, int64_t timeout_ms,
                              const AwaitedKeys& awaited,
                              std::span<const std::string_view> args_then) {
  HF_ASSERT(may_block());
  // Only a wait with a slot is ended when its copy of the shard goes (Server::slots_changed).
  if (!shard_->serves() && (slot_ == Route::kNoSlot || command.has(kWrite))) throw AskPrimary{};
  waits_ = true;
  if (KeyWait* wait = origin.key_wait()) {
    wait->found_nothing = true;  // its time runs on
  } else {
    auto fresh = std::make_unique<KeyWait>(command, *shard_, slot_, awaited);
    fresh->keep(args_then.empty() ? args : args_then);
    origin.wait_for_keys(std::move(fresh), keys, timeout_ms);
  }
}

void CommandContext::publish_event(std::string_view event, DbId db, const KeyRef& key) {
  if (origin.events != nullptr) {
    return origin.events->push_back({db, std::string(key.bytes), std::string(event)});
  }
  client.front.pubsub().publish_event(options_.notify_events, keyspace_->logical(db), event,
                                      key.bytes);
}

std::string& CommandContext::operands() { return executor.operands(); }

void CommandContext::show_to_monitors() {
  if (origin.replays || origin.request.nesting.told.shown++ < origin.request.told.shown) return;
  client.front.show_to_monitors(*this, client.settings.db, in_script_);
}

Random& CommandContext::random() const { return executor.random(); }

void CommandContext::emit(const Effect& effect) {
  if (!shard_->serves()) throw AskPrimary{};
  if (!has_key(effect.type)) return shard_->emit(effect);
  if (client.front.tracking().watches()) client.front.tracking().next_change_is_by(client);
  const bool may_be_new = notifies(NotifyClass::kNew) && !keyspace_->find(effect.db, effect.key);
  shard_->emit(effect);
  if (origin.request.nesting.meets_pages) keyspace_->parts().defer_reads(shard_->undo().is_begun());
  if (may_be_new && keyspace_->find(effect.db, effect.key) != nullptr) {
    notify(NotifyClass::kNew, "new", effect.db, effect.key);
  }
}

bool CommandContext::may_make_value(uint64_t bytes) {
  const uint64_t limit = options().memory_limit_or_default();
  if (limit == 0 || bytes < keyspace().limits().large_bytes || from_source()) return true;
  if (bytes + executor.startup_memory() <= limit) return true;
  fail("OOM this value would not fit into memory.limit; make it smaller, or raise the limit");
  return false;
}

}  // namespace holdfast
