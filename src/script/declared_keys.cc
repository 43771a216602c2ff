// See declared_keys.h.
#include "script/declared_keys.h"

#include <algorithm>
#include <lua.hpp>
#include <memory>
#include <vector>

#include "script/compiled_lua.h"
#include "script/key_flow.h"
#include "script/lua_sandbox.h"
#include "store/integer_text.h"

namespace holdfast {
namespace {

// Lua's compiler takes quadratic time for a chain of these words, and a gateway must not stall.
bool is_quick_to_compile(std::string_view text) {
  constexpr size_t kMaxTextBytes = 256 << 10, kMaxJumpWords = 4096;
  if (text.size() > kMaxTextBytes) return false;
  size_t count = 0;
  for (const std::string_view word : {"and", "or", "elseif", "break"}) {
    for (size_t at = text.find(word); at < text.size(); at = text.find(word, at + 1)) ++count;
  }
  return count <= kMaxJumpWords;
}

// Nothing runs in this state, so it needs no libraries. The result is empty after any failure.
std::vector<LuaFunction> compile_to_read(std::string_view text) {
  if (text.starts_with("#!")) text.remove_prefix(std::min(text.find('\n'), text.size()));
  if (!is_quick_to_compile(text)) return {};
  const std::unique_ptr<lua_State, void (*)(lua_State*)> lua(luaL_newstate(), lua_close);
  if (lua == nullptr || !load_text(lua.get(), text, kScriptChunk)) return {};
  return read_compiled(lua.get());
}

// Only the first pair of braces counts, so nothing that is appended changes the slot of such a key.
bool has_hash_tag(std::string_view key) {
  const size_t open = key.find('{'), close = key.find('}', open);
  return close != std::string_view::npos && close > open + 1;
}

}  // namespace

KeyReach LibraryReach::of_function(int first_line) const {
  const auto found = by_line.find(first_line);
  return found == by_line.end() ? of_all : std::max(of_all, found->second);
}

KeyReach reach_of_script(std::string_view script, const CommandTable& commands) {
  return follow_keys(compile_to_read(script), LuaChunk::kScript, commands).of_all;
}

LibraryReach reach_of_library(std::string_view library, const CommandTable& commands) {
  return follow_keys(compile_to_read(library), LuaChunk::kLibrary, commands);
}

bool stays_in_declared_slots(KeyReach reach, std::span<const std::string_view> args) {
  constexpr size_t kFirstKey = 3;
  if (reach != KeyReach::kSuffixed) return reach == KeyReach::kDeclared;
  int64_t count = 0;
  if (args.size() < kFirstKey || !parse_int64(args[2], &count)) return false;
  const auto rest = args.subspan(kFirstKey);
  return count >= 0 && count <= std::ssize(rest) &&
         std::ranges::all_of(rest.first(static_cast<size_t>(count)), has_hash_tag);
}

}  // namespace holdfast
