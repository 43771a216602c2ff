// Scripts: the scripts of EVAL, compiled once and kept by their SHA1.
//
// Scripts of SCRIPT LOAD stay until SCRIPT FLUSH. Of the others only the most recently used stay,
// as in Redis, because many programs paste values into their scripts.
//
// Threads: the reactor's only.
#pragma once

#include <array>
#include <cstdint>
#include <cstring>
#include <list>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>

#include "base/sha.h"
#include "script/call_sites.h"
#include "script/lua_machine.h"
#include "script/spares.h"

namespace holdfast {

struct Script {
  int function = 0;  // a reference in the machine's registry
  uint32_t flags = 0;
  std::string sha;  // 40 digits
  std::string text;
  mutable std::optional<CallSites> sites = {};  // They are found when they are first needed.
  // The script's place among those that may be evicted; nothing if it is pinned.
  mutable std::optional<std::list<Sha1>::iterator> place = {};
};

// The first line of a script, "#!lua flags=a,b", taken apart. As in Redis, its words are
// separated and quoted like those of an inline request.
struct ScriptHeader {
  uint32_t flags = kScriptCompat;
  std::string_view body;  // with the line's end, so that line numbers stay
};
// Reads EVAL's header; false with the reason (an error line) if it makes no sense.
bool read_script_header(std::string_view text, ScriptHeader* header, std::string* error);

class Scripts {
 public:
  // So many scripts that are not pinned can stay. Beyond kAlwaysKeptBytes, they stay only in memory
  // that nothing else needs. The newest stays however large it is.
  static constexpr size_t kMaxEvictable = 500, kAlwaysKeptBytes = 8 << 20;

  explicit Scripts(const ScriptLimits& limits);

  // By its 40 digits, in any case; null when it is not known.
  const Script* find(std::string_view sha) const;
  // Compiles the script if it is not known, which may evict others. Null with the reason, an error
  // line.
  const Script* load(std::string_view text, std::string* error);
  // Keeps the script until flush().
  void pin(const Script& script);
  // Evicts scripts if memory is short. REQUIRES: none is running.
  void give_memory_back();
  // Forgets all, with everything that scripts have left in memory.
  void flush();
  // Runs it as EVAL does.
  void run(const Script& script, const ScriptCall& call);

  size_t count() const { return scripts_.size(); }
  size_t script_bytes() const { return script_bytes_; }
  size_t lua_bytes() const { return machine_->memory() + spares_.lua_bytes(); }
  uint64_t flushes() const { return flushes_; }

 private:
  struct Hash {
    size_t operator()(const Sha1& sha) const {
      size_t word;
      std::memcpy(&word, sha.data(), sizeof word);
      return word;
    }
  };

  void shrink_to(uint64_t bytes);
  void evict_oldest();
  void touch(const Script& script);
  void run_here(const Script& script, ScriptCall call);

  const ScriptLimits& limits_;
  std::unique_ptr<LuaMachine> machine_;
  std::unordered_map<Sha1, Script, Hash> scripts_;
  std::unordered_map<std::string_view, const Script*> by_text_;
  std::list<Sha1> evictable_;  // the least recently used first
  size_t script_bytes_ = 0, evictable_bytes_ = 0;
  size_t uncollected_bytes_ = 0;  // of the scripts that were evicted
  Spares<Scripts> spares_;
  uint64_t flushes_ = 0;
};

}  // namespace holdfast
