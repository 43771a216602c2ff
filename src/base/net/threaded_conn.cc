// See threaded_conn.h.
#include "base/net/threaded_conn.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/assert.h"
#include "base/net/remote_socket.h"

namespace holdfast {

ThreadedConn::ThreadedConn(NetworkThreads& threads, std::unique_ptr<Conn> socket)
    : threads_(threads),
      number_(threads.next_number()),
      socket_(*socket),
      here_(std::move(socket)) {
  here_->set_handler(this);
}

ThreadedConn::~ThreadedConn() {
  if (remote_ == nullptr) return;
  remote_->owner = nullptr;
  send(Mailbox::Kind::kClose);
}

// --- moving ---

void ThreadedConn::move_to_thread(NetworkThread& thread) {
  if (!kept_.empty() || input_ended_ || !here_->move_to(thread.reactor())) return;
  thread_ = &thread;
  remote_ = new RemoteSocket(std::move(here_), threads_.reactor(), thread.to_data);
  remote_->owner = this;
  unreported_ = written_ = known_sent_ = 0;
  send(Mailbox::Kind::kAdopt);
  if (want_write_) await_room();
}

void ThreadedConn::take_back() {
  here_ = std::move(remote_->returned);
  remote_->owner = nullptr;
  send(Mailbox::Kind::kClose);
  thread_ = nullptr;
  remote_ = nullptr;
  returning_ = room_awaited_ = has_room_ = false;
  here_->set_handler(this);
  here_->want_read(want_read_);
  here_->want_write(want_write_);
}

// --- reading ---

IoResult ThreadedConn::read(char* out, size_t capacity) {
  if (!kept_.empty()) keep_fresh();
  const std::string_view input = kept_.empty() ? fresh_ : kept_.view();
  if (input.empty()) {
    if (input_ended_) return {IoResult::kClosed, 0};
    return here_ != nullptr ? here_->read(out, capacity) : IoResult{IoResult::kWouldBlock, 0};
  }
  const size_t size = std::min(capacity, input.size());
  std::memcpy(out, input.data(), size);
  if (kept_.empty()) {
    fresh_.remove_prefix(size);
  } else if (size < input.size()) {
    kept_.drop_front(size);
  } else {
    kept_.clear();
  }
  while (remote_ != nullptr && unreported_ - (input.size() - size) >= RemoteSocket::kReceipt) {
    unreported_ -= RemoteSocket::kReceipt;
    send(Mailbox::Kind::kConsumed);
  }
  return {IoResult::kDone, size};
}

void ThreadedConn::keep_fresh() {
  if (!fresh_.empty()) kept_.append(std::exchange(fresh_, {}), RemoteSocket::kWindow);
}

void ThreadedConn::want_read(bool on) {
  if (on == std::exchange(want_read_, on)) return;
  if (here_ != nullptr) here_->want_read(on);
  if (on && has_input()) notify_soon();
}

// --- writing ---

IoResult ThreadedConn::write_shared(std::span<const iovec> parts,
                                    std::span<const Bytes* const> owners) {
  if (broken_) return {IoResult::kClosed, 0};
  NetworkThread* const wanted = threads_.thread_for(number_);
  if (here_ != nullptr && wanted != nullptr) move_to_thread(*wanted);
  if (here_ != nullptr) return here_->writev(parts);
  if (written_ - known_sent_ >= RemoteSocket::kWindow / 2) known_sent_ = remote_->sent();
  const uint64_t begin = written_, end = known_sent_ + RemoteSocket::kWindow;
  if (returning_ || begin >= end) return {IoResult::kWouldBlock, 0};
  for (size_t i = 0; i < parts.size() && written_ < end; ++i) {
    std::string_view bytes(static_cast<const char*>(parts[i].iov_base), parts[i].iov_len);
    if (bytes.size() >= kWorthSharing && !owners.empty() && owners[i] != nullptr) {
      const Bytes& owner = *owners[i];
      const auto at = static_cast<size_t>(bytes.data() - owner->data());
      thread_->to_network.send_shared(Mailbox::Kind::kWrite, *remote_, owner.cut(at, bytes.size()));
    } else {
      bytes = bytes.substr(0, end - written_);
      thread_->to_network.send(Mailbox::Kind::kWrite, *remote_, bytes);
    }
    written_ += bytes.size();
  }
  returning_ = wanted != thread_;
  if (returning_) send(Mailbox::Kind::kGiveBack);
  return {IoResult::kDone, written_ - begin};
}

void ThreadedConn::want_write(bool on) {
  want_write_ = on;
  if (here_ != nullptr) return here_->want_write(on);
  if (on) await_room();
}

// A socket that returns has room, and reports that by itself.
void ThreadedConn::await_room() {
  if (!returning_ && !std::exchange(room_awaited_, true)) send(Mailbox::Kind::kAwaitRoom);
}

bool ThreadedConn::unsent() const {
  return here_ != nullptr ? here_->unsent() : written_ != remote_->sent();
}

Conn::Queued ThreadedConn::queued() const {
  return {kept_.size() + fresh_.size(), here_ != nullptr ? 0 : written_ - remote_->sent()};
}

// --- telling the handler ---

void ThreadedConn::receive(const Mailbox::Message& message, bool now) {
  using Kind = Mailbox::Kind;
  switch (message.kind) {
    case Kind::kInput:
      keep_fresh();
      fresh_ = message.bytes;
      unreported_ += fresh_.size();
      break;
    case Kind::kInputEnded:
      input_ended_ = true;
      break;
    case Kind::kOutputBroken:
      broken_ = true;
      break;
    case Kind::kRoom:
      room_awaited_ = false;
      has_room_ = true;
      break;
    default:
      HF_ASSERT(message.kind == Kind::kReturned);
      take_back();
  }
  if (now) return notify();
  keep_fresh();
  notify_soon();
}

// As with a socket, the handler hears of input and room again and again, for as long as it asks.
void ThreadedConn::notify() {
  if (want_read_ && has_input()) {
    const auto alive = lifetime_.alive();
    handler_->on_readable();
    if (!*alive) return;
    if (want_read_ && has_input()) notify_soon();
  }
  keep_fresh();
  if (!std::exchange(has_room_, false) || !want_write_) return;
  await_room();
  handler_->on_writable();
}

void ThreadedConn::notify_soon() {
  if (std::exchange(notify_planned_, true)) return;
  threads_.reactor().post(lifetime_.guard([this] {
    notify_planned_ = false;
    notify();
  }));
}

}  // namespace holdfast
