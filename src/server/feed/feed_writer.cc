// See feed_writer.h.
#include "server/feed/feed_writer.h"

#include <algorithm>
#include <set>

#include "base/large_block.h"
#include "base/log.h"
#include "base/probe_room.h"
#include "base/recycle.h"
#include "base/text/quoted.h"
#include "resp/command_table.h"
#include "store/glob.h"
#include "store/types/stream/stream.h"
#include "store/types/stream/stream_effects.h"

namespace holdfast {
namespace {

constexpr size_t kMostName = 64;
constexpr size_t kMostEntry = 1 << 30;  // with more in it, changes are told without what they write

// The first word of the first command: "*3\r\n$3\r\nSET\r\n..."
std::string first_word(std::string_view commands) {
  const size_t size_at = commands.find('$');
  const size_t at = commands.find('\n', size_at) + 1;
  return lower_case(commands.substr(at, commands.find('\r', at) - at));
}

// What is large is shared with the log.
Bytes encoded(const Object& stream) {
  auto text = std::make_shared<std::string>();
  text->reserve(stream.memory());
  collection_type(ObjectType::kStream).encode(stream.collection(), text.get());
  if (text->size() < LargeBlock::kLeast) return Bytes(std::move(text));
  const std::shared_ptr<LargeBlock> block = LargeBlock::copy_of(*text);
  return {block, {block->data(), block->size()}};
}

// The slots in which a database other than `db` has keys.
SlotSet slots_of_others(const Keyspace& keyspace, DbId db) {
  SlotSet slots;
  for (DbId other = 0; other < kDbCount; ++other) {
    if (other == db || keyspace.size(other) == 0) continue;
    for (size_t slot = 0; slot < slots.size(); ++slot) {
      if (keyspace.size_of_slot(other, static_cast<SlotId>(slot)) > 0) slots.set(slot);
    }
  }
  return slots;
}

// Lists the keys in these slots. False: erasing them costs more than copying `bytes` of a stream.
bool list_keys(const Keyspace& keyspace, DbId db, const SlotSet& slots, size_t bytes,
               std::vector<std::string>* keys) {
  constexpr size_t kBytesPerErase = 180;  // 1.2 us a key, against 7 ns a byte
  size_t cost = 0;
  for (size_t slot = 0; slot < slots.size(); ++slot) {
    if (slots[slot]) cost += kBytesPerErase * keyspace.size_of_slot(db, static_cast<SlotId>(slot));
  }
  for (size_t slot = 0; slot < slots.size() && cost <= bytes; ++slot) {
    if (!slots[slot]) continue;
    visit_slot(keyspace, db, static_cast<SlotId>(slot), [&](const Object& object) {
      cost += object.key().size();
      if (cost <= bytes) keys->emplace_back(object.key());
    });
  }
  return cost <= bytes;
}

// A follower that resumed before this entry would keep the keys of these slots. No version lets one
// resume across a map of databases (Follower::go_on_behind), so the map is logged again, unchanged.
void empty_slots(Shard& shard, const SlotSet& slots) {
  if (slots.none()) return;
  const DbMap& map = shard.keyspace().catalog().db_map();
  shard.emit(Effect::map_databases(std::string(map.begin(), map.end())));
  for (const SlotRange& range : ranges_of(slots)) shard.emit(Effect::empty(slots_image(range)));
}

}  // namespace

void visit_streams(Keyspace& keyspace, const Feed& feed, const SlotSet& slots,
                   const std::function<void(const std::string& key, Object& stream)>& visit) {
  const auto look = [&](const std::string& key) {
    Object* object = keyspace.find(feed.db, keyspace.key(key));
    if (object != nullptr && object->type() == ObjectType::kStream) visit(key, *object);
  };
  if (!feed.in_cluster()) return look(feed.stream);
  if (slots[slot_of(feed.name)]) look(feed.name);
  for (size_t s = 0; s < slots.size(); ++s) {
    const auto slot = static_cast<SlotId>(s);
    if (slots[s] && keyspace.size_of_slot(feed.db, slot) > 0) look(feed_stream(feed.name, slot));
  }
}

std::string new_stream(std::string_view feed, const SlotSet& slots) {
  return feed_stream(feed, ranges_of(slots).back().last);
}

void FeedWriter::add_message(Keyspace& keyspace, const Feed& feed) {
  Message& message = messages_.emplace_back(Message{&feed});
  try {
    keyspace.find_value(feed.db, keyspace.key(feed.stream));
  } catch (const ValueUnreadable&) {
    message.unreadable = true;
  }
}

void FeedWriter::keep_streams(Shard& shard, DbId db, const SlotSet& emptied) {
  Keyspace& keyspace = shard.keyspace();
  for (const Feed& feed : keyspace.catalog().feeds()) {
    if (feed.db != db) continue;
    visit_streams(keyspace, feed, emptied, [&](const std::string& key, Object& object) {
      if (object.memory() > kMostKept) return;
      Bytes value;
      try {
        value = encoded(*keyspace.find_value(db, keyspace.key(key)));
      } catch (const ValueUnreadable&) {
        return;
      }
      kept_.push_back({db, key, std::move(value)});
    });
  }
}

// What the effect names may be gone when it is applied. All that can go wrong does here, before
// anything is changed.
void FeedWriter::prepare(Shard& shard, const Effect& effect) {
  if (writes_) return;
  messages_.clear();
  kept_.clear();
  if (effect.type == EffectType::kHold) return before_hold(shard, effect);
  if (shard.moves_slots()) return;  // the keys were told of where they come from
  Keyspace& keyspace = shard.keyspace();
  const std::optional<SlotRange> empties = emptied_slots(effect, effect.db);
  if (!empties &&
      (!has_key(effect.type) || is_feed(keyspace.catalog().feeds(), effect.db, effect.key.bytes))) {
    return;
  }
  for (const Feed& feed : keyspace.catalog().feeds()) {
    if (empties || glob_match(feed.pattern, effect.key.bytes)) add_message(keyspace, feed);
  }
  if (messages_.empty()) return;
  if (!describe(shard, effect)) return messages_.clear();
  if (empties) keep_streams(shard, effect.db, slot_set({*empties}) & shards_.slots_of(shard));
  constexpr size_t kProbed = 1 << 20;
  size_t all = messages_.size() * change_.commands.size();
  for (const Kept& kept : kept_) all += kept.value.size();
  if (all > kProbed) probe_room(4 * all);
  change_.commands_left_out = shard.entry_bytes() + all > kMostEntry;
  if (shard.entry_bytes() > 2 * kMostEntry) {
    for (Message& message : messages_) message.unreadable = true;  // no entry has room for more
  }
}

// False: Redis 7.0 has nothing like it.
bool FeedWriter::describe(Shard& shard, const Effect& effect) {
  change_.slots.clear();
  change_.move = 0;
  change_.commands.clear();
  change_.key = has_key(effect.type) ? effect.key.bytes : std::string_view();
  change_.db = shards_.logical(effect.db);
  if (shards_.in_cluster() && !has_key(effect.type)) {
    SlotRange emptied;
    const bool some = parse_slots_image(effect.value, &emptied);
    change_.op = "flushdb";
    change_.slots = slots_text(some ? std::vector{emptied} : ranges_of(shards_.slots_of(shard)));
    return true;
  }
  effects_.append(effect, &change_.commands);
  if (change_.commands.empty()) return false;
  change_.op = first_word(change_.commands);
  return true;
}

void FeedWriter::write_messages(Shard& shard) noexcept {
  if (writes_ || (messages_.empty() && !held_)) return;
  writes_ = true;
  if (held_) after_hold(shard);
  for (const Kept& kept : kept_) {
    shard.emit(Effect::put_value(kept.db, shard.keyspace().key(kept.key), *kept.value, 0));
  }
  kept_.clear();
  std::vector<std::string> ended;
  for (const Message& message : messages_) {
    try {
      if (tell(shard, message)) continue;
    } catch (const std::exception& error) {
      log_error("a page of a feed's stream cannot be read", {{"reason", error.what()}});
    }
    log_error("a feed has ended: its stream takes no more messages",
              {{"feed", quoted(message.feed->name, kMostName)}});
    ended.push_back(message.feed->name);
  }
  messages_.clear();
  recycle(change_.commands);
  if (!ended.empty()) {
    Feeds left = shard.keyspace().catalog().feeds();
    std::erase_if(left, [&ended](const Feed& feed) {
      return std::ranges::find(ended, feed.name) != ended.end();
    });
    shard.emit(Effect::set_feeds(encode_feeds(left)));
  }
  writes_ = false;
}

// --- flushes ---

void FeedWriter::flush(Shard& shard, const Effect& effect, bool followed) {
  if (shard.keyspace().catalog().feeds().empty() ||
      !flush_around_streams(shard, effect, followed)) {
    shard.emit(effect);
  }
}

// Empties whole slots, which takes no time, and erases keys one by one in slots where something has
// to stay. False: nothing was emitted, because copying the streams is cheap, or cheaper than this.
bool FeedWriter::flush_around_streams(Shard& shard, const Effect& effect, bool followed) {
  constexpr size_t kCheapBytes = 1 << 20, kFewKeys = 4096;  // either takes a few milliseconds
  Keyspace& keyspace = shard.keyspace();
  const DbId db = effect.db;
  const std::optional<SlotRange> range = emptied_slots(effect, db);
  if (!range) return false;
  const SlotSet slots = slot_set({*range}), held = slots & shards_.slots_of(shard);
  SlotSet by_key = slots & slots_of_others(keyspace, db);
  std::set<std::string> streams;
  size_t bytes = 0;
  messages_.clear();
  kept_.clear();
  for (const Feed& feed : keyspace.catalog().feeds()) {
    add_message(keyspace, feed);
    if (feed.db != db) continue;
    visit_streams(keyspace, feed, held, [&](const std::string& key, const Object& stream) {
      streams.insert(key);
      by_key.set(slot_of(key));
      if (!stream.cold()) bytes += Stream::of(stream).bytes();
    });
  }
  // Redis has no command that empties slots, so a follower has to be sent each key.
  const bool whole_database = effect.type == EffectType::kFlushDb;
  if (whole_database && (followed || keyspace.size(db) <= kFewKeys)) by_key = slots;
  std::vector<std::string> keys;
  if (bytes < kCheapBytes || shard.entry_bytes() > kMostEntry ||
      !list_keys(keyspace, db, by_key, std::min(bytes, kMostKept), &keys)) {
    return false;
  }
  describe(shard, effect);
  change_.commands_left_out = false;
  writes_ = true;  // readers get one message for all of these effects
  try {
    empty_slots(shard, slots & ~by_key);
    for (const std::string& name : keys) {
      const KeyRef key = keyspace.key(name);
      if (!streams.contains(name)) {
        shard.emit(Effect::erase(db, key));
      } else if (keyspace.find(db, key)->expire_at_ms() != 0) {
        shard.emit(Effect::set_expiry(db, key, 0));
      }
    }
  } catch (...) {
    writes_ = false;
    throw;
  }
  writes_ = false;
  write_messages(shard);
  return true;
}

// --- slots that come and go ---

void FeedWriter::before_hold(Shard& shard, const Effect& effect) {
  Keyspace& keyspace = shard.keyspace();
  const Holdings& now = keyspace.catalog().holdings();
  Holdings next;
  if (!now.known || now.part.role == MovePart::kGives || !Holdings::decode(effect.value, &next)) {
    return;
  }
  gives_ = next.part.role == MovePart::kGives;
  const bool comes = next.last_move != now.last_move && next.last_taken;
  if (!gives_ && !comes) return;
  change_ = {};
  change_.move = gives_ ? next.part.move : next.last_move;
  std::vector<SlotRange> slots;
  if (gives_) slots.push_back(next.part.slots);
  for (const HeldSlots& held : next.slots) {
    if (!gives_ && held.since == next.last_move) slots.push_back(held.slots);
  }
  change_.slots = slots_text(slots);
  if (gives_) {
    change_.op = "moved";
    for (const Feed& feed : keyspace.catalog().feeds()) add_message(keyspace, feed);
    write_messages(shard);
  }
  // Those of a shard that was lost begin empty.
  change_.op = gives_ || now.part.role == MovePart::kPulls ? "taken" : "flushdb";
  held_ = true;
}

// A feed's stream stays in a slot that the shard has.
void FeedWriter::after_hold(Shard& shard) {
  held_ = false;
  Keyspace& keyspace = shard.keyspace();
  const SlotSet held = shards_.slots_of(shard);
  if (held.none()) return;
  std::vector<bool> follows;
  Feeds feeds = keyspace.catalog().feeds();
  for (Feed& feed : feeds) {
    follows.push_back(!held[slot_of(feed.stream)]);
    if (follows.back()) feed.stream = new_stream(feed.name, held);
  }
  if (feeds != keyspace.catalog().feeds()) shard.emit(Effect::set_feeds(encode_feeds(feeds)));
  if (gives_) change_.slots = slots_text(ranges_of(held));
  for (size_t i = 0; i < follows.size(); ++i) {
    if (!gives_ || follows[i]) add_message(keyspace, keyspace.catalog().feeds()[i]);
  }
}

// False: the feed cannot go on.
bool FeedWriter::tell(Shard& shard, const Message& message) {
  if (message.unreadable) return false;
  const Feed& feed = *message.feed;
  Keyspace& keyspace = shard.keyspace();
  const KeyRef key = keyspace.key(feed.stream);
  const Object* object = keyspace.find(feed.db, key);
  if (object != nullptr && object->type() != ObjectType::kStream) return false;
  StreamId id{static_cast<uint64_t>(shard.now_ms()), 0};
  if (object != nullptr && Stream::of(*object).last_id() >= id) {
    id = Stream::of(*object).last_id();
    if (!id.step_forward()) return false;
  }
  // A reader sees by it when the stream was trimmed, or begun anew, before it came.
  const uint64_t number = object == nullptr ? 1 : Stream::of(*object).entries_added() + 1;
  uint64_t fields = 0;
  std::string pairs;
  const auto add = [&](std::string_view field, std::string_view value) {
    put_bytes(pairs, field);
    put_bytes(pairs, value);
    ++fields;
  };
  add("op", change_.op);
  add("key", change_.key);
  add("db", std::to_string(change_.db));
  add("number", std::to_string(number));
  if (!change_.slots.empty()) {
    add("slots", change_.slots);
    if (change_.move != 0) add("move", std::to_string(change_.move));
  } else if (change_.commands.size() <= feed.value_bytes && !change_.commands_left_out) {
    add("cmd", change_.commands);
  } else {
    add("bytes", std::to_string(change_.commands.size()));
  }
  operands_.clear();
  put_stream_id(operands_, id);
  put_varint(operands_, fields);
  operands_ += pairs;
  shard.emit(Effect::edit(EffectType::kStreamAdd, feed.db, key, operands_));
  recycle(operands_);

  StreamTrim trim;
  trim.strategy = StreamTrim::kMaxLength;
  trim.whole_blocks = true;
  trim.max_length = feed.max_length;
  StreamId last;
  uint64_t removed = 0;
  if (!Stream::of(*keyspace.find(feed.db, key)).trim_point(trim, &last, &removed)) return true;
  operands_.clear();
  put_stream_id(operands_, last);
  shard.emit(Effect::edit(EffectType::kStreamTrim, feed.db, key, operands_));
  return true;
}

}  // namespace holdfast
