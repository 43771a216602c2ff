// Network threads, real and simulated: a connection keeps the contract of a socket wherever it is.
#include "base/net/threaded_net.h"

#include <doctest/doctest.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/io/real_disk.h"
#include "base/net/remote_socket.h"
#include "base/net/tls_net.h"
#include "tests/support/certificates.h"
#include "tests/support/sim_threads.h"
#include "tests/support/stream_ends.h"
#include "tests/support/worlds.h"

namespace holdfast::threaded_net_test {
namespace {

const Address kAnyPort = Address::tcp("127.0.0.1", 0);
const ListenOptions kClients{.for_clients = true};

NetworkThreads::Start threads_of(RealWorld&) { return start_network_thread; }
NetworkThreads::Start threads_of(SimWorld& world) {
  return sim_threads(world.reactor, "", world.random.next());
}

template <typename World>
struct Threaded : World {
  using World::World;

  // A client whose socket is on a network thread at the server.
  template <typename End>
  std::unique_ptr<Peer> greeted(StreamServer<End>& server) {
    auto client = connect_to(this->net, server.address());
    const size_t before = server.ends.size();
    REQUIRE(this->run_until([&] { return server.ends.size() > before; }));
    server.ends.back()->send("hello");
    CHECK(server.ends.back()->conn->unsent());  // a socket on this thread would have taken it
    REQUIRE(this->run_until([&] { return client->received == "hello"; }));
    client->received.clear();
    return client;
  }

