// guard_libraries(): what the packaged libraries of Lua take on trust, and scripts must not have.
// One call with the right arguments would end the server: by a stack that overflows, a length that
// is negative, or memory without end. Each such function is called through a check; what that
// refuses is an error of the script.
#include <algorithm>
#include <climits>
#include <cmath>
#include <string_view>
#include <unordered_set>
#include <utility>

#include "script/lua_libraries.h"
#include "script/lua_sandbox.h"
#include "script/lua_stack.h"

// The linker leads calls of these functions here (Makefile): cjson's buffer has sizes that are
// ints, and of each table that it writes it asks whether there is stack for it.
// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming)
struct strbuf_t;
extern "C" {
void __real_strbuf_resize(strbuf_t* buffer, int size);
void __wrap_strbuf_resize(strbuf_t* buffer, int size);
int __real_lua_checkstack(lua_State* lua, int slots);
int __wrap_lua_checkstack(lua_State* lua, int slots);
}
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)

namespace holdfast {
namespace {

constexpr size_t kMostText = 1 << 30;  // longer than any value may be

// --- patterns: the matcher calls itself for each part ---

constexpr size_t kMostPatternParts = 10'000;  // about 1 MB of stack

void check_pattern(lua_State* lua) {
  const std::string_view pattern = text_argument(lua, 2);
  if (pattern.size() <= kMostPatternParts) return;
  const auto parts = std::ranges::count_if(pattern, [](char c) {
    return std::string_view("()*+-?%").find(c) != std::string_view::npos;
  });
  if (static_cast<size_t>(parts) > kMostPatternParts) luaL_error(lua, "pattern too complex");
}

// The packaged functions, called without a call of Lua's. They are the same for every state.
struct StringFunctions {
  lua_CFunction find, match, gmatch, gsub, rep;
} g_string;

int guarded_find(lua_State* lua) {
  if (lua_toboolean(lua, 4) == 0) check_pattern(lua);
  return g_string.find(lua);
}
int guarded_match(lua_State* lua) {
  check_pattern(lua);
  return g_string.match(lua);
}
int guarded_gmatch(lua_State* lua) {
  check_pattern(lua);
  return g_string.gmatch(lua);
}
int guarded_gsub(lua_State* lua) {
  check_pattern(lua);
  return g_string.gsub(lua);
}

// Two billion times nothing would take a while, too.
int guarded_rep(lua_State* lua) {
  const size_t size = text_argument(lua, 1).size();
  const int count = luaL_checkint(lua, 2);
  if (size == 0) {
    lua_pushliteral(lua, "");
    return 1;
  }
  if (count > 0 && size > LuaMemory::of(lua).longest_text / static_cast<size_t>(count)) {
    return luaL_error(lua, "resulting string too large");
  }
  return g_string.rep(lua);
}

// --- bit.tohex: the lowest integer has no positive counterpart ---

lua_CFunction g_tohex;

int guarded_tohex(lua_State* lua) {
  if (lua_isnoneornil(lua, 2) == 0) {
    const lua_Number digits = luaL_checknumber(lua, 2);
    if (!(std::fabs(digits) < INT_MAX)) return luaL_argerror(lua, 2, "a number of digits expected");
  }
  return g_tohex(lua);
}

// --- cjson: lengths are ints, six times that of a string included ---

constexpr size_t kMostJsonString = INT_MAX / 6 - 1;

struct JsonFunctions {
  lua_CFunction encode, decode, make;
} g_json;

// The longest string in the value on top of the stack.
size_t longest_string(lua_State* lua, std::unordered_set<const void*>* seen) {
  if (lua_type(lua, -1) == LUA_TSTRING) return lua_objlen(lua, -1);
  if (!lua_istable(lua, -1) || !seen->insert(lua_topointer(lua, -1)).second) return 0;
  luaL_checkstack(lua, 3, "excessive nesting");
  size_t longest = 0;
  lua_pushnil(lua);
  while (lua_next(lua, -2) != 0) {
    longest = std::max(longest, longest_string(lua, seen));
    lua_pop(lua, 1);
  }
  return longest;
}

// A call of cjson's: its buffer does not know for whom it works, and asks here.
class JsonCall {
 public:
  explicit JsonCall(lua_State* lua) : lua_(lua), outer_(std::exchange(current, this)) {}
  JsonCall(const JsonCall&) = delete;
  JsonCall& operator=(const JsonCall&) = delete;
  ~JsonCall() { current = outer_; }

