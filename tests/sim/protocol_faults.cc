// The faults of ProtocolWorld, and their end.
#include <algorithm>

#include "base/reactor/beacon.h"
#include "tests/sim/protocol_world.h"

namespace holdfast {
namespace {

constexpr Duration kCalmTime = 60s;
constexpr Duration kLateTime = 2500ms;  // what was sent before has arrived

}  // namespace

void ProtocolWorld::schedule_fault() {
  after(1ns + up_to(fault_every_), [this] {
    if (calm_) return;
    one_fault();
    schedule_fault();
  });
}

void ProtocolWorld::one_fault() {
  const int kind = static_cast<int>(random_.below(kFaultKinds));
  if (!enabled_.contains(kind)) return;
  ++faults_;
  SimReplica& replica = any();
  switch (kind) {
    case 0:
    case 1:
      crash(replica);
      break;
    case 2:
      mark("crashes of all");
      for (const auto& each : replicas_) crash(*each);
      break;
    case 3:
      mark("pauses");
      replica.pause_for(up_to(random_.one_in(5) ? 8s : 700ms));
      break;
    case 4:
      mark("slow disks");
      replica.disk_time = 1ns + up_to(random_.one_in(4) ? 4s : 50ms);
      break;
    case 5:
    case 6:
      partition();
      break;
    case 7:
      swizzle();
      break;
    case 8:
    case 9:
      damage(replica);
      break;
    case 10:
      mark("false suspicions");
      primary_seen_at_ = now_ - 1s;
      break;
    case 11:
      if (!coordinated_) break;
      mark("crashes of the coordinator");
      coordinator_.reset();
      ++coordinator_life_;
      after(1ns + up_to(800ms), [this, life = coordinator_life_] {
        if (life != coordinator_life_) return;
        coordinator_ = std::make_unique<ViewChange>(ViewChange::Options{}, record_);
      });
      break;
    case 12:
      for (const auto& each : replicas_) {
        if (each->running()) each->step(HandOver{replica.self()});
      }
      break;
    case 13:
      for (int tries = 0; tries < 3; ++tries) change_members();
      break;
    case 14:
      replica.checkpoint();
      if (SimReplica* leads = leader()) leads->checkpoint();
      break;
    case 16:
      coup();
      break;
    case 17:
      slow_node(replica.self().node);
      break;
    case 18:
      if (SimReplica* leads = leader()) {
        leads->step(HandOver{replica.self()});
        const Duration begin = up_to(40ms);
        cut_off(leads->self().node, begin, begin + up_to(400ms));
      }
      break;
    case 19:
      if (SimReplica* leads = leader()) crash(*leads, 1ns + up_to(60ms));
      break;
    default:
      draw_knobs();
      mark("other weather");
  }
}

void ProtocolWorld::crash(SimReplica& replica) {
  crash(replica, 1ns + up_to(random_.one_in(4) ? 5s : 300ms));
}

void ProtocolWorld::crash(SimReplica& replica, Duration down_time) {
  if (!replica.alive()) return;
  mark("crashes");
  note(replica.self(), "crashes");
  replica.crash();
  after(down_time, [this, &replica, life = replica.life()] {
    if (replica.life() == life) replica.start();
  });
}

void ProtocolWorld::cut_off(NodeId node, Duration begin, Duration end) {
  const auto set = [this, node](bool cut) {
    for (NodeId other = 0; other <= replicas_.size(); ++other) {
      for (const auto& link : {std::pair(node, other), std::pair(other, node)}) {
        if (cut) {
          cut_.insert(link);
        } else {
          cut_.erase(link);
        }
      }
    }
  };
  after(begin, [set] { set(true); });
  after(end, [set] { set(false); });
}

// Another leader is made while the present one hears of nothing: the time of leases.
void ProtocolWorld::coup() {
  SimReplica* leads = leader();
  if (leads == nullptr) return;
  mark("leaders cut off");
  primary_seen_at_ = now_ - 1s;
  cut_off(leads->self().node, 0s, up_to(1s));
}

void ProtocolWorld::slow_node(NodeId node) {
  mark("slow links");
  const Duration in = up_to(300ms), out = up_to(300ms);
  for (NodeId other = 0; other <= replicas_.size(); ++other) {
    slow_[{node, other}] = out;
    slow_[{other, node}] = in;
  }
  after(1ns + up_to(5s), [this] { slow_.clear(); });
}

void ProtocolWorld::partition() {
  mark("partitions");
  const bool one_way = random_.one_in(3);
  std::vector<bool> side;
  for (size_t i = 0; i <= replicas_.size(); ++i) side.push_back(random_.one_in(2));
  for (NodeId a = 0; a <= replicas_.size(); ++a) {
    for (NodeId b = 0; b <= replicas_.size(); ++b) {
      if (side[a] != side[b] && (!one_way || side[a])) cut_.insert({a, b});
    }
  }
  after(1ns + up_to(random_.one_in(4) ? 6s : 800ms), [this] { cut_.clear(); });
}

// Links are closed one by one and opened in another order (FoundationDB's swizzle-clogging).
void ProtocolWorld::swizzle() {
  mark("clogs");
  Duration at = 0s;
  for (const auto& replica : replicas_) {
    if (random_.one_in(3)) continue;
    const NodeId node = replica->self().node;
    at += up_to(200ms);
    after(at, [this, node] {
      for (NodeId other = 0; other <= replicas_.size(); ++other) {
        cut_.insert({node, other});
        cut_.insert({other, node});
      }
    });
    after(500ms + up_to(2s), [this, node] {
      for (NodeId other = 0; other <= replicas_.size(); ++other) {
        cut_.erase({node, other});
        cut_.erase({other, node});
      }
    });
  }
}

// Replicas whose disk has all that was committed, and can testify.
size_t ProtocolWorld::whole_copies() const {
  size_t copies = 0;
  const LogPosition newest = ledger_.empty() ? LogPosition{} : ledger_.rbegin()->second;
  for (const auto& replica : replicas_) {
    const SimLog& log = replica->durable();
    const bool has = log.base.last.seq > newest.seq || log.position(newest.seq) == newest;
    if (has && replica->trusted() && replica->alive()) ++copies;
  }
  return copies;
}

// A disk that lost the end of its log, or all. Never so much that nothing could be recovered.
void ProtocolWorld::damage(SimReplica& replica) {
  // One at a time, if the others are enough to testify: any R of them include one of the W - 1.
  if (!replica.alive() || (coordinated_ && write_quorum_ < 2)) return;
  for (const auto& each : replicas_) {
    if (!each->trusted()) return;
  }
  for (const Member& member : record_.active.members) {
    if (find(member) == nullptr) return;
  }
  if (!coordinated_) {  // a change of members may be under way: who leads knows
    size_t voters = 0;
    for (const auto& each : replicas_) {
      if (each->running() && each->core()->serving()) voters = each->core()->members().size();
    }
    if (voters < 3) return;
  }
  note(replica.self(), "loses something of its disk");
  replica.crash();
  if (random_.one_in(2) || !coordinated_) {
    mark("unproven ends of logs");
    replica.damage_tail(random_.below(10));
  } else {
    mark("disks replaced");
    replica.wipe(next_store_++);
  }
  replica.start();
}

// Elected groups: somebody leaves, or comes back by way of a learner.
void ProtocolWorld::change_members() {
  for (const auto& replica : replicas_) {
    ElectedCore* core = replica->elected();
    if (core == nullptr || !replica->running() || !core->serving()) continue;
    Membership to = core->membership();
    const Member member = any().self();
    const auto voter = std::find(to.voters.begin(), to.voters.end(), member);
    const auto learner = std::find(to.learners.begin(), to.learners.end(), member);
    if (voter != to.voters.end()) {
      if (to.voters.size() < 3 || whole_copies() != replicas_.size()) continue;
      to.voters.erase(voter);
    } else if (learner != to.learners.end()) {
      to.learners.erase(learner);
      to.voters.push_back(member);
    } else {
      to.learners.push_back(member);
    }
    if (!core->may_change(to).ok()) continue;
    mark("changes of members");
    replica->step(ChangeMembers{to});
    return;
  }
}

void ProtocolWorld::heal() {
  calm_ = true;
  cut_.clear();
  slow_.clear();
  for (const auto& replica : replicas_) {
    replica->disk_time = 1ms;
    if (!replica->alive()) replica->start();
    replica->pause_for(0s);
  }
  if (coordinated_ && coordinator_ == nullptr) {
    ++coordinator_life_;
    coordinator_ = std::make_unique<ViewChange>(ViewChange::Options{}, record_);
  }
}

bool ProtocolWorld::converged() {
  SimReplica* leads = leader();
  if (leads == nullptr) return false;
  const ReplicaCore& core = *leads->core();
  if (core.committed() != core.last()) return false;
  for (const Member& member : core.members()) {
    SimReplica* replica = find(member);
    if (replica == nullptr || replica->core()->committed() != core.committed()) return false;
    // A member that does not count yet is a fault that has not ended.
    if (!replica->trusted() || replica->core()->durable() != core.last().seq) return false;
  }
  return true;
}

// Without faults something is committed, and then all members have the same log.
void ProtocolWorld::come_together() {
  const size_t before = ledger_.size();
  const BootTime end = now_ + kCalmTime;
  quiet_ = false;
  while (now_ < end) {
    heal();
    run_until(now_ + 200ms);
    quiet_ = ledger_.size() > before;
    if (quiet_ && converged()) return;
  }
  for (const auto& replica : replicas_) note(replica->self(), replica->state());
  violation("no progress within 60 s after the faults ended");
}

void ProtocolWorld::calm() {
  calm_ = true;
  come_together();
  run_until(now_ + kLateTime);
  come_together();
  if (leader()->core()->members().size() < 3) return;
  half_connect();
  come_together();
  stall_leader();
  come_together();
  elect_beside_slow_member();
  come_together();
}

// One long turn, during which the member's beacon speaks for it.
void ProtocolWorld::compute(SimReplica& slow, Duration time) {
  const MemberBusy busy{slow.self(), slow.core()->may_lead_from()};
  slow.pause_for(time);
  for (const BootTime end = now_ + time; now_ < end;) {
    run_until(std::min(end, now_ + from_ms(Beacon::kPeriodMs)));
    for (const auto& other : replicas_) {
      if (other.get() != &slow) other->step(busy);
    }
  }
}

// I48: the leader is gone for good, or it is the slow member and has restarted.
void ProtocolWorld::elect_beside_slow_member() {
  constexpr int kMaxTurns = 60;
  if (coordinated_) return;  // ClusterWorld has the real coordinators.
  mark("slow members");
  SimReplica& former = *leader();
  SimReplica& slow = any();
  const Epoch epoch = former.core()->epoch();
  const Duration turn_time = 110ms + up_to(2s);
  quiet_ = random_.one_in(2);  // With writes, the slow member may have the longest log.
  run_until(now_ + 100ms);
  former.crash();
  if (&former == &slow) former.start();
  for (int turn = 0; turn < kMaxTurns; ++turn) {
    compute(slow, turn_time);
    if (ledger_.rbegin()->second.epoch > epoch) return;
  }
  violation("I48: no leader is elected while " + name(slow.self()) + " is slow");
}

// I39: a voter hears nothing of the leader, but all the others.
void ProtocolWorld::half_connect() {
  SimReplica* leads = leader();
  const SimReplica& half = any();
  if (coordinated_ || leads == nullptr || &half == leads) return;
  mark("half connected voters");
  quiet_ =
      !random_.one_in(4);  // else its log is the shorter one soon, and nobody would vote for it
  const Epoch epoch = leads->core()->epoch();
  cut_.insert({leads->self().node, half.self().node});
  if (random_.one_in(2)) cut_.insert({half.self().node, leads->self().node});
  run_until(now_ + 2s);
  cut_.clear();
  run_until(now_ + 1s);
  if (leader() == leads && leads->core()->epoch() == epoch) return;
  violation("I39: the leader of epoch " + std::to_string(epoch) +
            " was deposed by a voter that it could not reach");
}

// I18: what was proposed is not written any more.
void ProtocolWorld::stall_leader() {
  SimReplica* leads = leader();
  if (leads == nullptr) return;
  const size_t others = leads->core()->members().size() - 1;
  const View& view = record_.active;
  if (coordinated_ && (view.write_quorum > others || view.fence_quorum() > others)) return;
  mark("stalled leaders");
  quiet_ = false;
  leads->stall_for(5s);
  run_until(now_ + leads->options.stalled_after + 2s);
  const SimReplica* next = leader();
  if (next != nullptr && next != leads && !leads->core()->serving()) return;
  violation("I18: " + name(leads->self()) + " still leads although its disk stalled");
}

}  // namespace holdfast
