// See kept_commits.h. The bytes: docs/internals/ONDISK.md, "Kept commits".
#include "node/belonging/kept_commits.h"

#include <algorithm>

#include "base/codec.h"
#include "base/crc32c.h"
#include "replica/replica.h"

namespace holdfast {
namespace {

constexpr uint32_t kCommitsMagic = 0x31434648;  // "HFC1"

AlignedBuffer in_blocks(const std::string& bytes) {
  AlignedBuffer buffer(round_up(bytes.size(), kBlock));
  std::ranges::copy(bytes, buffer.data());
  return buffer;
}

}  // namespace

std::string KeptCommits::encode(const Positions& positions) {
  std::string rows, out;
  for (const auto& [shard, at] : positions) {
    for (const uint64_t number : {uint64_t{shard}, at.epoch, at.seq}) put_varint(rows, number);
    put_fixed(rows, at.crc);
  }
  put_fixed(out, kCommitsMagic);
  put_fixed(out, crc32c(rows.data(), rows.size()));
  put_bytes(out, rows);
  return out;
}

KeptCommits::Positions KeptCommits::decode(std::string_view bytes) {
  Reader file(bytes);
  const auto magic = file.fixed<uint32_t>(), crc = file.fixed<uint32_t>();
  const std::string_view rows = file.sized_bytes();
  if (!file.ok() || magic != kCommitsMagic || crc != crc32c(rows.data(), rows.size())) return {};
  Positions positions;
  for (Reader in(rows); !in.at_end();) {
    const auto shard = static_cast<ShardId>(in.varint());
    positions.emplace(shard, LogPosition{in.varint(), in.varint(), in.fixed<uint32_t>()});
    if (!in.ok()) return {};
  }
  return positions;
}

Status KeptCommits::read(const std::string& directory) {
  constexpr uint64_t kMaxBytes = 1 << 20;
  const std::string path = directory + "/" + std::string(kFileName);
  auto file = system_.disk.open(path, {.create = true, .direct = true});
  if (!file.ok()) return file.status();
  file_ = std::move(file.value());
  const Result<uint64_t> size = file_->size();
  if (!size.ok()) return size.status();
  if (size.value() < kBlock) return system_.disk.sync_directory(directory);
  AlignedBuffer buffer(std::min(size.value(), kMaxBytes) / kBlock * kBlock);
  if (!file_->fill(0, &buffer).ok()) return {};
  const std::string_view bytes(buffer.data(), buffer.size());
  if (Positions found = decode(bytes); bytes.starts_with(encode(found))) kept_ = std::move(found);
  return {};
}

// An earlier release has kept no file, and its failovers leave entries that were never committed.
Status KeptCommits::open(const std::string& directory) {
  Status opened = read(directory);
  for (Shard* shard : hooks_.shards()) {
    if (!kept_) {
      if (!shard->engine().info().is_old()) shard->replica()->doubt_commits();
    } else if (auto [row, end] = kept_->equal_range(shard->id()); row != end) {
      for (; std::next(row) != end; ++row) shard->replica()->recall_beginning(row->second);
      shard->replica()->recall_commit(row->second);
    }
  }
  if (!opened.ok()) return opened;
  auto writer = file_->open_writer(system_.reactor);
  if (writer.ok()) writer_ = std::move(writer.value());
  return writer.status();
}

std::optional<KeptCommits::Positions> KeptCommits::current() const {
  Positions positions;
  for (Shard* shard : hooks_.shards()) {
    Replica* replica = shard->replica();
    if (replica == nullptr || replica->core().alone()) continue;
    if (replica->possible_commit() != replica->known_commit()) return std::nullopt;
    for (const LogPosition& first : replica->beginnings()) positions.emplace(shard->id(), first);
    positions.emplace(shard->id(), replica->known_commit());
  }
  return positions;
}

void KeptCommits::look() {
  constexpr Duration kWriteTime = 100ms, kLookInterval = 2ms;
  if (writer_ == nullptr || writing_) return;
  const MonoTime now = system_.reactor.clock().mono();
  if (now < due_) return;
  std::optional<Positions> positions = current();
  writing_ = positions && positions != kept_;
  due_ = now + (writing_ ? kWriteTime : kLookInterval);
  if (!positions || !writing_) return;
  kept_ = positions;
  writer_->write(0, in_blocks(encode(*positions)), [this](const Status& status) {
    if (!status.ok() && status.code() != Code::kNoSpace) return hooks_.write_failed(status);
    if (!status.ok()) kept_.reset();
    writing_ = false;
  });
}

void KeptCommits::close() {
  if (std::exchange(writer_, nullptr) == nullptr) return;
  const std::optional<Positions> positions = current();
  if (!positions || (!writing_ && positions == kept_)) return;
  if (file_->write_at(0, in_blocks(encode(*positions)).span()).ok()) (void)file_->sync();
}

}  // namespace holdfast
