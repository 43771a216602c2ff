// See scripts.h.
#include "script/scripts.h"

#include <algorithm>
#include <charconv>
#include <deque>
#include <lua.hpp>
#include <vector>

#include "base/assert.h"
#include "resp/protocol/parser.h"
#include "script/redis_library.h"

namespace holdfast {
namespace {

std::unique_ptr<LuaMachine> make_machine(const ScriptLimits& limits) {
  auto machine = std::make_unique<LuaMachine>(limits);
  RedisLibrary::add_eval_functions(*machine);
  machine->lock();
  return machine;
}

size_t bytes_of(const Script& script) { return script.text.size() + sizeof(Script); }

bool parse_sha(std::string_view text, Sha1* sha) {
  if (text.size() != sha->size() * 2) return false;
  for (size_t i = 0; i < sha->size(); ++i) {
    const char* digits = &text[2 * i];
    if (std::from_chars(digits, digits + 2, (*sha)[i], 16).ptr != digits + 2) return false;
  }
  return true;
}

bool read_flags(std::string_view list, uint32_t* flags, std::string* error) {
  while (!list.empty()) {
    const std::string_view name = next_word(&list, ',');
    const uint32_t flag = script_flag(name);
    if (flag == 0) {
      *error = "ERR Unexpected flag in script shebang: " + std::string(name);
      return false;
    }
    *flags |= flag;
  }
  return true;
}

}  // namespace

bool read_script_header(std::string_view text, ScriptHeader* header, std::string* error) {
  header->body = text;
  if (!text.starts_with("#!")) return true;
  const size_t end = text.find('\n');
  if (end == std::string_view::npos) {
    *error = "ERR Invalid script shebang";
    return false;
  }
  header->flags = 0;
  header->body = text.substr(end);
  std::vector<std::string_view> words;
  std::deque<std::string> unquoted;
  if (!split_inline(text.substr(0, end), &words, &unquoted)) {
    *error = "ERR Invalid engine in script shebang";
    return false;
  }
  if (words[0] != "#!lua") {
    *error = "ERR Unexpected engine in script shebang: " + std::string(words[0]);
    return false;
  }
  for (const std::string_view option : std::span(words).subspan(1)) {
    if (!option.starts_with("flags=")) {
      *error = "ERR Unknown lua shebang option: " + std::string(option);
      return false;
    }
    if (!read_flags(option.substr(6), &header->flags, error)) return false;
  }
  return true;
}

Scripts::Scripts(const ScriptLimits& limits) : limits_(limits), machine_(make_machine(limits)) {}

const Script* Scripts::find(std::string_view sha) const {
  Sha1 key;
  if (!parse_sha(sha, &key)) return nullptr;
  const auto found = scripts_.find(key);
  return found == scripts_.end() ? nullptr : &found->second;
}

const Script* Scripts::load(std::string_view text, std::string* error) {
  if (const auto known = by_text_.find(text); known != by_text_.end()) return known->second;
  const Sha1 sha = sha1(text);
  const auto found = scripts_.find(sha);
  if (found != scripts_.end()) return &found->second;
  ScriptHeader header;
  if (!read_script_header(text, &header, error)) return nullptr;
  lua_State* lua = machine_->lua();
  if (!machine_->compile(header.body, kScriptChunk)) {
    *error = "ERR Error compiling script (new function): " + std::string(lua_tostring(lua, -1));
    lua_pop(lua, 1);
    return nullptr;
  }
  Script script{luaL_ref(lua, LUA_REGISTRYINDEX), header.flags, to_hex(sha), std::string(text)};
  if (evictable_.size() == kMaxEvictable) evict_oldest();
  const Script& kept = scripts_.emplace(sha, std::move(script)).first->second;
  script_bytes_ += bytes_of(kept);
  kept.place = evictable_.insert(evictable_.end(), sha);
  evictable_bytes_ += bytes_of(kept);
  give_memory_back();
  return by_text_[kept.text] = &kept;
}

void Scripts::pin(const Script& script) {
  if (!script.place) return;
  evictable_.erase(*script.place);
  script.place.reset();
  evictable_bytes_ -= bytes_of(script);
}

void Scripts::give_memory_back() {
  if (evictable_bytes_ <= kAlwaysKeptBytes) return;
  const uint64_t limit = limits_.options.memory_limit;
  if (limit == 0 || !limits_.used_memory) return shrink_to(limits_.spare_memory());
  const uint64_t room = limit + evictable_bytes_;
  shrink_to(room - std::min(room, limits_.used_memory()));
}

// Lua collects garbage only as scripts allocate, which they may never do again.
void Scripts::shrink_to(uint64_t bytes) {
  while (evictable_.size() > 1 && evictable_bytes_ > std::max(bytes, kAlwaysKeptBytes)) {
    evict_oldest();
  }
  if (uncollected_bytes_ < std::max(script_bytes_ / 4, kAlwaysKeptBytes)) return;
  uncollected_bytes_ = 0;
  lua_gc(machine_->lua(), LUA_GCCOLLECT, 0);
}

// No script runs in this machine meanwhile, and a suspended one has a copy in its own.
void Scripts::evict_oldest() {
  const auto oldest = scripts_.find(evictable_.front());
  HF_ASSERT(oldest != scripts_.end());
  const Script& script = oldest->second;
  evictable_.pop_front();
  evictable_bytes_ -= bytes_of(script);
  script_bytes_ -= bytes_of(script);
  uncollected_bytes_ += bytes_of(script);
  luaL_unref(machine_->lua(), LUA_REGISTRYINDEX, script.function);
  by_text_.erase(script.text);
  scripts_.erase(oldest);
}

void Scripts::touch(const Script& script) {
  if (script.place) evictable_.splice(evictable_.end(), evictable_, *script.place);
}

void Scripts::flush() {
  by_text_.clear();
  scripts_.clear();
  evictable_.clear();
  script_bytes_ = evictable_bytes_ = uncollected_bytes_ = 0;
  machine_ = make_machine(limits_);
  spares_.clear();
  ++flushes_;
}

void Scripts::run(const Script& script, const ScriptCall& call) {
  touch(script);
  if (!call.host.suspends()) return run_here(script, call);
  const auto make = [this] { return std::make_unique<Scripts>(limits_); };
  spares_.lend(make, [&](Scripts& spare) {
    std::string error;
    const Script* own = spare.find(script.sha);
    if (own == nullptr) own = spare.load(script.text, &error);
    if (own == nullptr) return call.reply.error(error);
    spare.touch(*own);
    spare.shrink_to(kAlwaysKeptBytes);
    spare.run_here(*own, call);
  });
}

void Scripts::run_here(const Script& script, ScriptCall call) {
  lua_rawgeti(machine_->lua(), LUA_REGISTRYINDEX, script.function);
  if (call.host.suspends()) {
    if (!script.sites) script.sites.emplace(machine_->lua());
    call.sites = &*script.sites;
  }
  machine_->run(call, true, script.sha);
}

}  // namespace holdfast
