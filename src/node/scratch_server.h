// ScratchServer: a server of its own that a subcommand starts, fills, asks and ends: everything in
// memory, and only for who knows its password.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>

#include "base/status.h"
#include "node/resp_client.h"

namespace holdfast {

class ScratchServer {
 public:
  ScratchServer() = default;
  ~ScratchServer();
  ScratchServer(const ScratchServer&) = delete;
  ScratchServer& operator=(const ScratchServer&) = delete;

  Status start();
  ServerChoice choice() const;
  const std::string& directory() const { return directory_; }  // goes with it
  // All that it has, as an RDB file. `field_expiry`: with the times at which hash fields expire.
  Status save(const std::string& path, bool field_expiry = true) const;
  // How many hashes have fields that expire.
  Result<int64_t> count_expiring_hashes() const;

 private:
  Status make_configuration();
  Status wait_until_ready(int output);

  std::string directory_, password_;
  pid_t process_ = 0;
  uint16_t port_ = 0;
};

}  // namespace holdfast
