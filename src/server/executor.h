// Executor: runs calls on the shards of this process. It begins and ends their entries, undoes them
// if they fail and that was asked for, and counts and times them.
//
// The Executor knows no session and no socket. Its caller decides whether a call may run, and when
// the reply may leave.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "options/options.h"
#include "replica/shards.h"
#include "resp/command_log.h"
#include "resp/front.h"
#include "resp/latency.h"
#include "server/context.h"
#include "server/metrics/hot_keys.h"
#include "server/metrics/slot_stats.h"
#include "server/rollback.h"
#include "server/router.h"
#include "server/server_hooks.h"

namespace holdfast {

class Admission;
class RedisSource;

// Of one command, by Clock::mono().
struct CallTimes {
  MonoTime received_at = {};
  MonoTime started_at = {};
  MonoTime applied_at = {};
};

class Executor {
 public:
  // All references outlive the executor.
  Executor(Clock& clock, Random& random, const Options& options, Shards& shards, Router& router,
           Front& front, const ServerHooks& hooks, RedisSource& source, const Admission& admission)
      : clock_(clock),
        random_(random),
        options_(options),
        shards_(shards),
        router_(router),
        front_(front),
        hooks_(hooks),
        source_(source),
        admission_(admission) {}

  // A call is begin(), then run() or run_undoable(), then end(). Calls with the same `run`, other
  // than 0, may share an entry (Shard::begin_command).
  void begin(const CommandContext& context, const Route& route, uint64_t run);
  // `clock_now`: monotonic time of the call's start, set to its end.
  void run(CommandContext& context, MonoTime* clock_now);
  // Like run(), but a command that walks into a cold page before it has changed anything, or
  // while it can be undone, starts over, unless its request has done that too often.
  void run_or_meet_pages(CommandContext& context, MonoTime* clock_now);
  // If the reply is an error, nothing has changed. With `cheap_bytes` (Rollback::begin), that
  // holds only if a script was ended for its time, memory has run out, or the request starts over.
  void run_undoable(CommandContext& context, const Route& route, MonoTime* clock_now,
                    uint64_t cheap_bytes);
  // When scripts that begin now are ended, because the node's primaries would be replaced if they
  // went on; 0: never.
  MonoTime end_of_scripts(MonoTime now) const;
  // Notes what the call wrote, for its reply and for its trace, and gives it; of several shards the
  // last.
  CommitPoint end(CommandContext& context, const Route& route, const CallTimes& times);
  // Runs a command of a transaction or a script, checked before: its reply goes to `reply`, its
  // effects into the entry of `outer`. Counted, timed and shown to monitors like any other.
  void run_nested(CommandContext& outer, ReplyWriter& reply, const Command& command,
                  std::span<const std::string_view> args, bool in_script);
  // The error of a write that was cut short in a trial or under rollback since the last call; empty
  // if none was. Such a write may have emitted some of its effects, so its whole request must fail.
  // In a trial, so must one with a read that has run out of memory.
  std::string take_cut_short();
  // Counts a cross-shard request that has been decided.
  void count_over_shards(CommandContext& context);

  const Options& options() const { return options_; }
  Random& random() const { return random_; }
  Shards& shards() const { return shards_; }
  Rollback& rollback() { return rollback_; }
  // What one reply or script may take of the memory that the process has left.
  uint64_t spare_memory() const;
  const Allowance::Spare& spare() const { return spare_; }
  uint64_t startup_memory() const { return hooks_.startup_memory; }
  CommandLogs& logs() { return logs_; }
  void trim_logs();  // to the lengths in the options
  LatencyMonitor& latency() { return latency_; }
  std::string& operands();  // see CommandContext::operands()
  // False while another server decides which keys there are. What has expired is then absent, and
  // is erased when that server says so, or later.
  bool erases_expired() const;
  // Whether the clock may be far ahead, so that keys only seem to have expired (node/timekeeper.h).
  bool doubts_clock() const;
  SlotStats& slot_stats() { return slot_stats_; }
  bool tracks_hot_keys() const { return hot_keys != nullptr && !hot_keys->ended_ms; }
  void every_100ms(int64_t now_ms);

  std::unique_ptr<HotKeys> hot_keys;  // the last session of HOTKEYS, if any
  bool imports = false;               // a client does (CLIENT IMPORT-SOURCE), as of the last look
  std::list<Preparation*> reading;    // the line of requests that read much from the device

 private:
  uint64_t usable_memory() const;
  void prepare_or_run(CommandContext& nested, MonoTime* clock_now);
  [[gnu::cold]] void take_back(CommandContext& context);
  void answer_thrown(CommandContext& context, uint64_t start);
  void record_call(CommandContext& context, const ReplyWriter::Mark& start, Duration took);
  void count_failure(CommandContext& context, const ReplyWriter::Mark& start);
  void count_cost(const CommandContext& context, Duration took, uint64_t reply_bytes);
  void log_call(const CommandContext& context, int64_t took_us, uint64_t reply_bytes);

  Clock& clock_;
  Random& random_;
  const Options& options_;
  Shards& shards_;
  Router& router_;
  Front& front_;
  ServerStats& stats_ = front_.stats();
  const ServerHooks& hooks_;
  RedisSource& source_;
  const Admission& admission_;
  const Allowance::Spare spare_ = [this] { return spare_memory(); };
  Rollback rollback_{front_.pubsub(), front_.relay()};
  CommandLogs logs_;
  LatencyMonitor latency_;
  SlotStats slot_stats_{shards_};
  std::string operands_;
  std::string cut_short_;
};

}  // namespace holdfast
