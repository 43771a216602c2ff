// See upgrade_command.h.
#include "cli/upgrade_command.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "base/net/net.h"
#include "base/store_format.h"
#include "base/text/json_writer.h"
#include "cli/shard_finder.h"
#include "cli/tool_output.h"
#include "node/info_reply.h"
#include "resp/protocol/refusals.h"

namespace holdfast {
namespace {

static_assert(kNewestFormat == StoreFormat::kOf04,
              "the texts below name the releases that open it");

constexpr std::string_view kOlderNode =
    "a node or gateway has an older version: upgrade all of them first";

struct WayBack {
  bool finished = false;
  std::string_view state;  // empty if no node tells its format
  std::string_view warning;
};

// The store with the highest format decides. A warning names what no format prevents.
WayBack way_back(const std::vector<NodeRelease>& nodes) {
  uint32_t highest = 0;
  for (const NodeRelease& node : nodes) highest = std::max(highest, node.format);
  WayBack way;
  if (highest >= static_cast<uint32_t>(StoreFormat::kOf02)) {
    way.finished = highest >= static_cast<uint32_t>(kNewestFormat);
    const bool has_labels = highest >= static_cast<uint32_t>(StoreFormat::kOf03);
    way.state = way.finished ? "finished; the way back is closed"
                : has_labels ? "not finished; the way back is open to 0.3.0"
                             : "not finished; the way back is open to 0.2.0";
    if (has_labels && std::ranges::count(nodes, "0.2.0", &NodeRelease::version) > 0) {
      way.warning = "nodes of 0.2.0 have no labels, so gateways do not use them: upgrade them";
    }
    if (std::ranges::count(nodes, "0.1.0", &NodeRelease::version) > 0) {
      way.warning = "nodes of 0.1.0 cannot read all that the others write: upgrade them";
    }
  } else if (highest == static_cast<uint32_t>(StoreFormat::kLastOf01)) {
    way.state = "not finished; the way back is open to revision 82fd054 and later";
    if (std::ranges::count(nodes, "rocks", &NodeRelease::engine) > 0) {
      way.warning = "start no older release: engine rocks cannot keep it out";
    }
  } else if (highest != 0) {
    way.state = "not finished; the way back is open";
    way.warning =
        "do not start the first release if you have used anything that it lacks: it can destroy "
        "data";
  }
  return way;
}

// A storage node or an older gateway cannot pass the order on, so a cluster's leader is looked for.
Result<RespValue> order_finish(const ServerChoice& server) {
  const auto order = [](const Result<std::unique_ptr<RespClient>>& at) -> Result<RespValue> {
    constexpr int kPatienceSeconds = 30;
    if (!at.ok()) return at.status();
    at.value()->wait_up_to(kPatienceSeconds);
    // An older release would finish its own upgrade, and say OK.
    const Result<RespValue> info = at.value()->ask({"INFO", "server"});
    const std::string version(info.ok() ? info_field(info.value().text, "holdfast_version") : "");
    if (version == "0.2.0" || version == "0.3.0") {
      return RespValue{'-', std::string(kOlderNode), 0, {}};
    }
    return at.value()->ask({"SHARD", "UPGRADE", "FINISH"});
  };
  const Result<Credentials> credentials = server.credentials();
  if (!credentials.ok()) return credentials.status();
  ShardFinder finder(server, credentials.value());
  if (const auto leader = finder.connect_to_leader(); leader.ok()) return order(leader);
  const Result<RespValue> reply = order(connect_to(server));
  const bool is_elsewhere = reply.ok() && parse_redirect(reply.value().text);
  return is_elsewhere ? order(connect_to(at_primary(server))) : reply;
}

}  // namespace

ExitCode run_upgrade_finish(const UpgradeCommand& command) {
  const Result<RespValue> reply = order_finish(command.server);
  if (!reply.ok()) return fail(ExitCode::kUnavailable, reply.status().message());
  const std::string& text = reply.value().text;
  if (text.starts_with("ERR unknown subcommand")) {
    return fail(ExitCode::kUnhealthy, std::string(kOlderNode));
  }
  if (reply.value().error()) return fail(ExitCode::kUnhealthy, text);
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
  const WayBack way = way_back(nodes);
  if (!way.state.empty()) out += fmt::format("upgrade   {}\n", way.state);
  if (!way.warning.empty()) out += fmt::format("warning   {}\n", way.warning);
  return out;
}

std::string releases_json(const std::vector<NodeRelease>& nodes) {
  const WayBack way = way_back(nodes);
  JsonWriter json;
  json.object([&] {
    json.field("finished", way.finished);
    json.field("state", way.state);
    json.field("warning", way.warning);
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
