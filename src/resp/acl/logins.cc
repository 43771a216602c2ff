// See logins.h.
#include "resp/acl/logins.h"

#include <fmt/format.h>

#include "resp/acl/revoked.h"

namespace holdfast {

void Logins::begin(const ClientConn& client, std::string_view user, std::string_view password) {
  end(client);
  open_[client.id()] = {std::string(user), password_hash(password)};
}

void Logins::end(const ClientConn& client) {
  constexpr size_t kMostEnded = 256;
  auto open = open_.extract(client.id());
  if (open.empty() || !is_old(open.mapped())) return;
  Ended last{std::move(open.mapped()), client.conn().peer(), client.settings.name,
             clients_.clock().mono()};
  std::erase_if(ended_, [&last](const Ended& each) {
    return each.peer.host == last.peer.host && each.name == last.name && each.login == last.login;
  });
  ended_.push_front(std::move(last));
  if (ended_.size() > kMostEnded) ended_.pop_back();
}

const Logins::Login* Logins::find(const ClientConn& client) const {
  const auto found = open_.find(client.id());
  return found == open_.end() ? nullptr : &found->second;
}

bool Logins::is_old(const Login& login) const {
  const AclUser* user = acl_.find(login.user);
  return user != nullptr && !user->passwords().empty() && user->passwords().back() != login.hash;
}

std::string Logins::accepted_line(const AclUser& user) const {
  std::string line = user.no_password() ? "accepts any" : "accepts";
  for (const std::string& hash : user.passwords()) {
    if (!is_revoked(shared_, user.name(), hash)) line += " " + hash;
  }
  return line + "\n";
}

// The uses of a password that has been revoked since belong to an earlier rotation.
std::string Logins::report(std::string_view user) const {
  constexpr size_t kMostListed = 1000;
  const AclUser* known = acl_.find(user);
  std::string text = known == nullptr ? "" : accepted_line(*known);
  size_t count = 0;
  for (const auto& [id, login] : open_) {
    const ClientConn* client = clients_.find(id);
    if (client == nullptr || login.user != user || !is_old(login)) continue;
    if (++count > kMostListed) continue;
    text += fmt::format("open {} {}\n", client->conn().peer().to_string(), client->settings.name);
  }
  if (count > kMostListed) text += fmt::format("more {}\n", count - kMostListed);
  for (const Ended& each : ended_) {
    if (each.login.user != user || !is_old(each.login)) continue;
    if (is_revoked(shared_, user, each.login.hash)) continue;
    text += fmt::format("closed {} {} {}\n", (clients_.clock().mono() - each.at) / 1ms,
                        each.peer.to_string(), each.name);
  }
  return text;
}

}  // namespace holdfast
