// Clock: the only way to the time. RealClock asks the kernel at each call; SimClock
// (tests/support/sim) is moved by the simulator.
//
// Never cached per turn: a lease check against a stale "now" would be wrong after a pause, so each
// call is a fresh reading. Code that wants one instant for a whole command reads once and passes
// the number on.
#pragma once

#include <time.h>

#include <cstdint>
#include <optional>

namespace holdfast {

inline constexpr int64_t kNsPerMs = 1'000'000, kNsPerSecond = 1'000'000'000, kMsPerSecond = 1000;

// One of the kernel's clocks, read anew.
int64_t read_clock_ns(clockid_t clock);

class Clock {
 public:
  virtual ~Clock() = default;

  // Nanoseconds since an arbitrary start, never backwards, not running while suspended.
  virtual int64_t mono_ns() = 0;
  // Like mono_ns but running on while the machine sleeps (CLOCK_BOOTTIME): for leases.
  virtual int64_t boot_ns() = 0;
  // Microseconds since 1970-01-01 UTC, as the machine has it. May jump either way.
  virtual int64_t machine_us() = 0;

  // The time for expiry and for showing to people: machine_us(), until an offset is set.
  int64_t wall_us() { return wall_offset_us_ ? boot_ns() / 1000 + *wall_offset_us_ : machine_us(); }
  int64_t wall_ms() { return wall_us() / 1000; }
  // From now on wall_us() is the boot clock plus this, whatever the machine's clock does.
  void set_wall_offset(int64_t us) { wall_offset_us_ = us; }

 private:
  std::optional<int64_t> wall_offset_us_;
};

class RealClock final : public Clock {
 public:
  int64_t mono_ns() override;
  int64_t boot_ns() override;
  int64_t machine_us() override;
};

}  // namespace holdfast
