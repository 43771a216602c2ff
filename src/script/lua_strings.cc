// See lua_strings.h.
#include "script/lua_strings.h"

#include <xxhash.h>

#include <algorithm>
#include <cstdint>
#include <span>
#include <string_view>
#include <utility>

#include "base/assert.h"
#include "script/lua_stack.h"

namespace holdfast {

static_assert(std::string_view(LUA_RELEASE) == "Lua 5.1.5");

// What Lua keeps in front of a string's bytes.
struct InternedString {
  InternedString* next;  // in its chain
  uint8_t type, colours, keyword;
  uint32_t hash;
  size_t size;

  std::string_view text() const { return {reinterpret_cast<const char*>(this + 1), size}; }
};

// These are Lua's function luaS_newlstr, and what the linker puts in its place.
InternedString* packaged_intern(lua_State* lua, const char* bytes,
                                size_t size) asm("__real__Z12luaS_newlstrP9lua_StatePKcm");
InternedString* intern_string(lua_State* lua, const char* bytes,
                              size_t size) asm("__wrap__Z12luaS_newlstrP9lua_StatePKcm");

namespace {

// The collector has two whites, which take turns. A string of the old one is about to be freed.
constexpr uint8_t kBothWhites = 3;

// The beginning of what the threads of a state share.
struct StringTable {
  InternedString** chains;
  uint32_t strings, chain_count;  // There is a power of two of chains.
  lua_Alloc allocate;
  void* budget;
  uint8_t white;

  InternedString*& chain_of(uint32_t hash) const { return chains[hash & (chain_count - 1)]; }
};

StringTable& string_table(lua_State* lua) {
  constexpr size_t kWordsBefore = 4;  // in a thread
  return *reinterpret_cast<StringTable**>(lua)[kWordsBefore];
}

}  // namespace

// The hash has no seed, so that pairs() and cjson give the same order in every process.
InternedString* intern_string(lua_State* lua, const char* bytes, size_t size) {
  constexpr size_t kHashedWhole = 31;  // by Lua itself
  if (size <= kHashedWhole) return packaged_intern(lua, bytes, size);
  note_work(lua, size);
  const StringTable& table = string_table(lua);
  const auto hash = static_cast<uint32_t>(XXH3_64bits(bytes, size));
  for (InternedString* known = table.chain_of(hash); known != nullptr; known = known->next) {
    if (known->hash != hash || known->text() != std::string_view(bytes, size)) continue;
    if ((known->colours & kBothWhites & ~table.white) != 0) known->colours ^= kBothWhites;
    return known;
  }
  // Lua makes the string, and may enlarge the table. Then the string moves to its proper chain.
  InternedString* made = packaged_intern(lua, bytes, size);
  InternedString** link = &table.chain_of(made->hash);
  while (*link != made) link = &(*link)->next;
  *link = made->next;
  made->hash = hash;
  made->next = std::exchange(table.chain_of(hash), made);
  return made;
}

void check_string_table(lua_State* lua) {
  const StringTable& table = string_table(lua);
  void* budget = nullptr;
  HF_ASSERT(table.allocate == lua_getallocf(lua, &budget) && table.budget == budget);
  constexpr std::string_view kProbe = "a text that is too long for Lua's own hash";
  push_text(lua, kProbe);
  const InternedString& probe = reinterpret_cast<const InternedString*>(lua_tostring(lua, -1))[-1];
  HF_ASSERT(probe.type == LUA_TSTRING && probe.text() == kProbe);
  HF_ASSERT(probe.colours == (table.white & kBothWhites));
  HF_ASSERT(table.chain_of(static_cast<uint32_t>(XXH3_64bits(kProbe.data(), kProbe.size()))) ==
            &probe);
  lua_pop(lua, 1);
}

size_t longest_string_chain(lua_State* lua) {
  const StringTable& table = string_table(lua);
  size_t longest = 0;
  for (const InternedString* each : std::span(table.chains, table.chain_count)) {
    size_t length = 0;
    for (; each != nullptr; each = each->next) ++length;
    longest = std::max(longest, length);
  }
  return longest;
}

}  // namespace holdfast
