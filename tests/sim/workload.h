// Workload: what the clients of a simulation ask for, and whether what they were told can be true.
//
// All objects whose operations are judged live in one history: registers, groups of them under MSET
// and MGET, counters, sets, lists, and lists that transactions append to and read. Other commands
// only stir the keyspace (expiries, hashes, sorted sets, streams, large values): of these the
// replicas' contents are compared.
//
// An operation on one key is sent as a plain command, in a script or a function, or in one of these
// inside a transaction. A pop may block, and at a gateway it may name lists of several shards.
//
// A workload has one database. In any other than 0, the keys of an MSET or a transaction have no
// common tag, and half of the scripts do not declare theirs. A flush deletes every object.
//
// In a story of transactions, those keys have no common tag either (workload_shards.cc). If its
// gateways are ordered, their clients' transactions must keep their order over all keys.
//
// In a story of mixtures, clients of gateways send pipelines on one key. Their scripts also call
// INFO and KEYS, and return errors that look like a node's refusals.
//
//   C21 a connection to a gateway that has sent a script can call it by its hash from then on
//
// Outcomes: a reply is one; an error that says that nothing was done fails the operation; without
// either it stays open.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/types.h"
#include "tests/sim/asker.h"
#include "tests/sim/campaign.h"
#include "tests/sim/reply.h"
#include "tests/sim/story.h"
#include "tests/support/history/history.h"
#include "tests/support/history/transactions.h"

namespace holdfast {

// A thing that a client asks: some requests that are sent together, and what to do with the replies
// when all are there. Recorded as invoked when it is made.
struct Asked {
  std::vector<std::vector<std::string>> requests;
  std::function<void(std::span<const Reply>)> answered;
};

class Workload {
 public:
  // Draws how many objects there are and what is asked how often. `random` outlives it.
  Workload(Random& random, const Story& story, int database);

  // One in three transactions and scripts fails, after writing this.
  static constexpr std::string_view kUndone = "was undone";
  // Keys whose names begin so exist only within a transaction.
  static constexpr std::string_view kScratch = "scratch";

  // The ways to have one command on one key carried out.
  enum class Way : uint8_t {
    kPlain,
    kScript,
    kFunction,
    kHash,
    kScriptInMulti,
    kFunctionInMulti,
    kHashInMulti,
  };
  static constexpr uint64_t kWays = 7;
  static constexpr std::string_view kRunsArguments = "return redis.call(unpack(ARGV))";
  // Returns the requests that carry out `words`, whose second is the key.
  static std::vector<std::vector<std::string>> wrap(Way way, const std::vector<std::string>& words,
                                                    std::string_view script = kRunsArguments,
                                                    bool declares_key = true);
  // Returns the command's own reply, given the reply to the last of those requests.
  static Reply unwrap(Way way, const Reply& last);
  static std::vector<std::string> load_library();

  // The client has a new connection to a gateway. Returns what it has to send first, if anything.
  std::optional<Asked> at_gateway(uint32_t client);
  Asked next(uint32_t client);
  bool mixes() const { return mixes_; }
  bool forgets() const { return forgets_; }
  // Returns reads and writes of one object, which a gateway's client sends all at once.
  std::vector<Asked> pipeline(uint32_t client);
  // Of an object that others write often.
  Asked next_read(uint32_t client);
  // An MGET over shards. REQUIRES: the story has such requests.
  Asked read_strings(uint32_t client);
  // Reads of every object, each to be recorded when it is asked for.
  std::vector<std::function<Asked()>> final_reads(uint32_t client);

  // Of all objects that are judged.
  std::vector<SlotId> slots() const;

  // Empty: the history is correct. Else an explanation.
  std::string judge();
  // Adds what has happened. REQUIRES: judge() was called.
  void count(MarkCounts& marks) const;

  // The reply says that nothing was done.
  static bool refused(const Reply& reply);
  static bool outcome_unknown(const Reply& reply);

 private:
  using Value = history::Value;
  struct Object {
    history::ObjectId id;
    history::ObjectKind kind;
    std::vector<std::string> keys;
  };
  // Each connection to a gateway has a script of its own, so no other one loads it at a node.
  struct Connection {
    std::string script;
    bool has_sent_it = false;
  };

  std::string tag(const std::string& name) const;
  uint64_t unknown() const;
  void add(const std::string& name, history::ObjectKind kind, uint64_t count, uint32_t members);
  const Object& any_object();
  Asked ask(uint32_t client, const Object& object, history::OpKind kind, Value argument,
            const std::vector<std::string>& words);
  Asked ask_register(uint32_t client, const Object& object);
  Asked ask_group(uint32_t client, const Object& object, bool read);
  Asked ask_counter(uint32_t client, const Object& object);
  Asked ask_set(uint32_t client, const Object& object);
  Asked ask_list(uint32_t client, const Object& object);
  Asked blocking_pop(uint32_t client, const Object& object);
  Asked use_lists(uint32_t client);
  Asked spread_pop(uint32_t client, const std::vector<const Object*>& lists);
  Asked flush(uint32_t client);
  Asked load_script(Connection& connection);
  Asked ask_transaction(uint32_t client);
  Asked transaction(uint32_t client, const std::vector<history::Step>& steps);
  Asked stir();
  std::vector<std::string> stir_queue();
  std::vector<std::string> stir_renames();
  bool fails_next() { return ++may_fail_ % 3 == 0; }
  void make_fail(Asked* asked, const std::string& list);
  Asked failing_script(const std::string& tag);
  Asked refusing_script(uint32_t client, const Object& counter);
  Asked write(uint32_t client, const Object& object);
  Asked read(uint32_t client, const Object& object);
  Asked read_whole(uint32_t client, const Object& object);
  void note_refusal(const Reply& reply);
  void take(history::OpId op, const Reply& reply);
  void take_wrapped(history::OpId op, Way way, const Reply& last);
  void take_transaction(history::TransactionId id, std::span<const Reply> replies);
  // workload_shards.cc
  struct Plan;
  history::Step any_step();
  Plan draw_plan();
  Asked ask_over_shards(uint32_t client);
  bool carried_out(history::TransactionId id, const Reply& last, const char* form);
  Asked lone_step(uint32_t client, const history::Step& step);
  Asked run_as_multi(uint32_t client, const Plan& plan);
  Asked run_two(uint32_t client);
  Asked lone_steps(uint32_t client);
  Asked run_as_script(uint32_t client, const Plan& plan);
  Asked watch_and_run(uint32_t client, const Plan& plan);
  Asked stir_shards();

  Random& random_;
  const int database_;
  const bool one_slot_, rollback_, flushes_, parts_, spans_, mixes_, forgets_, ordered_;
  uint64_t may_fail_ = 0, undone_ = 0;
  history::History history_;
  history::TransactionHistory transactions_;
  std::vector<Object> objects_;
  uint64_t hot_ = 1;          // of them, the first: written more often
  uint64_t hot_percent_ = 0;  // of all
  std::vector<std::pair<history::KeyId, std::string>> lists_;
  Value next_value_ = 1;
  uint64_t stir_percent_ = 0, transaction_percent_ = 0, read_percent_ = 0, large_percent_ = 0;
  uint64_t script_percent_ = 0, list_percent_ = 0;
  std::map<uint32_t, Connection> connections_;  // by client
  uint64_t scripts_ = 0;
  bool library_missing_ = true;  // on some shard, as far as clients know
  MarkCounts marks_;
  uint64_t acknowledged_ = 0, refused_ = 0, device_full_ = 0;
  bool undecided_ = false;
};

}  // namespace holdfast
