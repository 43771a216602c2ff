// See config_draft.h.
#include "node/config/config_draft.h"

#include <algorithm>
#include <limits>

#include "base/text/plain_text.h"
#include "base/text/variables.h"
#include "node/config/typed.h"
#include "options/option_kinds.h"
#include "resp/acl/acl.h"
#include "resp/acl/revoked.h"
#include "resp/command_table.h"
#include "server/all_commands.h"

namespace holdfast {
namespace {

constexpr int kAfterFile = std::numeric_limits<int>::max();

// Such a value exists only while a secret is being changed, so its file may be empty or missing.
bool is_previous_secret(const OptionSpec& option) {
  return option.name == "resp.previous_password" || option.name == "cluster.previous_secret";
}

std::string_view section_of(std::string_view name) {
  const size_t dot = name.find('.');
  return dot == std::string_view::npos ? std::string_view() : name.substr(0, dot);
}

// A rule for a line of an ACL file. Passwords become hashes: there may be blanks in them.
std::string acl_rule(std::string_view rule) {
  if (!rule.starts_with('>') && !rule.starts_with('<')) return std::string(rule);
  return (rule[0] == '>' ? "#" : "!") + password_hash(rule.substr(1));
}

std::string advice_on_variables(const OptionSpec& option) {
  return "variables are not expanded; to take the value from the environment, set " +
         variable_of(option.name);
}

}  // namespace

const OptionSpec* own_option(std::string_view name) {
  const OptionSpec* option = find_option(name);
  return option != nullptr && equals_ignoring_case(option->name, name) ? option : nullptr;
}

bool is_section(std::string_view name) {
  return std::ranges::any_of(option_table(),
                             [name](const OptionSpec& o) { return section_of(o.name) == name; });
}

std::string unknown_key(std::string_view key) {
  const OptionSpec* option = find_option(key);
  if (option != nullptr) return "unknown key; here it is " + std::string(option->name);
  std::vector<std::string_view> names;
  for (const OptionSpec& each : option_table()) {
    names.push_back(each.name);
    names.push_back(section_of(each.name));
  }
  const std::string_view nearest = nearest_word(key, names);
  if (nearest.empty()) return "unknown key; 'holdfast reference' prints all of them";
  return "unknown key; did you mean " + std::string(nearest) + "?";
}

std::string shown_key(std::string_view key) {
  constexpr size_t kMaxShown = 80;
  std::string out(key.substr(0, kMaxShown));
  std::ranges::replace_if(out, [](char c) { return static_cast<unsigned char>(c) < 0x20; }, '?');
  return key.size() > kMaxShown ? out + "..." : out;
}

std::string_view without_line_ends(std::string_view value) {
  return value.substr(0, value.find_last_not_of("\r\n") + 1);
}

bool must_not_be_empty(const OptionSpec& option) {
  return option.type == "secret" && !is_previous_secret(option);
}

void ConfigDraft::add(int line, std::string text) {
  ++count_;
  if (!full()) errors_.push_back({line, std::move(text)});
}

void ConfigDraft::error(const std::string& text) { add(kAfterFile, text); }

Status ConfigDraft::set(const OptionSpec& option, std::string_view value, std::string place,
                        bool is_quoted) {
  if (!is_quoted && option.type != "path" && looks_like_a_variable(value)) {
    return Status::invalid(advice_on_variables(option) +
                           "; if this very text is meant, put it in quotes in the configuration");
  }
  Result<std::string> path = std::string();
  if (option.type == "path") {
    path = typed_path(value);
    if (!path.ok()) return path.status();
    value = path.value();
  }
  const Status status = option.set(config_.options, value);
  if (status.ok()) config_.places[&option] = std::move(place);
  if (status.ok() || !looks_like_a_variable(value)) return status;
  return Status::invalid(advice_on_variables(option));
}

void ConfigDraft::warn_of_variables() {
  for (const auto& [option, place] : config_.places) {
    if (option->type == "path" || !looks_like_a_variable(option->get(config_.options))) continue;
    warn(place + ": " + std::string(option->name) + " is taken literally, because " +
         advice_on_variables(*option));
  }
}

Status ConfigDraft::set_override(const OptionSpec& option, std::string_view value,
                                 const std::string& place, bool is_quoted) {
  const Status status = set(option, value, place, is_quoted);
  if (status.ok()) config_.options.overrides[option.name] = {option.get(config_.options), place};
  return status;
}

Status ConfigDraft::set_external(const OptionSpec& option, std::string_view value,
                                 const std::string& place, bool is_quoted) {
  config_.options.external.push_back(option.name);
  return set_override(option, value, place, is_quoted);
}

Status ConfigDraft::add_user(std::span<const std::string_view> words) {
  if (words.empty()) return Status::invalid("takes a name and rules, see docs/ACL.md");
  std::vector<std::string>& users = config_.options.users;
  std::string line(words[0]);
  const auto is_same = [&line](std::string_view user) {
    return user.substr(0, user.find(' ')) == line;
  };
  if (std::ranges::any_of(users, is_same)) return Status::invalid(line + " is there twice");
  if (acl_ == nullptr) acl_ = std::make_shared<Acl>(all_commands());
  const std::string why = acl_->set_user(words[0], words.subspan(1));
  if (!why.empty()) return Status::invalid(why);
  for (const std::string_view rule : words.subspan(1)) {
    if (has_variable_as_password(rule)) return Status::invalid(std::string(kVariableAsPassword));
    if (!rule.empty()) line += " " + acl_rule(rule);
  }
  users.push_back(std::move(line));
  return {};
}

Status ConfigDraft::set_from_file(const OptionSpec& option, std::string_view path,
                                  const std::string& place) {
  const Result<std::string> file = typed_path(path);
  if (!file.ok()) return file.status();
  Result<std::string> bytes = read_config_file(file.value());
  if (bytes.status().code() == Code::kNotFound && is_previous_secret(option)) {
    bytes = std::string();
  }
  if (!bytes.ok()) return bytes.status();
  if (bytes.value().size() > kMaxConfigBytes) {
    return Status::invalid(file.value() + " is too large for the value of an option");
  }
  const std::string text = plain_text(bytes.value());
  std::string_view value = without_line_ends(text);
  if (value.find_first_not_of(" \t\n") == value.npos) value = {};
  if (value.empty() && must_not_be_empty(option)) {
    return Status::invalid(file.value() + " is empty; write the secret into it");
  }
  // Clients may be sending the space already, so to drop it could lock them out.
  if (option.type == "secret" && trimmed(value) != value) {
    warn(file.value() + " begins or ends with a space or tab, which counts as part of " +
         std::string(option.name) + "; remove it unless that is intended");
  }
  return set_external(option, value, place + " (" + shown_key(file.value()) + ")", true);
}

void ConfigDraft::refuse(std::initializer_list<std::string_view> keys, const std::string& text) {
  std::string where = name_;
  for (const std::string_view each : keys) {
    const auto found = config_.places.find(own_option(each));
    if (found == config_.places.end()) continue;
    where = found->second;
    break;
  }
  error(where + ": " + text);
}

Result<Config> ConfigDraft::finish() {
  if (count_ == 0) return std::move(config_);
  std::ranges::stable_sort(errors_, {}, &Mistake::line);
  std::string all;
  for (const Mistake& each : errors_) all.append(all.empty() ? "" : "\n").append(each.text);
  if (count_ > errors_.size()) {
    all.append("\n... and ").append(std::to_string(count_ - errors_.size())).append(" more");
  }
  return Status::invalid(std::move(all));
}

}  // namespace holdfast
