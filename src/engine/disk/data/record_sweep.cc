// Reads many records in the order of the file; see RecordSweep in engine.h.
//
// A sweep has a bit for each record that it was given, like the segment that holds the record. That
// segment is pinned until it has been read, so the sweep sees the records as they were.
//
// Bounds: the bits take a 256th of the size of their segments, and kAheadBytes are read at a time.
#include <bit>

#include "engine/disk/data/record_reader.h"

namespace holdfast::disk {
namespace {

class Sweep final : public RecordSweep {
 public:
  Sweep(StoreFiles& files, DataSpace& space, const DataStore& data, Task arrived)
      : files_(files), space_(space), data_(data), arrived_(std::move(arrived)) {}

  bool takes(RecordRef ref) const override {
    const Segment* segment = data_.segments().find(ref);
    return segment != nullptr && !segment->single && data_.on_device(*segment);
  }
  void add(RecordRef ref) override;
  bool at_end() const override { return wanted_.empty() && pieces_.empty(); }
  bool ready() override;
  Status next(RecordKey* record, std::string_view* image) override;
  void pop() override;

 private:
  using Pin = DataSpace::Pin;
  static constexpr uint64_t kPieceBytes = 256 << 10;
  static constexpr uint64_t kAheadBytes = 1 << 20;
  static constexpr size_t kAheadPieces = 32;
  static constexpr uint64_t kGapBytes = 32 << 10;  // A cloud disk reads so much in one operation.

  // The records of one segment that have not been asked for yet.
  struct Wanted {
    Wanted(const Segment& segment, std::shared_ptr<Pin> its_pin)
        : id(segment.id),
          extent(segment.extent),
          pin(std::move(its_pin)),
          bits(extent.bytes() / kRecordUnit / 64),
          memory(bits.size() * sizeof(uint64_t)) {}
    const uint64_t id;
    const Extent extent;
    const std::shared_ptr<Pin> pin;
    std::vector<uint64_t> bits;
    const HeldMemory memory;
    size_t word = 0;       // of `bits`; those before it are empty
    uint64_t longest = 0;  // No record has more bytes.
  };
  struct Piece {
    uint64_t segment;
    std::shared_ptr<Pin> pin;
    uint64_t first = 0, end = 0;        // bytes of the file
    std::deque<uint64_t> offsets = {};  // of the records that are left
    std::optional<Status> read = {};
    AlignedBuffer blocks = {};
  };

  void ask();

  StoreFiles& files_;
  DataSpace& space_;
  const DataStore& data_;
  Task arrived_;
  std::map<uint64_t, Wanted> wanted_;  // by first block
  std::deque<Piece> pieces_;
  uint64_t asked_bytes_ = 0;
  std::set<std::shared_ptr<Pin>> damaged_;
  std::string scratch_;
  Lifetime lifetime_;
};

void Sweep::add(RecordRef ref) {
  HF_ASSERT(pieces_.empty());
  const Segment& segment = *data_.segments().find(ref);
  auto at = wanted_.find(segment.extent.block);
  if (at == wanted_.end()) {
    at = wanted_.try_emplace(segment.extent.block, segment, space_.pin(segment.extent.block)).first;
  }
  Wanted& wanted = at->second;
  if (wanted.pin->lost) return;  // The blocks may be another segment's, and next() will fail.
  const RecordPlace place = place_of(segment, {0, 0, {}, ref});
  const uint64_t unit = ref - make_ref(wanted.extent.offset());
  wanted.bits[unit / 64] |= uint64_t{1} << (unit % 64);
  wanted.longest = std::max(wanted.longest, place.first + place.size - place.offset);
}

bool Sweep::ready() {
  while (!wanted_.empty() && asked_bytes_ < kAheadBytes && pieces_.size() < kAheadPieces) ask();
  return pieces_.front().read.has_value();
}

void Sweep::ask() {
  Wanted& wanted = wanted_.begin()->second;
  Piece& piece = pieces_.emplace_back(Piece{wanted.id, wanted.pin});
  const uint64_t begin = wanted.extent.offset(), end = begin + wanted.extent.bytes();
  while (wanted.word < wanted.bits.size()) {
    uint64_t& word = wanted.bits[wanted.word];
    if (word == 0) {
      ++wanted.word;
      continue;
    }
    const uint64_t offset = begin + (wanted.word * 64 + std::countr_zero(word)) * kRecordUnit;
    if (piece.offsets.empty()) {
      piece.first = offset / kBlock * kBlock;
    } else if (offset > piece.end + kGapBytes || offset - piece.first >= kPieceBytes) {
      break;
    }
    piece.offsets.push_back(offset);
    piece.end = std::min(end, round_up(offset + wanted.longest, kBlock));
    word &= word - 1;
  }
  HF_ASSERT(!piece.offsets.empty());
  if (wanted.word == wanted.bits.size()) wanted_.erase(wanted_.begin());
  asked_bytes_ += piece.end - piece.first;
  files_.data_writer->read(
      piece.first, piece.end - piece.first,
      lifetime_.guard([this, &piece](const Status& status, AlignedBuffer blocks) {
        piece.read = status;
        piece.blocks = std::move(blocks);
        if (&piece == &pieces_.front()) arrived_();
      }));
}

Status Sweep::next(RecordKey* record, std::string_view* image) {
  Piece& piece = pieces_.front();
  HF_ASSERT(piece.read);
  if (piece.pin->lost) {
    return {Code::kNoSpace, "the disk is too full to keep old values for a copy"};
  }
  const uint64_t offset = piece.offsets.front();
  Record found;
  Status status = *piece.read;
  if (status.ok()) {
    status = decode_record_at(piece.blocks.span().subspan(offset - piece.first),
                              record_seed(files_.uuid, piece.segment, offset), &found, &scratch_);
  }
  if (!status.ok()) {
    piece.pin->damaged = true;
    damaged_.insert(piece.pin);
    *record = {0, 0, {}, make_ref(offset)};
    return Status::corrupt(status.message());
  }
  *record = {found.header.db, found.header.slot, found.key, make_ref(offset)};
  *image = found.image;
  return {};
}

void Sweep::pop() {
  Piece& piece = pieces_.front();
  piece.offsets.pop_front();
  if (!piece.offsets.empty()) return;
  asked_bytes_ -= piece.end - piece.first;
  pieces_.pop_front();
}

}  // namespace

// On a full device, the first delete would make a sweep fail.
std::unique_ptr<RecordSweep> begin_sweep(StoreFiles& files, DataSpace& space, const DataStore& data,
                                         Task arrived) {
  return space.out_of_space() ? nullptr
                              : std::make_unique<Sweep>(files, space, data, std::move(arrived));
}

}  // namespace holdfast::disk
