// A gateway between clients and scripted nodes, in virtual time: order, retries, splits, failures.
#include "gateway/gateway.h"

#include <doctest/doctest.h>

#include <array>
#include <set>

#include "store/key.h"
#include "tests/support/fake_node.h"

namespace holdfast::gateway_test {
namespace {

// Each value is the node's name and the command, so that a test sees who answered what.
FakeNode::Script named(const std::string& name) {
  return [name](const std::vector<std::string>& args) {
    if (args[0] == "DBSIZE" || args[0] == "DEL") return std::string(":2\r\n");
    if (args[0] == "MGET") {
      std::string out = "*" + std::to_string(args.size() - 1) + "\r\n";
      for (size_t i = 1; i < args.size(); ++i) {
        out += "$" + std::to_string(args[i].size()) + "\r\n" + args[i] + "\r\n";
      }
      return out;
    }
    return "+" + name + " " + args[0] + " " + (args.size() > 1 ? args[1] : "") + "\r\n";
  };
}

struct World {
  SimWorld sim{1};
  FakeNode a{sim, 7001, named("a")};
  FakeNode b{sim, 7002, named("b")};
  Options options;
  std::vector<std::pair<ShardId, NodeId>> suspects;
  std::unique_ptr<Gateway> gateway;
  uint64_t revision = 0;
  SlotId border = 8192;  // the first slot of the second node

  explicit World(uint64_t queue_bytes = 64 << 20) {
    options.resp_port = 7000;
    options.gateway_queue_bytes = queue_bytes;
    options.gateway_ordered = false;  // A client's commands are then at both nodes at once.
    GatewayHooks hooks;
    hooks.on_suspect = [this](ShardId shard, NodeId node) { suspects.emplace_back(shard, node); };
    gateway = std::make_unique<Gateway>(sim.reactor, sim.net, sim.random, options, hooks);
    REQUIRE(gateway->listen().ok());
    give_map("127.0.0.1:7001", "127.0.0.1:7002");
  }

  // Slots of the two halves, or as `border` says.
  void give_map(const std::string& first, const std::string& second) {
    ClusterMap map;
    map.revision = ++revision;
    const std::string addresses[] = {first, second};
    for (NodeId id = 1; id <= 2; ++id) {
      NodeRecord node;
      node.id = id;
      node.resp_address = addresses[id - 1];
      ClusterShard shard;
      shard.id = id;
      shard.slots = {id == 1 ? SlotRange{0, static_cast<SlotId>(border - 1)}
                             : SlotRange{border, kSlotCount - 1}};
      if (!node.resp_address.empty()) {
        map.nodes.push_back(node);
        shard.record.active.primary = {id, 1};
      }
      map.shards.push_back(shard);
    }
    gateway->set_map(std::move(map));
    gateway->topology().spans_shards = false;  // The fake nodes run no transactions over shards.
  }

  std::unique_ptr<Peer> client() {
    auto conn = sim.net.connect(Address::tcp("127.0.0.1", 7000));
    REQUIRE(conn.ok());
    auto peer = std::make_unique<Peer>(std::move(conn.value()));
    REQUIRE(sim.run_until([&] { return peer->connected; }));
    return peer;
  }

  bool gets(Peer& peer, const std::string& wanted, int64_t ms = 20'000) {
    const bool got = sim.run_until([&] { return peer.received.size() >= wanted.size(); }, ms);
    CHECK(peer.received == wanted);
    return got && peer.received == wanted;
  }
};

}  // namespace

TEST_CASE("gateway: answers leave in the order of the requests (G1)") {
  World w;
  auto client = w.client();
  const std::string ka = key_of('a', 1), kb = key_of('b', 1);
  // The first node says nothing at first: what the second answers has to wait.
  bool silent = true;
  w.a.set_script([&](const std::vector<std::string>& args) {
    return silent ? std::string() : "+a " + args[0] + "\r\n";
  });
  client->send(encoded({"GET", ka}) + encoded({"GET", kb}) + "PING\r\n" + encoded({"STRLEN", ka}) +
               encoded({"ECHO", "x"}));
  w.sim.run_for(100);
  CHECK(client->received.empty());
  CHECK(w.b.seen.size() == 1);
  silent = false;
  w.a.set_script(named("a"));
  CHECK(w.gets(*client, "+a GET " + ka + "\r\n+b GET " + kb + "\r\n+PONG\r\n+a STRLEN " + ka +
                            "\r\n$1\r\nx\r\n"));
}

TEST_CASE("gateway: clients share one link, unless their node knows none") {
  for (const bool takes_links : {true, false}) {
    World w;
    w.a.takes_links = takes_links;
    const std::string key = key_of('a', 1);
    const std::array clients = {w.client(), w.client()};
    for (const auto& client : clients) client->send(encoded({"GET", key}));
    for (const auto& client : clients) CHECK(w.gets(*client, "+a GET " + key + "\r\n"));
    CHECK(w.gateway->context().link_to(w.a.address()).is_open() == takes_links);
    w.sim.run_for(31'000);
    CHECK(w.gateway->context().backends.size() == 1);  // It is the hub's; idle clients have none.
    clients[0]->send(encoded({"GET", key}));
    CHECK(w.gets(*clients[0], "+a GET " + key + "\r\n+a GET " + key + "\r\n"));
  }
}

TEST_CASE("gateway: commands over many keys are split and merged") {
  World w;
  auto client = w.client();
  const std::string k1 = key_of('a', 1), k2 = key_of('b', 2), k3 = key_of('a', 3);
  client->send(encoded({"MGET", k1, k2, k3, k1}) + encoded({"DEL", k1, k2}) + encoded({"DBSIZE"}) +
               encoded({"SUNION", k1, k2}));
  std::string values;
  for (const std::string& key : {k1, k2, k3, k1}) {
    values += "$" + std::to_string(key.size()) + "\r\n" + key + "\r\n";
  }
  CHECK(w.gets(*client, "*4\r\n" + values +
                            ":4\r\n:4\r\n-CROSSSLOT Keys in request don't hash to the "
                            "same slot\r\n"));
}

TEST_CASE("gateway: what is about all keys asks for each slot once, wherever that is then") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1);
  w.a.set_script([times = 0](const std::vector<std::string>& args) mutable -> std::string {
    if (args[0] == "GET") return named("a")(args);
    return ++times == 2 ? "*2\r\n$9\r\n8000-8191\r\n:1\r\n"
                        : "-CLUSTERDOWN Hash slot not served\r\n";
  });
  w.b.set_script([](const std::vector<std::string>&) { return "*2\r\n$0\r\n\r\n:10\r\n"; });
  client->send("DBSIZE\r\n" + encoded({"GET", key}));
  w.sim.run_for(100);
  CHECK(client->received.empty());
  w.border = 8000;
  w.give_map("127.0.0.1:7001", "127.0.0.1:7002");
  CHECK(w.gets(*client, ":21\r\n+a GET " + key + "\r\n"));
  CHECK(w.b.seen ==
        std::vector<std::string>{"WITHIN 8192-16383", "DBSIZE", "WITHIN 8000-8191", "DBSIZE"});
  CHECK(w.a.seen[0] == "WITHIN 0-8191");
  CHECK(w.a.seen.back() == "GET " + key);  // not before all slots have answered
}

