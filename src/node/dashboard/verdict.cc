// See verdict.h.
#include "node/dashboard/verdict.h"

#include <fmt/chrono.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <ctime>
#include <deque>
#include <functional>
#include <map>
#include <set>

#include "base/text/parse_number.h"
#include "resp/notices.h"
#include "server/metrics/remedies.h"

namespace holdfast {
namespace {

// These lists sort problems by their problem_kind().
using ProblemKinds = std::initializer_list<std::string_view>;
// Others report these of a node that is down.
const ProblemKinds kOfAbsence = {"silent",
                                 "node ",
                                 "member node ",
                                 "behind node ",
                                 "snapshot node ",
                                 "the copy on node ",
                                 "node  does not hear node ",
                                 "the gateway of node  gets no answer from node "};
// These concern no single node, and follow when nodes are down.
const ProblemKinds kOfTheWhole = {"no-primary", "no-quorum",    "waits",         "no slots",
                                  "copies",     "lost",         "shard ",        "not-ready",
                                  "unfounded",  "coordinators", "copies-unknown"};
// A node with one of these has no copy to count on, whatever others report of its copies.
const ProblemKinds kOfTheStore = {"device-full", "log-full", "stalled", "store-failed", "log",
                                  "records",     "forked",   "loading", "store-removed"};
// One command mends these on all machines.
const ProblemKinds kMendedAtOnce = {"memory", "certificate"};
const ProblemKinds kRefusingWrites = {"device-full", "log-full", "stalled", "store-failed",
                                      "memory"};

bool is_among(const ProblemKinds& kinds, std::string_view kind) {
  return std::ranges::find(kinds, kind) != kinds.end();
}

std::string counted(size_t count, std::string_view thing) {
  return fmt::format("{} {}{}", count, thing, count == 1 ? "" : "s");
}

// Some nodes, of which enough must be left.
struct Quorum {
  std::string owner, parts;  // such as "shard 1" and "copies"
  size_t size = 0, needed = 0;
  std::vector<std::string> machines = {};  // one entry for each node that can be counted on

  // In the worst case, the machines that have most of the nodes fail first.
  size_t spare_machines() const {
    std::map<std::string, size_t> nodes_on;
    for (const std::string& machine : machines) ++nodes_on[machine];
    std::multiset<size_t, std::greater<>> shares;
    for (const auto& [machine, nodes] : nodes_on) shares.insert(nodes);
    size_t left = machines.size(), spare = 0;
    for (const size_t share : shares) {
      left -= share;
      if (left < needed) break;
      ++spare;
    }
    return spare;
  }

  std::string text() const {
    const size_t places = std::set(machines.begin(), machines.end()).size();
    return fmt::format("{} needs {} of its {} {}, and has {}{}", owner, needed, size, parts,
                       machines.size(),
                       places < machines.size() ? " on " + counted(places, "machine") : "");
  }
};

class Judge {
  using Node = ClusterStatus::Node;
  using Shard = ClusterStatus::Shard;
  using Service = StatusVerdict::Service;

  // A problem, and a node that it is about.
  struct Finding {
    const Problem* problem;
    std::string kind;
    const Node* node;  // null: none in particular
  };

 public:
  Judge(const ClusterStatus& all, const Reach& reach) : all_(all), steps_(all, reach) {
    for (const Node& node : more_.coordinators) nodes_.push_back(&node);
    for (const Node& node : all.nodes) nodes_.push_back(&node);
    for (const Problem& problem : all.problems) add_findings(problem);
  }

  StatusVerdict judge() {
    judge_service();
    judge_safety();
    judge_backups();
    find_causes();
    notice_weak_majority();
    for (const NoticeReport& notice : all_.notices) {
      verdict_.causes.push_back({"", notice.name, {notice.text}, "", steps_.to_end(notice), true});
    }
    return std::move(verdict_);
  }

 private:
  const Node* find_node(int64_t id) const {
    const auto found = std::ranges::find(nodes_, id, &Node::id);
    return found == nodes_.end() ? nullptr : *found;
  }

