// What `holdfast import` is given, and the function that does it.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "cli/import/import_report.h"
#include "cli/import/live_import.h"
#include "node/exit_codes.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

// `holdfast import`: puts the data of a Redis or Valkey into a running server or cluster.
struct ImportCommand {
  ServerChoice server;
  std::string path;                     // "-": standard input; or the URL of a running server
  std::vector<std::string> more_paths;  // of RDB files
  LiveImportOptions live;
  bool quiet = false;          // tells only what goes wrong
  bool check = false;          // only read it
  bool replace = false;        // what is there already
  bool missing = false;        // What is there already is expected, and stays.
  bool leaves_notice = false;  // at the server, for as long as it is unfinished
  bool json_as_strings = false;
  bool replace_libraries = false;  // of functions only
  bool indexes = true;             // false: those of the file are passed over
  std::set<std::pair<uint64_t, std::string>> passed_over;  // keys, with their databases
  // Of an append-only log only what there was at that time, by its notes; only up to that entry;
  // and so much of its last file.
  int64_t to_ms = INT64_MAX;
  uint64_t to_entry = UINT64_MAX, log_bytes = UINT64_MAX;
  std::string moment;  // of --to, as it was given
  std::string then;    // commands that follow the log
  int64_t db = -1;     // only this one, into database 0; -1: all, each into its own
};
// kUnhealthy: something was left out, or the server has evicted keys.
ExitCode run_import(const ImportCommand& command);

// A key with this expiry time, in the year 2216, has only a part of a large value: an import or
// restore that built it under its own name was interrupted. It counts as absent.
inline constexpr int64_t kIncompleteKeyMs = 7'777'712'345'678;

// How far the import of one RDB file has come.
struct ImportPlace {
  // The keys that the server had beforehand. Without them, a key that an attempt has written
  // without hearing of it is reported as already there.
  std::optional<NameTally> there_before;

  uint64_t settled = 0;  // So many keys at the file's beginning need not be sent again.
  ImportReport report;   // of those keys
  bool has_failed = false;
  uint64_t confirmed = 0;   // The server is known to have at least so many keys of the file.
  uint64_t read_bytes = 0;  // by the attempt that came furthest
};
// Imports one RDB file from that place on, and prints only its progress. After the error
// kUnavailable it can be called again, with any server of the same deployment.
Result<ImportReport> resume_import(const ImportCommand& command, ImportPlace* place);

}  // namespace holdfast
