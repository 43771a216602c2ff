// GatewaySession: what a server keeps for a connection (user, database, tracking, MONITOR), and the
// session's own connections that carry it to the nodes. Each of them sets that state up in its
// greeting, so the state survives a failover.
#include <algorithm>
#include <utility>

#include "front/errors.h"
#include "gateway/gateway.h"
#include "gateway/session.h"

namespace holdfast {
namespace {

// In constant time for one length: how much of a guess was right must not show.
bool same_secret(std::string_view a, std::string_view b) {
  unsigned difference = a.size() == b.size() ? 0 : 1;
  for (size_t i = 0; i < a.size() && i < b.size(); ++i) {
    difference |= static_cast<unsigned char>(a[i]) ^ static_cast<unsigned char>(b[i]);
  }
  return difference == 0;
}

}  // namespace

BackendOptions GatewaySession::link_options(int protocol) const {
  BackendOptions options = gateway_.to_nodes(protocol);
  if (has_own_user()) {
    options.user = user_;
    options.password = password_;
    options.logs_in = true;
  }
  options.may_be_silent = true;
  options.answers_refusal = true;
  return options;
}

Backend* GatewaySession::own_link(GatewayNode& node, LinkUse use) {
  for (const OwnLink& link : own_links_) {
    if (link.node == &node && link.use == use) return link.backend.get();
  }
  BackendOptions options = link_options(use == LinkUse::kCommands ? protocol() : 2);
  options.on_push = [this](std::string_view frame) {
    if (frame.starts_with('+') ? monitors_ : tracking()) push_behind_answers(frame);
  };
  options.on_ready = options.on_break = [this] { link_settled(); };
  if (use == LinkUse::kLogin) {
    options.password.clear();
    options.logs_in = false;
  } else if (use == LinkUse::kMonitor) {
    options.setup = encode_command({"MONITOR"});
    options.setup_replies = 1;
  } else if (use == LinkUse::kCommands) {
    options.database = database_;
    options.setup = tracking_;
    options.setup_replies = tracking_commands_;
    options.on_ready = [this] {
      if (confirmation_ == nullptr) forget_caches();  // until now the node could not tell
      link_settled();
    };
    options.on_break = [this] {
      if (watching()) watch_lost_ = true;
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

// --- user and database ---

// The user "default" is checked here, all others by a node.
bool GatewaySession::log_in(std::string_view user, std::string_view password) {
  std::string_view error;
  if (user == "default") {
    if (!gateway_.open_to_all() && !same_secret(password, gateway_.options().resp_password)) {
      error = errors::kWrongPass;
    }
    user = password = {};
  } else {
    const std::string* verdict =
        consult(encode_command({"AUTH", user, password}), {.use = LinkUse::kLogin});
    if (verdict == nullptr) return false;
    drop_links([](const OwnLink& link) { return link.use == LinkUse::kLogin; });
    error = error_in(*verdict);
  }
  if (!error.empty()) {
    answer_error(error);
    return false;
  }
  if (user != user_ || password != password_) drop_own_links();
  user_ = user;
  password_ = password;
  authenticated = true;
  return true;
}

// The node knows how many databases there are and who may select them. It is asked over the
// session's own connection, which keeps what it watches and tracks.
void GatewaySession::select(int database) {
  if (database != database_ && (own_mode() || database > gateway_.highest_database)) {
    const std::string* verdict = consult(std::string(raw_), {.selects = database});
    if (verdict == nullptr) return;
    if (verdict->starts_with('-')) return refuse_as_told(*last_command, error_in(*verdict));
    if (!own_mode()) gateway_.highest_database = database;
  }
  database_ = database;
  drop_links([database](const OwnLink& link) {
    return link.use == LinkUse::kCommands && link.backend->database() != database;
  });
  answer_ok();
}

void GatewaySession::reset() {
  if (transaction.unanswered > 0) answer_queued();
  reset_transaction();
  end_watching();
  if (has_subscriber()) subscriber().leave_all();
  monitors_ = false;
  stop_tracking();
  user_ = password_ = {};
  database_ = 0;
  settings = {};
  authenticated = gateway_.open_to_all();
  set_protocol(2);
}

// --- what nodes tell without being asked ---

void GatewaySession::start_tracking(Caching opts) {
  const std::string* verdict = consult(std::string(raw_), {});
  if (verdict == nullptr) return;
  if (verdict->starts_with('-')) return answer_error(error_in(*verdict));
  caching_opts_ = opts;
  if (!tracking_.ends_with(raw_)) {
    drop_own_links();
    // Prefixes add up, and the options of the last command hold.
    if (const size_t at = tracking_.find(raw_); at != std::string::npos) {
      tracking_.erase(at, raw_.size());
      --tracking_commands_;
    }
    tracking_ += raw_;
    ++tracking_commands_;
  }
  confirm_when_listening();
}

void GatewaySession::stop_tracking() {
  tracking_.clear();
  tracking_commands_ = 0;
  caching_ = caching_opts_ = Caching::kUnsaid;
  drop_own_links();
}

bool GatewaySession::set_caching(Caching word) {
  if (word == caching_opts_) caching_ = word;
  return word == caching_opts_;
}

void GatewaySession::start_monitor() {
  monitors_ = true;
  confirm_when_listening();
}

// Broadcasts and the lines of MONITOR come without a command, so a connection to each primary is
// kept open.
void GatewaySession::listen_everywhere() {
  if (closing() || (!tracking() && !monitors_)) return;
  const int64_t now_ns = gateway_.clock().mono_ns();
  for (GatewayNode* node : gateway_.topology().primaries()) {
    if (tracking()) own_link(*node)->open(now_ns);
    if (monitors_) own_link(*node, LinkUse::kMonitor)->open(now_ns);
  }
}

// Answers OK when every primary has answered its greeting, so that no later write goes untold. A
// node that cannot be reached is not waited for: when it is back, caches are told to forget all.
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
  if (tracking() && protocol() == 3) push_behind_answers(">2\r\n$10\r\ninvalidate\r\n_\r\n");
}

// An answer that is kept until its turn may hold the value that this says is old. A command that
// waits is alone, and may wait for ever.
void GatewaySession::push_behind_answers(std::string_view frame) {
  const bool waits = first_ != nullptr && first_ == last_ && first_->own_link;
  if (first_ == nullptr || waits || closing()) return push(frame);
  Call& call = take_call();
  call.reply = frame;
  call.done = true;
  kept_bytes_ += frame.size();
  append(&call);
  check_answers(frame.size());
}

}  // namespace holdfast
