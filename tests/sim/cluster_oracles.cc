// What must hold in a ClusterWorld.
#include <algorithm>
#include <functional>
#include <utility>

#include "tests/sim/cluster_world.h"
#include "tests/support/contents.h"

namespace holdfast {

namespace {

constexpr int64_t kCalmMs = 60'000;
constexpr int64_t kStepMs = 100;
constexpr uint64_t kIdleCheckpoints = 30;  // between two looks, with nothing new to be covered

void expect_nothing_undone(std::string_view bytes, const std::string& where) {
  if (bytes.find(Workload::kUndone) == std::string_view::npos) return;
  throw Violation("C15: a value of an undone transaction is in " + where);
}

std::map<std::string, uint64_t> hashes_of(const Keyspace& keyspace) {
  std::map<std::string, uint64_t> hashes;
  for (const auto& [key, value] : contents(keyspace)) {
    expect_nothing_undone(value, key.second);
    if (key.second.starts_with(Workload::kScratch)) {
      throw Violation("C1: " + key.second + " shows a part of a transaction");
    }
    hashes[std::to_string(key.first) + " " + key.second] = std::hash<std::string>()(value);
  }
  return hashes;
}

std::string first_difference(const std::map<std::string, uint64_t>& a,
                             const std::map<std::string, uint64_t>& b) {
  for (const auto& [key, hash] : a) {
    if (!b.contains(key)) return key + " is absent in the second";
    if (b.at(key) != hash) return key;
  }
  for (const auto& [key, hash] : b) {
    if (!a.contains(key)) return key + " is absent in the first";
  }
  return {};
}

}  // namespace

void ClusterWorld::look() {
  for (const auto& node : nodes_) {
    if (node->waiting_for_lease() > 0) mark("reads that waited for a lease");
    for (Shard* shard : node->shards()) {
      if (!shard->failed()) look_at(*node, *shard);
    }
  }
  look_at_map();
}

void ClusterWorld::look_at(const ClusterNode& node, Shard& shard) {
  if (const ReplicaCore* core = node.core(shard.id())) look_at_log(node, shard, *core);
  compare_contents(node, shard);
  watch_checkpoints(node, shard);
}

void ClusterWorld::look_at_log(const ClusterNode& node, Shard& shard, const ReplicaCore& core) {
  Seen& seen = seen_[shard.id()];
  const LogPosition& committed = core.committed();
  const auto [known, fresh] = seen.ledger.emplace(committed.seq, committed);
  if (!fresh && known->second != committed) {
    throw Violation("C2: " + node.host() + " committed another entry " +
                    std::to_string(committed.seq) + " of shard " + std::to_string(shard.id()) +
                    " than was committed before");
  }
  while (seen.searched < committed.seq) {
    if (!core.tail().in_memory(++seen.searched)) continue;  // to read the disk would change the run
    const Result<LogSlice> slice = core.tail().slice(seen.searched, 1 << 20);
    if (!slice.ok()) continue;
    expect_nothing_undone(*slice.value().entries.together(), "the log of " + node.host());
    seen.searched = std::clamp(slice.value().last.seq, seen.searched, committed.seq);
  }
  if (core.serving() && core.epoch() > seen.newest_epoch) {
    if (seen.newest_epoch != 0) mark("failovers");
    seen.newest_epoch = core.epoch();
  }
  const bool follows = core.role() == Role::kBackup;
  const ColdStats& cold = shard.cold_values().stats();
  if (shard.keyspace().parts().count() > 0) mark("values in parts");
  if (shard.keyspace().parts().cold_count() > 0) mark("pages on the device only");
  if (shard.keyspace().renames().newest() > 0) mark("renames without their value");
  if (follows && cold.cooled_bytes > 0) mark("values forgotten by backups");
  if (follows && cold.fetched > 0) mark("values read ahead by backups");
  if (follows && cold.waited > 0) mark("values that backups waited for");
  if (follows && node.life() > 1 && committed.seq > node.recovered_seq(shard.id()))
    mark("caught up by the log");
}

void ClusterWorld::watch_checkpoints(const ClusterNode& node, const Shard& shard) {
  Checkpoints& seen = checkpoints_[{node.host(), shard.id()}];
  const Checkpoints now{node.life(), shard.commit_seq(), shard.checkpoint().finished_count()};
  if (now.life == seen.life && now.committed == seen.committed &&
      now.finished > seen.finished + kIdleCheckpoints) {
    throw Violation("C6: " + node.host() + " takes checkpoints without end");
  }
  seen = now;
}

// A primary applies before it is committed: it can be compared when it is quiet. A backup may be
// newer than what it has applied, or be sent a snapshot: it says so.
void ClusterWorld::compare_contents(const ClusterNode& node, Shard& shard) {
  const Seq seq = shard.commit_seq();
  if (shard.last_seq() != seq || seq < node.known_before(shard.id())) return;
  if (!shard.serves() && !shard.shows_committed()) return;
  std::map<std::string, uint64_t> hashes;
  try {
    hashes = hashes_of(shard.keyspace());
  } catch (const ValueUnreadable&) {
    return;  // it is being repaired
  }
  look_at_quotes(node, shard.keyspace());
  const auto [known, fresh] = seen_[shard.id()].contents.try_emplace(seq);
  if (fresh) {
    known->second = {node.host(), std::move(hashes)};
    return;
  }
  mark("contents compared");
  const std::string difference = first_difference(known->second.hashes, hashes);
  if (!difference.empty()) {
    throw Violation("C3: " + known->second.host + " and " + node.host() +
                    " have other contents at entry " + std::to_string(seq) + " of shard " +
                    std::to_string(shard.id()) + ": " + difference);
  }
  const std::string wrong = unsound(shard.keyspace());
  if (!wrong.empty()) throw Violation("C3: " + node.host() + " is wrong about " + wrong);
}

// C37. C1 cannot find this, because a gateway closes the client whose reply is lost.
void ClusterWorld::look_at_quotes(const ClusterNode& node, Keyspace& keyspace) {
  const Holdings& holdings = keyspace.catalog().holdings();
  for (const Remembered& each : keyspace.catalog().outcomes().quoting(std::nullopt)) {
    const Quote quote = QuotingReply::decode(each.reply).value().pieces.front().quote;
    const SlotId slot = owning_slot(quote.db, slot_of(quote.key));
    if (holdings.known && (!holdings.has(slot) || keyspace.hides(slot))) continue;
    mark("replies that quote");
    if (QuotedValues(keyspace).spell_out(each.reply)) continue;
    throw Violation("C37: " + node.host() + " has lost a reply that quotes " +
                    std::string(quote.key));
  }
}

// C36. C1 finds this only if a failover parts the two entries, and the chunk cannot be repeated.
// Committed entries are left out, because they may be of a time when the shard had those slots.
// A primary that does not serve yet may not have applied the entry that ends the move.
void ClusterWorld::look_at_chunks(Shard& shard, const Bytes& entries) {
  const MovePart& part = shard.keyspace().catalog().holdings().part;
  if (!shard.serves() || part.role != MovePart::kPulls || entries.size() == 0) return;
  visit_entries(*entries.together(), [&](const EntryHeader& header, std::string_view entry) {
    if (header.seq <= shard.commit_seq() || header.kind != EntryKind::kEffects) return true;
    bool brings_keys = false, has_progress = false;
    (void)read_checked_effects(entry, shard.keyspace(), [&](const Effect& effect) {
      has_progress |= effect.type == EffectType::kHold;
      brings_keys |=
          has_key(effect.type) && part.slots.has(owning_slot(effect.db, effect.key.slot));
    });
    if (!brings_keys || has_progress) return true;
    throw Violation("C36: entry " + std::to_string(header.seq) + " of shard " +
                    std::to_string(shard.id()) + " has keys of a move without its progress");
  });
}

// What the coordinators have committed, and whether the nodes act on nothing else.
void ClusterWorld::look_at_map() {
  const auto check = [&](ShardId id, const View& view) {
    if (view.epoch == 0) return;
    const auto [known, fresh] = seen_[id].views.emplace(view.epoch, view);
    if (fresh || known->second == view) return;
    throw Violation("C8: shard " + std::to_string(id) + " has two views of epoch " +
                    std::to_string(view.epoch));
  };
  for (const auto& node : nodes_) {
    if (node->coordinator() == nullptr || !node->coordinator()->leads()) continue;
    for (const ClusterShard& shard : node->coordinator()->core().map().shards) {
      check(shard.id, shard.record.active);
      if (shard.record.active.epoch > 1) mark("views");
      const auto has_database = [this](const SlotRange& range) {
        return range.has(database_slot(story_.database));
      };
      if (calm_ || workloads_.size() < 2 || std::ranges::none_of(shard.slots, has_database))
        continue;
      const ShardId before = std::exchange(database_at_, shard.id);
      if (before != 0 && before != shard.id) mark("databases moved under faults");
    }
  }
  for (const auto& node : nodes_) {
    if (node->map() == nullptr) continue;
    uint64_t& seen = revisions_[{node->host(), node->life()}];
    if (node->map()->revision < seen) throw Violation("C8: " + node->host() + " took an older map");
    seen = node->map()->revision;
  }
  for (const auto& node : nodes_) {
    if (node->mode() != Mode::kStorage) continue;
    for (const Shard* shard : node->shards()) {
      const ReplicaCore& core = *node->core(shard->id());
      const auto& views = seen_[shard->id()].views;
      const auto found = views.find(core.epoch());
      if (core.role() != Role::kPrimary || found == views.end()) continue;
      if (found->second.primary == core.self()) continue;
      throw Violation("C8: " + node->host() + " leads shard " + std::to_string(shard->id()) +
                      " in epoch " + std::to_string(core.epoch()) + ", which is another's");
    }
  }
}

// All that is logged is committed, and all members know it.
bool ClusterWorld::converged(ShardId shard, const std::vector<Member>& members) {
  const ClusterNode* leads = primary(shard);
  if (leads == nullptr) return false;
  const Seq seq = leads->shard(shard)->commit_seq();
  if (leads->shard(shard)->last_seq() != seq) return false;
  return std::ranges::all_of(members, [&](const Member& member) {
    const ClusterNode& node = *nodes_[member.node - 1];
    const ReplicaCore* core = node.core(shard);
    return core != nullptr && core->self() == member && node.shard(shard)->commit_seq() == seq;
  });
}

bool ClusterWorld::converged() {
  if (!std::ranges::all_of(nodes_, [](const auto& node) { return node->running(); })) return false;
  if (!coordinated()) {
    if (operator_ != nullptr && !all_is_well()) return false;
    const ClusterNode* leads = primary(0);
    if (leads == nullptr) return false;
    if (operator_ == nullptr) return leads->shard(0)->last_seq() == leads->shard(0)->commit_seq();
    return converged(0, leads->core(0)->membership().voters);
  }
  const ClusterCore* core = leading_coordinator();
  if (core == nullptr || core->map().shards.empty()) return false;
  const ClusterNode* leads = primary(0);
  return leads != nullptr && leads->core(0)->membership().learners.empty() &&
         converged(0, leads->core(0)->membership().voters) &&
         std::ranges::all_of(core->map().shards,
                             [&](const ClusterShard& shard) {
                               return converged(shard.id, shard.record.active.members);
                             }) &&
         copies_at_rest(*core) && slots_at_rest(core->map());
}

// C13.
bool ClusterWorld::copies_at_rest(const ClusterCore& core) {
  if (!core.map().elastic) return true;
  const bool lacking = core.waits_for().find("no node can take one more") != std::string::npos;
  for (const ClusterShard& shard : core.map().shards) {
    if (shard.learner.valid()) return false;
    const auto& members = shard.record.active.members;
    const bool leaves = std::ranges::any_of(members, [&core](const Member& member) {
      return core.map().node(member.node)->state == NodeState::kLeaving;
    });
    const bool all = members.size() == copies_wanted(shard) && !leaves;
    if (!all && !lacking) return false;
    if (all) mark("copies at rest");
  }
  return true;
}

// C10. REQUIRES: all shards have converged.
bool ClusterWorld::slots_at_rest(const ClusterMap& map) {
  if (!map.elastic) return true;
  if (!map.moves.empty() || !map.goals.empty()) return false;
  const SlotOwners owners(map);
  for (const ClusterShard& shard : map.shards) {
    if (shard.is_device()) continue;
    const Keyspace& keyspace = primary(shard.id)->shard(shard.id)->keyspace();
    const Holdings& holdings = keyspace.catalog().holdings();
    if (!holdings.known) return false;
    for (uint32_t s = 0; s < kSlotCount; ++s) {
      const auto slot = static_cast<SlotId>(s);
      const bool has = holdings.has(slot);
      if (has != (owners.owner(slot) == shard.id)) {
        throw Violation("C10: slot " + std::to_string(s) + " is shard " +
                        std::to_string(owners.owner(slot)) + "'s in the map, and shard " +
                        std::to_string(shard.id) + (has ? " has it" : " has it not"));
      }
      if (has) continue;
      const bool of_database = story_.database != 0 && slot == database_slot(story_.database);
      if (keyspace.size_of_slot(0, slot) > 0 ||
          (of_database && keyspace.size(static_cast<DbId>(story_.database)) > 0)) {
        throw Violation("C10: shard " + std::to_string(shard.id) + " has keys of slot " +
                        std::to_string(s) + ", which it has not");
      }
    }
  }
  mark("slots at rest");
  return true;
}

std::string ClusterWorld::state(const ClusterNode& node) {
  if (!node.running()) return node.host() + " is down";
  std::string text = node.host() + " runs";
  if (node.waiting_for_lease() > 0) {
    text += ", " + std::to_string(node.waiting_for_lease()) + " clients wait for a lease";
  }
  for (const Shard* shard : node.shards()) {
    text += "; shard " + std::to_string(shard->id()) + ": applied " +
            std::to_string(shard->last_seq()) + ", committed " +
            std::to_string(shard->commit_seq());
    const Engine& engine = const_cast<Shard*>(shard)->engine();
    text += ", keeps " + std::to_string(engine.log_bytes_of(shard->id())) + " bytes of log from " +
            std::to_string(engine.first_logged(shard->id()));
    if (shard->checkpoint().running()) text += ", takes a checkpoint";
    if (engine.wants_checkpoint(shard->id())) text += ", is to take one";
    if (shard->accepts_writes()) text += ", accepts writes";
    if (const ReplicaCore* core = node.core(shard->id())) {
      text += ", log to " + std::to_string(core->last().seq) + ", " +
              std::string(role_name(core->role())) + " in epoch " + std::to_string(core->epoch()) +
              " of " + std::to_string(core->members().size());
    }
  }
  return text;
}

// What there is still to be done, if slots and copies may move.
void ClusterWorld::describe_map(const ClusterMap& map) {
  note("the map has revision " + std::to_string(map.revision) + ", " +
       std::to_string(map.goals.size()) + " goals");
  for (const Move& move : map.moves) {
    note("move " + std::to_string(move.id) + " from shard " + std::to_string(move.from) + " to " +
         std::to_string(move.to) + " is " + std::string(move_state_name(move.state)));
  }
  for (const ClusterShard& shard : map.shards) {
    std::string text = "shard " + std::to_string(shard.id) + " has members";
    for (const Member& member : shard.record.active.members) {
      text += " " + std::to_string(member.node);
    }
    if (shard.learner.valid()) text += ", learner " + std::to_string(shard.learner.node);
    text += " and is to have " + std::to_string(copies_wanted(shard));
    note(shard.leaves ? text + "; it leaves" : text);
  }
  for (const NodeRecord& node : map.nodes) {
    note("node " + std::to_string(node.id) + " is " + std::string(node_state_name(node.state)));
  }
}

void ClusterWorld::describe() {
  note("--- primaries:");
  for (const std::string& view : views_) note(view);
  if (operator_ != nullptr && !operator_->idle()) note("the operator is not content");
  for (const auto& client : clients_) {
    if (calm_ && !client->finished()) note("unfinished: " + client->state());
  }
  if (calm_ && log_writer_ != nullptr && !log_writer_->finished()) note("unfinished: the log");
  if (calm_ && searcher_ != nullptr && !searcher_->finished()) {
    note("unfinished: the searches, whose last error was: " + searcher_->last_error());
  }
  note("--- nodes:");
  for (const auto& node : nodes_) note(state(*node));
  if (const ClusterCore* core = leading_coordinator()) {
    describe_map(core->map());
    if (!core->waits_for().empty()) note("the cluster waits: " + core->waits_for());
  }
}

void ClusterWorld::calm() {
  calm_ = true;
  note("the faults end");
  heal();
  if (operator_ != nullptr) operator_->take_all_back();
  for (const auto& client : coordinator_clients_) client->change_nothing();
  if (log_writer_ != nullptr) log_writer_->finish();
  if (administrator_ != nullptr) administrator_->change_nothing();
  if (searcher_ != nullptr) searcher_->finish();
  for (const auto& client : clients_) client->finish();
  const int64_t end_ms = now_ms() + kCalmMs;
  while (now_ms() < end_ms) {
    reactor_.run_for(kStepMs);
    heal();
    const bool finished =
        std::ranges::all_of(clients_, [](const auto& client) { return client->finished(); });
    if (!story_.transactions || (finished && converged())) look();
    const bool logged = log_writer_ == nullptr || log_writer_->finished();
    const bool searched = searcher_ == nullptr || searcher_->finished();
    if (finished && logged && searched && converged() && left_of_transactions().empty() &&
        (!story_.priorities || primaries_at_rest()))
      return;
  }
  if (const std::string left = left_of_transactions(); !left.empty())
    throw Violation("C27: " + left);
  throw Violation("C4: no progress within 60 s after the faults ended");
}

// C22. A link that a fault has broken may take some seconds to return.
void ClusterWorld::expect_same_users() {
  constexpr int64_t kSpreadMs = 20'000, kAgainMs = 500;
  Hosts coordinators;
  for (const auto& node : nodes_) {
    if (node->mode() == Mode::kCoordinator) coordinators.push_back(node->host());
  }
  for (const int64_t end_ms = now_ms() + kSpreadMs;; reactor_.run_for(kAgainMs)) {
    const std::string complaint = administrator_->complaint(coordinators);
    if (complaint.empty()) return;
    if (now_ms() > end_ms) throw Violation("C22: " + complaint);
  }
}

}  // namespace holdfast
