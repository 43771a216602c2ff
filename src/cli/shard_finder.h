// ShardFinder: which shards a running server, group or cluster has, and where each one's primary
// is. Every tool finds the primaries of a Holdfast here. Any server that was ever heard of is
// asked.
//
// Threads: any.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/net/net.h"
#include "base/status.h"
#include "resp/protocol/resp_client.h"
#include "store/log_position.h"

namespace holdfast {

class ShardFinder {
 public:
  ShardFinder(const Address& server, Credentials credentials);
  ShardFinder(const ServerChoice& server, Credentials credentials)
      : ShardFinder(Address::tcp(server.host, server.port), std::move(credentials)) {}

  // From now on the gateway of a group does not count as its primary, as it does for most tools.
  void look_behind_gateways() { looks_behind_gateways_ = true; }

  // One of number 0 outside of a cluster.
  struct Found {
    ShardId shard = 0;
    Address primary;
    bool has_slots = true;
  };
  Result<std::vector<Found>> find();
  Result<Address> primary(ShardId shard);
  // Each server that is the primary of some shard, once. This needs no right to list the shards.
  Result<std::vector<Address>> primaries();
  // The primary of a group, which alone can be written to and says whom it follows. For a cluster,
  // or if no primary is found, `server` stays as it is.
  ServerChoice at_primary(ServerChoice server);
  // What they have in memory, about; 0: not known.
  uint64_t data_bytes(const std::vector<Found>& shards);

 private:
  Result<std::vector<Found>> ask(const Address& server);
  void remember(const std::string& server);

  const Credentials credentials_;
  bool looks_behind_gateways_ = false;
  std::mutex mutex_;
  std::vector<std::string> servers_;  // HOST:PORT; the one that answered last comes first
};

// Whether the error is about a password, a user's rights or a certificate. Waiting cures none.
bool is_access_denied(std::string_view error);
// "HOST:PORT" of each member of the group that the server belongs to; none for a single server.
// Servers that merely replicate it are not members.
std::vector<std::string> members_of_group(RespClient& server);
// ShardFinder::at_primary(), for a tool that asks only once.
ServerChoice at_primary(const ServerChoice& server);
Result<std::unique_ptr<RespClient>> connect_to(const ServerChoice& server);

}  // namespace holdfast
