// See gateway.h. INFO is in gateway_info.cc.
#include "gateway/gateway.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/log.h"
#include "base/text/quoted.h"
#include "gateway/commands/families.h"
#include "store/glob.h"

namespace holdfast {
namespace {

constexpr uint64_t kHalfOfNumbers = uint64_t{1} << (kGatewayBits - 1);

// A gateway that asks seeds has no number of its own, and draws one that no node is likely to have.
uint64_t number_of_gateway(const Options& options, uint64_t drawn) {
  const bool has_number = options.mode != Mode::kGateway || !options.cluster_coordinators.empty();
  const uint64_t node = options.cluster_node;
  return has_number && node > 0 && node < kHalfOfNumbers ? node
                                                         : kHalfOfNumbers | drawn % kHalfOfNumbers;
}

std::string draw_run_id(uint64_t drawn, Random& random) {
  std::string id = hex16(drawn) + hex16(random.next());
  return id.append(hex16(random.next()), 0, 8);
}

std::string_view own_user(const Options& options) {
  return options.gateway_user.empty() ? "default" : std::string_view(options.gateway_user);
}

std::vector<std::string> accepted_by(const AclUser* user, std::vector<std::string> passwords) {
  std::erase_if(passwords, [user](const auto& each) { return !user || !user->accepts(each); });
  return passwords;
}

// A connection that was made without a login knows no features, and would get NOAUTH for ever.
void close_without_login(BackendContext& context) {
  const std::vector<Backend*> backends(context.backends.begin(), context.backends.end());
  for (Backend* backend : backends) {
    if (backend->connected() && !backend->has_features() && backend->unanswered() == 0) {
      backend->close("it has no login");
    }
  }
}

void tell_subscriber(GatewaySession& session, const SentinelEvent& event) {
  if (!session.subscribed()) return;
  const auto push = [&session](std::string frame) {
    if (session.protocol() == 3) frame[0] = '>';
    session.replies.push(frame);
  };
  if (session.subscriptions->of(SubscriptionKind::kChannel).contains(event.channel)) {
    push(encode_command({"message", event.channel, event.text}));
  }
  for (const auto& [pattern, place] : session.subscriptions->of(SubscriptionKind::kPattern)) {
    if (glob_match(pattern, event.channel)) {
      push(encode_command({"pmessage", pattern, event.channel, event.text}));
    }
  }
}

}  // namespace

Gateway::Gateway(Reactor& reactor, Net& net, Random& random, Options& options, GatewayHooks hooks)
    : options_(options),
      random_(random),
      hooks_(std::move(hooks)),
      start_wall_ms_(reactor.clock().wall_ms()),
      drawn_(random.next() | WriteTag::kHasOneCounter),
      run_id_(draw_run_id(drawn_, random)),
      nodes_(reactor, net, options, commands_, std::to_string(drawn_), node_hooks()),
      front_(reactor, net, options,
             {.name = "gateway",
              .commands = commands_,
              .make =
                  [this](uint64_t id, std::unique_ptr<Conn> conn) {
                    return std::make_unique<GatewaySession>(*this, id, std::move(conn));
                  },
              .hash_seed = random.next(),
              .users_elsewhere = true}),
      others_(nodes_.context, number_of_gateway(options, drawn_), other_hooks()),
      sentinel_(nodes_, others_, run_id_, sentinel_hooks()),
      password_(options.resp_password) {
  nodes_.context.access = &front_.access();
  nodes_.context.nonce = drawn_;
  nodes_.context.on_relief = lifetime_.guard([this](const std::vector<uint64_t>& clients) {
    for (const uint64_t id : clients) {
      if (GatewaySession* found = session(id)) found->delivery.relieve();
    }
  });
  reactor.add_turn_end(lifetime_.guard([this] { turn_end(); }));
  if (hooks_.whole_server != nullptr) whole_server_ = *hooks_.whole_server;
  clients().memory().measure_with(hooks_.memory_used, hooks_.process.usable_memory_bytes);
  clients().number_from(2 * kHalfOfNumbers + others_.number(), 2 * kHalfOfNumbers);
  run_after(kTick, [this] { every_100ms(); });
}

Gateway::~Gateway() {
  lifetime_.end();
  clients().clear();
}

Nodes::Hooks Gateway::node_hooks() {
  return {.on_suspect = hooks_.on_suspect,
          .on_change =
              [this] {
                for (GatewaySession& session : sessions()) session.topology_changed();
                post([this] { pause_keeper_.look(); });
              },
          .on_map =
              [this] {
                post([this] { look_for_others(); });
                release_held();
                if (!retrying_.empty()) retry_soon(true);
              },
          .on_doubt =
              [this] {
                if (std::exchange(probe_posted_, true)) return;
                post([this] {
                  probe_posted_ = false;
                  others_.probe();
                });
              },
          .process_usage = hooks_.process_usage};
}

OtherGateways::Hooks Gateway::other_hooks() {
  return {.on_question = [this](CommandArgs question,
                                const auto& reply) { answer_question(question, reply); },
          .on_shared = [this](const SharedState& state,
                              bool catching_up) { adopt(state, catching_up); },
          .on_settled =
              [this] {
                for (GatewaySession& session : sessions()) session.hub_changed();
                release_held();
              },
          .on_met =
              [this](uint64_t other) {
                const std::string asker = std::to_string(others_.number());
                others_.tell(other, std::array<std::string_view, 2>{"scripts-wanted", asker});
              },
          .report_logins =
              [this](std::string_view user) {
                const Address own = own_address();
                return (own.port == 0 ? "" : own.to_string()) + "\n" +
                       front_.access().logins().report(user);
              }};
}

// Most libraries ask a Sentinel again only when their connection breaks.
Sentinel::Hooks Gateway::sentinel_hooks() {
  const auto listens = [](const GatewaySession& session) {
    return session.port == GatewayPort::kSentinel ||
           (session.subscribed() &&
            session.subscriptions->of(SubscriptionKind::kChannel).contains(kSwitchChannel));
  };
  const auto announce = [this](const SentinelEvent& event) {
    for (GatewaySession& session : sessions()) {
      if (has_outdated_role(session)) session.close_when_answered();
      if (session.port == GatewayPort::kSentinel || event.channel == kSwitchChannel) {
        tell_subscriber(session, event);
      }
    }
  };
  return {.own_address = [this] { return own_address(); },
          .on_settled =
              [this] {
                for (GatewaySession& session : sessions()) {
                  if (session.steps.is_waiting()) session.resume_soon();
                }
              },
          .on_event = announce,
          .on_cut_off =
              [this, listens](bool again) {
                for (GatewaySession& session : sessions()) {
                  if (again ? !session.is_answered() : !listens(session))
                    session.close_after_reply();
                }
              }};
}

// A gateway that listens on all addresses is reached where its node is, or where it reaches the
// hub.
Address Gateway::own_address() {
  if (!options_.sentinel_announce.empty())
    return Address::parse(options_.sentinel_announce).value();
  std::vector<Address> all = addresses();
  std::erase_if(all, [](const Address& address) { return address.is_unix(); });
  if (all.empty() || clients().stopping()) return {};
  const auto outer = std::ranges::find(all, false, &Address::is_loopback);
  Address own = outer != all.end() ? *outer : all[0];
  if (!listens_everywhere(own.host)) return own;
  const NodeRecord* node =
      options_.mode == Mode::kGateway ? nullptr : topology().map().node(options_.cluster_node);
  const Result<Address> of_node = Address::parse(node == nullptr ? "" : node->resp_address);
  const std::string host = of_node.ok() ? of_node.value().host : others_.local_host();
  if (!host.empty()) reached_at_ = host;
  if (!reached_at_.empty()) own.host = reached_at_;
  return own;
}

void Gateway::post(Task task) { context().reactor.post(lifetime_.guard(std::move(task))); }

void Gateway::run_after(Duration delay, Task task) {
  context().reactor.run_after(delay, lifetime_.guard(std::move(task)));
}

Status Gateway::listen(const Options& where) {
  Status status = clients().listen(where);
  for (const uint16_t port : {options_.gateway_read_port, options_.sentinel_port}) {
    if (status.ok() && port != 0) status = clients().listen_also(with_only_port(where, port));
  }
  if (!status.ok()) return status;
  nodes_.start();
  if (options_.gateway_read_port != 0 || options_.sentinel_port != 0) sentinel_.activate();
  return {};
}

// The node around this gateway hands its shards over first, so that clients move only once.
void Gateway::stop_serving() {
  constexpr int64_t kHandOverMs = 500, kClientsMoveMs = 1000;
  is_stopping_ = true;
  if (!sentinel_.can_move_clients()) return clients().stop();
  run_after(from_ms(kHandOverMs), [this] { sentinel_.leave(); });
  run_after(from_ms(kHandOverMs + kClientsMoveMs), [this] { clients().stop(); });
}

bool Gateway::drained() const {
  if (is_stopping_ && !front_.clients().stopping()) return false;
  return std::ranges::all_of(sessions(), [](const GatewaySession& session) {
    return (session.is_answered() || session.waits_for_others()) && session.sent_all();
  });
}

// A gateway with the secret connects for its clients only when it may have the key to log in with.
std::string Gateway::why_not_ready() {
  if (is_stopping_) return "it stops";
  const bool awaits_key = !options_.cluster_secret.empty() && !knows_users();
  if (awaits_key && topology().complete()) return "it does not know the shared users yet";
  return nodes_.why_not_ready();
}

void Gateway::take_back() {
  for (GatewaySession& session : sessions()) session.take_back();
}

void Gateway::serve_while_busy(const BusyNode& node) {
  busy_node = &node;
  clients().accept_waiting();
  clients().run_gathered();
  for (GatewaySession& session : sessions()) {
    if (!session.closing()) session.on_readable();
  }
  front_.flush();
  busy_node = nullptr;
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
  std::vector<std::string>& learned = context().learned_passwords;
  const auto before = accepted_by(front_.access().acl().find(own_user(options_)), learned);
  front_.access().adopt(state, catching_up);
  const auto after = accepted_by(front_.access().acl().find(own_user(options_)), learned);
  // A withdrawn password would cost each new connection a failed login. One that was not valid
  // before may be newer than this state, and if none is left, the change may yet be taken back.
  for (const std::string& password : before) {
    if (!after.empty() && std::ranges::count(after, password) == 0) std::erase(learned, password);
  }
  const bool lacked_login = adds_key && context().deployment.asks_seeds() &&
                            options_.gateway_password.empty() && state.users.contains("default");
  if (lacked_login || (before.empty() && !after.empty()))
    post([this] { close_without_login(context()); });
  for (GatewaySession& session : sessions()) session.users_changed();
}

void Gateway::learn_password(std::string_view user, std::string_view password) {
  constexpr size_t kMaxLearned = 8;
  std::vector<std::string>& learned = context().learned_passwords;
  if (user != own_user(options_) || !front_.access().shared().key.empty() ||
      options_.mode != Mode::kGateway || password.empty() ||
      std::ranges::find(learned, password) != learned.end()) {
    return;
  }
  if (learned.size() == kMaxLearned) learned.pop_back();
  learned.emplace(learned.begin(), password);
  close_without_login(context());
}

void Gateway::look_for_others() {
  const GatewayNode* hub = nodes_.are_holdfast() ? topology().hub() : nullptr;
  others_.look(hub == nullptr ? std::string() : hub->address);
}

void Gateway::trim_scripts() {
  const std::set<uint64_t> gone = scripts_.trim();
  if (gone.empty()) return;
  log_warning("too many scripts were loaded: the oldest are forgotten, and their clients closed",
              {{"scripts", gone.size()}});
  for (GatewaySession& session : sessions()) {
    const auto is_gone = [&gone](uint64_t serial) { return gone.contains(serial); };
    if (std::ranges::any_of(session.named_scripts, is_gone)) session.close_when_answered();
  }
}

void Gateway::turn_end() {
  nodes_.flush();
  // A server that has a gateway within it shares the options, and may have changed this one.
  if (password_ != options_.resp_password) {
    password_ = options_.resp_password;
    front_.apply_setting("resp.password");
  }
  trim_scripts();
  front_.flush();
  front_.free_closed();
  if (!context().unflushed.empty()) post([] {});  // A client that was freed has ended its wait.
}

void Gateway::every_100ms() {
  run_after(kTick, [this] { every_100ms(); });
  front_.every_100ms(clock().wall_ms());
  for (GatewaySession& session : sessions()) session.every_100ms();
  nodes_.every_100ms();
  pause_keeper_.look();
  look_for_others();
  release_held();
}

// --- clients that wait ---

void Gateway::release_held() {
  is_ready_ = nodes_.knows_shape() && !topology().map().shards.empty() && knows_users();
  std::erase_if(subscribing_, [this](uint64_t id) { return session(id) == nullptr; });
  for (const uint64_t id : std::exchange(held_, {})) {
    if (GatewaySession* found = session(id)) found->release();
  }
}

void Gateway::end_subscribing(const GatewaySession& session) {
  subscribing_.erase(session.id());
  if (!held_.empty()) release_held();
}

bool Gateway::is_about_to_hear(std::optional<std::string_view> channel, MonoTime by) {
  return std::ranges::any_of(subscribing_, [&](uint64_t id) {
    const GatewaySession* found = session(id);
    return found != nullptr && found->subscriber->is_about_to_hear(channel, by);
  });
}

void Gateway::retry_later(GatewaySession& session) {
  if (!std::exchange(session.in_retry_list, true)) retrying_.push_back(session.id());
  if (session.delivery.may_retry_at_once()) retry_soon(false);
  retry_in_a_while();
}

void Gateway::retry_soon(bool all) {
  retries_all_ = retries_all_ || all;
  if (!std::exchange(retry_posted_, true))
    post([this] { retry_waiting(std::exchange(retries_all_, false)); });
}

void Gateway::retry_in_a_while() {
  if (std::exchange(retry_timer_set_, true)) return;
  run_after(kRetryTime, [this] {
    retry_timer_set_ = false;
    retry_waiting(true);
  });
}

// `all`: also the clients that need a pause first.
void Gateway::retry_waiting(bool all) {
  retry_posted_ = false;
  const MonoTime now = clock().mono();
  for (const uint64_t id : std::exchange(retrying_, {})) {
    GatewaySession* found = session(id);
    if (found == nullptr) continue;
    found->in_retry_list = false;
    const auto waits = [found] { return !found->closing() && found->delivery.waits_for_retry(); };
    if (waits() && (all || found->delivery.may_retry_at_once())) found->delivery.retry(now);
    // What still waits is looked at with the next tick.
    if (waits() && !std::exchange(found->in_retry_list, true)) retrying_.push_back(id);
  }
  if (!retrying_.empty()) retry_in_a_while();
}

}  // namespace holdfast
