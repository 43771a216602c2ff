// Scripting: the Lua machines of a server: one for the scripts of EVAL, and one for the functions
// of each shard. Each is made when it is first used.
#pragma once

#include <list>
#include <map>
#include <memory>

#include "script/functions.h"
#include "script/scripts.h"

namespace holdfast {

class ScriptRun;

class Scripting {
 public:
  explicit Scripting(const ScriptLimits& limits) : limits_(limits) {}

  Scripts& scripts() {
    if (scripts_ == nullptr) scripts_ = std::make_unique<Scripts>(limits_);
    return *scripts_;
  }
  Functions& functions(const Keyspace& of) {
    return functions_.try_emplace(&of, limits_, of).first->second;
  }
  // Null before the first use.
  const Scripts* known_scripts() const { return scripts_.get(); }
  const Functions* known_functions(const Keyspace& of) const {
    const auto found = functions_.find(&of);
    return found == functions_.end() ? nullptr : &found->second;
  }
  void forget(const Keyspace& of) { functions_.erase(&of); }
  void give_memory_back() {
    if (scripts_ != nullptr && running == nullptr) scripts_->give_memory_back();
  }

  // The runs themselves keep these up to date.
  ScriptRun* running = nullptr;
  std::list<ScriptRun*> over_shards;  // suspended or running, the oldest first
  uint64_t over_shards_bytes = 0;     // of their machines, as of their last calls

 private:
  const ScriptLimits limits_;
  std::unique_ptr<Scripts> scripts_;
  std::map<const Keyspace*, Functions> functions_;
};

}  // namespace holdfast
