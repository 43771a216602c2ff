// See functions.h.
#include "script/functions.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <deque>

#include "base/assert.h"
#include "base/log.h"
#include "resp/command_table.h"
#include "resp/protocol/parser.h"
#include "script/lua_reply.h"
#include "script/lua_sandbox.h"
#include "script/lua_stack.h"
#include "script/redis_library.h"

namespace holdfast {
namespace {

constexpr int64_t kLoadLimitMs = 500;
constexpr size_t kCopiesOfName = 3;  // in the function, and as a key of two maps

bool is_name(std::string_view text) {
  return !text.empty() && std::all_of(text.begin(), text.end(), [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '_';
  });
}

// --- redis.register_function ---

bool read_flags(lua_State* lua, uint32_t* flags) {
  for (int i = 1;; ++i) {
    lua_rawgeti(lua, -1, i);
    if (lua_isnil(lua, -1)) break;
    const uint32_t flag = lua_type(lua, -1) == LUA_TSTRING ? script_flag(lua_tostring(lua, -1)) : 0;
    lua_pop(lua, 1);
    if (flag == 0) return false;
    *flags |= flag;
  }
  lua_pop(lua, 1);
  return true;
}

// A copy of the text on top, which counts as the library's memory until it is loaded.
std::string kept_text(lua_State* lua, size_t copies) {
  constexpr size_t kBytesAround = 256;  // the function's places in the maps
  const std::string_view text = text_at(lua, -1);
  const size_t bytes = copies * text.size() + kBytesAround;
  check_memory(lua, bytes);
  LuaBudget::of(lua).outside += bytes;
  return std::string(text);
}

// The named argument on top, which must be a string or a number.
std::string named_text(lua_State* lua, const std::string& name, size_t copies) {
  if (lua_isstring(lua, -1) == 0) {
    raise_error(lua, name + " argument given to redis.register_function must be a string");
  }
  lua_pushvalue(lua, -1);  // turning a number into text must not disturb lua_next
  std::string text = kept_text(lua, copies);
  lua_pop(lua, 1);
  return text;
}

// register_function{function_name=.., callback=.., flags={..}, description=..}
Function described_function(lua_State* lua) {
  Function described;
  constexpr int kCallbackAt = 2;
  bool has_name = false;
  if (!lua_istable(lua, 1)) {
    raise_error(
        lua,
        "calling redis.register_function with a single argument is only applicable to Lua table "
        "(representing named arguments).");
  }
  lua_settop(lua, kCallbackAt);
  lua_pushnil(lua);
  while (lua_next(lua, 1) != 0) {
    if (lua_isstring(lua, -2) == 0) {
      raise_error(lua, "named argument key given to redis.register_function is not a string");
    }
    // A number is no argument; turning it into text would disturb lua_next.
    const std::string_view key = lua_type(lua, -2) == LUA_TSTRING ? lua_tostring(lua, -2) : "";
    if (equals_ignoring_case(key, "function_name")) {
      described.name = named_text(lua, "function_name", kCopiesOfName);
      has_name = true;
    } else if (equals_ignoring_case(key, "description")) {
      described.description = named_text(lua, "description", 1);
    } else if (equals_ignoring_case(key, "callback")) {
      if (!lua_isfunction(lua, -1)) {
        raise_error(lua, "callback argument given to redis.register_function must be a function");
      }
      lua_pushvalue(lua, -1);
      lua_replace(lua, kCallbackAt);
    } else if (equals_ignoring_case(key, "flags")) {
      if (!lua_istable(lua, -1)) {
        raise_error(
            lua,
            "flags argument to redis.register_function must be a table representing function "
            "flags");
      }
      if (!read_flags(lua, &described.flags)) raise_error(lua, "unknown flag given");
    } else {
      raise_error(lua, "unknown argument given to redis.register_function");
    }
    lua_pop(lua, 1);
  }
  if (!has_name) raise_error(lua, "redis.register_function must get a function name argument");
  if (lua_isnil(lua, kCallbackAt)) {
    raise_error(lua, "redis.register_function must get a callback argument");
  }
  lua_pushvalue(lua, kCallbackAt);
  described.function = luaL_ref(lua, LUA_REGISTRYINDEX);
  return described;
}

int register_function(lua_State* lua) {
  auto* functions = static_cast<Functions*>(lua_touserdata(lua, lua_upvalueindex(1)));
  if (!functions->loads()) {
    return raise_error(lua, "redis.register_function can only be called on FUNCTION LOAD command");
  }
  const int count = lua_gettop(lua);
  Function made;
  if (count < 1 || count > 2) {
    return raise_error(lua, "wrong number of arguments to redis.register_function");
  }
  if (count == 1) {
    made = described_function(lua);
  } else {
    if (lua_isstring(lua, 1) == 0) {
      return raise_error(lua, "first argument to redis.register_function must be a string");
    }
    lua_pushvalue(lua, 1);
    made.name = kept_text(lua, kCopiesOfName);
    if (!lua_isfunction(lua, 2)) {
      return raise_error(lua, "second argument to redis.register_function must be a function");
    }
    lua_pushvalue(lua, 2);
    made.function = luaL_ref(lua, LUA_REGISTRYINDEX);
  }
  std::string error;
  const int reference = made.function;
  if (functions->add(std::move(made), &error)) return 0;
  luaL_unref(lua, LUA_REGISTRYINDEX, reference);
  return raise_error(lua, error);
}

}  // namespace

bool read_library_header(std::string_view code, std::string* name, std::string_view* body,
                         std::string* error) {
  if (!code.starts_with("#!")) {
    *error = "ERR Missing library metadata";
    return false;
  }
  const size_t end = code.find('\n');
  std::vector<std::string_view> words;
  std::deque<std::string> unquoted;
  if (end == std::string_view::npos || !split_inline(code.substr(0, end), &words, &unquoted)) {
    *error = "ERR Invalid library metadata";
    return false;
  }
  *body = code.substr(end);
  const std::string_view engine = words[0].substr(2);
  std::optional<std::string_view> given;
  for (const std::string_view word : std::span(words).subspan(1)) {
    if (!lower_case(word.substr(0, 5)).starts_with("name=")) {
      *error = "ERR Invalid metadata value given: " + std::string(word);
      return false;
    }
    if (given) {
      *error = "ERR Invalid metadata value, name argument was given multiple times";
      return false;
    }
    given = word.substr(5);
  }
  if (!given) {
    *error = "ERR Library name was not given";
  } else if (!is_name(*given)) {
    *error =
        "ERR Library names can only contain letters, numbers, or underscores(_) and must be at "
        "least one character long";
  } else if (!equals_ignoring_case(engine, "lua")) {
    *error = "ERR Engine '" + std::string(engine) + "' not found";
  } else {
    *name = *given;
    return true;
  }
  return false;
}

Functions::Functions(const ScriptLimits& limits, const Keyspace& keyspace)
    : limits_(limits), keyspace_(keyspace) {
  make_machine();
}

void Functions::make_machine() {
  machine_ = std::make_unique<LuaMachine>(limits_);
  machine_->lock();
  lua_State* lua = machine_->lua();
  lua_newtable(lua);
  RedisLibrary::fill_for_loading(*machine_);
  lua_pushlightuserdata(lua, this);
  lua_pushcclosure(lua, register_function, 1);
  lua_setfield(lua, -2, "register_function");
  make_load_globals(lua);
}

size_t Functions::code_bytes() const {
  size_t bytes = 0;
  for (const auto& [name, library] : libraries_) bytes += library.code.size();
  return bytes;
}

const Function* Functions::find(std::string_view name) const {
  const auto found = by_name_.find(lower_case(name));
  return found == by_name_.end() ? nullptr : found->second.function;
}

bool Functions::add(Function function, std::string* error) {
  if (!is_name(function.name)) {
    *error =
        "Library names can only contain letters, numbers, or underscores(_) and must be at least "
        "one character long";
    return false;
  }
  if (loading_->functions.contains(function.name)) {
    *error = "Function already exists in the library";
    return false;
  }
  std::string name = function.name;
  loading_->functions.emplace(std::move(name), std::move(function));
  return true;
}

bool Functions::compile(std::string_view code, Library* library, std::string* error) {
  return compile_as(LuaMachine::Code::kNew, code, library, error);
}

bool Functions::compile_as(LuaMachine::Code kind, std::string_view code, Library* library,
                           std::string* error) {
  std::string_view body;
  if (!read_library_header(code, &library->name, &body, error)) return false;
  library->code = code;
  lua_State* lua = machine_->lua();
  if (!machine_->compile(body, "@user_function", kind)) {
    *error = "ERR Error compiling function: " + std::string(lua_tostring(lua, -1));
    lua_pop(lua, 1);
    return false;
  }
  loading_ = library;
  use_load_globals(lua, true);
  const bool loaded = machine_->run_alone(kLoadLimitMs, kind);
  use_load_globals(lua, false);
  loading_ = nullptr;
  if (!loaded) {
    std::string_view why = "execution failure";
    if (lua_istable(lua, -1)) lua_getfield(lua, -1, "err");
    if (lua_isstring(lua, -1) != 0) why = lua_tostring(lua, -1);
    *error = "ERR Error registering functions: " + std::string(why.substr(0, kMostErrorBytes));
    lua_settop(lua, 0);
  } else if (library->functions.empty()) {
    *error = "ERR No functions registered";
  } else {
    return true;
  }
  drop(*library);
  return false;
}

const Function* Functions::clash(const Library& library) const {
  for (const auto& [key, function] : library.functions) {
    const auto other = by_name_.find(lower_case(key));
    if (other != by_name_.end() && other->second.library->name != library.name) return &function;
  }
  return nullptr;
}

void Functions::drop(Library& library) {
  for (const auto& [key, function] : library.functions) {
    luaL_unref(machine_->lua(), LUA_REGISTRYINDEX, function.function);
  }
  library.functions.clear();
}

void Functions::index(const Library& library) {
  for (const auto& [key, function] : library.functions) {
    by_name_[lower_case(key)] = {&library, &function};
  }
}

void Functions::adopt(Library library) {
  forget(library.name);
  std::string name = library.name;
  index(libraries_.emplace(std::move(name), std::move(library)).first->second);
  version_ = keyspace_.catalog().libraries_version();
}

void Functions::forget(const std::string& name) {
  const auto found = libraries_.find(name);
  if (found != libraries_.end()) {
    for (const auto& [key, function] : found->second.functions) by_name_.erase(lower_case(key));
    drop(found->second);
    libraries_.erase(found);
  }
  version_ = keyspace_.catalog().libraries_version();
}

void Functions::forget_all() {
  by_name_.clear();
  libraries_.clear();
  make_machine();
  version_ = keyspace_.catalog().libraries_version();
}

void Functions::forget_adopted() {
  HF_ASSERT(keyspace_.catalog().libraries().empty());
  for (auto& [name, library] : libraries_) drop(library);
  by_name_.clear();
  libraries_.clear();
  lua_gc(machine_->lua(), LUA_GCCOLLECT, 0);
  version_ = keyspace_.catalog().libraries_version();
}

void Functions::sync() {
  if (version_ == keyspace_.catalog().libraries_version()) return;
  forget_all();
  compile_missing();
}

std::string Functions::compile_missing() {
  HF_ASSERT(version_ == keyspace_.catalog().libraries_version());
  std::string missing;
  for (const auto& [name, code] : keyspace_.catalog().libraries()) {
    if (libraries_.contains(name)) continue;
    Library library;
    std::string error;
    if (compile_as(LuaMachine::Code::kAccepted, code, &library, &error)) {
      adopt(std::move(library));
      continue;
    }
    log_error("a library that was loaded before cannot be compiled",
              {{"library", name}, {"reason", error}});
    missing = fmt::format(
        "ERR the library '{}' cannot be compiled now: try again if memory was short, or else "
        "replace or delete it ({})",
        name, error);
  }
  return missing;
}

const Function* Functions::find_to_call(std::string_view name, ReplyWriter& reply) {
  if (const Function* function = find(name)) return function;
  const std::string missing = compile_missing();
  const Function* function = find(name);
  if (function == nullptr) reply.error(missing.empty() ? "ERR Function not found" : missing);
  return function;
}

void Functions::run(const Function& function, const ScriptCall& call) {
  if (!call.host.suspends()) return run_here(function, call);
  const auto make = [this] { return std::make_unique<Functions>(limits_, keyspace_); };
  spares_.lend(make, [&](Functions& spare) {
    spare.sync();
    const Function* own = spare.find_to_call(function.name, call.reply);
    if (own != nullptr) spare.run_here(*own, call);
  });
}

void Functions::run_here(const Function& function, const ScriptCall& call) {
  lua_rawgeti(machine_->lua(), LUA_REGISTRYINDEX, function.function);
  machine_->run(call, false, function.name);
}

}  // namespace holdfast
