// Change: which keys a message of the source names, be it a command of its replication stream or a
// keyspace event. To name too many is harmless (backlog.h).
//
// Any words are safe to read.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "cli/import/backlog.h"

namespace holdfast {

// The channels of the events that name their key in the message.
inline constexpr std::string_view kEventChannels = "__keyevent@*__:*";

struct Change {
  // `db` is the stream's current database, which SELECT changes.
  static Change of_command(std::span<const std::string_view> words, int* db);
  static Change of_event(std::span<const std::string_view> words);

  // Returns a step for each of the keys of this command, or none if it cannot be replayed. `move`
  // is the number that it gets if it is a move between lists. The steps' names are in lower case.
  static std::vector<Backlog::Step> steps_of(std::span<const std::string_view> words,
                                             uint64_t move);

  std::vector<DbKey> keys;
  bool maybe_expiry = false;  // The source makes such a change even if no client writes.
  bool flushes = false;       // Any key may have changed.
  bool is_vague = false;      // The command may have changed more keys than those.
};

}  // namespace holdfast
