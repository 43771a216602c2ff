// Beacon: tells, from a thread of its own, that the reactor's thread computes.
//
// A node is one thread. While that is at one long command it answers nobody, and to others it looks
// as if it were gone; to replace it would only give the command to the next node. What must hold:
// it is told of nobody who cannot go on. A thread that is stopped, or whose device has stalled,
// gets no processor time at all, and is as silent as before (I18). The exception is a FileWork, for
// a short time. A thread that reads one page after another gets some between the reads.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <ctime>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>

#include "base/clock.h"
#include "base/reactor/reactor.h"

namespace holdfast {

// While a FileWork exists, its thread makes or removes files and is expected to wait for the
// device. That takes many flushes, which together can outlast the failure timeout even on a healthy
// device, so the beacon speaks for the thread although it gets no processor time.
class FileWork {
 public:
  FileWork();
  ~FileWork();
  FileWork(const FileWork&) = delete;
  FileWork& operator=(const FileWork&) = delete;
};

// The calling thread begins a task that watches its own time, or has given one up. The beacon's
// limit counts from now.
void begin_long_task();

// What a thread does, as it looks from outside at regular instants.
class BusyWatch {
 public:
  // `limit`: how long one task is believed to go on.
  explicit BusyWatch(Duration limit) : limit_(limit) {}

  // Whether it is at one task since the last look, and for no longer than the limit. `turns`: how
  // many it has ended. `processor_time`: the time that it was given. `file_work`: the number of the
  // FileWork that it is in, or 0. `long_tasks`: how often it has called begin_long_task().
  bool look(MonoTime now, uint64_t turns, Duration processor_time, uint64_t file_work = 0,
            uint64_t long_tasks = 0);

 private:
  // A FileWork that takes longer may have met a stalled device, and I18 allows 2 s in all.
  static constexpr Duration kFileWorkTime = 1500ms;

  const Duration limit_;
  MonoTime seen_at_;
  uint64_t turns_ = 0, long_tasks_ = 0;
  Duration processor_used_ = 0s;
  MonoTime since_;  // of the task; 0: there is none
  uint64_t file_work_ = 0;
  MonoTime file_work_since_;
};

class Beacon {
 public:
  // The first word comes up to two periods into a task, and the last report may be 50 ms older than
  // that task. Together they must stay below ClusterCore::Options::unreached_after.
  static constexpr int64_t kPeriodMs = 25;

  // `say` is called by the beacon's thread, once each period while this thread, which must be the
  // reactor's, is at one task, for `limit_ms` at most. Both outlive the beacon.
  Beacon(Reactor& reactor, int64_t limit_ms, std::function<void()> say);
  ~Beacon();
  Beacon(const Beacon&) = delete;
  Beacon& operator=(const Beacon&) = delete;

 private:
  void run();

  const std::function<void()> say_;
  const std::shared_ptr<std::atomic<uint64_t>> turns_;
  const std::atomic<uint64_t>& long_tasks_;  // of the reactor's thread
  const std::atomic<uint64_t>& file_work_;   // of the reactor's thread
  clockid_t processor_clock_{};              // of the reactor's thread
  BusyWatch watch_;
  std::mutex mutex_;
  std::condition_variable wake_;
  bool stopping_ = false;  // under mutex_
  std::thread thread_;     // last: it starts when all else is there
};

}  // namespace holdfast
