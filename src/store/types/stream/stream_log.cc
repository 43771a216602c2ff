// Stream: the log of its pending entries. It says which groups there are, and which consumer has
// which entry. The positions of groups and the times of consumers come from the head.
#include <utility>

#include "store/types/stream/stream.h"
#include "store/types/stream/stream_effects.h"

namespace holdfast {
namespace {

using PendingCursor = IdTree<StreamPending>::Cursor;

// Appends one claim, of the entry at *at and of those behind it that were handed out with it, up to
// about `bytes`. Moves *at behind them, and returns the size of the claim.
size_t log_claim(ChangeLog& log, std::string_view group, PendingCursor* at, size_t bytes) {
  const StreamPending first = at->value();
  std::string operands;
  put_bytes(operands, group);
  put_bytes(operands, first.consumer->first);
  put_varint(operands, 0);          // when the consumer was seen
  put_fixed(operands, uint8_t{0});  // whether it was active
  put_varint(operands, static_cast<uint64_t>(first.delivered_ms));
  StreamIdWriter ids(operands);
  do {
    ids.put(at->id());
    put_varint(operands, at->value().deliveries);
    at->next();
  } while (*at && operands.size() < bytes && at->value().consumer == first.consumer &&
           at->value().delivered_ms == first.delivered_ms);
  log.append(EffectType::kStreamClaim, operands, true);
  return operands.size();
}

}  // namespace

void log_group(ChangeLog& log, std::string_view group, bool exists) {
  std::string operands;
  put_bytes(operands, group);
  if (exists) {
    put_stream_id(operands, {});
    put_count_or_none(operands, 0);
  }
  log.append(exists ? EffectType::kStreamGroupCreate : EffectType::kStreamGroupDrop, operands,
             false);
}

void log_no_consumer(ChangeLog& log, std::string_view group, std::string_view consumer) {
  std::string operands;
  put_bytes(operands, group);
  put_bytes(operands, consumer);
  log.append(EffectType::kStreamConsumerDrop, operands, false);
}

void log_pending(ChangeLog& log, std::string_view name, const StreamGroup& group,
                 const StreamId& id) {
  if (PendingCursor at = group.pending.at_or_after(id); at && at.id() == id) {
    log_claim(log, name, &at, 0);
    return;
  }
  std::string operands;
  put_bytes(operands, name);
  put_stream_id(operands, id);
  log.append(EffectType::kStreamAck, operands, false);
}

size_t Stream::pending_memory() const {
  constexpr size_t kBytesOfEntry = 64;
  uint64_t count = producers_ != nullptr ? producers_->pending.size() : 0;
  for (const auto& [name, group] : groups_) count += group.pending.size();
  return count * kBytesOfEntry;
}

// A group that is made meanwhile has all its effects in the log, and needs no base.
bool Stream::extend_base(bool first, size_t bytes) {
  HF_ASSERT(changes != nullptr && (first || base_ != nullptr));
  if (first) {
    base_ = std::make_unique<Base>();
    if (producers_ != nullptr) base_->groups.emplace_back(kStreamProducers);
    for (const auto& [name, group] : groups_) base_->groups.push_back(name);
    for (const std::string& name : base_->groups) log_group(*changes, name, true);
  }
  for (size_t logged = 0; !base_->groups.empty(); base_->groups.pop_back()) {
    const std::string& name = base_->groups.back();
    const StreamGroup* group = find_group(name);
    const StreamId from = std::exchange(base_->id, {});
    if (group == nullptr) continue;
    PendingCursor at = group->pending.at_or_after(from);
    while (at && logged < bytes) logged += log_claim(*changes, name, &at, bytes);
    if (!at) continue;
    base_->id = at.id();
    return true;
  }
  base_.reset();
  return false;
}

}  // namespace holdfast
