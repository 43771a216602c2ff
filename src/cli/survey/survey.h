// Survey: what a running server, group or cluster consists of, and how far each copy is. All tools
// learn that here, from the fields of replies and the codes of errors. A Redis is a single server.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/net/net.h"
#include "base/status.h"
#include "node/dashboard/cluster_status.h"
#include "options/options.h"
#include "resp/protocol/resp_client.h"
#include "store/log_position.h"

namespace holdfast {

// The members of a group, or the coordinators of a cluster, as one of them knows them.
struct Roster {
  struct Member {
    int64_t node = 0;
    std::string address = {}, store = {};
    bool votes = false, is_connected = false;
    int64_t durable = 0, silent_ms = -1, sent_bytes = 0;  // Only the primary knows these.
  };

  int64_t told_by = 0, primary = 0;  // The primary is 0 unless it is connected.
  bool is_from_primary = false;
  int64_t epoch = 0, last = 0, commit = 0;
  std::vector<Member> members = {};  // A node that was rebuilt is here twice for a while.

  bool has(int64_t node) const;
  bool is_connected(int64_t node) const;
};

struct Survey {
  enum class Depth : uint8_t {
    kGlance,  // Only the given server is asked, and only what the user of a backup may ask.
    kWhole,   // The survey goes on to the primary of a group, or to the leading coordinator.
  };
  enum class Shape : uint8_t { kServer, kGroup, kCluster };
  struct Primary {
    ShardId shard = 0;  // 0 outside of a cluster, where a gateway counts as the primary
    Address primary;
    bool has_slots = true;
  };

  Shape shape = Shape::kServer;
  std::vector<Address> servers;  // the members, or else the storage nodes and coordinators

  // Only a glance is sure to find these.
  bool is_at_gateway = false;
  Result<std::vector<Primary>> primaries = std::vector<Primary>();

  // A glance leaves the rest empty. Without a leader, it holds what the other nodes know.
  std::unique_ptr<RespClient> leader;  // It may lead to a gateway, which passes orders on.
  ClusterStatus all = {.nodes = {}, .shards = {}, .problems = {}, .more = MoreStatus()};
  Roster roster;
  bool knows_copies = false, has_preferred_nodes = false;  // of a cluster
  // A member that still counts itself in, because it was taken out while it was down.
  std::optional<NodeStatus> former;
  Status obstacle;                          // a denial, or else the first failure on the way
  std::map<std::string, Status> unreached;  // by address, so that nobody waits for them twice
};

// Fails only if `server` does not say what it is. Each connection gets `client_name`, if not empty.
Result<Survey> take_survey(const Address& server, const Credentials& credentials,
                           Survey::Depth depth, const std::string& client_name = {});
Result<Survey> glance_at(RespClient& server);

Result<std::unique_ptr<RespClient>> connect_to(const Address& server,
                                               const Credentials& credentials,
                                               const std::string& client_name = {});
Result<Roster> ask_roster(RespClient& member);
// The list is empty if the server does not tell.
std::vector<NodeStatus> listed_coordinators(RespClient& server);
// The server's own value of a setting, which is empty if it does not tell.
std::string told_setting(RespClient& server, const std::string& name);
// The same for "cluster.members" or "cluster.coordinators".
std::vector<GroupMember> configured_members(RespClient& server, const std::string& name);
NodeStatus configured_node(const GroupMember& member);
// The primaries that a gateway names in its INFO.
std::vector<Address> nodes_behind(std::string_view info);
// A field that is missing counts as 0.
uint64_t info_figure(std::string_view info, std::string_view name);

// A range in the answer to CLUSTER SLOTS, which may come from a Redis too.
struct ServedSlots {
  SlotId first = 0, last = 0;
  std::vector<Address> nodes = {};  // the primary, and then its replicas
};
Result<std::vector<ServedSlots>> ask_slots(RespClient& server);
// The nodes that the server names in CLUSTER SLOTS, each once. There are none if it does not tell.
enum class SlotNodes : uint8_t { kPrimaries, kAll };
std::vector<Address> nodes_of_slots(RespClient& server, SlotNodes which);

// Appends the address, unless it is there already or the text is no address.
void add_address(std::string_view text, std::vector<Address>* all);

}  // namespace holdfast
