// CommandContext: what a handler sees of one call that has to do with data. It reads keys, writes
// its reply and emits effects; it never changes the keyspace directly.
//
// It works on one shard, the one that has its keys. Commands on whole databases work on all that
// serve here (Server::shards()), and say which when they observe or emit.
//
// Views: arguments live until the handler returns (they lie in the read buffer). An Object* and a
// view of its value live until the next effect on that key.
//
// Reading a key through find_read/find_write does what a correct read needs: an expired key counts
// as absent and is erased by a logged effect, and the reply waits until everything it observed is
// committed. Whole-database reads call observe_database(). A value that is on the device only is
// read when it is needed; if it can't be, ValueUnreadable ends the command with an error.
//
// On a backup (READONLY) a command reads what is applied there and changes nothing: what has
// expired is absent, and the primary's to erase. One that stands in for the primary leaves such a
// key to that, because their clocks may differ.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string_view>

#include "base/random.h"
#include "options/options.h"
#include "resp/call.h"
#include "resp/commit_point.h"
#include "server/blocked_keys.h"
#include "server/request/request.h"
#include "server/route.h"
#include "store/effects/effect.h"
#include "store/effects/quotes.h"
#include "store/keyspace.h"

namespace holdfast {

class Executor;
class Server;
struct SourceStream;

// Where a call comes from, as far as that matters to the data.
class CallOrigin {
 public:
  virtual ~CallOrigin() = default;
  // Blocks until one of the keys has what is awaited; then the command runs again.
  virtual void wait_for_keys(std::unique_ptr<KeyWait> wait, std::span<const std::string_view> keys,
                             int64_t timeout_ms) = 0;
  KeyWait* key_wait() const { return key_wait_.get(); }  // null: it does not wait for keys
  // The call that runs is to run again in the next turn, or `after_ms` later.
  virtual void repeat_call(int64_t after_ms) = 0;
  // Returns what makes that happen sooner, if the client is still there.
  virtual std::function<void()> waker() = 0;
  // The request's preparation, which is made if there is none.
  virtual Preparation& preparation() = 0;

  NodeRequest request;
  // Not null: the calls were carried out by another server (redis_source.h).
  std::shared_ptr<SourceStream> source;
  // Not null: the call is part of a run of this request, and must touch no data itself.
  CrossShardRequest* cross_shard = nullptr;
  bool replays = false;  // It has been run before, and shown to monitors then.
  // A script that reaches for another slot may begin anew as such a request.
  virtual bool may_span_shards() const { return false; }
  bool is_trial = false;  // The call is tried for such a request, which has locked its keys.
  std::vector<LockedKey>* looked_for = nullptr;  // If set, it gets every key that is asked for.
  std::vector<KeyEvent>* events = nullptr;       // If set, it gets them instead of the subscribers.
  QuotableKeys quotable;                         // that the newest numbered write has read

 protected:
  std::unique_ptr<KeyWait> key_wait_;
};

// Thrown by a context on a backup when only the primary can answer; ends the command with MOVED.
struct AskPrimary {};

class CommandContext : public Call {
 public:
  CommandContext(const Call& call, CallOrigin& from, Server& on, Executor& by, const Route& route);
  // A command that runs inside of another (EXEC, a script): the same time, effects in the same
  // entry, and what it observes counts for the whole.
  CommandContext(CommandContext& outer, ReplyWriter& reply_to, const Command& command,
                 std::span<const std::string_view> args, bool in_script);

  Server& server;
  CallOrigin& origin;
  Executor& executor;
  const std::vector<SlotRange>* within = nullptr;  // see NodeRequest::slots

