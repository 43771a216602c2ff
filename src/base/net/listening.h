// Listening: the addresses at which one service accepts connections.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/net/net.h"

namespace holdfast {

class Listening {
 public:
  // `hosts` are those of an option such as resp.bind. One that begins with "-" is left out if this
  // machine does not have it. Port 0 means any port, but the same one at all hosts.
  Status add(Net& net, const std::vector<std::string>& hosts, uint16_t port,
             const ListenOptions& options, const Net::OnAccept& on_accept) {
    for (const std::string& host : hosts) {
      const bool optional = host.starts_with('-');
      if (port == 0 && !all_.empty()) port = all_[0]->address().port;
      Status status =
          add(net, Address::tcp(host.substr(optional ? 1 : 0), port), options, on_accept);
      if (!status.ok() && (!optional || status.code() == Code::kExists)) return status;
    }
    return {};
  }

  Status add(Net& net, const Address& address, const ListenOptions& options,
             const Net::OnAccept& on_accept) {
    Result<std::unique_ptr<Listener>> listener = net.listen(address, options, on_accept);
    if (!listener.ok()) return listener.status();
    all_.push_back(std::move(listener.value()));
    return {};
  }

  // The ports are those that were bound.
  std::vector<Address> addresses() const {
    std::vector<Address> addresses;
    addresses.reserve(all_.size());
    for (const auto& listener : all_) addresses.push_back(listener->address());
    return addresses;
  }

  void accept_waiting() {
    for (const auto& listener : all_) listener->accept_waiting();
  }

 private:
  std::vector<std::unique_ptr<Listener>> all_;
};

}  // namespace holdfast
