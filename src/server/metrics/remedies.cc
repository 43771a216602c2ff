// See remedies.h.
#include "server/metrics/remedies.h"

#include <algorithm>
#include <string>

#include "store/glob.h"

namespace holdfast {
namespace {

struct Remedy {
  // Patterns for Problem::name, without digits and without its shard, with | between them.
  std::string_view names;
  std::string_view words;  // a part of Problem::text
  std::string_view advice;
};

// The first row that fits counts, so a text that can quote another one stands before it. Of the
// rows of one name, the last also stands for causes that are unknown.
constexpr Remedy kRemedies[] = {
    {"silent", "does not say how it is",
     "Start that server, or check the network and the password. Its own problems are unknown until "
     "it answers."},

    {"store-failed", ". Start again to recover",
     "Look for errors of the disk with dmesg, then restart the server, which recovers from its "
     "log. If the write fails again, replace the disk."},
    {"store-removed", "were removed or moved",
     "Do not stop the server. Move the files back, or save the data with holdfast backup "
     "(docs/RECOVERY.md, \"Files that were removed\")."},
    {"set-aside *", "cannot be set aside",
     "Free space on the disk of data.dir, and the node goes on by itself."},
    {"log-full", "has no room for writes",
     "Writes resume after the next checkpoint. If none completes, free disk space, or bring back "
     "the other copies of the shard that is named. If the server's log names a key that a "
     "checkpoint cannot read, delete that key."},
    {"device-full", "is full: commands that add data",
     "Free space on that disk, or delete keys. Writes resume by themselves."},
    {"damaged-records", "are damaged: ENGINE SCRUB",
     "Do not stop a single server: it rewrites the records from memory, and checks them again. If "
     "the damage remains, see docs/RECOVERY.md, \"Damaged records\"."},
    {"transaction*", " locked while it runs at shard ",
     "Wait until it ends. If it is a script that does not, end it with SCRIPT KILL or FUNCTION "
     "KILL, which leaves nothing of it."},
    {"transaction*", " locked",
     "Bring back a majority of the shard that it waits for, and the transaction ends by itself. "
     "If that shard is lost for good, see docs/RECOVERY.md."},
    {"stalled", "the device does not complete",
     "Check the disk with dmesg and iostat. Writes resume when it answers; if it does not, replace "
     "it (docs/RECOVERY.md, \"A disk\")."},
    {"log", "the end of the log was lost",
     "Keep the other members running until this one has caught up. Check its disk, which has lost "
     "or damaged a write."},
    {"records", "records are damaged: they come",
     "Keep the other members running until the repair is done. Check this node's disk with dmesg."},
    {"reloads", "is being reloaded from its store",
     "Keep the other members running until this one has loaded its copy again."},
    {"memory", "a single value of",
     "Raise memory.limit with CONFIG SET, or shorten or delete the large value, which "
     "redis-cli --bigkeys finds."},
    {"memory", "machine or container is used up",
     "Add memory and restart the node, or delete keys. For a cache, set memory.limit and "
     "memory.policy."},
    {"memory", "memory.limit is reached",
     "Raise memory.limit with CONFIG SET, or delete keys. For a cache, set memory.policy to "
     "allkeys-lru."},
    {"loading", "is still loading its data", "Wait. INFO persistence shows how far it has come."},
    {"sorted-set-size", "takes most of memory.limit",
     "Raise memory.limit with CONFIG SET, or trim the sorted set, or spread it over several keys."},
    {"sorted-set-reads", "is read from disk again and again",
     "Raise memory.limit with CONFIG SET, or trim the sorted set, or spread it over several keys."},
    {"client-memory", "requests and unread replies take",
     "Make those clients read sooner or ask for less, or close them with CLIENT KILL ADDR. If the "
     "machine has room, raise memory.limit."},
    {"tls-files", "the TLS files are not usable",
     "Correct the files until holdfast check accepts them, then send SIGHUP. Do not restart the "
     "process before that."},
    {"certificate", "the certificate of tls.cert_file",
     "Replace the files of tls.cert_file and tls.key_file. The server loads them within a minute."},
    {"clock*", "the clock of this machine",
     "Compare the machine's clock with the true time, set it right, and run NTP on every node."},
    {"loading", "its store is being loaded", "Wait. INFO persistence shows the progress."},

    {"unfounded|waits", "all nodes that have started are empty",
     "If the nodes had data, mount their disks and restart them. Run holdfast found only to begin "
     "without data."},
    {"unfounded|waits", "is not that of the deployment in cluster.label_copy",
     "If the nodes had data, mount their disks and restart them. Run holdfast found only to begin "
     "with that other data."},
    {"label-copy", "but this store has no identity",
     "Check that the node has its own disk. If it is meant to go on with this one, remove that "
     "file and restart the node."},
    {"label-copy", "cluster.label_copy cannot be written",
     "Make the file and its directory writable, or the node will not notice a missing disk. If the "
     "file names another deployment, check that the node has its own disk."},
    {"data of node ", "was last seen with data that this group lacks",
     "Keep that node's data.dir, because the group may have begun without it. Its log says how to "
     "copy its keys. Then start the node empty, or take it out of cluster.members."},
    {"deployment", " is not used, because it has ",
     "Check the gateway's addresses and secret, and that the server has its own disk. Accept "
     "another deployment only if this gateway is meant to serve it."},
    {"deployment of node ", "has the data of another deployment",
     "Check the address and the disk of both nodes, and empty neither. One of them has the wrong "
     "disk, or is listed by mistake."},
    {"commits of node ", "has acknowledged writes that this node lacks",
     "Start all members, and keep that node's disk. Only if that disk is lost, start the node with "
     "a new one."},
    {"forked", "has acknowledged writes that the others have lost",
     "Keep this node's disk. Its keys are being set aside. For a WAL device or volume, save "
     "data.dir, and then start the node with a new one."},
    {"lost-writes", "the other copies have lost acknowledged writes",
     "Read that directory with holdfast rescue, and copy back the keys that you need "
     "(docs/RECOVERY.md, \"Data that was set aside\"). Then move it away. Changes of users and "
     "settings may be lost too, so check ACL LIST and SHARE LIST."},
    {"no-primary", "this node has no data",
     "Start all members of a new group. In an existing group, wait for the primary's copy; if "
     "there is no primary, see docs/RECOVERY.md, \"A majority\"."},
    {"no-primary", "this node has a single server's data",
     "Check that this node has its own disk, and start the other members with theirs. To serve "
     "this data meanwhile, start this node as a single server."},
    {"no-primary", "the coordinators have no leader",
     "Start the coordinators that are down, or check the network between them. Data is served "
     "meanwhile, but stop no storage node."},
    {"no-primary", "there is no primary",
     "Start the members that are down, or check the network between them. If most have lost their "
     "disks, see docs/RECOVERY.md, \"A majority\"."},
    {"no-quorum", "most of the members do not answer",
     "Start the members that are down, or check their disks and the network. Writes resume when a "
     "majority answers."},
    {"behind node |the copy on node ", "is still catching up",
     "Wait before you stop another node. If the copy does not catch up, its disk or its network is "
     "too slow for the rate of writes."},
    {"member node |the copy on node ", "has another store",
     "Check that the node's disk is mounted. If it is, and was empty, wait for the new copy. Do "
     "not empty a directory that has data."},
    {"member node ", "of this group is not reached",
     "Start that node, or check the network and cluster.secret. If its disk is lost, start it with "
     "an empty data.dir."},
    {"snapshot node ", " was given up ",
     "The primary tries again by itself. If it keeps failing, check the free disk space of both "
     "nodes and the network between them."},

    {"lost", " and cannot go on. Bring the others back",
     "Start the nodes that are named. Give the command in the message only if their disks are gone "
     "for good (docs/RECOVERY.md, \"A majority\")."},
    {"waits", "storage nodes report",
     "Start the remaining storage nodes. If they run, compare their cluster.coordinators and "
     "cluster.secret with those of the coordinators. If the cluster has fewer machines now, lower "
     "cluster.first_nodes at the coordinators."},
    {"waits", "they have lost their data",
     "If the coordinators had data, mount their disks and restart them. If it is gone, send them "
     "VIEW RECOVER. If they are to begin a new cluster, stop that node."},
    {"waits", "the cluster waits: ",
     "The coordinators go on by themselves once the reason has gone. Start the nodes that are "
     "down; SHARD MOVES and VIEW HISTORY tell more."},
    {"no slots", "no slots are served yet",
     "Start as many storage nodes as cluster.replicas and cluster.first_nodes ask for."},
    {"node ", ") is down",
     "Start that node, or check the network. If it is gone for good, wait until its copies are "
     "replaced, then send NODE FORGET."},
    {"gateway ", ") is gone",
     "Start that gateway, or check the network. If it is gone for good, send NODE FORGET with its "
     "number."},
    {"coordinator *", ", or COORDINATOR REMOVE ",
     "Start that coordinator with an empty data.dir and with itself in cluster.coordinators, or "
     "take it out again with COORDINATOR REMOVE."},
    {"coordinators", "no coordinator is reached",
     "Start the coordinators, or check the network, cluster.coordinators and cluster.secret. Data "
     "is served meanwhile, but stop no storage node."},
    {"copies-unknown", "no coordinator tells how the copies are",
     "Start a majority of the coordinators, and check that their operators' ports can be reached "
     "with this password."},
    {"shard ", "has no active view",
     "A primary is being chosen, which takes about a second. If this lasts, start the shard's "
     "nodes that are down; VIEW LIST names them."},
    {"copies", "copies are there",
     "Start or add a storage node that has no copy of this shard, or ask for fewer copies with "
     "SHARD COPIES."},
    {"the copy on node ", "cannot be written: its device",
     "Free space on that node's disk, or replace the disk (docs/RECOVERY.md, \"A disk\")."},
    {"the copy on node ", "is cut off from its primary",
     "Check the network between the two nodes, in both directions. Stop no other node meanwhile."},
    {"the copy on node ", ": the copy on node ",
     "Stop no other node until this copy is in order. If that takes more than a minute, read that "
     "node's messages and check its disk."},
    {"node  does not hear *", " does not hear node ",
     "Check that each of the two nodes reaches the other's cluster.listen address. Stop no other "
     "node meanwhile."},
    {"the gateway of *", " gets no answer from node ",
     "Check that the gateway's machine reaches that address, which is the node's resp.port or its "
     "cluster.announce."},
    {"stranger", "belongs to another cluster",
     "Correct cluster.coordinators or the mounts, and restart the nodes. Keep this node's "
     "data.dir, which may have the last copy of its data."},
    {"older-release", "cannot run beside this one",
     "Nothing has been changed. Upgrade all nodes together, or start this one with its old release "
     "again."},
    {"late-single", "the cluster has begun without it",
     "Start the node as a single server again, and copy its keys into the cluster with holdfast "
     "import. Empty its data.dir only if the data is not needed."},
    {"stranger node ", "copies that this cluster did not give it",
     "Stop that node and check its data.dir and cluster.coordinators. Keep that directory, which "
     "may have the last copy of its data."},
    {"retired node ", ", but is running again",
     "It gets no data. Stop the services of that machine, and disable them."},
    {"not-ready", "commands of clients wait: ",
     "Start the nodes that are down, or check that the gateway reaches them and has their "
     "password."},
    {"password", "resp.password has no effect",
     "To go by the files, send SHARE DROP requirepass to a gateway. To keep the shared password, "
     "put it into resp.password."},
    {"shared", "users and settings",
     "Check that the node is up to date, connected and able to write to its data.dir. Until then, "
     "it may go by older users and settings."},

    {"source", "is not complete yet",
     "Wait for the copy before you move clients here. If the message gives a reason, check the "
     "source's address and password. If the source refuses PSYNC, as managed services do, use "
     "holdfast import --follow."},
    {"source", "each failure takes a full copy",
     "Raise memory.limit, which also ends the wait. If a value cannot be read, check the disk, and "
     "restart this server to get the copy at once."},
    {"source", "has come back without most of its data",
     "Send REPLICAOF NO ONE here, and make the source a standby of this server. To take the "
     "source's data instead, then send REPLICAOF with its address again."},
    {"source", "which this server follows",
     "Check the source and the network; the server reconnects by itself. If the source is gone for "
     "good, REPLICAOF NO ONE makes this server take writes. If it refuses PSYNC, as managed "
     "services do, use holdfast import --follow."},
    {"source-data", "is missing here (keys left out",
     "Find the keys with holdfast compare, and copy them by hand or do without them before you "
     "move clients here."},
    {"follower-data *", "has no module for",
     "Do not move clients to that replica. Load the module there, or delete those keys here; then "
     "send it REPLICAOF NO ONE and replicate again, for a new copy."},
    {"source-cluster", "is one node of a cluster",
     "Do not move clients here. Copy a Holdfast cluster with holdfast backup, and a Redis Cluster "
     "with holdfast import."},
};

std::string bare_problem_name(std::string_view name) {
  constexpr std::string_view kShard = "shard : ";
  std::string bare(name);
  std::erase_if(bare, [](char c) { return c >= '0' && c <= '9'; });
  return bare.starts_with(kShard) ? bare.substr(kShard.size()) : bare;
}

bool has_name(const Remedy& remedy, std::string_view bare) {
  const std::string_view names = remedy.names;
  for (size_t at = 0, end = 0; at < names.size(); at = end + 1) {
    end = std::min(names.find('|', at), names.size());
    if (glob_match(names.substr(at, end - at), bare)) return true;
  }
  return false;
}

}  // namespace

std::string problem_kind(const Problem& problem) {
  if (!problem.name.empty()) return bare_problem_name(problem.name);
  for (const Remedy& remedy : kRemedies) {
    if (problem.text.find(remedy.words) == std::string::npos) continue;
    return std::string(remedy.names.substr(0, remedy.names.find('|')));
  }
  return {};
}

std::string_view remedy_for(const Problem& problem) {
  const std::string bare = bare_problem_name(problem.name);
  const bool known = std::ranges::any_of(kRemedies, [&](auto& row) { return has_name(row, bare); });
  std::string_view last;
  for (const Remedy& remedy : kRemedies) {
    if (known && !has_name(remedy, bare)) continue;
    if (problem.text.find(remedy.words) != std::string::npos) return remedy.advice;
    last = remedy.advice;
  }
  if (known) return last;
  return "Read the messages of the server that reports this, and look the text up in "
         "docs/ERRORS.md.";
}

}  // namespace holdfast
