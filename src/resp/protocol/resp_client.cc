// See resp_client.h.
#include "resp/protocol/resp_client.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <openssl/x509v3.h>
#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>

#include "base/io/real_disk.h"
#include "base/net/keepalive.h"
#include "base/text/parse_number.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/refusal_status.h"

namespace holdfast {
namespace {

constexpr size_t kChunkBytes = 64 << 10;
constexpr int kMaxDepth = 128;
constexpr int kUntoldSilenceS = 5;

// The same files have other names on the command line.
Status as_flags(const Status& refusal, const std::string& prefix) {
  std::string text = refusal.message();
  const std::pair<std::string_view, std::string_view> names[] = {
      {"tls.ca_file", "cacert"}, {"tls.cert_file", "cert"}, {"tls.key_file", "key"}};
  for (const auto& [option, flag] : names) {
    if (text.starts_with(option)) text.replace(0, option.size(), prefix + std::string(flag));
  }
  return {refusal.code(), text};
}

void limit_steps(int fd, int seconds) {
  const timeval limit{std::min(seconds, kUntoldSilenceS), 0};
  ::setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  ::setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
}

bool is_wrong_name(long verdict) {
  return verdict == X509_V_ERR_HOSTNAME_MISMATCH || verdict == X509_V_ERR_IP_ADDRESS_MISMATCH;
}

// Accepts another name than that of the dialled host, if the credentials allow it.
int verify_name(int accepted, X509_STORE_CTX* chain) {
  if (accepted != 0 || !is_wrong_name(X509_STORE_CTX_get_error(chain))) return accepted;
  const auto* ssl = static_cast<const SSL*>(
      X509_STORE_CTX_get_ex_data(chain, SSL_get_ex_data_X509_STORE_CTX_idx()));
  const Credentials& credentials =
      static_cast<const RespClient*>(SSL_get_app_data(ssl))->credentials();
  std::string_view name = credentials.given_host;
  if (name.ends_with('.')) name.remove_suffix(1);
  const bool has_given_host =
      !name.empty() &&
      X509_check_host(X509_STORE_CTX_get0_cert(chain), name.data(), name.size(), 0, nullptr) == 1;
  if (credentials.check_names && !has_given_host) return 0;
  X509_STORE_CTX_set_error(chain, X509_V_OK);
  return 1;
}

Status socket_failure(const std::string& what, int error) {
  return Status::unavailable(Status::from_errno(what, error).message());
}

// Waiting does not help if we refuse the server's certificate, or if it sends an alert about ours.
Status tls_status(const SSL* ssl) {
  const int reason = ERR_GET_REASON(ERR_peek_last_error());
  const bool is_alert =
      reason >= SSL_AD_REASON_OFFSET && reason <= SSL_AD_REASON_OFFSET + UINT8_MAX;
  const bool is_denied = is_alert || reason == SSL_R_CERTIFICATE_VERIFY_FAILED;
  return {is_denied ? Code::kDenied : Code::kUnavailable, tls_failure(ssl)};
}

Status no_resp() { return Status::unavailable("the reply is not in the Redis protocol"); }

// The socket, which may be under way; -1: an error.
int begin_to_connect(const SocketAddress& to) {
  const int fd = ::socket(to.family(), SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0 || ::connect(fd, to.raw(), to.size) == 0 || errno == EINPROGRESS) return fd;
  const int error = errno;
  ::close(fd);
  errno = error;
  return -1;
}

}  // namespace

int connect_to_first(const std::vector<SocketAddress>& candidates, int seconds) {
  constexpr int kNextAddressMs = 250;
  std::vector<pollfd> tried;
  int connected = -1, error = ECONNREFUSED;
  for (size_t next = 0; connected < 0 && (next < candidates.size() || !tried.empty());) {
    if (next < candidates.size()) {
      const int fd = begin_to_connect(candidates[next++]);
      if (fd < 0) {
        error = errno;
        continue;
      }
      tried.push_back({fd, POLLOUT, 0});
    }
    const bool last = next == candidates.size();
    const int ready = ::poll(tried.data(), tried.size(), last ? seconds * 1000 : kNextAddressMs);
    if (ready == 0 && last) {
      error = ETIMEDOUT;
      break;
    }
    if (ready <= 0) continue;  // the next one is tried beside them
    std::erase_if(tried, [&connected, &error](const pollfd& each) {
      if (each.revents == 0) return false;
      int failure = 0;
      socklen_t size = sizeof failure;
      ::getsockopt(each.fd, SOL_SOCKET, SO_ERROR, &failure, &size);
      if (failure == 0 && connected < 0) {
        connected = each.fd;
      } else {
        if (failure != 0) error = failure;
        ::close(each.fd);
      }
      return true;
    });
  }
  for (const pollfd& each : tried) ::close(each.fd);
  if (connected >= 0) ::fcntl(connected, F_SETFL, ::fcntl(connected, F_GETFL) & ~O_NONBLOCK);
  errno = error;
  return connected;
}

Status RespValue::status() const { return error() ? refusal_status(text) : Status(); }

const RespValue& RespValue::field(std::string_view name) const {
  static const RespValue none;
  for (size_t i = 0; i + 1 < elements.size(); i += 2) {
    if (elements[i].text == name) return elements[i + 1];
  }
  return none;
}

Result<Credentials> ServerChoice::credentials() const {
  Credentials credentials;
  credentials.user = user;
  credentials.password = password;
  const char* given = std::getenv(source ? "REDISCLI_AUTH" : "HOLDFAST_PASSWORD");
  if (source) credentials.options = "--source-";
  const std::string& prefix = credentials.options;
  if (password.empty() && given != nullptr) credentials.password = given;
  TlsOptions options;
  options.ca_file = ca_file;
  options.cert_file = cert_file;
  options.key_file = key_file;
  if (!tls && options == TlsOptions()) return credentials;
  credentials.check_names = check_names;
  credentials.given_host = host;
  if (cert_file.empty() && !key_file.empty()) {
    return Status::invalid(prefix + "key: needs " + prefix + "cert, too");
  }
  RealDisk disk;
  Result<TlsFiles> files = TlsFiles::read(disk, options);
  if (!files.ok()) return as_flags(files.status(), prefix);
  auto context = TlsContext::make(options, std::move(files.value()));
  if (!context.ok()) return as_flags(context.status(), prefix);
  if (ca_file.empty()) SSL_CTX_set_default_verify_paths(context.value()->get());
  credentials.tls = std::move(context.value());
  return credentials;
}

RespClient::~RespClient() {
  if (ssl_ != nullptr) SSL_shutdown(ssl_.get());
  if (fd_ >= 0) ::close(fd_);
}

Status RespClient::connect(const std::string& host, uint16_t port) {
  return connect(Address::tcp(std::string(without_brackets(host)), port));
}

Status RespClient::connect(const Address& address) {
  address_ = address;
  const std::string where = address.is_unix() ? address.path : address.to_string();
  const Result<std::vector<SocketAddress>> found = resolve(address, false);
  if (!found.ok()) return Status::unavailable(found.status().message());
  fd_ = connect_to_first(found.value(), seconds_);
  if (fd_ < 0) return socket_failure("connect to " + where, errno);
  limit_steps(fd_, seconds_);
  apply_keepalive(fd_, 15);  // A subscriber, for one, waits without a limit.
  // The end of a batch must not wait until the server acknowledges the batch before.
  const int at_once = 1;
  if (!address.is_unix()) ::setsockopt(fd_, IPPROTO_TCP, TCP_NODELAY, &at_once, sizeof at_once);
  if (credentials_.tls != nullptr && !address.is_unix()) {
    const Status secured = begin_tls(address.host);
    if (!secured.ok()) return {secured.code(), "TLS with " + where + ": " + secured.message()};
  }
  const std::string &user = credentials_.user, &password = credentials_.password;
  if (user.empty() && password.empty()) return {};
  const std::vector<std::string_view> words = auth_command(user, password);
  const Result<RespValue> authenticated = ask(std::vector<std::string>(words.begin(), words.end()));
  return authenticated.ok() ? authenticated.value().status() : authenticated.status();
}

Result<RespValue> RespClient::ask(const std::vector<std::string>& words) {
  std::string request;
  append_command(&request, std::vector<std::string_view>(words.begin(), words.end()));
  if (const Status sent = send(request); !sent.ok()) return sent;
  return receive_reply();
}

Result<RespValue> RespClient::ask_ok(const std::vector<std::string>& words) {
  Result<RespValue> answer = ask(words);
  if (answer.ok() && !answer.value().error()) return answer;
  const Status why = answer.ok() ? answer.value().status() : answer.status();
  return Status(why.code(), words[0] + ": " + why.message());
}

void RespClient::wait_up_to(int seconds) {
  seconds_ = seconds;
  limit_steps(fd_, seconds);
}

Result<RespValue> RespClient::receive_reply() {
  RespValue value;
  if (lost_.ok()) lost_ = read(&value, 0);
  return lost_.ok() ? Result<RespValue>(std::move(value)) : lost_;
}

Result<std::string> RespClient::receive_some() {
  while (unread().empty()) {
    if (const Status status = receive(); !status.ok()) return status;
  }
  buffer_.erase(0, std::exchange(taken_, 0));
  return std::exchange(buffer_, {});
}

Status RespClient::receive_line(SyncReader& sync) {
  while (true) {
    std::string_view input = unread();
    const std::string_view next = SyncReader::take_line(&input);
    taken_ = buffer_.size() - input.size();
    if (!next.empty()) return sync.read_line(next);
    if (const Status status = receive(); !status.ok()) return status;
  }
}

Status RespClient::receive_copy(SyncReader& sync,
                                const std::function<Status(std::string_view part)>& write) {
  Status status;
  while (status.ok() && sync.stage() < SyncReader::Stage::kCopy) status = receive_line(sync);
  while (status.ok() && sync.stage() == SyncReader::Stage::kCopy) {
    std::string_view input = unread();
    status = write(sync.read_copy(&input));
    taken_ = buffer_.size() - input.size();
    if (status.ok() && sync.stage() == SyncReader::Stage::kCopy) status = receive();
  }
  return status;
}

bool RespClient::has_more_within(int64_t ms) const {
  if (!unread().empty() || (ssl_ != nullptr && SSL_has_pending(ssl_.get()) == 1)) return true;
  pollfd waits{fd_, POLLIN, 0};
  return ::poll(&waits, 1, static_cast<int>(ms)) != 0;
}

Status RespClient::begin_tls(const std::string& host) {
  std::signal(SIGPIPE, SIG_IGN);  // which OpenSSL causes when the server has gone
  ssl_.reset(SSL_new(credentials_.tls->get()));
  SSL_set_verify(ssl_.get(), SSL_VERIFY_PEER, verify_name);
  SSL_set_app_data(ssl_.get(), this);
  set_dialled_host(ssl_.get(), credentials_.given_host, false);  // for SNI, if `host` is an address
  set_dialled_host(ssl_.get(), host, true);
  SSL_set_fd(ssl_.get(), fd_);
  bool connected = false;
  while (true) {
    ERR_clear_error();
    errno = 0;
    connected = SSL_connect(ssl_.get()) == 1;
    if (connected || ERR_peek_last_error() != 0) break;
    if (errno == EINTR) continue;  // Ctrl-Z and fg interrupt a read that has a time limit.
    if (errno != EAGAIN) break;
    if (const Status waits = note_silence(); !waits.ok()) return waits;
  }
  if (connected) return {};
  const bool has_wrong_name = is_wrong_name(SSL_get_verify_result(ssl_.get()));
  const Status why = tls_status(ssl_.get());
  ssl_.reset();
  std::string advice;
  if (has_wrong_name) {
    advice = "; connect by a name or address that the certificate lists, or give " +
             credentials_.options + "no-check-names";
  } else if (credentials_.tls->files().ca.empty()) {
    advice = "; name its certificate authority with " + credentials_.options + "cacert";
  }
  return {why.code(), why.message() + advice};
}

// The socket's own limit has passed. An error means that the step's limit has passed too.
Status RespClient::note_silence() {
  silent_s_ += kUntoldSilenceS;
  if (silent_s_ >= seconds_) {
    return Status::unavailable("no answer within " + std::to_string(seconds_) + " s");
  }
  if (silent_s_ == kUntoldSilenceS) {
    std::fprintf(stderr, "waiting up to %d s for an answer from %s\n", seconds_,
                 address_.to_string().c_str());
  }
  return {};
}

Status RespClient::send(std::string_view bytes) {
  while (!bytes.empty()) {
    ssize_t sent = 0;
    errno = 0;
    if (ssl_ == nullptr) {
      sent = ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    } else {
      ERR_clear_error();
      const int size = static_cast<int>(std::min(bytes.size(), kChunkBytes));
      sent = SSL_write(ssl_.get(), bytes.data(), size);
      if (sent <= 0 && ERR_peek_last_error() != 0) return tls_status(ssl_.get());
    }
    if (sent > 0) {
      silent_s_ = 0;
      bytes.remove_prefix(static_cast<size_t>(sent));
    } else if (errno == EAGAIN) {
      if (const Status waits = note_silence(); !waits.ok()) return waits;
    } else if (errno != EINTR) {
      return socket_failure("send", errno == 0 ? EPIPE : errno);
    }
  }
  return {};
}

Status RespClient::receive() {
  std::array<char, kChunkBytes> chunk;
  ssize_t got = 0;
  if (ssl_ == nullptr) {
    got = ::recv(fd_, chunk.data(), chunk.size(), 0);
  } else {
    ERR_clear_error();
    got = SSL_read(ssl_.get(), chunk.data(), static_cast<int>(chunk.size()));
    if (got <= 0 && ERR_peek_last_error() != 0) return tls_status(ssl_.get());
  }
  if (got < 0 && errno == EINTR) return {};
  if (got < 0 && errno == EAGAIN) return note_silence();
  if (got <= 0 && ssl_ == nullptr && !std::exchange(heard_, true)) {
    return Status::unavailable(
        "the server closed the connection at once; if it requires TLS, add " +
        credentials_.options + "tls");
  }
  if (got < 0) return socket_failure("receive", errno);
  if (got == 0) return Status::unavailable("the server closed the connection");
  heard_ = true;
  silent_s_ = 0;
  received_bytes_ += static_cast<uint64_t>(got);
  buffer_.erase(0, std::exchange(taken_, 0));
  buffer_.append(chunk.data(), static_cast<size_t>(got));
  if (buffer_.size() > most_reply_bytes_ + kChunkBytes)
    return Status::unavailable("the reply is too long");
  return {};
}

Result<std::string> RespClient::line() {
  size_t end = 0;
  while ((end = unread().find("\r\n")) == std::string::npos) {
    if (const Status status = receive(); !status.ok()) return status;
  }
  std::string text(unread().substr(0, end));
  taken_ += end + 2;
  return text;
}

Status RespClient::read(RespValue* value, int depth) {
  const Result<std::string> head = line();
  if (!head.ok()) return head.status();
  if (head.value().empty()) return no_resp();
  if (depth > kMaxDepth) return Status::unavailable("the reply is nested too deeply");
  value->type = head.value()[0];
  value->text = head.value().substr(1);
  const auto is_one_of = [value](std::string_view types) {
    return types.find(value->type) != types.npos;
  };
  if (value->type == '_') value->number = -1;
  if (is_one_of("+-_,#(")) return {};
  const std::string digits = std::exchange(value->text, {});
  if (parse_number(digits, &value->number) != std::errc()) return no_resp();
  if (value->type == ':' || value->number < 0) return {};
  if (value->number > static_cast<int64_t>(most_reply_bytes_)) return no_resp();
  const auto size = static_cast<size_t>(value->number);
  if (is_one_of("$=")) {
    while (unread().size() < size + 2) {
      if (const Status status = receive(); !status.ok()) return status;
    }
    value->text = unread().substr(0, size);
    taken_ += size + 2;
    return {};
  }
  if (!is_one_of("*~>%")) return no_resp();
  for (size_t i = 0; i < (value->type == '%' ? 2 * size : size); ++i) {
    value->elements.emplace_back();
    if (const Status status = read(&value->elements.back(), depth + 1); !status.ok()) return status;
  }
  return {};
}

}  // namespace holdfast
