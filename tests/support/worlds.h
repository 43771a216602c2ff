// A reactor and a network to test on: real or simulated, with the same two calls, so that one test
// body runs on both.
#pragma once

#include <functional>
#include <string>

#include "base/net/libevent_net.h"
#include "base/random.h"
#include "base/reactor/libevent_reactor.h"
#include "tests/support/sim/sim_net.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast {

struct RealWorld {
  static constexpr bool kSimulated = false;

  // False when `condition` did not come true in time.
  bool run_until(const std::function<bool()>& condition, int64_t limit_ms = 10'000) {
    const MonoTime limit = reactor.clock().mono() + from_ms(limit_ms);
    while (!condition()) {
      if (reactor.clock().mono() >= limit) return false;
      // Looked at between turns, and at least each millisecond.
      const TimerId tick = reactor.run_after(1ms, [] {});
      reactor.run_turn();
      reactor.cancel(tick);
    }
    return true;
  }

  void run_for(int64_t ms) {
    run_until([] { return false; }, ms);
  }

  LibeventReactor reactor;
  LibeventNet net{reactor};
};

struct SimWorld {
  static constexpr bool kSimulated = true;

  explicit SimWorld(uint64_t seed = 1, SimNetOptions options = {})
      : random(seed), net(reactor, random, options) {}

  bool run_until(const std::function<bool()>& condition, int64_t limit_ms = 10'000) {
    return reactor.run_until(condition, limit_ms);
  }
  void run_for(int64_t ms) { reactor.run_for(ms); }

  SimReactor reactor;
  SeededRandom random;
  SimNet net;
};

}  // namespace holdfast
