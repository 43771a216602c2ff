// A library for LD_PRELOAD that shifts the wall clock of one process. HOLDFAST_CLOCK_SHIFT names a
// file of 8 bytes, the shift in seconds, which a test may overwrite at any time.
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
  int64_t seconds = 0;
  if (result == 0 && clock == CLOCK_REALTIME && pread(file, &seconds, sizeof seconds, 0) > 0) {
    now->tv_sec += seconds;
  }
  return result;
}
