// Direct I/O is aligned to kBlock here. Some file systems and devices want more, and say so with
// the first read or write (EINVAL): then it is tried again through the page cache, which is slower,
// and as durable.
#pragma once

#include <fcntl.h>

#include <cerrno>
#include <utility>

namespace holdfast {

// Whether that is to be done. `again`: of this read or write, false at first.
inline bool without_direct(int fd, int error_number, bool* again) {
  if (error_number != EINVAL || std::exchange(*again, true)) return false;
  const int flags = ::fcntl(fd, F_GETFL);
  return flags >= 0 && ::fcntl(fd, F_SETFL, flags & ~O_DIRECT) == 0;
}

}  // namespace holdfast
