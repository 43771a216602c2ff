// Backlog: what has changed at the source, and has yet to reach the target.
//
// A change only names its key, which is then read from the source as it is by now. So changes may
// be named twice, or in any order, as they are by two nodes between which a key moves.
//
// Large keys would cost too much that way. One that came with a snapshot is *in step*: the source's
// commands are replayed on it, until one comes that cannot be. Any other *rests* after each copy.
//
// Pure: it is told the time.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace holdfast {

struct DbKey {
  int db = 0;
  std::string name;

  auto operator<=>(const DbKey&) const = default;
};

class Backlog {
 public:
  using Command = std::vector<std::string>;
  struct Work {
    std::map<int, std::vector<std::string>> copies;  // keys, by database
    std::map<DbKey, std::vector<Command>> replays;   // of other keys
  };

  void add(DbKey key, int64_t now_ns);
  // The change is this command, which reads and writes only that key.
  void add(DbKey key, std::span<const std::string_view> command, int64_t now_ns);
  // The key was written whole, though not because it was taken from here. With `in_step`, the
  // target has it as it was before all changes that are still to be added.
  void replaced(const DbKey& key, bool in_step);
  void rest(const DbKey& key, int64_t until_ns) { rests_[key].until_ns = until_ns; }
  void end_rests();

  // Removes all replays, and the keys that have waited longest.
  Work take(size_t max_keys, int64_t now_ns);

  size_t keys() const;
  // When the oldest change was added, if there is one.
  std::optional<int64_t> oldest_ns() const;
  // Nothing more should be added before the next take().
  bool full() const { return bytes_ + replay_bytes_ > kMaxBytes; }

 private:
  static constexpr size_t kMaxBytes = 64 << 20;
  static constexpr size_t kOverheadBytes = 96;  // of a key or word in memory

  struct Rest {
    int64_t until_ns = 0;
    std::optional<int64_t> changed_ns;
  };

  std::set<DbKey> waiting_;
  std::deque<std::pair<std::set<DbKey>::iterator, int64_t>> queue_;  // those, and since when
  std::map<DbKey, Rest> rests_;
  std::set<DbKey> in_step_;  // none of them is waiting
  std::map<DbKey, std::vector<Command>> replays_;
  int64_t first_replay_ns_ = 0;
  size_t bytes_ = 0, replay_bytes_ = 0;
};

}  // namespace holdfast
