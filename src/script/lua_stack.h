// Steps on Lua's stack that its C interface needs several calls for.
#pragma once

#include <cstdint>
#include <lua.hpp>
#include <string_view>

namespace holdfast {

// The hook that watches a script's time counts instructions, and one instruction can work on
// megabytes. So the hook runs right after each that reads or makes a long string.
inline void note_work(lua_State* lua, size_t bytes) {
  constexpr size_t kLongBytes = 32 << 10;
  if (bytes >= kLongBytes) [[unlikely]]
    lua_sethook(lua, lua_gethook(lua), LUA_MASKCOUNT, 1);
}

// The string or number at `index`, valid while it is on the stack. Of other values data() is null.
inline std::string_view text_at(lua_State* lua, int index) {
  size_t size = 0;
  const char* text = lua_tolstring(lua, index, &size);
  note_work(lua, size);
  return {text, size};
}

// An argument that must be a string or a number.
inline std::string_view text_argument(lua_State* lua, int index) {
  size_t size = 0;
  const char* text = luaL_checklstring(lua, index, &size);
  note_work(lua, size);
  return {text, size};
}

inline void push_text(lua_State* lua, std::string_view text) {
  lua_pushlstring(lua, text.data(), text.size());
}

// Each sets a field of the table on top.
inline void set_text(lua_State* lua, const char* name, std::string_view text) {
  push_text(lua, text);
  lua_setfield(lua, -2, name);
}
inline void set_function(lua_State* lua, const char* name, lua_CFunction function) {
  lua_pushcfunction(lua, function);
  lua_setfield(lua, -2, name);
}

// Puts `guard` in the place of a C function of the table on top, and returns that function. Its
// upvalue, in which a function of cjson finds its settings, is passed on.
inline lua_CFunction replace_function(lua_State* lua, const char* name, lua_CFunction guard) {
  lua_getfield(lua, -1, name);
  const lua_CFunction packaged = lua_tocfunction(lua, -1);
  const bool has_upvalue = lua_getupvalue(lua, -1, 1) != nullptr;
  lua_pushcclosure(lua, guard, has_upvalue ? 1 : 0);
  lua_setfield(lua, -3, name);
  lua_pop(lua, 1);
  return packaged;
}

// Pushes what the registry has for an address.
inline void push_registered(lua_State* lua, void* key) {
  lua_pushlightuserdata(lua, key);
  lua_rawget(lua, LUA_REGISTRYINDEX);
}

// Whether int64_t holds the number exactly. The cast is defined within its range only.
inline bool is_integer(lua_Number n) {
  return n >= -0x1p63 && n < 0x1p63 && static_cast<lua_Number>(static_cast<int64_t>(n)) == n;
}

}  // namespace holdfast
