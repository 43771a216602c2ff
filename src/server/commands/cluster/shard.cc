// SHARD: a command of our own: the group of replicas that this server is a member of, and what an
// operator may ask of it. Every member answers SHARD INFO; the rest is the primary's.
#include <algorithm>
#include <string>
#include <vector>

#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "replica/replica.h"
#include "replica/required_format.h"
#include "resp/facts.h"
#include "resp/protocol/errors.h"
#include "server/commands/cluster/known_map.h"
#include "server/commands/cluster/operator_rows.h"
#include "server/commands/cluster/shard_moves.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/server.h"

namespace holdfast {
namespace {

// Null, and the error is replied, when this server hosts no shard.
const ReplicaCore* group_core(CommandContext& c) {
  if (c.has_shard()) return &c.shard().replica()->core();
  c.fail("ERR this server has no shard yet");
  return nullptr;
}

// Null, and the error is replied, unless this server is the primary, where changes are made.
const ReplicaCore* leading_core(CommandContext& c) {
  const ReplicaCore* core = group_core(c);
  if (core == nullptr || core->serving()) return core;
  const bool known = core->leader().valid() && core->leader() != core->self();
  const std::string where = known ? c.server.hooks().client_address(core->leader().node) : "";
  c.fail(where.empty() ? std::string(errors::kNotServed) : errors::moved(0, where));
  return nullptr;
}

std::vector<Member> members_of_node(const std::vector<Member>& members, NodeId node) {
  std::vector<Member> found;
  std::copy_if(members.begin(), members.end(), std::back_inserter(found),
               [node](const Member& member) { return member.node == node; });
  return found;
}

// --- SHARD INFO ---

void reply_member(CommandContext& c, const ReplicaCore& core, const Member& member, bool votes) {
  const std::vector<PeerStatus> peers = core.peer_status();
  const auto peer = std::ranges::find(peers, member, &PeerStatus::member);
  const bool self = member == core.self();
  const ServerHooks& hooks = c.server.hooks();
  const GroupPeer link = self ? GroupPeer() : hooks.group_peer(member.node);
  const bool connected = link.up && link.member == member;
  const BootTime now = c.server.clock().boot();
  const bool heard = peer != peers.end() && peer->heard_at > BootTime();
  const Facts facts{c.reply};
  c.reply.map(13);
  facts.number("node", member.node);
  facts.text("store", hex16(member.store));
  facts.text("address", hooks.client_address(member.node));
  facts.text("kind", votes ? "voter" : "learner");
  facts.text("state", self ? "self" : peer != peers.end() ? peer->state : "unknown");
  facts.number("next", self ? core.last().seq + 1 : peer != peers.end() ? peer->next : 0);
  facts.number("durable", self ? core.durable() : peer != peers.end() ? peer->durable : 0);
  c.reply.bulk("heard_ms");
  c.reply.integer(self ? 0 : heard ? (now - peer->heard_at) / 1ms : -1);
  facts.number("connected", self || connected ? 1 : 0);
  facts.number("bytes_in", link.bytes_in);
  facts.number("bytes_out", link.bytes_out);
  facts.number("messages_out", link.messages_out);
  facts.number("rtt_usec", static_cast<uint64_t>(link.rtt_us));
}

uint64_t count_cross_shard_writers(const KeyLocks& locks) {
  const auto writes = [](const KeyLocks::Owner* owner) {
    return std::ranges::any_of(KeyLocks::keys_of(*owner), &LockedKey::exclusive);
  };
  return static_cast<uint64_t>(std::ranges::count_if(locks.holders(), writes));
}

// SHARD INFO [id]
void shard_info(CommandContext& c) {
  if (c.argc() > 3) return c.fail();
  if (!bind_shard(c, c.argc() == 3 ? 2 : 0)) return;
  const ReplicaCore* core = group_core(c);
  if (core == nullptr) return;
  Membership members = core->membership();
  if (members.voters.empty()) members.voters = core->members();  // as the coordinator's view says
  const Facts facts{c.reply};
  c.reply.map(16);
  facts.number("node", core->self().node);
  facts.text("store", hex16(core->self().store));
  facts.text("role", role_name(core->role()));
  facts.number("epoch", core->epoch());
  facts.number("leader", core->leader().node);
  facts.number("first", core->tail().base().seq + 1);
  // The core gets the entries of this turn only at its end, but their locks are gone already.
  facts.number("last", std::max(core->last().seq, c.shard().last_seq()));
  facts.number("durable", core->durable());
  facts.number("commit", c.shard().commit_seq());
  facts.number("lease", c.shard().replica()->holds_lease() ? 1 : 0);
  facts.number("trusted", core->trusted() ? 1 : 0);
  facts.number("whole", core->whole() ? 1 : 0);
  facts.number("accepting", c.shard().accepts_writes() ? 1 : 0);
  facts.number("write_quorum", core->write_quorum());
  facts.number("cross_shard_writers", count_cross_shard_writers(c.shard().locks()));
  c.reply.bulk("members");
  c.reply.array(members.voters.size() + members.learners.size());
  for (const Member& member : members.voters) reply_member(c, *core, member, true);
  for (const Member& member : members.learners) reply_member(c, *core, member, false);
}

// --- what changes the group ---

// SHARD HANDOVER|FAILOVER shard [node], of a coordinator.
void ask_coordinator(CommandContext& c, Status (ClusterAdmin::*what)(ShardId, NodeId)) {
  ClusterAdmin* admin = leading_admin(c);
  if (admin == nullptr) return;
  ShardId shard = 0;
  NodeId node = 0;
  if (c.argc() > 4) return c.fail();
  if (!id_argument(c, 2, &shard) || (c.argc() == 4 && !id_argument(c, 3, &node))) return;
  reply_decided(c, (admin->*what)(shard, node));
}

void shard_failover(CommandContext& c) { ask_coordinator(c, &ClusterAdmin::fail_over); }

// SHARD HANDOVER node, of a group that elects its primary.
void handover(CommandContext& c) {
  if (c.server.hooks().admin != nullptr) return ask_coordinator(c, &ClusterAdmin::hand_over);
  if (c.argc() != 3) return c.fail();
  const ReplicaCore* core = leading_core(c);
  NodeId node = 0;
  if (core == nullptr || !id_argument(c, 2, &node)) return;
  if (node == core->self().node) return c.fail("ERR this node is the primary already");
  const std::string name = "ERR node " + std::to_string(node);
  const std::vector<Member> voters = members_of_node(core->membership().voters, node);
  if (voters.empty()) return c.fail(name + " has no vote in this group");
  const GroupPeer link = c.server.hooks().group_peer(node);
  const auto connected = std::find(voters.begin(), voters.end(), link.member);
  if (!link.up || connected == voters.end()) return c.fail(name + " is not connected");
  c.shard().replica()->step(HandOver{*connected});
  c.reply.ok();
}

void shard_change(CommandContext& c, const ReplicaCore& core, const Membership& to) {
  const Status may = core.may_change(to);
  if (!may.ok()) return c.fail("ERR " + may.message());
  c.shard().replica()->step(ChangeMembers{to});
  c.reply.ok();
}

// SHARD ADDMEMBER node
void add_member(CommandContext& c) {
  const ReplicaCore* core = leading_core(c);
  NodeId node = 0;
  if (core == nullptr || !id_argument(c, 2, &node)) return;
  const std::string name = "ERR node " + std::to_string(node);
  const Options& options = c.options();
  const bool coordinator = options.mode == Mode::kCoordinator;
  const auto& known = coordinator ? options.cluster_coordinators : options.cluster_members;
  if (std::none_of(known.begin(), known.end(), [node](auto& one) { return one.node == node; })) {
    return c.fail(name + " is not among " +
                  (coordinator ? "cluster.coordinators" : "cluster.members"));
  }
  const GroupPeer link = c.server.hooks().group_peer(node);
  Membership to = core->membership();
  for (const std::vector<Member>* members : {&to.voters, &to.learners}) {
    for (const Member& member : members_of_node(*members, node)) {
      const bool there = node == core->self().node || (link.up && link.member == member);
      if (there) return c.fail(name + " is a member already");
    }
  }
  if (!link.up && !link.is_stranger) return c.fail(name + " is not connected");
  if (!link.up || !link.may_join) {
    return c.fail(name +
                  " may have another group's data: check its address and its data.dir. If that "
                  "data is not needed, start it with a new directory, and try again");
  }
  to.learners.push_back(link.member);
  shard_change(c, *core, to);
}

// SHARD REMOVEMEMBER node [store]
void remove_member(CommandContext& c) {
  if (c.argc() > 4) return c.fail();
  const ReplicaCore* core = leading_core(c);
  NodeId node = 0;
  if (core == nullptr || !id_argument(c, 2, &node)) return;
  const std::string name = "ERR node " + std::to_string(node);
  Membership to = core->membership();
  std::vector<Member> found = members_of_node(to.voters, node);
  for (const Member& member : members_of_node(to.learners, node)) found.push_back(member);
  if (c.argc() == 4) {
    StoreId store = 0;
    if (parse_number(c.args[3], &store, 16) != std::errc()) {
      return c.fail("ERR a store is named by hexadecimal digits, as SHARD INFO shows them");
    }
    std::erase_if(found, [store](const Member& member) { return member.store != store; });
  }
  if (found.empty()) return c.fail(name + " is no member of this group with that store");
  if (found.size() > 1) return c.fail(name + " has several stores in this group; name one of them");
  std::erase(to.voters, found.front());
  std::erase(to.learners, found.front());
  shard_change(c, *core, to);
}

// SHARD FOUND
void shard_found(CommandContext& c) {
  constexpr int64_t kPatienceMs = 3000;
  const ServerHooks& hooks = c.server.hooks();
  const auto has_begun = [&hooks] { return !hooks.belonging().is_nobody; };
  if (has_begun()) return c.reply.integer(0);
  hooks.order_founding();
  const auto begun = [has_begun](ReplyWriter& reply) {
    if (has_begun()) reply.integer(1);
    return has_begun();
  };
  session_of(c).wait_until(BlockReason::kSleep, begun, kPatienceMs, [](ReplyWriter& reply) {
    reply.error(
        "TRYAGAIN nothing is founded unless all the first nodes run and are empty: see holdfast "
        "status");
  });
}

// --- SHARD UPGRADE FINISH ---

// Decides that the upgrade is finished, and adds the storage nodes of a cluster to `others`.
Status finish_upgrade(CommandContext& c, std::vector<NodeId>* others) {
  const ServerHooks& hooks = c.server.hooks();
  if (hooks.admin != nullptr) {
    for (const NodeRecord& node : hooks.admin->map().nodes) others->push_back(node.id);
    return hooks.admin->carry_out(FinishUpgrade{}).status();
  }
  for (const NodeId node : *others) {
    if (hooks.group_peer(node).knows_newest_format) continue;
    return Status::unavailable("node " + std::to_string(node) +
                               " has an older version, or cannot be reached: upgrade it");
  }
  require_format(c.shard().engine(), kNewestFormat);
  return {};
}

// The reply waits until every node has said that its store has the newest format.
void shard_upgrade(CommandContext& c) {
  constexpr int64_t kPatienceMs = 4000;
  if (!c.is(2, "finish")) return c.fail();
  const ServerHooks& hooks = c.server.hooks();
  if ((hooks.admin != nullptr || hooks.cluster_map) && leading_admin(c) == nullptr) return;
  const ReplicaCore* core = leading_core(c);
  if (core == nullptr) return;
  std::vector<NodeId> others;
  const Membership members = core->membership();
  for (const std::vector<Member>* kind : {&members.voters, &members.learners}) {
    for (const Member& member : *kind) {
      if (member.node != core->self().node) others.push_back(member.node);
    }
  }
  if (const Status status = finish_upgrade(c, &others); !status.ok())
    return c.fail("ERR " + status.message());
  const auto confirmed = [&hooks, &engine = c.shard().engine(), others](ReplyWriter& reply) {
    const auto has_it = [&hooks](NodeId node) { return hooks.group_peer(node).has_newest_format; };
    const bool all = engine.info().allows(kNewestFormat) && std::ranges::all_of(others, has_it);
    if (all) reply.ok();
    return all;
  };
  session_of(c).wait_until(BlockReason::kSleep, confirmed, kPatienceMs, [](ReplyWriter& reply) {
    reply.error(
        "ERR not all nodes have confirmed the end of the upgrade: see holdfast status, and try "
        "again");
  });
}

constexpr CommandSpec kShardRows[] = {
    operator_row("info", -2, kOperatorLook, shard_info,
                 "Returns the role and the log of this replica, and the members of its group.",
                 "[id]"),
    operator_row("handover", -3, kOperatorChange, handover,
                 "Lets another member become the primary, without losing a write. A group takes "
                 "the node alone; a coordinator takes the shard, and the node if it matters.",
                 "[shard] node"),
    operator_row(
        "failover", -3, kOperatorChange, shard_failover,
        "Makes a new view of a shard, without asking its primary. Only a coordinator does this.",
        "shard [node]"),
    operator_row("addmember", 3, kOperatorChange, add_member,
                 "Adds a connected node to the group. It copies the data, and gets a vote when it "
                 "has nearly all of it.",
                 "node"),
    operator_row("removemember", -3, kOperatorChange, remove_member,
                 "Removes a member from the group. Name the store if the node has two.",
                 "node [store]"),
    operator_row("join", -2, kOperatorChange, at_leader<shard_join>,
                 "Makes a shard without slots, on these nodes or on those with the fewest copies, "
                 "and returns its number.",
                 "[node [node ...]]"),
    operator_row("leave", -3, kOperatorChange, at_leader<shard_leave>,
                 "Gives a shard's slots to the others, and ends it; with OFF it stays. LOST ends a "
                 "shard whose copies on these nodes will never run again: its other copies are set "
                 "aside, and the reply is how many slots begin empty.",
                 "shard [OFF | LOST node [node ...]]"),
    operator_row("rescue", -5, kOperatorChange, at_leader<shard_rescue>,
                 "Lets a shard that has lost most of its copies go on from the rest. Writes that "
                 "only these nodes had are lost.",
                 "shard LOST node [node ...]"),
    operator_row("move", -4, kOperatorChange, at_leader<shard_move>,
                 "Moves slots, given as 100, 0-99 or 0..99, or a database, given as db1, to a "
                 "shard, and returns the number of that goal.",
                 "shard slots [slots ...]"),
    operator_row(
        "split", 3, kOperatorChange, at_leader<shard_split>,
        "Moves half of a shard's slots to a new one on the same nodes, and returns its number.",
        "shard"),
    operator_row("merge", 4, kOperatorChange, at_leader<shard_merge>,
                 "Moves all slots of a shard to another one, and ends it.", "shard into"),
    operator_row("moves", 2, kOperatorLook, at_leader<shard_moves>,
                 "Returns goals and moves: which slots, how far, and what they wait for."),
    operator_row("cancel", 3, kOperatorChange, at_leader<shard_cancel>,
                 "Gives a goal up. What has moved stays where it is.", "goal"),
    operator_row(
        "balance", -2, kOperatorChange, at_leader<shard_balance>,
        "Keeps data, load, copies and primaries even. PLAN returns what would move, and STATUS "
        "what each shard has.",
        "[ON | OFF | PLAN | STATUS]"),
    operator_row("copies", -3, kOperatorChange, at_leader<shard_copies>,
                 "Sets how many copies a shard has, or each.", "copies [shard]"),
    operator_row("transactions", -2, kOperatorChange, at_leader<shard_transactions>,
                 "Confirms that commands, transactions and scripts may use keys of several shards.",
                 "[ON]"),
    kClusterRows.row("upgrade", 3, kOperatorChange & ~kLoading, {}, shard_upgrade, "0.2.0",
                     "O(N) where N is the number of nodes",
                     "Switches on all that waits for the end of an upgrade. No release before "
                     "0.4.0 can open the data afterwards.",
                     "FINISH"),
    kClusterRows.row("found", 2, kOperatorChange & ~kLoading, {}, shard_found, "0.3.0", "O(1)",
                     "Begins a new group or cluster, if all its first nodes are empty."),
    operator_help(),
};

constexpr CommandSpec kShardCommands[] = {
    operator_container("shard", "A container for commands about a group of replicas.", kShardRows),
};

}  // namespace

std::span<const CommandSpec> shard_commands() { return kShardCommands; }

}  // namespace holdfast
