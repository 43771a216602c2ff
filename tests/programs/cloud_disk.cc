// A library for LD_PRELOAD that makes the files of a store as slow as an ordinary cloud disk: 3,000
// operations and 125 MB a second, and 1 ms for each operation. It slows what goes by io_uring, and
// by pread() and pwritev2() on files that were opened with O_DIRECT.
#include <dlfcn.h>
#include <fcntl.h>
#include <liburing.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <mutex>
#include <thread>

namespace {

using Clock = std::chrono::steady_clock;
using std::chrono::nanoseconds;

// Returns how long an operation that begins now takes, behind those that are under way.
nanoseconds time_for(uint64_t bytes) {
  constexpr nanoseconds kOperation{1'000'000'000 / 3000}, kByte{8}, kLatency{1'000'000};
  static std::mutex mutex;
  static Clock::time_point busy_until;
  const std::scoped_lock lock(mutex);
  const Clock::time_point now = Clock::now();
  busy_until =
      std::max(busy_until, now) + std::max(kOperation, static_cast<int64_t>(bytes) * kByte);
  return busy_until - now - kOperation + kLatency;
}

void wait_for_disk(int fd, uint64_t bytes) {
  if ((fcntl(fd, F_GETFL) & O_DIRECT) != 0) std::this_thread::sleep_for(time_for(bytes));
}

template <typename Function>
Function* next(const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

}  // namespace

// The C library has other names for the parameters.
// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)
extern "C" {

// Puts a timeout in front of the one operation that is being submitted.
int io_uring_submit(io_uring* ring) {
  static const auto real = next<int(io_uring*)>("io_uring_submit");
  if (ring->sq.sqe_tail - ring->sq.sqe_head != 1) return real(ring);
  io_uring_sqe* first = &ring->sq.sqes[ring->sq.sqe_head & ring->sq.ring_mask];
  *io_uring_get_sqe(ring) = *first;
  const int64_t ns = time_for(first->len).count();
  __kernel_timespec delay{ns / 1'000'000'000, ns % 1'000'000'000};
  *first = {};
  io_uring_prep_timeout(first, &delay, 0, IORING_TIMEOUT_ETIME_SUCCESS);
  first->flags = IOSQE_IO_LINK | IOSQE_CQE_SKIP_SUCCESS;
  return std::min(real(ring), 1);
}

ssize_t pread(int fd, void* bytes, size_t size, off_t offset) {
  static const auto real = next<decltype(pread)>("pread");
  wait_for_disk(fd, size);
  return real(fd, bytes, size, offset);
}

ssize_t pwritev2(int fd, const iovec* parts, int count, off_t offset, int flags) {
  static const auto real = next<decltype(pwritev2)>("pwritev2");
  wait_for_disk(fd, parts[0].iov_len);
  return real(fd, parts, count, offset, flags);
}

}  // extern "C"
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
