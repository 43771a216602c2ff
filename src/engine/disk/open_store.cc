// See open_store.h.
#include "engine/disk/open_store.h"

#include <array>

#include "base/log.h"

namespace holdfast::disk {
namespace {

using Facts = std::vector<EngineFact>;

void add_superblock(const std::string& prefix, const Superblock& superblock, Facts* facts) {
  const CheckpointPointer& checkpoint = superblock.checkpoint;
  facts->push_back({prefix + "sequence", superblock.sequence});
  facts->push_back({prefix + "durable_block", superblock.durable_block});
  facts->push_back({prefix + "checkpoint_id", checkpoint.id});
  facts->push_back({prefix + "root_block", checkpoint.root.block});
  facts->push_back({prefix + "root_bytes", checkpoint.root_bytes});
  facts->push_back({prefix + "wal_block", checkpoint.wal.block});
  facts->push_back({prefix + "wal_generation", checkpoint.wal.generation});
}

Facts describe_superblock(const Superblocks& superblocks) {
  Facts facts = {{"uuid", superblocks.newest().uuid.to_string()}};
  add_superblock("", superblocks.newest(), &facts);
  if (superblocks.older()) add_superblock("older_", *superblocks.older(), &facts);
  return facts;
}

Facts describe_log(const Wal& wal, uint64_t ring_blocks) {
  return {{"ring_blocks", ring_blocks},
          {"ring_bytes", ring_blocks * kBlock},
          {"used_blocks", ring_blocks - wal.free_blocks()},
          {"free_blocks", wal.free_blocks()},
          {"end_block", wal.end().block},
          {"durable_block", wal.durable_block()},
          {"generation", wal.end().generation},
          {"pending_records", wal.pending_records()},
          {"pending_bytes", wal.pending_bytes()},
          {"batches_in_flight", wal.batches_in_flight()},
          {"witnesses", wal.stats().witnesses}};
}

Facts describe_segments(const DataStore& data, const DataSpace& space) {
  const Segments& segments = data.segments();
  uint64_t records = 0, single = 0;
  std::array<uint64_t, 10> tenths = {};  // segments
  for (const auto& [block, segment] : segments.all()) {
    records += segment.records;
    single += segment.single ? 1 : 0;
    const uint64_t tenth = segment.records == 0 ? 0 : segment.live * 10ULL / segment.records;
    ++tenths[std::min<uint64_t>(tenth, 9)];
  }
  const uint64_t live = segments.live_records();
  Facts facts = {{"segments", segments.all().size()},
                 {"single_record_segments", single},
                 {"bytes", segments.bytes()},
                 {"records", records},
                 {"live_records", live},
                 {"live_percent", records == 0 ? 0 : live * 100 / records},
                 {"sparse_segments", data.sparse_segments()},
                 {"waiting_to_be_freed_bytes", space.waiting_blocks() * kBlock}};
  for (uint64_t tenth = 0; tenth < tenths.size(); ++tenth) {
    const std::string name = "live_" + std::to_string(tenth * 10) + "_to_" +
                             std::to_string(tenth * 10 + 10) + "_percent";
    facts.push_back({name, tenths[tenth]});
  }
  return facts;
}

Facts describe_scrub(const ScrubReport& report) {
  Facts facts = {{"running", uint64_t{report.running}},
                 {"bytes_per_second", report.bytes_per_second},
                 {"segments", report.segments},
                 {"segments_checked", report.segments_checked},
                 {"bytes_checked", report.bytes},
                 {"records_checked", report.records},
                 {"damaged_records", report.damaged_records},
                 {"damaged_metadata", report.damaged_metadata},
                 {"full_passes", report.passes},
                 {"last_full_pass_time", static_cast<uint64_t>(report.finished_wall_ms / 1000)}};
  for (size_t i = 0; i < report.damages.size(); ++i) {
    facts.push_back({"damage_" + std::to_string(i + 1), report.damages[i]});
  }
  return facts;
}

}  // namespace

OpenStore::OpenStore(Reactor& reactor, Disk& disk, DiskStore found, const DiskEngineOptions& chosen)
    : options(chosen),
      files(take_files(reactor, disk, found)),
      superblocks(files, found),
      hard_states(files, found.hard_states) {}

void OpenStore::start() {
  scrub.emplace(files, superblocks, data, logs, fetcher, checkpointer);
  look_around();
}

void OpenStore::finish() {
  retention.stop();
  appender.finish_writes();
  appender.wal().bear_witness();  // to all that was acknowledged
  files.data_writer->drain();
  files.wal_writer->drain();
}

// Somebody may remove or move the files of a running server, to which nothing fails then. Where it
// is alone it goes on, for what it has can still be read and saved; else others have it all.
void OpenStore::look_around() {
  constexpr Duration kLookInterval = 1s;
  constexpr uint64_t kIdleBytes = 1 << 20;
  timer_ = files.reactor.run_after(kLookInterval, [this] { look_around(); });
  // Consumers of a queue log little, and cleaning would move the pages that they are about to free.
  const uint64_t bytes = appender.appended_bytes() + records.fetched_bytes();
  idle_ = bytes - std::exchange(seen_bytes_, bytes) < kIdleBytes;
  const uint64_t kept_from = appender.wal().kept_from();
  const bool stands = std::exchange(kept_from_, kept_from) == kept_from;
  full_looks_ = stands && appender.wants_pause() ? full_looks_ + 1 : 0;
  fetcher.free_unused();
  retention.try_again();
  const bool removed = files.wal->removed() || files.data->removed();
  if (removed == removed_) return;
  removed_ = removed;
  if (!removed)
    return log_info("the store's files are there again", {{"directory", files.directory}});
  log_error("the store's files were removed or moved while the server uses them",
            {{"directory", files.directory}});
  if (options.alone || options.of_machine) return;
  files.note(Status::io("the files of " + files.directory + " were removed"));
}

bool OpenStore::wants_checkpoint(ShardId shard) const {
  if (space.wants_checkpoint(logs.bytes() > 0)) return true;
  // Members of a group keep the log between two checkpoints for those who are away: more of them
  // would make it short.
  if (options.alone && idle_ && data.wants_cleaning(shard)) return true;
  return checkpointer.would_free_log(shard);
}

Facts OpenStore::describe(EnginePart part) const {
  const uint64_t ring_blocks = superblocks.newest().wal_blocks;
  switch (part) {
    case EnginePart::kFiles:
      return {{"wal_file_bytes", kRegionOffset + ring_blocks * kBlock},
              {"data_file_bytes", kRegionOffset + space.extents().blocks() * kBlock},
              {"data_free_bytes", space.extents().free_blocks() * kBlock}};
    case EnginePart::kSuperblock:
      return describe_superblock(superblocks);
    case EnginePart::kLog:
      return describe_log(appender.wal(), ring_blocks);
    case EnginePart::kSegments:
      return describe_segments(data, space);
    case EnginePart::kScrub:
      return describe_scrub(scrub->report());
  }
  return {};
}

std::vector<Problem> OpenStore::problems() const {
  std::vector<Problem> found;
  if (!files.failure.ok()) {
    found.push_back({"store-failed", "a write to " + files.directory + " failed: " +
                                         files.failure.message() + ". Start again to recover"});
  }
  if (removed_) {
    found.push_back(
        {"store-removed",
         "the files of " + files.directory +
             " were removed or moved: all data is lost when the server ends. Bring them "
             "back, or save them (docs/RECOVERY.md, \"Files that were removed\")"});
  }
  if (space.out_of_space()) {
    found.push_back({"device-full", "the device of " + files.directory +
                                        " is full: commands that add data are refused. Free some "
                                        "space, or delete keys"});
  }
  if (full_looks_ >= 2 && appender.wants_pause()) {
    found.push_back({"log-full", "the log in " + files.directory +
                                     " has no room for writes: " + retention.why_log_is_full()});
  }
  if (scrub->report().known_damage() > 0) {
    found.push_back({"damaged-records", std::to_string(scrub->report().known_damage()) +
                                            " records in " + files.directory +
                                            " are damaged: ENGINE SCRUB names them"});
  }
  return found;
}

EngineStats OpenStore::stats() const {
  EngineStats stats;
  stats.appended_groups = appender.appended_groups();
  stats.appended_bytes = appender.appended_bytes();
  stats.log_bytes = logs.bytes();
  for (const auto& [shard, log] : logs.retired())
    stats.log_bytes += retention.retired_log(shard).bytes;
  stats.record_bytes = data.segments().bytes();
  stats.flushes = appender.wal().stats().flushes;
  stats.flush_ns_last = appender.wal().stats().flush_ns_last;
  stats.flush_ns_max = appender.wal().stats().flush_ns_max;
  stats.damaged_records = scrub->report().known_damage();
  return stats;
}

Status OpenStore::start_scrub(uint64_t bytes_per_second) {
  const ScrubReport& report = scrub->report();
  if (report.running && report.requested) return Status::unavailable("a scrub is running");
  scrub->start(bytes_per_second, true);
  return {};
}

}  // namespace holdfast::disk
