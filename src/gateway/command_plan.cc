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
constexpr CommandPlan split(Merge merge, bool writes, uint8_t step = 1, uint8_t tail = 0) {
  return {.route = CommandRoute::kSplit,
          .merge = merge,
          .key = 1,
          .step = step,
          .tail = tail,
          .writes = writes};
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
constexpr CommandPlan once(CommandPlan plan) {
  plan.repeatable = false;
  return plan;
}
constexpr CommandPlan flushes() {
  CommandPlan plan = every_slot(Merge::kOk, true);
  plan.repeatable = true;
  return plan;
}
constexpr CommandPlan on_index(Here handler, bool writes) {
  CommandPlan plan = own(handler, true);
  plan.every_slot = true;
  plan.writes = writes;
  return plan;
}
constexpr CommandPlan kAnyNode{.route = CommandRoute::kAny, .writes = false};
// Inside MULTI it keeps its order with the changes of users, which the gateway runs.
constexpr CommandPlan kReadsShared{.route = CommandRoute::kAny, .writes = false, .in_multi = false};
constexpr CommandPlan kOperates = own(here::operate, true);
constexpr CommandPlan kShares = own(here::share, true);
// It is about the one node that has all data, if there is such a node.
constexpr CommandPlan kOfPrimary{.route = CommandRoute::kAny, .alone = true, .waits = true};
// It may take long, and may be sent twice: see search_commands.cc.
constexpr CommandPlan kOnIndexOfPrimary{
    .route = CommandRoute::kAny, .alone = true, .waits = true, .writes = false};
constexpr CommandPlan kScans{
    .route = CommandRoute::kScan, .merge = Merge::kScan, .writes = false, .in_multi = false};
// A busy node would not read it behind what makes it busy, so it has a connection of its own.
constexpr CommandPlan urgent(Merge merge) {
  return {.route = CommandRoute::kAll,
          .merge = merge,
          .waits = true,
          .urgent = true,
          .writes = false,
          .in_multi = false};
}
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
    {"json.mget", split(Merge::kGather, false, 1, 1)},
    {"json.mset", split(Merge::kOk, true, 3)},

    {"ft.create", on_index(here::index_create, true)},
    {"ft._createifnx", on_index(here::index_create, true)},
    {"ft.dropindex", on_index(here::index_drop, true)},
    {"ft._dropindexifx", on_index(here::index_drop, true)},
    {"ft.info", on_index(here::index_info, false)},
    {"ft.search", on_index(here::index_search, false)},
    {"ft.aggregate", on_index(here::index_aggregate, false)},
    {"ft._list", every_slot(Merge::kUnion, false)},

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
    {"script|kill", urgent(Merge::kAnyOk)},
    {"function|kill", urgent(Merge::kAnyOk)},
    {"script|load", own(here::script_load, true)},
    {"script|exists", own(here::script_exists, true)},
    {"script|show", own(here::script_show, true)},
    {"script|flush", own(here::script_flush, true)},
    {"script|debug", kAnyNode},
    {"function|load", every_slot(Merge::kFirst, true)},
    {"function|delete", every_slot(Merge::kOk, true)},
    {"function|flush", flushes()},
    {"function|restore", every_slot(Merge::kOk, true)},
    {"function|list", kAnyNode},
    {"function|dump", kAnyNode},
    {"function|stats", urgent(Merge::kLongest)},
    {"feed|create", every_slot(Merge::kOk, true)},
    {"feed|drop", every_slot(Merge::kSum, true)},
    {"feed|list", every_slot(Merge::kUnion, false)},
    {"publish", {.route = CommandRoute::kAny}},
    {"spublish", {.route = CommandRoute::kChannel, .key = 1}},
    {"pubsub|channels", all(Merge::kUnion, false)},
    {"pubsub|shardchannels", all(Merge::kUnion, false)},
    {"pubsub|numsub", all(Merge::kSums, false)},
    {"pubsub|shardnumsub", all(Merge::kSums, false)},
    {"pubsub|numpat", all(Merge::kMost, false)},  // a gateway subscribes to a pattern everywhere

    {"wal|list", kAnyNode},
    {"wal|create", kOperates},
    {"wal|drop", kOperates},
    {"volume|list", kAnyNode},
    {"volume|create", kOperates},
    {"volume|resize", kOperates},
    {"volume|drop", kOperates},

    {"pfselftest", kAnyNode},
    {"lolwut", kAnyNode},
    {"atomic", kAnyNode},
    {"lastsave", kAnyNode},
    {"module|list", kAnyNode},
    {"acl|getuser", kReadsShared},
    {"acl|dryrun", kReadsShared},
    {"acl|users", all(Merge::kUnion, false)},
    {"acl|list", all(Merge::kUnion, false)},
    {"acl|log", own(here::acl_log, true)},
    {"acl|setuser", kShares},
    {"acl|deluser", kShares},
    {"acl|load", kShares},
    {"acl|save", own(here::save_shared, true)},
    {"share|acl", kShares},
    {"share|config", kShares},
    {"share|drop", kShares},
    {"share|list", kAnyNode},
    {"module|load", kAnyNode},
    {"module|loadex", kAnyNode},
    {"module|unload", kAnyNode},
    {"shutdown", own(here::shutdown, true)},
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
    {"hotkeys|start", once(all(Merge::kOk, false))},
    {"hotkeys|stop", all(Merge::kRandom, false)},
    {"hotkeys|reset", all(Merge::kOk, false)},
    {"hotkeys|get", all(Merge::kConcat, false)},
    {"cluster|slot-stats", all(Merge::kConcat, false)},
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
    {"role", own(here::role)},
    {"client|tracking", own(here::client_tracking, true)},
    {"client|list", own(here::client_list, true)},
    {"client|kill", own(here::client_kill, true)},
    {"client|unblock", own(here::client_unblock, true)},
    {"config|get", own(here::config_get)},
    {"config|set", own(here::config_set, true)},
    {"config|rewrite", own(here::save_shared, true)},
    {"config|resetstat", own(here::config_resetstat)},
    {"client|pause", own(here::pause, true)},
    {"client|unpause", own(here::unpause, true)},
    {"monitor", own_or_queued(here::monitor, true)},
    {"cluster|info", own(here::cluster_info)},
    {"cluster|slots", own(here::cluster_slots)},
    {"cluster|shards", own(here::cluster_shards)},
    {"cluster|nodes", own(here::cluster_nodes)},
    {"cluster|keyslot", own(here::cluster_keyslot)},
    {"cluster|myid", own(here::cluster_myid)},
    {"cluster|countkeysinslot", own(here::cluster_of_slot)},
    {"cluster|getkeysinslot", own(here::cluster_of_slot)},
    {"exec", {.route = CommandRoute::kExec}},
    {"discard", own(nullptr, true)},
    {"watch", own(here::watch, true)},
    {"unwatch", own_or_queued(here::unwatch, true)},
    {"subscribe", own(here::subscribe, true)},
    {"psubscribe", own(here::subscribe, true)},
    {"ssubscribe", own_or_queued(here::subscribe, true)},
    {"unsubscribe", own(here::unsubscribe, true)},
    {"punsubscribe", own(here::unsubscribe, true)},
    {"sunsubscribe", own(here::unsubscribe, true)},
    {"wait", own_or_queued(here::wait, true)},
    {"waitaof", own_or_queued(here::wait, true)},
};

