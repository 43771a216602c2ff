// LiveDeployment: what `holdfast replace` asks of a running group or cluster.
//
// Each step goes by the last look(), gives the order that is due, if any, and succeeds only when it
// sees its goal reached. Until then it fails with kUnavailable, and is to be repeated.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "cli/init/deployment.h"
#include "cli/notice.h"
#include "cli/remove_member.h"
#include "cli/shard_finder.h"

namespace holdfast {

class LiveDeployment {
 public:
  using Site = Deployment::Site;

  // `hosts` are asked in this order.
  LiveDeployment(bool cluster, ServerChoice access, Credentials credentials,
                 const std::vector<std::string>& hosts);

  // Takes a new survey. All functions but reach() need one.
  Status look();
  // Replaces the machines and coordinators of `all` by those that run. A machine that is leaving a
  // cluster counts only if it is `old_host`.
  Status list_machines(const std::string& old_host, Deployment* all) const;
  // Succeeds if a server with a certificate of this deployment listens there. It needs no password.
  Status reach(const std::string& host, uint16_t port) const;

  // Tells the deployment that `old` is being replaced, until the keeper is finished.
  std::unique_ptr<NoticeKeeper> begin_notice(const Site& old) const;

  // The steps for a group. `members` is the list that the members need meanwhile.
  Status add_member(const Site& site, const std::vector<GroupMember>& members, const Site& old);
  Status drop_member(const Site& site);

  // The steps for a cluster.
  Status add_coordinator(const GroupMember& coordinator, const Site& old);
  Status drop_coordinator(const Site& site);
  Status empty_node(const Site& site) const;
  // All copies on running machines are up to date, and `site` is one of those machines.
  Status has_copies(const Site& site);
  // The copies must catch up with what has been written until now.
  void forget_marks() { marks_.clear(); }
  // The coordinators keep the node out once it is forgotten.
  Status retire_node(const Site& site);
  Status forget_node(const Site& site) const;

  // Each running node has saved the lists of `all` in its file. `absent` gets the other machines.
  Status save_lists(const Deployment& all, std::set<std::string>* absent);

 private:
  Status order(const std::vector<std::string>& words, const std::string& meanwhile) const;
  Result<std::vector<Site>> member_sites(const std::vector<Site>& folders) const;
  Result<std::vector<Site>> storage_sites(const std::string& old_host) const;
  Status has_voter(uint32_t node);
  Status save_in_group(const Deployment& all, std::set<std::string>* absent);
  Status save_in_cluster(const Deployment& all, std::set<std::string>* absent);
  Status save_members(const Site& site, const std::vector<GroupMember>& members, bool in_file);
  Status save_coordinators(const Address& node, const std::vector<GroupMember>& coordinators);

  const bool cluster_;
  const ServerChoice access_;
  const Credentials credentials_;
  ShardFinder finder_;
  Survey now_;
  // For each shard, an entry that was there when the wait for its copies began. Writes go on, so a
  // copy that has this entry has caught up.
  std::map<int64_t, int64_t> marks_;
  MemberChanges changes_;
};

}  // namespace holdfast
