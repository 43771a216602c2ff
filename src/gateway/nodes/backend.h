// Backend: one connection to a storage node, over which commands of many clients go, one behind the
// other, and their answers come back in that order.
//
// It connects when the first command is there, and again after it broke. What happens to a command
// when the connection breaks follows from how far it got: if its last byte was never handed to the
// kernel it was refused for certain, else its outcome is unknown (B1). Commands of one session over
// one backend are carried out in the order of send() (B2).
//
// Threads: the reactor's only. Its owner destroys it at the end of a turn, never inside a callback.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <unordered_set>
#include <vector>

#include "base/metrics.h"
#include "base/net/net.h"
#include "base/reactor/reactor.h"
#include "base/text/parse_number.h"
#include "gateway/nodes/node_call.h"
#include "gateway/nodes/node_greeting.h"
#include "gateway/nodes/own_deployment.h"
#include "gateway/nodes/wire_chunks.h"
#include "options/options.h"
#include "resp/protocol/reply_framer.h"

namespace holdfast {

class Access;
class Backend;

// The gateway's own refusal begins so, if it has no connection to a node.
inline constexpr std::string_view kUnreachableNode = "CLUSTERDOWN node ";

std::string encode_command(std::initializer_list<std::string_view> words);
// The number with which a text from a node or another gateway begins; 0 if there is none.
template <typename N = uint64_t>
N leading_number(std::string_view text) {
  N number = 0;
  (void)parse_number(text, &number);
  return number;
}
// The text of an error reply, without "-" and line end; empty for any other reply.
inline std::string_view error_in(std::string_view reply) {
  return reply.starts_with('-') ? reply.substr(1, reply.find('\r') - 1) : std::string_view();
}

struct GatewayStats {
  Counter forwarded = 0;  // commands sent to nodes, parts of split ones each
  Counter splits = 0;     // commands that were split, or sent to all shards
  Counter retries = 0;    // commands sent again
  Counter moved = 0;      // of these: the slot was elsewhere
  Counter asked = 0;
  Counter sent_apart = 0;       // commands that a node turned away from a shared connection
  Counter sent_to_primary = 0;  // reads that the nearest copy did not answer
  Counter joint_reads = 0;      // that went to a home together with those of other clients
  Counter given_up = 0;         // refused until their time was over
  Counter unknown = 0;          // writes of which nobody knows whether they were carried out
  Counter suspects = 0;         // reports of a primary that cannot be reached
  Counter backend_breaks = 0;
  Counter throttled = 0;  // times that a client was not read because a node was behind
  Counter backend_input_bytes = 0, backend_output_bytes = 0;
  Histogram answer_us;  // from a request's bytes to its whole answer
};

// What all backends of a gateway share.
struct BackendContext {
  static constexpr size_t kReadBufferBytes = 128 * 1024;

  BackendContext(Reactor& reactor_in, Net& net_in, const Options& options_in)
      : reactor(reactor_in), net(net_in), options(options_in) {}

  bool is_in_single_server() const;

  Reactor& reactor;
  Net& net;
  const Options& options;          // read at each login, because passwords change at run time
  const Access* access = nullptr;  // likewise; null: there is none
  OwnDeployment deployment{options, reactor.clock()};
  uint64_t nonce = 0;  // of the last GATEWAY MEET; it begins at random
  NodeCallPool calls;
  GatewayStats stats;
  std::unique_ptr<char[]> read_buffer = std::make_unique<char[]>(kReadBufferBytes);
  std::list<Backend*> backends;  // all that there are, in the order they were made
  std::vector<Backend*> unflushed;
  // Only a gateway within a node has this hook. It connects to that node without a socket, and
  // gives null for any other address.
  std::function<std::unique_ptr<Conn>(const std::string& address)> connect_own_node;
  // Gives the address at which others reach a node. The map keeps a single server's first one.
  std::function<std::string(const std::string& address)> current_address = std::identity();
  // The node behind a backend cannot be reached, broke the connection, or does not answer.
  std::function<void(const std::string& address)> on_trouble;
  std::function<void()> on_break;  // A connection is about to end with calls on it.
  // What is queued for a backend is little again, and these clients have waited for that.
  std::function<void(const std::vector<uint64_t>& clients)> on_relief;
  bool holdfast = false;     // Only such nodes know TAG, WITHIN and GATEWAY.
  uint64_t queue_limit = 0;  // bytes that may wait for one backend
  Duration silence = 0s;     // a node that answers nothing for so long is suspected
  std::vector<std::string> learned_passwords;  // newest first; see Gateway::learn_password()
};

struct BackendOptions {
  int protocol = 2;
  // kGateway is for the clients of the user "default", and kItself for the gateway's own business.
  enum class Login : uint8_t { kGateway, kItself, kClient, kNone };
  Login login = Login::kGateway;
  std::string user, password;  // of kClient
  int database = 0;
  std::string setup;            // a command to be sent once it is connected
  bool may_be_silent = false;   // commands that wait go over it
  bool quiet = false;           // that it broke is told by its owner
  bool optional = false;        // It is no trouble if it cannot connect.
  bool shared = false;          // Many clients use it, so nothing should wait on it.
  bool reads_replicas = false;  // See GATEWAY READS.
  bool takes_probes = false;    // See Backend::probe().
  // It is one client's own: if the node refuses it, that is the answer to what is sent over it.
  bool answers_refusal = false;
  // RESP3 pushes and the lines of MONITOR; null: they are dropped.
  // `answered`: the highest NodeCall::sequence whose answer has come before the push.
  std::function<void(std::string_view push, uint64_t answered)> on_push;
  std::function<void()> on_ready;  // it is connected, perhaps again
  std::function<void()> on_idle;   // Nothing on it is unanswered any more.
  // It broke, with or without commands on it.
  std::function<void()> on_break;
};

class Backend final : public ConnHandler, private ReplySink {
 public:
  Backend(BackendContext& context, std::string address, BackendOptions options);
  ~Backend() override;
  Backend(const Backend&) = delete;
  Backend& operator=(const Backend&) = delete;

