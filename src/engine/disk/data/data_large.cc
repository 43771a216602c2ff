// Records of large images, a piece at a time.
//
// The record gets its place at once, but is named, by a segment of its own, only when all of it is
// on the device: checkpoints of other shards may end meanwhile.
#include <optional>
#include <utility>

#include "base/held_memory.h"
#include "engine/disk/data/data_store.h"
#include "engine/disk/data/record_pieces.h"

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
  size_t freed = 0;  // parts of the image
  size_t in_flight = 0;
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
  space_.when_space([this, record, header, size, key = std::string(key.key)] {
    if (!failure_.ok()) {
      post([this, record] { record->done(failure_, {}); });
      return true;
    }
    const size_t head = plain_record_size(key, 0);
    const auto extent = space_.allocate(blocks_for(head + size));
    if (!extent) return false;
    record->extent = *extent;
    record->segment = next_segment_++;
    record->pieces.emplace(
        header, key, size, *extent, record_seed(files_.uuid, record->segment, extent->offset()),
        std::vector<std::string_view>(record->image.begin(), record->image.end()));
    write_piece(record);
    return true;
  });
}

// The next piece, when the device has taken enough of those before it.
void DataStore::write_piece(const std::shared_ptr<LargeRecord>& record) {
  if (!failure_.ok()) return record->done(failure_, {});
  RecordPieces::Piece piece = record->pieces->next();
  for (; record->freed < record->pieces->parts_taken(); ++record->freed) {
    record->held->shrink(record->image[record->freed].capacity());
    std::string().swap(record->image[record->freed]);
  }
  ++record->in_flight;
  ++in_flight_;
  const uint64_t bytes = piece.extent.bytes();
  in_flight_bytes_ += bytes;
  files_.data_writer->write(piece.extent.offset(), std::move(piece.data),
                            [this, record, bytes](const Status& status) {
                              --in_flight_;
                              in_flight_bytes_ -= bytes;
                              written(status);
                              if (--record->in_flight == 0 && record->pieces->done())
                                name_large(record);
                            });
  if (record->pieces->done()) return;
  pace([this, record] { write_piece(record); });
}

void DataStore::name_large(const std::shared_ptr<LargeRecord>& record) {
  space_.when_open([this, record] {
    std::vector<RecordRef> refs;
    if (failure_.ok()) {
      refs.push_back(add_single(record->owner, record->segment, record->extent));
      if (record->old != 0) segments_.kill(record->old);
    }
    post([this, record, refs] { record->done(failure_, refs); });
    return true;
  });
}

}  // namespace holdfast::disk
