// NodeCall: one command on its way to a storage node and back, and NodeCallPool, which keeps calls
// that are over for the next ones.
//
// A call belongs to its sink. It is linked into two lists at once: its session's, in the order of
// the client's requests, and its backend's, in the order of the requests on that connection.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/recycle.h"
#include "base/types.h"
#include "gateway/command_plan.h"
#include "gateway/known_scripts.h"
#include "gateway/nodes/refusal.h"
#include "resp/command.h"
#include "server/cross_shard/checked_read.h"

namespace holdfast {

class Backend;
struct NodeCall;

// Whom the answers are for. A sink that goes leaves its calls with sink == nullptr; the backend
// then drops what comes.
class ReplySink {
 public:
  virtual ~ReplySink() = default;
  // A piece of the answer, in order. `done`: the last one; the call is the sink's again.
  virtual void on_reply(NodeCall& call, std::string_view piece, bool done) = 0;
  // It was certainly not carried out; the call is the sink's again. `line`: the error without "-"
  // and line end.
  virtual void on_refused(NodeCall& call, const NodeRefusal& refusal, std::string_view line) = 0;
  // The connection broke after it was sent: nobody knows. The call is the sink's again.
  virtual void on_lost(NodeCall& call) = 0;
};

// How long a call may take. A node that is silent is suspected only for the first.
enum class Pace : uint8_t {
  kQuick,
  kLong,
  kBlocks,     // It may wait for others, so nothing is sent behind it.
  kCalledOff,  // It blocks, but its client sends no more, so its node must not let it wait.
};

// A request that went to several nodes: its parts, and how their answers become one. Each part is a
// call of its own, behind which the request waits.
struct Fanout {
  NodeCall* whole = nullptr;
  size_t left = 0;  // parts without an answer
  std::vector<NodeCall*> parts;
  // Makes the reply of the answers, if the plan does not say how.
  std::function<std::string(std::span<const std::string_view> answers)> merge;
  std::vector<uint32_t> order;  // Merge::kGather: the part of each key, in the order of the keys
  CommandPlan plan;
  Pace pace = Pace::kQuick;  // of the parts
  // The rest is for a request that every primary gets, and that may need further parts.
  std::string request;
  uint64_t generation = 0;   // of the topology, when the first parts were sent
  size_t needed = SIZE_MAX;  // parts, the first ones; the others are left out if they fail
  bool within = false;       // each part names its slots (WITHIN)
  size_t not_seen = 0;       // the slots that earlier parts missed have been asked for again
  std::unique_ptr<CheckedRead> read;  // see Trait::kChecked
};

// What a connection of a session is for. It has at most one of each kind to a node and database.
enum class LinkUse : uint8_t {
  kCommands,
  kNone,    // the gateway asks, with the login that it has for the clients of the user "default"
  kReads,   // carries the reads that a replica may answer
  kLogin,   // tries a password, so it logs in as nobody
  kUrgent,  // see CommandPlan::urgent; a busy node would refuse a SELECT in its greeting
  kMonitor,
  kItself,            // the gateway acts for itself, after it has checked the client's rights
  kItselfInDatabase,  // The gateway asks in its own name, but in the client's database.
};

// What CLIENT CACHING has said about the next command. kLost is a YES that the node is not told.
enum class Caching : uint8_t { kUnsaid, kYes, kNo, kLost };

// Lost writes were sent and not answered, so they may have been carried out.
enum class CallAccess : uint8_t { kWrite, kLostWrite, kRead };
// kStreamed: some of the answer has gone to the client already.
enum class ReplyProgress : uint8_t { kAwaited, kStreamed, kDone };
// kAfterRun: the node has marked its error with kRan.
enum class CallError : uint8_t { kNone, kPlain, kAfterRun };
// kUnmarked: they go to a server that marks no errors.
enum class CallScripts : uint8_t { kNone, kMarked, kUnmarked };
// kAnyMap: any node can answer in place of a coordinator.
enum class Addressee : uint8_t { kNode, kCoordinator, kAnyMap };
// kBegins is a WATCH, and kDepends an EXEC that depends on it. Such an EXEC is kSkipped if it is
// answered here, and kAsksOutcome after Delivery::ask_outcome.
enum class Watching : uint8_t { kNo, kBegins, kDepends, kSkipped, kAsksOutcome };

// Whether a call has held a node until that was replaced (held_nodes.h). kUnlikely: it has waited
// all that time, but should be quick, or came too late. The others say whether requests of further
// clients may be to blame as well.
enum class Suspicion : uint8_t { kNone, kUnlikely, kAmongOthers, kAlone };

// Plain fields of a call: set back all at once.
struct NodeCallState {
  ReplySink* sink = nullptr;
  Fanout* part_of = nullptr;  // null: it is a request of its own
  const Command* command = nullptr;
  Backend* backend = nullptr;  // that has it; null: none
  NodeCall* next_of_session = nullptr;
  NodeCall* next_of_backend = nullptr;
  std::string* result = nullptr;  // where the reply goes, if that is not to the client
  size_t head_bytes = 0;          // of `wire`: what goes in front of the command
  MonoTime started_at = {};       // when the client's request was read
  MonoTime sent_at = {};          // when it was sent last
  MonoTime answered_at = {};      // when its whole answer was there
  MonoTime refused_at = {};       // when it was refused first; 0: never
  uint64_t sequence = 0;          // in the order of the client's requests
  uint64_t number = 0;            // of this write, by which its node knows it again; 0: it has none
  uint64_t next_number = 0;       // that the session's next write would have had when this was made
  uint64_t before = 0;    // of a repeated read: the number of a later write that it must not see
  uint32_t preludes = 0;  // answers before the one that counts: of MULTI and what it queues
  uint32_t preludes_left = 0;
  uint32_t ended_shards = 0;   // see Topology, when this was made
  uint32_t preludes_owed = 0;  // the client still waits for the answers to so many, the last ones
  int selects = -1;            // SELECT: the database that its connection is in if it succeeds
  LinkUse use = LinkUse::kCommands;
  Caching caching = Caching::kUnsaid;
  uint16_t attempts = 0;
  uint16_t times_lost = 0;  // connections that ended with it on them, and maybe because of it
  uint8_t holds = 0;        // attempts that ended under suspicion
  Suspicion suspicion = Suspicion::kNone;  // of this attempt
  Suspicion earlier = Suspicion::kNone;    // the strongest of those before
  SlotId slot = 0;
  RefusalKind refused = RefusalKind::kNone;  // why it waits
  CallAccess access = CallAccess::kWrite;
  ReplyProgress progress = ReplyProgress::kAwaited;
  CallError error = CallError::kNone;
  Pace pace = Pace::kQuick;
  CallScripts runs = CallScripts::kNone;
  Addressee addressee = Addressee::kNode;
  Watching watching = Watching::kNo;
  bool silent = false;          // CLIENT REPLY: nobody is told
  bool at_nearest = false;      // It goes to the nearest copy, unless it is sent again.
  bool overtaken = false;       // a later command on its keys was carried out before it
  bool publishes = false;       // It is a PUBLISH, or a transaction with one.
  bool fails_fast = false;      // it is not worth waiting for
  bool prefix_unknown = false;  // its node does not know the TAG, BEFORE or WITHIN in front of it

