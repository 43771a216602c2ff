// See wait.h.
#include "cli/wait.h"

#include <fmt/format.h>
#include <poll.h>

#include <algorithm>
#include <climits>

#include "cli/tool_output.h"

namespace holdfast {

Wait::Wait(std::string what, Terms terms, std::FILE* output)
    : what_(std::move(what)), terms_(terms), output_(output) {
  HF_ASSERT(!what_.empty() && terms.seconds >= 0);
  HF_ASSERT(terms.min_pause_ms > 0 && terms.min_pause_ms <= terms.max_pause_ms);
}

Status Wait::pause_after(const Status& outcome) {
  const MonoTime now = RealClock().mono();
  Status goes_on = note(outcome, now);
  if (goes_on.ok() && failed_at_) {
    const int64_t waited_ms = (now - *failed_at_) / 1ms;
    pause_ms(std::clamp(waited_ms / 4, terms_.min_pause_ms, terms_.max_pause_ms));
  }
  return goes_on;
}

Status Wait::note(const Status& outcome, MonoTime now) {
  constexpr int kDeniedS = 8;
  const MonoTime begun_at = attempt_at_.value_or(now);
  if (attempt_at_) attempt_at_ = outcome.ok() ? std::optional(now) : std::nullopt;
  const auto seconds_since = [&](std::optional<MonoTime>& since) {
    if (!since) since = begun_at;
    return (now - *since) / 1s;
  };
  const int64_t waited_s = seconds_since(failed_at_);
  if (outcome.ok()) {
    if (told_at_) print(fmt::format("the wait for {} is over after {} s", what_, waited_s));
    failed_at_ = stalled_at_ = denied_at_ = told_at_ = std::nullopt;
    has_worked_ = true;
    return {};
  }
  const bool follows = terms_.seconds == kNoDeadline;
  if (outcome.code() == Code::kUnavailable) {
    denied_at_.reset();
  } else if (outcome.code() != Code::kDenied || !(follows || has_worked_) ||
             seconds_since(denied_at_) >= kDeniedS) {
    return outcome;
  }
  if (!follows && seconds_since(stalled_at_) >= terms_.seconds) {
    return with_context(fmt::format("gave up waiting for {} after {} s", what_, waited_s), outcome);
  }
  constexpr int kQuietS = 2;
  if (waited_s >= kQuietS) tell(outcome.message(), now);
  return {};
}

void Wait::extend(MonoTime now) {
  stalled_at_.reset();
  if (attempt_at_) attempt_at_ = now;
}

// A reason may hold a count that changes all the time, so even a new one has to wait its turn.
void Wait::tell(const std::string& reason, MonoTime now) {
  constexpr Duration kNewReasonTime = 5s, kReminderTime = 60s;
  if (told_at_ && now - *told_at_ < (reason == told_reason_ ? kReminderTime : kNewReasonTime))
    return;
  told_at_ = now;
  told_reason_ = reason;
  print(fmt::format("waiting for {}: {}", what_, reason));
}

void Wait::print(const std::string& line) const {
  if (output_ == nullptr) return;
  std::fflush(stdout);  // A log that takes both streams then has their lines in order.
  ProgressLine::clear();
  std::fprintf(output_, "%s\n", line.c_str());
}

int request_limit_s(int longest_s, int timeout_s) {
  constexpr int kShortestS = 5;  // Even a healthy server may take that long.
  HF_ASSERT(longest_s >= kShortestS);
  return timeout_s == Wait::kNoDeadline ? longest_s : std::clamp(timeout_s, kShortestS, longest_s);
}

void pause_ms(int64_t ms) {
  ::poll(nullptr, 0, static_cast<int>(std::clamp<int64_t>(ms, 0, INT_MAX)));
}

}  // namespace holdfast
