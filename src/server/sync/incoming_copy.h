// IncomingCopy: a followed server's answer to PSYNC, kept in data.dir from its first byte until it
// has been loaded. The data that it replaces can thus stay until it is whole, and a load that was
// interrupted needs no source.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/io/disk.h"
#include "base/status.h"

namespace holdfast {

class IncomingCopy {
 public:
  // Finds what an earlier process left in the directory. Without a disk, the copy is in memory.
  IncomingCopy(Disk* disk, std::string directory);

  // Removes any earlier copy first.
  Status begin();
  Status add(std::string_view bytes);
  // The copy is whole and on stable media afterwards.
  Status finish();
  void remove();

  bool exists() const { return state_ != State::kAbsent; }
  bool whole() const { return state_ == State::kWhole; }
  // Appends up to `most` bytes from `offset` on, and none at the end. REQUIRES: whole()
  Status read(uint64_t offset, size_t most, std::string* out);
  // Tells copies apart by the line "+FULLRESYNC ID OFFSET" with which `bytes` begin. Never 0.
  static uint64_t name_of(std::string_view bytes);
  bool has_name(uint64_t name);  // REQUIRES: whole()

 private:
  enum class State : uint8_t { kAbsent, kUnfinished, kWhole };

  std::string path(State state) const;

  Disk* const disk_;
  const std::string directory_;
  State state_ = State::kAbsent;
  std::unique_ptr<File> file_;
  uint64_t size_ = 0, synced_ = 0;  // of the file, while it is written
  std::string memory_;
};

}  // namespace holdfast
