// VIEW, as a storage node answers it: from the map that it knows, at once or when that changes.
#include <doctest/doctest.h>

#include "tests/support/cluster_fixture.h"
#include "tests/support/idle_coordinator.h"

namespace holdfast::cluster_views_test {

namespace {

// A node of a cluster whose map the test changes.
struct MapFixture {
  MapFixture() {
    map.revision = 5;
    ClusterShard shard;
    shard.id = 1;
    shard.record.active.epoch = 3;
    map.shards.push_back(shard);
  }
  ServerHooks hooks() {
    ServerHooks hooks;
    hooks.cluster_map = [this] { return &map; };
    return hooks;
  }
  ClusterMap map;
  ClusterFixture f{1, hooks()};
};

// It leads until the test says otherwise.
struct Coordinator final : IdleCoordinator {
  bool leads() const override { return leading; }
  bool leading = true;
};

constexpr const char* kRevision6 = "*6\r\n$8\r\nrevision\r\n:6\r\n$5\r\nviews\r\n*1\r\n";

}  // namespace

TEST_CASE("view watch: an older revision is answered at once, this one when it has changed") {
  MapFixture m;
  CHECK(m.f.run({"VIEW", "WATCH", "4"}).starts_with("*6\r\n$8\r\nrevision\r\n:5\r\n"));
  const auto known = m.f.connect();
  const auto newest = m.f.connect();
  const auto ahead = m.f.connect();
  known->send({"VIEW", "WATCH", "5"});
  newest->send({"VIEW", "WATCH"});
  ahead->send({"VIEW", "WATCH", "6"});
  CHECK(known->received().empty());
  CHECK(std::ranges::count_if(m.f.server().sessions(), &Session::shown_as_blocked) == 3);
  m.map.revision = 6;
  m.f.advance_ms(200);
  CHECK(known->received().starts_with(kRevision6));
  CHECK(newest->received().starts_with(kRevision6));
  CHECK(ahead->received().empty());
  CHECK(known->run({"PING"}) == "+PONG\r\n");
  CHECK(std::ranges::count_if(m.f.server().sessions(), &Session::shown_as_blocked) == 1);
}

TEST_CASE("view watch: it ends with its time, with CLIENT UNBLOCK, with its client") {
  MapFixture m;
  const auto timed = m.f.connect();
  timed->send({"VIEW", "WATCH", "5", "50"});
  CHECK(timed->received(20).empty());
  CHECK(timed->received(40) == "*-1\r\n");
  const std::string id = timed->run({"CLIENT", "ID"});
  timed->send({"VIEW", "WATCH", "5"});
  CHECK(timed->received().empty());
  CHECK(m.f.run({"CLIENT", "UNBLOCK", id.substr(1, id.size() - 3)}) == ":1\r\n");
  CHECK(timed->received() == "*-1\r\n");
  // What it waits for after that is another thing.
  timed->send({"WAIT", "1", "0"});
  m.map.revision = 6;
  m.f.advance_ms(200);
  CHECK(timed->received().empty());
  {
    const auto gone = m.f.connect();
    gone->send({"VIEW", "WATCH", "6"});
    CHECK(gone->received().empty());
  }
  m.map.revision = 7;
  m.f.advance_ms(200);
  CHECK(m.f.run({"PING"}) == "+PONG\r\n");
}

TEST_CASE("view watch: a coordinator that leads no more lets its watchers go") {
  Coordinator coordinator;
  ServerHooks hooks;
  hooks.admin = &coordinator;
  ClusterFixture f(1, hooks);
  const auto watcher = f.connect();
  watcher->send({"VIEW", "WATCH"});
  CHECK(watcher->received().empty());
  coordinator.leading = false;
  f.advance_ms(200);
  CHECK(watcher->received() == "-CLUSTERDOWN This coordinator does not lead any more\r\n");
  CHECK(watcher->run({"VIEW", "LIST"}) == "-CLUSTERDOWN The coordinators have no leader\r\n");
}

TEST_CASE("view: what is wrong with the arguments, and who changes views") {
  MapFixture m;
  CHECK(m.f.run({"VIEW", "WATCH", "x"})[0] == '-');
  CHECK(m.f.run({"VIEW", "WATCH", "-1"})[0] == '-');
  CHECK(m.f.run({"VIEW", "WATCH", "1", "-1"}) == "-ERR timeout is negative\r\n");
  CHECK(m.f.run({"VIEW", "WATCH", "1", "1", "1"}) == "-ERR syntax error\r\n");
  CHECK(m.f.run({"VIEW", "CAS", "1", "3", "12"}) ==
        "-ERR only coordinators do this; see cluster.coordinators\r\n");
  CHECK(m.f.run({"VIEW", "GET", "2"}) == "-ERR no such shard\r\n");
  m.f.run({"MULTI"});
  CHECK(m.f.run({"VIEW", "WATCH"}) == "-ERR Command not allowed inside a transaction\r\n");
}

}  // namespace holdfast::cluster_views_test
