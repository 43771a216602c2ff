// See local_client.h.
#include "node/dashboard/local_client.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/net/memory_conn.h"
#include "resp/client_conn.h"

namespace holdfast {

LocalClient::LocalClient(Reactor& reactor, Clients& clients, const Address& peer,
                         const Address& local)
    : reactor_(reactor) {
  auto [ours, theirs] = connect_in_memory(reactor, peer, local);
  conn_ = std::make_unique<RespConn>(std::move(ours), reactor.clock(), [this] { take_input(); });
  client_ = &clients.adopt(std::move(theirs));
  ++clients.stats.connections_received;
}

LocalClient::~LocalClient() {
  if (!conn_->peer_closed()) client_->close_now("the dashboard has closed it");
}

ClientConn* LocalClient::client() const {
  return conn_->peer_closed() || client_->closing() ? nullptr : client_;
}

void LocalClient::ask(std::string command, size_t max_bytes, Done done) {
  max_bytes_ = max_bytes;
  cut_ = false;
  done_ = std::move(done);
  conn_->send(std::move(command));
}

void LocalClient::take_input() {
  take(conn_->take(conn_->input().size()));
  if (!conn_->closed()) return;
  reply_.clear();
  finish();
}

void LocalClient::take(std::string_view bytes) {
  if (!done_ || bytes.empty()) return;
  size_t used = 0;
  const ReplyFramer::Outcome outcome = framer_.feed(bytes, &used);
  const size_t room = max_bytes_ - reply_.size();
  cut_ = cut_ || used > room;
  reply_.append(bytes.substr(0, std::min(used, room)));
  if (outcome == ReplyFramer::Outcome::kDone) finish();
}

void LocalClient::finish() {
  if (!done_) return;
  reactor_.post(lifetime_.guard([done = std::exchange(done_, {}), reply = std::exchange(reply_, {}),
                                 cut = cut_] { done(reply, cut); }));
}

}  // namespace holdfast
