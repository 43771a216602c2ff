// See config.h: options from environment variables.
//
// Not every HOLDFAST_ variable is an option. Tools and tests have variables of their own, and
// Kubernetes adds several for each service whose name begins with "holdfast". So an unknown name
// counts only if it looks like an attempt at an option. It is an error if the server would then
// keep its data elsewhere or be more open than was meant, and otherwise gets a warning.
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <optional>

#include "base/assert.h"
#include "base/net/net.h"
#include "node/config/config_draft.h"
#include "node/config/typed.h"

namespace holdfast {
namespace {

constexpr std::string_view kPrefix = "HOLDFAST_";
constexpr std::string_view kFileSuffix = "_FILE";
constexpr const char* kDefaultBind = "HOLDFAST_DEFAULT_BIND";

// Whether `name` sets `option`, directly or by naming a file.
bool sets(std::string_view name, const OptionSpec& option) {
  const std::string variable = variable_of(option.name);
  return name == variable || name == variable + std::string(kFileSuffix);
}

// For a service named holdfast-gateway, Kubernetes sets HOLDFAST_GATEWAY_PORT=tcp://10.0.0.1:6380,
// HOLDFAST_GATEWAY_PORT_6380_TCP_ADDR, HOLDFAST_GATEWAY_SERVICE_HOST and more.
bool describes_a_service(std::string_view name, std::string_view value) {
  const auto has = [name](std::string_view part) { return name.find(part) != name.npos; };
  return has("_SERVICE_HOST") || has("_SERVICE_PORT") ||
         (has("_PORT_") && !name.ends_with(kFileSuffix)) ||
         (name.ends_with("_PORT") && value.find("://") != value.npos);
}

const OptionSpec* option_set_by(std::string_view name) {
  const auto table = option_table();
  const auto found =
      std::ranges::find_if(table, [name](const OptionSpec& o) { return sets(name, o); });
  return found == table.end() ? nullptr : &*found;
}

bool guards_data_or_logins(const OptionSpec& option) {
  constexpr std::string_view kGuards[] = {"data.dir",   "resp.password", "resp.acl_file",
                                          "resp.plain", "http.password", "cluster.secret",
                                          "tls.links"};
  return std::ranges::contains(kGuards, option.name);
}

std::string without_underscores(std::string name) {
  std::erase(name, '_');
  return name;
}

// The variable that `name` looks like; empty if none is near; nothing if it is no attempt at one.
std::optional<std::string> variable_meant(const std::string& name) {
  constexpr std::string_view kPlaces[] = {"DATA", "DATA_PATH", "DATA_DIRECTORY", "DATA_FOLDER"};
  std::string_view typed = std::string_view(name).substr(kPrefix.size());
  if (std::ranges::contains(kPlaces, typed)) return variable_of("data.dir");
  std::vector<std::string> words;  // The prefix is left out: it would make any two look alike.
  bool in_section = false;
  for (const OptionSpec& option : option_table()) {
    const std::string variable = variable_of(option.name);
    words.push_back(variable.substr(kPrefix.size()));
    for (const std::string_view suffix : {std::string_view(), kFileSuffix}) {
      const auto is_like = [&](std::string_view other) {
        return !other.empty() &&
               without_underscores(name) == without_underscores(variable_of(other).append(suffix));
      };
      if (is_like(option.name) || is_like(option.redis_name)) return variable + std::string(suffix);
    }
    const size_t dot = option.name.find('.');
    if (dot == std::string_view::npos) continue;
    in_section = in_section || name.starts_with(variable_of(option.name.substr(0, dot + 1)));
  }
  if (!in_section) return std::nullopt;
  const std::vector<std::string_view> views(words.begin(), words.end());
  std::string nearest(nearest_word(typed, views));
  if (typed.ends_with(kFileSuffix) && !nearest.ends_with(kFileSuffix)) {
    typed.remove_suffix(kFileSuffix.size());
    nearest = nearest_word(typed, views);
    if (!nearest.empty()) nearest += kFileSuffix;
  }
  return nearest.empty() ? nearest : variable_of(nearest);
}

// A script may have a variable of its own, and pass it on, as in --dir "$HOLDFAST_DIR".
void report_if_mistyped(const std::string& name, std::string_view value, ConfigDraft* draft) {
  const std::optional<std::string> meant = variable_meant(name);
  if (!meant) return;
  const std::string warning = shown_key(name) + " is not an option and is ignored; ";
  if (meant->empty()) return draft->warn(warning + "'holdfast reference' lists all options");
  const std::string question = "did you mean " + *meant + "?";
  const OptionSpec* option = option_set_by(*meant);
  HF_ASSERT(option != nullptr);
  const bool is_obeyed = draft->is_set(option->name) && option->get(draft->options()) == value;
  if (!guards_data_or_logins(*option) || is_obeyed) return draft->warn(warning + question);
  draft->error(shown_key(name) + " is not an option; " + question);
}

// Templates leave a variable empty when they have no value for it. That must not remove what the
// configuration file has set, nor leave the server without its password or its directory.
void report_empty(const std::string& name, const OptionSpec& option, ConfigDraft* draft) {
  const bool is_needed = option.name == "resp.password" || option.name == "data.dir";
  if (is_needed && !draft->is_set(option.name)) {
    draft->error(name + " is empty; give it a value, or unset it");
  } else if (must_not_be_empty(option)) {
    draft->warn(name + " is empty and is ignored");
  }
}

}  // namespace

std::string variable_of(std::string_view option_name) {
  std::string name(kPrefix);
  for (const char c : option_name) {
    name += c == '.' || c == '-' ? '_' : static_cast<char>(std::toupper(c));
  }
  return name;
}

Environment holdfast_variables() {
  Environment variables;
  for (char** each = environ; *each != nullptr; ++each) {
    const std::string_view text = *each;
    const size_t equals = text.find('=');
    if (!text.starts_with(kPrefix) || equals == text.npos) continue;
    variables.emplace(text.substr(0, equals), text.substr(equals + 1));
  }
  return variables;
}

void unset_option_variables() {
  ::unsetenv(kDefaultBind);
  for (const OptionSpec& option : option_table()) {
    const std::string variable = variable_of(option.name);
    ::unsetenv(variable.c_str());
    ::unsetenv((variable + std::string(kFileSuffix)).c_str());
  }
}

void read_environment(const Environment& environment, ConfigDraft* draft) {
  std::map<const OptionSpec*, std::string> set_by;
  for (const auto& [name, text] : environment) {
    const std::string_view value = without_line_ends(text);
    const OptionSpec* found = option_set_by(name);
    if (found == nullptr || value.empty() || describes_a_service(name, value)) continue;
    const OptionSpec& option = *found;
    if (const auto [first, is_new] = set_by.emplace(&option, name); !is_new) {
      draft->error(name + ": " + first->second + " is set too; keep only one of them");
      continue;
    }
    const Status status = name == variable_of(option.name)
                              ? draft->set_external(option, value, name)
                              : draft->set_from_file(option, value, name);
    if (!status.ok()) draft->error(name + ": " + status.message());
  }
}

void apply_default_bind(const Environment& environment, ConfigDraft* draft) {
  const auto given = environment.find(kDefaultBind);
  if (given == environment.end() || given->second.empty()) return;
  const auto apply_to = [&](std::string_view name) {
    // An option's variable that is empty asks for the program's own default.
    if (draft->is_set(name) || environment.contains(variable_of(name))) return;
    const Status status = draft->set_external(*own_option(name), given->second, given->first);
    if (!status.ok()) draft->error(given->first + ": " + status.message());
  };
  apply_to("resp.bind");
  // The dashboard admits whom the data port admits, so it must not be open to more networks.
  if (std::ranges::any_of(draft->options().resp_bind, listens_everywhere)) apply_to("http.bind");
}

void report_unused_variables(const Environment& environment, ConfigDraft* draft) {
  for (const auto& [name, text] : environment) {
    const std::string_view value = without_line_ends(text);
    if (describes_a_service(name, value)) continue;
    if (const OptionSpec* option = option_set_by(name); option == nullptr) {
      report_if_mistyped(name, value, draft);
    } else if (value.empty()) {
      report_empty(name, *option, draft);
    }
  }
}

}  // namespace holdfast
