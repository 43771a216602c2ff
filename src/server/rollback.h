// Rollback: makes one transaction or script all or nothing (docs/TRANSACTIONS.md).
//
// From begin() on, the shards save what they change and messages are held back. If the command
// answers with an error, undo() leaves no trace of it in the data, the log or any subscriber's
// output. Commands whose work could not be undone are refused meanwhile.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replica/shard.h"
#include "resp/command.h"
#include "resp/pubsub/pubsub.h"
#include "resp/pubsub/relay.h"

namespace holdfast {

bool can_be_undone(const Command& command);
// The error of a transaction that is undone. `number`: of its failed command, from 1.
std::string undone_because(size_t number, const Command& command, std::string_view error);

class Rollback {
 public:
  // Both outlive the rollback.
  Rollback(PubSub& pubsub, Relay& relay) : pubsub_(pubsub), relay_(relay) {}

  // `shards`: all that the command may write to, each at the start of an entry of its own; the span
  // lives until the end. Writes are refused once it takes `most_bytes` to undo the earlier ones.
  void begin(std::span<Shard* const> shards, uint64_t most_bytes);
  bool active() const { return active_; }
  // Why the command may not run as a part of the active one; empty if it may.
  std::string refusal(const Command& command) const;

  // One of these two ends it. undo() gives the keys that had changed.
  struct Key {
    Shard* shard;
    DbId db;
    std::string bytes;
  };
  void keep();
  std::vector<Key> undo(std::string_view error);

 private:
  PubSub& pubsub_;
  Relay& relay_;
  std::span<Shard* const> shards_;
  uint64_t most_bytes_ = 0;
  bool active_ = false;
};

}  // namespace holdfast
