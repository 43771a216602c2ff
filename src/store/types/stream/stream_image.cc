// StreamImage: see stream.h.
#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "store/types/quicklist.h"
#include "store/types/stream/stream.h"

namespace holdfast {

void StreamImage::Block::release() {
  if (owned) Listpack::destroy(data);
  owned = false;
}

StreamImage::StreamImage(Stream& stream, std::string head, std::string tail)
    : stream_(&stream), head_(std::move(head)), tail_(std::move(tail)) {
  HF_ASSERT(stream.image_ == nullptr);
  stream.image_ = this;
  blocks_.reserve(stream.blocks_.size());
  for (auto at = stream.blocks_.first(); at; at.next()) {
    blocks_.push_back({at.id(), at.value(), false});
  }
}

StreamImage::~StreamImage() {
  if (stream_ != nullptr) stream_->image_ = nullptr;
  for (Block& block : blocks_) block.release();
}

bool StreamImage::append_some(size_t bytes, std::string* out) {
  const size_t end = out->size() + bytes;
  out->append(std::exchange(head_, {}));
  for (; next_ < blocks_.size() && out->size() < end; ++next_) {
    Block& block = blocks_[next_];
    put_stream_block(block.id, Listpack(block.data).bytes(), false, out);
    block.release();
  }
  if (next_ < blocks_.size()) return true;
  out->append(std::exchange(tail_, {}));
  return false;
}

StreamImage::Block* StreamImage::find(const StreamId& id, const char* block) {
  const auto found = std::ranges::lower_bound(blocks_.begin() + static_cast<std::ptrdiff_t>(next_),
                                              blocks_.end(), id, {}, &Block::id);
  if (found == blocks_.end() || found->data != block || found->owned) return nullptr;
  return &*found;
}

void StreamImage::before_change(const StreamId& id, const char* block) {
  Block* found = find(id, block);
  if (found == nullptr) return;
  found->data = copy_bytes(Listpack(found->data).bytes());
  found->owned = true;
}

bool StreamImage::take(const StreamId& id, const char* block) {
  Block* found = find(id, block);
  if (found == nullptr) return false;
  found->owned = true;
  return true;
}

}  // namespace holdfast
