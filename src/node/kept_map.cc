// See kept_map.h. The bytes: docs/ONDISK.md, "The cluster map of a node".
#include "node/kept_map.h"

#include <algorithm>

#include "base/codec.h"
#include "base/crc32c.h"
#include "base/log.h"

namespace holdfast {
namespace {

constexpr uint32_t kMagic = 0x314d4648;  // "HFM1"
constexpr size_t kHeadBytes = 28;        // magic, CRC, cluster, revision, length
constexpr uint64_t kPlaceBytes = 16 << 20;
constexpr int64_t kAwaitRoomMs = 1000;

std::string encode(uint64_t cluster, uint64_t revision, std::string_view map) {
  std::string body;
  put_fixed(body, cluster);
  put_fixed(body, revision);
  put_fixed(body, static_cast<uint32_t>(map.size()));
  body += map;
  std::string out;
  put_fixed(out, kMagic);
  put_fixed(out, crc32c(body.data(), body.size()));
  return out + body;
}

}  // namespace

bool read_kept_map(std::string_view place, uint64_t cluster, uint64_t* revision, std::string* map) {
  Reader in(place);
  const auto magic = in.fixed<uint32_t>(), crc = in.fixed<uint32_t>();
  const auto of = in.fixed<uint64_t>(), number = in.fixed<uint64_t>();
  const auto length = in.fixed<uint32_t>();
  if (!in.ok() || magic != kMagic || length > in.left()) return false;
  const std::string_view body = place.substr(8, kHeadBytes - 8 + length);
  if (crc32c(body.data(), body.size()) != crc || of != cluster) return false;
  *revision = number;
  *map = body.substr(kHeadBytes - 8);
  return true;
}

Result<std::unique_ptr<KeptMap>> KeptMap::open(Reactor& reactor, Disk& disk,
                                               const std::string& directory, uint64_t cluster) {
  auto file = disk.open(directory + "/" + std::string(kFileName), {.create = true, .direct = true});
  if (!file.ok()) return file.status();
  std::unique_ptr<KeptMap> made(new KeptMap(reactor, cluster, std::move(file.value())));
  Status status = made->read();
  if (status.ok()) status = disk.sync_directory(directory);
  if (!status.ok()) return status;
  auto writer = made->file_->open_writer(reactor);
  if (!writer.ok()) return writer.status();
  made->writer_ = std::move(writer.value());
  return made;
}

// What is not whole was being written when the node ended.
Status KeptMap::read() {
  const Result<uint64_t> size = file_->size();
  if (!size.ok()) return size.status();
  for (const uint64_t place : {uint64_t{0}, uint64_t{1}}) {
    const uint64_t from = place * kPlaceBytes;
    if (size.value() < from + kBlock) continue;
    // Most maps fit into the first block.
    AlignedBuffer read(kBlock);
    if (Status status = file_->fill(from, &read); !status.ok()) return status;
    const uint64_t most = std::min(size.value() - from, kPlaceBytes) / kBlock * kBlock;
    const uint64_t wanted = kHeadBytes + load_fixed<uint32_t>(read.data() + kHeadBytes - 4);
    if (wanted > kBlock && wanted <= most) {
      read = AlignedBuffer(round_up(wanted, kBlock));
      if (Status status = file_->fill(from, &read); !status.ok()) return status;
    }
    uint64_t revision = 0;
    std::string map;
    const std::string_view bytes(read.data(), read.size());
    if (!read_kept_map(bytes, cluster_, &revision, &map) || revision <= found_revision_) continue;
    found_revision_ = kept_revision_ = revision;
    found_ = std::move(map);
    newest_place_ = place;
  }
  return {};
}

void KeptMap::keep(uint64_t revision, Bytes map) {
  if (map->size() > kPlaceBytes - kHeadBytes) {
    return log_warning("the cluster map is too large to be kept", {{"bytes", map->size()}});
  }
  revision_ = revision;
  map_ = std::move(map);
  write();
}

void KeptMap::write() {
  if (writing_ || has(revision_)) return;
  writing_ = true;
  const std::string bytes = encode(cluster_, revision_, *map_);
  AlignedBuffer buffer(round_up(bytes.size(), kBlock));
  std::ranges::copy(bytes, buffer.data());
  const auto go_on = [this] {
    writing_ = false;
    write();
  };
  const auto written = [this, go_on, revision = revision_](const Status& status) {
    if (status.ok()) {
      newest_place_ ^= 1;
      kept_revision_ = revision;
      go_on();
    } else if (status.code() == Code::kNoSpace) {
      reactor_.run_after(kAwaitRoomMs, lifetime_.guard(go_on));
    } else if (on_failure) {
      on_failure(status);
    }
  };
  writer_->write((newest_place_ ^ 1) * kPlaceBytes, std::move(buffer), written);
}

}  // namespace holdfast
