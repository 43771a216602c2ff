// LibeventReactor: the reactor of a running server, on one libevent base (epoll).
//
// A turn is one pass of the base plus the turn-end hooks. Two descriptors of our own wake it:
// a timerfd set to the earliest timer (libevent's timers read a coarse clock, which can fire a few
// milliseconds early, and do not keep the order of equal times) and an eventfd for tasks from other
// threads, which is written only while this one sleeps. The base itself is touched by one thread
// only and therefore runs without locks.
//
// Invariants:
//  - a task or timer added during a turn runs in a later one, so a turn always ends;
//  - a task that was never run is destroyed with the reactor, not run.
//
// Threads: post() and busy_time() any; everything else the one thread that calls run().
// The reactor outlives every Conn and Listener made on it.
#pragma once

#include <atomic>
#include <bitset>
#include <deque>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "base/clock.h"
#include "base/reactor/reactor.h"
#include "base/reactor/timer_queue.h"

struct event;
struct event_base;

namespace holdfast {

class LibeventReactor final : public Reactor {
 public:
  LibeventReactor();
  ~LibeventReactor() override;
  LibeventReactor(const LibeventReactor&) = delete;
  LibeventReactor& operator=(const LibeventReactor&) = delete;

  Clock& clock() override { return clock_; }
  TimerId run_after(Duration delay, Task task) override;
  void cancel(TimerId timer) override { timers_.cancel(timer); }
  void post(Task task) override;
  bool run_after_events(Task&& task) override;
  void add_turn_end(Task hook) override { turn_end_.push_back(std::move(hook)); }
  void finish_turn_with(Task task) override { finishing_.push_back(std::move(task)); }
  Duration busy_time() const override { return busy_time_.load(std::memory_order_relaxed); }
  void run() override;
  // Called before run(): run() then returns at once.
  void stop() override { stopping_ = true; }
  // One turn, which waits until there is something to do.
  void run_turn();

  // Runs `handler` in the loop (not in the signal's context) each time `signo` arrives. REQUIRES:
  // all other threads that run already block it.
  void add_signal(int signo, Task handler);

  event_base* base() { return base_; }

  // After a turn with work, looks for more for so long before it sleeps, if more came that soon
  // before: to be woken for it costs more than to wait. 0, or less than two processors: off.
  void set_poll(int64_t microseconds);
  // A watcher on base() calls this first when its event arrives.
  void note_event() {
    if (waits_since_ != MonoTime()) note_wait();
    worked_ = true;
  }

 private:
  struct Signal;

  event* watch(int fd, void (*callback)(int, short, void*));
  void arm_timer();
  void wait_for_events(MonoTime now);
  bool look_for_events(MonoTime start_time);
  void note_wait();
  void run_timers();
  void run_remote_tasks();
  void finish_turn();

  RealClock clock_;
  event_base* base_;
  int timer_fd_;
  int wake_fd_;
  event* timer_event_;
  event* wake_event_;
  std::vector<std::unique_ptr<Signal>> signals_;

  TimerQueue timers_;
  MonoTime armed_for_ = TimerQueue::kNever;  // what timer_fd_ is set to
  std::vector<Task> own_tasks_;              // posted by the reactor's thread
  std::deque<Task> turn_end_;                // a deque: hooks may add hooks while they run
  std::vector<Task> after_events_, finishing_;
  bool handles_events_ = false;
  bool stopping_ = false;
  Duration poll_time_ = 0s;
  MonoTime no_poll_before_;
  MonoTime usable_until_;  // when to ask again for the processors
  bool worked_ = false;    // since the last wait: an event or a task
  MonoTime waits_since_;   // 0: it does not wait
  MonoTime works_since_;   // what lies before is in busy_time_
  std::atomic<Duration> busy_time_;
  // Whether the last waits were shorter than poll_time_, a bit each; and whether the one was that
  // followed waits like these: a request, a write and its answer take turns.
  uint8_t short_waits_ = 0;
  std::bitset<8> short_next_{0xff};

  std::atomic<std::thread::id> thread_;  // that runs turns
  // A poster sets has_remote_ and then looks at sleeps_, and this thread does the reverse. So one
  // of them sees the other, and no task is slept over.
  std::atomic<bool> has_remote_ = false, sleeps_ = false;
  std::mutex remote_mutex_;
  std::vector<Task> remote_tasks_;  // posted by other threads; under remote_mutex_
};

}  // namespace holdfast
