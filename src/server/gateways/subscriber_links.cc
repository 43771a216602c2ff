// See subscriber_links.h.
#include "server/gateways/subscriber_links.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "resp/client_conn.h"

namespace holdfast {

void SubscriberLinks::add(ClientConn& client) {
  look();
  client.listens_everywhere = true;
  links_[client.id()] = idle_messages_;
  tell(client, 0);
}

void SubscriberLinks::look() {
  std::erase_if(links_, [this](const auto& link) { return clients_.find(link.first) == nullptr; });
  if (source_() != told_) tell_all();
}

void SubscriberLinks::every_100ms() {
  if (ticks_to_wait_ > 0) --ticks_to_wait_;
  look();
}

void SubscriberLinks::note_idle_message() {
  served_until_ = clients_.clock().mono();
  ++idle_messages_;
}

void SubscriberLinks::before_request(ClientConn& link) {
  HF_ASSERT(link.listens_everywhere);
  if (std::exchange(links_[link.id()], idle_messages_) != idle_messages_) tell(link, 0);
}

void SubscriberLinks::tell_all(int64_t time_us, const ClientConn* except) {
  if (told_.serves) served_until_ = clients_.clock().mono();
  told_ = source_();
  if (told_.serves) ticks_to_wait_ = 0;
  for (const auto& [id, known] : links_) {
    ClientConn* client = clients_.find(id);
    if (client != nullptr && client != except && !client->closing()) tell(*client, time_us);
  }
}

void SubscriberLinks::tell(ClientConn& client, int64_t time_us) const {
  int64_t idle_ms = told_.serves ? 0 : -1;
  if (!told_.serves && served_until_) {
    idle_ms = std::max<int64_t>(1, (clients_.clock().mono() - *served_until_) / 1ms);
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
