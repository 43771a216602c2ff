// See target_watch.h.
#include "cli/import/target_watch.h"

#include <utility>

#include "cli/shard_finder.h"
#include "resp/protocol/append_command.h"

namespace holdfast {

Status TargetWatch::begin(const ServerChoice& target) {
  auto client = connect_to(target);
  if (!client.ok()) return client.status();
  client_ = std::move(client.value());
  const Status greeted = client_->ask_ok({"HELLO", "3"}).status();
  return greeted.ok() ? client_->ask_ok({"CLIENT", "TRACKING", "ON", "BCAST"}).status() : greeted;
}

// A message is "invalidate" and a list of keys. A null in place of the list stands for any key.
Status TargetWatch::read(bool all, const std::function<void(const std::string& key)>& take) {
  constexpr int kMaxMessages = 10'000;
  if (!begun_.ok()) return begun_;
  if (all) {
    std::string request;
    append_command(&request, {"PING"});
    if (const Status sent = client_->send(request); !sent.ok()) return sent;
  }
  Status gap;
  for (int count = 0; all || (count < kMaxMessages && client_->has_more_within(0)); ++count) {
    const Result<RespValue> reply = client_->receive_reply();
    if (!reply.ok()) return reply.status();
    const RespValue& message = reply.value();
    if (message.type != '>') break;  // This is the answer to PING.
    if (message.elements.size() != 2 || message.elements[1].number < 0) {
      gap = Status::stale("any key may have changed");
      continue;
    }
    for (const RespValue& key : message.elements[1].elements) take(key.text);
  }
  return gap;
}

}  // namespace holdfast
