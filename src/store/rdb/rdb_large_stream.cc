// See rdb_large_stream.h.
#include "store/rdb/rdb_large_stream.h"

#include <algorithm>
#include <bit>

#include "store/rdb/rdb_saved_value.h"
#include "store/rdb/rdb_types.h"
#include "store/rdb/rdb_value.h"
#include "store/types/stream/stream.h"

namespace holdfast {
namespace {

using namespace rdb_types;

StreamId walk_raw_id(RdbWalk& in) {
  const uint64_t ms = std::byteswap(in.fixed<uint64_t>());
  return {ms, std::byteswap(in.fixed<uint64_t>())};
}

StreamId walk_id(RdbWalk& in) { return {in.length(), in.length()}; }

std::string stream_id_word(const StreamId& id) {
  StreamIdScratch scratch;
  return std::string(format_stream_id(id, scratch));
}

}  // namespace

bool RdbLargeStream::step(RdbWalk& in, RdbPiece& piece) {
  if (!in_producers_) {
    take(in, piece);
    return stage_ == Stage::kEnd;
  }
  RdbWalk own(std::string_view(producers_).substr(producers_at_));
  take(own, piece);
  producers_at_ += own.at();
  return !piece.goes_on(own.ok()) || stage_ == Stage::kEnd;
}

void RdbLargeStream::take(RdbWalk& in, RdbPiece& piece) {
  switch (stage_) {
    case Stage::kHead:
      left_ = in.length();
      if (in.ok()) stage_ = Stage::kBlocks;
      return;
    case Stage::kBlocks:
      if (entry_at_ != 0 && piece.goes_on()) return put_entry(piece);
      return left_ > 0 ? take_block(in, piece) : take_ids(in, piece);
    case Stage::kGroups:
      return groups_left_ > 0 ? take_group(in, piece) : end_groups(in);
    case Stage::kPending:
      return take_pending(in, piece);
    case Stage::kConsumers:
      return take_consumer(in, piece);
    case Stage::kOwned:
      return take_owned(in, piece);
    case Stage::kEnd:
      return;
  }
}

// --- entries ---

void RdbLargeStream::take_block(RdbWalk& in, RdbPiece& piece) {
  const std::string_view raw_id = in.raw_string(), raw_block = in.raw_string();
  if (!in.ok()) return;
  --left_;
  std::string id_bytes;
  if (!piece.decode(raw_id, &id_bytes) || !piece.decode(raw_block, &block_)) return;
  RdbWalk id(id_bytes);
  block_id_ = walk_raw_id(id);
  const bool sound = id.ok() && id.at() == id_bytes.size() && Listpack::valid(block_) &&
                     StreamBlock::valid(block_.data(), block_id_);
  if (piece.goes_on(sound)) entry_at_ = StreamBlock(block_.data(), block_id_).begin();
}

void RdbLargeStream::put_entry(RdbPiece& piece) {
  const StreamBlock block(block_.data(), block_id_);
  const StreamBlock::Entry entry = block.entry(entry_at_);
  entry_at_ = block.next(entry);
  if (entry_at_ == block.end()) entry_at_ = 0;
  if (entry.dead || !piece.goes_on(entry.id > top_id_)) return;
  top_id_ = entry.id;
  ++entries_;
  piece.begin({"XADD", piece.key, stream_id_word(entry.id)});
  StreamBlock::Pairs pairs;
  pairs.start(block, entry);
  for (uint64_t i = 0; i < entry.pairs; ++i) {
    std::string_view field, value;
    pairs.next(&field, &value);
    piece.add(field);
    piece.add(value);
  }
}

void RdbLargeStream::take_ids(RdbWalk& in, RdbPiece& piece) {
  const uint64_t length = in.length();
  const StreamId last = walk_id(in);
  uint64_t added = length;
  StreamId max_deleted;
  if (type_ >= kStream2) {
    walk_id(in);  // the first entry's
    max_deleted = walk_id(in);
    added = in.length();
  }
  groups_left_ = in.length();
  if (!in.ok()) return;
  stage_ = Stage::kGroups;
  if (!piece.goes_on(length == entries_ && last >= top_id_)) return;
  if (entries_ == 0) piece.begin({"XADD", piece.key, "MAXLEN", "0", "0-1", "", ""});
  piece.begin({"XSETID", piece.key, stream_id_word(last), "ENTRIESADDED", std::to_string(added),
               "MAXDELETEDID", stream_id_word(max_deleted)});
}

// --- groups ---

void RdbLargeStream::take_group(RdbWalk& in, RdbPiece& piece) {
  const std::string_view name = in.raw_string();
  const StreamId last = walk_id(in);
  const auto read = type_ >= kStream2 ? static_cast<int64_t>(in.length()) : -1;
  left_ = in.length();
  if (!in.ok()) return;
  --groups_left_;
  stage_ = Stage::kPending;
  group_ = {.name = {},
            .last_id = last,
            .entries_read = std::max(read, StreamGroup::kUnknownRead),
            .unowned_follow = type_ >= kStream5};
  if (piece.decode(name, &group_.name)) put_group(piece, nullptr);
}

void RdbLargeStream::end_groups(RdbWalk& in) {
  if (type_ >= kStream4) {
    std::string producers = take_saved_producers(in);
    if (!in.ok()) return;
    producers_ = std::move(producers);
  }
  if (in_producers_ || producers_.empty()) {
    stage_ = Stage::kEnd;
    return;
  }
  in_producers_ = true;
  type_ = kStream3;
  groups_left_ = 1;
}

void RdbLargeStream::take_pending(RdbWalk& in, RdbPiece& piece) {
  if (left_ == 0) {
    group_.consumers_left = in.length();
    if (in.ok()) stage_ = Stage::kConsumers;
    return;
  }
  const Pending entry{walk_raw_id(in), std::max<int64_t>(in.fixed<int64_t>(), 0), in.length()};
  if (!in.ok()) return;
  --left_;
  if (piece.goes_on(group_.pending.empty() || entry.id > group_.pending.back().id)) {
    group_.pending.push_back(entry);
  }
}

void RdbLargeStream::take_consumer(RdbWalk& in, RdbPiece& piece) {
  if (group_.consumers_left > 0) {
    const std::string_view name = in.raw_string();
    consumer_.seen_ms = std::max<int64_t>(in.fixed<int64_t>(), 0);
    consumer_.active_ms = type_ >= kStream3 ? in.fixed<int64_t>() : consumer_.seen_ms;
    left_ = in.length();
    if (!in.ok()) return;
    --group_.consumers_left;
    if (piece.decode(name, &consumer_.name) && left_ == 0) put_group(piece, &consumer_);
  } else if (group_.unowned_follow) {
    left_ = in.length();
    if (!in.ok()) return;
    group_.unowned_follow = false;
    group_.next_turn = 1;
    consumer_ = {std::string(kStreamNobody), 0, StreamConsumer::kNever};
  } else {
    piece.goes_on(group_.owned == group_.pending.size());
    stage_ = Stage::kGroups;
  }
  if (left_ > 0) stage_ = Stage::kOwned;
}

void RdbLargeStream::take_owned(RdbWalk& in, RdbPiece& piece) {
  const StreamId id = walk_raw_id(in);
  if (!in.ok()) return;
  if (--left_ == 0) stage_ = Stage::kConsumers;
  const auto entry = std::ranges::lower_bound(group_.pending, id, {}, &Pending::id);
  if (!piece.goes_on(entry != group_.pending.end() && entry->id == id && !entry->owned)) return;
  entry->owned = true;
  if (group_.next_turn != 0) entry->delivered_ms = group_.next_turn++;
  ++group_.owned;
  claimed_.push_back(*entry);
  constexpr size_t kClaimWords = 12;  // Each entry may take an XCLAIM of its own.
  piece.bytes += kClaimWords * RdbPiece::kWordBytes + piece.key.size() + group_.name.size() +
                 consumer_.name.size();
  if (left_ > 0 && !piece.full()) return;
  put_group(piece, &consumer_);
  claimed_.clear();
}

// Makes the group, or gives it a consumer with the entries in claimed_.
void RdbLargeStream::put_group(RdbPiece& piece, const Consumer* consumer) {
  const std::string &key = piece.key, &group = group_.name;
  if (piece.wanted == RdbPiece::Wanted::kExact) {
    return piece.begin({"RESTORE", key, "0", group_payload(consumer), "ADDGROUPS"});
  }
  if (group == kStreamProducers) return;  // RESTORE leaves them out there, too.
  if (consumer == nullptr) {
    return piece.begin({"XGROUP", "CREATE", key, group, stream_id_word(group_.last_id),
                        "ENTRIESREAD", std::to_string(group_.entries_read)});
  }
  piece.inexact = true;
  piece.begin({"XGROUP", "CREATECONSUMER", key, group, consumer->name});
  for (const Pending& entry : claimed_) {
    piece.begin({"XCLAIM", key, group, consumer->name, "0", stream_id_word(entry.id), "TIME",
                 std::to_string(entry.delivered_ms), "RETRYCOUNT",
                 std::to_string(std::min<uint64_t>(entry.deliveries, INT64_MAX)), "FORCE",
                 "JUSTID"});
  }
}

// Returns the DUMP of a stream that has no entries, and only that much of the group.
std::string RdbLargeStream::group_payload(const Consumer* consumer) const {
  Stream stream;
  StreamGroup& group = *stream.make_group(group_.name);
  if (consumer != nullptr) {
    auto& owner = *Stream::make_consumer(group, consumer->name);
    owner.second.seen_ms = consumer->seen_ms;
    owner.second.active_ms = consumer->active_ms;
    for (const Pending& entry : claimed_) {
      Stream::assign(group, owner, entry.id, entry.delivered_ms, entry.deliveries);
    }
  }
  group.last_id = group_.last_id;
  group.entries_read = group_.entries_read;
  std::string payload;
  kStreamType.encode({Encoding::kStream, &stream}, &payload);
  put_dump_footer(kRdbVersionWritten, &payload);
  return payload;
}

}  // namespace holdfast
