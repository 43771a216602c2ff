// ReactorScope: a reactor for what is made anew while the real one goes on: timers, tasks and hooks
// that were asked for through it end with it.
//
// Threads: as of the real one, which outlives it. Not destroyed inside of a hook of its own.
#pragma once

#include <deque>
#include <utility>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"

namespace holdfast {

class ReactorScope final : public Reactor {
 public:
  explicit ReactorScope(Reactor& real) : real_(real) {
    real_.add_turn_end(lifetime_.guard([this] {
      for (size_t i = 0; i < hooks_.size(); ++i) hooks_[i]();
    }));
  }

  Reactor& real() { return real_; }

  Clock& clock() override { return real_.clock(); }
  TimerId run_after(Duration delay, Task task) override {
    return real_.run_after(delay, lifetime_.guard(std::move(task)));
  }
  void cancel(TimerId timer) override { real_.cancel(timer); }
  void post(Task task) override { real_.post(lifetime_.guard(std::move(task))); }
  bool run_after_events(Task&& task) override {
    return real_.run_after_events(lifetime_.guard(std::move(task)));
  }
  void add_turn_end(Task hook) override { hooks_.push_back(std::move(hook)); }
  void run() override { real_.run(); }
  void stop() override { real_.stop(); }

 private:
  Reactor& real_;
  std::deque<Task> hooks_;  // a deque: hooks may add hooks while they run
  Lifetime lifetime_;
};

}  // namespace holdfast
