// Requests over several shards that go to a home as one: how they are put together, and how the
// home's reply is taken apart.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "gateway/session/session.h"

namespace holdfast {

// One transaction, script or command.
struct GatheredRequest {
  const Command* command = nullptr;  // EXEC for a transaction
  std::string bytes = {};            // without MULTI and EXEC
  uint32_t count = 0;                // of the commands in those
  int slot = -1;
  bool writes = false;
  std::vector<std::shared_ptr<KnownScript>> scripts = {};
  bool lacks_preludes = false;  // Its MULTI and its commands have not been answered.
  size_t arguments = 0;         // of a command that can be joined with others; otherwise 0

  void add(GatewaySession& session, const ClientRequest& request);
  bool is_script() const { return command->has(kNoMandatoryKeys); }
  bool is_transaction() const { return command->has(kRunsQueue); }
};
using GatheredRequests = std::span<const GatheredRequest>;

// They need no MULTI: it is one script or command, or several MSETs.
bool go_as_one_command(GatheredRequests requests);
// Gives the home's reply to all. `is_joint`: they are reads of several clients, which are refused
// rather than kept waiting. REQUIRES: commands that can be joined are all alike.
Async<std::string> ask_home(GatewaySession& session, GatheredRequests requests,
                            bool is_joint = false);
// Calls `take` for each request with its part. An error, or the OK of MSETs, is for each.
void cut_reply(GatheredRequests requests, std::string_view reply,
               const std::function<void(const GatheredRequest&, std::string_view)>& take);
void answer_gathered(GatewaySession& session, const GatheredRequest& request,
                     std::string_view reply, Duration took);

}  // namespace holdfast
