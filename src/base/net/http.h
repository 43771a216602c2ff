// HttpServer: answers GET and HEAD for people, probes and scrapers: figures, health, a page. It
// speaks HTTP/1.0 and 1.1, with connections that stay open. Only the paths of on_post() take a
// body, of at most kMaxBodyBytes.
//
// Bounds: kMostConnections, of which the one that was silent for longest makes room for a new one;
// kMostRequestBytes for a request without its body, kRequestMs until it is whole, kIdleMs until the
// next one. An answer is made once in kKeptMs: who asks for the same meanwhile gets that one, so
// that many who ask cost no more than a few.
//
// Threads: the reactor's. It is destroyed outside of its own answers.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/net/listening.h"
#include "base/net/net.h"
#include "base/reactor/reactor.h"
#include "base/status.h"

namespace holdfast {

// Views into what was received: good until the handler returns.
struct HttpRequest {
  std::string_view path;           // "/metrics"
  std::string_view query;          // behind the question mark, as it came
  std::string_view authorization;  // that header
  bool head = false;               // only the headers of the answer are sent
  bool post = false;
  bool forwarded = false;                   // a proxy says that it has passed the request on
  std::string_view host = {}, origin = {};  // those headers
  std::string_view body = {};
  bool encrypted = false;  // it came over TLS
};

struct HttpAnswer {
  int status = 200;
  std::string_view type = "text/plain; charset=utf-8";
  std::string body;
  std::string headers = {};  // further ones: whole lines, each with its \r\n
};

struct HttpRefusal {
  int status = 401;
  std::string why;
};

enum class HttpAccess : uint8_t { kGuarded, kOpen };

class HttpServer {
 public:
  using Answer = std::function<HttpAnswer(const HttpRequest&)>;
  // A reply is called once, at any time. If the client has left by then, nothing happens.
  using Reply = std::function<void(const HttpAnswer&)>;
  using Action = std::function<void(const HttpRequest&, const Conn&, Reply)>;
  using Guard = std::function<std::optional<HttpRefusal>(const HttpRequest&, const Conn&)>;

  static constexpr size_t kMostConnections = 64;
  static constexpr size_t kMostRequestBytes = 64 << 10;  // a proxy passes its site's cookies on
  static constexpr size_t kMaxBodyBytes = 256 << 10;
  static constexpr int64_t kRequestMs = 10'000;
  static constexpr int64_t kKeptMs = 100;
  static constexpr int64_t kIdleMs = 75'000;  // a Prometheus that asks each minute stays connected

  // The guard judges each request for a path that is not kOpen.
  HttpServer(Reactor& reactor, Net& net, Guard guard);
  ~HttpServer();
  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  // Who asks for a path that was not given is told all of them. Health is kOpen: probes of service
  // managers and balancers seldom have a password.
  void on(std::string path, Answer answer, HttpAccess access = HttpAccess::kGuarded);
  // The path takes only POST, and is guarded. Its answers are never shared.
  void on_post(std::string path, Action action) { actions_[std::move(path)] = std::move(action); }
  Status listen(const std::vector<std::string>& hosts, uint16_t port);  // see Listening::add()
  std::vector<Address> addresses() const { return listening_.addresses(); }

 private:
  class Connection;
  struct Path {
    Answer answer;
    HttpAccess access;
    HttpAnswer last = {};
    std::string last_query = {};
    std::string last_host = {};  // An answer may tell less under a foreign name.
    bool last_encrypted = false;
    MonoTime last_at = {};  // 0: there was none yet
  };

  void accept(std::unique_ptr<Conn> conn);
  void forget(const Connection& connection);
  void look_at_times();
  HttpAnswer answer(const HttpRequest& request, const Conn& conn);
  void act(const HttpRequest& request, const Conn& conn, Reply reply);

  Reactor& reactor_;
  Net& net_;
  const Guard guard_;
  std::map<std::string, Path, std::less<>> paths_;
  std::map<std::string, Action, std::less<>> actions_;
  Listening listening_;
  std::vector<std::unique_ptr<Connection>> connections_;  // the newest last
  TimerId timer_ = 0;
};

}  // namespace holdfast
