// See gateway_hub.h.
#include "server/gateways/gateway_hub.h"

#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "base/sha.h"
#include "resp/acl/revoked.h"

namespace holdfast {

std::string GatewayHub::proof_of(std::string_view secret, uint64_t number) {
  return to_hex(HmacSha256(secret).of({"gateway ", std::to_string(number)}));
}

void GatewayHub::join(ClientConn& client, uint64_t number, std::string_view proof) {
  const Options& options = front_.clients().options();
  const auto proves = [&](const std::string& secret) {
    return !secret.empty() && equal_in_constant_time(proof, proof_of(secret, number));
  };
  const bool trusted = proves(options.cluster_secret) || proves(options.cluster_previous_secret);
  const Joined earlier = std::exchange(joined_[number], {client.id(), trusted});
  ClientConn* before = front_.clients().find(earlier.client);
  if (before != nullptr && before != &client) before->close_now("its gateway has joined again");
  tell_shared(number, front_.access().shared(), true);
  tell_members();
  tell_of_monitors();
}

uint64_t GatewayHub::number_of(const ClientConn& client) const {
  for (const auto& [number, gateway] : joined_) {
    if (gateway.client == client.id()) return number;
  }
  return 0;
}

bool GatewayHub::send(const ClientConn& from, uint64_t to, std::string_view message) {
  const uint64_t sender = number_of(from);
  if (sender != 0 && to == kHub) {
    take_report(sender, message);
  } else if (sender != 0 && joined_.contains(to)) {
    push(to, std::vector<std::string>{"message", std::to_string(sender), std::string(message)});
  }
  return sender != 0;
}

// A gateway whose own login is revoked must get the state before its connection ends. Otherwise it
// would go on letting its clients in with that password.
void GatewayHub::shared_changed(const SharedState& state, bool catching_up) {
  Logins& logins = front_.access().logins();
  for (const auto& [number, gateway] : joined_) {
    tell_shared(number, state, catching_up);
    ClientConn* client = front_.clients().find(gateway.client);
    const Logins::Login* login = client == nullptr ? nullptr : logins.find(*client);
    if (login == nullptr || !is_revoked(state, login->user, login->hash)) continue;
    logins.forget(*client);
    client->close_after_reply();
  }
}

std::shared_ptr<const GatewayHub::Reports> GatewayHub::ask_logins(std::string_view user) {
  std::erase_if(awaited_, [](const auto& each) { return each.second.expired(); });
  const std::string tag = std::to_string(++last_tag_);
  auto reports = std::make_shared<Reports>();
  awaited_[tag] = reports;
  for (const auto& [number, gateway] : joined_) {
    const ClientConn* client = front_.clients().find(gateway.client);
    if (client == nullptr || client->closing()) continue;
    (*reports)[number] = {client->conn().peer().to_string()};
    push(number, std::vector<std::string>{"logins", tag, std::string(user)});
  }
  return reports;
}

void GatewayHub::take_report(uint64_t number, std::string_view message) {
  const size_t end = message.find('\n');
  std::string tag, address;
  std::istringstream(std::string(message.substr(0, end))) >> tag >> address;
  const auto found = awaited_.find(tag);
  const std::shared_ptr<Reports> reports = found == awaited_.end() ? nullptr : found->second.lock();
  if (end == message.npos || reports == nullptr || !reports->contains(number)) return;
  Report& report = reports->at(number);
  if (!address.empty()) report.address = address;
  report.text = message.substr(end + 1);
}

void GatewayHub::look() {
  const auto is_gone = [this](const auto& each) {
    return !front_.clients().find(each.second.client);
  };
  if (std::erase_if(joined_, is_gone) > 0) tell_members();
}

void GatewayHub::tell_shared(uint64_t number, SharedState state, bool late) {
  if (!joined_.at(number).trusted) state.key.clear();
  std::vector<std::string> words{"shared", state.encode()};
  if (late) words.emplace_back("late");
  push(number, words);
}

void GatewayHub::tell_members() {
  std::vector<std::string> words{"members"};
  for (const auto& [number, gateway] : joined_) words.push_back(std::to_string(number));
  for (const auto& [number, gateway] : joined_) push(number, words);
}

void GatewayHub::tell_of_monitors() {
  was_monitored_ = front_.monitored();
  const std::vector<std::string> words{"monitored", was_monitored_ ? "1" : "0"};
  for (const auto& [number, gateway] : joined_) push(number, words);
}

void GatewayHub::push(uint64_t number, std::span<const std::string> words) {
  constexpr uint64_t kMaxUnsentBytes = 64 << 20;
  ClientConn* client = front_.clients().find(joined_.at(number).client);
  if (client == nullptr || client->closing()) return;
  if (client->unsent_bytes() > kMaxUnsentBytes) return client->close_now("it does not read");
  client->reply.push(words.size());
  for (const std::string& word : words) client->reply.bulk(word);
  client->flush_soon();
}

}  // namespace holdfast
