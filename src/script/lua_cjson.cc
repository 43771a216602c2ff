// extend_cjson(): what the packaged cjson lacks. It gets checks of its lengths, which are ints, and
// Redis's decode_array_with_array_mt, with which an empty array that is decoded and encoded again
// stays an array.
//
// The package has no hooks, so the linker leads some of the functions that it calls here
// (Makefile). Before each table that cjson reads or writes, it calls lua_checkstack.
#include <algorithm>
#include <climits>
#include <string>
#include <unordered_set>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "script/lua_libraries.h"
#include "script/lua_sandbox.h"
#include "script/lua_stack.h"

// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming)
struct strbuf_t;
extern "C" {
strbuf_t* __real_strbuf_new(int size);
strbuf_t* __wrap_strbuf_new(int size);
void __real_strbuf_free(strbuf_t* buffer);
void __wrap_strbuf_free(strbuf_t* buffer);
void __real_strbuf_resize(strbuf_t* buffer, int size);
void __wrap_strbuf_resize(strbuf_t* buffer, int size);
int __real_lua_checkstack(lua_State* lua, int slots);
int __wrap_lua_checkstack(lua_State* lua, int slots);
void __real_lua_createtable(lua_State* lua, int elements, int fields);
void __wrap_lua_createtable(lua_State* lua, int elements, int fields);
}
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)

namespace holdfast {
namespace {

constexpr size_t kMostJsonText = 1 << 30;            // longer than any value may be
constexpr size_t kMostJsonString = INT_MAX / 6 - 1;  // escapes make it up to six times as long

constexpr const char* kArrayMark = "__is_cjson_array";  // in the metatable of a marked array
// Each is a function of cjson, and a field in the metatable of the settings that its functions
// share.
constexpr const char* kMarksArrays = "decode_array_with_array_mt";
constexpr const char* kKeepsBuffer = "encode_keep_buffer";
char g_array_key;  // in the registry: the metatable for the arrays that are being decoded

// The packaged functions, which are the same for every state.
struct JsonFunctions {
  lua_CFunction encode, decode, make;
} g_json;

// The longest string in the value on top of the stack.
size_t longest_string(lua_State* lua, std::unordered_set<const void*>* seen) {
  if (lua_type(lua, -1) == LUA_TSTRING) return lua_objlen(lua, -1);
  if (!lua_istable(lua, -1) || !seen->insert(lua_topointer(lua, -1)).second) return 0;
  luaL_checkstack(lua, 3, "excessive nesting");
  size_t longest = 0;
  lua_pushnil(lua);
  while (lua_next(lua, -2) != 0) {
    longest = std::max(longest, longest_string(lua, seen));
    lua_pop(lua, 1);
  }
  return longest;
}

// Whether the metatable of the value at `index` has a true value under this name.
bool has_mark(lua_State* lua, int index, const char* name) {
  if (luaL_getmetafield(lua, index, name) == 0) return false;
  const bool marked = lua_toboolean(lua, -1) != 0;
  lua_pop(lua, 1);
  return marked;
}

// One call of cjson's encode or decode, for the functions that the linker leads here.
class JsonCall {
 public:
  enum Kind : uint8_t { kEncode, kDecode, kDecodeAndMark };

  JsonCall(lua_State* lua, Kind kind)
      : lua_(lua), kind_(kind), outer_(std::exchange(current, this)) {}
  JsonCall(const JsonCall&) = delete;
  JsonCall& operator=(const JsonCall&) = delete;
  // The buffers of cjson are outside of the budget, so no large one may outlast the call.
  ~JsonCall() {
    constexpr int kFirstSize = 1022;  // as in a new instance
    current = outer_;
    if (grown_ != nullptr) __real_strbuf_resize(grown_, kFirstSize);
    if (scratch != nullptr) __real_strbuf_free(scratch);
  }

