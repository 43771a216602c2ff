// PeerNet: a node's links to all other nodes it knows, and the listener for those that dial it.
//
// Messages go to the node of Message::to, and reach it at most once; per node, those with bulk
// arrive in the order of send(), urgent ones may arrive earlier. What is lost, with its connection
// or for want of room, is lost silently but for send()'s result: see PeerLink.
//
// Who is known: set_peer() names each node; who else connects is refused, unless accept_unknown()
// was called. With a secret, nodes prove that they have it, and each frame carries a MAC; nothing
// is encrypted, but by the Net.
//
// Threads: the reactor's, but for say_busy(). The reactor, Net and Random outlive it; no hook
// destroys it.
#pragma once

#include <atomic>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "base/net/net.h"
#include "base/problem.h"
#include "base/random.h"
#include "base/reactor/reactor.h"
#include "base/seldom.h"
#include "replica/transport/peer_link.h"

namespace holdfast {

class PeerNet {
 public:
  // All hooks must be set. `nonce`: unpredictable bytes; the kernel's if it is not given.
  PeerNet(Reactor& reactor, Net& net, Random& random, LinkIdentity identity,
          const PeerOptions& options, PeerHooks hooks,
          std::function<Handshake::Nonce()> nonce = {});
  ~PeerNet();
  PeerNet(const PeerNet&) = delete;
  PeerNet& operator=(const PeerNet&) = delete;

  Status listen(const Address& address);
  // REQUIRES: listen() succeeded.
  const Address& address() const { return listener_->address(); }
  const Member& self() const { return context_.identity.self; }

  // Adds a node, or changes what is known of it. `store` 0: whichever it has; else a node that has
  // another one is refused. A connection that fits both as before stays up.
  void set_peer(NodeId node, const Address& address, StoreId store = 0,
                Dial dial = Dial::kLowerId) {
    set_peer(node, std::vector{address}, store, dial);
  }
  // Of a node that may be at any of these addresses: they are tried in turn.
  void set_peer(NodeId node, std::vector<Address> addresses, StoreId store = 0,
                Dial dial = Dial::kLowerId);
  // From now on, nodes that are not known may connect (those with the secret), and are known then.
  void accept_unknown() { accepts_unknown_ = true; }
  // From now on, nodes that know their cluster by another identity are refused; 0: none is.
  void set_cluster_identity(Identity identity);
  Identity cluster_identity() const { return context_.identity.cluster_identity; }
  // Each peer with a store is told this, with the identity, before any further message.
  void tell_of_store(const StoreIs& store);
  // Somebody says that the node is there (again): it is dialled at once, if we are who dials.
  void hurry(NodeId node);
  // Forgets it and closes its connection; on_link says down.
  void remove_peer(NodeId node);

  // To the node of `to`; `to.store` 0: whichever store it has. To this node itself: delivered in a
  // later turn. Nothing is called back inside.
  // REQUIRES: `from` is this node's member or the coordinator.
  SendResult send(const Message& message) { return send_to(message.to.node, message); }
  // The same for `to` == kCoordinatorMember: to the coordinator on that node.
  SendResult send_to(NodeId node, const Message& message);
  // Writes what was sent; call it when all messages of a turn are sent. Without it that happens in
  // the next turn.
  void flush();

  // Tells all peers that this node's thread is at a long task. Any thread; at once.
  void say_busy();
  // Sets the epoch that Busy carries: in an elected group, ReplicaCore::may_lead_from().
  void set_busy_epoch(Epoch epoch) { busy_epoch_.store(epoch, std::memory_order_relaxed); }

  // Null: unknown node. Until the next set_peer() or remove_peer() of it.
  const PeerLink* link(NodeId node) const;
  // Nodes known, in order.
  std::vector<NodeId> nodes() const;
  // Tells of a node that was lately refused for its release.
  std::vector<Problem> problems() const;

 private:
  // Connections whose handshake is under way. One more closes the oldest.
  static constexpr size_t kMaxGreeters = 64;
  static constexpr size_t kReadBufferBytes = 256 << 10;

  void accepted(std::unique_ptr<Conn> conn);
  void greeted(Greeter& greeter);
  void say_refused(const Greeter& greeter);
  std::optional<Handshake::Refused> judge(const Member& from) const;
  void flush_later();
  void own_store_changed();

  PeerContext context_;
  std::unique_ptr<Listener> listener_;
  bool accepts_unknown_ = false;
  std::map<NodeId, std::shared_ptr<PeerLink>> links_;
  std::list<std::shared_ptr<Greeter>> greeters_;  // the oldest first
  Seldom refusals_;                               // in the log
  std::vector<std::shared_ptr<PeerLink>> unflushed_;
  std::vector<std::shared_ptr<PeerLink>> flushing_;
  std::atomic<Epoch> busy_epoch_ = 0;
  bool flush_posted_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
