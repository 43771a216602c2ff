// GatewayLink: the part of a session whose client is a gateway.
//
// A gateway numbers its writes (TAG). Each is carried out once, however often it comes, and is
// answered as it was the first time (store/outcomes.h).
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <string>

#include "server/context.h"
#include "server/gateways/refused_writes.h"

namespace holdfast {

class GatewayLink {
 public:
  GatewayLink(Session& session, Server& server) : session_(session), server_(server) {}
  // Makes the link if there is none. Any user may claim to be a gateway, so that must give no right
  // that the user lacks.
  static GatewayLink& of(Session& session, Server& server);

  // False: the numbered command has run already or waits on another connection, and is dealt with.
  bool is_first_run(CommandContext& context, const Route& route, const WriteTag& number);
  // For a numbered command that has run at one shard. Its reply may be replaced by an error.
  void end_run(CommandContext& context, const Route& route, const WriteTag& number,
               uint64_t reply_start);
  void remember_outcome(CommandContext& context, const Route& route, const WriteTag& number,
                        uint64_t reply_start, bool has_only_read = false);
  void remember_timeout(uint64_t reply_start);
  // Takes back the reply to a batch that has just been decided, and gives it when all its shards
  // have committed their parts (T16).
  void await_settlement(const CommandContext& context, const AttemptId& attempt,
                        uint64_t reply_start);
  static std::string watcher_name(const WriteTag& number);
  // The reply is that of a command that has run, so the gateway must pass it on (G5).
  void mark_as_run(uint64_t reply_start, bool is_stored = false);

  RefusedWrites refused;
  bool reads_replicas = false;  // GATEWAY READS

 private:
  bool answer_again(CommandContext& context, const Route& route, const WriteTag& number);
  bool repeats_unsettled_batch(const Shard& shard, Seq entry) const;
  bool may_answer_reread(Shard& shard, const WriteTag& number, uint64_t reply_start) const;

  Session& session_;
  Server& server_;
};

}  // namespace holdfast
