// GatewaySession: one client of a gateway. It reads the client's requests, checks them, and hands
// each to the part that has to do with it. Each part has its own state and its own rule:
//
//   ReplyQueue         the order of replies (G1)
//   Delivery           sending, and sending again (G2 to G5)
//   OwnLinks           the client's user, watch and tracking, and their connections (G6)
//   Fanouts            requests to several nodes (G7)
//   Forwarder          which node gets a request
//   QueuedTransaction  MULTI and EXEC (G8)
//   Subscriber         subscriptions (G9)
//   Direct             requests that the node of this process runs at once (G10)
//
// A request that cannot go yet stays in the client's buffer, and is read again later. One that
// takes several steps runs as a coroutine (steps.h), and no other runs until it has ended.
//
// Threads: the reactor's. Owned by the Gateway; closing is deferred to the end of the turn.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/budget.h"
#include "base/clock.h"
#include "gateway/other_gateways.h"
#include "gateway/session/direct.h"
#include "gateway/session/queued_transaction.h"
#include "gateway/session/subscriber.h"
#include "gateway/steps.h"

namespace holdfast {

class Gateway;
class WholeCopy;

// Where a client has come in: gateway.port or resp.port, gateway.read_port, or sentinel.port.
enum class GatewayPort : uint8_t { kData, kRead, kSentinel };

// StackExchange.Redis gives no name to a Sentinel, so it is known by its handshake.
struct StackExchangeSigns {
  bool asked_for_masters = false, is_known = false, is_promoted = false;
  bool probes_without_config = false;  // see probes_for_sentinel()
};

// How a question goes to a node. NodeCall explains the fields that it has too.
struct Question {
  std::optional<SlotId> slot = {};  // of the node that is asked; by default it is the hub
  LinkUse use = LinkUse::kCommands;
  bool writes = false;
  bool apart = false;
  bool fails_fast = false;
  int selects = -1;
  uint32_t preludes = 0;
  bool runs_scripts = false;
  std::vector<std::shared_ptr<KnownScript>> scripts = {};
};

class GatewaySession final : public FrontClient, private Delivery::Owner, private OwnLinks::Owner {
 public:
  GatewaySession(Gateway& its_gateway, uint64_t id, std::unique_ptr<Conn> conn);
  ~GatewaySession() override;

  Gateway& gateway;
  Nodes& nodes;
  GatewayPort port;  // kRead can become kData: see stackexchange.cc.
  OwnLinks links{*this, nodes, *this};
  ReplyQueue replies{*this, nodes};
  Delivery delivery{*this, nodes, replies, links, *this};
  Fanouts fanouts;
  Forwarder forwarder{*this, nodes, replies, links, delivery, fanouts};
  QueuedTransaction transaction{*this, nodes, replies, links, delivery, fanouts, forwarder};
  std::unique_ptr<Subscriber> subscriber;  // null while it has no subscription at the nodes
  Direct direct;
  Steps steps;
  Budget budget;

  // --- for handlers ---
  using FrontClient::input_ended;
  using FrontClient::wait_for_itself;
  int protocol() const { return reply.protocol(); }
  bool wants_nearest() const {
    return settings.reads_backups || port == GatewayPort::kRead ||
           nodes.options().gateway_reads_nearest;
  }
  // Runs the handler that servers have for the command, which needs no data.
  void run_here(const ClientRequest& request);
  // Runs it for its effect alone. False: it has failed, and its error is the reply.
  bool apply_here(const ClientRequest& request);
  // Runs a command as if the client had sent it now.
  Async<> run(const std::vector<std::string>& words);
  // Hands the request to its part, as soon as it can go.
  Async<> forward(ClientRequest& request);
  Async<> all_answered();
  // The input behind the request, until the handler first waits. After it has waited, the handler
  // may say that it has answered so many bytes of that too.
  std::string_view input_behind() const { return input_behind_; }
  void take_input(size_t bytes) { steps_bytes_ += bytes; }
  // ask() gives the whole reply of a node, ask_primaries() the merged replies of all primaries, and
  // ask_gateways() the answers of the other gateways.
  Async<std::string> ask(std::string question, Question how);
  Async<std::string> ask_primaries(std::string question, CommandPlan plan);
  Async<OtherGateways::Answers> ask_gateways(std::vector<std::string> question);
  // For a question in the gateway's own name, whatever the client's user may do.
  Question as_gateway() const;
  // Why the nodes do not let this client run the command; empty if they do.
  Async<std::string> denial(ClientRequest& request, bool fails_fast);
  // True if they do. Otherwise the command has been refused.
  Async<bool> permitted(ClientRequest& request);
  void refuse_as_told(const ClientRequest& request, std::string_view error);

