// VOLUME: block devices for who speaks NBD (replica/devices/volume.h).
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/text/parse_number.h"
#include "base/text/plain_text.h"
#include "options/option_kinds.h"
#include "replica/devices/volume.h"
#include "replica/devices/volume_size.h"
#include "resp/facts.h"
#include "server/commands/arguments.h"
#include "server/commands/cluster/device_copies.h"
#include "server/commands/cluster/device_orders.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/request/needs.h"
#include "server/server.h"

namespace holdfast {
namespace {

Volume* named_volume(CommandContext& c) {
  return static_cast<Volume*>(whole_device(c, DeviceRecord::kVolume));
}

// False: there is an error.
bool size_argument(CommandContext& c, size_t i, uint64_t* bytes) {
  const Result<uint64_t> size = parse_bytes(c.args[i]);
  if (size.ok() && size.value() > 0 && size.value() <= Volume::kMostBytes &&
      size.value() % Volume::kUnit == 0) {
    *bytes = size.value();
    return true;
  }
  return refuse(c, "ERR a volume's size is a multiple of 4096 bytes, and at most 1024gb");
}

void volume_create(CommandContext& c) {
  DeviceRecord volume{DeviceRecord::kVolume, std::string(c.args[2])};
  if (size_argument(c, 3, &volume.bytes)) make_device(c, volume);
}

// The volume of a single server, or null. A copy on a storage node is not that node's own.
Volume* own_volume(CommandContext& c, std::string_view name) {
  const Volumes* own = c.server.shards().in_cluster() ? nullptr : c.server.hooks().volumes;
  return own == nullptr ? nullptr : own->find(name);
}

// False: there is an error.
bool loses_nothing(CommandContext& c, const DeviceRecord& resized) {
  std::vector<DeviceRecord> all;
  if (!list_devices(c, DeviceRecord::kVolume, &all)) return false;
  const auto now = std::ranges::find(all, resized.name, &DeviceRecord::name);
  if (now == all.end() || now->bytes <= resized.bytes) return true;
  return refuse(c, "ERR the volume would shrink from " + std::to_string(now->bytes) + " to " +
                       std::to_string(resized.bytes) +
                       " bytes, and lose the data beyond that; add SHRINK if you mean it");
}

// VOLUME RESIZE name bytes [SHRINK]
void resize(CommandContext& c) {
  DeviceRecord volume{DeviceRecord::kVolume, std::string(c.args[2])};
  const bool may_shrink = c.argc() == 5 && c.is(4, "SHRINK");
  if (c.argc() > 4 && !may_shrink) return c.fail();
  if (!size_argument(c, 3, &volume.bytes)) return;
  if (!may_shrink && !loses_nothing(c, volume)) return;
  Volume* here = own_volume(c, volume.name);
  if (here != nullptr && volume.bytes > here->bytes()) erase_behind_end(*here, c.now_ms);
  resize_device(c, volume);
}

void volume_drop(CommandContext& c) {
  drop_device(c, {DeviceRecord::kVolume, std::string(c.args[2])});
}

void volume_list(CommandContext& c) {
  std::vector<DeviceRecord> all;
  if (!list_devices(c, DeviceRecord::kVolume, &all)) return;
  c.reply.array(all.size());
  for (const DeviceRecord& each : all) {
    CountedFacts facts(c.reply);
    facts.text("name", each.name);
    facts.number("size", each.bytes);
    // In a cluster the primary knows, which may be elsewhere.
    if (Volume* own = own_volume(c, each.name)) facts.number("used", own->used_bytes());
    facts.end();
  }
}

// --- what is in one ---

// VOLUME OPEN name opener [AGAIN]
void volume_open(CommandContext& c) {
  Volume* volume = named_volume(c);
  if (volume == nullptr) return;
  const bool again = c.argc() == 5 && c.is(4, "AGAIN");
  if (c.argc() > 4 && !again) return c.fail();
  if (again && volume->opener() != c.args[3]) {
    return c.fail("FENCED another client has opened the volume since");
  }
  c.observe(volume->open_for(c.args[3], c.now_ms));
  c.reply.integer(static_cast<int64_t>(volume->fence()));
}

// Where the arguments lead in the volume. False: there is an error.
bool range_of(CommandContext& c, const Volume& volume, bool is_size, uint64_t most,
              uint64_t* offset, uint64_t* size) {
  if (!c.number_from(3, 0, errors::kNotPositive, offset)) return false;
  *size = c.args[4].size();
  if (is_size && !c.number_from(4, 0, errors::kNotPositive, size)) return false;
  const bool fits = *offset <= volume.bytes() && *size <= volume.bytes() - *offset;
  if (fits && *size <= most) return true;
  return refuse(c,
                fits ? "ERR a command takes at most " + std::to_string(most) + " bytes of a volume"
                     : "ERR the volume has " + std::to_string(volume.bytes()) + " bytes");
}

// "FENCE number" at the end. False: there is an error.
bool may_use(CommandContext& c, Volume& volume) {
  uint64_t fence = 0;
  if (!c.is(5, "FENCE")) return refuse(c);
  if (!c.number_from(6, 0, "ERR a fence is a number that VOLUME OPEN gave", &fence)) return false;
  if (fence == volume.fence()) return true;
  if (volume.is_unfinished()) return refuse(c, kUnfinishedDevice);
  return refuse(
      c, "FENCED the volume was opened since: the number is " + std::to_string(volume.fence()));
}

void volume_needs(Needs& n) {
  const auto is = [&n](std::string_view name) { return equals_ignoring_case(n.args[1], name); };
  Volume* volume = n.volumes == nullptr ? nullptr : n.volumes->find(n.args[2]);
  uint64_t offset = 0, size = n.args[4].size();
  if (volume == nullptr || parse_number(n.args[3], &offset) != std::errc()) return;
  if (!is("write") && parse_number(n.args[4], &size) != std::errc()) return;
  if (offset > volume->bytes() || size > volume->bytes() - offset) return;
  if (size > (is("zero") ? UINT32_MAX : Volume::kMostAtOnce)) return;
  n.blocks = std::bind_front(&Volume::prepare, volume, offset, size, !is("read"));
}

// VOLUME READ name offset size [FENCE number]
void volume_read(CommandContext& c) {
  Volume* volume = named_volume(c);
  uint64_t offset = 0, size = 0;
  if (volume == nullptr || !range_of(c, *volume, true, Volume::kMostAtOnce, &offset, &size)) {
    return;
  }
  if (c.argc() != 5 && c.argc() != 7) return c.fail();
  if (c.argc() == 7 && !may_use(c, *volume)) return;
  std::string bytes;
  volume->read(offset, size, &bytes);
  c.observe(volume->changed_at(offset, size));
  c.reply.bulk(bytes);
}

// VOLUME WRITE name offset bytes FENCE number, VOLUME ZERO name offset size FENCE number
void volume_change(CommandContext& c) {
  const bool zeroes = c.is(1, "zero");
  // A restore writes with these commands too, and it alone has the fence.
  auto* volume = static_cast<Volume*>(named_device(c, DeviceRecord::kVolume));
  uint64_t offset = 0, size = 0;
  const uint64_t most = zeroes ? UINT32_MAX : Volume::kMostAtOnce;
  if (volume == nullptr || !range_of(c, *volume, zeroes, most, &offset, &size)) return;
  if (!may_use(c, *volume)) return;
  c.observe(zeroes ? volume->zero(offset, size, c.now_ms)
                   : volume->write(offset, c.args[4], c.now_ms));
  c.reply.ok();
}

// --- for backups and restores ---

// VOLUME MAP name offset
void volume_map(CommandContext& c) {
  constexpr uint64_t kMostLooked = 256 << 20, kMostFound = 4 << 20;
  Volume* volume = named_volume(c);
  uint64_t at = 0;
  if (volume == nullptr || !c.number_from(3, 0, errors::kNotPositive, &at)) return;
  at = std::min(at, volume->bytes());
  std::vector<std::pair<uint64_t, uint64_t>> ranges;  // offsets and sizes
  const uint64_t end = std::min(volume->bytes(), at + kMostLooked);
  for (uint64_t found = 0, size = 0; at < end && found < kMostFound; at += size) {
    size = std::min(Volume::kChunk - at % Volume::kChunk, end - at);
    if (!volume->has_chunk(at)) continue;
    if (ranges.empty() || ranges.back().first + ranges.back().second != at) {
      ranges.emplace_back(at, 0);
    }
    ranges.back().second += size;
    found += size;
  }
  c.observe(volume->shard(), volume->shard().last_seq());
  c.reply.array(2);
  c.reply.integer(static_cast<int64_t>(at));
  c.reply.array(ranges.size());
  for (const auto& [offset, size] : ranges) {
    c.reply.array(2);
    c.reply.integer(static_cast<int64_t>(offset));
    c.reply.integer(static_cast<int64_t>(size));
  }
}

void volume_changes(CommandContext& c) { reply_changes(c, DeviceRecord::kVolume); }

// VOLUME RESTORE name STATE | BEGIN fence | END fence
void volume_restore(CommandContext& c) {
  uint64_t fence = 0;
  auto* volume = static_cast<Volume*>(device_to_restore(c, DeviceRecord::kVolume, &fence));
  if (volume == nullptr) return;
  const bool begins = c.is(3, "BEGIN");
  if (c.argc() != 5 || (!begins && !c.is(3, "END"))) return c.fail();
  c.observe(begins ? volume->begin_restore(fence, c.now_ms) : volume->end_restore(c.now_ms));
  c.reply.integer(static_cast<int64_t>(volume->fence()));
}

constexpr uint32_t kVolumeReads = kReadonly | kAdmin | kNoScript | kNoMulti | kOnVolume;
constexpr uint32_t kVolumeChanges = kWrite | kAdmin | kNoScript | kNoMulti | kOnVolume;

constexpr CommandSpec kVolume[] = {
    copying_row("changes", -3, kVolumeReads, volume_changes,
                "Returns what has happened to a volume, for holdfast backup.", "name [cursor]"),
    device_row("create", 4, kManagesDevices, volume_create, "O(1)",
               "Makes a volume, which reads as zeros.", "name bytes"),
    device_row("drop", 3, kManagesDevices, volume_drop, "O(1)",
               "Removes a volume and all that it holds.", "name"),
    device_row("list", 2, kManagesDevices, volume_list, "O(N) where N is the number of volumes",
               "Returns all volumes."),
    copying_row("map", 4, kVolumeReads, volume_map,
                "Returns the next ranges of a volume that may be other than zeros.", "name offset"),
    device_row("open", -4, kVolumeChanges, volume_open, "O(1)",
               "Locks out a volume's earlier writers, and returns the new fence number. With "
               "AGAIN, it fails if another client has opened the volume since.",
               "name opener [AGAIN]"),
    device_row("read", -5, kVolumeReads, volume_read, "O(N) where N is the number of bytes",
               "Returns bytes of a volume.", "name offset size [FENCE number]")
        .needing(volume_needs),
    device_row("resize", -4, kManagesDevices, resize, "O(1)",
               "Changes the size of a volume. NBD clients see the new size when they reconnect.",
               "name bytes [SHRINK]"),
    copying_row("restore", -4, kVolumeChanges, volume_restore,
                "Begins or ends the restore of a volume, for holdfast restore.",
                "name <STATE | BEGIN fence | END fence>"),
    device_row("write", 7, kVolumeChanges, volume_change, "O(N) where N is the number of bytes",
               "Changes bytes of a volume, and returns when they are on stable media.",
               "name offset bytes FENCE number")
        .needing(volume_needs),
    device_row("zero", 7, kVolumeChanges, volume_change, "O(N) where N is the number of bytes",
               "Makes bytes of a volume zero, and returns when that is on stable media.",
               "name offset size FENCE number")
        .needing(volume_needs),
    device_help(),
};

constexpr CommandSpec kVolumeCommands[] = {
    device_container("volume", kOnVolume, "A container for commands on block devices.", kVolume),
};

}  // namespace

std::span<const CommandSpec> volume_commands() { return kVolumeCommands; }

}  // namespace holdfast
