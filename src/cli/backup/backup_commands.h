// What the commands on backups are given, and the functions that do them.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "node/exit_codes.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

// `holdfast backup`: copies what a running server, group or cluster has into a directory
// (backup_files.h) or an archive (archive_format.h), and with --follow all that is written from
// then on.
struct BackupCommand {
  ServerChoice server;
  std::vector<std::string> hosts;  // each HOST or HOST:PORT; empty: the host of `server`
  std::string directory;
  bool follow = false;
  uint64_t bytes_per_second = 0;  // of each shard; 0: as fast as it goes
  int64_t renew_s = 86'400;       // with `follow`: a new copy as often
  int64_t keep_s = 0;             // older moments may go; 0: nothing is removed
};
ExitCode run_backup(const BackupCommand& command);

// `holdfast restore`, `export` and `verify` of what `holdfast backup` has made (backup_files.h).
struct RestoreCommand {
  std::string directory;
  std::string moment;                 // as people write it; empty: the newest that there is
  uint64_t entry = 0;                 // of the one shard's log, in place of that; 0: not given
  std::vector<std::string> patterns;  // Only keys that match one are taken; empty: everything.
  ServerChoice server;
  int timeout_s = 60;            // for which a failover may hold it up; 0: no limit
  bool replace = false;          // keys that the server has already
  bool exact = false;            // and delete all that it has besides
  bool missing = false;          // Keys that the server has already are expected, and stay.
  bool shared = false;           // also the shared users and settings
  bool devices = false;          // also the WAL devices and volumes
  bool dry_run = false;          // only say what would change
  std::string export_path;       // an RDB file, and no server; empty: a server
  bool no_field_expiry = false;  // the file leaves out when hash fields expire
  bool for_valkey = false;       // the file has the format of Valkey 9
};
ExitCode run_restore(RestoreCommand command);
ExitCode verify_backup(const std::string& directory);
bool is_backup(const std::string& directory);

}  // namespace holdfast
