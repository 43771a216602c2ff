// What the allocator knows. jemalloc in the release build; other builds ask glibc.
#pragma once

#include <cstdint>
#include <string>

#include "base/process.h"

namespace holdfast {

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
