// Steps: what the shards of a cross-shard transaction say to each other, and what they keep of it
// in their logs (docs/internals/CROSS_SHARD.md). A step may be lost, doubled or late.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/types.h"

namespace holdfast {

// A number that the primaries of one shard give out only once.
struct Serial {
  Epoch epoch = 0;
  uint64_t count = 0;
  auto operator<=>(const Serial&) const = default;
};

// One attempt to carry out a transaction, which the primary of its home leads.
struct AttemptId {
  ShardId home = 0;
  Serial serial;

  std::string text() const;  // "2.5.1041"
  static std::optional<AttemptId> parse(std::string_view text);
  auto operator<=>(const AttemptId&) const = default;
};

struct LockedKey {
  DbId db = 0;
  std::string name;
  bool exclusive = false;
  auto operator<=>(const LockedKey&) const = default;
};

// A keyspace event. It is raised by the shard that has the key, in order with the key's others.
struct KeyEvent {
  DbId db = 0;
  std::string key, name;
  bool operator==(const KeyEvent&) const = default;
};

// One thing that a transaction does at one shard. Effects are as append_effect() writes them.
struct ShardCall {
  enum Kind : uint8_t {
    kRun,          // The command in `words` uses only `keys`.
    kRunWithLent,  // It may also use the keys of other shards that `effects` make.
    kLend,         // The result has the effects that make copies of `keys`.
    kApply,        // `effects` change `keys`, and raise `events`.
    kCheckWatch,   // The reply is 1 if the client named in `words` still watches all `keys`.
    // The command in `words` reads all keys of the shard, which must have the slots that `effects`
    // names: all of them for KEYS, and that of the cursor for SCAN.
    kReadAll,
    // The result of the second has, as its effects, the Tally since the first.
    kBeginTally,
    kEndTally,
  };
  Kind kind = kRun;
  DbId db = 0;
  bool resp3 = false;
  bool in_script = false;
  std::vector<LockedKey> keys = {};
  std::vector<std::string> words = {};
  std::string effects = {};
  // The call is made for one of several requests, which go alone if their replies are long.
  bool brief = false;
  // The client's command is not refused when memory is full, or when the device is, so this call
  // must not be either.
  bool despite_memory = false, despite_device = false;
  // Events go with the effects on lent keys.
  bool passes_events = false;
  std::vector<KeyEvent> events = {};
  bool operator==(const ShardCall&) const = default;
};

inline constexpr size_t kMostBriefBytes = 1 << 20;

struct CallResult {
  std::string reply;
  std::string effects = {};  // on lent keys
  // The command looked for these keys, which it was not given. It has then done nothing.
  std::vector<LockedKey> missing = {};
  std::vector<KeyEvent> events = {};  // of the keys in `effects`
  bool operator==(const CallResult&) const = default;
};

// The transactions that have changed the number of keys in a shard's database 0 during some time.
struct Tally {
  struct Change {
    AttemptId attempt;
    uint64_t before = 0, after = 0;
    bool operator==(const Change&) const = default;
  };
  std::vector<Change> changes;
  bool operator==(const Tally&) const = default;
};

// --- from the home to a participant ---

// Lock these keys and those of the calls, and run the calls behind those of earlier rounds.
struct Try {
  uint32_t round = 0;
  bool waits = false;  // for the locks; only in round 0
  std::vector<LockedKey> keys = {};
  std::vector<ShardCall> calls = {};
  uint32_t age_ms = 0;  // of the request
  bool operator==(const Try&) const = default;
};
struct Pledge {
  Serial branch;
  bool writes = false;  // If not, the participant only confirms what it has read.
  bool operator==(const Pledge&) const = default;
};
struct Decided {
  enum Outcome : uint8_t { kNotYet, kCommit, kDrop };
  Outcome outcome = kNotYet;
  Epoch pledged_in = 0;  // Of kCommit. A primary of an earlier epoch cannot know the pledge.
  bool operator==(const Decided&) const = default;
};

// --- from a participant to the home ---

struct Tried {
  enum Outcome : uint8_t { kDone, kLocked, kRefused };
  uint32_t round = 0;
  Outcome outcome = kDone;
  std::string error = {};  // of kRefused, for the client
  Serial branch = {};
  bool wrote = false;  // in any round so far
  std::vector<CallResult> results = {};
  bool operator==(const Tried&) const = default;
};
struct Pledged {
  bool ok = false;
  bool operator==(const Pledged&) const = default;
};
struct Ask {
  bool busy = false;  // An answer is still to come: it waits for locks, or for its pledge's commit.
  bool operator==(const Ask&) const = default;
};
struct Settled {
  bool operator==(const Settled&) const = default;
};

struct ShardStep {
  using Body = std::variant<Try, Pledge, Decided, Tried, Pledged, Ask, Settled>;
  AttemptId attempt;
  ShardId participant = 0;
  Body body;

  bool is_for_home() const { return body.index() > 2; }
  ShardId receiver() const { return is_for_home() ? attempt.home : participant; }
  bool operator==(const ShardStep&) const = default;
};

// --- in a shard's catalog, under the text of the attempt ---

// At a participant.
struct PledgeRecord {
  std::vector<LockedKey> keys;
  std::string effects;
  bool operator==(const PledgeRecord&) const = default;
};
// At the home.
struct DecisionRecord {
  struct Writer {
    ShardId shard = 0;
    Epoch pledged_in = 0;
    bool operator==(const Writer&) const = default;
  };
  std::vector<Writer> writers;
  bool operator==(const DecisionRecord&) const = default;
};

// The bytes are specified in docs/internals/PROTOCOL.md. decode() refuses what is not whole.
std::string encode(const ShardStep& step);
std::string encode(const Tally& tally);
std::string encode(const PledgeRecord& record);
std::string encode(const DecisionRecord& record);
bool decode(std::string_view bytes, ShardStep* into);
bool decode(std::string_view bytes, Tally* into);
bool decode(std::string_view bytes, PledgeRecord* into);
bool decode(std::string_view bytes, DecisionRecord* into);

}  // namespace holdfast
