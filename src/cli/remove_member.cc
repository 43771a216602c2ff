// See remove_member.h.
#include "cli/remove_member.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/net/net.h"
#include "cli/shard_finder.h"
#include "cli/status/cluster_survey.h"
#include "cli/wait.h"

namespace holdfast {
namespace {

class MemberRemoval {
 public:
  MemberRemoval(const Credentials& credentials, const ServerChoice& server, int64_t node)
      : credentials_(credentials), finder_(server, credentials), node_(node) {}

  // kUnavailable: not done yet, and why.
  Status step() {
    RespClient client(credentials_);
    const Result<Address> primary = finder_.primary(0);
    const Status connected = primary.ok() ? client.connect(primary.value()) : primary.status();
    const Result<RespValue> answer = connected.ok() ? client.ask_ok({"SHARD", "INFO"}) : connected;
    if (!answer.ok()) return not_yet(answer.status());
    const RespValue& info = answer.value();
    if (info.field("role").text != "primary")
      return Status::unavailable("the group has no primary");
    if (const RespValue* member = listed_member(info, node_)) return remove(client, info, *member);
    if (!was_member_) return Status::invalid(name() + " is not a member of this group");
    // The entry that removes the node is in this primary's log, at `last` or before.
    const int64_t epoch = info.field("epoch").number;
    if (std::exchange(epoch_, epoch) != epoch) entry_ = info.field("last").number;
    if (info.field("commit").number >= entry_) return {};
    return Status::unavailable("the removal is not committed yet");
  }

 private:
  std::string name() const { return "node " + std::to_string(node_); }

  // While its members or its primary change, a group refuses orders with a plain ERR.
  static Status not_yet(const Status& refusal) {
    return refusal.code() == Code::kDenied ? refusal : Status::unavailable(refusal.message());
  }

  Status remove(RespClient& primary, const RespValue& info, const RespValue& member) {
    was_member_ = true;
    size_t others = 0;
    std::vector<int64_t> running;
    for (const RespValue& other : info.field("members").elements) {
      if (other.field("node").number == node_ || other.field("kind").text != "voter") continue;
      ++others;
      if (other.field("connected").number == 1) running.push_back(other.field("node").number);
    }
    if (running.size() <= others / 2) {
      return Status::invalid("without " + name() +
                             ", no majority of the members would be running; start them first");
    }
    const Result<RespValue> answer =
        info.field("node").number == node_
            ? primary.ask_ok({"SHARD", "HANDOVER", std::to_string(std::ranges::min(running))})
            : primary.ask_ok(
                  {"SHARD", "REMOVEMEMBER", std::to_string(node_), member.field("store").text});
    return answer.ok() ? Status::unavailable(name() + " is still a member")
                       : not_yet(answer.status());
  }

  const Credentials credentials_;
  ShardFinder finder_;
  const int64_t node_;
  bool was_member_ = false;
  int64_t epoch_ = 0, entry_ = 0;
};

}  // namespace

bool is_in_group(const ServerChoice& server) {
  const auto connected = connect_to(server);
  if (!connected.ok()) return false;
  RespClient& client = *connected.value();
  const Result<RespValue> setting = client.ask_ok({"CONFIG", "GET", "cluster.replication"});
  return setting.ok() && setting.value().field("cluster.replication").text == "raft" &&
         ask_cluster(client).status().code() == Code::kNotFound;
}

Status remove_member(const ServerChoice& server, int64_t node) {
  const Result<Credentials> credentials = server.credentials();
  if (!credentials.ok()) return credentials.status();
  MemberRemoval removal(credentials.value(), server, node);
  return Wait("the member to be removed", {.min_pause_ms = 100}).until([&] {
    return removal.step();
  });
}

}  // namespace holdfast
