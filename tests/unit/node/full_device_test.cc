// Who leads while devices are full.
#include "node/cluster/full_device.h"

#include <doctest/doctest.h>

#include "tests/support/scripted_engine.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast::full_device_test {

TEST_CASE("full device: a server may take its time to load what is there") {
  SimReactor reactor;
  ScriptedEngine engine;
  engine.set_out_of_space(true);
  Keyspace keyspace(1);
  Shard shard(reactor, engine, keyspace, ShardOptions{.single = true});
  REQUIRE(shard.replica() == nullptr);
  int looks = 0;
  const auto shards = [&] {
    ++looks;
    return std::vector<Shard*>{&shard};
  };
  hand_over_when_full(reactor, shards, std::make_shared<bool>(true));
  reactor.run_for(10'000);
  CHECK(looks > 2);
}

}  // namespace holdfast::full_device_test
