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
#include <optional>
#include <utility>

#include "base/assert.h"
#include "base/codec.h"
#include "base/prefetch.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#include <sanitizer/lsan_interface.h>
#endif

namespace holdfast::slabs {
namespace {

constexpr size_t kSlabBytes = 64 << 10;  // no kernel that we run on has larger pages
constexpr size_t kRegionBytes = 64 << 20;
constexpr size_t kHugePage = 2 << 20;
// A small server gets no huge pages: the unused part of the last one would be much of its memory.
constexpr uint64_t kHugeFrom = 16 << 20;
constexpr size_t kKeptEmpty = 32;   // slabs, so that a queue that fills and drains needs no kernel
constexpr size_t kLargest = 13056;  // five of them fill a slab
constexpr uint16_t kNoBlock = UINT16_MAX;

constexpr size_t rounded(size_t bytes, size_t step) { return (bytes + step - 1) & ~(step - 1); }

constexpr size_t block_size(size_t bytes) {
  if (bytes <= 256) return rounded(std::max<size_t>(bytes, 8), 2);
  if (bytes <= 4096) return rounded(bytes, bytes <= 1024 ? 16 : 128);
  const size_t blocks = kSlabBytes / rounded(bytes, 128);
  return kSlabBytes / blocks / 128 * 128;  // the largest size of which a slab holds as many
}
static_assert(block_size(kLargest) == kLargest);

#ifdef __SANITIZE_ADDRESS__
constexpr bool kPoisons = true;
void poison(const void* memory, size_t bytes) { __asan_poison_memory_region(memory, bytes); }
void unpoison(const void* memory, size_t bytes) { __asan_unpoison_memory_region(memory, bytes); }
// LeakSanitizer must not report a block of malloc() to which only a slab points.
void search_for_pointers(const void* region) { __lsan_register_root_region(region, kRegionBytes); }
#else
constexpr bool kPoisons = false;
void poison(const void*, size_t) {}
void unpoison(const void*, size_t) {}
void search_for_pointers(const void*) {}
#endif

// The distance between two blocks. AddressSanitizer needs each to begin at a multiple of 8, and it
// sees an overflow only if a poisoned gap follows.
constexpr size_t stride(size_t size) {
  return kPoisons ? rounded(size + 8, size % 64 == 0 ? 64 : 8) : size;
}

struct Slab {
  Slab* prev;
  Slab* next;
  uint16_t size;        // of its blocks
  uint16_t used;        // blocks that are handed out
  uint16_t first_free;  // an offset; each free block begins with that of the next
  uint16_t spared;      // the pass that leaves its blocks alone, because it was full or new then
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
  bool full() const { return first_free == kNoBlock && untouched + stride(size) > kSlabBytes; }
};
static_assert(sizeof(Slab) * (kRegionBytes / kSlabBytes) <= kSlabBytes);

struct SlabList {
  void add(Slab& slab) {
    slab.prev = last;
    slab.next = nullptr;
    (last == nullptr ? first : last->next) = &slab;
    last = &slab;
  }
  // REQUIRES: the list has more than one slab.
  void add_second(Slab& slab) {
    slab.prev = first;
    slab.next = first->next;
    slab.next->prev = slab.prev->next = &slab;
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
      unpoison(block, size);
      slab.first_free = load_fixed<uint16_t>(block);
      prefetch_line(slab.memory() + slab.first_free);
    } else {
      block = slab.memory() + slab.untouched;
      unpoison(block, size);
      slab.untouched += static_cast<uint32_t>(stride(size));
    }
    ++slab.used;
    usage_.blocks += size;
    if (slab.full()) list.remove(slab);
    return block;
  }

  void give(void* block) {
    usage_.blocks -= Slab::of(block).size;
    if (!kPoisons) return recycle(block);
    *static_cast<volatile char*>(block) = 0;  // The sanitizer reports a second free here.
    poison(block, Slab::of(block).size);
    quarantine(block);
  }

  void purge() {
    for (size_t i = 0; i < kQuarantined; ++i) quarantine(nullptr);
    keep_empty(0);
  }

  const Usage& usage() const { return usage_; }

  void begin_pass() {
    ++passes_;
    ++pass_number_;
  }
  void end_pass() {
    HF_ASSERT(passes_ > 0);
    --passes_;
  }
  void begin_slice(bool eager) {
    HF_ASSERT(passes_ > 0 && !slice_);
    slice_.emplace();
    eager_ = eager;
  }
  Slice end_slice() { return std::exchange(slice_, {}).value(); }

