// OwnDeployment: the deployment that a gateway stands for. Each connection to a node begins with
// GATEWAY MEET, and carries no client's command unless the reply passes here.
//
// A gateway that asks seeds stays with the first identity that it meets, and follows it through a
// rescue once the old group has had no primary for a while. If it has a secret, it first tries all
// seeds for one that proves it. Any other gateway is told its identity, by its node or by the
// coordinators.
//
// Threads: the reactor's only.
#pragma once

#include <string>
#include <string_view>

#include <functional>
#include <map>
#include "base/clock.h"
#include "base/identity.h"
#include "base/seldom.h"
#include "options/options.h"
#include "server/gateways/introduction.h"

namespace holdfast {

class OwnDeployment {
 public:
  // The references outlive it.
  OwnDeployment(const Options& options, Clock& clock)
      : options_(options), clock_(clock), identity_(options.accepted_identity) {}

  bool asks_seeds() const;
  Identity identity() const { return identity_; }
  // Whether all its nodes have the identity, so that one without it is not of this deployment.
  bool is_labelled() const { return labelled_; }
  void tell(Identity identity, bool labelled) {
    identity_ = identity;
    labelled_ = labelled;
  }

  // The seeds have named a primary.
  void note_primary() { primary_at_ = clock_.mono(); }
  void note_all_seeds_tried() { has_tried_seeds_ = true; }
  // Whether the user "default" may send GATEWAY ACCEPT, as the node that was met last has said.
  bool default_may_accept() const { return default_may_accept_; }

  std::string request(std::string_view nonce) const;
  // Takes the whole reply to request(), and returns whether that node may be used.
  bool meet(const std::string& address, std::string_view nonce, std::string_view reply);
  // Notes a stranger that was met in another way than by GATEWAY MEET.
  void refuse(const std::string& address, Identity other);
  // Notes a node that runs a release before 0.3.0, or an unfinished 0.3.0.
  void refuse_older(const std::string& address);
  // Whether a node of that deployment was refused in the last minute.
  bool has_refused(Identity other) const;
  // Says why a node was refused in the last few seconds; empty if none was.
  std::string_view refusal() const;

  bool node_is_nobody = false;  // The gateway is inside a node that is empty and not admitted.

 private:
  bool proves_secret(const Introduction& node, std::string_view nonce) const;
  bool looks_for_secret() const;
  bool may_take(Identity other) const;
  void note_refusal(std::string why);

  const Options& options_;
  Clock& clock_;
  Identity identity_;
  bool labelled_ = false;
  bool has_secret_ = false;  // Some node has proved this gateway's secret.
  bool has_tried_seeds_ = false;
  bool default_may_accept_ = false;
  MonoTime primary_at_;                   // when the deployment was last seen to have one
  std::map<Identity, MonoTime> refused_;  // and when
  std::string refusal_;
  MonoTime refused_at_;
  Seldom logged_;
};

}  // namespace holdfast
