// FiguresExchange: what nodes tell each other for people to look at. Who shows a dashboard sends
// its Figures to all its peers each second, and whoever gets some sends its own back. Where nobody
// shows one, nothing is said and nothing is counted.
//
// Threads: the reactor's.
#pragma once

#include <deque>
#include <functional>
#include <map>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "node/dashboard/history.h"
#include "replica/consensus/message.h"
#include "replica/transport/peer_net.h"

namespace holdfast {

class FiguresExchange {
 public:
  static constexpr Duration kEachInterval = 1s;
  static constexpr size_t kPoints = 300;

  struct Hooks {
    std::function<Figures()> own;                  // since it was asked last
    std::function<PeerNet*()> net;                 // null: there are no other nodes
    std::function<bool(NodeId)> serves_data = {};  // that node; may be empty where nothing is shown
  };

  // The reactor outlives it. `self`: this node's number.
  FiguresExchange(Reactor& reactor, NodeId self, Hooks hooks)
      : reactor_(reactor), self_(self), hooks_(std::move(hooks)) {}

  // This node shows a dashboard from now on.
  void show();
  void receive(NodeId from, const Figures& figures);

  // Null: it has told nothing lately.
  const Figures* of(NodeId node) const;
  // All of them, in order.
  std::vector<NodeId> nodes() const;
  const std::deque<LoadPoint>& load() const { return load_; }  // the newest last
  const History& history() const { return history_; }
  int64_t now_s() const { return now().time_since_epoch() / 1s; }  // as history() counts

 private:
  struct Told {
    Figures figures;
    BootTime at = {};
  };

  BootTime now() const { return reactor_.clock().boot(); }
  void start();
  void each_second();
  void tell(PeerNet& net, NodeId node) const;
  void add_point();

  Reactor& reactor_;
  const NodeId self_;
  const Hooks hooks_;
  bool shows_ = false;
  bool runs_ = false;
  std::map<NodeId, Told> told_;  // with this node's own
  std::deque<LoadPoint> load_;
  History history_;
  Lifetime lifetime_;
};

}  // namespace holdfast
