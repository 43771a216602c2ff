// ShardFinder: takes the survey (survey/survey.h) at whichever server of a deployment answers, and
// remembers the servers that each survey names.
//
// Threads: any.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "cli/known_servers.h"
#include "cli/survey/survey.h"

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

  // Takes a whole survey, which fails unless the deployment has this shape and its leader answers.
  Result<Survey> ask_leader(Survey::Shape shape);

  using Found = Survey::Primary;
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
  Result<Survey> survey_at(const Address& server, Survey::Depth depth);

  const Credentials credentials_;
  bool looks_behind_gateways_ = false;
  KnownServers servers_;
};

// How many members the group of the server has; 0 for a single server. Replicas are not members.
size_t members_of_group(RespClient& server);
// ShardFinder::at_primary(), for a tool that asks only once.
ServerChoice at_primary(const ServerChoice& server);
Result<std::unique_ptr<RespClient>> connect_to(const ServerChoice& server);

}  // namespace holdfast
