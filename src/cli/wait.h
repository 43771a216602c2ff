// Wait: how every tool waits and retries.
//
// A Wait goes by the code of an error to decide whether another attempt follows. Where a partner
// gives only words, as rclone does, the caller first derives a code from them.
//   kUnavailable  is retried until the deadline.
//   kDenied       is retried for a few seconds if there is no deadline, or if an attempt has worked
//                 before, because a node that has just started may not have the shared users yet.
//   any other     ends the wait at once.
//
// A wait of more than a moment prints its reason to standard error, repeats it now and then, and
// says when it is over. An attempt that is under way at the deadline is not cut short, so each
// needs a limit of its own. Only a tool that the user has told to follow may wait without a
// deadline.
//
// Threads: one at a time.
#pragma once

#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "base/clock.h"
#include "base/status.h"

namespace holdfast {

class Wait {
 public:
  static constexpr int kNoDeadline = 0;

  struct Terms {
    int seconds = 30;  // from the start of the first attempt that fails to the deadline
    // A pause lasts a quarter of the time that has been waited so far, within these bounds.
    int64_t min_pause_ms = 20, max_pause_ms = 1000;
  };

  // `what` completes the words "waiting for". `output` is null if another Wait tells the reasons.
  Wait(std::string what, Terms terms, std::FILE* output = stderr);

  // Calls `attempt`, which returns a Status or a Result, until it succeeds or the wait fails.
  template <typename Attempt, typename Outcome = std::invoke_result_t<Attempt>>
  Outcome until(const Attempt& attempt) {
    while (true) {
      begin_attempt();
      Outcome outcome = attempt();
      if (Status over = pause_after(status_of(outcome)); !over.ok()) return over;
      if (outcome.ok()) return outcome;
    }
  }

  // If the attempt fails, the time since now or since its last progress counts as waiting. Without
  // this call, an attempt is taken to have been at work until it failed.
  void begin_attempt(MonoTime now = RealClock().mono()) { attempt_at_ = now; }
  // Takes the outcome of an attempt, and pauses if it has failed. An error means that the caller
  // must give up, and has the outcome's code. After a success, the next failure begins a new wait.
  Status pause_after(const Status& outcome);
  // Takes an outcome without pausing, for a loop that has other work meanwhile.
  Status note(const Status& outcome, MonoTime now = RealClock().mono());
  // Sets the deadline anew, because the work that is waited for has advanced.
  void extend(MonoTime now = RealClock().mono());

 private:
  static Status status_of(const Status& status) { return status; }
  template <typename T>
  static Status status_of(const Result<T>& result) {
    return result.status();
  }
  void tell(const std::string& reason, MonoTime now);
  void print(const std::string& line) const;

  const std::string what_;
  const Terms terms_;
  std::FILE* const output_;
  bool has_worked_ = false;
  // Since when attempts have failed, have failed without progress, and have been denied.
  std::optional<MonoTime> failed_at_, stalled_at_, denied_at_;
  std::optional<MonoTime> attempt_at_;  // when the current attempt began, or last advanced
  std::optional<MonoTime> told_at_;
  std::string told_reason_;
};

// How long one request may take: `longest_s`, or less if the user's timeout is shorter.
int request_limit_s(int longest_s, int timeout_s);

// Sleeps for a time that is known in advance, as for a rate limit. A signal ends it early.
void pause_ms(int64_t ms);

// Whether a server has denied the request with this error code, whatever context stands before it.
inline bool has_refusal(const Status& status, const std::string& code) {
  return status.code() == Code::kDenied && (": " + status.message()).contains(": " + code + " ");
}

// Puts "CONTEXT: " before the message of an error, and keeps its code.
inline Status with_context(std::string_view context, const Status& status) {
  if (status.ok()) return status;
  return {status.code(), std::string(context) + ": " + status.message()};
}

}  // namespace holdfast
