// Session: one client of a server: when its requests run, and when their replies may leave. What is
// special about a gateway is in its GatewayLink, and about a source in its SourceStream.
//
// Requests are parsed in batches, the tables are asked to be fetched into the cache for all of a
// batch's keys, then the requests take their steps one by one (request/run.cc).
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

#include "base/reactor/reactor.h"
#include "resp/command.h"
#include "resp/commit_point.h"
#include "resp/front_client.h"
#include "server/admission.h"
#include "server/batch.h"
#include "server/cross_shard/obstacles.h"
#include "server/executor.h"
#include "server/route.h"
#include "server/transaction.h"
#include "store/key.h"
#include "store/outcomes.h"

namespace holdfast {

class Follower;
class GatewayLink;
class Guest;
class RequestGroup;
class Server;

class Session final : public FrontClient, public CallOrigin {
 public:
  Session(Server& server, uint64_t id, std::unique_ptr<Conn> conn);
  ~Session() override;

  // Not null: it is of a server that follows this one, or wants to.
  std::shared_ptr<Follower> follower;
  // Numbers the next request by the arguments of TAG or BEFORE. Wrong ones close the client.
  void take_tag(std::span<const std::string_view> args);
  std::shared_ptr<GatewayLink> gateway;  // null: the client is none
  Dependency depends_on;  // the newest changes that any command of this session wrote or saw

  ClientClass client_class() const override {
    return follower != nullptr ? ClientClass::kReplica : FrontClient::client_class();
  }
  size_t query_buffer_limit() const override;
  ClientFacts facts() const override;
  void refuse(const Command* command, std::string_view reason) override;
  bool log_in(Call& call, std::string_view name, std::string_view password) override;
  // The reply from `start` on waits until all that the call has observed is committed.
  void finish_reply(const CommandContext& context, uint64_t start);
  void discard_transaction() override;
  void reset() override;
  void lose_user() override;
  void pause_ended() override {
    if (block_reason_ == BlockReason::kPause) unblock();
  }
  Greeting greeting() const override;
  int next_database() const override;
  bool follows_its_client() const override;
  // Rough bytes that this session costs.
  size_t memory() const { return sizeof(*this) + buffer_memory() + state_memory(); }
  size_t state_memory() const override;
  bool carries_others() const override { return source != nullptr; }

  // MULTI and WATCH. Made when it is first asked for: most sessions have none.
  bool has_transaction() const { return transaction_ != nullptr; }
  Transaction& transaction() {
    if (transaction_ == nullptr) transaction_ = std::make_unique<Transaction>();
    return *transaction_;
  }
  // Flags of the command; of EXEC with those of all that it will run.
  uint32_t effective_flags(const Command& command) const;
  bool of_gateway() const { return gateway != nullptr; }
  bool may_span_shards() const override;
  // READONLY. Only a primary tells of changes, so a client that caches must ask there.
  bool reads_backups() const {
    return settings.reads_backups && tracking == nullptr && !needs_newest();
  }
  // A replica may answer this client's reads, once it has applied the read index.
  bool needs_newest() const;

  // --- blocking ---
  bool blocked() const { return block_reason_ != BlockReason::kNone; }
  BlockReason block_reason() const { return block_reason_; }
  bool has_block_timeout() const { return block_timer_ != 0; }
  // As the client asked for: WAIT, BLPOP, ... It can be unblocked by another.
  bool waits_by_command() const { return block_reason_ >= BlockReason::kKeys; }
  // As INFO counts it.
  bool shown_as_blocked() const {
    return waits_by_command() || block_reason_ == BlockReason::kPause;
  }
  // Stops parsing until unblock(). After `timeout_ms` (<= 0: never) `on_timeout` writes the reply,
  // and the session is unblocked.
  using Answer = std::function<void(ReplyWriter&)>;
  void block(BlockReason reason, int64_t timeout_ms = 0, Answer on_timeout = {});
  // Blocks likewise, and asks `answered` at the end of each turn until that has replied.
  using Answered = std::function<bool(ReplyWriter&)>;
  void wait_until(BlockReason reason, Answered answered, int64_t timeout_ms = 0,
                  Answer on_timeout = {});
  // Asks it now. False: the session still waits for it.
  bool look();
  // The input that arrived meanwhile is run later in this turn or in the next.
  void unblock();
  // Runs on_timeout now, or replies the error if there is one. False if it is not blocked.
  bool end_block(std::string_view error);

