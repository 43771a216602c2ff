// See shard_log.h.
#include "engine/disk/log/shard_log.h"

namespace holdfast::disk {

void ShardLog::append(LoggedGroup group) {
  HF_ASSERT(groups_.empty() || group.first == last() + 1);
  HF_ASSERT(group.first <= group.last);
  bytes_ += group.bytes;
  groups_.push_back(std::move(group));
}

// A group may have been truncated while it was written, and another one begin where it did.
void ShardLog::placed(Seq first, const Bytes& bytes, const WalPlace& at) {
  const auto found =
      std::lower_bound(groups_.begin(), groups_.end(), first,
                       [](const LoggedGroup& group, Seq seq) { return group.first < seq; });
  if (found == groups_.end() || !found->in_memory.is(bytes)) return;
  found->at = at;
  found->in_memory = nullptr;
}

void ShardLog::truncate(Seq last_kept) {
  while (!groups_.empty() && groups_.back().first > last_kept) {
    bytes_ -= groups_.back().bytes;
    groups_.pop_back();
  }
  if (groups_.empty() || groups_.back().last <= last_kept) return;
  // What is kept of the group's bytes is not known without reading it: its share is counted.
  LoggedGroup& cut = groups_.back();
  const uint64_t entries = cut.last - cut.first + 1;
  const uint64_t kept = cut.bytes * (last_kept - cut.first + 1) / entries;
  bytes_ -= cut.bytes - kept;
  cut.bytes = kept;
  cut.last = last_kept;
}

void ShardLog::release(Seq seq) {
  while (!groups_.empty() && groups_.front().last <= seq) {
    bytes_ -= groups_.front().bytes;
    groups_.pop_front();
  }
}

void ShardLog::pass_on(Seq seq, ShardLog* older) {
  while (!groups_.empty() && groups_.front().last <= seq && groups_.front().placed()) {
    bytes_ -= groups_.front().bytes;
    older->append(std::move(groups_.front()));
    groups_.pop_front();
  }
}

void ShardLog::replace_placed(std::vector<LoggedGroup> copies) {
  ShardLog moved;
  for (LoggedGroup& copy : copies) moved.append(std::move(copy));
  moved.release(first_block() == LoggedGroup::kUnplaced ? moved.last() : first() - 1);
  Seq last_placed = 0;
  for (; !groups_.empty() && groups_.front().placed(); groups_.pop_front()) {
    LoggedGroup& old = groups_.front();
    HF_ASSERT(old.first >= moved.first() && old.last <= moved.last());
    last_placed = old.last;
    for (LoggedRecord& record : old.records) {
      if (record.seq > old.last) break;
      const auto copy = std::ranges::lower_bound(moved.groups_, record.seq, {}, &LoggedGroup::last);
      copy->records.push_back(std::move(record));
    }
  }
  moved.truncate(last_placed);
  for (LoggedGroup& unplaced : groups_) moved.append(std::move(unplaced));
  groups_ = std::move(moved.groups_);
  bytes_ = moved.bytes_;
}

std::deque<LoggedGroup>::const_iterator ShardLog::at_or_above(Seq seq) const {
  return std::lower_bound(groups_.begin(), groups_.end(), seq,
                          [](const LoggedGroup& group, Seq wanted) { return group.last < wanted; });
}

const LoggedGroup* ShardLog::first_above(Seq seq) const {
  const auto found = at_or_above(seq + 1);
  return found == groups_.end() ? nullptr : &*found;
}

const LoggedRecord* ShardLog::record_of(const RecordKey& key, Seq seq, bool on_device) const {
  const LoggedGroup* group = seq == 0 ? nullptr : first_above(seq - 1);
  if (group == nullptr || group->first > seq || (on_device && !group->placed())) return nullptr;
  auto at =
      std::lower_bound(group->records.begin(), group->records.end(), seq,
                       [](const LoggedRecord& record, Seq wanted) { return record.seq < wanted; });
  for (; at != group->records.end() && at->seq == seq; ++at) {
    if (at->final && at->db == key.db && at->key == key.key) return &*at;
  }
  return nullptr;
}

// --- all shards ---

Retired* ShardLogs::retired(ShardId shard) {
  const auto found = retired_.find(shard);
  return found == retired_.end() ? nullptr : &found->second;
}

Seq ShardLogs::first(ShardId shard) const {
  if (const auto found = retired_.find(shard); found != retired_.end()) {
    const Retired& log = found->second;
    return log.moved.empty() ? log.in_ring.first() : log.moved.front().entries.first;
  }
  const auto found = logs_.find(shard);
  return found == logs_.end() ? 0 : found->second.first();
}

Seq ShardLogs::last(ShardId shard) const {
  const auto log = logs_.find(shard);
  if (log != logs_.end() && log->second.last() != 0) return log->second.last();
  const auto found = retired_.find(shard);
  if (found == retired_.end()) return 0;
  const Retired& old = found->second;
  return old.in_ring.last() != 0 ? old.in_ring.last() : old.moved.back().entries.last;
}

const ShardLog* ShardLogs::log_with(ShardId shard, Seq seq) const {
  const auto has_it = [seq](const ShardLog& log) {
    return seq >= log.first() && seq <= log.last();
  };
  const auto log = logs_.find(shard);
  if (log != logs_.end() && has_it(log->second)) return &log->second;
  const auto old = retired_.find(shard);
  return old != retired_.end() && has_it(old->second.in_ring) ? &old->second.in_ring : nullptr;
}

const MovedGroup* ShardLogs::moved_with(ShardId shard, Seq seq) const {
  const auto old = retired_.find(shard);
  if (old == retired_.end()) return nullptr;
  const std::deque<MovedGroup>& moved = old->second.moved;
  const auto found = std::ranges::partition_point(
      moved, [seq](const MovedGroup& group) { return group.entries.last < seq; });
  return found != moved.end() && found->entries.first <= seq ? &*found : nullptr;
}

uint64_t ShardLogs::bytes() const {
  uint64_t bytes = 0;
  for (const auto& [shard, log] : logs_) bytes += log.bytes();
  return bytes;
}

uint64_t ShardLogs::bytes_of(ShardId shard) const {
  const auto found = logs_.find(shard);
  return found == logs_.end() ? 0 : found->second.bytes();
}

const LoggedRecord* ShardLogs::record_of(ShardId shard, const RecordKey& key, Seq seq,
                                         bool on_device) const {
  const auto log = logs_.find(shard);
  return log == logs_.end() ? nullptr : log->second.record_of(key, seq, on_device);
}

const std::pair<const ShardId, ShardLog>* ShardLogs::oldest() const {
  const std::pair<const ShardId, ShardLog>* oldest = nullptr;
  for (const auto& each : logs_) {
    const uint64_t block =
        oldest == nullptr ? LoggedGroup::kUnplaced : oldest->second.first_block();
    if (each.second.first_block() < block) oldest = &each;
  }
  return oldest;
}

void ShardLogs::truncate(ShardId shard, Seq last_kept) {
  logs_[shard].truncate(last_kept);
  truncate_retired(shard, last_kept);
  note_change(shard);
}

void ShardLogs::truncate_retired(ShardId shard, Seq last_kept) {
  const auto found = retired_.find(shard);
  if (found == retired_.end()) return;
  Retired& log = found->second;
  if (!log.moved.empty() && log.moved.back().entries.last > last_kept) {
    return release_retired(shard, UINT64_MAX);
  }
  if (log.in_ring.last() > last_kept) log.moving = nullptr;
  log.in_ring.truncate(last_kept);
  count_retired(shard);
}

void ShardLogs::retire(ShardId shard, Seq seq) {
  logs_[shard].pass_on(seq, &retired_[shard].in_ring);
  count_retired(shard);
  note_change(shard);
  space_.owes(bytes());
}

void ShardLogs::moved(ShardId shard, Seq last, const SpilledGroup& place) {
  Retired& log = retired_.at(shard);
  log.moved.push_back({{log.in_ring.first(), last, last}, place});
  log.moved_bytes += place.bytes;
  log.in_ring.release(last);
  HF_ASSERT(log.in_ring.groups().empty() || log.in_ring.first() == last + 1);
  count_retired(shard);
}

void ShardLogs::release(ShardId shard, Seq seq) {
  release_retired(shard, seq);
  logs_[shard].release(seq);
  note_change(shard);
  space_.owes(bytes());
}

void ShardLogs::release_retired(ShardId shard, Seq seq) {
  const auto found = retired_.find(shard);
  if (found == retired_.end()) return;
  Retired& log = found->second;
  for (; !log.moved.empty() && log.moved.front().entries.last <= seq; log.moved.pop_front()) {
    log.moved_bytes -= log.moved.front().place.bytes;
    space_.give_back(log.moved.front().place.extent);
  }
  const Seq first = log.in_ring.first();
  log.in_ring.release(seq);
  if (log.in_ring.first() != first) log.moving = nullptr;
  count_retired(shard);
}

void ShardLogs::count_retired(ShardId shard) {
  Retired& log = retired_.at(shard);
  log.memory.emplace(log.in_ring.groups().size() * sizeof(LoggedGroup));
  if (log.moved.empty() && log.in_ring.groups().empty()) retired_.erase(shard);
}

void ShardLogs::note_activity(ShardId shard) {
  const auto log = logs_.find(shard);
  if (log != logs_.end()) log->second.active_at = clock_.mono();
}

void ShardLogs::note_change(ShardId shard) {
  const auto log = logs_.find(shard);
  if (log == logs_.end()) return;
  log->second.active_at = clock_.mono();
  log->second.version = ++changes_;
}

}  // namespace holdfast::disk
