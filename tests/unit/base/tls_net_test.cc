// TLS over real sockets and over the simulated network, which splits and delays everything.
#include "base/net/tls_net.h"

#include <doctest/doctest.h>

#include <atomic>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/io/real_disk.h"
#include "tests/support/certificates.h"
#include "tests/support/stream_ends.h"
#include "tests/support/worlds.h"

namespace holdfast::tls_net_test {
namespace {

const Address kAnyPort = Address::tcp("127.0.0.1", 0);
const ListenOptions kForNodes{.for_nodes = true};
const ListenOptions kTlsOnly{.tls_only = "-TLS\r\n"};

TlsOptions linked(TlsOptions options, Demand links = Demand::kYes) {
  options.links = links;
  return options;
}

// Two nodes of one cluster, and clients.
template <typename World>
struct TlsWorld : World {
  using World::World;

  void configure(TlsNet& node, const TlsOptions& options) const {
    const Status status = node.configure(options);
    INFO(status.message());
    REQUIRE(status.ok());
  }
  // A client that shows this certificate, or none. `socket`: what is under its TLS.
  std::unique_ptr<Peer> client(const Address& to, const Authority::Signed& own = {},
                               Conn** socket = nullptr) {
    TlsOptions options;
    options.ca_file = "ca";
    if (!own.key.empty()) options.cert_file = options.key_file = "own";
    TlsTerms terms;
    terms.context = TlsContext::make(options, {own.certificate, own.key, authority.text()}).value();
    terms.dialled = true;
    auto inner = std::move(this->net.connect(to).value());
    if (socket != nullptr) *socket = inner.get();
    return std::make_unique<Peer>(
        std::make_unique<TlsConn>(shared, std::move(inner), std::move(terms)));
  }

