// See record_reader.h.
#include "engine/disk/data/record_reader.h"

#include <bit>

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

RecordPlace place_of(const Segment& segment, const RecordKey& key) {
  RecordPlace place{segment.id, offset_of(key.ref), 0, 0};
  place.first = place.offset / kBlock * kBlock;
  const uint64_t end = segment.extent.offset() + segment.extent.bytes();
  uint64_t most = segment.single ? end : place.offset + kMaxSmall;
  if (key.most_bytes > 0) {
    most = std::min(most, place.offset + kRecordHeader + key.key.size() + key.most_bytes);
  }
  most = next_live_offset(segment, place.offset, std::min(end, most));
  place.size = round_up(most, kBlock) - place.first;
  return place;
}

void check_records(const StoreUuid& uuid, const Segment& segment, std::span<char> blocks,
                   const RecordCheck& check) {
  std::string scratch;
  Segments::visit_live(segment, [&](uint64_t offset) {
    Record record;
    const auto from = blocks.subspan(offset - segment.extent.offset());
    const uint64_t seed = record_seed(uuid, segment.id, offset);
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

Status RecordReader::check_segment(const Segment& segment, const Extent& next,
                                   const RecordCheck& check) {
  AlignedBuffer blocks = AlignedBuffer::uninitialized(segment.extent.bytes());
  if (Status status = files_.data->fill(segment.extent.offset(), &blocks); !status.ok())
    return status;
  if (next.count > 0) files_.data->will_read(next.offset(), next.bytes());
  check_records(files_.uuid, segment, blocks.span(), check);
  return {};
}

Status RecordReader::visit(ShardId shard, const Engine::RecordVisitor& visit,
                           const Engine::DamageVisitor& damaged) {
  if (Status status = data_.flush(); !status.ok()) return status;
  std::vector<const Segment*> wanted;
  for (const auto& [block, segment] : data_.segments().all()) {
    if (segment.shard == shard && segment.live > 0) wanted.push_back(&segment);
  }
  bool more = true;
  Status status;
  for (size_t i = 0; i < wanted.size() && more && status.ok(); ++i) {
    const Segment& segment = *wanted[i];
    const auto check = [&](uint64_t offset, const Status& found, const Record& record) {
      if (!found.ok() && damaged && record.proven && record.header.shard == segment.shard) {
        const Status reason(found.code(),
                            found.message() + "; key '" + std::string(shown_key(record.key)) + "'");
        damaged({segment.db, record.header.slot, record.key, make_ref(offset)}, reason);
        return true;
      }
      if (!found.ok() && mutant(Mutant::kSkipDamagedRecords)) return true;
      status = found;
      more =
          found.ok() &&
          visit({record.header.db, record.header.slot, record.key, make_ref(offset)}, record.image);
      return more;
    };
    // The next segment is read from the device while this one is visited.
    const Extent next = i + 1 < wanted.size() ? wanted[i + 1]->extent : Extent{};
    if (Status read = check_segment(segment, next, check); !read.ok()) status = read;
  }
  files_.data->will_read(0, 0);  // it may have ended before what was read ahead
  return status;
}

// The place is the block at which the search for the next segment begins.
void RecordReader::fetch_segment(ShardId shard, std::string* place,
                                 const Engine::RecordVisitor& visit, const Done& done) {
  const Segments::Map& all = data_.segments().all();
  auto next = all.lower_bound(place->empty() ? 0 : load_fixed<uint64_t>(place->data()));
  while (next != all.end() && (next->second.shard != shard || next->second.live == 0)) ++next;
  if (next == all.end()) return done(Status::not_found("no more records"));
  const Segment& segment = next->second;
  HF_ASSERT(data_.on_device(segment));
  place->clear();
  put_fixed<uint64_t>(*place, segment.extent.block + 1);
  const auto was_read = [this, visit, done](const Segment* same, Status status,
                                            AlignedBuffer blocks) {
    const auto check = [&](uint64_t at, const Status& found, const Record& one) {
      status = found;
      return found.ok() &&
             visit({one.header.db, one.header.slot, one.key, make_ref(at)}, one.image);
    };
    if (same == nullptr) status = Status::stale("a segment was dropped while it was read");
    if (status.ok()) check_records(files_.uuid, *same, blocks.span(), check);
    done(files_.with_place(status));
  };
  data_.read_blocks(segment, segment.extent, was_read);
}

Result<std::string> RecordReader::open_record(const RecordPlace& place, ShardId shard,
                                              const RecordKey& key, std::span<char> blocks) const {
  Record record;
  std::string scratch;
  const Status status =
      decode_record_at(blocks.subspan(place.offset - place.first),
                       record_seed(files_.uuid, place.segment, place.offset), &record, &scratch);
  const std::string name = "data file at " + std::to_string(place.offset) + ": ";
  if (!status.ok()) return Status::corrupt(name + status.message());
  if (record.header.shard != shard || record.header.db != key.db || record.key != key.key) {
    return Status::corrupt(name + "another key's record");
  }
  return std::string(record.image);
}

Result<std::string> RecordReader::read(ShardId shard, const RecordKey& key) {
  const Segment* segment = data_.segments().find(key.ref);
  if (segment == nullptr || !data_.on_device(*segment)) {
    if (Status status = data_.flush(); !status.ok()) return status;
  }
  segment =
      data_.segments().find(key.ref);  // The flush may have shortened it, or run a completion.
  if (segment == nullptr) return Status::not_found("no such record");
  const RecordPlace place = place_of(*segment, key);
  AlignedBuffer blocks = AlignedBuffer::uninitialized(place.size);
  if (Status status = files_.data->read_at(place.first, blocks.span()); !status.ok()) return status;
  return open_record(place, shard, key, blocks.span());
}

// The pages of a value are asked for many at a time, and mostly lie side by side. A read costs the
// thread and the device much the same whatever its length, so neighbours share one.
void RecordReader::fetch(ShardId shard, const RecordKey& key, Engine::RecordRead done) {
  constexpr uint64_t kLong = 4 << 10;
  const Segment* segment = data_.segments().find(key.ref);
  HF_ASSERT(segment != nullptr);
  fetched_bytes_ += key.most_bytes;
  Fetch fetch{place_of(*segment, key), shard, key.db, std::string(key.key), std::move(done)};
  if (!data_.on_device(*segment)) return fetch_fresh(*segment, std::move(fetch));
  if (key.most_bytes < kLong || key.most_bytes > kMaxSmall) {
    return read_alone(std::move(fetch));
  }
  fetches_.push_back(std::move(fetch));
  if (fetches_.size() == 1) data_.post([this] { start_fetches(); });
}

// A record of the running checkpoint may still be in memory, or on its way to the device.
void RecordReader::fetch_fresh(const Segment& segment, Fetch fetch) {
  const std::span<char> gathered = data_.gathered(segment);
  if (gathered.empty()) {
    return data_.when_written(
        segment, [this, fetch = std::move(fetch)] mutable { read_alone(std::move(fetch)); });
  }
  const RecordPlace& place = fetch.place;
  const auto blocks = gathered.subspan(place.first - segment.extent.offset(), place.size);
  data_.post(
      [done = std::move(fetch.done),
       image = open_record(place, fetch.shard, {fetch.db, 0, fetch.key}, blocks)] { done(image); });
}

void RecordReader::start_fetches() {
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

void RecordReader::read_alone(Fetch fetch) {
  std::vector<Fetch> alone;
  alone.push_back(std::move(fetch));
  read_together(std::move(alone));
}

// After an error each is read alone, as only one may be to blame.
void RecordReader::read_together(std::vector<Fetch> fetches) {
  const uint64_t first = fetches.front().place.first;
  uint64_t end = first;
  for (const Fetch& fetch : fetches) end = std::max(end, fetch.place.first + fetch.place.size);
  files_.data_writer->read(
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
