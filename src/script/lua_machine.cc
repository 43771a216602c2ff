// See lua_machine.h. The library `redis` is in redis_library.cc.
#include "script/lua_machine.h"

#include <algorithm>
#include <new>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/text/double_text.h"
#include "resp/front_client.h"
#include "script/call_sites.h"
#include "script/lua_libraries.h"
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

constexpr int kHookInstructions = 1000;  // or fewer: see note_work()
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

bool LuaMachine::compile(std::string_view text, const char* chunk_name, Code code) {
  reset_environment(lua_);
  begin_alone(5000, code);
  const bool compiled = load_text(lua_, text, chunk_name);
  end_alone();
  if (std::exchange(budget_.ended, false)) {
    HF_ASSERT(!compiled);
    lua_pop(lua_, 1);
    lua_pushliteral(lua_, "it takes more than 5 s: pass data in arguments, and not as code");
  }
  return compiled;
}

void LuaMachine::push_strings(std::span<const std::string_view> strings) {
  lua_createtable(lua_, static_cast<int>(strings.size()), 0);
  int i = 0;
  for (const std::string_view text : strings) {
    push_text(lua_, text);
    lua_rawseti(lua_, -2, ++i);
  }
}

void LuaMachine::run(const ScriptCall& call, bool eval, std::string_view name) {
  HF_ASSERT(host_ == nullptr);
  const size_t before = budget_.used;
  try {
    run_and_reply(call, eval, name);
  } catch (const ReplyTooLong&) {
    clean_up(before, eval);
    throw;
  }
  clean_up(before, eval);
}

void LuaMachine::run_and_reply(const ScriptCall& call, bool eval, std::string_view name) {
  reply_.set_protocol(2);
  reset_environment(lua_);
  const std::optional<int32_t> seed = call.host.random_seed();
  if (seed) seed_random(lua_, *seed);
  lua_sethook(lua_, hook, LUA_MASKCOUNT, kHookInstructions);
  lua_pushcfunction(lua_, describe_error);
  lua_insert(lua_, -2);
  const int error_function = lua_gettop(lua_) - 1;
  const KeptTop kept(lua_, error_function - 1);
  push_strings(call.keys);
  if (eval) set_script_global(lua_, "KEYS");
  push_strings(call.args);
  if (eval) set_script_global(lua_, "ARGV");
  host_ = &call.host;
  sites_ = call.sites;
  const int status = protected_call(eval ? 0 : 2, 1, error_function);
  lua_sethook(lua_, nullptr, 0, 0);
  host_ = nullptr;
  if (++runs_ % kRunsPerCollection == 0) lua_gc(lua_, LUA_GCSTEP, kRunsPerCollection);
  if (status != 0) {
    write_error(lua_, name, &call.reply);
  } else {
    write_value(lua_, reply_.protocol(), call.host, &call.reply);
  }
}

// Lua by itself would keep a script's garbage until others have made as much, or for ever if the
// script has told the collector so.
void LuaMachine::clean_up(size_t before, bool eval) {
  lua_gc(lua_, LUA_GCSETPAUSE, LUAI_GCPAUSE);
  lua_gc(lua_, LUA_GCSETSTEPMUL, LUAI_GCMUL);
  constexpr size_t kMuch = 4 << 20;
  constexpr size_t kMostGrowth = 4;  // A collector that runs stays below this.
  const size_t most = std::min(before, kMostGrowth * collected_bytes_) + kMuch;
  if (budget_.used < most) return;
  forget_json_arrays(lua_);
  for (const char* strings : {"KEYS", "ARGV"}) {
    if (!eval) break;
    lua_pushnil(lua_);
    set_script_global(lua_, strings);
  }
  do {  // each time it halves the buffer in which it joins strings
    collected_bytes_ = budget_.used;
    lua_gc(lua_, LUA_GCCOLLECT, 0);
  } while (budget_.used < collected_bytes_ && budget_.used > most);
  collected_bytes_ = budget_.used;
}

int LuaMachine::protected_call(int arguments, int results, int error_function) {
  budget_.most = std::max(budget_.used, limits_.most_bytes);
  budget_.allowance = {budget_.used, limits_.spare_memory};
  budget_.longest_text = limits_.options.resp_max_bulk_bytes;
  const int status = lua_pcall(lua_, arguments, results, error_function);
  budget_.most = SIZE_MAX;
  budget_.allowance = {};
  budget_.outside = 0;
  budget_.ended = false;
  // What the script has left behind may take all the memory there is.
  if (std::exchange(budget_.exhausted, false) || status == LUA_ERRMEM) {
    if (host_ != nullptr && status != 0) host_->ran_out_of_memory();
    lua_gc(lua_, LUA_GCCOLLECT, 0);
  }
  return status;
}

