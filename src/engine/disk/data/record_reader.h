// RecordReader: reads the records of a DataStore, for DiskEngine and the tools. It gives only
// records whose hash is right for their place (E6), also those that are not on the device yet.
#pragma once

#include "engine/disk/data/data_store.h"

namespace holdfast::disk {

// The blocks that hold a record, as far as its length can be known before it is read.
struct RecordPlace {
  uint64_t segment;
  uint64_t offset;  // of the record
  uint64_t first;   // of its first block
  uint64_t size;    // of the blocks
};
RecordPlace place_of(const Segment& segment, const RecordKey& key);

// Decodes each live record of the segment, damaged ones too, of which only the key is told, as
// they claim it; `check` returns false to stop. `blocks`: all that the segment has.
using RecordCheck =
    std::function<bool(uint64_t offset, const Status& status, const Record& record)>;
void check_records(const StoreUuid& uuid, const Segment& segment, std::span<char> blocks,
                   const RecordCheck& check);

// As Engine::begin_sweep (record_sweep.cc).
std::unique_ptr<RecordSweep> begin_sweep(StoreFiles& files, DataSpace& space, const DataStore& data,
                                         Task arrived);

class RecordReader {
 public:
  RecordReader(StoreFiles& files, DataStore& data) : files_(files), data_(data) {}

  // As Engine::visit_records, fetch_records, read_record and fetch_record.
  Status visit(ShardId shard, const Engine::RecordVisitor& visit,
               const Engine::DamageVisitor& damaged);
  void fetch_segment(ShardId shard, std::string* place, const Engine::RecordVisitor& visit,
                     const Done& done);
  Result<std::string> read(ShardId shard, const RecordKey& key);
  void fetch(ShardId shard, const RecordKey& key, Engine::RecordRead done);
  uint64_t fetched_bytes() const { return fetched_bytes_; }
  // Reads the segment for check_records(). `next`: what will be read after it, or none.
  Status check_segment(const Segment& segment, const Extent& next, const RecordCheck& check);

 private:
  struct Fetch {
    RecordPlace place;
    ShardId shard;
    DbId db;
    std::string key;
    Engine::RecordRead done;
  };
  void fetch_fresh(const Segment& segment, Fetch fetch);
  void start_fetches();
  void read_alone(Fetch fetch);
  void read_together(std::vector<Fetch> fetches);
  Result<std::string> open_record(const RecordPlace& place, ShardId shard, const RecordKey& key,
                                  std::span<char> blocks) const;

  StoreFiles& files_;
  DataStore& data_;
  std::vector<Fetch> fetches_;  // of long records, asked for in this turn
  uint64_t fetched_bytes_ = 0;
};

}  // namespace holdfast::disk
