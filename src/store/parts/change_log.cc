// See change_log.h. An effect in a part is its type, and its operands as a string.
#include "store/parts/change_log.h"

#include <algorithm>
#include <cstring>

#include "base/assert.h"
#include "base/codec.h"
#include "base/slabs.h"

namespace holdfast {

bool ChangeLog::append(EffectType type, std::string_view operands, bool grew) {
  const size_t most = 1 + kMaxVarintBytes + operands.size();
  const bool begins =
      open_ == nullptr || parts_->frozen(*open_) || open_->size + most > open_capacity_;
  if (begins) {
    open_capacity_ = std::max(part_bytes_, most);
    open_ = parts_->insert(new Part(), nullptr);
    open_->data = static_cast<char*>(slabs::allocate(open_capacity_));
  }
  char* end = parts_->edit(open_)->data + open_->size;
  *end++ = static_cast<char>(type);
  end = store_varint(end, operands.size());
  std::memcpy(end, operands.data(), operands.size());
  const size_t added = static_cast<size_t>(end - open_->data) + operands.size() - open_->size;
  unwritten_bytes_ += added;
  if (!grew) stale_bytes_ += added;
  parts_->logged(*open_, added);
  return begins;
}

// The base gains on what commands have added since the last step, or it might never end.
void ChangeLog::extend_base(const std::function<uint64_t(uint64_t place, size_t bytes)>& piece) {
  constexpr uint64_t kPiecesPerPart = 8, kLeastPieces = 16, kMostPieces = 128;
  const size_t bytes = std::max<size_t>(part_bytes_ / kPiecesPerPart, 1);
  uint64_t pieces = std::min(kLeastPieces + unwritten_bytes_ / bytes, kMostPieces);
  for (; pieces > 0 && !whole_; --pieces) {
    place_ = piece(place_, bytes);
    whole_ = place_ == 0;
  }
  unwritten_bytes_ = 0;
}

bool ChangeLog::worn(size_t memory) const {
  constexpr uint64_t kMostCrumbs = 4096;  // parts of checkpoints that found little changed
  const uint64_t bytes = parts_->bytes();
  return stale_bytes_ > bytes / 3 || bytes > 2 * memory ||
         parts_->count() > kMostCrumbs + 2 * bytes / part_bytes_;
}

}  // namespace holdfast
