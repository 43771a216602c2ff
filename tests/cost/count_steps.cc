// The functions by which the program of `make cost` counts steps. The compiler calls the first in
// each basic block of the server, and the linker puts the others before those of the C library.
#include <cstddef>

#include "tests/support/counted_steps.h"

namespace {

size_t counted(size_t bytes) {
  holdfast::counted_steps += static_cast<int64_t>(bytes / 16);
  return bytes;
}

}  // namespace

// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the names are given.
extern "C" {

void __sanitizer_cov_trace_pc() { ++holdfast::counted_steps; }

void* __real_memcpy(void* to, const void* from, size_t bytes);
void* __real_memmove(void* to, const void* from, size_t bytes);
void* __real_memset(void* to, int byte, size_t bytes);

void* __wrap_memcpy(void* to, const void* from, size_t bytes) {
  return __real_memcpy(to, from, counted(bytes));
}
void* __wrap_memmove(void* to, const void* from, size_t bytes) {
  return __real_memmove(to, from, counted(bytes));
}
void* __wrap_memset(void* to, int byte, size_t bytes) {
  return __real_memset(to, byte, counted(bytes));
}
}
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)
