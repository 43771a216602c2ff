// KeptLog: how much of a shard's log is wanted in this process, beyond what its checkpoints and
// members need: by readers (log_reader.h), and by a device, which keeps all until it is trimmed.
//
// Threads: the reactor's only.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "base/lifetime.h"
#include "base/status.h"
#include "store/log_position.h"

namespace holdfast {

class LogReader;
class Shard;

class KeptLog {
 public:
  // `most_bytes`: of log that a copy can count on, if the engine has four times as much.
  KeptLog(Shard& shard, Clock& clock, bool is_device, uint64_t most_bytes)
      : shard_(shard), clock_(clock), is_device_(is_device), most_bytes_(most_bytes) {}

  // The log behind that entry is kept for this reader, as long as it has room.
  void keep(const LogReader& reader, Seq behind);
  void forget(const LogReader& reader);
  // A reader may outlive the shard.
  std::shared_ptr<const bool> alive() const { return lifetime_.alive(); }

  // A copy that needs the log behind its beginning may take long, because of large values. So that
  // the log has room until it ends, writers get no further ahead than the copy has come.
  class Brake {
   public:
    // The copy has come so many bytes further.
    void advance(uint64_t bytes);

   private:
    friend class KeptLog;
    Clock* clock_ = nullptr;
    uint64_t from_ = 0, budget_ = 0;  // bytes of log
    uint64_t done_ = 0, total_ = 0;   // bytes of the copy
    int64_t advanced_ns_ = 0;
  };
  // The brake holds until it is destroyed. `total`: the bytes of large values that the copy will
  // have.
  std::shared_ptr<Brake> brake(uint64_t total);
  bool slows_writers() const { return !brakes_.empty() && any_brake_holds(); }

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

  bool any_brake_holds() const;

  Shard& shard_;
  Clock& clock_;
  const bool is_device_;
  const uint64_t most_bytes_;
  uint64_t written_ = 0;  // by this primary
  std::vector<std::weak_ptr<const Brake>> brakes_;
  std::map<const LogReader*, Seq> readers_;  // and what each has read
  LogPosition trimmed_;
  int checkpoints_left_ = 0;
  bool hurries_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
