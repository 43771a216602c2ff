// See data_store.h.
#include "engine/disk/data/data_store.h"

#include "base/log.h"

namespace holdfast::disk {
namespace {

constexpr uint32_t kRootVersion = 1;
constexpr uint64_t kReadBlocks = kSegmentBlocks;
constexpr uint64_t kSmallestSegment = 32;  // blocks, when there is no run for a whole one

Status decode_root(std::string_view root, ShardMetas* metas, std::vector<Segment>* segments) {
  Reader in(root);
  const auto version = in.fixed<uint32_t>();
  if (version > kRootVersion) return written_by_newer("root", version);
  if (version != kRootVersion) return Status::corrupt("a root of another version");
  const auto shards = in.fixed<uint32_t>();
  for (uint32_t i = 0; i < shards && in.ok(); ++i) {
    const auto shard = in.fixed<ShardId>();
    CheckpointMeta meta;
    meta.seq = in.fixed<Seq>();
    meta.state = in.bytes(in.fixed<uint32_t>());
    (*metas)[shard] = std::make_shared<const KeptMeta>(std::move(meta));
  }
  Result<std::vector<Segment>> decoded = Segments::decode(in);
  if (!decoded.ok()) return decoded.status();
  if (!in.at_end()) return Status::corrupt("unknown bytes follow the list of segments");
  *segments = std::move(decoded.value());
  return {};
}

std::string root_name(const CheckpointPointer& pointer) {
  return "the root of checkpoint " + std::to_string(pointer.id);
}

Status whole_root(const CheckpointPointer& pointer, const AlignedBuffer& bytes) {
  if (hash128(bytes.span().first(pointer.root_bytes)) == pointer.root_hash) return {};
  return Status::corrupt(root_name(pointer) + " is damaged");
}

Status read_root(File& file, uint64_t blocks, const CheckpointPointer& pointer, ShardMetas* metas,
                 std::vector<Segment>* segments) {
  if (pointer.root_bytes > pointer.root.bytes() || pointer.root.end() > blocks) {
    return Status::corrupt(root_name(pointer) + " lies outside of the data file");
  }
  AlignedBuffer bytes(pointer.root.bytes());
  Status status = file.read_at(pointer.root.offset(), bytes.span());
  if (status.ok()) status = whole_root(pointer, bytes);
  return status.ok() ? decode_root({bytes.data(), pointer.root_bytes}, metas, segments) : status;
}

}  // namespace

struct DataStore::Slice {
  struct Write {
    Owner owner;
    RecordRef old;
    bool erase;
    size_t at, size;                     // of the encoded record, in `bytes`
    std::optional<LoggedRecord> logged;  // instead of that
  };
  std::vector<Write> writes;
  std::string bytes;
  bool together = false;  // see RecordWrite
  size_t placed = 0;
  std::vector<RecordRef> refs;
  Engine::RecordsDone done;
};

// --- opening ---

void DataStore::check_root(const CheckpointPointer& pointer, Done done) {
  files_.data_writer->read(
      pointer.root.offset(), pointer.root.bytes(),
      [pointer, done = std::move(done)](const Status& read, const AlignedBuffer& bytes) {
        done(read.ok() ? whole_root(pointer, bytes) : read);
      });
}

Status DataStore::load(const CheckpointPointer& current, const CheckpointPointer& older,
                       ShardMetas* metas) {
  const Result<uint64_t> size = files_.data->size();
  if (!size.ok()) return size.status();
  if (size.value() < kRegionOffset) return Status::corrupt("the data file is cut short");
  const uint64_t blocks = (size.value() - kRegionOffset) / kBlock;
  space_.extents() = Extents(blocks);
  if (current.id == 0) return {};
  std::vector<Segment> segments;
  Status status = read_root(*files_.data, blocks, current, metas, &segments);
  if (status.ok()) status = space_.take_root(current.root);
  if (status.ok()) status = load_segments(std::move(segments));
  if (status.ok() && older.id != 0) keep_older(older);
  return status;
}

// Pages lie next to each other, so they are read in runs.
Status DataStore::load_segments(std::vector<Segment> segments) {
  std::sort(segments.begin(), segments.end(),
            [](const Segment& a, const Segment& b) { return a.page.block < b.page.block; });
  AlignedBuffer pages(kReadBlocks * kBlock);
  uint64_t from = 0, to = 0;  // blocks in `pages`
  for (Segment& segment : segments) {
    Status taken = space_.extents().take(segment.extent);
    if (taken.ok()) taken = space_.extents().take(segment.page);
    if (!taken.ok()) {
      return Status::corrupt("segment " + std::to_string(segment.id) + ": " + taken.message());
    }
    if (segment.single) {
      segments_.add(std::move(segment));
      continue;
    }
    if (segment.page.block >= to) {
      from = segment.page.block;
      to = std::min(from + kReadBlocks, space_.extents().blocks());
      const Status status =
          files_.data->read_at(segment.page.offset(), pages.span().first((to - from) * kBlock));
      if (!status.ok()) return status;
    }
    const auto page = pages.span().subspan((segment.page.block - from) * kBlock, kBlock);
    if (hash64(page, page_seed(segment.id)) != segment.page_hash) {
      return Status::corrupt("the page of segment " + std::to_string(segment.id) + " is damaged");
    }
    segment.bits.resize(kPageWords);
    std::memcpy(segment.bits.data(), page.data(), kBlock);
    segments_.add(std::move(segment));
  }
  return {};
}

// If the newest superblock is lost before the next one is written, the older one must still find
// everything (D6). Should its root be damaged, it could not be used anyway.
void DataStore::keep_older(const CheckpointPointer& older) {
  ShardMetas metas;
  std::vector<Segment> segments;
  const Status whole = read_root(*files_.data, space_.extents().blocks(), older, &metas, &segments);
  if (!whole.ok()) {
    log_warning("the checkpoint before the last one is damaged; the last one is whole",
                {{"reason", whole.message()}});
  }
  space_.keep_for_older(older.root);
  for (const Segment& segment : segments) {
    space_.keep_for_older(segment.extent);
    space_.keep_for_older(segment.page);
  }
}

void DataStore::start(uint64_t generation) {
  on_device_below_ = next_segment_ = generation << 32;
  space_.start();
  find_sparse();
}

// --- writing records ---

void DataStore::write(ShardId shard, const std::vector<RecordWrite>& writes, const FindLogged& find,
                      Engine::RecordsDone done) {
  auto slice = std::make_shared<Slice>();
  slice->done = std::move(done);
  slice->writes.reserve(writes.size());
  slice->refs.reserve(writes.size());
  slice->together = !writes.empty() && writes.front().together;
  size_t most = 0;
  for (const RecordWrite& write : writes)
    most += plain_record_size(write.key.key, write.image.size());
  slice->bytes.reserve(most);
  for (const RecordWrite& write : writes) {
    if (write.key.ref != 0) segments_.prefetch(write.key.ref);
    const size_t at = slice->bytes.size();
    const LoggedRecord* logged = write.logged == 0 ? nullptr : find(write);
    if (logged != nullptr) {
      const bool fresh = space_.share(logged->extent);
      HF_ASSERT(fresh);
    } else if (!write.erase) {
      encode_record_at({shard, write.key.db, write.key.slot}, write.key.key, write.image,
                       &slice->bytes);
    }
    slice->writes.push_back({{shard, write.key.db},
                             write.key.ref,
                             write.erase,
                             at,
                             slice->bytes.size() - at,
                             logged == nullptr ? std::nullopt : std::optional(*logged)});
  }
  space_.when_open([this, slice] {
    const bool waits = failure_.ok() && !place(*slice);
    half_placed_ = waits && slice->together ? slice : nullptr;
    if (waits) return false;
    pace([this, slice] { slice->done(failure_, slice->refs); });
    return true;
  });
}

bool DataStore::place(Slice& slice) {
  for (; slice.placed < slice.writes.size(); ++slice.placed) {
    const Slice::Write& write = slice.writes[slice.placed];
    RecordRef ref = 0;
    const auto encoded = std::string_view(slice.bytes).substr(write.at, write.size);
    if (write.logged) {
      ref = add_single(write.owner, write.logged->segment, write.logged->extent);
    } else if (!write.erase && !place_record(write.owner, encoded, &ref)) {
      return false;
    }
    if (write.old != 0 && !slice.together) segments_.kill(write.old);
    slice.refs.push_back(ref);
  }
  for (const Slice::Write& write : slice.writes) {
    if (write.old != 0 && slice.together) segments_.kill(write.old);
  }
  return true;
}

// Another shard's root may come while the slice waits for space, and must name none of its records.
void DataStore::begin_anew(Slice& slice) {
  for (const RecordRef ref : std::exchange(slice.refs, {})) {
    if (ref != 0) segments_.kill(ref);
  }
  slice.placed = 0;
}

Segment& DataStore::add_segment(const Owner& owner, uint64_t id, const Extent& extent,
                                bool single) {
  Segment segment;
  segment.id = id;
  segment.extent = extent;
  segment.shard = owner.first;
  segment.db = owner.second;
  segment.single = single;
  return segments_.add(std::move(segment));
}

// Names a record that is on the device already, by a segment of its own.
RecordRef DataStore::add_single(const Owner& owner, uint64_t id, const Extent& extent) {
  const RecordRef ref = make_ref(extent.offset());
  segments_.set_live(add_segment(owner, id, extent, true), ref);
  return ref;
}

bool DataStore::place_record(const Owner& owner, std::string_view encoded, RecordRef* ref) {
  const auto put = [&](Segment& segment, Builder& builder) {
    const uint64_t offset = segment.extent.offset() + builder.used;
    char* out = builder.buffer.data() + builder.used;
    std::memcpy(out, encoded.data(), encoded.size());
    seal_record({out, encoded.size()}, record_seed(files_.uuid, segment.id, offset));
    *ref = make_ref(offset);
    segments_.set_live(segment, *ref);
    builder.used = round_up(builder.used + encoded.size(), kRecordUnit);
  };
  if (encoded.size() > kMaxSmall) {
    const auto extent = space_.allocate(blocks_for(encoded.size()));
    if (!extent) return false;
    Builder builder{extent->block, AlignedBuffer::uninitialized(extent->bytes()), 0};
    put(add_segment(owner, next_segment_++, *extent, true), builder);
    std::memset(builder.buffer.data() + encoded.size(), 0, builder.buffer.size() - encoded.size());
    write_blocks(*extent, std::move(builder.buffer));
    return true;
  }
  auto at = builders_.find(owner);
  if (at != builders_.end() && at->second.used + encoded.size() > at->second.buffer.size()) {
    seal(std::move(at->second));
    builders_.erase(at);
    at = builders_.end();
  }
  if (at == builders_.end()) {
    auto extent = space_.allocate(kSegmentBlocks);
    if (!extent) extent = space_.allocate(kSmallestSegment);
    if (!extent) return false;
    add_segment(owner, next_segment_++, *extent, false);
    at = builders_.emplace(owner, Builder{extent->block, AlignedBuffer(extent->bytes()), 0}).first;
  }
  put(segments_.all().at(at->second.block), at->second);
  return true;
}

// The blocks that a segment does not fill were never written: they are free at once.
void DataStore::seal(Builder builder) {
  Segment& segment = segments_.all().at(builder.block);
  Extent& extent = segment.extent;
  const uint64_t used = blocks_for(builder.used);
  if (used < extent.count) {
    HF_ASSERT(used > 0);
    space_.extents().release({extent.block + used, extent.count - used});
    segments_.shrink(segment, used);
    AlignedBuffer part(used * kBlock);
    std::memcpy(part.data(), builder.buffer.data(), part.size());
    builder.buffer = std::move(part);
  }
  write_blocks(extent, std::move(builder.buffer));
}

void DataStore::seal_all() {
  std::map<Owner, Builder> builders = std::exchange(builders_, {});
  for (auto& [owner, builder] : builders) seal(std::move(builder));
}

void DataStore::drop_database(ShardId shard, DbId db) {
  space_.when_open([this, shard, db] {
    builders_.erase({shard, db});
    segments_.drop_database(shard, db);
    return true;
  });
}

void DataStore::replace_records(ShardId shard) {
  space_.when_open([this, shard] {
    if (failure_.ok()) seal_all();
    for (const Extent& extent : segments_.replace(shard)) unnamed_.push_back(extent);
    free_unnamed();
    return true;
  });
}

void DataStore::free_unnamed() {
  if (in_flight_ > 0) return;
  for (const Extent& extent : std::exchange(unnamed_, {})) {
    if (extent.count > 0) space_.give_back(extent);
  }
}

void DataStore::write_blocks(const Extent& extent, AlignedBuffer data) {
  const uint64_t bytes = data.size();
  if (!cleans_) space_.pay(extent.count);
  ++in_flight_;
  in_flight_bytes_ += bytes;
  being_written_[extent.block];
  files_.data_writer->write(extent.offset(), std::move(data),
                            [this, extent, bytes](const Status& status) {
                              --in_flight_;
                              in_flight_bytes_ -= bytes;
                              if (auto waiting = being_written_.extract(extent.block)) {
                                for (Task& task : waiting.mapped()) task();
                              }
                              written(status);
                            });
}

void DataStore::written(const Status& status) {
  if (!status.ok() && failure_.ok()) {
    failure_ = status;
    space_.fail();
  }
  free_unnamed();
  pace();
  if (root_work_ == nullptr) return;
  if (failure_.ok() && (!root_work_->issued || in_flight_ > 0)) return;
  const std::unique_ptr<RootWork> work = std::move(root_work_);
  work->done(failure_, work->pointer);
}

// A checkpoint goes on as fast as the device takes what it writes.
void DataStore::pace(Task next) {
  if (next) paced_.push_back(std::move(next));
  while (!paced_.empty() && (in_flight_bytes_ <= kInFlightBytes || !failure_.ok())) {
    post(std::move(paced_.front()));
    paced_.pop_front();
  }
}

// --- for readers ---

std::span<char> DataStore::gathered(const Segment& segment) {
  const auto at = builders_.find({segment.shard, segment.db});
  const bool is_it = at != builders_.end() && at->second.block == segment.extent.block;
  return is_it ? at->second.buffer.span() : std::span<char>();
}

void DataStore::when_written(const Segment& segment, Task task) {
  const auto write = being_written_.find(segment.extent.block);
  if (write == being_written_.end()) return task();
  write->second.push_back(std::move(task));
}

Status DataStore::flush() {
  if (files_.data_writer == nullptr) return {};
  seal_all();
  files_.data_writer->drain();
  return failure_;
}

void DataStore::read_blocks(const Segment& segment, const Extent& part, BlocksRead done) {
  files_.data_writer->read(part.offset(), part.bytes(),
                           [this, first = segment.extent.block, id = segment.id,
                            done = std::move(done)](const Status& status, AlignedBuffer blocks) {
                             done(segments_.find(first, id), status, std::move(blocks));
                           });
}

// --- ending a checkpoint ---

void DataStore::write_root(uint64_t id, ShardId shard, const ShardMetas& metas, RootDone done) {
  space_.begin_root();
  if (half_placed_ != nullptr && !mutant(Mutant::kNameHalfPlacedSlice)) begin_anew(*half_placed_);
  to_clean_.erase(shard);
  seal_all();
  segments_.change_over(shard);
  if (!metas.contains(shard)) segments_.drop_shard(shard);  // no root has the one without the other
  root_work_ = std::make_unique<RootWork>();
  root_work_->pointer.id = id;
  root_work_->metas = metas;
  root_work_->done = std::move(done);
  for (const Extent& extent : segments_.take_dropped()) space_.drop(extent);
  for (auto& [block, segment] : segments_.all()) {
    if (segment.changed && !segment.single) root_work_->changed.push_back(block);
    if (segment.single) segment.changed = false;  // it has no page
  }
  space_.when_space([this] { return write_pages(); });
}

// A turn's share of the pages, then another turn.
bool DataStore::write_pages() {
  if (root_work_ == nullptr) return true;  // it failed meanwhile
  if (root_work_->changed.empty()) {
    space_.when_space([this] { return write_root_blocks(); });
    return true;
  }
  auto& changed = root_work_->changed;
  const size_t count = std::min(changed.size(), kPagesPerTurn);
  const auto extent = space_.allocate(count);
  if (!extent) return false;
  AlignedBuffer pages(extent->bytes());
  for (size_t i = 0; i < count; ++i) {
    Segment& segment = segments_.all().at(changed[changed.size() - 1 - i]);
    segment.changed = false;
    const auto page = pages.span().subspan(i * kBlock, kBlock);
    std::memcpy(page.data(), segment.bits.data(), kBlock);
    space_.drop(segment.page);
    segment.page = {extent->block + i, 1};
    segment.page_hash = hash64(page, page_seed(segment.id));
  }
  changed.resize(changed.size() - count);
  write_blocks(*extent, std::move(pages));
  post([this] { space_.when_space([this] { return write_pages(); }); });
  return true;
}

bool DataStore::write_root_blocks() {
  if (root_work_ == nullptr) return true;
  const ShardMetas& metas = root_work_->metas;
  std::string segments;
  segments_.encode(&segments);
  // The states may be large, so they go straight into the blocks.
  const auto encode = [&](const auto& put) {
    std::string head;
    put_fixed(head, kRootVersion);
    put_fixed(head, static_cast<uint32_t>(metas.size()));
    put(std::exchange(head, {}));
    for (const auto& [shard, meta] : metas) {
      put_fixed(head, shard);
      put_fixed(head, meta->seq);
      put_fixed(head, static_cast<uint32_t>(meta->state.size()));
      put(std::exchange(head, {}));
      put(meta->state);
    }
    put(segments);
  };
  size_t size = 0;
  encode([&size](std::string_view bytes) { size += bytes.size(); });
  const auto extent = space_.allocate_root(blocks_for(size));
  if (!extent) return false;
  AlignedBuffer blocks(extent->bytes());
  root_work_->root_memory.emplace(blocks.size());
  char* out = blocks.data();
  encode([&out](std::string_view bytes) { out = std::ranges::copy(bytes, out).out; });
  HF_ASSERT(out == blocks.data() + size);
  CheckpointPointer& pointer = root_work_->pointer;
  pointer.root = *extent;
  pointer.root_bytes = size;
  pointer.root_hash = hash128({blocks.data(), size});
  root_work_->issued = true;
  write_blocks(*extent, std::move(blocks));
  return true;
}

void DataStore::became_current() {
  on_device_below_ = next_segment_;
  cleans_ = false;
  cleaned_blocks_ = 0;
  space_.became_current();
  find_sparse();
  const uint64_t gain = space_.waiting_blocks() + sparse_blocks_;
  fruitless_ = gain == std::exchange(gain_, gain) ? fruitless_ + 1 : 0;
  space_.resume();
}

}  // namespace holdfast::disk
