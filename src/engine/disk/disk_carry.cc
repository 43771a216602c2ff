// How a DiskEngine keeps one shard from holding the ring of all; see disk_engine.h.
//
// A shard without a majority can take no checkpoint, so it never releases its log. The engine
// *carries* such a log forward: it copies the entries to the data file, in pieces, and then logs a
// truncation that removes them all, followed by one spilled group for each piece. These records
// share one block, so a crash leaves either the old entries or the new ones. All of them are
// ordinary records, and recovery needs to know nothing of this.
//
// The ring comes round again, so the log is copied once in each round for as long as the shard is
// stuck. The old copy cannot be named a second time: recovery refuses two records with one extent.
#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "engine/disk/disk_engine.h"
#include "engine/log_group.h"

namespace holdfast {

using namespace disk;

namespace {

constexpr size_t kMostPieces = 40;         // their records and the truncation fit into one block
constexpr uint64_t kPieceBytes = 1 << 20;  // at least; to read any entry, all of its piece is read
constexpr int64_t kIdleNs = kNsPerSecond;
constexpr ShardId kNobody = UINT32_MAX;  // whose checkpoint changes nothing but the superblock

}  // namespace

struct DiskEngine::Carry {
  ShardId shard = 0;
  Seq next = 0;  // to be read
  Seq last = 0;
  uint64_t piece_bytes = 0;
  std::string piece = {};  // the entries that were read since the last piece was written
  Seq piece_first = 0;
  std::vector<LoggedGroup> groups = {};   // one for each piece that was written
  std::vector<SpilledGroup> places = {};  // likewise
  bool outdated = false;                  // the log has changed, so the copy is of no use
};

const std::pair<const ShardId, ShardLog>* DiskEngine::oldest_log() const {
  const std::pair<const ShardId, ShardLog>* oldest = nullptr;
  for (const auto& each : logs_) {
    const uint64_t block =
        oldest == nullptr ? LoggedGroup::kUnplaced : oldest->second.first_block();
    if (each.second.first_block() < block) oldest = &each;
  }
  return oldest;
}

void DiskEngine::note_log_change(ShardId shard) {
  note_activity(shard);
  if (carry_ != nullptr && carry_->shard == shard) carry_->outdated = true;
}

// Nothing moves before the first append: until then shards recover, and let the reactor turn in the
// middle of read_log().
void DiskEngine::make_room_soon() {
  constexpr int64_t kSoonMs = 5;
  if (appended_ == 0) return;
  if (room_timer_ != 0 || logs_.size() < 2 || wal_->free_blocks() > ring_blocks_ / 2) return;
  room_timer_ = reactor_.run_after(kSoonMs, [this] {
    room_timer_ = 0;
    make_room();
  });
}

// The ring is free of a carried log only when both superblocks begin behind it. Shards whose writes
// wait may have no reason for another checkpoint, so the engine then writes superblocks by itself.
void DiskEngine::make_room() {
  if (!failure_.ok()) return;
  const auto* oldest = oldest_log();
  const uint64_t needed = std::min(wal_->first_in_flight().block,
                                   oldest == nullptr ? UINT64_MAX : oldest->second.first_block());
  if (wants_pause() && !finishing_ && older_wal().block < needed) {
    end_checkpoint(kNobody, {}, [](const Status&) {});
  }
  if (oldest == nullptr || carry_ != nullptr || !carry_failure_.ok()) return;
  const auto& [shard, log] = *oldest;
  const LoggedGroup* last = last_to_carry(shard, log);
  if (last == nullptr) return;
  carry_ =
      std::make_shared<Carry>(Carry{.shard = shard,
                                    .next = log.first(),
                                    .last = last->last,
                                    .piece_bytes = std::max(kPieceBytes, log.bytes() / kMostPieces),
                                    .piece_first = log.first()});
  carry_on(carry_);
}

// Null if the log is to stay where it is. A shard that writes much holds half of the ring, too, but
// its checkpoints free that; it is left alone unless it has been idle while others wrote or waited.
const LoggedGroup* DiskEngine::last_to_carry(ShardId shard, const ShardLog& log) const {
  const uint64_t end = wal_->end().block;
  if (log.first_block() + ring_blocks_ / 2 > end) return nullptr;
  // Groups that still wait in the queue will follow the copy. Nothing else may be on its way.
  size_t placed = log.groups().size();
  for (const auto& append : queue_) {
    if (append->record.shard != shard) continue;
    if (append->record.type == WalRecordType::kTruncate || --placed == 0) return nullptr;
  }
  const LoggedGroup& last = log.groups()[placed - 1];
  if (!last.placed()) return nullptr;
  const bool overtaken = last.at.batch.block + ring_blocks_ / 4 < end;
  const bool idle = wants_pause() && reactor_.clock().mono_ns() - log.active_ns >= kIdleNs;
  return overtaken || idle ? &last : nullptr;
}

void DiskEngine::carry_on(const std::shared_ptr<Carry>& carry) {
  if (carry != carry_) return;  // the engine closes
  if (carry->outdated) return give_up_carry({});
  if (data_->out_of_space()) return give_up_carry({Code::kNoSpace, "the device is full"});
  const bool all_read = carry->next > carry->last;
  if (all_read && carry->piece.empty()) return log_carried();
  const bool full = carry->piece.size() >= carry->piece_bytes;
  if (all_read || (full && carry->groups.size() + 1 < kMostPieces)) return write_piece(carry);
  fetch_log(carry->shard, carry->next, carry->last, kPieceBytes,
            [this, carry](const Result<std::string>& entries) {
              if (carry != carry_) return;
              if (entries.status().code() == Code::kNotFound) return give_up_carry({});
              if (!entries.ok()) return give_up_carry(entries.status());
              carry->piece += entries.value();
              carry->next += count_entries(entries.value());
              carry_on(carry);
            });
}

void DiskEngine::write_piece(const std::shared_ptr<Carry>& carry) {
  const auto written = [this, carry](const Status& status, const SpilledGroup& where) {
    if (!status.ok() && status.code() != Code::kNoSpace) fail(status);
    if (carry != carry_) return;
    if (!status.ok()) return give_up_carry(status);
    LoggedGroup& group = carry->groups.emplace_back();
    group.first = std::exchange(carry->piece_first, carry->next);
    group.last = group.written_last = carry->next - 1;
    group.bytes = where.bytes;
    group.carried = true;
    carry->places.push_back(where);
    carry_on(carry);
  };
  data_->spill(std::make_shared<const std::string>(std::exchange(carry->piece, {})), written,
               DataStore::WhenFull::kFail);
}

// `why` is ok if the shard has come to life. After a failure, look_around() lets it be tried again.
void DiskEngine::give_up_carry(const Status& why) {
  for (const SpilledGroup& place : carry_->places) data_->give_back(place.extent);
  carry_.reset();
  carry_failure_ = why;
  make_room_soon();
}

void DiskEngine::log_carried() {
  const std::shared_ptr<Carry> carry = carry_;
  std::vector<WalAppend> records;
  records.push_back(
      {WalRecordType::kTruncate, carry->shard, 0, carry->groups[0].first - 1, {}, {}});
  for (size_t i = 0; i < carry->groups.size(); ++i) {
    const auto done = [this, carry, i](const Status& status, const WalPlace& at) {
      if (!status.ok()) return fail(status);
      carry->groups[i].at = at;
      spills_.push_back({carry->places[i].extent, at.batch.block});
      if (i + 1 == carry->groups.size()) carried(*carry);
    };
    records.push_back(
        {WalRecordType::kSpilled, carry->shard, carry->groups[i].first, carry->groups[i].last,
         std::make_shared<const std::string>(encode_spilled(carry->places[i])), done});
  }
  wal_->append_in_one_block(std::move(records));
}

// A checkpoint that waits may have chosen the records of large values already, so they are kept for
// as long as the copy is, although it has the values itself.
void DiskEngine::carried(Carry& carry) {
  const uint64_t block = carry.groups[0].at.batch.block;
  ShardLog& log = logs_.at(carry.shard);
  log.replace_placed(std::move(carry.groups));
  // The copy may reach back into entries that were retired while it was being logged.
  if (log.first() != 0) truncate_retired(carry.shard, log.first() - 1);
  std::set<uint64_t> kept;
  for (const LoggedGroup& group : log.groups()) {
    if (!group.carried) break;
    for (const LoggedRecord& record : group.records) {
      kept.insert(record.extent.block);
      spills_.push_back({record.extent, block});
    }
  }
  std::erase_if(spills_, [&](const Spill& spill) {
    return spill.block < block && kept.contains(spill.extent.block);
  });
  log_info("the log of a shard that takes no checkpoint was moved out of the way of the others",
           {{"shard", uint64_t{carry.shard}}, {"bytes", log.bytes()}});
  carry_.reset();
  make_room_soon();
}

}  // namespace holdfast