  // Echoes `size` bytes for each of three clients while the number of threads keeps changing.
  void echo_while_moving(Net& dialer, size_t size, Random& chance) {
    StreamServer<Echo> server(threaded, kAnyPort, kClients);
    const std::string bytes = pattern_bytes(size);
    std::vector<std::unique_ptr<Peer>> clients(3);
    for (auto& client : clients) client = connect_to(dialer, server.address());
    const auto all_done = [&] {
      if (chance.one_in(4)) count = static_cast<int>(chance.below(4));
      bool done = true;
      for (size_t i = 0; i < clients.size(); ++i) {
        Peer& client = *clients[i];
        const size_t part = chance.below(chance.one_in(8) ? 100'000 : 2000);
        if (client.sent == client.outgoing.size()) client.send(bytes.substr(client.sent, part));
        client.conn->want_read(!chance.one_in(4));
        if (i < server.ends.size()) server.ends[i]->conn->want_read(!chance.one_in(4));
        done = done && client.received.size() == size;
      }
      this->reactor.run_after(1ms, [] {});  // simulated time would end while nobody reads
      return done;
    };
    REQUIRE(this->run_until(all_done, 120'000));
    for (const auto& client : clients) CHECK((client->received == bytes));
    clients.clear();
    for (const auto& end : server.ends) end->conn->want_read(true);
    for (const auto& end : server.ends) REQUIRE(this->run_until([&] { return end->closed; }));
  }

  RealDisk disk;
  TlsNet tls{this->reactor, this->net, disk};
  std::optional<int> count = 2;
  ThreadedNet threaded{this->reactor, tls, count, 2, threads_of(*this)};
};
using Real = Threaded<RealWorld>;
using Sim = Threaded<SimWorld>;

}  // namespace

TEST_CASE("threads: bytes stay in order while connections move, in many orders of events" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    CAPTURE(seed);
    Sim world(seed, {.buffer_bytes = size_t{4096} << seed % 8});
    world.echo_while_moving(world.net, 600'000, world.random);
  }
}

TEST_CASE_TEMPLATE("threads: connections move with and without TLS" * doctest::test_suite("slow"),
                   World, Real, Sim) {
  World world;
  SeededRandom chance(7);
  world.echo_while_moving(world.net, 3'000'000, chance);

  Authority authority;
  TlsDirectory files{authority};
  TlsOptions options = files.options();
  options.links = Demand::kYes;
  options.clients = Demand::kNo;
  TlsNet dialer(world.reactor, world.net, world.disk);
  REQUIRE(dialer.configure(options).ok());
  REQUIRE(world.tls.configure(options).ok());
  world.echo_while_moving(dialer, 3'000'000, chance);
}

TEST_CASE_TEMPLATE("threads: only a window of input is read ahead" * doctest::test_suite("slow"),
                   World, Real, Sim) {
  World world;
  StreamServer<Peer> server(world.threaded, kAnyPort, kClients);
  auto client = world.greeted(server);
  Peer& end = *server.ends[0];
  end.conn->want_read(false);
  const std::string bytes = pattern_bytes(World::kSimulated ? 2 << 20 : 32 << 20);
  client->send(bytes);
  REQUIRE(world.run_until([&] { return end.conn->queued().input >= RemoteSocket::kWindow; }));
  world.run_for(50);
  CHECK(end.conn->queued().input <= RemoteSocket::kWindow + (64 << 10));
  CHECK(client->sent < bytes.size());
  CHECK(end.received.empty());

  end.conn->want_read(true);
  REQUIRE(world.run_until([&] { return client->sent == bytes.size(); }, 60'000));
  client.reset();
  REQUIRE(world.run_until([&] { return end.closed; }, 60'000));
  CHECK((end.received == bytes));
  CHECK(end.conn->queued().input == 0);
}

TEST_CASE_TEMPLATE("threads: a client that does not read stops the writer" *
                       doctest::test_suite("slow"),
                   World, Real, Sim) {
  World world;
  StreamServer<Peer> server(world.threaded, kAnyPort, kClients);
  auto client = world.greeted(server);
  Peer& end = *server.ends[0];
  client->conn->want_read(false);
  const std::string bytes = pattern_bytes(World::kSimulated ? 2 << 20 : 32 << 20);
  end.send(bytes);
  world.run_for(100);
  CHECK(end.sent < bytes.size());
  CHECK(end.conn->queued().output <= RemoteSocket::kWindow);

  SUBCASE("until it reads") {
    client->conn->want_read(true);
    REQUIRE(world.run_until([&] { return end.sent == bytes.size() + 5 && !end.conn->unsent(); }));
    server.ends.clear();
    REQUIRE(world.run_until([&] { return client->closed; }));
    CHECK((client->received == bytes));
  }
  SUBCASE("until it is gone") {
    client.reset();
    REQUIRE(world.run_until([&] { return end.broken && !end.conn->unsent(); }));
  }
}

TEST_CASE_TEMPLATE("threads: large shared bytes are kept, not copied", World, Real, Sim) {
  World world;
  StreamServer<Peer> server(world.threaded, kAnyPort, kClients);
  auto client = world.greeted(server);
  const auto text = std::make_shared<const std::string>(pattern_bytes(1 << 20));
  {
    const Bytes owner(text);
    const iovec parts[] = {{const_cast<char*>("<"), 1},
                           {const_cast<char*>(text->data()) + 7, text->size() - 7}};
    const Bytes* const owners[] = {nullptr, &owner};
    CHECK(server.ends[0]->conn->write_shared(parts, owners).bytes == text->size() - 6);
  }
  CHECK(text.use_count() == 2);
  REQUIRE(world.run_until([&] { return client->received.size() == text->size() - 6; }));
  CHECK((client->received == "<" + text->substr(7)));
  CHECK(world.run_until([&] { return text.use_count() == 1; }));
}

TEST_CASE("threads: clients are served within a long turn, also by the handler that makes it") {
  Real world;
  struct Busy final : Peer {
    using Peer::Peer;
    void on_readable() override {
      char first = 0;
      if (conn->read(&first, 1).kind != IoResult::kDone) return;
      received += first;
      if (work) std::exchange(work, {})();
    }
    Task work;
  };
  StreamServer<Busy> server(world.threaded, kAnyPort, kClients);
  auto caller = world.greeted(server), other = world.greeted(server);
  Busy& busy = *server.ends[0];
  busy.work = [&] {
    caller->send("cd");
    other->send("?");
    server.ends[1]->send("!");
    while (server.ends[1]->received.empty() || other->received.empty()) {
      server.listener->accept_waiting();
      server.ends[1]->on_readable();
      other->on_readable();
    }
    CHECK(busy.received == "a");
  };
  caller->send("ab");
  REQUIRE(world.run_until([&] { return busy.received.size() == 4; }));
  CHECK(busy.received == "abcd");
}

TEST_CASE("threads: the last words of a server that stops are sent") {
  RealWorld world;
  const std::optional<int> count = 1;
  std::unique_ptr<Peer> client;
  {
    ThreadedNet threaded(world.reactor, world.net, count, 2, threads_of(world));
    StreamServer<Peer> server(threaded, kAnyPort, kClients);
    client = connect_to(world.net, server.address());
    REQUIRE(world.run_until([&] { return !server.ends.empty(); }));
    server.ends[0]->send("bye");
  }
  REQUIRE(world.run_until([&] { return client->closed; }));
  CHECK(client->received == "bye");
}

TEST_CASE("threads: without one, the data thread serves") {
  SimWorld world;
  const std::optional<int> count = 2;
  int tries = 0;
  ThreadedNet threaded(world.reactor, world.net, count, 2,
                       [&tries]() -> Result<std::unique_ptr<ReactorThread>> {
                         ++tries;
                         return Status::unavailable("no threads");
                       });
  StreamServer<Echo> server(threaded, kAnyPort, kClients);
  auto client = connect_to(world.net, server.address());
  client->send(pattern_bytes(100'000));
  REQUIRE(world.run_until([&] { return client->received.size() == 100'000; }));
  CHECK(threaded.threads_in_use() == 0);
  CHECK(tries == 1);
}

TEST_CASE("threads: auto adds one while those in use are busy, and gives them up slowly") {
  ThreadCount count(2);
  const auto after = [&count](int samples, double data, double network) {
    for (int i = 0; i < samples; ++i) count.observe(data, network);
    return count.get();
  };
  CHECK(after(100, 0.6, 0) == 0);
  CHECK(after(1, 0.9, 0) == 1);
  CHECK(after(100, 1, 0.1) == 1);    // more threads would not help the data thread
  CHECK(after(100, 0.1, 0.5) == 1);  // alone it would soon be busy again
  CHECK(after(100, 0.5, 2) == 2);
  CHECK(after(100, 0.2, 0.6) == 2);
  CHECK(after(19, 0, 0) == 2);
  CHECK(after(1, 0.2, 0.6) == 2);  // a short lull is forgotten
  CHECK(after(20, 0, 0) == 1);
  CHECK(after(20, 0, 0) == 0);
}

TEST_CASE("threads: auto follows the load of real reactors" * doctest::test_suite("slow")) {
  RealWorld world;
  const std::optional<int> automatic;
  const double processors = 3;
  ThreadedNet threaded(world.reactor, world.net, automatic, processors, threads_of(world));
  StreamServer<Echo> server(threaded, kAnyPort, kClients);
  auto client = connect_to(world.net, server.address());
  const auto ping = [&] {
    client->received.clear();
    client->send("x");
    REQUIRE(world.run_until([&] { return client->received == "x"; }));
  };
  ping();
  CHECK(world.run_until(
      [&] {
        world.reactor.post([&] {
          const MonoTime until = world.reactor.clock().mono() + 20ms;
          while (world.reactor.clock().mono() < until) continue;
        });
        ping();
        return threaded.threads_in_use() > 0;
      },
      60'000));
  CHECK(world.run_until([&] { return threaded.threads_in_use() == 0; }, 60'000));
  ping();
}

}  // namespace holdfast::threaded_net_test
