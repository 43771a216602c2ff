// See shared_copy.h.
#include "cli/shared_copy.h"

#include <fmt/format.h>

#include <algorithm>
#include <sstream>

#include "resp/acl/revoked.h"
#include "resp/protocol/refusals.h"
#include "server/gateways/shared_keeper.h"

namespace holdfast {
namespace {

SharedState::Entries entries_in(const RespValue& map) {
  SharedState::Entries entries;
  for (size_t i = 0; i + 1 < map.elements.size(); i += 2) {
    entries.emplace(map.elements[i].text, map.elements[i + 1].text);
  }
  return entries;
}

std::vector<std::string> command_for_user(const std::string& name, const std::string& rules) {
  if (rules.empty()) return {"SHARE", "ACL", "DELUSER", name};
  std::vector<std::string> words = {"SHARE", "ACL", "SETUSER", name, "reset"};
  std::istringstream in(rules);
  for (std::string rule; std::getline(in, rule, ' ');) words.push_back(rule);
  return words;
}

std::string_view rules_of(const SharedState& state, std::string_view user) {
  const auto found = state.users.find(user);
  return found == state.users.end() ? std::string_view() : found->second;
}

bool has_rule(std::string_view rules, std::string_view rule) {
  return (" " + std::string(rules) + " ").find(" " + std::string(rule) + " ") != std::string::npos;
}

// Adding a hash that is there already changes nothing.
std::string with_hashes(std::string_view rules, const std::vector<std::string>& hashes) {
  std::string changed;
  std::istringstream words{std::string(rules)};
  for (std::string word; words >> word;) {
    if (!word.starts_with('#')) changed += (changed.empty() ? "" : " ") + word;
  }
  for (const std::string& hash : hashes) changed += " #" + hash;
  return changed;
}

std::vector<std::string> users_with_revoked(const SharedState& state) {
  std::vector<std::string> users;
  for (const auto& [name, value] : state.settings) {
    if (name.starts_with(kRevokedOf)) users.push_back(name.substr(kRevokedOf.size()));
  }
  return users;
}

// What a restore makes of a server's users.
struct RestoredUsers {
  SharedState present;   // with all of the server's users, shared or not
  SharedState wanted;    // with the revocations of both
  std::string own_user;  // of the connection
  std::string own_hash;  // of its password; empty if it needs none
};

Result<RestoredUsers> plan_users(const SharedState& state, RespClient& server) {
  Result<SharedState> shared = ask_shared(server);
  if (!shared.ok()) return shared.status();
  const Result<RespValue> listed = server.ask_ok({"ACL", "LIST"});
  if (!listed.ok()) return listed.status();
  const Credentials& own = server.credentials();
  RestoredUsers plan{std::move(shared.value()), {}, own.user.empty() ? "default" : own.user, {}};
  for (const RespValue& line : listed.value().elements) {
    std::istringstream words(line.text);
    std::string keyword, name;
    words >> keyword >> name >> std::ws;
    std::getline(words, plan.present.users[name]);
  }
  plan.wanted = without_revoked(state, plan.present);
  if (own.password.empty() || has_rule(rules_of(plan.present, plan.own_user), "nopass"))
    return plan;
  plan.own_hash = password_hash(own.password);
  const std::string_view rules = rules_of(plan.wanted, plan.own_user);
  if (!rules.empty() && !has_rule(rules, "nopass") && !has_rule(rules, "#" + plan.own_hash)) {
    // `holdfast rotate --revoke` keeps the last password, which must not be a revoked one.
    std::vector<std::string> hashes = hashes_in(rules);
    const bool is_first = is_revoked(plan.wanted, plan.own_user, plan.own_hash);
    hashes.insert(is_first ? hashes.begin() : hashes.end(), plan.own_hash);
    plan.wanted.users[plan.own_user] = with_hashes(rules, hashes);
  }
  return plan;
}

// Returns an empty text if the user is new, or logs in as before.
std::string login_change(std::string_view before, std::string_view after, bool keeps_own) {
  if (before.empty()) return {};
  if (after.empty()) return "is deleted";
  if (has_rule(before, "on") && !has_rule(after, "on")) return "is turned off";
  if (has_rule(after, "nopass")) return has_rule(before, "nopass") ? "" : "needs no password then";
  const std::vector<std::string> had = hashes_in(before), has = hashes_in(after);
  const auto lacks_some = [](const auto& some, const auto& of) {
    return std::ranges::any_of(of, [&](auto& hash) { return std::ranges::count(some, hash) == 0; });
  };
  const bool gains = lacks_some(had, has);
  const bool loses = has_rule(before, "nopass") || lacks_some(has, had);
  if (!gains && !loses) return {};
  if (keeps_own) {
    return loses ? "has only the backup's passwords, and the one that this restore logs in with"
                 : "gets the backup's password beside the one that this restore logs in with";
  }
  if (!loses) return "gets the backup's password beside its present one";
  return gains ? "the backup's password replaces its present one"
               : "loses a password that the backup does not have";
}

}  // namespace

Result<SharedState> newest_shared(Disk& disk, std::span<const std::string> stores) {
  SharedState newest;
  for (const std::string& store : stores) {
    Result<SharedState> state = SharedKeeper::read(disk, store);
    if (!state.ok()) return state.status();
    if (state.value().revision > newest.revision) newest = std::move(state.value());
  }
  return newest;
}

Status copy_shared(Disk& disk, std::span<const std::string> from, std::span<const std::string> to) {
  const Result<SharedState> newest = newest_shared(disk, from);
  if (!newest.ok() || newest.value().revision == 0) return newest.status();
  const std::string name = "/" + std::string(SharedKeeper::kFileName);
  Status status;
  for (const std::string& store : to) {
    if (status.ok()) status = SharedKeeper::write_file(disk, store + name, newest.value().encode());
  }
  return status;
}

Result<SharedState> ask_shared(RespClient& server) {
  const Result<RespValue> answer = server.ask({"SHARE", "LIST"});
  if (!answer.ok()) return Status::unavailable(answer.status().message());
  const RespValue& list = answer.value();
  if (list.text.starts_with("ERR unknown command")) return Status::not_found(list.text);
  if (has_error_code(list.text, {"NOPERM"})) return Status::invalid(list.text);
  if (list.error()) return Status::unavailable(list.text);
  SharedState state;
  state.revision = static_cast<uint64_t>(list.field("revision").number);
  state.users = entries_in(list.field("users"));
  state.settings = entries_in(list.field("settings"));
  std::erase_if(state.settings, [](auto& each) { return SharedState::is_remark(each.first); });
  for (const auto& [user, hashes] : entries_in(list.field("revoked"))) {
    state.settings[std::string(kRevokedOf) + user] = hashes;
  }
  for (const auto& [user, hash] : entries_in(list.field("rotating"))) {
    state.settings[std::string(kRotationOf) + user] = hash;
  }
  return state;
}

size_t count_settings(const SharedState& state) {
  return static_cast<size_t>(std::ranges::count_if(
      state.settings, [](const auto& each) { return !SharedState::is_remark(each.first); }));
}

SharedState without_revoked(SharedState state, const SharedState& later) {
  for (const std::string& user : users_with_revoked(later)) {
    for (const std::string& hash : revoked_hashes(later, user)) note_revoked(&state, user, hash);
    const auto revoked = [&](const std::string& hash) { return is_revoked(state, user, hash); };
    std::vector<std::string> hashes = hashes_in(rules_of(state, user));
    if (std::ranges::none_of(hashes, revoked)) continue;
    for (std::string& hash : hashes_in(rules_of(later, user))) hashes.push_back(std::move(hash));
    std::erase_if(hashes, revoked);
    state.users[user] = with_hashes(rules_of(state, user), hashes);
  }
  return state;
}

Result<std::vector<std::string>> login_changes(const SharedState& state, RespClient& server) {
  const Result<RestoredUsers> planned = plan_users(state, server);
  if (!planned.ok()) return planned.status();
  const RestoredUsers& plan = planned.value();
  std::vector<std::string> lines;
  for (const auto& [name, rules] : plan.wanted.users) {
    const bool keeps_own = name == plan.own_user && !plan.own_hash.empty();
    const std::string change = login_change(rules_of(plan.present, name), rules, keeps_own);
    if (!change.empty()) lines.push_back(fmt::format("user {}: {}", name, change));
  }
  for (const std::string& name : users_with_revoked(plan.wanted)) {
    for (const std::string& hash : hashes_in(rules_of(plan.present, name))) {
      if (!is_revoked(plan.wanted, name, hash)) continue;
      const bool is_own = name == plan.own_user && hash == plan.own_hash;
      lines.push_back("user " + name +
                      (is_own ? ": this restore logs in with a password that the backup has as "
                                "revoked. It stays valid; end it with 'holdfast rotate'"
                              : ": loses a password that the backup has as revoked"));
    }
  }
  return lines;
}

Result<std::vector<std::string>> put_shared(
    const SharedState& state, std::span<const std::unique_ptr<RespClient>> primaries) {
  const Result<RestoredUsers> planned = plan_users(state, *primaries.front());
  if (!planned.ok()) return planned.status();
  const RestoredUsers& plan = planned.value();
  std::vector<std::pair<std::string, std::vector<std::string>>> changes;
  for (const auto& [name, value] : state.settings) {
    if (SharedState::is_remark(name)) continue;
    changes.push_back({"setting " + name, {"SHARE", "CONFIG", "SET", name, value}});
  }
  for (const auto& [name, rules] : plan.wanted.users) {
    changes.emplace_back("user " + name, command_for_user(name, rules));
  }
  for (const std::string& name : users_with_revoked(state)) {
    std::vector<std::string> words = revoked_hashes(state, name);
    if (name == plan.own_user) std::erase(words, plan.own_hash);
    if (words.empty()) continue;
    words.insert(words.begin(), {"SHARE", "ACL", "REVOKE", name});
    changes.emplace_back("the revoked passwords of user " + name, std::move(words));
  }
  // The user of these connections comes last, because it may lose the right to go on.
  const std::string own = "user " + plan.own_user;
  std::ranges::stable_partition(changes, [&own](const auto& each) { return each.first != own; });

  std::vector<std::string> refused;
  size_t decides = 0;
  for (const auto& [what, words] : changes) {
    Result<RespValue> answer = primaries[decides]->ask(words);
    while (answer.ok() && parse_redirect(answer.value().text) && decides + 1 < primaries.size()) {
      answer = primaries[++decides]->ask(words);
    }
    if (!answer.ok()) return answer.status();
    if (answer.value().status().code() == Code::kUnavailable) return answer.value().status();
    if (answer.value().error()) refused.push_back(what + ": " + answer.value().text);
  }
  (void)primaries[decides]->ask({"SHARE", "WAIT"});  // the changes spread without it, too
  return refused;
}

}  // namespace holdfast
