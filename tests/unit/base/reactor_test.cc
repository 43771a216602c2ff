// The reactor contract, on the real and on the simulated one; then what only one of them has.
#include "base/reactor/reactor.h"

#include <doctest/doctest.h>
#include <signal.h>

#include <algorithm>
#include <atomic>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "tests/support/worlds.h"

namespace holdfast::reactor_test {

namespace {

struct PollingWorld : RealWorld {
  PollingWorld() { reactor.set_poll(50); }
};

}  // namespace

TEST_CASE_TEMPLATE("reactor: timers run in the order of their times, equals as added", World,
                   RealWorld, PollingWorld, SimWorld) {
  World world;
  std::string order;
  world.reactor.run_after(20ms, [&] { order += 'c'; });
  world.reactor.run_after(5ms, [&] { order += 'a'; });
  world.reactor.run_after(20ms, [&] { order += 'd'; });
  world.reactor.run_after(10ms, [&] { order += 'b'; });
  CHECK(order.empty());
  CHECK(world.run_until([&] { return order.size() == 4; }));
  CHECK(order == "abcd");
}

TEST_CASE_TEMPLATE("reactor: a timer never runs early, nor inside run_after", World, RealWorld,
                   PollingWorld, SimWorld) {
  World world;
  int ran = 0;
  for (const int64_t delay_ms : {0, 1, 2, 3, 5, 8, 13}) {
    const MonoTime due = world.reactor.clock().mono() + from_ms(delay_ms);
    world.reactor.run_after(from_ms(delay_ms), [&world, &ran, due] {
      ++ran;
      CHECK(world.reactor.clock().mono() >= due);
    });
    CHECK(ran == 0);
  }
  CHECK(world.run_until([&] { return ran == 7; }));
}

TEST_CASE_TEMPLATE("reactor: cancel", World, RealWorld, PollingWorld, SimWorld) {
  World world;
  bool wrong = false;
  bool done = false;
  TimerId second = 0;
  world.reactor.run_after(3ms, [&] { world.reactor.cancel(second); });
  const TimerId first = world.reactor.run_after(5ms, [&] { wrong = true; });
  second = world.reactor.run_after(6ms, [&] { wrong = true; });
  CHECK(first != 0);
  CHECK(first != second);
  world.reactor.cancel(first);
  world.reactor.cancel(first);
  world.reactor.cancel(0);
  const TimerId last = world.reactor.run_after(15ms, [&] { done = true; });
  CHECK(world.run_until([&] { return done; }));
  world.reactor.cancel(last);
  CHECK(!wrong);
}

TEST_CASE_TEMPLATE("reactor: hooks end every turn, in the order they were added", World, RealWorld,
                   PollingWorld, SimWorld) {
  World world;
  std::string order;
  world.reactor.add_turn_end([&] {
    if (!order.empty() && order.back() == 't') order += '1';
  });
  world.reactor.add_turn_end([&] {
    if (!order.empty() && order.back() == '1') order += '2';
  });
  world.reactor.run_after(1ms, [&] { order += 't'; });
  world.reactor.run_after(8ms, [&] { order += 't'; });
  CHECK(world.run_until([&] { return order.size() >= 6; }));
  CHECK(order == "t12t12");
}

TEST_CASE_TEMPLATE("reactor: a posted task runs in a later turn, in order", World, RealWorld,
                   PollingWorld, SimWorld) {
  World world;
  std::string order;
  world.reactor.add_turn_end([&] {
    if (!order.empty() && order.back() != '|') order += '|';
  });
  world.reactor.post([&] {
    order += 'a';
    world.reactor.post([&] { order += 'b'; });
  });
  CHECK(order.empty());
  CHECK(world.run_until([&] { return order.find("b|") != std::string::npos; }));
  CHECK(order == "a|b|");
}

TEST_CASE_TEMPLATE("reactor: stop lets the turn end with its hooks", World, RealWorld, PollingWorld,
                   SimWorld) {
  World world;
  int hooks = 0;
  int tasks = 0;
  world.reactor.add_turn_end([&] { ++hooks; });
  world.reactor.run_after(1ms, [&] {
    ++tasks;
    hooks = 0;
    world.reactor.stop();
  });
  world.reactor.run_after(30ms, [&] { ++tasks; });
  world.reactor.run();
  CHECK(hooks == 1);
  CHECK(tasks == 1);
  CHECK(world.run_until([&] { return tasks == 2; }));  // it can run again
}

TEST_CASE_TEMPLATE("reactor: tasks that add tasks do not keep a turn from ending", World, RealWorld,
                   PollingWorld, SimWorld) {
  World world;
  int rounds = 0;
  std::function<void()> again = [&] {
    ++rounds;
    world.reactor.post(again);
    world.reactor.run_after(0s, [] {});
  };
  world.reactor.post(again);
  CHECK(world.run_until([&] { return rounds == 50; }));
}

TEST_CASE_TEMPLATE("reactor: only an event can ask for a task after the events", World, RealWorld,
                   PollingWorld) {
  World world;
  std::string order;
  const auto ask = [&] { return world.reactor.run_after_events([&] { order += 'c'; }); };
  CHECK_FALSE(ask());
  world.reactor.add_turn_end([&] {
    CHECK_FALSE(ask());
    if (!order.empty() && order.back() != '|') order += '|';
  });
  world.reactor.run_after(0s, [&] { order += ask() ? 'a' : '-'; });
  world.reactor.run_after(0s, [&] { order += 'b'; });
  CHECK(world.run_until([&] { return order.ends_with('|'); }));
  CHECK(order == "abc|");
}

TEST_CASE("reactor: tasks posted by other threads all run, each thread's in order") {
  RealWorld world;
  constexpr int kThreads = 4;
  constexpr int kTasks = 2000;
  std::vector<std::vector<int>> seen(kThreads);
  int ran = 0;
  const std::thread::id loop = std::this_thread::get_id();
  std::atomic<bool> foreign = false;
  std::vector<std::thread> threads;
  for (int t = 0; t < kThreads; ++t) {
    threads.emplace_back([&, t] {
      for (int i = 0; i < kTasks; ++i) {
        world.reactor.post([&, t, i] {
          if (std::this_thread::get_id() != loop) foreign = true;
          seen[t].push_back(i);
          ++ran;
        });
        if (i % 100 == 0) std::this_thread::yield();
      }
    });
  }
  CHECK(world.run_until([&] { return ran == kThreads * kTasks; }));
  for (std::thread& thread : threads) thread.join();
  CHECK(!foreign);
  for (const auto& each : seen) CHECK(std::is_sorted(each.begin(), each.end()));
}

TEST_CASE("reactor: a task from another thread wakes a reactor that waits") {
  RealWorld world;
  bool ran = false;
  const MonoTime start_time = world.reactor.clock().mono();
  std::thread other([&] {
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    world.reactor.post([&] { ran = true; });
  });
  CHECK(world.run_until([&] { return ran; }, 5000));
  other.join();
  CHECK(world.reactor.clock().mono() - start_time < 2s);
}

TEST_CASE("reactor: signals arrive in the loop, each time") {
  RealWorld world;
  int hangups = 0;
  world.reactor.add_signal(SIGUSR2, [&] { ++hangups; });
  world.reactor.run_after(1ms, [] { ::raise(SIGUSR2); });
  CHECK(world.run_until([&] { return hangups == 1; }));
  ::raise(SIGUSR2);
  CHECK(hangups == 1);
  CHECK(world.run_until([&] { return hangups == 2; }));
}

TEST_CASE("reactor: a signal that comes when a reactor has ended is for the next one") {
  int hangups = 0;
  {
    RealWorld world;
    world.reactor.add_signal(SIGUSR2, [&] { ++hangups; });
    ::raise(SIGUSR2);
  }
  CHECK(hangups == 0);
  for (int i = 1; i < 4; ++i) {
    RealWorld world;
    world.reactor.add_signal(SIGUSR2, [&] { ++hangups; });
    CHECK(world.run_until([&] { return hangups == i; }));
    if (i < 3) ::raise(SIGUSR2);
  }
}

TEST_CASE("reactor: an unfired task dies with the reactor, unrun") {
  auto token = std::make_shared<int>(0);
  bool ran = false;
  {
    RealWorld world;
    world.reactor.post([token, &ran] { ran = true; });
    world.reactor.run_after(1s, [token, &ran] { ran = true; });
    CHECK(token.use_count() == 3);
  }
  CHECK(token.use_count() == 1);
  CHECK(!ran);
}

TEST_CASE("sim reactor: run ends when nothing is left, and time is what the events say") {
  SimReactor reactor;
  const MonoTime start_time = reactor.clock().mono();
  reactor.run_after(60s, [] {});
  reactor.run();
  CHECK(reactor.clock().mono() - start_time == 60s);
  CHECK(!reactor.run_until([] { return false; }, 100));
  CHECK(reactor.clock().mono() - start_time == 60100ms);
}

TEST_CASE("sim reactor: a turn window lets near events share one turn") {
  for (const Duration window : {0us, 50us}) {
    SimReactor reactor;
    reactor.set_turn_window(window);
    std::string order;
    reactor.add_turn_end([&] { order += '|'; });
    reactor.run_after(10us, [&] { order += 'a'; });
    reactor.run_after(40us, [&] { order += 'b'; });
    reactor.run_after(90us, [&] { order += 'c'; });
    reactor.run();
    CHECK(order == (window == 0s ? "a|b|c|" : "ab|c|"));
  }
}

TEST_CASE("sim reactor: a node's share takes all of its tasks along") {
  SimReactor reactor;
  int ran = 0;
  int hooks = 0;
  auto node = std::make_unique<SimNodeReactor>(reactor);
  node->add_turn_end([&] { ++hooks; });
  node->run_after(1ms, [&] { ++ran; });
  const TimerId cancelled = node->run_after(2ms, [&] { ran += 100; });
  node->cancel(cancelled);
  node->run_after(10ms, [&] { ran += 1000; });
  node->post([&] { ++ran; });
  reactor.run_for(5);
  CHECK(ran == 2);
  CHECK(hooks == 2);
  node.reset();
  reactor.run_after(20ms, [] {});
  reactor.run_for(50);
  CHECK(ran == 2);
  CHECK(hooks == 2);
}

TEST_CASE("sim reactor: a node that stands still does what was due when it goes on, in order") {
  SimReactor reactor;
  SimNodeReactor node(reactor, "n1");
  std::string order;
  int hooks = 0;
  node.add_turn_end([&] { ++hooks; });
  node.run_after(10ms, [&] { order += 'a'; });
  const TimerId cancelled = node.run_after(15ms, [&] { order += 'x'; });
  node.run_after(20ms, [&] { order += 'b' + reactor.running(); });
  node.pause_for(50ms);
  reactor.run_after(30ms, [&] { node.cancel(cancelled); });
  reactor.run_for(49);
  CHECK(order.empty());
  CHECK(hooks == 0);
  reactor.run_for(10);
  CHECK(order == "abn1");
  CHECK(hooks == 2);
}

TEST_CASE("sim reactor: a node sleeps through the turns of others") {
  SimReactor reactor;
  SimNodeReactor first(reactor, "n1"), second(reactor, "n2");
  std::string ends;
  first.add_turn_end([&] { ends += '1'; });
  second.add_turn_end([&] { ends += '2'; });
  first.run_after(1ms, [] {});
  reactor.run_after(2ms, [] {});
  reactor.run_after(3ms, [&] { reactor.set_running("n2"); });  // as a socket's event does
  second.run_after(4ms, [] {});
  reactor.run();
  CHECK(ends == "122");
}

TEST_CASE("sim reactor: a boot clock drifts, the others do not") {
  SimReactor reactor;
  SimNodeReactor node(reactor);
  node.clock().drift(500);
  reactor.run_for(10'000);
  CHECK(node.clock().mono() == reactor.clock().mono());
  CHECK(node.clock().boot().time_since_epoch() - node.clock().mono().time_since_epoch() == 5ms);
}

TEST_CASE("sim reactor: a hook may remove itself and its node") {
  SimReactor reactor;
  int after = 0;
  auto node = std::make_unique<SimNodeReactor>(reactor);
  node->add_turn_end([&] { node.reset(); });
  reactor.add_turn_end([&] { ++after; });
  reactor.post([] {});
  reactor.run();
  CHECK(node == nullptr);
  CHECK(after == 1);
}

TEST_CASE("sim reactor: the trace hash tells runs apart") {
  const auto hash_of = [](int64_t delay_ms, std::string_view note) {
    SimReactor reactor;
    reactor.run_after(from_ms(delay_ms), [&] { reactor.trace(note); });
    reactor.run();
    return reactor.trace_hash();
  };
  CHECK(hash_of(1, "a") == hash_of(1, "a"));
  CHECK(hash_of(1, "a") != hash_of(1, "b"));
  CHECK(hash_of(1, "a") != hash_of(2, "a"));
  CHECK(hash_of(1, "a") != hash_of(1, std::string_view("a\0", 2)));
}

}  // namespace holdfast::reactor_test
