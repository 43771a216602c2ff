// A library for LD_PRELOAD that shifts the clocks of one process. HOLDFAST_CLOCK_SHIFT names a file
// of two numbers of 8 bytes, which a test may overwrite at any time: the seconds that the wall
// clock is ahead, and the nanoseconds that all clocks have stood still.
#include <fcntl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): glibc's names are reserved
extern "C" int clock_gettime(clockid_t clock, timespec* now) noexcept {
  static const char* const path = std::getenv("HOLDFAST_CLOCK_SHIFT");
  static const int file = path == nullptr ? -1 : open(path, O_RDONLY | O_CLOEXEC);
  const auto result = static_cast<int>(syscall(SYS_clock_gettime, clock, now));
  struct {
    int64_t ahead_s = 0, still_ns = 0;
  } shift;
  const bool counts_work =
      clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
  if (result != 0 || counts_work || pread(file, &shift, sizeof shift, 0) <= 0) return result;
  constexpr int64_t kSecond = 1'000'000'000;
  const int64_t ns = now->tv_sec * kSecond + now->tv_nsec - shift.still_ns;
  *now = {ns / kSecond + (clock == CLOCK_REALTIME ? shift.ahead_s : 0), ns % kSecond};
  return result;
}
