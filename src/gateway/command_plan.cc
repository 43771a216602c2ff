// See command_plan.h.
#include "gateway/command_plan.h"

#include <algorithm>
#include <map>

#include "base/assert.h"
#include "gateway/commands/families.h"

namespace holdfast {
namespace {

constexpr CommandPlan split(Merge merge, bool writes, uint8_t step = 1, uint8_t tail = 0) {
  return {.route = CommandRoute::kSplit,
          .merge = merge,
          .key = 1,
          .step = step,
          .tail = tail,
          .writes = writes,
          .here = send_batch,
          .applies = may_batch};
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
  return with(all(merge, writes), &CommandPlan::every_slot);
}
// Replicas answer reads, so they have a part of what is counted or logged.
constexpr CommandPlan every_copy(Merge merge, CommandPlan::Handler here = nullptr) {
  CommandPlan plan = with(all(merge, false), &CommandPlan::every_copy);
  plan.here = here;
  return plan;
}
constexpr CommandPlan once(CommandPlan plan) {
  plan.repeatable = false;
  return plan;
}
constexpr CommandPlan flushes() {
  return with(every_slot(Merge::kOk, true), &CommandPlan::repeatable);
}
constexpr CommandPlan kAnyNode{.route = CommandRoute::kAny, .writes = false};
// Inside MULTI it keeps its order with the changes of users, which the gateway runs.
constexpr CommandPlan kReadsShared{.route = CommandRoute::kAny, .writes = false, .in_multi = false};
// It is about the one node that has all data, if there is such a node.
constexpr CommandPlan kOfPrimary{.route = CommandRoute::kAny, .alone = true, .waits = true};
// It may take long, and may be sent twice: see search_commands.cc.
constexpr CommandPlan kOnIndexOfPrimary{
    .route = CommandRoute::kAny, .alone = true, .waits = true, .writes = false};
constexpr CommandPlan kScans{
    .route = CommandRoute::kScan, .merge = Merge::kScan, .writes = false, .in_multi = false};
constexpr CommandPlan kSaves{.route = CommandRoute::kAll,
                             .merge = Merge::kOk,
                             .alone = true,
                             .waits = true,
                             .writes = false};

constexpr PlanRow kRows[] = {
    {"mget", split(Merge::kGather, false)},
    {"mset", split(Merge::kOk, true, 2)},
    {"del", split(Merge::kSum, true)},
    {"unlink", split(Merge::kSum, true)},
    {"exists", split(Merge::kSum, false)},
    {"touch", split(Merge::kSum, false)},
    {"json.mget", split(Merge::kGather, false, 1, 1)},
    {"json.mset", split(Merge::kOk, true, 3)},

    {"ft._list", every_slot(Merge::kUnion, false)},
    {"ft.tagvals", as(Trait::kChecked, every_slot(Merge::kUnion, false))},

    {"dbsize", as(Trait::kAsksOne, every_slot(Merge::kSum, false))},
    {"keys", as(Trait::kChecked, every_slot(Merge::kConcat, false))},
    {"randomkey", every_slot(Merge::kRandom, false)},
    {"flushall", flushes()},
    {"flushdb", flushes()},
    {"swapdb", all(Merge::kFirst, true)},
    {"bgsave", all(Merge::kFirst, true)},
    {"bgrewriteaof", all(Merge::kFirst, true)},
    {"save", kSaves},
    {"scan", kScans},
    {"script|debug", kAnyNode},
    {"function|load", every_slot(Merge::kFirst, true)},
    {"function|delete", every_slot(Merge::kOk, true)},
    {"function|flush", flushes()},
    {"function|restore", every_slot(Merge::kOk, true)},
    {"function|list", kAnyNode},
    {"function|dump", kAnyNode},
    {"feed|create", every_slot(Merge::kOk, true)},
    {"feed|drop", every_slot(Merge::kSum, true)},
    {"feed|list", every_slot(Merge::kUnion, false)},
    {"publish", {.route = CommandRoute::kAny, .trait = Trait::kPublish}},
    {"spublish", {.route = CommandRoute::kChannel, .key = 1}},
    {"pubsub|channels", all(Merge::kUnion, false)},
    {"pubsub|shardchannels", all(Merge::kUnion, false)},
    {"pubsub|numsub", all(Merge::kSums, false)},
    {"pubsub|shardnumsub", all(Merge::kSums, false)},
    {"pubsub|numpat", all(Merge::kMost, false)},  // a gateway subscribes to a pattern everywhere

    {"wal|list", kAnyNode},
    {"volume|list", kAnyNode},

    {"pfselftest", kAnyNode},
    {"lolwut", kAnyNode},
    {"atomic", kAnyNode},
    {"lastsave", kAnyNode},
    {"module|list", kAnyNode},
    {"acl|getuser", kReadsShared},
    {"acl|dryrun", kReadsShared},
    {"acl|users", all(Merge::kUnion, false)},
    {"acl|list", all(Merge::kUnion, false)},
    {"share|list", kAnyNode},
    {"share|logins", {.route = CommandRoute::kAny, .alone = true, .waits = true, .writes = false}},
    {"notice|list", kAnyNode},
    {"module|load", kAnyNode},
    {"module|loadex", kAnyNode},
    {"module|unload", kAnyNode},
    {"memory|stats", all(Merge::kFigures, false)},
    {"memory|doctor", all(Merge::kTexts, false)},
    {"memory|malloc-stats", all(Merge::kTexts, false)},
    {"memory|purge", all(Merge::kOk, false)},
    {"slowlog|get", every_copy(Merge::kConcat, newest_entries)},
    {"slowlog|traces", all(Merge::kConcat, false)},
    {"slowlog|len", every_copy(Merge::kSum)},
    {"slowlog|reset", every_copy(Merge::kOk)},
    {"commandlog|get", every_copy(Merge::kConcat, newest_entries)},
    {"commandlog|len", every_copy(Merge::kSum)},
    {"commandlog|reset", every_copy(Merge::kOk)},
    {"hotkeys|start", once(every_copy(Merge::kOk))},
    {"hotkeys|stop", every_copy(Merge::kRandom)},
    {"hotkeys|reset", every_copy(Merge::kOk)},
    {"hotkeys|get", every_copy(Merge::kConcat)},
    {"cluster|slot-stats", all(Merge::kConcat, false)},
    {"latency|latest", all(Merge::kConcat, false)},
    {"latency|history", all(Merge::kConcat, false)},
    {"latency|reset", all(Merge::kSum, false)},
    {"latency|doctor", all(Merge::kTexts, false)},
    {"latency|graph", all(Merge::kTexts, false)},
    {"migrate", {.route = CommandRoute::kKeys, .waits = true, .trait = Trait::kOneSlot}},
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
  if (is_one_of(command, {"shard", "node", "view", "coordinator"})) return operator_plan(command);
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
  if (is_one_of(command, {"eval", "eval_ro"})) plan.script = ScriptUse::kText;
  if (is_one_of(command, {"evalsha", "evalsha_ro"})) plan.script = ScriptUse::kBySha;
  if (is_one_of(command, {"fcall", "fcall_ro"})) plan.script = ScriptUse::kFunction;
  // A function is left out, because its variables would show how often it has started over.
  if (!plan.waits && plan.script != ScriptUse::kFunction && !command.has(kNoMulti)) {
    plan.here = send_batch;
    plan.applies = may_batch;
  }
  plan_pop(command, plan);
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
  if (is_one_of(command, {"cluster", "asking"})) return no_cluster_plan();
  if (is_one_of(command,
                {"engine", "oplog", "epoch", "debug", "replicaof", "slaveof", "failover"})) {
    return kOfPrimary;
  }
  if (plan.route == CommandRoute::kHere && plan.every_slot) return kOnIndexOfPrimary;
  if (plan.urgent) plan.in_multi = true;
  if (plan.here == send_batch) plan.here = nullptr;
  const bool merged = plan.merge != Merge::kNone && !plan.waits && !plan.every_copy;
  return merged || (plan.route == CommandRoute::kHere && is_one_of(command, {"wal", "volume"}))
             ? unmerged(plan)
             : plan;
}

// Sets what follows from the rest.
void complete(const Command& command, CommandPlan& plan) {
  const bool is_here = plan.route == CommandRoute::kHere;
  const bool describes_cluster = is_one_of(command, {"cluster", "asking"});
  if (describes_cluster) plan.trait = Trait::kDescribesCluster;
  if (is_one_of(command, {"pubsub"})) plan.trait = Trait::kCountsSubscribers;
  plan.needs_shape = plan.needs_shape || (!is_here && plan.route != CommandRoute::kExec) ||
                     plan.every_slot || describes_cluster;
  plan.needs_map = plan.needs_map || plan.route == CommandRoute::kKeys ||
                   plan.route == CommandRoute::kSplit ||
                   (plan.route == CommandRoute::kOneKey && command.has(kReachesOut));
  // No node sees these commands, and they tell of more than the client's own connection.
  const bool tells_of_server =
      describes_cluster || (command.spec.handler.on_client != nullptr && plan.here == nullptr &&
                            (command.spec.categories & (kCatConnection | kCatTransaction)) == 0);
  // Paused nodes would not answer whether a user may end the pause. They check it when they get it.
  plan.needs_permission = is_here && !plan.urgent &&
                          (plan.needs_permission || tells_of_server || command.has(kAdmin) ||
                           command.has(kPubSub) || (command.spec.categories & kCatDangerous) != 0);
  plan.is_unusual = command.has(kBlocking) || command.has(kPubSub) || describes_cluster ||
                    (is_here && plan.here != nullptr);
  plan.is_direct = plan.goes_by_keys() && command.spec.keys[0].has_keys() && plan.here == nullptr &&
                   plan.script == ScriptUse::kNone && !plan.is_unusual && !plan.alone &&
                   !plan.waits && !command.audited;
}

}  // namespace

CommandPlans::CommandPlans(const CommandTable& commands) : plans_(commands.id_count()) {
  std::map<std::string_view, CommandPlan> rows;
  for (const std::span<const PlanRow> family :
       {std::span<const PlanRow>(kRows), client_plans(), cluster_plans(), connection_plans(),
        info_plans(), script_plans(), search_plans(), sentinel_plans(), shared_plans(),
        subscription_plans(), transaction_plans(), whole_copy_plans()}) {
    for (const auto& [name, plan] : family) {
      HF_ASSERT(commands.find_full(name) != nullptr && rows.emplace(name, plan).second);
    }
  }
  const auto add = [&](const Command& command) {
    const auto row = rows.find(command.full_name);
    CommandPlan plan = row != rows.end() ? row->second : plan_by_row(command);
    if (!command.subcommands.empty() && plan.route == CommandRoute::kRefused) {
      plan.route = CommandRoute::kContainer;
    }
    plans_[command.id] = {plan, for_one_database(command, plan), for_one_server(command, plan)};
    for (CommandPlan& each : plans_[command.id]) complete(command, each);
  };
  for (const auto& command : commands.commands()) {
    add(*command);
    for (const auto& sub : command->subcommands) add(*sub);
  }
}

}  // namespace holdfast
