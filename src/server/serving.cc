// Server: what happens to clients when a primary is unsure of its lease, stops serving, or loses
// slots.
#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "replica/reads/reads.h"
#include "replica/replica.h"
#include "resp/protocol/errors.h"
#include "server/cross_shard/cross_shard.h"
#include "server/server.h"
#include "server/sync/followers.h"
#include "server/sync/redis_source.h"

namespace holdfast {

// --- leases ---

// Under a lease, a command runs at once and its reply waits for confirmation(). Without one, this
// primary may well be deposed, so the command waits here, where it can still be redirected.
// `request_end`: in the session's buffer.
bool Server::waits_for_lease(const Session& session, const Command& command, const Route& route,
                             size_t request_end) {
  if (mutant(Mutant::kServeWithoutLease)) return false;
  const auto confirms = [&](Shard* shard) {
    if (shard->replica()->core().alone() || !shard->serves() ||
        !needs_data(session.effective_flags(command), command) || shard->holds_lease() ||
        session.is_confirmed(*shard, request_end)) {
      return false;
    }
    confirm_later(*shard, session);
    return true;
  };
  if (route.shard != nullptr) return confirms(route.shard);
  return route.slot == Route::kNoSlot && std::ranges::count_if(shards_.all(), confirms) > 0;
}

CommitPoint Server::confirmation(Shard& shard) {
  const uint64_t round = mutant(Mutant::kServeWithoutLease) ? 0 : shard.replica()->await_round();
  // The round begins at the turn's end, so that it confirms all reads of the turn.
  if (round != 0 && !std::ranges::contains(owing_rounds_, &shard)) owing_rounds_.push_back(&shard);
  return {&shard, 0, round};
}

// Clients that a round has just released send again while the other replies are being written. One
// more look at the sockets lets them share the round of those that wait already.
void Server::begin_round_next_turn(Shard& shard) {
  if (std::ranges::contains(gathering_, &shard)) return;
  gathering_.push_back(&shard);
  reactor_.post([] {});
}

void Server::confirm_later(Shard& shard, const Session& session) {
  auto found = std::ranges::find(to_confirm_, &shard, &Unconfirmed::shard);
  if (found == to_confirm_.end()) found = to_confirm_.insert(found, {&shard, {}});
  found->sessions.push_back(session.id());
}

// All that came in this turn are confirmed together. They go on when that is done, or when others
// have to answer them.
void Server::confirm_reads() {
  for (size_t i = 0; i < owing_rounds_.size(); ++i) {  // By index, because a step may add one.
    Shard* const shard = owing_rounds_[i];
    if (shard->replica()->core().may_begin_round() && !std::ranges::contains(gathering_, shard)) {
      shard->replica()->step(ReadsGathered{});
    }
  }
  owing_rounds_.clear();
  owing_rounds_.swap(gathering_);
  if (to_confirm_.empty()) return;
  for (const auto& [shard, waiting] : std::exchange(to_confirm_, {})) {
    std::vector<std::pair<uint64_t, uint64_t>> asked;  // who, and how far its input had come
    for (const uint64_t id : waiting) {
      if (const Session* one = session(id)) asked.emplace_back(id, one->input_end());
    }
    shard->reads().confirm(
        lifetime_.guard([this, shard = shard, asked = std::move(asked)](bool ok) {
          for (const auto& [id, end] : asked) {
            Session* waits = session(id);
            if (waits == nullptr || waits->block_reason() != BlockReason::kLease) continue;
            if (ok) waits->read_confirmed(*shard, end);
            waits->unblock();
          }
        }));
  }
}

// A gateway's clients are told when its time for retries is over, so nothing of theirs waits here
// for a stranded shard. A request that waits is refused. A reply that waits can only be given up
// with the stream, so the majority is first given as much time as a primary gets before a failover.
void Server::release_gateways() {
  const std::vector<Shard*>& stranded = router_.find_stranded();
  if (stranded.empty()) return;
  const BootTime earlier = clock().boot() - from_ms(options_.cluster_failure_timeout_ms);
  const bool lacks_room =
      std::ranges::any_of(stranded, [](Shard* one) { return copies_are_full(*one); });
  const auto is_lost = [earlier](const Shard* shard) {
    return !shard->replica()->core().accepting(earlier);
  };
  if (std::ranges::any_of(stranded, is_lost)) hooks_.take_back();
  for (Session& session : sessions()) {
    // Any client's write that waits for the log is refused if the replicas have no room for it.
    if (lacks_room && session.block_reason() == BlockReason::kLog) session.unblock();
    if (!session.of_gateway() || session.closing()) continue;
    const auto awaited = std::ranges::find_if(stranded, [&](const Shard* shard) {
      const bool waits = session.output.waits_for(*shard) || session.depends_on.waits_for(*shard);
      return waits && is_lost(shard);
    });
    const BlockReason reason = session.block_reason();
    if (awaited != stranded.end()) {
      session.close_now("the outcome is not known: no majority");
    } else if (reason == BlockReason::kLease || reason == BlockReason::kLog) {
      session.unblock();  // it looks again
    }
  }
}

// --- changes ---

SubscriberLinks::Source Server::as_source() const {
  SubscriberLinks::Source source{
      run_id_, shards_.any([](const Shard& one) { return one.serves(); }), {}};
  const auto add = [&](NodeId node, const std::string& address) {
    if (node != options_.cluster_node && !address.empty()) source.others.push_back(address);
  };
  if (hooks_.cluster_map) {
    for (const NodeRecord& node : hooks_.cluster_map()->nodes) add(node.id, node.resp_address);
  } else if (options_.replication != Replication::kNone) {
    // Only a member names the others: a single server may still list its former group.
    for (const GroupMember& member : options_.cluster_members) {
      add(member.node, hooks_.client_address(member.node));
    }
  }
  return source;
}

void Server::serving_changed(Shard& shard, bool serves) {
  if (cross_shard_ != nullptr) cross_shard_->serving_changed(shard);
  source_->look();
  followers_->serving_changed(shard, serves, shards_.in_cluster());
  if (serves && shards_.in_cluster() && shards_.slots_of(shard).none())
    followers_->await_backup(shard);
  awaiters_.look_at_all();
  subscriber_links_.tell_all();
  if (serves) return;
  // What they asked for may still be committed, or not: no answer would be true. A shard that
  // still leads goes on committing, and calls again when that ends.
  const bool commits = shard.replica()->core().role() == Role::kPrimary;
  constexpr std::string_view kUnknown = "the outcome is not known: no longer primary";
  if (!commits) {
    front_.close_waiting_for(shard, kUnknown);
    front_.relay().drop_waiting_for(shard);
    hooks_.take_back();
  }
  for (Session& session : sessions()) {
    if (!commits &&
        (session.rests_on(shard) > shard.commit_seq() || session.depends_on.waits_for(shard))) {
      session.close_now(kUnknown);
    }
    if (!session.waits_by_command()) continue;
    const bool reads_map = session.block_reason() == BlockReason::kMap;
    if (reads_map && hooks_.admin == nullptr) continue;  // whoever leads, this node knows the map
    const KeyWait* wait = session.key_wait();
    const bool concerned = wait != nullptr
                               ? &wait->shard == &shard
                               : !shards_.in_cluster() || session.depends_on.of(&shard) != 0;
    if (concerned) session.end_block(errors::kDemoted);
  }
  forget_tracked_keys();
}

// Changes are not told here from now on. Clients learn so behind the command that may be running.
void Server::forget_tracked_keys() {
  reactor_.post(lifetime_.guard([this] {
    front_.tracking().flushed();
    front_.deliveries().settle({});
  }));
}

// Who waits for keys of a slot that another shard has now must ask again. Nobody is told here any
// more of what changes there.
void Server::slots_changed() {
  std::erase_if(hosted_, [this](const auto& hosted) {
    if (shards_.find(hosted.shard->id()) == hosted.shard) return false;
    hosted.shard->events().on_commit = {};
    hosted.shard->events().on_serving = {};
    if (cross_shard_ != nullptr) cross_shard_->serving_changed(*hosted.shard);
    memory_.remove(*hosted.shard);
    indexing_.remove(*hosted.shard);
    scripting_.forget(hosted.shard->keyspace());
    return true;
  });
  if (front_.tracking().watches()) forget_tracked_keys();
  subscriber_links_.tell_all();
  awaiters_.look_at_all();
  for (Session& session : sessions()) {
    if (session.block_reason() == BlockReason::kMove) session.unblock();  // it looks again
    const KeyWait* wait = session.key_wait();
    if (wait == nullptr || wait->slot == Route::kNoSlot) continue;
    const auto slot = static_cast<SlotId>(wait->slot);
    Shard* owner = shards_.of_slot(slot);
    if (owner == &wait->shard) continue;
    const Route route{.shard = owner, .slot = slot};
    session.end_block(router_.moved(route, wait->command, wait->args));
  }
}

}  // namespace holdfast
