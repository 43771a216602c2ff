// What a dashboard shows of a cluster, as a coordinator knows it, and of a single server.
#include "node/dashboard/known_status.h"

#include <doctest/doctest.h>

#include <map>
#include <string>

#include "tests/support/command_fixture.h"
#include "tests/support/idle_coordinator.h"

namespace holdfast::known_status_test {
namespace {

struct Coordinator final : IdleCoordinator {
  std::vector<Decision> history(size_t) const override { return {{7, "node 12 is up", 1000}}; }
  const NodeReport* report(NodeId node) const override {
    const auto found = reports.find(node);
    return found == reports.end() ? nullptr : &found->second;
  }
  int64_t silent_ms(NodeId) const override { return 20; }

  std::map<NodeId, NodeReport> reports;
};

struct Fixture {
  Fixture() {
    Options& options = server.options();
    options.mode = Mode::kCoordinator;
    options.cluster_node = 1;
    options.cluster_replicas = 2;
    options.cluster_coordinators = {{1, "h1", 7501, 7401}, {2, "h2", 7502, 7402}};
    const Member first{11, 0x51}, second{12, 0x52};
    coordinator.known.revision = 7;
    coordinator.known.nodes = {{11, 0x51, "h:111", "h:11", NodeState::kUp},
                               {12, 0x52, "h:112", "h:12", NodeState::kDown}};
    ClusterShard& shard = coordinator.known.shards.emplace_back();
    shard.id = 1;
    shard.slots = {{0, kSlotCount - 1}};
    shard.record.active = {3, ViewPhase::kActive, first, {first, second}, 2};
    coordinator.reports[11] = report("h:111", 900);
    coordinator.reports[12] = report("h:112", 850);
    coordinator.reports[21] = {7, "", "h:21", {}, {}};  // a gateway
    server.server().set_admin(&coordinator);
  }
  static NodeReport report(const char* address, Seq last) {
    NodeReport report{7, address, "", {}, {}};
    report.replicas.push_back({1, Role::kBackup, 3, last, last});
    report.zone = "a";
    return report;
  }
  void hear(NodeId node, std::vector<std::string> problems) {
    Figures figures;
    figures.shards = {{1, 900, 41}};
    figures.problems = std::move(problems);
    figures.slow = {{int64_t{node} * 1000, 5, "get k"}};
    exchange.receive(node, figures);
  }
  ClusterStatus status() { return known_status(server.server(), exchange); }

  CommandFixture server;
  Coordinator coordinator;
  FiguresExchange exchange{server.reactor(), 1, {[] { return Figures(); }, [] { return nullptr; }}};
};

}  // namespace

TEST_CASE("known status: a cluster, before and after its nodes have told figures") {
  Fixture f;
  ClusterStatus status = f.status();
  CHECK(status.more->kind == "cluster");
  CHECK(status.revision == 7);
  REQUIRE(status.nodes.size() == 2);
  CHECK(status.nodes[0].primaries == 1);
  CHECK(status.nodes[1].state == "down");
  CHECK(status.nodes[1].zone == "a");
  CHECK(!status.nodes[1].figures);
  REQUIRE(status.shards.size() == 1);
  CHECK(status.shards[0].keys == -1);
  CHECK(status.shards[0].copies[1].behind == 50);
  CHECK(status.more->coordinators.size() == 2);
  CHECK(status.more->coordinators[1].state == "down");
  CHECK(status.more->gateways.empty());
  CHECK(status.problems.empty());

  f.hear(11, {"the device is full"});
  f.hear(21, {"the device is full"});
  f.hear(21, {"no node is reached", "no node is reached"});
  status = f.status();
  CHECK(status.shards[0].keys == 41);
  REQUIRE(status.more->gateways.size() == 1);
  CHECK(status.more->gateways[0].address == "h:21");
  REQUIRE(status.problems.size() == 2);
  CHECK(status.problems[0].text == "node 11: the device is full");
  CHECK(status.problems[1].text == "gateway 21: no node is reached");
  CHECK(status.more->slow.front().first == 21);  // the newest
  CHECK(status.more->decisions.size() == 1);
}

TEST_CASE("known status: a single server") {
  CommandFixture server;
  FiguresExchange exchange{server.reactor(), 0, {[] { return Figures(); }, [] { return nullptr; }}};
  const ClusterStatus status = known_status(server.server(), exchange);
  CHECK(status.more->kind == "server");
  REQUIRE(status.nodes.size() == 1);
  CHECK(status.nodes[0].state == "up");
  CHECK(!status.nodes[0].address.empty());
  REQUIRE(status.shards.size() == 1);
  CHECK(status.shards[0].phase == "active");
  CHECK(status.shards[0].primary == 0);
  CHECK(status.problems.empty());
}

}  // namespace holdfast::known_status_test
