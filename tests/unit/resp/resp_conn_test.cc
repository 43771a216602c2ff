// RespConn, against the other end of a connection in memory.
#include "resp/protocol/resp_conn.h"

#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <utility>

#include "base/net/memory_conn.h"
#include "tests/support/sim/sim_reactor.h"
#include "tests/support/stream_ends.h"

namespace holdfast::resp_conn_test {
namespace {

struct Ends {
  explicit Ends(std::function<void()> on_input = {}) {
    auto [dials, accepts] = connect_in_memory(reactor, Address::unix_socket("test"));
    client = std::make_unique<RespConn>(std::move(dials), reactor.clock(), std::move(on_input));
    server = std::make_unique<Peer>(std::move(accepts));
  }
  void answer(const std::string& bytes) {
    server->send(bytes);
    reactor.run_for(100);
  }

  SimReactor reactor;
  std::unique_ptr<RespConn> client;
  std::unique_ptr<Peer> server;
};

}  // namespace

TEST_CASE("resp conn: a large command arrives whole, and a line is taken once it has ended") {
  Ends ends;
  const std::string command = pattern_bytes(3'000'000);
  ends.client->send(command);
  CHECK_FALSE(ends.client->sent_all());
  ends.answer("+one\r\n+tw");
  CHECK(ends.client->sent_all());
  CHECK((ends.server->received == command));
  CHECK(ends.client->take_line() == "+one");
  CHECK_FALSE(ends.client->take_line());
  ends.answer("o\r\n");
  CHECK(ends.client->take_line() == "+two");
  CHECK(ends.client->input().empty());
}

TEST_CASE("resp conn: the server's last words are read after a write has failed") {
  Ends ends;
  ends.server->send("-ERR no\r\n");
  ends.server.reset();
  ends.client->send("PING\r\n");
  ends.reactor.run_for(100);
  CHECK(ends.client->closed());
  CHECK_FALSE(ends.client->connected());
  CHECK(ends.client->take_line() == "-ERR no");
}

TEST_CASE("resp conn: input is bounded, unless the owner is told of it") {
  Ends unwatched, watched([] {});
  const std::string bytes = pattern_bytes(2 * RespConn::kMaxInputBytes);
  unwatched.answer(bytes);
  watched.answer(bytes);
  CHECK(unwatched.client->closed());
  CHECK((watched.client->input() == bytes));
}

TEST_CASE("resp conn: its owner may destroy it when it is told of input") {
  Ends ends([&ends] { ends.client.reset(); });
  ends.answer("+OK\r\n");
  CHECK(ends.client == nullptr);
}

}  // namespace holdfast::resp_conn_test
