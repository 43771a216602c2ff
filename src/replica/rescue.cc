// See rescue.h.
#include "replica/rescue.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "replica/checkpoint.h"
#include "replica/consensus/elected_core.h"
#include "replica/required_format.h"
#include "replica/transactions/steps.h"
#include "store/effects/effect.h"
#include "store/effects/entry.h"
#include "store/keyspace.h"
#include "store/parts/part_records.h"

namespace holdfast {
namespace {

constexpr ShardId kShard = 0;  // of the new store
constexpr size_t kPieceBytes = 1 << 20;

class Rescue {
 public:
  Rescue(Engine& from, Engine& to, const WaitUntil& wait_until)
      : from_(from), to_(to), wait_until_(wait_until) {}

  Result<Rescued> run(const RecoveredShard& shard) {
    require_format(to_, from_.info().format);
    Status status = copy_checkpoint(shard);
    if (status.ok()) status = copy_log(shard);
    if (status.ok() && (knows_slots_ || !attempts_.empty())) status = leave_cluster(shard.shard);
    if (!status.ok()) return status;
    return std::move(rescued_);
  }

 private:
  // Each write is done before the next one is read.
  Status done(const std::function<void(Engine::Done)>& write) {
    std::optional<Status> result;
    write([&result](const Status& status) { result = status; });
    wait_until_([&result] { return result.has_value(); });
    return *result;
  }

  Status copy_checkpoint(const RecoveredShard& shard) {
    Keyspace keyspace(0);  // for what a checkpoint keeps beside its records
    LogSummary log;
    bool whole = true;
    Status status =
        load_checkpoint_state(shard.checkpoint.state, &log, &rescued_.members, keyspace, &whole);
    if (status.ok() && !whole) {
      status = Status::invalid("it holds a part of a snapshot only: take another copy");
    }
    if (!status.ok()) return status;
    knows_slots_ = keyspace.catalog().holdings().known;
    for (const auto& [attempt, record] : keyspace.catalog().transactions()) {
      attempts_.insert(attempt);
    }
    if (status = copy_records(shard.shard); !status.ok()) return status;
    rescued_.last_seq = shard.checkpoint.seq;
    end_ = {1, log.last.seq, log.last.crc};
    if (shard.checkpoint.seq == 0) return {};
    const CheckpointMeta meta{shard.checkpoint.seq,
                              encode_checkpoint_state({end_, {}}, {}, keyspace)};
    return done([&](const Engine::Done& d) { to_.finish_checkpoint(kShard, meta, d); });
  }

  Status copy_records(ShardId shard) {
    Status status;
    const Status visited =
        from_.visit_records(shard, [&](const RecordKey& key, std::string_view image) {
          keys_.push_back({key.db, key.slot, std::string(key.key)});
          images_.emplace_back(image);
          bytes_ += key.key.size() + image.size();
          if (!is_part(image)) ++rescued_.records;
          if (bytes_ >= kPieceBytes) status = write_records();
          return status.ok();
        });
    if (status.ok()) status = visited;
    return status.ok() ? write_records() : status;
  }

  Status write_records() {
    std::vector<RecordWrite> writes;
    for (size_t i = 0; i < keys_.size(); ++i) {
      writes.push_back({{keys_[i].db, keys_[i].slot, keys_[i].key}, false, images_[i]});
    }
    const Status status = done([&](const Engine::Done& d) {
      to_.write_records(kShard, writes, [d](const Status& written, const auto&) { d(written); });
    });
    keys_.clear();
    images_.clear();
    bytes_ = 0;
    return status;
  }

