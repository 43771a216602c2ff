// CommandPlan: what a gateway does with each command of the table: where it goes, and how the
// answers of several nodes become one.
//
// Most follows from the command's row: keys decide, and what needs nothing but its caller the
// gateway answers itself. Any other command has a row in a file of commands/, or in
// command_plan.cc if it needs no handler. One that has none is refused, so that a new command is
// never answered by a node that happens to be asked.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "gateway/steps.h"
#include "resp/command_table.h"

namespace holdfast {

class GatewaySession;
struct ClientRequest;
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
  kFigures,   // maps of numbers, name by name
  kTexts,     // each node's text under its address
  kByNode,    // a map from each node's address to its answer, or the status that all have answered
};

// How the first argument of a command names a script. SCRIPT LOAD has its text in the second.
enum class ScriptUse : uint8_t { kNone, kText, kBySha, kFunction, kLoads };

// What sets a few commands apart from the others on their route.
enum class Trait : uint8_t {
  kNone,
  kAsksOne,  // Where requests may span shards, one node answers for all slots.
  kChecked,  // It shows the keys of all shards, and so is a CheckedRead.
  kOneSlot,  // Its keys must have one slot, even where requests may span shards.
  kPublish,
  kCountsSubscribers,
  kSelect,
  kMulti,
  kChangesTracking,
  kDescribesCluster,
  kReadsMap,  // Any node can answer it in place of a coordinator.
};

struct CommandPlan {
  using Handler = Async<> (*)(GatewaySession&, ClientRequest&);

  CommandRoute route = CommandRoute::kRefused;
  Merge merge = Merge::kNone;
  uint8_t key = 0;          // kOneKey, kChannel, kDevice: the argument; kSplit: the first key
  uint8_t step = 1;         // kSplit: arguments a key has
  uint8_t tail = 0;         // kSplit: arguments after the last key, which each part gets
  bool alone = false;       // nothing else of the session may be on its way
  bool waits = false;       // It may take long, so its node must not be taken for silent.
  bool urgent = false;      // a node that is busy or paused has to get it
  bool writes = true;       // sending it twice may do it twice
  bool in_multi = true;     // a node can run it in a transaction; otherwise it runs after it
  bool every_slot = false;  // kAll: each slot is to be asked for once, wherever it is then
  bool every_copy = false;  // kAll: replicas are asked too, and left out if they do not answer
  bool repeatable = false;  // kAll: all primaries may be asked again if they change meanwhile
  Trait trait = Trait::kNone;
  ScriptUse script = ScriptUse::kNone;
  // What becomes of it depends on whether one server or a cluster is behind the gateway, and on
  // whether that lets requests span shards.
  bool needs_shape = false, needs_map = false;
  bool needs_permission = false;  // A node has to say whether a user that only it knows may run it.
  bool is_unusual = false;        // It needs more checks than a GET. CommandPlans sets this.
  bool is_direct = false;         // It only has to reach its keys (direct.h). Likewise.
  // Runs the command outside of MULTI, in several steps if need be. With kHere and none, the
  // handler that servers have is run.
  Handler here = nullptr;
  // Whether `here` is needed for this request. Null: it always is.
  bool (*applies)(GatewaySession&, const ClientRequest&) = nullptr;
  // Whether the request only looks for a gateway, and so needs no login under sentinel.open.
  bool (*discovers)(CommandArgs) = nullptr;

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
  std::vector<std::array<CommandPlan, kScopes>> plans_;  // by Command::id
};

}  // namespace holdfast
