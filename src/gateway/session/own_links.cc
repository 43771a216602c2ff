// See own_links.h.
#include "gateway/session/own_links.h"

#include <algorithm>
#include <utility>

#include "resp/front.h"
#include "resp/protocol/append_command.h"

namespace holdfast {
namespace {

bool carries_commands(LinkUse use) {
  return use <= LinkUse::kReads || use == LinkUse::kItselfInDatabase;
}

bool has_clients_protocol(LinkUse use) {
  return carries_commands(use) || use == LinkUse::kItself || use == LinkUse::kUrgent;
}

}  // namespace

OwnLinks::~OwnLinks() {
  for (Link& link : links_) nodes_.finish_writes(std::move(link.backend));
}

bool OwnLinks::has_nodes_user() const {
  return client_.user == &client_.front.access().unrestricted_user();
}

BackendOptions OwnLinks::options(int protocol) const {
  BackendOptions how;
  how.protocol = protocol;
  how.client = &client_;
  if (has_user()) {
    how.user = user_;
    how.password = password_;
    how.login = BackendOptions::Login::kClient;
  }
  how.may_be_silent = true;
  how.answers_refusal = !has_user() || has_nodes_user();  // A node may not have a shared user yet.
  return how;
}

Backend& OwnLinks::to(GatewayNode& node, LinkUse use) {
  for (const Link& link : links_) {
    if (link.node != &node || link.use != use) continue;
    if (!carries_commands(use) || link.backend->database() == client_.settings.db) {
      return *link.backend;
    }
  }
  return add(node, use);
}

Backend& OwnLinks::add(GatewayNode& node, LinkUse use) {
  BackendOptions how = options(has_clients_protocol(use) ? client_.reply.protocol() : 2);
  if (carries_commands(use)) how.database = client_.settings.db;
  how.takes_probes = has_clients_protocol(use);
  how.on_push = [this](std::string_view frame, uint64_t answered) {
    owner_.on_push(frame, answered);
  };
  how.on_ready = how.on_break = [this] { owner_.on_link_settled(); };
  if (use == LinkUse::kNone) {
    how.login = BackendOptions::Login::kGateway;
    how.answers_refusal = false;
  } else if (use == LinkUse::kLogin) {
    how.password.clear();
    how.login = BackendOptions::Login::kNone;
  } else if (use == LinkUse::kItself) {
    how.login = BackendOptions::Login::kItself;
    how.answers_refusal = true;
  } else if (use == LinkUse::kItselfInDatabase) {
    how.login = BackendOptions::Login::kItself;
  } else if (use == LinkUse::kReads) {
    how.reads_replicas = true;
    how.answers_refusal = false;  // The primary may know the user.
  } else if (use == LinkUse::kMonitor) {
    how.setup = encode_command({"MONITOR"});
  } else if (use == LinkUse::kCommands) {  // G6
    how.may_be_silent = false;
    how.answers_refusal = how.answers_refusal && have_state();
    how.setup = tracking_command();
    how.on_ready = [this] {
      if (!confirming) forget_caches();  // Until now the node could not tell.
      owner_.on_link_settled();
    };
    how.on_break = [this] {
      watch.lost = watch.is_on();
      forget_caches();
      owner_.on_link_settled();
    };
  }
  auto backend = std::make_unique<Backend>(nodes_.context, node.address, std::move(how));
  backend->want_read(reads_);
  return *links_.emplace_back(Link{&node, use, std::move(backend)}).backend;
}

void OwnLinks::drop_if(const std::function<bool(const Link&)>& which) {
  for (Link& link : links_) {
    if (which(link)) dropped_.push_back(std::move(link.backend));
  }
  if (std::erase_if(links_, [](const Link& link) { return link.backend == nullptr; }) == 0) return;
  nodes_.context.reactor.post(lifetime_.guard([this] { dropped_.clear(); }));
}

void OwnLinks::drop(LinkUse use) {
  drop_if([use](const Link& link) { return link.use == use; });
}

void OwnLinks::drop_other_databases() {
  drop_if([this](const Link& link) {
    return carries_commands(link.use) && link.backend->database() != client_.settings.db;
  });
}

// A gateway without the key cannot log in again once a shared user's password has changed.
void OwnLinks::drop_idle(MonoTime now) {
  const SharedState& shared = client_.front.access().shared();
  if (have_state() || client_.monitor || (shared.key.empty() && !shared.users.empty())) return;
  drop_if([now](const Link& link) {
    return link.backend->unanswered() == 0 && now - link.backend->heard_at() > NodeLink::kIdleTime;
  });
}

void OwnLinks::want_read(bool on) {
  if (std::exchange(reads_, on) == on) return;
  for (const Link& link : links_) link.backend->want_read(on);
}

void OwnLinks::drop_all() {
  watch.lost = watch.is_on();
  if (!links_.empty()) forget_caches();
  drop_if([](const Link&) { return true; });
}

bool OwnLinks::are_settled() const {
  return std::ranges::all_of(links_, [now = nodes_.clock().mono()](const Link& link) {
    return link.backend->connected() || link.backend->closed() || link.backend->silent_for(0s, now);
  });
}

void OwnLinks::set_user(std::string_view user, std::string_view password) {
  if (user != user_ || password != password_) drop_all();
  user_ = user;
  password_ = password;
}

void OwnLinks::enter_database(int database) {
  client_.settings.db = database;
  if (!have_state()) return;
  const size_t before = links_.size();
  drop_other_databases();
  if (links_.size() != before) forget_caches();
}

// The connections stay, with what they watch and track.
void OwnLinks::protocol_changed() {
  for (const Link& link : links_) {
    if (has_clients_protocol(link.use)) link.backend->change_protocol(client_.reply.protocol());
  }
}

void OwnLinks::name_changed() {
  for (const Link& link : links_) link.backend->client_renamed();
}

// A user may lack the right to UNWATCH. An empty transaction ends a watch too, even if it is
// refused.
void OwnLinks::unwatch_everywhere() {
  unwatches_ = false;
  const std::string_view name = "unwatch";
  const bool may_unwatch =
      !(has_user() && has_nodes_user()) &&
      client_.user->check(*client_.clients().commands().find(name), {&name, 1}).allowed();
  for (const Link& link : links_) {
    if (!std::exchange(link.backend->may_watch, false) || link.backend->closed()) continue;
    if (!may_unwatch) link.backend->ask(encode_command({"MULTI"}), {});
    link.backend->ask(encode_command({may_unwatch ? "UNWATCH" : "EXEC"}), {});
  }
}

std::string OwnLinks::tracking_command() const {
  const ClientTracking* tracking = client_.tracking.get();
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

void OwnLinks::listen_everywhere() {
  if (client_.closing() || (client_.tracking == nullptr && !client_.monitor)) return;
  const MonoTime now = nodes_.clock().mono();
  for (GatewayNode* node : nodes_.topology.primaries()) {
    if (client_.tracking != nullptr) to(*node).open(now);
    if (client_.monitor) to(*node, LinkUse::kMonitor).open(now);
  }
}

void OwnLinks::forget_caches() {
  if (client_.tracking != nullptr) owner_.on_push(kForgetAll, UINT64_MAX);
}

}  // namespace holdfast
