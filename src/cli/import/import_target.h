// ImportTarget: the server, group or gateway that gets the data of a running source. Its callers
// name the source's databases.
//
// Until an import has succeeded, the target has the list kImportMarker. Its first element names the
// source, its second announces the first writes that are under way, and the others are the pages of
// a ledger. A key is announced before it is first written, and that write fails if the key exists.
// The ledger has a key from when it is written until it is deleted. So an import can always tell
// what it has brought, or an earlier one has, from data that it must not touch.
//
// Once the first copy is done, the target may be put to use at any time. From then on it is
// watched, and before each write the import looks whether another client has written what it would
// undo. If so, it gives way: the call fails, and is_in_use() is true (target_guard.cc).
//
// After an error, replies may be unread: call connect() before anything else.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "cli/import/backlog.h"
#include "cli/import/bulk_sender.h"
#include "cli/import/first_writes.h"
#include "cli/import/ledger.h"
#include "cli/import/target_watch.h"
#include "cli/shard_finder.h"

namespace holdfast {

inline constexpr std::string_view kImportMarker = "holdfast:import";

// An import's choice of databases at the source, and their numbers at the target.
struct DatabaseChoice {
  int only = -1;  // -1: all
  bool into_zero = false;

  int first() const { return std::max(only, 0); }  // This database gets the marker.
  bool has(int db) const { return only < 0 || db == only; }
  bool wants(int db, std::string_view key) const { return has(db) && key != kImportMarker; }
  int at_target(int db) const { return into_zero ? 0 : db; }
};

// How many keys a server has in the databases that are imported.
struct KeyTotals {
  uint64_t keys = 0, expiring = 0;

  // Adds the figures of that database in a text of INFO.
  void add(std::string_view info, int db);
  // Takes a key out of the figures, by its answer to PTTL.
  void subtract(const RespValue& time_left);
};

class ImportTarget {
 public:
  using Transactions = std::map<std::string, std::vector<Backlog::Command>>;  // by key
  using TakeKeysOf = std::function<Status(int db, const std::vector<std::string>& keys)>;

  // `excluded` has the patterns of the keys that are left out. With `exact`, the first copy may
  // also overwrite and delete what the import has not brought.
  ImportTarget(const ServerChoice& server, const Credentials& credentials, DatabaseChoice databases,
               std::vector<std::string> excluded, bool exact, int timeout_s)
      : server_(server),
        finder_(server, credentials),
        databases_(databases),
        excluded_(std::move(excluded)),
        exact_(exact),
        timeout_s_(timeout_s) {}

  Status connect();
  DatabaseChoice databases() const { return databases_; }
  bool is_exact() const { return exact_; }

  // The number of keys in each database that is imported.
  Result<std::map<int, uint64_t>> count_keys();
  Result<KeyTotals> count_totals();
  // Gives `take` all keys of those databases, but for the marker. `take` may use the target.
  Status scan(const TakeKeysOf& take);
  // The number of keys that it has evicted since it started.
  Result<uint64_t> count_evicted();
  // The marker's first element, which is empty if there is none.
  Result<std::string> marker();
  // An empty value deletes the marker.
  Status set_marker(const std::string& value);
  // Unlike set_marker(), this never brings back a marker that was deleted.
  Status update_marker(const std::string& value);
  // Deletes the marker, and those that imports of single databases have left.
  Status delete_markers();

  // Reads the ledger. It needs the marker, and comes before any write.
  Status load_ledger();
  bool has_brought(int db, std::string_view name) const { return ledger_.has(db, name); }
  bool may_overwrite(int db, std::string_view name) const {
    return (exact_ && !is_copied_) || has_brought(db, name);
  }
  // Enters what was not put() into the saved ledger, or removes it from there.
  Status note_brought(int db, std::string_view name, bool is_brought);

  // Begins the watch, unless the first copy has ended before. All keys must be in the ledger by
  // now.
  Status end_first_copy();
  // Takes up the watch if the ledger says that the first copy is done. It follows load_ledger().
  Status resume_guard();
  // Gives the keys that either have expired or were written by another client, by database.
  Result<std::map<int, std::vector<std::string>>> take_doubts();
  // Whether the key was among those last given, and the import has not written it since.
  bool is_in_doubt(const DbKey& key) const { return taken_doubts_.contains(key); }
  // Whether it is in doubt only because another database may have a key of that name.
  bool is_suspected(const DbKey& key) const { return is_in_doubt(key) && suspected_.contains(key); }
  // Fails if the target would not name the keys that other clients write.
  Status check_watch() const;
  // An error says why some keys may have changed unnoticed since the last call.
  Status take_gap() { return std::exchange(gap_, {}); }
  // Reports another client's write. It returns no error if the key is the stream of a feed.
  Status give_way(const DbKey& key);
  bool is_in_use() const { return is_in_use_; }