  // No list has a retired node, so its address is known only from the problem's parentheses.
  const Node* add_retired(int64_t id, const Problem& problem) {
    const std::string rest = problem.text.substr(problem.text.find('(') + 1);
    return &retired_.emplace_back(Node{id, "retired", rest.substr(0, rest.find(')'))});
  }

  // A problem is about the node that its name ends with, or else about those that report it.
  void add_findings(const Problem& problem) {
    constexpr std::string_view kNode = "node ";
    const std::string kind = problem_kind(problem);
    const size_t before = findings_.size();
    const size_t named = problem.name.rfind(kNode);
    int64_t id = 0;
    if (named != std::string::npos &&
        parse_number(std::string_view(problem.name).substr(named + kNode.size()), &id) ==
            std::errc()) {
      const bool is_listed = kind != "retired node ";
      findings_.push_back({&problem, kind, is_listed ? find_node(id) : add_retired(id, problem)});
    } else if (more_.kind == "server" && !nodes_.empty()) {
      findings_.push_back({&problem, kind, nodes_.front()});
    } else if (!is_among(kOfTheWhole, kind) && !kind.ends_with(kNode) &&
               !kind.starts_with("coordinator ") && kind != "gateway ") {
      for (const auto& [text, reporter] : all_.reporters) {
        if (text == problem.text) findings_.push_back({&problem, kind, find_node(reporter)});
      }
    }
    if (findings_.size() == before) findings_.push_back({&problem, kind, nullptr});
  }

  bool has(const ProblemKinds& kinds, const Node* node) const {
    return std::ranges::any_of(findings_, [&](const Finding& each) {
      return each.node == node && is_among(kinds, each.kind);
    });
  }

  bool is_reported(const std::string& name) const {
    return std::ranges::count(all_.problems, name, &Problem::name) > 0;
  }

  // A node that is draining or leaving keeps that state when it stops.
  bool is_down(const Node* node) const { return node->state == "down" || has({"node "}, node); }

  bool is_running(const Node* node) const {
    return node != nullptr && !is_down(node) && node->state != "cut off";
  }

  bool is_sound(const Node* node) const {
    return is_running(node) && node->state != "joins" && !has(kOfTheStore, node) &&
           !has({"silent", "member node ", "behind node "}, node);
  }

  bool is_one_server() const { return more_.kind == "server" || more_.processes > 1; }

  // The containers of a machine have different addresses, but they fail with one kernel.
  std::string fails_with(const Node& node) const {
    if (node.boot_id.empty()) return machine_of(node);
    return machine_of(**std::ranges::find(nodes_, node.boot_id, &Node::boot_id));
  }

  size_t machine_count() const {
    std::set<std::string> machines;
    for (const Node* node : nodes_) machines.insert(fails_with(*node));
    return machines.size();
  }

  // --- whether it serves ---

  bool serves(const Shard& shard) const {
    const auto running = std::ranges::count_if(shard.copies, [this](const auto& copy) {
      return is_running(find_node(copy.node)) && !copy.stalled;
    });
    return shard.phase == "active" && is_running(find_node(shard.primary)) &&
           running >= shard.write_quorum && !is_reported(fmt::format("shard {}: lost", shard.id));
  }

  bool refuses_writes(const Shard& shard) const {
    const auto full = std::ranges::count_if(shard.copies, [this](const auto& copy) {
      return has({"device-full"}, find_node(copy.node));
    });
    return has(kRefusingWrites, find_node(shard.primary)) || is_reported("no-quorum") ||
           std::ssize(shard.copies) - full < shard.write_quorum;
  }

  // Outside of a cluster, a device has no copies of its own.
  std::vector<const Shard*> shards() const {
    std::vector<const Shard*> found;
    for (const Shard& shard : all_.shards) {
      if (shard.device.empty() || !shard.copies.empty()) found.push_back(&shard);
    }
    return found;
  }

