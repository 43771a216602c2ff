// Functions: FCALL, FCALL_RO, FUNCTION. Libraries are changed by effects, so they are as durable as
// keys; FLUSHALL leaves them alone, as in Redis.
//
// Every shard keeps libraries of its own, which its replicas have too; a call uses those of the
// shard of its keys. Changes are made to all that serve here, or to none.
#include <optional>
#include <string>
#include <vector>

#include "resp/facts.h"
#include "resp/help.h"
#include "script/functions.h"
#include "server/commands/arguments.h"
#include "server/commands/families.h"
#include "server/commands/scripting.h"
#include "server/commands/within.h"
#include "server/script_run.h"
#include "server/server.h"
#include "server/session.h"
#include "store/glob.h"
#include "store/rdb/rdb_value.h"

namespace holdfast {
namespace {

// The shard's functions, up to date; what they show waits for what it rests on.
Functions& functions_of(CommandContext& c, Shard& shard) {
  c.observe(shard, shard.keyspace().catalog().libraries_at());
  Functions& functions = c.server.scripting().functions(shard.keyspace());
  functions.sync();
  return functions;
}
Functions& functions_of(CommandContext& c) { return functions_of(c, c.shard()); }

void fcall(CommandContext& c) {
  c.show_to_monitors();
  Functions& functions = functions_of(c);
  const Function* function = functions.find_to_call(c.args[1], c.reply);
  if (function == nullptr) return;
  std::span<const std::string_view> keys, args;
  if (!script_arguments(c, &keys, &args, "ERR Bad number of keys provided")) return;
  const bool read_only = c.command.has(kReadonly);
  if (!ScriptRun::admit(c, function->flags, read_only)) return;
  ScriptRun run(c, function->flags, read_only, false, function->name);
  functions.run(*function, {run, keys, args, c.reply});
}

// --- changes ---

// Libraries for one shard, compiled and not in use yet.
struct Compiled {
  Shard* shard;
  Functions* functions;
  std::vector<Library> libraries = {};

