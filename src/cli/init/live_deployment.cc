// See live_deployment.h.
#include "cli/init/live_deployment.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "cli/wait.h"
#include "server/metrics/memory_report.h"

namespace holdfast {
namespace {

using Site = Deployment::Site;

template <typename... Args>
Status pending(fmt::format_string<Args...> format, Args&&... args) {
  return Status::unavailable(fmt::format(format, std::forward<Args>(args)...));
}

Status not_from_init(int64_t node) {
  return Status::invalid(
      fmt::format("node {} was not set up by 'holdfast init'; see docs/RECOVERY.md for how to "
                  "replace a machine by hand",
                  node));
}

const NodeStatus* storage_node_of(const Site& site, const Survey& survey) {
  const auto found = std::ranges::find(survey.all.nodes, site.storage_node(), &NodeStatus::id);
  return found == survey.all.nodes.end() ? nullptr : &*found;
}

bool is_leaving(const NodeStatus& node) { return node.state == "leaving" || node.state == "empty"; }

// A node that leaves or drains keeps that state when it is down.
bool is_silent(const NodeStatus& node) {
  constexpr int64_t kDownMs = 1000;
  return node.silent_ms >= kDownMs;
}

std::string host_in(const std::string& address) {
  const Result<Address> parsed = Address::parse(address);
  return parsed.ok() ? parsed.value().host : "";
}

Address address_of(const Site& site) { return Address::tcp(site.host, Deployment::kNodePort); }

}  // namespace

LiveDeployment::LiveDeployment(bool cluster, ServerChoice access, Credentials credentials,
                               const std::vector<std::string>& hosts)
    : cluster_(cluster),
      access_(std::move(access)),
      credentials_(std::move(credentials)),
      finder_(address_of({0, hosts.at(0)}), credentials_) {
  for (const std::string& host : hosts) finder_.add_server(address_of({0, host}));
}

Status LiveDeployment::look() {
  Result<Survey> found =
      finder_.ask_leader(cluster_ ? Survey::Shape::kCluster : Survey::Shape::kGroup);
  if (!found.ok()) return found.status();
  now_ = std::move(found.value());
  return {};
}

// An order that was taken has not had its effect yet.
Status LiveDeployment::order(const std::vector<std::string>& words,
                             const std::string& meanwhile) const {
  const Status taken = now_.leader->ask_ok(words).status();
  return taken.ok() ? Status::unavailable(meanwhile) : taken;
}

Status LiveDeployment::reach(const std::string& host, uint16_t port) const {
  Credentials nobody = credentials_;
  nobody.user = nobody.password = "";
  return RespClient(nobody).connect(host, port);
}

std::unique_ptr<NoticeKeeper> LiveDeployment::begin_notice(const Site& old) const {
  ServerChoice first = access_;
  first.host = now_.leader->address().host;
  first.port = now_.leader->address().port;
  auto keeper = std::make_unique<NoticeKeeper>(first, Notice::kReplace, old.host);
  for (const Address& server : now_.servers) keeper->add_server(server);
  keeper->begin();
  return keeper;
}

// --- what there is ---

Status LiveDeployment::list_machines(const std::string& old_host, Deployment* all) const {
  Result<std::vector<Site>> sites = cluster_ ? storage_sites(old_host) : member_sites(all->sites);
  if (!sites.ok()) return sites.status();
  if (cluster_) all->coordinators.clear();
  for (const NodeStatus& each : now_.all.more->coordinators) {
    const Result<Address> link = Address::parse(each.link), address = Address::parse(each.address);
    if (!link.ok() || !address.ok()) return not_from_init(each.id);
    all->coordinators.push_back({static_cast<uint32_t>(each.id), link.value().host,
                                 link.value().port, address.value().port});
  }
  all->sites = std::move(sites.value());
  std::ranges::sort(all->sites, {}, &Site::number);
  return {};
}

// A primary that was away during an earlier replacement lacks an address, which the folder has.
Result<std::vector<Site>> LiveDeployment::member_sites(const std::vector<Site>& folders) const {
  std::vector<GroupMember> known = configured_members(*now_.leader, "cluster.members");
  if (known.empty()) return pending("the primary does not name the members");
  for (const Site& site : folders) known.push_back(site.member());
  std::vector<Site> sites;
  for (const Roster::Member& member : now_.roster.members) {
    const auto found = std::ranges::find(known, member.node, &GroupMember::node);
    if (found == known.end()) return not_from_init(member.node);
    const Site site{found->node, found->host};
    if (site.member() != *found || !plain_host(site.host).ok()) return not_from_init(member.node);
    if (!std::ranges::contains(sites, site)) sites.push_back(site);
  }
  return sites;
}

Result<std::vector<Site>> LiveDeployment::storage_sites(const std::string& old_host) const {
  std::vector<Site> sites;
  for (const NodeStatus& node : now_.all.nodes) {
    const Site site = Site::of_storage_node(static_cast<uint32_t>(node.id), host_in(node.address));
    if (site.number == 0 || !plain_host(site.host).ok() ||
        address_of(site).to_string() != node.address) {
      return not_from_init(node.id);
    }
    if (!is_leaving(node) || site.host == old_host) sites.push_back(site);
  }
  return sites;
}

// --- members and coordinators, which both are groups ---

// The node votes with the store that it runs on, and all running members have caught up.
Status LiveDeployment::has_voter(uint32_t node) {
  if (!now_.roster.is_connected(node)) return pending("node {} has not joined", node);
  const int64_t mark = marks_.try_emplace(0, now_.roster.commit).first->second;
  for (const Roster::Member& member : now_.roster.members) {
    if (!member.is_connected && member.node != node) continue;
    if (!member.is_connected) return pending("node {} is getting a new copy", node);
    if (member.votes && member.durable >= mark) continue;
    return pending("node {} is catching up, and has been sent {}", member.node,
                   human_bytes(static_cast<uint64_t>(member.sent_bytes)));
  }
  return changes_.is_committed(now_.roster);
}

Status LiveDeployment::add_member(const Site& site, const std::vector<GroupMember>& members,
                                  const Site& old) {
  if (now_.roster.is_connected(site.number)) return has_voter(site.number);
  for (const GroupMember& member : members) {
    if (!now_.roster.is_connected(member.node)) continue;
    // The old machine's disk may be the reason why it leaves.
    Status saved = save_members({member.node, member.host}, members, member.node != old.number);
    if (!saved.ok()) return saved;
  }
  return order({"SHARD", "ADDMEMBER", std::to_string(site.number)}, "it is joining");
}

Status LiveDeployment::drop_member(const Site& site) { return changes_.remove(now_, site.number); }

// A coordinator that misses this change could not find the new one, which may be leading.
Status LiveDeployment::add_coordinator(const GroupMember& coordinator, const Site& old) {
  std::set<std::string> down;
  for (const NodeStatus& each : now_.all.more->coordinators) {
    if (each.id == coordinator.node && host_in(each.link) == coordinator.host)
      return has_voter(coordinator.node);
    if (each.state == "down") down.insert(host_in(each.link));
  }
  if (!down.empty() && !down.contains(old.host)) {
    return pending("the coordinator on {} is down; start it, or replace that machine first",
                   *down.begin());
  }
  return order({"COORDINATOR", "ADD", coordinator.text()}, "it is joining");
}

Status LiveDeployment::drop_coordinator(const Site& site) {
  const std::vector<NodeStatus>& all = now_.all.more->coordinators;
  for (const NodeStatus& each : all) {
    if (host_in(each.link) != site.host) continue;
    return order({"COORDINATOR", "REMOVE", std::to_string(each.id)}, "it is leaving");
  }
  for (const Roster::Member& member : now_.roster.members) {
    if (std::ranges::contains(all, member.node, &NodeStatus::id)) continue;
    return pending("coordinator {} still has a vote", member.node);
  }
  return changes_.is_committed(now_.roster);
}

// --- storage nodes ---

Status LiveDeployment::empty_node(const Site& site) const {
  const NodeStatus* node = storage_node_of(site, now_);
  if (node == nullptr || node->state == "empty") return {};
  const std::string left = fmt::format("node {} still has {}", node->id, node->copies);
  if (is_leaving(*node)) return Status::unavailable(left);
  return order({"NODE", "LEAVE", std::to_string(node->id)}, left);
}

Status LiveDeployment::has_copies(const Site& site) {
  std::set<int64_t> running;
  for (const NodeStatus& node : now_.all.nodes) {
    if (!is_silent(node)) running.insert(node.id);
  }
  if (!running.contains(site.storage_node())) {
    return pending("node {} does not report to the coordinators", site.storage_node());
  }
  for (const ClusterStatus::Shard& shard : now_.all.shards) {
    const auto primary = std::ranges::find(shard.copies, shard.primary, &ClusterStatus::Copy::node);
    if (shard.phase != "active" || !running.contains(shard.primary) ||
        primary == shard.copies.end() || primary->commit < 0 || !primary->accepts_writes) {
      return pending("shard {} has no primary that takes writes", shard.id);
    }
    const int64_t mark = marks_.try_emplace(shard.id, primary->commit).first->second;
    for (const ClusterStatus::Copy& copy : shard.copies) {
      if (!running.contains(copy.node) || copy.commit >= mark) continue;
      if (copy.commit < 0)
        return pending("node {} has no copy of shard {} yet", copy.node, shard.id);
      return pending("node {} lacks {} entries of shard {}", copy.node, mark - copy.commit,
                     shard.id);
    }
  }
  return {};
}

Status LiveDeployment::retire_node(const Site& site) {
  return ask_notice(finder_, credentials_,
                    {"NOTICE", "SET", std::string(Notice::kRetired),
                     std::to_string(site.storage_node()), address_of(site).to_string(), "0", "0"})
      .status();
}

Status LiveDeployment::forget_node(const Site& site) const {
  if (storage_node_of(site, now_) == nullptr) return {};
  return order({"NODE", "FORGET", std::to_string(site.storage_node())}, "it is still listed");
}

// --- the nodes' files ---

Status LiveDeployment::save_members(const Site& site, const std::vector<GroupMember>& members,
                                    bool in_file) {
  std::vector<std::string> words(members.size());
  std::ranges::transform(members, words.begin(), &GroupMember::text);
  const std::string list = fmt::to_string(fmt::join(words, " "));
  RespClient client(credentials_);
  Status status = client.connect(address_of(site));
  if (status.ok()) status = client.ask_ok({"CONFIG", "SET", "cluster.members", list}).status();
  if (status.ok() && in_file) status = client.ask_ok({"CONFIG", "REWRITE"}).status();
  return with_context(site.host, status);
}

// CONFIG REWRITE saves the coordinators of the node's map, so that must be up to date first.
Status LiveDeployment::save_coordinators(const Address& node,
                                         const std::vector<GroupMember>& coordinators) {
  RespClient client(credentials_);
  if (Status connected = client.connect(node); !connected.ok()) return connected;
  if (configured_members(client, "cluster.coordinators") == coordinators) return {};
  // A coordinator that follows does not list them, but its log's members change after its map.
  std::set<int64_t> known, wanted;
  if (node.port == Deployment::kNodePort) {
    for (const NodeStatus& each : listed_coordinators(client)) known.insert(each.id);
  } else if (const Result<Roster> roster = ask_roster(client); roster.ok()) {
    for (const Roster::Member& each : roster.value().members) known.insert(each.node);
  }
  for (const GroupMember& each : coordinators) wanted.insert(each.node);
  if (known != wanted) {
    return pending("{} has not heard of the new coordinators", node.to_string());
  }
  return with_context(node.to_string(), client.ask_ok({"CONFIG", "REWRITE"}).status());
}

// A member that has missed a replacement may run without being connected, so each one is tried.
Status LiveDeployment::save_in_group(const Deployment& all, std::set<std::string>* absent) {
  for (const Site& site : all.sites) {
    if (!now_.roster.is_connected(site.number) && !reach(site.host, Deployment::kNodePort).ok()) {
      absent->insert(site.host);
      continue;
    }
    Status status = save_members(site, all.members(), true);
    if (status.ok()) status = has_voter(site.number);
    if (!status.ok()) return status;
  }
  return {};
}

Status LiveDeployment::save_in_cluster(const Deployment& all, std::set<std::string>* absent) {
  for (const NodeStatus& each : now_.all.more->coordinators) {
    if (each.state == "down") absent->insert(host_in(each.link));
  }
  std::vector<Address> running;
  for (const GroupMember& each : all.coordinators) {
    if (!absent->contains(each.host)) running.push_back(Address::tcp(each.host, each.resp_port));
  }
  for (const Site& site : all.sites) {
    const NodeStatus* node = storage_node_of(site, now_);
    if (node == nullptr || is_silent(*node)) {
      absent->insert(site.host);
    } else {
      running.push_back(address_of(site));
    }
  }
  for (const Address& node : running) {
    if (Status saved = save_coordinators(node, all.coordinators); !saved.ok()) return saved;
  }
  return {};
}

Status LiveDeployment::save_lists(const Deployment& all, std::set<std::string>* absent) {
  absent->clear();
  return cluster_ ? save_in_cluster(all, absent) : save_in_group(all, absent);
}

}  // namespace holdfast