TEST_CASE("gateway: nodes that do not know WITHIN are all asked again after a failover") {
  World w;
  int keys_at_a = 5;
  w.a.knows_within = false;
  w.a.set_script([&](const std::vector<std::string>& args) -> std::string {
    if (args[0] == "WITHIN") return "-ERR unknown command 'WITHIN', with args beginning with: \r\n";
    if (args[0] == "KEYS") return "*2\r\n$3\r\n1-2\r\n$1\r\nk\r\n";
    return ":" + std::to_string(keys_at_a) + "\r\n";
  });
  w.b.cut(true);
  auto client = w.client();
  client->send("DBSIZE\r\nKEYS *\r\n");
  w.sim.run_for(100);
  CHECK(client->received.empty());
  keys_at_a = 8;
  w.give_map("127.0.0.1:7001", "127.0.0.1:7001");
  // The first key only looks like a list of slots.
  CHECK(w.gets(*client, ":8\r\n*2\r\n$3\r\n1-2\r\n$1\r\nk\r\n"));
}

TEST_CASE("gateway: a read that has overtaken a refused write is sent again behind it (G2)") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1);
  int refusals = 3, value = 0;
  w.a.set_script([&](const std::vector<std::string>& args) -> std::string {
    if (args[0] == "INCR" && refusals-- > 0) return "-TRYAGAIN not now\r\n";
    return ":" + std::to_string(args[0] == "INCR" ? ++value : value) + "\r\n";
  });
  client->send(encoded({"INCR", key}) + encoded({"GET", key}));
  CHECK(w.gets(*client, ":1\r\n:1\r\n"));
  // A write that is given up does not take the read with it.
  refusals = INT32_MAX;
  client->received.clear();
  client->send(encoded({"INCR", key}) + encoded({"GET", key}));
  CHECK(w.gets(*client, "-TRYAGAIN not now\r\n:1\r\n"));
}

TEST_CASE("gateway: a transaction that is refused only at its EXEC is sent again") {
  World w;
  auto client = w.client();
  w.a.set_script([execs = 0](const std::vector<std::string>& args) mutable -> std::string {
    if (args[0] != "EXEC") return "+OK\r\n";
    return ++execs == 1 ? "-EXECABORT Transaction discarded because of: NOREPLICAS no\r\n"
                        : "*1\r\n:1\r\n";
  });
  client->send("MULTI\r\n" + encoded({"INCR", key_of('a', 1)}) + "EXEC\r\n");
  CHECK(w.gets(*client, "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n"));
}

TEST_CASE("gateway: all messages go through one primary that is up, and keep their order") {
  World w;
  auto client = w.client();
  const std::string channel = key_of('b', 1);
  w.a.set_script([](const std::vector<std::string>&) { return std::string(); });
  client->send(encoded({"PUBLISH", channel, "x"}));
  REQUIRE(w.sim.run_until([&] { return !w.a.seen.empty(); }));
  ClusterMap map = w.gateway->topology().map();
  map.nodes[0].state = NodeState::kDown;
  w.gateway->set_map(std::move(map));
  client->send(encoded({"PUBLISH", channel, "x"}));
  w.sim.run_for(50);
  CHECK(w.b.seen.empty());
  // The first connection to the new node fails, and its fence is lost with it.
  w.b.cut(true);
  w.a.set_script(named("a"));
  w.sim.run_for(50);
  w.b.open();
  CHECK(w.gets(*client, "+a PUBLISH " + channel + "\r\n+b PUBLISH " + channel + "\r\n"));
  CHECK(w.b.fences == 1);
}

TEST_CASE("gateway: INFO tells what its nodes say is wrong, and who says nothing") {
  World w;
  w.a.set_script([](const std::vector<std::string>&) {
    return std::string(
        "$74\r\nproblems:2\r\nproblem0:it burns\r\nproblem1:it "
        "rains\r\nname_of_problem1:water\r\n\r\n");
  });
  w.b.set_script([](const std::vector<std::string>&) { return std::string("-NOPERM no\r\n"); });
  auto client = w.client();
  client->send("INFO health\r\n");
  CHECK(w.sim.run_until([&] { return client->received.ends_with("\r\n\r\n"); }));
  CHECK(client->received.ends_with(
      "# Health\r\nreadiness:ready\r\nproblems:3\r\n"
      "problem0:node 127.0.0.1:7001: it burns\r\n"
      "problem1:node 127.0.0.1:7001: it rains\r\nname_of_problem1:water\r\n"
      "problem2:node 127.0.0.1:7002 does not say how it is\r\nname_of_problem2:silent\r\n"
      "notices:0\r\n\r\n"));
}

TEST_CASE("gateway: WAIT asks the nodes that have what its client wrote, and no others") {
  World w;
  w.a.set_script([](const std::vector<std::string>& args) {
    return std::string(args[0] == "WAIT" ? "*2\r\n$0\r\n\r\n:2\r\n" : "+OK\r\n");
  });
  w.b.set_script([](const std::vector<std::string>& args) {
    return std::string(args[0] == "WAIT" ? "*2\r\n$0\r\n\r\n:1\r\n" : "+OK\r\n");
  });
  auto client = w.client();
  const std::string ka = "{" + key_of('a', 1) + "}", kb = key_of('b', 1);
  client->send(encoded({"SET", ka, "v"}) + encoded({"GET", kb}) + encoded({"WAIT", "1", "0"}));
  CHECK(w.gets(*client, "+OK\r\n+OK\r\n:2\r\n"));
  CHECK(w.b.seen == std::vector<std::string>{"GET " + kb});
  const int slot = slot_of(ka) / 256 * 256;
  CHECK(w.a.seen[1] == "WITHIN " + std::to_string(slot) + "-" + std::to_string(slot + 255));
  client->received.clear();
  client->send(encoded({"SET", kb, "v"}) + encoded({"WAIT", "1", "0"}));
  CHECK(w.gets(*client, "+OK\r\n:1\r\n"));
}

