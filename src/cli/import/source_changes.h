// SourceChanges: hears what changes at all primaries of the source, and puts it into a backlog. It
// also asks them for their counters, which tell what no feed does: a flush without events, events
// that are switched off, and whether anything is still written.
//
// An error means a gap: some changes may never be named.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "cli/import/backlog.h"
#include "cli/import/change_feed.h"
#include "cli/import/import_target.h"
#include "cli/import/source_nodes.h"

namespace holdfast {

class SourceChanges {
 public:
  // `excluded` has the patterns of the keys that are left out.
  SourceChanges(SourceNodes& source, DatabaseChoice databases, std::vector<std::string> excluded,
                Backlog& backlog);

  bool excludes(std::string_view key) const;
  // Whether this key of the source is imported. It remembers those that are excluded.
  bool admit(int db, const std::string& key);

  // Each primary gets one feed. kNotFound: it does not allow this kind.
  Result<ChangeFeed*> replicate(size_t primary);
  Status subscribe(size_t primary);

  // Takes the changes that have arrived, as far as the backlog has room.
  Status read();
  // Asks for the counters, and keeps the feeds alive. To be called about once a second.
  Status check();

  // The identities of the primaries at the last check, with the positions that their feeds have
  // reached since. There are none before the first check.
  std::vector<SourceIdentity> identities() const;
  // The imported databases in which INFO, a scan or a feed has shown keys.
  const std::set<int>& databases() const { return seen_databases_; }
  // Asks a primary for all imported databases that may have keys.
  Result<std::set<int>> databases_to_scan(size_t primary);
  // The numbers of keys in INFO, as of the last check. Some servers give too few.
  KeyTotals totals() const;
  // Like totals(), but without the excluded keys, if those are few.
  Result<KeyTotals> count_imported();
  // When a client's write to an imported key was last noticed.
  MonoTime written_at() const { return written_at_; }
  // Whether writes to some primary would go unnoticed, for lack of both a counter and a feed.
  bool may_miss_writes() const;
  // Whether writes to keys that are left out may hide others from the counter of a scanned primary.
  bool may_hide_writes() const;
  void note_write(const DbKey& key);
  // Names some of the keys that were written last.
  std::string describe_writes() const;
  // Whether some primary has only keyspace events for a feed.
  bool needs_events() const;
  // Whether each primary has a feed, and none is known to have changed a key without naming it.
  bool hears_all() const;
  // The backlog has got all changes that had arrived, or that a check had seen, before this time.
  MonoTime drained_at() const;
  // A primary that is written to but sends no events; null if there is none.
  const Address* mute() const;

 private:
  struct Watched {
    bool is_told() const { return feed != nullptr && (feed->replicates() || heard); }

    std::unique_ptr<ChangeFeed> feed;
    KeyTotals totals;
    bool checked = false;
    bool is_holdfast = false;
    SourceIdentity identity;
    std::string writes, flushes, expiries;  // its counters
    uint64_t infos = 0;                     // its count of INFO commands
    bool had_events = false;                // The node was subscribed to at the last check.
    bool heard = false;                     // The node's feed has named a client's write.
    std::map<std::string, uint64_t> calls;  // of each command, at the first check with events
    // The classes of events that its commands have called for since then, and those that have come.
    uint32_t due_classes = 0, heard_classes = 0;
    int unheard_checks = 0;  // since its counter first showed one
    // What its feed has named since the last check, of the keys that are imported.
    bool named_write = false;
    std::optional<DbKey> deleted;
    int masked_checks = 0;    // For so many checks, other keys may explain a change of its counter.
    bool was_masked = false;  // They have done so.
  };

  Status take(size_t primary, Change change, std::span<const std::string_view> words);
  Status check(Watched& watched, const std::string& info);
  void expect_stream(Watched& watched, const std::string& info);
  void check_writes(Watched& watched, const std::string& info, bool is_first);
  Status note_database(int db);
  Status at(size_t primary, const Status& status) const;

  SourceNodes& source_;
  const DatabaseChoice databases_;
  const std::vector<std::string> excluded_;
  Backlog& backlog_;
  std::set<int> seen_databases_;
  std::set<DbKey> excluded_keys_;                        // the first that were met
  std::deque<std::pair<DbKey, MonoTime>> written_keys_;  // the last few, with their times
  uint64_t commands_ = 0;
  std::vector<Watched> watched_;  // in the order of the source's primaries
  MonoTime written_at_;
  bool may_have_missed_ = false;  // Some command may have changed keys that nothing has named.
};

}  // namespace holdfast
