// How subcommands report results, failures and progress.
#pragma once

#include <fmt/format.h>
#include <unistd.h>

#include <cstdio>
#include <string>
#include <utility>

#include "base/clock.h"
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

// A line on a terminal that is written anew each second.
struct ProgressLine {
  bool due() {
    const int64_t now_ns = RealClock().mono_ns();
    if (now_ns - shown_ns < kNsPerSecond || ::isatty(STDERR_FILENO) == 0) return false;
    shown_ns = now_ns;
    return true;
  }
  static void show(const std::string& text) {
    if (::isatty(STDERR_FILENO) != 0) std::fprintf(stderr, "\r\x1b[K%s", text.c_str());
  }
  static void clear() { show(""); }

  int64_t shown_ns = RealClock().mono_ns();
};

}  // namespace holdfast
