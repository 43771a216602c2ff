// See node_health.h.
#include "cli/survey/node_health.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "node/info_reply.h"
#include "server/metrics/info_sections.h"

namespace holdfast {
namespace {

NodeRelease release_in(std::string who, std::string_view info) {
  return {std::move(who), std::string(info_field(info, "holdfast_version")),
          std::string(info_field(info, "holdfast_revision")), info_figure(info, "store_format")};
}

class HealthRound {
 public:
  HealthRound(const HealthAsker& ask, Survey& survey) : ask_(ask), survey_(survey) {}

  std::string run(const std::string& asked, std::string_view info) {
    if (!all_.more->kind.empty()) {
      ask_cluster(info);
    } else if (!survey_.former) {
      all_.problems = info_problems(info);
    }
    if (survey_.shape != Survey::Shape::kCluster) {
      all_.nodes.empty() ? take_single(asked, info) : ask_group();
    } else if (all_.more->kind.empty() && survey_.obstacle.code() == Code::kDenied) {
      take_single(asked, info);
      all_.notes = info_list(info, "note");
      all_.notes.emplace_back(
          "only this server was asked: the user needs +view|list +node|list for the others");
    } else if (all_.more->kind.empty()) {
      all_.problems.push_back(
          {"silent", "the cluster does not say how it is: " + survey_.obstacle.message()});
    }
    // A node that is starting has not looked for problems yet, and others may be starting too.
    if (all_.problems.empty() && info_field(info, "loading") == "1") {
      all_.problems.push_back({"loading", "this server is still loading its data"});
    }
    if (all_.notes.empty()) all_.notes = info_list(info, "note");
    if (all_.releases.empty()) all_.releases.push_back(release_in("server", info));
    // A deployment gets its format when it begins, so until then there is no upgrade to speak of.
    for (NodeRelease& release : all_.releases) {
      if (all_.shards.empty()) release.format = 0;
    }
    add_notices(info);
    return primary_info_;
  }

 private:
  void take_single(const std::string& asked, std::string_view info) {
    all_.more->kind = "server";
    all_.nodes = {
        {.state = "up", .address = asked, .memory_limit = info_figure(info, "maxmemory")}};
    all_.shards = {{.slots = {}, .phase = "active", .write_quorum = 1, .copies = {{0}}}};
    // A gateway that runs apart from its server may be of another release.
    const std::vector<Address> behind = nodes_behind(info);
    if (behind.empty() || !info_field(info, "store_format").empty()) return;
    if (const Result<std::string> own = ask(behind[0].to_string()); own.ok()) {
      all_.releases.push_back(release_in("server", own.value()));
    }
  }

  void ask_group() {
    all_.more->kind = "group";
    const Roster& roster = survey_.roster;
    for (NodeStatus& node : std::exchange(all_.nodes, {})) {
      const Result<std::string> info = ask(node.address);
      // A member that was removed stays in the setting, and nobody misses it.
      if (!info.ok() && !roster.members.empty() && !roster.has(node.id)) continue;
      const bool runs = take_report(fmt::format("node {}", node.id), info, &node);
      if (!roster.is_connected(node.id)) {
        node.state = !runs ? "down" : roster.has(node.id) ? "cut off" : "up";
      }
      if (info.ok() && node.id == roster.primary) primary_info_ = info.value();
      all_.nodes.push_back(std::move(node));
    }
    if (roster.members.empty()) return;
    ClusterStatus::Shard& shard = all_.shards.emplace_back();
    shard.primary = roster.primary;
    shard.phase = roster.primary != 0 ? "active" : "no primary";
    for (const Roster::Member& member : roster.members) {
      if (member.votes) shard.copies.push_back({member.node});
      // A learner that has all data is no problem to itself or its primary, but has no vote yet.
      if (!member.votes && member.is_connected && all_.problems.empty()) late_.insert(member.node);
    }
    shard.write_quorum = majority(shard.copies.size());
    for (const int64_t node : late_) {
      const std::string name = fmt::format("behind node {}", node);
      if (std::ranges::contains(all_.problems, name, &Problem::name)) continue;
      all_.problems.push_back(
          {name,
           fmt::format("node {} of this group is still catching up: stop no other member", node)});
    }
    if (const std::optional<NodeStatus>& former = survey_.former) {
      all_.problems.push_back(
          {fmt::format("retired node {}", former->id),
           fmt::format("node {} ({}) is no longer a member, but is running again", former->id,
                       former->address)});
    }
  }

