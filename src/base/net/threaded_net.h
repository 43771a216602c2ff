// ThreadedNet: a Net whose clients are read and written by network threads (network_threads.h).
// Connections between nodes, and those that this process opens, stay on the data thread.
//
// Threads: the data thread's. Outlives its connections and listeners.
#pragma once

#include <memory>
#include <optional>

#include "base/net/net.h"
#include "base/net/network_threads.h"

namespace holdfast {

class ThreadedNet final : public Net {
 public:
  // The references outlive it. All but `inner` is for NetworkThreads.
  ThreadedNet(Reactor& reactor, Net& inner, const std::optional<int>& setting, double processors,
              NetworkThreads::Start start);

  Result<std::unique_ptr<Listener>> listen(const Address& address, const ListenOptions& options,
                                           OnAccept on_accept) override;
  Result<std::unique_ptr<Conn>> connect(const Address& address) override {
    return inner_.connect(address);
  }
  Result<std::unique_ptr<Conn>> connect_foreign(const Address& address) override {
    return inner_.connect_foreign(address);
  }
  size_t threads_in_use() const override { return threads_.in_use(); }

 private:
  Net& inner_;
  NetworkThreads threads_;
};

}  // namespace holdfast
