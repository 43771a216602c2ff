// See libevent_reactor.h.
#include "base/reactor/libevent_reactor.h"

#include <event2/event.h>
#include <sched.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "base/assert.h"
#include "base/process.h"

namespace holdfast {
namespace {

constexpr Duration kLongTurn = 1ms;  // of another thread
constexpr Duration kNoPollTime = 100ms;
constexpr Duration kUsableInterval = 10s;  // a quota may change while the process runs

event_base* make_base() {
  event_config* config = event_config_new();
  HF_ASSERT(config != nullptr);
  const int flags =
      EVENT_BASE_FLAG_NOLOCK | EVENT_BASE_FLAG_NO_CACHE_TIME | EVENT_BASE_FLAG_IGNORE_ENV;
  event_config_set_flag(config, flags);
  event_base* base = event_base_new_with_config(config);
  event_config_free(config);
  HF_ASSERT(base != nullptr);
  return base;
}

}  // namespace

struct LibeventReactor::Signal {
  ~Signal() {
    const int fd = event_get_fd(watcher);
    event_free(watcher);
    ::close(fd);
  }
  Task handler;
  event* watcher = nullptr;
};

LibeventReactor::LibeventReactor()
    : base_(make_base()),
      timer_fd_(timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC)),
      wake_fd_(eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)) {
  HF_ASSERT(timer_fd_ >= 0 && wake_fd_ >= 0);
  timer_event_ = watch(
      timer_fd_, [](int, short, void* self) { static_cast<LibeventReactor*>(self)->run_timers(); });
  wake_event_ = watch(
      wake_fd_, [](int, short, void* self) { static_cast<LibeventReactor*>(self)->note_event(); });
}

LibeventReactor::~LibeventReactor() {
  signals_.clear();
  event_free(timer_event_);
  event_free(wake_event_);
  event_base_free(base_);
  ::close(timer_fd_);
  ::close(wake_fd_);
}

// Each expiry of a timerfd and each write to an eventfd is an edge, so neither has to be read.
event* LibeventReactor::watch(int fd, void (*callback)(int, short, void*)) {
  event* made = event_new(base_, fd, EV_READ | EV_PERSIST | EV_ET, callback, this);
  HF_ASSERT(made != nullptr && event_add(made, nullptr) == 0);
  return made;
}

TimerId LibeventReactor::run_after(Duration delay, Task task) {
  return timers_.add(clock_.mono() + std::max(delay, Duration()), std::move(task));
}

void LibeventReactor::post(Task task) {
  // The own thread needs neither the lock nor the wake-up: its turn looks at own_tasks_.
  if (std::this_thread::get_id() == thread_.load(std::memory_order_relaxed)) {
    own_tasks_.push_back(std::move(task));
    return;
  }
  {
    std::lock_guard lock(remote_mutex_);
    remote_tasks_.push_back(std::move(task));
    has_remote_ = true;
  }
  if (!sleeps_ || !sleeps_.exchange(false)) return;
  const uint64_t one = 1;
  ssize_t wrote = 0;
  do {
    wrote = ::write(wake_fd_, &one, sizeof one);
  } while (wrote < 0 && errno == EINTR);
  HF_ASSERT(wrote == sizeof one);
}

bool LibeventReactor::run_after_events(Task&& task) {
  if (handles_events_) after_events_.push_back(std::move(task));
  return handles_events_;
}

// The signal stays blocked, in threads that are begun from now on too: one that comes after this
// reactor's last turn is for the next reactor, not for nobody.
void LibeventReactor::add_signal(int signo, Task handler) {
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, signo);
  HF_ASSERT(pthread_sigmask(SIG_BLOCK, &set, nullptr) == 0);
  const int fd = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
  HF_ASSERT(fd >= 0);
  auto signal = std::make_unique<Signal>();
  signal->handler = std::move(handler);
  signal->watcher = event_new(
      base_, fd, EV_READ | EV_PERSIST,
      [](int from, short, void* self) {
        signalfd_siginfo info;
        if (::read(from, &info, sizeof info) != sizeof info) return;
        static_cast<Signal*>(self)->handler();
      },
      signal.get());
  HF_ASSERT(signal->watcher != nullptr && event_add(signal->watcher, nullptr) == 0);
  signals_.push_back(std::move(signal));
}

void LibeventReactor::run() {
  while (!stopping_) run_turn();
  stopping_ = false;
}

