// See libevent_conn.h.
#include "base/net/libevent_conn.h"

#include <event2/event.h>
#include <limits.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/net/keepalive.h"

namespace holdfast {
namespace {

void set_option(int fd, int level, int name, int value) {
  // Fails only where the option has no meaning (a unix socket), which is no error.
  (void)setsockopt(fd, level, name, &value, sizeof value);
}

void set_event(event* which, bool on) {
  const int done = on ? event_add(which, nullptr) : event_del(which);
  HF_ASSERT(done == 0);
}

// One part is the common case, and cheaper without a message header.
ssize_t send_parts(int fd, std::span<const iovec> parts) {
  if (parts.size() == 1) return ::send(fd, parts[0].iov_base, parts[0].iov_len, MSG_NOSIGNAL);
  msghdr message{};
  message.msg_iov = const_cast<iovec*>(parts.data());  // only read by the kernel
  message.msg_iovlen = std::min<size_t>(parts.size(), IOV_MAX);
  return ::sendmsg(fd, &message, MSG_NOSIGNAL);
}

IoResult failed_io(int error_number) {
  const bool later = error_number == EAGAIN || error_number == EWOULDBLOCK;
  return {later ? IoResult::kWouldBlock : IoResult::kClosed, 0};
}

}  // namespace

// A socket that connects to one address, and says when it is known how that ended.
class LibeventConn::Attempt {
 public:
  Attempt(LibeventConn& conn, int fd) : conn_(conn), fd_(fd) {
    event_ = event_new(
        conn.reactor_->base(), fd, EV_WRITE,
        [](int, short, void* self) {
          auto* attempt = static_cast<Attempt*>(self);
          attempt->conn_.ended(*attempt);
        },
        this);
    HF_ASSERT(event_ != nullptr);
    set_event(event_, true);
  }
  ~Attempt() {
    event_free(event_);
    if (fd_ >= 0) ::close(fd_);
  }
  Attempt(const Attempt&) = delete;
  Attempt& operator=(const Attempt&) = delete;

  int fd() const { return fd_; }
  int take_fd() {
    (void)event_del(event_);
    return std::exchange(fd_, -1);
  }

