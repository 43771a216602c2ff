// See hyperloglog.h.
#include "store/types/hyperloglog.h"

#include <bit>
#include <cmath>
#include <cstring>
#include <limits>
#include <numeric>

#include "base/assert.h"
#include "base/codec.h"
#include "store/types/murmur.h"

namespace holdfast::hll {
namespace {

constexpr int kIndexBits = 14;
constexpr int kRankBits = 64 - kIndexBits;  // of the hash, that the rank is counted in
constexpr size_t kEncodingAt = 4;
constexpr char kDense = 0, kSparse = 1;
constexpr unsigned char kOutdated = 0x80;

constexpr uint8_t kMaxSparseRank = 32;
constexpr uint32_t kMaxValueRun = 4;
constexpr uint32_t kMaxShortZeros = 64;

// A run of registers with one value.
struct Run {
  size_t size;  // in bytes
  uint32_t length;
  uint8_t rank;

  bool zeros() const { return rank == 0; }
};

Run run_at(std::string_view value, size_t at) {
  const auto first = static_cast<unsigned char>(value[at]);
  if ((first & 0x80) != 0) {
    return {1, (first & 3U) + 1, static_cast<uint8_t>((first >> 2 & 0x1f) + 1)};
  }
  if ((first & 0x40) == 0) return {1, (first & 0x3fU) + 1, 0};
  if (at + 1 >= value.size()) return {2, kRegisters + 1, 0};  // cut off: longer than can be
  return {2, ((first & 0x3fU) << 8 | static_cast<unsigned char>(value[at + 1])) + 1, 0};
}

void put_zeros(uint32_t length, std::string* out) {
  if (length > kMaxShortZeros) {
    out->push_back(static_cast<char>(0x40 | (length - 1) >> 8));
    out->push_back(static_cast<char>((length - 1) & 0xff));
  } else {
    out->push_back(static_cast<char>(length - 1));
  }
}

char value_run(uint8_t rank, uint32_t length) {
  return static_cast<char>(0x80 | (rank - 1) << 2 | static_cast<int>(length - 1));
}

void put_run(uint8_t rank, uint32_t length, std::string* out) {
  if (length == 0) return;
  if (rank == 0) {
    put_zeros(length, out);
  } else {
    out->push_back(value_run(rank, length));
  }
}

uint8_t dense_register(std::string_view value, uint32_t index) {
  const size_t byte = kHeaderBytes + index * 6 / 8;
  const unsigned shift = index * 6 % 8;
  unsigned bits = static_cast<unsigned char>(value[byte]);
  if (shift > 2) bits |= static_cast<unsigned>(static_cast<unsigned char>(value[byte + 1])) << 8;
  return static_cast<uint8_t>(bits >> shift & 0x3f);
}

void set_dense_register(std::string* value, uint32_t index, uint8_t rank) {
  const size_t byte = kHeaderBytes + index * 6 / 8;
  const unsigned shift = index * 6 % 8;
  char* at = value->data() + byte;
  *at = static_cast<char>((static_cast<unsigned char>(*at) & ~(0x3fU << shift)) | rank << shift);
  if (shift <= 2) return;
  at[1] = static_cast<char>((static_cast<unsigned char>(at[1]) & ~(0x3fU >> (8 - shift))) |
                            rank >> (8 - shift));
}

// The vectors have 16 bytes, which every processor that Holdfast runs on can shuffle and compare.
using Ranks = uint8_t __attribute__((vector_size(16)));
using Quads = uint32_t __attribute__((vector_size(16)));  // four registers in each word
constexpr size_t kPackedRanks = 12;                       // bytes of a dense value

Ranks ranks_at(const void* bytes) {
  Ranks ranks;
  std::memcpy(&ranks, bytes, sizeof ranks);
  return ranks;
}

// Each load begins four bytes early, in the header if need be, so that none goes beyond the end.
void merge_dense(std::string_view value, Registers* registers) {
  const char* from = &value[kHeaderBytes - (sizeof(Ranks) - kPackedRanks)];
  for (size_t i = 0; i < kRegisters; i += sizeof(Ranks), from += kPackedRanks) {
    const Ranks in = ranks_at(from);
    const auto bits = std::bit_cast<Quads>(
        __builtin_shufflevector(in, in, 4, 5, 6, 6, 7, 8, 9, 9, 10, 11, 12, 12, 13, 14, 15, 15));
    const auto ranks = std::bit_cast<Ranks>((bits & 0x3f) | (bits << 2 & 0x3f00) |
                                            (bits << 4 & 0x3f0000) | (bits << 6 & 0x3f000000));
    const Ranks before = ranks_at(&(*registers)[i]);
    const Ranks higher = ranks > before ? ranks : before;
    std::memcpy(&(*registers)[i], &higher, sizeof higher);
  }
}

// The header stays, but for its encoding.
void write_dense(const Registers& registers, std::string* value) {
  (*value)[kEncodingAt] = kDense;
  value->resize(kDenseBytes);
  char* to = &(*value)[kHeaderBytes];
  for (size_t i = 0; i < kRegisters; i += sizeof(Ranks), to += kPackedRanks) {
    const auto ranks = std::bit_cast<Quads>(ranks_at(&registers[i]));
    const auto bits = std::bit_cast<Ranks>((ranks & 0x3f) | (ranks >> 2 & 0xfc0) |
                                           (ranks >> 4 & 0x3f000) | (ranks >> 6 & 0xfc0000));
    const Ranks out =
        __builtin_shufflevector(bits, bits, 0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, 3, 3, 3, 3);
    std::memcpy(to, &out, kPackedRanks);
  }
}

// Calls visit(first register, run) for each run. False when they are damaged.
template <typename Visit>
bool visit_runs(std::string_view value, const Visit& visit) {
  uint32_t index = 0;
  for (size_t at = kHeaderBytes; at < value.size();) {
    const Run run = run_at(value, at);
    if (run.length > kRegisters - index) return false;
    visit(index, run);
    index += run.length;
    at += run.size;
  }
  return index == kRegisters;
}

using RankCounts = std::array<uint32_t, 64>;  // how many registers have each rank

// Ranks above 20 are rare, so a pass of vector comparisons for each rank is faster than counting
// the registers one by one.
RankCounts count_ranks(const Registers& registers) {
  constexpr size_t kRanksInPass = 4, kSummed = 128 * sizeof(Ranks);  // A byte holds each sum.
  RankCounts counts{};
  for (size_t part = 0; part < kRegisters; part += kSummed) {
    size_t left = kSummed;
    for (uint8_t rank = 0; left > 0; rank += kRanksInPass) {
      HF_ASSERT(rank < counts.size());
      Ranks sums[kRanksInPass] = {};
      for (size_t i = part; i < part + kSummed; i += sizeof(Ranks)) {
        const Ranks above = ranks_at(&registers[i]) - rank;
#pragma GCC unroll 4
        for (uint8_t j = 0; j < kRanksInPass; ++j) sums[j] -= std::bit_cast<Ranks>(above == j);
      }
      for (size_t j = 0; j < kRanksInPass; ++j) {
        const auto lanes = std::bit_cast<std::array<uint8_t, sizeof(Ranks)>>(sums[j]);
        const uint32_t found = std::accumulate(lanes.begin(), lanes.end(), 0U);
        counts[rank + j] += found;
        left -= found;
      }
    }
  }
  return counts;
}

// Joins neighbouring runs of the same value around `from`, as far as Redis looks.
void join_runs(std::string* value, size_t from) {
  size_t at = from;
  for (int looks = 5; at < value->size() && looks > 0; --looks) {
    const Run run = run_at(*value, at);
    if (!run.zeros() && at + 1 < value->size()) {
      const Run next = run_at(*value, at + 1);
      if (next.rank == run.rank && run.length + next.length <= kMaxValueRun) {
        (*value)[at + 1] = value_run(run.rank, run.length + next.length);
        value->erase(at, 1);
        continue;
      }
    }
    at += run.size;
  }
}

bool raise_after_promotion(std::string* value, Place place, bool* changed) {
  if (!make_dense(value)) return false;
  const Patch patch = raised_dense(*value, place);
  *changed = !patch.bytes.empty();
  value->replace(patch.offset, patch.bytes.size(), patch.bytes);
  return true;
}

bool raise_sparse(std::string* value, Place place, uint64_t sparse_max_bytes, bool* changed) {
  if (place.rank > kMaxSparseRank) return raise_after_promotion(value, place, changed);
  size_t at = kHeaderBytes;
  size_t previous = kHeaderBytes;
  uint32_t first = 0;
  Run run{};
  for (;; first += run.length, previous = at, at += run.size) {
    if (at >= value->size()) return false;
    run = run_at(*value, at);
    if (run.length > kRegisters - first) return false;
    if (place.index < first + run.length) break;
  }
  if (!run.zeros() && run.rank >= place.rank) return true;
  std::string runs;
  put_run(run.rank, place.index - first, &runs);
  put_run(place.rank, 1, &runs);
  put_run(run.rank, first + run.length - 1 - place.index, &runs);
  if (runs.size() > run.size && value->size() + runs.size() - run.size > sparse_max_bytes) {
    return raise_after_promotion(value, place, changed);
  }
  value->replace(at, run.size, runs);
  join_runs(value, previous);
  *changed = true;
  return true;
}

// Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", 2017: sigma and tau.
double sigma(double x) {
  if (x == 1.0) return std::numeric_limits<double>::infinity();
  double y = 1, z = x, last;
  do {
    x *= x;
    last = z;
    z += x * y;
    y += y;
  } while (last != z);
  return z;
}

double tau(double x) {
  if (x == 0.0 || x == 1.0) return 0.0;
  double y = 1.0, z = 1 - x, last;
  do {
    x = std::sqrt(x);
    last = z;
    y *= 0.5;
    z -= std::pow(1 - x, 2) * y;
  } while (last != z);
  return z / 3;
}

uint64_t estimate_from(const RankCounts& counts) {
  constexpr double kAlphaInfinity = 0.721347520444481703680;
  constexpr double kCount = kRegisters;
  double z = kCount * tau((kCount - counts[kRankBits + 1]) / kCount);
  for (size_t j = kRankBits; j >= 1; --j) z = (z + counts[j]) * 0.5;
  z += kCount * sigma(counts[0] / kCount);
  return static_cast<uint64_t>(
      std::llroundl(static_cast<long double>(kAlphaInfinity * kCount * kCount / z)));
}

}  // namespace

std::string empty() {
  std::string value("HYLL");
  value.push_back(kSparse);
  value.append(kHeaderBytes - value.size(), '\0');
  put_zeros(kRegisters, &value);
  return value;
}

bool plausible(std::string_view value) {
  if (value.size() < kHeaderBytes || value.substr(0, 4) != "HYLL") return false;
  const char encoding = value[kEncodingAt];
  return encoding == kSparse || (encoding == kDense && value.size() == kDenseBytes);
}

bool dense(std::string_view value) { return value[kEncodingAt] == kDense; }

Place place_of(std::string_view element) {
  const uint64_t hash = murmur64a(element, 0xadc83b19ULL);
  const uint64_t rest = hash >> kIndexBits | uint64_t{1} << kRankBits;
  return {static_cast<uint32_t>(hash & (kRegisters - 1)),
          static_cast<uint8_t>(std::countr_zero(rest) + 1)};
}

bool raise(std::string* value, Place place, uint64_t sparse_max_bytes, bool* changed) {
  *changed = false;
  if (!dense(*value)) return raise_sparse(value, place, sparse_max_bytes, changed);
  return raise_after_promotion(value, place, changed);
}

Patch raised_dense(std::string_view value, Place place) {
  if (dense_register(value, place.index) >= place.rank) return {};
  Patch patch;
  patch.offset = kHeaderBytes + place.index * 6 / 8;
  const size_t size = place.index * 6 % 8 > 2 ? 2 : 1;
  // Set within a copy of the bytes that the register lies in: as the first register or so of a row.
  std::string around(kHeaderBytes + 3, '\0');
  const uint32_t in_row = place.index % 4;
  const size_t row = kHeaderBytes + place.index / 4 * 3;
  around.replace(kHeaderBytes, 3, value.substr(row, 3));
  set_dense_register(&around, in_row, place.rank);
  patch.bytes = around.substr(kHeaderBytes + (patch.offset - row), size);
  return patch;
}

bool make_dense(std::string* value) {
  if (dense(*value)) return true;
  Registers registers{};
  if (!merge(*value, &registers)) return false;
  write_dense(registers, value);
  return true;
}

bool merge(std::string_view value, Registers* registers) {
  if (dense(value)) {
    merge_dense(value, registers);
    return true;
  }
  return visit_runs(value, [registers](uint32_t first, const Run& run) {
    for (uint32_t i = first; i < first + run.length && !run.zeros(); ++i) {
      (*registers)[i] = std::max((*registers)[i], run.rank);
    }
  });
}

bool raise_all(std::string* value, const Registers& registers, uint64_t sparse_max_bytes) {
  for (uint32_t word = 0; word < kRegisters && !dense(*value); word += sizeof(uint64_t)) {
    if (load_fixed<uint64_t>(reinterpret_cast<const char*>(&registers[word])) == 0) continue;
    for (uint32_t i = word; i < word + sizeof(uint64_t); ++i) {
      bool changed = false;
      if (registers[i] != 0 && !raise(value, {i, registers[i]}, sparse_max_bytes, &changed)) {
        return false;
      }
    }
  }
  if (dense(*value)) write_dense(registers, value);
  return true;
}

std::string decode_runs(std::string_view value) {
  std::string out;
  for (size_t at = kHeaderBytes; at < value.size();) {
    const Run run = run_at(value, at);
    if (!out.empty()) out.push_back(' ');
    if (run.zeros()) {
      out.append(run.size == 1 ? "z:" : "Z:").append(std::to_string(run.length));
    } else {
      out.append("v:").append(std::to_string(run.rank)).append(",");
      out.append(std::to_string(run.length));
    }
    at += run.size;
  }
  return out;
}

uint64_t estimate(const Registers& registers) { return estimate_from(count_ranks(registers)); }

bool estimate(std::string_view value, uint64_t* count) {
  RankCounts counts{};
  if (dense(value)) {
    Registers registers{};
    merge_dense(value, &registers);
    counts = count_ranks(registers);
  } else if (!visit_runs(value,
                         [&](uint32_t, const Run& run) { counts[run.rank] += run.length; })) {
    return false;
  }
  *count = estimate_from(counts);
  return true;
}

bool stored_count(std::string_view value, uint64_t* count) {
  *count = load_fixed<uint64_t>(value.data() + kCountAt);
  return (*count >> 63) == 0;
}

std::string count_bytes(uint64_t count) {
  std::string bytes;
  put_fixed(bytes, count);
  return bytes;
}

char outdated_byte(std::string_view value) {
  return static_cast<char>(static_cast<unsigned char>(value[kCountAt + 7]) | kOutdated);
}

void mark_outdated(std::string* value) { (*value)[kCountAt + 7] = outdated_byte(*value); }

}  // namespace holdfast::hll
