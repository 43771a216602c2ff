// Rollback: makes one transaction or script all or nothing (docs/TRANSACTIONS.md).
//
// From begin() on, the shards save what they change and messages are held back. If the command
// answers with an error, undo() leaves no trace of it in the data, the log or any subscriber's
// output. Commands whose work could not be undone are refused meanwhile.
//
// A script that may have to be ended for its time, or to start over, is begun *as a
// precaution*: it behaves as without rollback. Once it does what memory cannot undo, the shards
// stop saving, and only their stores can set them right (Shard::undo_effects).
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
// How the error of a transaction names its failed command. `number`: its place, from 1.
std::string blame_on(size_t number, std::string_view name);
// The error of a transaction that is undone.
std::string undone_because(size_t number, const Command& command, std::string_view error);

class Rollback {
 public:
  // Both outlive the rollback.
  Rollback(PubSub& pubsub, Relay& relay) : pubsub_(pubsub), relay_(relay) {}

  // `shards`: all that the command may write to, each at the start of an entry of its own; the span
  // lives until the end. Writes are refused once it takes `most_bytes` to undo the earlier ones.
  // With `cheap_bytes` it is a precaution, which ends if undoing would go through more of a queue.
  void begin(std::span<Shard* const> shards, uint64_t most_bytes, uint64_t cheap_bytes);
  // False: there is no rollback, or something was kept already.
  bool can_undo() const;
  // Makes a precaution an active rollback, if it can still undo.
  bool insist();
  // Makes a precaution an active rollback at any price. False: the command has done something
  // outside of the keyspace, which stays. REQUIRES: begun().
  bool force();
  bool active() const { return state_ == State::kActive; }
  bool begun() const { return state_ != State::kNone; }
  // Why the command may not run as a part of the one that is begun; empty if it may.
  std::string admit(const Command& command);

  // One of these two ends it; keep() does nothing if it has ended. undo() gives the keys that had
  // changed; without an error, it leaves no trace for WHY.
  struct Key {
    Shard* shard;
    DbId db;
    std::string bytes;
  };
  void keep();
  std::vector<Key> undo(std::string_view error);

 private:
  enum class State : uint8_t { kNone, kPrecaution, kActive };

  std::string refusal(const Command& command) const;

  PubSub& pubsub_;
  Relay& relay_;
  std::span<Shard* const> shards_;
  uint64_t most_bytes_ = 0;
  State state_ = State::kNone;
  bool left_traces_ = false;  // see force()
};

}  // namespace holdfast
