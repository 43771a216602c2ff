// GatewaySession: what a server keeps for a connection (user, database, tracking, MONITOR), and the
// session's own connections that carry it to the nodes. Each of them sets that state up in its
// greeting, so the state survives a failover.
#include <algorithm>
#include <utility>

#include "gateway/gateway.h"
#include "gateway/session.h"
#include "resp/call.h"
#include "resp/protocol/append_command.h"

namespace holdfast {
namespace {

constexpr std::string_view kInvalidate = ">2\r\n$10\r\ninvalidate\r\n";
constexpr std::string_view kForgetAll = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

bool carries_commands(LinkUse use) {
  return use == LinkUse::kCommands || use == LinkUse::kBesideWatch || use == LinkUse::kOutcome;
}

bool has_clients_protocol(LinkUse use) {
  return carries_commands(use) || use == LinkUse::kItself || use == LinkUse::kUrgent;
}

}  // namespace

BackendOptions GatewaySession::link_options(int protocol) const {
  BackendOptions options;
  options.protocol = protocol;
  if (has_own_user()) {
    options.user = user_;
    options.password = password_;
    options.login = BackendOptions::Login::kClient;
  }
  options.may_be_silent = true;
  options.answers_refusal =
      !has_own_user() || has_nodes_user();  // a node may not have a shared user yet
  return options;
}

Backend* GatewaySession::own_link(GatewayNode& node, LinkUse use) {
  for (const OwnLink& link : own_links_) {
    if (link.node == &node && link.use == use) return link.backend.get();
  }
  BackendOptions options = link_options(has_clients_protocol(use) ? protocol() : 2);
  options.on_push = [this](std::string_view frame) {
    if (frame.starts_with('+') && monitor) push_behind_answers(frame);
    if (frame.starts_with('>') && tracking != nullptr) invalidate(frame);
  };
  options.on_ready = options.on_break = [this] { link_settled(); };
  if (use == LinkUse::kLogin) {
    options.password.clear();
    options.login = BackendOptions::Login::kNone;
  } else if (use == LinkUse::kItself) {
    options.login = BackendOptions::Login::kItself;
    options.answers_refusal = true;
  } else if (use == LinkUse::kOutcome) {
    options.login = BackendOptions::Login::kItself;
    options.database = settings.db;
  } else if (use == LinkUse::kMonitor) {
    options.setup = encode_command({"MONITOR"});
    options.setup_replies = 1;
  } else if (carries_commands(use)) {
    options.database = settings.db;
    options.setup = tracking_command();
    options.setup_replies = tracking != nullptr ? 1 : 0;
    options.on_ready = [this] {
      if (confirmation_ == nullptr) forget_caches();  // until now the node could not tell
      link_settled();
    };
    options.on_break = [this, use] {
      if (watching() && use == LinkUse::kCommands) watch_lost_ = true;
      forget_caches();
      link_settled();
    };
  }
  auto backend = std::make_unique<Backend>(gateway_.context(), node.address, std::move(options));
  own_links_.push_back({&node, use, std::move(backend)});
  return own_links_.back().backend.get();
}

// A link may be in the middle of a callback, so it is freed at the end of the turn.
void GatewaySession::drop_links(const std::function<bool(const OwnLink&)>& which) {
  for (OwnLink& link : own_links_) {
    if (which(link)) old_links_.push_back(std::move(link.backend));
  }
  std::erase_if(own_links_, [](const OwnLink& link) { return link.backend == nullptr; });
  if (!old_links_.empty()) gateway_.clean_later(*this);
}

void GatewaySession::drop_own_links() {
  if (watching()) watch_lost_ = true;
  if (!own_links_.empty()) forget_caches();
  drop_links([](const OwnLink&) { return true; });
}

// The connections stay, with what they watch and track.
void GatewaySession::protocol_changed() {
  for (const OwnLink& link : own_links_) {
    if (has_clients_protocol(link.use)) link.backend->change_protocol(protocol());
  }
}

// A wait at a node is ended there, because the node may be answering it at this moment.
void GatewaySession::unblock(bool with_error, const std::function<void(bool)>& done) {
  const auto waits = std::ranges::find_if(own_links_, [](const OwnLink& link) {
    return link.backend->unanswered() > 0 && !link.backend->client_id().empty();
  });
  if (long_command_ != nullptr || !is_blocked() || waits == own_links_.end()) {
    const bool ended = long_command_ != nullptr && long_command_->unblock(with_error);
    return gateway_.post([done, ended] { done(ended); });
  }
  gateway_.own_link(*waits->node)
      .ask(encode_command({"CLIENT", "UNBLOCK", waits->backend->client_id(),
                           with_error ? "ERROR" : "TIMEOUT"}),
           [done](std::string_view answer) { done(answer.starts_with(":1")); });
}

// --- user and database ---

// Without the key, a client whose password no longer works could not follow a failover.
void GatewaySession::users_changed() {
  const SharedState& shared = front.access().shared();
  if (!has_own_user() || !gateway_.options().resp_shared_users || !shared.users.contains(user_)) {
    return;
  }
  AclUser* now = front.access().acl().find(user_);
  if (now == nullptr || (shared.key.empty() && !(now->enabled() && now->accepts(password_)))) {
    return lose_user();
  }
  if (authenticated) user = now;
}

// The user "default" and shared users are checked here, all others by a node.
bool GatewaySession::log_in(Call& call, std::string_view name, std::string_view password) {
  const bool known = front.access().acl().find(name) != nullptr;
  if (known && !front.log_in(call, name, password)) return false;
  if (known && !(default_is_named && name == "default")) {
    if (name == "default") name = password = {};
  } else {
    const std::string* verdict =
        consult(encode_command({"AUTH", name, password}), {.use = LinkUse::kLogin});
    if (verdict == nullptr) return false;
    drop_links([](const OwnLink& link) { return link.use == LinkUse::kLogin; });
    if (verdict->starts_with('-')) {
      call.fail(error_in(*verdict));
      return false;
    }
    authenticated = true;
    user = &front.access().unrestricted_user();
  }
  if (name != user_ || password != password_) drop_own_links();
  user_ = name;
  password_ = password;
  return true;
}

// The node knows how many databases there are and who may select them. It is asked over the
// session's own connection, which keeps what it watches and tracks.
void GatewaySession::select(int database) {
  if (database != settings.db && (own_mode() || database > gateway_.highest_database)) {
    const std::string* verdict = consult(std::string(raw_), {.selects = database},
                                         watching() ? static_cast<SlotId>(watched_slot_)
                                                    : gateway_.topology().slot_for(database, {}));
    if (verdict == nullptr) return;
    if (verdict->starts_with('-')) return refuse_as_told(*last_command, error_in(*verdict));
    if (!own_mode()) gateway_.highest_database = database;
  }
  enter_database(database);
  answer_ok();
}

void GatewaySession::enter_database(int database) {
  settings.db = database;
  const size_t links = own_links_.size();
  drop_links([database](const OwnLink& link) {
    return carries_commands(link.use) && link.backend->database() != database;
  });
  if (own_links_.size() != links) forget_caches();
}

void GatewaySession::reset() {
  user_ = password_ = {};
  drop_own_links();
  if (subscriber_ != nullptr) subscriber_->place_all();
}

// --- what nodes tell without being asked ---

bool GatewaySession::can_redirect_to(uint64_t other) const {
  const auto found = answers_.find("redirect " + std::to_string(other) + " ");
  return gateway_.session(other) != nullptr ||
         (found != answers_.end() && std::ranges::count(found->second, "1") > 0);
}

// A node is asked first, because it knows whether the user may track keys. It does not know the
// client that invalidations are redirected to, and pushes them to the gateway instead.
void GatewaySession::change_tracking(CommandArgs args) {
  std::vector<std::string_view> words(args.begin(), args.begin() + 3);
  for (size_t i = 3; i < args.size(); ++i) {
    const bool has_value = i + 1 < args.size();
    if (has_value && equals_ignoring_case(args[i], "redirect")) {
      if (ask_gateways({"redirect", args[++i]}) == nullptr) return;
      words.emplace_back("PUSH");
      continue;
    }
    words.push_back(args[i]);
    if (has_value && equals_ignoring_case(args[i], "prefix")) words.push_back(args[++i]);
  }
  if (equals_ignoring_case(args[2], "on")) {
    std::string question;
    append_command(&question, words);
    const std::string* verdict = consult(question, {});
    if (verdict == nullptr) return;
    if (verdict->starts_with('-')) return answer_error(error_in(*verdict));
  }
  const std::string before = tracking_command();
  // Without tracking, dropping the links does not tell the client to forget what it has cached.
  if (before.empty()) drop_own_links();
  if (!apply_here(args)) return;
  if (tracking_command() != before) drop_own_links();
  confirm_when_listening();
}

// The command that makes a new connection track as this client has asked; empty if it does not.
std::string GatewaySession::tracking_command() const {
  if (tracking == nullptr) return {};
  std::vector<std::string_view> words = {"CLIENT", "TRACKING", "ON"};
  if (tracking->broadcast) words.emplace_back("BCAST");
  if (tracking->opt_in) words.emplace_back("OPTIN");
  if (tracking->opt_out) words.emplace_back("OPTOUT");
  if (tracking->no_loop) words.emplace_back("NOLOOP");
  if (tracking->redirect != 0) words.emplace_back("PUSH");
  for (const std::string& prefix : tracking->prefixes) {
    if (prefix.empty()) break;  // it comes first, and covers all keys
    words.insert(words.end(), {"PREFIX", prefix});
  }
  std::string command;
  append_command(&command, words);
  return command;
}

// Broadcasts and the lines of MONITOR come without a command, so a connection to each primary is
// kept open.
void GatewaySession::listen_everywhere() {
  if (closing() || (tracking == nullptr && !monitor)) return;
  const int64_t now_ns = gateway_.clock().mono_ns();
  for (GatewayNode* node : gateway_.topology().primaries()) {
    if (tracking != nullptr) own_link(*node)->open(now_ns);
    if (monitor) own_link(*node, LinkUse::kMonitor)->open(now_ns);
  }
}

// A node that cannot be reached is not waited for: when it is back, caches are told to forget all.
void GatewaySession::confirm_when_listening() {
  confirmation_ = &take_call();
  append(confirmation_);
  ++in_flight_;
  wants_idle_ = true;
  listen_everywhere();
  link_settled();
}

void GatewaySession::link_settled() {
  const auto settled = [](const OwnLink& link) {
    return link.backend->connected() || link.backend->closed();
  };
  if (confirmation_ == nullptr || !std::ranges::all_of(own_links_, settled)) return;
  on_reply(*std::exchange(confirmation_, nullptr), "+OK\r\n", true);
}

// Nobody has told the client what changed meanwhile.
void GatewaySession::forget_caches() {
  if (tracking != nullptr) invalidate(kForgetAll);
}

// Invalidations between gateways may have been lost.
void GatewaySession::hub_changed() {
  if (std::exchange(awaits_hub_, false)) run_again();
  if (hears_other_gateways) tell_invalid(kForgetAll);
  if (tracking != nullptr && tracking->redirect != 0 && !gateway_.session(tracking->redirect)) {
    forget_caches();
  }
}

void GatewaySession::invalidate(std::string_view frame) {
  constexpr uint64_t kGatewayMask = (uint64_t{1} << kGatewayBits) - 1;
  const uint64_t to = tracking->redirect;
  GatewaySession* other = gateway_.session(to);
  if (to == 0) {
    if (protocol() == 3) push_behind_answers(frame);
  } else if ((to & kGatewayMask) != (id() & kGatewayMask)) {
    const std::string digits = std::to_string(to);
    const std::string_view words[] = {"invalidate", digits, frame};
    gateway_.others().tell(to & kGatewayMask, words);
  } else if (other != nullptr) {
    other->tell_invalid(frame);
  } else {
    tracking->redirect_broken = true;
    if (protocol() != 3) return;
    push_behind_answers(">2\r\n$21\r\ntracking-redir-broken\r\n:" + std::to_string(to) + "\r\n");
  }
}

// RESP2 has no pushes, so there it is a message, for a client that listens to messages.
void GatewaySession::tell_invalid(std::string_view frame) {
  if (!frame.starts_with(kInvalidate)) return;
  if (protocol() == 3) return push_behind_answers(frame);
  if (!subscribed()) return;
  const std::string_view keys = frame == kForgetAll ? "$-1\r\n" : frame.substr(kInvalidate.size());
  push_behind_answers("*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n" + std::string(keys));
}

// An answer that is kept until its turn may hold the value that this says is old. A command that
// waits is alone, and may wait for ever.
void GatewaySession::push_behind_answers(std::string_view frame) {
  const bool waits = first_ != nullptr && first_ == last_ && first_->own_link;
  if (first_ == nullptr || waits || holds_pushes() || closing()) return push(frame);
  NodeCall& call = take_call();
  call.reply = frame;
  call.done = true;
  kept_bytes_ += frame.size();
  append(&call);
  check_answers(frame.size(), true);
}

}  // namespace holdfast
