// See target_conn.h.
#include "server/sync/target_conn.h"

#include <utility>

#include "base/assert.h"
#include "resp/protocol/append_command.h"

namespace holdfast {

std::string Target::login() const {
  std::string command;
  if (!password.empty() && user.empty()) append_command(&command, {"AUTH", password});
  if (!password.empty() && !user.empty()) append_command(&command, {"AUTH", user, password});
  return command;
}

TargetConn::TargetConn(Target whom, std::unique_ptr<Conn> conn, Clock& clock)
    : target(std::move(whom)), clock_(clock), conn_(std::move(conn)), active_ns_(clock.mono_ns()) {
  conn_->set_handler(this);
}

void TargetConn::send(std::string commands) {
  HF_ASSERT(sent_all());
  to_send_ = std::move(commands);
  sent_ = 0;
  active_ns_ = clock_.mono_ns();
  on_writable();
}

void TargetConn::on_writable() {
  while (!sent_all() && !closed_) {
    const iovec part{to_send_.data() + sent_, to_send_.size() - sent_};
    const IoResult put = conn_->writev({&part, 1});
    if (put.kind == IoResult::kWouldBlock) break;
    closed_ = put.kind == IoResult::kClosed;
    if (closed_) break;
    connected_ = true;
    sent_ += put.bytes;
    active_ns_ = clock_.mono_ns();
  }
  conn_->want_write(!sent_all() && !closed_);
  if (sent_all()) {  // a large value is not kept
    to_send_ = {};
    sent_ = 0;
  }
}

void TargetConn::on_readable() {
  char bytes[16 << 10];
  while (!closed_) {
    const IoResult got = conn_->read(bytes, sizeof bytes);
    if (got.kind == IoResult::kWouldBlock) return;
    closed_ = got.kind == IoResult::kClosed || answers_.size() > kMostAnswers;
    if (closed_) break;
    answers_.append(bytes, got.bytes);
    active_ns_ = clock_.mono_ns();
  }
  conn_->want_read(false);
}

std::optional<std::string> TargetConn::take_answer() {
  const size_t end = answers_.find("\r\n", taken_);
  if (end == std::string::npos) return {};
  std::string line = answers_.substr(taken_, end - taken_);
  taken_ = end + 2;
  if (taken_ == answers_.size()) {
    answers_.clear();
    taken_ = 0;
  }
  return line;
}

}  // namespace holdfast