  void judge_service() {
    const std::vector<const Shard*> all = shards();
    const auto silent = static_cast<size_t>(
        std::ranges::count_if(all, [this](const Shard* shard) { return !serves(*shard); }));
    const auto conclude = [this](Service service, std::string text) {
      verdict_.service = service;
      verdict_.serves = std::move(text);
    };
    const bool waits = is_reported("loading") || is_reported("not-ready");
    if (more_.kind.empty()) {
      conclude(Service::kNone, "unknown");
    } else if (all.empty() && std::ranges::any_of(findings_, awaits_recovery)) {
      conclude(Service::kNone, "unknown here: ask a storage node or a gateway");
    } else if (silent == all.size() || (waits && more_.kind == "server")) {
      conclude(Service::kNone, "NO");
    } else if (silent > 0) {
      conclude(Service::kPart, is_one_server() ? "only SOME of the keys"
                                               : fmt::format("only IN PART: {} of {} shards",
                                                             all.size() - silent, all.size()));
    } else if (std::ranges::any_of(all, [this](auto* shard) { return refuses_writes(*shard); })) {
      conclude(Service::kPart, "reads, but writes are REFUSED");
    } else {
      conclude(Service::kAll, more_.is_standby ? "reads, as the replica of another server" : "yes");
    }
  }

  // --- how many machines may fail ---

  // A failover needs the fence's quorum too, which is the larger one if the copies are even.
  Quorum quorum_of(const Shard& shard) const {
    const size_t size = shard.copies.size(), writes = static_cast<size_t>(shard.write_quorum);
    const bool in_group = more_.kind == "group";
    Quorum quorum{in_group ? "the group" : fmt::format("shard {}", shard.id),
                  in_group ? "members" : "copies", size,
                  std::max(writes, size + 1 - std::min(writes, size))};
    for (const ClusterStatus::Copy& copy : shard.copies) {
      const Node* node = find_node(copy.node);
      const std::string name = fmt::format("shard {}: the copy on node {}", shard.id, copy.node);
      if (is_sound(node) && !copy.stalled && !is_reported(name)) {
        quorum.machines.push_back(fails_with(*node));
      }
    }
    return quorum;
  }

  Quorum quorum_of_coordinators() const {
    Quorum quorum{"the cluster", "coordinators"};
    for (const Node& node : more_.coordinators) {
      if (node.state != "joins") ++quorum.size;
      if (is_sound(&node) && node.state != "empty") quorum.machines.push_back(fails_with(node));
    }
    quorum.needed = majority(quorum.size);
    return quorum;
  }

  void judge_safety() {
    std::vector<Quorum> quorums;
    for (const Shard* shard : shards()) quorums.push_back(quorum_of(*shard));
    if (!more_.coordinators.empty()) quorums.push_back(quorum_of_coordinators());
    const auto margin = [](const Quorum& each) {
      return std::pair(each.spare_machines(),
                       std::ssize(each.machines) - static_cast<ptrdiff_t>(each.needed));
    };
    if (is_one_server()) {
      verdict_.can_lose = "no machine: no copy on another machine is seen";
    } else if (all_.shards.empty() || all_.shards.front().copies.empty()) {
      verdict_.can_lose = "no machine: no copy of the data is seen";
    } else {
      const Quorum& weakest = *std::ranges::min_element(quorums, {}, margin);
      can_decide_ = margin(weakest).second >= 0;
      const size_t spare = verdict_.service == Service::kNone ? 0 : weakest.spare_machines();
      verdict_.spare_machines = spare;
      verdict_.can_lose =
          (spare == 0 ? "no machine" : counted(spare, "machine")) + ": " + weakest.text();
    }
  }

  void judge_backups() {
    verdict_.restore_ms = all_.restore_ms;
    if (all_.restore_ms == 0) {
      verdict_.restore = "no backup is known (only continuous backups are shown here)";
      return;
    }
    const std::tm moment = fmt::gmtime(static_cast<std::time_t>(all_.restore_ms / 1000));
    verdict_.restore = fmt::format("to {:%F %T} UTC, {} ago", moment,
                                   rough_duration(more_.wall_ms - all_.restore_ms));
  }

