// Timekeeper: nodes on a simulated network, whose machines' clocks are set by the test.
#include "node/timekeeper.h"

#include <doctest/doctest.h>

#include <deque>

#include "tests/support/peer_nodes.h"

namespace holdfast::timekeeper_test {

namespace {

using Seconds = std::vector<int64_t>;
constexpr int64_t kPatienceMs = Timekeeper::kPatience / 1ms;

struct Machine : peer_nodes::Node {
  Machine(SimWorld& world, NodeId self) : peer_nodes::Node(world, peer_nodes::identity(self)) {
    on_message = [this](const Message& message) {
      keeper->receive(message.from.node, std::get<TimeIs>(message.body));
    };
  }
  void start() {
    keeper.emplace(reactor, [this] { return peers.get(); });
  }
  void jump(int64_t seconds) { reactor.clock().step_wall(seconds * 1'000'000); }
  std::string problem() const {
    const std::vector<Problem> all = keeper->problems();
    return all.empty() ? "" : all[0].name;
  }

  std::optional<Timekeeper> keeper;
};

struct Machines {
  // `wrong`: by how much each clock is at the start.
  explicit Machines(const Seconds& wrong) {
    for (NodeId id = 1; id <= wrong.size(); ++id) {
      Machine& machine = all.emplace_back(world, id);
      machine.jump(wrong[id - 1]);
      machine.start();
    }
    for (Machine& machine : all) {
      for (Machine& other : all) machine.peers->set_peer(other.id, peer_nodes::address(other.id));
    }
    run(1500);
  }
  void run(int64_t ms) { world.reactor.run_for(ms); }
  // By how much the time that each node goes by is wrong.
  Seconds errors() {
    Seconds found;
    for (Machine& machine : all) {
      const int64_t us = machine.reactor.clock().wall_us() - world.reactor.clock().wall_us();
      found.push_back((us + (us < 0 ? -500'000 : 500'000)) / 1'000'000);
    }
    return found;
  }

  SimWorld world{1, {}};
  std::deque<Machine> all;
};

}  // namespace

TEST_CASE("timekeeper: a single server ignores a jump until it has lasted") {
  for (const int64_t jump : {3600, -3600}) {
    Machines one({0});
    Machine& server = one.all[0];
    server.jump(jump);
    CHECK(one.errors() == Seconds{0});
    one.run(kPatienceMs - 1000);
    CHECK(one.errors() == Seconds{0});
    CHECK(server.problem() == "clock-jumped");
    server.jump(-jump);
    one.run(200);
    CHECK(server.problem().empty());
    server.jump(jump);
    one.run(kPatienceMs - 1000);
    CHECK(one.errors() == Seconds{0});
    one.run(2000);
    CHECK(one.errors() == Seconds{jump});
    CHECK(server.problem().empty());
  }
}

TEST_CASE("timekeeper: keys that are long overdue at a start wait for a steady clock") {
  Machines one({7200});
  Machine& server = one.all[0];
  const int64_t expiry_ms = one.world.reactor.clock().wall_ms() + 3'600'000;
  const auto has_due = [expiry_ms](int64_t now_ms) { return expiry_ms <= now_ms; };
  CHECK(server.keeper->lets_expire([](int64_t) { return false; }));
  CHECK(!server.keeper->lets_expire(has_due));
  SUBCASE("the clock is corrected") {
    server.jump(-7200);
    one.run(200);
    CHECK(one.errors() == Seconds{0});
  }
  SUBCASE("the clock stays") {
    one.run(kPatienceMs - 3000);
    CHECK(!server.keeper->lets_expire(has_due));
    one.run(3000);
  }
  CHECK(server.keeper->lets_expire(has_due));
}

TEST_CASE("timekeeper: a lone jump is never followed while most nodes disagree") {
  Machines three({0, 0, 0});
  three.all[0].jump(3600);
  for (int64_t ms = 0; ms < 2 * kPatienceMs; ms += 100) {
    three.run(100);
    REQUIRE(three.errors() == Seconds{0, 0, 0});
  }
  CHECK(three.all[0].problem() == "clock-wrong");
  CHECK(three.all[1].problem().empty());
  three.all[0].jump(-3600);
  three.run(300);
  CHECK(three.errors() == Seconds{0, 0, 0});
  CHECK(three.all[0].problem().empty());
}

TEST_CASE("timekeeper: a node that starts with a wrong clock goes by the others") {
  Machines three({3600, 0, 0});
  CHECK(three.errors() == Seconds{0, 0, 0});
  three.world.net.cut(peer_nodes::host(1), peer_nodes::host(2));
  three.run(20'000);
  CHECK(three.errors() == Seconds{0, 0, 0});
  CHECK(three.all[0].problem() == "clock-wrong");
}

TEST_CASE("timekeeper: all follow a correction that reaches them one after the other") {
  Machines three({-500, -500, -500});
  for (Machine& machine : three.all) {
    machine.jump(500);
    three.run(10'000);
  }
  CHECK(three.errors() == Seconds{-500, -500, -500});
  three.run(kPatienceMs - 15'000);
  CHECK(three.errors() == Seconds{0, 0, 0});
  for (const Machine& machine : three.all) CHECK(machine.problem().empty());
}

TEST_CASE("timekeeper: two nodes that disagree both say so") {
  Machines two({0, 5});
  CHECK(two.errors() == Seconds{0, 5});
  CHECK(two.all[0].keeper->problems().at(0).text.starts_with(
      "the clock of this machine is 5.0 s behind that of node 2"));
  CHECK(two.all[1].problem() == "clocks-differ");
}

TEST_CASE("timekeeper: an answer that was long on its way says nothing") {
  Machines two({0, 0});
  Clock& clock = two.all[0].reactor.clock();
  const int64_t late_us = 2 * Timekeeper::kTolerance / 1us + 400'000;
  two.run(late_us / 1000);
  two.all[0].keeper->receive(2, {uptime(clock.boot()) / 1us - late_us, clock.wall_us() - late_us});
  CHECK(two.all[0].problem().empty());
}

}  // namespace holdfast::timekeeper_test
