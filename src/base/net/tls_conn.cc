// See tls_conn.h.
#include "base/net/tls_conn.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/net/write_rest.h"

namespace holdfast {
namespace {

constexpr char kHandshakeRecord = 0x16;
constexpr char kAlertRecord = 0x15;

// One connection at a time of each thread works with these.
thread_local std::array<char, 64 << 10> socket_buffer;
thread_local std::array<char, SSL3_RT_MAX_PLAIN_LENGTH> record_buffer;
thread_local std::string sealed;

}  // namespace

TlsConn::TlsConn(TlsShared& shared, std::unique_ptr<Conn> inner, TlsTerms terms)
    : shared_(shared),
      inner_(std::move(inner)),
      terms_(std::move(terms)),
      state_(terms_.dialled ? State::kConnecting : State::kSilent) {
  inner_->set_handler(this);
}

TlsConn::~TlsConn() {
  reactor_->cancel(timer_);
  if (state_ != State::kOpen || !output_.empty()) return;
  SSL_shutdown(ssl_.get());  // says that this is the end, and no accident
  send();
}

bool TlsConn::move_to(Reactor& reactor) {
  if (state_ <= State::kShaking || unsent() || !inner_->move_to(reactor)) return false;
  lifetime_.renew();  // tasks on the old reactor must not run; want_read() plans them again
  want_read_ = want_write_ = call_posted_ = false;
  reactor_ = &reactor;
  return true;
}

// --- OpenSSL's side of the socket ---

BIO_METHOD* TlsConn::socket_method() {
  static BIO_METHOD* const method = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "holdfast conn");
    HF_ASSERT(made != nullptr);
    BIO_meth_set_read(made, read_socket);
    BIO_meth_set_write(made, write_socket);
    BIO_meth_set_ctrl(made, control_socket);
    return made;
  }();
  return method;
}

