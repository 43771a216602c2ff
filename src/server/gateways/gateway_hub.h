// GatewayHub: passes messages between the gateways that have joined this node (GATEWAY JOIN), which
// is how they find each other. It does not read the messages; gateway/other_gateways.h does.
//
// A gateway is sent four kinds of RESP3 pushes:
//
//   shared STATE [late]     the SharedState, at first and after each change; it is late if the
//                           receiver may have missed revisions
//   members NUMBER...       all gateways that have joined, at first and after each change
//   message NUMBER BYTES    from the gateway with that number
//   logins TAG USER         asks for Logins::report(). The answer is a message to kHub: a line with
//                           the tag and the gateway's address, and then the report.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "resp/front.h"

namespace holdfast {

class GatewayHub {
 public:
  static constexpr uint64_t kHub = INT64_MAX;  // No gateway has this number.
  struct Report {
    std::string address;                   // of the gateway, or else of its connection
    std::optional<std::string> text = {};  // nothing until it has answered
  };
  using Reports = std::map<uint64_t, Report>;  // by the gateway's number

  explicit GatewayHub(Front& front) : front_(front) {}

  // What shows that a gateway knows cluster.secret, which is all that a node has to show. Only such
  // a gateway is sent SharedState::key.
  static std::string proof_of(std::string_view secret, uint64_t number);
  // An earlier connection of the same gateway is closed.
  void join(ClientConn& client, uint64_t number, std::string_view proof);
  // False if the sender has not joined. A message to a gateway that has not is dropped.
  bool send(const ClientConn& from, uint64_t to, std::string_view message);
  void shared_changed(const SharedState& state, bool catching_up);
  // Asks all gateways about the user's logins. Their answers fill the result as they come.
  std::shared_ptr<const Reports> ask_logins(std::string_view user);
  // Forgets the gateways whose connections are gone.
  void look();
  // Tells the gateways when this node begins or ceases to be monitored.
  void look_at_monitors() {
    if (front_.monitored() != was_monitored_) tell_of_monitors();
  }
  // The gateway's number; 0 if the client has not joined.
  uint64_t number_of(const ClientConn& client) const;

 private:
  struct Joined {
    uint64_t client = 0;   // the id of its connection
    bool trusted = false;  // It knows the secret.
  };

  void push(uint64_t number, std::span<const std::string> words);
  void tell_shared(uint64_t number, SharedState state, bool late);
  void tell_members();
  void tell_of_monitors();
  void take_report(uint64_t number, std::string_view message);

  Front& front_;
  std::map<uint64_t, Joined> joined_;                      // by the gateway's number
  std::map<std::string, std::weak_ptr<Reports>> awaited_;  // by their tag
  uint64_t last_tag_ = 0;
  bool was_monitored_ = false;
};

}  // namespace holdfast