  // A node that is silent here may still reach the others. So it counts as down only if no
  // coordinator leads, which would know better.
  void ask_cluster(std::string_view info) {
    if (!survey_.knows_copies) {
      add_problem(&all_.problems, {"copies-unknown", "no coordinator tells how the copies are"});
    }
    std::vector<NodeStatus>& coordinators = all_.more->coordinators;
    const bool is_led = std::ranges::contains(coordinators, "leads", &NodeStatus::state);
    const auto visit = [&](const std::string& who, NodeStatus& node) {
      if (!take_report(who, ask(node.address), &node) && !is_led) node.state = "down";
    };
    for (NodeStatus& node : coordinators) visit("coordinator " + node.address, node);
    for (NodeStatus& node : all_.nodes) {
      // A node that is down is among the problems already.
      if (node.state != "down") visit(fmt::format("node {}", node.id), node);
    }
    // The cluster does not ask a gateway, nor a node that it refuses or takes for down.
    for (const Problem& own : info_problems(info)) {
      const auto tells = [&own](const Problem& each) { return each.text.ends_with(own.text); };
      if (std::ranges::none_of(all_.problems, tells)) all_.problems.push_back(own);
    }
  }

  Result<std::string> ask(const std::string& address) const {
    const auto unreached = survey_.unreached.find(address);
    return unreached == survey_.unreached.end() ? ask_(address) : unreached->second;
  }

  // Returns whether the node runs.
  bool take_report(const std::string& who, const Result<std::string>& told, NodeStatus* node) {
    if (!told.ok()) {
      const std::string text = who + " does not say how it is: " + told.status().message();
      add_problem(&all_.problems, {"silent", text});
      all_.reporters.emplace(text, node->id);
      return told.status().code() == Code::kDenied;
    }
    const std::string& info = told.value();
    all_.releases.push_back(release_in(who, info));
    node->memory_limit = info_figure(info, "maxmemory");
    node->boot_id = info_field(info, "boot_id");
    for (auto [name, text] : info_problems(info)) {
      const auto known = std::ranges::find(all_.problems, text, &Problem::text);  // Several see it.
      if (is_only_late(name, info)) {
        if (known != all_.problems.end()) all_.problems.erase(known);
        late_.insert(node->id);
        continue;
      }
      if (known == all_.problems.end()) {
        text = fmt::format("{}: {}", who, text);
        add_problem(&all_.problems, {name, text});
      } else if (known->name.empty()) {
        known->name = name;
      }
      all_.reporters.emplace(text, node->id);
    }
    add_notices(info);
    for (const std::string& note : info_list(info, "note")) {
      all_.notes.push_back(fmt::format("{}: {}", who, note));
    }
    return true;
  }

  // A member that has just started misses a primary, and writes that the others have, until it
  // hears from the primary. The advice for those problems is about lost disks, which would mislead.
  bool is_only_late(const std::string& problem, std::string_view info) const {
    if (all_.more->kind != "group" || !survey_.roster.is_from_primary) return false;
    return problem.starts_with("commits of node ") ||
           (problem == "no-primary" && !info_field(info, "group_members").empty());
  }

  void add_notices(std::string_view info) {
    const std::vector<std::string> texts = info_list(info, "notice");
    for (size_t i = 0; i < texts.size(); ++i) {
      const auto part = [&](std::string_view name) {
        return std::string(info_field(info, fmt::format("{}_of_notice{}", name, i)));
      };
      if (std::ranges::contains(all_.notices, part("name"), &NoticeReport::name)) continue;
      all_.notices.push_back({part("name"), texts[i], part("purpose"), part("command")});
    }
    all_.restore_ms =
        std::max(all_.restore_ms, static_cast<int64_t>(info_figure(info, "restorable_to_ms")));
  }

  const HealthAsker& ask_;
  Survey& survey_;
  ClusterStatus& all_ = survey_.all;
  std::set<int64_t> late_;
  std::string primary_info_;
};

}  // namespace

HealthAsker health_asker(const Credentials& credentials) {
  return [credentials](const std::string& address) -> Result<std::string> {
    const Result<Address> at = Address::parse(address);
    const auto node = at.ok() ? connect_to(at.value(), credentials) : at.status();
    if (!node.ok()) return node.status();
    const Result<RespValue> info =
        node.value()->ask({"INFO", "health", "server", "persistence", "memory", "replication"});
    if (!info.ok()) return info.status();
    if (info.value().error()) return Status::denied(info.value().text);
    return info.value().text;
  };
}

std::string add_health(const std::string& asked, std::string_view info, const HealthAsker& ask,
                       Survey* survey) {
  return HealthRound(ask, *survey).run(asked, info);
}

}  // namespace holdfast
