// See wal_growth.h.
#include "engine/disk/wal_growth.h"

#include <algorithm>
#include <utility>

namespace holdfast::disk {

WalGrowth::WalGrowth(Reactor& reactor, BlockWriter& writer, Wal& wal, uint64_t room, uint64_t ahead,
                     Ended ended)
    : reactor_(reactor),
      writer_(writer),
      wal_(wal),
      identity_(wal.identity()),
      room_(room),
      ahead_(ahead),
      ended_(std::move(ended)) {
  follow();
}

// 100 MB a second: others use the device, too.
void WalGrowth::fill() {
  constexpr Duration kPause = 10ms;
  if (!writing_ && room_ < identity_.ring_blocks) write();
  if (room_ >= identity_.ring_blocks || wal_.ring_ends()) return;
  timer_ = reactor_.run_after(kPause, [this] { fill(); });
}

void WalGrowth::write() {
  writing_ = true;
  const uint64_t blocks = std::min({kPieceBlocks, ahead_, identity_.ring_blocks - room_});
  writer_.write(identity_.offset(room_), AlignedBuffer(blocks * kBlock),
                [this, blocks](const Status& status) {
                  if (!status.ok()) return ended_(status, room_);
                  writing_ = false;
                  room_ += blocks;
                  wal_.allow(room_ < identity_.ring_blocks ? room_ : UINT64_MAX);
                  follow();
                });
}

}  // namespace holdfast::disk
