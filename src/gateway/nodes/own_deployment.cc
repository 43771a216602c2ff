// See own_deployment.h.
#include "gateway/nodes/own_deployment.h"

#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/sha.h"
#include "resp/protocol/append_command.h"

namespace holdfast {

bool OwnDeployment::asks_seeds() const {
  return options_.mode == Mode::kGateway && options_.cluster_coordinators.empty();
}

std::string OwnDeployment::request(std::string_view nonce) const {
  const std::string proof = Introduction::proof_of_gateway(options_.cluster_secret, nonce);
  const std::string other = Introduction::proof_of_gateway(options_.cluster_previous_secret, nonce);
  std::string bytes;
  append_command(&bytes, std::vector<std::string_view>{"GATEWAY", "MEET", nonce, proof, other});
  return bytes;
}

bool OwnDeployment::proves_secret(const Introduction& node, std::string_view nonce) const {
  const auto proves = [&](const std::string& secret) {
    return !secret.empty() && equal_in_constant_time(node.proof, node.proof_of_node(secret, nonce));
  };
  return proves(options_.cluster_secret) || proves(options_.cluster_previous_secret);
}

// Seeds need no secret. But if one of them has this gateway's, the others' addresses may be stale.
bool OwnDeployment::looks_for_secret() const {
  return asks_seeds() && !options_.cluster_secret.empty() && options_.gateway_seeds.size() > 1 &&
         !has_secret_ && !has_tried_seeds_;
}

// A copy may be rescued only to look at its keys. An election takes up to two failure timeouts.
bool OwnDeployment::may_take(Identity other) const {
  constexpr int64_t kMarginMs = 5000;
  if (identity_ == 0 || other == identity_) return true;
  const int64_t patience_ms = 2 * options_.cluster_failure_timeout_ms + kMarginMs;
  return continues(identity_, other) && clock_.mono() - primary_at_ >= from_ms(patience_ms);
}

bool OwnDeployment::meet(const std::string& address, std::string_view nonce,
                         std::string_view reply) {
  if (mutant(Mutant::kMeetAnybody)) return true;
  const auto node = reply.starts_with('+') ? Introduction::decode(reply.substr(1)) : std::nullopt;
  const bool proves = node && proves_secret(*node, nonce);
  if (!proves && !(node && node->has_secret) && looks_for_secret()) return false;
  if (reply.starts_with("-ERR unknown subcommand")) {  // Redis would not know GATEWAY at all.
    refuse_older(address);
    return false;
  }
  if (!node) {  // It is no Holdfast.
    if (labelled_) refuse(address, 0);
    return !labelled_;
  }
  const bool insists = options_.cluster_require_secret && (has_secret_ || !asks_seeds());
  const bool needs_proof = !options_.cluster_secret.empty() && (node->has_secret || insists);
  const char* differs = needs_proof && !proves                                  ? "cluster.secret"
                        : !asks_seeds() && node->cluster != options_.cluster_id ? "cluster.id"
                                                                                : nullptr;
  if (differs != nullptr) {
    note_refusal(fmt::format(
        "the server at {} is not used, because it has another {} than this gateway. Correct the "
        "address or the setting",
        address, differs));
    return false;
  }
  if (proves && !are_strangers(identity_, node->identity)) has_secret_ = true;
  // An empty node may yet become anybody's. Empty coordinators must be reached for VIEW RECOVER.
  if (node->identity == 0) return !labelled_ || node->coordinates;
  if (asks_seeds() && may_take(node->identity)) {
    if (node->identity != identity_) note_primary();
    tell(node->identity, labelled_ || node->labelled);
  }
  if (node->identity == identity_ && !node->coordinates) {
    default_may_accept_ = node->default_may_accept;
  }
  if (!are_strangers(identity_, node->identity)) return true;
  refuse(address, node->identity);
  return false;
}

void OwnDeployment::refuse_older(const std::string& address) {
  note_refusal(
      fmt::format("the server at {} is not used, because it runs a release before 0.3.0, or an "
                  "unfinished 0.3.0. Stop all nodes, and "
                  "then start them with this release",
                  address));
}

void OwnDeployment::refuse(const std::string& address, Identity other) {
  refused_[other] = clock_.mono();
  std::string why = fmt::format(
      "the server at {} is not used, because it has the data of another deployment ({}) than this "
      "gateway's ({:016x}). Check its address and its data.dir",
      address, other == 0 ? "one without an identity" : fmt::format("{:016x}", other), identity_);
  if (options_.mode == Mode::kGateway) {
    why += fmt::format(". To serve that data instead, send GATEWAY ACCEPT {:016x}", other);
  }
  note_refusal(std::move(why));
}

bool OwnDeployment::has_refused(Identity other) const {
  const auto found = refused_.find(other);
  return found != refused_.end() && clock_.mono() - found->second < 60s;
}

void OwnDeployment::note_refusal(std::string why) {
  refusal_ = std::move(why);
  refused_at_ = clock_.mono();
  if (logged_.may_say(refusal_, refused_at_)) log_warning(refusal_);
}

std::string_view OwnDeployment::refusal() const {
  constexpr Duration kRecentTime = 3s;
  return clock_.mono() - refused_at_ < kRecentTime ? refusal_ : std::string_view();
}

}  // namespace holdfast
