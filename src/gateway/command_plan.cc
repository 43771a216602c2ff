// See command_plan.h.
#include "gateway/command_plan.h"

#include <algorithm>

namespace holdfast {
namespace {

struct Row {
  std::string_view name;  // as Command::full_name
  CommandPlan plan;
};

using Here = void (*)(GatewaySession&, CommandArgs);

constexpr CommandPlan own(Here handler, bool alone = false) {
  CommandPlan plan;
  plan.route = CommandRoute::kHere;
  plan.here = handler;
  plan.alone = alone;
  plan.in_multi = false;
  return plan;
}
constexpr CommandPlan split(Merge merge, bool writes, uint8_t step = 1) {
  CommandPlan plan;
  plan.route = CommandRoute::kSplit;
  plan.merge = merge;
  plan.key = 1;
  plan.step = step;
  plan.writes = writes;
  return plan;
}
constexpr CommandPlan all(Merge merge, bool writes) {
  CommandPlan plan;
  plan.route = CommandRoute::kAll;
  plan.merge = merge;
  plan.writes = writes;
  plan.alone = true;
  plan.in_multi = false;
  return plan;
}
constexpr CommandPlan every_slot(Merge merge, bool writes) {
  CommandPlan plan = all(merge, writes);
  plan.every_slot = true;
  return plan;
}
constexpr CommandPlan any() {
  CommandPlan plan;
  plan.route = CommandRoute::kAny;
  plan.writes = false;
  return plan;
}
// The node knows it of the connection that the client's caching is on.
constexpr CommandPlan of_connection() {
  CommandPlan plan = any();
  plan.in_multi = false;
  return plan;
}
// On a connection of its own: behind what makes it busy a node would not read it.
constexpr CommandPlan to_who_is_busy() {
  CommandPlan plan = all(Merge::kAnyOk, false);
  plan.waits = true;
  plan.alone = false;
  return plan;
}
constexpr CommandPlan channel() {
  CommandPlan plan;
  plan.route = CommandRoute::kChannel;
  plan.key = 1;
  return plan;
}
constexpr CommandPlan scan() {
  CommandPlan plan;
  plan.route = CommandRoute::kScan;
  plan.merge = Merge::kScan;
  plan.writes = false;
  plan.in_multi = false;
  return plan;
}

constexpr Row kRows[] = {
    {"mget", split(Merge::kGather, false)},
    {"mset", split(Merge::kOk, true, 2)},
    {"del", split(Merge::kSum, true)},
    {"unlink", split(Merge::kSum, true)},
    {"exists", split(Merge::kSum, false)},
    {"touch", split(Merge::kSum, false)},

    {"dbsize", every_slot(Merge::kSum, false)},
    {"keys", every_slot(Merge::kConcat, false)},
    {"randomkey", all(Merge::kRandom, false)},
    {"flushall", every_slot(Merge::kOk, true)},
    {"flushdb", every_slot(Merge::kOk, true)},
    {"scan", scan()},
    {"info", own(here::info)},
    {"script|kill", to_who_is_busy()},
    {"function|kill", to_who_is_busy()},
    {"script|load", all(Merge::kFirst, false)},
    {"script|exists", all(Merge::kAllTrue, false)},
    {"script|flush", all(Merge::kOk, false)},
    {"function|load", all(Merge::kFirst, true)},
    {"function|delete", all(Merge::kOk, true)},
    {"function|flush", all(Merge::kOk, true)},
    {"function|restore", all(Merge::kOk, true)},
    {"function|list", any()},
    {"function|dump", any()},
    {"function|stats", any()},
    {"feed|create", all(Merge::kOk, true)},
    {"feed|drop", all(Merge::kSum, true)},
    {"feed|list", all(Merge::kConcat, false)},
    {"publish", channel()},
    {"spublish", channel()},
    {"pubsub|channels", all(Merge::kUnion, false)},
    {"pubsub|shardchannels", all(Merge::kUnion, false)},
    {"pubsub|numsub", all(Merge::kSums, false)},
    {"pubsub|shardnumsub", all(Merge::kSums, false)},
    {"pubsub|numpat", all(Merge::kSum, false)},

    {"wal|list", any()},
    {"wal|create", own(here::ask_coordinator)},
    {"wal|drop", own(here::ask_coordinator)},
    {"volume|list", any()},
    {"volume|create", own(here::ask_coordinator)},
    {"volume|resize", own(here::ask_coordinator)},
    {"volume|drop", own(here::ask_coordinator)},

    {"lolwut", any()},
    {"atomic", any()},
    {"lastsave", any()},
    {"module|list", any()},
    {"acl|getuser", any()},
    {"acl|dryrun", any()},
    {"acl|users", all(Merge::kUnion, false)},
    {"acl|list", all(Merge::kUnion, false)},
    {"acl|log", all(Merge::kConcat, false)},
    {"memory|stats", all(Merge::kFigures, false)},
    {"memory|doctor", all(Merge::kTexts, false)},
    {"memory|malloc-stats", all(Merge::kTexts, false)},
    {"memory|purge", all(Merge::kOk, false)},
    {"latency|latest", all(Merge::kConcat, false)},
    {"latency|history", all(Merge::kConcat, false)},
    {"latency|reset", all(Merge::kSum, false)},
    {"latency|doctor", all(Merge::kTexts, false)},
    {"latency|graph", all(Merge::kTexts, false)},

    {"quit", own(here::quit, true)},
    {"reset", own(here::reset, true)},
    {"select", own(here::select, true)},
    {"auth", own(here::auth, true)},
    {"hello", own(here::hello, true)},
    {"readonly", own(here::nothing)},
    {"readwrite", own(here::nothing)},
    {"role", own(here::role)},
    {"client|tracking", own(here::client_tracking, true)},
    {"client|getredir", own(here::client_getredir)},
    {"client|trackinginfo", of_connection()},
    {"client|caching", own(here::client_caching)},
    {"config|set", own(here::config_set)},
    {"config|resetstat", own(here::config_resetstat)},
    {"slowlog|get", own(here::empty_list)},
    {"slowlog|len", own(here::zero)},
    {"slowlog|reset", own(here::nothing)},
    {"latency|histogram", own(here::latency_histogram)},
    {"monitor", own(here::monitor, true)},
    {"cluster|info", own(here::cluster_info)},
    {"cluster|slots", own(here::cluster_slots)},
    {"cluster|shards", own(here::cluster_shards)},
    {"cluster|nodes", own(here::cluster_nodes)},
    {"cluster|keyslot", own(here::cluster_keyslot)},
    {"cluster|myid", own(here::cluster_myid)},
    {"cluster|countkeysinslot", own(here::cluster_of_slot)},
    {"cluster|getkeysinslot", own(here::cluster_of_slot)},
    {"multi", own(here::multi)},
    {"exec", own(here::exec)},
    {"discard", own(here::discard, true)},
    {"watch", own(here::watch, true)},
    {"unwatch", own(here::unwatch, true)},
    {"subscribe", own(here::subscribe, true)},
    {"psubscribe", own(here::subscribe, true)},
    {"ssubscribe", own(here::subscribe, true)},
    {"unsubscribe", own(here::unsubscribe, true)},
    {"punsubscribe", own(here::unsubscribe, true)},
    {"sunsubscribe", own(here::unsubscribe, true)},
    {"wait", own(here::wait, true)},
    {"waitaof", own(here::wait, true)},
};

// These need several databases, which a cluster does not have.
constexpr std::string_view kOfDatabases[] = {"move", "swapdb"};

CommandPlan plan_by_row(const Command& command) {
  CommandPlan plan;
  const CommandSpec& spec = command.spec;
  if (spec.handler.on_caller != nullptr) {
    plan.route = CommandRoute::kHere;
    plan.writes = false;
    // What is queued a node answers, which knows nothing of the connection to the gateway.
    plan.in_multi = !command.full_name.starts_with("client|") && spec.name != "whoami";
    return plan;
  }
  if (command.on_device() && command.subcommands.empty()) {
    plan.route = CommandRoute::kDevice;
    plan.key = 2;
    plan.writes = !command.has(kReadonly);
    plan.waits = command.has(kBlocking);
    plan.in_multi = false;
    return plan;
  }
  const bool keys = std::any_of(spec.keys.begin(), spec.keys.end(),
                                [](const KeySpec& key) { return key.has_keys(); });
  const bool never = std::find(std::begin(kOfDatabases), std::end(kOfDatabases), spec.name) !=
                     std::end(kOfDatabases);
  if (!keys || never) return plan;
  const KeySpec& first = spec.keys[0];
  const bool one = first.find == KeySpec::kRange && first.first == first.last && first.first > 0 &&
                   first.first < 256 && !spec.keys[1].has_keys();
  plan.route = one ? CommandRoute::kOneKey : CommandRoute::kKeys;
  plan.key = one ? static_cast<uint8_t>(first.first) : 0;
  plan.writes = !command.has(kReadonly);
  plan.waits = command.has(kBlocking);
  return plan;
}

// Where one server has all keys, nothing is split or merged: the command goes there as it came.
CommandPlan for_one_server(const Command& command, CommandPlan plan) {
  const std::string& name = command.full_name;
  if (command.spec.handler.on_caller != nullptr) return plan;
  if (name.starts_with("cluster|") || name == "asking") return own(here::no_cluster);
  if (name.starts_with("slowlog|")) return any();
  if (plan.here == here::info || plan.here == here::unwatch) {
    plan.in_multi = true;
    plan.writes = false;
  }
  const bool merged = plan.merge != Merge::kNone && !plan.waits;
  if (merged || std::ranges::find(kOfDatabases, name) != std::end(kOfDatabases)) {
    return {.route = CommandRoute::kKeys, .alone = plan.alone, .writes = plan.writes};
  }
  return plan;
}

}  // namespace

CommandPlans::CommandPlans(const CommandTable& commands) : plans_(commands.id_count()) {
  for (const auto& command : commands.commands()) {
    plan(*command);
    for (const auto& sub : command->subcommands) plan(*sub);
  }
}

void CommandPlans::plan(const Command& command) {
  const auto* row = std::find_if(std::begin(kRows), std::end(kRows),
                                 [&](const Row& r) { return r.name == command.full_name; });
  CommandPlan& plan = plans_[command.id][0];
  plan = row != std::end(kRows) ? row->plan : plan_by_row(command);
  if (!command.subcommands.empty() && plan.route == CommandRoute::kRefused)
    plan.route = CommandRoute::kContainer;
  plans_[command.id][1] = for_one_server(command, plan);
}

}  // namespace holdfast
