// See commit_guard.h.
#include "node/belonging/commit_guard.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "replica/consensus/forks.h"
#include "replica/replica.h"
#include "replica/snapshots/snapshots.h"

namespace holdfast {
namespace {

constexpr ShardId kElectedShard = 0;  // of a group, or of the coordinators

template <typename... Kinds>
bool is_one_of(const Message& message) {
  return (std::holds_alternative<Kinds>(message.body) || ...);
}

}  // namespace

CommitGuard::CommitGuard(const NodeSystem& system, NodeRole& role, SetAside& set_aside, Hooks hooks)
    : reactor_(system.reactor),
      role_(role),
      set_aside_(set_aside),
      hooks_(std::move(hooks)),
      listens_until_(reactor_.clock().mono() + from_ms(system.peers.max_retry_ms) * 5 / 4) {}

void CommitGuard::connected(NodeId node) {
  std::erase_if(told_, [node](const auto& each) { return each.first.first == node; });
  Shard* shard = role_.shards().in_cluster() ? nullptr : hooks_.find(kElectedShard);
  if (shard == nullptr || yielding_.contains(kElectedShard)) return;
  const Replica& replica = *shard->replica();
  if (std::ranges::count(replica.core().members(), node, &Member::node) > 0) {
    tell(*shard, node, replica.known_commit());
  }
}

void CommitGuard::tell(Shard& shard, NodeId node, const LogPosition& commit) {
  const PeerLink* link = role_.peering().net()->link(node);
  if (link != nullptr && link->up() && commit.seq != 0) {
    shard.replica()->send(CommitIs{commit}, link->peer());
  }
}

bool CommitGuard::intercepts(const Message& message) {
  if (!is_one_of<CommitIs, LogMatch, Heartbeat, SnapshotBegin, VoteRequest, Vote>(message)) {
    return false;
  }
  const auto* commit = std::get_if<CommitIs>(&message.body);
  if (commit != nullptr && (commit->kind == CommitIs::kThere || commit->kind == CommitIs::kLost)) {
    return false;  // It is for LeftCopies.
  }
  Shard* shard = hooks_.find(message.shard);
  if (shard == nullptr || shard->replica()->is_absent()) return commit != nullptr;
  if (commit != nullptr) {
    if (commit->kind == CommitIs::kAsked) answer(*shard, message, commit->at);
    if (commit->kind == CommitIs::kTold) hear(*shard, message.from, commit->at);
    if (commit->kind == CommitIs::kBegan) compare_beginning(*shard, message.from, commit->at);
    return true;
  }
  const auto told = told_.find({message.from.node, message.shard});
  const bool forked = told != told_.end() && told->second.forked;
  if (!is_one_of<VoteRequest, Vote>(message)) return !may_follow(*shard, message, forked);
  const auto* request = std::get_if<VoteRequest>(&message.body);
  return forked ||
         !may_elect(*shard, request != nullptr ? request->last : shard->replica()->core().last());
}

void CommitGuard::hear(Shard& shard, const Member& from, const LogPosition& commit) {
  const ReplicaCore& core = shard.replica()->core();
  if (!core.options().coordinated && !core.was_member(from)) return;
  Told& told = told_[{from.node, shard.id()}];
  if (told.forked || std::exchange(told.commit, commit) == commit) return;
  const LogPosition own = shard.replica()->possible_commit();
  told.forked = !shard.snapshots()->installing() && has_forked(core.tail(), own, commit);
  if (!told.forked) return tell_beginning(shard, from, commit);
  // The peer may have too short a log to see the fork, so it gets an entry that it can compare.
  const Result<LogPosition> there = core.tail().position(std::min(commit.seq, own.seq));
  tell(shard, from.node, there.ok() ? there.value() : own);
  const auto others = std::ranges::count_if(core.membership().voters, [&](const Member& voter) {
    return told_[{voter.node, shard.id()}].forked;
  });
  if (others >= majority(core.membership().voters.size())) yield(shard);
}

// A peer whose commit has left the log will need a snapshot, which would hide a fork.
void CommitGuard::tell_beginning(Shard& shard, const Member& to, const LogPosition& commit) {
  Replica& replica = *shard.replica();
  if (commit.seq >= replica.core().tail().base().seq) return;
  for (const LogPosition& first : replica.beginnings()) {
    if (first.epoch == commit.epoch) replica.send(CommitIs{first, CommitIs::kBegan}, to);
  }
}

void CommitGuard::compare_beginning(Shard& shard, const Member& from, const LogPosition& first) {
  const auto differs = [&first](const LogPosition& own) {
    return own.epoch == first.epoch && own != first;
  };
  if (!shard.snapshots()->installing() &&
      std::ranges::any_of(shard.replica()->beginnings(), differs)) {
    told_[{from.node, shard.id()}].forked = true;
  }
}

void CommitGuard::answer(Shard& shard, const Message& question, const LogPosition& commit) {
  const ReplicaCore& core = shard.replica()->core();
  if (!core.serving() || core.epoch() < question.epoch) return;
  const bool lost = commit.seq > core.last().seq || has_forked(core.tail(), core.last(), commit);
  shard.replica()->send(CommitIs{commit, lost ? CommitIs::kLost : CommitIs::kThere}, question.from);
}

// A leader has all that was committed before it spoke, unless a later leader has committed it.
bool CommitGuard::may_follow(Shard& shard, const Message& message, bool forked) {
  Replica& replica = *shard.replica();
  const ReplicaCore& core = replica.core();
  const LogPosition own = replica.possible_commit();
  listens_until_ = {};
  const auto* match = std::get_if<LogMatch>(&message.body);
  if (match != nullptr && message.epoch >= std::max(core.epoch(), own.epoch)) {
    forked = forked || lacks_entry(match->log, own);
    if (!forked) tell(shard, message.from.node, own);
  }
  if (forked && !mutant(Mutant::kCutCommitted)) {
    if (core.leader() == message.from || !core.hears_leader(reactor_.clock().boot())) {
      yield(shard);
    } else if (message.epoch > core.epoch()) {
      replica.receive({shard.id(), 0, message.from, core.self(), Stale{message.epoch}});
    }
    return false;
  }
  // Members that have forgotten an epoch have given it a second leader, so it has to end.
  if (message.epoch == core.epoch() && core.leader().valid() && core.leader() != message.from) {
    replica.receive({shard.id(), 0, message.from, core.self(), Stale{message.epoch + 1}});
  }
  return true;
}

bool CommitGuard::may_elect(const Shard& shard, const LogPosition& last) const {
  if (mutant(Mutant::kElectForgetful)) return true;
  const ReplicaCore& core = shard.replica()->core();
  const auto is_there = [&](const Member& voter) {
    return voter == core.self() || role_.peering().peer(voter.node).up;
  };
  const bool has_listened =
      reactor_.clock().mono() >= listens_until_ || std::ranges::all_of(core.members(), is_there);
  return has_listened && knows_more_than(last) == 0;
}

// Returns a member of the group that has told of a commit behind that entry, or 0.
NodeId CommitGuard::knows_more_than(const LogPosition& last) const {
  for (const auto& [of, told] : told_) {
    if (of.second == kElectedShard && !told.forked && told.commit.further_than(last))
      return of.first;
  }
  return 0;
}

void CommitGuard::yield(Shard& shard) {
  Replica& replica = *shard.replica();
  if (replica.core().leader() == replica.core().self() || mutant(Mutant::kCutCommitted)) return;
  log_error("the other copies have gone on without writes that were committed here",
            {{"shard", uint64_t{shard.id()}}, {"commit", replica.possible_commit().seq}});
  replica.set_absent(true);
  yielding_[shard.id()] = nullptr;
  // The copy of a device cannot be set aside, so it stays as it is.
  if (role_.shards().find(shard.id()) == &shard) set_aside(shard);
}

void CommitGuard::set_aside(Shard& shard) {
  static constexpr Duration kPollInterval = 20ms;
  HF_ASSERT(shard.replica()->is_absent() && !shard.serves());
  const auto again = [this, &shard] {
    reactor_.run_after(kPollInterval, lifetime_.guard([this, &shard] { set_aside(shard); }));
  };
  if (shard.snapshots()->installing()) return hooks_.start_anew("a snapshot lacks commits");
  if (!shard.replica()->core().log_idle() || shard.applies()) return again();
  const auto done = [this, &shard, again](const Status& status) {
    if (!status.ok()) return again();
    shard.checkpoint().give_up_copy(shard.replica()->core().membership(),
                                    lifetime_.guard([this, id = shard.id()](const Status& marked) {
                                      if (!marked.ok()) return hooks_.write_failed(marked);
                                      yielding_[id] = nullptr;
                                      const auto is_at_work = [](const auto& each) {
                                        return each.second != nullptr;
                                      };
                                      if (std::ranges::none_of(yielding_, is_at_work))
                                        hooks_.start_anew("a copy was set aside");
                                    }));
  };
  // A coordinator's copy has only an old map, which no client has written.
  const std::string name = role_.coordinator() != nullptr
                               ? "map"
                               : fmt::format("{}{}", SetAside::kLostWrites, shard.id());
  yielding_[shard.id()] = set_aside_.begin(shard, name, done);
}

std::vector<Problem> CommitGuard::problems() const {
  std::vector<Problem> found;
  for (const auto& [id, job] : yielding_) {
    if (hooks_.find(id) == nullptr) continue;
    found.push_back({fmt::format("shard {}: forked", id),
                     fmt::format("shard {}: this copy has acknowledged writes that the others have "
                                 "lost, so it does not follow them",
                                 id)});
  }
  const Shard* shard = role_.shards().in_cluster() ? nullptr : hooks_.find(kElectedShard);
  if (shard == nullptr) return found;
  const ReplicaCore& core = shard->replica()->core();
  if (core.hears_leader(reactor_.clock().boot())) return found;
  for (const auto& [of, told] : told_) {
    if (!told.forked && !told.commit.further_than(core.last())) continue;
    found.push_back(
        {fmt::format("commits of node {}", of.first),
         fmt::format("node {} has acknowledged writes that this node lacks", of.first)});
  }
  return found;
}

}  // namespace holdfast
