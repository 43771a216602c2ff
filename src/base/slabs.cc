// See slabs.h. Slabs are cut from regions of 64 MiB. A region begins with the descriptions of its
// slabs, so the address of a block leads to its size, and no block has a header.
#include "base/slabs.h"

#include <malloc.h>
#include <sys/mman.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <cstring>
#include <new>

#include "base/assert.h"
#include "base/codec.h"
#include "base/prefetch.h"

namespace holdfast::slabs {
namespace {

constexpr size_t kSlabBytes = 64 << 10;  // no kernel that we run on has larger pages
constexpr size_t kRegionBytes = 64 << 20;
constexpr size_t kHugePage = 2 << 20;
// A small server gets no huge pages: the unused part of the last one would be much of its memory.
constexpr uint64_t kHugeFrom = 16 << 20;
constexpr size_t kKeptEmpty = 32;  // slabs, so that a queue that fills and drains needs no kernel
constexpr size_t kLargest = 4096;
constexpr uint16_t kNoBlock = UINT16_MAX;

constexpr size_t rounded(size_t bytes, size_t step) { return (bytes + step - 1) & ~(step - 1); }

constexpr size_t block_size(size_t bytes) {
  if (bytes <= 256) return rounded(std::max<size_t>(bytes, 8), 2);
  return rounded(bytes, bytes <= 1024 ? 16 : 128);
}

struct Slab {
  Slab* prev;
  Slab* next;
  uint16_t size;        // of its blocks
  uint16_t used;        // blocks that are handed out
  uint16_t first_free;  // an offset; each free block begins with that of the next
  uint32_t untouched;   // from this offset on, no block was ever handed out

  static Slab& of(const void* block) {
    const auto address = reinterpret_cast<uintptr_t>(block);
    // NOLINTNEXTLINE(performance-no-int-to-ptr): regions are aligned to their size
    return reinterpret_cast<Slab*>(address &
                                   ~(kRegionBytes - 1))[address % kRegionBytes / kSlabBytes];
  }
  char* memory() {
    const size_t offset = reinterpret_cast<uintptr_t>(this) % kRegionBytes;
    return reinterpret_cast<char*>(this) - offset + offset / sizeof(Slab) * kSlabBytes;
  }
  bool full() const { return first_free == kNoBlock && untouched + size > kSlabBytes; }
};
static_assert(sizeof(Slab) * (kRegionBytes / kSlabBytes) <= kSlabBytes);

struct SlabList {
  void add(Slab& slab) {
    slab.prev = last;
    slab.next = nullptr;
    (last == nullptr ? first : last->next) = &slab;
    last = &slab;
  }
  Slab& remove(Slab& slab) {
    (slab.prev == nullptr ? first : slab.prev->next) = slab.next;
    (slab.next == nullptr ? last : slab.next->prev) = slab.prev;
    return slab;
  }

  Slab* first = nullptr;
  Slab* last = nullptr;
};

// A bit for each region that an address of 48 bits can lie in. Hardly any of them is ever touched.
constinit std::atomic<uint64_t> region_bits[(uint64_t{1} << 48) / kRegionBytes / 64] = {};

bool in_slab(const void* block) {
  const uintptr_t region = reinterpret_cast<uintptr_t>(block) / kRegionBytes;
  return region / 64 < std::size(region_bits) &&
         (region_bits[region / 64].load(std::memory_order_relaxed) >> region % 64 & 1) != 0;
}

class Heap {
 public:
  // The first slab of a list is filled up before the next is touched, so that the others can drain.
  void* take(size_t size) {
    SlabList& list = with_room_[size / 2];
    if (list.first == nullptr) list.add(open(size));
    Slab& slab = *list.first;
    char* block;
    if (slab.first_free != kNoBlock) {
      block = slab.memory() + slab.first_free;
      slab.first_free = load_fixed<uint16_t>(block);
      prefetch_line(slab.memory() + slab.first_free);
    } else {
      block = slab.memory() + slab.untouched;
      slab.untouched += slab.size;
    }
    ++slab.used;
    usage_.blocks += size;
    if (slab.full()) list.remove(slab);
    return block;
  }

  void give(void* block) {
    Slab& slab = Slab::of(block);
    HF_ASSERT(slab.used > 0);
    SlabList& list = with_room_[slab.size / 2];
    if (slab.full()) list.add(slab);
    store_fixed(static_cast<char*>(block), slab.first_free);
    slab.first_free = static_cast<uint16_t>(reinterpret_cast<uintptr_t>(block) % kSlabBytes);
    usage_.blocks -= slab.size;
    if (--slab.used > 0) return;
    empty_.add(list.remove(slab));
    usage_.active -= kSlabBytes;
    keep_empty(kKeptEmpty);
  }

