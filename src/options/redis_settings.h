// What Redis can be configured with and Holdfast has no option for. Tools and setup scripts set and
// ask for these: each is checked as Redis checks it, kept, and told by CONFIG GET. Few change what
// the server does; for the others `why` says what makes them needless. A value that guards
// something is never ignored: it is obeyed or refused.
//
// With Redis's names in the option table (option_table.h) these are all the names that CONFIG GET *
// lists in Redis 8.8 and Valkey 9.1.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "options/option_table.h"
#include "options/options.h"

namespace holdfast {

struct RedisSetting {
  enum Kind : uint8_t {
    kYesNo,
    kChoice,
    kChoices,  // one or more, separated by blanks
    kInteger,
    kBytes,
    kNumbers,  // separated by blanks
    kText,
  };
  enum Change : uint8_t { kAnyTime, kAtStart, kProtected };  // when Redis lets it be changed

  std::string_view name;
  Kind kind = kText;
  std::string_view initial;  // Redis's default
  std::string_view why;      // a sentence's end, behind "has no effect here: "; empty: it has one
  std::string_view old_name = {};
  std::string_view words = {};  // kChoice and kChoices: "no, yes"
  int64_t min = 0;
  int64_t max = 0;
  Change change = kAnyTime;
  // The only value that can be kept; another is refused, with `why`.
  bool only_initial = false;
  // What is so, whatever was set; null: what was set.
  std::string (*get)(const Options&) = nullptr;

  bool is_list() const { return kind == kChoices || kind == kNumbers; }
};

std::span<const RedisSetting> redis_settings();
// By either name (case-insensitive); null when there is none.
const RedisSetting* find_redis_setting(std::string_view name);
// What CONFIG GET answers.
std::string redis_setting_text(const RedisSetting& setting, const Options& options);
std::string redis_setting_text(std::string_view name, const Options& options);  // there is one
// The names of those that were changed from their defaults, and have no effect.
std::vector<std::string_view> ignored_settings(const Options& options);
// Checks and keeps the value. The message of a refusal is Redis's.
Status keep_redis_setting(const RedisSetting& setting, Options& options, std::string_view value);

// --- options under Redis's names ---
// What CONFIG GET answers under the option's Redis name.
std::string redis_text(const OptionSpec& option, const Options& options);
// Why set(value) was refused, in the words Redis uses behind "CONFIG SET failed (possibly related
// to argument 'x') - ". REQUIRES: set refused the value.
std::string redis_refusal(const OptionSpec& option, std::string_view value);
// Why CONFIG SET never changes what Redis calls by this name, in its words; empty: it may.
std::string_view redis_change_refusal(std::string_view name);
// The option cannot be changed while the server runs, but does all that Redis would by `value`.
bool does_as_much(const OptionSpec& option, const Options& options, std::string_view value);

}  // namespace holdfast
