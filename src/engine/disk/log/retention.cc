// See retention.h.
#include "engine/disk/log/retention.h"

#include "base/log.h"
#include "engine/log_group.h"

namespace holdfast::disk {
namespace {

constexpr uint64_t kMovedBytes = 1 << 20;
// The places of so many groups take about 20 MB. A single shard's fill 9/16 of the default ring.
constexpr size_t kMaxRetiredGroups = 150'000;
constexpr size_t kMostPieces = 40;         // their records and the truncation fit into one block
constexpr uint64_t kPieceBytes = 1 << 20;  // at least; to read any entry, all of its piece is read
constexpr Duration kIdleTime = 1s;
constexpr ShardId kNobody = UINT32_MAX;  // whose checkpoint changes nothing but the superblock

}  // namespace

struct LogRetention::Carry {
  ShardId shard = 0;
  uint64_t version = 0;  // of its log; the copy is of no use to another one
  Seq next = 0;          // to be read
  Seq last = 0;
  uint64_t piece_bytes = 0;
  std::string piece = {};  // the entries that were read since the last piece was written
  Seq piece_first = 0;
  std::vector<LoggedGroup> groups = {};   // one for each piece that was written
  std::vector<SpilledGroup> places = {};  // likewise
};

LogRetention::LogRetention(StoreFiles& files, DataSpace& space, const Segments& segments,
                           LogOverflow& overflow, ShardLogs& logs, LogAppender& appender,
                           LogFetcher& fetcher, Checkpointer& checkpointer)
    : files_(files),
      space_(space),
      segments_(segments),
      overflow_(overflow),
      logs_(logs),
      appender_(appender),
      fetcher_(fetcher),
      checkpointer_(checkpointer) {}

void LogRetention::stop() {
  carry_.reset();
  for (const auto& [shard, log] : logs_.retired()) logs_.retired(shard)->moving = nullptr;
}

// --- retired entries ---

// Checkpoints hurry when five eighths of the ring are taken. Large values take little of the ring,
// so bytes count as well as blocks.
RetiredLog LogRetention::retired_log(ShardId shard) const {
  Retired* const found = logs_.retired(shard);
  if (found == nullptr) return {};
  const Retired& log = *found;
  uint64_t groups = 0, bytes = 0;
  for (const auto& [id, each] : logs_.retired()) {
    groups += each.in_ring.groups().size();
    bytes += each.in_ring.bytes();
  }
  const uint64_t most = appender_.ring_blocks() * 9 / 16;
  const bool is_long = !log.in_ring.groups().empty() && log.moving == nullptr &&
                       (appender_.wal().end().block - log.in_ring.first_block() > most ||
                        bytes > most * kBlock || groups > kMaxRetiredGroups);
  return {log.moved_bytes + log.in_ring.bytes(), is_long || space_.out_of_space()};
}

// A new copy is then less work than the log.
bool LogRetention::has_outgrown_data() const {
  uint64_t bytes = 0;
  for (const auto& [shard, log] : logs_.retired()) bytes += log.moved_bytes;
  return bytes > segments_.bytes() + appender_.ring_blocks() * kBlock;
}

bool LogRetention::move_retired_log(ShardId shard) {
  Retired* const found = logs_.retired(shard);
  if (found == nullptr) return true;
  Retired& log = *found;
  if (!files_.failure.ok() || log.cannot_move || space_.out_of_space() || has_outgrown_data()) {
    return false;
  }
  if (log.moving != nullptr || log.in_ring.groups().empty()) return true;
  // Up to two reads are gathered, and then copied for the device. None of that is data.
  struct Counted {
    std::string entries;
    const HeldMemory held{4 * kMovedBytes};
  };
  const auto counted = std::make_shared<Counted>();
  counted->entries.reserve(2 * kMovedBytes);
  log.moving = std::shared_ptr<std::string>(counted, &counted->entries);
  move_some(shard, log.in_ring.first());
  return true;
}

// Null if those entries were released meanwhile.
Retired* LogRetention::still_moving(ShardId shard, const std::shared_ptr<std::string>& moving) {
  Retired* log = logs_.retired(shard);
  return log != nullptr && log->moving == moving ? log : nullptr;
}

void LogRetention::move_some(ShardId shard, Seq next) {
  const Retired& from = logs_.retired().at(shard);
  if (next > from.in_ring.last() || from.moving->size() >= kMovedBytes) {
    return write_moving(shard, next - 1);
  }
  const auto was_read = [this, shard, next, moving = from.moving](const Result<std::string>& read) {
    Retired* log = still_moving(shard, moving);
    if (log == nullptr) return;
    if (!read.ok()) {
      log_error("old entries of the log cannot be read", {{"reason", read.status().message()}});
      log->cannot_move = true;
      log->moving = nullptr;
      return;
    }
    *moving += read.value();
    move_some(shard, next + count_entries(read.value()));
  };
  fetcher_.fetch_log(shard, next, from.in_ring.last(), kMovedBytes, was_read);
}

void LogRetention::write_moving(ShardId shard, Seq last) {
  const std::shared_ptr<std::string> moving = logs_.retired().at(shard).moving;
  const auto written = [this, shard, last, moving](const Status& status, const SpilledGroup& at) {
    if (status.code() != Code::kNoSpace) files_.note(status);
    Retired* log = still_moving(shard, moving);
    if (log == nullptr) {
      if (status.ok()) space_.give_back(at.extent);
      return;
    }
    log->moving = nullptr;
    log->cannot_move = !status.ok();
    if (log->cannot_move) return;
    logs_.moved(shard, last, at);
    appender_.trim();
    move_retired_log(shard);
  };
  overflow_.spill(std::shared_ptr<const std::string>(moving), written,
                  LogOverflow::WhenFull::kFail);
}

// --- carrying a log forward ---

void LogRetention::try_again() {
  carry_failure_ = {};
  make_room_soon();
}

void LogRetention::make_room_soon() {
  constexpr Duration kSoonTime = 5ms;
  if (timer_ != 0 || !appender_.is_crowded()) return;
  timer_ = files_.reactor.run_after(kSoonTime, [this] {
    timer_ = 0;
    make_room();
  });
}

// The ring is free of a carried log only when both superblocks begin behind it. Shards whose writes
// wait may have no reason for another checkpoint, so the engine then writes superblocks by itself.
void LogRetention::make_room() {
  if (!files_.failure.ok()) return;
  const auto* oldest = logs_.oldest();
  const uint64_t needed = std::min(appender_.wal().first_in_flight().block,
                                   oldest == nullptr ? UINT64_MAX : oldest->second.first_block());
  if (appender_.wants_pause() && checkpointer_.keeps_log_before(needed)) {
    checkpointer_.finish(kNobody, {}, [](const Status&) {});
  }
  if (oldest == nullptr || carry_ != nullptr || !carry_failure_.ok()) return;
  const auto& [shard, log] = *oldest;
  const LoggedGroup* last = last_to_carry(shard, log);
  if (last == nullptr) return;
  carry_ =
      std::make_shared<Carry>(Carry{.shard = shard,
                                    .version = log.version,
                                    .next = log.first(),
                                    .last = last->last,
                                    .piece_bytes = std::max(kPieceBytes, log.bytes() / kMostPieces),
                                    .piece_first = log.first()});
  carry_on(carry_);
}

// Null if the log is to stay where it is. A shard that writes much holds half of the ring, too, but
// its checkpoints free that; it is left alone unless it has been idle while others wrote or waited.
const LoggedGroup* LogRetention::last_to_carry(ShardId shard, const ShardLog& log) const {
  const uint64_t end = appender_.wal().end().block;
  if (log.first_block() + appender_.ring_blocks() / 2 > end) return nullptr;
  // Groups that still wait in the queue will follow the copy. Nothing else may be on its way.
  const size_t queued = appender_.queued(shard);
  if (queued >= log.groups().size()) return nullptr;
  const LoggedGroup& last = log.groups()[log.groups().size() - queued - 1];
  if (!last.placed()) return nullptr;
  const bool overtaken = last.at.batch.block + appender_.ring_blocks() / 4 < end;
  const bool idle =
      appender_.wants_pause() && files_.reactor.clock().mono() - log.active_at >= kIdleTime;
  return overtaken || idle ? &last : nullptr;
}

void LogRetention::carry_on(const std::shared_ptr<Carry>& carry) {
  if (carry != carry_) return;  // the engine closes
  const auto log = logs_.live().find(carry->shard);
  if (log == logs_.live().end() || log->second.version != carry->version) return give_up_carry({});
  if (space_.out_of_space()) return give_up_carry({Code::kNoSpace, "the device is full"});
  const bool all_read = carry->next > carry->last;
  if (all_read && carry->piece.empty()) return log_carried();
  const bool full = carry->piece.size() >= carry->piece_bytes;
  if (all_read || (full && carry->groups.size() + 1 < kMostPieces)) return write_piece(carry);
  fetcher_.fetch_log(carry->shard, carry->next, carry->last, kPieceBytes,
                     [this, carry](const Result<std::string>& entries) {
                       if (carry != carry_) return;
                       if (entries.status().code() == Code::kNotFound) return give_up_carry({});
                       if (!entries.ok()) return give_up_carry(entries.status());
                       carry->piece += entries.value();
                       carry->next += count_entries(entries.value());
                       carry_on(carry);
                     });
}

void LogRetention::write_piece(const std::shared_ptr<Carry>& carry) {
  const auto written = [this, carry](const Status& status, const SpilledGroup& where) {
    if (status.code() != Code::kNoSpace) files_.note(status);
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
  overflow_.spill(std::make_shared<const std::string>(std::exchange(carry->piece, {})), written,
                  LogOverflow::WhenFull::kFail);
}

// `why` is ok if the shard has come to life. After a failure, try_again() lets it be tried again.
void LogRetention::give_up_carry(const Status& why) {
  for (const SpilledGroup& place : carry_->places) space_.give_back(place.extent);
  carry_.reset();
  carry_failure_ = why;
  make_room_soon();
}

void LogRetention::log_carried() {
  const std::shared_ptr<Carry> carry = carry_;
  std::vector<WalAppend> records;
  records.push_back(
      {WalRecordType::kTruncate, carry->shard, 0, carry->groups[0].first - 1, {}, {}});
  for (size_t i = 0; i < carry->groups.size(); ++i) {
    const auto done = [this, carry, i](const Status& status, const WalPlace& at) {
      if (!status.ok()) return files_.note(status);
      carry->groups[i].at = at;
      overflow_.hold(carry->places[i].extent, at.batch.block);
      if (i + 1 == carry->groups.size()) carried(*carry);
    };
    records.push_back(
        {WalRecordType::kSpilled, carry->shard, carry->groups[i].first, carry->groups[i].last,
         std::make_shared<const std::string>(encode_spilled(carry->places[i])), done});
  }
  appender_.wal().append_in_one_block(std::move(records));
}

// A checkpoint that waits may have chosen the records of large values already, so they are kept for
// as long as the copy is, although it has the values itself.
void LogRetention::carried(Carry& carry) {
  const uint64_t block = carry.groups[0].at.batch.block;
  ShardLog& log = logs_.live(carry.shard);
  log.replace_placed(std::move(carry.groups));
  // The copy may reach back into entries that were retired while it was being logged.
  if (log.first() != 0) logs_.truncate_retired(carry.shard, log.first() - 1);
  std::vector<Extent> kept;
  for (const LoggedGroup& group : log.groups()) {
    if (!group.carried) break;
    for (const LoggedRecord& record : group.records) kept.push_back(record.extent);
  }
  overflow_.hold_longer(kept, block);
  log_info("the log of a shard that takes no checkpoint was moved out of the way of the others",
           {{"shard", uint64_t{carry.shard}}, {"bytes", log.bytes()}});
  carry_.reset();
  make_room_soon();
}

std::string LogRetention::why_log_is_full() const {
  const auto* oldest = logs_.oldest();
  const std::string whose = oldest == nullptr || logs_.live().size() < 2
                                ? ""
                                : " of shard " + std::to_string(oldest->first);
  std::string why = "they wait for a checkpoint" + whose;
  if (carry_failure_.ok()) return why + ". If that lasts, check the disk and the other copies";
  return why + ", whose entries cannot be moved out of the way: " + carry_failure_.message();
}

}  // namespace holdfast::disk
