// Reads: finds out when a copy of a shard may be read, so that the reader sees every write that was
// acknowledged before it asked.
//
// A primary needs a round of its members (R6). A replica asks its primary, which answers with its
// commit position, the *read index* (Ongaro 2014, section 6.4). If the two are a quorum, the
// question itself proves that the primary still led; otherwise that needs a round too. The replica
// may be read once it has applied the index. It has one question under way at a time, which serves
// all reads that came before it.
//
// A replica that gets no answer soon, or lags, gives up and asks nothing for a while. Its reads
// then go to the primary.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "replica/replica.h"
#include "store/keyspace.h"

namespace holdfast {

class Reads {
 public:
  using Done = std::function<void(bool ok)>;
  struct Host {
    Reactor& reactor;
    Keyspace& keyspace;
    Replica& replica;
    const ReplicaHooks& hooks;
    const LogSummary& committed;  // and applied
    const bool& serves;
  };

  explicit Reads(Host host) : host_(host) {}

  // `done` says whether this copy still leads, and may be called at once.
  void confirm_lead(Done done);
  // `done` says whether what is here may be read by those who have asked before, at any copy.
  void confirm(Done done);
  // Whether a replica has reason to hope for that.
  bool may_ask_primary() const;

  // --- what a replica cannot answer, although it has applied the read index ---
  // The slot has gone to another shard, or is on its way.
  bool lacks_slot(SlotId slot) const;
  // The keys that transactions over shards have pledged to write. These may have been acknowledged.
  const std::set<std::pair<DbId, std::string>>& pledged_keys();

  // --- at a primary: writes that readers have to see, although the log does not show them yet ---
  // Questions that come from now on are answered only after release_index() with this number.
  uint64_t hold_index();
  // They are answered when that entry is committed.
  void release_index(uint64_t hold, Seq seq);
  // The shard has stopped serving.
  void drop_index_holds();

  // A replica has served this key. Only a primary evicts, so it is told soon.
  void note_use(DbId db, const Object& object);

  // --- for the shard ---
  void on_ready(uint64_t token, bool ok);
  void on_applied();
  void receive(const Message& message);

 private:
  static constexpr int64_t kPatienceMs = 50;
  static constexpr Duration kRestTime = 1s;

  struct Question {
    Member asker;
    uint64_t number;
    uint64_t last_hold;  // of those before it
    bool proves_lead;
  };

  void ask_primary();
  void end_question(bool ok);
  void answer_questions();
  void answer(const Question& question);
  void take(const ReadIndexIs& answer);
  void tell_uses();
  void take(const KeysUsed& used);

  const Host host_;
  uint64_t last_token_ = 0;
  std::map<uint64_t, Done> at_core_;  // by their tokens

  uint64_t last_hold_ = 0;
  std::map<uint64_t, Seq> holds_;   // until these entries are committed
  std::deque<Question> questions_;  // that wait for holds

  std::vector<Done> asked_, next_;  // wait for the question under way, and for the one after it
  uint64_t question_ = 0;
  Seq index_ = 0;  // the answer to the last question; 0: none has come
  MonoTime rests_until_;
  TimerId patience_ = 0;

  std::set<std::pair<DbId, std::string>> pledged_;
  Seq pledged_at_ = 0;  // the last entry when that was made
  KeysUsed used_;
  size_t used_bytes_ = 0;
  Lifetime lifetime_;
};

}  // namespace holdfast
