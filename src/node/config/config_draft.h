// ConfigDraft: what a configuration says so far: the options, who said each, and every mistake. The
// readers of YAML (config_yaml.cc) and of redis.conf (config_redis.cc), the environment and the
// command line fill it.
//
// Invariant: finish() gives options only if nothing was wrong.
#pragma once

#include <cstddef>
#include <initializer_list>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "node/config/config.h"
#include "options/option_table.h"

namespace holdfast {

class Acl;

class ConfigDraft {
 public:
  // `name` stands for the file in errors.
  explicit ConfigDraft(std::string name) : name_(std::move(name)) {}

  // What has a place is changed by set().
  Options& options() { return config_.options; }
  const std::string& name() const { return name_; }
  std::string place(int line) const { return name_ + ":" + std::to_string(line); }

  // Mistakes are told in the order of the lines.
  void error_at(int line, const std::string& text) { add(line, place(line) + ": " + text); }
  // Of the command line, or across options: behind those of the file.
  void error(const std::string& text);
  bool has_errors() const { return count_ > 0; }
  // Further mistakes are only counted.
  bool full() const { return errors_.size() == kMaxConfigErrors; }

  // The refusal says what is wrong and what is allowed, without the name of the option. A value
  // such as ${PASSWORD} is refused unless it `is_quoted`.
  Status set(const OptionSpec& option, std::string_view value, std::string place,
             bool is_quoted = false);
  // Like set(), for a value that wins over the configuration file's at every start.
  Status set_override(const OptionSpec& option, std::string_view value, const std::string& place,
                      bool is_quoted = false);
  // Like set_override(), for a value that must never be written into that file.
  Status set_external(const OptionSpec& option, std::string_view value, const std::string& place,
                      bool is_quoted = false);
  // Like set_external(), with the content of a file as the value.
  Status set_from_file(const OptionSpec& option, std::string_view path, const std::string& place);
  // `words` are a user's name and its rules.
  Status add_user(std::span<const std::string_view> words);
  // Something that was said, and has no effect here.
  void note(std::string name, std::string_view why) {
    config_.notes.insert_or_assign(std::move(name), why);
  }
  void warn(std::string text) { config_.warnings.push_back(std::move(text)); }
  // Warns of values such as "${PASSWORD}" in quotes, which are taken literally.
  void warn_of_variables();
  void is_of_redis() { config_.of_redis = true; }
  bool is_set(std::string_view name) const { return config_.is_set(name); }
  // Whether anybody said anything.
  bool is_empty() const { return config_.places.empty(); }
  // Of two options that do not go together: names who said the first of `keys` that somebody wrote.
  void refuse(std::initializer_list<std::string_view> keys, const std::string& text);

  Result<Config> finish();

 private:
  struct Mistake {
    int line;
    std::string text;
  };
  void add(int line, std::string text);

  std::string name_;
  Config config_;
  std::vector<Mistake> errors_;
  size_t count_ = 0;
  std::shared_ptr<Acl> acl_;  // Rules are checked where they stand, by applying them to this.
};

// By our name, in any letter case; in files and with --set a thing has one name.
const OptionSpec* own_option(std::string_view name);
bool is_section(std::string_view name);
// What to do about a key that is none of ours.
std::string unknown_key(std::string_view key);
// In YAML, the key of the list of users.
inline constexpr std::string_view kUsersKey = "users";
// A key in an error: one line, whatever the file says.
std::string shown_key(std::string_view key);
std::string_view without_line_ends(std::string_view value);
// The environment variable that sets an option: HOLDFAST_RESP_PORT for resp.port.
std::string variable_of(std::string_view option_name);
// True for secrets: an empty one from outside the file is an accident that would open the server.
bool must_not_be_empty(const OptionSpec& option);

// `text` as plain_text() gives it. The first line that is a directive of Redis, or a key of YAML,
// decides which of the two it is.
bool is_redis_conf(std::string_view text);
void read_redis_config(std::string_view text, const std::string& name, ConfigDraft* draft);
void read_yaml_config(std::string_view text, ConfigDraft* draft);
void read_environment(const Environment& environment, ConfigDraft* draft);
// HOLDFAST_DEFAULT_BIND, which the images set, gives the addresses that no other source has given.
void apply_default_bind(const Environment& environment, ConfigDraft* draft);
// Judges the variables that are empty or mistyped. REQUIRES: all options are set.
void report_unused_variables(const Environment& environment, ConfigDraft* draft);

}  // namespace holdfast
