// HeldMemory: a large piece of memory that is needed for a moment, and is no data: as long as the
// object is there, it counts. So what work takes while it is done evicts nothing (memory.limit).
//
// Threads: any.
#pragma once

#include <atomic>
#include <cstdint>

namespace holdfast {

class HeldMemory {
 public:
  explicit HeldMemory(uint64_t bytes) : bytes_(bytes) { all_bytes += bytes; }
  ~HeldMemory() { all_bytes -= bytes_; }
  HeldMemory(const HeldMemory&) = delete;
  HeldMemory& operator=(const HeldMemory&) = delete;

  // So much of it has been freed.
  void shrink(uint64_t bytes) {
    bytes_ -= bytes;
    all_bytes -= bytes;
  }

  static uint64_t total() { return all_bytes; }  // of the process

 private:
  static inline std::atomic<uint64_t> all_bytes = 0;
  uint64_t bytes_;
};

}  // namespace holdfast
