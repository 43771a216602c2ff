// See move_target.h.
#include "replica/moves/move_target.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/mutant.h"
#include "replica/moves/move_source.h"

namespace holdfast {
namespace {

// A source sends nothing else; what is anything else must not touch what the shard holds.
bool belongs(const Effect& effect, const SlotRange& slots) {
  if (has_key(effect.type)) return slots.has(owning_slot(effect.db, effect.key.slot));
  SlotRange emptied;
  switch (effect.type) {
    case EffectType::kEmpty:
      return parse_slots_image(effect.value, &emptied) && slots.has(emptied.first) &&
             slots.has(emptied.last);
    case EffectType::kEmptyDb:
      return effect.db != 0 && slots.has(database_slot(effect.db));
    case EffectType::kShare:
      return slots.has(kSharedSlot);
    case EffectType::kRemember:
    case EffectType::kPutLibrary:
    case EffectType::kEraseLibrary:
    case EffectType::kPutIndex:
    case EffectType::kEraseIndex:
    case EffectType::kFeeds:
      return true;
    default:
      return false;
  }
}

}  // namespace

// The position is what was applied, committed or not: if that is lost, so is this process's turn.
void MoveTarget::ask() {
  const Holdings& holdings = shard_.keyspace().catalog().holdings();
  stream_ = random_.next() | 1;
  received_ = told_ = 0;
  heard_at_ = reactor_.clock().mono();
  chunks_.clear();
  applied_.clear();
  ask_({holdings.part.move, stream_, 0, holdings.part.at, holdings.part.next,
        holdings.slots.empty()});
}

// One that was lost makes those behind it useless: silence follows, and then another stream.
void MoveTarget::receive(const Pulled& chunk) {
  if (stream_ == 0 || chunk.stream != stream_ || chunk.number != received_) return;
  ++received_;
  patience_ = std::max(patience_, kSilence);
  heard_at_ = reactor_.clock().mono();
  chunks_.push_back(chunk);
}

// The names of a large hash or set come in the source's order, so each changes another page here.
bool MoveTarget::may_apply(const Pulled& chunk) {
  if (shard_.wants_pause() || shard_.indexes_behind || shard_.engine().out_of_space() ||
      copies_are_full(shard_)) {
    return false;
  }
  const PartStore& parts = shard_.keyspace().parts();
  if (!parts.has_room(4 * parts.changed_page_bytes())) {
    shard_.checkpoint().start();
    return false;
  }
  const bool may_be_cold = shard_.keyspace().cold().count() + parts.cold_count() > 0;
  if (may_be_cold && !awaited_.waits()) awaited_.add(*chunk.effects.together());
  return !awaited_.waits();
}

bool MoveTarget::work(bool source_delayed) {
  const MonoTime now = reactor_.clock().mono();
  // A delay only stops the clock. To set it back would let a source that is often busy, and has
  // missed the request, go unasked for ever.
  const Duration passed = now - std::exchange(worked_at_, now);
  if (source_delayed) heard_at_ = std::min(heard_at_ + passed, now);
  if (stream_ == 0) {
    patience_ = kFirstSilence;
    ask();
  } else if (chunks_.empty() && applied_.empty() && now - heard_at_ > patience_) {
    patience_ = std::min(2 * patience_, kMostSilence);
    ask();
  }
  share_.begin();
  while (!chunks_.empty() && may_apply(chunks_.front())) {
    const Pulled chunk = std::move(chunks_.front());
    chunks_.pop_front();
    if (!apply(chunk)) return false;
    awaited_.release();
    if (!share_.over()) continue;
    if (!chunks_.empty()) reactor_.post([] {});  // goes on in the next turn
    break;
  }
  uint64_t committed = told_;
  for (; !applied_.empty() && applied_.front().first <= shard_.commit_seq(); applied_.pop_front()) {
    committed = applied_.front().second;
  }
  if (committed != told_) {
    told_ = committed;
    heard_at_ = now;  // the source may have waited for that
    ask_({shard_.keyspace().catalog().holdings().part.move, stream_, committed, {}, 0, false});
  }
  return true;
}

bool MoveTarget::apply(const Pulled& chunk) {
  Keyspace& keyspace = shard_.keyspace();
  Holdings holdings = keyspace.catalog().holdings();
  MovePart& part = holdings.part;
  const Bytes bytes = chunk.effects.together();
  std::vector<Effect> effects;
  bool belong = true;
  const Status read = read_effects(*bytes, keyspace, [&](const Effect& effect) {
    belong = belong && belongs(effect, part.slots);
    effects.push_back(effect);
  });
  if (!read.ok() || !belong) {
    log_error("a copy of slots is refused: what came is none of them",
              {{"move", part.move}, {"reason", read.message()}});
    return false;
  }
  keys_left_ = chunk.left;
  const bool same = effects.empty() && !chunk.given && part.at == chunk.at;
  if (!same) {
    const PartStore::OtherLimit no_limit(keyspace.parts(), 0);  // A chunk cannot be refused.
    shard_.begin_move(reactor_.clock().wall_ms());
    for (const Effect& effect : effects) {
      if (effect.type == EffectType::kRemember && mutant(Mutant::kForgetOutcomes)) continue;
      if (effect.type == EffectType::kEmptyDb && keyspace.size(effect.db) == 0) continue;
      const bool of_spread = effect.type == EffectType::kEmpty;
      shard_.emit(of_spread ? Effect::empty(0, effect.value) : effect);
    }
    if (mutant(Mutant::kProgressApart)) {
      shard_.end_own_command("move");
      shard_.submit();
      shard_.begin_move(reactor_.clock().wall_ms());
    }
    part.at = chunk.at;
    part.next = chunk.next;
    const bool takes =
        chunk.given || (mutant(Mutant::kTakeWhenCopied) && chunk.next > part.slots.last);
    const bool whole =
        !takes || !chunk.given || count_by_slot(keyspace, part.slots) == chunk.counts;
    if (takes && whole) {
      holdings.add({part.slots, part.move});
      holdings.end_part(part.move, true);
    }
    shard_.emit(Effect::hold(holdings.encode()));
    shard_.end_own_command("move");
    shard_.submit();
    if (takes && whole) {
      log_info("slots were taken", {{"shard", uint64_t{shard_.id()}}, {"move", chunk.move}});
    }
    if (!whole) {
      log_error("a copy of slots is refused: it has other keys than the source",
                {{"move", part.move}});
      return false;
    }
  }
  applied_.emplace_back(shard_.last_seq(), chunk.number + 1);
  return true;
}

}  // namespace holdfast
