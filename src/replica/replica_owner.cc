// See replica_owner.h.
#include "replica/replica_owner.h"

#include "replica/transport/peer_link.h"

namespace holdfast {

bool ReplicaHooks::has_room(const Member& to, ShardId shard, FrameType type) const {
  const PeerLink* found = link ? link(to.node) : nullptr;
  return found == nullptr || found->has_room(shard, type);
}

bool ReplicaHooks::is_delayed(const Member& from) const {
  const PeerLink* found = link ? link(from.node) : nullptr;
  return found != nullptr && found->is_delayed();
}

bool ReplicaHooks::share_parts(const Member& with, bool here) const {
  const PeerLink* found = link ? link(with.node) : nullptr;
  return here && (!link || (found != nullptr && found->store().parts));
}

bool ReplicaHooks::reaches(const Member& member) const {
  const PeerLink* found = link ? link(member.node) : nullptr;
  return !link || (found != nullptr && found->up());
}

}  // namespace holdfast
