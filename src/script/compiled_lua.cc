// See compiled_lua.h. The code is found in what lua_dump() writes, which is in the machine's own
// byte order. Lua 5.1 specifies it in ldump.c.
#include "script/compiled_lua.h"

#include <cstring>
#include <lua.hpp>
#include <string_view>
#include <utility>

#include "base/assert.h"

namespace holdfast {
namespace {

static_assert(LUA_VERSION_NUM == 501);

class LuaDump {
 public:
  explicit LuaDump(std::string_view bytes) : rest_(bytes) {}

  std::vector<LuaFunction> read_all() {
    constexpr size_t kHeaderBytes = 12;
    take(kHeaderBytes);
    read_function();
    HF_ASSERT(rest_.empty());
    return std::move(functions_);
  }

 private:
  std::string_view take(size_t bytes) {
    HF_ASSERT(bytes <= rest_.size());
    return std::exchange(rest_, rest_.substr(bytes)).substr(0, bytes);
  }
  template <typename Number>
  Number read() {
    Number number;
    std::memcpy(&number, take(sizeof number).begin(), sizeof number);
    return number;
  }
  std::string_view read_string() {
    const std::string_view with_zero = take(read<size_t>());
    return with_zero.substr(0, with_zero.size() - 1);
  }

  std::optional<std::string> read_constant() {
    const char type = read<char>();
    if (type == LUA_TSTRING) return std::string(read_string());
    if (type == LUA_TBOOLEAN) take(1);
    if (type == LUA_TNUMBER) take(sizeof(lua_Number));
    return std::nullopt;
  }

  // Returns the function's place. Lua's compiler bounds how deep functions nest.
  size_t read_function() {
    constexpr uint8_t kNeedsArg = 4;
    const size_t place = functions_.size();
    functions_.emplace_back();
    LuaFunction function;
    read_string();  // its source
    function.first_line = read<int>();
    read<int>();  // its last line
    function.upvalues = read<uint8_t>();
    function.parameters = read<uint8_t>();
    function.has_arg_table = (read<uint8_t>() & kNeedsArg) != 0;
    function.registers = read<uint8_t>();
    function.code.resize(read<uint32_t>());
    for (LuaInstruction& instruction : function.code) instruction.bits = read<uint32_t>();
    function.constants.resize(read<uint32_t>());
    for (std::optional<std::string>& constant : function.constants) constant = read_constant();
    function.inner.resize(read<uint32_t>());
    for (size_t& inner : function.inner) inner = read_function();
    HF_ASSERT(read<uint32_t>() == function.code.size());
    for (LuaInstruction& instruction : function.code) instruction.line = read<int>();
    for (int left = read<int>(); left > 0; --left) {  // its locals
      read_string();
      take(2 * sizeof(int));
    }
    for (int left = read<int>(); left > 0; --left) read_string();  // the names of its upvalues
    functions_[place] = std::move(function);
    return place;
  }

  std::string_view rest_;
  std::vector<LuaFunction> functions_;
};

}  // namespace

// A dump repeats a variable's name for each function around its use, so it can be a hundred times
// as long as the script.
std::vector<LuaFunction> read_compiled(lua_State* lua) {
  constexpr size_t kMaxDumpBytes = 4 << 20;
  const auto append = [](lua_State*, const void* piece, size_t size, void* to) {
    std::string& bytes = *static_cast<std::string*>(to);
    if (bytes.size() + size > kMaxDumpBytes) return 1;
    bytes.append(static_cast<const char*>(piece), size);
    return 0;
  };
  std::string dump;
  if (lua_dump(lua, append, &dump) != 0) return {};
  return LuaDump(dump).read_all();
}

}  // namespace holdfast
