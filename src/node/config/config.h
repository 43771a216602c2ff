// Configurations: a file to Options and back.
//
// A file is YAML, or a redis.conf (config_redis.cc). It is read as a whole: every mistake in it is
// reported at once, one a line, in the form
//   conf/x.yaml:12: resp.port: "abc" is not a port; allowed: 0 to 65535
// In YAML a key is written nested (resp: {port: 1}) or with dots (resp.port: 1), and once. Besides
// options, both kinds of file can have users, and those of Redis's settings that have an effect.
//
// The environment (HOLDFAST_RESP_PORT=1) wins over the file, and overrides from the command line
// win over both. An override is "resp.port=1", "resp.password@=FILE", or one of the short forms
// "--port=1", "--dir=DIR" and "--password=TEXT". The last override of a key counts.
//
// Invariants: options are returned only when every value is allowed and the checks across options
// hold; a rewritten file is known to give the running options before it replaces the old one.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/io/disk.h"
#include "base/status.h"
#include "base/store_format.h"
#include "options/option_table.h"
#include "options/options.h"

namespace holdfast {

inline constexpr size_t kMaxConfigBytes = 256 << 10;
inline constexpr size_t kMaxConfigErrors = 50;  // shown; the rest is counted

struct Config {
  Options options;
  // Where each option was set: "FILE:LINE", "--set KEY" or a variable. The rest have defaults.
  std::map<const OptionSpec*, std::string> places;
  std::map<std::string, std::string> notes;  // what was said and has no effect here, and why
  std::vector<std::string> warnings;         // what may not be what was wanted
  bool of_redis = false;                     // the file is a redis.conf

  bool is_set(std::string_view name) const { return places.contains(find_option(name)); }
};

using Environment = std::map<std::string, std::string>;
// The variables of this process whose names begin with HOLDFAST_.
Environment holdfast_variables();
// Removes the variables that set options, so that servers started by this process do not see them.
void unset_option_variables();

// All of a file, or of what a pipe gives; one byte more than kMaxConfigBytes at most.
Result<std::string> read_config_file(const std::string& path);
// *log is filled even if the rest is refused, as far as somebody said it. With an empty `path`
// there is no file, and the dashboard is on by default, 3000 ports above resp.port.
Result<Config> load_config(const std::string& path, const std::vector<std::string>& overrides,
                           LogOptions* log = nullptr, const Environment& environment = {});
// The same for a file's text; `name` stands for it in errors.
Result<Config> load_config_text(std::string_view text, const std::string& name,
                                const std::vector<std::string>& overrides,
                                LogOptions* log = nullptr, const Environment& environment = {});
// What the text alone says, without the checks across options.
Result<Config> read_config_values(std::string_view text, const std::string& name);

// What a process needs to be what `mode` says. A refusal begins with the option that is wrong.
Status check_role(const Options& options);

// What a Redis has saved in data.dir, to be given to `holdfast import`. Empty: there is nothing, or
// there is a store already.
std::string redis_data_beside(Disk& disk, const Options& options);
// Who takes the place of a Redis must not begin without its data unless that is wanted. The refusal
// says what to do.
Status check_redis_data(Disk& disk, const Options& options);

// conf/reference.yaml: every option of the table, explained, with its default.
std::string reference_yaml();
// The same as a manual page, holdfast.yaml(5).
std::string reference_man();

// Value of an option as a file writes it.
std::string yaml_value(const OptionSpec& option, const Options& options);

// CONFIG REWRITE: changes in a file the values that differ from `current` and adds the missing
// ones; comments, order and everything else stay.
Result<std::string> rewritten_config(std::string_view old_text, const Options& current);
// Does that to current.config_file, which is replaced atomically. It succeeds only if the next
// start will have `current`. `format` is that of the store, and says which releases must read the
// file.
Status rewrite_config(const Options& current, Disk& disk, StoreFormat format = kNewestFormat);
// A file that begins so would lose whatever was saved in it.
inline constexpr std::string_view kWrittenAtEachStart =
    "# Written by holdfast cluster, at each start of this node.\n";

}  // namespace holdfast
