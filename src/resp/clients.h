// Clients: those of one server or gateway: where they come in and who may, what they share, and who
// of them is resumed, written or freed next.
//
// A gateway comes as a client, and then makes its connection a *link*. Each stream of that is a
// client again, but only the link counts towards resp.max_clients.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <ranges>
#include <string_view>
#include <vector>

#include "base/lifetime.h"
#include "base/metrics.h"
#include "base/net/multiplexer.h"
#include "base/net/net.h"
#include "base/reactor/reactor.h"
#include "base/seldom.h"
#include "options/client_listeners.h"
#include "options/options.h"
#include "resp/client_memory.h"
#include "resp/intake.h"

namespace holdfast {

class ClientConn;
class CommandTable;

struct ClientStats {
  Counter connections_received = 0;
  Counter connections_rejected = 0;
  Counter input_bytes = 0;
  Counter output_bytes = 0;
  Counter query_buffer_closed = 0;
  Counter output_buffer_closed = 0;
  Counter evicted = 0;

  // Over the last second. sample() is called several times a second, with the commands so far.
  double ops_per_second = 0, input_kbps = 0, output_kbps = 0;
  void sample(MonoTime now, uint64_t commands);

 private:
  MonoTime sampled_at_;
  uint64_t sampled_commands_ = 0, sampled_input_ = 0, sampled_output_ = 0;
};

class Clients {
 public:
  static constexpr size_t kReadBufferBytes = 64 * 1024;

  struct Owner {
    std::string_view name;  // "server", as a refused client is told
    const CommandTable& commands;
    std::function<bool()> open_to_all;              // no password is asked for
    std::function<bool(std::string_view)> is_user;  // there may be one of that name
    std::function<std::unique_ptr<ClientConn>(uint64_t id, std::unique_ptr<Conn>)> make;
  };

  // All references outlive the clients, and so does what `owner` refers to.
  Clients(Reactor& reactor, Net& net, const Options& options, Owner owner);
  ~Clients();
  Clients(const Clients&) = delete;
  Clients& operator=(const Clients&) = delete;

  // Opens the listeners of these options; the first failure is returned with its address.
  Status listen(const Options& where);
  // Opens further ones, which addresses() leaves out.
  Status listen_also(const Options& where);
  // After resp.bind or resp.port was changed. Who is connected stays. After an error it listens
  // nowhere.
  Status listen_again();
  // Where it listens, ports resolved.
  std::vector<Address> addresses() const { return listening_.addresses(); }
  // The ids of clients are `first`, `first + step` and so on. REQUIRES: there was none yet.
  void number_from(uint64_t first, uint64_t step) {
    next_id_ = first;
    id_step_ = step;
  }
  // Accepts who waits, and reads the links, now and not in the next turn.
  void accept_waiting();
  // One that did not come by itself.
  ClientConn& adopt(std::unique_ptr<Conn> conn);
  // Accepts and reads nothing more; what is answered still leaves.
  void stop();
  bool stopping() const { return stopping_; }
  // Ends all of them at once.
  void clear();

  const std::map<uint64_t, std::unique_ptr<ClientConn>>& all() const { return all_; }
  // The same, each as what its owner has made it.
  template <typename Client>
  auto all_as() const {
    return std::views::transform(
        all_, [](const auto& entry) -> Client& { return static_cast<Client&>(*entry.second); });
  }
  ClientConn* find(uint64_t id) const;  // null: it is gone
  bool is_full() const {
    return all_.size() - streams_ + links_.size() >= options_.resp_max_clients;
  }
  const std::vector<std::shared_ptr<Multiplexer>>& links() const { return links_; }

  ClientMemory& memory() { return memory_; }
  const ClientMemory& memory() const { return memory_; }
  Intake& intake() { return intake_; }
  const Options& options() const { return options_; }
  const CommandTable& commands() const { return owner_.commands; }
  bool is_user(std::string_view name) const { return owner_.is_user(name); }
  Net& net() const { return net_; }
  size_t network_threads() const { return net_.threads_in_use(); }
  Clock& clock() const { return reactor_.clock(); }
  // For one read at a time, which is run before the next.
  std::unique_ptr<char[]> read_buffer = std::make_unique<char[]>(kReadBufferBytes);
  ClientStats stats;
  Seldom refused_tls;  // in the log

  // --- called by clients ---
  // ClientConn::process_buffered() after this callback.
  void resume_later(ClientConn& client);
  // Whether the client's short request is to wait for the others of this turn, so that their cache
  // misses overlap. ClientConn::process_buffered() then runs it. A turn's first request never
  // waits.
  bool gather(ClientConn& client);
  void run_gathered();
  // Clients to be written, and to be freed, at the end of the turn.
  std::vector<ClientConn*> to_flush;
  std::vector<ClientConn*> to_free;

  // --- at the end of a turn ---
  // `before` is told of each.
  void free_closed(const std::function<void(ClientConn&)>& before);

 private:
  void accept(std::unique_ptr<Conn> conn);
  void add_link(std::unique_ptr<Conn> conn, bool has_secret);
  void accept_stream(std::unique_ptr<Conn> stream, bool has_secret);
  void refuse(Conn& conn, std::string_view error);
  void resume_all();

  Reactor& reactor_;
  Net& net_;
  const Options& options_;
  const Owner owner_;
  Listening listening_;
  std::vector<Listening> further_;
  uint64_t next_id_ = 1, id_step_ = 1;
  Intake intake_{reactor_.clock(), options_};
  ClientMemory memory_{reactor_, options_};
  std::map<uint64_t, std::unique_ptr<ClientConn>> all_;
  std::vector<std::shared_ptr<Multiplexer>> links_;
  size_t streams_ = 0;           // among all_
  size_t unproven_streams_ = 0;  // of those, on links without the secret
  std::vector<uint64_t> to_resume_;
  std::deque<ClientConn*> gathered_;  // empty at the end of a turn, when clients are freed
  bool gathers_ = false;
  bool stopping_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
