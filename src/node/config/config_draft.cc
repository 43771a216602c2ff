// See config_draft.h.
#include "node/config/config_draft.h"

#include <algorithm>
#include <limits>

#include "base/text/plain_text.h"
#include "node/config/typed.h"
#include "options/option_kinds.h"
#include "options/option_lists.h"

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

// Recognizes ${NAME} and $(NAME) anywhere, but $NAME only as the whole value and in capitals,
// because many a real password has a dollar sign in it.
bool looks_like_a_variable(std::string_view value) {
  constexpr std::string_view kName = "ABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789";
  const auto encloses = [value](std::string_view open, char close) {
    return value.find(close, value.find(open)) != value.npos;
  };
  return encloses("${", '}') || encloses("$(", ')') ||
         (value.size() > 1 && value[0] == '$' && value.find_first_not_of(kName, 1) == value.npos);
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

Status ConfigDraft::set(const OptionSpec& option, std::string_view value, std::string place) {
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

void ConfigDraft::warn_of_variables_in_rules(std::string_view rules, const std::string& place) {
  const auto is_variable = [](std::string_view rule) {
    return rule.starts_with('>') && looks_like_a_variable(rule.substr(1));
  };
  if (std::ranges::none_of(kinds::split_words(rules), is_variable)) return;
  warn(place + ": a user's password is taken literally, because variables are not expanded; " +
       "write the password itself, or # and its SHA-256 hash");
}

Status ConfigDraft::set_external(const OptionSpec& option, std::string_view value,
                                 std::string place) {
  config_.options.external.push_back(option.name);
  return set(option, value, std::move(place));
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
  return set_external(option, value, place + " (" + shown_key(file.value()) + ")");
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