  bool read_only() const { return access == CallAccess::kRead; }
  bool lost() const { return access == CallAccess::kLostWrite; }
  bool streamed() const { return progress == ReplyProgress::kStreamed; }
  bool done() const { return progress == ReplyProgress::kDone; }
  bool failed() const { return error != CallError::kNone; }
  bool apart() const { return pace >= Pace::kLong; }
  bool blocks() const { return pace >= Pace::kBlocks; }
  bool runs_scripts() const { return runs != CallScripts::kNone; }
  bool watched() const { return watching == Watching::kDepends; }
};

struct NodeCall : NodeCallState {
  std::string wire;                                   // as it was sent last
  std::string reply;                                  // kept until its turn comes
  std::string why;                                    // it waits for a retry
  std::string hint;                                   // where MOVED or ASK said that it should go
  std::unique_ptr<Fanout> fanout;                     // null: it has no parts
  std::vector<std::shared_ptr<KnownScript>> scripts;  // that its node must have
  // Preludes that were answered with an error, by their distance from the answer that counts.
  std::vector<std::pair<uint32_t, std::string>> prelude_errors;

  std::string_view bytes() const { return std::string_view(wire).substr(head_bytes); }
  void keep_bytes(std::string_view unsent) {
    wire = unsent;
    head_bytes = 0;
  }
  // As new, with the buffers that it has.
  void recycle();
};

class NodeCallPool {
 public:
  NodeCall* take();
  void give_back(NodeCall* call);

 private:
  static constexpr size_t kMostKept = 4096;
  std::vector<std::unique_ptr<NodeCall>> free_;
};

inline void NodeCall::recycle() {
  constexpr size_t kKeep = 512;
  static_cast<NodeCallState&>(*this) = {};
  holdfast::recycle(wire, kKeep);
  if (!hint.empty()) hint.clear();
  if (prelude_errors.capacity() > 0) prelude_errors = decltype(prelude_errors)();
  if (fanout != nullptr) fanout.reset();
  scripts.clear();
  holdfast::recycle(reply, kKeep);
}

inline NodeCall* NodeCallPool::take() {
  if (free_.empty()) return new NodeCall();
  NodeCall* call = free_.back().release();
  free_.pop_back();
  return call;
}

inline void NodeCallPool::give_back(NodeCall* call) {
  if (free_.size() >= kMostKept) {
    delete call;
    return;
  }
  call->recycle();
  free_.emplace_back(call);
}

}  // namespace holdfast
