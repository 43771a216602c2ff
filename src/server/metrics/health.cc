// See health.h.
#include "server/metrics/health.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/net/net.h"
#include "base/text/quoted.h"
#include "replica/replica.h"
#include "replica/snapshots/snapshots.h"
#include "resp/acl/hidden_password.h"
#include "resp/largest_clients.h"
#include "server/cluster_admin.h"
#include "server/cross_shard/cross_shard.h"
#include "server/metrics/memory_report.h"
#include "server/server.h"
#include "server/sync/followers.h"
#include "server/sync/redis_source.h"

namespace holdfast {
namespace {

constexpr size_t kShownKeyBytes = 64;

class Finder {
 public:
  explicit Finder(Server& server) : server_(server), now_(server.clock().boot()) {}

  std::vector<Problem> find() {
    const std::vector<Shard*>& shards = server_.shards().all();
    if (!shards.empty()) found_ = shards[0]->engine().monitor().problems();  // they share it
    for (const Shard* shard : server_.router().hosted_shards()) look_at(*shard);
    of_.clear();
    look_for_coordinators();
    look_at_certificate();
    look_at_process();
    add(server_.source().problems());
    add(server_.followers().problems());
    look_at_memory();
    if (const CrossShard* transactions = server_.cross_shard()) add(transactions->problems());
    if (ClusterAdmin* admin = server_.hooks().admin; admin != nullptr && admin->leads()) {
      add(admin->problems());
      for (const ClusterShard& shard : admin->map().shards) look_at_copies(shard);
    }
    return std::move(found_);
  }

 private:
  void look_at(const Shard& shard) {
    const ReplicaCore& core = shard.replica()->core();
    const bool one_of_several = server_.shards().in_cluster();
    of_ = one_of_several ? "shard " + std::to_string(shard.id()) + ": " : "";
    // A single server's core gets no ticks, so it does not notice how long a write has waited. No
    // other copy could take over either, so a write that is merely slow is not worth a report.
    constexpr Duration kPatience = 2s;
    if (core.disk_stalled(now_) || (core.alone() && now_ - kPatience >= core.disk_stalls_at())) {
      add("stalled", "the device does not complete what is written");
    }
    if (!core.trusted()) add("log", "the end of the log was lost: it comes from the other members");
    if (!core.whole()) add("records", "records are damaged: they come from the other members");
    if (shard.replica()->is_absent())
      add("reloads", "it was deposed, and is being reloaded from its store");
    look_at_snapshots(shard);
    if (one_of_several || core.alone()) return;
    const size_t voters = core.membership().voters.size();
    if (voters == 0 && core.epoch() == 0 && core.last().seq != 0) {
      add("no-primary",
          "this node has a single server's data, and waits until the other members have started");
    } else if (voters == 0) {
      add("no-primary",
          "this node has no data. A new group begins when all its members have been started; in an "
          "existing group, the primary sends a copy. If the other members have no primary, see "
          "docs/RECOVERY.md, \"A majority\"");
    } else if (!core.hears_leader(now_)) {
      const std::string of_them =
          std::to_string(majority(voters)) + " of the " + std::to_string(voters);
      add("no-primary",
          server_.options().mode == Mode::kCoordinator
              ? "the coordinators have no leader, so nobody takes over if a node fails: it takes " +
                    of_them + ". Start them; if their data is lost for good, see " +
                    "docs/RECOVERY.md, \"A majority\""
              : "there is no primary: it takes " + of_them + " members. If they are lost for " +
                    "good, see docs/RECOVERY.md, \"A majority\"");
    } else if (core.serving() && !shard.accepts_writes() && !core.hands_over()) {
      add("no-quorum", "writes are refused: most of the members do not answer");
    }
    for (const Member& member : core.membership().voters) look_at(member, core.self());
    for (const PeerStatus& peer : core.peer_status()) look_at(peer, *shard.replica());
  }

  // Only the primary knows how far a member is. A member that it does not reach is told already.
  void look_at(const PeerStatus& peer, const Replica& replica) {
    if (server_.hooks().group_peer(peer.member.node).member != peer.member) return;
    const bool lags = peer.durable != 0 && peer.durable < replica.committed_earlier();
    if (!lags && peer.state != "snapshot") return;
    const std::string node = "node " + std::to_string(peer.member.node);
    add("behind " + node, node + " of this group is still catching up: stop no other member");
  }

