// CommandPlan: what a gateway does with each command of the table: where it goes, and how the
// answers of several nodes become one.
//
// Most follows from the command's row: keys decide, and what needs nothing but its caller the
// gateway answers itself. What else has no keys is named in one list (command_plan.cc); what is not
// named there is refused, so that a new command is never answered by a node that happens to be
// asked.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "resp/command_table.h"

namespace holdfast {

class GatewaySession;
using CommandArgs = std::span<const std::string_view>;

enum class CommandRoute : uint8_t {
  kRefused,   //
  kOneKey,    // to the node of the key at CommandPlan::key
  kKeys,      // to the node of all its keys, which must have one slot; without keys: to any
  kSplit,     // to the nodes of its keys, each a part
  kAll,       // to every primary
  kAny,       // to one node for all: Topology::hub()
  kChannel,   // to the node of the shard channel that it names
  kDevice,    // to the node of the device that it names
  kScan,      // from one node to the next
  kExec,      // where the queued commands go
  kHere,      // answered by the gateway
  kContainer  // by its subcommand
};

enum class Merge : uint8_t {
  kNone,
  kSum,       // of integers
  kAllTrue,   // arrays of 0 and 1, element by element
  kSums,      // arrays of name and integer: the integers are added
  kLeast,     // integers, or arrays of them: the least of each place
  kMost,      // of integers
  kOk,        // OK if all are, else the first error
  kAnyOk,     // the first answer that is no error, else the first error
  kFirst,     // the first answer, if there is no error
  kShortest,  // the shortest answer: "no" rather than "yes", and none rather than either
  kLongest,   // the longest answer: that of a node at which a function runs
  kGather,    // elements in the order of the keys
  kConcat,    // arrays, one behind the other
  kUnion,     // the same, each element once
  kRandom,    // one of those that are not null
  kScan,      // the cursor of the next step
  kInfo,      // the gateway's own text with totals
  kFigures,   // maps of numbers, name by name
  kTexts,     // each node's text under its address
  kByNode,    // a map from each node's address to its answer, or the status that all have answered
};

struct CommandPlan {
  CommandRoute route = CommandRoute::kRefused;
  Merge merge = Merge::kNone;
  uint8_t key = 0;          // kOneKey, kChannel, kDevice: the argument; kSplit: the first key
  uint8_t step = 1;         // kSplit: arguments a key has
  uint8_t tail = 0;         // kSplit: arguments after the last key, which each part gets
  bool alone = false;       // nothing else of the session may be on its way
  bool waits = false;       // it may wait for others (BLPOP): on a connection of its own
  bool searches = false;    // It may take long, so it avoids the usual connection if it can.
  bool urgent = false;      // a node that is busy or paused has to get it
  bool writes = true;       // sending it twice may do it twice
  bool in_multi = true;     // a node can run it in a transaction; otherwise see mixed_exec.h
  bool every_slot = false;  // kAll: each slot is to be asked for once, wherever it is then
  bool repeatable = false;  // kAll: all primaries may be asked again if they change meanwhile
  // kHere; null: the command's own handler needs neither data nor a node.
  void (*here)(GatewaySession&, CommandArgs) = nullptr;

  bool goes_by_keys() const {
    return route == CommandRoute::kOneKey || route == CommandRoute::kKeys;
  }
};

class CommandPlans {
 public:
  explicit CommandPlans(const CommandTable& commands);
  // For a client in database `db`. `unsharded`: one server has all keys (Topology::unsharded).
  const CommandPlan& of(const Command& command, bool unsharded = false, int db = 0) const {
    return plans_[command.id][unsharded ? kOneServer : db != 0 ? kOneDatabase : kSpread];
  }

 private:
  enum Scope : uint8_t { kSpread, kOneDatabase, kOneServer, kScopes };
  void plan(const Command& command);
  std::vector<std::array<CommandPlan, kScopes>> plans_;  // by Command::id
};

// Handlers of what is answered here (own_commands.cc, cluster_commands.cc, ...).
namespace here {
void select(GatewaySession& session, CommandArgs args);
void hello(GatewaySession& session, CommandArgs args);
void nothing(GatewaySession& session, CommandArgs args);
void config_set(GatewaySession& session, CommandArgs args);
void role(GatewaySession& session, CommandArgs args);
void client_tracking(GatewaySession& session, CommandArgs args);
void pause(GatewaySession& session, CommandArgs args);
void unpause(GatewaySession& session, CommandArgs args);
void monitor(GatewaySession& session, CommandArgs args);
void no_cluster(GatewaySession& session, CommandArgs args);
void config_resetstat(GatewaySession& session, CommandArgs args);
void cluster_info(GatewaySession& session, CommandArgs args);
void cluster_slots(GatewaySession& session, CommandArgs args);
void cluster_shards(GatewaySession& session, CommandArgs args);
void cluster_nodes(GatewaySession& session, CommandArgs args);
void cluster_keyslot(GatewaySession& session, CommandArgs args);
void cluster_myid(GatewaySession& session, CommandArgs args);
void cluster_of_slot(GatewaySession& session, CommandArgs args);
void watch(GatewaySession& session, CommandArgs args);
void unwatch(GatewaySession& session, CommandArgs args);
void subscribe(GatewaySession& session, CommandArgs args);
void unsubscribe(GatewaySession& session, CommandArgs args);
void wait(GatewaySession& session, CommandArgs args);
void info(GatewaySession& session, CommandArgs args);
void operate(GatewaySession& session, CommandArgs args);
void shutdown(GatewaySession& session, CommandArgs args);
void share(GatewaySession& session, CommandArgs args);
void save_shared(GatewaySession& session, CommandArgs args);
void config_get(GatewaySession& session, CommandArgs args);
void acl_log(GatewaySession& session, CommandArgs args);
void client_list(GatewaySession& session, CommandArgs args);
void client_kill(GatewaySession& session, CommandArgs args);
void client_unblock(GatewaySession& session, CommandArgs args);
void script_load(GatewaySession& session, CommandArgs args);
void script_exists(GatewaySession& session, CommandArgs args);
void script_show(GatewaySession& session, CommandArgs args);
void script_flush(GatewaySession& session, CommandArgs args);
void index_create(GatewaySession& session, CommandArgs args);
void index_drop(GatewaySession& session, CommandArgs args);
void index_info(GatewaySession& session, CommandArgs args);
void index_search(GatewaySession& session, CommandArgs args);
void index_aggregate(GatewaySession& session, CommandArgs args);
}  // namespace here

}  // namespace holdfast
