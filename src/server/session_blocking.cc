// Session: a command that is answered later, when a key is ready, a condition holds or time is up.
#include <utility>

#include "base/assert.h"
#include "resp/protocol/refusals.h"
#include "server/gateways/gateway_link.h"
#include "server/server.h"
#include "server/session.h"

namespace holdfast {
namespace {

// Changes whenever one of the keys does.
uint64_t version_of_keys(const KeyWait& wait) {
  Keyspace& keyspace = wait.shard.keyspace();
  uint64_t version = 0;
  for (const auto& [entry, place] : wait.places) {
    const Object* object =
        keyspace.find(keyspace.physical(entry->first.db), keyspace.key(entry->first.bytes));
    if (object != nullptr) version += object->mod_seq() + 1;
  }
  return version;
}

}  // namespace

void Session::block(BlockReason reason, int64_t timeout_ms, Answer on_timeout) {
  block_reason_ = reason;
  wants_late_reply_ = wants_reply();
  answered_ = nullptr;
  on_block_timeout_ = std::move(on_timeout);
  update_reading();
  if (timeout_ms <= 0) return;
  block_timer_ = server_.reactor().run_after(from_ms(timeout_ms), [this] {
    block_timer_ = 0;
    end_block({});
  });
}

void Session::wait_until(BlockReason reason, Answered answered, int64_t timeout_ms,
                         Answer on_timeout) {
  block(reason, timeout_ms, std::move(on_timeout));
  answered_ = std::move(answered);
  server_.look_each_turn(*this);
}

bool Session::look() {
  if (closing() || !blocked()) answered_ = nullptr;
  if (!answered_) return true;
  const uint64_t start = output.position();
  if (!answered_(reply)) return false;
  answered_ = nullptr;
  if (!wants_late_reply_) output.rewind(start);
  flush_soon();
  check_output_limit(start);
  unblock();
  return true;
}

void Session::wait_for_keys(std::unique_ptr<KeyWait> wait, std::span<const std::string_view> keys,
                            int64_t timeout_ms) {
  HF_ASSERT(key_wait_ == nullptr);
  key_wait_ = std::move(wait);
  server_.blocked_keys().add(*this, *key_wait_, settings.db, keys);
  block(BlockReason::kKeys, timeout_ms);
  if (key_wait_->shard.serves()) return;
  // A replica tells nobody of its changes, so the session looks at its keys after each turn in
  // which the shard has applied entries. With many keys it rests between two looks.
  constexpr int64_t kFewKeys = 1000;
  static constexpr Duration kRestPerKey = 2us;
  HF_ASSERT(!key_wait_->command.has(kWrite));
  answered_ = [this, seen_seq = Seq{0}, seen = uint64_t{0},
               next_at = MonoTime()](ReplyWriter&) mutable {
    const int64_t now_ms = server_.clock().wall_ms();
    const Seq seq = key_wait_->shard.last_seq();
    if (front.paused(now_ms) || seq == seen_seq) return false;
    const MonoTime now = server_.clock().mono();
    if (now < next_at) return false;
    seen_seq = seq;
    if (const auto count = std::ssize(key_wait_->places); count > kFewKeys) {
      next_at = now + count * kRestPerKey;
    }
    const uint64_t version = version_of_keys(*key_wait_);
    if (std::exchange(seen, version) != version) run_again(now_ms);
    return false;  // run_again() has ended the wait if there was an answer.
  };
  server_.look_each_turn(*this);
}

void Session::run_again(int64_t now_ms) {
  KeyWait& wait = *key_wait_;
  const Command& command = wait.command;
  // What is taken for a client that has left would be lost. MIGRATE has still to erase its keys.
  if (command.has(kWrite) && wait.migration == nullptr && close_if_gone()) return;
  const uint64_t start = output.position();
  const Route route{.shard = &wait.shard, .slot = wait.slot};
  if (may_meet_locks(server_.shards(), route) && obstacle(command, wait.args, route)) {
    return server_.wait_for_locks(*this);
  }
  Dependency rests_on;
  wait.found_nothing = false;
  const std::string reason = refusal(command, wait.args, route, {}, Lock::kNone);
  if (!reason.empty()) {
    ++front.stats().calls.of(command).rejected;
    reply.error(reason);
    front.stats().calls.count_error(reply.last_error_code());
  } else {
    Executor& executor = server_.executor();
    CommandContext context({*this, command, wait.args, reply, now_ms}, *this, server_, executor,
                           route);
    MonoTime clock_now = server_.clock().mono();
    CallTimes times{clock_now, clock_now};
    executor.begin(context, route, 0);
    executor.run(context, &clock_now);
    times.applied_at = clock_now;
    if (wait.tag.given()) gateway->remember_outcome(context, route, wait.tag, start);
    executor.end(context, route, times);
    rests_on.add(context.observed());
    depends_on.add(rests_on);
  }
  const bool goes_on = !wait.found_nothing;  // else it keeps its places
  if (goes_on && !wants_late_reply_) {
    output.rewind(start);
  } else if (goes_on) {
    front.send_reply(*this, start, rests_on);
  }
  settle_pushes();
  if (goes_on && !closing()) unblock();
}

// Replies when a wait for keys ends without any: in time, or with an error.
void Session::key_wait_ends(std::string_view error) {
  const KeyWait& wait = *key_wait_;
  CallStats::OfCommand& stats = front.stats().calls.of(wait.command);
  ++stats.calls;
  ++front.stats().commands_processed;
  if (!error.empty()) {
    ++stats.failed;
    front.stats().calls.count_error("UNBLOCKED");
  }
  if (!wants_late_reply_) return;
  const uint64_t start = output.position();
  if (!error.empty()) {
    reply.error(error);
  } else {
    wait.awaited.on_timeout(reply);
    if (wait.tag.given()) gateway->remember_timeout(start);
  }
  // That there is nothing is as much of an answer as what there is.
  Keyspace& keyspace = wait.shard.keyspace();
  Dependency rests_on(&wait.shard);
  if (wait.tag.given()) rests_on.add(&wait.shard, wait.shard.last_seq());
  for (const auto& [entry, place] : wait.places) {
    const DbId db = keyspace.physical(entry->first.db);
    const KeyRef key = keyspace.key(entry->first.bytes);
    const Object* object = keyspace.find(db, key);
    rests_on.add(&wait.shard, keyspace.replaced_at(db));
    rests_on.add(&wait.shard, object == nullptr ? keyspace.erased_at(db, key) : object->mod_seq());
  }
  depends_on.add(rests_on);
  front.send_reply(*this, start, rests_on);
}

std::function<void()> Session::waker() { return server_.waker_of(*this); }

void Session::repeat_call(int64_t after_ms) {
  if (after_ms > 0) return block(BlockReason::kRepeat, after_ms);
  wait_until(BlockReason::kRepeat, [](ReplyWriter&) { return true; });
}

void Session::input_waits() {
  if (block_reason_ == BlockReason::kAwait) end_block({});
  const bool pops = block_reason_ == BlockReason::kKeys && key_wait_->migration == nullptr;
  if (pops && of_gateway()) end_block(kWithdrawn);
}

void Session::forget_key_wait() {
  server_.awaiters().remove(id());
  if (key_wait_ == nullptr) return;
  server_.blocked_keys().remove(*key_wait_);
  key_wait_.reset();
}

bool Session::end_block(std::string_view error) {
  if (!blocked()) return false;
  const uint64_t start = output.position();
  if (key_wait_ != nullptr) {
    key_wait_ends(error);
  } else if (!error.empty()) {
    reply.error(error);
  } else if (on_block_timeout_) {
    on_block_timeout_(reply);
  }
  if (!wants_late_reply_) output.rewind(start);
  flush_soon();
  unblock();
  return true;
}

// The command at hand may be the one that has deleted the user on all nodes, and gets its reply.
void Session::lose_user() {
  if (block_reason_ == BlockReason::kSleep && last_command->has(kAdmin)) {
    ends_after_wait_ = true;
  } else if (!blocked() && last_command != nullptr && last_command->has(kOnShared)) {
    close_after_reply();
  } else {
    FrontClient::lose_user();
  }
}

void Session::unblock() {
  end_waiting();
  if (ends_after_wait_) close_after_reply();
  update_reading();
  resume_soon();
}

void Session::end_waiting() {
  if (blocked_slot_ && query_buffer_bytes() > 0) slot_refused(*blocked_slot_);
  blocked_slot_.reset();
  server_.reactor().cancel(block_timer_);
  block_timer_ = 0;
  block_reason_ = BlockReason::kNone;
  on_block_timeout_ = nullptr;
  forget_key_wait();
}

}  // namespace holdfast
