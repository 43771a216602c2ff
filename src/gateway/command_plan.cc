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

// `handler` null: the one that servers have.
constexpr CommandPlan own(Here handler, bool alone = false) {
  return {.route = CommandRoute::kHere, .alone = alone, .in_multi = false, .here = handler};
}
// Inside MULTI the node that runs the transaction answers it.
constexpr CommandPlan own_or_queued(Here handler, bool alone = false) {
  return {.route = CommandRoute::kHere, .alone = alone, .writes = false, .here = handler};
}
constexpr CommandPlan split(Merge merge, bool writes, uint8_t step = 1) {
  return {.route = CommandRoute::kSplit, .merge = merge, .key = 1, .step = step, .writes = writes};
}
constexpr CommandPlan all(Merge merge, bool writes) {
  return {.route = CommandRoute::kAll,
          .merge = merge,
          .alone = true,
          .writes = writes,
          .in_multi = false,
          .repeatable = !writes};
}
constexpr CommandPlan every_slot(Merge merge, bool writes) {
  CommandPlan plan = all(merge, writes);
  plan.every_slot = true;
  return plan;
}
constexpr CommandPlan flushes() {
  CommandPlan plan = every_slot(Merge::kOk, true);
  plan.repeatable = true;
  return plan;
}
constexpr CommandPlan kAnyNode{.route = CommandRoute::kAny, .writes = false};
constexpr CommandPlan kScans{
    .route = CommandRoute::kScan, .merge = Merge::kScan, .writes = false, .in_multi = false};
// A busy node would not read it behind what makes it busy, so it has a connection of its own.
constexpr CommandPlan kKills{.route = CommandRoute::kAll,
                             .merge = Merge::kAnyOk,
                             .waits = true,
                             .urgent = true,
                             .writes = false,
                             .in_multi = false};
constexpr CommandPlan kSaves{.route = CommandRoute::kAll,
                             .merge = Merge::kOk,
                             .alone = true,
                             .waits = true,
                             .writes = false};

