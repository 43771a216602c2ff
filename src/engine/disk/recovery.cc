// See recovery.h.
#include "engine/disk/recovery.h"

#include "base/io/timed_writer.h"
#include "base/log.h"
#include "engine/disk/new_store.h"
#include "engine/disk/wal_scan.h"

namespace holdfast::disk {
namespace {

// So many blocks of the ring lie on the device: fewer than there are in the first round of the log,
// which goes on at `next` with a hole ahead.
uint64_t placed_blocks(File& wal, const WalIdentity& identity, uint64_t next) {
  const Result<uint64_t> hole = wal.first_hole(identity.offset(next));
  if (!hole.ok()) return identity.ring_blocks;
  const uint64_t room = (hole.value() - kRegionOffset) / kBlock;
  return next <= room ? std::min(room, identity.ring_blocks) : identity.ring_blocks;
}

// What is written anew all the time must find room on a full device, too. In a copy of a store it
// may have none of its own. The data file looks after its free places itself.
Status take_room(const StoreFiles& files, uint64_t log_blocks) {
  const uint64_t bytes = kRegionOffset + log_blocks * kBlock;
  Status status = files.wal->reserve(bytes);
  if (status.ok()) status = files.data->reserve(kRegionOffset);
  if (status.code() != Code::kNoSpace) return status;
  return {Code::kNoSpace, "no room for the log of " + files.directory +
                              ", which was copied and shares blocks with its original, or has "
                              "holes: free up to " +
                              std::to_string(bytes >> 20) + " MB (" + status.message() + ")"};
}

// By shard: the first entry that lacks its predecessor, and the error if no truncation removes it.
using Gaps = std::map<ShardId, std::pair<Seq, Status>>;

Status replay(OpenStore& store, const WalRecord& record, const WalPlace& at, Gaps& gaps) {
  if (record.type == WalRecordType::kOpened) return {};
  ShardLog& log = store.logs.live(record.shard);
  if (record.type == WalRecordType::kTruncate) {
    log.truncate(record.last);
    std::erase_if(gaps, [&](const auto& gap) {
      return gap.first == record.shard && record.last < gap.second.first;
    });
    return {};
  }
  const std::string name = "log of shard " + std::to_string(record.shard) + ", entries " +
                           std::to_string(record.first) + ".." + std::to_string(record.last);
  const Seq covered = store.checkpointer.covered(record.shard);
  // A checkpoint may be further than the log was: then that ended there, and another one, which
  // began behind it, goes on (a snapshot, and what followed it).
  const bool ended = log.last() <= covered && record.first <= covered + 1;
  if (ended && record.first > log.last() + 1) log.release(log.last());
  const Seq next = log.last() != 0               ? log.last() + 1
                   : record.first <= covered + 1 ? record.first
                                                 : covered + 1;
  // The batch that the replay begins in may hold groups whose predecessors it does not: then they
  // were truncated, and the record of that is still to come.
  const bool gap = record.first != next || gaps.contains(record.shard);
  if (gap) {
    gaps.try_emplace(
        record.shard, record.first,
        Status::corrupt(name + ": entry " + std::to_string(next) + " should come first"));
  }
  LoggedGroup group{record.first, record.last, record.last, 0, at};
  const Status status =
      store.overflow.recover(record, at.batch.block, &group.bytes, &group.records);
  if (!status.ok()) return Status::corrupt(name + ": " + status.message());
  if (!gap) log.append(std::move(group));
  return {};
}

Status start_writing(OpenStore& store, const WalPosition& next) {
  StoreFiles& files = store.files;
  Result<std::unique_ptr<BlockWriter>> wal = files.wal->open_writer(files.reactor);
  if (!wal.ok()) return wal.status();
  Result<std::unique_ptr<BlockWriter>> data = files.data->open_writer(files.reactor);
  if (!data.ok()) return data.status();
  Clock& clock = files.reactor.clock();
  files.wal_writer =
      std::make_unique<TimedWriter>(std::move(wal.value()), clock, &files.last_write_at);
  const WalIdentity identity{files.uuid, store.superblocks.newest().wal_blocks};
  // While the log is full, only the checkpoint's writes show that the device works. So they are no
  // longer than the log's own.
  uint64_t piece_blocks = std::min(Wal::kBatchBytes / kBlock, identity.ring_blocks / 16);
  if (mutant(Mutant::kAdmitAll)) piece_blocks = Wal::kBatchBytes / kBlock;
  files.data_writer = std::make_unique<TimedWriter>(std::move(data.value()), clock,
                                                    &files.last_write_at, piece_blocks);
  const uint64_t generation = store.hard_states.states().generation;
  store.data.start(generation);
  store.space.owes(store.logs.bytes());
  store.appender.start(next, generation, placed_blocks(*files.wal, identity, next.block),
                       blocks_for(store.options.wal_step_bytes) / 4, store.options.fills_wal);
  store.start();
  return {};
}

Status load_log(OpenStore& store, std::optional<ShardId> salvaged) {
  StoreFiles& files = store.files;
  Superblocks& superblocks = store.superblocks;
  const WalIdentity identity{files.uuid, superblocks.newest().wal_blocks};
  const WalPosition& from = superblocks.newest().checkpoint.wal;
  WalReader reader(*files.wal, identity);
  const uint64_t newest = store.hard_states.states().generation;
  // What only the older checkpoint would replay is needed for nothing but to keep its large groups.
  if (superblocks.older_wal().block < from.block) {
    const auto keep = [&store](const WalRecord& record, const WalPlace& at) {
      LoggedGroup group;
      (void)store.overflow.recover(record, at.batch.block, &group.bytes, &group.records);
      return Status();
    };
    const Result<WalScan> scan =
        scan_wal(reader, {superblocks.older_wal(), 0, newest, from.block, false}, keep);
    if (!scan.ok()) {
      log_warning("the log before the last checkpoint is damaged; it is not needed",
                  {{"reason", scan.status().message()}});
    }
  }
  Gaps gaps;
  const Result<WalScan> scan = scan_wal(
      reader,
      {from, superblocks.newest().durable_block, newest, UINT64_MAX,
       store.options.accept_uncertain_tail, salvaged.has_value()},
      [&](const WalRecord& record, const WalPlace& at) { return replay(store, record, at, gaps); });
  if (mutant(Mutant::kRepairByDeleting) && !scan.ok())
    (void)files.disk.remove(store_path(files.directory, 0));
  if (!scan.ok()) return scan.status();
  if (!gaps.empty()) return gaps.begin()->second.second;
  if (scan.value().unfinished_bytes > 0 || scan.value().ended_by != WalBlockState::kOld) {
    log_info("the log ends in what was being written when it was cut off",
             {{"block", scan.value().next.block},
              {"state", name_of(scan.value().ended_by)},
              {"unacknowledged_bytes", scan.value().unfinished_bytes}});
  }
  Status status = take_room(files, placed_blocks(*files.wal, identity, scan.value().next.block));
  if (status.ok()) status = superblocks.complete();
  if (status.ok()) status = store.hard_states.begin_generation(salvaged);
  if (status.ok() && salvaged) status = superblocks.lower_durable(scan.value().next.block);
  if (status.ok()) status = start_writing(store, scan.value().next);
  reader.forget();
  return status;
}

// The store that it was when it was made, but for its identity and what it promised. The log goes
// on a ring further, so that no block of the old one is taken for one of the new; both superblocks
// are replaced, so that nothing names the old records.
Status load_empty(OpenStore& store, ShardId salvaged) {
  const Superblock& newest = store.superblocks.newest();
  const WalPosition& wal = newest.checkpoint.wal;
  const WalPosition begin{std::max(wal.block, newest.durable_block) + newest.wal_blocks,
                          store.hard_states.states().generation, wal.chain};
  Status status = store.data.load({}, {}, nullptr);
  if (status.ok()) status = store.hard_states.begin_generation(salvaged);
  if (status.ok()) status = store.superblocks.reset(begin);
  return status.ok() ? start_writing(store, begin) : status;
}

}  // namespace

Result<std::unique_ptr<OpenStore>> recover_store(Reactor& reactor, Disk& disk, Random& random,
                                                 const std::string& directory,
                                                 const DiskEngineOptions& options,
                                                 std::optional<ShardId> salvaged, Salvage how) {
  constexpr uint64_t kMinWalBytes = 256 << 10;
  const uint64_t wal_blocks = std::max(options.wal_bytes, kMinWalBytes) / kBlock;
  const uint64_t first = options.fills_wal ? blocks_for(kFirstFilledBytes)
                         : options.alone   ? blocks_for(options.wal_step_bytes)
                                           : wal_blocks;
  Result<DiskStore> found = open_disk_store(disk, directory, wal_blocks, random, first);
  if (!found.ok()) return found.status();
  if (salvaged && found.value().hard_states.shards.empty()) {
    return Status::invalid(
        "nobody was promised anything, so nobody else has what is in this store");
  }
  for (const std::string& where : found.value().damaged) {
    log_warning("a copy of a superblock is not whole", {{"where", where}});
  }
  auto store = std::make_unique<OpenStore>(reactor, disk, std::move(found.value()), options);
  const bool empties = salvaged && how == Salvage::kEmpty;
  Status status = empties ? load_empty(*store, *salvaged) : store->checkpointer.load();
  if (status.ok() && !empties) status = load_log(*store, salvaged);
  if (!status.ok()) return store->files.with_place(status);
  return store;
}

std::vector<RecoveredShard> recovered_shards(OpenStore& store) {
  std::map<ShardId, RecoveredShard> shards;
  for (const auto& [shard, state] : store.hard_states.states().shards)
    shards[shard].hard_state = state;
  for (const auto& [shard, meta] : store.checkpointer.metas()) shards[shard].checkpoint = *meta;
  for (const auto& [shard, log] : store.logs.live()) {
    store.logs.live(shard).release(store.checkpointer.covered(shard));
    shards[shard].first_seq = log.first();
    shards[shard].last_seq = log.last();
  }
  for (const auto& [block, segment] : store.data.segments().all()) {
    shards[segment.shard].records[segment.db] += segment.live;
  }
  std::vector<RecoveredShard> found;
  for (auto& [shard, one] : shards) {
    one.shard = shard;
    found.push_back(std::move(one));
  }
  return found;
}

}  // namespace holdfast::disk
