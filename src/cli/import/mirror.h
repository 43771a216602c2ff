// Mirror: one attempt to make the target equal to a running source, and to keep it so. It copies
// all keys, and then those that change. Any error ends it, and a new Mirror starts over; as each
// key is overwritten or deleted, it does not matter what an earlier one has left. What other
// clients write is guarded by the ImportTarget.
//
// Writers have to stop for the last comparison. If the source names every change, all keys are
// compared before that, and the last comparison has only those that are unconfirmed.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "cli/import/backlog.h"
#include "cli/import/import_target.h"
#include "cli/import/key_copier.h"
#include "cli/import/source_changes.h"
#include "cli/import/source_nodes.h"
#include "cli/import/unconfirmed.h"
#include "cli/value_comparison.h"
#include "store/rdb/rdb_key_command.h"

namespace holdfast {

class Mirror {
 public:
  struct Terms {
    DatabaseChoice databases;
    std::vector<std::string> excluded;  // patterns of keys
    int timeout_s = 0;                  // for a snapshot to begin; 0: no limit
    bool replicates = true;             // if the source allows it
    bool needs_changes = false;         // A primary that allows no feed is an error.
    bool trusts_events = false;     // The operator says that all kinds of events are switched on.
    uint64_t bytes_per_second = 0;  // 0: no limit
    std::function<void(const std::string& line)> tell;
    std::function<void()> each_second;
  };
  struct Comparison {
    bool outdated = false;  // A client has written meanwhile, so the rest means nothing.
    uint64_t keys = 0;
    std::optional<DbKey> mended;  // a key that differed, until it was copied again
    uint64_t evicted = 0;         // by the target meanwhile, maybe after they were found equal
    std::map<DbKey, std::string> different;  // with what differs; at most about kMaxDifferent
    std::set<DbKey> kept;  // keys of other clients at the target; at most kMaxDifferent
  };
  static constexpr size_t kMaxDifferent = 1000;

  // Both are connected, and outlive it.
  Mirror(SourceNodes& source, ImportTarget& target, Terms terms);

  // Copies all keys, and deletes those that the source lacks. It comes first.
  Status copy_all();
  // Copies some of what has changed, or waits for a moment. With `writers_wait`, it hurries once
  // they have stopped.
  Status keep_up(bool writers_wait);
  // Compares all keys while clients write, if that can shorten the last comparison.
  Status compare_early(const std::function<bool()>& must_end);
  // Compares all keys that are not known to be equal, and copies those again that differ.
  Result<Comparison> compare_last();

  // By how much the target is behind, as far as the source tells of its changes.
  Duration lag() const;
  // No client has written for a while, and all changes are copied.
  bool is_quiet() const;
  const SourceChanges& changes() const { return changes_; }
  std::string progress() const;

 private:
  static constexpr size_t kCopiedAtOnce = 1000, kComparedAtOnce = 256;  // keys

  using Keys = std::vector<std::string>;
  using TakeKeysOf = ImportTarget::TakeKeysOf;

  Status attend(uint64_t bytes_read);
  void compare_all_later(const std::string& why);
  Status copy_changes();
  Status load_snapshot(ChangeFeed& feed, const std::string& primary);
  Status load_item(RdbFile& file, RdbFile::Found found);
  Status scan_source(size_t primary, size_t count, const TakeKeysOf& take);
  Status scan_surplus(const TakeKeysOf& take, std::set<DbKey>* kept);
  Status catch_up(uint64_t bytes_read);
  Status between_reads();
  Status confirm(int db, const Keys& keys, std::vector<DbKey>* different = nullptr);
  Status confirm_changed();
  Status doubt_eventless(int db, const Keys& keys);
  Status judge_doubts();
  Status drain_feeds(std::optional<MonoTime> written_at);
  Result<bool> may_compare_less(uint64_t evicted, uint64_t* keys);
  Result<std::vector<ValueComparison::Difference>> find_differences(int db, const Keys& keys);
  Status compare_and_mend(int db, Keys keys, Comparison* result);

  SourceNodes& source_;
  ImportTarget& target_;
  const Terms terms_;
  mutable RealClock clock_;
  Backlog backlog_;
  SourceChanges changes_;
  KeyCopier copier_;
  std::map<const SourceNodes::Node*, ValueComparison> comparisons_;
  struct Compared {
    SourceNodes::Node* node = nullptr;
    int db = 0;
    uint64_t paid_bytes = 0;                // of those that the node has sent
  } compared_;                              // where the current keys are
  std::optional<Unconfirmed> unconfirmed_;  // since the early comparison began
  uint64_t evicted_ = 0;                    // by the target before that
  RdbKeyCommand key_command_;
  const char* doing_ = "copying";  // with all keys; null between such passes
  uint64_t done_ = 0;              // keys of that pass
  uint64_t copied_changes_ = 0;
  bool hurries_ = false;    // Writers have stopped and wait, so the source's load does not matter.
  bool in_pieces_ = false;  // The target has only a part of the snapshot's current key.
  MonoTime paid_until_;     // The limit of the rate allows the next read then.
  MonoTime checked_at_, judged_at_;
};

}  // namespace holdfast
