// RecordPieces: a record of a large image as the writes that bring it to its extent: neither the
// copy nor the hash of hundreds of megabytes may hold up the thread. The first piece comes last: it
// has the hash.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "base/io/aligned_buffer.h"
#include "engine/disk/layout.h"
#include "engine/disk/record.h"

namespace holdfast::disk {

class RecordPieces {
 public:
  // The image comes in parts, of `image_size` bytes in all. Each lives until parts_taken() counts
  // it.
  RecordPieces(const RecordHeader& header, std::string_view key, size_t image_size,
               const Extent& extent, uint64_t seed, std::vector<std::string_view> image);

  size_t parts_taken() const { return part_; }
  bool done() const { return done_; }
  struct Piece {
    Extent extent;
    AlignedBuffer data;
  };
  // REQUIRES: !done().
  Piece next();

 private:
  static constexpr uint64_t kPieceBlocks = 64;

  void fill(std::span<char> out);

  const Extent extent_;
  std::vector<std::string_view> image_;  // what is left of each part
  size_t part_ = 0;
  AlignedBuffer first_;
  RecordWriter writer_;
  uint64_t blocks_;  // that were given, the first ones counted
  bool done_ = false;
};

}  // namespace holdfast::disk
