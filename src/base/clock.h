// Clock: the only way to the time. RealClock asks the kernel at each call; SimClock
// (tests/support/sim) is moved by the simulator.
//
// Each of the three clocks has a type of its own, so a time of one cannot be compared with a time
// of another, or passed for it. No clock reads zero, so a default time stands for "none".
//
// Never cached per turn: a lease check against a stale "now" would be wrong after a pause, so each
// call is a fresh reading. Code that wants one instant for a whole command reads once and passes
// the time on.
#pragma once

#include <time.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>

namespace holdfast {

using namespace std::chrono_literals;

using Duration = std::chrono::nanoseconds;
// CLOCK_MONOTONIC never goes backwards, and stands still while the machine sleeps.
using MonoTime = std::chrono::time_point<struct MonoClock, Duration>;
// CLOCK_BOOTTIME runs on while the machine sleeps, so leases and elections go by it.
using BootTime = std::chrono::time_point<struct BootClock, Duration>;
// The time of day may jump either way.
using WallTime = std::chrono::sys_time<std::chrono::microseconds>;

inline constexpr int64_t kMsPerSecond = 1000;

// Settings and commands count in milliseconds. Their numbers are cut to 73 years, so that a time
// plus a duration cannot overflow.
constexpr Duration from_ms(int64_t ms) {
  constexpr int64_t kLongestMs = Duration::max() / 4 / 1ms;
  return std::chrono::milliseconds(std::clamp(ms, -kLongestMs, kLongestMs));
}
constexpr double to_seconds(std::chrono::duration<double> span) { return span.count(); }

// How long the boot clock had run, in the unit of the time of day.
constexpr WallTime::duration uptime(BootTime time) {
  return duration_cast<WallTime::duration>(time.time_since_epoch());
}

// One of the kernel's clocks, read anew.
Duration read_clock(clockid_t clock);

class Clock {
 public:
  virtual ~Clock() = default;

  virtual MonoTime mono() = 0;
  virtual BootTime boot() = 0;
  // The time of day as the machine has it.
  virtual WallTime machine_time() = 0;

  // The time for expiry and for showing to people: the machine's, until set_wall() is called.
  WallTime wall() { return at_boot_ ? *at_boot_ + uptime(boot()) : machine_time(); }
  // Replies and stored formats have that time as a number, counted from 1970.
  int64_t wall_us() { return wall().time_since_epoch() / 1us; }
  int64_t wall_ms() { return wall().time_since_epoch() / 1ms; }
  // From now on wall() runs with the boot clock, whatever the machine's clock does. `at_boot` is
  // what it would have shown when that clock started.
  void set_wall(WallTime at_boot) { at_boot_ = at_boot; }

 private:
  std::optional<WallTime> at_boot_;
};

class RealClock final : public Clock {
 public:
  MonoTime mono() override;
  BootTime boot() override;
  WallTime machine_time() override;
};

}  // namespace holdfast
