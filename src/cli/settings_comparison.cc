// See settings_comparison.h.
#include "cli/settings_comparison.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "base/text/double_text.h"
#include "base/text/parse_number.h"
#include "options/option_lists.h"

namespace holdfast {
namespace {

// A line of ACL LIST.
struct ListedUser {
  bool on = false;
  std::set<std::string> passwords;  // "#HASH", or "nopass"
  std::string rights;

  bool needs_password() const { return on && !passwords.empty() && !passwords.contains("nopass"); }
  bool has_rights_of(const ListedUser& other) const {
    return rights == other.rights || rights == "~* &* +@all";
  }
  bool admits_clients_of(const ListedUser& other) const {
    return on && std::ranges::includes(passwords, other.passwords) && has_rights_of(other);
  }
};

// The command keeps the passwords that the user has here, since administrators and gateways may log
// in with them, and it never opens a server that needs one.
std::string command_to_admit(const std::string& name, ListedUser wanted, const ListedUser& here) {
  if (here.needs_password()) {
    if (wanted.passwords.contains("nopass")) {
      return fmt::format(
          "# The user {} needs a password only here. Create a new user for its clients.", name);
    }
    if (here.has_rights_of(wanted)) {
      return fmt::format("ACL SETUSER {} {}", name, fmt::join(wanted.passwords, " "));
    }
    wanted.passwords.insert(here.passwords.begin(), here.passwords.end());
  }
  return fmt::format("ACL SETUSER {} reset on {} {}", name, fmt::join(wanted.passwords, " "),
                     wanted.rights);
}

Result<std::map<std::string, ListedUser>> list_users(RespClient& server) {
  const Result<RespValue> lines = server.ask_ok({"ACL", "LIST"});
  if (!lines.ok()) return lines.status();
  std::map<std::string, ListedUser> users;
  for (const RespValue& line : lines.value().elements) {
    const std::vector<std::string_view> words = kinds::split_words(line.text);
    for (size_t i = 2; i < words.size(); ++i) {
      ListedUser& user = users[std::string(words[1])];
      const std::string_view word = words[i];
      if (word == "on" || word == "off") {
        user.on = word == "on";
      } else if (word == "nopass" || word.starts_with('#')) {
        user.passwords.emplace(word);
      } else if (word != "alldbs" && !word.ends_with("sanitize-payload")) {  // not all list these
        user.rights.append(user.rights.empty() ? "" : " ").append(word);
      }
    }
  }
  return users;
}

using SettingValues = std::map<std::string, std::string>;

constexpr std::pair<const char*, double> kBloomSettings[] = {
    {"bf-error-rate", 0.01}, {"bf-initial-size", 100}, {"bf-expansion-factor", 2}};

// Redis before 7.0 takes only one name at a time.
Result<SettingValues> get_settings(RespClient& server) {
  SettingValues values;
  std::vector<const char*> names = {"maxmemory", "maxmemory-policy", "notify-keyspace-events",
                                    "proto-max-bulk-len", "client-query-buffer-limit"};
  for (const auto& [name, initial] : kBloomSettings) names.push_back(name);
  for (const char* name : names) {
    const Result<RespValue> answer = server.ask_ok({"CONFIG", "GET", name});
    if (!answer.ok()) return answer.status();
    values[name] = answer.value().field(name).text;
  }
  return values;
}

// Without a limit, no policy evicts anything.
std::string eviction_in_force(const SettingValues& values) {
  return values.at("maxmemory") == "0" ? "noeviction" : values.at("maxmemory-policy");
}

// The letters of the events that are published at all.
std::set<char> events_in_force(const SettingValues& values) {
  std::string letters = values.at("notify-keyspace-events");
  if (letters.find_first_of("KE") == std::string::npos) return {};
  if (std::erase(letters, 'A') > 0) letters += "g$lshzxet";
  return {letters.begin(), letters.end()};
}

uint64_t bytes_in(std::string_view text) {
  uint64_t bytes = 0;
  return parse_number(text, &bytes) == std::errc() ? bytes : 0;
}

double number_in(std::string_view text, double otherwise) {
  double number = 0;
  return parse_double(text, &number) ? number : otherwise;
}

}  // namespace

Result<std::vector<std::string>> missing_users(RespClient& theirs, RespClient& ours) {
  const auto wanted = list_users(theirs);
  if (!wanted.ok()) return wanted.status();
  auto found = list_users(ours);
  if (!found.ok()) return found.status();
  // Where the applications have been given users of their own, `default` is the administrator,
  // whose rights the clients of Redis's `default` are not to get.
  const auto is_new = [&wanted](const auto& each) {
    const bool writes_keys = (" " + each.second.rights).contains(" ~");
    return each.second.on && writes_keys && !wanted.value().contains(each.first);
  };
  const bool has_administrator =
      std::ranges::any_of(found.value(), is_new) && found.value()["default"].needs_password();
  std::vector<std::string> commands;
  for (const auto& [name, user] : wanted.value()) {
    if (!user.on || found.value()[name].admits_clients_of(user)) continue;
    if (name == "default" && has_administrator) continue;
    commands.push_back(command_to_admit(name, user, found.value()[name]));
  }
  return commands;
}

Result<std::vector<std::string>> missing_settings(RespClient& theirs, RespClient& ours) {
  const Result<SettingValues> wanted = get_settings(theirs);
  if (!wanted.ok()) return wanted.status();
  const Result<SettingValues> found = get_settings(ours);
  if (!found.ok()) return found.status();
  const SettingValues &there = wanted.value(), &here = found.value();
  std::vector<std::string> commands;
  const auto set = [&commands](const std::string& name, const std::string& value) {
    commands.push_back("CONFIG SET " + name + " " + value);
  };
  if (const std::string policy = eviction_in_force(there); policy != eviction_in_force(here)) {
    if (here.at("maxmemory") == "0") set("maxmemory", there.at("maxmemory"));
    if (here.at("maxmemory-policy") != policy) set("maxmemory-policy", policy);
  }
  if (!std::ranges::includes(events_in_force(here), events_in_force(there))) {
    set("notify-keyspace-events", there.at("notify-keyspace-events"));
  }
  for (const char* limit : {"proto-max-bulk-len", "client-query-buffer-limit"}) {
    if (bytes_in(here.at(limit)) < bytes_in(there.at(limit))) set(limit, there.at(limit));
  }
  // Servers write the same rate in several ways, and one that lacks a setting uses its default.
  for (const auto& [name, initial] : kBloomSettings) {
    const double number = number_in(there.at(name), initial);
    if (!there.at(name).empty() && number != number_in(here.at(name), initial)) {
      set(name, there.at(name));
    }
  }
  return commands;
}

}  // namespace holdfast
