// Asks for the cache line of an address without waiting for it.
#pragma once

#include <cstddef>

namespace holdfast {

inline void prefetch_line(const void* at) {
  __builtin_prefetch(at);
  // gcc takes a function that only prefetches for one that does nothing, and leaves out its calls.
  asm volatile("");
}

inline void prefetch_lines(const void* from, size_t bytes) {
  for (size_t at = 0; at < bytes; at += 64) prefetch_line(static_cast<const char*>(from) + at);
}

}  // namespace holdfast
