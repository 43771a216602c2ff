// cmsgpack: MessagePack for scripts. See lua_libraries.h.
//
// A table whose keys are exactly 1..n is an array, any other a map; tables nested deeper than 16
// and what has no MessagePack form are nil. Numbers without a fraction are integers, the others the
// shortest float that holds them.
#include <bit>
#include <cmath>
#include <cstdint>
#include <limits>
#include <string>
#include <string_view>

#include "script/lua_libraries.h"
#include "script/lua_sandbox.h"
#include "script/lua_stack.h"

namespace holdfast {
namespace {

constexpr int kMaxNesting = 16;
constexpr uint64_t kValuesAtOnce = 100'000;

class Packer {
 public:
  explicit Packer(lua_State* lua) : lua_(lua), longest_(LuaBudget::of(lua).longest_text) {}

  // The value on top of the stack, which it takes.
  void value(int level);
  const std::string& bytes() const { return out_; }

 private:
  void byte(int b) { out_.push_back(static_cast<char>(b)); }
  void big_endian(uint64_t v, int size) {
    for (int shift = (size - 1) * 8; shift >= 0; shift -= 8) byte(static_cast<int>(v >> shift));
  }
  void tagged(int tag, uint64_t v, int size) {
    byte(tag);
    big_endian(v, size);
  }
  void make_room(size_t more);
  void string(std::string_view s);
  void number(lua_Number n);
  void integer(int64_t n);
  void table(int level);
  void head(int short_tag, int long_tag, size_t count);
  bool top_is_array(size_t* count);

  lua_State* lua_;
  const size_t longest_;
  uint64_t values_ = 0;
  std::string out_;
};

// The bytes are there twice whenever their buffer grows, and when Lua takes them.
void Packer::make_room(size_t more) {
  const size_t bytes = 2 * (out_.size() + more);
  if (bytes > Allowance::kUnasked) check_memory(lua_, bytes);
}

void Packer::string(std::string_view s) {
  make_room(s.size());
  if (s.size() < 32) {
    byte(0xa0 | static_cast<int>(s.size()));
  } else if (s.size() <= 0xff) {
    tagged(0xd9, s.size(), 1);
  } else if (s.size() <= 0xffff) {
    tagged(0xda, s.size(), 2);
  } else {
    tagged(0xdb, s.size(), 4);
  }
  out_.append(s);
}

void Packer::integer(int64_t n) {
  const auto u = static_cast<uint64_t>(n);
  if (n >= 0) {
    if (n <= 127) return byte(static_cast<int>(n));
    if (n <= 0xff) return tagged(0xcc, u, 1);
    if (n <= 0xffff) return tagged(0xcd, u, 2);
    if (n <= 0xffffffffLL) return tagged(0xce, u, 4);
    return tagged(0xcf, u, 8);
  }
  if (n >= -32) return byte(static_cast<int>(n));
  if (n >= -128) return tagged(0xd0, u, 1);
  if (n >= -32768) return tagged(0xd1, u, 2);
  if (n >= std::numeric_limits<int32_t>::min()) return tagged(0xd2, u, 4);
  tagged(0xd3, u, 8);
}

void Packer::number(lua_Number n) {
  if (is_integer(n)) return integer(static_cast<int64_t>(n));
  const auto single = static_cast<float>(n);
  if (static_cast<lua_Number>(single) == n) {
    tagged(0xca, std::bit_cast<uint32_t>(single), 4);
  } else {
    tagged(0xcb, std::bit_cast<uint64_t>(n), 8);
  }
}

// Begins an array or a map.
void Packer::head(int short_tag, int long_tag, size_t count) {
  if (count <= 15) return byte(short_tag | static_cast<int>(count));
  if (count <= 0xffff) return tagged(long_tag, count, 2);
  tagged(long_tag + 1, count, 4);
}

// Counts the pairs of the table on top; true if its keys are 1..count.
bool Packer::top_is_array(size_t* count) {
  bool array = true;
  lua_Number most = 0;
  *count = 0;
  lua_pushnil(lua_);
  while (lua_next(lua_, -2) != 0) {
    lua_pop(lua_, 1);
    ++*count;
    if (!array) continue;
    const lua_Number n = lua_type(lua_, -1) == LUA_TNUMBER ? lua_tonumber(lua_, -1) : 0;
    array = n > 0 && is_integer(n);
    if (n > most) most = n;
  }
  return array && most == static_cast<lua_Number>(*count);
}

void Packer::table(int level) {
  size_t count;
  if (top_is_array(&count)) {
    head(0x90, 0xdc, count);
    for (size_t i = 1; i <= count; ++i) {
      lua_rawgeti(lua_, -1, static_cast<int>(i));
      value(level + 1);
    }
    return;
  }
  head(0x80, 0xde, count);
  lua_pushnil(lua_);
  while (lua_next(lua_, -2) != 0) {
    lua_pushvalue(lua_, -2);
    value(level + 1);
    value(level + 1);
  }
}

void Packer::value(int level) {
  luaL_checkstack(lua_, 5, "in function mp_encode_lua_type");
  if (++values_ % kValuesAtOnce == 0) pause_script(lua_);
  if (out_.size() > longest_) luaL_error(lua_, "the packed value becomes too long");
  make_room(0);
  switch (lua_type(lua_, -1)) {
    case LUA_TSTRING:
      string(text_at(lua_, -1));
      break;
    case LUA_TBOOLEAN:
      byte(lua_toboolean(lua_, -1) != 0 ? 0xc3 : 0xc2);
      break;
    case LUA_TNUMBER:
      number(lua_tonumber(lua_, -1));
      break;
    case LUA_TTABLE:
      if (level < kMaxNesting) {
        table(level);
        break;
      }
      [[fallthrough]];
    default:
      byte(0xc0);
  }
  lua_pop(lua_, 1);
}

int pack(lua_State* lua) {
  const int count = lua_gettop(lua);
  if (count == 0) return luaL_argerror(lua, 0, "MessagePack pack needs input.");
  luaL_checkstack(lua, 1, "in function mp_pack");
  Packer packer(lua);
  for (int i = 1; i <= count; ++i) {
    lua_pushvalue(lua, i);
    packer.value(0);
  }
  push_text(lua, packer.bytes());
  return 1;
}

class Unpacker {
 public:
  Unpacker(lua_State* lua, std::string_view bytes) : lua_(lua), left_(bytes) {}

