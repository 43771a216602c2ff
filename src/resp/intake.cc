// See intake.h.
#include "resp/intake.h"

#include <algorithm>
#include <vector>

#include "base/assert.h"

namespace holdfast {

uint64_t Intake::budget() const {
  constexpr uint64_t kLeast = 8 << 20, kMost = 256 << 20, kShareOfLimit = 16;
  const uint64_t limit = options_.memory_limit;
  return limit == 0 ? kMost : std::clamp(limit / kShareOfLimit, kLeast, kMost);
}

// A request of many short arguments does not say how large it is, so its claim doubles.
void Intake::claim(Sender& sender, uint64_t bytes, uint64_t needed) {
  sender.heard_ns_ = clock_.mono_ns();
  if (std::max(bytes, needed) <= sender.wanted_) return;
  if (sender.ticket_ == 0) sender.ticket_ = ++last_ticket_;
  sender.wanted_ = std::max(needed + kFreeBytes / 16, 2 * bytes);
  if (waiting_.empty() && granted_bytes_ - sender.granted_ + sender.wanted_ <= budget()) {
    return grant(sender);
  }
  waiting_[sender.ticket_] = &sender;
}

void Intake::grant(Sender& sender) {
  HF_ASSERT(sender.waits_for_intake());
  granted_bytes_ += sender.wanted_ - sender.granted_;
  sender.granted_ = sender.wanted_;
  sender.granted_ns_ = sender.heard_ns_ = clock_.mono_ns();
  granted_[sender.ticket_] = &sender;
}

void Intake::release(Sender& sender) {
  granted_.erase(sender.ticket_);
  waiting_.erase(sender.ticket_);
  granted_bytes_ -= sender.granted_;
  sender.ticket_ = sender.wanted_ = sender.granted_ = 0;
}

void Intake::grant_in_order() {
  constexpr int64_t kFreshNs = kNsPerSecond, kSilentNs = 10 * kNsPerSecond;
  const int64_t now_ns = clock_.mono_ns();
  uint64_t taken = 0;
  bool ends_soon = false;
  std::vector<Sender*> silent;
  for (const auto& [ticket, sender] : granted_) {
    const Sender::Input input = sender->input();
    const bool reads = input.is_awaited && !sender->waits_for_intake();
    const bool fresh = reads && now_ns - sender->granted_ns_ < kFreshNs;
    taken += fresh ? sender->granted_ : input.bytes;
    ends_soon = ends_soon || fresh || input.is_held_up;
    if (reads && now_ns - sender->heard_ns_ > kSilentNs) silent.push_back(sender);
  }
  while (!waiting_.empty()) {
    Sender& next = *waiting_.begin()->second;
    taken += next.wanted_ - next.granted_;
    if (taken > budget() && ends_soon) break;
    ends_soon = true;
    waiting_.erase(waiting_.begin());
    grant(next);
    next.update_reading();
  }
  for (Sender* sender : silent) {
    sender->evict("it has stopped in the middle of a large request, and others wait for its room");
  }
}

}  // namespace holdfast
