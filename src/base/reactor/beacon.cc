// See beacon.h.
#include "base/reactor/beacon.h"

#include <pthread.h>

#include <chrono>
#include <utility>

#include "base/assert.h"

namespace holdfast {
namespace {

thread_local std::atomic<uint64_t> long_tasks_begun = 0;
thread_local uint64_t file_works_begun = 0;
thread_local std::atomic<uint64_t> present_file_work = 0;  // its number; 0: there is none

}  // namespace

FileWork::FileWork() { present_file_work = ++file_works_begun; }

FileWork::~FileWork() { present_file_work = 0; }

void begin_long_task() {
  long_tasks_begun.store(long_tasks_begun.load(std::memory_order_relaxed) + 1,
                         std::memory_order_relaxed);
}

bool BusyWatch::look(MonoTime now, uint64_t turns, Duration processor_time, uint64_t file_work,
                     uint64_t long_tasks) {
  const Duration passed = now - std::exchange(seen_at_, now);
  const Duration given = processor_time - std::exchange(processor_used_, processor_time);
  const bool same_turn = std::exchange(turns_, turns) == turns;
  if (std::exchange(file_work_, file_work) != file_work) file_work_since_ = now;
  const bool may_wait = file_work != 0 && now - file_work_since_ < kFileWorkTime;
  if (std::exchange(long_tasks_, long_tasks) != long_tasks || !same_turn) since_ = {};
  if (!same_turn || (!may_wait && given == 0s)) return false;
  if (since_ == MonoTime()) since_ = now - passed;
  return now - since_ <= limit_;
}

Beacon::Beacon(Reactor& reactor, int64_t limit_ms, std::function<void()> say)
    : say_(std::move(say)),
      turns_(std::make_shared<std::atomic<uint64_t>>(0)),
      long_tasks_(long_tasks_begun),
      file_work_(present_file_work),
      watch_(from_ms(limit_ms)) {
  HF_ASSERT(pthread_getcpuclockid(pthread_self(), &processor_clock_) == 0);
  reactor.add_turn_end([turns = turns_] { turns->fetch_add(1, std::memory_order_relaxed); });
  thread_ = std::thread([this] { run(); });
}

Beacon::~Beacon() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_one();
  thread_.join();
}

void Beacon::run() {
  pthread_setname_np(pthread_self(), "beacon");
  RealClock clock;
  std::unique_lock lock(mutex_);
  while (
      !wake_.wait_for(lock, std::chrono::milliseconds(kPeriodMs), [this] { return stopping_; })) {
    const uint64_t turns = turns_->load(std::memory_order_relaxed);
    const Duration processor_time = read_clock(processor_clock_);
    if (watch_.look(clock.mono(), turns, processor_time, file_work_, long_tasks_)) say_();
  }
}

}  // namespace holdfast
