// The verdict: what may fail, and which problems have one cause.
#include "node/dashboard/verdict.h"

#include <doctest/doctest.h>

#include <string>

namespace holdfast::verdict_test {

constexpr auto kAll = StatusVerdict::Service::kAll;

// Machine hN has storage node 1N and coordinator N. One shard has a copy on each.
ClusterStatus cluster_of(int64_t machines, int64_t coordinators) {
  ClusterStatus all;
  all.more.emplace().kind = "cluster";
  all.shards = {{1, "0-16383", "active", 1, 12, machines / 2 + 1, {}}};
  for (int64_t n = 1; n <= machines; ++n) {
    const std::string host = "h" + std::to_string(n);
    all.nodes.push_back({10 + n, "up", host + ":6380"});
    all.shards[0].copies.push_back({10 + n});
    if (n <= coordinators) all.more->coordinators.push_back({n, "follows", host + ":7401"});
  }
  return all;
}

void report(ClusterStatus* all, int64_t node, const std::string& name, const std::string& text) {
  add_problem(&all->problems, {name, text});
  all->reporters.emplace(text, node);
}

TEST_CASE("verdict: the weakest quorum says how many machines may fail") {
  CHECK(judge(cluster_of(5, 5), {}).spare_machines == 2);
  CHECK(judge(cluster_of(5, 3), {}).spare_machines == 1);
  CHECK(judge(cluster_of(4, 4), {}).spare_machines == 1);
  CHECK(judge(cluster_of(3, 3), {}).causes.empty());
  const StatusVerdict two = judge(cluster_of(3, 2), {});
  CHECK(two.can_lose == "no machine: the cluster needs 2 of its 2 coordinators, and has 2");
  REQUIRE(two.causes.size() == 1);
  CHECK(two.causes[0].is_notice);
}

TEST_CASE("verdict: containers with one boot ID are one machine") {
  ClusterStatus all = cluster_of(3, 3);
  for (NodeStatus& node : all.nodes) node.boot_id = node.address;
  CHECK(judge(all, {}).spare_machines == 1);
  for (NodeStatus& node : all.nodes) node.boot_id = "one kernel";
  CHECK(judge(all, {}).can_lose ==
        "no machine: shard 1 needs 2 of its 3 copies, and has 3 on 1 machine");
}

TEST_CASE("verdict: copies on one machine fail together, and one that lags does not count") {
  ClusterStatus all = cluster_of(3, 3);
  all.nodes[1].address = "h1:6381";
  CHECK(judge(all, {}).spare_machines == 0);
  all = cluster_of(3, 3);
  report(&all, 1, "shard 1: the copy on node 13", "it is still catching up");
  CHECK(judge(all, {}).spare_machines == 0);
  CHECK(judge(all, {}).service == kAll);
}

TEST_CASE("verdict: a dead machine is one cause, and hides no other") {
  ClusterStatus all = cluster_of(3, 3);
  all.nodes[0].state = all.more->coordinators[0].state = "down";
  report(&all, 2, "node 11", "node 11 is down");
  report(&all, 2, "member node 1", "node 1 is not reached");
  report(&all, 1, "silent", "coordinator 1 is silent");
  report(&all, 13, "certificate", "the certificate ends");
  const StatusVerdict verdict = judge(all, {.from_init = true});
  CHECK(verdict.service == kAll);
  REQUIRE(verdict.causes.size() == 2);
  CHECK(verdict.causes[0].reports.size() == 3);
  CHECK(verdict.causes[0].steps.front().command ==
        "ssh -t h1 sudo systemctl restart holdfast@c1 holdfast@s1");
  CHECK(verdict.causes[0].steps.back().command == "holdfast replace h1 NEW --host h2");
  CHECK(verdict.causes[1].steps.front().command == "holdfast init renew");
  CHECK(judge(all, {}).causes[0].steps.empty());
}

TEST_CASE("verdict: without a majority, nothing is restarted or replaced") {
  ClusterStatus all = cluster_of(3, 3);
  all.nodes[0].state = all.nodes[2].state = "down";
  report(&all, 2, "shard 1: lost", "shard 1 cannot go on");
  const StatusVerdict verdict = judge(all, {.from_init = true});
  CHECK(verdict.service == StatusVerdict::Service::kNone);
  REQUIRE(verdict.causes.size() == 2);
  CHECK(verdict.causes[1].steps.size() == 2);
  CHECK(verdict.causes[1].steps[0].command == "ssh -t h3 sudo systemctl start holdfast@s3");
}

TEST_CASE("verdict: a full disk is one cause, and stops writes only at the primary") {
  ClusterStatus all = cluster_of(3, 3);
  report(&all, 1, "shard 1: the copy on node 13", "the copy cannot be written");
  report(&all, 13, "device-full", "node 13: the device is full");
  report(&all, 3, "device-full", "coordinator 3: the device is full");
  CHECK(judge(all, {}).causes.size() == 1);
  CHECK(judge(all, {}).service == kAll);
  all.shards[0].primary = 13;
  CHECK(judge(all, {}).service == StatusVerdict::Service::kPart);
}

TEST_CASE("verdict: full memory on all nodes is one cause, with one command that lasts") {
  ClusterStatus all = cluster_of(3, 3);
  for (ClusterStatus::Node& node : all.nodes) {
    node.memory_limit = 100 << 20;
    report(&all, node.id, "memory", "memory.limit is reached and nothing can be freed");
  }
  const StatusVerdict verdict = judge(all, {});
  REQUIRE(verdict.causes.size() == 1);
  REQUIRE(verdict.causes[0].steps.size() == 1);
  CHECK(verdict.causes[0].steps[0].command ==
        "holdfast cli --host h2 --port 6380 share config set memory.limit 151mb");
}

TEST_CASE("verdict: disks that are not mounted are one cause, with a step for each machine") {
  ClusterStatus all = cluster_of(3, 3);
  report(&all, 1, "no-primary", "this node has no data");
  report(&all, 1, "unfounded", "all nodes that have started are empty");
  const StatusVerdict verdict = judge(all, {.from_init = true});
  REQUIRE(verdict.causes.size() == 1);
  REQUIRE(verdict.causes[0].steps.size() == 3);
  CHECK(verdict.causes[0].steps[2].command ==
        "ssh -t h3 sudo systemctl restart holdfast@c3 holdfast@s3");
}

TEST_CASE("verdict: a name stays one word in a command") {
  ClusterStatus all = cluster_of(3, 3);
  all.notices = {{"import-1;x", "it has stopped"}};
  CHECK(judge(all, {.from_init = true}).causes[0].steps[0].command ==
        R"(ssh -t h1 'sudo holdfast dismiss --host h1 --port 6380 '\''import-1;x'\''')");
}

}  // namespace holdfast::verdict_test