  // For the string that comes next, the encoder asks for six times the length, to be sure.
  void before_growth(strbuf_t* buffer, int size) {
    constexpr int kMostInt = INT_MAX / 2;  // it takes up to twice as much, also as an int
    constexpr const char* kTooLong = "Cannot serialise, the text becomes too long";
    HF_ASSERT(kind_ == kEncode && (grown_ == nullptr || grown_ == buffer));
    grown_ = buffer;
    if (size < 0 || size > kMostInt) luaL_error(lua_, kTooLong);
    LuaBudget& budget = LuaBudget::of(lua_);
    auto bytes = static_cast<size_t>(size);
    if (bytes <= budget.longest_text && budget.covers(budget.used + bytes)) return;
    bytes -= std::min(bytes, 6 * of_string());
    if (bytes > budget.longest_text) luaL_error(lua_, kTooLong);
    check_memory(lua_, bytes);
  }

  // A table comes next, for which cjson has got so many slots of the stack. The encoder has the
  // table on top; the decoder is about to make it.
  void before_table(int slots) {
    constexpr uint64_t kAtOnce = 20'000;
    constexpr int kArraySlots = 2;  // an object needs one more, for a key
    if (++tables_ % kAtOnce == 0) pause_script(lua_);
    array_is_next_ = kind_ == kDecodeAndMark && slots == kArraySlots;
    if (kind_ == kEncode && has_mark(lua_, -1, kArrayMark)) keep_only_elements();
  }

  void table_made() {
    if (!std::exchange(array_is_next_, false)) return;
    push_registered(lua_, &g_array_key);
    lua_setmetatable(lua_, -2);
  }

  // The encoder writes {} for any empty table. This replaces its text, which is on top, by one with
  // [] for those that are marked. Each table begins with the next bracket outside of strings.
  void mend_empty_arrays() {
    if (empty_arrays_.empty()) return;
    check_memory(lua_, 3 * lua_objlen(lua_, -1));  // cjson's buffer, this copy, and Lua's new one
    std::string text(text_at(lua_, -1));
    auto next = empty_arrays_.begin();
    uint64_t tables = 0;
    bool in_string = false;
    for (size_t i = 0; i < text.size() && next != empty_arrays_.end(); ++i) {
      if (text[i] == '\\') {
        ++i;
      } else if (text[i] == '"') {
        in_string = !in_string;
      } else if (!in_string && (text[i] == '{' || text[i] == '[') && ++tables == *next) {
        text.replace(i, 2, "[]");
        ++next;
      }
    }
    lua_pop(lua_, 1);
    push_text(lua_, text);
  }

  static JsonCall* current;
  strbuf_t* scratch = nullptr;  // The decoder frees it after its own errors, but not after Lua's.

 private:
  size_t of_string() {
    std::unordered_set<const void*> seen;
    lua_pushvalue(lua_, 1);
    current = nullptr;  // the tables of this walk are not cjson's
    const size_t longest = longest_string(lua_, &seen);
    current = this;
    lua_pop(lua_, 1);
    return longest;
  }

  // Replaces the marked table on top by a copy without its other keys, which would make it an
  // object.
  void keep_only_elements() {
    const int count = static_cast<int>(lua_objlen(lua_, -1));
    if (count == 0) {
      check_memory(lua_, 2 * sizeof(uint64_t) * empty_arrays_.size());
      empty_arrays_.push_back(tables_);
    }
    lua_newtable(lua_);
    for (int i = 1; i <= count; ++i) {
      lua_rawgeti(lua_, -2, i);
      lua_rawseti(lua_, -2, i);
    }
    lua_replace(lua_, -2);
  }

