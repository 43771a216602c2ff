// SubscriberLinks: the connections by which a gateway's subscribers listen at every node (GATEWAY
// LISTEN).
//
// Such a subscriber has to know which node may publish, and when the source of its messages may
// have changed. So it gets this RESP3 push, in order with the messages, at first and at each
// change:
//
//   source RUN_ID IDLE_MS TIME_US ADDRESS...
//
// IDLE_MS is 0 while the node serves slots. Otherwise it is the time since the node last served or
// published, or -1 if it has done neither.
// TIME_US is the time of the change by the wall clock, or 0 if the source has not changed. The
// addresses are those of the other nodes. gateway/session/subscriber.h says what is made of that.
//
// Threads: the reactor's only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "resp/clients.h"

namespace holdfast {

class SubscriberLinks {
 public:
  struct Source {
    std::string run_id;
    bool serves = false;
    std::vector<std::string> others;
    bool operator==(const Source&) const = default;
  };

  // The clients outlive the object.
  SubscriberLinks(Clients& clients, std::function<Source()> source)
      : clients_(clients), source_(std::move(source)) {}

  void add(ClientConn& client);
  void tell_all() { tell_all(clients_.clock().wall_us(), nullptr); }
  // A publisher has come over from another node. That matters only to the messages that follow, so
  // it is told in front of the next one, once for all who have come.
  void fence(int64_t time_us) { fence_us_ = std::max(fence_us_.value_or(0), time_us); }
  // The publisher is left out, because it may be in the middle of a reply.
  void before_message(const ClientConn& publisher) {
    if (!told_.serves) note_idle_message();
    if (fence_us_) tell_all(*std::exchange(fence_us_, {}), &publisher);
  }
  // A gateway does not wait long for an idle node, so its client may count as subscribed already.
  // The link is therefore told if this node has published since its last request.
  void before_request(ClientConn& link);
  // The node has just started and serves nothing, so subscribers may not have come back to it yet.
  bool awaits_links() const { return ticks_to_wait_ > 0 && !source_().serves; }
  void every_100ms();

 private:
  // Tells all if something has changed unannounced.
  void look();
  void note_idle_message();
  void tell_all(int64_t time_us, const ClientConn* except);
  void tell(ClientConn& client, int64_t time_us) const;

  Clients& clients_;
  const std::function<Source()> source_;
  // The wait is counted in ticks, because no link can come while a slow start holds the reactor.
  int ticks_to_wait_ = 10;
  Source told_;
  std::optional<MonoTime> served_until_;
  std::optional<int64_t> fence_us_;     // of a fence that is still to be told
  uint64_t idle_messages_ = 0;          // how many were published while the node served nothing
  std::map<uint64_t, uint64_t> links_;  // for each client's id, how many of those it knows of
};

}  // namespace holdfast
