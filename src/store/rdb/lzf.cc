// See lzf.h.
#include "store/rdb/lzf.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <cstring>

namespace holdfast {
namespace {

constexpr size_t kMaxLiterals = 32;
constexpr size_t kMinCopy = 3;
constexpr size_t kMaxCopy = 264;
constexpr size_t kMaxDistance = 8192;
constexpr size_t kLongCopy = 7;  // in the upper bits: another length byte follows
constexpr int kHashBits = 13;
// After so many bytes without a copy, the search takes longer steps: noise is not worth the time.
constexpr size_t kPatience = 256;

unsigned char byte_at(std::string_view bytes, size_t i) {
  return static_cast<unsigned char>(bytes[i]);
}

// Where three bytes were seen last, by their hash.
class SeenTable {
 public:
  // A short input gets only a part of the table, because clearing all of it would take longer than
  // the work.
  explicit SeenTable(std::string_view in)
      : in_(in), bits_(std::min(kHashBits, static_cast<int>(std::bit_width(in.size())) + 1)) {
    std::fill_n(places_.begin(), size_t{1} << bits_, 0);
  }

  // Takes note of the three bytes at `at`, if there are three.
  void add(size_t at) {
    if (at + kMinCopy <= in_.size()) places_[hash(at)] = static_cast<uint32_t>(at + 1);
  }

  // The length of a copy that can stand at `at`, 0 if none. REQUIRES: three bytes are there.
  size_t find(size_t at, size_t* distance) const {
    const size_t seen = places_[hash(at)];
    if (seen == 0 || at - (seen - 1) > kMaxDistance) return 0;
    *distance = at - (seen - 1);
    const size_t longest = std::min(in_.size() - at, kMaxCopy);
    size_t length = 0;
    while (length + 8 <= longest &&
           std::memcmp(&in_[at + length], &in_[seen - 1 + length], 8) == 0) {
      length += 8;
    }
    while (length < longest && in_[at + length] == in_[seen - 1 + length]) ++length;
    return length >= kMinCopy ? length : 0;
  }

 private:
  size_t hash(size_t at) const {
    const uint32_t three = byte_at(in_, at) | static_cast<uint32_t>(byte_at(in_, at + 1)) << 8 |
                           static_cast<uint32_t>(byte_at(in_, at + 2)) << 16;
    return three * 2654435761U >> (32 - bits_);
  }

  std::string_view in_;
  const int bits_;
  std::array<uint32_t, 1 << kHashBits> places_;  // place + 1
};

void put_literals(std::string_view bytes, std::string* out) {
  while (!bytes.empty()) {
    const std::string_view run = bytes.substr(0, kMaxLiterals);
    out->push_back(static_cast<char>(run.size() - 1));
    out->append(run);
    bytes.remove_prefix(run.size());
  }
}

void put_copy(size_t length, size_t distance, std::string* out) {
  const size_t coded = length - 2;
  const size_t back = distance - 1;
  out->push_back(static_cast<char>(std::min(coded, kLongCopy) << 5 | back >> 8));
  if (coded >= kLongCopy) out->push_back(static_cast<char>(coded - kLongCopy));
  out->push_back(static_cast<char>(back & 0xff));
}

}  // namespace

bool lzf_compress(std::string_view in, size_t limit, std::string* out) {
  const size_t start = out->size();
  SeenTable seen(in);
  size_t literals = 0;  // where those that wait begin
  size_t at = 0;
  while (at + kMinCopy <= in.size()) {
    size_t distance = 0;
    const size_t length = seen.find(at, &distance);
    if (length == 0) {
      seen.add(at);
      at += 1 + (at - literals) / kPatience;
      continue;
    }
    put_literals(in.substr(literals, at - literals), out);
    put_copy(length, distance, out);
    seen.add(at);
    at += length;
    seen.add(at - 2);
    seen.add(at - 1);
    literals = at;
    if (out->size() - start > limit) break;
  }
  put_literals(in.substr(literals), out);
  if (out->size() - start <= limit) return true;
  out->resize(start);
  return false;
}

bool lzf_decompress(std::string_view block, uint64_t size, std::string* out) {
  if (size > block.size() * kLzfMaxExpansion) return false;
  const size_t start = out->size();
  out->reserve(start + size);
  char* const text = out->data() + start;
  size_t done = 0;
  const auto damaged = [&] {
    out->resize(start);
    return false;
  };
  for (size_t at = 0; at < block.size();) {
    // The string grows in steps, so that a false size touches no memory.
    constexpr size_t kStepBytes = 64 << 10;
    if (out->size() < start + std::min<uint64_t>(size, done + kMaxCopy)) {
      out->resize(start + std::min<uint64_t>(size, done + kStepBytes));
    }
    const unsigned control = byte_at(block, at++);
    if (control < kMaxLiterals) {
      const size_t run = control + 1;
      if (run > block.size() - at || run > size - done) return damaged();
      std::memcpy(text + done, &block[at], run);
      at += run;
      done += run;
      continue;
    }
    size_t length = (control >> 5) + 2;
    if (control >> 5 == kLongCopy) {
      if (at == block.size()) return damaged();
      length += byte_at(block, at++);
    }
    if (at == block.size()) return damaged();
    const size_t distance = ((control & 31) << 8 | byte_at(block, at++)) + 1;
    if (length > size - done || distance > done) return damaged();
    // A copy may overlap what it writes. It then repeats a pattern, which doubles with each step.
    for (const size_t from = done - distance, end = done + length; done < end;) {
      const size_t step = std::min(done - from, end - done);
      std::memcpy(text + done, text + from, step);
      done += step;
    }
  }
  return done == size || damaged();
}

}  // namespace holdfast
