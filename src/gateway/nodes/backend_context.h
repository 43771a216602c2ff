// What all connections from a gateway to the nodes share, and how one of them is to be made.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/metrics.h"
#include "base/net/net.h"
#include "base/reactor/reactor.h"
#include "base/seldom.h"
#include "base/text/parse_number.h"
#include "gateway/nodes/node_call.h"
#include "gateway/nodes/own_deployment.h"
#include "options/options.h"

namespace holdfast {

class Access;
class Backend;
class ClientConn;
class NodeLink;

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
  Counter forwarded = 0;   // commands sent to nodes, parts of split ones each
  Counter direct = 0;      // of these: see direct.h
  Counter taken_back = 0;  // direct ones whose node ceased to lead
  Counter splits = 0;      // commands that were split, or sent to all shards
  Counter retries = 0;     // commands sent again
  Counter moved = 0;       // of these: the slot was elsewhere
  Counter asked = 0;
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

  BackendContext(Reactor& reactor_in, Net& net_in, const Options& options_in);
  ~BackendContext();

  bool is_in_single_server() const;
  NodeLink& link_to(const std::string& address);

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
  std::map<std::string, std::unique_ptr<NodeLink>> links;  // by address
  Seldom logged;                                           // Many connections break for one reason.
  // Only a gateway within a node has this hook. It connects to that node without a socket, and
  // gives null for any other address.
  std::function<std::unique_ptr<Conn>(const std::string& address)> connect_own_node;
  // Gives the address at which others reach a node. The map keeps a single server's first one.
  std::function<std::string(const std::string& address)> current_address = std::identity();
  // The node behind a backend cannot be reached, broke the connection, or does not answer.
  std::function<void(const std::string& address)> on_trouble;
  std::function<void()> on_break;  // A connection is about to end with calls on it.
  // What is queued for a node is little again, and these clients have waited for that.
  std::function<void(const std::vector<uint64_t>& clients)> on_relief;
  bool holdfast = false;     // Only such nodes know TAG, WITHIN and GATEWAY.
  uint64_t queue_limit = 0;  // bytes that may wait for one node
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
  const ClientConn* client = nullptr;  // whose commands it carries; null: the gateway's own
  std::string setup;                   // a command to be sent once it is connected
  bool may_be_silent = false;          // commands that wait go over it
  bool quiet = false;                  // that it broke is told by its owner
  bool optional = false;               // It is no trouble if it cannot connect.
  bool own_socket = false;             // It tries an address, so it does not take the link there.
  bool reads_replicas = false;         // See GATEWAY READS.
  bool takes_probes = false;           // See Backend::probe().
  // If the node refuses it, that is the answer to what is sent over it.
  bool answers_refusal = false;
  // RESP3 pushes and the lines of MONITOR; null: they are dropped.
  // `answered`: the highest NodeCall::sequence whose answer has come before the push.
  std::function<void(std::string_view push, uint64_t answered)> on_push;
  std::function<void()> on_ready;  // it is connected, perhaps again
  // The connection broke, with or without commands on it.
  std::function<void()> on_break;
};

}  // namespace holdfast
