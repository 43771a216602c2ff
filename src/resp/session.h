// Session: one client of a server: how its requests run.
//
// Requests are parsed in batches, the tables are asked to be fetched into the cache for all of a
// batch's keys, then the commands run one by one.
//
// A session that must wait (WAIT, CLIENT PAUSE, a blocking command) is blocked: its further input
// stays unparsed until it is unblocked.
//
// Threads: the reactor's only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/reactor.h"
#include "front/command.h"
#include "front/commit_point.h"
#include "front/front_client.h"
#include "resp/blocked_keys.h"
#include "resp/route.h"
#include "resp/transaction.h"
#include "store/key.h"
#include "store/outcomes.h"

namespace holdfast {

class Follower;
class Server;
struct SourceStream;

// kSave: a checkpoint or the end of the server. kValues: values that are on the device only.
// kLease: a primary that is not sure to be one.
// kLog: the log, which is too far behind for more. kMemory: memory to be freed. kRoom: the same,
// for values that are to be read. kKeys: keys that have what a command waits for. kMap: a newer map
// of the cluster. kTrace: the commit of what is traced. kMove: whose the slot is from now on, or
// who leads. kDevice: records of a WAL device.
enum class BlockReason : uint8_t {
  kNone,
  kWait,
  kPause,
  kLease,
  kSleep,
  kSave,
  kValues,
  kLog,
  kMemory,
  kRoom,
  kKeys,
  kMap,
  kTrace,
  kMove,
  kDevice
};

// As ClientSettings, but for what only a server has.
struct SessionState {
  int db = 0;                  // logical number
  bool reads_backups = false;  // READONLY
};

// One request of a batch, its arguments being in Batch::args.
struct ParsedRequest {
  const Command* command = nullptr;  // null: unknown
  size_t first_arg = 0;
  size_t argc = 0;
  size_t end = 0;  // offset behind the request
  KeyRef key;
  uint32_t key_index = 0;     // 0: no key was hashed ahead
  bool traced = false;        // TRACE was in front of it
  bool same_command = false;  // as the request before it
  bool same_key = false;      // likewise
};

// Requests parsed ahead. One for the whole server: a batch is parsed and run without a break.
struct Batch {
  std::vector<std::string_view> args;
  std::vector<ParsedRequest> requests;
};

class Session final : public FrontClient {
 public:
  Session(Server& server, uint64_t id, std::unique_ptr<Conn> conn);
  ~Session() override;

  SessionState state;
  // When the request that runs was read, though it may have waited since: Clock::mono_ns().
  int64_t received_ns() const { return received_ns_; }
  // Not null: no client, but the stream of the Redis that is followed (redis_source.h).
  std::shared_ptr<SourceStream> source;
  // Not null: it is of a server that follows this one, or wants to.
  std::shared_ptr<Follower> follower;
  // Of the next write (TAG).
  WriteTag tag;
  // Of the next command on all keys (WITHIN); null: it is about all slots that are served here.
  std::unique_ptr<const std::vector<SlotRange>> within;
  Dependency depends_on;  // the newest changes that any command of this session wrote or saw

  ClientClass client_class() const override {
    if (follower != nullptr) return ClientClass::kReplica;
    return subscribed() ? ClientClass::kPubSub : ClientClass::kNormal;
  }
  ClientFacts facts() const override;
  // Rough bytes that this session costs.
  size_t memory() const;

  // MULTI and WATCH. Made when it is first asked for: most sessions have none.
  bool has_transaction() const { return transaction_ != nullptr; }
  Transaction& transaction() {
    if (transaction_ == nullptr) transaction_ = std::make_unique<Transaction>();
    return *transaction_;
  }
  const Transaction& transaction() const { return *transaction_; }  // REQUIRES: has_transaction()
  bool in_multi() const { return has_transaction() && transaction_->open(); }
  // Flags of the command; of EXEC with those of all that it will run.
  uint32_t effective_flags(const Command& command) const;
  // READONLY. Only a primary tells of changes, so a client that caches must ask there.
  bool reads_backups() const { return state.reads_backups && tracking == nullptr; }

  // CLIENT REPLY. A command that answers after its handler has returned asks before.
  bool wants_reply() const { return settings.reply_mode == ReplyMode::kOn; }

