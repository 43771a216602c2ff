// CRC32C: known values, and that it does not matter how the bytes are cut.
#include "base/crc32c.h"

#include <doctest/doctest.h>

#include <string>

#include "base/wide_registers.h"

#ifdef __x86_64__
#include <cpuid.h>
#endif

namespace holdfast::crc32c_test {

TEST_CASE("crc32c: known values") {
  CHECK(crc32c("", 0) == 0);
  CHECK(crc32c("123456789", 9) == 0xe3069283);                    // the catalogue's check value
  CHECK(crc32c(std::string(32, '\0').data(), 32) == 0x8a9136aa);  // RFC 3720
  CHECK(crc32c(std::string(32, '\xff').data(), 32) == 0x62a8ab43);
}

TEST_CASE("crc32c: short and long pieces give the same") {
  std::string bytes;
  for (int i = 0; i < 3000; ++i) bytes.push_back(static_cast<char>(i * 7 + i / 256));
  for (const size_t size : {1, 7, 8, 9, 255, 256, 257, 264, 1000, 3000}) {
    uint32_t by_one = 0;
    for (size_t i = 0; i < size; ++i) by_one = crc32c(bytes.data() + i, 1, by_one);
    CHECK(crc32c(bytes.data(), size) == by_one);
    const size_t cut = size / 3;
    CHECK(crc32c(bytes.data() + cut, size - cut, crc32c(bytes.data(), cut)) == by_one);
  }
}

#ifdef __x86_64__
TEST_CASE("crc32c: leaves the upper parts of the vector registers clear") {
  unsigned eax = 0, ebx = 0, ecx = 0, edx = 0;
  const bool can_ask = __get_cpuid_count(0xd, 1, &eax, &ebx, &ecx, &edx) != 0 && (eax & 4) != 0;
  if (!can_ask || !__builtin_cpu_supports("avx")) return;
  const auto in_use = [] {
    unsigned low = 0, high = 0;
    asm volatile("xgetbv" : "=a"(low), "=d"(high) : "c"(1) : "memory");
    return low & 0x44;  // of YMM and of ZMM
  };
  const std::string bytes(4096, 'x');
  clear_wide_registers();
  const unsigned clear = in_use();  // some processors always say that they are in use
  (void)crc32c(bytes.data(), bytes.size());
  const unsigned after = in_use();
  CHECK(after == clear);
}
#endif

TEST_CASE("crc32c: of two pieces that were summed apart") {
  std::string bytes;
  for (int i = 0; i < 5000; ++i) bytes.push_back(static_cast<char>(i * 11 + i / 256));
  for (const size_t cut : {0, 1, 3, 100, 4096, 4999, 5000}) {
    const size_t rest = bytes.size() - cut;
    const uint32_t joined =
        crc32c_joined(crc32c(bytes.data(), cut), crc32c(bytes.data() + cut, rest), rest);
    CHECK(joined == crc32c(bytes.data(), bytes.size()));
  }
}

}  // namespace holdfast::crc32c_test
