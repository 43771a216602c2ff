// See context.h.
#include "resp/context.h"

#include "base/mutant.h"
#include "replica/shard.h"
#include "resp/server.h"
#include "resp/session.h"
#include "store/types/hash.h"

namespace holdfast {

CommandContext::CommandContext(Server& owner, Session& caller, const Command& called,
                               std::span<const std::string_view> arguments, const Route& route,
                               int64_t now)
    : Caller(caller, called, arguments, caller.reply, now),
      server(owner),
      session(caller),
      options_(owner.options()),
      shard_(route.shard != nullptr ? route.shard : owner.shards().first()),
      keyspace_(shard_ == nullptr ? nullptr : &shard_->keyspace()),
      slot_(route.slot),
      db_(shard_ == nullptr ? DbId{0} : keyspace_->physical(caller.state.db)),
      observed_(shard_) {}

CommandContext::CommandContext(CommandContext& outer, ReplyWriter& reply_to, const Command& called,
                               std::span<const std::string_view> arguments, bool in_script)
    : Caller(outer.session, called, arguments, reply_to, outer.now_ms),
      server(outer.server),
      session(outer.session),
      options_(outer.options()),
      outer_(&outer),
      in_script_(in_script),
      shard_(outer.shard_),
      keyspace_(outer.keyspace_),
      slot_(outer.slot_),
      db_(shard_ == nullptr ? DbId{0} : keyspace_->physical(outer.session.state.db)),
      observed_(shard_) {}

void CommandContext::bind_all(Shard& shard) {
  shard_ = &shard;
  keyspace_ = &shard.keyspace();
  db_ = keyspace_->physical(session.state.db);
}

KeyRef CommandContext::key(size_t i) const {
  return i == first_key_index_ && i != 0 ? first_key_ : keyspace_->key(args[i]);
}

bool CommandContext::from_source() const { return session.source != nullptr; }

Object* CommandContext::find(DbId db, const KeyRef& key, bool with_value) {
  Object* object = with_value ? keyspace_->find_value(db, key) : keyspace_->find(db, key);
  if (object == nullptr) {
    observe(keyspace_->erased_at(db, key));
    return nullptr;
  }
  const int64_t expire_at_ms = object->expire_at_ms();
  const bool erases = server.erases_expired() && !from_source();
  if (expire_at_ms != 0 && has_passed(expire_at_ms)) {
    // "Gone because expired" is a fact only once the erase is committed, so it is logged first.
    if (!shard_->failed() && shard_->serves() && erases) {
      server.front().key_event(NotifyClass::kExpired, "expired", keyspace_->logical(db), key.bytes);
      shard_->emit(Effect::erase(db, key));
      ++server.stats().expired_keys;
    }
    return nullptr;
  }
  if (object->type() == ObjectType::kHash && !object->cold() && !shard_->failed() && erases &&
      hash_next_expiry_ms(object->collection()) <= now_ms) {
    if (!shard_->serves()) throw AskPrimary{};  // its fields are deleted there first
    const bool emptied = shard_->expire_fields(db, key, *object, now_ms);
    server.front().fields_expired(keyspace_->logical(db), key.bytes, emptied);
    return find(db, key, with_value);
  }
  if (!mutant(Mutant::kReadUncommitted)) observe(object->mod_seq());
  observe(keyspace_->replaced_at(db));  // SWAPDB shows objects that are older than itself
  return object;
}

Object* CommandContext::find_read(DbId db, const KeyRef& key) {
  Object* object = find_write(db, key);
  if (object == nullptr) {
    ++server.stats().keyspace_misses;
    notify(NotifyClass::kKeyMiss, "keymiss", db, key);
    return nullptr;
  }
  ++server.stats().keyspace_hits;
  object->set_used();
  if (!session.settings.no_touch) keyspace_->note_use(*object);
  return object;
}

bool CommandContext::expect_type(const Object* object, ObjectType type) {
  if (object == nullptr || object->type() == type) return true;
  reply.error(errors::kWrongType);
  return false;
}

void CommandContext::observe_database(DbId db) {
  for (Shard* of : server.shards().served()) observe_database(*of, db);
}

void CommandContext::block_on(std::span<const std::string_view> keys, int64_t timeout_ms,
                              const AwaitedKeys& awaited,
                              std::span<const std::string_view> args_then) {
  HF_ASSERT(may_block());
  if (!shard_->serves()) throw AskPrimary{};  // nobody is told here what comes
  waits_ = true;
  if (KeyWait* wait = session.key_wait()) {
    wait->found_nothing = true;  // its time runs on
  } else {
    session.wait_for_keys(command, *shard_, slot_, args_then.empty() ? args : args_then, keys,
                          timeout_ms, awaited);
  }
}

void CommandContext::publish_event(std::string_view event, DbId db, const KeyRef& key) {
  server.front().pubsub().publish_event(options_.notify_events, keyspace_->logical(db), event,
                                        key.bytes);
}

std::string& CommandContext::operands() { return server.operands(); }

void CommandContext::show_to_monitors() {
  server.front().show_to_monitors(*this, session.state.db, in_script_);
}

Random& CommandContext::random() const { return server.random(); }

void CommandContext::emit(const Effect& effect) {
  if (!shard_->serves()) throw AskPrimary{};
  if (!has_key(effect.type)) {
    shard_->emit(effect);
    return;
  }
  if (server.front().tracking().watches())
    server.front().tracking().changed(effect.key.bytes, &session);
  const bool may_be_new = notifies(NotifyClass::kNew) && !keyspace_->find(effect.db, effect.key);
  shard_->emit(effect);
  if (may_be_new && keyspace_->find(effect.db, effect.key) != nullptr) {
    notify(NotifyClass::kNew, "new", effect.db, effect.key);
  }
}

}  // namespace holdfast
