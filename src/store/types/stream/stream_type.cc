// Streams as a CollectionType: effects, and the forms of RDB.
//
//   15  blocks, length, last id, groups
//   19  ... last id, first id, highest id removed, entries added; a group has its entries read
//   21  ... a consumer has the time when it was active, beside when it was seen
//
// A block is its id (16 bytes, big-endian) and its listpack, both strings. Ids elsewhere are two
// lengths, but those of pending entries: 16 bytes as they are. Times are 8 bytes, little-endian.
//
// Form 21 is Holdfast's own, and has the producers (stream_tag.h) among its groups. DUMP writes
// form 19 and puts them behind the value, where Redis, Valkey and older versions do not look.
#include <algorithm>
#include <bit>
#include <memory>
#include <string>
#include <utility>

#include "base/assert.h"
#include "store/rdb/rdb_codec.h"
#include "store/types/pages_image.h"
#include "store/types/stream/stream.h"
#include "store/types/stream/stream_effects.h"

namespace holdfast {
namespace {

constexpr uint8_t kRdbWithAdded = 19, kRdbWithActive = 21;
constexpr size_t kRawIdBytes = 16;
constexpr uint64_t kMaxNameBytes = 512 << 20;
// Above what is ever written, with room for a block's numbers to grow.
constexpr uint64_t kMaxBlockBytes = Listpack::kFullBytes + (1 << 19);

const Stream& stream_in(const Collection& value) { return *static_cast<Stream*>(value.data); }

// --- writing ---

void put_raw_id(const StreamId& id, std::string* out) {
  put_fixed(*out, std::byteswap(id.ms));
  put_fixed(*out, std::byteswap(id.seq));
}

void put_length_id(const StreamId& id, std::string* out) {
  put_rdb_length(id.ms, out);
  put_rdb_length(id.seq, out);
}

// `logged`, here and below: the stream's log has the pending entries, so they are left out.
void put_consumer(const StreamGroup& group, const StreamConsumers::value_type& consumer,
                  uint8_t rdb_type, bool logged, std::string* out) {
  const StreamConsumer& state = consumer.second;
  put_rdb_string(consumer.first, out);
  put_fixed(*out, state.seen_ms);
  if (rdb_type >= kRdbWithActive) put_fixed(*out, state.active_ms);
  put_rdb_length(logged ? 0 : state.pending.size(), out);
  if (logged) return;
  for (const StreamId& id : group.ids_of(consumer)) put_raw_id(id, out);
}

void put_group(std::string_view name, const StreamGroup& group, uint8_t rdb_type, bool logged,
               std::string* out) {
  put_rdb_string(name, out);
  put_length_id(group.last_id, out);
  if (rdb_type >= kRdbWithAdded) put_rdb_length(static_cast<uint64_t>(group.entries_read), out);
  put_rdb_length(logged ? 0 : group.pending.size(), out);
  for (auto at = group.pending.first(); at && !logged; at.next()) {
    put_raw_id(at.id(), out);
    put_fixed(*out, at.value().delivered_ms);
    put_rdb_length(at.value().deliveries, out);
  }
  // Other servers would show the holder of released entries, so they get it only if it has some.
  const auto* unused = rdb_type < kRdbWithActive ? group.consumer(kStreamNobody) : nullptr;
  if (unused != nullptr && !unused->second.pending.empty()) unused = nullptr;
  put_rdb_length(group.consumers.size() - (unused != nullptr ? 1 : 0), out);
  for (const auto& consumer : group.consumers) {
    if (&consumer != unused) put_consumer(group, consumer, rdb_type, logged, out);
  }
}

void put_groups(const Stream& stream, uint8_t rdb_type, bool logged, std::string* out) {
  const StreamGroup* producers = rdb_type >= kRdbWithActive ? stream.producers() : nullptr;
  put_rdb_length(stream.groups().size() + (producers != nullptr ? 1 : 0), out);
  for (const auto& [name, group] : stream.groups()) put_group(name, group, rdb_type, logged, out);
  if (producers != nullptr) put_group(kStreamProducers, *producers, rdb_type, logged, out);
}

void put_block_id(const StreamId& id, std::string* out) {
  put_rdb_length(kRawIdBytes, out);
  put_raw_id(id, out);
}

std::string state_of(const Stream& stream, uint8_t rdb_type, bool logged) {
  std::string out;
  put_rdb_length(stream.length(), &out);
  for (const StreamId& id : {stream.last_id(), stream.first_id(), stream.max_deleted_id()}) {
    put_length_id(id, &out);
  }
  put_rdb_length(stream.entries_added(), &out);
  put_groups(stream, rdb_type, logged, &out);
  return out;
}

uint8_t rdb_type_of(bool dumped) { return dumped ? kRdbWithAdded : kRdbWithActive; }

}  // namespace

std::string stream_head(uint64_t pages, bool dumped) {
  std::string head(1, static_cast<char>(rdb_type_of(dumped)));
  put_rdb_length(pages, &head);
  return head;
}

void put_stream_page(const PartLabel& label, std::string_view block, std::string* out) {
  put_block_id(label.id, out);
  put_rdb_string(block, out);
}

void dump_stream_page(const PartLabel& label, std::string_view block, std::string* out) {
  put_block_id(label.id, out);
  put_rdb_compressed(block, out);
}

std::string stream_state(const Stream& stream, bool dumped) {
  return state_of(stream, rdb_type_of(dumped), false);
}

std::string logged_stream_state(const Stream& stream) {
  return state_of(stream, kRdbWithActive, true);
}

std::string encode_groups(const Stream& stream) {
  std::string out = stream_head(0) + stream_state(Stream());
  out.pop_back();  // which says that there are no groups
  put_groups(stream, kRdbWithActive, false, &out);
  return out;
}

void encode_stream(const Stream& stream, bool dumped, std::string* out) {
  out->append(stream_head(stream.blocks(), dumped));
  PageWalk walk;
  for (auto at = stream.blocks_.first(); at; at.next()) {
    Part& page = *at.value();
    (dumped ? dump_stream_page : put_stream_page)(page, {walk.enter(page), page.size}, out);
  }
  out->append(stream_state(stream, dumped));
}

std::string dump_producers(const Stream& stream) {
  std::string out;
  if (stream.producers() != nullptr) {
    put_group(kStreamProducers, *stream.producers(), kRdbWithActive, false, &out);
  }
  return out;
}

namespace {

void stream_encode(const Collection& value, std::string* out) {
  encode_stream(stream_in(value), false, out);
}

std::unique_ptr<CollectionImage> begin_stream_image(const Collection& value) {
  const Stream& stream = stream_in(value);
  return std::make_unique<PagesImage>(stream.pages(), stream_head(stream.blocks()), put_stream_page,
                                      stream_state(stream));
}

void dump(const Collection& value, std::string* out) {
  encode_stream(stream_in(value), true, out);
  out->append(dump_producers(stream_in(value)));
}

// --- reading ---

StreamId take_raw_id(Reader& in) {
  const uint64_t ms = std::byteswap(in.fixed<uint64_t>());
  return {ms, std::byteswap(in.fixed<uint64_t>())};
}

bool take_length_id(Reader& in, StreamId* id) {
  return take_rdb_length(in, &id->ms) && take_rdb_length(in, &id->seq);
}

// Times and counts of other writers may be any bytes; nobody has written one below `least`.
int64_t take_time(Reader& in, int64_t least = 0) { return std::max(in.fixed<int64_t>(), least); }

bool take_block(Reader& in, Stream* stream) {
  std::string bytes;
  if (!take_rdb_string(in, kRawIdBytes, &bytes) || bytes.size() != kRawIdBytes) return false;
  Reader id_bytes(bytes);
  const StreamId id = take_raw_id(id_bytes);
  if (!take_rdb_string(in, kMaxBlockBytes, &bytes) || !Listpack::valid(bytes)) return false;
  char* block = Listpack::copy(bytes);
  if (StreamBlock::valid(block, id) && stream->append_block(id, block)) return true;
  Listpack::destroy(block);
  return false;
}

// A log has made some of the groups and consumers already.
bool take_consumer(Reader& in, uint8_t rdb_type, bool logged, StreamGroup* group) {
  std::string name;
  if (!take_rdb_string(in, kMaxNameBytes, &name)) return false;
  if (!logged && group->consumer(name) != nullptr) return false;
  auto* consumer = Stream::make_consumer(*group, name);
  consumer->second.seen_ms = take_time(in);
  consumer->second.active_ms =
      rdb_type >= kRdbWithActive ? take_time(in, StreamConsumer::kNever) : consumer->second.seen_ms;
  uint64_t count = 0;
  if (!take_rdb_length(in, &count)) return false;
  for (; count > 0; --count) {
    const StreamId id = take_raw_id(in);
    if (!in.ok()) return false;
    StreamPending* pending = group->pending.find(id);
    if (pending == nullptr || pending->consumer != nullptr) return false;
    pending->consumer = consumer;
    StreamConsumer& state = consumer->second;
    state.pending.insert(id, {});
    state.latest_delivery_ms = std::max(state.latest_delivery_ms, pending->delivered_ms);
  }
  return true;
}

bool take_pending(Reader& in, StreamGroup* group, uint64_t count) {
  for (; count > 0; --count) {
    const StreamId id = take_raw_id(in);
    StreamPending pending{take_time(in), 0, nullptr};
    if (!take_rdb_length(in, &pending.deliveries)) return false;
    if (!group->pending.insert(id, pending).second) return false;
    group->index(id, pending);
  }
  return true;
}

bool take_group(Reader& in, uint8_t rdb_type, bool logged, Stream* stream) {
  std::string name;
  if (!take_rdb_string(in, kMaxNameBytes, &name)) return false;
  if (!logged && stream->find_group(name) != nullptr) return false;
  StreamGroup* group = stream->make_group(name);
  if (!take_length_id(in, &group->last_id)) return false;
  uint64_t read = 0;
  if (rdb_type < kRdbWithAdded) {
    group->entries_read = stream->entries_up_to(group->last_id);
  } else if (take_rdb_length(in, &read)) {
    group->entries_read = std::max(static_cast<int64_t>(read), StreamGroup::kUnknownRead);
  }
  uint64_t pending = 0, consumers = 0;
  if (!take_rdb_length(in, &pending) || !take_pending(in, group, pending)) return false;
  if (!take_rdb_length(in, &consumers)) return false;
  uint64_t owned = 0;
  for (; consumers > 0; --consumers) {
    if (!take_consumer(in, rdb_type, logged, group)) return false;
  }
  for (const auto& consumer : group->consumers) owned += consumer.second.pending.size();
  return owned == group->pending.size();  // X3
}

bool producers_follow(Reader ahead) {
  std::string name;
  return take_rdb_string(ahead, kStreamProducers.size(), &name) && name == kStreamProducers;
}

// All that follows the blocks. *first is what it says of the first id.
bool take_state(Reader& in, uint8_t rdb_type, bool logged, Stream* stream, StreamId* first) {
  uint64_t count = 0, length = 0;
  StreamId last, max_deleted;
  if (!take_rdb_length(in, &length) || length != stream->length()) return false;
  if (!take_length_id(in, &last) || last < stream->top_id()) return false;
  uint64_t added = length;
  if (rdb_type >= kRdbWithAdded) {
    if (!take_length_id(in, first) || !take_length_id(in, &max_deleted)) return false;
    if (!take_rdb_length(in, &added) || added > INT64_MAX) return false;
  }
  stream->set_ids(last, added, max_deleted);
  if (!take_rdb_length(in, &count)) return false;
  for (; count > 0; --count) {
    if (!take_group(in, rdb_type, logged, stream)) return false;
  }
  if (producers_follow(in) && !take_group(in, kRdbWithActive, logged, stream)) return false;
  return in.ok();
}

bool stream_decode(uint8_t rdb_type, Reader& in, const CollectionLimits& /*limits*/,
                   Collection* out) {
  auto stream = std::make_unique<Stream>();
  uint64_t blocks = 0;
  if (!take_rdb_length(in, &blocks)) return false;
  for (; blocks > 0; --blocks) {
    if (!take_block(in, stream.get())) return false;
  }
  StreamId first;  // the blocks say it too
  if (!take_state(in, rdb_type, false, stream.get(), &first)) return false;
  *out = {Encoding::kStream, stream.release()};
  return true;
}

// --- effects ---

void apply_add(Reader& in, const CollectionLimits& limits, Stream& stream) {
  const StreamId id = take_stream_id(in);
  StreamPairs pairs;
  pairs.count = in.varint();
  pairs.bytes = in.bytes(in.left());
  stream.add(id, pairs, limits);
}

void apply_set_ids(Reader& in, Stream& stream) {
  const StreamId last = take_stream_id(in);
  const uint64_t added = in.varint();
  stream.set_ids(last, added, take_stream_id(in));
}

void set_group(Reader& in, StreamGroup* group) {
  const StreamId last = take_stream_id(in);
  const int64_t read = take_count_or_none(in);
  if (group == nullptr) return;
  group->last_id = last;
  group->entries_read = read;
}

void apply_consumer_create(Reader& in, StreamGroup* group) {
  const std::string_view name = in.sized_bytes();
  const auto seen_ms = static_cast<int64_t>(in.varint());
  if (group == nullptr || group->consumer(name) != nullptr) return;
  Stream::make_consumer(*group, name)->second.seen_ms = seen_ms;
}

void apply_read(Reader& in, StreamGroup* group) {
  set_group(in, group);
  const std::string_view name = in.sized_bytes();
  const auto now_ms = static_cast<int64_t>(in.varint());
  auto* consumer = group == nullptr ? nullptr : Stream::make_consumer(*group, name);
  if (consumer != nullptr) {
    consumer->second.seen_ms = now_ms;
    if (!in.at_end()) consumer->second.active_ms = now_ms;
  }
  StreamIdReader ids(in);
  while (!in.at_end() && in.ok()) {
    const StreamId id = ids.take();
    if (consumer != nullptr) Stream::assign(*group, *consumer, id, now_ms, 1);
  }
}

void apply_claim(Reader& in, StreamGroup* group) {
  const std::string_view name = in.sized_bytes();
  const auto seen_ms = static_cast<int64_t>(in.varint());
  const bool active = in.fixed<uint8_t>() != 0;
  const auto delivered_ms = static_cast<int64_t>(in.varint());
  auto* consumer = group == nullptr ? nullptr : Stream::make_consumer(*group, name);
  if (consumer != nullptr) {
    consumer->second.seen_ms = seen_ms;
    if (active) consumer->second.active_ms = seen_ms;
  }
  StreamIdReader ids(in);
  while (!in.at_end() && in.ok()) {
    const StreamId id = ids.take();
    const uint64_t deliveries = in.varint();
    if (consumer != nullptr) Stream::assign(*group, *consumer, id, delivered_ms, deliveries);
  }
}

// The effects on a group; those of none are over here.
void apply_to_group(EffectType type, Reader& in, Stream& stream) {
  const std::string_view name = in.sized_bytes();
  StreamGroup* group =
      type == EffectType::kStreamGroupCreate ? stream.make_group(name) : stream.find_group(name);
  switch (type) {
    case EffectType::kStreamGroupCreate:
    case EffectType::kStreamGroupSet:
      return set_group(in, group);
    case EffectType::kStreamGroupDrop:
      return stream.drop_group(name);
    case EffectType::kStreamConsumerCreate:
      return apply_consumer_create(in, group);
    case EffectType::kStreamConsumerDrop: {
      const std::string_view consumer = in.sized_bytes();
      if (group != nullptr) Stream::drop_consumer(*group, consumer);
      return;
    }
    case EffectType::kStreamRead:
      return apply_read(in, group);
    case EffectType::kStreamClaim:
      return apply_claim(in, group);
    case EffectType::kStreamAck: {
      StreamIdReader ids(in);
      while (!in.at_end() && in.ok()) {
        const StreamId id = ids.take();
        if (group != nullptr) Stream::acknowledge(*group, id);
      }
      return;
    }
    default:
      HF_ASSERT(false);
  }
}

void stream_apply(EffectType type, Reader& in, const CollectionLimits& limits, Collection* value) {
  Stream& stream = *static_cast<Stream*>(value->data);
  switch (type) {
    case EffectType::kStreamAdd:
      return apply_add(in, limits, stream);
    case EffectType::kStreamRemove: {
      StreamIdReader ids(in);
      while (!in.at_end() && in.ok()) stream.remove(ids.take());
      return;
    }
    case EffectType::kStreamTrim:
      return stream.trim(take_stream_id(in));
    case EffectType::kStreamSetIds:
      return apply_set_ids(in, stream);
    default:
      return apply_to_group(type, in, stream);
  }
}

// --- the rest ---

Collection stream_create() { return {Encoding::kStream, new Stream}; }

bool stream_destroy_some(Collection& value, uint64_t* budget) {
  auto* stream = static_cast<Stream*>(value.data);
  if (!stream->destroy_some(budget)) return false;
  delete stream;
  value.data = nullptr;
  return true;
}

uint64_t stream_size(const Collection& value) { return stream_in(value).length(); }
size_t stream_memory(const Collection& value) { return stream_in(value).memory(); }

bool stream_creates(EffectType type) {
  return type == EffectType::kStreamAdd || type == EffectType::kStreamGroupCreate;
}

void stream_load_pages(EffectType type, Reader& operands, const Collection& value) {
  stream_in(value).load_pages(type, operands);
}

}  // namespace

bool take_stream_state(std::string_view state, bool logged, Stream* stream) {
  Reader in(state);
  if (!take_state(in, kRdbWithActive, logged, stream, &stream->first_id_) || !in.at_end())
    return false;
  const auto first = stream->blocks_.first();
  return !first || (first.id() <= stream->first_id_ && stream->first_id_ <= first.value()->last);
}

const CollectionType kStreamType = {stream_create,  stream_destroy_some, stream_size,
                                    stream_memory,  stream_encode,       stream_decode,
                                    stream_creates, stream_apply,        "\x0f\x13\x15",
                                    dump,           begin_stream_image,  stream_load_pages};

}  // namespace holdfast
