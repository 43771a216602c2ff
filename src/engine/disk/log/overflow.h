// LogOverflow: what the log keeps in the data file: whole groups that are too large for the ring or
// were moved out of it, and large values as records, which the next checkpoint can take. The other
// parts of the log call it, and so do the tools.
//
// Invariant: all of it is on stable media before the log names it (D16), and stays until no log
// that may be replayed does.
#pragma once

#include "engine/disk/data/data_store.h"
#include "engine/disk/wal_format.h"

namespace holdfast::disk {

class LogOverflow {
 public:
  enum class WhenFull : uint8_t { kWait, kFail };
  enum class Wait : uint8_t { kNo, kYes };

  LogOverflow(StoreFiles& files, DataSpace& space, DataStore& data)
      : files_(files), space_(space), data_(data) {}

  void spill(Bytes bytes, std::function<void(const Status&, const SpilledGroup&)> done,
             WhenFull when_full = WhenFull::kWait);
  // Writes the large values of a group as records; `done` follows when all are on the device. None,
  // and no `done`, when there is no room for them.
  std::vector<LoggedRecord> log_records(ShardId shard, const LogGroup& group, const Done& done);

  // Reads the entries of a group, by its place or by its record in the ring. REQUIRES: the log
  // names it until `done` runs, or `done` looks.
  void fetch(const SpilledGroup& spilled, Engine::LogRead done, Wait wait = Wait::kNo);
  void fetch(const WalRecord& record, Engine::LogRead done, Wait wait = Wait::kNo);
  // Returns a group's entries as fetch() does, but waits for the device.
  Result<std::string> read(const auto& group) {
    Result<std::string> entries = std::string();
    fetch(group, [&entries](Result<std::string> found) { entries = std::move(found); }, Wait::kYes);
    return entries;
  }

  // The ring names the extent in that block, so it stays taken until the ring is trimmed behind it.
  void hold(const Extent& extent, uint64_t block) { held_.push_back({extent, block}); }
  // Extents that an earlier block has named stay taken until the ring is trimmed behind this one.
  void hold_longer(const std::vector<Extent>& extents, uint64_t block);
  void trim(uint64_t block);
  // At open: holds what the record names. Gives the size of its group, and its large values.
  Status recover(const WalRecord& record, uint64_t block, uint64_t* bytes,
                 std::vector<LoggedRecord>* values);

 private:
  struct Held {
    Extent extent;
    uint64_t block;
  };
  struct LoggedPieces;

  void write(const Extent& extent, AlignedBuffer blocks, Done done);
  void write_logged(const std::shared_ptr<LoggedPieces>& record);
  Status take(const LoggedRecord& record);
  void read_extent(const Extent& extent, Wait wait, BlockWriter::ReadDone done);
  void fetch_logged(std::string payload, Engine::LogRead done, Wait wait);

  StoreFiles& files_;
  DataSpace& space_;
  DataStore& data_;
  std::deque<Held> held_;  // in the order of their blocks
};

}  // namespace holdfast::disk
