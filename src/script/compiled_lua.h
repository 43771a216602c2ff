// Compiled Lua 5.1 code, read back from the machine to find its calls (call_sites.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

struct lua_State;

namespace holdfast {

// The operations that call a function, by the numbers that lopcodes.h gives them.
enum class LuaOperation : uint8_t { kCall = 28, kTailCall = 29, kTForLoop = 33 };

struct LuaInstruction {
  uint32_t bits;
  int line;

  LuaOperation operation() const { return static_cast<LuaOperation>(bits & 63); }
  size_t b() const { return bits >> 23; }
  size_t c() const { return bits >> 14 & 511; }
};

// Returns the instructions of the compiled chunk on top of the stack and of all its functions, and
// leaves the chunk there. The result is empty if the chunk is too large.
std::vector<LuaInstruction> read_compiled(lua_State* lua);

}  // namespace holdfast
