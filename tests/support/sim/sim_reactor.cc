// See sim_reactor.h.
#include "tests/support/sim/sim_reactor.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "base/assert.h"

namespace holdfast {

void SimClock::freeze_for(Duration time) {
  const MonoTime shown_at = mono();
  thaws_at_ = std::max(thaws_at_, now_ + time);
  frozen_ = thaws_at_ - shown_at;
}

TimerId SimReactor::run_after(Duration delay, Task task) {
  return events_.add(now_ + std::max(delay, kMinStep), std::move(task));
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
  const MonoTime end_time = now_ + from_ms(ms);
  while (!stopping_ && events_.next_due() <= end_time) turn();
  if (!std::exchange(stopping_, false)) now_ = std::max(now_, end_time);
}

bool SimReactor::run_until(const std::function<bool()>& done, int64_t limit_ms) {
  const MonoTime end_time = now_ + from_ms(limit_ms);
  while (!done()) {
    if (stopping_ || events_.next_due() > end_time) {
      if (!std::exchange(stopping_, false)) now_ = std::max(now_, end_time);
      return false;
    }
    turn();
  }
  return true;
}

void SimReactor::turn() {
  const MonoTime last_at = events_.next_due() + turn_window_;
  while (events_.next_due() <= last_at) {
    now_ = std::max(now_, events_.next_due());
    // Without a limit: kMinStep keeps what is added now out of this instant.
    auto task = events_.take_due(now_, events_.next_id());
    HF_ASSERT(task.has_value());
    running_.clear();
    trace("event");
    (*task)();
    if (turn_window_ == 0s) break;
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
  fold(static_cast<uint64_t>(now_.time_since_epoch() / 1ns));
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

TimerId SimNodeReactor::run_at(MonoTime due, Task task) {
  const TimerId id = shared_.next_timer_id();
  timers_.emplace(id, id);
  shared_.run_after(due - clock_.mono(), [this, id, due, run = std::move(task)] mutable {
    run_task(id, due, std::move(run));
  });
  return id;
}

// After a freeze, a timer's event comes before the node's own clock shows its time.
void SimNodeReactor::run_task(TimerId id, MonoTime due, Task task) {
  const Duration time_left = paused() ? paused_until_ - clock_.shared_time() : due - clock_.mono();
  if (time_left > 0s) {
    timers_[id] = shared_.next_timer_id();
    shared_.run_after(time_left, [this, id, due, run = std::move(task)] mutable {
      run_task(id, due, std::move(run));
    });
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

void SimNodeReactor::pause_for(Duration time) {
  paused_until_ = std::max(paused_until_, clock_.shared_time() + time);
}

void SimNodeReactor::freeze_for(Duration time) {
  pause_for(time);
  clock_.freeze_for(time);
}

void SimNodeReactor::add_turn_end(Task hook) {
  auto unless_paused = [this, run = std::move(hook)] mutable {
    if (paused()) return;
    shared_.set_running(name_);
    run();
  };
  hooks_.insert(shared_.add_hook(std::move(unless_paused), name_));
}

void SimNodeReactor::run() {
  assert_failed("a node's share of a simulation is not run by itself", __FILE__, __LINE__);
}

}  // namespace holdfast
