// Session: a command that is answered later, when a key is ready, a condition holds or time is up.
#include <utility>

#include "base/assert.h"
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
  block_timer_ = server_.reactor().run_after(timeout_ms, [this] {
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
  constexpr int64_t kFewKeys = 1000, kRestNsPerKey = 2000;
  HF_ASSERT(!key_wait_->command.has(kWrite));
  answered_ = [this, seen_seq = Seq{0}, seen = uint64_t{0},
               next_ns = int64_t{0}](ReplyWriter&) mutable {
    const int64_t now_ms = server_.clock().wall_ms();
    const Seq seq = key_wait_->shard.last_seq();
    if (front.paused(now_ms) || seq == seen_seq) return false;
    const int64_t now_ns = server_.clock().mono_ns();
    if (now_ns < next_ns) return false;
    seen_seq = seq;
    if (const auto count = std::ssize(key_wait_->places); count > kFewKeys) {
      next_ns = now_ns + count * kRestNsPerKey;
    }
    const uint64_t version = version_of_keys(*key_wait_);
    if (std::exchange(seen, version) != version) run_again(now_ms);
    return false;  // run_again() has ended the wait if there was an answer.
  };
  server_.look_each_turn(*this);
}

void Session::repeat_call(int64_t after_ms) {
  if (after_ms > 0) return block(BlockReason::kRepeat, after_ms);
  wait_until(BlockReason::kRepeat, [](ReplyWriter&) { return true; });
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

void Session::unblock() {
  end_waiting();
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
