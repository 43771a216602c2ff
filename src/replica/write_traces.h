// WriteTraces: what happened to the newest writes of a shard, and when: for TRACE, WHY and
// SLOWLOG TRACES. As primary only; of fixed size, in memory, gone with the process.
//
// A write is traced by itself until it is applied. From then on it shares its way with all entries
// of its turn, which go to the log, to the backups and into the commit as one group.
//
// A step that has not happened has no time.
// Threads: the reactor's.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/types.h"
#include "replica/consensus/view.h"

namespace holdfast {

struct WriteTrace {
  Seq seq = 0;
  uint64_t client = 0;       // 0: the server itself
  std::string_view command;  // its full name, of the server's table or a literal
  MonoTime received_at = {};
  MonoTime started_at = {};
  MonoTime applied_at = {};
};

struct GroupTrace {
  struct Copy {
    NodeId node = 0;
    MonoTime at = {};
  };
  static constexpr size_t kMaxCopies = 6;

  Seq first = 0, last = 0;
  Seq slowest = 0;  // of its writes, the one that was received first; 0: none was a client's
  MonoTime received_at = {};  // that one
  Epoch epoch = 0;
  uint64_t bytes = 0;
  MonoTime logged_at = {};                   // handed to the engine and the backups
  MonoTime flushed_at = {};                  // on this node's media
  std::array<Copy, kMaxCopies> copies = {};  // on those of backups, in the order of arrival
  MonoTime committed_at = {};
};

// A write that took longer than it should, from its arrival to its commit.
struct SlowWrite {
  int64_t wall_ms = 0;  // when it was committed
  WriteTrace write;
  GroupTrace group;
  Duration took() const { return group.committed_at - write.received_at; }
};

// A transaction or script that failed and was undone. The log has only an empty entry of it.
struct UndoneWrite {
  static constexpr size_t kMostKeys = 64, kMostErrorBytes = 256;

  Seq seq = 0;
  int64_t wall_ms = 0;
  std::string error;
  std::vector<std::pair<DbId, uint64_t>> keys = {};  // database and hash of the first ones
};

// Of the steps from a group's slowest write to its commit, in nanoseconds, since the start.
struct StepTimes {
  Histogram logged;     // from its arrival until it was handed to the engine and the backups
  Histogram flushed;    // from then on: until it was on this node's media
  Histogram committed;  // likewise: until it was committed
};

class WriteTraces {
 public:
  static constexpr size_t kWrites = 8192;
  static constexpr size_t kGroups = 2048;
  static constexpr size_t kUndone = 128;

  // In order of seq. Commands that share an entry are one write: from the first one's start until
  // the last one is applied.
  void wrote(const WriteTrace& trace) {
    if (!writes_.empty()) {
      WriteTrace& newest = writes_[(oldest_ == 0 ? writes_.size() : oldest_) - 1];
      if (newest.seq == trace.seq) {
        newest.applied_at = trace.applied_at;
        return;
      }
    }
    if (writes_.size() < kWrites) {
      writes_.push_back(trace);
    } else {
      writes_[oldest_] = trace;
      oldest_ = (oldest_ + 1) % kWrites;
    }
    if (slowest_ != 0 && trace.received_at >= slowest_received_at_) return;
    slowest_ = trace.seq;
    slowest_received_at_ = trace.received_at;
  }
  // All writes since the last group. Times but logged_at are still to come.
  void logged(GroupTrace group);
  // Everything up to there is on that medium.
  void flushed(Seq upto, MonoTime now);
  void copied(NodeId backup, Seq upto, MonoTime now);
  void committed(Seq upto, MonoTime now, int64_t wall_ms);
  // Other entries are going to get the numbers of some.
  void forget_writes();

  // Nanoseconds from the arrival of each group's slowest write to its commit, since the start.
  const Histogram& commit_times() const { return commit_times_; }
  const StepTimes& steps() const { return steps_; }

  // Null: not known any more, or not this primary's.
  const WriteTrace* write(Seq seq) const;
  const GroupTrace* group_of(Seq seq) const;

  void undid(UndoneWrite write) {
    if (undone_.size() == kUndone) undone_.pop_back();
    undone_.push_front(std::move(write));
  }
  const std::deque<UndoneWrite>& undone() const { return undone_; }  // newest first

  // Of each group whose slowest write took that long, that write is kept, the newest `most`.
  // `slower_than_us` < 0: of none.
  void keep_slow(int64_t slower_than_us, uint64_t most);
  const std::deque<SlowWrite>& slow() const { return slow_; }  // newest first
  void forget_slow() { slow_.clear(); }

 private:
  void note_times(const GroupTrace& group);
  void keep_if_slow(const GroupTrace& group, int64_t wall_ms);

  std::vector<WriteTrace> writes_;  // a ring when it is full
  size_t oldest_ = 0;
  Seq slowest_ = 0;  // since the last group
  MonoTime slowest_received_at_;
  std::deque<GroupTrace> groups_;  // oldest first
  std::deque<SlowWrite> slow_;
  std::deque<UndoneWrite> undone_;
  Histogram commit_times_;
  StepTimes steps_;
  int64_t slower_than_us_ = -1;
  uint64_t most_slow_ = 0;
};

}  // namespace holdfast