TEST_CASE(
    "gateway: a slot that has moved is followed, and the order of a key's commands holds (G2)") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1), slot = std::to_string(slot_of(key));
  w.a.set_script([&](const std::vector<std::string>&) {
    return "-MOVED " + slot + " " + w.b.address() + "\r\n";
  });
  client->send(encoded({"SET", key, "1"}) + encoded({"SET", key, "2"}) + encoded({"GET", key}));
  CHECK(w.gets(*client, "+b SET " + key + "\r\n+b SET " + key + "\r\n+b GET " + key + "\r\n"));
  CHECK(w.b.seen ==
        std::vector<std::string>{"SET " + key + " 1", "SET " + key + " 2", "GET " + key});
  CHECK(w.gateway->context().stats.moved == 3);
}

TEST_CASE("gateway: ASK is followed once, behind an ASKING") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1), slot = std::to_string(slot_of(key));
  w.a.set_script([&](const std::vector<std::string>&) {
    return "-ASK " + slot + " " + w.b.address() + "\r\n";
  });
  client->send(encoded({"GET", key}));
  CHECK(w.gets(*client, "+b GET " + key + "\r\n"));
  CHECK(w.b.seen == std::vector<std::string>{"ASKING", "GET " + key});
  CHECK(w.gateway->topology().owner(slot_of(key))->address == w.a.address());
}

TEST_CASE("gateway: a refused write that a later one has overtaken is not sent again (G2)") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1);
  int calls = 0;
  w.a.set_script([&](const std::vector<std::string>&) -> std::string {
    return ++calls == 1 ? "-NOREPLICAS Not enough good replicas to write.\r\n" : "+OK\r\n";
  });
  client->send(encoded({"SET", key, "1"}) + encoded({"SET", key, "2"}));
  CHECK(w.gets(*client, "-NOREPLICAS Not enough good replicas to write.\r\n+OK\r\n"));
  CHECK(calls == 2);
}

TEST_CASE(
    "gateway: no client is sent elsewhere, also when a redirect is all that there is to say") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1), slot = std::to_string(slot_of(key));
  int calls = 0;
  w.a.set_script([&](const std::vector<std::string>&) -> std::string {
    return ++calls == 1 ? "-MOVED " + slot + " " + w.b.address() + "\r\n" : "+OK\r\n";
  });
  client->send(encoded({"SET", key, "1"}) + encoded({"SET", key, "2"}));
  CHECK(w.gets(*client, "-TRYAGAIN The slot moved while this command was on its way\r\n+OK\r\n"));
}

TEST_CASE("gateway: a refused write waits for its node, other keys are not held against it") {
  World w;
  auto client = w.client();
  const std::string k1 = key_of('a', 1), k2 = key_of('a', 2);
  int refusals = 3;
  w.a.set_script([&](const std::vector<std::string>& args) -> std::string {
    if (args[1] == k1 && refusals-- > 0) return "-CLUSTERDOWN The cluster is down\r\n";
    return "+" + args[2] + "\r\n";
  });
  client->send(encoded({"SET", k1, "1"}) + encoded({"SET", k2, "2"}));
  CHECK(w.gets(*client, "+1\r\n+2\r\n"));
  CHECK(w.gateway->context().stats.retries == 3);
}

TEST_CASE(
    "gateway: what has no number and whose connection broke closes the client's, a read is sent "
    "again (G3)") {
  World w;
  auto reader = w.client(), writer = w.client();
  const std::string key = key_of('a', 1);
  w.a.set_script([](const std::vector<std::string>&) { return std::string(); });
  reader->send(encoded({"GET", key}));
  writer->send(encoded({"GET", key_of('b', 1)}) + encoded({"PUBLISH", key, "v"}));
  const std::string from_b = "+b GET " + key_of('b', 1) + "\r\n";
  const std::string from_a = "+a GET " + key + "\r\n";
  REQUIRE(w.sim.run_until([&] { return w.a.seen.size() == 2 && writer->received == from_b; }));
  w.a.cut(false);
  w.a.set_script(named("a"));
  w.a.seen.clear();
  REQUIRE(w.sim.run_until([&] { return writer->closed && reader->received == from_a; }));
  CHECK(writer->received == from_b);
  CHECK(w.a.seen == std::vector<std::string>{"GET " + key});
  CHECK(w.gateway->context().stats.unknown == 1);
  CHECK(w.gateway->context().stats.backend_breaks >= 1);
}

TEST_CASE("gateway: writes whose connection broke are sent again and done once, in order (G3)") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1);
  std::vector<std::string> done;
  w.a.set_script([&](const std::vector<std::string>& args) {
    if (args[0] == "MULTI") return std::string("+OK\r\n");
    if (args[0] == "INCR") return std::string("+QUEUED\r\n");
    done.push_back(args[0]);
    return ":" + std::to_string(done.size()) + "\r\n";
  });
  w.a.mute = true;
  client->send(encoded({"APPEND", key, "x"}) + encoded({"MULTI"}) + encoded({"INCR", key}) +
               encoded({"EXEC"}) + encoded({"SETNX", key, "v"}));
  REQUIRE(w.sim.run_until([&] { return done.size() == 3; }));
  w.a.mute = false;
  w.a.cut(false);
  CHECK(w.gets(*client, ":1\r\n+OK\r\n+QUEUED\r\n:2\r\n:3\r\n"));
  CHECK(done == std::vector<std::string>{"APPEND", "EXEC", "SETNX"});
  CHECK(w.gateway->context().stats.unknown == 0);
  CHECK(w.gateway->context().stats.retries > 0);
}

TEST_CASE("gateway: clients that come and go number their writes in one series") {
  World w;
  const std::string key = key_of('a', 1);
  for (int i = 0; i < 20; ++i) {
    auto client = w.client();
    client->send(encoded({"INCR", key}));
    REQUIRE(w.gets(*client, "+a INCR " + key + "\r\n"));
    client.reset();
    w.sim.run_for(10);
  }
  std::set<uint64_t> senders, sessions, numbers;
  for (const auto& [words, reply] : w.a.remembered()) {
    const WriteTag tag{.session = std::stoull(words[1]), .number = std::stoull(words[2])};
    senders.insert(tag.sender());
    sessions.insert(tag.session);
    numbers.insert(tag.number);
  }
  CHECK(senders.size() == 1);
  CHECK(sessions.size() == 20);
  CHECK(numbers.size() == 20);
}

