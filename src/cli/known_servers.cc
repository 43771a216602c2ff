// See known_servers.h.
#include "cli/known_servers.h"

#include <algorithm>

namespace holdfast {

void KnownServers::add(const Address& server) {
  const std::lock_guard lock(mutex_);
  const bool is_new = std::ranges::count(servers_, server.to_string(), &Address::to_string) == 0;
  if (is_new) servers_.push_back(server);
}

void KnownServers::rotate() {
  const std::lock_guard lock(mutex_);
  std::ranges::rotate(servers_, servers_.begin() + 1);
}

std::optional<Address> KnownServers::next(std::set<std::string>* asked) {
  const std::lock_guard lock(mutex_);
  for (const Address& server : servers_) {
    if (asked->insert(server.to_string()).second) return server;
  }
  return std::nullopt;
}

// The servers before this one have just failed, so they go to the end.
void KnownServers::prefer(const Address& server) {
  const std::lock_guard lock(mutex_);
  const auto found = std::ranges::find(servers_, server.to_string(), &Address::to_string);
  HF_ASSERT(found != servers_.end());
  std::ranges::rotate(servers_, found);
}

}  // namespace holdfast
