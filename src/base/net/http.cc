// See http.h.
#include "base/net/http.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/lifetime.h"
#include "base/net/http_parser.h"
#include "base/net/write_rest.h"

namespace holdfast {
namespace {

constexpr Duration kLookInterval = 1s;  // how exactly times are kept
constexpr int64_t kLingerMs = 2000;     // for who was refused

std::string_view reason_of(int status) {
  constexpr std::pair<int, std::string_view> kReasons[] = {
      {200, "OK"},
      {302, "Found"},
      {307, "Temporary Redirect"},
      {400, "Bad Request"},
      {401, "Unauthorized"},
      {403, "Forbidden"},
      {404, "Not Found"},
      {405, "Method Not Allowed"},
      {408, "Request Timeout"},
      {409, "Conflict"},
      {410, "Gone"},
      {413, "Content Too Large"},
      {414, "URI Too Long"},
      {431, "Request Header Fields Too Large"},
      {503, "Service Unavailable"},
      {505, "HTTP Version Not Supported"},
  };
  const auto* const found =
      std::ranges::find(kReasons, status, &std::pair<int, std::string_view>::first);
  return found == std::end(kReasons) ? std::string_view("Other") : found->second;
}

HttpAnswer refusal(int status, std::string_view why) {
  HttpAnswer answer{.status = status, .body = std::string(why) + "\n"};
  if (status == 405) answer.headers = "Allow: GET, HEAD\r\n";
  if (status == 401) answer.headers = "WWW-Authenticate: Basic realm=\"Holdfast\"\r\n";
  return answer;
}

}  // namespace

// One client. Its requests are answered one after the other, the next one when the answer before
// has been sent and the reactor has looked after others.
class HttpServer::Connection final : public ConnHandler {
 public:
  Connection(HttpServer& server, std::unique_ptr<Conn> conn)
      : server_(server), conn_(std::move(conn)) {
    conn_->set_handler(this);
    heard();
    wait(kRequestMs);
  }

  // A browser repeats a request whose connection is closed, so one that is being run is kept.
  MonoTime heard_at() const { return acting_ ? MonoTime::max() : heard_at_; }

  // Each of these may destroy this connection, as the last thing that it does.
  void on_readable() override {
    char buffer[4096];
    const IoResult got = conn_->read(buffer, sizeof buffer);
    if (got.kind == IoResult::kWouldBlock) return;
    if (got.kind == IoResult::kClosed) {
      // Who sends no more (`nc -N`) still reads what was asked for.
      input_ended_ = true;
      conn_->want_read(false);
      return refused_ ? end() : answer_next();
    }
    if (refused_) return;
    heard();
    if (input_.empty()) wait(kRequestMs);
    input_.append(buffer, got.bytes);
    answer_next();
  }

  void on_writable() override { output_.empty() ? answer_next() : send(); }

  void look_at_time(MonoTime now) {
    if (now < deadline_) return;
    const bool waits_for_request = !input_.empty() && output_.empty() && !refused_;
    waits_for_request ? refuse(408, "the request did not come in time") : end();
  }

 private:
  void heard() { heard_at_ = server_.reactor_.clock().mono(); }
  void wait(int64_t ms) { deadline_ = server_.reactor_.clock().mono() + from_ms(ms); }
  void end() { server_.forget(*this); }

  void answer_next() {
    if (acting_ || !output_.empty()) return;
    conn_->want_write(false);
    ParsedHttp parsed = parse_http(input_, kMostRequestBytes, [this](std::string_view path) {
      return server_.actions_.contains(path);
    });
    if (parsed.status == ParsedHttp::kPartial) {
      if (input_ended_) end();
      return;
    }
    if (parsed.status != 200) return refuse(parsed.status, parsed.why);
    parsed.request.encrypted = conn_->encrypted();
    if (parsed.request.post) return act(parsed);
    const HttpAnswer answer = server_.answer(parsed.request, *conn_);
    write(answer, parsed.request.head, parsed.keep_alive);
    input_.erase(0, parsed.bytes);
    send();
  }

  // The reply is sent from on_writable(), because send() may destroy this connection.
  void act(const ParsedHttp& parsed) {
    acting_ = true;
    conn_->want_read(false);
    wait(kIdleMs);
    const auto reply = [this, keep_alive = parsed.keep_alive](const HttpAnswer& answer) {
      acting_ = false;
      write(answer, false, keep_alive);
      conn_->want_write(true);
    };
    server_.act(parsed.request, *conn_, lifetime_.guard(reply));
    input_.erase(0, parsed.bytes);
  }

  // What follows cannot be understood any more.
  void refuse(int status, std::string_view why) {
    refused_ = true;
    input_.clear();
    write(refusal(status, why), false, false);
    send();
  }

