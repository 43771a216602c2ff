// Administration: MONITOR, WAIT, SHUTDOWN, checkpoints under the names of Redis's saves, TIME.
//
// SAVE, BGSAVE and BGREWRITEAOF all mean a checkpoint: the log alone already makes every answered
// write durable, a checkpoint makes the log shorter. LASTSAVE is when the last one ended.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>
#include <string>

#include "base/log.h"
#include "base/text/plain_text.h"
#include "options/redis_settings.h"
#include "replica/shard.h"
#include "resp/facts.h"
#include "resp/help.h"
#include "resp/modules.h"
#include "server/commands/checkpoint_wait.h"
#include "server/commands/copy_wait.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/script_run.h"
#include "server/server.h"
#include "server/session.h"

namespace holdfast {
namespace {

void monitor(Call& c) {
  if (c.client.in_multi) return c.fail("ERR MONITOR isn't allowed for DENY BLOCKING client");
  c.client.front.set_monitor(c.client, true);
  c.reply.ok();
}

// --- stopping ---

// What is saved does not depend on SHUTDOWN's words: every answered write is in the log.
void shutdown(CommandContext& c) {
  const auto given = c.args.subspan(1);
  const auto count = [given](std::string_view word) {
    return std::ranges::count_if(given, std::bind_front(equals_ignoring_case, word));
  };
  const auto saves = count("SAVE"), no_saves = count("NOSAVE"), aborts = count("ABORT");
  const auto others = saves + no_saves + count("NOW") + count("FORCE");
  if (aborts + others != std::ssize(given)) return c.fail();
  if ((saves > 0 && no_saves > 0) || (aborts > 0 && others > 0)) return c.fail();
  if (aborts > 0) return c.fail("ERR No shutdown in progress.");
  const bool in_script = c.server.scripting().running != nullptr;
  if (in_script && no_saves == 0) return c.fail(c.server.scripting().running->busy_error());
  // A script's turn never ends: what it wrote is in no entry yet and is gone, as after a crash.
  // What is still being loaded has not changed.
  if ((in_script || c.server.loading() != nullptr) && c.server.hooks().exit_now) {
    c.server.hooks().exit_now();
  }
  if (!c.server.hooks().shutdown) return c.fail("ERR this server cannot be stopped by a client");
  // No reply: the client sees the connection close when the server has ended.
  session_of(c).block(BlockReason::kSave);
  c.server.hooks().shutdown();
}

// --- checkpoints, of all shards that are here ---

constexpr std::string_view kSaveRunning = "ERR Background save already in progress";

// Redis and Valkey begin a dump by naming their version, and `holdfast export` does not.
bool is_dump_of_redis(Disk& disk, const std::string& path) {
  std::array<char, 24> start{};
  const Result<std::unique_ptr<File>> file = disk.open(path, {.read_only = true});
  if (!file.ok()) return path.ends_with(".rdb");  // Only Redis's user may be able to read it.
  if (!file.value()->read_at(0, start).ok()) return false;
  const std::string_view text(start.data(), start.size());
  const bool is_before_versions = text.starts_with("REDIS000");
  return is_before_versions || text.contains("redis-ver") || text.contains("valkey-ver");
}

// A job that used to back up Redis sends a command, and then copies the file that this setting
// names. If Redis's last file stayed in data.dir, the job would seem to succeed for ever. Returns
// false when an error was replied.
bool move_file_of_redis(CommandContext& c, std::string_view setting) {
  Disk* disk = c.server.hooks().disk;
  const Options& options = c.options();
  if (disk == nullptr) return true;
  const auto given = options.redis_settings.find(setting);
  const std::string_view name = given != options.redis_settings.end()
                                    ? std::string_view(given->second)
                                    : find_redis_setting(setting)->initial;
  // Each of several processes has its store in machine-N/node-K.
  const std::string directory = options.data_dir + (options.machine_processes > 1 ? "/../.." : "");
  const std::string path = fmt::format("{}/{}", directory, name);
  if (name.empty() || !disk->exists(path)) return true;
  if (setting == "dbfilename" && !is_dump_of_redis(*disk, path)) return true;
  std::string to = path + ".old";
  while (disk->exists(to)) to += ".old";
  Status moved = disk->rename(path, to);
  if (!moved.ok() && !disk->exists(path)) return true;  // Another process has been quicker.
  if (moved.ok()) moved = disk->sync_directory(directory);
  if (!moved.ok()) {
    c.fail(fmt::format("ERR {} is an old file of Redis and cannot be renamed; move it away: {}",
                       path, moved.message()));
    return false;
  }
  log_warning("renamed an old file of Redis, which is no backup; use `holdfast backup`",
              {{"from", path}, {"to", to}});
  return true;
}

// Who looks for a dump file then is told by CONFIG GET dbfilename, too.
void start_checkpoints(CommandContext& c) {
  log_info("a checkpoint was asked for; it makes no dump file, a backup is a snapshot of the data",
           {{"command", c.command.full_name}, {"directory", c.options().data_dir}});
  for (Shard* shard : c.server.shards().all()) shard->checkpoint().start();
}

void admin_save(CommandContext& c) {
  if (c.server.shards().checkpoint_runs()) return c.fail(kSaveRunning);
  if (move_file_of_redis(c, "dbfilename")) wait_for_checkpoint(c);
}

void background_save(CommandContext& c) {
  const bool schedule = c.argc() == 2 && c.is(1, "SCHEDULE");
  if (c.argc() > 1 && !schedule) return c.fail();
  if (c.server.shards().checkpoint_runs()) return c.fail(kSaveRunning);
  if (!move_file_of_redis(c, "dbfilename")) return;
  start_checkpoints(c);
  c.reply.simple("Background saving started");
}

void rewrite_log(CommandContext& c) {
  if (c.server.shards().checkpoint_runs()) {
    return c.fail("ERR Background append only file rewriting already in progress");
  }
  if (!move_file_of_redis(c, "appenddirname") || !move_file_of_redis(c, "appendfilename")) return;
  start_checkpoints(c);
  c.reply.simple("Background append only file rewriting started");
}

void last_save(CommandContext& c) {
  int64_t finished = 0;  // of the shard that was longest ago
  for (Shard* shard : c.server.shards().all()) {
    const int64_t at = shard->checkpoint().finished_wall_ms();
    finished = finished == 0 ? at : std::min(finished, at);
  }
  c.reply.integer((finished != 0 ? finished : c.server.start_wall_ms()) / 1000);
}

void time_of_day(Call& c) {
  const int64_t now_us = c.client.clients().clock().wall_us();
  c.reply.array(2);
  c.reply.bulk_integer(now_us / 1'000'000);
  c.reply.bulk_integer(now_us % 1'000'000);
}

// --- modules: none can be loaded ---

void module_list(CommandContext& c) {
  const Facts facts{c.reply};
  c.reply.array(std::size(kBuiltInModules));
  for (const BuiltInModule& module : kBuiltInModules) {
    c.reply.map(4);
    facts.text("name", module.name);
    facts.number("ver", module.version);
    facts.text("path", "");
    c.reply.bulk("args");
    c.reply.array(0);
  }
}

void module_load(CommandContext& c) {
  c.fail("ERR MODULE command not allowed: this server has nothing to load modules into");
}

void module_help(Call& c) { subcommand_help_without(c, module_load); }

constexpr uint32_t kModules = kAdmin | kNoScript;

constexpr CommandSpec kModuleSubcommands[] = {
    kServerRows.row("list", 2, kModules, {}, module_list, "4.0.0",
                    "O(N) where N is the number of loaded modules.", "Returns all loaded modules."),
    kServerRows.row("load", -3, kModules | kNoAsyncLoading, {}, module_load, "4.0.0", "O(1)",
                    "Loads a module.", "path [arg [arg ...]]"),
    kServerRows.row("loadex", -3, kModules | kNoAsyncLoading, {}, module_load, "7.0.0", "O(1)",
                    "Loads a module using extended parameters.",
                    "path [CONFIG name value [CONFIG name value ...]] [ARGS args [args ...]]"),
    kServerRows.row("unload", 3, kModules | kNoAsyncLoading, {}, module_load, "4.0.0", "O(1)",
                    "Unloads a module.", "name"),
    kServerRows.help(module_help, "5.0.0"),
};

constexpr uint32_t kSaving = kAdmin | kNoScript | kNoAsyncLoading;

constexpr CommandSpec kAdminCommands[] = {
    kServerRows.row("monitor", 1, kAdmin | kNoScript | kLoading | kStale, {}, monitor, "1.0.0", {},
                    "Listens for all requests received by the server in real-time."),
    kGenericRows.in(kCatConnection)
        .row("wait", 3, kBlocking, {}, wait_for_replicas, "3.0.0", "O(1)",
             "Blocks until the asynchronous replication of all preceding write commands sent "
             "by the connection is completed.",
             "numreplicas timeout"),
    kGenericRows.in(kCatConnection)
        .row("waitaof", 4, kBlocking, {}, wait_for_files, "7.2.0", "O(1)",
             "Blocks until all of the preceding write commands sent by the connection are "
             "written to the append-only file of the master and/or replicas.",
             "numlocal numreplicas timeout"),
    kServerRows.row("shutdown", -1, kAdmin | kNoScript | kLoading | kStale | kNoMulti | kAllowBusy,
                    {}, shutdown, "1.0.0",
                    "O(N) when saving, where N is the total number of keys in all databases when "
                    "saving data, otherwise O(1)",
                    "Synchronously saves the database(s) to disk and shuts down the Redis server.",
                    "[NOSAVE | SAVE] [NOW] [FORCE] [ABORT]"),
    kServerRows.row("save", 1, kSaving | kNoMulti, {}, admin_save, "1.0.0",
                    "O(N) where N is the total number of keys in all databases",
                    "Synchronously saves the database(s) to disk."),
    kServerRows.row("bgsave", -1, kSaving, {}, background_save, "1.0.0", "O(1)",
                    "Asynchronously saves the database(s) to disk.", "[SCHEDULE]"),
    kServerRows.row("bgrewriteaof", 1, kSaving, {}, rewrite_log, "1.0.0", "O(1)",
                    "Asynchronously rewrites the append-only file to disk."),
    kServerRows.in(kCatAdmin | kCatDangerous)
        .row("lastsave", 1, kLoading | kStale | kFast, {}, last_save, "1.0.0", "O(1)",
             "Returns the Unix timestamp of the last successful save to disk."),
    kServerRows.container("module", kModuleSubcommands, "4.0.0",
                          "A container for module commands."),
    kServerRows.row("time", 1, kLoading | kStale | kFast, {}, time_of_day, "2.6.0", "O(1)",
                    "Returns the server time."),
};

}  // namespace

std::span<const CommandSpec> admin_commands() { return kAdminCommands; }

}  // namespace holdfast
