// KeyCopier: makes keys at the target what they are at the source now, or deletes them if they are
// gone. A small value goes whole, by DUMP; a large one in pieces, so that it neither blocks the
// source nor fills the memory here.
//
// A key that changes meanwhile may arrive torn. Its change then asks for another copy.
//
// On a key that is in step (backlog.h), it replays the source's commands instead.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "cli/import/backlog.h"
#include "cli/import/import_target.h"
#include "cli/import/source_nodes.h"

namespace holdfast {

class KeyCopier {
 public:
  // Is told of each read, and may use the source meanwhile. An error ends the copy.
  using OnRead = std::function<Status(uint64_t bytes)>;

  KeyCopier(SourceNodes& source, ImportTarget& target, Backlog& backlog, OnRead on_read)
      : source_(source), target_(target), backlog_(backlog), on_read_(std::move(on_read)) {}

  // Finds out which commands the source allows. It comes first.
  Status begin();
  // The last writes may still be on their way: see ImportTarget::flush(). With `whole_streams`,
  // even a large stream goes by DUMP, which alone keeps pending entries that were deleted.
  Status copy(int db, std::span<const std::string> keys, bool whole_streams = false);
  // Uses up the steps, and puts the keys that need a copy after all into the backlog. Returns the
  // keys that are large. REQUIRES: the target has been flushed.
  Result<std::set<std::string>> replay(int db, Backlog::Replays& replays);
  // Corrects how many entries each consumer group has read, and so its lag. Redis 7.0 does not
  // replicate that count. REQUIRES: the target has been flushed.
  Status copy_read_counts();

 private:
  static constexpr uint64_t kPieceBytes = 1 << 20;  // A larger value goes in pieces.

  using Words = SourceNodes::Words;
  using Piece = std::vector<Words>;
  // A large value on its way.
  struct Large {
    DbKey key;
    std::string type;
    std::string cursor = "0";  // or an index, or the ID of a stream's entry
    uint64_t count = 1;        // of the elements in the next piece
    bool ended = false;
    bool failed = false;  // The key has changed its type, or the target has refused a piece.
  };

  Result<std::vector<RespValue>> read(int db, std::span<const Words> reads);
  Result<std::vector<uint64_t>> estimate_sizes(int db, std::span<const std::string> keys);
  Words read_expiry(const std::string& key) const;
  int64_t expiry_of(const RespValue& answer) const;
  Status copy_whole(int db, std::span<const std::string> keys);
  Status copy_large(const DbKey& key, uint64_t bytes, bool whole_stream);
  Result<bool> copy_in_pieces(const DbKey& key);
  Result<RespValue> read_part(Large& large, const Words& words);
  Status put(Large& large, const Piece& piece);
  Status copy_piece(Large& large);
  Status add_field_expiries(Large& large, Piece* piece);
  Status copy_groups(Large& large);
  Status copy_pending(Large& large, const std::string& group);

  SourceNodes& source_;
  ImportTarget& target_;
  Backlog& backlog_;
  const OnRead on_read_;
  std::set<DbKey> claimed_;  // streams on which XCLAIM was replayed
  bool has_sizes_ = false, has_times_ = false, has_field_times_ = false;
};

}  // namespace holdfast
