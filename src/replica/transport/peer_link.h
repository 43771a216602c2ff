// PeerLink: our side of the link to one other node. One of the two dials, again and again; the
// other one waits to be dialled. Either way one connection carries both directions.
//
// What must hold:
//  - at most one connection is up. A newer one replaces it: who dials has only one, so the older
//  one
//    is dead in its eyes;
//  - messages that wait when a connection ends are lost: what matters is sent again by the
//  protocol,
//    from where its receiver then is;
//  - attempts to connect are min_retry_ms to max_retry_ms apart, with jitter; at once max_retry_ms
//    after a refusal, which time does not heal. Each tries all addresses that the node may have.
//    Failures to reach a spare are not logged, and its host name is looked up only every 10 s.
//
// Held by a shared_ptr. Threads: the reactor's.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <optional>
#include "base/net/net.h"
#include "base/random.h"
#include "base/reactor/reactor.h"
#include "replica/transport/greeter.h"
#include "replica/transport/handshake.h"
#include "replica/transport/peer_conn.h"

namespace holdfast {

// Called by the reactor; on_link also inside PeerNet's set_peer() and remove_peer(). They may call
// anything of PeerNet, but not destroy it.
struct PeerHooks {
  std::function<void(Message)> on_message;
  // The link is up or down. Between two ups there is a down.
  std::function<void(Member peer, bool up)> on_link;
  // Whether that node is a spare: one that may join some day, and need not exist until then.
  std::function<bool(NodeId)> is_spare = [](NodeId) { return false; };
};

// What all links of a node share.
struct PeerContext {
  Reactor& reactor;
  Net& net;
  Random& random;  // for jitter
  LinkIdentity identity;
  PeerOptions options;
  PeerHooks hooks;
  std::function<Handshake::Nonce()> nonce;
  PeerConnShared conns;
  std::optional<StoreIs> store = {};  // for peers that have one too
  // The last node that was refused for its release, and when.
  std::pair<NodeId, MonoTime> older = {};

  void met_older(NodeId node) { older = {node, reactor.clock().mono()}; }
};

// Which of two nodes opens the connection between them. Both must mean the same.
enum class Dial : uint8_t {
  kLowerId,  // the one with the lower id
  kWe,
  kThey,
};

enum class SendResult : uint8_t {
  kQueued,       // will be sent, unless the connection ends before
  kFull,         // the queue has no room for it: see PeerLink::has_room()
  kDown,         // there is no connection, or no such node
  kOtherMember,  // the node is there with another store: that member is gone
};

class PeerLink final : public PeerConn::Owner, public std::enable_shared_from_this<PeerLink> {
 public:
  // `wanted.store` 0: whichever store the node has. `addresses`: at least one. The context outlives
  // the link or its stop().
  PeerLink(PeerContext& context, Member wanted, std::vector<Address> addresses, Dial dial);
  ~PeerLink() override;
  PeerLink(const PeerLink&) = delete;
  PeerLink& operator=(const PeerLink&) = delete;

  void start();
  void stop();  // for good
  // The node is there (again), as far as somebody knows: the next attempt is now.
  void hurry();
  // More is known of where the node is. A connection stays.
  void learn(std::vector<Address> addresses, Dial dial);
  // An accepted connection.
  void adopt(Greeter& greeter);

  SendResult send(const Message& message);
  void flush();

  bool up() const { return conn_ != nullptr; }
  // REQUIRES: up(). With the store it has.
  Member peer() const { return conn_->session().peer; }
  Member wanted() const { return wanted_; }
  // The one that was dialled last, or is next.
  const Address& address() const { return places_[at_].address; }
  // A frame came a moment ago.
  bool hears() const { return conn_ != nullptr && conn_->hears(); }
  // REQUIRES: up(). Where the connection's other end is.
  const Address& remote() const { return conn_->remote(); }
  Dial dial() const { return dial_; }
  // The newest format that the peer's release can read. REQUIRES: up().
  StoreFormat readable_format() const {
    return (conn_->session().features & kFeature04) != 0 ? StoreFormat::kOf04 : StoreFormat::kOf03;
  }
  // What the peer has last said of its store over this connection.
  const StoreIs& store() const { return store_; }
  // As PeerConn has them. While it is down there is nothing to wait for.
  bool has_room(ShardId shard, FrameType type) const {
    return conn_ == nullptr || conn_->has_room(shard, type);
  }
  bool is_delayed() const { return conn_ != nullptr && conn_->is_delayed(); }
  size_t queued_bytes() const { return conn_ ? conn_->queued_bytes() : 0; }
  // The peer's, as it was last told over the newest connection.
  Identity cluster_identity() const { return cluster_identity_; }
  // The last attempt to connect has failed, because the two nodes are strangers.
  bool refused_as_stranger() const { return refused_as_stranger_; }
  // The identity of a stranger that has lately proved the secret under this number, or 0. A link
  // that is up has none.
  Identity stranger() const;
  // The link has been up, or an attempt to connect has failed, or it is the peer that dials.
  bool was_tried() const { return was_tried_ || !dials(); }
  // This node's identity or store has changed. The peer is told, unless it is a stranger now.
  void own_store_changed();
  const PeerStats& stats() const { return stats_; }

  void on_message(Message message) override;
  void on_pong() override;
  void on_lost(const std::string& why) override;

 private:
  struct Place {
    Address address;
    std::string failure;  // said in the log; not again until the link was up
  };

  bool dials() const {
    return dial_ == Dial::kLowerId ? context_.identity.self.node < wanted_.node
                                   : dial_ == Dial::kWe;
  }
  void set_places(std::vector<Address> addresses);
  void connect();
  void greeted(Greeter& greeter);
  void retry(const std::string& why, bool refused);
  void connect_after(int64_t delay_ms, MonoTime spare_due);
  void drop_conn(const std::string& why);
  bool meets_stranger(Identity identity);
  bool is_unfinished(const StoreIs& store) const;
  bool tell_store();

  PeerContext& context_;
  const Member wanted_;
  std::vector<Place> places_;
  size_t at_ = 0;
  size_t tried_ = 0;  // of the places, since the last pause
  Dial dial_;
  bool stopped_ = false;
  bool refused_as_stranger_ = false;
  bool was_tried_ = false;
  bool store_told_ = false, store_heard_ = false;  // over this connection
  Identity cluster_identity_ = 0, stranger_ = 0;
  MonoTime stranger_at_;  // when it was last met
  StoreIs store_;
  std::shared_ptr<Greeter> greeter_;
  std::shared_ptr<PeerConn> conn_;
  TimerId retry_timer_ = 0;
  int64_t retry_ms_;
  const MonoTime made_at_ = context_.reactor.clock().mono();
  PeerStats stats_;
};

}  // namespace holdfast
