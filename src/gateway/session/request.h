// ClientRequest: one command of a gateway's client that has passed the checks.
#pragma once

#include <memory>
#include <string_view>
#include <vector>

#include "gateway/command_plan.h"
#include "gateway/known_scripts.h"

namespace holdfast {

struct ClientRequest {
  const Command* command = nullptr;
  const CommandPlan* plan = nullptr;
  CommandArgs args = {};      // without TRACE
  std::string_view raw = {};  // as it goes to a node
  bool traced = false;        // It begins with TRACE.
  bool queued = false;        // It comes between MULTI and EXEC.
  bool last = false;          // No input follows it yet.
  bool blocks = false;        // It may wait for other clients.
  bool roams = false;         // It is a script that may use keys which it has not declared.
  bool as_replica = false;    // It is a script at the read port, and has become its _RO form.
  bool permitted = false;     // A node has said that the client may run it.
  std::vector<std::shared_ptr<KnownScript>> scripts = {};  // that its node must have
};

}  // namespace holdfast
