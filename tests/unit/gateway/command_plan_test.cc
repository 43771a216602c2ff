// Every command of the table has its way through a gateway.
#include "gateway/command_plan.h"
#include "server/all_commands.h"

#include <doctest/doctest.h>

#include <algorithm>

namespace holdfast::command_plan_test {

TEST_CASE("command plans: every command of the table is routed, or refused on purpose") {
  const CommandTable& commands = all_commands();
  const CommandPlans plans(commands);
  // Containers are decided by their subcommands.
  const std::vector<std::string_view> refused = {
      "debug", "asking", "failover", "replicaof", "await",  "slaveof", "replconf",
      "sync",  "psync",  "epoch",    "tag",       "within", "before"};
  for (const auto& command : commands.commands()) {
    if (!command->subcommands.empty()) continue;
    const bool expected =
        std::find(refused.begin(), refused.end(), command->full_name) != refused.end();
    INFO(command->full_name);
    CHECK((plans.of(*command).route == CommandRoute::kRefused) == expected);
  }
  const auto route = [&](std::string_view name) {
    const Command* command = commands.find_full(name);
    REQUIRE(command != nullptr);
    return plans.of(*command).route;
  };
  CHECK(route("get") == CommandRoute::kOneKey);
  CHECK(route("sunion") == CommandRoute::kKeys);
  CHECK(route("eval") == CommandRoute::kKeys);
  CHECK(route("mget") == CommandRoute::kSplit);
  CHECK(route("msetex") == CommandRoute::kKeys);  // all of them or none
  CHECK(route("delex") == CommandRoute::kOneKey);
  CHECK(route("delifeq") == CommandRoute::kOneKey);
  CHECK(route("increx") == CommandRoute::kOneKey);
  CHECK(route("object|encoding") == CommandRoute::kOneKey);
  CHECK(route("xinfo|stream") == CommandRoute::kOneKey);
  CHECK(route("memory|usage") == CommandRoute::kOneKey);
  CHECK(route("debug") == CommandRoute::kRefused);
  CHECK(route("config|set") == CommandRoute::kHere);
  CHECK(route("client|id") == CommandRoute::kHere);
  CHECK(route("gateway|join") == CommandRoute::kRefused);
  CHECK(route("gateway|meet") == CommandRoute::kHere);
  CHECK(route("gateway|accept") == CommandRoute::kHere);
  CHECK(plans.of(*commands.find("set")).writes);
  CHECK_FALSE(plans.of(*commands.find("get")).writes);
  CHECK_FALSE(plans.of(*commands.find("digest")).writes);
  CHECK(plans.of(*commands.find("blpop")).waits);
}

}  // namespace holdfast::command_plan_test
