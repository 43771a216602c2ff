// See remote_socket.h.
#include "base/net/remote_socket.h"

#include <array>
#include <string>

#include "base/assert.h"
#include "base/net/write_rest.h"

namespace holdfast {

void RemoteSocket::handle(const Mailbox::Message& message) {
  using Kind = Mailbox::Kind;
  if (message.kind == Kind::kClose) {
    conn_.reset();
    backlog_.clear();
    return to_data_.send(Kind::kClosed, *this);
  }
  if (conn_ == nullptr) return;  // the message crossed kReturned
  switch (message.kind) {
    case Kind::kAdopt:
      conn_->set_handler(this);
      return conn_->want_read(true);
    case Kind::kConsumed:
      unconsumed_ -= kReceipt;
      return conn_->want_read(!input_ended_ && unconsumed_ < kWindow);
    case Kind::kWrite:
      write(message.bytes, message.owner);
      break;
    case Kind::kAwaitRoom:
      room_awaited_ = true;
      break;
    default:
      HF_ASSERT(message.kind == Kind::kGiveBack);
      gives_back_ = true;
  }
  settle();
}

void RemoteSocket::on_readable() {
  thread_local std::array<char, 64 << 10> buffer;
  const IoResult got = conn_->read(buffer.data(), buffer.size());
  if (got.kind == IoResult::kWouldBlock) return;
  input_ended_ = got.kind == IoResult::kClosed;
  unconsumed_ += got.bytes;
  if (input_ended_ || unconsumed_ >= kWindow) conn_->want_read(false);
  to_data_.send(input_ended_ ? Mailbox::Kind::kInputEnded : Mailbox::Kind::kInput, *this,
                {buffer.data(), got.bytes});
}

void RemoteSocket::on_writable() {
  auto part = backlog_.begin();
  for (; part != backlog_.end(); ++part) {
    const size_t done = write_some(**part);
    if (done == part->size()) continue;
    *part = part->cut(done, part->size() - done);
    break;
  }
  backlog_.erase(backlog_.begin(), part);
  settle();
}

void RemoteSocket::write(std::string_view bytes, const Bytes* bytes_owner) {
  const size_t done = backlog_.empty() ? write_some(bytes) : 0;
  if (done == bytes.size()) return;
  backlog_.push_back(bytes_owner != nullptr
                         ? bytes_owner->cut(done, bytes.size() - done)
                         : Bytes(std::make_shared<const std::string>(bytes.substr(done))));
}

// Returns how many of the bytes are dealt with. A broken connection swallows all.
size_t RemoteSocket::write_some(std::string_view bytes) {
  size_t done = 0;
  if (!broken_ && !write_rest(*conn_, bytes, &done)) {
    broken_ = true;
    to_data_.send(Mailbox::Kind::kOutputBroken, *this);
  }
  if (broken_) done = bytes.size();
  written_ += done;
  return done;
}

// Publishes how far the output has come, and answers what waited for all of it.
void RemoteSocket::settle() {
  const bool unsent = conn_->unsent();
  if (!unsent) sent_.store(written_, std::memory_order_release);
  const bool waits = unsent || !backlog_.empty();
  if (waits != std::exchange(wants_write_, waits)) conn_->want_write(waits);
  if (waits) return;
  if (backlog_.capacity() > 0) backlog_ = std::vector<Bytes>();  // an idle client costs no buffer
  if (std::exchange(room_awaited_, false)) to_data_.send(Mailbox::Kind::kRoom, *this);
  if (!gives_back_) return;
  HF_ASSERT(conn_->move_to(data_reactor_));
  returned = std::move(conn_);
  to_data_.send(Mailbox::Kind::kReturned, *this);
}

}  // namespace holdfast
