// See cross_shard.h.
#include "server/cross_shard/cross_shard.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/text/quoted.h"
#include "server/search/indexing.h"

namespace holdfast {
namespace {

constexpr Duration kLongWait = 1s, kLongRun = 5s;

std::string lock_problem(const KeyLocks::Owner& owner) {
  constexpr size_t kShownKeys = 3, kShownBytes = 64;
  std::string text = "transaction " + owner.attempt.text() + " keeps ";
  for (size_t i = 0; i < std::min(kShownKeys, owner.keys.size()); ++i) {
    text += (i == 0 ? "" : ", ") + quoted(owner.keys[i].key->first.bytes, kShownBytes);
  }
  if (owner.keys.size() > kShownKeys) {
    text += " and " + std::to_string(owner.keys.size() - kShownKeys) + " more";
  }
  text += owner.pledged ? " locked while it waits for shard " : " locked while it runs at shard ";
  return text + std::to_string(owner.attempt.home);
}

}  // namespace

CrossShard::Sides::Sides(CrossShard& all, Shard& shard)
    : sender(shard, all.links_),
      participant(
          all.reactor_, shard, sender,
          {.prepare = std::bind_front(&BranchRunner::prepare, &all.runner_, std::ref(shard)),
           .run = std::bind_front(&BranchRunner::run, &all.runner_, std::ref(shard)),
           .serves = [&all, &shard](SlotId slot) { return all.shards_.serving(slot) == &shard; },
           .settled =
               [&all, &shard](BranchWork& work) {
                 all.count_settlement(shard, work);
                 all.runner_.publish(work);
               },
           .wake =
               [&all, &shard] {
                 if (!all.held_back_.expired()) shard.locks().hold_back(kAllSlots);
                 all.hooks_.wake();
               },
           .found_locked =
               [&all](const LockedKey& key) {
                 all.queued_keys_.count(key.name, all.reactor_.clock().mono());
               }}),
      home(all.reactor_.clock(), shard, sender, participant) {}

CrossShard::CrossShard(Reactor& reactor, Shards& shards, const ServerHooks& node,
                       Indexing& indexing, const BranchRunner::Host& runner, Hooks hooks)
    : reactor_(reactor),
      shards_(shards),
      node_(node),
      front_(runner.client.front),
      indexing_(indexing),
      runner_(runner, [this](const ReadCheck& check,
                             Shard* shard) { return check_read(check, {&shard, 1}, false); }),
      hooks_(std::move(hooks)),
      links_{
          .owner = [this](SlotId slot) { return owner(slot); },
          .primary = [this](ShardId id) { return primary(id); },
          .has_ended =
              [this](ShardId id) {
                const ClusterMap& map = *node_.cluster_map();
                return map.shard(id) == nullptr && id <= map.last_shard;
              },
          .send = [this, alive = lifetime_.alive()](
                      NodeId to, ShardStep step) { return *alive && send(to, std::move(step)); }} {}

void CrossShard::serving_changed(Shard& shard) {
  if (shards_.find(shard.id()) == &shard && !sides_.contains(&shard)) {
    sides_[&shard] = std::make_unique<Sides>(*this, shard);
  }
  const auto found = sides_.find(&shard);
  if (found == sides_.end()) return;  // It is a device.
  Sides& sides = *found->second;
  sides.home.stop();
  sides.participant.stop();
  sides.sender.clear();
  hooks_.wake();
  if (!shard.serves() || shards_.find(shard.id()) != &shard) return;
  sides.participant.start();
  sides.home.start();
  tick_later();
}

void CrossShard::committed(const Shard& shard) {
  const auto found = sides_.find(&shard);
  if (found != sides_.end()) found->second->sender.committed();
}

// --- steps ---

// A shard's own log knows of a move before the map does.
ShardId CrossShard::owner(SlotId slot) const {
  const Shard* here = shards_.serving(slot);
  return here != nullptr ? here->id() : node_.shard_of_slot(slot);
}

NodeId CrossShard::primary(ShardId id) const {
  const Shard* here = shards_.find(id);
  if (here != nullptr && here->serves()) return node_.cluster_self().node;
  const ClusterShard* mapped = node_.cluster_map()->shard(id);
  return mapped != nullptr ? mapped->primary().node : 0;
}

bool CrossShard::send(NodeId to, ShardStep step) {
  tick_later();
  const NodeId self = node_.cluster_self().node;
  if (to == 0) to = primary(step.receiver());
  if (node_.takes_step && node_.takes_step(to, step)) return true;
  if (to != self) return to != 0 && node_.send_step(to, step.receiver(), encode(step));
  own_steps_.push_back(std::move(step));
  if (own_steps_.size() > 1) return true;
  reactor_.post(lifetime_.guard([this, self] {
    for (ShardStep& each : std::exchange(own_steps_, {})) deliver(self, each);
  }));
  return true;
}

void CrossShard::receive(NodeId from, std::string_view bytes) {
  ShardStep step;
  if (decode(bytes, &step)) return deliver(from, step);
  log_warning("a step of a transaction cannot be read", {{"node", uint64_t{from}}});
}

// A home that asks the wrong node is told so, which is quicker than to let it wait.
void CrossShard::deliver(NodeId from, ShardStep& step) {
  const Shard* shard = shards_.find(step.receiver());
  if (shard == nullptr || !shard->serves() || shard->failed()) {
    if (const auto* tries = std::get_if<Try>(&step.body)) {
      const Tried refused{tries->round, Tried::kRefused, std::string(errors::kNotServed)};
      send(from, {step.attempt, step.participant, refused});
    } else if (std::holds_alternative<Pledge>(step.body)) {
      send(from, {step.attempt, step.participant, Pledged{false}});
    }
    return;
  }
  tick_later();
  Sides& sides = *sides_.at(shard);
  if (step.is_for_home()) return sides.home.receive(from, step);
  sides.participant.receive(from, step);
  after_steps(*shard);
}

void CrossShard::after_steps(const Shard& shard) {
  front_.settle_pushes_of(shard);
  if (front_.relay().pending()) {
    Dependency all(&shard);
    all.add(&shard, shard.last_seq());
    front_.relay().settle(all);
  }
  hooks_.wrote();
}

// The timer runs only while there is something to look after.
void CrossShard::tick_later() {
  static constexpr Duration kTick = 20ms, kLateTime = 100ms;
  if (std::exchange(ticks_, true)) return;
  reactor_.run_after(kTick, lifetime_.guard([this, since = reactor_.clock().mono()] {
    ticks_ = false;
    std::erase_if(probes_, [now = reactor_.clock().mono()](const auto& each) {
      return each.second.until < now;
    });
    // If the tick is late, this node was busy itself, and could neither ask nor listen.
    const Excused excused = [this, passed = reactor_.clock().mono() - since](NodeId node) {
      return node_.is_delayed(node) ? passed : std::max(passed - kLateTime, Duration());
    };
    for (Shard* shard : shards_.all()) {
      if (!shard->serves() || shard->failed()) continue;
      Sides& sides = *sides_.at(shard);
      sides.participant.tick(excused);
      sides.home.tick(excused);
      after_steps(*shard);
      if (!shard->locks().idle() || sides.home.attempts() + sides.home.decisions() > 0) {
        tick_later();
      }
    }
  }));
}

// --- reads of all keys ---

void CrossShard::count_settlement(Shard& shard, const BranchWork& work) {
  Sides& sides = *sides_.at(&shard);
  ++sides.settlements;
  if (shard.keyspace().catalog().indexes().empty()) return;
  const search::Indexes& indexes = indexing_.of(shard);
  visit_effects(work.effects, shard.keyspace(), [&](const Effect& effect) {
    if (indexes.may_cover(effect.db, effect.key.bytes)) sides.last_indexed = sides.settlements;
  });
}

// Only the stamps make a read true (T15). Holding back just lets it succeed, so a probe may lapse.
CheckOutcome CrossShard::check_read(const ReadCheck& check, std::span<Shard* const> shards,
                                    bool of_indexes) {
  constexpr Duration kProbeTime = 1s;
  StampsAnswer answer;
  bool has_changed = false;
  for (Shard* shard : shards) {
    HF_ASSERT(shard->serves());
    const Sides& sides = *sides_.at(shard);
    const Catalog& catalog = shard->keyspace().catalog();
    const ShardStamp now{shard->epoch(), std::max(catalog.shaped_at(), catalog.indexes_at()),
                         sides.settlements};
    answer.stamps[shard->id()] = now;
    const auto known = check.stamps.find(shard->id());
    if (known != check.stamps.end() && known->second.epoch == now.epoch &&
        known->second.shaped_at == now.shaped_at &&
        known->second.settlements >= (of_indexes ? sides.last_indexed : sides.settlements)) {
      continue;
    }
    has_changed = true;
    answer.is_busy = answer.is_busy || !shard->locks().holders().empty();
  }
  if (check.probes) {
    probes_[check.reader] = {hold_back(), reactor_.clock().mono() + kProbeTime};
    return {answer.reply(), nullptr};
  }
  auto probe = probes_.extract(check.reader);
  return {has_changed ? answer.reply() : std::string(), probe ? probe.mapped().hold : nullptr};
}

// A shard's locks forget this with each look, so the participant's `wake` renews it.
HoldBack CrossShard::hold_back() {
  for (Shard* shard : shards_.served()) shard->locks().hold_back(kAllSlots);
  tick_later();
  if (HoldBack hold = held_back_.lock()) return hold;
  HoldBack hold(this, lifetime_.guard([this](const CrossShard*) {
    reactor_.post(lifetime_.guard([this] { let_go(); }));
  }));
  held_back_ = hold;
  return hold;
}

// Requests that have yet to begin can go on only when the participants' look has ended.
void CrossShard::let_go() {
  for (const Shard* shard : shards_.served()) {
    if (!shard->failed()) sides_.at(shard)->participant.grant_soon();
  }
  reactor_.post(lifetime_.guard(hooks_.wake));
}

// --- for operators ---

CrossShard::Figures CrossShard::figures() const {
  Figures all;
  const MonoTime now = reactor_.clock().mono();
  for (const auto& [shard, sides] : sides_) {
    all.conflicts += sides->home.conflicts();
    all.decisions += sides->home.decisions();
    all.locked_keys += shard->locks().size();
    for (const KeyLocks::Owner* owner : shard->locks().holders()) {
      all.pledges += owner->pledged ? 1 : 0;
      all.oldest_lock_ms = std::max(all.oldest_lock_ms, (now - owner->since) / 1ms);
    }
  }
  return all;
}

std::vector<Problem> CrossShard::problems() const {
  constexpr size_t kMostOfShard = 5;
  std::vector<Problem> found;
  const MonoTime now = reactor_.clock().mono();
  for (const Shard* shard : shards_.all()) {
    const std::string of = "shard " + std::to_string(shard->id()) + ": ";
    size_t count = 0;
    for (const KeyLocks::Owner* owner : shard->locks().holders()) {
      if (now - owner->since < (owner->pledged ? kLongWait : kLongRun)) continue;
      if (++count > kMostOfShard) continue;
      found.push_back({of + "transaction " + owner->attempt.text(), of + lock_problem(*owner)});
    }
    if (count <= kMostOfShard) continue;
    found.push_back({of + "transactions", of + std::to_string(count - kMostOfShard) +
                                              " more transactions keep keys locked"});
  }
  return found;
}

}  // namespace holdfast