  // For the string that comes next it asks for six times the length, to be sure.
  void check_size(int size) {
    constexpr int kMostInt = INT_MAX / 2;  // it takes up to twice as much, also as an int
    const size_t longest = LuaMemory::of(lua_).longest_text;
    if (size >= 0 && static_cast<size_t>(size) <= longest) return;
    if (size < 0 || size > kMostInt || static_cast<size_t>(size) > longest + 6 * of_string()) {
      luaL_error(lua_, "Cannot serialise, the text becomes too long");
    }
  }

  // A table comes next.
  void count_table() {
    constexpr uint64_t kAtOnce = 20'000;
    if (++tables_ % kAtOnce == 0) pause_script(lua_);
  }

  static JsonCall* current;

 private:
  size_t of_string() {
    std::unordered_set<const void*> seen;
    lua_pushvalue(lua_, 1);
    const size_t longest = longest_string(lua_, &seen);
    lua_pop(lua_, 1);
    return longest;
  }

  lua_State* const lua_;
  JsonCall* const outer_;
  uint64_t tables_ = 0;
};

JsonCall* JsonCall::current = nullptr;

int guarded_encode(lua_State* lua) {
  if (LuaMemory::of(lua).used > kMostJsonString && lua_gettop(lua) == 1) {
    std::unordered_set<const void*> seen;
    if (longest_string(lua, &seen) > kMostJsonString) {
      return luaL_error(lua, "Cannot serialise, a string is too long");
    }
  }
  const JsonCall call(lua);
  return g_json.encode(lua);
}

int guarded_decode(lua_State* lua) {
  if (lua_isstring(lua, 1) != 0 && lua_objlen(lua, 1) > kMostText) {
    return luaL_error(lua, "the text is too long");
  }
  const JsonCall call(lua);
  return g_json.decode(lua);
}

int guarded_new_json(lua_State* lua);

// Puts the check in front of the field of the table on top, and gives what was there. Functions of
// cjson find their settings in an upvalue, which is passed on.
lua_CFunction replace(lua_State* lua, const char* name, lua_CFunction guard) {
  lua_getfield(lua, -1, name);
  const lua_CFunction packaged = lua_tocfunction(lua, -1);
  const bool has_upvalue = lua_getupvalue(lua, -1, 1) != nullptr;
  lua_pushcclosure(lua, guard, has_upvalue ? 1 : 0);
  lua_setfield(lua, -3, name);
  lua_pop(lua, 1);
  return packaged;
}

void guard_json(lua_State* lua) {
  g_json.encode = replace(lua, "encode", guarded_encode);
  g_json.decode = replace(lua, "decode", guarded_decode);
  g_json.make = replace(lua, "new", guarded_new_json);
}

int guarded_new_json(lua_State* lua) {
  const int results = g_json.make(lua);
  guard_json(lua);
  return results;
}

}  // namespace

void guard_libraries(lua_State* lua) {
  lua_getglobal(lua, "string");
  g_string = {.find = replace(lua, "find", guarded_find),
              .match = replace(lua, "match", guarded_match),
              .gmatch = replace(lua, "gmatch", guarded_gmatch),
              .gsub = replace(lua, "gsub", guarded_gsub),
              .rep = replace(lua, "rep", guarded_rep)};
  lua_getfield(lua, -1, "gmatch");
  lua_setfield(lua, -2, "gfind");  // its old name
  lua_getglobal(lua, "bit");
  g_tohex = replace(lua, "tohex", guarded_tohex);
  lua_getglobal(lua, "cjson");
  guard_json(lua);
  lua_pop(lua, 3);
}

}  // namespace holdfast

void __wrap_strbuf_resize(strbuf_t* buffer, int size) {
  holdfast::JsonCall::current->check_size(size);
  __real_strbuf_resize(buffer, size);
}

int __wrap_lua_checkstack(lua_State* lua, int slots) {
  if (holdfast::JsonCall::current != nullptr) holdfast::JsonCall::current->count_table();
  return __real_lua_checkstack(lua, slots);
}
