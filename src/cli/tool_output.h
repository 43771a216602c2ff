// How subcommands report results, failures and progress.
#pragma once

#include <fmt/format.h>
#include <unistd.h>

#include <cstdio>
#include <string>
#include <utility>

#include "base/clock.h"
#include "base/status.h"
#include "node/exit_codes.h"

namespace holdfast {

// Prints a line to standard output. Unlike fmt::print(), it does not throw when that is closed.
template <typename... Args>
void say(fmt::format_string<Args...> format, Args&&... args) {
  std::puts(fmt::format(format, std::forward<Args>(args)...).c_str());
}

inline ExitCode fail(ExitCode code, const std::string& why) {
  std::fprintf(stderr, "holdfast: %s\n", why.c_str());
  return code;
}
// For a tool whose error kInvalid means a mistake on the command line.
inline ExitCode fail(const Status& why) {
  return fail(why.code() == Code::kInvalid ? ExitCode::kUsage : ExitCode::kUnavailable,
              why.message());
}

// A line on a terminal that is written anew each second. A log gets a line every ten seconds.
struct ProgressLine {
  static bool on_terminal() { return ::isatty(STDERR_FILENO) != 0; }
  bool due() {
    const MonoTime now = RealClock().mono();
    if (now - shown_at < interval) return false;
    shown_at = now;
    return true;
  }
  static void show(const std::string& text) {
    std::fprintf(stderr, on_terminal() ? "\r\x1b[K%s" : "%s\n", text.c_str());
  }
  static void clear() {
    if (on_terminal()) show("");
  }

  MonoTime shown_at = RealClock().mono();
  Duration interval = (on_terminal() ? 1 : 10) * 1s;
};

// Prints a line about the course of the work to standard error.
template <typename... Args>
void remark(fmt::format_string<Args...> format, Args&&... args) {
  std::fflush(stdout);  // A log that takes both streams then has their lines in order.
  ProgressLine::clear();
  std::fprintf(stderr, "%s\n", fmt::format(format, std::forward<Args>(args)...).c_str());
}

}  // namespace holdfast
