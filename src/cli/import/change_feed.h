// ChangeFeed: a connection on which one primary of the source tells what changes there. It is that
// of a replica, or else that of a subscriber to keyspace events. An error means a gap.
//
// As a replica it acknowledges offset 0, so that WAIT does not count it and FAILOVER does not
// choose it.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <span>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "cli/import/changes.h"
#include "resp/protocol/parser.h"
#include "resp/protocol/resp_client.h"
#include "store/rdb/rdb_file.h"

namespace holdfast {

class ChangeFeed {
 public:
  // Returns whether it wants more.
  using TakeChange = std::function<bool(Change change, std::span<const std::string_view> words)>;

  explicit ChangeFeed(const Credentials& credentials) : client_(credentials) {}

  // One of these comes first. kNotFound: the source does not allow it.
  Status replicate(const Address& primary);
  Status subscribe(const Address& primary);

  // A replica gets a snapshot before any change. This gives its next item, or kNothing after a
  // short wait for more bytes.
  Result<RdbFile::Found> read_snapshot(RdbFile& file);
  // Gives `take` the changes that have arrived, if the snapshot has ended. It does not wait.
  Status read_changes(const TakeChange& take);
  // Keeps the source from closing the connection. To be called about once a second.
  Status keep_alive();
  // Notes how far the source's stream is by now. A later call may correct UINT64_MAX.
  void expect(uint64_t position);

  bool replicates() const { return replicates_; }
  // The source has yet to send the first byte of its snapshot.
  bool awaits_snapshot() const { return replicates_ && sync_.stage() < Stage::kCopy; }
  // Where in the source's replication stream the command that was given last ends.
  uint64_t offset() const { return sync_.offset() + command_bytes_; }
  uint64_t received_bytes() const { return received_bytes_; }
  const std::string& stream_id() const { return sync_.master_id(); }
  // All changes that had arrived or were expected before this time have been given.
  MonoTime drained_at() const { return drained_at_; }

 private:
  using Stage = SyncReader::Stage;

  Status receive(int wait_ms);
  Status read_line();
  std::string_view unread() const { return std::string_view(buffer_).substr(taken_); }

  RespClient client_;
  bool replicates_ = false;
  SyncReader sync_;
  std::string buffer_;
  size_t taken_ = 0;      // of the buffer
  RequestParser parser_;  // Events are arrays of strings, as commands are.
  int db_ = 0;
  uint64_t received_bytes_ = 0, command_bytes_ = 0;
  MonoTime heard_at_, drained_at_;
  // A silent connection may only be slow, so the feed is behind until it reaches these positions.
  // Events have no offsets, and the answers to PING are counted in their place.
  struct Expected {
    uint64_t position = 0;
    MonoTime since = {};
  };
  std::deque<Expected> expected_;
  uint64_t pings_ = 0, pongs_ = 0;
};

}  // namespace holdfast
