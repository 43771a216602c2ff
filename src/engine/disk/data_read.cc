// How a DataStore reads records; see data_store.h.
#include <algorithm>
#include <bit>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/mutant.h"
#include "engine/disk/data_store.h"

namespace holdfast::disk {
namespace {

// Records do not overlap, so one ends at the latest where the next live one begins. Returns that
// offset, or `limit` if it is lower.
uint64_t next_live_offset(const Segment& segment, uint64_t offset, uint64_t limit) {
  const uint64_t begin = segment.extent.offset();
  HF_ASSERT(offset >= begin);
  uint64_t unit = (offset - begin) / kRecordUnit + 1;
  for (; unit / 64 < segment.bits.size() && begin + unit * kRecordUnit < limit;
       unit = round_up(unit + 1, 64)) {
    const uint64_t later = segment.bits[unit / 64] >> (unit % 64);
    if (later != 0) return std::min(limit, begin + (unit + std::countr_zero(later)) * kRecordUnit);
  }
  return limit;
}

}  // namespace

Status DataStore::flush_for_reading() {
  if (writer_ == nullptr) return {};
  seal_all();
  writer_->drain();
  return failure_;
}

Status DataStore::visit(ShardId shard, const Engine::RecordVisitor& visit,
                        const Engine::DamageVisitor& damaged) {
  if (Status status = flush_for_reading(); !status.ok()) return status;
  std::vector<const Segment*> wanted;
  for (const auto& [block, segment] : segments_.all()) {
    if (segment.shard == shard && segment.live > 0) wanted.push_back(&segment);
  }
  bool more = true;
  Status status;
  for (size_t i = 0; i < wanted.size() && more && status.ok(); ++i) {
    const Extent next = i + 1 < wanted.size() ? wanted[i + 1]->extent : Extent{};
    status = visit_segment(*wanted[i], next, visit, damaged, &more);
  }
  file_.will_read(0, 0);  // it may have ended before what was read ahead
  return status;
}

// `next` is read from the device while this one is visited.
Status DataStore::visit_segment(const Segment& segment, const Extent& next,
                                const Engine::RecordVisitor& visit,
                                const Engine::DamageVisitor& damaged, bool* more) {
  Status result;
  const Status read = check_segment(
      segment, next, [&](uint64_t offset, const Status& status, const Record& record) {
        if (!status.ok() && damaged && record.proven && record.header.shard == segment.shard) {
          const Status reason(status.code(), status.message() + "; key '" +
                                                 std::string(shown_key(record.key)) + "'");
          damaged({segment.db, record.header.slot, record.key, make_ref(offset)}, reason);
          return true;
        }
        result = status;
        if (!status.ok()) return mutant(Mutant::kSkipDamagedRecords);
        *more = visit({record.header.db, record.header.slot, record.key, make_ref(offset)},
                      record.image);
        return *more;
      });
  if (mutant(Mutant::kSkipDamagedRecords)) return read;
  return read.ok() ? result : read;
}

const Segment* DataStore::next_segment(ShardId shard, uint64_t block) const {
  for (auto at = segments_.all().lower_bound(block); at != segments_.all().end(); ++at) {
    if (at->second.shard == shard && at->second.live > 0) return &at->second;
  }
  return nullptr;
}

void DataStore::fetch_segment(const Segment& segment, Engine::RecordVisitor visit, Done done) {
  HF_ASSERT(on_device(segment));
  const auto was_read = [this, visit = std::move(visit), done = std::move(done)](
                            const Segment* same, Status status, AlignedBuffer blocks) {
    if (same == nullptr) return done(Status::stale("a segment was dropped while it was read"));
    if (!status.ok()) return done(status);
    check_records(*same, blocks.span(), [&](uint64_t at, const Status& found, const Record& one) {
      status = found;
      return found.ok() &&
             visit({one.header.db, one.header.slot, one.key, make_ref(at)}, one.image);
    });
    done(status);
  };
  read_blocks(segment, segment.extent, was_read);
}

void DataStore::read_blocks(const Segment& segment, const Extent& part, BlocksRead done) {
  writer_->read(part.offset(), part.bytes(),
                [this, first = segment.extent.block, id = segment.id, done = std::move(done)](
                    const Status& status, AlignedBuffer blocks) {
                  const auto at = segments_.all().find(first);
                  const bool there = at != segments_.all().end() && at->second.id == id;
                  done(there ? &at->second : nullptr, status, std::move(blocks));
                });
}

Status DataStore::check_segment(const Segment& segment, const Extent& next,
                                const RecordCheck& check) {
  AlignedBuffer blocks = AlignedBuffer::uninitialized(segment.extent.bytes());
  if (Status status = file_.fill(segment.extent.offset(), &blocks); !status.ok()) return status;
  if (next.count > 0) file_.will_read(next.offset(), next.bytes());
  check_records(segment, blocks.span(), check);
  return {};
}

void DataStore::check_records(const Segment& segment, std::span<char> blocks,
                              const RecordCheck& check) const {
  std::string scratch;
  Segments::visit_live(segment, [&](uint64_t offset) {
    Record record;
    const auto from = blocks.subspan(offset - segment.extent.offset());
    const uint64_t seed = seed_of(segment, offset);
    Status status = decode_record_at(from, seed, &record, &scratch);
    if (!status.ok()) {
      record.proven = prove_key(from, seed, &record);
      if (!record.proven) record.key = claimed_key(from);
      status = Status::corrupt("data file at " + std::to_string(offset) + ", segment " +
                               std::to_string(segment.id) + ": " + status.message());
    }
    return check(offset, status, record);
  });
}

std::optional<DataStore::RecordPlace> DataStore::place_of(const RecordKey& key) const {
  const Segment* segment = segments_.find(key.ref);
  if (key.ref == 0 || segment == nullptr) return {};
  RecordPlace place{segment->id, offset_of(key.ref), 0, 0};
  place.first = place.offset / kBlock * kBlock;
  const uint64_t end = segment->extent.offset() + segment->extent.bytes();
  uint64_t most = segment->single ? end : place.offset + kMaxSmall;
  if (key.most_bytes > 0) {
    most = std::min(most, place.offset + kRecordHeader + key.key.size() + key.most_bytes);
  }
  most = next_live_offset(*segment, place.offset, std::min(end, most));
  place.size = round_up(most, kBlock) - place.first;
  return place;
}

Result<std::string> DataStore::open_record(const RecordPlace& place, ShardId shard,
                                           const RecordKey& key, std::span<char> blocks) const {
  Record record;
  std::string scratch;
  const Status status =
      decode_record_at(blocks.subspan(place.offset - place.first),
                       record_seed(uuid_, place.segment, place.offset), &record, &scratch);
  const std::string name = "data file at " + std::to_string(place.offset) + ": ";
  if (!status.ok()) return Status::corrupt(name + status.message());
  if (record.header.shard != shard || record.header.db != key.db || record.key != key.key) {
    return Status::corrupt(name + "another key's record");
  }
  return std::string(record.image);
}

Result<std::string> DataStore::read(ShardId shard, const RecordKey& key) {
  const Segment* segment = segments_.find(key.ref);
  if (segment == nullptr || !on_device(*segment)) {
    if (Status status = flush_for_reading(); !status.ok()) return status;
  }
  const auto place = place_of(key);
  if (!place) return Status::not_found("no such record");
  AlignedBuffer blocks = AlignedBuffer::uninitialized(place->size);
  if (Status status = file_.read_at(place->first, blocks.span()); !status.ok()) return status;
  return open_record(*place, shard, key, blocks.span());
}

// The pages of a value are asked for many at a time, and mostly lie side by side. A read costs the
// thread and the device much the same whatever its length, so neighbours share one.
void DataStore::fetch(ShardId shard, const RecordKey& key, Engine::RecordRead done) {
  constexpr uint64_t kLong = 4 << 10;
  const auto place = place_of(key);
  HF_ASSERT(place);
  Fetch fetch{*place, shard, key.db, std::string(key.key), std::move(done)};
  if (place->segment >= on_device_below_) {
    return fetch_fresh(*segments_.find(key.ref), std::move(fetch));
  }
  if (key.most_bytes < kLong || key.most_bytes > kMaxSmall) {
    return read_alone(std::move(fetch));
  }
  fetches_.push_back(std::move(fetch));
  if (fetches_.size() == 1) post([this] { start_fetches(); });
}

// A record of the running checkpoint may still be in memory, or on its way to the device.
void DataStore::fetch_fresh(const Segment& segment, Fetch fetch) {
  const uint64_t block = segment.extent.block;
  const auto builder = builders_.find({segment.shard, segment.db});
  if (builder != builders_.end() && builder->second.block == block) {
    const RecordPlace& place = fetch.place;
    const auto blocks =
        builder->second.buffer.span().subspan(place.first - segment.extent.offset(), place.size);
    post([done = std::move(fetch.done),
          image = open_record(place, fetch.shard, {fetch.db, 0, fetch.key}, blocks)] {
      done(image);
    });
  } else if (const auto write = being_written_.find(block); write != being_written_.end()) {
    write->second.push_back(std::move(fetch));
  } else {
    read_alone(std::move(fetch));
  }
}

void DataStore::start_fetches() {
  constexpr size_t kMostTogether = 8;  // more would keep the log's writes waiting
  std::vector<Fetch> all = std::exchange(fetches_, {}), run;
  std::ranges::stable_sort(all, {}, [](const Fetch& fetch) { return fetch.place.offset; });
  for (Fetch& fetch : all) {
    const bool follows = !run.empty() && run.size() < kMostTogether &&
                         fetch.place.first <= run.back().place.first + run.back().place.size;
    if (!follows && !run.empty()) read_together(std::exchange(run, {}));
    run.push_back(std::move(fetch));
  }
  read_together(std::move(run));
}

void DataStore::read_alone(Fetch fetch) {
  std::vector<Fetch> alone;
  alone.push_back(std::move(fetch));
  read_together(std::move(alone));
}

// After an error each is read alone, as only one may be to blame.
void DataStore::read_together(std::vector<Fetch> fetches) {
  const uint64_t first = fetches.front().place.first;
  uint64_t end = first;
  for (const Fetch& fetch : fetches) end = std::max(end, fetch.place.first + fetch.place.size);
  writer_->read(
      first, end - first,
      [this, first, fetches = std::move(fetches)](const Status& status, AlignedBuffer blocks) {
        for (const Fetch& one : fetches) {
          if (status.ok()) {
            one.done(open_record(one.place, one.shard, {one.db, 0, one.key},
                                 blocks.span().subspan(one.place.first - first, one.place.size)));
          } else if (fetches.size() == 1) {
            one.done(status);
          } else {
            read_alone(one);
          }
        }
      });
}

}  // namespace holdfast::disk
