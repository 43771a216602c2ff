// ScratchServer: a server of its own that a subcommand starts, fills, asks and ends. It serves only
// those who know its password, and keeps its data in memory unless there may be too much.
#pragma once

#include <cstdint>
#include <string>

#include "base/net/reserved_ports.h"
#include "base/status.h"
#include "base/types.h"
#include "node/child_server.h"
#include "node/temporary_directory.h"
#include "resp/protocol/resp_client.h"
#include "store/rdb/rdb_value.h"

namespace holdfast {

class ScratchServer {
 public:
  // `file_bytes`: the size of the files that will be imported.
  Status start(uint64_t file_bytes);
  const ServerChoice& choice() const { return choice_; }
  const std::string& directory() const { return directory_.path(); }  // goes with it
  Status save(const std::string& path, RdbDialect dialect = RdbDialect::kRedis74) const;
  // How many hashes have fields that expire.
  Result<int64_t> count_expiring_hashes() const;

 private:
  TemporaryDirectory directory_;
  ReservedPorts ports_;
  ChildServer server_{"a server to restore with", {}};
  ServerChoice choice_;
};

// Saves a shard of a running server (0 outside a cluster) as an RDB file.
Status save_rdb(const ServerChoice& server, ShardId shard, const std::string& path,
                RdbDialect dialect = RdbDialect::kRedis74);

}  // namespace holdfast