  // Blocks go from the slabs with room to the first of these. So a pass fills the front of each
  // list and empties the rest.
  bool should_move(const void* block) {
    HF_ASSERT(slice_.has_value());
    const Slab& slab = Slab::of(block);
    const bool moves = eager_ || (!slab.full() && slab.spared != pass_number_ &&
                                  &slab != with_room_[slab.size / 2].first);
    slice_->seen_bytes += slab.size;
    ++(moves ? slice_->moved : slice_->left);
    return moves;
  }

  void* move(void* block) {
    const Slab& slab = Slab::of(block);
    void* copy = std::memcpy(take(slab.size), block, slab.size);
    if (slab.used == 1) slice_->freed_bytes += kSlabBytes;
    give(block);
    return copy;
  }

 private:
  // A block that was handed out again at once would hide a use after free.
  void quarantine(void* block) {
    if (void* oldest = std::exchange(quarantined_[oldest_], block)) recycle(oldest);
    oldest_ = (oldest_ + 1) % kQuarantined;
  }

  void recycle(void* block) {
    Slab& slab = Slab::of(block);
    HF_ASSERT(slab.used > 0);
    SlabList& list = with_room_[slab.size / 2];
    if (slab.full()) relist(slab, list);
    unpoison(block, slab.size);
    store_fixed(static_cast<char*>(block), slab.first_free);
    poison(block, slab.size);
    slab.first_free = static_cast<uint16_t>(reinterpret_cast<uintptr_t>(block) % kSlabBytes);
    if (--slab.used > 0) return;
    empty_.add(list.remove(slab));
    usage_.active -= kSlabBytes;
    keep_empty(kKeptEmpty);
  }

  // During a pass, a slab that gets room is filled again before those that are being emptied.
  void relist(Slab& slab, SlabList& list) const {
    slab.spared = pass_number_;
    passes_ > 0 && list.first != list.last ? list.add_second(slab) : list.add(slab);
  }

  void keep_empty(size_t slabs) {
    while (usage_.resident - usage_.active > slabs * kSlabBytes) {
      Slab& slab = empty_.remove(*empty_.first);
      // The second call alone would leave all of a huge page charged to the container until memory
      // runs short. The first one splits the page.
      ::madvise(slab.memory(), kSlabBytes, MADV_FREE);
      ::madvise(slab.memory(), kSlabBytes, MADV_DONTNEED);
      released_.add(slab);
      usage_.resident -= kSlabBytes;
    }
  }

  Slab& open(size_t size) {
    Slab* slab = empty_.last;
    if (slab != nullptr) {
      empty_.remove(*slab);
    } else {
      slab = released_.last != nullptr ? &released_.remove(*released_.last) : &cut();
      usage_.resident += kSlabBytes;
    }
    usage_.active += kSlabBytes;
    *slab = {nullptr, nullptr, static_cast<uint16_t>(size), 0, kNoBlock, pass_number_, 0};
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
    poison(uncut_, kSlabBytes);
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
    search_for_pointers(region);
    uncut_ = region + kSlabBytes;
    region_end_ = region + kRegionBytes;
  }

  SlabList with_room_[kLargest / 2 + 1];  // by half the size of their blocks
  SlabList empty_;
  SlabList released_;  // the kernel has their pages back
  char* uncut_ = nullptr;
  char* region_end_ = nullptr;
  static constexpr size_t kQuarantined = kPoisons ? 4096 : 1;
  void* quarantined_[kQuarantined] = {};  // a ring of the blocks that were freed last
  size_t oldest_ = 0;
  Usage usage_;
  int passes_ = 0;  // that run
  uint16_t pass_number_ = 0;
  std::optional<Slice> slice_;
  bool eager_ = false;
};

constinit Heap heap;
constinit thread_local bool has_heap = false;

[[gnu::constructor]] void give_heap_to_first_thread() { has_heap = true; }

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

void begin_pass() { heap.begin_pass(); }

void end_pass() { heap.end_pass(); }

void begin_slice(bool eager) { heap.begin_slice(eager); }

Slice end_slice() { return heap.end_slice(); }

bool should_move(const void* block) { return in_slab(block) && heap.should_move(block); }

void* move(void* block) { return heap.move(block); }

Usage usage() { return heap.usage(); }

void purge() { heap.purge(); }

}  // namespace holdfast::slabs
