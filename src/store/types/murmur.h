// MurmurHash64A, by Austin Appleby, for little-endian machines. The bits of Redis's HyperLogLogs
// and Bloom filters depend on it.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/codec.h"

namespace holdfast {

inline uint64_t murmur64a(std::string_view bytes, uint64_t seed) {
  constexpr uint64_t kMul = 0xc6a4a7935bd1e995ULL;
  constexpr int kShift = 47;
  uint64_t h = seed ^ (bytes.size() * kMul);
  const char* p = bytes.data();
  for (const char* end = p + bytes.size() / 8 * 8; p != end; p += 8) {
    uint64_t k = load_fixed<uint64_t>(p) * kMul;
    k ^= k >> kShift;
    h = (h ^ k * kMul) * kMul;
  }
  const size_t rest = bytes.size() % 8;
  for (size_t i = rest; i-- > 0;) {
    h ^= uint64_t{static_cast<unsigned char>(p[i])} << (8 * i);
  }
  if (rest > 0) h *= kMul;
  h ^= h >> kShift;
  h *= kMul;
  return h ^ h >> kShift;
}

}  // namespace holdfast
