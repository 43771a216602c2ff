// slabs: the allocator of keys, members and their tables. It takes the place of malloc() for them,
// because malloc() rounds each size up to 16 bytes, which is a fifth of a small key.
//
// A slab is 64 KiB of blocks of one size. Sizes step by 2 bytes up to 256, and by more up to 13 KB.
// Anything larger comes from malloc(). Under AddressSanitizer, all but the blocks that are handed
// out is poisoned: there is a gap behind each block, and a freed one is not used again at once.
//
// A single block keeps its whole slab in memory. In a *pass* of compaction (server/compaction.h),
// the owners of all blocks call compact(), which gathers them in fewer slabs.
//
// Threads: only the process's first thread, which is a node's data thread, gets slabs and may free
// their blocks. Any other may call these functions too, and gets malloc().
#pragma once

#include <cstddef>
#include <cstdint>

namespace holdfast::slabs {

// The block is aligned to 8 or 64 bytes if its size is a multiple of that, and otherwise not at
// all. Throws std::bad_alloc.
void* allocate(size_t bytes);
// As realloc(), but it throws std::bad_alloc. The result is not aligned. What grows gets a little
// more than it asks for, because it will probably grow again. REQUIRES: `block` is not null.
void* reallocate(void* block, size_t bytes);
// `block` may be null.
void free(void* block);
// The bytes that may be used of a block.
size_t size_of(const void* block);
// Whether `bytes` fit into the block, and leave little of it idle.
bool suits(const void* block, size_t bytes);

// What a slice of a pass has done.
struct Slice {
  uint64_t seen_bytes = 0;
  uint64_t moved = 0, left = 0;  // blocks
  uint64_t freed_bytes = 0;      // of the slabs that it has emptied
};
// Passes may overlap, but their slices may not. An `eager` slice, for tests, moves every block.
void begin_pass();
void end_pass();
void begin_slice(bool eager);
Slice end_slice();
// Whether the block should move, so that its slab can become empty. REQUIRES: a slice runs.
bool should_move(const void* block);
// Frees the block, and gives a copy of the same size and alignment. REQUIRES: should_move(block).
void* move(void* block);
// The block where it is from now on. `block` may be null.
template <typename T>
T* compact(T* block) {
  return should_move(block) ? static_cast<T*>(move(block)) : block;
}

// In bytes, without what came from malloc().
struct Usage {
  uint64_t blocks = 0;    // that are handed out
  uint64_t active = 0;    // of the slabs that have any such block
  uint64_t resident = 0;  // the same, and the empty slabs that are kept at hand
};
Usage usage();
// Gives all empty slabs back to the kernel.
void purge();

}  // namespace holdfast::slabs
