// See threaded_net.h.
#include "base/net/threaded_net.h"

#include <utility>

#include "base/net/remote_socket.h"
#include "base/net/threaded_conn.h"

namespace holdfast {
namespace {

class ThreadedListener final : public Listener {
 public:
  ThreadedListener(NetworkThreads& threads, std::unique_ptr<Listener> inner)
      : threads_(threads), inner_(std::move(inner)) {}

  const Address& address() const override { return inner_->address(); }
  void accept_waiting() override {
    threads_.exchange();
    inner_->accept_waiting();
  }

 private:
  NetworkThreads& threads_;
  const std::unique_ptr<Listener> inner_;
};

template <bool kNow>
void deliver(const Mailbox::Message& message) {
  if (message.kind == Mailbox::Kind::kClosed) {
    delete &message.socket;
  } else if (message.socket.owner != nullptr) {
    message.socket.owner->receive(message, kNow);
  }
}

void preview(int pass, const Mailbox::Message& message) {
  if (message.kind != Mailbox::Kind::kInput || message.socket.owner == nullptr) return;
  message.socket.owner->prefetch(pass, message.bytes);
}

}  // namespace

ThreadedNet::ThreadedNet(Reactor& reactor, Net& inner, const std::optional<int>& setting,
                         double processors, NetworkThreads::Start start)
    : inner_(inner),
      threads_(reactor, setting, processors, std::move(start),
               {deliver<true>, deliver<false>, preview}) {}

Result<std::unique_ptr<Listener>> ThreadedNet::listen(const Address& address,
                                                      const ListenOptions& options,
                                                      OnAccept on_accept) {
  if (!options.for_clients) return inner_.listen(address, options, std::move(on_accept));
  auto listener =
      inner_.listen(address, options, [this, on_accept = std::move(on_accept)](auto socket) {
        on_accept(std::make_unique<ThreadedConn>(threads_, std::move(socket)));
      });
  if (!listener.ok()) return listener;
  return std::unique_ptr<Listener>(
      std::make_unique<ThreadedListener>(threads_, std::move(listener.value())));
}

}  // namespace holdfast
