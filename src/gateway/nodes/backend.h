// Backend: one connection to a storage node, for one client or one task of the gateway. Commands go
// one behind the other, and their answers come back in that order. The connection is a stream of
// the node's link, or else a socket (node_link.h).
//
// It connects when the first command is there, and again after it broke. What happens to a command
// when the connection breaks follows from how far it got: if its last byte was never handed to the
// connection it was refused for certain, else its outcome is unknown (B1). Commands are carried out
// in the order of send() (B2).
//
// Threads: the reactor's only. Its owner destroys it at the end of a turn, never inside a callback.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "base/net/net.h"
#include "gateway/nodes/backend_context.h"
#include "gateway/nodes/node_greeting.h"
#include "gateway/nodes/node_link.h"
#include "resp/protocol/reply_framer.h"

namespace holdfast {

class Backend final : public ConnHandler, private ReplySink, private NodeLink::User {
 public:
  Backend(BackendContext& context, const std::string& address, BackendOptions options);
  ~Backend() override;
  Backend(const Backend&) = delete;
  Backend& operator=(const Backend&) = delete;

  const std::string& address() const { return link_.address(); }
  int protocol() const { return options_.protocol; }
  int database() const { return options_.database; }
  bool reads_replicas() const { return options_.reads_replicas; }

  // False: the last attempt to connect failed a moment ago.
  bool may_send(MonoTime now) const {
    return !closed() || (now >= not_before_ && link_.may_connect(now));
  }
  // Sends `bytes`, which must not be the call's own. `asking`: behind an ASKING. `head`: what goes
  // before and has no answer.
  void send(NodeCall& call, std::string_view bytes, bool asking, std::string_view head = {});
  // Sends a command that belongs to no client, once. `done` gets the whole reply, which is empty if
  // the command was refused or lost; it may be null.
  using Done = std::function<void(std::string_view reply)>;
  // `blocks`: see Pace.
  void ask(std::string_view bytes, Done done, bool blocks = false);
  // If the connection is idle, the node must now answer on it as soon as on a new one.
  void probe();
  // Asks the node for its identity again, which an empty node gets later.
  void meet_again();
  // For the commands from now on.
  void change_protocol(int protocol);
  void client_renamed();
  // The node's id of this connection; empty if it is not known.
  std::string_view client_id() const { return connected() ? greeting_.client_id() : ""; }
  std::string local_host() const { return connected() ? conn_->local().host : std::string(); }
  // The connection calls nobody back from now on.
  void mute();
  // While it does not read, the node keeps its answers, and does not count as silent.
  void want_read(bool on);
  // Connects, unless it has or has just failed to.
  void open(MonoTime now) {
    if (state_ == State::kClosed && may_send(now)) connect();
  }
  // Sends what has no answers but pushes.
  void send_plain(std::string_view bytes);
  // The sink is not interested any more; it does not own the call any more either.
  static void abandon(NodeCall& call) { call.sink = nullptr; }

  // Bytes and commands that are not answered.
  uint64_t unanswered_bytes() const { return unanswered_bytes_; }
  size_t unanswered() const { return unanswered_; }
  // The connection is in use although nothing travels on it.
  void keep_open(MonoTime now) { heard_at_ = now; }
  NodeCall* first_call() const { return first_; }  // The others follow by next_of_backend.
  MonoTime heard_at() const { return heard_at_; }  // when its last bytes came
  bool is_in_memory() const { return link_.is_in_memory(); }
  bool is_stream() const { return is_stream_; }
  NodeLink& link() const { return link_; }
  // Whether the node takes clients' commands. A seed may accept the secret and still refuse those.
  bool is_admitted() const {
    return connected() && !(greeting_.is_as_gateway() && context_.deployment.asks_seeds());
  }
  // The node takes GATEWAY LISTEN and the like: it is no Redis, and the connection has a login.
  bool has_features() const { return connected() && greeting_.has_features(); }
  bool connected() const { return state_ == State::kReady; }
  // The last attempt to connect has got as far as the other machine's listener.
  bool was_reached() const { return greeting_.was_begun(); }
  bool closed() const { return state_ == State::kClosed; }
  // A command is there, or a stream's greeting, and nothing has come back for so long.
  bool silent_for(Duration time, MonoTime now) const {
    if (greets_on_link()) return now - since_ > std::max(time, NodeLink::kConnectTime);
    return connected() && first_ != nullptr && !probing_ && reads_ && now - since_ > time;
  }

