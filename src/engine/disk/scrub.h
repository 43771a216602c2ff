// Scrub: reads again, from the device, what a running engine never reads but its next start needs:
// live records, the pages that tell which are live, the log, the root and the superblocks' copies.
// So a bit that turned is found while the value is still in memory, and not when it is gone.
//
// A pass begins by itself after a rest, which is so long that all passes together read about
// 1 MiB a second. A pass that somebody asks for replaces it.
//
// It changes nothing on the device. What it finds damaged is logged, counted, and written anew by
// the next checkpoints, elsewhere, from memory: pages, root and superblocks always, a record if its
// key can still be read (take_damaged). A checkpoint also makes a damaged log unnecessary. The
// place itself becomes free like any other.
//
// One segment of at most 1 MiB, or as much of a large record, is read in a step, which nobody waits
// for; to check it takes less than a millisecond.
//
// Invariants:
//   X1  only what was on the device when the last checkpoint ended is read; what is being built, or
//       vanishes before it is read, is passed over.
//   X2  pages, root and superblocks are not looked at while a checkpoint ends; if one ended while
//       they were read, what was read does not count.
// Threads: the reactor's.
#pragma once

#include "engine/disk/checkpointer.h"
#include "engine/disk/log/fetcher.h"

namespace holdfast::disk {

// Of the pass that runs, or the last one.
struct ScrubReport {
  bool running = false;
  bool requested = false;  // It did not begin by itself.
  uint64_t bytes_per_second = 0;
  uint64_t segments = 0;  // when it began
  uint64_t segments_checked = 0;
  uint64_t bytes = 0;
  uint64_t records = 0;              // checked
  uint64_t damaged_records = 0;      // also those of the log
  uint64_t damaged_before = 0;       // records that the last whole pass found
  uint64_t damaged_metadata = 0;     // pages, the root, copies of superblocks
  std::vector<std::string> damages;  // the first of them: place, reason and key
  uint64_t passes = 0;               // that came to their end, since the start
  int64_t finished_wall_ms = 0;      // 0: none did

  // A pass that has not ended cannot say that earlier damage is gone.
  uint64_t known_damage() const { return std::max(damaged_records, damaged_before); }
};

class Scrub {
 public:
  static constexpr size_t kDamagesTold = 16;
  static constexpr size_t kDamagedKept = 65536;  // to be written anew; more: another pass
  static constexpr uint64_t kGentleBytesPerSecond = 8 << 20;
  static constexpr int64_t kMinRestMs = 60'000;

  Scrub(StoreFiles& files, Superblocks& superblocks, DataStore& data, const ShardLogs& logs,
        LogFetcher& fetcher, const Checkpointer& checkpointer);
  ~Scrub();
  Scrub(const Scrub&) = delete;
  Scrub& operator=(const Scrub&) = delete;

  // Begins at the beginning. REQUIRES: no requested pass is running.
  void start(uint64_t bytes_per_second, bool requested);
  void stop();
  const ScrubReport& report() const { return report_; }
  // The last pass has left work for a checkpoint.
  bool found_damage() const { return !report_.running && (!damaged_.empty() || wants_checkpoint_); }

  // Visits the damaged records of a shard whose keys could be read, each once, without images; the
  // keys are what the damaged bytes say. False when there are none.
  bool take_damaged(ShardId shard, const Engine::RecordVisitor& visit);

 private:
  struct Damaged {
    ShardId shard;
    DbId db;
    RecordRef ref;
    std::string key;
  };
  // A record that has a segment of its own, between two of its parts.
  struct Large {
    uint64_t segment;  // its id
    uint64_t blocks = 0;
    RecordHash hash;
    std::string key;
  };

  using Check = std::function<void(const Segment& segment, const Status& read, std::span<char>)>;

  void rest();
  void go_on(uint64_t bytes);
  void read(const Segment& segment, const Extent& part, Check check);
  const Segment* next_segment() const;
  void check_records();
  void check_shared(const Segment& segment);
  void check_large(const Segment& segment);
  void add_part(const Segment& segment, const Status& read, std::span<char> blocks);
  void check_pages();
  void check_log();
  void check_anchors();
  void finish();
  void segment_done(const Segment& segment);
  void unreadable(const Segment& segment, const Status& status);
  void record_damaged(const Segment& segment, uint64_t offset, const Status& status,
                      std::string_view key);
  void metadata_damaged(const Status& status);
  void tell(const std::string& damage);

  StoreFiles& files_;
  Superblocks& superblocks_;
  DataStore& data_;
  const ShardLogs& logs_;
  LogFetcher& fetcher_;
  const Checkpointer& checkpointer_;
  TimerId timer_ = 0;
  uint64_t pass_ = 0;                 // one that ended does not look at what it still reads
  void (Scrub::*phase_)() = nullptr;  // takes the next step
  uint64_t block_ = 0;                // segments that begin before it are done, in this phase
  std::optional<Large> large_;
  // What is still to be read of each log. Entries that are appended meanwhile wait for the next
  // pass.
  struct Unread {
    ShardId shard;
    Seq from;
    Seq to;
  };
  std::vector<Unread> unread_;
  std::vector<Damaged> damaged_;
  bool wants_checkpoint_ = false;  // for damage outside the records of the data file
  ScrubReport report_;
  Lifetime lifetime_;
};

}  // namespace holdfast::disk
