// NodeGreeting: what a Backend says first on each connection, and what it learns from the answers.
// A greeting logs in, chooses protocol and database, and asks for the node's features. On a socket
// it also asks for the node's identity, which a stream has from its link.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/net/net.h"

namespace holdfast {

struct BackendContext;
struct BackendOptions;
class ClientConn;

// Tells a node whose commands follow on a stream, for its logs and MONITOR. It has no answer.
std::string introduction_of(const ClientConn& client);

class NodeGreeting {
 public:
  // All outlive the greeting.
  NodeGreeting(BackendContext& context, const BackendOptions& options, const std::string& address)
      : context_(context), options_(options), address_(address) {}

  // Forgets the last connection, but not which logins it has tried.
  void reset();
  // Makes the greeting, with the first login that has not been tried.
  void write(bool of_stream);
  // Sends as much of it as the connection takes. Returns false if that is closed.
  bool send(Conn& conn);
  bool was_begun() const { return sent_ > 0; }
  bool is_sent() const { return sent_ == bytes_.size(); }

  // An error in place of the next answer means that the node refuses the connection.
  bool needs_success() const { return steps_.back() == Step::kRequired; }
  // Takes a piece of the next answer. Returns false if the node is of another deployment.
  bool take(std::string_view piece, bool done, bool failed);
  bool is_answered() const { return steps_.empty(); }

  // The gateway answers for this login itself, and shows the secret or a key instead of a password.
  bool vouches() const;
  bool has_other_login() const { return untried_login().has_value(); }
  // The last login was by the key or the secret, as the gateway itself.
  bool is_as_gateway() const { return is_as_gateway_; }
  void forget_logins() { tried_.clear(); }

  // The node's answers to the greeting have shown the following so far.
  bool has_features() const { return has_features_; }
  std::string_view client_id() const { return client_id_; }

 private:
  enum class Step : uint8_t { kRequired, kOptional, kFeatures, kMeet };
  using Credentials = std::pair<std::string, std::string>;  // user and password

  std::vector<Credentials> logins() const;
  std::optional<Credentials> untried_login() const;

  BackendContext& context_;
  const BackendOptions& options_;
  const std::string& address_;
  std::vector<Credentials> tried_;  // The last is this connection's; the others were refused.
  std::string bytes_;
  size_t sent_ = 0;
  std::vector<Step> steps_;  // the answers that are still to come, the next one last
  std::string answer_;       // the one that is coming
  std::string client_id_;
  std::string nonce_;
  bool is_as_gateway_ = false;
  bool has_features_ = false;
};

}  // namespace holdfast
