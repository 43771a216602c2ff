// `holdfast demo`: starts a small cluster, kills its primary while clients write, and counts the
// acknowledged writes that were lost.
#pragma once

#include "node/exit_codes.h"

namespace holdfast {

struct DemoCommand {
  int seconds = 15;  // of writing: a third each before the kill, after it, and after the restart
};

// kOk: every acknowledged write was read back. kUnhealthy: some were not. kUnavailable: the demo
// could not finish. After SIGINT, SIGTERM or SIGHUP it cleans up, and then dies of that signal.
ExitCode run_demo(const DemoCommand& command);

}  // namespace holdfast
