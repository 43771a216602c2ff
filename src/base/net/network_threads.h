// NetworkThreads: the threads that read, write and encrypt for clients, and how many are in use.
//
// Most of the time for a small command goes into system calls on its socket. These threads take
// them off the data thread, but cost a hand-over each way. So `auto` uses none until the data
// thread is busy, adds one whenever those in use are busy, and gives them up again when the load
// falls. A thread that is not in use sleeps.
//
// Threads: the data thread's, which is that of the reactor given. Outlives its connections.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "base/net/mailbox.h"
#include "base/reactor/reactor_thread.h"
#include "base/seldom.h"

namespace holdfast {

// What the data thread does with messages of network threads.
struct DataHandlers {
  Mailbox::Handler in_turn, within_long_turn;
  Mailbox::Preview preview;
};

struct NetworkThread {
  NetworkThread(Reactor& data_reactor, std::unique_ptr<ReactorThread> started,
                const DataHandlers& handlers);
  Reactor& reactor() const { return thread->reactor(); }

  std::unique_ptr<ReactorThread> thread;
  Mailbox to_network, to_data;
};

// The rule of `auto`. Loads are shares of one processor, and `network` is that of all threads.
class ThreadCount {
 public:
  explicit ThreadCount(size_t most) : most_(most) {}
  size_t get() const { return count_; }
  void observe(double data, double network);

 private:
  static constexpr double kBusy = 0.7;
  // One thread fewer must stay below this for kCalmSamples, or the count would swing.
  static constexpr double kCalm = 0.5;
  static constexpr int kCalmSamples = 20;

  const size_t most_;
  size_t count_ = 0;
  int calm_samples_ = 0;
};

class NetworkThreads {
 public:
  using Start = std::function<Result<std::unique_ptr<ReactorThread>>()>;
  static constexpr size_t kMost = 16;

  // `setting` is threads.network, which may change at any time; empty means auto.
  NetworkThreads(Reactor& reactor, const std::optional<int>& setting, double processors,
                 Start start, DataHandlers handlers);
  // Sends what connections wrote last, as far as their sockets take it, and closes them.
  ~NetworkThreads();

  Reactor& reactor() const { return reactor_; }
  size_t in_use() const { return std::min(wanted(), threads_.size()); }

  // Connections are dealt out to the threads by their numbers.
  uint32_t next_number() { return next_number_++; }
  // Null: the data thread.
  NetworkThread* thread_for(uint32_t number) {
    if (wanted() > threads_.size()) start_threads();
    const size_t count = in_use();
    return count == 0 ? nullptr : threads_[number % count].get();
  }

  // Within a long turn: hands over the output, and takes in the input without calling any handler.
  void exchange();

 private:
  static constexpr Duration kSampleInterval = 100ms;
  static constexpr Duration kStartAgain = 1s;

  struct Sample {
    MonoTime at = {};
    Duration data_time = 0s, network_time = 0s;
  };

  size_t wanted() const { return setting_ ? static_cast<size_t>(*setting_) : automatic_.get(); }
  void start_threads();
  void sample_load();

  Reactor& reactor_;
  const std::optional<int>& setting_;
  const Start start_;
  const DataHandlers handlers_;
  ThreadCount automatic_;
  std::vector<std::unique_ptr<NetworkThread>> threads_;
  uint32_t next_number_ = 0;
  Sample sample_;
  TimerId timer_ = 0;
  MonoTime no_start_before_;
  Seldom failures_;
};

}  // namespace holdfast
