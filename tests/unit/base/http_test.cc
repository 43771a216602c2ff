// The HTTP server: what it answers, to whom, and what it does not put up with.
#include "base/net/http.h"

#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/net/http_parser.h"
#include "base/random.h"
#include "tests/support/stream_ends.h"
#include "tests/support/worlds.h"

namespace holdfast::http_test {
namespace {

constexpr size_t kMost = HttpServer::kMostRequestBytes;
constexpr std::string_view kLast = "\r\nHost: a\r\n\r\n";

ParsedHttp parse(const std::string& text) { return parse_http(text, kMost); }

struct Site {
  Site() {
    server.on(
        "/live", [](const HttpRequest&) { return HttpAnswer{.body = "yes\n"}; }, HttpAccess::kOpen);
    server.on("/echo", [](const HttpRequest& request) {
      return HttpAnswer{.type = "text/x", .body = std::string(request.query)};
    });
    server.on("/large",
              [](const HttpRequest&) { return HttpAnswer{.body = pattern_bytes(1 << 20)}; });
    REQUIRE(server.listen({"127.0.0.1"}, 0).ok());
  }
  std::unique_ptr<Peer> client() { return connect_to(world.net, server.addresses()[0]); }
  // What comes until the connection is closed, or for a while.
  std::string ask(const std::string& request, int64_t ms = 3000) {
    auto peer = client();
    peer->send(request);
    world.reactor.run_until([&] { return peer->closed; }, ms);
    return peer->received;
  }

