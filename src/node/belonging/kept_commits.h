// KeptCommits: how far each of a node's shards was committed, in a file beside the store. A log
// does not say that, and without it a node that has restarted could not tell acknowledged writes
// from those that a new primary may drop.
//
// Nothing waits for the file. It is written in the background, at most every 100 ms, and at an
// orderly stop. A position counts only if it is found in the shard's log, so a file that is old
// only says less. If the file is torn or absent in a store whose upgrade is finished, every entry
// may be committed. It is then not written until that doubt has ended, so that the doubt outlasts
// a restart.
//
// Threads: the reactor's.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "node/node_system.h"
#include "replica/shard.h"

namespace holdfast {

class KeptCommits {
 public:
  static constexpr std::string_view kFileName = "commits";  // in data.dir
  // Of each shard, Replica::beginnings() and then the commit.
  using Positions = std::multimap<ShardId, LogPosition>;

  struct Hooks {
    std::function<std::vector<Shard*>()> shards;
    std::function<void(const Status&)> write_failed;
  };

  // `system` outlives it.
  KeptCommits(const NodeSystem& system, Hooks hooks) : system_(system), hooks_(std::move(hooks)) {}

  // Makes the file if it is absent, and tells the shards what it says.
  Status open(const std::string& directory);
  // Called at the end of each turn.
  void look();
  // Writes the file a last time, and waits for that.
  void close();

  static std::string encode(const Positions& positions);
  static Positions decode(std::string_view bytes);

 private:
  Status read(const std::string& directory);
  // Has no value while a shard is in doubt.
  std::optional<Positions> current() const;

  const NodeSystem& system_;
  const Hooks hooks_;
  std::unique_ptr<File> file_;
  std::optional<Positions> kept_;  // It has no value unless the file is whole.
  MonoTime due_;
  bool writing_ = false;
  std::unique_ptr<BlockWriter> writer_;  // It goes first, so that no write completes afterwards.
};

}  // namespace holdfast