  void keep_empty(size_t slabs) {
    while (usage_.resident - usage_.active > slabs * kSlabBytes) {
      Slab& slab = empty_.remove(*empty_.first);
      ::madvise(slab.memory(), kSlabBytes, MADV_DONTNEED);
      released_.add(slab);
      usage_.resident -= kSlabBytes;
    }
  }

  const Usage& usage() const { return usage_; }

 private:
  Slab& open(size_t size) {
    Slab* slab = empty_.last;
    if (slab != nullptr) {
      empty_.remove(*slab);
    } else {
      slab = released_.last != nullptr ? &released_.remove(*released_.last) : &cut();
      usage_.resident += kSlabBytes;
    }
    usage_.active += kSlabBytes;
    *slab = {nullptr, nullptr, static_cast<uint16_t>(size), 0, kNoBlock, 0};
    return *slab;
  }

  Slab& cut() {
    if (uncut_ == region_end_) map_region();
    if (usage_.resident >= kHugeFrom && reinterpret_cast<uintptr_t>(uncut_) % kHugePage == 0) {
      // The wish holds only for the first touch. If it stayed, the kernel would later fill in the
      // slabs that were given back, to make the page whole again.
      ::madvise(uncut_, kHugePage, MADV_HUGEPAGE);
      *static_cast<volatile char*>(uncut_) = 0;
      ::madvise(uncut_, kHugePage, MADV_NOHUGEPAGE);
    }
    uncut_ += kSlabBytes;
    return Slab::of(uncut_ - kSlabBytes);
  }

  void map_region() {
    void* mapped = ::mmap(nullptr, 2 * kRegionBytes, PROT_READ | PROT_WRITE,
                          MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (mapped == MAP_FAILED) throw std::bad_alloc();
    // The kernel maps downwards, so the highest aligned region joins the one before it.
    const size_t behind = reinterpret_cast<uintptr_t>(mapped) % kRegionBytes;
    char* region = static_cast<char*>(mapped) + kRegionBytes - behind;
    ::munmap(mapped, kRegionBytes - behind);
    if (behind != 0) ::munmap(region + kRegionBytes, behind);
    ::madvise(region, kRegionBytes, MADV_NOHUGEPAGE);
    const uintptr_t number = reinterpret_cast<uintptr_t>(region) / kRegionBytes;
    HF_ASSERT(number / 64 < std::size(region_bits));
    region_bits[number / 64] |= uint64_t{1} << number % 64;
    uncut_ = region + kSlabBytes;
    region_end_ = region + kRegionBytes;
  }

  SlabList with_room_[kLargest / 2 + 1];  // by half the size of their blocks
  SlabList empty_;
  SlabList released_;  // the kernel has their pages back
  char* uncut_ = nullptr;
  char* region_end_ = nullptr;
  Usage usage_;
};

constinit Heap heap;
constinit thread_local bool has_heap = false;

#if defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
#define HF_SANITIZED
#endif
#endif
#if !defined(HF_SANITIZED) && !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
[[gnu::constructor]] void give_heap_to_first_thread() { has_heap = true; }
#endif

void* checked(void* block) {
  if (block == nullptr) throw std::bad_alloc();
  return block;
}

}  // namespace

void* allocate(size_t bytes) {
  if (bytes <= kLargest && has_heap) return heap.take(block_size(bytes));
  return checked(bytes % 64 == 0 ? std::aligned_alloc(64, bytes) : std::malloc(bytes));
}

void* reallocate(void* block, size_t bytes) {
  const bool small = bytes <= kLargest && has_heap;
  if (!small && !in_slab(block)) return checked(std::realloc(block, bytes));
  const size_t had = size_of(block);
  if (bytes > had) bytes = rounded(bytes, 16);
  if (small && block_size(bytes) == had) return block;
  void* moved = allocate(bytes);
  std::memcpy(moved, block, std::min(had, bytes));
  free(block);
  return moved;
}

void free(void* block) {
  if (!in_slab(block)) return std::free(block);
  HF_ASSERT(has_heap);
  heap.give(block);
}

size_t size_of(const void* block) {
  return in_slab(block) ? Slab::of(block).size : malloc_usable_size(const_cast<void*>(block));
}

bool suits(const void* block, size_t bytes) {
  const size_t size = size_of(block);
  return bytes <= size && bytes >= size - size / 8;
}

Usage usage() { return heap.usage(); }

void purge() { heap.keep_empty(0); }

}  // namespace holdfast::slabs
