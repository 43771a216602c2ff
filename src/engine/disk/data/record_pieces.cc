// See record_pieces.h.
#include "engine/disk/data/record_pieces.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace holdfast::disk {

RecordPieces::RecordPieces(const RecordHeader& header, std::string_view key, size_t image_size,
                           const Extent& extent, uint64_t seed, std::vector<std::string_view> image)
    : extent_(extent),
      image_(std::move(image)),
      first_(AlignedBuffer::uninitialized(
          std::min(std::max(kPieceBlocks, blocks_for(plain_record_size(key, 0))), extent.count) *
          kBlock)),
      writer_(header, key, image_size, seed, first_.data()),
      blocks_(first_.size() / kBlock) {
  fill(first_.span().subspan(plain_record_size(key, 0)));
}

// With zeros behind the image's end.
void RecordPieces::fill(std::span<char> out) {
  size_t count = 0;
  while (count < out.size() && part_ < image_.size()) {
    const size_t copied = image_[part_].copy(out.data() + count, out.size() - count);
    count += copied;
    image_[part_].remove_prefix(copied);
    if (image_[part_].empty()) ++part_;
  }
  writer_.add(out.first(count));
  if (count < out.size()) std::memset(out.data() + count, 0, out.size() - count);
}

RecordPieces::Piece RecordPieces::next() {
  const uint64_t count = std::min(kPieceBlocks, extent_.count - blocks_);
  if (count > 0) {
    Piece piece{{extent_.block + blocks_, count}, AlignedBuffer::uninitialized(count * kBlock)};
    fill(piece.data.span());
    blocks_ += count;
    return piece;
  }
  done_ = true;
  writer_.seal(first_.data());
  return {{extent_.block, first_.size() / kBlock}, std::move(first_)};
}

}  // namespace holdfast::disk