TEST_CASE("gateway: who only took a connection was sent nothing, and lost nothing (G4)") {
  World w;
  auto client = w.client();
  w.a.gone = true;
  client->send(encoded({"SET", key_of('a', 1), "v"}) + encoded({"EVAL", "x", "1", key_of('a', 1)}));
  w.sim.reactor.run_for(1000);
  CHECK(w.gateway->context().stats.backend_breaks > 5);
  w.a.gone = false;
  CHECK(w.gets(*client, "+a SET " + key_of('a', 1) + "\r\n+a EVAL x\r\n"));
}

TEST_CASE("gateway: a script that ends its nodes is not sent from one to the next (G4)") {
  World w;
  const std::string key = key_of('a', 1);
  int ended = 0;
  // It ends whoever runs it; the node is back at once, or another one is primary.
  w.a.set_script([&](const std::vector<std::string>& args) {
    if (args[0] != "EVAL" && args[0] != "FCALL") return named("a")(args);
    ++ended;
    w.sim.reactor.post([&w] { w.a.cut(false); });
    return std::string();
  });
  const auto run = [&](const std::vector<std::string_view>& words) {
    ended = 0;
    auto client = w.client();
    client->send(encoded(words) + encoded({"GET", key}));
    const std::string last = "+a GET " + key + "\r\n";
    CHECK(w.sim.run_until([&] { return client->received.ends_with(last); }, 20'000));
    return client->received.substr(0, client->received.size() - last.size());
  };
  CHECK(run({"EVAL", "crash", "1", key}).starts_with("-ERR 2 node(s) that had this script ended"));
  CHECK(ended == 2);
  // Without a number it may not be sent twice; its client is not closed, for it would send it
  // again.
  w.give_map("127.0.0.1:7001", "127.0.0.1:7001");
  CHECK(run({"FCALL", "crash", "0"}).starts_with("-ERR 1 node(s) that had this script ended"));
  CHECK(ended == 1);
}

TEST_CASE("gateway: what was on its way beside a script that ends nodes is done (G4)") {
  World w;
  const std::string key = key_of('a', 1), other = key_of('a', 2);
  int left = 4;  // nodes that it ends
  w.a.set_script([&](const std::vector<std::string>& args) {
    if (args[0] != "EVAL" || left == 0) return left > 0 ? std::string() : named("a")(args);
    --left;
    w.sim.reactor.post([&w] { w.a.cut(false); });
    return std::string();
  });
  std::vector<std::unique_ptr<Peer>> killers;
  auto client = w.client();
  client->send(encoded({"APPEND", other, "x"}));
  for (int i = 0; i < 2; ++i) {
    killers.push_back(w.client());
    killers.back()->send(encoded({"EVAL", "crash", "1", key}));
    w.sim.run_for(200);
  }
  left = 0;
  w.a.cut(false);
  CHECK(w.gets(*client, "+a APPEND " + other + "\r\n"));
  CHECK(w.gateway->context().stats.unknown == 0);
}

namespace {

// The nodes take turns as the primary of all slots. Each is held by SORT until it is replaced.
struct HeldWorld : World {
  HeldWorld() {
    for (FakeNode* node : {&a, &b}) {
      node->set_script([this, node](const std::vector<std::string>& args) {
        if (args[0] == "SORT" && held == nullptr && node == primary) held = node;
        if (held == node) node->mute = true;
        if (node->mute) return std::string();
        if (args[0] == "INCR") return ":" + std::to_string(++counted) + "\r\n";
        return "+" + args[0] + "\r\n";
      });
    }
    give_map(a.address(), a.address());
  }

  void fail_over() {
    FakeNode& old = *std::exchange(primary, primary == &a ? &b : &a);
    held = nullptr;
    old.cut(false);
    old.mute = false;
    give_map(primary->address(), primary->address());
  }

  // Returns how many primaries were held.
  int run() {
    int holds = 0;
    for (; holds < 10 && sim.run_until([this] { return held != nullptr; }, 2000); ++holds) {
      for (int64_t ms = 0; ms < options.cluster_busy_timeout_ms; ms += 25) {
        sim.run_for(25);
        gateway->is_busy(primary->address());
      }
      sim.run_for(500);
      fail_over();
    }
    return holds;
  }

  FakeNode *primary = &a, *held = nullptr;
  int counted = 0;
};

const std::string kBlamed = "a primary was replaced because it computed";

}  // namespace

TEST_CASE("gateway: what has held a primary is not sent to the next, but its neighbours are (G4)") {
  HeldWorld w;
  auto heavy = w.client(), quick = w.client(), late = w.client();
  late->send("GET k\r\n");  // A fake node would greet a new connection even while it is held.
  REQUIRE(w.gets(*late, "+GET\r\n"));
  heavy->send("MULTI\r\nSORT k\r\nEXEC\r\nGET k\r\n");
  w.sim.run_for(5);
  quick->send("INCR n\r\n");
  w.sim.reactor.run_after(1s, [&late] { late->send("LRANGE l 0 -1\r\n"); });
  CHECK(w.run() == 1);
  CHECK(heavy->received.starts_with("+OK\r\n+QUEUED\r\n-UNKNOWN " + kBlamed));
  CHECK(heavy->received.ends_with("carried out or not\r\n+GET\r\n"));
  CHECK(quick->received == ":1\r\n");
  CHECK(late->received == "+GET\r\n+LRANGE\r\n");
}

TEST_CASE("gateway: several suspects of a hold are sent again one at a time (G4)") {
  HeldWorld w;
  auto heavy = w.client();
  std::vector<std::unique_ptr<Peer>> others(6);
  for (auto& other : others) other = w.client();
  heavy->send("SORT k\r\n");
  w.sim.run_for(5);
  for (size_t i = 0; i < others.size(); ++i) {
    others[i]->send(i % 2 == 0 ? "INCR n\r\n" : "LREM l 0 x\r\n");
  }
  CHECK(w.run() == 2);
  CHECK(heavy->received.starts_with("-UNKNOWN " + kBlamed));
  for (size_t i = 0; i < others.size(); ++i) {
    CHECK(others[i]->received.starts_with(i % 2 == 0 ? ":" : "+LREM"));
  }
  CHECK(w.counted == 3);
}

TEST_CASE(
    "gateway: an EXEC after WATCH that has held a primary is not invited again by null (G4)") {
  HeldWorld w;
  auto heavy = w.client();
  heavy->send("WATCH k\r\nMULTI\r\nSORT k\r\nEXEC\r\n");
  CHECK(w.run() == 1);
  CHECK(heavy->received.find("-UNKNOWN " + kBlamed) != std::string::npos);
}

TEST_CASE("gateway: no request is blamed for a primary that was frozen, however long (G4)") {
  HeldWorld w;
  auto client = w.client();
  w.a.mute = true;
  client->send("LREM l 0 x\r\n");
  w.sim.run_for(2 * w.options.cluster_busy_timeout_ms);
  w.fail_over();
  CHECK(w.gets(*client, "+LREM\r\n"));
}

TEST_CASE("gateway: TRACE and WHY go to the node of the keys, as they came") {
  World w;
  auto client = w.client();
  const std::string a = key_of('a', 1), b = key_of('b', 1);
  client->send(encoded({"TRACE", "SET", b, "v"}) + "trace get " + a + "\r\n" +
               encoded({"TRACE", "DEL", a}) + encoded({"WHY", b}));
  CHECK(w.gets(*client, "+b TRACE SET\r\n+a trace get\r\n+a TRACE DEL\r\n+b WHY " + b + "\r\n"));
  CHECK(w.b.seen[0] == "TRACE SET " + b + " v");
  client->received.clear();
  client->send(encoded({"TRACE", "MGET", a, b}) + encoded({"TRACE", "DBSIZE"}) +
               encoded({"TRACE", "BLPOP", a, "0"}) + encoded({"TRACE", "NOSUCH"}));
  const std::string refused =
      "-ERR TRACE takes commands on keys that do not block, outside of transactions"
      "\r\n";
  CHECK(w.gets(*client, refused + refused + refused +
                            "-ERR unknown command 'NOSUCH', with args beginning with: \r\n"));
}

TEST_CASE("gateway: a write that may have been done is never answered with a refusal") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1);
  w.a.set_script([](const std::vector<std::string>&) { return std::string(); });
  client->send(encoded({"SET", key, "v"}));
  REQUIRE(w.sim.run_until([&] { return w.a.seen.size() == 1; }));
  w.a.cut(true);
  w.sim.run_for(w.options.gateway_retry_ms + 500);
  CHECK(client->closed);
  CHECK(client->received.empty());
  CHECK(w.gateway->context().stats.unknown == 1);
}