  void wait_for_keys(std::unique_ptr<KeyWait> wait, std::span<const std::string_view> keys,
                     int64_t timeout_ms) override;
  void repeat_call(int64_t after_ms) override;
  std::function<void()> waker() override;
  Preparation& preparation() override;
  // Runs its requests now, if it is blocked for that.
  void go_on(BlockReason reason);
  // The newest entry of the shard that anything of this session has seen.
  Seq rests_on(const Shard& shard) const;
  // Runs the command that waits for keys again, with an entry of its own.
  void run_again(int64_t now_ms);

  // Requests that came together keep their order: those behind one that was refused because its
  // slot was not served are refused too, though the slot may be served by now.
  void slot_refused(int slot) { refused_slots_.push_back(slot); }
  // The blocked request counts as refused however its wait ends, unless this is set to none again.
  void refuse_when_unblocked(std::optional<int> slot) { blocked_slot_ = slot; }
  bool refuses_slot(int slot) const {
    return !refused_slots_.empty() &&
           std::ranges::find(refused_slots_, slot) != refused_slots_.end();
  }

  // Runs a batch of requests that this stream's client has sent to the gateway, as far as they are
  // plain. Returns how many bytes of `input` they took.
  size_t run_for(Guest& guest, std::string_view input);

  // The bytes that the client has sent so far.
  uint64_t input_end() const { return input_used_ + query_buffer_bytes(); }
  // The input up to there may read that shard, although it has no lease or is a replica.
  void read_confirmed(const Shard& shard, uint64_t end);
  // So the requests before that place of the buffer may read it.
  bool is_confirmed(const Shard& shard, size_t end) const;

  void close_now(std::string_view reason) override;
  void prefetch(int pass, std::string_view input) override;
  bool gains_by_prefetch() const override;

 private:
  size_t process(std::string_view input) override;
  bool may_run() const override { return !closing() && !blocked() && !waits_for_readers(); }
  bool has_room() const override;
  bool answered() const override { return !blocked() && !resume_pending(); }
  bool waits_for_others() const override { return waits_by_command() || subscribed() || monitor; }
  void input_waits() override;
  bool is_idle() const override;

  struct Arrival {  // when the input was read
    int64_t wall_ms;
    MonoTime mono;
  };
  struct Verdict {
    BlockReason wait = BlockReason::kNone;
    std::string refusal = {};
    bool goes() const { return wait == BlockReason::kNone && refusal.empty(); }
  };
  enum class Lock : uint8_t { kNone, kAwaited, kOverdue };  // that is in a request's way

