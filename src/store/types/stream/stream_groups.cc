// See stream.h. Groups, consumers, what is pending.
#include <algorithm>
#include <cstring>

#include "base/codec.h"
#include "base/sha.h"
#include "store/types/stream/stream.h"

namespace holdfast {

const StreamConsumers::value_type* StreamGroup::consumer(std::string_view name) const {
  const auto at = consumers.find(name);
  return at == consumers.end() ? nullptr : &*at;
}

std::vector<StreamId> StreamGroup::ids_of(const StreamConsumers::value_type& owner) const {
  std::vector<StreamId> ids;
  ids.reserve(owner.second.pending.size());
  for (auto at = owner.second.pending.first(); at; at.next()) ids.push_back(at.id());
  if (owner.first != kStreamNobody) return ids;
  std::vector<std::pair<int64_t, StreamId>> turns;
  turns.reserve(ids.size());
  for (const StreamId& id : ids) turns.emplace_back(pending.find(id)->delivered_ms, id);
  std::ranges::sort(turns);
  for (size_t i = 0; i < ids.size(); ++i) ids[i] = turns[i].second;
  return ids;
}

void StreamGroup::add_tag(const StreamId& id, const StreamPending& entry) {
  if (tags == nullptr) return;
  tags->ids[{static_cast<uint64_t>(entry.delivered_ms), entry.deliveries}] = id;
}

void StreamGroup::drop_tag(const StreamId& id, const StreamPending& entry) {
  if (tags == nullptr) return;
  const auto at = tags->ids.find({static_cast<uint64_t>(entry.delivered_ms), entry.deliveries});
  if (at != tags->ids.end() && at->second == id) tags->ids.erase(at);
}

StreamTag StreamTag::of(std::string_view producer, std::string_view id) {
  std::string both;
  put_bytes(both, producer);
  both += id;
  const Sha256 hash = sha256(both);
  StreamTag tag;
  std::memcpy(&tag, hash.data(), sizeof(tag));
  tag.time &= INT64_MAX;
  return tag;
}

const StreamGroup* Stream::group(std::string_view name) const {
  const auto at = groups_.find(name);
  return at == groups_.end() ? nullptr : &at->second;
}

StreamGroup* Stream::find_group(std::string_view name) {
  if (name == kStreamProducers) return producers_.get();
  const auto at = groups_.find(name);
  return at == groups_.end() ? nullptr : &at->second;
}

StreamGroup* Stream::make_group(std::string_view name) {
  StreamGroup* group = find_group(name);
  if (group != nullptr) return group;
  if (name != kStreamProducers) return &groups_.try_emplace(std::string(name)).first->second;
  producers_ = std::make_unique<StreamGroup>();
  producers_->tags = std::make_unique<StreamTags>();
  return producers_.get();
}

void Stream::drop_group(std::string_view name) {
  if (name == kStreamProducers) producers_.reset();
  const auto at = groups_.find(name);
  if (at != groups_.end()) groups_.erase(at);
}

StreamConsumers::value_type* Stream::make_consumer(StreamGroup& group, std::string_view name) {
  const auto at = group.consumers.find(name);
  if (at != group.consumers.end()) return &*at;
  return &*group.consumers.try_emplace(std::string(name)).first;
}

void Stream::drop_consumer(StreamGroup& group, std::string_view name) {
  const auto at = group.consumers.find(name);
  if (at == group.consumers.end()) return;
  for (auto id = at->second.pending.first(); id; id.next()) {
    group.drop_tag(id.id(), *group.pending.find(id.id()));
    group.pending.erase(id.id());
  }
  group.consumers.erase(at);
}

void Stream::assign(StreamGroup& group, StreamConsumers::value_type& consumer, const StreamId& id,
                    int64_t delivered_ms, uint64_t deliveries) {
  consumer.second.latest_delivery_ms = std::max(consumer.second.latest_delivery_ms, delivered_ms);
  const auto [pending, added] = group.pending.insert(id, {delivered_ms, deliveries, &consumer});
  if (added) {
    group.add_tag(id, *pending);
    if (group.tags != nullptr) ++group.entries_read;
  } else {
    group.drop_tag(id, *pending);
    pending->delivered_ms = delivered_ms;
    pending->deliveries = deliveries;
    group.add_tag(id, *pending);
    if (pending->consumer == &consumer) return;
    pending->consumer->second.pending.erase(id);
    pending->consumer = &consumer;
  }
  consumer.second.pending.insert(id, {});
}

void Stream::acknowledge(StreamGroup& group, const StreamId& id) {
  const StreamPending* pending = group.pending.find(id);
  if (pending == nullptr) return;
  group.drop_tag(id, *pending);
  pending->consumer->second.pending.erase(id);  // X3
  group.pending.erase(id);
}

bool Stream::has_deleted_from(const StreamId& id) const {
  if (length_ == 0 || max_deleted_id_.zero() || first_id_ > max_deleted_id_) return false;
  return id <= max_deleted_id_;
}

int64_t Stream::entries_up_to(const StreamId& id) const {
  const auto added = static_cast<int64_t>(entries_added_);
  const auto gone = static_cast<int64_t>(entries_added_ - length_);
  if (entries_added_ == 0) return 0;
  if (length_ == 0 && id <= last_id_) return added;
  if (id == last_id_) return added;
  if (id > last_id_) return StreamGroup::kUnknownRead;
  // With something deleted behind the first entry, only the ends can be told.
  if (max_deleted_id_.zero() || max_deleted_id_ < first_id_) {
    if (id < first_id_) return gone;
    if (id == first_id_) return gone + 1;
  }
  return StreamGroup::kUnknownRead;
}

bool Stream::lag(const StreamGroup& group, int64_t* entries) const {
  // A group behind the first entry has lost entries to trimming, which its counter does not show.
  if (length_ == 0 || (group.last_id < first_id_ && max_deleted_id_ < first_id_)) {
    *entries = static_cast<int64_t>(length_);
    return true;
  }
  int64_t read = group.entries_read;
  if (read == StreamGroup::kUnknownRead || has_deleted_from(group.last_id)) {
    read = entries_up_to(group.last_id);
  }
  if (read == StreamGroup::kUnknownRead) return false;
  *entries = static_cast<int64_t>(entries_added_) - read;
  return true;
}

}  // namespace holdfast