void LibeventReactor::run_turn() {
  thread_.store(std::this_thread::get_id(), std::memory_order_relaxed);
  finish_turn();  // what was asked for between turns
  std::vector<Task> tasks = std::exchange(own_tasks_, {});
  arm_timer();
  const MonoTime now = clock_.mono();
  if (const MonoTime since = std::exchange(works_since_, now); since != MonoTime()) {
    busy_time_.store(busy_time() + now - since, std::memory_order_relaxed);
  }
  handles_events_ = true;
  if (tasks.empty() && !has_remote_) {
    wait_for_events(now);
  } else {
    HF_ASSERT(event_base_loop(base_, EVLOOP_ONCE | EVLOOP_NONBLOCK) >= 0);
    worked_ = true;
  }
  handles_events_ = false;
  for (Task& task : after_events_) task();
  after_events_.clear();
  if (has_remote_) run_remote_tasks();
  for (Task& task : tasks) task();
  for (size_t i = 0; i < turn_end_.size(); ++i) turn_end_[i]();
  finish_turn();
}

void LibeventReactor::finish_turn() {
  while (!finishing_.empty()) {
    for (Task& task : std::exchange(finishing_, {})) task();
  }
}

void LibeventReactor::set_poll(int64_t microseconds) { poll_time_ = microseconds * 1us; }

void LibeventReactor::wait_for_events(MonoTime now) {
  const bool looks = std::exchange(worked_, false) && poll_time_ > 0s;
  waits_since_ = now;
  if (looks && short_next_[short_waits_] && look_for_events(now)) return;
  sleeps_ = true;
  HF_ASSERT(event_base_loop(base_, EVLOOP_ONCE | (has_remote_ ? EVLOOP_NONBLOCK : 0)) >= 0);
  if (waits_since_ != MonoTime()) note_wait();
}

void LibeventReactor::note_wait() {
  sleeps_.store(false, std::memory_order_relaxed);
  works_since_ = clock_.mono();
  const bool is_short = works_since_ - std::exchange(waits_since_, {}) < poll_time_;
  short_next_[short_waits_] = is_short;
  short_waits_ = static_cast<uint8_t>((2 * short_waits_ + (is_short ? 1 : 0)) % 8);
}

// For poll_time_; true when there were any. Another thread that wants the processor gets it:
// nothing is lost by that, unless it keeps it for long. Then it is better to sleep, as who is woken
// goes before such a thread; the same if a hypervisor took the processor. With less than two
// processors all time is needed for work: under a quota what is spent here is missing there, as the
// kernel then stops the process until the next period.
bool LibeventReactor::look_for_events(MonoTime start_time) {
  if (start_time < no_poll_before_) return false;
  if (start_time >= usable_until_) {
    usable_until_ = start_time + kUsableInterval;
    if (usable_processors() < 2) {
      no_poll_before_ = usable_until_;
      return false;
    }
  }
  MonoTime now = start_time;
  do {
    HF_ASSERT(event_base_loop(base_, EVLOOP_ONCE | EVLOOP_NONBLOCK) >= 0);
    if (has_remote_) note_event();
    if (worked_) return true;
    sched_yield();
    const MonoTime before = std::exchange(now, clock_.mono());
    if (now - before > kLongTurn) no_poll_before_ = now + kNoPollTime;
  } while (now - start_time < poll_time_);
  return false;
}

// Sets timer_fd_ when the earliest timer is another one than it is set to. A cancelled timer may
// leave it set: the wake-up then finds nothing due.
void LibeventReactor::arm_timer() {
  const MonoTime due = timers_.next_due();
  if (due == armed_for_ || due == TimerQueue::kNever) return;
  itimerspec when{};
  when.it_value.tv_sec = due.time_since_epoch() / 1s;
  when.it_value.tv_nsec = due.time_since_epoch() % 1s / 1ns;
  HF_ASSERT(timerfd_settime(timer_fd_, TFD_TIMER_ABSTIME, &when, nullptr) == 0);
  armed_for_ = due;
}

void LibeventReactor::run_timers() {
  note_event();
  armed_for_ = TimerQueue::kNever;
  const MonoTime now = clock_.mono();
  const TimerId limit = timers_.next_id();
  while (auto task = timers_.take_due(now, limit)) (*task)();
}

void LibeventReactor::run_remote_tasks() {
  note_event();
  std::vector<Task> tasks;
  {
    std::lock_guard lock(remote_mutex_);
    tasks.swap(remote_tasks_);
    has_remote_ = false;
  }
  for (Task& task : tasks) task();
}

}  // namespace holdfast
