// `holdfast rebalance` and `holdfast remove`: see tools.h.

#include <algorithm>
#include <utility>
#include <vector>

#include "cli/remove_member.h"
#include "cli/shard_finder.h"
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

// Describes an entry of SHARD MOVES or SHARD BALANCE PLAN.
std::string line_of(const RespValue& work) {
  const auto shard = [&work](const char* field) {
    const int64_t id = work.field(field).number;
    return id == 0 ? std::string("others") : "shard " + std::to_string(id);
  };
  const std::string& action = work.field("action").text;
  const std::string& waits_for = work.field("waits_for").text;
  if (action == "wait") return "no plan yet: " + waits_for;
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

int64_t missing_shards(const ClusterStatus& cluster) {
  return std::ranges::count(cluster.nodes, "up", &NodeStatus::state) -
         std::ranges::count(cluster.shards, "", &ClusterStatus::Shard::device);
}

// A node has its share if no other one has two more. Zones can make that impossible.
void add_uneven(const Survey& survey, std::vector<std::string>* lines) {
  std::vector<NodeStatus> nodes = survey.all.nodes;
  std::erase_if(nodes, [](const NodeStatus& node) { return node.state != "up"; });
  for (const NodeStatus& node : nodes) {
    const int64_t copies = std::ranges::max(nodes, {}, &NodeStatus::copies).copies;
    const int64_t leads = std::ranges::max(nodes, {}, &NodeStatus::primaries).primaries;
    const bool leads_enough = survey.has_preferred_nodes || node.primaries + 2 > leads;
    if (node.copies + 2 > copies && leads_enough) continue;
    lines->push_back(
        fmt::format("node {} has {} copies and leads {} shards, others up to {} and {}", node.id,
                    node.copies, node.primaries, copies, leads));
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
Status spread(const Survey& survey) {
  Status status;
  for (int64_t i = missing_shards(survey.all); i > 0 && status.ok(); --i) {
    status = order(*survey.leader, {"SHARD", "JOIN"});
  }
  return status.ok() ? order(*survey.leader, {"SHARD", "BALANCE", "ON"}) : status;
}

struct WorkLeft {
  // An error is a line, too, because it may be another coordinator's turn to lead.
  std::vector<std::string> lines;
  bool lacks_plan = false, is_measuring = false;
  bool is_only_uneven = false;  // Nothing moves, but some nodes have more than others.

  void ask(RespClient& leader, const std::vector<std::string>& question) {
    const Result<RespValue> answer = leader.ask_ok(question);
    if (!answer.ok()) return lines.push_back(answer.status().message());
    for (const RespValue& work : answer.value().elements) {
      lines.push_back(line_of(work));
      lacks_plan = work.field("action").text == "wait";
      is_measuring = work.field("waits_for").text.ends_with(kIsBeingMeasured);
    }
  }
};

WorkLeft work_left(const Survey& survey, const ReshapeCommand& command) {
  WorkLeft left;
  std::vector<std::string>& lines = left.lines;
  if (!command.forget) left.ask(*survey.leader, {"SHARD", "MOVES"});
  for (const NodeStatus& node : survey.all.nodes) {
    if (node.id != command.node) continue;
    if (node.copies > 0)
      lines.push_back(fmt::format("node {} has {} copies", node.id, node.copies));
    if (command.forget) lines.push_back(fmt::format("node {} is still listed", node.id));
  }
  if (command.node == 0 && lines.empty()) left.ask(*survey.leader, {"SHARD", "BALANCE", "PLAN"});
  if (command.node != 0 || !lines.empty()) return left;
  for (const ClusterStatus::Shard& shard : survey.all.shards) {
    if (shard.phase != "active") lines = {fmt::format("shard {} changes its view", shard.id)};
  }
  left.is_only_uneven = lines.empty();
  add_uneven(survey, &lines);
  if (command.plan && missing_shards(survey.all) > 0) {
    lines.push_back(
        fmt::format("add shards until there are {}, one for each node, and move slots to them",
                    std::ranges::count(survey.all.nodes, "up", &NodeStatus::state)));
  }
  return left;
}

// Prints what is left to do, after waiting for it if the user has asked for that. The wait lasts
// for as long as the work advances, whichever coordinator leads.
ExitCode report_work(ShardFinder& finder, const ReshapeCommand& command) {
  Wait wait(command.plan ? "a plan" : "slots and copies to move", kReshapeWait);
  WorkLeft left;
  std::vector<std::string> notes;
  bool measured = false;
  const Status waited = wait.until([&] {
    const Result<Survey> survey = finder.ask_leader(Survey::Shape::kCluster);
    const WorkLeft before =
        std::exchange(left, survey.ok() ? work_left(survey.value(), command)
                                        : WorkLeft{{survey.status().message()}});
    if (survey.ok() && command.node == 0 && !command.plan) notes = survey.value().all.notes;
    if (left.lines.empty() || !(command.wait || (command.plan && left.lacks_plan))) return Status();
    // Measuring always ends, but takes minutes for tens of millions of keys.
    if (left.is_measuring && !std::exchange(measured, true)) say("measuring the shards...");
    if (left.is_measuring || left.lines != before.lines) wait.extend();
    return Status::unavailable(left.lines[0]);
  });
  for (const std::string& line : left.lines) say("{}", line);
  for (const std::string& note : notes) say("note: {}", note);
  if (waited.ok() && !left.lines.empty()) return ExitCode::kUnhealthy;
  if (!waited.ok() && !left.is_only_uneven) return fail(ExitCode::kUnhealthy, waited.message());
  say("{}", left.lines.empty() ? "done" : "the coordinators have nothing more to move");
  return ExitCode::kOk;
}

}  // namespace

ExitCode run_reshape(const ReshapeCommand& command) {
  const Result<Credentials> credentials = command.server.credentials();
  if (!credentials.ok()) return fail(ExitCode::kUnavailable, credentials.status().message());
  ShardFinder finder(command.server, credentials.value());
  const auto given = connect_to(command.server);
  if (command.node != 0 && given.ok() && members_of_group(*given.value()) > 0) {
    const Status removed = remove_member(finder, command.node);
    if (!removed.ok()) return fail(removed);
    say("done");
    return ExitCode::kOk;
  }
  const Result<Survey> survey = finder.ask_leader(Survey::Shape::kCluster);
  if (!survey.ok()) return fail(ExitCode::kUnavailable, survey.status().message());
  if (!command.plan) {
    const std::string verb = command.forget ? "FORGET" : "LEAVE";
    const Status ordered = command.node == 0 ? spread(survey.value())
                                             : order(*survey.value().leader,
                                                     {"NODE", verb, std::to_string(command.node)});
    if (!ordered.ok()) return fail(ordered);
  }
  if (command.node == 0) pause_ms(kReportsMs);
  return report_work(finder, command);
}

}  // namespace holdfast
