// RdbFile: what a Redis or Valkey has saved, read a part at a time as it arrives.
//
//   header     "REDIS" and four digits, or "VALKEY" and three: the version. 15 is Redis 8.10, 11
//              the last that both write, 80 Valkey 9
//   sections   an opcode (242 to 255) and what it says of the file or of the next key; or a type,
//              a key and its value (rdb_saved_value.h)
//   end        the opcode 255 and CRC64 of all before it (0: not computed; none before version 5)
//
// A large collection comes in pieces, as commands (rdb_large_value.h). So the input never has to
// hold more than a small value, or one element of a large one.
//
// Any bytes are safe to read.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "store/rdb/rdb_large_value.h"
#include "store/rdb/rdb_saved_value.h"

namespace holdfast {

// The name of an auxiliary field, which other readers skip. It holds dump_producers() of the stream
// that comes next.
inline constexpr std::string_view kRdbProducersField = "holdfast-producers";
// Likewise. It holds the definition of a search index, as the effect kPutIndex does.
inline constexpr std::string_view kRdbIndexField = "holdfast-index";

class RdbFile {
 public:
  enum class Found : uint8_t {
    kNothing,  // it goes on behind the end of the input
    kKey,
    kLargeKey,  // Its pieces follow. They need a key that is absent, and must run once, in order.
    kPiece,
    kLastPiece,  // It sets the key's expiry. It may have no commands.
    kFunctions,  // a library: its code is value().payload
    kIndex,      // a search index: value().payload is what kRdbIndexField holds
    kEnd,
  };
  struct Key {
    uint64_t db = 0;
    std::string name;
    int64_t expire_at_ms = 0;  // 0: never
  };

  static constexpr size_t kWholeBytes = 1 << 20;

  RdbFile() = default;
  // A collection above `whole_bytes` is large, and its pieces have about half of that.
  explicit RdbFile(size_t whole_bytes) : whole_bytes_(whole_bytes) {}

  // Whether a file that begins so is one.
  static bool begins(std::string_view bytes);

  // Takes what is next from the front of `input`; the rest is given again, with more behind it.
  // An error ends it: the file is damaged, or has what is not known here.
  Result<Found> next(std::string_view* input);

  const Key& key() const { return key_; }
  const RdbSavedValue& value() const { return value_; }
  const RdbPiece& piece() const { return piece_; }
  // Applies to the rest of the current large key. Each begins with kExact.
  void want(RdbPiece::Wanted wanted) { piece_.wanted = wanted; }
  // Raises the size up to which collections come whole, and has the large key that was just found
  // come again. False, and nothing changes: it is that high already.
  bool want_whole(size_t bytes);
  // It is the first part of an append-only file: commands follow.
  bool is_base() const { return is_base_; }
  // It has definitions of search indexes in Redis's private format, which were passed over.
  bool has_foreign_indexes() const { return has_foreign_indexes_; }
  // For put_dump_footer(): what the types of its values mean.
  uint16_t version() const { return version_; }

 private:
  Found take_header(RdbWalk& in);
  Found take_section(RdbWalk& in);
  Found take_key(uint8_t type, RdbWalk& in);
  Found take_value(RdbWalk& in);
  Found take_piece(RdbWalk& in);
  Found take_end(RdbWalk& in);
  Found take_about(RdbWalk& in);
  void take_template(RdbWalk& in);

  size_t whole_bytes_ = kWholeBytes;
  size_t piece_bytes_ = whole_bytes_ / 2;
  uint16_t version_ = 0;  // 0: the header is still to come
  bool of_valkey_ = false;
  bool is_base_ = false;
  bool has_foreign_indexes_ = false;
  uint64_t crc_ = 0;
  RdbTemplates templates_;
  uint64_t db_ = 0;
  int64_t expire_at_ms_ = 0;  // of the next key
  std::string producers_;     // of the next key
  Key key_;
  uint8_t type_ = 0;  // of its value
  bool value_again_ = false;
  RdbSavedValue value_;
  std::unique_ptr<RdbLargeValue> large_;  // while its pieces come
  RdbPiece piece_;
  bool piece_given_ = false;
};

}  // namespace holdfast
