// ShardFinder: which shards a running server, group or cluster has, where each one's primary is,
// and which coordinator leads. Tools find Holdfast's nodes here, and the functions below it read
// the common replies in which a server names others. Sentinels, and the lists that only one tool
// needs, are read elsewhere.
//
// Threads: any.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/net/net.h"
#include "base/status.h"
#include "cli/known_servers.h"
#include "options/options.h"
#include "resp/protocol/resp_client.h"
#include "store/log_position.h"

namespace holdfast {

class ShardFinder {
 public:
  ShardFinder(const Address& server, Credentials credentials);
  ShardFinder(const ServerChoice& server, Credentials credentials)
      : ShardFinder(Address::tcp(server.host, server.port), std::move(credentials)) {}

  // Names a further server of the same deployment.
  void add_server(const Address& server) { servers_.add(server); }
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
  // Connects to the leading coordinator, or to a gateway that passes orders on to it.
  Result<std::unique_ptr<RespClient>> connect_to_leader();
  // What they have in memory, about; 0: not known.
  uint64_t data_bytes(const std::vector<Found>& shards);

 private:
  Result<std::vector<Found>> ask(const Address& server);
  Result<std::unique_ptr<RespClient>> ask_if_leader(const Address& server);
  void remember(const std::string& server);

  const Credentials credentials_;
  bool looks_behind_gateways_ = false;
  KnownServers servers_;
};

// A range in the answer to CLUSTER SLOTS, which may come from a Redis too.
struct ServedSlots {
  SlotId first = 0, last = 0;
  std::vector<Address> nodes = {};  // the primary, and then its replicas
};
Result<std::vector<ServedSlots>> ask_slots(RespClient& server);
// The nodes that the server names in CLUSTER SLOTS, each once. There are none if it does not tell.
enum class SlotNodes : uint8_t { kPrimaries, kAll };
std::vector<Address> nodes_of_slots(RespClient& server, SlotNodes which);
// The coordinators that the server knows, as their clients reach them.
std::vector<Address> coordinators_of(RespClient& server);
// The server's own value of "cluster.members" or "cluster.coordinators".
std::vector<GroupMember> configured_members(RespClient& server, std::string_view setting);
// "HOST:PORT" of each member of the group that the server belongs to; none for a single server.
// Servers that merely replicate it are not members.
std::vector<std::string> members_of_group(RespClient& server);
// ShardFinder::at_primary(), for a tool that asks only once.
ServerChoice at_primary(const ServerChoice& server);
Result<std::unique_ptr<RespClient>> connect_to(const ServerChoice& server);

}  // namespace holdfast
