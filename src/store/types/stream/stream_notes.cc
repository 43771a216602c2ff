// Stream: notes of what an effect is about to change, and the way back (edit_notes.h).
//
// An effect on entries: the stream's ids, then a copy of each block that loses entries.
// An effect on a group: the group's position, then the consumers and pending entries that it names.
#include <set>

#include "store/types/stream/stream.h"
#include "store/types/stream/stream_effects.h"

namespace holdfast {
namespace {

enum class Item : uint8_t { kConsumer, kNoConsumer, kPending, kNotPending };

void note_pending(const StreamGroup& group, const StreamId& id, std::string& note) {
  const StreamPending* pending = group.pending.find(id);
  put_fixed(note, pending != nullptr ? Item::kPending : Item::kNotPending);
  put_stream_id(note, id);
  if (pending == nullptr) return;
  put_bytes(note, pending->consumer->first);
  put_fixed(note, pending->delivered_ms);
  put_varint(note, pending->deliveries);
}

void note_consumer(const StreamGroup& group, std::string_view name, bool with_pending,
                   std::string& note) {
  const auto* consumer = group.consumer(name);
  put_fixed(note, consumer != nullptr ? Item::kConsumer : Item::kNoConsumer);
  put_bytes(note, name);
  if (consumer == nullptr) return;
  put_fixed(note, consumer->second.seen_ms);
  put_fixed(note, consumer->second.active_ms);
  if (!with_pending) return;
  for (auto at = consumer->second.pending.first(); at; at.next()) {
    note_pending(group, at.id(), note);
  }
}

// `in`: the operands behind the group's name.
void note_group(EffectType type, Reader& in, const StreamGroup& group, std::string& note) {
  put_stream_id(note, group.last_id);
  put_count_or_none(note, group.entries_read);
  switch (type) {
    case EffectType::kStreamGroupDrop:
      for (const auto& consumer : group.consumers) note_consumer(group, consumer.first, true, note);
      return;
    case EffectType::kStreamConsumerCreate:
    case EffectType::kStreamConsumerDrop:
      return note_consumer(group, in.sized_bytes(), true, note);
    case EffectType::kStreamRead:
      take_stream_id(in);
      take_count_or_none(in);
      note_consumer(group, in.sized_bytes(), false, note);
      in.varint();  // the time
      break;
    case EffectType::kStreamClaim:
      note_consumer(group, in.sized_bytes(), false, note);
      in.varint();          // when it was seen
      in.fixed<uint8_t>();  // whether it was active
      in.varint();          // the time of delivery
      break;
    case EffectType::kStreamAck:
      break;
    default:
      return;
  }
  for (StreamIdReader ids(in); !in.at_end();) {
    note_pending(group, ids.take(), note);
    if (type == EffectType::kStreamClaim) in.varint();  // deliveries
  }
}

// `log` is the stream's, or null.
void revert_item(Reader& note, std::string_view name, StreamGroup& group, ChangeLog* log) {
  const auto item = note.fixed<Item>();
  if (item == Item::kConsumer) {
    StreamConsumer& consumer = Stream::make_consumer(group, note.sized_bytes())->second;
    consumer.seen_ms = note.fixed<int64_t>();
    consumer.active_ms = note.fixed<int64_t>();
    return;
  }
  if (item == Item::kNoConsumer) {
    const std::string_view consumer = note.sized_bytes();
    if (log != nullptr) log_no_consumer(*log, name, consumer);
    return Stream::drop_consumer(group, consumer);
  }
  const StreamId id = take_stream_id(note);
  if (item == Item::kPending) {
    auto* consumer = Stream::make_consumer(group, note.sized_bytes());
    const auto delivered_ms = note.fixed<int64_t>();
    Stream::assign(group, *consumer, id, delivered_ms, note.varint());
  } else {
    Stream::acknowledge(group, id);
  }
  if (log != nullptr) log_pending(*log, name, group, id);
}

}  // namespace

void Stream::note_edit(EffectType type, Reader& operands, std::string& note) const {
  if (edits_group(type)) {
    const std::string_view name = operands.sized_bytes();
    const StreamGroup* found = name == kStreamProducers ? producers() : group(name);
    put_bytes(note, name);
    if (found != nullptr) note_group(type, operands, *found, note);
    return;
  }
  put_stream_id(note, last_id_);
  put_stream_id(note, max_deleted_id_);
  put_varint(note, entries_added_);
  put_stream_id(note, first_id_);
  std::set<StreamId> noted;
  PageWalk walk;
  const auto note_block = [&](const Blocks::Cursor& at) {
    if (!at || !noted.insert(at.id()).second) return;
    put_stream_id(note, at.id());
    put_bytes(note, {walk.enter(*at.value()), at.value()->size});
  };
  StreamIdReader ids(operands);
  if (type == EffectType::kStreamRemove) {
    while (!operands.at_end()) note_block(blocks_.at_or_before(ids.take()));
  } else if (type == EffectType::kStreamTrim) {
    const StreamId up_to = ids.take();
    uint64_t bytes = 0;
    for (auto at = blocks_.first(); at && at.id() <= up_to; at.next()) bytes += at.value()->size;
    pages_->expect_room(bytes);
    for (auto at = blocks_.first(); at && at.id() <= up_to; at.next()) note_block(at);
  }
}

void Stream::revert_group(Reader& note) {
  const std::string_view name = note.sized_bytes();
  if (changes != nullptr) log_group(*changes, name, !note.at_end());
  if (note.at_end()) return drop_group(name);
  StreamGroup& group = *make_group(name);
  group.last_id = take_stream_id(note);
  const int64_t entries_read = take_count_or_none(note);
  while (!note.at_end()) revert_item(note, name, group, changes.get());
  group.entries_read = entries_read;  // last: assign() counts in the group of producers
}

void Stream::revert_edit(EffectType type, Reader& note) {
  if (edits_group(type)) return revert_group(note);
  const StreamId last = take_stream_id(note), max_deleted = take_stream_id(note);
  if (type == EffectType::kStreamAdd && last_id_ != last) cut_newest();
  set_ids(last, note.varint(), max_deleted);
  first_id_ = take_stream_id(note);
  while (!note.at_end()) {
    const StreamId id = take_stream_id(note);
    if (Part** changed = blocks_.find(id)) drop_block(**changed);
    insert_block(id, Listpack::copy(note.sized_bytes()));
  }
}

// Unlike remove(), which only marks an entry, this leaves none of its bytes for DUMP to show.
void Stream::cut_newest() {
  const auto tail = blocks_.last();
  if (tail.value()->count == 1) return drop_block(*tail.value());
  StreamBlock block = edit(tail);
  block.cut_last();
  edited(*tail.value(), block.data());
}

}  // namespace holdfast
