// See lua_machine.h. The library `redis` is in redis_library.cc.
#include "script/lua_machine.h"

#include <algorithm>
#include <new>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/text/double_text.h"
#include "resp/front_client.h"
#include "script/lua_reply.h"
#include "script/lua_stack.h"
#include "script/redis_library.h"

namespace holdfast {
namespace {

char g_machine_key;  // in the registry: the LuaMachine

constexpr size_t kKeptReplyBytes = 1 << 20;  // a larger reply buffer is given back

// The stack is as high as before when this ends, also by an exception.
class KeptTop {
 public:
  KeptTop(lua_State* lua, int top) : lua_(lua), top_(top) {}
  KeptTop(const KeptTop&) = delete;
  KeptTop& operator=(const KeptTop&) = delete;
  ~KeptTop() { lua_settop(lua_, top_); }

 private:
  lua_State* const lua_;
  const int top_;
};

// Takes back what a command has replied to its script, also after an error of Lua's.
class ReplyTaken {
 public:
  explicit ReplyTaken(Output& output) : output_(output), start_(output.position()) {}
  ReplyTaken(const ReplyTaken&) = delete;
  ReplyTaken& operator=(const ReplyTaken&) = delete;
  ~ReplyTaken() {
    output_.rewind(start_);
    if (output_.allocated_bytes() > kKeptReplyBytes) output_.clear();
  }

 private:
  Output& output_;
  const uint64_t start_;
};

void push_strings(lua_State* lua, std::span<const std::string_view> strings) {
  lua_createtable(lua, static_cast<int>(strings.size()), 0);
  int i = 0;
  for (const std::string_view text : strings) {
    push_text(lua, text);
    lua_rawseti(lua, -2, ++i);
  }
}

constexpr const char* kScriptGlobals[] = {"KEYS", "ARGV"};
constexpr int kHookInstructions = 1000;  // Each may be a slow call of a library.
constexpr int kRunsPerCollection = 50;
constexpr size_t kNumberBytes = kMaxDoubleText;

struct FlagName {
  uint32_t flag;
  std::string_view name;
};
constexpr FlagName kFlagNames[] = {{kScriptNoWrites, "no-writes"},
                                   {kScriptAllowOom, "allow-oom"},
                                   {kScriptAllowStale, "allow-stale"},
                                   {kScriptNoCluster, "no-cluster"},
                                   {kScriptAllowCrossSlotKeys, "allow-cross-slot-keys"},
                                   {kScriptAllowCrossShardKeys, "allow-cross-shard-keys"}};

}  // namespace

std::string_view next_word(std::string_view* text, char separator) {
  const size_t end = text->find(separator);
  const std::string_view word = text->substr(0, end);
  text->remove_prefix(end == std::string_view::npos ? text->size() : end + 1);
  return word;
}

uint32_t script_flag(std::string_view name) {
  for (const FlagName& known : kFlagNames) {
    if (known.name == name) return known.flag;
  }
  return 0;
}

std::vector<std::string_view> script_flag_names(uint32_t flags) {
  std::vector<std::string_view> names;
  for (const FlagName& known : kFlagNames) {
    if ((flags & known.flag) != 0) names.push_back(known.name);
  }
  return names;
}

LuaMachine::LuaMachine(const ScriptLimits& limits) : limits_(limits), lua_(open_sandbox(&budget_)) {
  if (lua_ == nullptr) throw std::bad_alloc();
  lua_pushlightuserdata(lua_, &g_machine_key);
  lua_pushlightuserdata(lua_, this);
  lua_rawset(lua_, LUA_REGISTRYINDEX);
  lua_newtable(lua_);
  RedisLibrary::fill(*this);
  lua_setglobal(lua_, "redis");
}

LuaMachine::~LuaMachine() { lua_close(lua_); }

void LuaMachine::add_function(const char* name, int (*function)(lua_State*)) {
  lua_getglobal(lua_, "redis");
  lua_pushlightuserdata(lua_, this);
  lua_pushcclosure(lua_, function, 1);
  lua_setfield(lua_, -2, name);
  lua_pop(lua_, 1);
}

void LuaMachine::lock() {
  lua_getglobal(lua_, "redis");
  set_server_globals(lua_);
  lock_globals(lua_);
}

bool LuaMachine::compile(std::string_view text, const char* chunk_name) {
  reset_environment(lua_);
  return load_text(lua_, text, chunk_name);
}

// A script that can be suspended has its own copy of whatever the machine keeps for the script that
// runs. The two are exchanged whenever it begins or ceases to run.
class LuaMachine::Thread {
 public:
  // Takes the function on top of the machine's stack.
  Thread(LuaMachine& machine, uint64_t random_seed)
      : machine_(machine.shared_from_this()),
        lua_(lua_newthread(machine.lua_)),
        reference_(luaL_ref(machine.lua_, LUA_REGISTRYINDEX)),
        random_(random_seed) {
    lua_xmove(machine.lua_, lua_, 1);
    lua_createtable(lua_, static_cast<int>(std::size(kScriptGlobals)), 0);
    globals_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
    exchange(lua_);
  }
  ~Thread() {
    lua_settop(lua_, 0);
    exchange(lua_);
    luaL_unref(lua_, LUA_REGISTRYINDEX, globals_);
    luaL_unref(lua_, LUA_REGISTRYINDEX, reference_);
  }
  Thread(const Thread&) = delete;
  Thread& operator=(const Thread&) = delete;