TEST_CASE("gateway: what a node has no room for says nothing of a write that was sent before") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1);
  const auto full = [](const std::vector<std::string>&) {
    return std::string("-MISCONF The device of data.dir is full\r\n");
  };
  w.a.set_script(full);
  client->send(encoded({"SET", key, "v"}));
  CHECK(w.gets(*client, full({})));  // sent once
  client->received.clear();

  w.a.set_script([](const std::vector<std::string>&) { return std::string(); });
  const size_t seen = w.a.seen.size();
  client->send(encoded({"SET", key, "v"}));
  REQUIRE(w.sim.run_until([&] { return w.a.seen.size() == seen + 1; }));
  w.a.cut(false);
  w.a.set_script(full);
  w.sim.run_for(500);
  CHECK(client->received.empty());
  w.a.set_script([](const std::vector<std::string>&) { return std::string("+OK\r\n"); });
  CHECK(w.gets(*client, "+OK\r\n"));
}

TEST_CASE("gateway: a write whose answer its node has forgotten has an unknown outcome") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1);
  w.a.set_script([](const std::vector<std::string>&) { return std::string(); });
  client->send(encoded({"SPOP", key, "1000"}));
  REQUIRE(w.sim.run_until([&] { return w.a.seen.size() == 1; }));
  w.a.cut(false);
  w.a.set_script([](const std::vector<std::string>&) {
    return std::string("-UNKNOWN this write was carried out before\r\n");
  });
  REQUIRE(w.sim.run_until([&] { return client->closed; }));
  CHECK(client->received.empty());
  CHECK(w.gateway->context().stats.unknown == 1);
}

TEST_CASE("gateway: while nobody serves a slot its clients wait, until their time is over") {
  World w;
  auto client = w.client();
  const std::string key = key_of('b', 1);
  w.give_map("127.0.0.1:7001", "");
  client->send(encoded({"SET", key, "v"}) + encoded({"GET", key_of('a', 1)}));
  w.sim.run_for(3000);
  CHECK(client->received.empty());
  w.give_map("127.0.0.1:7001", "127.0.0.1:7002");
  CHECK(w.gets(*client, "+b SET " + key + "\r\n+a GET " + key_of('a', 1) + "\r\n"));

  client->received.clear();
  w.give_map("127.0.0.1:7001", "");
  client->send(encoded({"SET", key, "v"}));
  w.sim.run_for(w.options.gateway_retry_ms + 500);
  CHECK(client->received == "-CLUSTERDOWN Hash slot not served\r\n");
}

TEST_CASE("gateway: a primary that cannot be reached is reported, and its writes wait") {
  World w;
  w.b.cut(true);
  auto client = w.client();
  const std::string key = key_of('b', 1);
  client->send(encoded({"SET", key, "v"}));
  REQUIRE(w.sim.run_until([&] { return !w.suspects.empty(); }));
  CHECK(w.suspects[0] == std::pair<ShardId, NodeId>{2, 2});
  CHECK(client->received.empty());
  w.give_map("127.0.0.1:7001", "127.0.0.1:7001");
  CHECK(w.gets(*client, "+a SET " + key + "\r\n"));
}

TEST_CASE("gateway: idle connections to a former primary are kept only if it answers") {
  for (const bool vanishes : {false, true}) {
    World w;
    const std::string key = key_of('b', 1);
    auto usual = w.client(), waiter = w.client(), watcher = w.client();
    w.b.set_script([](const std::vector<std::string>&) { return std::string("+OK\r\n"); });
    usual->send(encoded({"GET", key}));
    waiter->send(encoded({"BLPOP", key, "0"}));
    watcher->send(encoded({"WATCH", key}));
    w.sim.run_for(100);
    const auto connections = [&w] {
      return std::ranges::count_if(w.gateway->context().backends, [&w](const Backend* each) {
        return each->address() == w.b.address() && each->connected();
      });
    };
    REQUIRE(connections() == 3);
    w.b.mute = vanishes;
    w.give_map("127.0.0.1:7001", "127.0.0.1:7001");
    w.sim.run_for(500);
    CHECK(connections() == 3);  // It may just be slow.
    w.sim.run_for(1000);
    CHECK(connections() == (vanishes ? 0 : 3));
  }
}

TEST_CASE("gateway: a node that computes is not suspected of being gone") {
  World w;
  auto old = w.client(), young = w.client();
  const std::string key = key_of('b', 1);
  old->send(encoded({"GET", key}));
  REQUIRE(w.gets(*old, "+b GET " + key + "\r\n"));
  w.b.set_script([](const std::vector<std::string>&) { return std::string(); });
  old->received.clear();
  old->send(encoded({"GET", key}));
  young->send(encoded({"HELLO", "3"}));  // goes over another connection, where the node is greeted
  w.sim.run_for(10);
  young->received.clear();
  young->send(encoded({"GET", key}));
  for (int i = 0; i < 30; ++i) {
    w.sim.run_for(100);
    w.gateway->is_busy(w.b.address());
  }
  CHECK(w.suspects.empty());
  CHECK(old->received.empty());
  CHECK(young->received.empty());
  for (int i = 0; i < 30; ++i) {
    w.sim.run_for(100);
    w.gateway->is_busy(w.a.address());
  }
  CHECK_FALSE(w.suspects.empty());
}

