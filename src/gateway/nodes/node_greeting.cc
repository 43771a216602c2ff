// See node_greeting.h.
#include "gateway/nodes/node_greeting.h"

#include <algorithm>

#include "base/assert.h"
#include "base/net/write_rest.h"
#include "gateway/nodes/backend_context.h"
#include "resp/acl/access.h"
#include "resp/front_client.h"
#include "resp/protocol/append_command.h"

namespace holdfast {
namespace {

// A gateway inside a server shares that server's password, unless it has a user of its own.
const std::string& password_at_nodes(const Options& options) {
  const bool shares = options.mode != Mode::kGateway && options.gateway_user.empty();
  return shares ? options.resp_password : options.gateway_password;
}

}  // namespace

std::string introduction_of(const ClientConn& client) {
  return encode_command({"GATEWAY", "FOR", client.settings.name, client.address().to_string()});
}

// The gateway has checked the password of a shared user itself.
bool NodeGreeting::vouches() const {
  using Login = BackendOptions::Login;
  if (context_.access == nullptr || options_.login == Login::kNone) return false;
  const SharedState& shared = context_.access->shared();
  const std::string& user =
      options_.login == Login::kClient ? options_.user : context_.options.gateway_user;
  return !shared.key.empty() && (options_.login == Login::kItself ||
                                 shared.users.contains(user.empty() ? "default" : user));
}

// The users and passwords to try, in order. A node that has just started, or was cut off, may not
// have the gateway's key yet.
std::vector<NodeGreeting::Credentials> NodeGreeting::logins() const {
  using Login = BackendOptions::Login;
  const Options& own = context_.options;
  if (options_.login == Login::kNone) return {{}};
  const bool of_client = options_.login == Login::kClient;
  const std::string_view user = of_client ? options_.user : own.gateway_user;
  const std::string_view name = user.empty() ? "default" : user;
  const bool is_itself = options_.login == Login::kItself;
  std::vector<Credentials> all;
  const auto proofs = vouches() ? context_.access->own_passwords() : std::vector<std::string>();
  for (const std::string& proof : proofs) all.emplace_back(is_itself ? kGatewayName : name, proof);
  // Other gateways get the key without a login. The secret is not used for clients, because without
  // the key a gateway has checked them against its own file, whose password may have been revoked.
  if (is_itself && context_.deployment.asks_seeds() && !own.cluster_secret.empty()) {
    all.emplace_back(kGatewayName, Access::password_of_gateway(own.cluster_secret));
  }
  if (!of_client) {
    for (const std::string& learned : context_.learned_passwords) all.emplace_back(name, learned);
  }
  const std::string& password = of_client ? options_.password : password_at_nodes(own);
  // A connection without a login would get NOAUTH for ever. An open node takes any password.
  if (password.empty() && !proofs.empty()) {
    all.emplace_back(name, proofs.front());
  } else {
    all.emplace_back(user, password);
  }
  if (!of_client && name == "default" && !own.resp_previous_password.empty()) {
    all.emplace_back(user, own.resp_previous_password);
  }
  return all;
}

// Passwords are learned and forgotten between two tries, so a place in the list would not do.
std::optional<NodeGreeting::Credentials> NodeGreeting::untried_login() const {
  for (Credentials& login : logins()) {
    if (std::ranges::find(tried_, login) == tried_.end()) return std::move(login);
  }
  return std::nullopt;
}

void NodeGreeting::reset() {
  bytes_.clear();
  sent_ = 0;
  steps_.clear();
  answer_.clear();
  client_id_.clear();
  has_features_ = false;
}

void NodeGreeting::write(bool of_stream) {
  const auto add = [this](const std::vector<std::string_view>& words, Step kind = Step::kRequired) {
    append_command(&bytes_, words);
    steps_.insert(steps_.begin(), kind);
  };
  const auto& [user, password] = tried_.emplace_back(untried_login().value_or(logins().back()));
  is_as_gateway_ = user == kGatewayName;
  const bool logs_in = options_.login == BackendOptions::Login::kClient || !password.empty();
  // HELLO names the connection because, unlike CLIENT SETNAME, it is allowed to every user. Its
  // answer also shows that a node is there, and not just a proxy that took the connection.
  if (logs_in && options_.protocol == 3) {
    add({"HELLO", "3", "AUTH", user.empty() ? "default" : std::string_view(user), password,
         "SETNAME", kGatewayName});
  } else if (options_.protocol == 3) {
    add({"HELLO", "3", "SETNAME", kGatewayName});
  } else {
    if (logs_in) add(auth_command(user, password));
    // This fails before a login, and before Redis 6.
    add({"HELLO", "2", "SETNAME", kGatewayName}, Step::kOptional);
  }
  if (context_.holdfast) add({"GATEWAY", "FEATURES"}, Step::kFeatures);
  if (options_.database != 0) add({"SELECT", std::to_string(options_.database)});
  if (options_.reads_replicas) add({"GATEWAY", "READS"}, Step::kOptional);
  if (!of_stream) {
    nonce_ = std::to_string(++context_.nonce);
    bytes_ += context_.deployment.request(nonce_);
    steps_.insert(steps_.begin(), Step::kMeet);
  }
  if (!options_.setup.empty()) steps_.insert(steps_.begin(), Step::kRequired);
  bytes_ += options_.setup;
  if (of_stream && options_.client != nullptr) bytes_ += introduction_of(*options_.client);
}

bool NodeGreeting::send(Conn& conn) { return write_rest(conn, bytes_, &sent_); }

bool NodeGreeting::take(std::string_view piece, bool done, bool failed) {
  constexpr size_t kMaxAnswerBytes = 64 << 10;
  constexpr std::string_view kIdField = "$2\r\nid\r\n:";
  HF_ASSERT(!is_answered());
  if (answer_.size() < kMaxAnswerBytes) answer_.append(piece);
  if (!done) return true;
  const std::string answer = std::exchange(answer_, {});
  const Step step = steps_.back();
  steps_.pop_back();
  if (const size_t at = answer.find(kIdField); at != std::string::npos) {
    const size_t digits = at + kIdField.size();
    client_id_ = answer.substr(digits, answer.find('\r', digits) - digits);
  }
  if (step == Step::kFeatures) has_features_ = !failed;
  return step != Step::kMeet || context_.deployment.meet(address_, nonce_, answer);
}

}  // namespace holdfast