  // Pushes the next value, or raises an error.
  void value();
  size_t left() const { return left_.size(); }

 private:
  std::string_view take(uint64_t size) {
    if (size > left_.size()) luaL_error(lua_, "Missing bytes in input.");
    const std::string_view taken = left_.substr(0, size);
    left_.remove_prefix(size);
    return taken;
  }
  uint64_t big_endian(size_t size) {
    uint64_t v = 0;
    for (const char c : take(size)) v = v << 8 | static_cast<unsigned char>(c);
    return v;
  }
  void number(lua_Number n) { lua_pushnumber(lua_, n); }
  void string(uint64_t size) { push_text(lua_, take(size)); }
  void array(uint64_t count);
  void map(uint64_t count);
  void tagged(int tag);

  lua_State* lua_;
  std::string_view left_;
};

void Unpacker::array(uint64_t count) {
  lua_newtable(lua_);
  for (uint64_t i = 1; i <= count; ++i) {
    value();
    lua_rawseti(lua_, -2, static_cast<int>(i));
  }
}

void Unpacker::map(uint64_t count) {
  lua_newtable(lua_);
  for (uint64_t i = 0; i < count; ++i) {
    value();
    value();
    lua_settable(lua_, -3);
  }
}

void Unpacker::tagged(int tag) {
  // Of tags that follow each other, each takes twice the bytes of the one before.
  const auto after = [&](int first_tag, size_t bytes) {
    return big_endian(bytes << (tag - first_tag));
  };
  if (tag == 0xc0) return lua_pushnil(lua_);
  if (tag == 0xc2 || tag == 0xc3) return lua_pushboolean(lua_, tag == 0xc3);
  if (tag == 0xca) return number(std::bit_cast<float>(static_cast<uint32_t>(big_endian(4))));
  if (tag == 0xcb) return number(std::bit_cast<double>(big_endian(8)));
  if (tag >= 0xcc && tag <= 0xcf) return number(static_cast<lua_Number>(after(0xcc, 1)));
  if (tag == 0xd0) return number(static_cast<int8_t>(big_endian(1)));
  if (tag == 0xd1) return number(static_cast<int16_t>(big_endian(2)));
  if (tag == 0xd2) return number(static_cast<int32_t>(big_endian(4)));
  if (tag == 0xd3) return number(static_cast<lua_Number>(static_cast<int64_t>(big_endian(8))));
  if (tag >= 0xd9 && tag <= 0xdb) return string(after(0xd9, 1));
  if (tag == 0xdc || tag == 0xdd) return array(after(0xdc, 2));
  if (tag == 0xde || tag == 0xdf) return map(after(0xde, 2));
  luaL_error(lua_, "Bad data format in input.");
}

void Unpacker::value() {
  luaL_checkstack(lua_, 4, "too many return values at once; use unpack_one or unpack_limit");
  const auto tag = static_cast<int>(big_endian(1));
  if (tag <= 0x7f) return number(tag);
  if (tag >= 0xe0) return number(static_cast<int8_t>(tag));
  if (tag >= 0xa0 && tag <= 0xbf) return string(static_cast<uint64_t>(tag & 0x1f));
  if (tag >= 0x90 && tag <= 0x9f) return array(static_cast<uint64_t>(tag & 0x0f));
  if (tag <= 0x8f) return map(static_cast<uint64_t>(tag & 0x0f));
  tagged(tag);
}

// Values from `offset` on, at most `limit`; with both 0 all, without the offset of the next.
int unpack_some(lua_State* lua, lua_Integer limit, lua_Integer offset) {
  const std::string_view bytes = text_argument(lua, 1);
  const size_t size = bytes.size();
  const bool all = limit == 0 && offset == 0;
  if (offset < 0 || limit < 0) {
    return luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.",
                      static_cast<int>(offset), static_cast<int>(size));
  }
  if (static_cast<size_t>(offset) > size) {
    return luaL_error(lua, "Start offset %d greater than input length %d.",
                      static_cast<int>(offset), static_cast<int>(size));
  }
  Unpacker unpacker(lua, bytes.substr(static_cast<size_t>(offset)));
  int count = 0;
  const lua_Integer most = all ? std::numeric_limits<int>::max() : limit;
  for (; unpacker.left() > 0 && count < most; ++count) unpacker.value();
  if (all) return count;
  luaL_checkstack(lua, 1, "in function mp_unpack_full");
  const auto next = static_cast<lua_Integer>(size - unpacker.left());
  lua_pushinteger(lua, unpacker.left() == 0 ? -1 : next);
  lua_insert(lua, 2);
  return count + 1;
}

int unpack(lua_State* lua) { return unpack_some(lua, 0, 0); }

int unpack_one(lua_State* lua) {
  const lua_Integer offset = luaL_optinteger(lua, 2, 0);
  lua_settop(lua, 1);
  return unpack_some(lua, 1, offset);
}

int unpack_limit(lua_State* lua) {
  const lua_Integer limit = luaL_checkinteger(lua, 2);
  const lua_Integer offset = luaL_optinteger(lua, 3, 0);
  lua_settop(lua, 1);
  return unpack_some(lua, limit, offset);
}

constexpr luaL_Reg kFunctions[] = {{"pack", pack},
                                   {"unpack", unpack},
                                   {"unpack_one", unpack_one},
                                   {"unpack_limit", unpack_limit},
                                   {nullptr, nullptr}};

}  // namespace

int open_cmsgpack(lua_State* lua) {
  luaL_register(lua, "cmsgpack", kFunctions);
  set_text(lua, "_NAME", "cmsgpack");
  // What it is compatible with.
  set_text(lua, "_VERSION", "lua-cmsgpack 0.4.0");
  set_text(lua, "_DESCRIPTION", "MessagePack for Lua");
  set_text(lua, "_COPYRIGHT", "The Holdfast authors");
  return 1;
}

}  // namespace holdfast
