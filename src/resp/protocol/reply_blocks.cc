// See reply_blocks.h.
#include "resp/protocol/reply_blocks.h"

#include <map>
#include <memory>

#include "base/large_block.h"

namespace holdfast {
namespace {

// All replies hold a block through one reference, so its count shows whether others have one.
using BlockReference = std::shared_ptr<LargeBlock>;
thread_local std::map<const LargeBlock*, std::weak_ptr<BlockReference>> reply_blocks;

}  // namespace

Bytes share_with_reply(std::string_view bytes) {
  const BlockReference block = LargeBlock::of(bytes);
  if (block == nullptr) return nullptr;
  std::erase_if(reply_blocks, [](const auto& each) { return each.second.expired(); });
  std::weak_ptr<BlockReference>& known = reply_blocks[block.get()];
  std::shared_ptr<BlockReference> reference = known.lock();
  if (reference == nullptr) known = reference = std::make_shared<BlockReference>(block);
  return {reference, bytes};
}

uint64_t bytes_left_to_replies() {
  uint64_t bytes = 0;
  for (const auto& [block, known] : reply_blocks) {
    const std::shared_ptr<BlockReference> reference = known.lock();
    if (reference != nullptr && reference->use_count() == 1) bytes += block->size();
  }
  return bytes;
}

}  // namespace holdfast