  // Nothing is down, and yet the loss of one machine would leave nobody to decide.
  void notice_weak_majority() {
    if (is_one_server() || all_.shards.empty()) return;
    const bool in_group = more_.kind == "group";
    const size_t count = in_group ? all_.shards[0].copies.size() : more_.coordinators.size();
    const bool is_spread = !in_group && machine_count() >= 3 && count == 1;
    if (count != 2 && !is_spread) return;
    const std::string_view role = in_group ? "member" : "coordinator";
    Cause& cause = verdict_.causes.emplace_back();
    cause.is_notice = true;
    cause.title = fmt::format("the {} has only {}", more_.kind, counted(count, role));
    cause.advice = fmt::format("It takes three to outlive the loss of a machine. Add a {} ({}).",
                               role, in_group ? "docs/GROUPS.md" : "docs/CLUSTER.md");
    cause.steps = steps_.to_get_a_third();
  }

  // --- the causes ---

  bool is_removed(const Node* node) const {
    return node != nullptr && node->state == "empty" && is_down(node);
  }

  // A node that others refuse is not reached either, but a start would not help it.
  bool is_missing(const Node* node) const {
    if (node == nullptr || !is_down(node) || is_removed(node) || is_one_server()) return false;
    return std::ranges::all_of(findings_, [node](const Finding& each) {
      return each.node != node || is_among(kOfAbsence, each.kind);
    });
  }

  Cause missing_on(const std::string& machine, const std::vector<const Node*>& down) const {
    std::vector<std::string> names;
    for (const Node* node : down) names.push_back(steps_.name_of(*node));
    const bool has_others = std::ranges::any_of(
        nodes_, [&](const Node* node) { return machine_of(*node) == machine && !is_down(node); });
    Cause cause{machine, fmt::format(fmt::runtime(has_others ? "machine {} runs without {}"
                                                             : "machine {} does not answer: {}"),
                                     machine, fmt::join(names, " and "))};
    cause.steps = steps_.to_bring_back(down, can_decide_);
    if (cause.steps.empty()) {
      cause.advice = remedy_for({has({"node "}, down.back()) ? "node " : "member node ", ""});
    } else if (!can_decide_ && !all_.shards.empty()) {
      cause.advice =
          "The node that was asked may be cut off itself, so ask another machine too. A majority "
          "must come back before a machine can be replaced. Only if the disks of most are lost for "
          "good, see docs/RECOVERY.md, \"A majority\".";
    }
    return cause;
  }

  // A deployment that finds no data waits on purpose, whoever else is down.
  static bool awaits_founding(const Finding& finding) {
    return remedy_for(*finding.problem).find("holdfast found") != std::string_view::npos;
  }

  static bool awaits_recovery(const Finding& finding) {
    return remedy_for(*finding.problem).find("VIEW RECOVER") != std::string_view::npos;
  }

  // Returns null unless the problem follows from nodes that are down. `missing` has their causes.
  Cause* absence_behind(const Finding& finding, std::vector<Cause>& missing) const {
    if (missing.empty()) return nullptr;
    if (is_missing(finding.node)) {
      return &*std::ranges::find(missing, machine_of(*finding.node), &Cause::machine);
    }
    const bool follows = is_among(kOfTheWhole, finding.kind) || is_among(kOfAbsence, finding.kind);
    return finding.node == nullptr && follows && !awaits_founding(finding) ? &missing.back()
                                                                           : nullptr;
  }

  // What others see of a node's copies follows from the trouble that the node has with its store.
  Finding root_of(const Finding& finding) const {
    const auto founding = std::ranges::find_if(findings_, awaits_founding);
    if (finding.kind == "no-primary" && founding != findings_.end()) return *founding;
    const auto recovery = std::ranges::find_if(findings_, awaits_recovery);
    if (finding.kind == "no slots" && recovery != findings_.end()) return *recovery;
    const bool may_follow = is_among(kOfAbsence, finding.kind) || finding.kind == "stalled";
    if (finding.node == nullptr || !may_follow) return finding;
    const auto root = std::ranges::find_if(findings_, [&](const Finding& each) {
      return each.node == finding.node && is_among(kOfTheStore, each.kind);
    });
    return root == findings_.end() ? finding : *root;
  }

