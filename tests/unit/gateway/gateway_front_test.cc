// What a gateway's clients share with those of a server, because both have a Front.
#include <doctest/doctest.h>

#include "gateway/gateway.h"
#include "tests/support/fake_node.h"

namespace holdfast::gateway_front_test {
namespace {

using Words = std::vector<std::string>;

std::string answer_ok(const Words&) { return "+OK\r\n"; }

struct World {
  SimWorld sim{1};
  FakeNode node{sim, 7001, answer_ok};
  Options options;
  std::unique_ptr<Gateway> gateway;

  World() {
    options.resp_port = 7000;
    gateway = std::make_unique<Gateway>(sim.reactor, sim.net, sim.random, options, GatewayHooks{});
    REQUIRE(gateway->listen().ok());
    ClusterMap map;
    map.revision = 1;
    map.nodes.emplace_back().id = 1;
    map.nodes[0].resp_address = "127.0.0.1:7001";
    map.shards.emplace_back().slots = {{0, kSlotCount - 1}};
    map.shards[0].record.active.primary = {1, 1};
    gateway->set_map(std::move(map));
  }

  std::unique_ptr<Peer> client() {
    auto peer =
        std::make_unique<Peer>(std::move(sim.net.connect(Address::tcp("127.0.0.1", 7000)).value()));
    REQUIRE(sim.run_until([&] { return peer->connected; }));
    return peer;
  }

  // What the node was sent since the last time.
  Words sent() { return std::exchange(node.seen, {}); }

  // All that arrives within a moment.
  std::string ask(Peer& peer, const std::string& requests) {
    peer.send(requests);
    sim.run_for(200);
    return std::exchange(peer.received, {});
  }
};

}  // namespace

TEST_CASE("gateway: a refused EXEC ends the transaction") {
  World w;
  const auto client = w.client();
  CHECK(w.ask(*client, "MULTI\r\nSET a 1\r\nEXEC now\r\nEXEC\r\n") ==
        "+OK\r\n+QUEUED\r\n-EXECABORT Transaction discarded because of: wrong number of arguments "
        "for 'exec' command\r\n-ERR EXEC without MULTI\r\n");
  CHECK(w.sent().empty());
}

TEST_CASE("gateway: CLIENT PAUSE WRITE pauses the nodes, and holds up no reads") {
  World w;
  const auto admin = w.client(), writer = w.client();
  CHECK(w.ask(*admin, "CLIENT PAUSE soon\r\n").starts_with("-ERR timeout"));
  CHECK(w.sent() == Words{"ACL DRYRUN default CLIENT PAUSE soon"});
  for (const bool unpauses : {true, false}) {
    CHECK(w.ask(*admin, "CLIENT PAUSE 5000 WRITE\r\n") == "+OK\r\n");
    CHECK(w.ask(*writer, "SET a 1\r\n").empty());
    CHECK(w.ask(*admin, "GET a\r\n") == "+OK\r\n");
    CHECK(w.sent() ==
          Words{"ACL DRYRUN default CLIENT PAUSE 5000 WRITE", "CLIENT PAUSE 5000 WRITE", "GET a"});
    if (unpauses) {
      CHECK(w.ask(*admin, "CLIENT UNPAUSE\r\n") == "+OK\r\n");
    } else {
      w.sim.run_for(5000);
    }
    CHECK(w.ask(*writer, "") == "+OK\r\n");
    CHECK(w.sent().size() == (unpauses ? 2 : 1));
  }
}

TEST_CASE("gateway: RESET ends a watch, and the client goes on") {
  World w;
  const auto client = w.client();
  CHECK(w.ask(*client, "WATCH a\r\nRESET\r\nGET a\r\n") == "+OK\r\n+RESET\r\n+OK\r\n");
}

TEST_CASE("gateway: a password that its server changes holds for new clients") {
  World w;
  const auto before = w.client();
  w.options.resp_password = "secret";
  CHECK(w.ask(*before, "PING\r\n") == "+PONG\r\n");
  const auto after = w.client();
  CHECK(w.ask(*after, "PING\r\n").starts_with("-NOAUTH"));
  CHECK(w.ask(*after, "AUTH guess\r\n").starts_with("-WRONGPASS"));
  CHECK(w.ask(*after, "AUTH secret\r\nPING\r\n") == "+OK\r\n+PONG\r\n");
}

}  // namespace holdfast::gateway_front_test
