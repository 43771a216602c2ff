// See wal_device.h.
#include "replica/devices/wal_device.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/text/parse_number.h"
#include "replica/devices/device_change.h"
#include "replica/devices/fences.h"
#include "replica/devices/wal_marks.h"
#include "replica/replica.h"

namespace holdfast {
namespace {

constexpr uint64_t kNewestBytes = 64ULL << 20;

ShardOptions device_options(ShardOptions options) {
  options.is_device = true;
  options.replica.memory_bytes = kNewestBytes;
  // A member has all of an append, or nothing; a link takes no message that is much larger.
  options.replica.prepare_bytes = 32 << 20;
  return options;
}

}  // namespace

// --- one ---

WalDevice::WalDevice(Reactor& reactor, std::unique_ptr<Engine> engine, uint64_t bytes,
                     ShardOptions options)
    : Device(bytes),
      engine_(std::move(engine)),
      shard_(reactor, *engine_, keyspace_, device_options(std::move(options))) {}

Status WalDevice::open(bool whole) {
  const Result<RecoveryReport> recovered = open_and_recover(shard_, whole);
  if (!recovered.ok()) return recovered.status();
  newest_.emplace(shard_, LogPosition{.seq = INT64_MAX});
  return trim_to(number(kFirst));
}

// The keyspace may be newer than what is known to be committed.
Status WalDevice::trim_to(Seq first) {
  return first == 0 || first > shard_.commit_seq() ? Status() : release_below(first);
}

// An application may trim a record as soon as it has written it. While there is room, the record
// stays until backups have read it; they would otherwise have to begin a new copy again and again.
Status WalDevice::release_below(Seq first) {
  releases_below_ = std::max(releases_below_, first);
  Seq upto = releases_below_ - 1;
  if (upto <= shard_.kept_log().trimmed_to()) return {};
  std::erase_if(kept_, [this](const auto& each) {
    return shard_.log_clock_ms() - each.second.since_ms > kKeepLogMs;
  });
  if (!kept_.empty() && shard_.serves() && has_room(bytes() / 4)) {
    for (const auto& [client, kept] : kept_) upto = std::min(upto, kept.behind);
  }
  return shard_.kept_log().trim(upto);
}

// Who follows trims what the primary has. A primary without any room for the entry that says so has
// trimmed by itself before, and says it later.
void WalDevice::turn_end() {
  if (shard_.failed()) return;
  const Seq told = number(kFirst);
  if (const Status trimmed = trim_to(told); !trimmed.ok()) {
    log_warning("a WAL device cannot be trimmed", {{"reason", trimmed.message()}});
  }
  if (shard_.serves()) {
    if (shard_.in_group() && !std::exchange(counts_parts_, true)) begin_parts();
    const Seq first = shard_.kept_log().trimmed_to() + 1;
    if (first > std::max<Seq>(told, 1) && shard_.accepts_writes() && has_reserve()) {
      trim_seq_ = set(kFirst, first, shard_.log_clock_ms());
    }
  } else {
    parts_.clear();
    parts_bytes_ = trim_seq_ = 0;
    counts_parts_ = false;
  }
  submit();
}

// What this copy has when it begins to serve counts as its own log says, each entry alike.
void WalDevice::begin_parts() {
  const uint64_t bytes = used_bytes(), parts = bytes / kPartBytes + 1;
  const Seq from = shard_.kept_log().trimmed_to(), entries = shard_.last_seq() - from;
  for (uint64_t i = 1; i <= parts; ++i) {
    parts_.push_back({from + entries * i / parts, bytes / parts});
    parts_bytes_ += bytes / parts;
  }
}

void WalDevice::submit() {
  while (!parts_.empty() && parts_.front().last <= shard_.kept_log().trimmed_to()) {
    parts_bytes_ -= parts_.front().bytes;
    parts_.pop_front();
  }
  const uint64_t bytes = shard_.gathered_bytes();
  if (shard_.in_group() && bytes > 0) add_part(bytes + bytes / 16 + kBlock);
  shard_.submit();
}

void WalDevice::add_part(uint64_t bytes) {
  if (parts_.empty() || parts_.back().bytes > kPartBytes) parts_.push_back({0, 0});
  parts_.back().last = shard_.last_seq();
  parts_.back().bytes += bytes;
  parts_bytes_ += bytes;
}

void WalDevice::close() {
  newest_.reset();
  readers_.clear();
  engine_->close();
}

uint64_t WalDevice::used_bytes() const {
  std::map<std::string, uint64_t> facts;
  for (const EngineFact& fact : engine_->monitor().describe(EnginePart::kLog)) {
    if (const uint64_t* number = std::get_if<uint64_t>(&fact.value)) facts[fact.name] = *number;
  }
  const uint64_t blocks = facts["ring_blocks"];
  const uint64_t ring = blocks == 0 ? 0 : facts["used_blocks"] * (facts["ring_bytes"] / blocks);
  return std::max(ring, engine_->log_bytes());
}

// Large appends lie beside the ring, and count all the same.
bool WalDevice::has_room(std::span<const std::string_view> records) const {
  uint64_t bytes = 0;
  for (const std::string_view record : records) bytes += kEntryHeaderBytes + record.size();
  return has_room(bytes);
}

bool WalDevice::has_room(uint64_t bytes) const {
  bytes += shard_.gathered_bytes();
  return bytes <= engine_->log_room() && engine_->log_bytes() + bytes <= Device::bytes() &&
         parts_bytes_ + bytes <= Device::bytes();
}

uint64_t WalDevice::number(std::string_view key) {
  const Object* object = keyspace_.find(0, keyspace_.key(key));
  IntScratch scratch;
  uint64_t number = 0;
  if (object != nullptr) (void)parse_number(object->string(scratch), &number);
  return number;
}

void WalDevice::emit(std::string_view key, uint64_t number) {
  shard_.emit(Effect::put_string(0, keyspace_.key(key), std::to_string(number), 0));
}

Seq WalDevice::set(std::string_view key, uint64_t number, int64_t now_ms) {
  shard_.begin_command(now_ms);
  emit(key, number);
  return shard_.end_command();
}

Seq WalDevice::open_writer(int64_t now_ms) {
  return set(kFence, next_fence(fence(), now_ms), now_ms);
}

// What is submitted together is there after a crash as a whole, or not at all.
Seq WalDevice::append(std::span<const std::string_view> records, int64_t now_ms) {
  size_t bytes = shard_.gathered_bytes();
  for (const std::string_view record : records) bytes += kEntryHeaderBytes + record.size();
  if (bytes > kMostGathered) submit();
  Seq last = 0;
  for (const std::string_view record : records) last = shard_.append(record, now_ms);
  return last;
}

// An entry that waits for room would hold up the checkpoint that is to make it. The checkpoint says
// what was trimmed as well as the entry does.
Result<Seq> WalDevice::trim(Seq first, int64_t now_ms) {
  WalMarks marks(shard_);
  const Seq complete = std::max(marks.record_below(first) + 1, marks.complete_from(this->first()));
  if (Status status = release_below(first); !status.ok()) return status;
  if (!has_reserve()) {
    free_room();
    return 0;
  }
  shard_.begin_command(now_ms);
  emit(kFirst, first);
  marks.emit_complete(first, complete);
  trim_seq_ = shard_.end_command();
  return trim_seq_;
}

bool WalDevice::free_room() {
  kept_.clear();
  (void)release_below(0);  // turn_end() tells of a failure.
  if (!shard_.kept_log().frees_room()) return false;
  shard_.kept_log().free_room_now();
  return true;
}

std::unique_ptr<LogReader> WalDevice::reader(Seq from) {
  constexpr uint64_t kReadBytes = 1 << 20;
  const auto kept = std::ranges::find_if(readers_, [from](const auto& reader) {
    return reader->at().seq + 1 == from && reader->lost().ok();
  });
  if (kept == readers_.end()) {
    return std::make_unique<LogReader>(shard_, LogPosition{.seq = from - 1}, kReadBytes);
  }
  std::unique_ptr<LogReader> reader = std::move(*kept);
  readers_.erase(kept);
  return reader;
}

void WalDevice::keep(std::unique_ptr<LogReader> reader) {
  reader->read_ahead(shard_.commit_seq());
  readers_.push_back(std::move(reader));
  if (readers_.size() > kMostReaders) readers_.pop_front();
}

Seq WalDevice::seq_of(uint64_t lsn) {
  const auto shift = static_cast<int64_t>(number(kShift));
  if (shift >= 0) return lsn - std::min<uint64_t>(lsn, shift);
  return std::min<uint64_t>(lsn, INT64_MAX) - shift;
}

// --- backups and restores ---

Seq WalDevice::begin_changes(std::string* changes) {
  const Seq from = first(), complete = WalMarks(shard_).complete_from(from);
  DeviceChange{DeviceChange::Type::kTrim, 0, lsn_of(from), from - complete}.append_to(changes);
  return from - 1;
}

void WalDevice::add_changes(const EntryHeader& header, std::string_view payload,
                            std::string* changes) {
  using enum DeviceChange::Type;
  const int64_t ms = header.log_clock_ms;
  if (header.kind == EntryKind::kCommand) {
    return DeviceChange{kRecord, ms, lsn_of(header.seq), 0, payload}.append_to(changes);
  }
  DeviceChange{kSkip, ms, lsn_of(header.seq)}.append_to(changes);
  if (header.kind != EntryKind::kEffects) return;
  Seq from = 0;
  std::optional<Seq> complete;
  const bool is_read = visit_effects(payload, keyspace_, [&](const Effect& effect) {
    if (effect.key.bytes == kFirst) (void)parse_number(effect.value, &from);
    if (!complete) complete = WalMarks::complete_in(effect);
  });
  HF_ASSERT(is_read);
  if (from == 0) return;
  DeviceChange{kTrim, ms, lsn_of(from), from - complete.value_or(from)}.append_to(changes);
}

bool WalDevice::is_new() {
  if (shard_.gathered_bytes() > 0) turn_end();
  return fence() == 0 && first() == 1 && WalMarks(shard_).record_below(shard_.last_seq() + 1) == 0;
}

// turn_end() trims once the entry is committed.
Seq WalDevice::begin_restore(uint64_t fence, uint64_t lsn, int64_t now_ms) {
  const uint64_t newest = next_fence(std::max(fence, this->fence()), now_ms);
  shard_.begin_command(now_ms);
  emit(kRestored, kUnfinished);
  emit(kFence, newest);
  emit(kFirst, shard_.last_seq());
  emit(kShift, lsn - (shard_.last_seq() + 1));
  return shard_.end_command();
}

void WalDevice::skip_to(Seq next, int64_t now_ms) {
  HF_ASSERT(next > shard_.last_seq());
  while (shard_.last_seq() + 1 < next) {
    if (shard_.gathered_bytes() > kMostGathered) submit();
    set("-", 0, now_ms);
  }
}

Seq WalDevice::end_restore(Seq first, int64_t now_ms) {
  const Seq begun = this->first();
  HF_ASSERT(begun < first && first <= shard_.last_seq() + 1);
  const uint64_t newest = next_fence(fence(), now_ms);
  shard_.begin_command(now_ms);
  emit(kRestored, newest);
  emit(kFence, newest);
  emit(kFirst, first);
  WalMarks(shard_).emit_complete(first, begun + 1);
  trim_seq_ = shard_.end_command();
  return trim_seq_;
}

}  // namespace holdfast