  SimWorld world;
  std::string password;
  HttpServer server{world.reactor, world.net, [this](const HttpRequest& request, const Conn&) {
                      const bool admits =
                          password.empty() || http_password_is(request.authorization, password);
                      return admits ? std::nullopt : std::optional(HttpRefusal{401, "no"});
                    }};
};

std::string body_of(const std::string& answer) {
  const size_t end = answer.find("\r\n\r\n");
  return end == std::string::npos ? "<none>" : answer.substr(end + 4);
}

}  // namespace

TEST_CASE("http parser: a request and what follows it") {
  const std::string text =
      "\r\nGET /a/b?c=d HTTP/1.1\r\nhOST:x:1\r\nAuthorization:  Basic eDp5 \r\n\r\nGET /";
  const ParsedHttp parsed = parse(text);
  CHECK(parsed.status == 200);
  CHECK(parsed.bytes == text.size() - 5);
  CHECK(parsed.keep_alive);
  CHECK(!parsed.request.head);
  CHECK(parsed.request.path == "/a/b");
  CHECK(parsed.request.query == "c=d");
  CHECK(parsed.request.authorization == "Basic eDp5");
}

TEST_CASE("http parser: line ends, versions and connections as clients send them") {
  CHECK(parse("HEAD / HTTP/1.0\n\n").request.head);
  CHECK(!parse("GET / HTTP/1.0\n\n").keep_alive);
  CHECK(parse("GET / HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n").keep_alive);
  CHECK(!parse("GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade, CLOSE\r\n\r\n").keep_alive);
  CHECK(parse("GET http://a:1/b HTTP/1.1" + std::string(kLast)).request.path == "/b");
  CHECK(parse("GET http://a HTTP/1.1" + std::string(kLast)).request.path == "/");
  CHECK(parse("GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n").status == 200);
}

TEST_CASE("http parser: refusals name what is wrong") {
  const auto status = [](const std::string& text) { return parse(text).status; };
  CHECK(status("PING\r\n") == 400);
  CHECK(status("*1\r\n$4\r\nPING\r\n") == 400);
  CHECK(status("\x16\x03\x01") == 400);  // TLS
  CHECK(status("GET  / HTTP/1.1" + std::string(kLast)) == 400);
  CHECK(status("GET metrics HTTP/1.1" + std::string(kLast)) == 400);
  CHECK(status("GET / HTTP/1.1\r\n\r\n") == 400);  // no host
  CHECK(status("GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n") == 400);
  CHECK(status("GET / HTTP/1.1\r\nHost : a\r\n\r\n") == 400);
  CHECK(status("GET / HTTP/1.1\r\nHost: a\r\n folded\r\n\r\n") == 400);
  CHECK(status("POST / HTTP/1.1" + std::string(kLast)) == 405);
  CHECK(status("GET / HTTP/2.0" + std::string(kLast)) == 505);
  CHECK(status("GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n") == 413);
  CHECK(status("GET / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n") == 413);
  CHECK(status("GET /" + std::string(kMost, 'a')) == 414);
  CHECK(status("GET / HTTP/1.1\r\nA: " + std::string(kMost, 'a')) == 431);
  CHECK(status("GET / HTTP/1.1\r\nA: " + std::string(100, 'a')) == ParsedHttp::kPartial);
}

TEST_CASE("http parser: the body of a POST") {
  const auto post = [](const std::string& rest) {
    return parse_http("POST /a HTTP/1.1\r\nHost: a\r\n" + rest, kMost, [](auto) { return true; })
        .status;
  };
  CHECK(post("Content-Length: 3\r\n\r\nab") == ParsedHttp::kPartial);
  CHECK(post("Content-Length: 3\r\n\r\nabc") == 200);
  CHECK(post("Content-Length: 3\r\nContent-Length: 3\r\n\r\nabc") == 400);
  CHECK(post("Content-Length: -1\r\n\r\n") == 400);
  CHECK(post("Origin: a\r\nOrigin: b\r\n\r\n") == 400);
  CHECK(post("Content-Length: 262145\r\n\r\n") == 413);
  CHECK(post("Transfer-Encoding: chunked\r\n\r\n") == 413);
}

TEST_CASE("http parser: it does not matter how the bytes arrive") {
  SeededRandom random(1);
  constexpr std::string_view kParts[] = {
      "GET ",      "HEAD ",   "/",     "?",    " HTTP/1.1",
      "\r\n",      "\n",      "Host:", "a",    "Connection: close",
      ": ",        " ",       "\r",    "\xff", "POST ",
      " HTTP/1.0", "\r\n\r\n"};
  for (int round = 0; round < 3000; ++round) {
    std::string text;
    for (uint64_t n = random.below(16); n > 0; --n) text += kParts[random.below(std::size(kParts))];
    const ParsedHttp whole = parse(text);
    for (size_t size = 0; size < text.size(); ++size) {
      const ParsedHttp part = parse(text.substr(0, size));
      if (part.status == ParsedHttp::kPartial) continue;
      CHECK(part.status == whole.status);
      CHECK(part.bytes == whole.bytes);
      break;
    }
  }
}

TEST_CASE("http: passwords, with any user name") {
  CHECK(http_password_is("Basic dXNlcjpwYTpzcw==", "pa:ss"));  // user:pa:ss
  CHECK(http_password_is("basic OnNlY3JldA==", "secret"));     // :secret
  CHECK(http_password_is("Bearer secret", "secret"));
  for (const char* wrong : {"", "Basic", "Basic !", "Basic c2VjcmV0",
                            "Basic OnNlY3JldHM=", "Digest x", "Bearer secre", "Bearer"}) {
    CAPTURE(wrong);
    CHECK(!http_password_is(wrong, "secret"));
  }
}

TEST_CASE("http: answers, one after the other on one connection") {
  Site site;
  const std::string first = site.ask("GET /live HTTP/1.0\r\n\r\n");
  CHECK(first.starts_with("HTTP/1.1 200 OK\r\nDate: Thu, 01 Jan 2026 00:00:00 GMT\r\n"));
  CHECK(first.find("Content-Type: text/plain; charset=utf-8\r\n") != std::string::npos);
  CHECK(first.find("Content-Length: 4\r\n") != std::string::npos);
  CHECK(body_of(first) == "yes\n");
  CHECK(body_of(site.ask("HEAD /live HTTP/1.0\r\n\r\n")).empty());

  std::string requests;
  for (int i = 0; i < 50; ++i) {
    requests += "GET /echo?<" + std::to_string(i) + "> HTTP/1.1" + std::string(kLast);
  }
  const std::string all = site.ask(requests + "GET /live HTTP/1.0\r\n\r\n");
  size_t at = 0;
  for (int i = 0; i < 50; ++i) {
    at = all.find("\r\n\r\n<" + std::to_string(i) + ">HTTP/1.1 200", at);
    REQUIRE(at != std::string::npos);
  }
  CHECK(all.ends_with("\r\n\r\nyes\n"));
}

TEST_CASE("http: a long answer, and a client that sends no more") {
  Site site;
  CHECK((body_of(site.ask("GET /large HTTP/1.0\r\n\r\n", 60'000)) == pattern_bytes(1 << 20)));
  const std::string two = "GET /live HTTP/1.1" + std::string(kLast);
  auto peer = site.client();
  peer->send(two + two);
  REQUIRE(site.world.run_until([&] { return peer->received.ends_with("yes\n"); }));
  CHECK(!peer->closed);
}

TEST_CASE("http: unknown paths are told the known ones; errors end the connection") {
  Site site;
  const std::string unknown = site.ask("GET /metric HTTP/1.0\r\n\r\n");
  CHECK(unknown.starts_with("HTTP/1.1 404 Not Found\r\n"));
  CHECK(body_of(unknown) == "there is nothing at this path; there is:\n/echo\n/large\n/live\n");
  const std::string refused = site.ask("PUT /live HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc");
  CHECK(refused.starts_with("HTTP/1.1 405 Method Not Allowed\r\n"));
  CHECK(refused.find("\r\nAllow: GET, HEAD\r\n") != std::string::npos);
  CHECK(refused.find("\r\nConnection: close\r\n") != std::string::npos);
}

TEST_CASE("http: an answer is made once for all who ask at that time") {
  Site site;
  int made = 0;
  site.server.on(
      "/made", [&made](const HttpRequest&) { return HttpAnswer{.body = std::to_string(++made)}; });
  const std::string request = "GET /made HTTP/1.1" + std::string(kLast);
  const auto body = [&](const std::string& text) { return body_of(site.ask(text, 10)); };
  CHECK(body(request) == "1");
  CHECK(body(request) == "1");
  CHECK(body("GET /made?x HTTP/1.1" + std::string(kLast)) == "2");
  site.world.run_for(HttpServer::kKeptMs);
  CHECK(body("GET /made?x HTTP/1.1" + std::string(kLast)) == "3");
}

TEST_CASE("http: an action replies later, and the next request waits for that") {
  Site site;
  std::string body;
  HttpServer::Reply reply;
  site.server.on_post("/act", [&](const HttpRequest& request, const Conn&, HttpServer::Reply to) {
    body = request.body;
    reply = std::move(to);
  });
  auto peer = site.client();
  peer->send("POST /act HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabcGET /live HTTP/1.0\n\n");
  site.world.run_for(1000);
  REQUIRE(body == "abc");
  CHECK(peer->received.empty());
  reply({.body = "done"});
  REQUIRE(site.world.run_until([&] { return peer->closed; }));
  CHECK(body_of(peer->received).starts_with("doneHTTP/1.1 200"));
  reply({.body = "its connection is gone"});
}

TEST_CASE("http: a password is asked for, but not by health") {
  Site site;
  site.password = "secret";
  CHECK(site.ask("GET /live HTTP/1.0\r\n\r\n").starts_with("HTTP/1.1 200 "));
  const std::string refused = site.ask("GET /echo HTTP/1.0\r\n\r\n");
  CHECK(refused.starts_with("HTTP/1.1 401 "));
  CHECK(refused.find("\r\nWWW-Authenticate: Basic ") != std::string::npos);
  CHECK(site.ask("GET /echo?1 HTTP/1.0\r\nAuthorization: Bearer secret\r\n\r\n").ends_with("\n1"));
}

TEST_CASE("http: who is slow is told so, who is silent is forgotten") {
  Site site;
  auto slow = site.client(), silent = site.client();
  slow->send("GET /li");
  site.world.run_for(HttpServer::kRequestMs / 2);
  CHECK(slow->received.empty());
  slow->send("ve");
  site.world.run_for(HttpServer::kRequestMs / 2 + 2000);
  CHECK(slow->received.starts_with("HTTP/1.1 408 "));
  CHECK(silent->closed);
  site.world.run_for(3000);
  CHECK(slow->closed);
}

TEST_CASE("http: a new client takes the place of the one that was silent for longest") {
  Site site;
  std::vector<std::unique_ptr<Peer>> peers;
  for (size_t i = 0; i < HttpServer::kMostConnections; ++i) {
    peers.push_back(site.client());
    site.world.run_for(10);
  }
  peers[0]->send("GET /live HTTP/1.1" + std::string(kLast));
  site.world.run_for(10);
  CHECK(site.ask("GET /live HTTP/1.0\r\n\r\n", 100).ends_with("yes\n"));
  CHECK(!peers[0]->closed);
  CHECK(peers[1]->closed);
  CHECK(!peers[2]->closed);
}

}  // namespace holdfast::http_test