 private:
  LibeventConn& conn_;
  int fd_;
  event* event_;
};

LibeventConn::LibeventConn(LibeventReactor& reactor, int fd, Address peer, Address local)
    : reactor_(&reactor),
      fd_(fd),
      state_(State::kOpen),
      peer_(std::move(peer)),
      local_(std::move(local)) {
  set_options();
  make_events();
  set_event(read_event_, true);
}

LibeventConn::LibeventConn(LibeventReactor& reactor, Address peer)
    : reactor_(&reactor), state_(State::kConnecting), peer_(std::move(peer)) {}

LibeventConn::~LibeventConn() { close_socket(); }

void LibeventConn::make_events() {
  read_event_ = event_new(
      reactor_->base(), fd_, EV_READ | EV_PERSIST,
      [](int, short, void* self) { static_cast<LibeventConn*>(self)->on_read_event(); }, this);
  write_event_ = event_new(
      reactor_->base(), fd_, EV_WRITE | EV_PERSIST,
      [](int, short, void* self) { static_cast<LibeventConn*>(self)->on_write_event(); }, this);
  HF_ASSERT(read_event_ != nullptr && write_event_ != nullptr);
}

void LibeventConn::close_socket() {
  if (watch_ != 0 && peer_silence(fd_).misses_tries) {
    // The kernel would go on trying, and could deliver an old write after newer ones.
    const linger discard{.l_onoff = 1, .l_linger = 0};
    (void)setsockopt(fd_, SOL_SOCKET, SO_LINGER, &discard, sizeof discard);
  }
  reactor_->cancel(std::exchange(next_, 0));
  reactor_->cancel(std::exchange(watch_, 0));
  attempts_.clear();
  // Events first: the base must never hold a descriptor that is closed.
  if (read_event_ != nullptr) event_free(std::exchange(read_event_, nullptr));
  if (write_event_ != nullptr) event_free(std::exchange(write_event_, nullptr));
  if (fd_ >= 0) ::close(std::exchange(fd_, -1));
}

// New addresses are tried beside the attempts that are under way.
Names::Done LibeventConn::when_found() {
  return [this, alive = lifetime_.alive()](const Names::Found& found) {
    if (!*alive || state_ != State::kConnecting) return false;
    if (found.ok() && found.value().empty()) return true;
    const Status status = found.ok() ? start(found.value()) : found.status();
    if (status.ok() || !attempts_.empty()) return true;
    fail(status.message());
    return false;
  };
}

Status LibeventConn::start(std::vector<SocketAddress> candidates) {
  candidates_ = std::move(candidates);
  std::ranges::reverse(candidates_);
  return try_next();
}

// Beside those that are under way.
Status LibeventConn::try_next() {
  reactor_->cancel(std::exchange(next_, 0));
  Status status = Status::unavailable("connect " + peer_.to_string() + ": no address");
  while (!candidates_.empty()) {
    const SocketAddress to = candidates_.back();
    candidates_.pop_back();
    status = try_candidate(to);
    if (!status.ok()) continue;
    if (!candidates_.empty()) {
      next_ = reactor_->run_after(kNextAddressTime, [this] {
        next_ = 0;
        (void)try_next();  // those before it may still succeed
      });
    }
    return status;
  }
  return status;
}

Status LibeventConn::try_candidate(const SocketAddress& to) {
  const int fd = ::socket(to.family(), SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return Status::from_errno("socket for " + peer_.to_string(), errno);
  const bool begun = ::connect(fd, to.raw(), to.size) == 0 || errno == EINPROGRESS;
  if (!begun) {
    const int error_number = errno;
    ::close(fd);
    return Status::from_errno("connect " + peer_.to_string(), error_number);
  }
  attempts_.push_back(std::make_unique<Attempt>(*this, fd));  // tells, also what is known already
  return {};
}

int LibeventConn::connect_error(int fd) {
  int error_number = 0;
  socklen_t size = sizeof error_number;
  if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error_number, &size) != 0) return errno;
  if (error_number != 0 || peer_.is_unix()) return error_number;
  // The kernel may pick the very port we connect to as our own and connect the socket to itself.
  local_ = local_address(fd);
  const Address remote = peer_address(fd);
  if (local_.host == remote.host && local_.port == remote.port) return ECONNREFUSED;
  return 0;
}

void LibeventConn::ended(Attempt& attempt) {
  reactor_->note_event();
  HF_ASSERT(handler_ != nullptr);
  const int error_number = connect_error(attempt.fd());
  if (error_number != 0) {
    std::erase_if(attempts_, [&](const auto& each) { return each.get() == &attempt; });
    if (!try_next().ok() && attempts_.empty()) {
      fail(Status::from_errno("connect", error_number).message());
    }
    return;
  }
  const int fd = attempt.take_fd();
  close_socket();
  fd_ = fd;
  state_ = State::kOpen;
  if (peer_.is_unix()) local_ = peer_;
  set_options();
  make_events();
  if (want_write_) set_event(write_event_, true);
  if (want_read_) set_event(read_event_, true);
  if (keepalive_s_ > 0 && !peer_.is_unix()) watch_delivery();
  handler_->on_writable();
}

// TCP_USER_TIMEOUT is no substitute, because it also gives up on a peer that merely does not read.
bool LibeventConn::peer_vanished() const {
  const PeerSilence silence = peer_silence(fd_);
  return keepalive_s_ > 0 && silence.ms >= int64_t{2000} * keepalive_s_ && silence.misses_tries;
}