  // --- blocking ---
  bool blocked() const { return block_reason_ != BlockReason::kNone; }
  BlockReason block_reason() const { return block_reason_; }
  bool has_block_timeout() const { return block_timer_ != 0; }
  // As the client asked for: WAIT, BLPOP, ... It can be unblocked by another.
  bool waits_by_command() const {
    return block_reason_ == BlockReason::kWait || block_reason_ == BlockReason::kKeys ||
           block_reason_ == BlockReason::kMap || block_reason_ == BlockReason::kDevice;
  }
  // As INFO counts it.
  bool shown_as_blocked() const {
    return waits_by_command() || block_reason_ == BlockReason::kPause;
  }
  // Stops parsing until unblock(). After `timeout_ms` (<= 0: never) `on_timeout` runs, which writes
  // the reply; the session is then unblocked.
  void block(BlockReason reason, int64_t timeout_ms, std::function<void()> on_timeout);
  // The input that arrived meanwhile is run later in this turn or in the next.
  void unblock();
  // Runs on_timeout now, or replies the error if there is one. False if it is not blocked.
  bool end_block(std::string_view error);

  // Blocks until one of the keys has what is awaited; then the command runs again with `args`.
  // `shard`: that has the keys; `slot`: theirs, in a cluster.
  void wait_for_keys(const Command& command, Shard& shard, int slot,
                     std::span<const std::string_view> args, std::span<const std::string_view> keys,
                     int64_t timeout_ms, const AwaitedKeys& awaited);
  // Null when it does not wait for keys.
  KeyWait* key_wait() const { return key_wait_.get(); }

  // Requests that came together keep their order: those behind one that was refused because its
  // slot was not served are refused too, though the slot may be served by now.
  void slot_refused(int slot) { refused_slots_.push_back(slot); }
  // The blocked request counts as refused however its wait ends, unless this is set to none again.
  void refuse_when_unblocked(std::optional<int> slot) { blocked_slot_ = slot; }
  bool refuses_slot(int slot) const {
    return !refused_slots_.empty() &&
           std::ranges::find(refused_slots_, slot) != refused_slots_.end();
  }

  // What has come so far, `bytes` of it, may read that shard without a lease.
  void read_confirmed(const Shard& shard, size_t bytes);
  // So the requests before that place of the buffer may read it.
  bool is_confirmed(const Shard& shard, size_t end) const {
    return end <= confirmed_bytes_ && std::ranges::find(confirmed_, &shard) != confirmed_.end();
  }
  // One of the values that the next request waits for has been read.
  void value_arrived();

  void close_now(std::string_view reason) override;

 private:
  size_t process(std::string_view input) override;
  bool may_run() const override { return !closing() && !blocked(); }
  bool has_room() const override;
  bool answered() const override { return !blocked() && !resume_pending(); }
  bool waits_for_others() const override { return waits_by_command() || subscribed() || monitor; }
  bool is_idle() const override {
    return !blocked() && !monitor && !subscribed() && source == nullptr && follower == nullptr;
  }
  size_t run_requests(std::string_view input);
  BlockReason reason_to_wait(size_t request, const Route& route, int64_t now_ms);
  size_t fetch_values(size_t request);
  std::span<const std::string_view> args_of(const ParsedRequest& parsed) const;
  bool parse_batch(std::string_view input, size_t* offset);
  void prefetch_batch();
  template <typename KeyspaceOf>
  void prefetch_keys(const KeyspaceOf& keyspace_of);
  void resolve(ParsedRequest& parsed, const ParsedRequest* before);
  void protocol_error();
  void forget_key_wait();

  Server& server_;
  std::unique_ptr<Transaction> transaction_;

  BlockReason block_reason_ = BlockReason::kNone;
  TimerId block_timer_ = 0;
  std::function<void()> on_block_timeout_;

  std::unique_ptr<KeyWait> key_wait_;
  std::vector<int> refused_slots_;   // of the input that is being run
  std::optional<int> blocked_slot_;  // see refuse_when_unblocked()

  int64_t received_ns_ = 0;
  int64_t waits_since_ns_ = 0;           // the first request of the buffer; 0: it does not wait
  std::vector<const Shard*> confirmed_;  // see read_confirmed()
  size_t confirmed_bytes_ = 0;           // of the buffer
  size_t values_awaited_ = 0;
  bool values_arrived_ = false;  // the next request runs in any case
  bool of_gateway_ = false;      // it numbers writes
  int moves_awaited_ = 0;        // looks at who serves the next request, in vain
};

}  // namespace holdfast
