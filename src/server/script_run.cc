// See script_run.h.
#include "server/script_run.h"

#include <algorithm>

#include "base/assert.h"
#include "base/log.h"
#include "base/reactor/beacon.h"
#include "replica/reads/reads.h"
#include "server/commands/arguments.h"
#include "server/cross_shard/cross_shard_request.h"
#include "server/cross_shard/obstacles.h"
#include "server/server.h"
#include "server/session.h"
#include "server/sync/redis_source.h"

namespace holdfast {
namespace {

// Suspended scripts share this much memory. The oldest does not count, and always goes on.
constexpr uint64_t kMaxSuspendedBytes = 256 << 20;

// The node serves others only while a script waits. So after this time it waits for any reply.
constexpr Duration kMostTurn = 100ms;

constexpr std::string_view kWriteFlagAtReplica =
    "READONLY Can not run script with write flag on readonly replica.";

// What another server has carried out is applied whatever memory.limit is. If the device is full,
// its script is refused as a whole (Session::lack_of_room), so that it can come again.
bool allows_oom(const CommandContext& c, uint32_t flags) {
  return (flags & kScriptAllowOom) != 0 || c.from_source();
}

// Whether the keys are in one slot, which this node serves. A slot that is being given away is not.
bool is_at_node(const Route& route) {
  return !route.crosses_slots && route.shard != nullptr && route.shard->serves() &&
         !route.shard->keyspace().hides(static_cast<SlotId>(route.slot));
}

}  // namespace

bool may_use_other_slots(const Session& session, uint32_t flags) {
  return (flags & kScriptAllowCrossSlotKeys) != 0 ||
         ((flags & kScriptCompat) != 0 && !session.of_gateway());
}

bool may_span_node(const Session& session, Server& server) {
  const ServerHooks& node = server.hooks();
  return !session.of_gateway() && !session.in_multi && node.cluster_map &&
         server.shards().served().size() > 1;
}

bool ScriptRun::admit(CommandContext& c, uint32_t flags, bool read_only_command) {
  const Scripting& all = c.server.scripting();
  if (c.origin.cross_shard != nullptr && !all.over_shards.empty() &&
      all.over_shards_bytes - all.over_shards.front()->noted_bytes_ > kMaxSuspendedBytes) {
    c.origin.cross_shard->fail(kTooManyScripts);
    return refuse(c, kTooManyScripts);
  }
  if ((flags & kScriptCompat) != 0) return true;
  if ((flags & kScriptNoCluster) != 0 && c.server.shards().spreads(c.client.settings.db)) {
    return refuse(c, "ERR Can not run script on cluster, 'no-cluster' flag is set.");
  }
  if ((flags & kScriptNoWrites) != 0) return true;
  if (c.origin.request.as_replica) return refuse(c, kWriteFlagAtReplica);
  const std::string_view no_room =
      c.server.admission().refusal(&c.shard(), allows_oom(c, flags) ? kWrite : kWrite | kDenyOom);
  if (no_room == errors::kOutOfMemory) {
    return refuse(c,
                  "OOM allow-oom flag is not set on the script, can not run it when used memory > "
                  "'maxmemory'");
  }
  if (c.server.follows() && !c.server.source().is_stream(c.origin.source.get())) {
    c.origin.request.nesting.turned_away = true;
    return refuse(c, kWriteFlagAtReplica);
  }
  if (!no_room.empty()) return refuse(c, no_room);
  return !read_only_command ||
         refuse(c, "ERR Can not execute a script with write flag using *_ro command.");
}

bool ScriptRun::may_use_all_keys(const FrontClient& client, const Shards& shards) {
  if (!client.is_gateway()) return true;
  constexpr uint32_t kStride =
      6151;  // It is odd, so it visits every slot, and soon leaves a range.
  for (uint32_t i = 0; i < kSlotCount; ++i) {
    if (shards.serving(static_cast<SlotId>(i * kStride % kSlotCount)) == nullptr) return false;
  }
  return true;
}

ScriptRun* ScriptRun::busy(Server& server) {
  const Scripting& all = server.scripting();
  if (all.running != nullptr) return all.running;
  const MonoTime since = server.clock().mono() - from_ms(server.options().script_busy_ms);
  const auto found = std::ranges::find(all.over_shards, false, &ScriptRun::stopped);
  return found != all.over_shards.end() && (*found)->start_time <= since ? *found : nullptr;
}

ScriptRun::ScriptRun(CommandContext& c, uint32_t flags, bool read_only_command, bool of_eval,
                     std::string_view its_name)
    : context(c),
      name(its_name),
      eval(of_eval),
      start_time(c.server.clock().mono()),
      server_(c.server),
      request_(c.origin.cross_shard),
      ends_at_(c.origin.request.nesting.ends_at),
      db_(c.client.settings.db),
      read_only_((read_only_command && !c.origin.request.as_replica) ||
                 (flags & kScriptNoWrites) != 0),
      allow_oom_(allows_oom(c, flags)),
      any_slot_(may_use_other_slots(session_of(c), flags)) {
  HF_ASSERT(server_.scripting().running == nullptr);
  if (suspends()) {
    name = kept_name_ = its_name;
    const int64_t most_ms = server_.options().cluster_busy_timeout_ms;
    ends_at_ = most_ms == 0 ? MonoTime() : start_time + from_ms(most_ms);
    std::list<ScriptRun*>& all = server_.scripting().over_shards;
    place_ = all.insert(all.end(), this);
  }
  server_.scripting().running = this;
}

ScriptRun::~ScriptRun() {
  if (suspends()) server_.scripting().over_shards.erase(place_);
  server_.scripting().over_shards_bytes -= noted_bytes_;
  context.client.settings.db = db_;
  server_.scripting().running = nullptr;
}

std::string_view ScriptRun::busy_error() const {
  return !eval ? "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN "
                 "NOSAVE."
               : "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN "
                 "NOSAVE.";
}

void ScriptRun::answer(std::string_view user_name, const Command& command,
                       std::span<const std::string_view> args, ReplyWriter& reply) {
  HF_ASSERT(command.has(kAllowBusy));
  const AclUser* user = server_.front().access().acl().find(user_name);
  if (user == nullptr) return reply.error(busy_error());
  if (const AclDecision access = user->check(command, args); !access.allowed()) {
    return reply.error("NOPERM " + acl_denial_text(access, *user, command, args, false));
  }
  CommandContext nested(context, reply, command, args, false);
  command.spec.handler.run(nested);
}

std::string_view ScriptRun::killed_error() const {
  return eval ? "Error running script: Script killed by user with SCRIPT KILL..."
              : "Error running function: Script killed by user with FUNCTION KILL";
}

void ScriptRun::kill() {
  log_warning("script killed", {{"script", name}});
  killed_ = true;
  if (suspends()) request_->fail("ERR " + std::string(killed_error()));
}

bool ScriptRun::stopped() const {
  return suspends() ? request_->stops_script() : context.starts_over();
}

// All spare machines would otherwise draw the same numbers.
std::optional<int32_t> ScriptRun::random_seed() const {
  if (!suspends()) return std::nullopt;
  return static_cast<int32_t>(context.random().next());
}

bool ScriptRun::is_overdue() const {
  return ends_at_ != MonoTime() && server_.clock().mono() >= ends_at_;
}

std::string_view ScriptRun::end_for_time() {
  constexpr std::string_view kUndone =
      "ERR the script ran for longer than cluster.busy_timeout_ms, so it was ended and has changed "
      "nothing: give it less to do at a time";
  constexpr std::string_view kKept =
      "ERR the script ran for longer than cluster.busy_timeout_ms, so it was ended and has changed "
      "no key; what it has done to settings, devices or subscribers remains";
  if (ended_.empty()) {
    begin_long_task();  // Undoing takes time too.
    if (suspends()) request_->fail(kUndone);
    ended_ = suspends() || context.executor.rollback().force() ? kUndone : kKept;
    log_warning("a script is ended, because it has outlasted cluster.busy_timeout_ms",
                {{"script", name}});
  }
  return ended_.substr(std::string_view("ERR ").size());
}

std::string_view ScriptRun::interrupt() {
  if (stopped()) return errors::kScriptRunsAgain;
  if (is_overdue()) return end_for_time();
  if (ends_at_ != MonoTime()) begin_long_task();  // The next look may come late.
  if (server_.options().script_busy_ms == 0) return {};
  if (!busy_) {
    const int64_t took_ms = (server_.clock().mono() - runs_since_) / 1ms;
    if (took_ms < server_.options().script_busy_ms) return {};
    if (context.stands_in()) {  // SCRIPT KILL goes to the primary, so the script must run there.
      context.start_over(CommandContext::Restart::kOverShards);
      return errors::kScriptRunsAgain;
    }
    log_warning("a script runs for long; other clients get BUSY until it ends",
                {{"script", name}, {"ms", took_ms}});
    busy_ = true;
  }
  server_.serve_while_busy(session_of(context));
  return killed_ ? killed_error() : "";
}

const Command* ScriptRun::find_command(std::span<const std::string_view> args) const {
  const Command* command = server_.commands().find(args[0]);
  return command == nullptr ? nullptr : command->called(args);
}

std::optional<bool> ScriptRun::permits(std::span<const std::string_view> args) const {
  const Command* command = find_command(args);
  if (command == nullptr) return {};
  return server_.front().access().check(context.client, *command, args).allowed();
}

// A value that is stored or published is copied once. A search copies each name that it is to
// return several times.
size_t ScriptRun::copies_of(std::span<const std::string_view> args) const {
  constexpr size_t kMostCopies = 6;
  const Command* command = find_command(args);
  return command == nullptr || command->has(kWrite) || command->has(kMayReplicate) ? 1
                                                                                   : kMostCopies;
}

std::string ScriptRun::refusal(const Command& command,
                               std::span<const std::string_view> args) const {
  if (!command.arity_ok(args.size()) || !command.spec.handler) {
    return "Wrong number of args calling Redis command from script";
  }
  if (command.has(kNoScript)) return "This Redis command is not allowed from script";
  const FrontClient& session = context.client;
  if (const AclDecision access = server_.front().access().check(session, command, args);
      !access.allowed()) {
    server_.front().access().record_denial(session, access, AclContext::kLua, command, args);
    return "ACL failure in script: " + acl_denial_text(access, *session.user, command, args, false);
  }
  if ((command.has(kWrite) || command.has(kMayReplicate)) && read_only_) {
    return "Write commands are not allowed from read-only scripts.";
  }
  if (command.has(kWrite) && context.origin.request.as_replica) {
    return "-" + std::string(errors::kFollows);
  }
  const std::string_view no_room = server_.admission().refusal(&context.shard(), flags_of(command));
  return no_room.empty() ? std::string() : "-" + std::string(no_room);
}

// A script that has begun to write is not stopped half way.
uint32_t ScriptRun::flags_of(const Command& command) const {
  return wrote || allow_oom_ ? command.flags & ~kNeedsRoom : command.flags;
}

std::string ScriptRun::refusal_of_keys(const Command& command,
                                       std::span<const std::string_view> args) {
  const Route route = server_.router().route_of_keys(context.client.settings.db, command, args);
  const bool on_all_shards = command.on_all_keys() && route.slot == Route::kNoSlot;
  if (on_all_shards && !may_use_all_keys(context.client, server_.shards())) {
    return "'" + command.full_name +
           "' is not possible in this script, because the keys are on several nodes: send it as "
           "a command of its own";
  }
  if (route.slot == Route::kNoSlot) return {};
  const auto advised = [this](std::string text) {
    if (!context.origin.may_span_shards()) return text;
    return text +
           ", and it has done too much to start over: declare the key, or begin the script with "
           "'#!lua flags=allow-cross-shard-keys'";
  };
  constexpr const char* kOtherSlot =
      "Script attempted to access keys that do not hash to the same slot";
  if (route.crosses_slots) return advised(kOtherSlot);
  const Shard* home = context.origin.request.nesting.home;
  // The router has let the script begin at this copy, even if that is a replica.
  const bool at_replica = !suspends() && context.slot() != Route::kNoSlot &&
                          route.shard == &context.shard() && !route.shard->serves() &&
                          !route.shard->reads().lacks_slot(static_cast<SlotId>(route.slot));
  if (!(at_replica || is_at_node(route)) || (home != nullptr && home != route.shard)) {
    return advised("Script attempted to access a non local key in a cluster node");
  }
  if (suspends()) return {};
  if (context.slot() == Route::kNoSlot) {
    context.bind(static_cast<SlotId>(route.slot), *route.shard);
  } else if (context.slot() != route.slot && !(any_slot_ && &context.shard() == route.shard)) {
    return advised(kOtherSlot);
  }
  return {};
}

// Whether the script has to start over as a request over shards, and can. `refused`: by
// refusal_of_keys(). `had_slot`: before that; a script without keys has not waited for the slot
// that it has just chosen.
bool ScriptRun::reaches_out(const Command& command, std::span<const std::string_view> args,
                            bool refused, bool had_slot) {
  const auto slot = static_cast<SlotId>(context.slot());
  const bool held_up =
      !had_slot && context.slot() != Route::kNoSlot && find_obstacle(context.shard(), {slot, slot});
  if (!refused && !held_up && !uses_unnamed_keys(command, args, context.client.settings.db)) {
    return false;
  }
  if (!may_start_over_for(command, args, refused)) return false;
  return context.executor.rollback().insist() ||
         (!context.origin.request.nesting.changed && context.outer() == nullptr);
}

// For a client of the node itself, the only reason is a key in another of the node's shards.
bool ScriptRun::may_start_over_for(const Command& command, std::span<const std::string_view> args,
                                   bool refused) const {
  const bool may =
      context.origin.may_span_shards() ||
      (refused && any_slot_ && may_span_node(session_of(context), server_) &&
       is_at_node(server_.router().route_of_keys(context.client.settings.db, command, args)));
  return may && can_run_over_shards(command);
}

// Scripts may outgrow the bound together after they were admitted. One is ended only if admit()
// would refuse it now, so that it does not do the same work again and again.
void ScriptRun::note_memory(size_t bytes) {
  if (!suspends()) return;
  Scripting& all = server_.scripting();
  const uint64_t others = all.over_shards_bytes - noted_bytes_;
  const bool grows = bytes > std::exchange(noted_bytes_, bytes);
  all.over_shards_bytes = others + bytes;
  const ScriptRun* oldest = all.over_shards.front();
  if (grows && oldest != this && others - oldest->noted_bytes_ > kMaxSuspendedBytes) {
    request_->fail(kTooManyScripts);
  }
}

void ScriptRun::ran_out_of_memory() {
  if (stopped()) return;
  if (suspends()) return request_->fail("ERR not enough memory: the script has changed nothing");
  context.executor.rollback().insist();
}

std::string ScriptRun::call(std::span<const std::string_view> args, ReplyWriter& reply) {
  if (stopped()) return std::string(errors::kScriptRunsAgain);
  if (is_overdue()) return std::string(end_for_time());
  const Command* command = find_command(args);
  std::string reason =
      command == nullptr ? "Unknown Redis command called from script" : refusal(*command, args);
  if (suspends() && reason.empty() && !session_of(context).of_gateway()) {
    reason = refusal_of_keys(*command, args);
  }
  if (suspends() && reason.empty()) {
    const uint32_t flags = flags_of(*command);
    if (command->has(kWrite)) wrote = true;
    const MonoTime called_at = server_.clock().mono();
    const uint64_t waits = request_->waits_of_scripts();
    const bool goes_on = drops_reply && called_at - runs_since_ < kMostTurn;
    reason = request_->call(context, *command, args, flags, reply, goes_on);
    if (request_->waits_of_scripts() == waits) return reason;
    runs_since_ = server_.clock().mono();
    if (ends_at_ != MonoTime()) ends_at_ += runs_since_ - called_at;
    busy_ = false;
    return reason;
  }
  if (reason.empty() && server_.shards().in_cluster()) {
    const bool had_slot = context.slot() != Route::kNoSlot;
    reason = refusal_of_keys(*command, args);
    if (reaches_out(*command, args, !reason.empty(), had_slot)) {
      context.start_over(CommandContext::Restart::kOverShards);
      return std::string(errors::kScriptRunsAgain);
    }
  }
  if (reason.empty()) {
    if (command->has(kWrite)) wrote = true;
    context.executor.run_nested(context, reply, *command, args, true);
    if (context.restart() != CommandContext::Restart::kPrepared) return {};
    return std::string(errors::kScriptRunsAgain);
  }
  CallStats& calls = server_.stats().calls;
  if (command != nullptr) ++calls.of(*command).rejected;
  calls.count_error(reason.starts_with('-') ? reason.substr(1, reason.find(' ') - 1) : "ERR");
  return reason;
}

}  // namespace holdfast