  void write(const HttpAnswer& answer, bool head, bool keep_alive) {
    const std::tm now = fmt::gmtime(static_cast<time_t>(server_.reactor_.clock().wall_ms() / 1000));
    output_ = fmt::format(
        "HTTP/1.1 {} {}\r\nDate: {:%a, %d %b %Y %H:%M:%S} GMT\r\nContent-Type: {}\r\n"
        "Content-Length: {}\r\nConnection: {}\r\nCache-Control: no-store\r\n"
        "X-Content-Type-Options: nosniff\r\n{}\r\n",
        answer.status, reason_of(answer.status), now, answer.type, answer.body.size(),
        keep_alive ? "keep-alive" : "close", answer.headers);
    if (!head) output_ += answer.body;
    closes_ = !keep_alive;
    wait(kIdleMs);
  }

  void send() {
    conn_->want_read(false);
    if (!write_rest(*conn_, output_, &sent_)) return end();
    if (sent_ < output_.size() || conn_->unsent()) return conn_->want_write(true);
    output_.clear();
    sent_ = 0;
    // A connection that is closed with bytes unread is reset, and its client may not see why: who
    // was refused is listened to for a while.
    if (refused_) wait(kLingerMs);
    if ((closes_ && !refused_) || (input_ended_ && input_.empty())) return end();
    conn_->want_read(!input_ended_);
    conn_->want_write(!input_.empty());
  }

  HttpServer& server_;
  std::unique_ptr<Conn> conn_;
  std::string input_;   // not answered yet
  std::string output_;  // not empty: an answer is on its way
  size_t sent_ = 0;     // of it
  bool input_ended_ = false;
  bool acting_ = false;   // an action has not replied yet
  bool closes_ = false;   // behind this answer
  bool refused_ = false;  // all that still comes is dropped
  MonoTime heard_at_;
  MonoTime deadline_;
  Lifetime lifetime_;
};

HttpServer::HttpServer(Reactor& reactor, Net& net, Guard guard)
    : reactor_(reactor), net_(net), guard_(std::move(guard)) {}

HttpServer::~HttpServer() { reactor_.cancel(timer_); }

void HttpServer::on(std::string path, Answer answer, HttpAccess access) {
  paths_[std::move(path)] = {std::move(answer), access};
}

Status HttpServer::listen(const std::vector<std::string>& hosts, uint16_t port) {
  return listening_.add(net_, hosts, port, {}, [this](auto conn) { accept(std::move(conn)); });
}

void HttpServer::accept(std::unique_ptr<Conn> conn) {
  if (connections_.size() == kMostConnections) {
    const auto silent = std::ranges::min_element(
        connections_, {}, [](const auto& connection) { return connection->heard_at(); });
    connections_.erase(silent);
  }
  connections_.push_back(std::make_unique<Connection>(*this, std::move(conn)));
  if (timer_ == 0) timer_ = reactor_.run_after(kLookInterval, [this] { look_at_times(); });
}

void HttpServer::forget(const Connection& connection) {
  std::erase_if(connections_, [&connection](const auto& one) { return one.get() == &connection; });
}

void HttpServer::look_at_times() {
  const MonoTime now = reactor_.clock().mono();
  // From behind: each may remove itself.
  for (size_t i = connections_.size(); i-- > 0;) connections_[i]->look_at_time(now);
  timer_ =
      connections_.empty() ? 0 : reactor_.run_after(kLookInterval, [this] { look_at_times(); });
}

void HttpServer::act(const HttpRequest& request, const Conn& conn, Reply reply) {
  if (const auto no = guard_(request, conn)) return reply(refusal(no->status, no->why));
  actions_.find(request.path)->second(request, conn, std::move(reply));
}

HttpAnswer HttpServer::answer(const HttpRequest& request, const Conn& conn) {
  const auto path = paths_.find(request.path);
  if (path == paths_.end()) {
    std::string text = "there is nothing at this path; there is:";
    for (const auto& [name, what] : paths_) text += "\n" + name;
    return refusal(404, text);
  }
  Path& found = path->second;
  if (found.access == HttpAccess::kGuarded) {
    if (const auto no = guard_(request, conn)) return refusal(no->status, no->why);
  }
  const MonoTime now = reactor_.clock().mono();
  const bool fresh = found.last_at != MonoTime() && now - found.last_at < from_ms(kKeptMs);
  if (!fresh || found.last_query != request.query || found.last_host != request.host ||
      found.last_encrypted != request.encrypted) {
    found.last = found.answer(request);
    found.last_query = request.query;
    found.last_host = request.host;
    found.last_encrypted = request.encrypted;
    found.last_at = now;
  }
  return found.last;
}

}  // namespace holdfast