  // Problems have one cause if the same advice helps on the same machine.
  Cause& cause_of(const Finding& root, std::vector<Cause>& causes) const {
    const bool is_of_all =
        root.node == nullptr || (is_among(kMendedAtOnce, root.kind) && !is_one_server());
    const std::string machine = is_of_all ? "" : machine_of(*root.node);
    const bool has_left = is_removed(root.node);
    const std::string advice =
        has_left ? fmt::format("Node {} has been removed, and has no data. Do not start it again.",
                               root.node->id)
                 : std::string(remedy_for(*root.problem));
    auto cause = std::ranges::find_if(causes, [&](const Cause& each) {
      return each.machine == machine && each.advice == advice;
    });
    if (cause == causes.end()) {
      const bool is_named = !machine.empty() && !is_one_server();
      cause = causes.insert(cause, {machine, is_named ? "on machine " + machine : "", {}, advice});
    }
    const Node* node = more_.processes > 1 ? nullptr : root.node;
    for (RepairStep& step :
         has_left ? steps_.to_forget(*root.node)
                  : steps_.to_mend(awaits_founding(root) ? "unfounded" : root.kind, node)) {
      if (std::ranges::count(cause->steps, step.command, &RepairStep::command) > 0) continue;
      cause->steps.push_back(std::move(step));
    }
    return *cause;
  }

  void find_causes() {
    if (findings_.empty()) return;
    std::map<std::string, std::vector<const Node*>> down;
    for (const Node* node : nodes_) {
      if (is_missing(node)) down[machine_of(*node)].push_back(node);
    }
    std::vector<Cause>& causes = verdict_.causes;
    for (const auto& [machine, nodes] : down) causes.push_back(missing_on(machine, nodes));
    // The reason for a silence is read first, because it tells a dead process from a dead machine.
    std::ranges::stable_partition(findings_, [](auto& each) { return each.kind == "silent"; });
    std::vector<Cause> others;
    for (const Finding& finding : findings_) {
      Cause* cause = absence_behind(finding, causes);
      if (cause == nullptr) cause = &cause_of(root_of(finding), others);
      const std::string& text = finding.problem->text;
      if (std::ranges::count(cause->reports, text) == 0) cause->reports.push_back(text);
    }
    causes.insert(causes.end(), others.begin(), others.end());
  }

  const ClusterStatus& all_;
  const MoreStatus& more_ = *all_.more;
  const RepairSteps steps_;
  std::vector<const Node*> nodes_;  // the coordinators too
  std::deque<Node> retired_;
  std::vector<Finding> findings_;
  bool can_decide_ = false;  // every quorum is there
  StatusVerdict verdict_;
};

}  // namespace

StatusVerdict judge(const ClusterStatus& all, const Reach& reach) {
  HF_ASSERT(all.more.has_value());
  return Judge(all, reach).judge();
}

void write_verdict(const StatusVerdict& verdict, JsonWriter& json) {
  constexpr const char* kServices[] = {"none", "part", "all"};
  const auto write_cause = [&json](const Cause& cause) {
    json.field("notice", cause.is_notice);
    json.field("machine", cause.machine);
    json.field("title", cause.title);
    json.at("reports").list(cause.reports, [&](const std::string& text) { json.value(text); });
    json.field("advice", cause.advice);
    json.at("steps").list(cause.steps, [&](const RepairStep& step) {
      json.object([&] {
        json.field("purpose", step.purpose);
        json.field("command", step.command);
      });
    });
  };
  json.object([&] {
    json.field("service", kServices[static_cast<size_t>(verdict.service)]);
    json.field("spare_machines", verdict.spare_machines);
    json.at("restore_ms");
    verdict.restore_ms == 0 ? json.null() : json.value(verdict.restore_ms);
    json.field("serves", verdict.serves);
    json.field("can_lose", verdict.can_lose);
    json.field("restore", verdict.restore);
    json.at("causes").list(verdict.causes,
                           [&](const Cause& cause) { json.object([&] { write_cause(cause); }); });
  });
}

}  // namespace holdfast
