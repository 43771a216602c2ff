// A Lua state as scripts get it: Redis's libraries, no way out, and globals that cannot be changed.
//
// Lua 5.1 as packaged has no read-only tables, so each protected table is an empty one whose
// metatable leads to the real one, and the functions that look past metatables (rawset, next,
// table.insert, ...) are replaced by such as know them. Scripts see the tables as Redis's: they can
// be read and walked through, and a change is "Attempt to modify a readonly table".
//
// The library is linked as liblua5.1-c++: errors are C++ exceptions, destructors run.
// Threads: the reactor's only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/allowance.h"

struct lua_State;

namespace holdfast {

inline constexpr const char* kScriptChunk = "@user_script";  // the name of EVAL's code

// What a state takes, in bytes, and how far the script that runs in it may go.
struct LuaBudget {
  size_t used = 0;
  size_t outside = 0;  // copies of its texts that are kept for the script that runs
  // It gets no more than both of these allow: only where errors are caught (lua_pcall).
  size_t most = SIZE_MAX;
  Allowance allowance;
  // A function of a library makes no longer text.
  size_t longest_text = 1 << 30;
  // The script was stopped or has run out of memory. It cannot catch the error that says so: pcall,
  // xpcall, coroutine.resume and load raise it again. Otherwise it could succeed half done.
  bool ended = false;
  bool exhausted = false;  // It has ended for lack of memory.

  bool covers(size_t bytes) { return bytes + outside <= most && allowance.covers(bytes + outside); }
  // Ends the script if the state may not grow to so many bytes.
  bool grants(size_t bytes) {
    if (covers(bytes)) return true;
    ended = exhausted = true;
    return false;
  }

  static LuaBudget& of(lua_State* lua);
};

// Ends the script by an error unless it may take so many bytes beside those of its state.
void check_memory(lua_State* lua, size_t bytes);

// To be called now and then by functions that may take long: others are served meanwhile, and the
// script may be ended, by an error.
void pause_script(lua_State* lua);

// Makes a state with the libraries; null when there is no memory. `budget` outlives the state.
lua_State* open_sandbox(LuaBudget* budget);

// Compiles text and leaves the function, or the message, on the stack. Compiled code is refused
// like any text that makes no sense: it could do anything. It calls pause_script().
bool load_text(lua_State* lua, std::string_view text, const char* name);

// The table on top of the stack, which is taken, becomes the read-only global `redis` or `server`.
void set_server_globals(lua_State* lua);
// A changeable global of the script's (KEYS, ARGV): the value on top of the stack, which is taken.
void set_script_global(lua_State* lua, const char* name);

// Ends the setting up: all that is global now can be read only, and reading what is not there is an
// error.
void lock_globals(lua_State* lua);
// Puts the read-only globals in place for code compiled from now on, and for the function on top of
// the stack. A script that ran before may have changed both.
void reset_environment(lua_State* lua);
// As math.randomseed does.
void seed_random(lua_State* lua, int32_t seed);

// While a library is loaded scripts see only `redis` or `server`: the table on top of the stack,
// which is taken.
void make_load_globals(lua_State* lua);
void use_load_globals(lua_State* lua, bool on);

// Leaves what is on top of the stack as the error of lua_pcall: a table with `err`, `source` and
// `line`. For lua_pcall's error function.
int describe_error(lua_State* lua);

}  // namespace holdfast