  // The same effects under the same numbers, in the only epoch that a store has known that has
  // always been alone. What is about epochs and members says nothing any more.
  Status copy_log(const RecoveredShard& shard) {
    const Seq first = shard.checkpoint.seq + 1;
    if (shard.last_seq < first) return {};
    std::string group;
    Seq group_first = first;
    Status status;
    const auto write = [&] {
      if (group.empty()) return;
      LogGroup all{std::exchange(group_first, end_.seq + 1),
                   end_.seq,
                   std::make_shared<const std::string>(std::exchange(group, {})),
                   {}};
      status = done([&](const Engine::Done& d) { to_.append(kShard, std::move(all), d); });
    };
    const Status read =
        from_.read_log(shard.shard, first, shard.last_seq, [&](Seq, std::string_view entry) {
          const Result<EntryHeader> header = read_entry_header(entry);
          status = header.status();
          if (!status.ok()) return false;
          append(header.value(), entry, &group);
          if (group.size() >= kPieceBytes) write();
          return status.ok();
        });
    if (status.ok()) status = read;
    if (status.ok()) write();
    return status;
  }

  // A cluster's shard serves only its own slots, and hides those that are moving. Its open
  // transactions wait for other shards, which the new store will never hear of.
  Status leave_cluster(ShardId shard) {
    Holdings all;
    all.add({{0, kSlotCount - 1}, 0});
    std::string buffer;
    EntryWriter writer(&buffer);
    writer.begin({.epoch = end_.epoch,
                  .seq = end_.seq + 1,
                  .log_clock_ms = rescued_.last_ms,
                  .previous_crc = end_.crc});
    const std::string holdings = all.encode();
    writer.add(Effect::hold(holdings));
    for (const std::string& attempt : attempts_) {
      writer.add(Effect::erase_transaction(attempt, false));
      // A cluster that began with a single server's store has that as shard 1.
      const ShardId home = AttemptId::parse(attempt).value_or(AttemptId()).home;
      if (home != std::max<ShardId>(shard, 1)) ++rescued_.pledges;
    }
    writer.end();
    const LogGroup group{end_.seq + 1, end_.seq + 1, writer.take()};
    return done([&](const Engine::Done& d) { to_.append(kShard, group, d); });
  }

  // An entry that cannot be decoded is copied all the same, and the server reports it.
  void note_attempts(std::string_view entry) {
    (void)read_checked_effects(entry, no_keys_, [this](const Effect& effect) {
      std::string_view attempt, record;
      if (effect.type == EffectType::kEraseTransaction) {
        attempts_.erase(std::string(effect.value));
      } else if (effect.type == EffectType::kPutTransaction &&
                 parse_library_image(effect.value, &attempt, &record)) {
        attempts_.emplace(attempt);
      }
    });
  }

  void append(EntryHeader header, std::string_view entry, std::string* out) {
    if (auto members = members_named(header, entry)) rescued_.members = std::move(*members);
    knows_slots_ = knows_slots_ || header.version >= kEntryVersionSlots;
    if (header.version >= kEntryVersionTransactions) note_attempts(entry);
    ++rescued_.entries;
    rescued_.last_seq = header.seq;
    rescued_.last_ms = std::max(rescued_.last_ms, header.log_clock_ms);
    std::string_view payload = entry.substr(kEntryHeaderBytes);
    if (header.kind != EntryKind::kEffects) {
      header.kind = EntryKind::kEffects;
      payload = {};
    }
    header.epoch = end_.epoch;
    header.previous_crc = end_.crc;
    end_ = {end_.epoch, header.seq, append_entry(header, payload, out)};
  }

  struct Place {
    DbId db;
    SlotId slot;
    std::string key;
  };

  Engine& from_;
  Engine& to_;
  const WaitUntil& wait_until_;
  Rescued rescued_;
  LogPosition end_;  // of what was written
  std::vector<Place> keys_;
  std::vector<std::string> images_;
  size_t bytes_ = 0;
  bool knows_slots_ = false;
  const Keyspace no_keys_{0};       // Effects are only read, so any hash of their keys will do.
  std::set<std::string> attempts_;  // of transactions over several shards that are open
};

}  // namespace

Result<Rescued> rescue_shard(Engine& from, const RecoveredShard& shard, Engine& to,
                             const WaitUntil& wait_until) {
  return Rescue(from, to, wait_until).run(shard);
}

}  // namespace holdfast
