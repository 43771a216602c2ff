// See copies.h.
#include "server/copies.h"

#include <algorithm>

#include "base/net/net.h"
#include "base/text/quoted.h"
#include "replica/replica.h"
#include "server/server.h"
#include "server/sync/followers.h"
#include "server/sync/redis_source.h"

namespace holdfast {
namespace {

// The host is empty if the address is unknown.
Address client_address(Server& server, NodeId node) {
  const Result<Address> address = Address::parse(server.hooks().client_address(node));
  return address.ok() ? address.value() : Address{};
}

bool is_linked(Server& server, const Member& member) {
  const GroupPeer link = server.hooks().group_peer(member.node);
  return link.up && link.member == member;
}

std::string_view link_of(const RedisSource& source) {
  if (source.connected()) return "connected";
  return source.syncs() ? "sync" : "connecting";
}

}  // namespace

std::vector<Copy> connected_copies(Server& server) {
  std::vector<Copy> copies;
  const Shard* shard = server.shards().first();
  if (shard == nullptr) return copies;
  const BootTime now = server.clock().boot();
  for (const PeerStatus& peer : shard->replica()->core().peer_status()) {
    if (!is_linked(server, peer.member)) continue;
    const Address at = client_address(server, peer.member.node);
    copies.push_back({.host = at.host,
                      .port = at.port,
                      .state = peer.state == "replicating" ? "online" : "wait_bgsave",
                      .seq = peer.durable,
                      .silent_s = peer.heard_at > BootTime() ? (now - peer.heard_at) / 1s : -1});
  }
  for (const Followers::Connected& one : server.followers().connected()) {
    copies.push_back({.host = one.host(),
                      .port = one.follower->terms.is_import ? -1 : one.follower->terms.port,
                      .state = one.follower->copies() ? "send_bulk" : "online",
                      .seq = one.follower->confirmed_seq(),
                      .silent_s = one.silent_s});
  }
  return copies;
}

std::string group_members(Server& server) {
  const Shard* shard = server.shards().only();
  if (shard == nullptr) return {};
  std::string members;
  for (const Member& member : shard->replica()->core().membership().voters) {
    const std::string address = server.hooks().client_address(member.node);
    if (address.empty()) continue;
    members += (members.empty() ? "" : " ") + address + "/" + hex16(member.store);
  }
  return members;
}

std::optional<Master> master_of(Server& server) {
  if (const RedisSource& source = server.source(); source.follows()) {
    const Followed& at = source.stream().at;
    return Master{at.host, at.port, link_of(source), at.offset};
  }
  const Shard* shard = server.shards().first();
  if (shard == nullptr || shard->replica()->core().serving()) return std::nullopt;
  const ReplicaCore& core = shard->replica()->core();
  const Address at = client_address(server, core.leader().node);
  const bool up = core.role() == Role::kBackup && is_linked(server, core.leader());
  return Master{at.host, at.port, up ? "connected" : "connect", shard->commit_seq()};
}

int64_t copies_with(Server& server, const CommitPoint& written, bool synced) {
  const ReplicaCore& core = written.shard->replica()->core();
  int64_t copies = 0;
  for (const PeerStatus& peer : core.peer_status()) {
    const bool counts = std::ranges::find(core.members(), peer.member) != core.members().end();
    // Of a peer that was not heard in this epoch nothing is known.
    if (counts && peer.durable != 0 && peer.durable >= written.seq) ++copies;
  }
  if (!written.committed()) return copies;  // nobody else is sent it before
  for (const Followers::Connected& one : server.followers().connected()) {
    if (one.follower->has(written, synced)) {
      ++copies;
    } else {
      one.follower->ask_once();
    }
  }
  return copies;
}

}  // namespace holdfast
