// Multiplexer: streams keep their bytes and their order, and none waits for another's reader.
#include "base/net/multiplexer.h"

#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <vector>

#include "tests/support/stream_ends.h"
#include "tests/support/worlds.h"

namespace holdfast::multiplexer_test {
namespace {

using namespace std::string_literals;

// A link over the simulated network, which cuts its bytes into any pieces.
template <typename End>
struct Linked {
  explicit Linked(uint64_t seed = 1) : sim(seed) {
    const Address address = Address::tcp("127.0.0.1", 7000);
    const auto on_open = [this](std::unique_ptr<Conn> stream) {
      ends.push_back(std::make_unique<End>(std::move(stream)));
    };
    const auto listener = sim.net.listen(address, {}, [&](std::unique_ptr<Conn> conn) {
      accepted = std::make_shared<Multiplexer>(sim.reactor, std::move(conn), on_open);
    });
    raw = connect_to(sim.net, address);
    REQUIRE(sim.run_until([this] { return raw->connected && accepted != nullptr; }));
  }
  Peer& open() {
    if (!dialled) dialled = std::make_shared<Multiplexer>(sim.reactor, std::move(raw->conn));
    return *peers.emplace_back(std::make_unique<Peer>(dialled->open()));
  }

  SimWorld sim;
  std::unique_ptr<Peer> raw;
  std::shared_ptr<Multiplexer> dialled, accepted;
  std::vector<std::unique_ptr<Peer>> peers;
  std::vector<std::unique_ptr<End>> ends;
};

struct Deaf final : Peer {
  explicit Deaf(std::unique_ptr<Conn> stream) : Peer(std::move(stream)) { conn->want_read(false); }
};

}  // namespace

TEST_CASE("multiplexer: each stream has its own bytes, in order (M1)") {
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    Linked<Echo> link(seed);
    for (int i = 0; i < 8; ++i) link.open();
    for (int i = 0; i < 40; ++i) {
      Peer& peer = *link.peers[link.sim.random.below(8)];
      peer.send(std::to_string(i) + pattern_bytes(link.sim.random.below(i == 20 ? 2 << 20 : 9000)));
      link.sim.run_for(static_cast<int64_t>(link.sim.random.below(3)));
    }
    for (const auto& peer : link.peers) {
      CHECK(link.sim.run_until([&] { return peer->received.size() == peer->outgoing.size(); }));
      CHECK((peer->received == peer->outgoing));
    }
  }
}

TEST_CASE("multiplexer: stalled readers hold up nobody, and little waits for them (M2, M3)") {
  constexpr size_t kStalled = 50;
  Linked<Deaf> link;
  for (size_t i = 0; i < kStalled; ++i) link.open().send(std::string(2 << 20, 'x'));
  Peer& last = link.open();
  last.send(pattern_bytes(1 << 20));
  REQUIRE(link.sim.run_until([&] { return link.ends.size() == kStalled + 1; }));
  link.ends.back()->conn->want_read(true);
  CHECK(link.sim.run_until([&] { return link.ends.back()->received.size() == 1 << 20; }));
  size_t waiting = 0;
  for (const auto& end : link.ends) waiting += end->conn->queued().input;
  CHECK(waiting >= kStalled * Multiplexer::kOwnBytes);
  CHECK(waiting <= kStalled * Multiplexer::kOwnBytes + Multiplexer::kSharedBytes);
}

TEST_CASE("multiplexer: a stream ends behind its bytes, by itself or with its link") {
  Linked<Peer> link;
  link.open().send("first");
  link.open().send("second");
  link.peers[0].reset();
  REQUIRE(link.sim.run_until([&] { return !link.ends.empty() && link.ends[0]->closed; }));
  CHECK(link.ends[0]->received == "first");
  CHECK(!link.ends[1]->closed);
  link.accepted->close();
  CHECK(link.sim.run_until([&] { return link.ends[1]->closed && link.peers[1]->closed; }));
  CHECK(link.ends[1]->received == "second");
}

TEST_CASE("multiplexer: the frames are those of the manual, and others end the link") {
  const std::string open = "\7\0\0\0\0\0\0\0"s, ping = "\7\0\0\0\1\4\0\0PING"s;
  const std::string flood = "\7\0\0\0\1\0\0\x20"s + std::string(2 << 20, 'x');
  for (const std::string& wrong : {open, flood, "\7\0\0\0\2\1\0\0"s, "\7\0\0\0\4\0\0\0"s}) {
    Linked<Deaf> link;
    link.raw->send(open + ping);
    REQUIRE(link.sim.run_until(
        [&] { return !link.ends.empty() && link.ends[0]->conn->queued().input == 4; }));
    link.raw->send(wrong);
    CHECK(link.sim.run_until([&] { return link.accepted->closed(); }));
  }
}

}  // namespace holdfast::multiplexer_test
