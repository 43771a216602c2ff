// The memory of the process: how much it may take, and what the allocator knows. That is jemalloc
// in the release build; other builds ask glibc.
#pragma once

#include <cstdint>
#include <string>

#include "base/process.h"
#include "options/options.h"

namespace holdfast {

// What processes that are started together leave for each coordinator among them.
inline constexpr uint64_t kCoordinatorMemory = 32 << 20;

// memory.available, or else all of the container or machine.
uint64_t available_memory(const Options& options);
// Gives the process that runs with these options its default limit.
void set_default_memory_limit(Options* options);

uint64_t memory_allocated();          // bytes handed out now
std::string memory_allocator_name();  // "jemalloc-5.3.0" or "libc"
AllocatorUsage memory_usage();
// What malloc() had added to its blocks at the last memory_allocated(), which leaves that out.
uint64_t memory_padding();
std::string memory_allocator_report();  // the allocator's own account, for people
void memory_purge();                    // gives free pages back to the kernel
// Gives back malloc()'s free pages if more than that was resident at the last memory_allocated().
void memory_trim(uint64_t most_resident);
// Call in a forked child: the allocator's thread, which returns free pages, did not come along.
void memory_after_fork();

}  // namespace holdfast