bool LuaMachine::run_alone(int64_t limit_ms, Code code) {
  begin_alone(limit_ms, code);
  lua_pushcfunction(lua_, describe_error);
  lua_insert(lua_, -2);
  const int error_function = lua_gettop(lua_) - 1;
  const int status = protected_call(0, 0, error_function);
  lua_remove(lua_, error_function);
  end_alone();
  return status == 0;
}

// --- the time a script may take ---

void LuaMachine::begin_alone(int64_t limit_ms, Code code) {
  constexpr int64_t kMostInstructionsPerMs = 2'000'000;
  HF_ASSERT(limit_ms > 0);
  alone_until_ = code == Code::kNew ? limits_.clock.mono() + from_ms(limit_ms) : MonoTime();
  alone_hooks_left_ =
      code == Code::kNew ? 0 : limit_ms * kMostInstructionsPerMs / kHookInstructions;
  lua_sethook(lua_, hook, LUA_MASKCOUNT, kHookInstructions);
}

void LuaMachine::end_alone() {
  lua_sethook(lua_, nullptr, 0, 0);
  alone_until_ = {};
  alone_hooks_left_ = 0;
}

void LuaMachine::hook(lua_State* lua, lua_Debug*) {
  push_registered(lua, &g_machine_key);
  auto* machine = static_cast<LuaMachine*>(lua_touserdata(lua, -1));
  lua_pop(lua, 1);
  lua_sethook(lua, hook, LUA_MASKCOUNT, kHookInstructions);
  machine->interrupt(lua);
}

void LuaMachine::interrupt(lua_State* lua) {
  std::string_view error = host_ == nullptr ? "" : host_->interrupt();
  if (alone_hooks_left_ > 1) --alone_hooks_left_;
  if (alone_hooks_left_ == 1 ||
      (alone_until_ != MonoTime() && limits_.clock.mono() >= alone_until_)) {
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
  args_.resize(static_cast<size_t>(count));
  numbers_.resize(args_.size() * kNumberBytes);
  for (int i = 0; i < count; ++i) {
    std::string_view& arg = args_[static_cast<size_t>(i)];
    switch (lua_type(lua, i + 1)) {
      case LUA_TSTRING:
        arg = text_at(lua, i + 1);
        break;
      case LUA_TNUMBER: {
        // Lua's own conversion would lose digits. Whole numbers are written in full, as commands
        // that count want them.
        char* text = &numbers_[static_cast<size_t>(i) * kNumberBytes];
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
  check_copies_of_arguments(lua);
  return true;
}

// A script can pass one string thousands of times. The largest is free once, because a script may
// take only half of the memory that is left.
void LuaMachine::check_copies_of_arguments(lua_State* lua) {
  constexpr size_t kFewBytes = 64 << 10;
  size_t bytes = 0, largest = 0;
  for (const std::string_view arg : args_) {
    bytes += arg.size();
    largest = std::max(largest, arg.size());
  }
  if (bytes > kFewBytes) check_memory(lua, host_->copies_of(args_) * bytes - largest);
}

int LuaMachine::call_command(lua_State* lua, bool raise) {
  if (host_ == nullptr) {
    return raise_error(lua, "redis.call/pcall can only be called inside a script invocation");
  }
  if (!take_arguments(lua)) return raise ? lua_error(lua) : 1;
  const ReplyTaken taken(output_);
  host_->note_memory(budget_.used);
  // redis.pcall is for calls that are expected to fail, which would make the script start over.
  host_->drops_reply = raise && sites_ != nullptr && sites_->drops_results(lua);
  if (const std::string reason = host_->call(args_, reply_); !reason.empty()) {
    interrupt(lua);  // The host may have refused because it wants the script to end.
    push_error(lua, reason, true);
    return raise ? lua_error(lua) : 1;
  }
  iovec parts[2];
  std::string_view reply;
  std::string joined;  // a reply of more than one chunk
  const size_t count = output_.gather(parts);
  if (count == 1) {
    reply = {static_cast<const char*>(parts[0].iov_base), parts[0].iov_len};
  } else {
    // Large values are shared with the keyspace, and take memory only from here on.
    if (!budget_.grants(budget_.used + output_.unsent_bytes())) {
      return raise_error(lua, "not enough memory");
    }
    joined.reserve(output_.unsent_bytes());
    output_.copy_to(&joined);
    reply = joined;
  }
  lua_settop(lua, 0);
  const bool failed = reply.starts_with('-');
  push_reply(lua, reply);
  return failed && raise ? lua_error(lua) : 1;
}

}  // namespace holdfast
