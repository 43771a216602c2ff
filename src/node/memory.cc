// See memory.h.
#include "node/memory.h"

#include <malloc.h>

#include <algorithm>

#include "base/large_block.h"
#include "base/slabs.h"
#include "server/memory_limit.h"

#ifdef HF_JEMALLOC
#include <jemalloc/jemalloc.h>
#elif defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
// As in sanitizer/allocator_interface.h, which not every gcc comes with.
extern "C" size_t __sanitizer_get_current_allocated_bytes();
extern "C" size_t __sanitizer_get_heap_size();
#endif

#ifdef HF_JEMALLOC
// Read by jemalloc at start. Free pages go back to the kernel from a thread of the allocator's:
// done by whoever frees, it took the reactor milliseconds at a time (tests/bench/table_bench.cc
// shows). And free pages are used again even if they are part of a much larger free area: by
// default it must not be more than 64 times as large, and the buffers of replies then got new pages
// from the kernel each time, at five times the cost of the command.
//
// Free pages stay for 0.2 s instead of ten, because they count against a container's limit too.
//
// Extent hooks could get the heap's new pages in one go, and save 5 % of the time of a server that
// takes in data. But with them jemalloc 5.3.0 waited for itself for ever in the unit tests.
extern "C" {
const char* malloc_conf =
    "background_thread:true,oversize_threshold:0,lg_extent_max_active_fit:16,dirty_decay_ms:200";
}
#endif

namespace holdfast {
namespace {

// What the process maps itself, beside what `from_malloc` counts.
AllocatorUsage with_own(const AllocatorUsage& from_malloc) {
  const uint64_t large = LargeBlock::used_by_all();
  const slabs::Usage small = slabs::usage();
  return {from_malloc.allocated + large + small.blocks, from_malloc.active + large + small.active,
          from_malloc.resident + large + small.resident};
}

}  // namespace

uint64_t available_memory(const Options& options) {
  return options.memory_available > 0 ? options.memory_available
                                      : process_facts().usable_memory_bytes;
}

// A coordinator needs no limit, because it holds only the map.
void set_default_memory_limit(Options* options) {
  if (options->mode == Mode::kCoordinator) return;
  uint64_t available = available_memory(*options);
  if (options->machine_processes > 1) {
    available -= std::min(available, kCoordinatorMemory);
    available /= options->machine_processes;
  }
  options->default_memory_limit = default_memory_limit(available);
}

#ifdef HF_JEMALLOC

namespace {

// jemalloc's statistics are a snapshot that is renewed by writing to "epoch".
void renew_statistics() {
  uint64_t epoch = 1;
  size_t size = sizeof epoch;
  mallctl("epoch", &epoch, &size, &epoch, size);
}

uint64_t statistic(const char* name) {
  size_t value = 0, size = sizeof value;
  mallctl(name, &value, &size, nullptr, 0);
  return value;
}

void purge_malloc() { mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0); }

}  // namespace

uint64_t memory_allocated() {
  renew_statistics();
  return with_own({statistic("stats.allocated"), 0, 0}).allocated;
}

// A block of 16 KiB or more gets an extra page, so that it can begin at a random cache line.
// jemalloc 5.3.0 cannot switch that off at run time.
uint64_t memory_padding() {
  constexpr uint64_t kPage = 4096;
  return kPage * (statistic("stats.arenas.4096.large.nmalloc") -
                  statistic("stats.arenas.4096.large.ndalloc"));
}

AllocatorUsage memory_usage() {
  renew_statistics();
  return with_own(
      {statistic("stats.allocated"), statistic("stats.active"), statistic("stats.resident")});
}

std::string memory_allocator_report() {
  std::string text;
  const auto append = [](void* to, const char* part) {
    static_cast<std::string*>(to)->append(part);
  };
  malloc_stats_print(append, &text, nullptr);
  return text;
}

std::string memory_allocator_name() {
  const char* version = "";
  size_t size = sizeof version;
  mallctl("version", &version, &size, nullptr, 0);
  const std::string text(version);
  return "jemalloc-" + text.substr(0, text.find('-'));
}

void memory_purge() {
  slabs::purge();
  purge_malloc();
}

void memory_trim(uint64_t most_resident) {
  if (with_own({0, 0, statistic("stats.resident")}).resident > most_resident) purge_malloc();
}

void memory_after_fork() {
  bool on = true;
  mallctl("background_thread", nullptr, nullptr, &on, sizeof on);
}

#else

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)

// The allocator is the sanitizer's: mallinfo2() knows of nothing there, and no limit would hold.
AllocatorUsage memory_usage() {
  const uint64_t allocated = __sanitizer_get_current_allocated_bytes();
  return with_own({allocated, allocated, __sanitizer_get_heap_size()});
}

#else

AllocatorUsage memory_usage() {
  const struct mallinfo2 info = mallinfo2();
  return with_own({info.uordblks, info.uordblks, info.arena + info.hblkhd});
}

#endif

uint64_t memory_allocated() { return memory_usage().allocated; }

uint64_t memory_padding() { return 0; }

std::string memory_allocator_report() { return "Stats not supported for the current allocator"; }

std::string memory_allocator_name() { return "libc"; }

void memory_purge() {
  slabs::purge();
  malloc_trim(0);
}

void memory_trim(uint64_t /*most_resident*/) {}

void memory_after_fork() {}

#endif

}  // namespace holdfast
