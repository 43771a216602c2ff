// KeptLog: how much of a shard's log is wanted in this process, beyond what its checkpoints and
// members need: by readers (log_reader.h), and by a device, which keeps all until it is trimmed.
//
// Threads: the reactor's only.
#pragma once

#include <map>
#include <memory>

#include "base/lifetime.h"
#include "base/status.h"
#include "store/log_position.h"

namespace holdfast {

class LogReader;
class Shard;

class KeptLog {
 public:
  KeptLog(Shard& shard, bool is_device) : shard_(shard), is_device_(is_device) {}

  // The log behind that entry is kept for this reader, as long as it has room.
  void keep(const LogReader& reader, Seq behind);
  void forget(const LogReader& reader);
  // A reader may outlive the shard.
  std::shared_ptr<const bool> alive() const { return lifetime_.alive(); }

  // --- of a device ---
  // Entries up to that one may go. REQUIRES: it is committed.
  Status trim(Seq upto);
  Seq trimmed_to() const { return trimmed_.seq; }
  bool frees_room() const { return checkpoints_left_ > 0; }  // there is going to be more room
  void free_room_now() { hurries_ = true; }
  bool frees_room_now() const;  // checkpoints run until the room is there

 private:
  friend class Shard;  // whose checkpoints and snapshots begin at trimmed_

  // An older checkpoint needs the log behind itself (D5), so there is room after the second.
  static constexpr int kCheckpointsToFree = 2;

  Shard& shard_;
  const bool is_device_;
  std::map<const LogReader*, Seq> readers_;  // and what each has read
  LogPosition trimmed_;
  int checkpoints_left_ = 0;
  bool hurries_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