  // Writes what was sent in this turn.
  void flush();
  // Regularly: notices what takes too long.
  void check(MonoTime now);
  // This process did: so long nobody else was silent.
  void stood_still(Duration time, MonoTime now) { since_ = std::min(since_ + time, now); }
  // The node computes, and will answer: its silence begins now.
  void is_busy(MonoTime now);
  // Ends the connection; commands on it are refused or lost.
  void close(std::string_view reason) override;

  bool may_watch = false;  // A WATCH has gone over it. Whoever ends that clears this.

 private:
  // kWaiting: its link is being made, and has a time limit of its own.
  enum class State : uint8_t { kClosed, kWaiting, kConnecting, kGreeting, kReady };
  static constexpr size_t kMaxErrorBytes = 64 * 1024;
  static constexpr size_t kReadsPerTurn = 4;

  void take_conn(std::unique_ptr<Conn> conn, bool is_stream) override;
  void on_readable() override;
  void on_writable() override;
  void connect();
  bool greets_on_link() const { return state_ == State::kGreeting && is_stream_; }
  void drop_conn();
  bool may_try_other_login() const;
  void load_scripts(const NodeCall& call);
  void on_reply(NodeCall& call, std::string_view piece, bool done) override;
  void on_refused(NodeCall& call, const NodeRefusal&, std::string_view) override { on_lost(call); }
  void on_lost(NodeCall& call) override;
  void count_queued(uint64_t bytes, bool reads);
  void advance(size_t bytes);
  void send_greeting();
  void greeted();
  void flush_soon();
  bool take(std::string_view bytes, MonoTime now);
  bool take_greeting(std::string_view piece, bool done);
  bool take_refusal(std::string_view piece, bool done);
  void take_piece(NodeCall& call, std::string_view piece, bool done, MonoTime now);
  void take_prelude(NodeCall& call, std::string_view piece, bool done);
  bool take_unknown_prefix(NodeCall& call);
  bool take_error(NodeCall& call);
  NodeCall* pop();
  void fail_all(std::string_view refusal);

  BackendContext& context_;
  NodeLink& link_;
  BackendOptions options_;
  std::list<Backend*>::iterator self_;  // among the context's
  State state_ = State::kClosed;
  std::unique_ptr<Conn> conn_;
  MonoTime since_;  // of the state; in kReady: of the last bytes, or of the oldest call
  MonoTime heard_at_;
  MonoTime not_before_;
  NodeGreeting greeting_{context_, options_, link_.address()};
  std::vector<uint64_t> scripts_;  // the serials of those that were loaded over it
  std::list<Done> asked_;          // see ask()
  std::string refusal_;  // the line with which the node refused this connection; empty: it did not

  NodeCall* first_ = nullptr;
  NodeCall* last_ = nullptr;
  NodeCall* unsent_ = nullptr;  // the first call that the connection has not taken whole
  size_t sent_ = 0;             // bytes of that
  std::string tail_;            // what has no answer, and goes behind the last call
  size_t unanswered_ = 0;
  uint64_t unanswered_bytes_ = 0;
  uint64_t answered_sequence_ = 0;  // see BackendOptions::on_push
  ReplyFramer framer_;
  std::string kept_;  // an error, a greeting or a push in the making
  bool is_stream_ = false;
  bool reads_ = true;
  bool flush_pending_ = false;
  bool write_wanted_ = false;
  bool suspected_ = false;
  bool probing_ = false;  // Nothing has come since probe().
};

}  // namespace holdfast
