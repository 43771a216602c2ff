// LuaMachine: a sandboxed Lua state with the `redis` library, and the run of one script in it.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "resp/protocol/output.h"
#include "resp/protocol/reply_writer.h"
#include "script/host.h"
#include "script/lua_sandbox.h"

struct lua_State;
struct lua_Debug;

namespace holdfast {

// Flags of a script's first line, or of a function.
enum ScriptFlag : uint32_t {
  kScriptNoWrites = 1 << 0,
  kScriptAllowOom = 1 << 1,
  kScriptAllowStale = 1 << 2,
  kScriptNoCluster = 1 << 3,
  kScriptAllowCrossSlotKeys = 1 << 4,
  kScriptCompat = 1 << 5,  // an EVAL script without a first line: nothing is known about it
  kScriptAllowCrossShardKeys = 1 << 6,
};
// 0 when there is no such flag.
uint32_t script_flag(std::string_view name);
// "no-writes", ... in the order of the bits.
std::vector<std::string_view> script_flag_names(uint32_t flags);

// For the first line of a script or library: cuts off and gives what is before the next separator.
std::string_view next_word(std::string_view* text, char separator);

class LuaMachine {
 public:
  explicit LuaMachine(const ScriptLimits& limits);
  ~LuaMachine();
  LuaMachine(const LuaMachine&) = delete;
  LuaMachine& operator=(const LuaMachine&) = delete;

  lua_State* lua() { return lua_; }
  // Bytes that the state takes.
  size_t memory() const { return budget_.used; }

  // Adds a function to the library `redis` before lock(); upvalue 1 is the LuaMachine.
  void add_function(const char* name, int (*function)(lua_State*));
  void lock();

  // Code that was accepted before must not fail because the machine is slower now. So the clock
  // ends only new code, and a number of steps that no machine takes in that time ends the rest.
  enum class Code : uint8_t { kNew, kAccepted };

  // Compiles and leaves the function on the stack; false with the message left there. It gives up
  // after some seconds.
  bool compile(std::string_view text, const char* chunk_name, Code code = Code::kNew);

  // Runs the function on top of the stack, which is taken, and writes its reply or its error.
  // EVAL's get keys and arguments as globals, others as parameters.
  void run(const ScriptCall& call, bool eval, std::string_view name);
  // Runs it with no command around it and a limit on its time (a library that is loaded); false
  // with the error, a table, left on the stack.
  bool run_alone(int64_t limit_ms, Code code = Code::kNew);

 private:
  friend struct RedisLibrary;

  void run_and_reply(const ScriptCall& call, bool eval, std::string_view name);
  // `before`: the bytes that the state took before the script.
  void clean_up(size_t before, bool eval);
  int call_command(lua_State* lua, bool raise);
  bool take_arguments(lua_State* lua);
  void check_copies_of_arguments(lua_State* lua);
  void push_strings(std::span<const std::string_view> strings);
  // lua_pcall with a limit of what the script may take.
  int protected_call(int arguments, int results, int error_function);
  void begin_alone(int64_t limit_ms, Code code);
  void end_alone();
  void interrupt(lua_State* lua);
  static void hook(lua_State* lua, lua_Debug*);

  const ScriptLimits& limits_;
  LuaBudget budget_;
  lua_State* lua_;
  ScriptHost* host_ = nullptr;        // while a script runs
  const CallSites* sites_ = nullptr;  // of that script
  // In compile() and run_alone(), one of these is the limit, and the other is 0.
  MonoTime alone_until_;
  int64_t alone_hooks_left_ = 0;

  // Of redis.call, kept from call to call.
  std::vector<std::string_view> args_;
  std::vector<char> numbers_;
  Output output_;
  ReplyWriter reply_{&output_};

  uint32_t runs_ = 0;
  size_t collected_bytes_ = 0;  // what the last collection of clean_up() has left
};

}  // namespace holdfast
