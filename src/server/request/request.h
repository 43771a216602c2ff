// NodeRequest: what a session knows of the first request in its buffer, until that has been
// answered.
//
// A request that waits stays in the buffer and takes its steps again from the first (run.cc). Only
// what is kept here survives the wait.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "base/budget.h"
#include "base/clock.h"
#include "replica/transactions/steps.h"
#include "store/key.h"
#include "store/outcomes.h"

namespace holdfast {

class CrossShardRequest;
class Preparation;
struct ReadCheck;
class Shard;

enum class BlockReason : uint8_t {
  kNone,
  // The request stays in the buffer, and waits for:
  kPause,    // the end of CLIENT PAUSE
  kLease,    // the primary to be sure that it is one, or a replica to have the read index
  kMove,     // the new owner of its slot
  kLock,     // keys that a transaction over shards has locked
  kTurn,     // a later turn
  kLog,      // room in the log of one shard
  kMemory,   // memory for its writes
  kRoom,     // memory for the values that it has to read
  kReaders,  // room for its large reply (resp/unread_replies.h)
  kData,     // its Preparation
  kRepeat,   // its next slice of time
  kShards,   // its other shards
  // The command has run, and its reply waits for:
  kSleep,  // something that no client can cut short
  kSave,   // a checkpoint, or the end of the server
  // CLIENT UNBLOCK can end the wait for:
  kKeys,   // keys that have what it wants
  kWait,   // copies, or the records of a device
  kMap,    // a newer map of the cluster
  kAwait,  // see awaiters.h
};

// Whether those who wait for this stand in a line of Admission.
inline bool waits_in_line(BlockReason reason) {
  return reason >= BlockReason::kTurn && reason <= BlockReason::kReaders;
}

// What a command has done so far, while it pauses (CommandContext::repeat).
struct CallProgress {
  virtual ~CallProgress() = default;
};

struct NodeRequest {
  // The commands of a script or transaction that monitors have seen, and that statistics have.
  struct Told {
    uint32_t shown = 0, counted = 0;
  };
  enum class Stage : uint8_t {
    kNew,
    kReachesOut,  // Its script has to begin anew, over several shards or at the primary.
    kAnswered,    // It was decided together with another, and only has to be dropped.
  };

  NodeRequest();
  ~NodeRequest();
  // Forgets all but the number and the slots, which a prefix may have set for the next request.
  void end();
  void drop_prefixes() {
    number = {};
    slots = nullptr;
  }

  WriteTag number;          // TAG
  bool guards = false;      // The number came by BEFORE, and names a write that must not have run.
  bool as_replica = false;  // GATEWAY REPLICA: its scripts come from a read port.
  std::unique_ptr<const std::vector<SlotRange>> slots;  // WITHIN; null: all that are served here
  std::shared_ptr<const ReadCheck> check;               // that came with those slots, if any

  Budget budget;
  MonoTime came_at = {};  // when it was read
  bool has_waited = false;
  bool rereads = false;    // Its script is a retry of one that has only read, and must not write.
  bool stands_in = false;  // A replica answers it, and must give what the primary would.
  uint64_t large_reply_bytes = 0;         // of a reply that was taken back for lack of room
  uint64_t small_reply_end = UINT64_MAX;  // in the output, while it runs and may be taken back
  Stage stage = Stage::kNew;
  Told told;                                 // by the runs before it started over
  AttemptId traced_lock;                     // the last that it has waited for, if it is traced
  std::unique_ptr<Preparation> preparation;  // null: it has lacked nothing
  std::unique_ptr<CallProgress> progress;
  std::unique_ptr<CrossShardRequest> over_shards;

  // One run of its script or transaction.
  struct Nesting {
    MonoTime ends_at = {};        // when its scripts are ended; 0: never
    const Shard* home = nullptr;  // if set, it may use no other, because its number is kept there
    bool may_prepare = false;     // it starts over if it has to wait, and can still be undone
    bool meets_pages = false;     // the command that runs ends at a cold page (PageIsCold)
    bool changed = false;         // one of its commands has written or published
    bool took_effect = false;     // not all such commands came to nothing
    bool turned_away = false;     // before that, the node refused one of them for the moment
    // One of its commands has no keys, and has used all shards of this node.
    bool looked_everywhere = false;
    Told told = {};
  } nesting;
};

}  // namespace holdfast
