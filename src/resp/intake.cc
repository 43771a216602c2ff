// See intake.h.
#include "resp/intake.h"

#include <algorithm>
#include <vector>

#include "base/assert.h"

namespace holdfast {

uint64_t Intake::budget() const {
  constexpr uint64_t kLeast = 8 << 20, kMost = 256 << 20, kShareOfLimit = 16;
  const uint64_t limit = options_.memory_limit_or_default();
  return limit == 0 ? kMost : std::clamp(limit / kShareOfLimit, kLeast, kMost);
}

bool Intake::fits(const Sender& sender) const {
  return granted_bytes_ - sender.granted_ + sender.wanted_ <= budget();
}

void Intake::claim(Sender& sender, uint64_t bytes) {
  sender.heard_at_ = clock_.mono();
  if (bytes < sender.wanted_) return;
  if (sender.ticket_ == 0) sender.ticket_ = ++last_ticket_;
  sender.wanted_ = 2 * bytes;
  const bool is_next = waiting_.empty() || sender.ticket_ < waiting_.begin()->first;
  if (&sender == exempt_ || (is_next && fits(sender))) return grant(sender);
  waiting_[sender.ticket_] = &sender;
}

void Intake::grant(Sender& sender) {
  HF_ASSERT(sender.waits_for_intake());
  granted_bytes_ += sender.wanted_ - sender.granted_;
  sender.granted_ = sender.wanted_;
  sender.heard_at_ = clock_.mono();
  granted_[sender.ticket_] = &sender;
  waiting_.erase(sender.ticket_);
}

void Intake::let_in(Sender& sender) {
  grant(sender);
  sender.update_reading();
}

void Intake::release(Sender& sender) {
  if (exempt_ == &sender) exempt_ = nullptr;
  granted_.erase(sender.ticket_);
  waiting_.erase(sender.ticket_);
  granted_bytes_ -= sender.granted_;
  sender.ticket_ = sender.wanted_ = sender.granted_ = 0;
}

void Intake::grant_in_order() {
  while (!waiting_.empty() && fits(*waiting_.begin()->second)) let_in(*waiting_.begin()->second);
  if (waiting_.empty()) return;
  const MonoTime now = clock_.mono();
  choose_exempt(now);
  if (now - looked_at_ >= 1s) close_silent(now);
}

void Intake::choose_exempt(MonoTime now) {
  constexpr Duration kShortSilence = 50ms;
  const bool is_late = now - exempt_since_ >= 1s;
  if (exempt_ != nullptr && !is_late &&
      !(exempt_->is_awaited() && now - exempt_->heard_at_ >= kShortSilence)) {
    return;
  }
  exempt_was_newest_ = exempt_ != nullptr && !exempt_was_newest_;
  exempt_ = exempt_was_newest_ ? waiting_.rbegin()->second : waiting_.begin()->second;
  exempt_since_ = now;
  let_in(*exempt_);
}

void Intake::close_silent(MonoTime now) {
  constexpr Duration kSilentTime = 10s;
  looked_at_ = now;
  std::vector<Sender*> silent;
  for (const auto& [ticket, sender] : granted_) {
    const bool reads = sender->is_awaited() && !sender->waits_for_intake();
    if (reads && now - sender->heard_at_ > kSilentTime) silent.push_back(sender);
  }
  for (Sender* sender : silent) {
    sender->evict("it has stopped in the middle of a large request, and others wait for its room");
  }
}

}  // namespace holdfast
