// slabs: blocks keep their bytes, take no more than they need, and their memory is given back.
// SegmentedArray, which is built on them, against a vector.
#include "base/slabs.h"

#include <doctest/doctest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <string_view>
#include <thread>
#include <vector>

#include "base/random.h"
#include "base/segmented_array.h"

// The tests are compiled once for all builds, so they ask at run time for AddressSanitizer.
// NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming): not our name
extern "C" [[gnu::weak]] int __asan_address_is_poisoned(const volatile void* address);

namespace holdfast::slabs_test {

namespace {

struct Block {
  char* bytes;
  size_t size;
  char fill;

  bool whole() const { return std::string_view(bytes, size).find_first_not_of(fill) > size; }
};

bool poisons() { return __asan_address_is_poisoned != nullptr; }

// Under AddressSanitizer, freed blocks keep their slabs in use until they are purged.
slabs::Usage purged_usage() {
  slabs::purge();
  return slabs::usage();
}

}  // namespace

TEST_CASE("slabs: blocks of all sizes keep their bytes while others come, grow and go") {
  const slabs::Usage before = purged_usage();
  SeededRandom random(1);
  const auto any_size = [&random] { return 1 + random.below(random.one_in(10) ? 6000 : 300); };
  std::vector<Block> blocks;
  for (int step = 0; step < 60'000; ++step) {
    const bool grows = random.below(100) < (step < 30'000 ? 60U : 20U);
    if (grows || blocks.empty()) {
      const size_t size = any_size();
      blocks.push_back({static_cast<char*>(slabs::allocate(size)), 0, static_cast<char>(step)});
      const auto address = reinterpret_cast<uintptr_t>(blocks.back().bytes);
      REQUIRE(address % (size % 64 == 0 ? 64 : size % 8 == 0 ? 8 : 1) == 0);
      REQUIRE(slabs::size_of(blocks.back().bytes) >= size);
    } else {
      std::swap(blocks[random.below(blocks.size())], blocks.back());
      Block& block = blocks.back();
      if (random.one_in(2)) {
        REQUIRE(block.whole());
        slabs::free(block.bytes);
        blocks.pop_back();
        continue;
      }
      const size_t size = any_size();
      block.bytes = static_cast<char*>(slabs::reallocate(block.bytes, size));
      block.size = std::min(block.size, size);
      REQUIRE(block.whole());
      REQUIRE(slabs::size_of(block.bytes) >= size);
    }
    Block& block = blocks.back();
    block.size = slabs::size_of(block.bytes);
    std::memset(block.bytes, block.fill, block.size);
  }
  for (const Block& block : blocks) {
    REQUIRE(block.whole());
    slabs::free(block.bytes);
  }
  CHECK(slabs::usage().blocks == before.blocks);
  CHECK(purged_usage().active == before.active);
}

TEST_CASE("slabs: AddressSanitizer sees a use after free, and an overflow by one byte" *
          doctest::skip(!poisons())) {
  for (const size_t size : {8, 10, 62, 64, 256, 4096}) {
    CAPTURE(size);
    const uint64_t before = slabs::usage().blocks;
    auto* freed = static_cast<char*>(slabs::allocate(size));
    REQUIRE(slabs::usage().blocks == before + size);  // It did not come from malloc().
    slabs::free(freed);
    std::vector<char*> later(100);
    for (char*& block : later) block = static_cast<char*>(slabs::allocate(size));
    CHECK(__asan_address_is_poisoned(freed));
    CHECK(__asan_address_is_poisoned(freed + size - 1));
    for (char* block : later) {
      CHECK_FALSE(__asan_address_is_poisoned(block + size - 1));
      CHECK(__asan_address_is_poisoned(block + size));
    }
    for (char* block : later) slabs::free(block);
  }
}

TEST_CASE("slabs: another thread gets blocks of malloc(), which any thread may free") {
  const uint64_t before = slabs::usage().blocks;
  void* block = nullptr;
  std::thread([&block] { block = slabs::reallocate(slabs::allocate(10), 50); }).join();
  CHECK(slabs::usage().blocks == before);
  CHECK(slabs::size_of(block) >= 50);
  slabs::free(block);
}

TEST_CASE("slabs: small blocks take what they need, and the kernel gets their pages back" *
          doctest::skip(poisons())) {
  constexpr size_t kBlocks = 1'500'000, kSize = 62;  // they fill more than one region
  const slabs::Usage before = slabs::usage();
  std::vector<char*> blocks(kBlocks);
  for (char*& block : blocks) *(block = static_cast<char*>(slabs::allocate(kSize))) = 1;
  CHECK(slabs::usage().blocks - before.blocks == kBlocks * kSize);
  CHECK(slabs::usage().active - before.active < kBlocks * kSize * 101 / 100);
  CHECK(slabs::suits(blocks[0], kSize - 4));
  CHECK_FALSE(slabs::suits(blocks[0], kSize / 2));
  CHECK_FALSE(slabs::suits(blocks[0], kSize + 1));

  // The holes are filled before any new slab is taken.
  const uint64_t active = slabs::usage().active;
  for (size_t i = 0; i < kBlocks; i += 2) slabs::free(blocks[i]);
  for (size_t i = 0; i < kBlocks; i += 2) blocks[i] = static_cast<char*>(slabs::allocate(kSize));
  CHECK(slabs::usage().active == active);

  const auto resident = [](char* block) {
    const auto page_bytes = static_cast<size_t>(::getpagesize());
    unsigned char state = 0;
    REQUIRE(::mincore(block - reinterpret_cast<uintptr_t>(block) % page_bytes, 1, &state) == 0);
    return (state & 1) != 0;
  };
  char* middle = blocks[kBlocks / 2 + 1];
  CHECK(resident(middle));
  for (char* block : blocks) slabs::free(block);
  CHECK_FALSE(resident(middle));
  CHECK(slabs::usage().resident <= before.active + (2 << 20));
  slabs::purge();
  CHECK(slabs::usage().resident == before.active);
}

TEST_CASE("segmented array: it agrees with a vector, and has little room to spare") {
  SeededRandom random(2);
  SegmentedArray<uint64_t> array;
  std::vector<uint64_t> model;
  for (const size_t target : {1, 0, 5000, 100, 9000, 0}) {
    while (model.size() != target) {
      if (model.size() < target) {
        array.push_back(model.emplace_back(random.next()));
      } else {
        array.pop_back();
        model.pop_back();
      }
      const size_t bytes = model.size() * sizeof(uint64_t);
      REQUIRE(array.memory() >= bytes);
      REQUIRE(array.memory() <= bytes + bytes / 4 + 128 + 512);  // the directory does not shrink
    }
    REQUIRE(array.size() == model.size());
    for (uint32_t i = 0; i < array.size(); ++i) REQUIRE(array[i] == model[i]);
  }
  CHECK(array.memory() == 0);
}

}  // namespace holdfast::slabs_test
