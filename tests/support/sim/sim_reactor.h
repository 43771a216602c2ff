// SimReactor: the reactor on virtual time. Nothing happens but the events in its queue; time jumps
// from one to the next. The same program, seed and inputs give the same events in the same order,
// which trace_hash() proves.
//
// SimNodeReactor is one node's share of a SimReactor: destroying it drops the node's timers, tasks
// and hooks, as the end of its process would. Each share has its own clock.
//
// Invariants:
//  - events run in the order of (time, order of being added);
//  - every event lies at least kMinStep after the one that added it, so a task that posts itself
//    for ever cannot stop time;
//  - hooks run after each turn; a turn is one event, and those that follow within the turn window;
//  - the hooks of a node that has a name run only after a turn in which its code ran, as a real
//    process sleeps through the events of others.
//
// Faults: a node's wall clock may be stepped either way (SimClock::step_wall), its machine may
// appear to have slept (SimClock::sleep_through), which boot() sees and mono() does not, its
// boot clock may run fast or slow (SimClock::drift), and its process may stand still while its
// clocks go on (SimNodeReactor::pause_for; SimNet::pause for what it hears), or together with them,
// as a paused virtual machine does (SimNodeReactor::freeze_for).
//
// Threads: one; post() too.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/reactor/reactor.h"
#include "base/reactor/timer_queue.h"

namespace holdfast {

class SimClock final : public Clock {
 public:
  explicit SimClock(const MonoTime& now) : now_(now) {}
  MonoTime mono() override { return std::max(now_, thaws_at_) - frozen_; }
  BootTime boot() override {
    const Duration awake = mono().time_since_epoch();
    return BootTime(awake + asleep_ + Duration(awake / 1ms * drift_ppm_));
  }
  WallTime machine_time() override {
    return kEpoch + (mono().time_since_epoch() / 1us + wall_step_us_) * 1us;
  }

  void step_wall(int64_t by_us) { wall_step_us_ += by_us; }
  void sleep_through(Duration time) { asleep_ += time; }
  // All three clocks stand still for so long, and never make up for it.
  void freeze_for(Duration time);
  // The boot clock runs fast by so many parts in a million. To be set before it is first read.
  void drift(int64_t ppm) { drift_ppm_ = ppm; }
  // What another clock of the same simulation runs on.
  const MonoTime& shared_time() const { return now_; }

 private:
  static constexpr WallTime kEpoch = std::chrono::sys_days(2026y / 1 / 1);

  const MonoTime& now_;
  int64_t wall_step_us_ = 0;
  Duration asleep_ = 0s;
  int64_t drift_ppm_ = 0;
  MonoTime thaws_at_;     // when the last freeze ends, in shared time
  Duration frozen_ = 0s;  // the length of all freezes until then
};

class SimReactor final : public Reactor {
 public:
  static constexpr Duration kMinStep = 1us;

  SimClock& clock() override { return clock_; }
  TimerId run_after(Duration delay, Task task) override;
  void cancel(TimerId timer) override { events_.cancel(timer); }
  void post(Task task) override { run_after(0s, std::move(task)); }
  void add_turn_end(Task hook) override { add_hook(std::move(hook)); }

  // Until stop(), or until no event is left.
  void run() override;
  void stop() override { stopping_ = true; }
  // All that happens in the next `ms` of virtual time; stop() ends it early.
  void run_for(int64_t ms);
  // Until `done` holds after an event (true), or for `limit_ms` (false).
  bool run_until(const std::function<bool()>& done, int64_t limit_ms);

  TimerId next_timer_id() const { return events_.next_id(); }
  using HookId = uint64_t;
  // With a `node`, the hook runs only after turns in which set_running() has named it.
  HookId add_hook(Task hook, const std::string& node = {});
  void remove_hook(HookId hook) { hooks_.erase(hook); }

  // Events within `ns` after the first of a turn belong to that turn. 0: one event, one turn.
  void set_turn_window(Duration time) { turn_window_ = time; }

  // Folds the present time and `what` into the hash. Each event folds itself in.
  void trace(std::string_view what);
  uint64_t trace_hash() const { return trace_hash_; }

  // Whose code runs now, as far as that is known; empty: the simulation's own.
  const std::string& running() const { return running_; }
  void set_running(const std::string& who);

 private:
  struct Hook {
    std::shared_ptr<Task> task;
    const uint64_t* awake_in;  // in `awake_in_`; null if the hook runs after every turn
  };

  void turn();
  void run_hooks();
  void fold(uint64_t word);

  MonoTime now_{kMinStep};  // No clock reads zero.
  SimClock clock_{now_};
  TimerQueue events_;
  std::map<HookId, Hook> hooks_;
  std::map<std::string, uint64_t> awake_in_;  // the last turn in which each node's code ran
  HookId next_hook_ = 1;
  Duration turn_window_ = 0s;
  bool stopping_ = false;
  uint64_t turn_ = 1;  // the number of the present turn, or of the next
  uint64_t trace_hash_ = 0x243f6a8885a308d3;
  std::string running_;
};

class SimNodeReactor final : public Reactor {
 public:
  // `name`: of the node, for SimReactor::running().
  explicit SimNodeReactor(SimReactor& shared, std::string name = {});
  ~SimNodeReactor() override;
  SimNodeReactor(const SimNodeReactor&) = delete;
  SimNodeReactor& operator=(const SimNodeReactor&) = delete;

  SimClock& clock() override { return clock_; }
  TimerId run_after(Duration delay, Task task) override {
    return run_at(clock_.mono() + delay, std::move(task));
  }
  void cancel(TimerId timer) override;
  void post(Task task) override { run_after(0s, std::move(task)); }
  void add_turn_end(Task hook) override;
  // The nodes of a simulation are run together, by the SimReactor.
  void run() override;
  void stop() override { stopped_ = true; }
  bool stopped() const { return stopped_; }
  // Nothing of the node runs for so long; what falls due meanwhile runs then, in its order.
  void pause_for(Duration time);
  // The same, but the node's clocks and timers stand still too, so it cannot tell afterwards.
  void freeze_for(Duration time);
  bool paused() const { return clock_.shared_time() < paused_until_; }

 private:
  TimerId run_at(MonoTime due, Task task);
  void run_task(TimerId id, MonoTime due, Task task);

  SimReactor& shared_;
  const std::string name_;
  SimClock clock_;
  std::map<TimerId, TimerId> timers_;  // as the node knows it -> the event that stands for it now
  MonoTime paused_until_;
  std::set<SimReactor::HookId> hooks_;
  bool stopped_ = false;
};

}  // namespace holdfast
