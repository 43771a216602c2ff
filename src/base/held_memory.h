// HeldMemory: a piece of memory that is needed for a while, and is no data: as long as the object
// is there, it counts. So what work takes while it is done evicts nothing (memory.limit).
//
// Threads: any.
#pragma once

#include <atomic>
#include <cstdint>

namespace holdfast {

class HeldMemory {
 public:
  enum Use : uint8_t {
    kImage,    // of a large value, for a checkpoint or a copy
    kMessage,  // that clients share
    kRead,     // that a paused command or a cursor keeps for its client
    kUses,
  };

  explicit HeldMemory(uint64_t bytes, Use use = kImage) : bytes_(bytes), use_(use) {
    all_bytes[use_] += bytes;
  }
  ~HeldMemory() { all_bytes[use_] -= bytes_; }
  HeldMemory(const HeldMemory&) = delete;
  HeldMemory& operator=(const HeldMemory&) = delete;

  // So much of it has been freed.
  void shrink(uint64_t bytes) {
    bytes_ -= bytes;
    all_bytes[use_] -= bytes;
  }

  static uint64_t total(Use use) { return all_bytes[use]; }  // of the process

 private:
  static inline std::atomic<uint64_t> all_bytes[kUses] = {};
  uint64_t bytes_;
  const Use use_;
};

}  // namespace holdfast
