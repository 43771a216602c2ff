// Transaction: what one session has queued since MULTI, and the keys that it watches.
//
// The server runs the queue as one command (EXEC): one entry in the log, one hold of all replies.
// Arguments are copied once, when they are queued, into blocks that are freed with the queue.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "resp/command.h"
#include "resp/commit_point.h"
#include "server/route.h"
#include "server/watched_keys.h"

namespace holdfast {

class FrontClient;

class Transaction {
 public:
  struct Queued {
    const Command* command;
    size_t first_arg;
    size_t argc;
  };

  // --- MULTI ... EXEC ---
  // Copies the arguments. Nothing is kept once it is known that EXEC will run nothing: a watched
  // key has changed, or a command was `refused`. `route`: the command's own.
  void queue(const Command& command, std::span<const std::string_view> args, const Route& route,
             bool refused);
  // The database in which the next queued command will run, if the first one runs in `first`.
  int database(int first) const { return selected_ < 0 ? first : selected_; }
  // The slot of the first key, and whether any other key has another one.
  int slot() const { return slot_; }
  bool crosses_slots() const { return crosses_slots_; }
  const std::vector<Queued>& commands() const { return commands_; }
  std::span<const std::string_view> args(const Queued& queued) const {
    return std::span(args_).subspan(queued.first_arg, queued.argc);
  }
  // All flags of the queued commands (CommandFlag).
  uint32_t flags() const { return flags_; }
  // Whether a reply that outgrows the memory could leave the writes half done.
  bool may_fail_half_way() const {
    return returns_values_ && commands_.size() > 1 && (flags_ & (kWrite | kMayReplicate)) != 0;
  }
  // Bytes of the queued arguments; those with their views; and all that is allocated.
  size_t argument_bytes() const { return argument_bytes_; }
  size_t queued_bytes() const { return argument_bytes_ + args_.size() * sizeof(std::string_view); }
  size_t memory() const;
  // Frees the commands, because EXEC is going to run nothing. Their slot and flags stay known.
  void drop_commands();
  // Forgets the queue. What is watched is the registry's to forget.
  void end();

  // --- WATCH ---
  // A watched key was changed, by that entry.
  void spoil(const CommitPoint& by) { spoiled_by_ = by; }
  bool spoiled() const { return spoiled_by_.has_value(); }
  const CommitPoint& spoiled_by() const { return *spoiled_by_; }  // REQUIRES: spoiled()
  void clear_spoiled() { spoiled_by_.reset(); }

  // A gateway begins the queue with WATCH, to have the home ask all shards whether the same
  // `watcher` still watches those keys there.
  bool checks_watch() const {
    return !commands_.empty() && commands_[0].command->spec.name == "watch";
  }

  // A gateway has made it of several requests, and ends it with GATEWAY GATHERED.
  bool is_gathered() const {
    return !commands_.empty() && commands_.back().command->full_name == "gateway|gathered";
  }

  // A joint transaction holds the reads of different clients, and ends with GATEWAY GATHERED JOINT.
  bool is_joint() const { return is_gathered() && commands_.back().argc > 2; }

  WatchList watches;    // the registry's
  std::string watcher;  // names the gateway's client that this session is for, if it is known

 private:
  std::string_view keep(std::string_view bytes);

  uint32_t flags_ = 0;
  int selected_ = -1;  // by the last queued SELECT
  bool crosses_slots_ = false;
  bool returns_values_ = false;
  int slot_ = Route::kNoSlot;
  std::optional<CommitPoint> spoiled_by_;
  size_t argument_bytes_ = 0;
  std::vector<Queued> commands_;
  std::vector<std::string_view> args_;
  std::vector<std::string> blocks_;  // They have the arguments, and never outgrow their capacity.
  size_t block_bytes_ = 0;
};

// Calls visit(command, args, database) for each command of the queue or, without a queue, for the
// one that is given.
template <typename Visit>
void visit_commands(const Transaction* queue, const Command& command,
                    std::span<const std::string_view> args, int db, const Visit& visit) {
  if (queue == nullptr) return visit(command, args, db);
  for (const Transaction::Queued& queued : queue->commands()) {
    const std::span<const std::string_view> words = queue->args(queued);
    visit(*queued.command, words, db);
    if (queued.command->spec.name == "select") db = parse_database(words[1]).value_or(db);
  }
}

// The error if the client's user has lost the right to a command since it was queued; else empty.
std::string denial_at_exec(FrontClient& client, const Command& command,
                           std::span<const std::string_view> args);

}  // namespace holdfast
