// KeptLog: how much of a shard's log is wanted in this process, beyond what its checkpoints and
// need: by members, by readers (log_reader.h), and by a device, which keeps all until it is
// trimmed.
//
// Entries that the checkpoints no longer need are *retired*, and released once nobody wants them.
// If they get in the way first, a member that is away loses them. For a copy that is under way the
// engine moves them aside, as long as it can.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <map>
#include <memory>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "base/status.h"
#include "store/log_position.h"

namespace holdfast {

class LogReader;
class Shard;

class KeptLog {
 public:
  using Release = std::function<void(const LogPosition& upto)>;
  // `most_bytes`: of log that is kept where it is.
  KeptLog(Reactor& reactor, Shard& shard, bool is_device, uint64_t most_bytes, Release release)
      : reactor_(reactor),
        shard_(shard),
        is_device_(is_device),
        most_bytes_(most_bytes),
        release_(std::move(release)) {}
  ~KeptLog() { reactor_.cancel(timer_); }
  KeptLog(const KeptLog&) = delete;
  KeptLog& operator=(const KeptLog&) = delete;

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

  // The entries behind these are wanted.
  struct Wanted {
    Seq by_copies;   // and by members that are reading the log now
    Seq by_members;  // including those that are away
  };

  // The log begins behind that entry now: after a trim, a start or a snapshot.
  void begin_behind(const LogPosition& last_gone);
  void retire(const LogPosition& upto);
  void look(bool at_checkpoint);
  Wanted wanted() const;
  bool shorten_to(Seq behind);
  void release_all();

  Reactor& reactor_;
  Shard& shard_;
  const bool is_device_;
  const uint64_t most_bytes_;
  const Release release_;
  LogPosition retired_;
  TimerId timer_ = 0;                        // 0: all that was retired is released
  Seq led_from_ = 0;                         // was committed when this replica became the primary
  std::map<const LogReader*, Seq> readers_;  // and what each has read
  LogPosition trimmed_;
  int checkpoints_left_ = 0;
  bool hurries_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
