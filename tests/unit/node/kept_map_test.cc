// The cluster map in a node's data.dir: the newest whole one counts.
#include "node/cluster/kept_map.h"

#include <doctest/doctest.h>

#include "tests/support/sim/sim_disk.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast::kept_map_test {
namespace {

struct Kept {
  Kept() { REQUIRE(disk.make_directory("d").ok()); }
  std::unique_ptr<KeptMap> open(uint64_t cluster = 7) {
    auto map = KeptMap::open(reactor, disk, "d", cluster);
    REQUIRE(map.ok());
    return std::move(map.value());
  }
  void keep(uint64_t revision, const std::string& text) {
    const auto map = open();
    map->keep(revision, std::make_shared<const std::string>(text));
    reactor.run_for(100);
  }

  SimReactor reactor;
  SimDisk disk{1};
};

}  // namespace

TEST_CASE("kept map: the newest one is found, whatever its size, and none of another cluster") {
  Kept kept;
  CHECK(kept.open()->found_revision() == 0);
  kept.keep(3, "three");
  kept.keep(4, std::string(100'000, '4'));
  CHECK(kept.open()->found_revision() == 4);
  CHECK(kept.open()->found() == std::string(100'000, '4'));
  CHECK(kept.open(8)->found().empty());
  kept.keep(5, "");
  CHECK(kept.open()->found_revision() == 5);
}

TEST_CASE("kept map: one that was not written whole leaves the one before") {
  Kept kept;
  kept.keep(3, "three");
  kept.keep(4, "four");
  auto file = kept.disk.open("d/cluster.map", {});
  REQUIRE(file.ok());
  for (const uint64_t at : {0, 4, 20, 30}) {
    for (const uint64_t place : {uint64_t{0}, uint64_t{16} << 20}) {
      std::string head(40, '\0');
      REQUIRE(file.value()->read_at(place, head).ok());
      if (head.find("four") == std::string::npos) continue;
      const std::string damaged(1, static_cast<char>(head[at] ^ 1));
      REQUIRE(file.value()->write_at(place + at, damaged).ok());
      CHECK(kept.open()->found() == "three");
      REQUIRE(file.value()->write_at(place + at, head.substr(at, 1)).ok());
      CHECK(kept.open()->found() == "four");
    }
  }
}

TEST_CASE("kept map: a write waits for room, and a failed flush is told") {
  Kept kept;
  const auto map = kept.open();
  int failures = 0;
  map->on_failure = [&failures](const Status&) { ++failures; };
  kept.disk.leave_room(0);
  map->keep(3, std::make_shared<const std::string>("three"));
  kept.reactor.run_for(5000);
  CHECK_FALSE(map->has(3));
  kept.disk.leave_room(1 << 30);
  kept.reactor.run_for(2000);
  CHECK(map->has(3));
  CHECK(failures == 0);

  kept.disk.fail_sync(1);
  map->keep(4, std::make_shared<const std::string>("four"));
  kept.reactor.run_for(5000);
  CHECK_FALSE(map->has(4));
  CHECK(failures == 1);
}

}  // namespace holdfast::kept_map_test
