// Records of large images, a piece at a time.
//
// The record gets its place at once, but is named, by a segment of its own, only when all of it is
// on the device: checkpoints of other shards may end meanwhile.
#include <algorithm>
#include <cstring>
#include <optional>
#include <utility>

#include "base/held_memory.h"
#include "engine/disk/data_store.h"
#include "engine/disk/record_pieces.h"

namespace holdfast::disk {

struct DataStore::LargeRecord {
  Owner owner;
  RecordRef old;
  std::vector<std::string> image;
  Engine::RecordsDone done;
  std::unique_ptr<HeldMemory> held;  // what is left of the image
  uint64_t segment = 0;
  Extent extent = {};
  std::optional<RecordPieces> pieces = {};
  size_t part = 0, at = 0;  // what comes next of the image
  size_t in_flight = 0;

  size_t fill(std::span<char> out) {
    size_t filled = 0;
    while (filled < out.size() && part < image.size()) {
      const std::string_view rest = std::string_view(image[part]).substr(at);
      const size_t count = std::min(rest.size(), out.size() - filled);
      std::memcpy(out.data() + filled, rest.data(), count);
      filled += count;
      at += count;
      if (count < rest.size()) break;
      held->shrink(image[part].capacity());
      std::string().swap(image[part++]);
      at = 0;
    }
    return filled;
  }
};

void DataStore::write_large(ShardId shard, const RecordKey& key, std::vector<std::string> image,
                            Engine::RecordsDone done) {
  size_t size = 0, memory = 0;
  for (const std::string& part : image) {
    size += part.size();
    memory += part.capacity();
  }
  const RecordHeader header{shard, key.db, key.slot};
  auto record = std::make_shared<LargeRecord>(LargeRecord{{shard, key.db},
                                                          key.ref,
                                                          std::move(image),
                                                          std::move(done),
                                                          std::make_unique<HeldMemory>(memory)});
  when_space([this, record, header, size, key = std::string(key.key)] {
    if (!failure_.ok()) {
      post([this, record] { record->done(failure_, {}); });
      return true;
    }
    const size_t head = plain_record_size(key, 0);
    const auto extent = allocate(blocks_for(head + size));
    if (!extent) return false;
    record->extent = *extent;
    record->segment = next_segment_++;
    record->pieces.emplace(
        header, key, size, *extent, record_seed(uuid_, record->segment, extent->offset()),
        [image = record.get()](std::span<char> out) { return image->fill(out); });
    write_piece(record);
    return true;
  });
}

// The next piece, when the device has taken enough of those before it.
void DataStore::write_piece(const std::shared_ptr<LargeRecord>& record) {
  if (!failure_.ok()) return record->done(failure_, {});
  RecordPieces::Piece piece = record->pieces->next();
  ++record->in_flight;
  ++in_flight_;
  const uint64_t bytes = piece.extent.bytes();
  in_flight_bytes_ += bytes;
  writer_->write(piece.extent.offset(), std::move(piece.data),
                 [this, record, bytes](const Status& status) {
                   --in_flight_;
                   in_flight_bytes_ -= bytes;
                   written(status);
                   if (--record->in_flight == 0 && record->pieces->done()) name_large(record);
                 });
  if (record->pieces->done()) return;
  paced_.push_back([this, record] { write_piece(record); });
  pace();
}

void DataStore::name_large(const std::shared_ptr<LargeRecord>& record) {
  when_open([this, record] {
    std::vector<RecordRef> refs;
    if (failure_.ok()) {
      refs.push_back(make_ref(record->extent.offset()));
      segments_.set_live(add_segment(record->owner, record->segment, record->extent, true),
                         refs.front());
      if (record->old != 0) segments_.kill(record->old);
    }
    post([this, record, refs] { record->done(failure_, refs); });
    return true;
  });
}

}  // namespace holdfast::disk
