// `holdfast restore`, `export` and `verify` of what `holdfast backup` has made (backup_files.h).
#pragma once

#include <cstdint>
#include <string>

#include "node/resp_client.h"

namespace holdfast {

struct RestoreCommand {
  std::string directory;
  std::string moment;  // as people write it; empty: the newest that there is
  uint64_t entry = 0;  // of the one shard's log, in place of that; 0: not given
  ServerChoice server;
  bool replace = false;          // keys that the server has already
  bool exact = false;            // and delete all that it has besides
  std::string export_path;       // an RDB file, and no server; empty: a server
  bool no_field_expiry = false;  // the file leaves out when hash fields expire
};

// Both print to standard output and error, and return the exit code.
int run_restore(const RestoreCommand& command);
int verify_backup(const std::string& directory);
// There is one.
bool is_backup(const std::string& directory);

}  // namespace holdfast
