// That others are told of a thread that computes, and of none that stands still or waits.
#include "base/reactor/beacon.h"

#include <doctest/doctest.h>

#include <chrono>
#include <thread>

#include "base/reactor/libevent_reactor.h"

namespace holdfast::beacon_test {
namespace {

// Looks each 50 ms at a thread that is given a share of the processor, in percent.
struct Watched {
  BusyWatch watch{1000ms};
  MonoTime now{7s};
  Duration processor_time = 900ms;
  uint64_t turns = 5;
  uint64_t file_work = 0, long_tasks = 0;

  bool after_50_ms(int64_t percent) {
    now += 50ms;
    processor_time += from_ms(percent) / 2;
    return watch.look(now, turns, processor_time, file_work, long_tasks);
  }
};

}  // namespace

TEST_CASE("beacon: a thread is busy that gets the processor and ends no turn") {
  Watched idle;
  for (int i = 0; i < 10; ++i) CHECK_FALSE(idle.after_50_ms(0));

  Watched quick;
  for (int i = 0; i < 10; ++i) {
    ++quick.turns;
    CHECK_FALSE(quick.after_50_ms(100));
  }

  Watched busy;
  ++busy.turns;
  CHECK_FALSE(busy.after_50_ms(100));
  for (int i = 0; i < 5; ++i) CHECK(busy.after_50_ms(100));
  CHECK(busy.after_50_ms(15));       // it shares the processor
  CHECK(busy.after_50_ms(1));        // It reads one page after another.
  CHECK_FALSE(busy.after_50_ms(0));  // Its device has stalled.
  CHECK(busy.after_50_ms(100));
  ++busy.turns;
  CHECK_FALSE(busy.after_50_ms(100));
}

TEST_CASE("beacon: a task is believed to go on for so long, and the next one again") {
  Watched thread;
  ++thread.turns;
  CHECK_FALSE(thread.after_50_ms(100));
  for (int i = 0; i < 20; ++i) CHECK(thread.after_50_ms(100));
  for (int i = 0; i < 5; ++i) CHECK_FALSE(thread.after_50_ms(100));
  ++thread.turns;
  CHECK_FALSE(thread.after_50_ms(100));
  CHECK(thread.after_50_ms(100));
}

TEST_CASE("beacon: the limit counts anew for a long task within the same turn") {
  Watched thread;
  ++thread.turns;
  CHECK_FALSE(thread.after_50_ms(100));
  for (int i = 0; i < 15; ++i) CHECK(thread.after_50_ms(100));
  ++thread.long_tasks;
  for (int i = 0; i < 20; ++i) CHECK(thread.after_50_ms(100));
  CHECK_FALSE(thread.after_50_ms(100));
}

TEST_CASE("beacon: a thread may wait for its device during the first 1.5 s of file work") {
  Watched thread{BusyWatch(15000ms)};
  ++thread.turns;
  CHECK_FALSE(thread.after_50_ms(0));
  for (const uint64_t work : {1, 2}) {
    thread.file_work = work;
    for (int i = 0; i < 30; ++i) CHECK(thread.after_50_ms(0));
    for (int i = 0; i < 5; ++i) CHECK_FALSE(thread.after_50_ms(0));
  }
  thread.file_work = 3;
  CHECK(thread.after_50_ms(0));
  thread.file_work = 0;
  CHECK_FALSE(thread.after_50_ms(0));
}

TEST_CASE("beacon: it speaks while the reactor's thread sleeps in file work" *
          doctest::test_suite("slow")) {
  LibeventReactor reactor;
  std::atomic<int> said{0};
  const Beacon beacon(reactor, 60'000, [&] { ++said; });
  reactor.post([&] {
    for (int i = 0; i < 400 && said < 2; ++i) {
      const FileWork work;
      std::this_thread::sleep_for(std::chrono::milliseconds(Beacon::kPeriodMs));
    }
  });
  reactor.run_turn();
  CHECK(said >= 2);
}

TEST_CASE("beacon: it speaks while the reactor's thread computes, not while that sleeps" *
          doctest::test_suite("slow")) {
  using std::chrono::steady_clock;
  LibeventReactor reactor;
  std::atomic<int> said{0};
  const Beacon beacon(reactor, 60'000, [&] { ++said; });
  int while_asleep = -1;
  reactor.post([&] {
    std::this_thread::sleep_for(std::chrono::milliseconds(5 * Beacon::kPeriodMs));
    while_asleep = said;
  });
  reactor.run_turn();
  CHECK(while_asleep == 0);
  reactor.post([&] {
    const auto patience = steady_clock::now() + std::chrono::seconds(20);
    while (said < 2 && steady_clock::now() < patience) continue;
  });
  reactor.run_turn();
  CHECK(said >= 2);
}

}  // namespace holdfast::beacon_test
