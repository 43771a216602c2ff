// TimerQueue: tasks by due time; those due at the same instant in the order they were added. Both
// reactors keep their timers here, so that timers behave alike in both.
//
// Invariant: by_time_ and due_of_ hold the same timers. Ids grow and are never reused.
#pragma once

#include <map>
#include <optional>
#include <unordered_map>
#include <utility>

#include "base/clock.h"
#include "base/reactor/reactor.h"

namespace holdfast {

class TimerQueue {
 public:
  static constexpr MonoTime kNever = MonoTime::max();

  TimerId add(MonoTime due, Task task) {
    const TimerId id = next_id_++;
    by_time_.emplace(std::pair(due, id), std::move(task));
    due_of_.emplace(id, due);
    return id;
  }

  // A timer that is not there is ignored.
  void cancel(TimerId id) {
    const auto found = due_of_.find(id);
    if (found == due_of_.end()) return;
    // The task dies last: its destructor may call back into this queue.
    auto timer = by_time_.extract(std::pair(found->second, id));
    due_of_.erase(found);
  }

  bool empty() const { return by_time_.empty(); }
  MonoTime next_due() const { return empty() ? kNever : by_time_.begin()->first.first; }
  // Every timer added from now on has an id of at least this.
  TimerId next_id() const { return next_id_; }

  // Takes out the first task that is due at `now` and has an id below `limit`.
  std::optional<Task> take_due(MonoTime now, TimerId limit) {
    if (empty()) return std::nullopt;
    const auto first = by_time_.begin();
    const auto [due, id] = first->first;
    if (due > now || id >= limit) return std::nullopt;
    Task task = std::move(first->second);
    by_time_.erase(first);
    due_of_.erase(id);
    return task;
  }

 private:
  std::map<std::pair<MonoTime, TimerId>, Task> by_time_;
  std::unordered_map<TimerId, MonoTime> due_of_;
  TimerId next_id_ = 1;
};

}  // namespace holdfast
