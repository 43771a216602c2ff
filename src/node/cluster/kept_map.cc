// See kept_map.h. The bytes: docs/internals/ONDISK.md, "The cluster map of a node".
#include "node/cluster/kept_map.h"

#include <algorithm>
#include <utility>

#include "base/codec.h"
#include "base/crc32c.h"
#include "base/log.h"

namespace holdfast {
namespace {

constexpr uint32_t kMagic = 0x314d4648;  // "HFM1"
constexpr size_t kHeadBytes = 28;        // magic, CRC, cluster, revision, length
constexpr size_t kIdentityBytes = 12;    // behind the map, with its CRC
constexpr uint64_t kPlaceBytes = 16 << 20;
constexpr Duration kAwaitRoomTime = 1s;

// 0: there is none, as older versions leave zeros behind the map.
uint64_t read_identity(std::string_view behind_map) {
  Reader in(behind_map);
  const auto identity = in.fixed<uint64_t>();
  const auto crc = in.fixed<uint32_t>();
  return in.ok() && crc == crc32c(behind_map.data(), sizeof identity) ? identity : 0;
}

std::string encode(uint64_t cluster, uint64_t revision, std::string_view map, uint64_t identity) {
  std::string body;
  put_fixed(body, cluster);
  put_fixed(body, revision);
  put_fixed(body, static_cast<uint32_t>(map.size()));
  body += map;
  std::string out;
  put_fixed(out, kMagic);
  put_fixed(out, crc32c(body.data(), body.size()));
  out += body;
  if (identity == 0) return out;
  put_fixed(out, identity);
  put_fixed(out, crc32c(out.data() + out.size() - sizeof identity, sizeof identity));
  return out;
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

ClusterMap KeptMap::peek(Reactor& reactor, Disk& disk, const std::string& directory,
                         uint64_t cluster) {
  auto file = disk.open(directory + "/" + std::string(kFileName), {.direct = true});
  if (!file.ok()) return {};
  KeptMap kept(reactor, cluster, std::move(file.value()));
  if (!kept.read().ok()) return {};
  Result<ClusterMap> map = decode_cluster_map(kept.found_);
  return map.ok() ? std::move(map.value()) : ClusterMap();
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
    const uint64_t end = kHeadBytes + load_fixed<uint32_t>(read.data() + kHeadBytes - 4);
    if (end + kIdentityBytes > kBlock && end <= most) {
      read = AlignedBuffer(std::min<uint64_t>(round_up(end + kIdentityBytes, kBlock), most));
      if (Status status = file_->fill(from, &read); !status.ok()) return status;
    }
    uint64_t revision = 0;
    std::string map;
    const std::string_view bytes(read.data(), read.size());
    if (!read_kept_map(bytes, cluster_, &revision, &map)) continue;
    const uint64_t identity = read_identity(bytes.substr(end));
    if (std::pair(revision, identity) <= std::pair(found_revision_, found_identity_)) continue;
    found_identity_ = kept_identity_ = identity_ = identity;
    found_revision_ = kept_revision_ = revision;
    found_ = std::move(map);
    newest_place_ = place;
  }
  return {};
}

void KeptMap::keep(uint64_t revision, Bytes map, uint64_t identity) {
  if (map->size() > kPlaceBytes - kHeadBytes - kIdentityBytes) {
    return log_warning("the cluster map is too large to be kept", {{"bytes", map->size()}});
  }
  revision_ = revision;
  identity_ = identity;
  map_ = std::move(map);
  write();
}

void KeptMap::write() {
  if (writing_ || (has(revision_) && identity_ == kept_identity_)) return;
  writing_ = true;
  const std::string bytes = encode(cluster_, revision_, *map_, identity_);
  AlignedBuffer buffer(round_up(bytes.size(), kBlock));
  std::ranges::copy(bytes, buffer.data());
  const auto go_on = [this] {
    writing_ = false;
    write();
  };
  const auto written = [this, go_on, revision = revision_,
                        identity = identity_](const Status& status) {
    if (status.ok()) {
      newest_place_ ^= 1;
      kept_revision_ = revision;
      kept_identity_ = identity;
      go_on();
    } else if (status.code() == Code::kNoSpace) {
      reactor_.run_after(kAwaitRoomTime, lifetime_.guard(go_on));
    } else if (on_failure) {
      on_failure(status);
    }
  };
  writer_->write((newest_place_ ^ 1) * kPlaceBytes, std::move(buffer), written);
}

}  // namespace holdfast
