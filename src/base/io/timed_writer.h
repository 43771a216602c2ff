// TimedWriter: a BlockWriter that notes when the device last completed a write.
//
// Only a completed write shows that a device works, and every log on it would wait behind a huge
// one. So a long write goes piece by piece, and other writes get their turns in between.
#pragma once

#include <algorithm>
#include <cstring>
#include <memory>
#include <utility>

#include "base/clock.h"
#include "base/io/block_writer.h"

namespace holdfast {

class TimedWriter final : public BlockWriter {
 public:
  // `*written_at` is set to Clock::boot(). It and the clock outlive the writer.
  // REQUIRES: `piece_blocks` is not 0.
  TimedWriter(std::unique_ptr<BlockWriter> writer, Clock& clock, BootTime* written_at,
              size_t piece_blocks = SIZE_MAX / kBlock)
      : writer_(std::move(writer)),
        clock_(clock),
        written_at_(written_at),
        piece_bytes_(piece_blocks * kBlock) {}

  void write(uint64_t offset, AlignedBuffer data, Done done) override {
    if (data.size() > piece_bytes_) {
      return write_from(0, offset, std::make_shared<AlignedBuffer>(std::move(data)),
                        std::move(done));
    }
    writer_->write(offset, std::move(data), [this, done = std::move(done)](Status status) {
      *written_at_ = clock_.boot();
      done(std::move(status));
    });
  }
  void read(uint64_t offset, size_t size, ReadDone done) override {
    writer_->read(offset, size, std::move(done));
  }
  void drain() override { writer_->drain(); }

 private:
  void write_from(size_t at, uint64_t offset, std::shared_ptr<AlignedBuffer> data, Done done) {
    AlignedBuffer piece = AlignedBuffer::uninitialized(std::min(data->size() - at, piece_bytes_));
    std::memcpy(piece.data(), data->data() + at, piece.size());
    const size_t next = at + piece.size();
    if (next == data->size()) return write(offset + at, std::move(piece), std::move(done));
    write(offset + at, std::move(piece),
          [this, next, offset, data = std::move(data), done = std::move(done)](Status status) {
            if (!status.ok()) return done(std::move(status));
            write_from(next, offset, data, done);
          });
  }

  const std::unique_ptr<BlockWriter> writer_;
  Clock& clock_;
  BootTime* const written_at_;
  const size_t piece_bytes_;
};

}  // namespace holdfast
