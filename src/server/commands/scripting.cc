// Scripts: EVAL and its variants, SCRIPT.
#include "server/commands/scripting.h"

#include <string>

#include "resp/help.h"
#include "script/scripts.h"
#include "server/commands/arguments.h"
#include "server/commands/families.h"
#include "server/script_run.h"
#include "server/server.h"
#include "server/session.h"

namespace holdfast {

bool script_arguments(CommandContext& c, std::span<const std::string_view>* keys,
                      std::span<const std::string_view>* args, std::string_view no_number) {
  int64_t count;
  if (!c.integer(2, &count, no_number)) return false;
  if (count > static_cast<int64_t>(c.argc()) - 3) {
    return refuse(c, "ERR Number of keys can't be greater than number of args");
  }
  if (count < 0) return refuse(c, "ERR Number of keys can't be negative");
  *keys = c.args.subspan(3, static_cast<size_t>(count));
  *args = c.args.subspan(3 + static_cast<size_t>(count));
  return true;
}

void kill_script(CommandContext& c, bool eval) {
  ScriptRun* running = ScriptRun::busy(c.server);
  if (running == nullptr) return c.fail("NOTBUSY No scripts in execution right now.");
  if (running->wrote && !running->suspends() && !c.executor.rollback().active()) {
    return c.fail(
        "UNKILLABLE Sorry the script already executed write commands against the dataset. You can "
        "either wait the script termination or kill the server in a hard way using the SHUTDOWN "
        "NOSAVE command.");
  }
  if (running->eval != eval) return c.fail(running->busy_error());
  running->kill();
  c.reply.ok();
}

namespace {

constexpr std::string_view kUnknownScript = "NOSCRIPT No matching script. Please use EVAL.";

void run_script(CommandContext& c, const Script& script, std::span<const std::string_view> keys,
                std::span<const std::string_view> args) {
  const bool read_only = c.command.has(kReadonly);
  if (!ScriptRun::admit(c, script.flags, read_only)) return;
  ScriptRun run(c, script.flags, read_only, true, script.sha);
  c.server.scripting().scripts().run(script, {run, keys, args, c.reply});
}

void eval(CommandContext& c) {
  c.show_to_monitors();  // before the commands that it runs
  std::span<const std::string_view> keys, args;
  if (!script_arguments(c, &keys, &args)) return;
  std::string error;
  const Script* script = c.server.scripting().scripts().load(c.args[1], &error);
  if (script == nullptr) return c.fail(error);
  // An old Redis sends its replicas a script's text once, and from then on only its hash.
  if (c.from_source()) c.server.scripting().scripts().pin(*script);
  run_script(c, *script, keys, args);
}

void evalsha(CommandContext& c) {
  c.show_to_monitors();
  if (c.args[1].size() != 40) return c.fail(kUnknownScript);
  std::span<const std::string_view> keys, args;
  if (!script_arguments(c, &keys, &args)) return;
  const Script* script = c.server.scripting().scripts().find(c.args[1]);
  if (script == nullptr) return c.fail(kUnknownScript);
  run_script(c, *script, keys, args);
}

}  // namespace

uint32_t script_flags(Server& server, Shard* shard, const Command& command,
                      std::span<const std::string_view> args) {
  const std::string_view name = command.spec.name;
  if (name.starts_with("evalsha")) {
    const Scripts* known = server.scripting().known_scripts();
    const Script* script = known == nullptr ? nullptr : known->find(args[1]);
    return script == nullptr ? 0 : script->flags;
  }
  if (name.starts_with("eval")) {
    std::string error;
    ScriptHeader header;
    return read_script_header(args[1], &header, &error) ? header.flags : 0;
  }
  if (shard == nullptr) shard = server.shards().first();
  if (shard == nullptr || server.scripting().running != nullptr) return 0;
  Functions& functions = server.scripting().functions(shard->keyspace());
  functions.sync();
  const Function* function = functions.find(args[1]);
  return function == nullptr ? 0 : function->flags;
}

namespace {

// --- SCRIPT ---

void script_load(CommandContext& c) {
  std::string error;
  const Script* script = c.server.scripting().scripts().load(c.args[2], &error);
  if (script == nullptr) return c.fail(error);
  c.server.scripting().scripts().pin(*script);
  c.reply.bulk(script->sha);
}

void exists(CommandContext& c) {
  c.reply.array(c.argc() - 2);
  for (size_t i = 2; i < c.argc(); ++i) {
    c.reply.integer(c.server.scripting().scripts().find(c.args[i]) != nullptr ? 1 : 0);
  }
}

void show(CommandContext& c) {
  const Script* script = c.server.scripting().scripts().find(c.args[2]);
  if (script == nullptr) return c.fail("NOSCRIPT No matching script.");
  c.reply.bulk(script->text);
}

void script_flush(CommandContext& c) {
  if (!flush_mode_argument(c, 2, "ERR SCRIPT FLUSH only support SYNC|ASYNC option")) return;
  c.server.scripting().scripts().flush();
  c.reply.ok();
}

void script_kill(CommandContext& c) { kill_script(c, true); }

void script_debug(CommandContext& c) {
  if (c.is(2, "NO")) return c.reply.ok();
  if (c.is(2, "YES") || c.is(2, "SYNC")) {
    return c.fail("ERR this server has no debugger for scripts");
  }
  c.fail("ERR Use SCRIPT DEBUG YES/SYNC/NO");
}

void script_help(Call& c) {
  reply_help(c,
             {"DEBUG (YES|SYNC|NO)", "    Set the debug mode for subsequent scripts executed.",
              "EXISTS <sha1> [<sha1> ...]",
              "    Return information about the existence of the scripts in the script cache.",
              "FLUSH [ASYNC|SYNC]", "    Flush the Lua scripts cache. Very dangerous on replicas.",
              "    When called without the optional mode argument, the behavior is determined "
              "by the",
              "    lazyfree-lazy-user-flush configuration directive. Valid modes are:",
              "    * ASYNC: Asynchronously flush the scripts cache.",
              "    * SYNC: Synchronously flush the scripts cache.", "KILL",
              "    Kill the currently executing Lua script.", "LOAD <script>",
              "    Load a script into the scripts cache without executing it.", "SHOW <sha1>",
              "    Return the text of a script in the scripts cache."});
}

constexpr std::string_view kRunTime = "Depends on the script that is executed.";

constexpr CommandSpec kScript[] = {
    kScriptingRows.row("debug", 3, kNoScript, {}, script_debug, "3.2.0", "O(1)",
                       "Sets the debug mode of server-side Lua scripts.", "<YES | SYNC | NO>"),
    kScriptingRows.row(
        "exists", -3, kNoScript, {}, exists, "2.6.0",
        "O(N) with N being the number of scripts to check (so checking a single script "
        "is an O(1) operation).",
        "Determines whether server-side Lua scripts exist in the script cache.", "sha1 [sha1 ...]"),
    kScriptingRows.row("flush", -2, kNoScript, {}, script_flush, "2.6.0",
                       "O(N) with N being the number of scripts in cache",
                       "Removes all server-side Lua scripts from the script cache.",
                       "[ASYNC | SYNC]"),
    kScriptingRows.help(script_help, "5.0.0"),
    kScriptingRows.row("kill", 2, kNoScript | kAllowBusy, {}, script_kill, "2.6.0", "O(1)",
                       "Terminates a server-side Lua script during execution."),
    kScriptingRows.row("load", 3, kNoScript | kStale, {}, script_load, "2.6.0",
                       "O(N) with N being the length in bytes of the script body.",
                       "Loads a server-side Lua script to the script cache.", "script"),
    kScriptingRows.row("show", 3, kNoScript | kStale, {}, show, "8.0.0", "O(1)",
                       "Returns the text of a script in the script cache.", "sha1"),
};

constexpr CommandSpec kScriptCommands[] = {
    kScriptingRows.row("eval", -3, kRunsScript | kMayReplicate, {kAnyUse}, eval, "2.6.0", kRunTime,
                       "Executes a server-side Lua script.",
                       "script numkeys [key [key ...]] [arg [arg ...]]"),
    kScriptingRows.row("evalsha", -3, kRunsScript | kMayReplicate, {kAnyUse}, evalsha, "2.6.0",
                       kRunTime, "Executes a server-side Lua script by SHA1 digest.",
                       "sha1 numkeys [key [key ...]] [arg [arg ...]]"),
    kScriptingRows.row("eval_ro", -3, kRunsScript | kReadonly, {kReadUse}, eval, "7.0.0", kRunTime,
                       "Executes a read-only server-side Lua script.",
                       "script numkeys [key [key ...]] [arg [arg ...]]"),
    kScriptingRows.row("evalsha_ro", -3, kRunsScript | kReadonly, {kReadUse}, evalsha, "7.0.0",
                       kRunTime, "Executes a read-only server-side Lua script by SHA1 digest.",
                       "sha1 numkeys [key [key ...]] [arg [arg ...]]"),
    kScriptingRows.container("script", kScript, "2.6.0",
                             "A container for Lua scripts management commands."),
};

}  // namespace

std::span<const CommandSpec> scripting_commands() { return kScriptCommands; }

}  // namespace holdfast
