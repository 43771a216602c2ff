// What commands that run scripts and functions share.
#pragma once

#include "server/context.h"

namespace holdfast {

// The rows of EVAL, FCALL and their like have these flags, and one of these two kinds of keys.
inline constexpr uint32_t kRunsScript =
    kNoScript | kStale | kSkipMonitor | kNoMandatoryKeys | kMovableKeys;
inline constexpr auto kAnyUse = KeySpec::counted(kKeyRW | kKeyAccess | kKeyUpdate, 2);
inline constexpr auto kReadUse = KeySpec::counted(kKeyRO | kKeyAccess, 2);

// The keys and the other arguments of EVAL and FCALL: `numkeys key ... arg ...` from argument 2 on.
// Replies with the reason and returns false when the count makes no sense.
bool script_arguments(CommandContext& c, std::span<const std::string_view>* keys,
                      std::span<const std::string_view>* args,
                      std::string_view no_number = errors::kNotInteger);
// The ScriptFlags of what EVAL, FCALL or their like would run; 0 if there is no such script.
// `shard`: whose functions count; null means any.
uint32_t script_flags(Server& server, Shard* shard, const Command& command,
                      std::span<const std::string_view> args);
// SCRIPT KILL and FUNCTION KILL.
void kill_script(CommandContext& c, bool eval);

}  // namespace holdfast
