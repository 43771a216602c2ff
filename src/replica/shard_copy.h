// ShardCopy: writes all that a shard has into another store, a little in each turn of the reactor.
//
// The keys become the records of the target's shard 0. Entries that the shard has logged but not
// applied, because nobody has told it that they are committed, become the target's log. Such a
// store is for rescue_shard() to read. A record or an entry that is damaged is left out and logged.
//
// The shard takes no checkpoint meanwhile, because that would move records.
//
// Threads: the reactor's.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "engine/engine.h"
#include "replica/shard.h"
#include "store/collection_image.h"
#include "store/parts/in_parts.h"

namespace holdfast {

class ShardCopy {
 public:
  // `to` is open and empty. `done` is called once, in a turn of its own, and may destroy the copy
  // and the target. kStale: a key has changed meanwhile. All references outlive the copy.
  ShardCopy(Reactor& reactor, Shard& from, Engine& to, Engine::Done done);
  ~ShardCopy() { from_.checkpoint().go_on(); }
  ShardCopy(const ShardCopy&) = delete;
  ShardCopy& operator=(const ShardCopy&) = delete;

 private:
  static constexpr size_t kSliceBytes = 256 << 10;

  struct Row {
    DbId db = 0;
    std::string key, image;
  };

  void next(void (ShardCopy::*step)(), const Status& status = {});
  uint64_t fingerprint() const;
  void copy_keys();
  ShardReader::Verdict take(DbId db, const Object& object);
  void arrived(void (ShardCopy::*step)());
  void write_slice();
  void copy_large();
  void copy_parts();
  void copy_log();
  RecordKey key_of(const Row& row) const;

  Reactor& reactor_;
  Shard& from_;
  Engine& to_;
  const Engine::Done done_;
  const uint64_t fingerprint_;  // at the beginning
  const Seq applied_;
  const Seq logged_;
  Seq copied_;  // of the log

  ShardReader reader_;
  std::vector<Row> slice_;
  Row in_work_;  // a value that takes several turns; if it is in parts, with its head as the image
  std::unique_ptr<CollectionImage> large_;  // of that, if it is written whole
  std::vector<std::string> large_parts_;
  std::optional<ValueRecords> records_;  // of that, if it is in parts
  bool waits_ = false;                   // for the device
  uint64_t last_number_ = 0;
  Lifetime lifetime_;
};

}  // namespace holdfast
