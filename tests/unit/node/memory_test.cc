// How the allocator is set up; see memory.cc.
#include "node/memory.h"

#include <doctest/doctest.h>
#include <sys/resource.h>

#include <cstdlib>
#include <cstring>
#include <vector>

namespace holdfast::memory_test {

namespace {

long page_faults() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  return usage.ru_minflt;
}

void use_buffers(size_t count, size_t bytes) {
  std::vector<void*> buffers;
  for (size_t i = 0; i < count; ++i) {
    buffers.push_back(std::malloc(bytes));
    std::memset(buffers.back(), 1, bytes);
  }
  for (void* buffer : buffers) std::free(buffer);
}

}  // namespace

// Only the release build has jemalloc.
TEST_CASE("memory: freed pages are used again, however large the free area that they are part of" *
          doctest::skip(memory_allocator_name() == "libc")) {
  CHECK(memory_allocated() > 0);
  const long before = page_faults();
  for (int round = 0; round < 50; ++round) use_buffers(400, 16 << 10);
  CHECK(page_faults() - before < 10000);  // of 80,000 pages that were written
}

TEST_CASE("memory: free pages go back at once when too much is resident" *
          doctest::skip(memory_allocator_name() == "libc")) {
  memory_purge();
  use_buffers(400, 64 << 10);
  CHECK(memory_allocated() > 0);
  memory_trim(1 << 20);
  const uint64_t trimmed = memory_usage().resident;
  memory_purge();
  CHECK(trimmed < memory_usage().resident + (4 << 20));
}

}  // namespace holdfast::memory_test
