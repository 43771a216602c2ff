// MoveSource: the reading half of a move of slots (moves.h), at the primary that has them.
//
// What it sends is the shard's log: what is committed and nothing else, in order, of which the
// effects on slots that were begun go along. Slots are begun one after the other. Their keys are
// sent whole, as they were when they were read, behind the entry that was applied last at that
// moment: so an image takes the place of whatever the target has of the key, and later effects go
// on from it. An effect on a key that was not read yet stays behind: the image will have it.
//
// A database other than 0 counts as the rest of the slot that it belongs to (database_slot).
//
// Large hashes, sets and sorted sets follow the keys before them in pieces
// (collection_pieces.h), each as it is when it is read. A value in pages, or a large string, goes
// piece by piece as it was at one moment; its later changes are held back in memory until the last
// piece, and writers are slowed so that those stay few.
//
// The target's position (MovePart: at, next) is all that another process needs to go on.
//
// Bounds: a chunk has about `chunk_bytes` (more, if one object or entry has), kWindow of them are
// on their way, or kMostBytes. Nothing is read or sent while the link has no room for it.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "base/reactor/time_share.h"
#include "replica/cluster_map.h"
#include "replica/consensus/message.h"
#include "replica/log_reader.h"
#include "replica/shard.h"
#include "store/parts/part_reader.h"

namespace holdfast {

class MoveSource {
 public:
  static constexpr size_t kChunkBytes = 64 << 10;
  using SendChunk = std::function<void(Pulled chunk)>;
  // How long clients are to have to themselves between two chunks.
  using Pause = std::function<Duration()>;
  using HasRoom = std::function<bool()>;  // for one more chunk, of any size

  // The shard outlives it, and has the slots.
  MoveSource(Reactor& reactor, Shard& shard, const Move& move, const Pull& pull, size_t chunk_bytes,
             Pause pause, HasRoom has_room, SendChunk send);
  MoveSource(const MoveSource&) = delete;
  MoveSource& operator=(const MoveSource&) = delete;

  uint64_t stream() const { return stream_; }
  void acknowledged(uint64_t chunks);
  // Sends what may be sent now. At the end of each turn.
  void work();
  // The slots may be given: the target lacks so little that nobody waits for long.
  bool may_give();

 private:
  static constexpr uint64_t kWindow = 32;
  // On their way, too, but for one large value.
  static constexpr uint64_t kMostBytes = 4 << 20;
  static constexpr Duration kQuietTime = 200ms;

  // The first slot that the target does not have whole.
  uint32_t next_slot() const;
  bool copied() const { return next_slot() > slots_.last && images_.empty(); }
  bool rests();
  bool step();
  void begin_anew();
  void begin_at(uint32_t slot);
  void gather();
  ShardReader::Verdict add_key(DbId db, const Object& object);
  void gather_piece();
  void begin_pages(DbId db, const KeyRef& key, const Object& object);
  void gather_pages();
  void add_page(const KeyRef& key);
  void add_text(const KeyRef& key);
  void hold_back(const Effect& effect);
  void close_held();
  bool is_large(const Object& object) const;
  void add_image(DbId db, const Object& object);
  bool read_log(Seq upto);
  void take(const Effect& effect);
  bool was_read(DbId db, const KeyRef& key) const;
  void add(const Effect& effect);
  void close_images();
  void send(Bytes effects);
  uint64_t keys_left() const;

  Reactor& reactor_;
  Shard& shard_;
  const SlotRange slots_;
  const uint64_t stream_;
  const MoveId move_;
  const bool wants_libraries_;
  const size_t chunk_bytes_;
  const Pause pause_;
  const HasRoom has_room_;
  const SendChunk send_;
  TimeShare share_;

  std::optional<LogReader> log_;
  std::optional<ShardReader> reader_;
  ShardReader::Place next_;   // The keys before it are copied.
  std::deque<Bytes> images_;  // These follow when the log was read up to shows_, and then next_
  Seq shows_ = 0;             // becomes the reader's place.

  struct Large {
    DbId db;
    std::string key;
    uint64_t place = 0;  // of the next piece
    // A string that the reader has fetched, its record, and the checkpoints that had ended by then.
    Bytes text = {};
    RecordRef ref = 0;
    uint64_t checkpoints = 0;
  };
  std::optional<Large> large_;  // the key before next_, while it is still being sent
  struct Paging {               // its pages, as of one entry
    explicit Paging(ObjectType its_type) : type(its_type) {}

    ObjectType type;
    std::optional<PartReader> reader;  // A string has none, and is in Large::text.
    int64_t expire_at_ms = 0;
    std::string ids;  // of a stream, as kStreamSetIds has them
    std::shared_ptr<Brake> brake;
    bool begun = false;  // the log was read up to that entry
    bool read = false;   // to its end
    std::string text;
    EntryWriter writer{&text};  // of the changes since, which then join `held`
    std::deque<Bytes> held;
  };
  std::optional<Paging> paging_;

  std::string text_;
  EntryWriter writer_{&text_};
  MonoTime unreadable_at_;  // when a value was found to be
  // False until the target has what belongs to no slot: it has to begin anew till then.
  bool begun_ = false;

  uint64_t sent_ = 0, acknowledged_ = 0;
  struct Sent {
    Seq upto;
    size_t bytes;
  };
  std::deque<Sent> unacknowledged_;  // chunks
  uint64_t unacknowledged_bytes_ = 0;

  MonoTime sent_at_;
  bool rests_ = false;  // it is woken
  MonoTime copied_at_;
  bool ended_ = false;  // the last chunk was sent, or the stream cannot go on
  Lifetime lifetime_;
};

// The keys of a slot, with those of the database that belongs to it.
uint64_t keys_of_slot(const Keyspace& keyspace, uint32_t slot);
// A checksum of how many keys each of these slots has.
uint32_t count_by_slot(const Keyspace& keyspace, const SlotRange& slots);

}  // namespace holdfast
