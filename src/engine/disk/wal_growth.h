// WalGrowth: gives the log of a new store its room while it is used. The ring has its whole size
// from the start, but only its first part lies on the device; the rest of the file is a hole. Zeros
// are written ahead of the log, as fast as it goes on: the first write to a hole makes the file
// system change its own metadata, which no reply should wait for.
//
// In the first round of the ring, block n lies at place n whatever the size of the ring is. So
// where the device has no room for more, the ring can still end there: see LogAppender::end_ring().
//
// Invariant: the log writes only to blocks whose zeros are on the device, so the two never meet.
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <functional>

#include "base/io/block_writer.h"
#include "engine/disk/wal.h"

namespace holdfast::disk {

class WalGrowth {
 public:
  // Told once, when it cannot go on: kNoSpace, or a failed write.
  using Ended = std::function<void(const Status&, uint64_t blocks)>;

  // The ring has room up to block `room`, as the log knows, and shall have as many `ahead` of the
  // log. `writer` and `wal` outlive this.
  WalGrowth(Reactor& reactor, BlockWriter& writer, Wal& wal, uint64_t room, uint64_t ahead,
            Ended ended);
  ~WalGrowth() { reactor_.cancel(timer_); }

  // To be called when the log has gone on. Cheap.
  void follow() {
    if (!writing_ && room_ < identity_.ring_blocks && room_ < wal_.end().block + ahead_) write();
  }
  // Takes all of the room by and by, though the log has not come near.
  void fill();

 private:
  static constexpr uint64_t kPieceBlocks = 256;

  void write();

  Reactor& reactor_;
  BlockWriter& writer_;
  Wal& wal_;
  const WalIdentity identity_;
  uint64_t room_;
  const uint64_t ahead_;
  const Ended ended_;
  bool writing_ = false;  // for good, when it has ended
  TimerId timer_ = 0;
};

}  // namespace holdfast::disk