  lua_State* const lua_;
  const Kind kind_;
  JsonCall* const outer_;
  strbuf_t* grown_ = nullptr;  // the encoder's buffer, which belongs to the instance
  uint64_t tables_ = 0;
  bool array_is_next_ = false;
  std::vector<uint64_t> empty_arrays_;  // their numbers among the tables that were encoded
};

JsonCall* JsonCall::current = nullptr;

int guarded_encode(lua_State* lua) {
  if (LuaBudget::of(lua).used > kMostJsonString && lua_gettop(lua) == 1) {
    std::unordered_set<const void*> seen;
    if (longest_string(lua, &seen) > kMostJsonString) {
      return luaL_error(lua, "Cannot serialise, a string is too long");
    }
  }
  JsonCall call(lua, JsonCall::kEncode);
  const int results = g_json.encode(lua);
  call.mend_empty_arrays();
  return results;
}

int guarded_decode(lua_State* lua) {
  if (text_at(lua, 1).size() > kMostJsonText) {
    return luaL_error(lua, "the text is too long");
  }
  const bool marks = has_mark(lua, lua_upvalueindex(1), kMarksArrays);
  if (marks) {  // with a new metatable, so that no script can change that of another
    lua_pushlightuserdata(lua, &g_array_key);
    lua_createtable(lua, 0, 1);
    lua_pushboolean(lua, 1);
    lua_setfield(lua, -2, kArrayMark);
    lua_rawset(lua, LUA_REGISTRYINDEX);
  }
  JsonCall call(lua, marks ? JsonCall::kDecodeAndMark : JsonCall::kDecode);
  return g_json.decode(lua);
}

// Like cjson's other switches, it takes a boolean, "on", "off" or nothing, and returns the setting.
int switch_setting(lua_State* lua, const char* name) {
  constexpr const char* kWords[] = {"off", "on", nullptr};
  luaL_argcheck(lua, lua_gettop(lua) <= 1, 2, "found too many arguments");
  if (!lua_isnoneornil(lua, 1)) {
    const int on =
        lua_isboolean(lua, 1) ? lua_toboolean(lua, 1) : luaL_checkoption(lua, 1, nullptr, kWords);
    lua_getmetatable(lua, lua_upvalueindex(1));
    lua_pushboolean(lua, on);
    lua_setfield(lua, -2, name);
  }
  lua_pushboolean(lua, has_mark(lua, lua_upvalueindex(1), name) ? 1 : 0);
  return 1;
}

int switch_array_marks(lua_State* lua) { return switch_setting(lua, kMarksArrays); }

// This setting is only remembered. With it off, cjson would lose its buffer at an error of Lua's.
int switch_kept_buffer(lua_State* lua) { return switch_setting(lua, kKeepsBuffer); }

int guarded_new_json(lua_State* lua);

// Extends the instance of cjson on top of the stack.
void extend_instance(lua_State* lua) {
  lua_getfield(lua, -1, "decode");
  lua_setfield(lua, -2, kMarksArrays);  // for its upvalue
  replace_function(lua, kMarksArrays, switch_array_marks);
  replace_function(lua, kKeepsBuffer, switch_kept_buffer);
  lua_getfield(lua, -1, kKeepsBuffer);
  lua_pushboolean(lua, 1);
  lua_call(lua, 1, 0);
  g_json.encode = replace_function(lua, "encode", guarded_encode);
  g_json.decode = replace_function(lua, "decode", guarded_decode);
  g_json.make = replace_function(lua, "new", guarded_new_json);
}

int guarded_new_json(lua_State* lua) {
  const int results = g_json.make(lua);
  extend_instance(lua);
  return results;
}

}  // namespace

void forget_json_arrays(lua_State* lua) {
  lua_pushlightuserdata(lua, &g_array_key);
  lua_pushnil(lua);
  lua_rawset(lua, LUA_REGISTRYINDEX);
}

void extend_cjson(lua_State* lua) {
  lua_getglobal(lua, "cjson");
  extend_instance(lua);
  lua_pop(lua, 1);
}

}  // namespace holdfast

using holdfast::JsonCall;

strbuf_t* __wrap_strbuf_new(int size) {
  HF_ASSERT(JsonCall::current->scratch == nullptr);
  return JsonCall::current->scratch = __real_strbuf_new(size);
}

void __wrap_strbuf_free(strbuf_t* buffer) {
  JsonCall* call = JsonCall::current;
  if (call != nullptr && call->scratch == buffer) call->scratch = nullptr;
  __real_strbuf_free(buffer);
}

void __wrap_strbuf_resize(strbuf_t* buffer, int size) {
  JsonCall::current->before_growth(buffer, size);
  __real_strbuf_resize(buffer, size);
}

int __wrap_lua_checkstack(lua_State* lua, int slots) {
  const int granted = __real_lua_checkstack(lua, slots);
  if (granted != 0 && JsonCall::current != nullptr) JsonCall::current->before_table(slots);
  return granted;
}

void __wrap_lua_createtable(lua_State* lua, int elements, int fields) {
  __real_lua_createtable(lua, elements, fields);
  if (JsonCall::current != nullptr) JsonCall::current->table_made();
}