// A dialled connection with keepalive ends by itself when the other machine has vanished.
void LibeventConn::watch_delivery() {
  if (peer_vanished()) {
    (void)::shutdown(fd_, SHUT_RDWR);  // The handler hears of it as of any other end.
    return;
  }
  const int64_t left_ms = int64_t{2000} * keepalive_s_ - peer_silence(fd_).ms;
  watch_ =
      reactor_->run_after(from_ms(std::max<int64_t>(left_ms, 1000)), [this] { watch_delivery(); });
}

void LibeventConn::set_options() {
  if (peer_.is_unix()) return;
  set_option(fd_, IPPROTO_TCP, TCP_NODELAY, 1);
  if (keepalive_s_ > 0) apply_keepalive(fd_, keepalive_s_);
  if (unsent_limit_ > 0) limit_unsent(unsent_limit_);
}

void LibeventConn::fail(const std::string& why) {
  log_debug("connect failed", {{"peer", peer_.to_string()}, {"reason", why}});
  state_ = State::kFailed;
  close_socket();
  handler_->on_readable();
}

void LibeventConn::on_read_event() {
  reactor_->note_event();
  HF_ASSERT(handler_ != nullptr);
  handler_->on_readable();
}

void LibeventConn::on_write_event() {
  reactor_->note_event();
  HF_ASSERT(handler_ != nullptr);
  handler_->on_writable();
}

IoResult LibeventConn::read(char* out, size_t capacity) {
  HF_ASSERT(capacity > 0);
  if (state_ != State::kOpen) {
    return {state_ == State::kFailed ? IoResult::kClosed : IoResult::kWouldBlock, 0};
  }
  ssize_t got = 0;
  do {
    got = ::recv(fd_, out, capacity, 0);
  } while (got < 0 && errno == EINTR);
  if (got < 0) return failed_io(errno);
  if (got == 0) return {IoResult::kClosed, 0};
  return {IoResult::kDone, static_cast<size_t>(got)};
}

IoResult LibeventConn::writev(std::span<const iovec> parts) {
  if (state_ != State::kOpen) {
    return {state_ == State::kFailed ? IoResult::kClosed : IoResult::kWouldBlock, 0};
  }
  ssize_t put = 0;
  do {
    put = send_parts(fd_, parts);
  } while (put < 0 && errno == EINTR);
  if (put < 0) return failed_io(errno);
  HF_ASSERT(put > 0);  // a caller with nothing to write would wait for ever
  return {IoResult::kDone, static_cast<size_t>(put)};
}

void LibeventConn::want_read(bool on) {
  if (on == want_read_) return;
  want_read_ = on;
  if (state_ == State::kOpen) set_event(read_event_, on);
}

void LibeventConn::want_write(bool on) {
  if (on == want_write_) return;
  want_write_ = on;
  if (state_ == State::kOpen) set_event(write_event_, on);
}

bool LibeventConn::peer_closed() const {
  pollfd asked{fd_, POLLRDHUP, 0};  // a reset is reported without being asked for
  return ::poll(&asked, 1, 0) == 1;
}

size_t LibeventConn::undelivered() const {
  int bytes = 0;
  return ::ioctl(fd_, SIOCOUTQ, &bytes) == 0 ? static_cast<size_t>(bytes) : 0;
}

bool LibeventConn::move_to(Reactor& reactor) {
  if (state_ != State::kOpen || watch_ != 0) return false;
  event_free(read_event_);
  event_free(write_event_);
  want_read_ = want_write_ = false;
  reactor_ = &dynamic_cast<LibeventReactor&>(reactor);
  make_events();
  return true;
}

void LibeventConn::set_keepalive(int seconds) {
  keepalive_s_ = seconds;
  if (fd_ >= 0 && !peer_.is_unix()) apply_keepalive(fd_, seconds);
}

void LibeventConn::limit_unsent(int bytes) {
  unsent_limit_ = bytes;
  if (fd_ >= 0 && !peer_.is_unix()) set_option(fd_, IPPROTO_TCP, TCP_NOTSENT_LOWAT, bytes);
}

}  // namespace holdfast
