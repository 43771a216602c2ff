// Compiled Lua 5.1 code, read back from the machine so that it can be analysed.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

struct lua_State;

namespace holdfast {

// The operations have the names and the numbers that lopcodes.h gives them.
// clang-format off
enum class LuaOperation : uint8_t {
  kMove, kLoadK, kLoadBool, kLoadNil, kGetUpval, kGetGlobal, kGetTable, kSetGlobal, kSetUpval,
  kSetTable, kNewTable, kSelf, kAdd, kSub, kMul, kDiv, kMod, kPow, kUnm, kNot, kLen, kConcat, kJmp,
  kEq, kLt, kLe, kTest, kTestSet, kCall, kTailCall, kReturn, kForLoop, kForPrep, kTForLoop,
  kSetList, kClose, kClosure, kVararg,
};
// clang-format on

struct LuaInstruction {
  static constexpr size_t kFirstConstant = 256;  // A smaller operand names a register.

  uint32_t bits;
  int line;

  LuaOperation operation() const { return static_cast<LuaOperation>(bits & 63); }
  size_t a() const { return bits >> 6 & 255; }
  size_t b() const { return bits >> 23; }
  size_t c() const { return bits >> 14 & 511; }
  size_t bx() const { return bits >> 14; }
  // Where this instruction jumps to, if `next` is the place of the one behind it.
  size_t target(size_t next) const { return next + bx() - 131071; }
};

struct LuaFunction {
  int first_line = 0;
  size_t upvalues = 0, parameters = 0, registers = 0;
  bool has_arg_table = false;  // It gets its further arguments in the local table `arg`.
  std::vector<LuaInstruction> code;
  std::vector<std::optional<std::string>> constants;  // Only strings have a value here.
  std::vector<size_t> inner;                          // the places of the functions that it defines
};

// Reads the compiled chunk on top of the stack, and leaves it there. The chunk's own code is the
// first function. The result is empty if the chunk is too large.
std::vector<LuaFunction> read_compiled(lua_State* lua);

}  // namespace holdfast
