// LogReader: what a shard has committed behind some entry, for who passes it on from this process:
// slots that move, servers that follow this one.
//
// The log is kept for it as long as there is room; who is too slow loses it.
//
// Threads: the reactor's.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "replica/shard.h"
#include "store/effects/entry.h"
#include "store/log_position.h"

namespace holdfast {

class LogReader {
 public:
  static constexpr uint64_t kReadBytes = 256 << 10;

  // The shard has recovered, and outlives all but the destructor. `at` is in its log. So much is
  // read at a time.
  LogReader(Shard& shard, const LogPosition& at, uint64_t read_bytes = kReadBytes);
  ~LogReader();
  LogReader(const LogReader&) = delete;
  LogReader& operator=(const LogReader&) = delete;

  const LogPosition& at() const { return at_; }  // the entry that was visited last
  // Visits the next entries up to `upto`, which is committed and never lower than before, until the
  // visitor says false behind one. False: there are more. What is on the device only comes in a
  // later turn.
  using Visitor = std::function<bool(const EntryHeader& header, std::string_view entry)>;
  bool read(Seq upto, const Visitor& visit);
  // Who will read on finds more of what is on the device only.
  void read_ahead(Seq upto);
  // What the visited entry is a part of, for who shares it. REQUIRES: one is being visited.
  const Bytes& visited() const { return *visited_; }
  // The device is read for it: read() has nothing before that is done.
  bool waits() const { return !fetches_.empty() && fetched_.empty(); }
  // The log does not reach back to it any more, or cannot be read.
  const Status& lost() const { return lost_; }
  // What lies behind this entry may be wanted again, by another reader. Until it is called first,
  // that is what was not visited.
  void keep_behind(Seq seq);

 private:
  static constexpr size_t kMostFetched = 4, kMostFetches = 2;

  // Of the device, which reads on while what came is taken apart.
  struct Fetch {
    Seq last = 0;  // as far as is known
    std::optional<Result<std::string>> entries = {};
  };

  bool take(const Bytes& entries, Seq upto, const Visitor& visit);
  bool fetch(Seq upto);
  void take_fetched();

  Shard& shard_;
  const std::shared_ptr<const bool> shard_lives_;
  LogPosition at_;
  bool kept_by_owner_ = false;
  const uint64_t read_bytes_;
  std::deque<Bytes> fetched_;
  Seq fetched_to_ = 0;  // the last entry of them
  const Bytes* visited_ = nullptr;
  std::deque<std::shared_ptr<Fetch>> fetches_;  // one behind the other
  Status lost_;
};

// The oldest entry that the log still has; 0: it has none that is committed.
Seq first_logged(Shard& shard);
// Visits committed entries from..to. kNotFound: not all of them are kept. Waits for the device, so
// it is for operators' commands.
Status read_committed(Shard& shard, Seq from, Seq to, const Engine::EntryVisitor& visit);

}  // namespace holdfast
