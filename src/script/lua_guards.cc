// guard_libraries(): what the packaged libraries of Lua take on trust, and scripts must not have.
// One call with the right arguments would end the server: by a stack that overflows, a length that
// is negative, or memory without end. Each such function is called through a check; what that
// refuses is an error of the script.
#include <algorithm>
#include <climits>
#include <cmath>
#include <cstdint>
#include <string_view>

#include "script/lua_libraries.h"
#include "script/lua_sandbox.h"
#include "script/lua_stack.h"

namespace holdfast {
namespace {

// --- patterns: the matcher calls itself for each part ---

constexpr size_t kMostPatternParts = 10'000;  // about 1 MB of stack

void check_pattern(lua_State* lua) {
  note_work(lua, lua_objlen(lua, 1));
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
  note_work(lua, lua_objlen(lua, 1));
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
  if (count > 0 && size > LuaBudget::of(lua).longest_text / static_cast<size_t>(count)) {
    return luaL_error(lua, "resulting string too large");
  }
  return g_string.rep(lua);
}

// --- unpack: the packaged one counts its results in an int (CVE-2025-46817) ---

int safe_unpack(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const int64_t first = luaL_optint(lua, 2, 1);
  const int64_t last =
      lua_isnoneornil(lua, 3) ? static_cast<int>(lua_objlen(lua, 1)) : luaL_checkint(lua, 3);
  const int64_t count = std::max<int64_t>(last - first + 1, 0);
  if (count > LUAI_MAXCSTACK || lua_checkstack(lua, static_cast<int>(count)) == 0) {
    return luaL_error(lua, "too many results to unpack");
  }
  for (int64_t i = first; i <= last; ++i) lua_rawgeti(lua, 1, static_cast<int>(i));
  return static_cast<int>(count);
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

}  // namespace

void guard_libraries(lua_State* lua) {
  lua_register(lua, "unpack", safe_unpack);
  lua_getglobal(lua, "string");
  g_string = {.find = replace_function(lua, "find", guarded_find),
              .match = replace_function(lua, "match", guarded_match),
              .gmatch = replace_function(lua, "gmatch", guarded_gmatch),
              .gsub = replace_function(lua, "gsub", guarded_gsub),
              .rep = replace_function(lua, "rep", guarded_rep)};
  lua_getfield(lua, -1, "gmatch");
  lua_setfield(lua, -2, "gfind");  // its old name
  lua_getglobal(lua, "bit");
  g_tohex = replace_function(lua, "tohex", guarded_tohex);
  lua_pop(lua, 2);
}

}  // namespace holdfast
