// See subscriber_links.h.
#include "server/gateways/subscriber_links.h"

#include <algorithm>
#include <utility>

#include "resp/client_conn.h"

namespace holdfast {

void SubscriberLinks::add(ClientConn& client) {
  look();
  if (!std::exchange(client.listens_everywhere, true)) {
    ids_.push_back(client.id());
    if (!told_.serves) new_ids_.push_back(client.id());
  }
  tell(client, 0);
}

void SubscriberLinks::look() {
  const auto is_gone = [this](uint64_t id) { return clients_.find(id) == nullptr; };
  std::erase_if(ids_, is_gone);
  std::erase_if(new_ids_, is_gone);
  if (source_() != told_) tell_all();
}

void SubscriberLinks::every_100ms() {
  if (ticks_to_wait_ > 0) --ticks_to_wait_;
  look();
}

// Links that come later learn of the message from their first push. A new link has had that push,
// but may not have subscribed yet, so it gets another.
void SubscriberLinks::note_idle_message(const ClientConn& publisher) {
  served_until_ns_ = clients_.clock().mono_ns();
  for (const uint64_t id : std::exchange(new_ids_, {})) {
    ClientConn* client = clients_.find(id);
    if (client != nullptr && client != &publisher && !client->closing()) tell(*client, 0);
  }
}

void SubscriberLinks::tell_all(int64_t time_us, const ClientConn* except) {
  if (told_.serves) served_until_ns_ = clients_.clock().mono_ns();
  told_ = source_();
  if (told_.serves) {
    new_ids_.clear();
    ticks_to_wait_ = 0;
  }
  for (const uint64_t id : ids_) {
    ClientConn* client = clients_.find(id);
    if (client != nullptr && client != except && !client->closing()) tell(*client, time_us);
  }
}

void SubscriberLinks::tell(ClientConn& client, int64_t time_us) const {
  int64_t idle_ms = told_.serves ? 0 : -1;
  if (!told_.serves && served_until_ns_) {
    idle_ms = std::max<int64_t>(1, (clients_.clock().mono_ns() - *served_until_ns_) / kNsPerMs);
  }
  client.reply.push(4 + told_.others.size());
  client.reply.bulk("source");
  client.reply.bulk(told_.run_id);
  client.reply.integer(idle_ms);
  client.reply.integer(time_us);
  for (const std::string& address : told_.others) client.reply.bulk(address);
  client.flush_soon();
}

}  // namespace holdfast