  const Options& options() const { return options_; }
  Random& random() const;
  // Of a command without keys: one of those that serve here, or any. REQUIRES: there is one, as
  // there is for all commands that have to do with data.
  Shard& shard() const { return *shard_; }
  Keyspace& keyspace() const { return *keyspace_; }
  bool has_shard() const { return shard_ != nullptr; }
  // Of its keys, in a cluster.
  int slot() const { return slot_; }
  // It turns out to have to do with a key of this slot, whose shard is here.
  void bind(SlotId slot, Shard& shard) {
    slot_ = slot;
    bind_all(shard);
  }
  // It has to do with this shard, whatever the slot.
  void bind_all(Shard& shard);
  // False inside of a transaction or a script: a command that would wait answers at once then.
  bool may_block() const { return outer_ == nullptr; }
  // A followed server has carried it out (redis_source.h): it is to be done whatever the limits are
  // here, and nothing has expired before that server says so, however late it comes.
  bool from_source() const { return origin.source != nullptr; }
  // A script called the command.
  bool in_script() const { return in_script_; }
  // The command has found nothing and replies nothing: it runs again, from the beginning, when one
  // of the keys (of the client's database) has a value of the awaited type, and so on until it
  // replies; `timeout_ms` (0: never) later it is given up. `args_then`: the command as it will run
  // again, if that is not as it was given. REQUIRES: may_block(); nothing was emitted.
  void block_on(std::span<const std::string_view> keys, int64_t timeout_ms,
                const AwaitedKeys& awaited, std::span<const std::string_view> args_then = {});
  // The command has more to do than others should wait for. What it has replied is dropped, and it
  // runs again from the beginning, with `request.progress`. REQUIRES: may_block().
  void repeat(std::unique_ptr<CallProgress> progress, int64_t after_ms) {
    waits_ = true;
    origin.request.progress = std::move(progress);
    origin.repeat_call(after_ms);
  }
  // The request is undone and starts over: as one over shards, when it has been prepared for
  // what it has met, or when there is room for its reply.
  enum class Restart : uint8_t { kNone, kOverShards, kPrepared, kWithRoom };
  void start_over(Restart how) {
    waits_ = true;
    restart_ = how;
  }
  Restart restart() const { return restart_; }
  bool starts_over() const { return restart_ != Restart::kNone; }
  // The command is part of a request over shards, and is lent the keys of others that it looks for.
  bool borrows() const { return origin.looked_for != nullptr; }
  // The command runs at a replica, in place of the primary.
  bool stands_in() const { return origin.request.stands_in; }
  bool waits() const { return waits_; }
  // The request's steps, which begin anew with each of its commands.
  StepBudget& steps() const {
    if (!std::exchange(has_steps_, true)) origin.request.budget.steps = {};
    return origin.request.budget.steps;
  }

  // --- keys ---
  // A time of expiry.
  bool has_passed(int64_t at_ms) const { return at_ms <= now_ms && !from_source(); }
  DbId db() const { return db_; }  // physical number of the client's database
  KeyRef key(size_t i) const;      // of argument i
  // For reading: counts a hit or miss and touches the access clock.
  Object* find_read(const KeyRef& key) { return find_read(db_, key); }
  Object* find_read(DbId db, const KeyRef& key);
  // For changing (or for looking without counting a hit or miss).
  Object* find_write(const KeyRef& key) { return find_write(db_, key); }
  Object* find_write(DbId db, const KeyRef& key) { return find(db, key, command.reads_values); }
  // With its value, for a command that is not marked as one that reads values.
  Object* find_value(const KeyRef& key) { return find(db_, key, true); }
  // For keys that the command has found by itself. If some are cold, they are read while others go
  // on, and the request starts over. If it cannot, this returns, and they are read on the spot.
  void need_values(std::span<const Object* const> found) const;
  // Erases what has expired of the key.
  void expire(DbId db, const KeyRef& key) { find(db, key, false); }
  // True for null and for an object of this type; else replies WRONGTYPE.
  bool expect_type(const Object* object, ObjectType type);
  // The reply shows (or depends on) every key of the database.
  void observe_database(Shard& of, DbId db) { observe(of, of.keyspace().last_change(db)); }
  void observe_database(DbId db);  // of all that serve here
  void observe(Seq seq) { observed_.add(shard_, seq); }
  void observe(const Shard& of, Seq seq) { observed_.add(&of, seq); }
  void observe(const CommitPoint& point) { observed_.add(point); }
  void observe(const Dependency& all) { observed_.add(all); }