// A subcommand goes by the name of its container.
bool is_one_of(const Command& command, std::initializer_list<std::string_view> names) {
  const std::string_view name(command.full_name);
  return command.subcommands.empty() &&
         std::ranges::find(names, name.substr(0, name.find('|'))) != names.end();
}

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
  if (is_one_of(command, {"shard", "node", "view", "coordinator"})) return kOperates;
  if (is_one_of(command, {"await"})) return plan;
  if (is_one_of(command, {"engine"})) {
    plan = kSaves;
    plan.merge = Merge::kByNode;
    plan.in_multi = false;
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
  plan.searches = is_one_of(command, {"lrem", "lpos", "linsert"});
  return plan;
}

// Nothing is split or merged: the command goes to the node of its database as it came.
CommandPlan unmerged(const CommandPlan& plan) {
  return {.route = CommandRoute::kKeys, .alone = plan.alone, .writes = plan.writes};
}

CommandPlan for_one_database(const Command& command, const CommandPlan& plan) {
  return plan.route == CommandRoute::kSplit || command.on_database() ? unmerged(plan) : plan;
}

CommandPlan for_one_server(const Command& command, CommandPlan plan) {
  if (command.spec.handler.on_client != nullptr) return plan;
  if (is_one_of(command, {"cluster", "asking"})) return own_or_queued(here::no_cluster);
  if (is_one_of(command,
                {"engine", "oplog", "epoch", "debug", "replicaof", "slaveof", "failover"})) {
    return kOfPrimary;
  }
  if (plan.route == CommandRoute::kHere && plan.every_slot) return kOnIndexOfPrimary;
  if (plan.urgent) plan.in_multi = true;
  const bool merged = plan.merge != Merge::kNone && !plan.waits;
  return merged || (plan.here == here::operate && is_one_of(command, {"wal", "volume"}))
             ? unmerged(plan)
             : plan;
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
  CommandPlan& plan = plans_[command.id][kSpread];
  plan = row != std::end(kRows) ? row->plan : plan_by_row(command);
  if (!command.subcommands.empty() && plan.route == CommandRoute::kRefused)
    plan.route = CommandRoute::kContainer;
  plans_[command.id][kOneDatabase] = for_one_database(command, plan);
  plans_[command.id][kOneServer] = for_one_server(command, plan);
}

}  // namespace holdfast
