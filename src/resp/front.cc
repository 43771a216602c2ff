// See front.h.
#include "resp/front.h"

#include <algorithm>
#include <cctype>
#include <cstdio>

#include "base/assert.h"
#include "base/log.h"
#include "base/text/quoted.h"
#include "resp/protocol/refusals.h"
#include "resp/redact.h"

namespace holdfast {

Front::Front(Reactor& reactor, Net& net, const Options& options, Owner owner)
    : options_(options),
      stats_(owner.commands),
      clients_(reactor, net, options,
               {.name = owner.name,
                .commands = owner.commands,
                .open_to_all = [this] { return access_.acl().default_user().no_password(); },
                .is_user =
                    [this, any = owner.users_elsewhere](std::string_view name) {
                      return any || access_.acl().find(name) != nullptr;
                    },
                .make =
                    [this, make = std::move(owner.make)](uint64_t id, std::unique_ptr<Conn> conn) {
                      auto client = make(id, std::move(conn));
                      access_.reset_user(*client);
                      return client;
                    }}),
      access_(clients_, stats_, owner.disk),
      pubsub_(owner.hash_seed, deliveries_),
      relay_(std::move(owner.publish)),
      tracking_(reactor, clients_, deliveries_, owner.hash_seed) {}

void Front::reset_stats() {
  const uint64_t peak = stats_.peak_memory;
  stats_ = ServerStats(clients_.commands());
  stats_.peak_memory = peak;
  clients_.stats = {};
}

size_t Front::applications() const {
  return static_cast<size_t>(
      std::ranges::count(clients_.all_as<FrontClient>(), false, &FrontClient::is_gateway));
}

ClientName Front::client_name(uint64_t id) const {
  if (const ClientConn* found = clients_.find(id)) {
    return {found->address().to_string(), found->settings.name};
  }
  const auto gone = std::find_if(gone_.begin(), gone_.end(),
                                 [id](const auto& client) { return client.first == id; });
  return gone == gone_.end() ? ClientName{} : gone->second;
}

void Front::apply_setting(std::string_view name) {
  if (name == "tracking.table_max_keys") tracking_.trim();
  if (name == "log.hide_keys") hide_keys_in_log(options_.log.hides_keys);
  if (name == "resp.password") access_.acl().set_default_password(options_.resp_password);
  if (name == "resp.acl_log_max_len") access_.acl_log().trim(options_.resp_acl_log_max_len);
  if (name == "resp.acl_pubsub_default") {
    access_.acl().set_all_channels_by_default(options_.resp_acl_all_channels);
  }
}

void Front::every_100ms(int64_t now_ms) {
  clients_.memory().count_all();
  for (const auto& [id, client] : clients_.all()) client->check_limits(now_ms);
  if (pause_.until_ms != 0 && !paused(now_ms)) end_pause();
  clients_.stats.sample(clients_.clock().mono(), stats_.commands_processed);
}

// --- the checks of a request ---

namespace {

constexpr size_t kShownArguments = 128;  // bytes of arguments in "unknown command"

// As much of a client's word as an error shows: it ends at a zero byte, as in Redis.
std::string_view shown(std::string_view word, size_t most = kShownArguments) {
  return word.substr(0, std::min(most, word.find('\0')));
}

std::string unknown_command(std::span<const std::string_view> args) {
  std::string text = "ERR unknown command '";
  text.append(shown(args[0]));
  text.append("', with args beginning with: ");
  size_t used = 0;
  for (size_t i = 1; i < args.size() && used < kShownArguments; ++i) {
    const std::string_view arg = shown(args[i], kShownArguments - used);
    text.append("'").append(arg).append("' ");
    used += arg.size() + 3;  // with its quotes and the blank
  }
  return text;
}

std::string unknown_subcommand(const Command& command, std::string_view name) {
  std::string container(command.spec.name);
  for (char& c : container) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  return "ERR unknown subcommand '" + std::string(shown(name)) + "'. Try " + container + " HELP.";
}

// Such an error tells a client of a cluster where else to ask, or to ask otherwise. The list is not
// that of invites_retry(), because Redis wraps LOADING, READONLY and the like in EXECABORT.
bool is_redirection(std::string_view reason) {
  return has_error_code(reason, {"MOVED", "ASK", "CROSSSLOT", "CLUSTERDOWN", "TRYAGAIN"});
}

}  // namespace

// POST and Host: begin lines of HTTP. What follows them comes from a web page that a browser was
// made to send, and must not be carried out.
void Front::refuse_unknown(FrontClient& client, const Command* container,
                           std::span<const std::string_view> args) {
  if (container != nullptr) return client.refuse(nullptr, unknown_subcommand(*container, args[1]));
  if (!equals_ignoring_case(args[0], "post") && !equals_ignoring_case(args[0], "host:")) {
    return client.refuse(nullptr, unknown_command(args));
  }
  log_warning("client closed: it speaks HTTP",
              {{"client", client.id()}, {"address", client.conn().peer().to_string()}});
  client.close_now("HTTP");
}

std::string Front::refusal(FrontClient& client, const Command& command,
                           std::span<const std::string_view> args) {
  if (!command.arity_ok(args.size()) || !command.spec.handler) {
    return errors::wrong_arity(command.full_name);
  }
  if (!command.has(kNoAuth) && access_.needs_auth(client)) return std::string(errors::kNoAuth);
  if (client.queues(command) && command.has(kNoMulti)) {
    return "ERR Command not allowed inside a transaction";
  }
  if (!client.user->unrestricted()) {
    if (std::string reason = denial(client, command, args); !reason.empty()) return reason;
  }
  if (client.subscribed() && !client.reply.resp3() && !command.has(kWhileSubscribed)) {
    return "ERR Can't execute '" + command.full_name +
           "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this "
           "context";
  }
  return {};
}

std::string Front::denial(FrontClient& client, const Command& command,
                          std::span<const std::string_view> args) {
  const AclDecision decision = access_.check(client, command, args, true);
  if (decision.allowed()) return {};
  const AclContext context = client.in_multi ? AclContext::kMulti : AclContext::kTopLevel;
  access_.record_denial(client, decision, context, command, args);
  return "NOPERM " + acl_denial_text(decision, *client.user, command, args, false);
}

std::string Front::note_refusal(FrontClient& client, const Command* command,
                                std::string_view reason) {
  if (command != nullptr) ++stats_.calls.of(*command).rejected;
  client.multi_refused = client.in_multi;
  if (!client.in_multi || command == nullptr || !command->has(kRunsQueue)) {
    return std::string(reason);
  }
  client.discard_transaction();
  if (is_redirection(reason)) return std::string(reason);  // as clients of a cluster expect it
  if (reason.starts_with("ERR ")) reason.remove_prefix(4);
  return "EXECABORT Transaction discarded because of: " + std::string(reason);
}

bool Front::log_in(Call& call, std::string_view name, std::string_view password) {
  if (access_.authenticate(call.client, name, password, call.args[0])) return true;
  call.fail(errors::kWrongPass);
  return false;
}

// --- CLIENT PAUSE ---

// What is going to be refused in any case need not wait, and CLIENT UNPAUSE must get through. So
// must the greeting of a new connection, on which a gateway or an operator may be about to send it.
bool Front::pauses(FrontClient& client, const Command& command,
                   std::span<const std::string_view> args, bool writes) const {
  if (!command.arity_ok(args.size()) || command.full_name.starts_with("client|") ||
      command.full_name.starts_with("gateway|") || command.full_name == "hello" ||
      command.full_name == "auth" || client.is_greeting(command))
    return false;
  if (access_.needs_auth(client) && !command.has(kNoAuth)) return false;
  client.paused =
      (writes || !pause_.writes_only) && access_.check(client, command, args, true).allowed();
  return client.paused;
}

// A pause on top of another only makes it longer or stricter, never the opposite.
void Front::begin_pause(int64_t now_ms, int64_t for_ms, bool writes_only) {
  const bool runs = paused(now_ms);
  pause_.writes_only = writes_only && (!runs || pause_.writes_only);
  pause_.until_ms = std::max(runs ? pause_.until_ms : 0, now_ms + for_ms);
}

void Front::end_pause() {
  pause_ = {};
  for (FrontClient& client : clients_.all_as<FrontClient>()) {
    if (std::exchange(client.paused, false) && !client.close_if_gone()) client.pause_ended();
  }
}

// --- replies ---

void Front::send_reply(ClientConn& client, uint64_t start, const Dependency& depends_on) {
  if (!depends_on.committed()) {
    if (depends_on.lost()) {
      client.close_now("the log failed: the outcome is unknown");
      return;
    }
    depends_on.visit([&](const CommitPoint& point) {
      if (!point.committed()) client.output.hold_from(start, point);
    });
    ++stats_.replies_held;
  }
  client.flush_soon();
  client.check_output_limit(start);
}

// Only clients whose first held reply waits for this shard are written; the others would find
// nothing new.
void Front::committed(const Shard& shard) {
  std::erase_if(held_, [&shard](ClientConn* client) {
    const CommitPoint* what = client->output.waits_for();
    if (what != nullptr && what->shard != &shard) return false;
    client->in_held_list = false;
    client->flush_soon();
    return true;
  });
}

void Front::note_if_held(ClientConn* client) {
  if (client->output.held() && !std::exchange(client->in_held_list, true)) held_.push_back(client);
}

void Front::close_waiting_for(const Shard& shard, std::string_view reason) {
  for (ClientConn* client : clients_.to_flush) note_if_held(client);  // answered in this turn
  for (ClientConn* client : held_) {
    if (client->output.waits_for(shard)) client->close_now(reason);
  }
}

void Front::flush() {
  // By index: a flush may add a client again (for its close).
  std::vector<ClientConn*>& to_flush = clients_.to_flush;
  for (size_t i = 0; i < to_flush.size(); ++i) {
    to_flush[i]->flush();
    note_if_held(to_flush[i]);
  }
  to_flush.clear();
  for (const auto& link : clients_.links()) link->flush();
}

void Front::free_closed() {
  clients_.memory().turn_end();
  clients_.intake().turn_end();
  clients_.free_closed([this](ClientConn& closed) {
    auto& client = static_cast<FrontClient&>(closed);
    set_monitor(client, false);
    pubsub_.leave(client.subscriptions);
    tracking_.disable(client);
    if (client.in_held_list) std::erase(held_, &client);
    access_.logins().end(client);
    gone_.emplace_back(client.id(), client_name(client.id()));
    if (gone_.size() > kGoneKept) gone_.pop_front();
  });
}

bool Front::drained() const {
  if (!std::ranges::all_of(clients_.links(), &Multiplexer::sent_all)) return false;
  return std::ranges::all_of(clients_.all(), [](const auto& entry) {
    // A traced reply is made when it may leave.
    return entry.second->sent_all() && !entry.second->output.held();
  });
}

// --- what clients are told without asking ---

uint64_t Front::publish(std::string_view channel, std::string_view message) {
  if (!is_event_channel(channel)) relay_.add(channel, message);
  return pubsub_.publish(channel, message);
}

void Front::published_elsewhere(const Published& message) {
  HF_ASSERT(!deliveries_.pending());  // whatever pushes settles what it pushed
  ++stats_.messages_from_nodes;
  pubsub_.publish(message.channel(), message.message(), true);
  deliveries_.settle({});  // it was committed there
}

void Front::key_event(NotifyClass what, std::string_view event, int db, std::string_view key) {
  const NotifyMask asked = options_.notify_events;
  if ((asked & mask_of(what)) != 0) pubsub_.publish_event(asked, db, event, key);
}

void Front::fields_expired(int db, std::string_view key, bool emptied) {
  key_event(NotifyClass::kHash, "hexpired", db, key);
  if (emptied) key_event(NotifyClass::kGeneric, "del", db, key);
}

void Front::settle_pushes_of(const Shard& shard) {
  if (!deliveries_.pending()) return;
  Dependency all(&shard);
  all.add(&shard, shard.last_seq());
  deliveries_.settle(all);
}

void Front::set_monitor(FrontClient& client, bool on) {
  if (client.monitor == on) return;
  client.monitor = on;
  if (on) {
    monitors_.push_back(client.id());
  } else {
    std::erase(monitors_, client.id());
  }
}

void Front::show_to_monitors(const Call& call, int db, bool in_script) {
  if (monitors_.empty()) return;
  const int64_t now_us = clients_.clock().wall_us();
  char head[64];
  std::snprintf(head, sizeof head, "%lld.%06lld [%d ", static_cast<long long>(now_us / 1000000),
                static_cast<long long>(now_us % 1000000), db);
  std::string line = head + (in_script ? "lua" : call.client.address().to_string()) + "]";
  for (const std::string_view arg : redact(call.args)) {
    line.push_back(' ');
    append_quoted(arg, &line);
  }
  for (const uint64_t id : monitors_) {
    ClientConn* monitor = clients_.find(id);
    if (monitor == nullptr || monitor->closing()) continue;
    const uint64_t start = monitor->output.position();
    monitor->reply.simple(line);
    monitor->flush_soon();
    monitor->check_push_limit(start);
  }
}

}  // namespace holdfast
