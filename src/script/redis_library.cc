// See redis_library.h.
#include "script/redis_library.h"

#include <string>

#include "base/log.h"
#include "base/sha.h"
#include "base/version.h"
#include "script/lua_machine.h"
#include "script/lua_reply.h"
#include "script/lua_stack.h"

namespace holdfast {
namespace {

enum ScriptLogLevel : int { kDebug = 0, kVerbose = 1, kNotice = 2, kWarning = 3 };
enum Propagation : int { kReplNone = 0, kReplLog = 1, kReplReplica = 2 };

int sha1hex(lua_State* lua) {
  if (lua_gettop(lua) != 1) return raise_error(lua, "wrong number of arguments");
  push_text(lua, to_hex(sha1(text_at(lua, 1))));
  return 1;
}

// These two do not raise: what is wrong is the value they give.
bool is_one_string(lua_State* lua) {
  if (lua_gettop(lua) == 1 && lua_type(lua, 1) == LUA_TSTRING) return true;
  push_error(lua, "wrong number or type of arguments");
  return false;
}

int error_reply(lua_State* lua) {
  if (!is_one_string(lua)) return 1;
  if (*lua_tostring(lua, 1) != '-') {
    lua_pushliteral(lua, "-");
    lua_insert(lua, 1);
    lua_concat(lua, 2);
  }
  push_error(lua, lua_tostring(lua, 1));
  return 1;
}

int status_reply(lua_State* lua) {
  if (!is_one_string(lua)) return 1;
  lua_createtable(lua, 0, 1);
  lua_pushvalue(lua, 1);
  lua_setfield(lua, -2, "ok");
  return 1;
}

int log(lua_State* lua) {
  const int count = lua_gettop(lua);
  if (count < 2) return raise_error(lua, "redis.log() requires two arguments or more.");
  if (lua_isnumber(lua, 1) == 0) {
    return raise_error(lua, "First argument must be a number (log level).");
  }
  const auto level = static_cast<int>(lua_tonumber(lua, 1));
  if (level < kDebug || level > kWarning) return raise_error(lua, "Invalid debug level.");
  constexpr size_t kMostLineBytes = 1 << 20;
  std::string text;
  for (int i = 2; i <= count && text.size() < kMostLineBytes; ++i) {
    const std::string_view part = text_at(lua, i);
    if (part.data() == nullptr) continue;
    if (i > 2) text.push_back(' ');
    text.append(part.substr(0, kMostLineBytes - text.size()));
  }
  switch (level) {
    case kDebug:
    case kVerbose:
      log_debug("script", {{"text", text}});
      break;
    case kNotice:
      log_info("script", {{"text", text}});
      break;
    default:
      log_warning("script", {{"text", text}});
  }
  return 0;
}

// There is no debugger to stop in.
int breakpoint(lua_State* lua) {
  lua_pushboolean(lua, 0);
  return 1;
}

int debug(lua_State*) { return 0; }

// Effects are what is replicated, whatever a script asks for.
int replicate_commands(lua_State* lua) {
  lua_pushboolean(lua, 1);
  return 1;
}

void set_number(lua_State* lua, const char* name, int value) {
  lua_pushinteger(lua, value);
  lua_setfield(lua, -2, name);
}

// "7.4.0" is 0x00070400.
int version_number(std::string_view version) {
  int number = 0, part = 0;
  for (const char c : version) {
    if (c == '.') {
      number = (number << 8) | part;
      part = 0;
    } else {
      part = part * 10 + (c - '0');
    }
  }
  return (number << 8) | part;
}

}  // namespace

LuaMachine& RedisLibrary::machine_of(lua_State* lua) {
  return *static_cast<LuaMachine*>(lua_touserdata(lua, lua_upvalueindex(1)));
}

int RedisLibrary::call(lua_State* lua) { return machine_of(lua).call_command(lua, true); }
int RedisLibrary::pcall(lua_State* lua) { return machine_of(lua).call_command(lua, false); }

int RedisLibrary::set_protocol(lua_State* lua) {
  LuaMachine& machine = machine_of(lua);
  if (machine.host_ == nullptr) {
    return raise_error(lua, "redis.setresp can only be called inside a script invocation");
  }
  if (lua_gettop(lua) != 1) return raise_error(lua, "redis.setresp() requires one argument.");
  const auto protocol = static_cast<int>(lua_tonumber(lua, 1));
  if (protocol != 2 && protocol != 3) return raise_error(lua, "RESP version must be 2 or 3.");
  machine.reply_.set_protocol(protocol);
  return 0;
}

int RedisLibrary::set_replication(lua_State* lua) {
  if (machine_of(lua).host_ == nullptr) {
    return raise_error(lua, "redis.set_repl can only be called inside a script invocation");
  }
  if (lua_gettop(lua) != 1) return raise_error(lua, "redis.set_repl() requires one argument.");
  const auto flags = static_cast<int>(lua_tonumber(lua, 1));
  if ((flags & ~(kReplLog | kReplReplica)) != 0) {
    return raise_error(
        lua, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
  }
  // Durability is not a script's to give up: every effect is logged and replicated.
  return 0;
}

int RedisLibrary::acl_check_command(lua_State* lua) {
  LuaMachine& machine = machine_of(lua);
  if (machine.host_ == nullptr) {
    return raise_error(lua, "redis.acl_check_cmd can only be called inside a script invocation");
  }
  if (!machine.take_arguments(lua)) return lua_error(lua);
  const std::optional<bool> allowed = machine.host_->permits(machine.args_);
  if (!allowed) return raise_error(lua, "Invalid command passed to redis.acl_check_cmd()");
  lua_pushboolean(lua, *allowed ? 1 : 0);
  return 1;
}

void RedisLibrary::fill(LuaMachine& machine) {
  lua_State* lua = machine.lua();
  constexpr luaL_Reg kOfMachine[] = {{"call", call},
                                     {"pcall", pcall},
                                     {"setresp", set_protocol},
                                     {"set_repl", set_replication},
                                     {"acl_check_cmd", acl_check_command}};
  for (const luaL_Reg& row : kOfMachine) {
    lua_pushlightuserdata(lua, &machine);
    lua_pushcclosure(lua, row.func, 1);
    lua_setfield(lua, -2, row.name);
  }
  set_function(lua, "sha1hex", sha1hex);
  set_function(lua, "error_reply", error_reply);
  set_function(lua, "status_reply", status_reply);
  set_number(lua, "REPL_NONE", kReplNone);
  set_number(lua, "REPL_AOF", kReplLog);
  set_number(lua, "REPL_SLAVE", kReplReplica);
  set_number(lua, "REPL_REPLICA", kReplReplica);
  set_number(lua, "REPL_ALL", kReplLog | kReplReplica);
  fill_for_loading(machine);
}

void RedisLibrary::fill_for_loading(LuaMachine& machine) {
  lua_State* lua = machine.lua();
  set_function(lua, "log", log);
  set_number(lua, "LOG_DEBUG", kDebug);
  set_number(lua, "LOG_VERBOSE", kVerbose);
  set_number(lua, "LOG_NOTICE", kNotice);
  set_number(lua, "LOG_WARNING", kWarning);
  set_number(lua, "REDIS_VERSION_NUM", version_number(kRedisVersion));
  set_text(lua, "REDIS_VERSION", kRedisVersion);
}

void RedisLibrary::add_eval_functions(LuaMachine& machine) {
  machine.add_function("breakpoint", breakpoint);
  machine.add_function("debug", debug);
  machine.add_function("replicate_commands", replicate_commands);
}

}  // namespace holdfast
