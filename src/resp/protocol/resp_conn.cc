// See resp_conn.h.
#include "resp/protocol/resp_conn.h"

#include <utility>

#include "base/assert.h"
#include "base/net/write_rest.h"
#include "resp/protocol/append_command.h"

namespace holdfast {

RespConn::RespConn(std::unique_ptr<Conn> conn, Clock& clock, std::function<void()> on_input)
    : conn_(std::move(conn)),
      clock_(clock),
      on_input_(std::move(on_input)),
      active_at_(clock.mono()) {
  conn_->set_handler(this);
}

void RespConn::send(std::string commands) {
  HF_ASSERT(sent_all());
  output_ = std::move(commands);
  active_at_ = clock_.mono();
  on_writable();
}

// A failed write does not close the connection, because the server's last words may still be read.
void RespConn::on_writable() {
  const size_t before = sent_;
  const bool open = !closed_ && write_rest(*conn_, output_, &sent_);
  if (sent_ > before) {
    connected_ = true;
    active_at_ = clock_.mono();
  }
  if (sent_ == output_.size()) {
    std::string().swap(output_);  // A large value must not stay in memory.
    sent_ = 0;
  }
  conn_->want_write(open && !sent_all());
}

void RespConn::on_readable() {
  constexpr int kReadsPerTurn = 8;
  char bytes[16 << 10];
  input_.erase(0, std::exchange(taken_, 0));
  for (int i = 0; i < kReadsPerTurn && !closed_; ++i) {
    const IoResult got = conn_->read(bytes, sizeof bytes);
    if (got.kind == IoResult::kWouldBlock) break;
    closed_ = got.kind == IoResult::kClosed || (!on_input_ && input_.size() > kMaxInputBytes);
    if (closed_) break;
    input_.append(bytes, got.bytes);
    active_at_ = clock_.mono();
  }
  if (closed_) conn_->want_read(false);
  if (const auto tell = on_input_) tell();  // The copy outlives this object.
}

std::string_view RespConn::take(size_t bytes) {
  const std::string_view taken = input().substr(0, bytes);
  HF_ASSERT(taken.size() == bytes);
  taken_ += bytes;
  return taken;
}

std::optional<std::string> RespConn::take_line() {
  const size_t end = input().find("\r\n");
  if (end == std::string_view::npos) return {};
  return std::string(take(end + 2).substr(0, end));
}

std::unique_ptr<RespConn> Target::connect(Net& net, Clock& clock) const {
  Result<std::unique_ptr<Conn>> conn = net.connect_foreign(Address::tcp(host, port));
  return conn.ok() ? std::make_unique<RespConn>(std::move(conn.value()), clock) : nullptr;
}

std::string Target::login() const {
  std::string command;
  if (!password.empty()) append_command(&command, auth_command(user, password));
  return command;
}

}  // namespace holdfast
