// What a node reports of its slots to the balancer.
#include "server/metrics/slot_stats.h"

#include <doctest/doctest.h>

#include "tests/support/cluster_fixture.h"

namespace holdfast::slot_stats_test {

TEST_CASE("slot stats: a slot that was filled behind the census is not reported as light") {
  ClusterFixture f(1);
  const SlotStats& stats = f.server().executor().slot_stats();
  const auto fill = [&f](const std::string& tag, int keys) {
    std::vector<std::string> command = {"MSET"};
    for (int i = 0; i < keys; ++i) {
      command.insert(command.end(), {tag + std::to_string(1000 + i), "a value"});
    }
    REQUIRE(f.run(command) == "+OK\r\n");
  };
  fill("{a}", 2000);
  f.advance_ms(2500);
  CHECK(stats.weights().shards.at(0).has_bytes);
  fill("{b}", 300);
  CHECK(!stats.weights().shards.at(0).has_bytes);
  f.advance_ms(2500);
  CHECK(stats.weights().shards.at(0).has_bytes);
  CHECK(stats.bytes(slot_of("b")) == 300 * (SlotWeight::kBytesPerKey + 7 + 7));
}

}  // namespace holdfast::slot_stats_test
