// See moves.h.
#include "replica/moves/moves.h"

#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "replica/replica.h"
#include "replica/transport/frame.h"
#include "replica/transport/peer_link.h"

namespace holdfast {
namespace {

// A shard without slots was not told of changes to its feeds and indexes. It gets those of the
// shard that its first slots come from.
void forget_definitions(Shard& shard, int64_t now_ms) {
  const Catalog& catalog = shard.keyspace().catalog();
  if (catalog.feeds().empty() && catalog.indexes().empty()) return;
  shard.begin_move(now_ms);
  if (!catalog.feeds().empty()) shard.emit(Effect::set_feeds({}));
  while (!catalog.indexes().empty()) {
    shard.emit(Effect::erase_index(std::string(catalog.indexes().begin()->first)));
  }
  shard.end_own_command("move");
}

}  // namespace

Moves::Moves(Reactor& reactor, Shard& shard, Random& random, Hooks hooks)
    : reactor_(reactor), shard_(shard), random_(random), hooks_(std::move(hooks)) {
  reactor_.add_turn_end(lifetime_.guard([this] { look(); }));
}

void Moves::map_changed(const ClusterMap& map) {
  elastic_ = map.elastic;
  const ClusterShard* own = map.shard(shard_.id());
  if (own != nullptr) first_slots_ = own->slots;
  const Move* move = map.move_of(shard_.id());
  if (move == nullptr || !move_ || move_->id != move->id) verdict_.reset();
  move_ = move == nullptr ? std::nullopt : std::optional(*move);
  const Member before = std::exchange(other_, {});
  if (!move_) {
    source_.reset();
    target_.reset();
    return;
  }
  const ClusterShard* other = map.shard(move_->from == shard_.id() ? move_->to : move_->from);
  if (other != nullptr) other_ = other->primary();
  if (other_ != before && target_ != nullptr) target_->source_changed();
  tick_later();
}

void Moves::connected(NodeId node) {
  if (node == other_.node && target_ != nullptr) target_->source_changed();
}

// Messages may be lost, and a stream be silent.
void Moves::tick_later() {
  constexpr Duration kTick = 20ms;
  if (ticking_ || !move_) return;
  ticking_ = true;
  reactor_.run_after(kTick, lifetime_.guard([this] {
    ticking_ = false;
    tick_later();  // look() is called at the end of the turn
  }));
}

void Moves::send(MessageBody body) {
  if (!other_.valid()) return;
  const ReplicaCore& core = shard_.replica()->core();
  const ShardId to = move_->from == shard_.id() ? move_->to : move_->from;
  hooks_.links.send({to, core.epoch(), core.self(), other_, std::move(body)});
}

void Moves::look() {
  const Seq shaped_at = shard_.keyspace().catalog().shaped_at();
  if (shaped_at != told_at_ && shaped_at <= shard_.commit_seq()) {
    told_at_ = shaped_at;
    tell_slots();
  }
  if (!elastic_ || (!move_ && swept_ && shard_.serves())) return;
  if (shard_.serves()) {
    if (shard_.accepts_writes()) lead();
    return;
  }
  source_.reset();
  target_.reset();
  swept_ = false;
}

// Who waited for that is answered in another turn: this one has ended.
void Moves::tell_slots() {
  hooks_.slots_changed();
  reactor_.post([] {});
}

void Moves::lead() {
  if (!shard_.keyspace().catalog().holdings().known) begin_holding();
  if (!swept_) sweep();
  if (!move_) return;
  if (move_->from == shard_.id()) {
    lead_source();
  } else {
    lead_target();
  }
}

void Moves::write(const Holdings& holdings) {
  shard_.begin_move(reactor_.clock().wall_ms());
  shard_.emit(Effect::hold(holdings.encode()));
  shard_.end_own_command("move");
  shard_.submit();
}

// No slot moves before both shards have said what they have: it is what the map says.
void Moves::begin_holding() {
  Holdings holdings;
  holdings.known = true;
  for (const SlotRange& range : first_slots_) holdings.add({range, 0});
  write(holdings);
}

// What is left of slots that went elsewhere. The process may have ended before they were emptied.
void Moves::sweep() {
  const Keyspace& keyspace = shard_.keyspace();
  if (keyspace.catalog().holdings().part.role != MovePart::kNone) return;
  swept_ = true;
  std::vector<bool> held(kSlotCount);
  for (const HeldSlots& each : keyspace.catalog().holdings().slots) {
    std::fill(held.begin() + each.slots.first, held.begin() + each.slots.last + 1, true);
  }
  const auto stray = [&](uint32_t s) {
    return s < kSlotCount && !held[s] && keyspace.size_of_slot(0, static_cast<SlotId>(s)) > 0;
  };
  const auto emit = [this](const Effect& effect) {
    shard_.begin_move(reactor_.clock().wall_ms());
    shard_.emit(effect);
    shard_.end_own_command("move");
  };
  for (DbId db = 1; db < kDbCount; ++db) {
    if (held[database_slot(db)] || keyspace.size(db) == 0) continue;
    emit(Effect::empty(db, slots_image(kAllSlots)));
  }
  for (uint32_t s = 0; s < kSlotCount; ++s) {
    if (!stray(s)) continue;
    const auto first = static_cast<SlotId>(s);
    while (s + 1 < kSlotCount && !held[s + 1]) ++s;
    emit(Effect::empty(0, slots_image({first, static_cast<SlotId>(s)})));
  }
  shard_.submit();
}

// --- the source ---

void Moves::lead_source() {
  const Holdings& holdings = shard_.keyspace().catalog().holdings();
  if (holdings.last_move >= move_->id) return source_.reset();
  const bool told = verdict_ && verdict_->move == move_->id;
  if (told || move_->state == Move::kTaken || move_->state == Move::kRefused) {
    return end_source(told ? verdict_->taken : move_->state == Move::kTaken);
  }
  if (mutant(Mutant::kGiveUpByTimer) && holdings.part.role == MovePart::kGives &&
      random_.one_in(50)) {
    return end_source(false);
  }
  if (source_ == nullptr) return;
  source_->work();
  if (holdings.part.role != MovePart::kNone || move_->state != Move::kOpen) return;
  if (!source_->may_give()) return;
  if (!holdings.has_all(move_->slots)) {
    log_error("slots cannot be given: the shard has not all of them", {{"move", move_->id}});
    return source_.reset();
  }
  if (transactions_need(move_->slots)) return;
  Holdings gives = holdings;
  gives.part = {MovePart::kGives, move_->id, move_->to, move_->slots, {}, 0};
  write(gives);
  if (mutant(Mutant::kEmptyBeforeVerdict)) end_source(true);
}

// T9. A shard ends soon after it has given its last slots, and its decisions would end with it. New
// transactions are held back for only a part of each second, as the old ones may be stuck.
bool Moves::transactions_need(const SlotRange& slots) {
  if (mutant(Mutant::kGiveLockedSlot)) return false;
  const Catalog& catalog = shard_.keyspace().catalog();
  const bool is_free = shard_.locks().holder(slots) == nullptr && !shard_.locks().pins_any(slots);
  Holdings left = catalog.holdings();
  left.remove(slots);
  if (is_free && (!left.slots.empty() || catalog.transactions().empty())) {
    needed_since_.reset();
    return false;
  }
  const MonoTime now = reactor_.clock().mono();
  if (!needed_since_) needed_since_ = now;
  if ((now - *needed_since_) % 1s < KeyLocks::kOverdueTime) {
    shard_.locks().hold_back(slots);
  }
  return true;
}

// Who waits is sent on, or served again, before anything is emptied.
void Moves::end_source(bool taken) {
  source_.reset();
  Holdings holdings = shard_.keyspace().catalog().holdings();
  if (taken) holdings.remove(move_->slots);
  holdings.end_part(move_->id, taken);
  write(holdings);
  tell_slots();
  sweep();
}

// --- the target ---

void Moves::lead_target() {
  const Holdings& holdings = shard_.keyspace().catalog().holdings();
  if (holdings.last_move >= move_->id) {
    target_.reset();
    if (holdings.last_move == move_->id) tell_verdict();
    return;
  }
  if (move_->state == Move::kCancelled) return refuse();
  if (move_->state != Move::kOpen) return;
  if (move_->from == 0) {  // they were lost: there is nothing to pull
    Holdings has = holdings;
    has.add({move_->slots, move_->id});
    has.end_part(move_->id, true);
    return write(has);
  }
  if (holdings.part.role == MovePart::kNone) {
    if (holdings.slots.empty()) forget_definitions(shard_, reactor_.clock().wall_ms());
    Holdings pulls = shard_.keyspace().catalog().holdings();
    pulls.part = {MovePart::kPulls, move_->id, move_->from, move_->slots, {}, move_->slots.first};
    write(pulls);
  }
  if (target_ == nullptr) {
    target_ = std::make_unique<MoveTarget>(reactor_, shard_, random_, [this](Pull pull) {
      pull.serves_clients = hooks_.serves_clients();
      send(pull);
    });
  }
  if (!target_->work(hooks_.links.is_delayed(other_))) refuse();
}

void Moves::refuse() {
  target_.reset();
  log_info("slots were refused", {{"shard", uint64_t{shard_.id()}}, {"move", move_->id}});
  Holdings holdings = shard_.keyspace().catalog().holdings();
  holdings.end_part(move_->id, false);
  write(holdings);
  sweep();
}

// Until the map says that it is known.
void Moves::tell_verdict() {
  const Holdings& holdings = shard_.keyspace().catalog().holdings();
  const MonoTime now = reactor_.clock().mono();
  const bool committed = shard_.keyspace().catalog().shaped_at() <= shard_.commit_seq();
  const bool told = verdict_told_ == holdings.last_move && now - verdict_told_at_ < kTellTime;
  if (!committed || told) return;
  verdict_told_ = holdings.last_move;
  verdict_told_at_ = now;
  send(Verdict{holdings.last_move, holdings.last_taken});
}

// --- both ---

void Moves::receive(const Message& message) {
  if (!move_ || !shard_.serves()) return;
  const Holdings& holdings = shard_.keyspace().catalog().holdings();
  if (const auto* chunk = std::get_if<Pulled>(&message.body)) {
    if (target_ != nullptr && chunk->move == move_->id) target_->receive(*chunk);
  } else if (const auto* verdict = std::get_if<Verdict>(&message.body)) {
    if (verdict->move == move_->id && move_->from == shard_.id()) verdict_ = *verdict;
  } else if (const auto* pull = std::get_if<Pull>(&message.body)) {
    const bool open = pull->move == move_->id && move_->from == shard_.id() &&
                      move_->state == Move::kOpen && holdings.known &&
                      holdings.last_move < move_->id;
    if (!open) return;
    target_serves_ = pull->serves_clients;
    if (source_ != nullptr && source_->stream() == pull->stream) {
      return source_->acknowledged(pull->committed);
    }
    if (pull->committed != 0) return;  // of a stream that was this shard's last primary's
    source_.reset();
    source_ = std::make_unique<MoveSource>(
        reactor_, shard_, *move_, *pull, hooks_.chunk_bytes,
        [this] { return target_serves_ || hooks_.serves_clients() ? hooks_.pause() : 0s; },
        [this, to = message.from] {
          return hooks_.links.has_room(to, move_->to, FrameType::kPulled);
        },
        [this, to = message.from](Pulled next) {
          const ReplicaCore& core = shard_.replica()->core();
          hooks_.links.send({move_->to, core.epoch(), core.self(), to, std::move(next)});
        });
  }
}

std::optional<std::vector<HeldSlots>> Moves::held_slots() const {
  const Keyspace& keyspace = shard_.keyspace();
  const Holdings& holdings = keyspace.catalog().holdings();
  if (!holdings.known || mutant(Mutant::kServeByMap)) return {};
  std::vector<HeldSlots> held = holdings.slots;
  // Slots that came are served when that is a fact. It is one before the next move can begin.
  const bool next_began = holdings.part.role != MovePart::kNone;
  if (!next_began && keyspace.catalog().shaped_at() > shard_.commit_seq()) {
    std::erase_if(held, [&](const HeldSlots& each) {
      return each.since != 0 && each.since == holdings.last_move;
    });
  }
  return held;
}

ShardId Moves::gone_to(SlotId slot) const {
  if (!move_ || move_->from != shard_.id() || !move_->slots.has(slot)) return 0;
  const Holdings& holdings = shard_.keyspace().catalog().holdings();
  return holdings.last_move == move_->id && holdings.last_taken ? move_->to : 0;
}

std::optional<ShardLoad> Moves::load() const {
  const Keyspace& keyspace = shard_.keyspace();
  if (!shard_.serves() || !keyspace.catalog().holdings().known) return {};
  if (keyspace.catalog().shaped_at() > shard_.commit_seq()) return {};
  ShardLoad load{shard_.id(), shard_.epoch(), keyspace.catalog().holdings(), 0, 0, 0};
  for (DbId db = 0; db < kDbCount; ++db) {
    const uint64_t shown = keyspace.shown_size(db);
    load.keys += shown;
    if (target_ != nullptr) load.keys_moved += keyspace.size(db) - shown;
  }
  if (target_ != nullptr) load.keys_left = target_->keys_left();
  return load;
}

}  // namespace holdfast
