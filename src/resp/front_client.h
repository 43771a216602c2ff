// FrontClient: a client as the Front (front.h) knows it: who it is, what it has set, and what it
// wants to be told. Servers and gateways derive from it, and differ only in where a command goes.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "resp/client_conn.h"
#include "resp/client_line.h"
#include "resp/command.h"
#include "resp/pubsub/pubsub.h"

namespace holdfast {

class AclUser;
class Call;
class Front;

// The name that a gateway gives its connections, and by which it logs in as itself.
constexpr std::string_view kGatewayName = "holdfast-gateway";

// A gateway answers such a command itself, so it is the one to count it and to show it to MONITOR.
// What it sends to a node of this kind is its own business.
inline bool is_of_front(const Command& command) {
  const CommandSpec& spec = command.spec;
  return (spec.categories & kCatConnection) != 0 || command.has(kWhileSubscribed) ||
         (spec.handler.on_client != nullptr && (spec.categories & kCatTransaction) == 0) ||
         spec.name == "info" || command.full_name.starts_with("gateway|");
}

// CLIENT TRACKING's options of one session.
struct ClientTracking {
  uint64_t redirect = 0;  // the client that gets the invalidations; 0: this one
  bool broadcast = false;
  bool opt_in = false;
  bool opt_out = false;
  bool no_loop = false;
  bool pushes = false;           // A gateway gets RESP3 pushes even in RESP2, and passes them on.
  bool caching = false;          // CLIENT CACHING was given for the next command
  bool redirect_broken = false;  // the other client is gone
  std::set<std::string, std::less<>> prefixes;  // of a broadcast
};

class FrontClient : public ClientConn {
 public:
  FrontClient(Front& its_front, Clients& all, uint64_t id, std::unique_ptr<Conn> conn)
      : ClientConn(all, id, std::move(conn)), front(its_front) {}

  Front& front;
  AclUser* user = nullptr;  // set by Access, before the first command
  bool authenticated = false;
  bool monitor = false;
  bool in_multi = false;                         // from MULTI until EXEC has run
  bool multi_refused = false;                    // a command was not queued, so EXEC will run none
  std::unique_ptr<Subscriptions> subscriptions;  // null: none. Changed by PubSub only
  std::unique_ptr<ClientTracking> tracking;      // null: off. Made and ended by Tracking only

  bool subscribed() const { return subscriptions != nullptr; }
  size_t subscription_count(SubscriptionKind kind) const {
    return subscribed() ? subscriptions->count(kind) : 0;
  }
  ClientClass client_class() const override {
    return subscribed() ? ClientClass::kPubSub : ClientClass::kNormal;
  }
  bool queues(const Command& command) const { return in_multi && !command.has(kNotQueued); }

  // CLIENT REPLY, for the current command. `ran`: null if it was refused. SUBSCRIBE and its kin
  // answer with pushes, which are always wanted.
  bool wants_reply(const Command* ran = nullptr) const {
    return settings.reply_mode == ReplyMode::kOn || (ran != nullptr && ran->answers_with_pushes());
  }
  // Ends what holds for one command, even a refused one: CLIENT REPLY SKIP and CLIENT CACHING.
  void end_command(const Command* command) {
    ReplyMode& mode = settings.reply_mode;
    if (mode == ReplyMode::kSkip) mode = ReplyMode::kOn;
    if (mode == ReplyMode::kSkipNext) mode = ReplyMode::kSkip;
    if (tracking == nullptr || in_multi) return;
    if (command == nullptr || !command->full_name.starts_with("client|")) tracking->caching = false;
  }

  // --- what servers and gateways each do in their own way ---
  // Answers a command that does not run with the text that Front::note_refusal() makes of `reason`.
  virtual void refuse(const Command* command, std::string_view reason) = 0;
  // False: the call has been answered with an error, or is going to run again.
  virtual bool log_in(Call& call, std::string_view name, std::string_view password) = 0;
  // Drops what is queued and watched, and clears `in_multi` and `multi_refused`.
  virtual void discard_transaction() = 0;
  // RESET: forgets what the Front does not know of.
  virtual void reset() = 0;
  virtual void pause_ended() = 0;
  virtual void lose_user() { close_now("its user was deleted or changed"); }
  // Whether invalidations can be redirected to the client with that id.
  virtual bool can_redirect_to(uint64_t other) const { return clients().find(other) != nullptr; }
  // The database in which a command would run that is sent or queued now.
  virtual int next_database() const = 0;
  // The client is a gateway, or says so. It may then use all databases of a cluster, and its
  // scripts mean the whole cluster by FLUSHALL, KEYS and the like.
  bool is_gateway() const { return is_stream || settings.name == kGatewayName; }
  // The command sets up a new stream, so nothing may keep it waiting.
  bool is_greeting(const Command& command) const {
    return is_stream && origin == nullptr && command.full_name == "select";
  }
  // Whether a SELECT is a gateway's own, which may name a database that the user has no right to.
  virtual bool follows_its_client() const { return false; }
  // Whether HELLO is answered without a login.
  virtual bool greets_strangers() const { return false; }
  struct Greeting {
    std::string_view mode = "standalone", role = "master";  // A Sentinel has no role.
  };
  virtual Greeting greeting() const = 0;  // for HELLO

 protected:
  // All of facts() but the queue and the memory. `spoiled`: a watched key has changed.
  ClientFacts common_facts(bool blocked, bool spoiled) const;
};

}  // namespace holdfast
