// See compiled_lua.h. The code is found in what lua_dump() writes, which is in the machine's own
// byte order. Lua 5.1 specifies it in ldump.c.
#include "script/compiled_lua.h"

#include <cstring>
#include <lua.hpp>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "base/assert.h"

namespace holdfast {
namespace {

static_assert(LUA_VERSION_NUM == 501);

class LuaDump {
 public:
  explicit LuaDump(std::string_view bytes) : rest_(bytes) {}

  std::vector<LuaInstruction> read_all() {
    constexpr size_t kHeaderBytes = 12;
    take(kHeaderBytes);
    read_function();
    HF_ASSERT(rest_.empty());
    return std::move(code_);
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
  void skip_string() { take(read<size_t>()); }

  void skip_constant() {
    const char type = read<char>();
    if (type == LUA_TSTRING) skip_string();
    if (type == LUA_TBOOLEAN) take(1);
    if (type == LUA_TNUMBER) take(sizeof(lua_Number));
  }

  // Lua's compiler bounds how deep functions nest.
  void read_function() {
    skip_string();              // its source
    take(2 * sizeof(int) + 4);  // its first and last line, and the shape of its frame
    const size_t first = code_.size(), count = read<uint32_t>();
    for (size_t i = 0; i < count; ++i) code_.push_back({read<uint32_t>(), 0});
    for (int left = read<int>(); left > 0; --left) skip_constant();
    for (int left = read<int>(); left > 0; --left) read_function();
    HF_ASSERT(read<uint32_t>() == count);
    for (LuaInstruction& each : std::span(code_).subspan(first, count)) each.line = read<int>();
    for (int left = read<int>(); left > 0; --left) {  // its locals
      skip_string();
      take(2 * sizeof(int));
    }
    for (int left = read<int>(); left > 0; --left) skip_string();  // the names of its upvalues
  }

  std::string_view rest_;
  std::vector<LuaInstruction> code_;
};

}  // namespace

// A dump repeats a variable's name for each function around its use, so it can be a hundred times
// as long as the script.
std::vector<LuaInstruction> read_compiled(lua_State* lua) {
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
