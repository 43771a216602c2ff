// Gateway: one endpoint through which plain Redis clients use a whole cluster. It holds no data and
// touches no disk.
//
// A client's command goes, as it came, to the node that serves its key; the answer goes back as it
// came. Each turn: sessions read and send, backends read and answer; at the turn's end each backend
// with new commands is written once, then each session with new answers.
//
// Who serves what: set_map(), which the coordinator's word comes to, or the seeds (gateway.seeds),
// which are asked until the first such map comes.
//
// Bounds: resp.max_clients; a client's unread answers (resp.output_limits); commands of a client
// that are not answered; bytes waiting for a node (gateway.queue_bytes), above which its clients
// are not read. Threads: the reactor's only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "base/net/net.h"
#include "base/process.h"
#include "base/random.h"
#include "base/reactor/reactor.h"
#include "gateway/backend.h"
#include "gateway/command_plan.h"
#include "gateway/cut_nodes.h"
#include "gateway/known_scripts.h"
#include "gateway/map_poller.h"
#include "gateway/other_gateways.h"
#include "gateway/session.h"
#include "gateway/topology.h"
#include "options/options.h"
#include "resp/front.h"
#include "server/all_commands.h"
#include "server/metrics/metrics.h"

namespace holdfast {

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
};

// A client's id has the number of its gateway in these low bits, so no other gateway gives it out.
inline constexpr int kGatewayBits = 20;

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
  // Stops accepting and reading; what is on its way is still answered.
  void stop_serving() { front_.clients().stop(); }
  // Nothing is on its way any more.
  bool drained() const;

  // Why commands of clients cannot be carried out; empty: they can. Connects to nodes, if it has
  // not yet.
  std::string why_not_ready();
  void add_metrics(MetricSheet& t);
  // Adds the section Gateway only. `answering`: how many nodes answered INFO.
  void add_own_section(MetricSheet& t, size_t answering = 0);

  // A map of the coordinator's; the newest revision holds. The seeds are not asked any more.
  // `unsharded`: see Topology.
  void set_map(ClusterMap map, bool unsharded = false);
  // Takes over users and settings, unless it has newer ones; see SharedKeeper::Hooks.
  void adopt(const SharedState& state, bool catching_up);
  // The node at that address computes: it is not silent for being gone.
  void is_busy(const std::string& address);
  const Topology& topology() const { return topology_; }

  // --- for sessions ---
  Topology& topology() { return topology_; }
  BackendContext& context() { return context_; }
  Front& front() { return front_; }
  CallStats& calls() { return front_.stats().calls; }
  Clock& clock() { return context_.reactor.clock(); }
  Options& options() { return options_; }
  const Options& shown_options() const { return whole_server_ ? *whole_server_ : options_; }
  OtherGateways& others() { return *others_; }
  KnownScripts& scripts() { return scripts_; }
  const GatewayHooks& hooks() const { return hooks_; }
  Random& random() { return random_; }
  const CommandTable& commands() const { return commands_; }
  const CommandPlans& plans() const { return plans_; }
  int64_t start_wall_ms() const { return start_wall_ms_; }
  const std::string& run_id() const { return run_id_; }
  Clients& clients() { return front_.clients(); }
  auto sessions() const { return front_.clients().all_as<GatewaySession>(); }
  // Buffers that one command at a time uses.
  std::vector<std::string_view>& args() { return args_; }
  std::vector<FoundKey>& found_keys() { return found_keys_; }
  std::string& scratch() { return scratch_; }
  // Only Holdfast knows TAG and WITHIN. Seeds may be other servers. A gateway without seeds knows
  // its nodes to be Holdfast even before its first map, when commands may already be waiting.
  bool nodes_are_holdfast() const {
    return map_is_told_ || seeds_are_holdfast_ || options_.gateway_seeds.empty();
  }
  // False until the first map shows whether there is one server or a cluster behind this gateway.
  bool knows_shape() const {
    return map_is_told_ || learned_revision_ > 0 ||
           (options_.gateway_seeds.empty() && !topology_.unsharded);
  }
  // Without coordinators or a node around it, a gateway gets the shared users from its hub.
  bool knows_users() const { return map_is_told_ || !seeds_are_holdfast_ || others_->settled(); }
  bool has_own_settings = false;  // that CONFIG SET has changed
  bool has_own_password = false;  // CONFIG SET has changed resp.password.
  int highest_database = 0;       // that a node has let the gateway's own user select
  // What this gateway is called in TAG.
  const std::string& tag_name() const { return tag_name_; }

  // The connection for the session's commands to that node.
  Backend& shared(GatewayNode& node, int protocol, int database, uint64_t session);
  // One of a few other shared connections, for a command that may take long.
  Backend& for_search(GatewayNode& node, int protocol, int database, int64_t now_ns);
  // The connection for what the gateway asks of that node by itself.
  Backend& own_link(GatewayNode& node);
  // A slot of Topology::hub().
  SlotId any_slot() const;
  // One slot of each node that has some; never empty.
  std::vector<SlotId> slots_of_all() const;
  std::string merge(const GatewaySession& session, Merge how, const NodeCall& whole,
                    std::span<const std::string_view> answers);
  void moved(SlotId slot, std::string_view address);
  void refresh_map();
  void retry_later(GatewaySession& session);
  void clean_later(GatewaySession& session) { to_clean_.push_back(session.id()); }
  void throttle(GatewaySession& session, Backend& backend);
  // Runs `task` unless this gateway is gone by then.
  void post(std::function<void()> task);
  void run_after(int64_t ms, std::function<void()> task);
  GatewaySession* session(uint64_t id) const {
    return static_cast<GatewaySession*>(front_.clients().find(id));
  }

  // The text of INFO, with what the nodes and the other gateways have answered.
  std::string info_text(const std::vector<std::string>& sections,
                        std::span<const std::string_view> answers,
                        std::span<const std::string> of_gateways);
  std::function<void(std::string* info)> edit_info;  // has the last word on that text; may be empty
  double ops_per_second() const { return front_.clients().stats.ops_per_second; }

 private:
  static constexpr int64_t kTickMs = 100;
  static constexpr int64_t kRetryMs = 10;
  static constexpr int64_t kRetiredNs = 1'000'000'000;
  // With numbered writes little is lost when a node is given up that would have answered.
  static constexpr int64_t kRetiredToldNs = 100'000'000;

  void add_sections(MetricSheet& t, std::span<const std::string_view> answers);
  void answer_question(CommandArgs words, const OtherGateways::Reply& reply);
  std::string own_info(std::vector<std::string_view> sections);
  void look_for_others();
  void trim_scripts();
  void turn_end();
  void every_100ms();
  void retry_all();
  void learned(MapPoller::Learned learned);
  void map_changed(uint64_t generation_before);
  void trouble(const std::string& address);
  void retire_nodes(int64_t now_ns);
  int64_t retired_ns() const { return map_is_told_ ? kRetiredToldNs : kRetiredNs; }
  void relief();
  void retry_soon();
  void retry_in_a_while();

  Options& options_;
  Random& random_;
  GatewayHooks hooks_;
  BackendContext context_;
  const CommandTable& commands_ = all_commands();
  CommandPlans plans_{commands_};
  Topology topology_;
  std::unique_ptr<MapPoller> poller_;
  bool map_is_told_ = false;
  bool seeds_are_holdfast_ = false;
  uint64_t learned_revision_ = 0;
  const int64_t start_wall_ms_;
  std::string run_id_;

  std::vector<std::string_view> args_;
  std::vector<FoundKey> found_keys_;
  std::string scratch_;
  std::string tag_name_;

  Front front_;
  std::string password_;  // of the user "default", as the front knows it
  std::vector<uint64_t> to_clean_;
  std::vector<uint64_t> retrying_;
  std::vector<uint64_t> throttled_;
  bool retry_timer_set_ = false;
  bool retry_posted_ = false;
  std::map<std::string, int64_t> last_report_ns_;  // of a node that made trouble
  Lifetime lifetime_;

  int64_t ticked_ns_ = 0;
  std::unique_ptr<CutNodes> cut_nodes_;
  std::unique_ptr<OtherGateways> others_;
  std::optional<Options> whole_server_;
  KnownScripts scripts_;
};

}  // namespace holdfast
