// SnapshotSender: sends one member a copy of the whole state, beside everything else.
//
// The copy is as fuzzy as a checkpoint: its base is what was committed when it began (of a device,
// what was trimmed), each object is as it was when it was read, and the log behind the base brings
// all of it to one moment. What it shows may not be committed yet; so its end is sent when
// everything is that the keyspace showed when the last key had been read, and before its end
// nothing of it is used.
//
// If nothing more is committed before its end, it may be this very member that is missing for that.
// Then the sender's replica starts anew from its store, and shows what is committed only.
//
// Bounds: a chunk is read in a turn (ShardReader). It has about kChunkBytes, or one larger
// record: a value in parts goes as its head and then part by part, if the member keeps it so too.
// kWindow chunks are on their way, or kWindowBytes, and nothing is sent while the link has
// no room for it. A member that says nothing for kMostSilent seconds is given up.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/clock.h"
#include "base/lifetime.h"
#include "replica/shard_reader.h"
#include "replica/snapshots/snapshot_rows.h"
#include "replica/snapshots/snapshots.h"
#include "store/parts/in_parts.h"

namespace holdfast {

class SnapshotSender {
 public:
  // `ended` is called once, maybe inside of a call, with whether the snapshot is installed.
  // The references outlive the sender.
  SnapshotSender(const SnapshotHost& host, CatchUps& catch_ups, const Member& to,
                 std::function<void(bool)> ended);
  SnapshotSender(const SnapshotSender&) = delete;
  SnapshotSender& operator=(const SnapshotSender&) = delete;

  Seq base() const { return base_; }
  bool ended() const { return ended_; }
  // Whether the snapshot met a value that no message can carry, so that a retry would fail too.
  bool hopeless() const { return hopeless_; }

  void acknowledged(const SnapshotOk& ok);
  // Sends what may be sent now.
  void pump();
  void give_up(std::string_view why);

 private:
  static constexpr size_t kChunkBytes = 256 << 10;
  static constexpr uint64_t kWindow = 8;
  static constexpr size_t kWindowBytes = 32 << 20;
  static constexpr int64_t kLookMs = 1000;
  static constexpr int kMostSilent = 10;  // looks in a row that found nothing heard
  static constexpr int kMostStill = 5;    // looks in a row that found nothing more committed

  void begin();
  void watch();
  bool stands_still();
  bool has_room() const;
  void tell_progress();
  void gather_later();
  void gather();
  ShardReader::Verdict take(DbId db, const Object& object);
  void add_row(DbId db, const Object& object);
  void add_image(DbId db, std::string_view key);
  void add_parts();
  bool records_are_old() const;
  void close_chunk();
  void add_chunk(Bytes rows);
  void send_end();
  void end(bool installed);
  // The task, unless the sender is gone or has ended by then.
  std::function<void()> later(void (SnapshotSender::*task)());

  const SnapshotHost& host_;
  CatchUps& catch_ups_;
  const Member to_;
  const std::function<void(bool)> on_ended_;
  const uint64_t id_;
  Seq base_;
  const MonoTime created_at_;
  int silent_ = 0;
  Seq committed_ = 0;  // when it was last looked
  int still_ = 0;
  uint64_t checkpoints_ = 0;  // finished when this began; none was running then

  const Renames::Copy copy_ = host_.keyspace.renames().begin_copy();  // while it waits to begin
  bool sends_parts_ = false;
  std::optional<ShardReader> reader_;    // once it has begun
  bool gathering_ = false;               // a turn of it is asked for
  std::optional<ValueRecords> records_;  // of a value in parts, which has this key:
  std::pair<DbId, std::string> records_of_;
  uint64_t last_number_ = 0;
  bool waits_ = false;  // for the next of them, or for a base
  std::shared_ptr<Brake> brake_;
  bool gathered_ = false;  // all of it
  Seq shown_ = 0;          // the newest entry that may be in it, once all is gathered
  SnapshotRows rows_;
  std::string image_;
  std::deque<Bytes> chunks_;  // read and not sent
  uint64_t sent_ = 0;
  std::deque<size_t> unacknowledged_;  // the sizes of the newest chunks that were sent
  uint64_t row_count_ = 0, bytes_ = 0;
  uint32_t digest_ = 0;
  bool end_sent_ = false;
  bool ended_ = false;
  bool hopeless_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