  // Sends an UNLINK, a SET, or a RESTORE whose last word is REPLACE. Until flush(), such commands
  // have no order. A key of another client is not deleted, and to overwrite it is the error
  // kInvalid.
  Status put(int db, std::span<const std::string_view> words);
  Status flush();
  // Makes room for a value that run() then sends in pieces. False: the target has refused.
  Result<bool> clear(const DbKey& key);
  // Runs commands on a key behind all others. False: the target has refused one, or the import has
  // not brought the key.
  Result<bool> run(const DbKey& key, std::span<const Backlog::Command> commands);
  // Runs a transaction on each of these keys, which the import has brought, behind all other
  // commands. `take` gets the answers of BulkSender::add().
  Status run_each(int db, const Transactions& transactions, BulkSender::OnAnswer take);
  // A connection for other commands, behind all that were put.
  Result<RespClient*> client(int db);
  // Why a key could not be copied; empty if that is not known.
  std::string refusal_of(const std::string& key) const;
  void note_refusal(std::string_view key, std::string why);

 private:
  // The import's recent writes to the keys of one name.
  struct OwnWrites {
    uint32_t unnamed = 0;  // The watch has yet to name so many.
    uint32_t round = 0;    // of the last one
    bool has_transaction = false;
  };

  bool excludes(std::string_view key) const;
  Result<std::string> read_info();
  Status select(int db);
  Result<RespValue> ask_marker(const char* command, std::vector<std::string> arguments);
  Status append_pages(std::string_view records);
  Status save_ledger();
  Status announce(const std::string& first_writes);
  Status adopt_earlier_writes();
  Status send_held();
  Status settle();
  Status note_write(std::string_view key, const RespValue& answer);
  Status note_answer(std::string_view key, const RespValue& answer);
  void note_transaction(int db, const std::string& key, std::span<const Backlog::Command> commands);
  std::string name_of_copy() const;
  void note_own_write(int db, const std::string& key, bool is_transaction);
  void read_watch(bool all);
  Status look_for_others(bool all);
  Status judge_named();
  Result<std::vector<DbKey>> find_written();
  Status find_streams_of_feeds();

  const ServerChoice server_;
  ServerChoice primary_;
  ShardFinder finder_;  // The finder remembers a group's members, in case the given one fails.
  const DatabaseChoice databases_;
  const std::vector<std::string> excluded_;
  const bool exact_;
  const int timeout_s_;
  Ledger ledger_;
  std::vector<FirstWrite> earlier_writes_;  // that an interrupted import has announced
  bool has_announced_ = false;              // The marker's second element may not be empty.
  std::unordered_map<std::string, Backlog::Command> held_;  // the last one for each key
  size_t held_bytes_ = 0;
  int held_db_ = 0, sent_db_ = 0;
  std::vector<std::string> taken_;  // keys whose first writes have failed because they exist
  std::optional<DbKey> reserved_;   // a key that has an empty string until its first piece comes
  std::optional<BulkSender> sender_;
  BulkSender::OnAnswer take_answer_;  // during run_each()
  std::unique_ptr<RespClient> client_;
  int selected_ = 0;
  std::map<std::string, std::string> refusals_;  // of the first keys

  bool is_copied_ = false, is_in_use_ = false;
  std::optional<TargetWatch> watch_;  // It outlasts the loss of other connections.
  Status gap_;
  std::unordered_map<uint64_t, OwnWrites> own_writes_;  // by the hash of the name
  uint32_t round_ = 0;                                  // A round lasts at least a second.
  MonoTime round_at_;
  std::string info_;  // of this round, once it was needed
  std::set<int> own_databases_{databases_.at_target(databases_.first())};  // as the target counts
  bool has_timed_fields_ = false;  // Hashes may lose fields, which the target does not count.
  std::set<std::string> named_;    // for which no write of the import accounts
  std::set<DbKey> new_doubts_, taken_doubts_, suspected_;
  std::set<std::string> streams_of_feeds_;  // The target writes these by itself.
};

}  // namespace holdfast