  void look_at(const Member& member, const Member& self) {
    if (member == self) return;
    const std::string node = "node " + std::to_string(member.node);
    const GroupPeer peer = server_.hooks().group_peer(member.node);
    if (peer.is_stranger) return;  // The node around this server tells of that.
    if (!peer.up) {
      const std::string address = server_.hooks().client_address(member.node);
      add("member " + node,
          node + " of this group is not reached" +
              (address.empty() ? "" : ", at " + address + ": start it, or check the network"));
    } else if (peer.member != member) {
      add("member " + node, node +
                                " of this group has another store than it had. If that is empty, "
                                "the primary sends it a new copy");
    }
  }

  void look_at_copies(const ClusterShard& shard) {
    const size_t there = shard.record.active.members.size();
    const size_t wanted = shard.copies != 0 ? shard.copies : server_.options().cluster_replicas;
    if (there == 0 || there >= wanted) return;  // without any it has no view, which is told
    of_ = "shard " + std::to_string(shard.id) + ": ";
    add("copies", std::to_string(there) + " of " + std::to_string(wanted) +
                      " copies are there: the next one is made when a node can take it");
  }

  void look_for_coordinators() {
    const std::vector<GroupMember>& configured = server_.options().cluster_coordinators;
    if (server_.options().mode != Mode::kStorage || configured.empty()) return;
    const auto reaches_some = [this](const std::vector<GroupMember>& all) {
      return std::ranges::any_of(
          all, [this](const auto& one) { return server_.hooks().group_peer(one.node).up; });
    };
    if (!reaches_some(configured) && !reaches_some(server_.hooks().cluster_map()->coordinators))
      add("coordinators", "no coordinator is reached: nobody takes over if a node fails");
  }

  void look_at_snapshots(const Shard& shard) {
    if (shard.snapshots() == nullptr) return;
    for (const CatchUps::Trouble& trouble : shard.snapshots()->catch_ups().troubles()) {
      const std::string node = "node " + std::to_string(trouble.node);
      add("snapshot " + node,
          "the copy for " + node + " was given up " +
              (trouble.failures == 1 ? "once" : std::to_string(trouble.failures) + " times") +
              " (" + trouble.reason + "). " +
              (trouble.slows_writers ? "Writes are slowed until the next one has arrived"
                                     : "It is tried again"));
    }
  }

  void look_at_sorted_sets() {
    const Object* near = nullptr;
    const std::string* often = nullptr;
    for (Shard* shard : server_.shards().all()) {
      if (near == nullptr) near = shard->keyspace().cold().sorted_set_near_limit();
      if (often == nullptr) often = shard->keyspace().cold().sorted_sets().read_often(now_);
    }
    if (near != nullptr) {
      add("sorted-set-size",
          "a sorted set takes most of memory.limit: " + human_bytes(near->memory()) + " (key " +
              quoted(near->key(), kShownKeyBytes) +
              "). If it outgrows the limit, all writes get OOM");
    }
    if (often != nullptr) {
      add("sorted-set-reads",
          "a large sorted set is read from disk again and again (key " +
              quoted(*often, kShownKeyBytes) +
              "), because it does not fit into memory beside the other data in use");
    }
  }

  void look_at_memory() {
    look_at_sorted_sets();
    const auto clients = largest_clients(
        {&server_.front().clients(),
         server_.hooks().gateway == nullptr ? nullptr : &server_.hooks().gateway->clients()},
        server_.memory().bytes(), server_.hooks().used_bytes(),
        server_.admission().is_awaited(BlockReason::kReaders));
    if (clients) add(clients->name, clients->text);
    if (!server_.memory().out_of_memory()) return;
    if (server_.memory().is_default()) {
      return add("memory",
                 "the memory of the machine or container is used up, and nothing can be freed: "
                 "commands that add data are refused (OOM)");
    }
    if (const uint64_t bytes = server_.memory().wanted_bytes(); bytes > 0) {
      return add("memory",
                 "memory.limit is reached: a single value of " + human_bytes(bytes) + " (key " +
                     quoted(server_.memory().wanted_key(), kShownKeyBytes) +
                     ") must stay in memory while it is used, so commands that add data are "
                     "refused (OOM). Raise the limit, shorten the value, or spread it over "
                     "several keys");
    }
    add("memory",
        "memory.limit is reached and nothing can be freed: commands that add data are refused "
        "(OOM). Raise it, delete keys, or let memory.policy evict some");
  }

  void look_at_process() {
    const SharedState& shared = server_.front().access().shared();
    if (const auto hidden = password_hidden_by_shared(server_.options(), shared)) {
      add(hidden->name, hidden->text);
    }
    add(server_.hooks().problems());
  }