TEST_CASE("gateway: a transaction goes to its node as a whole when EXEC comes") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1);
  const auto script = [](const std::vector<std::string>& args) -> std::string {
    if (args[0] == "EXEC") return "*2\r\n+OK\r\n:1\r\n";
    return args[0] == "MULTI" ? "+OK\r\n" : "+QUEUED\r\n";
  };
  w.a.set_script(script);
  client->send(encoded({"MULTI"}) + encoded({"SET", key, "1"}) + encoded({"INCR", key}));
  CHECK(w.gets(*client, "+OK\r\n+QUEUED\r\n+QUEUED\r\n"));
  CHECK(w.a.seen.empty());
  client->send(encoded({"EXEC"}));
  CHECK(w.gets(*client, "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:1\r\n"));
  CHECK(w.a.seen == std::vector<std::string>{"MULTI", "SET " + key + " 1", "INCR " + key, "EXEC"});

  // Refused while it was queued: nothing was carried out, so all of it is sent again.
  client->received.clear();
  w.a.seen.clear();
  int transactions = 0;
  w.a.set_script([&](const std::vector<std::string>& args) -> std::string {
    if (args[0] == "MULTI") ++transactions;
    if (transactions > 1) return script(args);
    if (args[0] == "EXEC")
      return "-EXECABORT Transaction discarded because of previous errors.\r\n";
    return args[0] == "MULTI" ? "+OK\r\n" : "-CLUSTERDOWN The cluster is down\r\n";
  });
  client->send(encoded({"MULTI"}) + encoded({"SET", key, "1"}) + encoded({"INCR", key}) +
               encoded({"EXEC"}));
  CHECK(w.gets(*client, "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:1\r\n"));
  CHECK(transactions == 2);

  client->received.clear();
  client->send(encoded({"MULTI"}) + encoded({"SET", key, "1"}) +
               encoded({"SET", key_of('b', 1), "1"}) + encoded({"EXEC"}));
  CHECK(w.gets(*client,
               "+OK\r\n+QUEUED\r\n-CROSSSLOT Keys in request don't hash to the same slot. Give "
               "them a common hash tag, as in {user1}:a and {user1}:b\r\n"
               "-EXECABORT Transaction discarded because of previous errors.\r\n"));
}

TEST_CASE("gateway: nothing runs beside a command that waits, and leaving ends it") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1);
  bool push = false;
  w.a.set_script([&](const std::vector<std::string>& args) -> std::string {
    if (args[0] == "BLPOP") return push ? "*2\r\n$1\r\nk\r\n$1\r\nv\r\n" : "";
    return "+" + args[0] + "\r\n";
  });
  client->send(encoded({"GET", key}) + encoded({"BLPOP", key, "0"}) + encoded({"GET", key}));
  w.sim.run_for(500);
  CHECK(client->received == "+GET\r\n");
  CHECK(w.a.seen.size() == 2);
  auto other = w.client();
  other->send(encoded({"GET", key}));  // is not behind it
  CHECK(w.gets(*other, "+GET\r\n"));
  push = true;
  w.a.set_script([](const std::vector<std::string>& args) -> std::string {
    return args[0] == "BLPOP" ? "*2\r\n$1\r\nk\r\n$1\r\nv\r\n" : "+" + args[0] + "\r\n";
  });
  CHECK(w.gets(*client, "+GET\r\n*2\r\n$1\r\nk\r\n$1\r\nv\r\n+GET\r\n"));
}

