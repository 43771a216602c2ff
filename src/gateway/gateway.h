// Gateway: one endpoint through which plain Redis clients use a whole cluster. It holds no data and
// touches no disk.
//
// A client's command goes, as it came, to the node that serves its key; the answer goes back as it
// came. Each turn: sessions read and send, backends read and answer; at the turn's end each backend
// with new commands is written once, then each session with new answers.
//
// Bounds: resp.max_clients; a client's unread answers (resp.output_limits); commands of a client
// that are not answered; bytes waiting for a node (gateway.queue_bytes), above which its clients
// are not read. Threads: the reactor's only.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "base/net/net.h"
#include "base/problem.h"
#include "base/process.h"
#include "base/random.h"
#include "base/reactor/reactor.h"
#include "gateway/command_plan.h"
#include "gateway/known_scripts.h"
#include "gateway/nodes/nodes.h"
#include "gateway/other_gateways.h"
#include "gateway/pause_keeper.h"
#include "gateway/sentinel.h"
#include "gateway/session/session.h"
#include "options/options.h"
#include "resp/front.h"
#include "server/all_commands.h"
#include "server/metrics/metrics.h"

namespace holdfast {

class JointReads;
class Server;

struct GatewayHooks {
  // The primary of a shard cannot be reached, broke its connection, or does not answer.
  std::function<void(ShardId, NodeId)> on_suspect;
  std::function<Status(const TlsOptions&)> change_tls;  // goes over to these, or says why not
  std::function<CertificateLife()> certificate;
  std::function<uint64_t()> memory_used;
  std::function<ProcessUsage()> process_usage;
  ProcessFacts process;
  // For a gateway of a server of several processes: that server's options, and how to stop it.
  const Options* whole_server = nullptr;
  std::function<void()> shutdown = {};
  // A gateway that runs alone starts anew, for the deployment with that identity.
  std::function<void(Identity)> accept = {};
};

class Gateway {
 public:
  // All references outlive the gateway.
  Gateway(Reactor& reactor, Net& net, Random& random, Options& options, GatewayHooks hooks);
  ~Gateway();
  Gateway(const Gateway&) = delete;
  Gateway& operator=(const Gateway&) = delete;

  // Opens the listeners of these options; the first failure is returned with its address.
  Status listen(const Options& where);
  Status listen() { return listen(options_); }
  std::vector<Address> addresses() const { return front_.clients().addresses(); }
  // Stops accepting and reading; what is on its way is still answered. Clients that follow a
  // Sentinel are first given a moment to move.
  void stop_serving();
  // Nothing is on its way any more.
  bool drained() const;

  // Why commands of clients cannot be carried out; empty: they can. Connects to nodes, if it has
  // not yet.
  std::string why_not_ready();
  void add_metrics(MetricSheet& t);
  // Adds the section Gateway only. `answering`: how many nodes answered INFO.
  void add_own_section(MetricSheet& t, size_t answering = 0);

  // See Nodes for these two.
  void set_map(ClusterMap map, bool unsharded = false) {
    nodes_.set_map(std::move(map), unsharded);
  }
  void is_busy(const std::string& address) { nodes_.is_busy(address); }
  // The node around this gateway is in a long script, so the reactor does not turn. Clients are
  // read from within that script, and those that ask about it get the node's answer. The others
  // wait.
  using BusyNode =
      std::function<void(std::string_view user, const Command&, CommandArgs, ReplyWriter&)>;
  void serve_while_busy(const BusyNode& node);
  // Takes back the replies to direct requests, because the own node may never commit them.
  void take_back();
  // Takes over users and settings, unless it has newer ones; see SharedKeeper::Hooks.
  void adopt(const SharedState& state, bool catching_up);

  // --- for sessions ---
  Nodes& nodes() { return nodes_; }
  Topology& topology() { return nodes_.topology; }
  BackendContext& context() { return nodes_.context; }
  Front& front() { return front_; }
  Clock& clock() { return nodes_.clock(); }
  Options& options() { return options_; }
  const Options& shown_options() const { return whole_server_ ? *whole_server_ : options_; }
  OtherGateways& others() { return others_; }
  Sentinel& sentinel() { return sentinel_; }
  PauseKeeper& pause_keeper() { return pause_keeper_; }
  KnownScripts& scripts() { return scripts_; }
  const GatewayHooks& hooks() const { return hooks_; }
  Random& random() { return random_; }
  const CommandTable& commands() const { return commands_; }
  const CommandPlans& plans() const { return plans_; }
  const std::string& run_id() const { return run_id_; }
  Clients& clients() { return front_.clients(); }
  auto sessions() const { return front_.clients().all_as<GatewaySession>(); }
  GatewaySession* session(uint64_t id) const {
    return static_cast<GatewaySession*>(front_.clients().find(id));
  }
  std::vector<std::string_view>& args() { return args_; }  // a buffer for one command at a time