  void look_at_certificate() {
    const CertificateLife life = server_.hooks().certificate();
    const int64_t now_s = server_.clock().wall_ms() / 1000;
    if (!life.problem.empty()) add("tls-files", life.problem);
    if (!life.nears_end(now_s)) return;
    add("certificate", life.is_good(now_s) ? "the certificate of tls.cert_file ends in " +
                                                 std::to_string(life.days_left(now_s)) + " days"
                                           : "the certificate of tls.cert_file has expired");
  }

  void add(const std::string& name, const std::string& text) {
    found_.push_back({of_ + name, of_ + text});
  }
  void add(const std::vector<Problem>& problems) {
    for (const Problem& problem : problems) add(problem.name, problem.text);
  }

  Server& server_;
  const BootTime now_;
  std::string of_;  // which shard
  std::vector<Problem> found_;
};

std::string_view why_not_ready(const Shard& shard, BootTime now) {
  const ReplicaCore& core = shard.replica()->core();
  if (shard.failed()) return "the log failed";
  if (shard.serves()) {
    return shard.accepts_writes() ? "" : "the device or most other members do not answer";
  }
  if (!core.hears_leader(now)) return "there is no primary";
  return core.whole() && core.trusted() ? "" : "the copy is not whole yet";
}

}  // namespace

std::string why_not_ready(Server& server) {
  if (server.loading() != nullptr) return "the store is being loaded";
  if (server.front().clients().stopping()) return "it stops";
  const BootTime now = server.clock().boot();
  if (!server.shards().in_cluster()) {
    const Shard* only = server.shards().only();
    if (only == nullptr) return "it starts";
    if (server.source().has_part_of_copy()) return "the copy of its source is not complete yet";
    const std::string_view why = why_not_ready(*only, now);
    // A rolling restart must not take the next member while this one cannot stand in for it.
    const ReplicaCore& core = only->replica()->core();
    const std::vector<Member>& voters = core.membership().voters;
    const bool votes = std::ranges::find(voters, core.self()) != voters.end();
    return std::string(why.empty() && !votes ? "this member has no vote yet" : why);
  }
  const ClusterMap* map = server.hooks().cluster_map ? server.hooks().cluster_map() : nullptr;
  if (map == nullptr || map->revision == 0) return "no coordinator has told it yet what to serve";
  if (map->shards.empty()) return "the cluster has no shards yet";
  const Member self = server.hooks().cluster_self();
  for (const ClusterShard& shard : map->shards) {
    const std::vector<Member>& members = shard.record.active.members;
    const auto member = std::ranges::find(members, self.node, &Member::node);
    if (member == members.end()) continue;
    const Shard* here = server.router().find_hosted(shard.id);
    const std::string_view why = *member != self   ? "its copy was on a disk that is gone"
                                 : here == nullptr ? "not opened yet"
                                                   : why_not_ready(*here, now);
    if (!why.empty()) return "shard " + std::to_string(shard.id) + ": " + std::string(why);
  }
  return {};
}

bool coordinator_votes(Server& server, NodeId coordinator) {
  const ReplicaCore& core = server.shards().first()->replica()->core();
  const std::vector<Member>& voters = core.membership().voters;
  const auto voter = std::ranges::find(voters, coordinator, &Member::node);
  if (voter == voters.end()) return false;
  const GroupPeer peer = server.hooks().group_peer(coordinator);
  return !peer.up || peer.member == *voter;  // with another store it has lost its vote
}

std::string_view coordinator_state(Server& server, NodeId coordinator) {
  const bool is_one = server.options().mode == Mode::kCoordinator;
  const bool self = is_one && coordinator == server.options().cluster_node;
  if (!self && !server.hooks().group_peer(coordinator).up) return "down";
  if (!is_one) return "up";
  if (server.shards().first()->replica()->core().leader().node == coordinator) return "leads";
  return coordinator_votes(server, coordinator) ? "follows" : "joins";
}

std::vector<Problem> find_problems(Server& server) { return Finder(server).find(); }

void ProblemLog::look(const std::vector<Problem>& problems) {
  std::map<std::string, std::string> now;
  for (const Problem& problem : problems) now[problem.name] = problem.text;
  for (const auto& [name, text] : now) {
    if (!told_.contains(name)) log_warning("problem", {{"what", text}});
  }
  for (const auto& [name, text] : told_) {
    if (!now.contains(name)) log_info("problem is over", {{"what", text}});
  }
  told_ = std::move(now);
}

}  // namespace holdfast
