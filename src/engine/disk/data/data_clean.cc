// How a DataStore gets room back from what was overwritten; see data_store.h.
#include <algorithm>
#include <utility>

#include "base/log.h"
#include "engine/disk/data/data_store.h"

namespace holdfast::disk {
namespace {

uint64_t live_blocks(const Segment& segment) {
  return segment.records == 0 ? 0 : segment.extent.count * segment.live / segment.records;
}

// It is written anew from memory, or, if its value is not there, from what it holds.
void visit_record(const RecordKey& key, std::span<const char> bytes, uint64_t seed,
                  RecordOwner& owner) {
  Record record;
  std::string scratch;
  const Status status = decode_record_at(bytes, seed, &record, &scratch);
  if (!status.ok()) {
    log_error("a record is damaged; if its value is in memory it is written anew",
              {{"reason", status.message()}, {"key", shown_key(key.key)}});
  }
  if (key.key.empty() && !status.ok()) return;
  owner.visit(key, status.ok() ? record.image : std::string_view());
}

}  // namespace

// Shards are asked one after the other: what is sparse may be another one's.
bool DataStore::wants_cleaning(ShardId shard) const {
  constexpr int kMostTries = 3;
  if (fruitless_ >= kMostTries || gain_ < 2 * space_.reserve()) return false;
  if (sparse_.empty()) return true;
  const auto next = segments_.all().find(sparse_.back());
  return next == segments_.all().end() || next->second.shard == shard;
}

// Only segments that the checkpoint names: what it wrote later is not whole on the device yet.
// Those with the smallest share of live records cost least, for what they give.
void DataStore::find_sparse() {
  struct Found {
    uint64_t percent, block, dead;
  };
  uint64_t live = 0;
  sparse_blocks_ = 0;
  std::vector<Found> found;
  for (const auto& [block, segment] : segments_.all()) {
    live += live_blocks(segment);
    if (segment.single || segment.page.count == 0 || segment.live == 0) continue;
    found.push_back({uint64_t{segment.live} * 100 / segment.records, block,
                     segment.extent.count - live_blocks(segment)});
  }
  std::ranges::sort(found, {}, &Found::percent);
  const uint64_t most = live * kMostShare / 100 + space_.grow_blocks();
  uint64_t left = segments_.bytes() / kBlock;
  sparse_.clear();
  for (const Found& one : found) {
    if (one.percent >= kSparsePercent && (left <= most || one.percent >= 90)) break;
    left -= one.dead;
    sparse_blocks_ += one.dead;
    sparse_.push_back(one.block);
  }
  std::ranges::reverse(sparse_);
  leave_end();
}

// A file that is mostly free is halved: what lies behind that is written anew, nearer to the front.
void DataStore::leave_end() {
  const uint64_t half = space_.extents().blocks() / 2;
  if (half < space_.grow_blocks() || space_.extents().free_blocks() < half + space_.wanted_free())
    return;
  const auto behind = [half](const Extent& extent) { return extent.block >= half; };
  bool held = space_.holds_behind(half);
  std::vector<uint64_t> found;
  for (auto& [block, segment] : segments_.all()) {
    const bool page = behind(segment.page);
    if (page) segment.changed = true;
    const bool moves = behind(segment.extent) && segment.live > 0 && on_device(segment) &&
                       segment.extent.count <= kSegmentBlocks;
    if (moves) found.push_back(block);
    held = held || page || moves;
  }
  sparse_.insert(sparse_.begin(), found.begin(), found.end());
  if (held) sparse_blocks_ += half;
}

// The first call of a checkpoint sees what that has made sparse, and only those segments are
// cleaned, each once. The list is made anew when another shard ends a checkpoint, and a segment is
// in it again if the keys of its records have changed meanwhile.
const Segment* DataStore::next_sparse(ShardId shard) {
  const auto [left, first] = to_clean_.try_emplace(shard);
  if (!std::exchange(cleans_, true) || first) find_sparse();
  if (first) {
    for (const uint64_t block : sparse_) left->second.insert(segments_.all().at(block).id);
  }
  constexpr uint64_t kLeastBlocks = kLeastCleaned * kSegmentBlocks / 2;
  if (cleaned_blocks_ >= std::max(space_.written_blocks(), kLeastBlocks)) return nullptr;
  for (size_t i = sparse_.size(); i > 0; --i) {
    const auto at = segments_.all().find(sparse_[i - 1]);
    const bool there = at != segments_.all().end() && at->second.live > 0;
    if (there && at->second.shard != shard) continue;
    sparse_.erase(sparse_.begin() + static_cast<ptrdiff_t>(i - 1));
    if (!there || left->second.erase(at->second.id) == 0) continue;
    cleaned_blocks_ += live_blocks(at->second);
    return &at->second;
  }
  return nullptr;
}

void DataStore::clean(ShardId shard, RecordOwner& owner, Done done) {
  const Segment* sparse = next_sparse(shard);
  if (sparse == nullptr) {
    post([done = std::move(done)] { done(Status::not_found("no segment is sparse")); });
    return;
  }
  read_blocks(*sparse, sparse->extent,
              [this, &owner, block = sparse->extent.block, id = sparse->id, done = std::move(done)](
                  const Segment*, const Status& read, AlignedBuffer blocks) {
                if (!read.ok()) return done(read);
                auto bytes = std::make_shared<AlignedBuffer>(std::move(blocks));
                space_.when_open([this, &owner, block, id, bytes, done] {
                  const Segment* same = segments_.find(block, id);
                  if (same != nullptr) move_records(*same, bytes->span(), owner);
                  pace([this, done] { done(failure_); });
                  return true;
                });
              });
}

// A batch at a time, so that the owner can ask for the memory of several objects together.
void DataStore::move_records(const Segment& segment, std::span<char> blocks, RecordOwner& owner) {
  constexpr size_t kBatch = 32;
  std::vector<uint64_t> live;  // offsets
  Segments::visit_live(segment, [&live](uint64_t offset) {
    live.push_back(offset);
    return true;
  });
  const Owner place{segment.shard, segment.db};
  const uint64_t begin = segment.extent.offset();
  RecordKey keys[kBatch];
  RecordOwner::Wish wishes[kBatch];
  for (size_t from = 0; from < live.size(); from += kBatch) {
    const auto offsets = std::span(live).subspan(from, std::min(kBatch, live.size() - from));
    const auto bytes_at = [&](size_t i) { return blocks.subspan(offsets[i] - begin); };
    for (size_t i = 0; i < offsets.size(); ++i) {
      keys[i] = RecordKey{segment.db, 0, claimed_key(bytes_at(i)), make_ref(offsets[i])};
    }
    owner.look({keys, offsets.size()}, {wishes, offsets.size()});
    for (size_t i = 0; i < offsets.size(); ++i) {
      if (wishes[i] == RecordOwner::Wish::kNothing) continue;
      const uint64_t seed = record_seed(files_.uuid, segment.id, offsets[i]);
      RecordRef ref = 0;
      if (wishes[i] == RecordOwner::Wish::kCopy) {
        const auto record = whole_record(bytes_at(i), seed);
        if (!record.empty() && place_record(place, record, &ref)) {
          segments_.kill(keys[i].ref);
          owner.copied(i, ref);
          continue;
        }
      }
      visit_record(keys[i], bytes_at(i), seed, owner);
    }
  }
}

}  // namespace holdfast::disk