  // A client that listens everywhere may subscribe to any shard channel here.
  bool is_listening(const Command* command) const {
    return listens_everywhere && command != nullptr && command->has(kWhileSubscribed);
  }
  // session.cc
  std::span<const std::string_view> args_of(const ParsedRequest& parsed) const;
  bool parse_batch(std::string_view input, size_t* offset);
  void resolve_batch();
  void resolve(ParsedRequest& parsed, const ParsedRequest* before);
  void protocol_error();
  // request/run.cc. `clock_now` is the monotonic time of a call's start, and is set to its end.
  size_t run_requests(std::string_view input, MonoTime* clock_now);
  bool run_request(size_t place, const Arrival& arrival, size_t* used, MonoTime* clock_now);
  Route route_of(const ParsedRequest& parsed);
  bool is_plain(const ParsedRequest& parsed, const Route& route, int64_t now_ms);
  BlockReason take_steps(const ParsedRequest& parsed, size_t place, size_t bytes,
                         const Route& route, int64_t now_ms, MonoTime* clock_now);
  BlockReason prepare(const Command& command, std::span<const std::string_view> args, size_t place,
                      const Route& route);
  void read_ahead(size_t place);
  void wait_for(BlockReason reason);
  // request/admit.cc
  Verdict admit(const Command& command, const ParsedRequest& parsed, const Route& route,
                int64_t now_ms);
  bool is_paused(const Command& command, std::span<const std::string_view> args,
                 const Route& route);
  bool waits_for_move(const Command& command, const Route& route);
  bool may_wait_for_readers() const;
  bool is_held_back(const Route& route) const;
  BlockReason wait_for_room(const Command& command, std::span<const std::string_view> args,
                            const Route& route);
  bool suits_replica(const Command& command, const Route& route) const;
  bool waits_for_read_index(const Command& command, const Route& route, size_t end);
  bool replica_answers(const Command& command, const ParsedRequest& parsed, const Route& route);
  std::string refusal(const Command& command, std::span<const std::string_view> args,
                      const Route& route, const WriteTag& number, Lock lock);
  std::string_view lack_of_room(const Command& command, const Route& route, const WriteTag& number);
  bool may_be_elsewhere(const Command& command, const Route& route, const WriteTag& number) const;
  std::string not_served(const Command& command, std::span<const std::string_view> args,
                         const Route& route, const WriteTag& number);
  // request/apply.cc
  bool goes_into_queue(const Command& command, const WriteTag& number) const;
  void apply(const Command& command, const ParsedRequest& parsed, const Route& route,
             int64_t now_ms, MonoTime* clock_now);
  // Does what apply() does, for a request for which is_plain() holds, and returns its entry or 0.
  // The reply goes to `to`, which is this session or its guest.
  Seq apply_plain(const ParsedRequest& parsed, const Route& route, int64_t now_ms,
                  MonoTime* clock_now, ClientConn& to);
  void run_here(CommandContext& context, const Route& route, bool alone, MonoTime* clock_now);
  std::optional<uint64_t> begin_nesting(const CommandContext& context, const Route& route,
                                        MonoTime now);
  void start_over(const CommandContext& context);
  void record_outcome(CommandContext& context, const Route& route, const WriteTag& number,
                      const ReplyWriter::Mark& start, bool traced);
  void await_confirmation(const CommandContext& context, const Route& route, size_t end,
                          uint64_t start, ClientConn& to);
  void finish_reply(const Command* ran, uint64_t start, const Dependency& rests_on, ClientConn& to);
  void settle_pushes();
  // session_blocking.cc
  void end_waiting();
  void forget_key_wait();
  void key_wait_ends(std::string_view error);
  // cross_shard_commands.cc
  const Transaction* queue_of(const Command& command) const;
  Route widen(Route route, const Command& named, std::span<const std::string_view> args);
  Obstacle obstacle(const Command& command, std::span<const std::string_view> args,
                    const Route& route);
  Lock lock_before(const Command& command, const ParsedRequest& parsed, const Route& route);
  void run_over_shards(CommandContext& context, const Route& route, const WriteTag& number,
                       bool traced, bool rolls_back);
  bool decide_group(RequestGroup& group, const WriteTag& number);
  void take_decision(CrossShardRequest& spanning, const WriteTag& number, bool traced);
  void end_shared_request();
  // traced_commands.cc
  std::string trace_refusal(const Command& command, const Route& route);
  void trace_reply(CommandContext& context, const CommitPoint& wrote, const CallTimes& times,
                   uint64_t start, const AttemptId& transaction = {});

  Server& server_;
  std::unique_ptr<Transaction> transaction_;
  NextKey next_key_;

  BlockReason block_reason_ = BlockReason::kNone;
  TimerId block_timer_ = 0;
  Answer on_block_timeout_;
  Answered answered_;
  bool ends_after_wait_ = false;
  bool wants_late_reply_ = true;  // CLIENT REPLY, as it was for the command that blocked

  std::vector<int> refused_slots_;   // of the input that is being run
  std::optional<int> blocked_slot_;  // see refuse_when_unblocked()
  MonoTime redirects_until_;         // see suits_replica()

  struct Confirmed {
    const Shard* shard;
    Seq applied;   // there at the time; a reload goes back behind it
    uint64_t end;  // as input_end()
  };
  uint64_t input_used_ = 0;
  std::vector<Confirmed> confirmed_;  // see read_confirmed()
  Shard* full_log_ = nullptr;         // that the next request waits for
  int moves_awaited_ = 0;             // looks at who serves the next request, in vain
};

// For the few handlers that block their client, or keep something in its session.
inline Session& session_of(const CommandContext& context) {
  return static_cast<Session&>(context.client);
}

}  // namespace holdfast