  bool is_stored(std::string_view name) const {
    return shard->keyspace().catalog().libraries().contains(name);
  }
  void drop() {
    for (Library& library : libraries) functions->drop(library);
    libraries.clear();
  }
};

void adopt(Compiled& compiled) {
  for (Library& library : compiled.libraries) {
    compiled.shard->emit(Effect::put_library(library_image(library.name, library.code)));
    compiled.functions->adopt(std::move(library));
  }
}

void erase_libraries(Shard& shard) {
  if (shard.keyspace().catalog().libraries().empty()) return;
  shard.emit(Effect::erase_library({}));
}

bool compile_new(std::string_view code, bool replace, Compiled* compiled, std::string* error) {
  Functions& functions = *compiled->functions;
  std::string name;
  std::string_view body;
  if (!read_library_header(code, &name, &body, error)) return false;
  functions.compile_missing();  // Only a compiled library shows which names it has taken.
  if (!replace && compiled->is_stored(name)) {
    *error = "ERR Library '" + name + "' already exists";
    return false;
  }
  Library library;
  if (!compiled->functions->compile(code, &library, error)) return false;
  const Function* clash = functions.clash(library);
  if (clash != nullptr) *error = "ERR Function " + clash->name + " already exists";
  compiled->libraries.push_back(std::move(library));
  return clash == nullptr;
}

void function_load(CommandContext& c) {
  bool replace = false;
  for (size_t i = 2; i + 1 < c.argc(); ++i) {
    if (!c.is(i, "REPLACE")) {
      return c.fail("ERR Unknown option given: " + std::string(c.args[i]));
    }
    replace = true;
  }
  const std::string_view code = c.args[c.argc() - 1];
  std::vector<Compiled> all;
  std::string error;
  const std::optional<Within> within = begin_within(c);
  if (!within) return;
  for (Shard* shard : within->shards) {
    all.push_back({shard, &functions_of(c, *shard)});
    if (compile_new(code, replace, &all.back(), &error)) continue;
    for (Compiled& compiled : all) compiled.drop();
    return c.fail(error);
  }
  const std::string name = all.front().libraries.front().name;
  for (Compiled& compiled : all) adopt(compiled);
  c.reply.bulk(name);
}

void delete_library(CommandContext& c) {
  const std::string name(c.args[2]);
  bool found = false;
  const std::optional<Within> within = begin_within(c);
  if (!within) return;
  for (Shard* shard : within->shards) {
    Functions& functions = functions_of(c, *shard);
    if (!shard->keyspace().catalog().libraries().contains(name)) continue;
    shard->emit(Effect::erase_library(name));
    functions.forget(name);
    found = true;
  }
  if (!found) return c.fail("ERR Library not found");
  c.reply.ok();
}

void function_flush(CommandContext& c) {
  if (!flush_mode_argument(c, 2, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option")) return;
  const std::optional<Within> within = begin_within(c);
  if (!within) return;
  for (Shard* shard : within->shards) {
    Functions& functions = functions_of(c, *shard);
    erase_libraries(*shard);
    functions.forget_all();
  }
  c.reply.ok();
}

// --- looking ---

void reply_function(CommandContext& c, const Function& function) {
  c.reply.map(3);
  Facts{c.reply}.text("name", function.name);
  c.reply.bulk("description");
  if (function.description) {
    c.reply.bulk(*function.description);
  } else {
    c.reply.null();
  }
  c.reply.bulk("flags");
  const std::vector<std::string_view> names = script_flag_names(function.flags);
  c.reply.set(names.size());
  for (const std::string_view name : names) c.reply.simple(name);
}

void reply_library(CommandContext& c, const Library& library, bool with_code) {
  const Facts facts{c.reply};
  c.reply.map(with_code ? 4 : 3);
  facts.text("library_name", library.name);
  facts.text("engine", "LUA");
  c.reply.bulk("functions");
  c.reply.array(library.functions.size());
  for (const auto& [key, function] : library.functions) reply_function(c, function);
  if (with_code) facts.text("library_code", library.code);
}

void function_list(CommandContext& c) {
  bool with_code = false;
  std::optional<std::string_view> pattern;
  for (size_t i = 2; i < c.argc(); ++i) {
    if (!with_code && c.is(i, "WITHCODE")) {
      with_code = true;
    } else if (!pattern && c.is(i, "LIBRARYNAME")) {
      if (++i == c.argc()) return c.fail("ERR library name argument was not given");
      pattern = c.args[i];
    } else {
      return c.fail("ERR Unknown argument " + std::string(c.args[i]));
    }
  }
  Functions& functions = functions_of(c);
  if (const std::string error = functions.compile_missing(); !error.empty()) return c.fail(error);
  std::vector<const Library*> shown;
  for (const auto& [name, library] : functions.libraries()) {
    if (!pattern || glob_match(*pattern, name, GlobCase::kIgnore)) shown.push_back(&library);
  }
  c.reply.array(shown.size());
  for (const Library* library : shown) reply_library(c, *library, with_code);
}

void stats(CommandContext& c) {
  const ScriptRun* running = ScriptRun::busy(c.server);
  const bool function = running != nullptr && !running->eval;
  const Facts facts{c.reply};
  c.reply.map(2);
  c.reply.bulk("running_script");
  if (function) {
    c.reply.map(3);
    facts.text("name", running->name);
    c.reply.bulk("command");
    c.reply.array(running->context.argc());
    for (const std::string_view arg : running->context.args) c.reply.bulk(arg);
    c.reply.bulk("duration_ms");
    c.reply.integer((c.server.clock().mono() - running->start_time) / 1ms);
  } else {
    c.reply.null();
  }
  if (c.server.scripting().running == nullptr) functions_of(c);
  const Functions& functions = c.server.scripting().functions(c.shard().keyspace());
  c.reply.bulk("engines");
  c.reply.map(1);
  c.reply.bulk("LUA");
  c.reply.map(2);
  facts.number("libraries_count", functions.libraries().size());
  facts.number("functions_count", functions.count());
}

void function_kill(CommandContext& c) { kill_script(c, false); }

// --- DUMP, RESTORE: Redis's own form ---

void dump(CommandContext& c) {
  const Catalog& catalog = c.shard().keyspace().catalog();
  c.observe(c.shard(), catalog.libraries_at());
  std::vector<std::string_view> codes;
  for (const auto& [name, code] : catalog.libraries()) codes.push_back(code);
  c.reply.bulk(dump_functions(codes));
}

enum class Policy : uint8_t { kAppend, kReplace, kFlush };

// Compiles all; on an error nothing is changed.
bool compile_all(const std::vector<std::string>& codes, Policy policy, Compiled* compiled,
                 std::string* error) {
  Functions& functions = *compiled->functions;
  if (policy != Policy::kFlush) functions.compile_missing();
  for (const std::string& code : codes) {
    Library library;
    if (!compiled->functions->compile(code, &library, error)) return false;
    const Function* clash = policy == Policy::kFlush ? nullptr : functions.clash(library);
    if (policy == Policy::kAppend && compiled->is_stored(library.name)) {
      *error = "ERR Library " + library.name + " already exists";
    } else if (clash != nullptr) {
      *error = "ERR Function " + clash->name + " already exists";
    }
    compiled->libraries.push_back(std::move(library));
    if (!error->empty()) return false;
  }
  return true;
}

void restore(CommandContext& c) {
  if (c.argc() > 4) return fail_subcommand(c);
  Policy policy = Policy::kAppend;
  if (c.is(3, "REPLACE")) policy = Policy::kReplace;
  if (c.is(3, "FLUSH")) policy = Policy::kFlush;
  if (c.argc() == 4 && policy == Policy::kAppend && !c.is(3, "APPEND")) {
    return c.fail(
        "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
  }
  if (!dump_is_intact(c.args[2])) return c.fail("ERR DUMP payload version or checksum are wrong");
  std::vector<std::string> codes;
  if (!restore_functions(c.args[2], c.options().resp_max_bulk_bytes, &codes)) {
    return c.fail("ERR failed loading functions payload");
  }
  std::vector<Compiled> all;
  std::string error;
  const std::optional<Within> within = begin_within(c);
  if (!within) return;
  for (Shard* shard : within->shards) {
    all.push_back({shard, &functions_of(c, *shard)});
    if (compile_all(codes, policy, &all.back(), &error)) continue;
    for (Compiled& compiled : all) compiled.drop();
    return c.fail(error);
  }
  for (Compiled& compiled : all) {
    if (policy == Policy::kFlush) {
      erase_libraries(*compiled.shard);
      compiled.functions->forget_adopted();
    }
    adopt(compiled);
  }
  c.reply.ok();
}

void function_help(Call& c) {
  reply_help(
      c,
      {"LOAD [REPLACE] <FUNCTION CODE>",
       "    Create a new library with the given library name and code.",
       "DELETE <LIBRARY NAME>",
       "    Delete the given library.",
       "LIST [LIBRARYNAME PATTERN] [WITHCODE]",
       "    Return general information on all the libraries:",
       "    * Library name",
       "    * The engine used to run the Library",
       "    * Library description",
       "    * Functions list",
       "    * Library code (if WITHCODE is given)",
       "    It also possible to get only function that matches a pattern using LIBRARYNAME "
       "argument.",
       "STATS",
       "    Return information about the current function running:",
       "    * Function name",
       "    * Command used to run the function",
       "    * Duration in MS that the function is running",
       "    If no function is running, return nil",
       "    In addition, returns a list of available engines.",
       "KILL",
       "    Kill the current running function.",
       "FLUSH [ASYNC|SYNC]",
       "    Delete all the libraries.",
       "    When called without the optional mode argument, the behavior is determined by the",
       "    lazyfree-lazy-user-flush configuration directive. Valid modes are:",
       "    * ASYNC: Asynchronously flush the libraries.",
       "    * SYNC: Synchronously flush the libraries.",
       "DUMP",
       "    Return a serialized payload representing the current libraries, can be restored using "
       "FUNCTION RESTORE command",
       "RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]",
       "    Restore the libraries represented by the given payload, it is possible to give a "
       "restore policy to",
       "    control how to handle existing libraries (default APPEND):",
       "    * FLUSH: delete all existing libraries.",
       "    * APPEND: appends the restored libraries to the existing libraries. On collision, "
       "abort.",
       "    * REPLACE: appends the restored libraries to the existing libraries, On collision, "
       "replace the old",
       "      libraries with the new libraries (notice that even on this option there is a chance "
       "of failure",
       "      in case of functions name collision with another library)."});
}

constexpr uint32_t kFunctionChange = kWrite | kNoScript;

constexpr CommandSpec kFunction[] = {
    kScriptingRows.row("delete", 3, kFunctionChange, {}, delete_library, "7.0.0", "O(1)",
                       "Deletes a library and its functions.", "library-name"),
    kScriptingRows.row("dump", 2, kNoScript, {}, dump, "7.0.0",
                       "O(N) where N is the number of functions",
                       "Dumps all libraries into a serialized binary payload."),
    kScriptingRows.row("flush", -2, kFunctionChange, {}, function_flush, "7.0.0",
                       "O(N) where N is the number of functions deleted",
                       "Deletes all libraries and functions.", "[ASYNC | SYNC]"),
    kScriptingRows.help(function_help, "7.0.0"),
    kScriptingRows.row("kill", 2, kNoScript | kAllowBusy, {}, function_kill, "7.0.0", "O(1)",
                       "Terminates a function during execution."),
    kScriptingRows.row("list", -2, kNoScript, {}, function_list, "7.0.0",
                       "O(N) where N is the number of functions",
                       "Returns information about all libraries.",
                       "[LIBRARYNAME library-name-pattern] [WITHCODE]"),
    kScriptingRows.row("load", -3, kFunctionChange | kDenyOom, {}, function_load, "7.0.0",
                       "O(1) (considering compilation time is redundant)", "Creates a library.",
                       "[REPLACE] function-code"),
    kScriptingRows.row("restore", -3, kFunctionChange | kDenyOom, {}, restore, "7.0.0",
                       "O(N) where N is the number of functions on the payload",
                       "Restores all libraries from a payload.",
                       "serialized-value [FLUSH | APPEND | REPLACE]"),
    kScriptingRows.row("stats", 2, kNoScript | kAllowBusy, {}, stats, "7.0.0", "O(1)",
                       "Returns information about a function during execution."),
};

constexpr CommandSpec kFunctionCommands[] = {
    kScriptingRows.row("fcall", -3, kRunsScript | kMayReplicate, {kAnyUse}, fcall, "7.0.0",
                       "Depends on the function that is executed.", "Invokes a function.",
                       "function numkeys [key [key ...]] [arg [arg ...]]"),
    kScriptingRows.row("fcall_ro", -3, kRunsScript | kReadonly, {kReadUse}, fcall, "7.0.0",
                       "Depends on the function that is executed.", "Invokes a read-only function.",
                       "function numkeys [key [key ...]] [arg [arg ...]]"),
    kScriptingRows.container("function", kFunction, "7.0.0", "A container for function commands."),
};

}  // namespace

std::span<const CommandSpec> function_commands() { return kFunctionCommands; }

}  // namespace holdfast
