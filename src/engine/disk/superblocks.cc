// See superblocks.h.
#include "engine/disk/superblocks.h"

#include <cstring>

#include "base/log.h"

namespace holdfast::disk {
namespace {

AlignedBuffer block_of(const Superblock& superblock, int copy) {
  AlignedBuffer block(kBlock);
  encode_superblock(superblock, copy, block.span());
  return block;
}

bool is_copy(const AlignedBuffer& found, const Superblock& superblock, int copy) {
  return std::memcmp(found.data(), block_of(superblock, copy).data(), kBlock) == 0;
}

// The format may differ, because set_format() changes it in place.
Status check_copy(Superblock superblock, int copy, const AlignedBuffer& found) {
  const auto decoded = decode_superblock(found.span(), superblock.slot(), copy);
  if (decoded.ok() && decoded.value()) superblock.format = decoded.value()->format;
  if (is_copy(found, superblock, copy)) return {};
  return Status::corrupt("a superblock reads back other than it was written");
}

}  // namespace

Superblocks::Superblocks(StoreFiles& files, const DiskStore& found)
    : files_(files),
      newest_(found.superblock),
      older_(found.older),
      format_(static_cast<StoreFormat>(newest_.format)) {}

WalPosition Superblocks::older_wal() const {
  return older_ && !mutant(Mutant::kTrimOlderLog) ? older_->checkpoint.wal : newest_.checkpoint.wal;
}

// A checkpoint may be writing the other slot, so only the current one is rewritten. That is enough,
// because every release refuses a store if any superblock has a format that it does not know.
Status Superblocks::set_format(StoreFormat format) {
  if (!files_.failure.ok()) return files_.failure;
  Status status = write_format(newest_, format);
  if (status.ok() && format < format_ && older_) status = write_format(*older_, format);
  if (status.ok()) format_ = format;
  files_.note(status);
  return files_.with_place(status);
}

// The copies are written one after the other, so that a crash leaves one of them whole.
Status Superblocks::write_format(Superblock& superblock, StoreFormat format) {
  superblock.format = static_cast<uint32_t>(format);
  for (const int copy : {0, 1}) {
    File& file = files_.file(copy);
    Status status =
        file.write_at(superblock_offset(superblock.slot()), block_of(superblock, copy).span());
    if (status.ok()) status = file.sync();
    if (!status.ok()) return status;
  }
  return {};
}

void Superblocks::write(const CheckpointPointer& pointer, uint64_t wal_blocks,
                        uint64_t durable_block, const Done& done) {
  Superblock next = newest_;
  ++next.sequence;
  next.format = static_cast<uint32_t>(format_);
  next.wal_blocks = wal_blocks;
  next.durable_block = durable_block;
  next.checkpoint = pointer;
  const Done compared = [this, next, done](const Status& status) {
    files_.note(status);
    if (!status.ok()) return done(files_.with_place(status));
    older_ = std::exchange(newest_, next);
    done(status);
  };
  // A device that put the blocks elsewhere is found out before anything is given up for them.
  write_copies(next, 0, [this, next, done, compared](const Status& status) {
    status.ok() ? compare_copies(next, 0, compared) : done(status);
  });
}

void Superblocks::write_copies(const Superblock& superblock, int first, const Done& done) {
  const auto written = [this, superblock, first, done](const Status& status) {
    files_.note(status);
    if (!status.ok() || first == 1) return done(status);
    write_copies(superblock, 1, done);
  };
  files_.writer(first).write(superblock_offset(superblock.slot()), block_of(superblock, first),
                             written);
}

void Superblocks::compare_copies(const Superblock& superblock, int first, const Done& done) {
  const auto was_read = [this, superblock, first, done](Status status, const AlignedBuffer& block) {
    if (status.ok()) status = check_copy(superblock, first, block);
    if (!status.ok() || first == 1) return done(status);
    compare_copies(superblock, 1, done);
  };
  files_.writer(first).read(superblock_offset(superblock.slot()), kBlock, was_read);
}

void Superblocks::check(const Done& done) {
  compare_copies(newest_, 0, [this, done](const Status& status) {
    if (!status.ok() || !older_) return done(status);
    compare_copies(*older_, 0, done);
  });
}

Status Superblocks::write_through(int copy) {
  const Result<std::unique_ptr<File>> file = files_.open_write_through(copy);
  if (!file.ok()) return file.status();
  return file.value()->write_at(superblock_offset(newest_.slot()), block_of(newest_, copy).span());
}

// A superblock that was being written when power failed, or lost a copy since, has one copy, and
// the place of the other may hold the superblock before the last: lost, the one would bring that
// back, when what it names is used for other things (power cut seed 6).
Status Superblocks::complete() {
  AlignedBuffer block(kBlock);
  for (const int copy : {0, 1}) {
    const Status read = files_.file(copy).read_at(superblock_offset(newest_.slot()), block.span());
    if (read.ok() && is_copy(block, newest_, copy)) continue;
    log_warning("a copy of the superblock is missing: writing it again",
                {{"file", store_path(files_.directory, copy)}});
    if (Status status = write_through(copy); !status.ok()) return status;
  }
  return {};
}

Status Superblocks::write_next() {
  ++newest_.sequence;
  const Status status = write_through(0);
  return status.ok() ? write_through(1) : status;
}

// The superblock vouches for what was cut: an end of the log that is torn there would be taken for
// damage.
Status Superblocks::lower_durable(uint64_t block) {
  if (newest_.durable_block <= block) return {};
  newest_.durable_block = block;
  return write_next();
}

Status Superblocks::reset(const WalPosition& begin) {
  older_.reset();
  newest_.durable_block = begin.block;
  newest_.checkpoint = {};
  newest_.checkpoint.wal = begin;
  const Status status = write_next();
  return status.ok() ? write_next() : status;
}

}  // namespace holdfast::disk
