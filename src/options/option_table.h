// The one table that names, types, bounds and explains each option.
//
// The table drives the YAML loader (node/config), CONFIG GET/SET/REWRITE and the generated
// conf/reference.yaml; a test fails when the file and the table differ. An option has one name of
// ours ("resp.port") and, where the meaning is the same, Redis's names as aliases ("port").
#pragma once

#include <functional>
#include <span>
#include <string>
#include <string_view>

#include "base/status.h"
#include "options/options.h"

namespace holdfast {

// How the value of an option is checked, stored and printed (option_forms.h). For every value that
// set() accepts, set(get()) keeps the options as they are.
struct OptionKind {
  std::string_view type;  // "port", "size", "integer", "yes or no", "choice", ...
  std::string allowed;    // what a refusal tells: "1 to 65535", "always, interval, none"
  std::function<std::string(const Options&)> get;
  std::function<Status(Options&, std::string_view)> store;  // for set()
  bool list = false;  // a YAML sequence (space separated in CONFIG)

  // A refusal says `"abc" is not a port; allowed: 0 to 65535`, without the name; the value is kept.
  Status set(Options& options, std::string_view text) const;
};

// One row of the table.
struct OptionSpec : OptionKind {
  std::string_view name;        // "resp.port"
  std::string_view redis_name;  // "port", or empty when Redis has no such setting
  std::string_view unit;        // "bytes", "ms", ... or empty
  bool runtime;                 // CONFIG SET may change it
  std::string_view doc;         // what it means, one to three sentences
  // The name that Redis had before and still takes, if any.
  std::string_view redis_old_name = {};
  // The value in Redis's words where they differ from ours (CONFIG GET loglevel); else null.
  std::string (*redis_get)(const Options&) = nullptr;
};

std::span<const OptionSpec> option_table();
// By our name or by Redis's (case-insensitive); null when there is none.
const OptionSpec* find_option(std::string_view name);

}  // namespace holdfast
