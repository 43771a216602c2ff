// RedisSource: keeps a server a replica of the Redis that its log says it follows (REPLICAOF).
//
// The log decides, so it goes on after a restart, and at whichever member of a group is primary.
// A session carries the stream out as it comes (SourceConn); other clients may read. What has
// expired is absent to them, and erased when the source says so.
//
// A new copy replaces data only when it is whole (IncomingCopy), and when that data has been set
// aside. A source that has come back without most of the data is followed no more. If the source is
// a member of a group and is lost, another member is followed. A member that is not the primary
// refers this server to the one that is, because only that can hand over.
//
// Threads: the reactor's. Outlives the server's sessions.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "base/net/net.h"
#include "base/problem.h"
#include "base/reactor/reactor.h"
#include "options/options.h"
#include "replica/set_aside.h"
#include "replica/shards.h"
#include "resp/clients.h"
#include "resp/command.h"
#include "server/server_hooks.h"
#include "server/sync/incoming_copy.h"
#include "server/sync/source_conn.h"
#include "server/sync/source_watch.h"

namespace holdfast {

// What a server lends to it. All of it outlives it.
struct RedisSourceHost {
  Reactor& reactor;
  Net& net;
  const Options& options;
  const ServerHooks& hooks;
  Shards& shards;
  Clients& clients;
  // A session that carries out what comes from there.
  std::function<ClientConn&(std::unique_ptr<Conn> conn, std::shared_ptr<SourceStream> stream)>
      carry_out;
  std::function<void()> leads_again;  // who was to take over from it has not
  // Whether a lineage (see SourceWatch) names this server, its group or one of its streams.
  std::function<bool(std::string_view lineage)> is_named_in;
};

class RedisSource {
 public:
  explicit RedisSource(RedisSourceHost host);

  // Does what the log says now. To be called when it may say something new.
  // `behind`: see SourceStream.
  void look(std::string behind = {});
  bool follows() const { return stream_ != nullptr; }
  // What is here is a part of a copy.
  bool copies() const { return follows() && stream_->at.partial(); }
  // The log says so, also at a member of the group that is not its primary.
  bool has_part_of_copy() const;
  // Reads must fail while the source is gone. Of a group, only the primary knows when that is.
  bool refuses_stale_data() const;
  // A copy is on its way, whether or not the old data is still here.
  bool syncs() const;
  // The whole of that copy is on this server's disk, and needs only to be loaded.
  bool has_whole_copy() const { return incoming_.whole(); }
  const SourceStream& stream() const { return *stream_; }  // REQUIRES: follows()
  bool connected() const;
  int64_t silent_s() const { return client() == nullptr ? -1 : silent_s_; }
  int64_t lag_s() const { return watch_ ? watch_->lag_s() : -1; }  // -1: unknown
  // Where the data here came from (see SourceWatch); empty if it is this server's own.
  std::string lineage() const;
  std::vector<Problem> problems() const;
  std::vector<std::string> notes() const;
  // Whether the data here is set aside before a copy replaces it.
  bool sets_aside() const {
    return host_.hooks.set_aside != nullptr && host_.options.data_set_aside_s > 0;
  }
  // That session carries the stream out, and is no client that imports.
  bool is_stream(const SourceStream* of) const { return follows() && of == stream_.get(); }
  // Logs that this server follows `whom`, which is asked to take over once that is committed.
  void give_lead_to(Followed whom);
  // Why a command may not run while this server follows; empty if it may. `from`: null for a
  // client.
  std::string refusal(const SourceStream* from, const Command& command, uint32_t flags) const;
  // A command has failed. If the followed server has carried it out, the data now differ from its.
  // If memory or the device was the reason, the stream ends with this request, for a new copy.
  void failed(SourceStream* from, const Command* command, std::string_view error,
              std::span<const std::string_view> args);
  // A command cannot be carried out now: it comes again, with a new connection.
  void go_back();

  // An operator's FLUSHALL has given up the part of a copy, and with it the data that it replaced.
  void give_up_part(Shard& shard);

  // What the stream says of itself (REPLCONF), and its newest command, whose entry this goes into.
  void copy_begins(Shard& shard);
  void copy_ends(Shard& shard, std::string_view master_id, uint64_t offset);
  void continues(Shard& shard, std::string_view master_id);
  void referred(Shard& shard, std::string_view primary, std::string_view behind);
  void carried_out(Shard& shard, int db);
  // The source wants to know how far this server is: told once that is committed.
  void tell_soon();
  void committed();

 private:
  static constexpr int64_t kTickMs = 1000;
  static constexpr int64_t kTellMs = 20;  // it may wait for that, with all its writes
  static constexpr int64_t kSilenceS = 60;
  static constexpr int64_t kLongestWaitS = 60;
  static constexpr int64_t kGoneS = 3;      // without an answer, before that is a problem
  static constexpr int64_t kLostS = 5;      // before another member is looked for
  static constexpr int64_t kMostLagS = 10;  // before that is a problem

  // After the second failure that needs a new copy, the wait begins at the first of these and
  // doubles. A stream that lasts as long as the second one makes the failures forgotten.
  static constexpr int64_t kFirstCopyWaitS = 30, kLongestCopyWaitS = 3600;

  // The commands that have failed lately, each of which has cost the source a full copy.
  struct Failures {
    uint64_t count = 0;
    bool of_memory = false;     // the newest; otherwise a value could not be read
    uint64_t memory_limit = 0;  // at that time
    int64_t wait_s = 0;         // that is left before the source is asked again
    int64_t quiet_s = 0;        // for which the stream has been carried out since
  };

  void tick();
  bool waits_for_copy();
  std::string failures_text() const;
  void go_on();
  void copy_anew(Shard& shard);
  void lead_again();
  Followed logged() const;
  void read_log();
  bool may_decide() const { return host_.shards.only()->accepts_writes(); }
  void decide(Followed whom, uint64_t last, std::string_view what);
  void connect();
  Target target_at(const std::string& host, uint16_t port) const;
  void watch();
  bool is_silent(int64_t seconds) const;
  void look_for_another_member();
  std::string link_problem() const;
  void stop();
  ClientConn* client() const;
  void send(std::string_view text);

  // These are in judge_copy.cc.
  bool has_data() const;
  bool refuse_circle();
  void judge_copy(int64_t after_ms);
  bool halt_if_data_is_lost();
  void set_old_data_aside();
  void remove_spent_copy();

  const RedisSourceHost host_;
  std::shared_ptr<SourceStream> stream_;
  IncomingCopy incoming_;
  std::shared_ptr<SetAside::Job> setting_aside_;
  std::optional<SourceWatch> watch_;    // of the source
  std::optional<SourceWatch> scout_;    // of another member of its group, while it is lost
  std::optional<SourceWatch> primary_;  // of the member that the source refers to
  size_t scouted_ = 0;                  // members that were tried
  uint64_t client_ = 0;                 // the session's id
  // It is to take over, and is asked to when this entry, which says so, is committed; 0: it was.
  Seq asks_behind_ = 0;
  int64_t silent_s_ = 0;
  int64_t waits_s_ = 0, waited_s_ = 0;  // before it is asked again: longer each time that it fails
  Failures failures_;
  bool tells_ = false, tells_again_ = false, tells_later_ = false;
  uint64_t told_offset_ = 0;
  Seq told_behind_ = 0;
  Lifetime lifetime_;
};

}  // namespace holdfast
