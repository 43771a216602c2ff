// ShardFinder: which shards a running server, group or cluster has, and where each one's primary
// is, for programs that ask them from outside. Any server that was ever heard of is asked.
//
// Threads: any.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "base/net/net.h"
#include "base/status.h"
#include "resp/protocol/resp_client.h"
#include "store/log_position.h"

namespace holdfast {

class ShardFinder {
 public:
  ShardFinder(const ServerChoice& server, Credentials credentials);

  // One of number 0 outside of a cluster.
  struct Found {
    ShardId shard = 0;
    Address primary;
  };
  Result<std::vector<Found>> find();
  Result<Address> primary(ShardId shard);
  // What they have in memory, about; 0: not known.
  uint64_t data_bytes(const std::vector<Found>& shards);

 private:
  Result<std::vector<Found>> ask(const Address& server);
  void remember(const std::string& server);

  const Credentials credentials_;
  std::mutex mutex_;
  std::vector<std::string> servers_;  // HOST:PORT; the one that answered last comes first
};

// Whether the error is about a password, a user's rights or a certificate. Waiting cures none.
bool is_access_denied(std::string_view error);
// "HOST:PORT" of each member of the group that the server belongs to; none for a single server.
// Servers that merely replicate it are not members.
std::vector<std::string> members_of_group(RespClient& server);
// Of a group the primary, whichever member is given: only that can be written to, and says whom it
// follows. Whatever else is there, or is not: the server that was given.
ServerChoice at_primary(ServerChoice server);
Result<std::unique_ptr<RespClient>> connect_to(const ServerChoice& server);

}  // namespace holdfast
