// See upgrade_command.h.
#include "cli/upgrade_command.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <map>
#include <utility>

#include "base/store_format.h"
#include "base/text/json_writer.h"
#include "cli/shard_finder.h"
#include "cli/tool_output.h"
#include "node/info_reply.h"

namespace holdfast {
namespace {

static_assert(kNewestFormat == StoreFormat::kOf04,
              "the texts below name the releases that open it");

bool is_before(const std::string& version, const char* release) {
  return !version.empty() && ::strverscmp(version.c_str(), release) < 0;  // A Redis has none.
}

struct UpgradeState {
  bool finished = false;
  std::string_view text, warning;  // The text is empty if no node tells its format.
};

// The store with the highest format decides.
UpgradeState upgrade_state(const std::vector<NodeRelease>& nodes) {
  uint64_t highest = 0;
  bool has_old_program = false;
  for (const NodeRelease& node : nodes) {
    highest = std::max(highest, node.format);
    has_old_program = has_old_program || is_before(node.version, "0.3.0");
  }
  if (has_old_program || (highest != 0 && highest < std::to_underlying(StoreFormat::kOf03))) {
    return {false, "",
            "the upgrade to 0.3.0 is not finished: stop all nodes, upgrade all, and start them"};
  }
  if (highest == 0) return {};
  if (highest >= std::to_underlying(kNewestFormat)) {
    return {true, "finished; the way back is closed", ""};
  }
  return {false, "not finished; the way back is open to 0.3.0", ""};
}

Result<RespValue> order_finish(const ServerChoice& server) {
  constexpr int kPatienceSeconds = 30;
  const Result<Credentials> credentials = server.credentials();
  if (!credentials.ok()) return credentials.status();
  auto leader = ShardFinder(server, credentials.value()).connect_to_leader();
  if (leader.status().code() == Code::kInvalid) leader = connect_to(at_primary(server));
  if (!leader.ok()) return leader.status();
  leader.value()->wait_up_to(kPatienceSeconds);
  // An older release would finish its own upgrade, and say OK.
  const Result<RespValue> info = leader.value()->ask_ok({"INFO", "server"});
  if (!info.ok()) return info.status();
  if (is_before(std::string(info_field(info.value().text, "holdfast_version")), "0.4.0")) {
    return RespValue{
        '-', "a node or gateway has an older version: upgrade all of them first", 0, {}};
  }
  return leader.value()->ask({"SHARD", "UPGRADE", "FINISH"});
}

}  // namespace

ExitCode run_upgrade_finish(const UpgradeCommand& command) {
  const Result<RespValue> reply = order_finish(command.server);
  if (!reply.ok()) return fail(ExitCode::kUnavailable, reply.status().message());
  if (reply.value().error()) return fail(ExitCode::kUnhealthy, reply.value().text);
  say("The upgrade is finished. Older releases can no longer open this data.");
  return ExitCode::kOk;
}

std::string format_releases(const std::vector<NodeRelease>& nodes) {
  std::map<std::string, std::string> by_release;
  for (const NodeRelease& node : nodes) {
    if (node.version.empty()) continue;  // It is a Redis.
    std::string& names =
        by_release[node.revision.empty() ? node.version
                                         : node.version + ", revision " + node.revision];
    names += (names.empty() ? "" : ", ") + node.who;
  }
  std::string out;
  for (const auto& [release, names] : by_release)
    out += fmt::format("release   {}: {}\n", release, names);
  const UpgradeState state = upgrade_state(nodes);
  if (!state.text.empty()) out += fmt::format("upgrade   {}\n", state.text);
  if (!state.warning.empty()) out += fmt::format("warning   {}\n", state.warning);
  return out;
}

std::string releases_json(const std::vector<NodeRelease>& nodes) {
  const UpgradeState state = upgrade_state(nodes);
  JsonWriter json;
  json.object([&] {
    json.field("finished", state.finished);
    json.field("state", state.text);
    json.field("warning", state.warning);
    json.at("nodes").list(nodes, [&](const NodeRelease& node) {
      json.object([&] {
        json.field("name", node.who);
        json.field("version", node.version);
        json.field("revision", node.revision);
        json.field("store_format", node.format);
      });
    });
  });
  return json.take();
}

}  // namespace holdfast
