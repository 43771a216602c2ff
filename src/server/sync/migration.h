// Migration: keys on their way to another server, for a client whose MIGRATE waits for that.
//
// A part of them is encoded at the end of a turn, and sent when all that it shows is committed: the
// other server hears of nothing that a crash can take back. Everybody may change them meanwhile, so
// each is watched from then on, as by WATCH. The command, running again at the end, deletes those
// that the other server has taken and nobody has changed.
//
// What ends the client's wait ends it too, and then every key stays.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/lifetime.h"
#include "base/net/net.h"
#include "base/reactor/reactor.h"
#include "replica/shard.h"
#include "resp/commit_point.h"
#include "resp/protocol/resp_conn.h"
#include "server/blocked_keys.h"
#include "server/transaction.h"
#include "server/watched_keys.h"

namespace holdfast {

// What a server lends to them. All of it outlives them.
struct MigrationHost {
  Reactor& reactor;
  Net& net;
  WatchedKeys& watched_keys;
  // Has that session's command run again, which waits still. False: not now.
  std::function<bool(uint64_t session)> run_again;
};

struct MigrationTerms {
  Target target;
  int64_t db = 0;          // there
  int64_t timeout_ms = 0;  // for which the other server may do nothing
  bool copies = false;     // the keys stay here
  bool replaces = false;   // those that are there
};

// A connection that one migration leaves to the next.
struct MigrationLink {
  Target target;
  std::unique_ptr<RespConn> conn;  // null: there is none
  int64_t db = 0;                  // that it has selected
};

class Migration {
 public:
  struct Key {
    std::string_view name;
    int64_t expire_at_ms = 0;    // when it was sent
    bool taken = false;          // by the other server
    bool expiring_hash = false;  // Redis and Valkey read different forms of it.
    bool for_valkey = false;     // Redis's form was refused.
    Transaction watch;           // spoiled when it is changed here
  };

  // The shard, and the bytes of the names, outlive it. `db`: where they are.
  Migration(const MigrationHost& host, Shard& shard, int db, MigrationTerms terms,
            const std::vector<std::string_view>& names, MigrationLink link);
  ~Migration();
  Migration(const Migration&) = delete;
  Migration& operator=(const Migration&) = delete;

  // Sends and hears what it can. At the end of each turn, until it is over.
  void turn();
  bool over() const { return over_; }
  // Another turn would send more, and nothing else may bring one about.
  bool wants_turn() const { return !over_ && greetings_ == 0 && !to_encode_.empty() && sends(); }

  const MigrationTerms terms;
  // Once it is over.
  const std::vector<Key>& keys() const { return keys_; }
  const std::string& error() const { return error_; }  // the reply; empty: there was none
  MigrationLink take_link() { return {terms.target, std::move(conn_), terms.db}; }

 private:
  static constexpr size_t kPartBytes = 1 << 20;

  bool sends() const { return part_.empty() && conn_->sent_all(); }
  void greet(int64_t selected_db);
  void hear(std::string_view answer);
  void encode_part();
  void encode(Key& key);
  void look_at_target();
  void end_with(std::string error);

  const MigrationHost& host_;
  Shard& shard_;
  const int db_;           // as clients number it
  std::vector<Key> keys_;  // whose places are known to who watches them
  std::unique_ptr<RespConn> conn_;
  size_t greetings_ = 0;  // that are not answered
  std::deque<Key*> to_encode_, unanswered_;
  std::string part_;          // encoded, not sent
  CommitPoint part_shows_{};  // what it waits for
  std::string error_;
  bool over_ = false;
};

// Those of a server, and connections that are kept for the next.
class Migrations {
 public:
  explicit Migrations(MigrationHost host) : host_(std::move(host)) {}

  // For the command of a session that waits, and runs again when it is over; `db`: the session's.
  // `names`: of the keys, in what the wait keeps.
  void begin(uint64_t session, KeyWait& wait, int db, MigrationTerms terms,
             const std::vector<std::string_view>& names);
  // At the end of each turn, behind Shard::submit().
  void turn();
  size_t kept() const { return kept_.size(); }

 private:
  static constexpr Duration kKeptTime = 10s;
  static constexpr size_t kMostKept = 64;
  static constexpr int64_t kPauseMs = 20;

  using Running = std::pair<uint64_t, std::weak_ptr<Migration>>;  // whose session's

  MigrationLink connect(const Target& target);
  void tell(const Running& which);

  const MigrationHost host_;
  std::vector<Running> running_;
  std::vector<MigrationLink> kept_;
  Lifetime lifetime_;
};

}  // namespace holdfast
