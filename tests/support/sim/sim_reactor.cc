// See sim_reactor.h.
#include "tests/support/sim/sim_reactor.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "base/assert.h"

namespace holdfast {

void SimClock::freeze_for(int64_t ns) {
  const int64_t shown_ns = mono_ns();
  thaws_ns_ = std::max(thaws_ns_, now_ns_ + ns);
  frozen_ns_ = thaws_ns_ - shown_ns;
}

TimerId SimReactor::run_after(int64_t delay_ms, Task task) {
  return run_after_ns(timer_due_ns(now_ns_, delay_ms) - now_ns_, std::move(task));
}

TimerId SimReactor::run_after_ns(int64_t delay_ns, Task task) {
  return events_.add(now_ns_ + std::max(delay_ns, kMinStepNs), std::move(task));
}

SimReactor::HookId SimReactor::add_hook(Task hook, const std::string& node) {
  hooks_.emplace(next_hook_, Hook{std::make_shared<Task>(std::move(hook)),
                                  node.empty() ? nullptr : &awake_in_[node]});
  return next_hook_++;
}

void SimReactor::set_running(const std::string& who) {
  running_ = who;
  awake_in_[who] = turn_;
}

void SimReactor::run() {
  while (!stopping_ && !events_.empty()) turn();
  stopping_ = false;
}

void SimReactor::run_for(int64_t ms) {
  const int64_t end_ns = timer_due_ns(now_ns_, ms);
  while (!stopping_ && events_.next_due() <= end_ns) turn();
  if (!std::exchange(stopping_, false)) now_ns_ = std::max(now_ns_, end_ns);
}

bool SimReactor::run_until(const std::function<bool()>& done, int64_t limit_ms) {
  const int64_t end_ns = timer_due_ns(now_ns_, limit_ms);
  while (!done()) {
    if (stopping_ || events_.next_due() > end_ns) {
      if (!std::exchange(stopping_, false)) now_ns_ = std::max(now_ns_, end_ns);
      return false;
    }
    turn();
  }
  return true;
}

void SimReactor::turn() {
  const int64_t last_ns = events_.next_due() + turn_window_ns_;
  while (events_.next_due() <= last_ns) {
    now_ns_ = std::max(now_ns_, events_.next_due());
    // Without a limit: kMinStepNs keeps what is added now out of this instant.
    auto task = events_.take_due(now_ns_, events_.next_id());
    HF_ASSERT(task.has_value());
    running_.clear();
    trace("event");
    (*task)();
    if (turn_window_ns_ == 0) break;
  }
  run_hooks();
  running_.clear();
  ++turn_;
}

// A hook may add and remove hooks, itself included.
void SimReactor::run_hooks() {
  for (auto next = hooks_.begin(); next != hooks_.end();) {
    if (next->second.awake_in != nullptr && *next->second.awake_in != turn_) {
      ++next;
      continue;
    }
    const auto [id, hook] = *next;
    (*hook.task)();
    next = hooks_.upper_bound(id);
  }
}

// One round in the manner of MurmurHash3's finalizer: cheap, and every bit reaches every other.
void SimReactor::fold(uint64_t word) {
  uint64_t x = std::rotl(trace_hash_, 23) ^ (word * 0x9e3779b97f4a7c15);
  x ^= x >> 33;
  x *= 0xff51afd7ed558ccd;
  trace_hash_ = x ^ (x >> 29);
}

void SimReactor::trace(std::string_view what) {
  fold(static_cast<uint64_t>(now_ns_));
  fold(what.size());
  for (; !what.empty(); what.remove_prefix(std::min(what.size(), sizeof(uint64_t)))) {
    uint64_t word = 0;
    std::memcpy(&word, what.data(), std::min(what.size(), sizeof word));
    fold(word);
  }
}

SimNodeReactor::SimNodeReactor(SimReactor& shared, std::string name)
    : shared_(shared), name_(std::move(name)), clock_(shared.clock().shared_time()) {}

SimNodeReactor::~SimNodeReactor() {
  for (const auto hook : hooks_) shared_.remove_hook(hook);
  // A destroyed task may cancel another of the node's timers.
  while (!timers_.empty()) cancel(timers_.begin()->first);
}

TimerId SimNodeReactor::run_at(int64_t due_ns, Task task) {
  const TimerId id = shared_.next_timer_id();
  timers_.emplace(id, id);
  shared_.run_after_ns(due_ns - clock_.mono_ns(),
                       [this, id, due_ns, run = std::move(task)] { run_task(id, due_ns, run); });
  return id;
}

// After a freeze, a timer's event comes before the node's own clock shows its time.
void SimNodeReactor::run_task(TimerId id, int64_t due_ns, const Task& task) {
  const int64_t left_ns =
      paused() ? paused_until_ns_ - clock_.shared_time() : due_ns - clock_.mono_ns();
  if (left_ns > 0) {
    timers_[id] = shared_.next_timer_id();
    shared_.run_after_ns(left_ns, [this, id, due_ns, task] { run_task(id, due_ns, task); });
    return;
  }
  timers_.erase(id);
  shared_.set_running(name_);
  task();
}

void SimNodeReactor::cancel(TimerId timer) {
  const auto found = timers_.find(timer);
  if (found == timers_.end()) return;
  const TimerId event = found->second;
  timers_.erase(found);
  shared_.cancel(event);
}

void SimNodeReactor::pause_for(int64_t ns) {
  paused_until_ns_ = std::max(paused_until_ns_, clock_.shared_time() + ns);
}

void SimNodeReactor::freeze_for(int64_t ns) {
  pause_for(ns);
  clock_.freeze_for(ns);
}

void SimNodeReactor::add_turn_end(Task hook) {
  const auto unless_paused = [this, run = std::move(hook)] {
    if (paused()) return;
    shared_.set_running(name_);
    run();
  };
  hooks_.insert(shared_.add_hook(unless_paused, name_));
}

void SimNodeReactor::run() {
  assert_failed("a node's share of a simulation is not run by itself", __FILE__, __LINE__);
}

}  // namespace holdfast
