// Backlog: what has changed at the source, and has yet to reach the target.
//
// In general a change only names its key, which is then read from the source as it is by now. So
// changes may be named twice, or in any order, as they are by two nodes between which a key moves.
//
// A small change of a long value would cost too much that way. A key is *in step* if it is known
// which commands of the replication stream its copy includes. The later ones are then replayed on
// it, until one comes that cannot be. A large key that is not in step *rests* after each copy.
//
// Invariants:
//   A key that is in step does not wait for a copy, and only such a key has steps to replay.
//   Each key that is added comes out of take(), unless it has been read anew in between.
//
// Pure: it is told the time.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "cli/import/name_set.h"

namespace holdfast {

struct DbKey {
  int db = 0;
  std::string name;

  auto operator<=>(const DbKey&) const = default;
};

// Where a read lies in a primary's replication stream. It has seen all commands up to the offset
// `first`, and none after `last`.
struct ReadOffsets {
  size_t primary = 0;
  uint64_t first = 0, last = 0;
};

class Backlog {
 public:
  using Command = std::vector<std::string>;
  // A command that reads and writes only one key. A move between lists becomes two steps with the
  // same number: a pop, and a push whose last word is the element that the pop returns.
  struct Step {
    Command words;
    uint64_t gives = 0, takes = 0;  // the number of a move, or 0
  };
  using Replays = std::map<std::string, std::vector<Step>>;  // by key
  struct Work {
    std::map<int, std::vector<std::string>> copies;  // keys, by database
    std::map<int, Replays> replays;                  // of other keys
  };
  // A shorter value costs no more to copy than a command costs to replay.
  static constexpr size_t kMinInStepBytes = 256;

  void add(DbKey key, MonoTime now);
  // The change is this step, whose command ends at `offset` in the stream of the key's primary.
  void add(DbKey key, Step step, uint64_t offset, MonoTime now);
  // The key was written from a snapshot. With `in_step`, the commands that follow are replayed.
  void loaded(const DbKey& key, bool in_step);
  // Forgets the changes of a key, because it is copied by a read that was sent after they arrived.
  void forget(const DbKey& key);
  // Puts a key in step after that copy, unless a change has been added since forget().
  void copied(const DbKey& key, const ReadOffsets& read);
  // All commands of this primary up to the offset have been added.
  void reached(size_t primary, uint64_t offset);
  void rest(const DbKey& key, MonoTime until) { rests_[key].until = until; }
  void end_rests();

  // Removes all replays, and the keys that have waited longest.
  Work take(size_t max_keys, MonoTime now);

  size_t keys() const;
  // When the oldest change was added, if there is one.
  std::optional<MonoTime> oldest_at() const;
  // Nothing more should be added before the next take().
  bool full() const { return bytes_ + replay_bytes_ > kMaxBytes; }

 private:
  static constexpr size_t kMaxBytes = 64 << 20;
  static constexpr size_t kOverheadBytes = 96;  // of a key or word in memory

  struct Rest {
    MonoTime until = {};
    std::optional<MonoTime> changed_at;
  };
  using Queue = std::list<std::pair<const DbKey*, MonoTime>>;  // keys, and since when they wait

  bool is_in_step(const DbKey& key) const {
    return in_step_.has(NameSet::hash_of(key.db, key.name));
  }
  void stop_waiting(const DbKey& key);

  std::map<DbKey, Queue::iterator> waiting_;
  Queue queue_;
  std::map<DbKey, Rest> rests_;
  NameSet in_step_;
  std::map<DbKey, ReadOffsets> ahead_;  // keys in step whose copies are ahead of the stream
  std::map<DbKey, std::vector<Step>> replays_;
  MonoTime first_replay_at_;
  size_t bytes_ = 0, replay_bytes_ = 0;
};

}  // namespace holdfast
