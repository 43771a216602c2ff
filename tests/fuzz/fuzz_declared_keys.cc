// libFuzzer target: the text of a script, or of a library. If it is said to stay in the slot of its
// keys, it is run, and no command that it calls may name a key of another slot.
#include <cstdint>
#include <cstdlib>
#include <string>
#include <vector>

#include "script/declared_keys.h"
#include "script/functions.h"
#include "script/scripts.h"
#include "server/all_commands.h"
#include "store/key.h"

using namespace holdfast;

namespace {

// It runs on its own time, so that endless code ends soon.
class Watcher final : public ScriptHost, public Clock {
 public:
  MonoTime mono() override { return now_ += 10ms; }
  BootTime boot() override { return BootTime(now_.time_since_epoch()); }
  WallTime machine_time() override { return {}; }

  std::string call(std::span<const std::string_view> args, ReplyWriter& reply) override {
    const Command* named = all_commands().find(args[0]);
    const Command* command = named == nullptr ? nullptr : named->called(args);
    std::vector<FoundKey> found;
    if (command != nullptr && command->arity_ok(args.size())) {
      find_keys(command->spec, args, &found);
    }
    for (const FoundKey& key : found) {
      if (slot_of(args[key.index]) != slot_) std::abort();
    }
    reply.bulk("reply");
    return {};
  }
  std::optional<bool> permits(std::span<const std::string_view>) const override { return true; }
  std::string_view interrupt() override { return "it runs for too long"; }

  // A library may keep a key, so each run has another.
  template <typename Run>
  void watch(KeyReach reach, Run run) {
    for (const std::string_view key : {"{a}", "{b}", "c"}) {
      const std::vector<std::string_view> words = {"EVAL", "", "2", key, key, "other", "1"};
      if (!stays_in_declared_slots(reach, words)) continue;
      slot_ = slot_of(key);
      Output output;
      ReplyWriter reply(&output);
      run({*this, std::span(words).subspan(3, 2), std::span(words).subspan(5), reply});
    }
  }

 private:
  MonoTime now_;
  SlotId slot_ = 0;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  constexpr uint64_t kMaxBytes = 4 << 20;
  static const Options options;
  static const Keyspace keyspace(1);
  const std::string text(reinterpret_cast<const char*>(data), size);
  Watcher watcher;
  const ScriptLimits limits{watcher, options, kMaxBytes, [] { return uint64_t{0}; }};
  std::string error;
  if (const KeyReach reach = reach_of_script(text, all_commands()); reach != KeyReach::kAny) {
    Scripts scripts(limits);
    if (const Script* script = scripts.load(text, &error)) {
      watcher.watch(reach, [&](const ScriptCall& call) { scripts.run(*script, call); });
    }
  }
  if (text.find("register_function") == std::string::npos) return 0;
  Functions functions(limits, keyspace);
  Library library;
  if (!functions.compile("#!lua name=l\n" + text, &library, &error)) return 0;
  functions.adopt(std::move(library));
  for (const auto& each : functions.libraries().at("l").functions) {
    watcher.watch(functions.reach_of(each.first, all_commands()), [&](const ScriptCall& call) {
      functions.run(*functions.find(each.first), call);
    });
  }
  return 0;
}
