// Reactor: the one loop that owns all state of a node. Timers, tasks posted from other threads,
// and hooks that run at the end of each turn.
//
// A turn: wait for events -> callbacks of sockets, timers and posted tasks -> turn-end hooks in
// the order they were added. The hooks are where the group commit is submitted and where replies
// are written: once a turn, not once a command.
//
// Threads: everything but post() and busy_time() is called on the reactor's thread only.
// The real one is LibeventReactor; the simulated one (tests/support/sim) runs on virtual time.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>

#include "base/clock.h"

namespace holdfast {

using Task = std::move_only_function<void()>;
using TimerId = uint64_t;  // never reused; 0 is no timer

class Reactor {
 public:
  virtual ~Reactor() = default;

  virtual Clock& clock() = 0;

  // Runs `task` once, at least `delay` from now. Never inside this call.
  virtual TimerId run_after(Duration delay, Task task) = 0;
  // A timer that already ran, or 0, is ignored.
  virtual void cancel(TimerId timer) = 0;

  // Runs `task` in a later turn. Any thread may call it. Tasks of one thread run
  // in the order they were posted.
  virtual void post(Task task) = 0;

  // Runs `task` once, when the other events of this turn have been handled. False: the caller is
  // not handling an event of the kernel's, and the task is dropped.
  virtual bool run_after_events(Task&& /*task*/) { return false; }

  // Adds a hook that runs at the end of every turn, for the reactor's whole life.
  virtual void add_turn_end(Task hook) = 0;
  // Runs `task` once, after this turn's hooks. A simulated reactor runs it in the next turn.
  virtual void finish_turn_with(Task task) { post(std::move(task)); }
  // Time spent working and not waiting, so far. Any thread may ask. Simulated work takes none.
  virtual Duration busy_time() const { return {}; }

  // Runs turns until stop(). stop() lets the current turn end, hooks included.
  virtual void run() = 0;
  virtual void stop() = 0;
};

}  // namespace holdfast