  // A login that only a node can check; see log_in().
  struct Login {
    std::string user, password;
    std::string verdict = {};  // the node's reply; empty until it has come
  };
  std::optional<Login> login;
  // The user "default" has to pass the nodes' check too, and its commands go with its own password
  // instead of the gateway's login.
  bool default_is_named = false;
  uint64_t redirects_to = 0;          // a client of another gateway that is known to exist
  bool hears_other_gateways = false;  // It may be sent invalidations from there.
  StackExchangeSigns stackexchange;
  std::set<uint64_t> named_scripts;       // the serials of all that it has named
  std::shared_ptr<WholeCopy> whole_copy;  // null before REPLCONF or SYNC

  // --- for the gateway ---
  ClientFacts facts() const override;
  bool is_answered() const { return delivery.idle() && direct.idle() && !is_recovering_; }
  bool is_blocked() const { return blocks_ && (steps.is_waiting() || !delivery.idle()); }
  bool waits_for_others() const override;
  // CLIENT UNBLOCK. `done` is told in a later turn whether the client was waiting.
  void unblock(bool with_error, const std::function<void(bool)>& done);
  // Sends an invalidation, given in RESP3, that another client has redirected to this one.
  void tell_invalid(std::string_view frame);
  // What its next request has waited for may have come.
  void release();
  void take_back();  // see Gateway
  void every_100ms();
  void topology_changed();
  void hub_changed();
  void users_changed();
  void close_when_answered();
  bool in_retry_list = false;

  void refuse(const Command* command, std::string_view reason) override;
  bool log_in(Call& call, std::string_view name, std::string_view password) override;
  void discard_transaction() override { transaction.discard(); }
  void reset() override;
  void pause_ended() override { release(); }
  Greeting greeting() const override;
  int next_database() const override { return transaction.database(); }
  bool greets_strangers() const override { return nodes.options().sentinel_open; }
  void lose_user() override;
  bool can_redirect_to(uint64_t other) const override;

 private:
  enum class Verdict : uint8_t { kGoes, kLater, kAnswered };

  // session.cc
  size_t process(std::string_view input) override;
  size_t state_memory() const override;
  bool may_run() const override { return is_free() && !resume_pending() && steps.may_go_on(); }
  bool is_free() const { return !closing() && !held_ && !delivery.holds() && !waits_for_readers(); }
  bool has_room() const override;
  bool answered() const override {
    return replies.first() == nullptr && is_answered() && may_run();
  }
  bool keeps_requests() const override { return is_recovering_; }
  void on_released() override;
  bool gains_by_prefetch() const override;
  void prefetch(int pass, std::string_view input) override;
  bool is_idle() const override;
  void input_ends() override;
  void on_all_parts(Fanout& fanout) override { fanouts.on_all_parts(fanout); }
  void on_landed() override;
  void on_behind() override;
  void end_wait() override;
  void on_login_refused() override { ends_ = true; }
  void on_push(std::string_view frame, uint64_t behind) override;
  void on_link_settled() override;
  size_t run_requests(std::string_view input);
  void end_request(size_t bytes);
  Async<> recover();
  void close_if_due();
  // requests.cc
  bool execute(CommandArgs words, std::string_view raw);
  Verdict admit(CommandArgs words, ClientRequest& request);
  const Command* at_own_port(const Command* command, CommandArgs* words, ClientRequest& request);
  bool suits_nearest(const ClientRequest& request) const;
  Verdict admit_unusual(ClientRequest& request);
  Verdict await_map(const ClientRequest& request);
  bool awaits_subscribers(const ClientRequest& request);
  Verdict hold();
  bool is_open_to_strangers(const ClientRequest& request);
  bool needs_permission(const ClientRequest& request) const;
  bool has_handler(const ClientRequest& request);
  Async<> run_in_steps(ClientRequest request);
  bool hand_on(ClientRequest& request);
  void note_done(const ClientRequest& request);

  std::string encoded_;                  // a request that cannot go on as it came
  std::vector<std::string_view> words_;  // of such a request, if they have changed
  std::string_view input_behind_;
  size_t steps_bytes_ = 0;        // of the request in the buffer that runs in steps
  uint64_t generation_ = 0;       // of the topology, when something was sent last
  MonoTime mapless_since_;        // The next request has waited for a map; 0: it has not.
  MonoTime unheard_since_;        // The next request has waited for subscribers; 0: it has not.
  bool held_ = false;             // It waits for release().
  bool blocks_ = false;           // The last request may wait for others.
  bool adds_to_flood_ = false;    // The request at hand publishes to a flooded subscriber.
  bool is_told_invalid_ = false;  // It has been sent an invalidation for another client.
  bool is_recovering_ = false;  // Direct requests were taken back, and not all are sent again yet.
  bool ends_ = false;           // see close_when_answered()
};

}  // namespace holdfast
