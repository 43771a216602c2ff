// SourceChanges: hears what changes at all primaries of the source, and puts it into a backlog. It
// also asks them for their counters, which tell what no feed does: a flush without events, events
// that are switched off, and whether anything is still written.
//
// An error means a gap: some changes may never be named.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "cli/import/backlog.h"
#include "cli/import/change_feed.h"
#include "cli/import/import_target.h"
#include "cli/import/source_nodes.h"

namespace holdfast {

class SourceChanges {
 public:
  SourceChanges(SourceNodes& source, DatabaseChoice databases, Backlog& backlog);

  // Each primary gets one feed. kNotFound: it does not allow this kind.
  Result<ChangeFeed*> replicate(size_t primary);
  Status subscribe(size_t primary);

  // Takes the changes that have arrived, as far as the backlog has room.
  Status read();
  // Asks for the counters, and keeps the feeds alive. To be called about once a second.
  Status check();

  // The number of keys in each database that is imported, as of the last check.
  const std::map<int, uint64_t>& keys_at(size_t primary) const { return watched_[primary].keys; }
  // Like keys_at(), but sure to lack no database. A gateway is asked anew.
  Result<std::map<int, uint64_t>> databases_to_scan(size_t primary);
  KeyTotals totals() const;
  // When a client's write was last noticed.
  int64_t written_ns() const { return written_ns_; }
  // Whether writes to some primary would go unnoticed, for lack of both a counter and a feed.
  bool may_miss_writes() const;
  void note_write();
  // Whether some primary has only keyspace events for a feed.
  bool needs_events() const;
  // Whether each primary has a feed, and none is known to have changed a key without naming it.
  bool hears_all() const;
  // All changes that had arrived by this time are in the backlog.
  int64_t drained_ns() const;
  // A primary that is written to but sends no events; null if there is none.
  const Address* mute() const;

 private:
  struct Watched {
    std::unique_ptr<ChangeFeed> feed;
    std::map<int, uint64_t> keys;
    KeyTotals totals;
    bool checked = false;
    bool is_gateway = false;
    std::string writes, flushes;  // its counters
    uint64_t infos = 0;           // its count of INFO commands
    bool had_events = false;      // The node was subscribed to at the last check.
    bool heard = false;           // The node's feed has named a client's write.
    int unheard_checks = 0;       // since its counter first showed one
  };

  Status check(Watched& watched, const std::string& info);
  Status at(size_t primary, const Status& status) const;

  SourceNodes& source_;
  const DatabaseChoice databases_;
  Backlog& backlog_;
  std::vector<Watched> watched_;  // in the order of the source's primaries
  int64_t written_ns_;
  bool may_have_missed_ = false;  // Some command may have changed keys that nothing has named.
};

}  // namespace holdfast
