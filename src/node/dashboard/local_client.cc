// See local_client.h.
#include "node/dashboard/local_client.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "resp/client_conn.h"

namespace holdfast {

// Either end may go first, and then tells the other.
class LocalClient::Pipe final : public Conn {
 public:
  Pipe(LocalClient* client, Address peer, Address local)
      : owner(client), peer_(std::move(peer)), local_(std::move(local)) {}
  ~Pipe() override {
    if (owner == nullptr) return;
    owner->pipe_ = nullptr;
    owner->reply_.clear();
    owner->finish();
  }
  Pipe(const Pipe&) = delete;
  Pipe& operator=(const Pipe&) = delete;

  void set_handler(ConnHandler*) override {}  // the owner knows it as client_
  IoResult read(char* out, size_t capacity) override {
    if (owner == nullptr) return {IoResult::kClosed, 0};
    const size_t bytes = owner->unread_.copy(out, capacity);
    owner->unread_.erase(0, bytes);
    return {bytes == 0 ? IoResult::kWouldBlock : IoResult::kDone, bytes};
  }
  IoResult writev(std::span<const iovec> parts) override {
    if (owner == nullptr) return {IoResult::kClosed, 0};
    size_t bytes = 0;
    for (const iovec& part : parts) {
      owner->take({static_cast<const char*>(part.iov_base), part.iov_len});
      bytes += part.iov_len;
    }
    return {IoResult::kDone, bytes};
  }
  void want_read(bool on) override { want(&reads, on); }
  void want_write(bool on) override { want(&writes, on); }
  void set_keepalive(int) override {}
  const Address& peer() const override { return peer_; }
  const Address& local() const override { return local_; }
  int fd() const override { return -1; }

  LocalClient* owner;
  bool reads = true, writes = false;

 private:
  void want(bool* what, bool on) const {
    *what = on;
    if (owner != nullptr) owner->wake();
  }

  const Address peer_, local_;
};

LocalClient::LocalClient(Reactor& reactor, Clients& clients, const Address& peer,
                         const Address& local)
    : reactor_(reactor) {
  auto pipe = std::make_unique<Pipe>(this, peer, local);
  pipe_ = pipe.get();
  client_ = &clients.adopt(std::move(pipe));
  ++clients.stats.connections_received;
}

LocalClient::~LocalClient() {
  if (pipe_ == nullptr) return;
  pipe_->owner = nullptr;
  client_->close_now("the dashboard has closed it");
}

ClientConn* LocalClient::client() const {
  return pipe_ == nullptr || client_->closing() ? nullptr : client_;
}

void LocalClient::ask(std::string command, size_t max_bytes, Done done) {
  unread_ = std::move(command);
  max_bytes_ = max_bytes;
  cut_ = false;
  done_ = std::move(done);
  wake();
}

// Does for the pipe what the kernel's events do for a socket.
void LocalClient::wake() {
  if (pipe_ == nullptr || !(pipe_->writes || (pipe_->reads && !unread_.empty()))) return;
  if (std::exchange(wakes_, true)) return;
  reactor_.post(lifetime_.guard([this] {
    wakes_ = false;
    if (pipe_ == nullptr) return;
    if (pipe_->writes) client_->on_writable();
    if (pipe_->reads && !unread_.empty()) client_->on_readable();
    wake();
  }));
}

void LocalClient::take(std::string_view bytes) {
  if (!done_ || bytes.empty()) return;
  size_t used = 0;
  const ReplyFramer::Outcome outcome = framer_.feed(bytes, &used);
  const size_t room = max_bytes_ - reply_.size();
  cut_ = cut_ || used > room;
  reply_.append(bytes.substr(0, std::min(used, room)));
  if (outcome == ReplyFramer::Outcome::kDone) finish();
}

void LocalClient::finish() {
  if (!done_) return;
  reactor_.post(lifetime_.guard([done = std::exchange(done_, {}), reply = std::exchange(reply_, {}),
                                 cut = cut_] { done(reply, cut); }));
}

}  // namespace holdfast
