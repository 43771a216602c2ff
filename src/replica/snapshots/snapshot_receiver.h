// SnapshotReceiver: puts a snapshot in place of everything that a replica has, in memory and in its
// store. The replica follows meanwhile, and serves nobody; other shards of the node go on.
//
// What was in memory is forgotten first. Rows go into the store and, with the refs of their
// records, into the keyspace as they come; nothing of them is used before all is there.
//
// In the store, what was there before goes and what comes takes its place as one step:
//  - an engine that finds records by ref writes the new ones beside the old ones, and its
//    finish_checkpoint changes over to them: a crash leaves the old state or the new one;
//  - an engine that finds them by key overwrites. There the checkpoint is first made one that says
//    that the records are of no use (encode_unfinished_state), then everything is erased. A crash
//    leaves that: the replica comes back empty, and not trusted, so it neither votes nor
//    acknowledges anything until a leader has brought it up to its own log, or to a snapshot.
//
// The log: what is behind the base goes before (a leader that sends a snapshot does not have it,
// so it is not committed), what is before the base afterwards. An interruption between leaves
// entries before the base, which Shard drops when it starts.
//
// One that is given up (another leader, silence, rows that are not what the end says) leaves a
// replica without a state, which waits for the next snapshot. It starts anew from its store if that
// is needed after all: when the log goes on instead, no snapshot comes, or its own log, which an
// engine that overwrites has not any more, is to speak for it in another epoch.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/lifetime.h"
#include "replica/record_loader.h"
#include "replica/snapshots/snapshots.h"

namespace holdfast {

class SnapshotReceiver {
 public:
  // From the leader of the newest epoch, whole, and of a log that this one does not contain.
  static bool may_begin(const SnapshotHost& host, const Message& message,
                        const SnapshotBegin& begin);

  // REQUIRES: may_begin(). The host outlives the receiver.
  SnapshotReceiver(const SnapshotHost& host, const Member& from, const SnapshotBegin& begin);
  SnapshotReceiver(const SnapshotReceiver&) = delete;
  SnapshotReceiver& operator=(const SnapshotReceiver&) = delete;

  void receive(const Message& message);
  // Another snapshot may take the place of this one.
  bool gives_way(const SnapshotBegin& to) const;
  void role_changed();
  // The replica has the state, and follows the log behind it.
  bool installed() const { return state_ == State::kInstalled; }

 private:
  static constexpr Duration kTick = 1s;
  static constexpr Duration kSilence = 30s;
  // For the next one: who sends this one may first have to find out that nobody listens.
  static constexpr int64_t kPatienceMs = 15'000;
  static constexpr size_t kMostWaiting = 64;  // chunks; the sender's window is smaller
  static constexpr uint32_t kKeysPerTurn = 2048;

  enum class State : uint8_t {
    kReceives,
    kFinishes,  // all of it is here: the store changes over to it
    kInstalled,
    kGivenUp,
    kEnded,  // the node starts anew, or stops
  };
  using Step = void (SnapshotReceiver::*)();

  bool under_way() const { return state_ == State::kReceives || state_ == State::kFinishes; }
  void forget_old();
  void free_old();
  void make_room();
  void erase_all();
  void cut_log(Seq keep, Step then);
  void ready();
  void next();
  Status read_rows(const SnapshotChunk& chunk);
  void write(const SnapshotChunk& chunk);
  void written(const std::vector<RecordRef>& refs);
  void finish(const SnapshotEnd& end);
  void change_over();
  void changed_over();
  void give_back_newer();
  void install();
  void tell(bool installed);
  void tick_later();
  void tick();
  void give_up(std::string_view why);
  void start_anew(std::string_view why);
  // `step`, unless this is over by then.
  std::function<void()> when_under_way(Step step);
  // The same, when the engine has done its part.
  Engine::Done when_done(Step step);

  const SnapshotHost& host_;
  const Member from_;
  const SnapshotBegin begin_;
  State state_ = State::kReceives;
  RecordLoader loader_;
  bool ready_ = false;  // the old state is out of the way
  bool busy_ = false;   // rows are being written
  std::deque<MessageBody> waiting_;
  Bytes rows_;                       // that are being written
  std::vector<RecordWrite> writes_;  // of them
  uint64_t chunks_ = 0, row_count_ = 0;
  uint32_t digest_ = 0;
  MonoTime heard_at_;
  Lifetime lifetime_;
};

}  // namespace holdfast
