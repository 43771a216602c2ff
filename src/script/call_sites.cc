// See call_sites.h.
#include "script/call_sites.h"

#include <lua.hpp>
#include <string_view>
#include <vector>

#include "script/compiled_lua.h"
#include "script/lua_sandbox.h"

namespace holdfast {
namespace {

constexpr int kAnyArguments = -1;  // The last one is a call or "...".

}  // namespace

// The operands B and C of a call are its numbers of arguments and of results, each plus one.
CallSites::CallSites(lua_State* lua) {
  const std::vector<LuaInstruction> code = read_compiled(lua);
  if (code.empty()) return;
  auto& keeping = keeping_.emplace();
  for (const LuaInstruction& instruction : code) {
    const LuaOperation operation = instruction.operation();
    if (operation == LuaOperation::kTForLoop) keeping.emplace(instruction.line, 2);
    if (operation == LuaOperation::kTailCall ||
        (operation == LuaOperation::kCall && instruction.c() != 1)) {
      keeping.emplace(instruction.line, static_cast<int>(instruction.b()) - 1);
    }
  }
}

// A metamethod is called without such an instruction, but with a table, which no command takes.
bool CallSites::drops_results(lua_State* lua) const {
  lua_Debug caller;
  if (!keeping_ || lua_getstack(lua, 1, &caller) == 0 || lua_getinfo(lua, "Sl", &caller) == 0 ||
      std::string_view(caller.source) != kScriptChunk) {
    return false;
  }
  return !keeping_->contains({caller.currentline, lua_gettop(lua)}) &&
         !keeping_->contains({caller.currentline, kAnyArguments});
}

}  // namespace holdfast
