// See gateway.h. INFO is in gateway_info.cc.
#include "gateway/gateway.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/text/quoted.h"
#include "gateway/merge.h"

namespace holdfast {

Gateway::Gateway(Reactor& reactor, Net& net, Random& random, Options& options, GatewayHooks hooks)
    : options_(options),
      random_(random),
      hooks_(std::move(hooks)),
      context_(reactor, net, options),
      start_wall_ms_(reactor.clock().wall_ms()),
      front_(reactor, net, options,
             {.name = "gateway",
              .commands = commands_,
              .make =
                  [this](uint64_t id, std::unique_ptr<Conn> conn) {
                    return std::make_unique<GatewaySession>(*this, id, std::move(conn));
                  },
              .hash_seed = random.next(),
              .users_elsewhere = true}),
      password_(options.resp_password) {
  const uint64_t number = random.next();  // as the log of a node shows it
  run_id_ = (hex16(number) + hex16(random.next()) + hex16(random.next())).substr(0, 40);
  tag_name_ = std::to_string(number);
  topology_.unsharded = options_.mode != Mode::kGateway && options_.cluster_coordinators.empty();
  topology_.coordinators = options_.cluster_coordinators;
  context_.queue_limit = options_.gateway_queue_bytes;
  context_.silence_ns = std::max<int64_t>(1000, options_.cluster_failure_timeout_ms) * 1'000'000;
  context_.on_trouble = [this](const std::string& address) { trouble(address); };
  context_.on_relief = [this](Backend&) { relief(); };
  reactor.add_turn_end(lifetime_.guard([this] { turn_end(); }));
  poller_ =
      std::make_unique<MapPoller>(context_, options_.gateway_seeds,
                                  [this](MapPoller::Learned map) { learned(std::move(map)); });
  cut_nodes_ = std::make_unique<CutNodes>(context_);
  if (hooks_.whole_server != nullptr) whole_server_ = *hooks_.whole_server;
  context_.shared = &front_.access().shared();
  // A gateway that asks seeds has no number of its own, and draws one that no node is likely to
  // have.
  constexpr uint64_t kHalf = uint64_t{1} << (kGatewayBits - 1);
  const bool has_number = options_.mode != Mode::kGateway || !options_.cluster_coordinators.empty();
  const uint64_t node = options_.cluster_node;
  const uint64_t own = has_number && node > 0 && node < kHalf ? node : kHalf | number % kHalf;
  clients().number_from(2 * kHalf + own, 2 * kHalf);
  others_ = std::make_unique<OtherGateways>(
      context_, own,
      OtherGateways::Hooks{
          .on_question = [this](CommandArgs question,
                                const auto& reply) { answer_question(question, reply); },
          .on_shared = [this](const SharedState& state,
                              bool first) { adopt(state, first && !map_is_told_); },
          .on_settled =
              [this] {
                for (GatewaySession& session : sessions()) session.hub_changed();
              },
          .on_met =
              [this](uint64_t other) {
                const std::string asker = std::to_string(others_->number());
                others_->tell(other, std::array<std::string_view, 2>{"scripts-wanted", asker});
              }});
  ticked_ns_ = clock().mono_ns();
  run_after(kTickMs, [this] { every_100ms(); });
}

Gateway::~Gateway() {
  lifetime_.end();
  clients().clear();
  poller_.reset();
  cut_nodes_.reset();
  others_.reset();
}

void Gateway::post(std::function<void()> task) {
  context_.reactor.post(lifetime_.guard(std::move(task)));
}

void Gateway::run_after(int64_t ms, std::function<void()> task) {
  context_.reactor.run_after(ms, lifetime_.guard(std::move(task)));
}

Status Gateway::listen(const Options& where) {
  const Status listens = clients().listen(where);
  if (listens.ok()) poller_->start();
  return listens;
}

bool Gateway::drained() const {
  return std::ranges::all_of(sessions(), [](const GatewaySession& session) {
    return (session.idle() || session.waits_for_others()) && session.sent_all();
  });
}

std::string Gateway::why_not_ready() {
  if (clients().stopping()) return "it stops";
  if (topology_.primaries().empty()) return "it does not know yet which nodes there are";
  if (!topology_.complete()) return "some slots have no primary";
  for (GatewayNode* node : topology_.primaries()) {
    const bool reached = std::ranges::any_of(context_.backends, [node](const Backend* backend) {
      return backend->connected() && backend->address() == node->address;
    });
    if (reached) continue;
    shared(*node, 2, 0, 0).open(clock().mono_ns());
    return "it is not connected to " + node->address;
  }
  return {};
}

// The same revision comes a second time if only that has the key.
void Gateway::adopt(const SharedState& state, bool catching_up) {
  const SharedState& known = front_.access().shared();
  const bool adds_key = known.key.empty() && !state.key.empty();
  if (state.revision < known.revision + (adds_key ? 0 : 1)) return;
  if (whole_server_) apply_settings(known.settings, state.settings, *whole_server_);
  // The options of a gateway inside a node are that node's to change.
  Options ignored = options_;
  const LogLevel level = options_.log.level;
  const auto changed = apply_settings(known.settings, state.settings,
                                      options_.mode == Mode::kGateway ? options_ : ignored);
  for (const OptionSpec* option : changed) front_.apply_setting(option->name);
  if (options_.log.level != level) set_log_level(options_.log.level);
  front_.access().adopt(state, catching_up);
  for (GatewaySession& session : sessions()) session.users_changed();
}

void Gateway::look_for_others() {
  const GatewayNode* hub = nodes_are_holdfast() ? topology_.hub() : nullptr;
  others_->look(hub == nullptr ? std::string() : hub->address);
}

// --- clients ---

void Gateway::trim_scripts() {
  const std::set<uint64_t> gone = scripts_.trim();
  if (gone.empty()) return;
  log_warning("too many scripts were loaded: the oldest are forgotten, and their clients closed",
              {{"scripts", gone.size()}});
  for (GatewaySession& session : sessions()) {
    const auto is_gone = [&gone](uint64_t serial) { return gone.contains(serial); };
    if (std::ranges::any_of(session.named_scripts_, is_gone)) session.close_when_answered();
  }
}

void Gateway::throttle(GatewaySession& session, Backend& backend) {
  ++context_.stats.throttled;
  backend.was_full = true;
  throttled_.push_back(session.id());
}

void Gateway::relief() {
  for (const uint64_t id : std::exchange(throttled_, {})) {
    if (GatewaySession* found = session(id)) found->end_throttle();
  }
}

void Gateway::turn_end() {
  // By index: what is written can fail, and so put something in here again.
  for (size_t i = 0; i < context_.unflushed.size(); ++i) context_.unflushed[i]->flush();
  context_.unflushed.clear();
  // A server that has a gateway within it shares the options, and may have changed this one.
  if (password_ != options_.resp_password) {
    password_ = options_.resp_password;
    front_.apply_setting("resp.password");
  }
  trim_scripts();
  front_.flush();
  for (const uint64_t id : std::exchange(to_clean_, {})) {
    if (GatewaySession* found = session(id)) found->old_links_.clear();
  }
  front_.free_closed();
}

void Gateway::every_100ms() {
  run_after(kTickMs, [this] { every_100ms(); });
  const int64_t now_ns = clock().mono_ns();
  front_.every_100ms(clock().wall_ms());
  for (GatewaySession& session : sessions()) session.check();
  // A check may close one, whose owner may make another.
  const std::vector<Backend*> backends(context_.backends.begin(), context_.backends.end());
  const int64_t late_ns = now_ns - std::exchange(ticked_ns_, now_ns) - kTickMs * 1'000'000;
  for (Backend* backend : backends) {
    if (late_ns > kTickMs * 1'000'000) backend->stood_still(late_ns, now_ns);
    backend->check(now_ns);
  }
  retire_nodes(now_ns);
  look_for_others();
  // Coordinators tell of nodes that compute; else nobody knows a cut from a long command.
  if (map_is_told_ && !topology_.unsharded) cut_nodes_->look(now_ns);
}

// --- nodes ---

namespace {

// This is kept out of Gateway::shared(), which runs twice for each command.
[[gnu::noinline]] void make_links(BackendContext& context, GatewayNode& node, int protocol,
                                  int database, bool for_searches) {
  constexpr int kForSearches = 8;
  GatewayNode::Links& links = for_searches ? node.for_searches : node.shared;
  const auto index = static_cast<size_t>(database);
  if (index >= links.size()) links.resize(index + 1);
  BackendOptions options;
  options.protocol = protocol;
  options.database = database;
  options.may_be_silent = for_searches;
  for (int i = 0; i < (for_searches ? kForSearches : context.options.gateway_connections); ++i) {
    links[index][protocol == 3 ? 1 : 0].push_back(
        std::make_unique<Backend>(context, node.address, options));
  }
}

auto& links_to(BackendContext& context, GatewayNode& node, int protocol, int database,
               bool for_searches) {
  GatewayNode::Links& links = for_searches ? node.for_searches : node.shared;
  const auto index = static_cast<size_t>(database);
  const size_t kind = protocol == 3 ? 1 : 0;
  if (index >= links.size() || links[index][kind].empty()) {
    make_links(context, node, protocol, database, for_searches);
  }
  return links[index][kind];
}

}  // namespace

Backend& Gateway::shared(GatewayNode& node, int protocol, int database, uint64_t session) {
  const auto& backends = links_to(context_, node, protocol, database, false);
  return backends.size() == 1 ? *backends[0]
                              : *backends[(session >> kGatewayBits) % backends.size()];
}

// A connection that has not answered for a moment may be busy with a long search.
Backend& Gateway::for_search(GatewayNode& node, int protocol, int database, int64_t now_ns) {
  const auto burden = [now_ns](const auto& link) {
    return std::pair(link->silent_for(5 * kNsPerMs, now_ns), link->unanswered());
  };
  return **std::ranges::min_element(links_to(context_, node, protocol, database, true), {}, burden);
}

Backend& Gateway::own_link(GatewayNode& node) {
  if (node.own == nullptr) {
    BackendOptions options;
    options.login = BackendOptions::Login::kItself;
    node.own = std::make_unique<Backend>(context_, node.address, std::move(options));
  }
  return *node.own;
}

SlotId Gateway::any_slot() const {
  return topology_.hub() == nullptr ? SlotId{0} : topology_.hub()->first_slot;
}

// Shards whose node is not known count too: what asks all has to wait for them.
std::vector<SlotId> Gateway::slots_of_all() const {
  std::vector<SlotId> slots;
  for (const GatewayNode* node : topology_.primaries()) slots.push_back(node->first_slot);
  for (const ClusterShard& shard : topology_.map().shards) {
    if (shard.slots.empty()) continue;
    if (topology_.owner(shard.slots[0].first) == nullptr) slots.push_back(shard.slots[0].first);
  }
  if (slots.empty()) slots.push_back(0);
  return slots;
}

// A node that serves nothing any more answers what it has; what it never answers is given up.
void Gateway::retire_nodes(int64_t now_ns) {
  for (const auto& [address, node] : topology_.nodes()) {
    if (node->primary || node->leads || node->coordinates) continue;
    if (node->retired_ns == 0) node->retired_ns = now_ns;
    if (now_ns - node->retired_ns < retired_ns()) continue;
    const std::vector<Backend*> backends(context_.backends.begin(), context_.backends.end());
    for (Backend* backend : backends) {
      if (backend->address() == address && backend->silent_for(retired_ns(), now_ns)) {
        backend->close("it is silent, and serves no slot any more");
      }
    }
  }
}

void Gateway::trouble(const std::string& address) {
  refresh_map();
  if (topology_.hub() != nullptr && topology_.hub()->address == address) {
    post([this] { others_->probe(); });
  }
  if (!hooks_.on_suspect) return;
  int64_t& last = last_report_ns_[address];
  const int64_t now_ns = clock().mono_ns();
  if (last != 0 && now_ns - last < kTickMs * 1'000'000) return;
  last = now_ns;
  const ClusterMap& map = topology_.map();
  for (const ClusterShard& shard : map.shards) {
    const NodeRecord* primary = map.node(shard.primary().node);
    if (primary == nullptr || primary->resp_address != address) continue;
    ++context_.stats.suspects;
    log_info("a primary is suspected", {{"shard", uint64_t{shard.id}}, {"node", address}});
    hooks_.on_suspect(shard.id, primary->id);
  }
}

void Gateway::is_busy(const std::string& address) {
  for (Backend* backend : context_.backends) {
    if (backend->address() == address) backend->is_busy(clock().mono_ns());
  }
}

// --- who serves what ---

void Gateway::set_map(ClusterMap map, bool unsharded) {
  if (!map_is_told_) {
    map_is_told_ = true;
    poller_->stop();
    topology_.forget_revision();
  }
  const uint64_t before = topology_.generation();
  topology_.unsharded = unsharded;
  const uint64_t revision = map.revision;
  if (!topology_.set_map(std::move(map))) return;
  log_debug("a map came", {{"revision", revision}});
  map_changed(before);
}

void Gateway::learned(MapPoller::Learned learned) {
  if (map_is_told_) return;
  others_->probe();  // the hub is this gateway's only source of shared users
  const uint64_t before = topology_.generation();
  topology_.unsharded = learned.unsharded;
  seeds_are_holdfast_ = learned.holdfast;
  learned.map.revision = ++learned_revision_;
  topology_.set_map(std::move(learned.map));
  map_changed(before);
}

void Gateway::map_changed(uint64_t generation_before) {
  if (topology_.generation() == generation_before) return;
  log_info("slots are served by others now",
           {{"nodes", topology_.primaries().size()}, {"all_slots", topology_.complete()}});
  for (GatewaySession& session : sessions()) session.topology_changed();
  post([this] { look_for_others(); });
  if (!retrying_.empty()) retry_soon();
}

void Gateway::moved(SlotId slot, std::string_view address) {
  // A member of a group is told of each new primary just once. A late redirect must not undo that.
  if (map_is_told_ && topology_.unsharded) return;
  if (!address.empty()) {
    const uint64_t before = topology_.generation();
    topology_.learn(topology_.moved_with(slot), topology_.node(address));
    if (topology_.generation() != before) {
      for (GatewaySession& session : sessions()) session.topology_changed();
    }
  }
  refresh_map();
}

void Gateway::refresh_map() {
  if (!map_is_told_) poller_->poll_now();
}

void Gateway::retry_later(GatewaySession& session) {
  if (!session.in_retry_list_) {
    session.in_retry_list_ = true;
    retrying_.push_back(session.id());
  }
  if (session.retry_at_once()) retry_soon();
  retry_in_a_while();
}

void Gateway::retry_soon() {
  if (!std::exchange(retry_posted_, true)) post([this] { retry_all(); });
}

void Gateway::retry_in_a_while() {
  if (std::exchange(retry_timer_set_, true)) return;
  run_after(kRetryMs, [this] {
    retry_timer_set_ = false;
    retry_all();
  });
}

void Gateway::retry_all() {
  retry_posted_ = false;
  const int64_t now_ns = clock().mono_ns();
  for (const uint64_t id : std::exchange(retrying_, {})) {
    GatewaySession* found = session(id);
    if (found == nullptr) continue;
    found->in_retry_list_ = false;
    // What still waits is looked at with the next tick.
    if (found->retry(now_ns) && found->waits_for_retry()) {
      found->in_retry_list_ = true;
      retrying_.push_back(id);
    }
  }
  if (!retrying_.empty()) retry_in_a_while();
}

std::string Gateway::merge(const GatewaySession& session, Merge how, const NodeCall& whole,
                           std::span<const std::string_view> answers) {
  if (how == Merge::kInfo) {
    const Fanout& fanout = *whole.fanout;
    return text_reply(info_text(fanout.words, answers, fanout.of_gateways), session.protocol());
  }
  const auto is_status = [](std::string_view answer) {
    return answer[0] == '+' || answer[0] == '-';
  };
  if (how == Merge::kByNode && !std::ranges::all_of(answers, is_status)) {
    std::string map = session.protocol() == 3 ? "%" + std::to_string(answers.size())
                                              : "*" + std::to_string(2 * answers.size());
    map += "\r\n";
    for (size_t i = 0; i < answers.size(); ++i) {
      const GatewayNode* node = topology_.owner(whole.fanout->parts[i]->slot);
      map.append(text_reply(node == nullptr ? "" : node->address, 2)).append(answers[i]);
    }
    return map;
  }
  if (how == Merge::kTexts) {
    std::string text;
    for (size_t i = 0; i < answers.size(); ++i) {
      const GatewayNode* node = topology_.owner(whole.fanout->parts[i]->slot);
      ReplyElement said;
      if (node == nullptr || !ReplyCursor(answers[i]).next(&said)) continue;
      text.append("# " + node->address + "\n").append(said.text).append("\n");
    }
    const bool all_failed = std::ranges::all_of(whole.fanout->parts, &NodeCall::failed);
    return all_failed ? std::string(answers[0]) : text_reply(text, session.protocol());
  }
  if (how != Merge::kScan || answers[0].starts_with("-")) {
    return merge_answers(how, answers, whole.fanout->order, random_);
  }
  const GatewayNode* here = topology_.owner(whole.slot);
  int next = -1;
  for (const GatewayNode* node : topology_.primaries()) {
    if (here != nullptr && node->first_slot > here->first_slot &&
        (next < 0 || node->first_slot < next)) {
      next = node->first_slot;
    }
  }
  std::string text = merge_scan(answers[0], whole.slot, next);
  return text.empty() ? "-ERR this node's cursors cannot be used through a gateway\r\n" : text;
}

}  // namespace holdfast
