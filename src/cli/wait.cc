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
  const int64_t now_ns = RealClock().mono_ns();
  Status goes_on = note(outcome, now_ns);
  if (goes_on.ok() && failed_ns_) {
    const int64_t waited_ms = (now_ns - *failed_ns_) / kNsPerMs;
    pause_ms(std::clamp(waited_ms / 4, terms_.min_pause_ms, terms_.max_pause_ms));
  }
  return goes_on;
}

Status Wait::note(const Status& outcome, int64_t now_ns) {
  constexpr int kDeniedS = 8;
  const int64_t begun_ns = attempt_ns_.value_or(now_ns);
  if (attempt_ns_) attempt_ns_ = outcome.ok() ? std::optional(now_ns) : std::nullopt;
  const auto seconds_since = [&](std::optional<int64_t>& since_ns) {
    if (!since_ns) since_ns = begun_ns;
    return (now_ns - *since_ns) / kNsPerSecond;
  };
  const int64_t waited_s = seconds_since(failed_ns_);
  if (outcome.ok()) {
    if (told_ns_) print(fmt::format("the wait for {} is over after {} s", what_, waited_s));
    failed_ns_ = stalled_ns_ = denied_ns_ = told_ns_ = std::nullopt;
    has_worked_ = true;
    return {};
  }
  const bool follows = terms_.seconds == kNoDeadline;
  if (outcome.code() == Code::kUnavailable) {
    denied_ns_.reset();
  } else if (outcome.code() != Code::kDenied || !(follows || has_worked_) ||
             seconds_since(denied_ns_) >= kDeniedS) {
    return outcome;
  }
  if (!follows && seconds_since(stalled_ns_) >= terms_.seconds) {
    return with_context(fmt::format("gave up waiting for {} after {} s", what_, waited_s), outcome);
  }
  constexpr int kQuietS = 2;
  if (waited_s >= kQuietS) tell(outcome.message(), now_ns);
  return {};
}

void Wait::extend(int64_t now_ns) {
  stalled_ns_.reset();
  if (attempt_ns_) attempt_ns_ = now_ns;
}

// A reason may hold a count that changes all the time, so even a new one has to wait its turn.
void Wait::tell(const std::string& reason, int64_t now_ns) {
  constexpr int64_t kNewReasonNs = 5 * kNsPerSecond, kReminderNs = 60 * kNsPerSecond;
  if (told_ns_ && now_ns - *told_ns_ < (reason == told_reason_ ? kReminderNs : kNewReasonNs))
    return;
  told_ns_ = now_ns;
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