  Authority authority;
  TlsDirectory files{authority};
  RealDisk disk;
  TlsShared shared{this->reactor, this->net};
  TlsNet here{this->reactor, this->net, disk};
  TlsNet there{this->reactor, this->net, disk};
};

// Speaks plain text only, and answers behind the end of a line, as a server of Redis's protocol.
struct PlainNode final : Peer {
  using Peer::Peer;
  void on_readable() override {
    Peer::on_readable();
    if (received.find('\n') == std::string::npos) return;
    const bool known = received == "hello\n";
    received.clear();
    send(known ? "hello" : "-ERR unknown command\r\n");
  }
};

using RealTls = TlsWorld<RealWorld>;
using SimTls = TlsWorld<SimWorld>;

}  // namespace

TEST_CASE_TEMPLATE("tls: nodes speak it, and the owner of a connection sees none of it", World,
                   RealTls, SimTls) {
  World world;
  world.configure(world.here, linked(world.files.options()));
  world.configure(world.there, linked(world.files.options()));
  StreamServer<Echo> server(world.there, kAnyPort, kForNodes);
  auto node = connect_to(world.here, server.address());
  char byte = 'x';
  CHECK(node->conn->read(&byte, 1).kind == IoResult::kWouldBlock);
  CHECK(write_some(*node->conn, &byte, 1).kind == IoResult::kWouldBlock);
  REQUIRE(world.run_until([&] { return node->connected; }));
  CHECK(node->writable_calls == 1);
  node->send("hello");
  REQUIRE(world.run_until([&] { return node->received == "hello"; }));
  world.run_for(20);
  CHECK(node->writable_calls == 1);
  CHECK(node->conn->peer().port == server.address().port);
  server.ends.clear();
  REQUIRE(world.run_until([&] { return node->closed; }));
}

TEST_CASE_TEMPLATE("tls: many records both ways, through readers that stop" *
                       doctest::test_suite("slow"),
                   World, RealTls, SimTls) {
  World world;
  world.configure(world.here, linked(world.files.options()));
  world.configure(world.there, linked(world.files.options()));
  StreamServer<Echo> server(world.there, kAnyPort, kForNodes);
  const std::string bytes = pattern_bytes(World::kSimulated ? 700'000 : 8'000'000);
  std::vector<std::unique_ptr<Peer>> nodes;
  for (int i = 0; i < 3; ++i) {
    nodes.push_back(connect_to(world.here, server.address()));
    nodes.back()->send(bytes);
  }
  REQUIRE(world.run_until([&] { return nodes[0]->received.size() > 100'000; }));
  nodes[0]->conn->want_read(false);
  world.run_for(50);
  const size_t before = nodes[0]->received.size();
  world.run_for(50);
  CHECK(nodes[0]->received.size() == before);
  nodes[0]->conn->want_read(true);
  for (const auto& node : nodes) {
    REQUIRE(world.run_until([&] { return node->received.size() == bytes.size(); }, 60'000));
    CHECK((node->received == bytes));
  }
}

TEST_CASE("tls: whoever reads little at a time gets all, without an event of the socket") {
  struct Sipper final : Peer {
    using Peer::Peer;
    void on_readable() override {  // one read a call, as others want their turn
      char buffer[100];
      const IoResult got = conn->read(buffer, sizeof buffer);
      if (got.kind == IoResult::kDone) received.append(buffer, got.bytes);
      closed = got.kind == IoResult::kClosed;
    }
  };
  RealTls world;
  TlsOptions options = world.files.options();
  options.clients = Demand::kNo;
  world.configure(world.there, options);
  StreamServer<Sipper> server(world.there, kAnyPort);
  auto client = world.client(server.address());
  const std::string bytes = pattern_bytes(40'000);
  client->send(bytes);
  REQUIRE(world.run_until(
      [&] { return server.ends.size() == 1 && server.ends[0]->received.size() == bytes.size(); }));
  CHECK((server.ends[0]->received == bytes));
  client.reset();
  REQUIRE(world.run_until([&] { return server.ends[0]->closed; }));
}

TEST_CASE_TEMPLATE("tls: one port takes clients with it and without", World, RealTls, SimTls) {
  World world;
  TlsOptions options = world.files.options();
  options.clients = Demand::kNo;
  world.configure(world.there, options);
  StreamServer<Echo> server(world.there, kAnyPort);
  auto plain = connect_to(world.net, server.address());
  auto secured = world.client(server.address());
  plain->send("*1\r\n");
  secured->send("*2\r\n");
  REQUIRE(world.run_until([&] { return plain->received == "*1\r\n"; }));
  REQUIRE(world.run_until([&] { return secured->received == "*2\r\n"; }));
}

TEST_CASE_TEMPLATE("tls: where only TLS is taken, who speaks plain text is told", World, RealTls,
                   SimTls) {
  World world;
  world.configure(world.there, world.files.options());
  StreamServer<Peer> server(world.there, kAnyPort, kTlsOnly);
  auto plain = connect_to(world.net, server.address());
  plain->send("PING\r\n");
  REQUIRE(world.run_until([&] { return server.ends.size() == 1 && server.ends[0]->closed; }));
  CHECK(server.ends[0]->received.empty());
  server.ends.clear();
  REQUIRE(world.run_until([&] { return plain->closed; }));
  CHECK(plain->received == "-TLS\r\n");
}

TEST_CASE_TEMPLATE("tls: certificates of clients" * doctest::test_suite("slow"), World, RealTls,
                   SimTls) {
  const Authority stranger("another authority");
  for (const Demand demand : {Demand::kNo, Demand::kOptional, Demand::kYes}) {
    World world;
    TlsOptions options = world.files.options();
    options.clients = demand;
    world.configure(world.there, options);
    StreamServer<Echo> server(world.there, kAnyPort);
    const auto is_served = [&](const Authority::Signed& own) {
      auto client = world.client(server.address(), own);
      client->send("hi");
      REQUIRE(world.run_until([&] { return client->received == "hi" || client->closed; }));
      return !client->closed;
    };
    CHECK(is_served(world.authority.sign("client")));
    CHECK(is_served({}) == (demand != Demand::kYes));
    CHECK(is_served(stranger.sign("client")) == (demand == Demand::kNo));
    CHECK(is_served(world.authority.sign("client", -200, -100)) == (demand == Demand::kNo));
    CHECK(is_served(world.authority.sign("client", 1000, 2000)) == (demand == Demand::kNo));
  }
}

TEST_CASE("tls: nodes meet with certificates that are made for servers only") {
  RealTls world;
  const auto check = [&world] {
    const TlsOptions options = linked(world.files.options());
    const auto context = TlsContext::make(options, TlsFiles::read(world.disk, options).value());
    return check_for_links(*context.value(), options).message();
  };
  CHECK(check().empty());
  world.files.renew(world.authority, 3600, "serverAuth");
  CHECK(check().empty());
  world.configure(world.here, linked(world.files.options()));
  world.configure(world.there, linked(world.files.options()));
  StreamServer<Echo> server(world.there, kAnyPort, kForNodes);
  auto node = connect_to(world.here, server.address());
  node->send("hello");
  REQUIRE(world.run_until([&] { return node->received == "hello" || node->closed; }));
  CHECK(!node->closed);

  world.files.renew(world.authority, 3600, "clientAuth");
  CHECK(check().find("is not made for servers") != std::string::npos);
  world.files.renew(Authority("another authority"));
  CHECK(check().find("would be refused by other nodes") != std::string::npos);
}

TEST_CASE_TEMPLATE("tls: links go over node by node", World, RealTls, SimTls) {
  const Demand all[] = {Demand::kNo, Demand::kOptional, Demand::kYes};
  for (const Demand one : all) {
    for (const Demand other : all) {
      CAPTURE(int(one));
      CAPTURE(int(other));
      World world;
      world.configure(world.here, linked(world.files.options(), one));
      world.configure(world.there, linked(world.files.options(), other));
      StreamServer<PlainNode> server(world.there, kAnyPort, kForNodes);
      auto node = connect_to(world.here, server.address());
      node->send("hello\n");
      const bool strangers = (one == Demand::kNo && other == Demand::kYes) ||
                             (one == Demand::kYes && other == Demand::kNo);
      // Who is optional is dialled once more: the end of the first connection means nothing.
      const auto refused = [&] {
        const bool by_server = strangers && !server.ends.empty() && server.ends.back()->closed;
        return node->closed || by_server;
      };
      REQUIRE(world.run_until([&] { return node->received == "hello" || refused(); }));
      CHECK((node->received != "hello") == strangers);
    }
  }
}

TEST_CASE("tls: a link that falls back to plain text keeps its keepalive") {
  SimTls world;
  world.configure(world.here, linked(world.files.options(), Demand::kOptional));
  const auto far = world.net.at("10.0.0.2");
  const Address address = Address::tcp("10.0.0.2", 7000);
  StreamServer<PlainNode> server(*far, address, kForNodes);
  auto node = connect_to(world.here, address);
  node->conn->set_keepalive(3);
  node->send("hello\n");
  REQUIRE(world.run_until([&] { return node->received == "hello"; }));
  world.net.power_off("10.0.0.2");
  world.net.power_on("10.0.0.2");
  CHECK(world.run_until([&] { return node->closed; }));
}

TEST_CASE("tls: nobody is there to dial") {
  RealTls world;
  world.configure(world.here, linked(world.files.options(), Demand::kOptional));
  Address nobody;
  {
    const StreamServer<Echo> server(world.net, kAnyPort);
    nobody = server.address();
  }
  auto node = connect_to(world.here, nobody);
  REQUIRE(world.run_until([&] { return node->closed; }));
  CHECK(!node->connected);
}

TEST_CASE_TEMPLATE("tls: broken records end the connection", World, RealTls, SimTls) {
  World world;
  TlsOptions options = world.files.options();
  options.clients = Demand::kNo;
  world.configure(world.there, options);
  StreamServer<Peer> server(world.there, kAnyPort);
  const std::string broken[] = {
      std::string("\x16\x03\x01\xff\xff", 5) + std::string(70'000, 'x'),
      std::string("\x16\x03\x01\x00\x05", 5) + "hello",
      std::string("\x16\x16\x16\x16\x16\x16", 6),
  };
  for (const std::string& bytes : broken) {
    server.ends.clear();
    auto client = connect_to(world.net, server.address());
    client->send(bytes);
    REQUIRE(world.run_until([&] { return server.ends.size() == 1 && server.ends[0]->closed; }));
    CHECK(server.ends[0]->received.empty());
  }
  server.ends.clear();  // and now within one that has begun well
  Conn* socket = nullptr;
  auto client = world.client(server.address(), {}, &socket);
  client->send("good");
  const auto arrived = [&] { return !server.ends.empty() && server.ends[0]->received == "good"; };
  REQUIRE(world.run_until(arrived));
  const std::string record = std::string("\x17\x03\x03\x00\x20", 5) + std::string(32, 'x');
  REQUIRE(write_some(*socket, record.data(), record.size()).kind == IoResult::kDone);
  REQUIRE(world.run_until([&] { return server.ends[0]->closed; }));
  CHECK(server.ends[0]->received == "good");
}

TEST_CASE("tls: a handshake that does not go on is given up") {
  SimTls world;
  world.configure(world.there, world.files.options());
  StreamServer<Peer> server(world.there, kAnyPort);
  auto silent = connect_to(world.net, server.address());  // as an idle client in plain text
  auto slow = connect_to(world.net, server.address());
  slow->send(std::string("\x16\x03\x01\x02", 4));
  world.run_for(9000);
  REQUIRE(server.ends.size() == 2);
  CHECK((!server.ends[0]->closed && !server.ends[1]->closed));
  world.run_for(2000);
  CHECK(server.ends[0]->closed != server.ends[1]->closed);
}

TEST_CASE("tls: bytes arrive whole and in order, however they are cut" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 25; ++seed) {
    CAPTURE(seed);
    SimTls world(seed, SimNetOptions{.buffer_bytes = 5000, .short_io_one_in = 2});
    world.configure(world.here, linked(world.files.options()));
    world.configure(world.there, linked(world.files.options()));
    StreamServer<Echo> server(world.there, kAnyPort, kForNodes);
    auto node = connect_to(world.here, server.address());
    const std::string bytes = pattern_bytes(60'000);
    for (size_t at = 0; at < bytes.size();) {
      const size_t size = std::min(bytes.size() - at, 1 + world.random.below(20'000));
      node->send(bytes.substr(at, size));
      at += size;
      world.run_for(static_cast<int64_t>(world.random.below(5)));
    }
    REQUIRE(world.run_until([&] { return node->received.size() == bytes.size(); }, 60'000));
    CHECK((node->received == bytes));
  }
}

TEST_CASE("tls: another thread may write while this one reads") {
  RealTls world;
  world.configure(world.here, linked(world.files.options()));
  world.configure(world.there, linked(world.files.options()));
  StreamServer<Echo> server(world.there, kAnyPort, kForNodes);
  auto node = connect_to(world.here, server.address());
  REQUIRE(world.run_until([&] { return node->connected; }));
  constexpr size_t kCount = 20'000;
  std::atomic<bool> done = false;
  std::thread writer([&] {
    for (size_t i = 0; i < kCount;) {
      if (write_some(*node->conn, "beacon", 6).kind == IoResult::kDone) ++i;
    }
    done = true;
  });
  CHECK(world.run_until([&] { return done && node->received.size() == 6 * kCount; }, 30'000));
  writer.join();
}

TEST_CASE("tls: new files are taken when they fit, and connections go on") {
  RealTls world;
  TlsOptions options = linked(world.files.options());
  world.configure(world.here, options);
  world.configure(world.there, options);
  StreamServer<Echo> server(world.there, kAnyPort, kForNodes);
  auto node = connect_to(world.here, server.address());
  REQUIRE(world.run_until([&] { return node->connected; }));
  const CertificateLife before = world.there.certificate();

  const Authority::Signed next = world.authority.sign("server", 0, 7200);
  world.files.write("server.crt", next.certificate);
  world.there.look_at_files();  // its key is the old one
  CHECK(world.there.certificate().ends_s == before.ends_s);
  world.files.write("server.key", next.key);
  world.there.look_at_files();
  CHECK(world.there.certificate().ends_s > before.ends_s);

  const Authority::Signed expired = world.authority.sign("server", -200, -100);
  world.files.write("server.crt", expired.certificate);
  world.files.write("server.key", expired.key);
  world.there.look_at_files();
  CHECK(world.there.certificate().ends_s > before.ends_s);

  node->send("still here");
  REQUIRE(world.run_until([&] { return node->received == "still here"; }));
  auto other = connect_to(world.here, server.address());
  other->send("new");
  REQUIRE(world.run_until([&] { return other->received == "new"; }));
}

TEST_CASE("tls: options that do not fit are refused with what helps, and change nothing") {
  RealTls world;
  const TlsOptions good = world.files.options();
  const auto refusal = [&](auto change) {
    TlsOptions options = good;
    change(options);
    return world.there.configure(options).message();
  };
  const auto has = [](const std::string& text, std::string_view part) {
    CHECK_MESSAGE(text.find(part) != std::string::npos, text);
  };
  has(refusal([](auto& o) { o.cert_file.clear(), o.port = 6390; }), "tls.cert_file: empty");
  has(refusal([](auto& o) { o.ca_file.clear(); }), "tls.clients: no");
  has(refusal([](auto& o) { o.ca_file.clear(), o.links = Demand::kYes; }), "tls.ca_file: empty");
  has(refusal([](auto& o) { o.cert_file += "x"; }), "tls.cert_file: ");
  has(refusal([](auto& o) { std::swap(o.cert_file, o.key_file); }), "has no certificate in PEM");
  has(refusal([](auto& o) { o.key_file = o.ca_file; }), "has no private key in PEM");
  has(refusal([](auto& o) { o.key_file.clear(); }), "has no private key in PEM");
  has(refusal([](auto& o) { o.ciphers = "NONE-SUCH"; }), "openssl ciphers");
  has(refusal([](auto& o) { o.ciphersuites = "NONE_SUCH"; }), "openssl ciphers");
  world.files.write("other.key", world.authority.sign("x").key);
  has(refusal([](auto& o) { o.key_file.replace(o.key_file.size() - 10, 10, "other.key"); }),
      "does not fit the certificate");
  CHECK(world.there.certificate().ends_s == 0);
  CHECK(world.there.configure(good).ok());
}

TEST_CASE("tls: files as people save them") {
  const Authority authority;
  const Authority::Signed own = authority.sign("server");
  const auto saved = [](const std::string& text) {  // with a byte-order mark, and \r\n
    std::string out = "\xef\xbb\xbf";
    for (const char c : text) out += c == '\n' ? std::string("\r\n") : std::string(1, c);
    return out;
  };
  const TlsDirectory files(authority);
  files.write("server.crt", saved("Certificate:\n  Data:\n" + own.certificate + own.key));
  files.write("ca.crt", saved(authority.text()));
  TlsOptions options = files.options();
  options.key_file.clear();
  RealDisk disk;
  CHECK(TlsContext::make(options, TlsFiles::read(disk, options).value()).ok());
}

TEST_CASE("tls: handshakes take a part of a turn, and nodes go first") {
  SimWorld world;
  HandshakeTurns turns(world.reactor);
  std::string order;
  CHECK(turns.free());
  turns.used(3ms);
  CHECK(!turns.free());
  const auto shake = [&](char name) {
    return [&, name] {
      order += name;
      turns.used(1500us);
    };
  };
  for (const char client : {'a', 'b', 'c'}) turns.wait(shake(client), false);
  turns.wait(shake('N'), true);
  REQUIRE(world.run_until([&] { return !order.empty(); }));
  CHECK(order == "Nc");  // two of them are more than a turn has
  REQUIRE(world.run_until([&] { return order.size() == 4; }));
  CHECK(order == "Ncba");
}

TEST_CASE("tls: a handshake goes on if its turn came while the owner did not read") {
  RealTls world;
  const TlsOptions options = world.files.options();
  TlsTerms terms;
  terms.context = TlsContext::make(options, TlsFiles::read(world.disk, options).value()).value();
  terms.certificate = Demand::kNo;
  std::unique_ptr<Echo> end;
  const auto listener = world.net.listen(kAnyPort, {}, [&](std::unique_ptr<Conn> socket) {
    end = std::make_unique<Echo>(std::make_unique<TlsConn>(world.shared, std::move(socket), terms));
    end->conn->want_read(false);
  });
  const auto client = world.client(listener.value()->address());
  client->send("hello");
  REQUIRE(world.run_until([&] { return end != nullptr; }));
  world.run_for(20);

  // This read takes the client's greeting from the socket, but the turn has no time left for it.
  REQUIRE(world.shared.turns.free());
  world.shared.turns.used(1s);
  end->on_readable();
  world.run_for(20);

  end->conn->want_read(true);
  CHECK(world.run_until([&] { return client->received == "hello"; }));
}

}  // namespace holdfast::tls_net_test
