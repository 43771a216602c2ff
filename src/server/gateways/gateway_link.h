// GatewayLink: the part of a session whose client is a gateway.
//
// A gateway numbers its writes (TAG). Each is carried out once, however often it comes, and is
// answered as it was the first time (store/outcomes.h).
//
// A *shared* link carries the commands of many clients (GATEWAY FOR). A command that would wait
// there for a value, a lock or a search is *turned away*, and the gateway sends it on another
// connection. Its client's later commands may be on their way already. They are turned away too, so
// that they keep their order, until the gateway says that all have come.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_set>

#include "server/context.h"
#include "server/gateways/refused_writes.h"

namespace holdfast {

class GatewayLink {
 public:
  // A machine that vanishes closes no connection, so both ends probe. Its node may return at a new
  // address, and the blocked clients of its gateway would go on taking jobs.
  static constexpr int kKeepaliveS = 3;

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
  static std::string watcher_name(const WriteTag& number);
  // The reply is that of a command that has run, so the gateway must pass it on (G5).
  void mark_as_run(uint64_t reply_start, bool is_stored = false);

  bool is_shared() const { return is_shared_; }
  // The commands from now on are that client's. 0: each is the only one of its client.
  void enter(uint64_t client) {
    is_shared_ = true;
    client_ = client;
  }
  void resume(uint64_t client) {
    is_shared_ = true;
    away_.erase(client);
  }
  bool turns_away() const { return !away_.empty() && away_.contains(client_); }
  // The session's request has not run, and does not count as refused.
  void turn_away();

  RefusedWrites refused;
  bool reads_replicas = false;  // GATEWAY READS

 private:
  bool answer_again(CommandContext& context, const Route& route, const WriteTag& number);
  bool may_answer_reread(Shard& shard, const WriteTag& number, uint64_t reply_start) const;

  Session& session_;
  Server& server_;
  bool is_shared_ = false;
  uint64_t client_ = 0;
  std::unordered_set<uint64_t> away_;
};

}  // namespace holdfast
