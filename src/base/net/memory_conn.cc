// See memory_conn.h.
#include "base/net/memory_conn.h"

#include <algorithm>
#include <string>

#include "base/lifetime.h"
#include "base/recycle.h"

namespace holdfast {
namespace {

class MemoryConn final : public Conn {
 public:
  MemoryConn(Reactor& reactor, Address peer, Address local)
      : reactor_(reactor), peer_(std::move(peer)), local_(std::move(local)) {}
  ~MemoryConn() override {
    if (other_ == nullptr) return;
    other_->other_ = nullptr;
    other_->notify_soon();
  }

  void dial(MemoryConn& other) {
    other_ = &other;
    other.other_ = this;
    announces_ = true;
    notify_soon();
  }

  void set_handler(ConnHandler* handler) override { handler_ = handler; }

  IoResult read(char* out, size_t capacity) override {
    if (input_.empty()) return {other_ == nullptr ? IoResult::kClosed : IoResult::kWouldBlock, 0};
    const size_t bytes = input_.copy(out, capacity, consumed_);
    consumed_ += bytes;
    if (consumed_ == input_.size()) {
      recycle(input_);
      consumed_ = 0;
      if (other_ != nullptr) other_->notify_soon();
    }
    return {IoResult::kDone, bytes};
  }

  IoResult writev(std::span<const iovec> parts) override {
    if (other_ == nullptr) return {IoResult::kClosed, 0};
    const size_t before = room();
    if (before == 0) return {IoResult::kWouldBlock, 0};
    for (const iovec& part : parts) {
      other_->input_.append(static_cast<const char*>(part.iov_base),
                            std::min(part.iov_len, room()));
    }
    other_->notify_soon();
    return {IoResult::kDone, before - room()};
  }

  void want_read(bool on) override {
    want_read_ = on;
    notify_soon();
  }
  void want_write(bool on) override {
    want_write_ = on;
    notify_soon();
  }
  void set_keepalive(int) override {}
  bool peer_closed() const override { return other_ == nullptr; }
  size_t undelivered() const override {
    return other_ == nullptr ? 0 : other_->input_.size() - other_->consumed_;
  }
  const Address& peer() const override { return peer_; }
  const Address& local() const override { return local_; }
  int fd() const override { return -1; }

 private:
  static constexpr size_t kMaxBytes = 1 << 20;  // that wait for one end

  size_t room() const { return kMaxBytes - other_->input_.size(); }
  bool readable() const { return want_read_ && (!input_.empty() || other_ == nullptr); }
  bool writable() const { return announces_ || (want_write_ && (other_ == nullptr || room() > 0)); }

  void notify_soon() {
    if (!(readable() || writable()) || std::exchange(notify_planned_, true)) return;
    reactor_.post(lifetime_.guard([this] { notify(); }));
  }

  // As with a socket, the handler is called again for as long as the reason lasts.
  void notify() {
    const auto alive = lifetime_.alive();
    if (writable()) {
      announces_ = false;
      handler_->on_writable();
    }
    if (*alive && readable()) handler_->on_readable();
    if (!*alive) return;
    notify_planned_ = false;
    notify_soon();
  }

  Reactor& reactor_;
  const Address peer_, local_;
  MemoryConn* other_ = nullptr;  // null: it was closed
  ConnHandler* handler_ = nullptr;
  std::string input_;
  size_t consumed_ = 0;  // of input_, which is emptied when all of it is
  bool want_read_ = true, want_write_ = false;
  bool announces_ = false;  // the handler has yet to hear that it is connected
  bool notify_planned_ = false;
  Lifetime lifetime_;
};

}  // namespace

std::pair<std::unique_ptr<Conn>, std::unique_ptr<Conn>> connect_in_memory(Reactor& reactor,
                                                                          const Address& peer,
                                                                          const Address& local) {
  auto dials = std::make_unique<MemoryConn>(reactor, local, peer);
  auto accepts = std::make_unique<MemoryConn>(reactor, peer, local);
  dials->dial(*accepts);
  return {std::move(dials), std::move(accepts)};
}

}  // namespace holdfast
