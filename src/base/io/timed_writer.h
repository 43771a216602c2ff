// TimedWriter: a BlockWriter that notes when the device last completed a write.
#pragma once

#include <memory>
#include <utility>

#include "base/clock.h"
#include "base/io/block_writer.h"

namespace holdfast {

class TimedWriter final : public BlockWriter {
 public:
  // `*written_ns` is set to Clock::boot_ns(). It and the clock outlive the writer.
  TimedWriter(std::unique_ptr<BlockWriter> writer, Clock& clock, int64_t* written_ns)
      : writer_(std::move(writer)), clock_(clock), written_ns_(written_ns) {}

  void write(uint64_t offset, AlignedBuffer data, Done done) override {
    writer_->write(offset, std::move(data), [this, done = std::move(done)](Status status) {
      *written_ns_ = clock_.boot_ns();
      done(std::move(status));
    });
  }
  void read(uint64_t offset, size_t size, ReadDone done) override {
    writer_->read(offset, size, std::move(done));
  }
  void drain() override { writer_->drain(); }

 private:
  const std::unique_ptr<BlockWriter> writer_;
  Clock& clock_;
  int64_t* const written_ns_;
};

}  // namespace holdfast