  lua_State* lua() const { return lua_; }

  // Other scripts may run meanwhile. `lua`: this thread, or a coroutine of its script.
  std::string call(lua_State* lua) {
    exchange(lua);
    try {
      std::string refusal = own_.host->call(own_.args, own_.reply);
      exchange(lua);
      return refusal;
    } catch (...) {
      exchange(lua);
      throw;
    }
  }

 private:
  // No limit holds meanwhile, so that this cannot fail half way.
  void exchange(lua_State* lua) {
    LuaBudget& budget = machine_->budget_;
    const LuaBudget leaving = std::exchange(budget, {.used = budget.used, .allowance = {}});
    lua_rawgeti(lua, LUA_REGISTRYINDEX, globals_);
    int place = 0;
    for (const char* name : kScriptGlobals) {
      push_script_global(lua, name);
      lua_rawgeti(lua, -2, ++place);
      set_script_global(lua, name);
      lua_rawseti(lua, -2, place);
    }
    lua_pop(lua, 1);
    budget_.used = budget.used;
    budget = std::exchange(budget_, leaving);
    std::swap(random_, random_state(lua));
    std::swap(run_, machine_->run_);
    std::swap(thread_, machine_->thread_);
  }

  const std::shared_ptr<LuaMachine> machine_;
  lua_State* const lua_;
  const int reference_;
  Run own_;
  // These belong to this script while it is suspended, and otherwise to whoever has let it run.
  uint64_t random_;
  int globals_ = 0;  // a reference to a table of them
  LuaBudget budget_;
  Run* run_ = &own_;
  Thread* thread_ = this;
};

void LuaMachine::run(const ScriptCall& call, bool eval) {
  if (!call.host.suspends()) return run_in(lua_, call, eval);
  const Thread thread(*this, call.host.random_seed());
  run_in(thread.lua(), call, eval);
}

void LuaMachine::run_in(lua_State* lua, const ScriptCall& call, bool eval) {
  Run& run = *run_;
  HF_ASSERT(run.host == nullptr);
  const size_t before = budget_.used;
  run.reply.set_protocol(2);
  reset_environment(lua);
  lua_sethook(lua, hook, LUA_MASKCOUNT, kHookInstructions);
  lua_pushcfunction(lua, describe_error);
  lua_insert(lua, -2);
  const int error_function = lua_gettop(lua) - 1;
  const KeptTop kept(lua, error_function - 1);
  push_strings(lua, call.keys);
  if (eval) set_script_global(lua, "KEYS");
  push_strings(lua, call.args);
  if (eval) set_script_global(lua, "ARGV");
  run.host = &call.host;
  const int status = protected_call(lua, eval ? 0 : 2, 1, error_function);
  lua_sethook(lua, nullptr, 0, 0);
  run.host = nullptr;
  if (++runs_ % kRunsPerCollection == 0) lua_gc(lua, LUA_GCSTEP, kRunsPerCollection);
  if (status != 0) {
    write_error(lua, call.name, &call.reply);
  } else {
    write_value(lua, run.reply.protocol(), &call.reply);
  }
  constexpr size_t kMuch = 4 << 20;
  if (budget_.used < before + kMuch) return;
  // Lua by itself would keep as much until scripts have made more.
  lua_settop(lua, error_function - 1);
  for (const char* strings : kScriptGlobals) {
    if (!eval) break;
    lua_pushnil(lua);
    set_script_global(lua, strings);
  }
  size_t last = 0;
  do {  // each time it halves the buffer in which it joins strings
    last = budget_.used;
    lua_gc(lua, LUA_GCCOLLECT, 0);
  } while (budget_.used < last && budget_.used > before + kMuch);
}

int LuaMachine::protected_call(lua_State* lua, int arguments, int results, int error_function) {
  budget_.most = std::max(budget_.used, limits_.most_bytes);
  budget_.allowance = {budget_.used, limits_.spare_memory};
  budget_.longest_text = limits_.options.resp_max_bulk_bytes;
  const int status = lua_pcall(lua, arguments, results, error_function);
  budget_.most = SIZE_MAX;
  budget_.allowance = {};
  budget_.ended = false;
  // What the script has left behind may take all the memory there is.
  if (std::exchange(budget_.exhausted, false) || status == LUA_ERRMEM) {
    lua_gc(lua, LUA_GCCOLLECT, 0);
  }
  return status;
}

bool LuaMachine::run_alone(int64_t limit_ms) {
  alone_until_ns_ = limits_.clock.mono_ns() + limit_ms * 1'000'000;
  lua_sethook(lua_, hook, LUA_MASKCOUNT, kHookInstructions);
  lua_pushcfunction(lua_, describe_error);
  lua_insert(lua_, -2);
  const int error_function = lua_gettop(lua_) - 1;
  const int status = protected_call(lua_, 0, 0, error_function);
  lua_remove(lua_, error_function);
  lua_sethook(lua_, nullptr, 0, 0);
  alone_until_ns_ = 0;
  return status == 0;
}

// --- the time a script may take ---

void LuaMachine::hook(lua_State* lua, lua_Debug*) {
  push_registered(lua, &g_machine_key);
  auto* machine = static_cast<LuaMachine*>(lua_touserdata(lua, -1));
  lua_pop(lua, 1);
  machine->interrupt(lua);
}

void LuaMachine::interrupt(lua_State* lua) {
  std::string_view error = run_->host == nullptr ? "" : run_->host->interrupt();
  if (alone_until_ns_ != 0 && limits_.clock.mono_ns() >= alone_until_ns_) {
    error = "FUNCTION LOAD timeout";
  }
  if (error.empty()) return;
  budget_.ended = true;
  raise_error(lua, error);
}

// --- redis.call ---

bool LuaMachine::take_arguments(lua_State* lua) {
  const int count = lua_gettop(lua);
  if (count == 0) {
    push_error(lua, "Please specify at least one argument for this redis lib call");
    return false;
  }
  run_->args.resize(static_cast<size_t>(count));
  run_->numbers.resize(run_->args.size() * kNumberBytes);
  for (int i = 0; i < count; ++i) {
    std::string_view& arg = run_->args[static_cast<size_t>(i)];
    switch (lua_type(lua, i + 1)) {
      case LUA_TSTRING:
        arg = text_at(lua, i + 1);
        break;
      case LUA_TNUMBER: {
        // Lua's own conversion would lose digits. Whole numbers are written in full, as commands
        // that count want them.
        char* text = &run_->numbers[static_cast<size_t>(i) * kNumberBytes];
        const lua_Number number = lua_tonumber(lua, i + 1);
        arg = is_integer(number) ? format_int64(static_cast<int64_t>(number), text)
                                 : format_double(number, text);
        break;
      }
      default:
        push_error(lua, "Lua redis lib command arguments must be strings or integers");
        return false;
    }
  }
  return true;
}

int LuaMachine::call_command(lua_State* lua, bool raise) {
  Run& run = *run_;
  if (run.host == nullptr) {
    return raise_error(lua, "redis.call/pcall can only be called inside a script invocation");
  }
  if (!take_arguments(lua)) return raise ? lua_error(lua) : 1;
  const ReplyTaken taken(run.output);
  const std::string reason =
      thread_ != nullptr ? thread_->call(lua) : run.host->call(run.args, run.reply);
  if (!reason.empty()) {
    interrupt(lua);  // The host may have refused because it wants the script to end.
    push_error(lua, reason, true);
    return raise ? lua_error(lua) : 1;
  }
  iovec parts[2];
  std::string_view reply;
  const size_t count = run.output.gather(parts);
  if (count == 1) {
    reply = {static_cast<const char*>(parts[0].iov_base), parts[0].iov_len};
  } else {
    // Large values are shared with the keyspace, and take memory only from here on.
    if (!budget_.grants(budget_.used + run.output.unsent_bytes())) {
      return raise_error(lua, "not enough memory");
    }
    run.joined.clear();
    run.output.copy_to(&run.joined);
    reply = run.joined;
  }
  lua_settop(lua, 0);
  const bool failed = reply.starts_with('-');
  push_reply(lua, reply);
  if (run.joined.capacity() > kKeptReplyBytes) std::string().swap(run.joined);
  return failed && raise ? lua_error(lua) : 1;
}

}  // namespace holdfast
