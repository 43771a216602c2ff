// All that the Lua machine knows of the server around it.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/allowance.h"
#include "base/clock.h"
#include "options/options.h"
#include "resp/protocol/reply_writer.h"

namespace holdfast {

class CallSites;

struct ScriptLimits {
  Clock& clock;
  const Options& options;
  uint64_t most_bytes;  // that one script may keep
  Allowance::Spare spare_memory;
  std::function<uint64_t()> used_memory = {};  // by the whole process; empty if it is unknown
};

// Serves one run of a script.
class ScriptHost {
 public:
  virtual ~ScriptHost() = default;

  // redis.call: runs a command, or returns why it may not. A reason with an error code of its own
  // begins with '-'.
  virtual std::string call(std::span<const std::string_view> args, ReplyWriter& reply) = 0;
  // redis.acl_check_cmd; nothing if there is no such command.
  virtual std::optional<bool> permits(std::span<const std::string_view> args) const = 0;
  // Called now and then while the script computes. Returns the error to end it with, or nothing.
  virtual std::string_view interrupt() = 0;
  // Whether call() may suspend the script, so that others run before it returns.
  virtual bool suspends() const { return false; }
  // Before each call(): the script's machine has so many bytes.
  virtual void note_memory(size_t /*bytes*/) {}
  // The script is about to end with an error, because its machine may take no more memory.
  virtual void ran_out_of_memory() {}
  // For math.random, if the machine's own numbers will not do.
  virtual std::optional<int32_t> random_seed() const { return {}; }
  // How many copies of its arguments the command may make.
  virtual size_t copies_of(std::span<const std::string_view> /*args*/) const { return 1; }

  // Set before each call(): the script takes no notice of its reply, unless that is an error.
  bool drops_reply = false;
};

// One run of a script or function.
struct ScriptCall {
  ScriptHost& host;
  std::span<const std::string_view> keys, args;
  ReplyWriter& reply;
  const CallSites* sites = nullptr;  // null: every reply may be needed
};

}  // namespace holdfast
