// RealClock: the kernel's clocks, read anew at each call (through the vDSO, no system call).
#include "base/assert.h"
#include "base/clock.h"

namespace holdfast {

Duration read_clock(clockid_t clock) {
  timespec now{};
  HF_ASSERT(clock_gettime(clock, &now) == 0);
  return std::chrono::seconds(now.tv_sec) + Duration(now.tv_nsec);
}

MonoTime RealClock::mono() { return MonoTime(read_clock(CLOCK_MONOTONIC)); }
BootTime RealClock::boot() { return BootTime(read_clock(CLOCK_BOOTTIME)); }
WallTime RealClock::machine_time() {
  return WallTime(duration_cast<WallTime::duration>(read_clock(CLOCK_REALTIME)));
}

}  // namespace holdfast
