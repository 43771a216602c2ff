// NodeReports: what each node has last told a coordinator, and how long it has been silent since.
// Every coordinator keeps them, so that it knows the nodes when it comes to lead.
//
// Pure: no I/O, no clock.
#pragma once

#include <array>
#include <cstdint>
#include <map>

#include "base/clock.h"
#include "replica/consensus/message.h"

namespace holdfast {

// After how much silence a coordinator draws each conclusion about a node.
struct SilenceLimits {
  Duration suspect_after = 250ms;  // It is of no use as a primary.
  // The same holds sooner if its connection has broken, or if others cannot reach it.
  Duration lost_after = 60ms;
  Duration unreached_after = 120ms;
  Duration down_after = 1s;      // It is marked as down.
  Duration replace_after = 30s;  // Its copies are made elsewhere.
};

class NodeReports {
 public:
  struct Node {
    Member member;
    NodeReport report;
    uint64_t identity = 0;
    BootTime heard_at = {};
    BootTime lost_at = {};  // when its connection broke, if it has since the last report
    // When its last reports arrived, newest first. Unlike `heard_at`, nothing else moves these.
    std::array<BootTime, 5> reported_at = {};
  };

  explicit NodeReports(const SilenceLimits& limits) : limits_(limits) {}

  // Takes the place of the node's last report, which arrived before `node.heard_at`.
  const Node& note(Node node);
  // The member computes and cannot report meanwhile (beacon.h), so its last report still holds.
  void note_busy(const Member& member, BootTime now);
  void note_link_lost(NodeId node, BootTime now);
  // No silence counts from before now.
  void listen_from(BootTime now) { listens_since_ = now; }
  // This coordinator has not run for so long, so that time is no silence either.
  void excuse(Duration slept);
  template <typename Test>
  void forget_if(Test test) {
    std::erase_if(nodes_, [&](const auto& each) { return test(each.second); });
  }

  const std::map<NodeId, Node>& all() const { return nodes_; }
  // Both are null for what has not been reported.
  const Node* find(NodeId node) const;
  const ReplicaReport* replica(const Member& member, ShardId shard) const;
  // The revision of the newest map that a node knows.
  uint64_t newest_revision() const;
  // Whether one of the two says that it does not hear the other.
  bool is_cut(NodeId one, NodeId other) const;

  Duration silence(NodeId node, BootTime now) const;
  bool is_suspect(NodeId node, BootTime now) const {
    return silence(node, now) >= limits_.suspect_after;
  }
  bool is_down(NodeId node, BootTime now) const { return silence(node, now) >= limits_.down_after; }
  // The report is as old as that, whenever this coordinator began to listen.
  bool is_stale(const Node& node, BootTime now) const {
    return now - node.heard_at >= limits_.down_after;
  }
  // Its connection has broken, and it has not come back.
  bool is_gone(NodeId node, BootTime now) const;
  // How many nodes that are no suspects themselves say that they cannot reach it.
  int64_t missed_by(NodeId node, BootTime now) const;
  // That number, and one more if this coordinator suspects the node too.
  int64_t failure_reports(NodeId node, BootTime now) const {
    return missed_by(node, now) + (is_suspect(node, now) ? 1 : 0);
  }

 private:
  const SilenceLimits limits_;
  BootTime listens_since_;
  std::map<NodeId, Node> nodes_;
};

}  // namespace holdfast
