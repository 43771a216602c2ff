// A connection in memory keeps the contract of a socket.
#include "base/net/memory_conn.h"

#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <utility>

#include "tests/support/sim/sim_reactor.h"
#include "tests/support/stream_ends.h"

namespace holdfast::memory_conn_test {

namespace {

template <typename End>
struct Pair {
  Pair() {
    auto [dials, accepts] = connect_in_memory(reactor, Address::unix_socket("test"));
    client = std::make_unique<Peer>(std::move(dials));
    server = std::make_unique<End>(std::move(accepts));
  }
  SimReactor reactor;
  std::unique_ptr<Peer> client;
  std::unique_ptr<End> server;
};

}  // namespace

TEST_CASE("memory conn: more than fits is echoed whole, and nobody is called within a write") {
  Pair<Echo> pair;
  const std::string bytes = pattern_bytes(3'000'000);
  pair.client->send(bytes);
  CHECK(pair.client->blocked);
  CHECK_FALSE(pair.client->connected);
  CHECK(pair.server->outgoing.empty());
  pair.reactor.run_for(100);
  CHECK((pair.client->received == bytes));
}

TEST_CASE("memory conn: an end that does not read holds up the other, until it reads again") {
  Pair<Peer> pair;
  pair.server->conn->want_read(false);
  const std::string bytes = pattern_bytes(2'000'000);
  pair.client->send(bytes);
  pair.reactor.run_for(100);
  CHECK(pair.client->writable_calls == 1);
  CHECK(pair.client->sent < bytes.size());
  CHECK(pair.client->conn->undelivered() == pair.client->sent);
  pair.server->conn->want_read(true);
  pair.reactor.run_for(100);
  CHECK((pair.server->received == bytes));
}

TEST_CASE("memory conn: what was written before the end is read before it") {
  Pair<Peer> pair;
  pair.client->send("last words");
  CHECK_FALSE(pair.server->conn->peer_closed());
  pair.client.reset();
  CHECK(pair.server->conn->peer_closed());
  pair.reactor.run_for(100);
  CHECK(pair.server->received == "last words");
  CHECK(pair.server->closed);
  pair.server->send("too late");
  CHECK(pair.server->broken);
}

}  // namespace holdfast::memory_conn_test
