// Health: what is wrong, as far as this server knows: its device, its copies, the other members of
// its group and, at the coordinator that leads, the whole cluster. INFO, VIEW LIST, `holdfast
// status` and the log tell the same.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/problem.h"
#include "replica/consensus/view.h"

namespace holdfast {

class Server;

std::vector<Problem> find_problems(Server& server);
// Why it does not serve what it should, or follow who does; empty: it does.
std::string why_not_ready(Server& server);
inline std::string readiness(const std::string& why_not) {
  return why_not.empty() ? "ready" : "not ready: " + why_not;
}

// What a coordinator does, as far as this server knows: "down" or "up"; another coordinator says of
// those that are up which one "leads", "follows", or "joins", which has no vote yet.
std::string_view coordinator_state(Server& server, NodeId coordinator);
bool coordinator_votes(Server& server, NodeId coordinator);  // REQUIRES: this is a coordinator

// Says in the log which problems there are since the last look, and which are over.
class ProblemLog {
 public:
  void look(const std::vector<Problem>& problems);

 private:
  std::map<std::string, std::string> told_;  // by their names
};

}  // namespace holdfast
