// See slot_stats.h.
#include "server/metrics/slot_stats.h"

#include <utility>

#include "base/codec.h"

namespace holdfast {
namespace {

constexpr int64_t kCensusKeysPerTick = 4000;
// A part of a shard is a single slot, or has at most about this fraction of its bytes and load.
constexpr uint64_t kPartsOfShard = 64;

// A value weighs the same in memory and on disk, so that cooling it moves nothing.
uint64_t weight_of(const Object& object) {
  const uint64_t value = !object.is_collection() ? object.string_size()
                         : object.cold()
                             ? object.cold_size().bytes
                             : collection_type(object.type()).memory(object.collection());
  return SlotWeight::kBytesPerKey + object.key().size() + value;
}

}  // namespace

SlotStats::SlotStats(const Shards& shards)
    : shards_(shards), uses_(shards.in_cluster() ? kSlotCount : 0), measured_(uses_.size()) {}

void SlotStats::count(const CountedCall& call) {
  if (uses_.empty()) return;
  Use& use = uses_[static_cast<size_t>(call.slot)];
  ++use.commands;
  if (--until_sample_ == 0) sample_key(call);
  if (call.nested) return;
  use.cost.took_ns += call.cost.took_ns;
  use.cost.bytes_in += call.cost.bytes_in;
  use.cost.bytes_out += call.cost.bytes_out;
}

// The gaps are random, because a fixed one would miss keys of a workload that repeats itself.
void SlotStats::sample_key(const CountedCall& call) {
  until_sample_ = 1 + random_.below(2 * kSampleRatio - 1);
  std::vector<FoundKey> keys;
  if (!find_keys(call.command.spec, call.args, &keys) || keys.empty()) return;
  std::string name;
  put_fixed(name, static_cast<SlotId>(call.slot));
  sampled_.add(name.append(call.args[keys[0].index].substr(0, SlotWeight::kMaxKeyBytes)), 1);
}

void SlotStats::tick(int64_t now_ms, int64_t window_ms) {
  if (uses_.empty()) return;
  if (now_ms - second_ms_ >= 1000) {
    second_ms_ = now_ms;
    begin_second();
  }
  if (now_ms - window_ms_ >= window_ms) {
    end_window(static_cast<uint64_t>(now_ms - std::exchange(window_ms_, now_ms)));
  }
  take_census();
}

// Notices slots that have come or gone, and begins a census if there is anything new to count.
void SlotStats::begin_second() {
  bool any_new = false;
  for (SlotId slot = 0; slot < kSlotCount; ++slot) {
    Measured& measured = measured_[slot];
    const bool served = shards_.serving(slot) != nullptr;
    if (measured.served && !served) {
      measured = {};
      uses_[slot] = {};
    }
    measured.served = served;
    any_new = any_new || (served && !measured.counted);
  }
  const bool runs = census_.slot < kSlotCount;
  if (any_new && !(runs && census_.only_new)) {
    census_ = {.slot = 0, .only_new = true};
    census_seq_ = 0;
  } else if (!runs) {
    const uint64_t seq = shards_.sum([](const Shard& shard) { return shard.last_seq(); });
    if (std::exchange(census_seq_, seq) != seq) census_ = {.slot = 0};
  }
}

void SlotStats::end_window(uint64_t length_ms) {
  for (SlotId slot = 0; slot < kSlotCount; ++slot) {
    Measured& measured = measured_[slot];
    const uint64_t commands = uses_[slot].commands;
    // Rounding at random keeps the load of many nearly idle slots from adding up to nothing.
    const uint64_t count = commands - std::exchange(measured.commands_before, commands);
    const uint64_t noise = count == 0 ? 0 : random_.below(length_ms);
    measured.rate = static_cast<uint32_t>((count * 1000 + noise) / length_ms);
    if (measured.served && measured.windows < 2) ++measured.windows;
  }
  hot_keys_.clear();
  for (const auto& [name, samples] : sampled_.top(kSampledKeys)) {
    const auto slot = load_fixed<SlotId>(name.data());
    if (2 * samples * kSampleRatio * 1000 / length_ms > measured_[slot].rate) {
      hot_keys_.try_emplace(slot, name.substr(sizeof slot));
    }
  }
  sampled_ = TopKeys(kSampledKeys);
}

void SlotStats::take_census() {
  int64_t budget = kCensusKeysPerTick;
  const std::function<void(Object*)> visit = [&](const Object* object) {
    census_.bytes += weight_of(*object);
    ++census_.keys;
    --budget;
  };
  while (census_.slot < kSlotCount && budget > 0) {
    const auto slot = static_cast<SlotId>(census_.slot);
    Measured& measured = measured_[slot];
    Shard* shard = shards_.serving(slot);
    if (shard != nullptr && measured.served && !(census_.only_new && measured.counted)) {
      const Keyspace& keyspace = shard->keyspace();
      census_.cursor = census_.db == 0 ? keyspace.scan_slot(0, slot, census_.cursor, visit)
                                       : keyspace.scan(census_.db, census_.cursor, visit);
      if (census_.cursor != 0) continue;
      census_.db = census_.db == 0 ? database_at(slot) : 0;
      if (census_.db != 0) continue;
      measured.bytes = census_.bytes;
      measured.keys = census_.keys;
      measured.counted = true;
    }
    census_ = {.slot = census_.slot + 1, .only_new = census_.only_new};
  }
}

uint64_t SlotStats::keys(SlotId slot) const {
  static const SlotSet with_database = [] {
    SlotSet slots;
    for (int db = 1; db < kDbCount; ++db) slots.set(database_slot(db));
    return slots;
  }();
  Shard* shard = shards_.of_slot(slot);
  if (shard == nullptr) return 0;
  const Keyspace& keyspace = shard->keyspace();
  return keyspace.size_of_slot(0, slot) +
         (with_database[slot] ? keyspace.size(database_at(slot)) : 0);
}

// Keys that have come or gone since the census are taken to be of the usual size.
uint64_t SlotStats::bytes(SlotId slot) const {
  const Measured& measured = measured_[slot];
  const uint64_t now = keys(slot);
  if (measured.keys == 0 || now == measured.keys) return now == 0 ? 0 : measured.bytes;
  return measured.bytes / measured.keys * now;
}

Weights SlotStats::weights() const {
  Weights all;
  for (const Shard* shard : shards_.served()) {
    all.shards.push_back({.shard = shard->id(), .epoch = shard->epoch()});
    add_parts(*shard, &all.shards.back());
  }
  return all;
}

void SlotStats::add_parts(const Shard& shard, ShardWeights* weights) const {
  constexpr uint64_t kFewKeys = 100;
  std::vector<SlotId> slots;
  uint64_t all_keys = 0, counted_keys = 0, unseen_keys = 0, all_bytes = 0, all_commands = 0;
  weights->has_bytes = weights->has_load = true;
  for (SlotId slot = 0; slot < kSlotCount; ++slot) {
    if (shards_.of_slot(slot) != &shard) continue;
    const Measured& measured = measured_[slot];
    slots.push_back(slot);
    weights->has_bytes = weights->has_bytes && measured.counted;
    weights->has_load = weights->has_load && measured.windows == 2;
    all_keys += keys(slot);
    counted_keys += measured.keys;
    if (keys(slot) > 2 * uint64_t{measured.keys} + kFewKeys) unseen_keys += keys(slot);
    all_bytes += bytes(slot);
    all_commands += measured.rate;
  }
  // After a bulk load, into many slots or into a few, the census has to come by again.
  if (all_keys > counted_keys + counted_keys / 4 + kFewKeys || unseen_keys > all_keys / 32) {
    weights->has_bytes = false;
  }

  const auto fits = [&](uint64_t part_bytes, uint64_t part_commands) {
    return part_bytes <= all_bytes / kPartsOfShard && part_commands <= all_commands / kPartsOfShard;
  };
  std::vector<SlotWeight>& parts = weights->parts;
  for (const SlotId slot : slots) {
    const uint64_t size = bytes(slot), rate = measured_[slot].rate;
    const bool joins = !parts.empty() && parts.back().slots.last + 1 == slot &&
                       fits(parts.back().bytes + size, parts.back().commands + rate);
    if (!joins) {
      parts.push_back({.slots = {slot, slot}});
      const auto hot = hot_keys_.find(slot);
      if (hot != hot_keys_.end() && !fits(0, rate)) parts.back().hot_key = hot->second;
    }
    SlotWeight& part = parts.back();
    part.slots.last = slot;
    part.keys += keys(slot);
    part.bytes += size;
    part.commands += rate;
  }
}

}  // namespace holdfast
