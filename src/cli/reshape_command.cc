// `holdfast rebalance` and `holdfast remove`: see tools.h.

#include <algorithm>
#include <utility>
#include <vector>

#include "cli/remove_member.h"
#include "cli/shard_finder.h"
#include "cli/status/cluster_survey.h"
#include "cli/tool_output.h"
#include "cli/tools.h"
#include "cli/wait.h"
#include "coord/balancer.h"
#include "resp/protocol/refusals.h"
#include "resp/protocol/resp_client.h"
#include "server/metrics/memory_report.h"

namespace holdfast {
namespace {

constexpr Wait::Terms kReshapeWait{.seconds = 30, .min_pause_ms = 200};
// The coordinators hear of a write within two reports of its node.
constexpr int kReportsMs = 2500;
constexpr std::string_view kWaits = "no plan yet: ";

// Describes an entry of SHARD MOVES or SHARD BALANCE PLAN.
std::string line_of(const RespValue& work) {
  const auto shard = [&work](const char* field) {
    const int64_t id = work.field(field).number;
    return id == 0 ? std::string("others") : "shard " + std::to_string(id);
  };
  const std::string& action = work.field("action").text;
  const std::string& waits_for = work.field("waits_for").text;
  if (action == "wait") return std::string(kWaits) + waits_for;
  std::string line = action == "split"   ? "add a shard to relieve " + shard("from")
                     : action == "merge" ? "merge " + shard("from") + " into " + shard("to")
                                         : "slots " + work.field("slots").text + " from " +
                                               shard("from") + " to " + shard("to");
  if (const int64_t bytes = work.field("bytes").number; bytes > 0) {
    line += ", " + human_bytes(static_cast<uint64_t>(bytes));
  }
  if (const int64_t rate = work.field("commands_per_second").number; rate > 0) {
    line += fmt::format(", {} commands a second", rate);
  }
  if (const RespValue& left = work.field("keys_left"); left.number > 0) {
    line += ", " + std::to_string(left.number) + " keys left";
    if (const int64_t seconds = work.field("seconds_left").number; seconds > 0) {
      line += ", " + std::to_string(seconds) + " s";
    }
  }
  return waits_for.empty() ? line : line + ", waits: " + waits_for;
}

// What a node that takes its share has of it.
struct Share {
  int64_t node = 0;
  int64_t copies = 0, leads = 0;
};

struct Shares {
  std::vector<Share> nodes;
  size_t shards = 0;
  bool has_preferred_nodes = false;
  std::string changing;  // a shard whose primary or members change just now; or an error
};

Shares shares(RespClient& leader) {
  Shares all;
  const Result<RespValue> nodes = leader.ask({"NODE", "LIST"});
  const Result<RespValue> views = leader.ask({"VIEW", "LIST"});
  if (!nodes.ok() || !views.ok() || nodes.value().error() || views.value().error()) {
    all.changing = "the coordinators do not say how the load lies";
    return all;
  }
  const Result<RespValue> balance = leader.ask_ok({"SHARD", "BALANCE", "STATUS"});
  all.has_preferred_nodes = balance.ok() && balance.value().field("has_preferred_nodes").number > 0;
  for (const RespValue& node : nodes.value().elements) {
    if (node.field("state").text != "up") continue;
    all.nodes.push_back({node.field("node").number, node.field("copies").number});
  }
  for (const RespValue& view : views.value().field("views").elements) {
    if (view.field("device").text.empty()) ++all.shards;
    if (view.field("phase").text != "active") {
      all.changing = "shard " + std::to_string(view.field("shard").number) + " changes its view";
    }
    for (Share& share : all.nodes) {
      if (share.node == view.field("primary").number) ++share.leads;
    }
  }
  return all;
}

// A node has its share if no other one has two more. Zones can make that impossible.
void add_uneven(const Shares& shares, std::vector<std::string>* lines) {
  if (!shares.changing.empty()) lines->push_back(shares.changing);
  int64_t copies = 0, leads = 0;
  for (const Share& share : shares.nodes) {
    copies = std::max(copies, share.copies);
    leads = std::max(leads, share.leads);
  }
  for (const Share& share : shares.nodes) {
    const bool leads_enough = shares.has_preferred_nodes || share.leads + 2 > leads;
    if (share.copies + 2 > copies && leads_enough) continue;
    lines->push_back(
        fmt::format("node {} has {} copies and leads {} shards, others up to {} and {}", share.node,
                    share.copies, share.leads, copies, leads));
  }
}

// Repeats the order while another decision is on its way. It stays with this coordinator, because
// an order whose answer was lost, or whose coordinator was deposed, may have taken effect.
Status order(RespClient& leader, const std::vector<std::string>& words) {
  Wait wait("the coordinators to take the order", kReshapeWait);
  while (true) {
    const Result<RespValue> answer = leader.ask(words);
    if (!answer.ok() || !answer.value().error()) return answer.status();
    if (!has_error_code(answer.value().text, {"ERR"})) return Status::invalid(answer.value().text);
    if (Status over = wait.pause_after(answer.value().status()); !over.ok()) {
      return Status::invalid(over.message());
    }
  }
}

// Only who leads a shard has slots of its own to serve: there are as many shards as nodes, at
// least.
Status spread(RespClient& leader) {
  const Shares before = shares(leader);
  Status status;
  for (size_t i = before.shards; i < before.nodes.size() && status.ok(); ++i) {
    status = order(leader, {"SHARD", "JOIN"});
  }
  return status.ok() ? order(leader, {"SHARD", "BALANCE", "ON"}) : status;
}

// What is still to be done; empty: nothing. An error is a line, too: it may be another's turn to
// lead. `uneven`: it is only that nodes have more than others.
std::vector<std::string> left(RespClient& leader, const ReshapeCommand& command, bool* uneven) {
  std::vector<std::string> lines;
  const auto add = [&](const std::vector<std::string>& question) {
    const Result<RespValue> answer = leader.ask(question);
    if (!answer.ok() || answer.value().error()) {
      lines.push_back(answer.ok() ? answer.value().text : answer.status().message());
      return;
    }
    for (const RespValue& work : answer.value().elements) lines.push_back(line_of(work));
  };
  if (!command.forget) add({"SHARD", "MOVES"});
  if (command.node == 0) {
    if (lines.empty()) add({"SHARD", "BALANCE", "PLAN"});
    *uneven = lines.empty();
    if (*uneven) {
      const Shares now = shares(leader);
      *uneven = now.changing.empty();
      add_uneven(now, &lines);
      if (command.plan && now.shards < now.nodes.size()) {
        lines.push_back(
            fmt::format("add shards until there are {}, one for each node, and move slots to them",
                        now.nodes.size()));
      }
    }
    return lines;
  }
  const Result<RespValue> nodes = leader.ask_ok({"NODE", "LIST"});
  if (!nodes.ok()) return {nodes.status().message()};
  for (const RespValue& node : nodes.value().elements) {
    if (node.field("node").number != command.node) continue;
    const int64_t copies = node.field("copies").number;
    if (copies > 0) lines.push_back(fmt::format("node {} has {} copies", command.node, copies));
    if (command.forget) lines.push_back(fmt::format("node {} is still listed", command.node));
  }
  return lines;
}

// Prints what is left to do, after waiting for it if the user has asked for that. The wait lasts
// for as long as the work advances, whichever coordinator leads.
ExitCode report_work(ShardFinder& finder, const ReshapeCommand& command) {
  Wait wait(command.plan ? "a plan" : "slots and copies to move", kReshapeWait);
  std::vector<std::string> lines, notes;
  bool uneven = false, measured = false;
  const Status waited = wait.until([&] {
    const auto leader = finder.connect_to_leader();
    uneven = false;
    const std::vector<std::string> before =
        std::exchange(lines, leader.ok() ? left(*leader.value(), command, &uneven)
                                         : std::vector{leader.status().message()});
    if (leader.ok() && command.node == 0 && !command.plan) notes = balance_notes(*leader.value());
    if (lines.empty() || !(command.wait || (command.plan && lines[0].starts_with(kWaits)))) {
      return Status();
    }
    // Measuring always ends, but takes minutes for tens of millions of keys.
    const bool measures = lines[0].ends_with(kIsBeingMeasured);
    if (measures && !std::exchange(measured, true)) say("measuring the shards...");
    if (measures || lines != before) wait.extend();
    return Status::unavailable(lines[0]);
  });
  for (const std::string& line : lines) say("{}", line);
  for (const std::string& note : notes) say("note: {}", note);
  if (waited.ok() && !lines.empty()) return ExitCode::kUnhealthy;
  if (!waited.ok() && !uneven) return fail(ExitCode::kUnhealthy, waited.message());
  say("{}", lines.empty() ? "done" : "the coordinators have nothing more to move");
  return ExitCode::kOk;
}

ExitCode not_ordered(const Status& why) {
  const bool refused = why.code() == Code::kInvalid;
  return fail(refused ? ExitCode::kUsage : ExitCode::kUnavailable, why.message());
}

}  // namespace

ExitCode run_reshape(const ReshapeCommand& command) {
  if (command.node != 0 && is_in_group(command.server)) {
    const Status removed = remove_member(command.server, command.node);
    if (!removed.ok()) return not_ordered(removed);
    say("done");
    return ExitCode::kOk;
  }
  const Result<Credentials> credentials = command.server.credentials();
  if (!credentials.ok()) return fail(ExitCode::kUnavailable, credentials.status().message());
  ShardFinder finder(command.server, credentials.value());
  const auto leader = finder.connect_to_leader();
  if (!leader.ok()) return fail(ExitCode::kUnavailable, leader.status().message());
  RespClient& coordinator = *leader.value();
  if (!command.plan) {
    const std::string verb = command.forget ? "FORGET" : "LEAVE";
    const Status ordered = command.node == 0
                               ? spread(coordinator)
                               : order(coordinator, {"NODE", verb, std::to_string(command.node)});
    if (!ordered.ok()) return not_ordered(ordered);
  }
  if (command.node == 0) pause_ms(kReportsMs);
  return report_work(finder, command);
}

}  // namespace holdfast
