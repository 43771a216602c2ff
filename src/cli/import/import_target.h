// ImportTarget: the server, group or gateway that gets the data of a running source. Its callers
// name the source's databases.
//
// Until an import has succeeded, the target has the key kImportMarker, which names the source. So
// an import can tell what an earlier one has left from data that it must not touch.
//
// After an error, replies may be unread: call connect() before anything else.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cli/import/backlog.h"
#include "cli/import/bulk_sender.h"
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

class ImportTarget {
 public:
  ImportTarget(const ServerChoice& server, const Credentials& credentials, DatabaseChoice databases)
      : server_(server), finder_(server, credentials), databases_(databases) {}

  Status connect();

  // The number of keys in each database that is imported.
  Result<std::map<int, uint64_t>> count_keys();
  // The number of keys that it has evicted since it started.
  Result<uint64_t> count_evicted();
  // The marker's value, which is empty if there is none.
  Result<std::string> marker();
  // An empty value deletes the marker.
  Status set_marker(const std::string& value);
  // Deletes the marker, and those that imports of single databases have left.
  Status delete_markers();

  // Sends a command whose second word is its key. Until flush(), such commands have no order.
  Status put(int db, std::span<const std::string_view> words);
  Status flush() { return sender_->finish(); }
  // Runs commands on a key behind all others. False: the target has refused one.
  Result<bool> run(const DbKey& key, std::span<const Backlog::Command> commands);
  // A connection for other commands, behind all that were put.
  Result<RespClient*> client(int db);
  // Why the target has refused a key; empty if that is not known.
  std::string refusal_of(const std::string& key) const;

 private:
  Result<std::string> read_info();
  Status note_answer(std::string_view key, const RespValue& answer);

  const ServerChoice server_;
  ShardFinder finder_;  // The finder remembers a group's members, in case the given one fails.
  const DatabaseChoice databases_;
  std::optional<BulkSender> sender_;
  std::unique_ptr<RespClient> client_;
  int selected_ = 0;
  std::map<std::string, std::string> refusals_;  // of the first keys
};

}  // namespace holdfast
