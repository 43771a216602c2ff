// See node_link.h.
#include "gateway/nodes/node_link.h"

#include <algorithm>
#include <utility>

#include "base/net/write_rest.h"
#include "gateway/nodes/backend_context.h"

namespace holdfast {

// Null if it has failed at once. The caller must not close a backend then, because that may be in
// the middle of its send(); the attempt runs out of time instead.
std::unique_ptr<Conn> NodeLink::dial() {
  std::unique_ptr<Conn> own =
      context_.connect_own_node ? context_.connect_own_node(address_) : nullptr;
  is_in_memory_ = own != nullptr;
  // A single server has no other node, and its address may belong to another program by now.
  if (is_in_memory_ || (context_.connect_own_node && context_.is_in_single_server())) return own;
  const Result<Address> to = Address::parse(address_);
  if (!to.ok()) return nullptr;
  Result<std::unique_ptr<Conn>> conn = context_.net.connect(to.value());
  if (!conn.ok()) return nullptr;
  conn.value()->set_keepalive(Multiplexer::kKeepaliveS);
  return std::move(conn.value());
}

void NodeLink::connect(User& backend, bool own_socket) {
  if (own_socket || is_plain_) return backend.take_conn(dial(), false);
  if (is_open()) return backend.take_conn(streams_->open(), true);
  waiting_.push_back(&backend);
  begin();
}

void NodeLink::begin() {
  if (std::exchange(is_dialling_, true)) return;
  dialled_at_ = context_.reactor.clock().mono();
  nonce_ = std::to_string(++context_.nonce);
  questions_ = context_.deployment.request(nonce_) +
               encode_command({"GATEWAY", "LINK", Multiplexer::kVersion});
  answers_.clear();
  sent_ = 0;
  conn_ = dial();
  if (conn_ != nullptr) conn_->set_handler(this);
}

void NodeLink::doubt(MonoTime since) {
  is_plain_ = false;
  if (!is_open() || streams_->heard_at() >= since) return;
  doubted_at_ = since;
  if (context_.reactor.clock().mono() >= not_before_) begin();
}

void NodeLink::on_writable() {
  if (!write_rest(*conn_, questions_, &sent_)) return fail("the node closed the connection");
  conn_->want_write(sent_ < questions_.size());
}

// Each answer is one line, and no frame comes before this side has opened a stream.
void NodeLink::on_readable() {
  char buffer[1024];
  const IoResult result = conn_->read(buffer, sizeof buffer);
  if (result.kind == IoResult::kWouldBlock) return;
  if (result.kind == IoResult::kClosed) {
    const std::string said(error_in(answers_));
    return fail(said.empty() ? "the node closed the connection" : said);
  }
  answers_.append(buffer, result.bytes);
  if (answers_.size() > 4 * sizeof buffer) return fail("what came is no answer");
  if (std::ranges::count(answers_, '\n') < 2) return;
  const std::string_view introduction(answers_.data(), answers_.find('\n') + 1);
  if (!context_.deployment.meet(address_, nonce_, introduction)) return fail({});
  const std::string_view verdict = std::string_view(answers_).substr(introduction.size());
  is_plain_ = verdict != "+OK\r\n";
  if (!is_plain_ && !is_trusted()) {
    scripts.clear();
    has_admitted = false;
    streams_ = std::make_shared<Multiplexer>(context_.reactor, std::move(conn_));
    made_at_ = used_at_ = doubted_at_ = streams_->heard_at();
  }
  is_dialling_ = false;
  conn_.reset();
  for (User* backend : std::exchange(waiting_, {})) connect(*backend, false);
  if (verdict.starts_with("-BUSY")) is_plain_ = false;  // That holds only for those who waited.
}

void NodeLink::fail(std::string_view reason) {
  is_dialling_ = false;
  conn_.reset();
  not_before_ = context_.reactor.clock().mono() + kBackoff;
  for (User* backend : std::exchange(waiting_, {})) backend->close(reason);
}

void NodeLink::check(MonoTime now, bool is_needed) {
  if (is_dialling_ && (conn_ == nullptr || now - dialled_at_ > kConnectTime)) {
    fail("it does not answer");
  }
  if (streams_ == nullptr) return;
  if (streams_->has_streams()) {
    used_at_ = now;
  } else if (streams_->closed() || !is_needed || now - used_at_ > kIdleTime) {
    streams_.reset();
  }
}

}  // namespace holdfast