TEST_CASE("gateway: a command that waits goes to the next node when its own is gone (G3)") {
  World w;
  const std::string key = key_of('a', 1), popped = "*2\r\n$1\r\nk\r\n$1\r\nv\r\n";
  const auto waits = [](const std::vector<std::string>& args) {
    return std::string(args[0] == "XREVRANGE" ? "*1\r\n*2\r\n$3\r\n7-1\r\n*0\r\n" : "");
  };
  w.a.set_script(waits);
  w.b.set_script(waits);
  auto client = w.client(), reader = w.client();
  client->send(encoded({"BLPOP", key, "30.5"}) + encoded({"GET", key}));
  reader->send(encoded({"XREAD", "BLOCK", "40000", "STREAMS", key, "$"}));
  w.sim.run_for(10'000);
  w.a.cut(true);
  w.give_map("127.0.0.1:7002", "127.0.0.1:7002");
  w.sim.run_for(10'000);
  // What is left of its time is that of the whole.
  REQUIRE(w.b.seen.size() == 2);
  double left = 0;
  for (const std::string& seen : w.b.seen) {
    CAPTURE(seen);
    if (seen.starts_with("BLPOP")) {
      left = std::stod(seen.substr(seen.rfind(' ')));
      CHECK(left == doctest::Approx(20.5).epsilon(0.01));
    } else {
      CHECK(std::stod(seen.substr(12)) == doctest::Approx(30'000).epsilon(0.01));
      CHECK(seen.ends_with(" STREAMS " + key + " 7-1"));  // where the stream ended at first
    }
  }
  // Once more, long after the first time, and from what is left.
  w.b.cut(false);
  w.sim.run_for(5000);
  REQUIRE(w.b.seen.size() == 4);
  CHECK(client->received.empty());
  for (const std::string& seen : w.b.seen) {
    if (seen.starts_with("BLPOP")) left = std::stod(seen.substr(seen.rfind(' ')));
  }
  CHECK(left == doctest::Approx(10.5).epsilon(0.02));
  w.b.set_script([&](const std::vector<std::string>& args) -> std::string {
    return args[0] == "BLPOP" ? popped : "+" + args[0] + "\r\n";
  });
  CHECK(w.gets(*client, popped + "+GET\r\n"));
  CHECK(w.gateway->context().stats.unknown == 0);
  CHECK(w.gateway->context().stats.given_up == 0);
}

TEST_CASE("gateway: what waits for a node is bounded, and then its clients are not read") {
  World w(64 << 10);
  auto client = w.client(), other = w.client();
  const std::string key = key_of('a', 1), value(1000, 'v');
  w.a.set_script([](const std::vector<std::string>&) { return std::string(); });
  std::string input, wanted;
  for (int i = 0; i < 2000; ++i) {
    input += encoded({"SET", key, value});
    wanted += "+a SET " + key + "\r\n";
  }
  client->send(input);
  w.sim.run_for(2000);
  CHECK(w.gateway->context().stats.throttled > 0);
  CHECK(w.gateway->context().stats.forwarded < 100);
  CHECK(client->sent < input.size());
  other->send(encoded({"GET", key_of('b', 1)}));
  CHECK(w.gets(*other, "+b GET " + key_of('b', 1) + "\r\n"));
  w.a.set_script(named("a"));
  CHECK(w.gets(*client, wanted));
}

TEST_CASE("gateway: a slow reader is disconnected at its limit") {
  World w;
  w.options.resp_output_limits[0].hard_bytes = 1 << 20;
  auto client = w.client();
  client->conn->want_read(false);
  const std::string key = key_of('a', 1);
  w.a.set_script([](const std::vector<std::string>&) {
    return "$100000\r\n" + std::string(100000, 'x') + "\r\n";
  });
  std::string input;
  for (int i = 0; i < 50; ++i) input += encoded({"GET", key});
  client->send(input);
  REQUIRE(w.sim.run_until([&] { return w.gateway->clients().stats.output_buffer_closed == 1; }));
  w.sim.run_for(500);
  CHECK(w.gateway->clients().all().empty());
}

TEST_CASE("gateway: errors are Redis's, in the client's protocol") {
  World w;
  auto client = w.client();
  client->send("NOSUCH a b\r\n" + encoded({"GET"}) + encoded({"CLIENT", "NOSUCH"}) +
               encoded({"SELECT", "-1"}) + encoded({"DEBUG", "SLEEP", "1"}) + encoded({"EXEC"}));
  CHECK(w.gets(*client,
               "-ERR unknown command 'NOSUCH', with args beginning with: 'a' 'b' \r\n"
               "-ERR wrong number of arguments for 'get' command\r\n"
               "-ERR unknown subcommand 'NOSUCH'. Try CLIENT HELP.\r\n"
               "-ERR DB index is out of range\r\n"
               "-ERR 'debug' is not possible through a gateway: ask a node\r\n"
               "-ERR EXEC without MULTI\r\n"));
}

TEST_CASE("gateway: CLIENT REPLY SKIP holds for one command, be it refused") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1);
  client->send(encoded({"CLIENT", "REPLY", "SKIP"}) + encoded({"NOSUCH"}) + encoded({"GET", key}));
  CHECK(w.gets(*client, "+a GET " + key + "\r\n"));
}

TEST_CASE("gateway: whoever speaks HTTP is disconnected, and nothing of it is carried out") {
  World w;
  auto client = w.client();
  client->send("POST / HTTP/1.1\r\nHost: x\r\n\r\nFLUSHALL\r\n");
  CHECK(w.sim.run_until([&] { return client->closed; }));
  CHECK(w.a.seen.empty());
}

// What bob may do is the nodes' to say, also of what the gateway answers itself.
TEST_CASE("gateway: another user's rights are asked for where no node would refuse") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1);
  const auto script = [](const std::vector<std::string>& args) -> std::string {
    if (args[0] != "ACL") return "+OK\r\n";
    const bool allowed = args[3] == "SUBSCRIBE";
    return allowed ? "+OK\r\n" : "$12\r\nbob may not.\r\n";
  };
  w.a.set_script(script);
  w.b.set_script(script);
  client->send(encoded({"AUTH", "bob", "pw"}) + encoded({"CONFIG", "GET", "port"}) +
               encoded({"MULTI"}) + encoded({"SET", key, "1"}) + encoded({"EXEC"}));
  CHECK(w.gets(*client,
               "+OK\r\n-NOPERM bob may not.\r\n-NOPERM bob may not.\r\n+OK\r\n"
               "-ERR EXEC without MULTI\r\n"));
}

TEST_CASE("gateway: a node's refusal of a client's own connection is the answer") {
  World w;
  auto client = w.client();
  const auto script = [](const std::vector<std::string>& args) -> std::string {
    return args[0] == "AUTH" ? "-WRONGPASS gone\r\n" : "+OK\r\n";
  };
  client->send(encoded({"AUTH", "bob", "pw"}));
  REQUIRE(w.gets(*client, "+OK\r\n"));
  CHECK(w.a.seen == std::vector<std::string>{"AUTH bob pw"});
  client->received.clear();
  w.a.set_script(script);
  client->send(encoded({"GET", key_of('a', 1)}));
  CHECK(w.gets(*client, "-WRONGPASS gone\r\n", 1000));
  CHECK(w.suspects.empty());
}

TEST_CASE("gateway: a transaction that watched is not run without its WATCH") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1);
  w.a.set_script([](const std::vector<std::string>& args) -> std::string {
    if (args[0] == "EXEC") return "*1\r\n+OK\r\n";
    return args[0] == "GET" ? "+QUEUED\r\n" : "+OK\r\n";
  });
  client->send(encoded({"WATCH", key}) + encoded({"WATCH", key}) + encoded({"MULTI"}) +
               encoded({"GET", key}) + encoded({"EXEC"}));
  REQUIRE(w.gets(*client, "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n"));
  client->received.clear();
  client->send(encoded({"WATCH", key}) + encoded({"AUTH", "bob", "pw"}));
  REQUIRE(w.gets(*client, "+OK\r\n+OK\r\n"));  // another user has other connections
  client->received.clear();
  client->send(encoded({"MULTI"}) + encoded({"GET", key}) + encoded({"EXEC"}));
  CHECK(w.gets(*client, "+OK\r\n+QUEUED\r\n*-1\r\n"));
}

TEST_CASE("gateway: an EXEC after WATCH that is refused again and again is told why") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1), refusal = "-NOREPLICAS Not enough good replicas\r\n";
  std::string of_exec = refusal;
  w.a.set_script([&](const std::vector<std::string>& args) -> std::string {
    return args[0] == "EXEC" ? of_exec : args[0] == "INCR" ? "+QUEUED\r\n" : "+OK\r\n";
  });
  const auto gives = [&](const std::string& reply, int64_t then_ms) {
    client->received.clear();
    client->send(encoded({"WATCH", key}) + "MULTI\r\n" + encoded({"INCR", key}) + "EXEC\r\n");
    w.gets(*client, "+OK\r\n+OK\r\n+QUEUED\r\n" + reply);
    w.sim.run_for(then_ms);
  };
  const int64_t pause_ms = w.options.gateway_retry_ms * 2 / 3;
  gives("*-1\r\n", 2 * pause_ms);  // The next comes too late to be its retry.
  gives("*-1\r\n", pause_ms);
  gives(of_exec = "*1\r\n:1\r\n", 0);
  of_exec = refusal;
  gives("*-1\r\n", pause_ms);
  gives("*-1\r\n", pause_ms);
  gives(refusal, 0);
}

