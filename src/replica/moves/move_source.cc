// See move_source.h.
#include "replica/moves/move_source.h"

#include <algorithm>
#include <utility>

#include "base/codec.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "base/mutant.h"
#include "replica/replica.h"
#include "store/collection_pieces.h"
#include "store/parts/in_parts.h"
#include "store/types/list.h"
#include "store/types/stream/stream.h"
#include "store/types/stream/stream_effects.h"

namespace holdfast {
namespace {

// The length of an entry has 32 bits, and the target adds some effects of its own.
constexpr uint64_t kMostEntryBytes = UINT32_MAX - (16 << 20);

void add_to(EntryWriter& writer, const Effect& effect) {
  if (!writer.open()) writer.begin({});
  writer.add(effect);
}

// The keys of these slots in the order of a move: each database behind its slot.
std::vector<ShardReader::Range> ranges_from(uint32_t first, SlotId last) {
  std::vector<ShardReader::Range> ranges;
  for (uint32_t slot = first; slot <= last; ++slot) {
    const DbId db = mutant(Mutant::kMoveForgetsDatabase) ? DbId{0} : database_at(slot);
    if (db == 0 && slot < last) continue;
    ranges.push_back({0, {static_cast<SlotId>(first), static_cast<SlotId>(slot)}});
    if (db != 0) ranges.push_back({db});
    first = slot + 1;
  }
  return ranges;
}

Bytes text_of(const Object& string) {
  IntScratch scratch;
  const std::string_view text = string.string(scratch);
  Bytes shared = LargeBlock::share(text);
  return shared != nullptr ? shared : Bytes(std::make_shared<const std::string>(text));
}

}  // namespace

uint64_t keys_of_slot(const Keyspace& keyspace, uint32_t slot) {
  const DbId db = mutant(Mutant::kMoveForgetsDatabase) ? DbId{0} : database_at(slot);
  return keyspace.size_of_slot(0, static_cast<SlotId>(slot)) + (db == 0 ? 0 : keyspace.size(db));
}

uint32_t count_by_slot(const Keyspace& keyspace, const SlotRange& slots) {
  std::string counts;
  for (uint32_t s = slots.first; s <= slots.last; ++s)
    put_varint(counts, keys_of_slot(keyspace, s));
  return crc32c(counts.data(), counts.size());
}

MoveSource::MoveSource(Reactor& reactor, Shard& shard, const Move& move, const Pull& pull,
                       size_t chunk_bytes, Pause pause, HasRoom has_room, SendChunk send)
    : reactor_(reactor),
      shard_(shard),
      slots_(move.slots),
      stream_(pull.stream),
      move_(move.id),
      wants_libraries_(pull.wants_libraries),
      chunk_bytes_(chunk_bytes),
      pause_(std::move(pause)),
      has_room_(std::move(has_room)),
      send_(std::move(send)),
      share_(reactor.clock()) {
  const ReplicaCore& core = shard_.replica()->core();
  const Result<LogPosition> kept = core.tail().position(pull.at.seq);
  const bool misses_rename = pull.at.seq < shard_.keyspace().renames().newest() &&
                             !mutant(Mutant::kResumeBeforeRename);  // N2
  begun_ = pull.at.seq != 0 && kept.ok() && kept.value() == pull.at && !misses_rename;
  log_.emplace(shard_, begun_ ? pull.at : core.committed());
  log_->keep_behind(log_->at().seq);
  const uint32_t first = begun_ ? std::max<uint32_t>(pull.next, slots_.first) : slots_.first;
  reader_.emplace(to_read(shard_), ranges_from(first, slots_.last), ShardReader::Order::kOfKeys,
                  false);
  next_ = reader_->place();
  if (!begun_) {
    begin_anew();
  } else if (first <= slots_.last) {
    begin_at(first);
    close_images();
  }
}

uint32_t MoveSource::next_slot() const {
  if (next_.range == reader_->ranges().size()) return slots_.last + 1U;
  return owning_slot(reader_->ranges()[next_.range].db, static_cast<SlotId>(next_.slot));
}

// What the target has of this slot and of those behind it is of no use.
void MoveSource::begin_at(uint32_t slot) {
  const SlotRange rest{static_cast<SlotId>(slot), slots_.last};
  add(Effect::empty(slots_image(rest)));
  for (DbId db = 1; db < kDbCount; ++db) {
    if (rest.has(database_slot(db))) add(Effect::empty(db, slots_image(kAllSlots)));
  }
}

// With what belongs to no key: what became of numbered writes, what all nodes share, and, for who
// has none, libraries, indexes and feeds.
void MoveSource::begin_anew() {
  shows_ = shard_.last_seq();
  begin_at(slots_.first);
  const Keyspace& keyspace = shard_.keyspace();
  if (slots_.has(kSharedSlot) && !keyspace.catalog().shared().empty()) {
    add(Effect::share(keyspace.catalog().shared()));
  }
  keyspace.catalog().outcomes().visit_for_move([this](const Remembered& remembered) {
    add(Effect::remember(remembered.encode()));
    if (writer_.size() >= chunk_bytes_) close_images();
  });
  for (const auto& [name, code] : keyspace.catalog().libraries()) {
    if (wants_libraries_) add(Effect::put_library(library_image(name, code)));
  }
  for (const auto& [name, definition] : keyspace.catalog().indexes()) {
    if (wants_libraries_) add(Effect::put_index(library_image(name, definition)));
  }
  if (wants_libraries_ && !keyspace.catalog().feeds().empty()) {
    add(Effect::set_feeds(encode_feeds(keyspace.catalog().feeds())));
  }
  close_images();
}

void MoveSource::add(const Effect& effect) { add_to(writer_, effect); }

void MoveSource::close_images() {
  if (!writer_.open()) return;
  writer_.end();
  images_.push_back(writer_.take());
}

void MoveSource::acknowledged(uint64_t chunks) {
  for (; acknowledged_ < std::min(chunks, sent_); ++acknowledged_) {
    log_->keep_behind(unacknowledged_.front().upto);
    unacknowledged_bytes_ -= unacknowledged_.front().bytes;
    unacknowledged_.pop_front();
  }
}

void MoveSource::work() {
  share_.begin();
  while (!ended_ && !log_->waits() && sent_ - acknowledged_ < kWindow &&
         unacknowledged_bytes_ < kMostBytes && has_room_()) {
    if (rests() || !step()) return;
    if (share_.over()) return reactor_.post([] {});  // goes on in the next turn
  }
}

// Clients come first, unless they write faster than it is copied.
bool MoveSource::rests() {
  constexpr uint64_t kFarBehind = 4096;  // entries
  if (copied() || shard_.last_seq() - log_->at().seq > kFarBehind) return false;
  if (shard_.brakes().hold()) return false;
  if (!shard_.replica()->core().tail().in_memory(log_->at().seq + 1)) return false;
  const Duration time_left = sent_at_ + pause_() - reactor_.clock().mono();
  if (time_left <= 0s) return false;
  if (!std::exchange(rests_, true)) {
    reactor_.run_after(time_left, lifetime_.guard([this] {
      rests_ = false;  // work() is called at the end of the turn
    }));
  }
  return true;
}

// --- one chunk ---

// True when there may be more to do at once.
bool MoveSource::step() {
  if (images_.empty() && next_slot() <= slots_.last) gather();
  if (ended_) return false;
  const Seq committed = shard_.commit_seq();
  const Seq upto = images_.empty() && !paging_ ? committed : std::min(committed, shows_);
  const bool read = read_log(upto);
  if (ended_) return false;
  if (writer_.open()) {
    writer_.end();
    send(writer_.take());
    return true;
  }
  if (!read) return false;
  if (!images_.empty()) {
    if (log_->at().seq < shows_ && !mutant(Mutant::kStreamUncommitted)) return false;
    const Bytes images = std::move(images_.front());
    images_.pop_front();
    if (images_.empty()) {
      next_ = reader_->place();
      begun_ = true;
    }
    send(images);
    return true;
  }
  const Keyspace& keyspace = shard_.keyspace();
  const bool given = copied() && keyspace.catalog().holdings().part.role == MovePart::kGives &&
                     log_->at().seq >= keyspace.catalog().shaped_at();
  const MonoTime now = reactor_.clock().mono();
  if (given || now - sent_at_ >= kQuietTime) {  // the target hears that it goes on
    writer_.begin({});
    writer_.end();
    ended_ = given;
    send(writer_.take());
  }
  return false;
}

void MoveSource::send(Bytes effects) {
  unacknowledged_.push_back({log_->at().seq, effects.size()});
  unacknowledged_bytes_ += effects.size();
  Pulled chunk{.move = move_,
               .stream = stream_,
               .number = sent_++,
               .at = begun_ ? log_->at() : LogPosition{},
               .next = next_slot(),
               .left = keys_left(),
               .given = ended_,
               .counts = ended_ ? count_by_slot(shard_.keyspace(), slots_) : 0,
               .effects = std::move(effects)};
  sent_at_ = reactor_.clock().mono();
  send_(std::move(chunk));
}

uint64_t MoveSource::keys_left() const {
  const Keyspace& keyspace = shard_.keyspace();
  uint64_t keys = 0;
  for (uint32_t s = next_slot(); s <= slots_.last; ++s) keys += keys_of_slot(keyspace, s);
  return keys;
}

// --- keys ---

// As many as make a chunk, all as they are now.
void MoveSource::gather() {
  constexpr Duration kAgain = 100ms;
  const MonoTime now = reactor_.clock().mono();
  if (now - unreadable_at_ < kAgain) return;
  try {
    if (paging_) gather_pages();
    if (paging_) return;
    shows_ = shard_.last_seq();
    while (large_ && images_.empty()) gather_piece();
    if (!images_.empty()) return;
    reader_->read([this](DbId db, const Object& object) { return add_key(db, object); });
  } catch (const ValueUnreadable&) {  // the other members are asked for it
    unreadable_at_ = now;
  }
  close_images();
  if (images_.empty()) next_ = reader_->place();  // there was nothing
}

// A collection that the reader has fetched goes whole, or it would have to be read again.
ShardReader::Verdict MoveSource::add_key(DbId db, const Object& object) {
  Keyspace& keyspace = shard_.keyspace();
  const Object* kept = is_large(object) ? keyspace.find(db, keyspace.key(object.key())) : nullptr;
  if (kept == &object) {
    large_ = {db, std::string(object.key())};
  } else if (kept != nullptr && !object.is_collection()) {
    const Checkpoint& checkpoint = shard_.checkpoint();
    large_ = {db,          std::string(object.key()),
              0,           text_of(object),
              kept->ref(), checkpoint.begun_count() - (checkpoint.running() ? 1 : 0)};
  } else {
    add_image(db, object);
  }
  const bool full = large_ || ended_ || writer_.size() >= chunk_bytes_;
  return full ? ShardReader::Verdict::kLast : ShardReader::Verdict::kTaken;
}

bool MoveSource::is_large(const Object& object) const {
  constexpr size_t kChunks = 4;
  if (!object.is_collection()) return object.string_size() > kChunks * chunk_bytes_;
  return pages_of(object, shard_.keyspace().limits()) != nullptr ||
         (has_pieces(object) && object.memory() > kChunks * chunk_bytes_);
}

// What went to the device meanwhile is read on the spot.
void MoveSource::gather_piece() {
  Keyspace& keyspace = shard_.keyspace();
  Large& large = *large_;
  const DbId db = large.db;
  const KeyRef key = keyspace.key(large.key);
  const Object* object = keyspace.find(db, key);
  // After two checkpoints, the same place may have a newer value of the key.
  const bool has_text = object != nullptr && object->cold() && object->ref() == large.ref &&
                        shard_.checkpoint().begun_count() <= large.checkpoints + 1;
  if (!has_text) object = keyspace.find_value(db, key);
  if (object != nullptr && is_large(*object) && !has_pieces(*object)) {
    return begin_pages(db, key, *object);
  }
  if (object != nullptr && has_pieces(*object)) {
    constexpr uint64_t kNames = 512;  // Each may cost the target a page.
    const uint64_t size = collection_type(object->type()).size(object->collection());
    const uint64_t of_names =
        is_hash_or_set(object->type()) ? object->memory() / size * kNames : UINT64_MAX;
    large.place = read_piece(*object, large.place, std::min<uint64_t>(chunk_bytes_, of_names),
                             [&](EffectType type, std::string_view operands) {
                               add(Effect::edit(type, db, key, operands));
                             });
    if (large.place == 0) add(Effect::set_expiry(db, key, object->expire_at_ms()));
  } else {
    if (object != nullptr) add_image(db, *object);
    large.place = 0;
  }
  if (large.place == 0) large_.reset();
  close_images();
}

// The first effect replaces what the target has made of the key from the log so far.
void MoveSource::begin_pages(DbId db, const KeyRef& key, const Object& object) {
  paging_.emplace(object.type());
  if (object.is_collection()) {
    paging_->reader.emplace(Hold(pages_to_hold(object)), nullptr);
  } else if (!object.cold()) {
    large_->text = text_of(object);
  }
  large_->place = 0;
  const uint64_t bytes = paging_->reader ? paging_->reader->hold().bytes() : large_->text.size();
  paging_->expire_at_ms = object.expire_at_ms();
  constexpr uint64_t kMostHeld = 32 << 20, kShareOfLimit = 8;
  const uint64_t share = shard_.keyspace().parts().limit() / kShareOfLimit;
  paging_->brake =
      shard_.brakes().begin_own(share == 0 ? kMostHeld : std::min(share, kMostHeld), bytes);
  paging_->brake->advance(0);  // Its first reads already take memory.
  if (object.type() == ObjectType::kStream) {
    const Stream& stream = Stream::of(object);
    add(Effect::put_value(db, key, encode_groups(stream), 0));
    put_stream_id(paging_->ids, stream.last_id());
    put_varint(paging_->ids, stream.entries_added());
    put_stream_id(paging_->ids, stream.max_deleted_id());
  } else {
    add(Effect::erase(db, key));
  }
  close_images();
}

// The log is read on meanwhile, because other shards may need its room. It rests while the changes
// that were held back are sent, so that they come to an end.
void MoveSource::gather_pages() {
  Paging& paging = *paging_;
  paging.begun = true;
  if (!paging.read) {
    shows_ = shard_.commit_seq();
    const KeyRef key = shard_.keyspace().key(large_->key);
    return paging.reader ? add_page(key) : add_text(key);
  }
  close_held();
  if (paging.held.empty()) {
    paging_.reset();
    return large_.reset();
  }
  paging.brake->advance(0);
  images_.push_back(std::move(paging.held.front()));
  paging.held.pop_front();
}

// The rest of a value whose database was flushed is not needed: the log will say so.
void MoveSource::add_page(const KeyRef& key) {
  const DbId db = large_->db;
  PartReader& reader = *paging_->reader;
  if (reader.at_end() || reader.hold().lost()) {
    if (!paging_->ids.empty()) add(Effect::edit(EffectType::kStreamSetIds, db, key, paging_->ids));
    add(Effect::set_expiry(db, key, paging_->expire_at_ms));
    paging_->read = true;
  } else if (reader.ready()) {  // else work() is called at the end of the turn that brings it
    const PartReader::Taken page = reader.take();
    read_page(paging_->type, page.label, page.bytes,
              [&](EffectType type, std::string_view operands) {
                add(Effect::edit(type, db, key, operands));
              });
    paging_->brake->advance(page.bytes.size());
  }
  close_images();
}

// The last byte goes first, so that the target makes room only once.
void MoveSource::add_text(const KeyRef& key) {
  Large& large = *large_;
  const std::string_view text = *large.text, piece = text.substr(large.place, chunk_bytes_);
  if (large.place == 0) {
    add(Effect::write_range(large.db, key, text.size() - 1, text.substr(text.size() - 1)));
  }
  add(Effect::write_range(large.db, key, large.place, piece));
  paging_->brake->advance(piece.size());
  large.place += piece.size();
  paging_->read = large.place == text.size();
  if (paging_->read) add(Effect::set_expiry(large.db, key, paging_->expire_at_ms));
  close_images();
}

void MoveSource::hold_back(const Effect& effect) {
  EntryWriter& writer = paging_->writer;
  const size_t before = writer.size();
  add_to(writer, effect);
  paging_->brake->wrote(writer.size() - before);
  if (writer.size() >= chunk_bytes_) close_held();
}

void MoveSource::close_held() {
  if (!paging_->writer.open()) return;
  paging_->writer.end();
  paging_->held.push_back(paging_->writer.take());
}

void MoveSource::add_image(DbId db, const Object& object) {
  const Keyspace& keyspace = shard_.keyspace();
  const KeyRef key = keyspace.key(object.key());
  IntScratch scratch;
  std::string value;
  if (object.type() == ObjectType::kList) {
    value.reserve(object.memory());
    encode_list_record(object.collection(), &value);  // encode() would take seconds to compress it
  } else if (object.is_collection()) {
    collection_type(object.type()).encode(object.collection(), &value);
  }
  if (writer_.size() + value.size() > kMostEntryBytes) {
    log_error("slots cannot be moved while they have a value of 4 GiB: shorten or delete it",
              {{"move", move_}, {"key", std::string(key.bytes.substr(0, 64))}});
    ended_ = true;
    return;
  }
  if (object.type() == ObjectType::kString) {
    add(Effect::put_string(db, key, object.string(scratch), object.expire_at_ms()));
  } else {
    add(Effect::put_value(db, key, value, object.expire_at_ms()));
  }
}

// --- the log ---

// Takes what is in it for the target. False: there is more to be read, or the chunk is full.
bool MoveSource::read_log(Seq upto) {
  const bool all = log_->read(upto, [this](const EntryHeader&, std::string_view entry) {
    (void)read_checked_effects(entry, shard_.keyspace(),
                               [this](const Effect& effect) { take(effect); });
    return writer_.size() < chunk_bytes_;
  });
  if (!log_->lost().ok()) {  // the target asks again, and is sent everything anew
    log_warning("a copy of slots begins anew: the log does not reach back",
                {{"move", move_}, {"reason", log_->lost().message()}});
    ended_ = true;
  }
  return all;
}

bool MoveSource::was_read(DbId db, const KeyRef& key) const {
  const SlotId slot = owning_slot(db, key.slot);
  if (!slots_.has(slot) || (mutant(Mutant::kMoveForgetsDatabase) && db != 0)) return false;
  if (slot != next_slot() || mutant(Mutant::kSkipSlotInMaking)) return slot < next_slot();
  // Within a slot, its own keys come before those of its database.
  const DbId being_read = reader_->ranges()[next_.range].db;
  return db != being_read ? db == 0 : ShardReader::is_before(next_.range, key, next_);
}

void MoveSource::take(const Effect& effect) {
  if (paging_ && paging_->begun) {
    const std::string& name = large_->key;
    if (has_key(effect.type) && effect.db == large_->db && effect.key.bytes == name) {
      return hold_back(effect);
    }
    // The pages that follow would bring the key back.
    const std::optional<SlotRange> gone = emptied_slots(effect, large_->db);
    if (gone && gone->has(slot_of(name))) {
      hold_back(Effect::erase(large_->db, shard_.keyspace().key(name)));
    }
  }
  if (has_key(effect.type)) {
    if (!was_read(effect.db, effect.key)) return;
    HF_ASSERT(effect.type != EffectType::kRename);  // N2
    add(effect);
    return;
  }
  switch (effect.type) {
    case EffectType::kRemember:
      return add(effect);
    case EffectType::kPutLibrary:
    case EffectType::kEraseLibrary:
    case EffectType::kPutIndex:
    case EffectType::kEraseIndex:
    case EffectType::kFeeds:
      if (wants_libraries_) add(effect);
      return;
    case EffectType::kShare:
      if (slots_.has(kSharedSlot)) add(effect);
      return;
    default:
      break;
  }
  // In a cluster, kEmpty is emitted only where no other database than 0 has keys.
  std::optional<SlotRange> emptied = emptied_slots(effect, effect.db);
  if (!emptied) return;
  if (effect.db != 0) {
    if (slots_.has(database_slot(effect.db))) add(Effect::empty(effect.db, slots_image(*emptied)));
    return;
  }
  emptied->first = std::max(emptied->first, slots_.first);
  emptied->last = std::min(emptied->last, slots_.last);
  if (emptied->first <= emptied->last) add(Effect::empty(slots_image(*emptied)));
}

// --- the end ---

// What the target may lack grows with the time that it lacks that much: every move ends.
bool MoveSource::may_give() {
  constexpr Duration kDoubledTime = 250ms;
  constexpr uint64_t kEntries = 256, kChunks = 4;
  if (!copied() || ended_) return false;
  const MonoTime now = reactor_.clock().mono();
  if (copied_at_ == MonoTime()) copied_at_ = now;
  const int64_t doubled = std::min<int64_t>((now - copied_at_) / kDoubledTime, 40);
  // A very large value may be all that a chunk has.
  return shard_.last_seq() - log_->at().seq <= kEntries << doubled &&
         sent_ - acknowledged_ <= std::min(kChunks << doubled, kWindow) &&
         unacknowledged_bytes_ < kMostBytes;
}

}  // namespace holdfast
