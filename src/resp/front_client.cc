// See front_client.h.
#include "resp/front_client.h"

#include <utility>

#include "resp/acl/acl_user.h"

namespace holdfast {

ClientFacts FrontClient::common_facts(bool blocked, bool spoiled) const {
  const bool tracks = tracking != nullptr;
  const std::pair<bool, char> all_flags[] = {{monitor, 'O'},
                                             {in_multi, 'x'},
                                             {subscribed(), 'P'},
                                             {blocked, 'b'},
                                             {spoiled, 'd'},
                                             {tracks, 't'},
                                             {tracks && tracking->redirect_broken, 'R'},
                                             {tracks && tracking->broadcast, 'B'},
                                             {closing(), 'c'},
                                             {address().is_unix(), 'U'},
                                             {settings.no_evict, 'e'},
                                             {settings.reads_backups, 'r'},
                                             {settings.no_touch, 'T'}};
  std::string flags;
  for (const auto& [is_set, flag] : all_flags) {
    if (is_set) flags.push_back(flag);
  }
  return {.id = id(),
          .conn = &conn(),
          .address = &address(),
          .output = &output,
          .type = client_class(),
          .flags = flags.empty() ? "N" : flags,
          .name = settings.name,
          .user = user->name(),
          .command = last_command == nullptr ? std::string_view() : last_command->full_name,
          .library_name = library_name,
          .library_version = library_version,
          .created_ms = created_ms(),
          .last_active_ms = last_active_ms(),
          .db = settings.db,
          .protocol = reply.protocol(),
          .capabilities = follows_redirects ? "r" : "",
          .channels = subscription_count(SubscriptionKind::kChannel),
          .patterns = subscription_count(SubscriptionKind::kPattern),
          .shard_channels = subscription_count(SubscriptionKind::kShard),
          .query_buffer_bytes = query_buffer_bytes(),
          .query_buffer_capacity = query_buffer_capacity(),
          .redirect = tracks ? static_cast<int64_t>(tracking->redirect) : -1};
}

}  // namespace holdfast
