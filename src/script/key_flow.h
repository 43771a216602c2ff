// Follows the declared keys through compiled Lua code, to the commands that get them.
//
// The code runs on sets of possible values instead of values, again and again until no set grows.
// A register has a set at each instruction. A table has one for each named field and one for the
// rest, and all tables of one constructor count as one. So do all calls of one function.
//
// F1 Whatever is not followed is *data*, and data is never a declared key.
// F2 A value *escapes* if it gets to where it is not followed, so that it may come back as data. An
//    escaped function may be called at any time with data, and an escaped table may hold data.
//    If KEYS, `redis` or redis.call escapes, nothing is known.
// F3 A key is declared for one call only. So what a function stores in the variables and tables of
//    its library escapes, and in a library no key of an escaped function counts as declared.
// F4 The sandbox lets no script change a global or one of Lua's libraries (lua_sandbox.h).
#pragma once

#include <span>

#include "script/compiled_lua.h"
#include "script/declared_keys.h"

namespace holdfast {

enum class LuaChunk : uint8_t { kScript, kLibrary };

// A script has its answer in `of_all`. That is kAny if `functions` is empty, or takes too long.
LibraryReach follow_keys(std::span<const LuaFunction> functions, LuaChunk chunk,
                         const CommandTable& commands);

}  // namespace holdfast
