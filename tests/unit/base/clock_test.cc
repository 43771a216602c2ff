// Clocks: real ones move and agree with the kernel; simulated ones move only when told.
#include "base/clock.h"

#include <doctest/doctest.h>
#include <time.h>

#include "tests/support/sim/sim_reactor.h"

namespace holdfast::clock_test {

TEST_CASE("clock: the real one is fresh at each call and never goes back") {
  RealClock clock;
  const MonoTime before = clock.mono();
  MonoTime last = before;
  while (last < before + 1ms) {
    const MonoTime now = clock.mono();
    REQUIRE(now >= last);
    last = now;
  }
  CHECK(clock.boot().time_since_epoch() >= clock.mono().time_since_epoch() - 1s);
  CHECK(std::abs(clock.wall_us() / 1'000'000 - time(nullptr)) <= 1);
  CHECK(std::abs(clock.wall_ms() - clock.wall_us() / 1000) <= 100);
}

TEST_CASE("clock: the simulated one moves with virtual time, and apart when told") {
  SimReactor reactor;
  SimClock& clock = reactor.clock();
  const MonoTime mono = clock.mono();
  const int64_t wall = clock.wall_us();
  const BootTime boot = clock.boot();
  CHECK(clock.mono() == mono);
  reactor.run_for(1500);
  CHECK(clock.mono() - mono == 1500ms);
  CHECK(clock.wall_us() - wall == 1'500'000);
  CHECK(clock.boot() - boot == 1500ms);
  clock.step_wall(-5'000'000);
  clock.sleep_through(2s);
  CHECK(clock.mono() - mono == 1500ms);
  CHECK(clock.wall_us() - wall == -3'500'000);
  CHECK(clock.boot() - boot == 3500ms);
}

}  // namespace holdfast::clock_test
