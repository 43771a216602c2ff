// Checkpoint: writes the images of all objects changed since the last one to the engine, in slices
// between the turns, without fork or pause, and then releases the log they cover.
//
// A checkpoint of seq C holds, for each object, an image at C or later, each image committed when
// it was written. Recovery replays the log from C+1; an image tells by its mod_seq which entries
// it already contains.
//
// Keys that renames have linked are a slice of their own, with images of one moment (N1 in
// store/renames.h).
//
// Bounds: a slice is at most kSliceKeys keys or kSliceBytes bytes, one slice in flight. A large
// value is a slice of its own: its head, behind the parts that have changed (PartsWriter), or its
// whole image, made in steps of at most kStepBytes (CollectionImage). What that takes is given back
// as soon as it is written, the rest at the end. Threads: the reactor's only.
#pragma once

#include <bitset>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <unordered_set>
#include <vector>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "engine/engine.h"
#include "replica/consensus/view.h"
#include "replica/parts/parts_writer.h"
#include "store/collection_image.h"
#include "store/dirty_keys.h"
#include "store/key.h"
#include "store/keyspace.h"
#include "store/log_position.h"

namespace holdfast {

class Checkpoint : private RecordOwner {
 public:
  using Done = std::function<void(const Status&)>;

  // `committed`, the log as far as it is committed, is read when needed. All references outlive the
  // checkpoint.
  Checkpoint(Reactor& reactor, Engine& engine, Keyspace& keyspace, ShardId shard,
             const LogSummary& committed);

  // Recovery is over, or a snapshot installed: the records hold `seq`, changed keys are listed from
  // now on. REQUIRES: none runs.
  // Called before the log is replayed, so that replayed keys are dirty.
  void begin_tracking(Seq seq);

  bool running() const { return running_; }
  // Whether it cannot end before a page has been read that seems lost, or its key has been deleted.
  bool is_stuck() const { return is_stuck_; }
  // Whether a checkpoint runs that waits neither for that, nor for commits or room on the device.
  bool goes_on() const {
    return running_ && !is_stuck_ && !waits_for_commit_ && !engine_.out_of_space();
  }
  Seq finished_seq() const { return finished_seq_; }
  int64_t finished_wall_ms() const { return finished_wall_ms_; }
  uint64_t finished_count() const { return finished_count_; }
  uint64_t begun_count() const { return begun_count_; }
  // Keys still to be written by the running one.
  uint64_t keys_left() const { return writing_.size(); }
  // Bytes of the images that are being made.
  size_t memory() const;
  // Bytes of what waits for a checkpoint: the lists of changed keys, and change logs.
  size_t backlog_memory() const {
    return tracked_.memory() + writing_.memory() + keyspace_.parts().unwritten_bytes();
  }

  // What a checkpoint of now would keep beside the records, and up to where it can cover the log.
  // Must be set.
  void on_state(std::function<CheckpointMeta()> hook) { state_ = std::move(hook); }
  // In a group something may be committed before it is durable here; a checkpoint is of what is
  // both. Not set: all that is committed is durable.
  void on_durable(std::function<Seq()> hook) { durable_ = std::move(hook); }
  // Called when one is finished: the log up to its seq is not needed for recovery any more.
  void on_finished(std::function<void()> hook) { on_finished_ = std::move(hook); }
  // Called when one fails: nothing may be written any more.
  void on_failure(Done hook) { on_failure_ = std::move(hook); }

  // Another one would give much room free: the last has left cleaning undone, or most of what the
  // records hold is gone since.
  bool would_free_room() const;
  // So many keys were renamed since the last one began that their slices might get long.
  bool has_many_renames() const { return tracked_.linked_count() > kSliceKeys; }

  // Starts one unless one runs; `done` is called when the checkpoint that then runs has ended.
  void start(Done done = {});

  // None begins before go_on(): who asks for one is told kUnavailable. `done` is called
  // when none runs; one that waits for commits is given up.
  void stop(const std::function<void()>& done);
  void go_on() { stopped_ = false; }
  // While this says yes, none begins either.
  std::function<bool()> is_held = [] { return false; };
  // Marks the copy as useless in its store, so that the next start gets a new one from the primary.
  void give_up_copy(const Membership& members, const Engine::Done& done);
  // The keyspace is wrong: no further image is taken before begin_tracking().
  void halt() { stopped_ = halted_ = true; }

  // Called for a record that cannot be read, of an object whose value is nowhere else.
  using Damaged = std::function<void(DbId db, const KeyRef& key, RecordRef ref)>;
  void on_damaged(Damaged hook) { damaged_ = std::move(hook); }
  // The object of that record is written anew by the next one.
  void rewrite(DbId db, const KeyRef& key, RecordRef ref) {
    move_record(keyspace_, db, key, ref, {}, committed_.last.seq, &tracked_);
  }
  // Called for a value that is about to leave memory. True: it stays until the next checkpoint
  // has given it a better shape: a hash or set is cut into pages, and a short stream is made whole.
  // `can_wait`: it also stays if its turn has not come yet.
  bool reshapes(DbId db, Object& object, bool can_wait = true);
  bool has_reshapes() const { return reshape_bytes_ > 0; }

  // While the keyspace shows only what is committed, as at a start and on a follower: objects may
  // be newer than what was applied, and need not wait for it.
  void set_all_committed(bool on) { all_committed_ = on; }
  // More is committed or durable, perhaps: a waiting slice may go on.
  void committed();

