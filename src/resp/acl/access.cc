// See access.h.
#include "resp/acl/access.h"

#include <algorithm>
#include <array>

#include "base/assert.h"
#include "base/log.h"
#include "base/sha.h"
#include "base/text/plain_text.h"
#include "resp/acl/revoked.h"
#include "resp/client_line.h"

namespace holdfast {
namespace {

constexpr std::string_view kLostChannels = "its user may not listen to a channel any more";
constexpr std::string_view kNoAclFile =
    "This Redis instance is not configured to use an ACL file. You may want to specify users via "
    "the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis "
    "configuration file set) in order to store users in the Redis configuration.";

// The text of an ACL file with the users of the configuration.
std::string users_text(const Options& options) {
  std::string text;
  for (const std::string& user : options.users) text += "user " + user + "\n";
  return text;
}

// Returns the text with which `acl` is saved in place of `before`. The hash of a password from the
// environment or command line would outlive a change of it, so `nopass` stands for that password.
std::string text_to_save(const Acl& acl, std::string_view before, const Options& options,
                         const CommandTable& commands) {
  std::string text = acl.file_text();
  const auto given = options.overrides.find("resp.password");
  if (given == options.overrides.end() || given->second.value != options.resp_password) return text;
  Acl saved(commands);
  if (!saved.load(before, "", [](AclUser&) {}).empty() || !saved.default_is_open()) return text;
  const size_t line = ("\n" + text).find("\nuser default on ");
  if (line == text.npos) return text;
  const std::string_view rules = std::string_view(text).substr(line, text.find('\n', line) - line);
  const std::string hash = " #" + password_hash(options.resp_password);
  const size_t at = rules.find(hash);
  if (at == rules.npos || rules.find(" #") != rules.rfind(" #")) return text;
  return text.replace(line + at, hash.size(), " nopass");
}

Counter& counter_of(ServerStats& stats, AclReason reason) {
  switch (reason) {
    case AclReason::kKey:
      return stats.acl_denied_key;
    case AclReason::kChannel:
      return stats.acl_denied_channel;
    case AclReason::kDatabase:
      return stats.acl_denied_database;
    case AclReason::kAuth:
      return stats.acl_denied_auth;
    default:
      return stats.acl_denied_command;
  }
}

std::string client_text(const FrontClient& client, int64_t now_ms) {
  std::string line = client_line(client.facts(), now_ms);
  line.pop_back();  // the line's end
  return line;
}

// Whether somebody who could log in as `was` may be unable to as `user`.
bool lost_a_login(const AclUser& user, const AclUser& was) {
  if (was.enabled() && !user.enabled()) return true;
  const auto is_gone = [&user](const std::string& hash) {
    return std::ranges::count(user.passwords(), hash) == 0;
  };
  return !user.no_password() &&
         (was.no_password() || std::ranges::any_of(was.passwords(), is_gone));
}

bool was_made_again(const std::string& name, const SharedState& before, const SharedState& now) {
  const std::string key = std::string(SharedState::kBirthOf) + name;
  const auto birth = now.settings.find(key), earlier = before.settings.find(key);
  return birth != now.settings.end() && (earlier == before.settings.end() || *earlier != *birth);
}

}  // namespace

Access::Access(const Clients& clients, ServerStats& stats, Disk* disk)
    : clients_(clients),
      options_(clients.options()),
      stats_(stats),
      disk_(disk),
      acl_(clients.commands()) {
  acl_.set_all_channels_by_default(options_.resp_acl_all_channels);
  acl_.set_default_password(options_.resp_password);
  for (const std::string_view rule : {"on", "~*", "&*", "+@all"}) {
    HF_ASSERT(unrestricted_.apply(rule, true) == AclError::kNone);
  }
}

void Access::adopt(const SharedState& state, bool catching_up) {
  const SharedState before = std::exchange(shared_, state);
  if (shared_.key.empty()) shared_.key = before.key;  // a hub may leave it out
  if (options_.resp_shared_users) adopt_users(before, catching_up);
  close_revoked(before);
}

// Only the users that have changed are touched, so what was set at this node alone stays.
void Access::adopt_users(const SharedState& before, bool catching_up) {
  const auto remove = [this](const std::string& name) {
    if (name != "default")
      acl_.remove(name, [this](AclUser& user) { close_clients_of(user, nullptr); });
  };
  const bool was_open = acl_.default_is_open();
  SharedState::Entries users = shared_.users;
  if (before.users.contains("default") && !users.contains("default")) {
    Acl own(clients_.commands());
    const Status read = read_own_users(&own);
    const std::string why = read.ok() ? own.default_user().why_not_kept() : read.message();
    if (why.empty()) {
      users["default"] = own.default_user().describe();
    } else {
      log_error("the user default keeps its shared rules", {{"reason", why}});
    }
  }
  for (const auto& [name, rules] : before.users) {
    if (!users.contains(name)) remove(name);
  }
  for (const auto& [name, rules] : users) {
    const auto old = before.users.find(name);
    const bool was_here = old != before.users.end() || acl_.was_loaded(name);
    if (AclUser* user = acl_.find(name);
        user != nullptr && was_here && was_made_again(name, before, shared_)) {
      close_clients_of(*user, nullptr);
    }
    if (old != before.users.end() && old->second == rules) continue;
    if (rules.empty()) {
      remove(name);
      continue;
    }
    acl_.put(name, rules, [&](const AclUser& user, const AclUser& was) {
      if (catching_up && lost_a_login(user, was)) close_logins_of(user, was_open);
      close_if_lost_channels(user, was, nullptr);
    });
  }
}

// A revocation also ends the logins with passwords that the user has lost in other ways.
void Access::close_revoked(const SharedState& before) {
  std::set<std::string_view> users;
  for (const auto& remark : shared_.settings) {
    if (!remark.first.starts_with(kRevokedOf)) continue;
    const auto earlier = before.settings.find(remark.first);
    if (earlier != before.settings.end() && *earlier == remark) continue;
    users.insert(std::string_view(remark.first).substr(kRevokedOf.size()));
  }
  if (users.empty()) return;
  for (FrontClient& client : clients_.all_as<FrontClient>()) {
    const Logins::Login* login = logins_.find(client);
    if (login == nullptr || !users.contains(login->user)) continue;
    const AclUser* user = acl_.find(login->user);
    const bool is_lost = user != nullptr && !user->no_password() &&
                         std::ranges::count(user->passwords(), login->hash) == 0;
    if (is_lost || is_revoked(shared_, login->user, login->hash)) log_out(client, nullptr);
  }
}

void Access::reset_user(FrontClient& client) {
  logins_.end(client);
  client.user = &acl_.default_user();
  client.authenticated = acl_.default_is_open();
}

std::string Access::password_of_gateway(std::string_view secret) {
  HF_ASSERT(!secret.empty());
  return to_hex(HmacSha256(secret).of({"log in as gateway"}));
}

// resp.previous_password stands in for resp.password, until a password of that user is revoked.
AclUser* Access::user_with(std::string_view name, std::string_view password) const {
  if (AclUser* user = acl_.authenticate(name, password)) {
    const bool revoked = !user->no_password() && is_revoked(shared_, name, password_hash(password));
    return revoked ? nullptr : user;
  }
  const std::string& previous = options_.resp_previous_password;
  const bool stands_in = name == "default" && !previous.empty() &&
                         equal_in_constant_time(password, previous) &&
                         revoked_hashes(shared_, name).empty();
  return stands_in ? acl_.authenticate(name, options_.resp_password) : nullptr;
}

bool Access::opens_dashboard(std::string_view password) const {
  const AclUser* user = user_with("default", password);
  if (user == nullptr) return false;
  constexpr std::array<std::string_view, 2> kWords = {"SLOWLOG", "GET"};
  return user->check(*clients_.commands().find(kWords[0])->called(kWords), kWords).allowed();
}

void Access::set_keys(std::vector<std::string> keys) {
  HF_ASSERT(std::ranges::none_of(keys, &std::string::empty));
  if (keys == keys_) return;
  keys_ = std::move(keys);
  for (FrontClient& client : clients_.all_as<FrontClient>()) {
    const Logins::Login* login = logins_.find(client);
    if (login == nullptr || login->user != kGatewayName) continue;
    if (!std::ranges::contains(keys_, login->hash, password_hash)) log_out(client, nullptr);
  }
}

std::vector<std::string> Access::own_passwords() const {
  std::vector<std::string> all;
  for (const std::string* secret : {&options_.cluster_secret, &options_.cluster_previous_secret}) {
    if (!secret->empty()) all.push_back(password_of_gateway(*secret));
  }
  all.append_range(keys_);
  if (shared_.has_old_key() && !std::ranges::contains(all, shared_.key)) all.push_back(shared_.key);
  return all;
}

bool Access::is_key(std::string_view password) const {
  return std::ranges::any_of(
      keys_, [password](const std::string& key) { return equal_in_constant_time(password, key); });
}

// The keys and the secret stand in for passwords. The secret does so only for shared users.
AclUser* Access::user_of_own_process(std::string_view name, std::string_view password) {
  const auto proves = [password](const std::string& secret) {
    return !secret.empty() && equal_in_constant_time(password, password_of_gateway(secret));
  };
  const bool has_key = is_key(password);
  if (!has_key && !proves(options_.cluster_secret) && !proves(options_.cluster_previous_secret)) {
    return nullptr;
  }
  if (name == kGatewayName) return &unrestricted_;
  return has_key || shared_.users.contains(name) ? acl_.find(name) : nullptr;
}

bool Access::authenticate(FrontClient& client, std::string_view user, std::string_view password,
                          std::string_view command) {
  AclUser* const by_password = user_with(user, password);
  AclUser* const found = by_password != nullptr ? by_password : user_of_own_process(user, password);
  if (found == nullptr) {
    const int64_t now_ms = clients_.clock().wall_ms();
    ++stats_.acl_denied_auth;
    acl_log_.record({AclReason::kAuth, AclContext::kTopLevel, std::string(command),
                     std::string(user), client_text(client, now_ms)},
                    now_ms, options_.resp_acl_log_max_len);
    return false;
  }
  logins_.end(client);
  if (by_password != nullptr) {
    logins_.begin(client, user, password);
  } else if (is_key(password)) {
    logins_.begin(client, kGatewayName, password);  // A key is no password of the user's own.
  }
  client.user = found;
  client.authenticated = true;
  return true;
}

// Anybody can pose as a gateway, but being in a database gives no right to what it has.
AclDecision Access::check_restricted(const FrontClient& client, const Command& command,
                                     std::span<const std::string_view> args, bool is_next) const {
  const int db = is_next ? client.next_database() : client.settings.db;
  const AclDecision decision = client.user->check(command, args, db);
  const bool follows_client = decision.reason == AclReason::kDatabase &&
                              command.full_name == "select" && client.follows_its_client();
  return follows_client ? AclDecision() : decision;
}

void Access::record_denial(const FrontClient& client, AclDecision denied, AclContext context,
                           const Command& command, std::span<const std::string_view> args) {
  const int64_t now_ms = clients_.clock().wall_ms();
  ++counter_of(stats_, denied.reason);
  const std::string object(denied.argument == 0 ? command.full_name : args[denied.argument]);
  acl_log_.record(
      {denied.reason, context, object, client.user->name(), client_text(client, now_ms)}, now_ms,
      options_.resp_acl_log_max_len);
}

// A client outlives its user until the end of the turn: it is nobody meanwhile.
void Access::log_out(FrontClient& client, FrontClient* caller) {
  logins_.forget(client);
  client.user = &acl_.default_user();
  client.authenticated = false;
  if (&client == caller) {
    client.close_after_reply();
  } else {
    client.lose_user();
  }
}

void Access::close_clients_of(const AclUser& user, FrontClient* caller) {
  for (FrontClient& client : clients_.all_as<FrontClient>()) {
    if (client.user == &user) log_out(client, caller);
  }
}

// A client that has yet to log in belongs to "default" too, but has nothing to lose unless that
// user was open to all.
void Access::close_logins_of(const AclUser& user, bool default_was_open) {
  for (FrontClient& client : clients_.all_as<FrontClient>()) {
    const bool was_let_in = client.authenticated || default_was_open;
    if (client.user == &user && was_let_in) log_out(client, nullptr);
  }
}

void Access::close_if_lost_channels(const AclUser& user, const AclUser& before,
                                    FrontClient* caller) {
  if (!user.lost_channels(before)) return;
  const auto denied = [&user](const Subscriptions& subscriptions, SubscriptionKind kind) {
    return std::ranges::any_of(subscriptions.of(kind), [&](const auto& entry) {
      return !user.check_channel(entry.first, kind == SubscriptionKind::kPattern);
    });
  };
  for (FrontClient& client : clients_.all_as<FrontClient>()) {
    const Subscriptions* subscriptions = client.subscriptions.get();
    if (subscriptions == nullptr || client.user != &user || client.closing()) continue;
    if (!denied(*subscriptions, SubscriptionKind::kChannel) &&
        !denied(*subscriptions, SubscriptionKind::kPattern) &&
        !denied(*subscriptions, SubscriptionKind::kShard)) {
      continue;
    }
    if (&client == caller) {
      client.close_after_reply();
    } else {
      client.close_now(kLostChannels);
    }
  }
}

std::string Access::set_user(std::string_view name, std::span<const std::string_view> rules,
                             FrontClient& caller) {
  return acl_.set_user(name, rules, [&](const AclUser& user, const AclUser& before) {
    close_if_lost_channels(user, before, &caller);
  });
}

bool Access::delete_user(std::string_view name, FrontClient& caller) {
  return acl_.remove(name, [&](AclUser& user) { close_clients_of(user, &caller); });
}

Status Access::load_users() {
  loads_users_ = true;
  const Status read = read_own_users(&acl_);
  if (read.ok() && !options_.resp_acl_file.empty()) {
    log_info("users loaded", {{"file", options_.resp_acl_file}, {"users", acl_.users().size()}});
  }
  return read;
}

Status Access::read_own_users(Acl* into) const {
  into->set_all_channels_by_default(options_.resp_acl_all_channels);
  into->set_default_password(options_.resp_password);
  const std::string& path = options_.resp_acl_file;
  if (!loads_users_ || (path.empty() && options_.users.empty())) return {};
  if (path.empty()) {
    const std::string errors =
        into->load(users_text(options_), options_.config_file, [](AclUser&) {});
    return errors.empty() ? Status() : Status::invalid(errors);
  }
  if (disk_ == nullptr) return Status::invalid("resp.acl_file: there are no files here");
  const Result<std::string> text = disk_->read_file(path);
  if (!text.ok()) return {text.status().code(), "resp.acl_file: " + text.status().message()};
  const std::string errors = into->load(text.value(), path, [](AclUser&) {});
  if (!errors.empty()) return Status::invalid("resp.acl_file: " + errors);
  return {};
}

bool Access::is_kept_as_shared(std::string_view user) const {
  return options_.resp_shared_users && shared_state_lasts() && shared_.users.contains(user);
}

// A default user that resp.password alone describes is left out: that may be a secret from
// elsewhere, and its hash here would outlive a change of it.
std::vector<std::string> Access::configured_users() const {
  Acl without(clients_.commands());
  without.set_default_password(options_.resp_password);
  const auto to_save = [this](const Acl& acl) {
    return text_to_save(acl, users_text(options_), options_, clients_.commands());
  };
  std::vector<std::string> users;
  if (!options_.resp_acl_file.empty()) return users;
  const std::string text = to_save(acl_), plain_default = to_save(without);
  for (const std::string_view line : lines_of(text)) {
    const std::string_view user = line.substr(5);
    const bool is_shared = is_kept_as_shared(user.substr(0, user.find(' ')));
    if (line != lines_of(plain_default)[0] && !is_shared) users.emplace_back(user);
  }
  return users;
}

std::string Access::read_file(std::string* text) {
  const std::string& path = options_.resp_acl_file;
  if (path.empty() || disk_ == nullptr) return std::string(kNoAclFile);
  Result<std::string> read = disk_->read_file(path);
  if (read.ok()) {
    *text = std::move(read.value());
    return {};
  }
  const std::string message = read.status().message();  // "open PATH: reason"
  const size_t colon = message.rfind(": ");
  return "Error loading ACLs, opening file '" + path +
         "': " + message.substr(colon == std::string::npos ? 0 : colon + 2);
}

std::string Access::read_acl_file(Acl* into) {
  std::string text;
  if (std::string error = read_file(&text); !error.empty()) return error;
  into->set_all_channels_by_default(options_.resp_acl_all_channels);
  into->set_default_password(options_.resp_password);
  return into->load(text, options_.resp_acl_file, [](AclUser&) {});
}

std::string Access::load_acl_file(FrontClient& caller) {
  std::string text;
  if (std::string error = read_file(&text); !error.empty()) return error;
  return acl_.load(
      text, options_.resp_acl_file, [&](AclUser& user) { close_clients_of(user, &caller); },
      [&](const AclUser& user, const AclUser& before) {
        close_if_lost_channels(user, before, &caller);
      },
      options_.resp_shared_users ? shared_.users : SharedState::Entries());
}

// `with_password`: the next start will have resp.password.
std::string Access::why_not_saved(bool with_password) const {
  if (with_password && acl_.default_is_open() && !is_kept_as_shared("default")) {
    return "resp.password would give the user default a password again at the next start: remove "
           "it first, with CONFIG SET requirepass \"\" and CONFIG REWRITE";
  }
  const bool is_written = !options_.resp_acl_file.empty() || !configured_users().empty();
  return is_written ? acl_.why_not_saved() : std::string();
}

std::string Access::save_with_options(const std::function<std::string()>& save_options) {
  const bool with_password = !options_.resp_password.empty();
  std::string error = why_not_saved(with_password);
  if (error.empty() && !options_.resp_acl_file.empty()) {
    Acl next(clients_.commands());
    error = read_own_users(&next).message();
    const auto lacks_some = [this](const Acl& some, const Acl& of) {
      return std::ranges::any_of(of.users(), [&](const auto& each) {
        const AclUser* same = some.find(each.first);
        return !is_kept_as_shared(each.first) &&
               (same == nullptr || same->describe() != each.second->describe());
      });
    };
    if (error.empty() && (lacks_some(next, acl_) || lacks_some(acl_, next))) {
      error = write_acl_file();
    }
  }
  if (error.empty()) error = save_options();
  if (error.empty()) starts_with_password_ = with_password;
  return error;
}

std::string Access::save_acl_file() {
  if (options_.resp_acl_file.empty() || disk_ == nullptr) return std::string(kNoAclFile);
  const std::string why = why_not_saved(starts_with_password_);
  return why.empty() ? write_acl_file() : why;
}

std::string Access::write_acl_file() {
  HF_ASSERT(disk_ != nullptr);
  const Result<std::string> before = disk_->read_file(options_.resp_acl_file);
  const std::string text = before.ok()
                               ? text_to_save(acl_, before.value(), options_, clients_.commands())
                               : acl_.file_text();
  const Status saved = disk_->replace_file(options_.resp_acl_file, text);
  if (saved.ok()) return {};
  log_error("ACL SAVE failed", {{"file", options_.resp_acl_file}, {"reason", saved.message()}});
  return "There was an error trying to save the ACLs. Please check the server logs for more "
         "information";
}

}  // namespace holdfast