  // Without coordinators or a node around it, a gateway gets the shared users from its hub.
  bool knows_users() const {
    return nodes_.map_is_told() || options_.gateway_seeds.empty() || !nodes_.are_holdfast() ||
           others_.settled();
  }
  // No command has to wait for a map or for the users.
  bool is_ready() const { return is_ready_ && busy_node == nullptr; }
  const BusyNode* busy_node = nullptr;      // only within serve_while_busy()
  Server* own_node = nullptr;               // around this gateway, while there is one
  bool has_own_settings = false;            // that CONFIG SET has changed
  int highest_database = 0;                 // that a node has let the gateway's own user select
  std::shared_ptr<JointReads> joint_reads;  // null before the first

  // Without cluster.secret, a gateway is not told the shared key, and its own login ends when that
  // user's password is changed. So it goes on with the passwords that clients have shown to be
  // valid. It keeps several, because it cannot know which will outlast a rotation.
  void learn_password(std::string_view user, std::string_view password);
  void retry_later(GatewaySession& session);
  // When a map, the users or a subscription has come, and within 100 ms in any case.
  void release_later(const GatewaySession& session) { held_.push_back(session.id()); }
  void begin_subscribing(const GatewaySession& session) { subscribing_.insert(session.id()); }
  void end_subscribing(const GatewaySession& session);
  // Whether Subscriber::is_about_to_hear() holds for any client.
  bool is_about_to_hear(std::optional<std::string_view> channel, MonoTime by);
  // Runs `task` unless this gateway is gone by then.
  void post(Task task);
  void run_after(Duration delay, Task task);

  // The text of INFO, with what the nodes and the other gateways have answered.
  std::string info_text(const GatewaySession& asker, const std::vector<std::string>& sections,
                        std::span<const std::string_view> answers,
                        std::span<const std::string> of_gateways);
  std::function<void(std::string* info)> edit_info;  // has the last word on that text; may be empty
  double ops_per_second() const { return front_.clients().stats.ops_per_second; }

 private:
  static constexpr Duration kTick = 100ms;
  static constexpr Duration kRetryTime = 10ms;

  Nodes::Hooks node_hooks();
  OtherGateways::Hooks other_hooks();
  Sentinel::Hooks sentinel_hooks();
  Address own_address();
  std::vector<Problem> own_problems();
  void add_sections(MetricSheet& t, std::span<const std::string_view> answers,
                    const GatewaySession* asker = nullptr);
  void answer_question(CommandArgs words, const OtherGateways::Reply& reply);
  std::string own_info(std::vector<std::string_view> sections);
  void look_for_others();
  void trim_scripts();
  void turn_end();
  void every_100ms();
  void release_held();
  void retry_waiting(bool all);
  void retry_soon(bool all);
  void retry_in_a_while();

  Options& options_;
  Random& random_;
  GatewayHooks hooks_;
  const CommandTable& commands_ = all_commands();
  CommandPlans plans_{commands_};
  const int64_t start_wall_ms_;
  const uint64_t drawn_;  // as the log of a node shows it
  const std::string run_id_;
  Nodes nodes_;
  Front front_;
  OtherGateways others_;
  PauseKeeper pause_keeper_{front_, nodes_, others_};
  Sentinel sentinel_;
  KnownScripts scripts_;
  std::optional<Options> whole_server_;

  std::vector<std::string_view> args_;
  std::string password_;    // of the user "default", as the front knows it
  std::string reached_at_;  // its host for clients, as far as it was known last
  bool is_ready_ = false, is_stopping_ = false;
  std::vector<uint64_t> retrying_, held_;  // clients
  std::set<uint64_t> subscribing_;
  bool retry_timer_set_ = false, probe_posted_ = false;
  bool retry_posted_ = false, retries_all_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
