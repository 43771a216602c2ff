// See stream.h. Groups, consumers, what is pending.
#include <algorithm>
#include <cstring>

#include "base/assert.h"
#include "base/codec.h"
#include "base/sha.h"
#include "store/types/stream/stream.h"

namespace holdfast {
namespace {

ClaimPlace claim_place(const StreamId& id, const StreamPending& entry) {
  return {!was_released(entry.consumer->first, entry.delivered_ms), entry.delivered_ms, id};
}

// Moves the end of the order on. Entries that are delivered after `now_ms` stay behind it, so they
// cost nothing until it is their turn.
void extend_order(const StreamGroup& group, int64_t now_ms) {
  constexpr size_t kLeastPlaces = 4096;
  ClaimOrder& order = *group.claim_order;
  const size_t wanted = std::max(kLeastPlaces, order.places.size());
  ClaimPlace end{true, now_ms + 1};
  std::vector<ClaimPlace> found;
  const auto cut = [&] {
    if (found.size() <= wanted) return;
    std::ranges::nth_element(found, found.begin() + static_cast<ptrdiff_t>(wanted));
    end = found[wanted];
    found.resize(wanted);
  };
  for (auto at = group.pending.first(); at; at.next()) {
    const ClaimPlace place = claim_place(at.id(), at.value());
    if (place >= order.end && place < end) found.push_back(place);
    if (found.size() == 2 * wanted) cut();
  }
  cut();
  HF_ASSERT(end > order.end);
  order.places.insert(found.begin(), found.end());
  order.end = end;
}

}  // namespace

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

int64_t StreamGroup::visit_idle(int64_t now_ms, int64_t min_idle_ms,
                                const std::function<bool(const StreamId&)>& visit) const {
  HF_ASSERT(min_idle_ms >= 0);
  if (claim_order == nullptr) claim_order = std::make_unique<ClaimOrder>();
  const std::set<ClaimPlace>& places = claim_order->places;
  for (auto at = places.begin();;) {
    const ClaimPlace place = at == places.end() ? claim_order->end : *at;
    const int64_t since_ms = place.owned ? place.delivered_ms : 0;
    if (now_ms - since_ms < min_idle_ms) return since_ms;
    if (at == places.end()) {
      extend_order(*this, now_ms);
      at = places.lower_bound(place);
    } else if (!visit(at++->id)) {
      return since_ms;
    }
  }
}

void StreamGroup::index(const StreamId& id, const StreamPending& entry) {
  if (claim_order != nullptr && claim_place(id, entry) < claim_order->end) {
    claim_order->places.insert(claim_place(id, entry));
  }
  if (tags == nullptr) return;
  tags->ids[{static_cast<uint64_t>(entry.delivered_ms), entry.deliveries}] = id;
}

void StreamGroup::unindex(const StreamId& id, const StreamPending& entry) {
  if (claim_order != nullptr) claim_order->places.erase(claim_place(id, entry));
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
    group.unindex(id.id(), *group.pending.find(id.id()));
    group.pending.erase(id.id());
  }
  group.consumers.erase(at);
}

void Stream::assign(StreamGroup& group, StreamConsumers::value_type& consumer, const StreamId& id,
                    int64_t delivered_ms, uint64_t deliveries) {
  consumer.second.latest_delivery_ms = std::max(consumer.second.latest_delivery_ms, delivered_ms);
  const auto [pending, added] = group.pending.insert(id, {delivered_ms, deliveries, &consumer});
  if (added) {
    group.index(id, *pending);
    if (group.tags != nullptr) ++group.entries_read;
  } else {
    group.unindex(id, *pending);
    auto* const before = pending->consumer;
    *pending = {delivered_ms, deliveries, &consumer};
    group.index(id, *pending);
    if (before == &consumer) return;
    before->second.pending.erase(id);
  }
  consumer.second.pending.insert(id, {});
}

void Stream::acknowledge(StreamGroup& group, const StreamId& id) {
  const StreamPending* pending = group.pending.find(id);
  if (pending == nullptr) return;
  group.unindex(id, *pending);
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
