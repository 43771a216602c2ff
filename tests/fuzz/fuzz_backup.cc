// libFuzzer target: the log of a backup as a server sends it, and the points that name parts of it.
// Any bytes: in any pieces the same is written, and is found again.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "cli/backup/backup_writer.h"
#include "tests/support/sim/sim_disk.h"

namespace {

using namespace holdfast;

std::string written(std::string_view stream, size_t part) {
  SimDisk disk(1);
  BackupWriter writer(std::make_unique<PartFiles>(disk));
  if (!disk.make_directory("b").ok() || !save_shards(disk, "b", {{0, {0}}}).ok() ||
      !writer.begin("b/shard-0/1").ok())
    std::abort();
  Status status;
  while (status.ok() && !stream.empty()) {
    status = writer.add_log(stream.substr(0, part));
    stream.remove_prefix(std::min(stream.size(), part));
  }
  if (!writer.sync().ok()) std::abort();
  std::string text = disk.read_file("b/shard-0/1/appendonly.aof.1.incr.aof").value();
  // A whole part is no backup yet if its log says that it lacks some of the slots.
  const bool found = find_backup(disk, "b").ok();
  const bool names_slots = text.find("#SLOTS:") != text.npos || text.find("#HOLDS:") != text.npos;
  if (found ? !writer.whole() : writer.whole() && !names_slots) std::abort();
  return text + (status.ok() ? "" : status.message());
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  if (written(bytes, size + 1) != written(bytes, 7)) std::abort();
  SimDisk disk(1);  // the same as the text of points
  if (!disk.make_directory("b/shard-0/1").ok()) std::abort();
  for (const char* name :
       {"b/shards", "b/shard-0/1/points", "b/shard-0/1/appendonly.aof.manifest"}) {
    if (!disk.replace_file(name, {bytes.data(), bytes.size()}).ok()) std::abort();
  }
  (void)find_backup(disk, "b");
  if (!save_shards(disk, "b", {{0, {0}}}).ok()) std::abort();
  (void)find_backup(disk, "b");
  return 0;
}
