// CommittedCommands: what a shard has committed behind some entry, as commands of Redis: what one
// entry changed is one transaction.
//
// Who keeps them is given notes, too, which are lines that a Redis skips in an append-only file:
//   #AT:EPOCH:SEQ:CRC:CLOCK     what follows is of this entry
//   #UPTO:EPOCH:SEQ:CRC:CLOCK   all up to this entry has come, which is what there was at that time
//   #WHOLE                      so it is from here on: a copy's keys are of several moments
// Further notes tell of moves, of feeds, and of transactions over several shards
// (docs/internals/ONDISK.md).
//
// Threads: the reactor's.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "replica/log_reader.h"
#include "server/sync/effect_commands.h"
#include "server/sync/rdb_export.h"
#include "store/feed.h"

namespace holdfast {

struct CommandsWanted {
  bool fields_expire = false;  // see EffectCommands
  bool libraries = true;       // and indexes, which all shards of a server have alike
  bool notes = false;
  FollowerModules* modules = nullptr;  // see EffectCommands
  bool moves = false;  // The keys of moving slots come too, and notes say which slots count.
};

class CommittedCommands {
 public:
  // The shard outlives it. `behind`: an entry of its log, or the newest. The databases are mapped
  // as they were then.
  CommittedCommands(Shard& shard, const LogPosition& behind, CommandsWanted wanted);

  // What the copy shows already is left out, and what it had no room for comes first. Null, or when
  // all of it was passed: nothing.
  void set_copy(std::shared_ptr<const RdbExport> copy);
  // Appends what there is, at least one entry and no more once `out` has `most` bytes. `*db`: the
  // database that the next command finds.
  void take(size_t most, int* db, std::string* out);

  // Only notes, and only if they are wanted.
  void note_place(int64_t now_ms, std::string* out) const;

  LogPosition position() const { return log_.at(); }
  Seq at() const { return log_.at().seq; }
  // All that was committed is taken.
  bool at_end() const { return at() >= shard_.commit_seq() && !completes_copy_; }
  // The copy and all that was taken since are of one moment.
  bool whole() const { return whole_; }
  // It cannot go on; says why.
  std::string_view lost() const;

 private:
  void take_entry(const EntryHeader& header, std::string_view entry, int* db, std::string* out);
  int put(const Effect& effect, Seq seq, int* db);
  void note_transaction(std::string_view attempt, std::string_view record);
  void note_holdings(const Holdings& holdings);
  void note_feeds(Feeds feeds);
  int empty_slots(const Effect& effect, Seq seq, int* db);
  int map_databases(std::string_view map);
  bool warn_of_expiry(std::string* out);
  bool has(const Effect& effect, Seq seq) const;
  int logical(DbId physical) const;

  Shard& shard_;
  LogReader log_;
  EffectCommands effects_;
  bool warned_ = false;  // see warn_of_expiry()
  DbMap map_;
  const Seq shaped_at_;
  const CommandsWanted wanted_;
  std::shared_ptr<const RdbExport> copy_;
  Seq copied_at_ = 0;  // nothing behind that entry is in the copy
  bool completes_copy_ = false;
  bool whole_ = true;
  Seq begun_at_;
  // Slots that were emptied while the copy was made. What the copy has of them does not count.
  std::vector<std::pair<DbId, SlotRange>> emptied_;
  std::string noted_holdings_;
  std::string commands_;  // of one entry
  std::string notes_;     // those of one entry, or those on what a copy found
};

}  // namespace holdfast
