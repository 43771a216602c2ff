// See overflow.h.
#include "engine/disk/log/overflow.h"

#include "engine/disk/data/record_pieces.h"

namespace holdfast::disk {
namespace {

// A value above this is written in pieces, and not compressed.
constexpr uint64_t kInPieces = 4 << 20;

std::string name_of(const Extent& extent) {
  return " in data blocks " + std::to_string(extent.block) + ".." + std::to_string(extent.end());
}

Status damage_of(const SpilledGroup& spilled, const char* how) {
  return Status::corrupt("the log's group" + name_of(spilled.extent) + how);
}

Status damage_of(const LoggedRecord& record, const std::string& how) {
  return Status::corrupt("the log's large value" + name_of(record.extent) + how);
}

// Appends the value that the record holds.
Status open_logged(const StoreUuid& uuid, const LoggedRecord& record, const AlignedBuffer& blocks,
                   std::string* out) {
  Record found;
  std::string scratch;
  const uint64_t seed = record_seed(uuid, record.segment, record.extent.offset());
  const Status whole = decode_record_at(blocks.span(), seed, &found, &scratch);
  if (!whole.ok()) return damage_of(record, ": " + whole.message());
  if (found.key != record.key || found.image.size() < record.size) {
    return damage_of(record, ": another record is there");
  }
  out->append(found.image.substr(found.image.size() - record.size));
  return {};
}

}  // namespace

// A checkpoint neither waits for what is logged beside it nor is slowed by it.
void LogOverflow::write(const Extent& extent, AlignedBuffer blocks, Done done) {
  files_.data_writer->write(extent.offset(), std::move(blocks),
                            [this, done = std::move(done)](const Status& status) {
                              if (!status.ok()) data_.written(status);
                              done(status);
                            });
}

// --- what the ring names ---

void LogOverflow::hold_longer(const std::vector<Extent>& extents, uint64_t block) {
  std::set<uint64_t> kept;
  for (const Extent& extent : extents) {
    kept.insert(extent.block);
    hold(extent, block);
  }
  std::erase_if(held_, [&](const Held& held) {
    return held.block < block && kept.contains(held.extent.block);
  });
}

void LogOverflow::trim(uint64_t block) {
  for (; !held_.empty() && held_.front().block < block; held_.pop_front()) {
    space_.give_back(held_.front().extent);
  }
}

Status LogOverflow::recover(const WalRecord& record, uint64_t block, uint64_t* bytes,
                            std::vector<LoggedRecord>* values) {
  *bytes = record.payload.size();
  if (record.type == WalRecordType::kSpilled) {
    SpilledGroup where;
    if (!decode_spilled(record.payload, &where)) {
      return Status::corrupt("their place cannot be decoded");
    }
    if (Status status = space_.extents().take(where.extent); !status.ok()) return status;
    hold(where.extent, block);
    *bytes = where.bytes;
  }
  if (record.type != WalRecordType::kLarge) return {};
  std::string_view rest;
  if (!decode_logged(record.payload, values, &rest)) {
    return Status::corrupt("the places of their large values cannot be decoded");
  }
  *bytes = rest.size();
  for (const LoggedRecord& one : *values) {
    if (Status status = take(one); !status.ok()) return status;
    hold(one.extent, block);
    *bytes += one.size;
  }
  return {};
}

// Either checkpoint may hold the record too.
Status LogOverflow::take(const LoggedRecord& record) {
  const Status taken = space_.extents().take(record.extent);
  if (taken.ok()) return taken;
  const Segment* segment = data_.segments().find(record.extent.block, record.segment);
  const bool current = segment != nullptr && segment->extent == record.extent;
  const bool once =
      (current || space_.is_kept_for_older(record.extent)) && space_.share(record.extent);
  return once ? Status() : taken;
}

// --- whole groups ---

void LogOverflow::spill(Bytes bytes, std::function<void(const Status&, const SpilledGroup&)> done,
                        WhenFull when_full) {
  space_.when_space([this, bytes = std::move(bytes), done = std::move(done), when_full] {
    if (!data_.failure().ok()) {
      data_.post([this, done] { done(data_.failure(), {}); });
      return true;
    }
    const auto extent = space_.allocate(blocks_for(bytes.size()));
    if (!extent) {
      if (when_full == WhenFull::kWait) return false;
      data_.post([done] { done({Code::kNoSpace, "the device is full"}, {}); });
      return true;
    }
    AlignedBuffer blocks(extent->bytes());
    for (size_t at = 0; at < bytes.size();) {
      const std::string_view run = bytes.from(at);
      std::memcpy(blocks.data() + at, run.data(), run.size());
      at += run.size();
    }
    const SpilledGroup spilled{*extent, bytes.size(), hash128({blocks.data(), bytes.size()})};
    write(*extent, std::move(blocks),
          [done, spilled](const Status& status) { done(status, spilled); });
    return true;
  });
}

// --- large values ---

// One that is written in pieces; see log_records().
struct LogOverflow::LoggedPieces {
  Bytes group;       // owns the value
  std::string head;  // of the image
  Done done;
  std::optional<RecordPieces> pieces = {};
  size_t in_flight = 0;
  bool next_is_due = false;
};

// A piece each turn, as long as the device keeps up.
void LogOverflow::write_logged(const std::shared_ptr<LoggedPieces>& record) {
  constexpr size_t kDepth = 8;
  if (record->next_is_due || record->pieces->done() || record->in_flight >= kDepth) return;
  record->next_is_due = true;
  data_.post([this, record] {
    record->next_is_due = false;
    RecordPieces::Piece piece = record->pieces->next();
    ++record->in_flight;
    write(piece.extent, std::move(piece.data), [this, record](const Status&) {
      if (--record->in_flight == 0 && record->pieces->done()) return record->done(data_.failure());
      write_logged(record);
    });
    write_logged(record);
  });
}

std::vector<LoggedRecord> LogOverflow::log_records(ShardId shard, const LogGroup& group,
                                                   const Done& done) {
  struct Encoded {
    AlignedBuffer blocks;  // none: it is written in pieces
    LoggedRecord record;
    const LogGroup::Large* large;
  };
  std::vector<Encoded> all;
  const auto value_of = [&group](const LogGroup::Large& large) {
    return group.bytes.from(large.at).substr(0, large.size);
  };
  for (const LogGroup::Large& large : group.large) {
    const RecordHeader header{shard, large.db, large.slot};
    const std::string_view value = value_of(large);
    std::string compressed;
    const bool in_pieces = value.size() >= kInPieces;
    const bool smaller = !in_pieces && encode_compressed_record(header, large.key, large.image_head,
                                                                value, &compressed);
    const size_t size = smaller
                            ? compressed.size()
                            : plain_record_size(large.key, large.image_head.size() + value.size());
    const auto extent = space_.out_of_space() ? std::nullopt : space_.allocate(blocks_for(size));
    if (!extent) {
      for (const Encoded& placed : all) space_.extents().release(placed.record.extent);
      return {};
    }
    Encoded& one = all.emplace_back();
    one.large = &large;
    one.record = {large.at, large.size,  data_.new_segment_id(),
                  *extent,  size,        large.seq,
                  large.db, large.final, large.key};
    if (in_pieces) continue;
    one.blocks = AlignedBuffer::uninitialized(extent->bytes());
    if (smaller) {
      std::memcpy(one.blocks.data(), compressed.data(), size);
    } else {
      encode_plain_record(header, large.key, large.image_head, value, one.blocks.data());
    }
    std::memset(one.blocks.data() + size, 0, one.blocks.size() - size);
  }
  auto left = std::make_shared<size_t>(all.size());
  const Done one_done = [this, left, done](const Status&) {
    if (--*left == 0 && !mutant(Mutant::kLogBeforeData)) done(data_.failure());
  };
  std::vector<LoggedRecord> records;
  for (Encoded& one : all) {
    const Extent& extent = one.record.extent;
    const uint64_t seed = record_seed(files_.uuid, one.record.segment, extent.offset());
    if (one.blocks.size() > 0) {
      seal_record(one.blocks.span().first(one.record.bytes), seed);
      write(extent, std::move(one.blocks), one_done);
    } else {
      const LogGroup::Large& large = *one.large;
      auto pieces =
          std::make_shared<LoggedPieces>(LoggedPieces{group.bytes, large.image_head, one_done});
      pieces->pieces.emplace(RecordHeader{shard, large.db, large.slot}, large.key,
                             large.image_head.size() + large.size, extent, seed,
                             std::vector<std::string_view>{pieces->head, value_of(large)});
      write_logged(pieces);
    }
    records.push_back(std::move(one.record));
  }
  if (mutant(Mutant::kLogBeforeData)) data_.post([done] { done({}); });
  return records;
}

// --- reading ---

void LogOverflow::read_extent(const Extent& extent, Wait wait, BlockWriter::ReadDone done) {
  if (wait == Wait::kNo)
    return files_.data_writer->read(extent.offset(), extent.bytes(), std::move(done));
  AlignedBuffer blocks = AlignedBuffer::uninitialized(extent.bytes());
  const Status status = files_.data->read_at(extent.offset(), blocks.span());
  done(status, std::move(blocks));
}

void LogOverflow::fetch(const WalRecord& record, Engine::LogRead done, Wait wait) {
  if (record.type == WalRecordType::kGroup) return done(std::string(record.payload));
  if (record.type != WalRecordType::kSpilled)
    return fetch_logged(std::string(record.payload), std::move(done), wait);
  SpilledGroup where;
  if (decode_spilled(record.payload, &where)) return fetch(where, std::move(done), wait);
  done(Status::corrupt("the place of a large group cannot be decoded"));
}

void LogOverflow::fetch(const SpilledGroup& spilled, Engine::LogRead done, Wait wait) {
  if (spilled.extent.end() > space_.extents().blocks() || spilled.bytes > spilled.extent.bytes()) {
    return done(damage_of(spilled, " lies outside of the data file"));
  }
  read_extent(spilled.extent, wait,
              [spilled, done = std::move(done)](const Status& status, const AlignedBuffer& blocks) {
                if (!status.ok()) return done(status);
                const auto bytes = blocks.span().first(spilled.bytes);
                if (hash128(bytes) != spilled.hash) return done(damage_of(spilled, " is damaged"));
                done(std::string(bytes.data(), bytes.size()));
              });
}

void LogOverflow::fetch_logged(std::string payload, Engine::LogRead done, Wait wait) {
  struct Values {
    std::string payload;
    Engine::LogRead done;
    std::vector<LoggedRecord> records = {};
    std::string_view rest = {};
    std::vector<AlignedBuffer> blocks = {};
    size_t left = 1;
    Status failure = {};
  };
  const auto all = std::make_shared<Values>(Values{std::move(payload), std::move(done)});
  if (!decode_logged(all->payload, &all->records, &all->rest)) {
    return all->done(Status::corrupt("the places of a group's large values cannot be decoded"));
  }
  for (const LoggedRecord& record : all->records) {
    if (record.extent.end() > space_.extents().blocks() ||
        record.extent.end() < record.extent.block) {
      return all->done(damage_of(record, " lies outside of the data file"));
    }
  }
  const auto arrived = [this, all] {
    if (--all->left > 0) return;
    std::string group;
    for (size_t i = 0; i < all->records.size() && all->failure.ok(); ++i) {
      const uint64_t before = all->records[i].at - group.size();
      group.append(all->rest.substr(0, before));
      all->rest.remove_prefix(before);
      all->failure =
          open_logged(files_.uuid, all->records[i], std::exchange(all->blocks[i], {}), &group);
    }
    if (!all->failure.ok()) return all->done(all->failure);
    all->done(std::move(group.append(all->rest)));
  };
  all->left += all->records.size();
  all->blocks.resize(all->records.size());
  for (size_t i = 0; i < all->records.size(); ++i) {
    read_extent(all->records[i].extent, wait,
                [all, i, arrived](const Status& status, AlignedBuffer blocks) {
                  if (all->failure.ok()) all->failure = status;
                  all->blocks[i] = std::move(blocks);
                  arrived();
                });
  }
  arrived();
}

}  // namespace holdfast::disk
