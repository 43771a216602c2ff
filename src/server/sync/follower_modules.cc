// See follower_modules.h.
#include "server/sync/follower_modules.h"

#include <optional>
#include <utility>

#include "resp/protocol/append_command.h"

namespace holdfast {

// A command without its arguments does nothing, and Redis says what is wrong even before a login.
void FollowerModules::ask(Net& net, Clock& clock, const Target& follower) {
  constexpr Duration kAnswerTime = 3s;
  std::string commands = follower.login();
  logs_in_ = !commands.empty();
  for (Module& one : modules_) {
    if (clock_ == nullptr) one.support = Support::kUnknown;
    append_command(&commands, {one.command});
  }
  clock_ = &clock;
  deadline_ = clock.mono() + kAnswerTime;
  answered_ = 0;
  conn_ = follower.connect(net, clock);
  if (conn_ != nullptr) conn_->send(std::move(commands));
}

bool FollowerModules::poll() {
  if (conn_ == nullptr) return false;
  while (answered_ < modules_.size()) {
    const std::optional<std::string> answer = conn_->take_line();
    if (!answer) break;
    if (std::exchange(logs_in_, false)) continue;
    Support& support = modules_[answered_++].support;
    if (support != Support::kUnknown) continue;  // A module that came later has missed values.
    if (answer->starts_with("-ERR unknown command")) support = Support::kMissing;
    if (answer->starts_with("-ERR wrong number of arguments")) support = Support::kPresent;
    // A module that checks its own arguments is not reached on a replica.
    if (answer->starts_with("-READONLY")) support = Support::kPresent;
  }
  if (answered_ == modules_.size() || conn_->closed() || clock_->mono() > deadline_) {
    conn_ = nullptr;
  }
  return conn_ != nullptr;
}

FollowerModules::Support FollowerModules::need(ObjectType type) {
  for (Module& one : modules_) {
    if (one.type != type) continue;
    one.needed = true;
    return one.support;
  }
  return Support::kPresent;
}

std::string FollowerModules::needed(Support support) const {
  std::string names;
  for (const Module& one : modules_) {
    if (!one.needed || one.support != support) continue;
    names.append(names.empty() ? "" : " and ").append(one.values);
  }
  return names;
}

}  // namespace holdfast