int TlsConn::read_socket(BIO* bio, char* out, int size) {
  auto& self = *static_cast<TlsConn*>(BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  if (self.next_.empty() && !self.drained_ && !self.input_ended_) {
    const IoResult got = self.inner_->read(socket_buffer.data(), socket_buffer.size());
    self.input_ended_ = got.kind == IoResult::kClosed;
    self.drained_ = got.bytes < socket_buffer.size();
    self.next_ = {socket_buffer.data(), got.bytes};
    if (self.first_byte_ == 0 && got.bytes > 0) self.first_byte_ = socket_buffer[0];
  }
  if (self.next_.empty()) {
    if (self.input_ended_) return 0;
    BIO_set_retry_read(bio);
    return -1;
  }
  const size_t taken = std::min(self.next_.size(), static_cast<size_t>(size));
  std::memcpy(out, self.next_.data(), taken);
  self.next_.remove_prefix(taken);
  return static_cast<int>(taken);
}

int TlsConn::write_socket(BIO* bio, const char* bytes, int size) {
  BIO_clear_retry_flags(bio);
  sealed.append(bytes, static_cast<size_t>(size));
  return size;
}

long TlsConn::control_socket(BIO* bio, int command, long, void*) {
  if (command == BIO_CTRL_FLUSH) return 1;
  const auto& self = *static_cast<const TlsConn*>(BIO_get_data(bio));
  return command == BIO_CTRL_EOF && self.input_ended_ ? 1 : 0;
}

// What OpenSSL has not taken yet, as others use the shared buffer next.
void TlsConn::keep_input() {
  drained_ = false;
  if (next_.data() != input_.data() || next_.empty()) input_ = std::string(next_);
  next_ = input_;
}

// What OpenSSL has sealed, behind what waits. The rest goes when there is room.
void TlsConn::send() {
  if (!output_.empty()) output_.append(std::exchange(sealed, {}));
  std::string& from = output_.empty() ? sealed : output_;
  size_t sent = 0;
  if (!output_broken_) output_broken_ = !write_rest(*inner_, from, &sent);
  output_ = output_broken_ ? std::string() : from.substr(sent);
  sealed.clear();
  if (!output_.empty()) reactor_->post(lifetime_.guard([this] { wait_for_room(); }));
}

// --- the handshake ---

void TlsConn::begin() {
  state_ = State::kShaking;
  ssl_.reset(SSL_new(terms_.context->get()));
  BIO* const bio = BIO_new(socket_method());
  HF_ASSERT(ssl_ != nullptr && bio != nullptr);
  BIO_set_data(bio, this);
  SSL_set_bio(ssl_.get(), bio, bio);
  // Who resumes a session shows no certificate again: that counts only where as much was asked.
  const auto asked = static_cast<unsigned char>(terms_.certificate);
  SSL_set_session_id_context(ssl_.get(), &asked, sizeof asked);
  int verify = terms_.certificate == Demand::kNo ? SSL_VERIFY_NONE : SSL_VERIFY_PEER;
  if (terms_.certificate == Demand::kYes) verify |= SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
  SSL_set_verify(ssl_.get(), verify, nullptr);
  // Nodes are servers that dial each other. Certificates from an authority for servers only, as
  // most give them out, are refused from who dials otherwise.
  if (terms_.is_node) SSL_set_purpose(ssl_.get(), X509_PURPOSE_ANY);
  if (!terms_.dialled) {
    SSL_set_accept_state(ssl_.get());
    timer_ = reactor_->run_after(kHandshakeTime, [this] {
      timer_ = 0;
      fail("no handshake in time");
    });
    return;
  }
  SSL_set_connect_state(ssl_.get());
  set_dialled_host(ssl_.get(), peer().host, terms_.check_name);
  if (terms_.tls != Demand::kOptional) return;
  // A server that does without TLS waits for the end of a line before it answers: here is one.
  constexpr unsigned char kLine[] = {2, '\r', '\n'};
  SSL_set_alpn_protos(ssl_.get(), kLine, sizeof kLine);
  // Redis looks for none behind a zero byte, but hangs up when its input ends. A slow server with
  // TLS answers the greeting first, so it is never taken for a plain one.
  timer_ = reactor_->run_after(1s, [this] {
    timer_ = 0;
    if (first_byte_ == 0) (void)::shutdown(fd(), SHUT_WR);
  });
}

void TlsConn::shake() {
  if (!terms_.dialled && !shared_.turns.free()) return wait_for_turn();
  more_ = false;
  const MonoTime begun_at = reactor_->clock().mono();
  ERR_clear_error();
  const int done = SSL_do_handshake(ssl_.get());
  const int error = SSL_get_error(ssl_.get(), done);
  keep_input();
  send();
  if (!terms_.dialled) shared_.turns.used(reactor_->clock().mono() - begun_at);
  if (done == 1) {
    state_ = State::kOpen;
    reactor_->cancel(std::exchange(timer_, 0));
    tells_connected_ = terms_.dialled;
    update_writing();
  } else if (error != SSL_ERROR_WANT_READ && error != SSL_ERROR_WANT_WRITE) {
    const bool is_tls = first_byte_ == kHandshakeRecord || first_byte_ == kAlertRecord;
    if (is_tls || !terms_.dialled) return fail(tls_failure(ssl_.get()));
    if (terms_.tls == Demand::kYes) return fail("it speaks no TLS");
    do_without();
  }
}

void TlsConn::wait_for_turn() {
  if (std::exchange(waits_for_turn_, true)) return;
  inner_->want_read(false);
  const auto resume = [this] {
    waits_for_turn_ = false;
    more_ = true;  // The owner may not read now, and the greeting has left the socket.
    inner_->want_read(want_read_);
    call();
  };
  shared_.turns.wait(lifetime_.guard(resume), terms_.is_node);
}

// The node is dialled again, in plain text: it has not gone over yet.
void TlsConn::do_without() {
  reactor_->cancel(std::exchange(timer_, 0));
  const Address to = peer();
  if (may_say("plain")) {
    log_info("a node speaks no TLS yet, and is spoken to without", {{"address", to.to_string()}});
  }
  auto again = shared_.sockets.connect(to);
  if (!again.ok()) return fail(again.status().message());
  state_ = State::kPlain;
  inner_ = std::move(again.value());
  inner_->set_handler(this);
  inner_->set_keepalive(keepalive_s_);
  inner_->want_read(want_read_);
  inner_->want_write(want_write_);
}

bool TlsConn::may_say(const std::string& what) {
  const std::lock_guard lock(shared_.saying);
  return shared_.seldom.may_say(peer().host + " " + what, reactor_->clock().mono());
}

void TlsConn::fail(const std::string& why) {
  state_ = State::kFailed;
  reactor_->cancel(std::exchange(timer_, 0));
  if (may_say(why)) {
    log_warning("no TLS with the other side",
                {{"address", peer().to_string()}, {"at", local().to_string()}, {"why", why}});
  }
  call_soon();
}

// --- reading ---

IoResult TlsConn::read(char* out, size_t capacity) {
  if (state_ == State::kSilent) {
    const IoResult first = read_first(out, capacity);
    if (state_ != State::kShaking) return first;
  }
  if (state_ == State::kConnecting || state_ == State::kPlain) return inner_->read(out, capacity);
  const std::lock_guard lock(sealing_);
  if (state_ == State::kShaking) shake();
  if (state_ == State::kOpen) return unseal(out, capacity);
  return {state_ == State::kFailed ? IoResult::kClosed : IoResult::kWouldBlock, 0};
}

IoResult TlsConn::read_first(char* out, size_t capacity) {
  const IoResult got = inner_->read(out, capacity);
  if (got.kind != IoResult::kDone) return got;
  if (out[0] == kHandshakeRecord) {
    input_.assign(out, got.bytes);
    next_ = input_;
    begin();
    return got;
  }
  if (terms_.tls != Demand::kYes) {
    state_ = State::kPlain;
    return got;
  }
  if (const std::string_view words = terms_.plain_refusal; !words.empty()) {
    const iovec part{const_cast<char*>(words.data()), words.size()};  // only read
    (void)inner_->writev({&part, 1});
  }
  fail("it speaks plain text, and only TLS is taken here");
  return {IoResult::kClosed, 0};
}

IoResult TlsConn::unseal(char* out, size_t capacity) {
  size_t had = 0;
  bool ended = false;
  ERR_clear_error();
  while (had < capacity) {
    size_t got = 0;
    if (SSL_read_ex(ssl_.get(), out + had, capacity - had, &got) == 1) {
      had += got;
      if (drained_ && next_.empty() && SSL_pending(ssl_.get()) == 0) break;
      continue;
    }
    const int error = SSL_get_error(ssl_.get(), 0);
    ended = error != SSL_ERROR_WANT_READ && error != SSL_ERROR_WANT_WRITE;
    if (error == SSL_ERROR_SSL) fail(tls_failure(ssl_.get()));
    break;
  }
  keep_input();
  if (!sealed.empty()) send();  // an answer of the protocol's own
  more_ = had == capacity || (had > 0 && ended);
  if (more_) call_soon();
  if (had > 0) return {IoResult::kDone, had};
  return {ended ? IoResult::kClosed : IoResult::kWouldBlock, 0};
}

void TlsConn::want_read(bool on) {
  want_read_ = on;
  inner_->want_read(on && !waits_for_turn_);
  if (on && (more_ || state_ == State::kFailed)) call_soon();
}

void TlsConn::call() {
  if (want_read_) handler_->on_readable();
}

void TlsConn::call_soon() {
  if (std::exchange(call_posted_, true)) return;
  reactor_->post(lifetime_.guard([this] {
    call_posted_ = false;
    call();
  }));
}

// --- writing ---

IoResult TlsConn::writev(std::span<const iovec> parts) {
  const bool may_be_plain = state_ == State::kSilent && terms_.tls != Demand::kYes;
  if (state_ == State::kConnecting || state_ == State::kPlain || may_be_plain) {
    return inner_->writev(parts);
  }
  const std::lock_guard lock(sealing_);
  if (state_ <= State::kShaking) return {IoResult::kWouldBlock, 0};
  if (!output_.empty()) send();
  if (state_ == State::kFailed || output_broken_) return {IoResult::kClosed, 0};
  if (!output_.empty()) return {IoResult::kWouldBlock, 0};
  const size_t taken = seal(parts);
  send();
  if (output_broken_) return {IoResult::kClosed, 0};
  return {IoResult::kDone, taken};
}

// Small parts share a record.
size_t TlsConn::seal(std::span<const iovec> parts) {
  size_t taken = 0, filled = 0;
  const auto write = [this](const char* bytes, size_t size) {
    size_t written = 0;
    if (SSL_write_ex(ssl_.get(), bytes, size, &written) != 1) output_broken_ = true;
  };
  for (const iovec& part : parts) {
    const auto* bytes = static_cast<const char*>(part.iov_base);
    for (size_t at = 0; at < part.iov_len && taken < kMostTaken;) {
      const size_t size = std::min(part.iov_len - at, record_buffer.size() - filled);
      if (size == record_buffer.size()) {
        write(bytes + at, size);
      } else {
        std::memcpy(record_buffer.data() + filled, bytes + at, size);
        filled += size;
        if (filled == record_buffer.size()) write(record_buffer.data(), std::exchange(filled, 0));
      }
      at += size;
      taken += size;
    }
  }
  if (filled > 0) write(record_buffer.data(), filled);
  return taken;
}

void TlsConn::want_write(bool on) {
  want_write_ = on;
  wait_for_room();
}

void TlsConn::wait_for_room() {
  const std::lock_guard lock(sealing_);
  update_writing();
}

void TlsConn::update_writing() {
  const bool owner_waits = want_write_ && state_ > State::kShaking;
  inner_->want_write(owner_waits || tells_connected_ || !output_.empty());
}

void TlsConn::on_writable() {
  if (state_ == State::kPlain) return handler_->on_writable();
  bool tells = false;
  {
    const std::lock_guard lock(sealing_);
    if (state_ == State::kConnecting) {
      begin();
      return shake();
    }
    if (!output_.empty()) send();
    tells = output_.empty() && state_ > State::kShaking &&
            (std::exchange(tells_connected_, false) || want_write_);
    update_writing();
  }
  if (tells) handler_->on_writable();
}

}  // namespace holdfast
