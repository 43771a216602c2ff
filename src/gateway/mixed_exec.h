// MixedExec: an EXEC whose queue has commands that no single node can run, because they are about
// the client's connection (HELLO, CLIENT SETNAME) or about all nodes (INFO, DBSIZE).
//
// The commands on keys run first, as one transaction at their node. If they were not refused, the
// gateway then runs the others one by one, and puts all replies into one array in the queue's
// order.
//
// Threads: the reactor's only. Owned by its session, as long as the command runs.
#pragma once

#include <string>

#include "gateway/session.h"

namespace holdfast {

class MixedExec final : public LongCommand {
 public:
  // `asks_node`: the reply of a node is on its way, as the answer to the question "EXEC".
  MixedExec(GatewaySession& session, GatewayTransaction queued, bool asks_node)
      : session_(session), queued_(std::move(queued)), asks_node_(asks_node) {}

  bool step() override;
  bool holds_pushes() const override { return begun_; }

 private:
  bool enter(int database);

  GatewaySession& session_;
  const GatewayTransaction queued_;
  const bool asks_node_;
  bool begun_ = false;  // the array is
  bool skips_ = false;  // it holds CLIENT REPLY SKIP
  std::string of_node_;
  ReplyCursor replies_{{}};  // in of_node_
  uint32_t passed_ = 0;      // of the node's replies
  size_t next_own_ = 0;
};

}  // namespace holdfast