TEST_CASE("gateway: a WATCH that is sent again does not outlive its EXEC") {
  World w;
  auto client = w.client();
  const std::string key = key_of('a', 1);
  const auto send = [&](std::string_view command) {
    client->send(encoded({"WATCH", key}) + "MULTI\r\n" + encoded({command, key}) + "EXEC\r\n");
    w.sim.run_for(100);
  };
  w.a.set_script([](const std::vector<std::string>&) { return ""; });
  SUBCASE("the node cannot be reached") {
    w.a.cut(true);
    send("GET");
    w.a.open();
  }
  SUBCASE("the connection breaks") {
    send("INCR");
    w.a.cut(false);
  }
  w.a.set_script([](const std::vector<std::string>& args) {
    return args[0] == "EXPIRE" ? "-ERR value is not an integer or out of range\r\n" : "+OK\r\n";
  });
  REQUIRE(w.gets(*client, "+OK\r\n+OK\r\n+QUEUED\r\n*-1\r\n"));
  w.sim.run_for(100);
  CHECK(!w.a.is_watched());
}

TEST_CASE("gateway: a client that tracks otherwise from now on forgets what it has cached") {
  World w;
  auto client = w.client();
  const auto script = [](const std::vector<std::string>&) -> std::string { return "+OK\r\n"; };
  w.a.set_script(script);
  w.b.set_script(script);
  const std::string forget = ">2\r\n$10\r\ninvalidate\r\n_\r\n";
  client->send(encoded({"HELLO", "3"}));
  REQUIRE(w.sim.run_until([&] { return client->received.ends_with("*0\r\n"); }));
  client->received.clear();
  client->send(encoded({"CLIENT", "TRACKING", "ON"}));
  w.sim.run_for(100);
  CHECK(client->received == "+OK\r\n");
  client->send(encoded({"CLIENT", "TRACKING", "ON", "NOLOOP"}));
  w.sim.run_for(100);
  CHECK(client->received.find(forget) != std::string::npos);
}

TEST_CASE("gateway: an invalidation waits only for the replies that came before it") {
  World w;
  auto client = w.client();
  const std::string ka = key_of('a', 1), kb = key_of('b', 1);
  const std::string invalid = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n";
  const auto ok = [](const std::vector<std::string>&) -> std::string { return "+OK\r\n"; };
  w.a.set_script([&](const auto& args) { return "+OK\r\n" + (args[0] == "SET" ? invalid : ""); });
  w.b.set_script(ok);
  client->send(encoded({"HELLO", "3"}) + encoded({"CLIENT", "TRACKING", "ON"}));
  REQUIRE(w.sim.run_until([&] { return client->received.ends_with("+OK\r\n"); }));
  client->received.clear();
  w.b.set_script([](const std::vector<std::string>&) { return std::string(); });
  SUBCASE("a later call") {
    client->send(encoded({"SET", ka, "v"}) + encoded({"SET", kb, "v"}));
    CHECK(w.gets(*client, "+OK\r\n" + invalid, 100));
  }
  SUBCASE("an earlier call") {
    client->send(encoded({"SET", kb, "v"}) + encoded({"SET", ka, "v"}));
    w.sim.run_for(100);
    CHECK(client->received.empty());
    w.b.set_script(ok);
    CHECK(w.gets(*client, "+OK\r\n+OK\r\n" + invalid));
  }
}

TEST_CASE("gateway: CLIENT TRACKING ON is confirmed only when every primary tracks") {
  World w;
  auto client = w.client();
  const auto ok = [](const std::vector<std::string>&) -> std::string { return "+OK\r\n"; };
  w.a.set_script(ok);
  w.b.set_script([](const std::vector<std::string>&) { return std::string(); });
  client->send(encoded({"HELLO", "3"}));
  REQUIRE(w.sim.run_until([&] { return client->received.ends_with("*0\r\n"); }));
  client->received.clear();
  client->send(encoded({"CLIENT", "TRACKING", "ON", "BCAST"}));
  w.sim.run_for(300);
  CHECK(client->received.empty());
  SUBCASE("the slow one answers") {
    w.b.set_script(ok);
    CHECK(w.gets(*client, "+OK\r\n"));
  }
  SUBCASE("one that stays silent costs the cache when it is back") {
    REQUIRE(w.sim.run_until([&] { return !client->received.empty(); }));
    w.sim.run_for(300);
    CHECK(std::exchange(client->received, {}).starts_with("+OK\r\n"));
    w.b.set_script(ok);
    CHECK(w.gets(*client, ">2\r\n$10\r\ninvalidate\r\n_\r\n"));
  }
}

TEST_CASE("gateway: after a lost EXEC that depends on WATCH, the node is asked what became of it") {
  for (const bool carried_out : {true, false}) {
    World w;
    auto client = w.client();
    const std::string key = key_of('a', 1);
    w.a.set_script([&](const std::vector<std::string>& args) -> std::string {
      if (args[0] == "EXPIRE") return "-ERR value is not an integer or out of range\r\n";
      if (args[0] != "EXEC") return args[0] == "INCR" ? "+QUEUED\r\n" : "+OK\r\n";
      w.a.mute = true;
      return carried_out ? "*1\r\n:1\r\n" : "";
    });
    client->send(encoded({"WATCH", key}) + "MULTI\r\n" + encoded({"INCR", key}) + "EXEC\r\n");
    w.sim.run_for(100);
    REQUIRE(std::exchange(w.a.mute, false));
    w.a.cut(false);
    CHECK(w.gets(*client, std::string("+OK\r\n+OK\r\n+QUEUED\r\n") +
                              (carried_out ? "*1\r\n:1\r\n" : "*-1\r\n")));
    CHECK(std::ranges::count(w.a.seen, "EXEC") == 1);
  }
}

TEST_CASE("gateway: nothing runs in the wrong database when no node answers a SELECT") {
  World w;
  ClusterMap map = map_of_one(w.a.address());
  map.revision = 2;
  w.gateway->set_map(map, true);
  w.a.cut(true);
  auto client = w.client();
  client->send("SELECT 1\r\nSET k v\r\n");
  w.sim.run_for(w.options.gateway_retry_ms + 500);
  CHECK(client->received.starts_with("-CLUSTERDOWN"));
  CHECK(client->closed);
}

}  // namespace holdfast::gateway_test
