// RocksWitness: tells what the write-ahead files of a RocksDB must still hold, in a small file
// beside them (docs/internals/ONDISK_ROCKS.md). RocksDB 7.8 takes a write-ahead file that was cut,
// emptied or zeroed for the end of its log, and its own option against that,
// track_and_verify_wals_in_manifest, refuses sound stores (facebook/rocksdb#10892).
//
// Writes have sequence numbers without a gap. The file says up to which number they are on stable
// media, and with which one each write-ahead file begins. It is written after the flush and not
// flushed itself: what a power cut leaves of it is older, and still true.
//
// Threads: the one that writes to the database.
#pragma once

#include <rocksdb/db.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace holdfast {

struct RocksTestimony {
  struct WalFile {
    uint64_t number = 0;  // as in its name
    uint64_t first = 0;   // sequence number
    bool operator==(const WalFile&) const = default;
  };

  uint64_t durable = 0;  // sequence number
  std::vector<WalFile> files;

  std::string encode() const;
  static bool decode(std::string_view bytes, RocksTestimony* out);
};

class RocksWitness {
 public:
  static constexpr std::string_view kFile = "DURABLE";
  static constexpr size_t kMostFiles = 24;  // the oldest are left out; so it fits a sector

  explicit RocksWitness(rocksdb::DB& db);
  ~RocksWitness();
  RocksWitness(const RocksWitness&) = delete;
  RocksWitness& operator=(const RocksWitness&) = delete;

  // The database has taken a write.
  void wrote();
  // All writes so far are on stable media.
  void flushed();

 private:
  rocksdb::DB& db_;
  int fd_ = -1;        // negative: there is no witness
  uint64_t next_ = 0;  // sequence number
  RocksTestimony says_;
};

// Compares what the witness says with the write-ahead files of a database that nobody has open, and
// changes nothing. A store without witness was written by an earlier version.
Status check_write_ahead(const std::string& directory,
                         const std::vector<rocksdb::ColumnFamilyDescriptor>& families);

}  // namespace holdfast
