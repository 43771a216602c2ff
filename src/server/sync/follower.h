// Follower: a server that follows this one, as a Redis does its master: it is sent a copy of
// everything (RdbExport), and then each change as commands, once that is committed
// (CommittedCommands).
//
// It tells how far it has come. What it has not confirmed is kept, so that it can go on there with
// another connection.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/clock.h"
#include "replica/shards.h"
#include "resp/client_conn.h"
#include "resp/commit_point.h"
#include "server/sync/committed_commands.h"
#include "server/sync/follower_modules.h"
#include "server/sync/rdb_export.h"
#include "store/rdb/rdb_file.h"

namespace holdfast {

// The answer to a backup that ends with an entry which the shard's log has never had.
inline constexpr std::string_view kLogHasForked =
    "ERR the backup has writes that this server has never had";

// What it says of itself before it asks for anything (REPLCONF).
struct FollowerTerms {
  std::string host;                        // empty: where it comes from
  uint16_t port = 0;                       // where it listens
  bool is_import = false;                  // It announces port -1, which Sentinels ignore.
  bool copy_only = false;                  // it goes when it has the copy
  bool keys = true;                        // the copy has them
  bool functions = true;                   // likewise
  bool reads_to_mark = false;              // it needs no length of the copy
  bool fields_expire = false;              // it surely knows hashes whose fields do
  bool drops_expiries = false;             // it wants a file without the expiries of fields
  bool valkey_9 = false;                   // it reads the files of Valkey 9
  bool wants_whole = false;                // its copy is to end at one moment (State::kCompletes)
  bool silent = false;                     // it never says how far it is
  bool notes = false;                      // it keeps what it is sent (CommittedCommands)
  bool continuous = false;                 // it is `holdfast backup --follow`
  bool moves = false;                      // it understands the notes on slots that move
  std::optional<ShardId> shard = {};       // it wants that one only, of several
  std::optional<LogPosition> behind = {};  // it has all up to this entry of that
};

class Follower {
 public:
  FollowerTerms terms;
  FollowerModules modules;

  // It is sent a copy first. `id`: of its stream. The shards outlive it.
  void copy(std::vector<Shard*> shards, std::string id);
  // It has all that is here, committed or not, and counts on from this offset.
  void go_on(std::vector<Shard*> shards, std::string id, uint64_t offset);
  // It has what it says (terms.behind). False: the shard's log does not reach back to that.
  bool go_on_behind(Shard& shard, std::string id);
  bool begun() const { return !id_.empty(); }

  // Appends what may be sent now to its connection; true: there is more already.
  bool work(ClientConn& client, int64_t now_ms);
  // Why it cannot go on; empty: it can.
  const std::string& problem() const { return problem_; }

  // With a new connection, from there on. False: that is not kept any more.
  bool resume(uint64_t offset, ClientConn& client);
  // `synced`: up to there its file has it, too; 0: it has not said.
  void confirmed(uint64_t offset, uint64_t synced, MonoTime now);
  // Whether a backup has said since the last call that it is stored. It says so with `synced`.
  bool take_stored() { return std::exchange(is_stored_, false); }
  // While it is frozen it is sent nothing.
  void freeze(bool frozen) { frozen_ = frozen; }
  // It has confirmed all that was committed here.
  bool up_to_date() const;
  // Has it say how far it is; so it does not take this server for gone, either.
  void ask() { asks_ = true; }
  // Unless it is still to answer.
  void ask_once() { asks_ = asks_ || !std::exchange(awaited_, true); }
  // Tells a standby where this group's primary is, and from which entry it can go on there.
  void refer_to(const Address& primary) { primary_ = primary; }
  // The follower has confirmed the entry; `synced`: that its file has it, too.
  bool has(const CommitPoint& written, bool synced) const;

  const std::string& id() const { return id_; }
  const std::vector<Shard*>& shards() const { return shards_; }
  // As far as it has confirmed. Behind that it may have been asked how far it is.
  uint64_t offset() const { return confirmed_; }
  uint64_t sent_offset() const { return sent_; }
  bool sent_all() const { return state_ == State::kStreams && !more_to_send(); }
  // The newest entry of the first shard that it has confirmed.
  Seq confirmed_seq() const { return up_to_date() ? logs_.front()->at() : confirmed_seq_; }
  MonoTime heard_at() const { return heard_at_; }
  bool copies() const { return state_ != State::kStreams; }
  size_t memory() const { return gathered_.size() + unconfirmed_bytes_; }
  // Bytes of log since the copy began.
  uint64_t log_grown() const;

 private:
  enum class State : uint8_t {
    kBegins,
    kCopies,
    // The keys were read at different moments. The changes since then follow the file, and only
    // then comes the mark, so that a follower never has a whole copy that is of no moment.
    kCompletes,
    kWaits,  // a Redis takes what follows the copy only once it has spoken
    kStreams,
  };
  // Sent and not confirmed.
  struct Unconfirmed {
    uint64_t end = 0;  // offset
    Seq seq = 0;       // of the first shard, behind it
    Bytes commands;
  };
  struct Place {
    uint64_t end = 0;  // offset; 0: none
    Seq seq = 0;       // of the first shard, there
  };
  static constexpr uint64_t kMostUnsent = 4 << 20;
  static constexpr uint64_t kMostUnconfirmed = 64 << 20;
  static constexpr size_t kPartBytes = 256 << 10;
  static constexpr size_t kMostGathered = 1 << 30;

  // Of fields of hashes, surely. What is kept may be read by a Redis 7.0 one day.
  bool knows_expiries() const { return terms.fields_expire && !terms.notes; }
  RdbDialect dialect() const;
  bool follows_moves() const { return terms.moves && terms.notes; }
  bool more_to_send() const;
  uint64_t log_bytes() const;
  bool begin_copy(ClientConn& client);
  bool copy_some(ClientConn& client);
  bool complete_copy(ClientConn& client);
  bool gather(bool more, std::string* part);
  std::string as_commands(std::string_view part);
  bool stream_some(ClientConn& client, int64_t now_ms);
  void follow_log(Shard& shard, const LogPosition& behind);
  void note_synced();

  State state_ = State::kBegins;
  std::vector<Shard*> shards_;
  std::string id_;
  std::vector<std::unique_ptr<CommittedCommands>> logs_;  // of its shards
  uint64_t log_bytes_ = 0;                                // when the copy began
  std::shared_ptr<RdbExport> copy_;
  std::string gathered_;  // the whole copy, for who has to know its length
  size_t gathered_sent_ = 0;
  std::string unread_;  // of the copy, for who gets that as commands
  RdbFile file_;
  uint64_t sent_ = 0, confirmed_ = 0;  // offsets of the commands
  uint64_t changed_ = 0;               // offset behind the newest change
  int db_ = -1;
  std::deque<Unconfirmed> unconfirmed_;
  uint64_t unconfirmed_bytes_ = 0;
  Seq confirmed_seq_ = 0;
  uint64_t synced_ = 0;  // offset
  Seq synced_seq_ = 0;   // at most that of synced_
  Place to_sync_;        // what synced_seq_ is to be next
  MonoTime heard_at_;
  std::optional<Address> primary_;  // to be told of
  bool is_stored_ = false;
  bool frozen_ = false;
  bool asks_ = false;
  bool awaited_ = false;  // its answer to ask_once()
  std::string problem_;
};

}  // namespace holdfast
