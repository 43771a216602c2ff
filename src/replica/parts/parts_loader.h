// PartsLoader: puts values together from their heads and parts, which may come in any order. A part
// whose head has come and is waiting for it is used at once; all others are kept until then.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "engine/engine.h"
#include "store/keyspace.h"
#include "store/parts/part_records.h"
#include "store/parts/value_builder.h"

namespace holdfast {

// A record of a key that is not in the keyspace, because the record or one of its parts is damaged.
struct MissingRecord {
  DbId db;
  std::string key;
  RecordRef ref;
};

class PartsLoader {
 public:
  // Called with each value that is whole and in the keyspace, and the record of its head.
  using Loaded = std::function<void(DbId db, RecordRef ref, Object& object)>;

  // `covered`: the checkpoint's seq. `at_start`: see ValueBuilder. The keyspace outlives the
  // loader.
  PartsLoader(Keyspace& keyspace, Seq covered, bool at_start, Loaded loaded)
      : keyspace_(keyspace), covered_(covered), at_start_(at_start), loaded_(std::move(loaded)) {}

  // REQUIRES: is_head(image) or is_part(image).
  Status add(const RecordKey& record, std::string_view image);
  // Memory is short: from now on, what need not be in memory stays on the device.
  void keep_no_bytes();
  // Releases the parts that no head names (V3), and gives the heads that lack a part.
  std::vector<MissingRecord> finish();

 private:
  struct FreePart {
    void operator()(Part* part) const;
  };
  struct Loose {
    std::unique_ptr<Part, FreePart> part;
    RecordRef ref;
    DbId db;
    ObjectType type;
    std::string_view key;              // in keys_
    int64_t field_due_ms = INT64_MAX;  // of a hash's change log
  };
  struct Value {
    MissingRecord record;  // of its head
    Head head;
    PartNumbers numbers;
    size_t run = 0;  // the next number is `offset` into this run
    uint64_t offset = 0;
    std::shared_ptr<Parts> parts = std::make_shared<Parts>();
    std::shared_ptr<Parts> log;           // if head.logged
    std::optional<ValueBuilder> builder;  // none: the value stays on the device
    int64_t field_due_ms = INT64_MAX;     // No field of it expires earlier.
  };

  Status add_head(const RecordKey& record, std::string_view image);
  Status add_part(const RecordKey& record, std::string_view image);
  Status go_on(std::unique_ptr<Value> value);
  bool take(Value& value, Loose loose, std::string_view bytes);
  Status complete(Value& value);

  Keyspace& keyspace_;
  const Seq covered_;
  const bool at_start_;
  const Loaded loaded_;
  bool keeps_bytes_ = true;
  std::set<std::string, std::less<>> keys_;             // of the parts' records
  std::map<uint64_t, Loose> loose_;                     // by number
  std::map<uint64_t, std::unique_ptr<Value>> waiting_;  // by the number that each needs next
};

}  // namespace holdfast
