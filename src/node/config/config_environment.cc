// See config.h: options from environment variables.
//
// Not every HOLDFAST_ variable is an option. Tools and tests have variables of their own, and
// Kubernetes adds several for each service whose name begins with "holdfast". So an unknown name
// is never an error, and gets a warning only if it looks like an attempt at an option.
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>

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

void report_if_mistyped(const std::string& name, ConfigDraft* draft) {
  const std::string warning = shown_key(name) + " is not an option and is ignored; ";
  // A server that ignored its password would be open.
  const auto suggest = [&](const std::string& meant) {
    const std::string question = "did you mean " + meant + "?";
    if (!meant.starts_with(variable_of("resp.password"))) return draft->warn(warning + question);
    draft->error(shown_key(name) + " is not an option; " + question);
  };
  std::vector<std::string> variables;
  bool in_section = false;
  for (const OptionSpec& option : option_table()) {
    variables.push_back(variable_of(option.name));
    if (!option.redis_name.empty() && name == variable_of(option.redis_name)) {
      return suggest(variables.back());
    }
    const size_t dot = option.name.find('.');
    if (dot == std::string_view::npos) continue;
    in_section = in_section || name.starts_with(variable_of(option.name.substr(0, dot + 1)));
  }
  if (!in_section) return;
  // The prefix is left out: it would make any two names look alike.
  std::vector<std::string_view> words;
  words.reserve(variables.size());
  for (const std::string_view variable : variables)
    words.push_back(variable.substr(kPrefix.size()));
  std::string_view typed = std::string_view(name).substr(kPrefix.size());
  std::string nearest(nearest_word(typed, words));
  if (typed.ends_with(kFileSuffix) && !nearest.ends_with(kFileSuffix)) {
    typed.remove_suffix(kFileSuffix.size());
    nearest = nearest_word(typed, words);
    if (!nearest.empty()) nearest += kFileSuffix;
  }
  if (nearest.empty()) return draft->warn(warning + "'holdfast reference' lists all options");
  suggest(variable_of(nearest));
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
    if (describes_a_service(name, value)) continue;
    const auto table = option_table();
    const auto found =
        std::ranges::find_if(table, [&key = name](const OptionSpec& o) { return sets(key, o); });
    if (found == table.end()) {
      report_if_mistyped(name, draft);
      continue;
    }
    const OptionSpec& option = *found;
    // Templates leave a variable empty when they have no value for it. That must not remove a
    // password that the configuration file has set.
    if (value.empty()) {
      if (must_not_be_empty(option)) draft->warn(name + " is empty and is ignored");
      continue;
    }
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

}  // namespace holdfast