constexpr Row kRows[] = {
    {"mget", split(Merge::kGather, false)},
    {"mset", split(Merge::kOk, true, 2)},
    {"del", split(Merge::kSum, true)},
    {"unlink", split(Merge::kSum, true)},
    {"exists", split(Merge::kSum, false)},
    {"touch", split(Merge::kSum, false)},

    {"dbsize", every_slot(Merge::kSum, false)},
    {"keys", every_slot(Merge::kConcat, false)},
    {"randomkey", every_slot(Merge::kRandom, false)},
    {"flushall", flushes()},
    {"flushdb", flushes()},
    {"swapdb", all(Merge::kFirst, true)},
    {"bgsave", all(Merge::kFirst, true)},
    {"bgrewriteaof", all(Merge::kFirst, true)},
    {"save", kSaves},
    {"scan", kScans},
    {"info", own(here::info)},
    {"script|kill", kKills},
    {"function|kill", kKills},
    {"script|load", all(Merge::kFirst, false)},
    {"script|exists", all(Merge::kAllTrue, false)},
    {"script|show", all(Merge::kAnyOk, false)},
    {"script|flush", all(Merge::kOk, false)},
    {"function|load", every_slot(Merge::kFirst, true)},
    {"function|delete", every_slot(Merge::kOk, true)},
    {"function|flush", flushes()},
    {"function|restore", every_slot(Merge::kOk, true)},
    {"function|list", kAnyNode},
    {"function|dump", kAnyNode},
    {"function|stats", kAnyNode},
    {"feed|create", every_slot(Merge::kOk, true)},
    {"feed|drop", every_slot(Merge::kSum, true)},
    {"feed|list", every_slot(Merge::kUnion, false)},
    {"publish", {.route = CommandRoute::kAny}},
    {"spublish", {.route = CommandRoute::kChannel, .key = 1}},
    {"pubsub|channels", all(Merge::kUnion, false)},
    {"pubsub|shardchannels", all(Merge::kUnion, false)},
    {"pubsub|numsub", all(Merge::kSums, false)},
    {"pubsub|shardnumsub", all(Merge::kSums, false)},
    {"pubsub|numpat", all(Merge::kSum, false)},

    {"wal|list", kAnyNode},
    {"wal|create", own(here::ask_coordinator)},
    {"wal|drop", own(here::ask_coordinator)},
    {"volume|list", kAnyNode},
    {"volume|create", own(here::ask_coordinator)},
    {"volume|resize", own(here::ask_coordinator)},
    {"volume|drop", own(here::ask_coordinator)},

    {"pfselftest", kAnyNode},
    {"lolwut", kAnyNode},
    {"atomic", kAnyNode},
    {"lastsave", kAnyNode},
    {"module|list", kAnyNode},
    {"acl|getuser", kAnyNode},
    {"acl|dryrun", kAnyNode},
    {"acl|users", all(Merge::kUnion, false)},
    {"acl|list", all(Merge::kUnion, false)},
    {"acl|log", all(Merge::kConcat, false)},
    {"memory|stats", all(Merge::kFigures, false)},
    {"memory|doctor", all(Merge::kTexts, false)},
    {"memory|malloc-stats", all(Merge::kTexts, false)},
    {"memory|purge", all(Merge::kOk, false)},
    {"slowlog|get", all(Merge::kConcat, false)},
    {"slowlog|traces", all(Merge::kConcat, false)},
    {"slowlog|len", all(Merge::kSum, false)},
    {"slowlog|reset", all(Merge::kOk, false)},
    {"commandlog|get", all(Merge::kConcat, false)},
    {"commandlog|len", all(Merge::kSum, false)},
    {"commandlog|reset", all(Merge::kOk, false)},
    {"latency|latest", all(Merge::kConcat, false)},
    {"latency|history", all(Merge::kConcat, false)},
    {"latency|reset", all(Merge::kSum, false)},
    {"latency|doctor", all(Merge::kTexts, false)},
    {"latency|graph", all(Merge::kTexts, false)},

    {"quit", own(nullptr, true)},
    {"reset", own(nullptr, true)},
    {"select", own(here::select, true)},
    {"auth", own(nullptr, true)},
    {"hello", own(here::hello, true)},
    {"readonly", own(here::nothing)},
    {"readwrite", own(here::nothing)},
    {"role", own_or_queued(here::role)},
    {"client|tracking", own(here::client_tracking, true)},
    {"config|set", own(here::config_set)},
    {"config|resetstat", own(here::config_resetstat)},
    {"client|pause", own(here::pause, true)},
    {"client|unpause", own(here::unpause, true)},
    {"monitor", own(here::monitor, true)},
    {"cluster|info", own(here::cluster_info)},
    {"cluster|slots", own(here::cluster_slots)},
    {"cluster|shards", own(here::cluster_shards)},
    {"cluster|nodes", own(here::cluster_nodes)},
    {"cluster|keyslot", own(here::cluster_keyslot)},
    {"cluster|myid", own(here::cluster_myid)},
    {"cluster|countkeysinslot", own(here::cluster_of_slot)},
    {"cluster|getkeysinslot", own(here::cluster_of_slot)},
    {"exec", own(here::exec)},
    {"discard", own(nullptr, true)},
    {"watch", own(here::watch, true)},
    {"unwatch", own_or_queued(here::unwatch, true)},
    {"subscribe", own(here::subscribe, true)},
    {"psubscribe", own(here::subscribe, true)},
    {"ssubscribe", own(here::subscribe, true)},
    {"unsubscribe", own(here::unsubscribe, true)},
    {"punsubscribe", own(here::unsubscribe, true)},
    {"sunsubscribe", own(here::unsubscribe, true)},
    {"wait", own(here::wait, true)},
    {"waitaof", own(here::wait, true)},
};

CommandPlan plan_by_row(const Command& command) {
  CommandPlan plan;
  const CommandSpec& spec = command.spec;
  if (spec.handler.on_client != nullptr) {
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
  if (!keys) return plan;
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
  if (command.spec.handler.on_client != nullptr) return plan;
  if (name.starts_with("cluster|") || name == "asking") return own_or_queued(here::no_cluster);
  if (plan.here == here::info || plan.here == here::wait)
    return own_or_queued(plan.here, plan.alone);
  if (plan.urgent) plan.in_multi = true;
  const bool merged = plan.merge != Merge::kNone && !plan.waits;
  if (merged || plan.here == here::ask_coordinator) {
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
