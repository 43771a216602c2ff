// Scenario: a few replicas of one shard, as their protocol cores, and with them the coordinator's
// view changes, moved by commands that a person can read. Each gives what happened, as text. Files
// of them: tests/scenarios.
//
//   elected N             N members that elect their leader
//   coordinated N         N members that a coordinator tells who leads; the first view is made
//   tick MS               time passes; messages arrive at once
//   write NODE COUNT      entries, at a leader
//   read NODE             may what is there be read?
//   cut NODE, heal        nobody reaches it; all is well again
//   crash NODE, start NODE  with what its disk had
//   lead NODE             the leader hands over, or the coordinator makes a view
//   status                a line for each
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/random.h"
#include "coord/view_change.h"
#include "replica/consensus/replica_core.h"

namespace holdfast {

class Scenario {
 public:
  Scenario();
  ~Scenario();
  // What happened, a line each. One that is none says so.
  std::string run(const std::string& command);

 private:
  struct Node;

  bool run_at(Node& node, const std::string& verb, int count);
  void make(bool coordinated, int count);
  void start(Node& node);
  void step(Node& node, const Event& event);
  void perform(Node& node, const Action& action);
  void coordinator_does(const ViewChange::Actions& actions);
  void send(const Message& message);
  void settle();
  void tick(int64_t ms);
  void write(Node& node, int count);
  void lead(Node& node);
  std::string status() const;
  Node* node_of(const Member& member);
  void say(const std::string& line) { said_ += line + "\n"; }

  BootTime now_{1000s};
  SeededRandom random_{1};
  std::vector<std::unique_ptr<Node>> nodes_;
  std::optional<ViewChange> coordinator_;
  std::deque<Message> on_the_way_;
  std::set<NodeId> cut_;
  std::string said_;
};

}  // namespace holdfast