  const std::string& address() const { return address_; }
  int protocol() const { return options_.protocol; }
  int database() const { return options_.database; }
  bool reads_replicas() const { return options_.reads_replicas; }

  // False: the last attempt to connect failed a moment ago.
  bool may_send(MonoTime now) const { return now >= not_before_; }
  // Sends `bytes`, which may be those of call.bytes. `asking`: behind an ASKING. `head`: what goes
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
  // The node's id of this connection; empty if it is not known.
  std::string_view client_id() const { return connected() ? greeting_.client_id() : ""; }
  std::string local_host() const { return connected() ? conn_->local().host : std::string(); }
  // The connection calls nobody back from now on.
  void mute();
  // The connection uses the callbacks of these options from now on.
  void call_back(const BackendOptions& options);
  // Connects, unless it has or has just failed to.
  void open(MonoTime now) {
    if (state_ == State::kClosed && may_send(now)) connect();
  }
  // Sends what has no answers but pushes.
  void send_plain(std::string_view bytes);
  // The sink is not interested any more; it does not own the call any more either.
  static void abandon(NodeCall& call) { call.sink = nullptr; }

  // Bytes and commands that are not answered.
  uint64_t unanswered_bytes() const {
    return first_ == nullptr ? 0 : queue_.appended() - answered_;
  }
  size_t unanswered() const { return unanswered_; }
  // `part`: 2 asks whether it is half full.
  bool full(uint64_t part = 1) const {
    constexpr size_t kMostCommands = 50'000;  // Whoever comes next waits for all of them.
    return unanswered_bytes() > context_.queue_limit / part || unanswered_ > kMostCommands / part;
  }
  bool is_blocked() const { return first_ != nullptr && first_->blocks(); }
  NodeCall* first_call() const { return first_; }      // The others follow by next_of_backend.
  MonoTime heard_at() const { return heard_at_; }      // when its last bytes came
  bool is_in_memory() const { return is_in_memory_; }  // It goes to the node of this process.
  std::vector<uint64_t> throttled;                     // the clients that wait for relief
  bool is_as_gateway() const { return greeting_.is_as_gateway(); }
  // The node takes GATEWAY FOR, LISTEN and the like: it is no Redis, and the connection has a
  // login.
  bool has_features() const { return connected() && greeting_.has_features(); }
  // The node turns away what would wait on this connection. Until connected(), any Holdfast may.
  bool turns_away() const {
    return options_.shared && (connected() ? greeting_.has_features() : context_.holdfast);
  }
  bool connected() const { return state_ == State::kReady; }
  // The last attempt to connect has got as far as the other machine's listener.
  bool was_reached() const { return greeting_.was_begun(); }
  bool closed() const { return state_ == State::kClosed; }
  // A command is there, and nothing has come back for so long.
  bool silent_for(Duration time, MonoTime now) const {
    return connected() && first_ != nullptr && !probing_ && now - since_ > time;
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
  void close(std::string_view reason);

  void on_readable() override;
  void on_writable() override;

 private:
  enum class State : uint8_t { kClosed, kConnecting, kGreeting, kReady };
  static constexpr Duration kConnectTime = 1s;
  static constexpr Duration kBackoff = 20ms;
  static constexpr size_t kMaxErrorBytes = 64 * 1024;
  static constexpr size_t kReadsPerTurn = 4;

  void connect();
  bool may_try_other_login() const;
  void load_scripts(const NodeCall& call);
  void on_reply(NodeCall& call, std::string_view piece, bool done) override;
  void on_refused(NodeCall& call, const NodeRefusal&, std::string_view) override { on_lost(call); }
  void on_lost(NodeCall& call) override;
  void name_owner(uint64_t owner);
  void relieve();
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
  const std::string address_;
  BackendOptions options_;
  std::list<Backend*>::iterator self_;  // among the context's
  State state_ = State::kClosed;
  std::unique_ptr<Conn> conn_;
  MonoTime since_;  // of the state; in kReady: of the last bytes, or of the oldest call
  MonoTime heard_at_;
  MonoTime not_before_;
  NodeGreeting greeting_{context_, options_, address_};
  std::vector<WireBytes> early_names_;  // each GATEWAY FOR that is queued behind the greeting
  bool is_in_memory_ = false;
  std::optional<uint64_t> owner_;         // that the node was last told of
  uint64_t resumed_at_ = 0;               // the position behind the last GATEWAY RESUME
  uint64_t resumed_ = 0;                  // its client
  std::unordered_set<uint64_t> scripts_;  // the serials of those that were loaded over it
  std::deque<Done> asked_;                // see ask()
  std::string refusal_;  // the line with which the node refused this connection; empty: it did not

  SendQueue queue_;
  NodeCall* first_ = nullptr;
  NodeCall* last_ = nullptr;
  size_t unanswered_ = 0;
  uint64_t answered_sequence_ = 0;  // see BackendOptions::on_push
  uint64_t answered_ = 0;           // position behind the last answered call
  ReplyFramer framer_;
  std::string kept_;  // an error, a greeting or a push in the making
  bool flush_pending_ = false;
  bool write_wanted_ = false;
  bool suspected_ = false;
  bool probing_ = false;  // Nothing has come since probe().
};

}  // namespace holdfast