  // --- effects ---
  void put_string(const KeyRef& key, std::string_view value, int64_t expire_at_ms) {
    emit(Effect::put_string(db_, key, value, expire_at_ms));
  }
  // The whole value of any type: of a string its bytes, of a collection as its encode() gives it.
  void put_value(DbId db, const KeyRef& key, ObjectType type, std::string_view bytes,
                 int64_t expire_at_ms) {
    if (notifies()) expire(db, key);
    emit(type == ObjectType::kString ? Effect::put_string(db, key, bytes, expire_at_ms)
                                     : Effect::put_value(db, key, bytes, expire_at_ms));
  }
  // A part of a collection. What is taken out last takes the key away.
  void edit(EffectType type, const KeyRef& key, std::string_view operands) {
    emit(Effect::edit(type, db_, key, operands));
  }
  // Empty, to put an edit's operands together. One at a time: it is the server's.
  std::string& operands();
  // False, after an error reply, if a value of that size would fill all of memory.limit. A command
  // asks before it makes a value far larger than its arguments.
  bool may_make_value(uint64_t bytes);
  void write_range(const KeyRef& key, uint64_t offset, std::string_view bytes) {
    emit(Effect::write_range(db_, key, offset, bytes));
  }
  void erase(const KeyRef& key) { emit(Effect::erase(db_, key)); }
  void set_expiry(const KeyRef& key, int64_t at_ms) { emit(Effect::set_expiry(db_, key, at_ms)); }
  void emit(const Effect& effect);

  // --- keyspace events ---
  // Tells subscribers what happened to a key, if they want events of this class. Called after the
  // change, with Redis's name of the event and in Redis's order. What is told leaves when the
  // change is committed.
  void notify(NotifyClass what, std::string_view event, const KeyRef& key) {
    notify(what, event, db_, key);
  }
  void notify(NotifyClass what, std::string_view event, DbId db, const KeyRef& key) {
    if (notifies(what)) publish_event(event, db, key);
  }
  // The same for a string command and for one that works on keys of any type.
  void notify_string(std::string_view event, const KeyRef& key) {
    notify(NotifyClass::kString, event, key);
  }
  void notify_generic(std::string_view event, const KeyRef& key) {
    notify(NotifyClass::kGeneric, event, key);
  }
  // True when any event may be told: a command that overwrites a key without a look at it looks
  // first then, so that an expiry is told before.
  bool notifies() const { return options_.notify_events != 0; }
  bool notifies(NotifyClass what) const { return (options().notify_events & mask_of(what)) != 0; }

  // --- for the dispatcher ---
  void show_to_monitors();
  CommandContext* outer() const { return outer_; }
  const Dependency& observed() const { return observed_; }
  // The nested command has run; `errors`: how many error replies it gave.
  void take_from_nested(const CommandContext& nested, uint64_t errors) {
    observe(nested.observed());
    if (nested.starts_over()) start_over(nested.restart_);
    if (&nested.reply == &reply) nested_errors_ += errors;
  }
  uint64_t nested_errors() const { return nested_errors_; }
  void set_first_key(const KeyRef& key, size_t index) {
    first_key_ = key;
    first_key_index_ = index;
  }

 private:
  Object* find(DbId db, const KeyRef& key, bool with_value);
  Object* read_if_needed(DbId db, const KeyRef& key, Object* cold, bool with_value);
  void need_pages();
  void note_use_at_replica(DbId db, Object& object);
  void publish_event(std::string_view event, DbId db, const KeyRef& key);

  const Options& options_;
  CommandContext* const outer_ = nullptr;
  const bool in_script_ = false;
  Shard* shard_;
  Keyspace* keyspace_;
  int slot_;
  DbId db_;
  Dependency observed_;
  uint64_t nested_errors_ = 0;  // error replies in `reply` that are not this command's own
  KeyRef first_key_;            // hashed ahead of time by the session
  size_t first_key_index_ = 0;  // 0: none
  bool waits_ = false;
  bool has_pages_ = false;
  mutable bool has_steps_ = false;
  Restart restart_ = Restart::kNone;
};

inline void Handler::run(CommandContext& context) const {
  if (on_data != nullptr) {
    on_data(context);
  } else {
    on_client(context);
  }
}

// Whether a write that has just run may have changed or published anything.
inline bool took_effect(CommandContext& c) {
  return !c.has_shard() || c.shard().has_emitted() || c.command.has(kPubSub);
}

}  // namespace holdfast