 private:
  static constexpr size_t kSliceKeys = 512;
  static constexpr size_t kSliceBytes = 1 << 20;
  static constexpr size_t kBatchKeys = 32;
  static constexpr size_t kStepBytes = 128 << 10;

  struct Image {
    DbId db = 0;
    bool erase = false;
    SlotId slot = 0;
    uint64_t hash = 0;                         // of the key
    Seq mod_seq = 0;                           // of the image
    RecordRef ref = 0;                         // of the record that goes
    bool logged = false;                       // the log has the record already
    bool in_parts = false;                     // the image is a head, which parts_ has
    size_t key_at = 0, image_at = 0, end = 0;  // in bytes_: the key, then the image
  };

  enum class Take : uint8_t {
    kListed,  // puts a large collection off
    kLarge,   // it is its turn: begins its image
    kAnew,    // likewise, as the image was lost: what is there now is what the checkpoint holds
    kLinked,  // what is there now, at once, unless its record is current
    kGone,    // only gives the record back
  };

  // A large collection that waits for its turn.
  struct Large {
    DbId db;
    RecordRef ref;  // of the record that goes
    std::string key;
  };

  void later(void (Checkpoint::*step)());  // in another turn
  void begin();
  void next_slice();
  void next_large(const Large& large, Take take);
  bool prepare_large(const Large& large);
  void next_linked();
  DirtyKeys::Refs linked_keys(DbId db, const std::string& first) const;
  bool prepare_linked(DbId db, const DirtyKeys::Refs& keys);
  void begin_slice();
  void gather_key(DbId db, std::string_view key, RecordRef ref, Take take);
  void step_large();
  void step_parts();
  void take_slice_again();
  void clean_some();
  bool has_cleaned_its_share() const;
  void look(std::span<const RecordKey> records, std::span<Wish> wishes) override;
  void copied(size_t n, RecordRef ref) override;
  void visit(const RecordKey& record, std::string_view image) override;
  void visit_part(Part& part, std::string_view image);
  bool must_wait();
  void abandon();
  void erase_flushed();
  void gather_slice();
  void prefetch(std::span<const Image> images) const;
  void gather_batch();
  void gather(Image image, std::string_view key, Take take);
  bool is_large(const Object& object) const;
  void begin_large(const Object& object);
  void write_when_committed();
  void write_slice();
  void keep_refs(const std::vector<RecordRef>& refs);
  void finish();
  void forget_slice();
  void ended(const Status& status);

  Reactor& reactor_;
  Engine& engine_;
  Keyspace& keyspace_;
  const ShardId shard_;
  const LogSummary& committed_;

  DirtyKeys tracked_;  // changed since the running (or last) checkpoint began
  DirtyKeys writing_;  // what the running one has still to write

  bool running_ = false;
  bool is_stuck_ = false;
  bool stopped_ = false;
  bool halted_ = false;
  bool waits_for_commit_ = false;
  bool begun_ = false;  // the first slice is under way, all that the start saw being committed
  bool all_committed_ = false;
  bool cleans_ = false;  // places that are mostly dead may be left
  // Databases whose records it dropped: what was listed before has no record any more.
  std::bitset<kDbCount> dropped_;
  CheckpointMeta start_;
  std::vector<Done> waiters_;
  Done on_failure_;
  std::function<CheckpointMeta()> state_;
  std::function<Seq()> durable_;
  std::function<void()> on_finished_;
  Damaged damaged_;

  KeyRef key_of(const Image& image) const;

  std::deque<Large> large_;
  // Hashes of all that was put off: what is listed again is put off again, whatever its size is by
  // then, or there would be two records of it for a while.
  std::unordered_set<uint64_t> put_off_;
  // Keys that wait for those that renames have linked them with, and their records that go.
  std::map<DbId, DirtyKeys::Refs> linked_;
  Large in_work_ = {};
  std::unique_ptr<CollectionImage> value_;  // of in_work_, not yet encoded to its end
  std::vector<std::string> large_image_;    // what was encoded of it

  PartsWriter parts_;
  uint64_t cleaned_bytes_ = 0;  // that cleaning has brought into memory, where they stay to the end
  uint64_t reshape_bytes_ = 0;  // of the values that reshapes() has left for the next one

  std::vector<Object*> looked_at_;  // by the last look()

  std::vector<Image> slice_;
  bool slice_is_linked_ = false;
  std::string bytes_;     // of the slice's keys and images
  std::string keys_;      // of a batch that is being gathered
  Seq slice_newest_ = 0;  // of the slice's images; before the first, of what the start saw
  Seq slice_logged_ = 0;  // of those that are records of the log, which must be durable

  Seq finished_seq_ = 0;
  int64_t finished_wall_ms_ = 0;
  uint64_t begun_count_ = 0, finished_count_ = 0;
  Lifetime lifetime_;
};

// What a checkpoint keeps beside the records: the log up to it, the map of databases, libraries,
// and the members of a group that elects its leader.
std::string encode_checkpoint_state(const LogSummary& log, const Membership& members,
                                    const Keyspace& keyspace);
// What stands there instead while a snapshot takes the place of the records: they are of no use.
std::string encode_unfinished_state(const Membership& members);
// Nothing: the store is new. False in *whole: only the members are known.
Status load_checkpoint_state(std::string_view state, LogSummary* log, Membership* members,
                             Keyspace& keyspace, bool* whole);

}  // namespace holdfast
