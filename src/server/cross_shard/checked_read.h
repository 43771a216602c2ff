// CheckedRead: a read of all keys, such as KEYS or a search, that shows each transaction over
// shards wholly or not at all (T15 in docs/internals/CROSS_SHARD.md).
//
// Each shard reads at a moment of its own. The reader sends along the *stamps* that it knew before
// it asked, and a shard reads only if it has settled no transaction since its stamp. So whatever a
// shard shows was decided before the reader asked. The other shards have pledged that by then, and
// wait for their pledges before they read.
//
// A shard that has changed answers with its new stamp, and the reader asks again. To get its turn
// among busy writers, it first *probes*: the shards read nothing, but hold back new transactions
// until they have answered the read.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/types.h"

namespace holdfast {

struct ShardStamp {
  Epoch epoch = 0;
  Seq shaped_at = 0;         // the newest change of the shard's slots or indexes
  uint64_t settlements = 0;  // as this primary counts them
};
using ShardStamps = std::map<ShardId, ShardStamp>;

// What a reader says behind the slots of its request.
struct ReadCheck {
  static constexpr char kSeparator = ';';

  uint64_t reader = 0;  // the same in all rounds
  bool probes = false;
  ShardStamps stamps;

  // The text has the separator in front.
  std::string text() const;
  static std::optional<ReadCheck> parse(std::string_view text);
};

// What a node answers instead of the read.
struct StampsAnswer {
  bool is_busy = false;  // A shard has changed, and further transactions have locks there.
  ShardStamps stamps;

  std::string reply() const;
  static std::optional<StampsAnswer> parse(std::string_view reply);
};

// While one of these lives, the shards of a node grant no locks to new transactions.
using HoldBack = std::shared_ptr<void>;

// What a node makes of a ReadCheck.
struct CheckOutcome {
  std::string instead;  // If not empty, the read must not run, and this is its whole reply.
  HoldBack hold;        // The read keeps this until it ends. It is null unless it has probed.
};

// The reader's side.
class CheckedRead {
 public:
  struct Verdict {
    bool asks_again = false;
    std::string_view error = {};  // If not empty, this is the whole reply.
  };

  // `known` outlives this, and gets the stamps that nodes answer.
  CheckedRead(uint64_t reader, ShardStamps& known) : known_(known), reader_(reader) {}

  // Begins a round. All its requests must have this text, also those that are sent later.
  const std::string& begin_round();
  const std::string& text() const { return text_; }
  // With neither an error nor another round, the answers are those of the read.
  Verdict judge(std::span<const std::string_view> answers);

 private:
  ShardStamps& known_;
  const uint64_t reader_;
  std::string text_;
  uint32_t rounds_ = 0;
  bool probes_ = false;
};

}  // namespace holdfast
