// See clients.h.
#include "resp/clients.h"

#include <string>
#include <utility>

#include "resp/client_conn.h"

namespace holdfast {

void ClientStats::sample(MonoTime now, uint64_t commands) {
  const double seconds = to_seconds(now - sampled_at_);
  if (seconds < 1) return;
  if (sampled_at_ != MonoTime()) {
    ops_per_second = double(commands - sampled_commands_) / seconds;
    input_kbps = double(input_bytes - sampled_input_) / seconds / 1024;
    output_kbps = double(output_bytes - sampled_output_) / seconds / 1024;
  }
  sampled_at_ = now;
  sampled_commands_ = commands;
  sampled_input_ = input_bytes;
  sampled_output_ = output_bytes;
}

Clients::Clients(Reactor& reactor, Net& net, const Options& options, Owner owner)
    : reactor_(reactor), net_(net), options_(options), owner_(std::move(owner)) {}

Clients::~Clients() {
  lifetime_.end();
  clear();
}

void Clients::clear() {
  listening_ = {};
  further_.clear();
  gathered_.clear();
  all_.clear();
  streams_ = unproven_streams_ = 0;
  for (const auto& link : std::exchange(links_, {})) link->close();
}

Status Clients::listen(const Options& where) {
  Result<Listening> made = listen_for_clients(
      net_, where, [this](std::unique_ptr<Conn> conn) { accept(std::move(conn)); });
  if (!made.ok()) return made.status();
  listening_ = std::move(made.value());
  return {};
}

Status Clients::listen_also(const Options& where) {
  Listening first = std::exchange(listening_, {});
  const Status status = listen(where);
  further_.push_back(std::exchange(listening_, std::move(first)));
  return status;
}

void Clients::accept_waiting() {
  listening_.accept_waiting();
  for (Listening& each : further_) each.accept_waiting();
  for (const auto& link : links_) link->receive();
}

// "Any port" stays the one that it was.
Status Clients::listen_again() {
  Options wanted = options_;
  for (const Address& address : addresses()) {
    if (wanted.resp_port == 0 && !address.is_unix()) wanted.resp_port = address.port;
  }
  listening_ = {};
  return listen(wanted);
}

void Clients::stop() {
  stopping_ = true;
  listening_ = {};
  further_.clear();
  for (const auto& [id, client] : all_) client->update_reading();
}

// Redis refuses these with one line before anything is read.
void Clients::refuse(Conn& conn, std::string_view error) {
  ++stats.connections_rejected;
  std::string line = "-" + std::string(error) + "\r\n";
  const iovec part{line.data(), line.size()};
  (void)conn.writev(std::span(&part, 1));
}

void Clients::accept(std::unique_ptr<Conn> conn) {
  ++stats.connections_received;
  if (is_full()) return refuse(*conn, "ERR max number of clients reached");
  if (options_.resp_protected_mode && owner_.open_to_all() && !conn->peer().is_loopback()) {
    return refuse(*conn, "DENIED This " + std::string(owner_.name) +
                             " runs in protected mode: without a password only clients on the same "
                             "host are accepted. Set resp.password (requirepass), or "
                             "resp.protected_mode: no if only trusted clients can reach it.");
  }
  if (!conn->peer().is_unix()) conn->set_keepalive(options_.resp_keepalive_s);
  adopt(std::move(conn));
}

// The link sends the reply to GATEWAY LINK, so no frame can come before it reads.
void Clients::add_link(std::unique_ptr<Conn> conn, bool has_secret) {
  const auto on_open = [this, has_secret](std::unique_ptr<Conn> stream) {
    accept_stream(std::move(stream), has_secret);
  };
  links_.push_back(std::make_shared<Multiplexer>(reactor_, std::move(conn), on_open, "+OK\r\n"));
}

// Gateways bound their own clients, but without the secret anybody may pose as one.
void Clients::accept_stream(std::unique_ptr<Conn> stream, bool has_secret) {
  constexpr uint64_t kStreamsPerClient = 16;
  if (stopping_) return;
  if (!has_secret && unproven_streams_ >= kStreamsPerClient * options_.resp_max_clients) {
    return refuse(*stream, "ERR max number of clients reached");
  }
  ++streams_;
  unproven_streams_ += has_secret ? 0 : 1;
  ClientConn& client = adopt(std::move(stream));
  client.is_stream = true;
  client.has_secret = has_secret;
}

ClientConn& Clients::adopt(std::unique_ptr<Conn> conn) {
  const uint64_t id = std::exchange(next_id_, next_id_ + id_step_);
  ClientConn& made = *all_.emplace(id, owner_.make(id, std::move(conn))).first->second;
  made.update_reading();
  return made;
}

ClientConn* Clients::find(uint64_t id) const {
  const auto found = all_.find(id);
  return found == all_.end() ? nullptr : found->second.get();
}

void Clients::resume_later(ClientConn& client) {
  to_resume_.push_back(client.id());
  if (to_resume_.size() > 1) return;
  reactor_.post(lifetime_.guard([this] { resume_all(); }));
}

void Clients::resume_all() {
  for (const uint64_t id : std::exchange(to_resume_, {})) {
    if (ClientConn* client = find(id)) client->process_buffered();
  }
}

bool Clients::gather(ClientConn& client) {
  if (gathers_) {
    gathered_.push_back(&client);
    return true;
  }
  gathers_ = reactor_.run_after_events(lifetime_.guard([this] { run_gathered(); }));
  return false;
}

// A request may be a long script, which calls this again for the clients behind it.
void Clients::run_gathered() {
  constexpr size_t kAtOnce = 16;  // What is asked for earlier leaves the caches before it is used.
  gathers_ = false;
  for (size_t ran = 0; !gathered_.empty(); ++ran) {
    for (int pass = 0; ran % kAtOnce == 0 && pass < ConnHandler::kPrefetchPasses; ++pass) {
      for (ClientConn* client : gathered_ | std::views::take(kAtOnce)) client->prefetch_input(pass);
    }
    ClientConn* const next = gathered_.front();
    gathered_.pop_front();
    next->process_buffered();
  }
}

void Clients::free_closed(const std::function<void(ClientConn&)>& before) {
  // By index: who goes may close others.
  for (size_t i = 0; i < to_free.size(); ++i) {
    ClientConn& client = *to_free[i];
    before(client);
    streams_ -= client.is_stream ? 1 : 0;
    unproven_streams_ -= client.is_stream && !client.has_secret ? 1 : 0;
    if (auto link = client.take_link()) add_link(std::move(link), client.has_secret);
    all_.erase(client.id());
  }
  to_free.clear();
  std::erase_if(links_, [](const auto& link) { return link->closed(); });
}

}  // namespace holdfast
