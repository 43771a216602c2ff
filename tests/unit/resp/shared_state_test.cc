// The users and settings that all nodes share: their bytes, and how they meet a node's own.
#include "resp/shared_state.h"

#include <doctest/doctest.h>

#include "resp/acl/acl.h"
#include "server/all_commands.h"

namespace holdfast::shared_state_test {

TEST_CASE("shared state: the bytes are pinned, and only whole ones are read") {
  const SharedState state{300, "key", {{"app", "on"}, {"gone", ""}}, {{"memory.limit", "1gb"}}};
  using namespace std::string_literals;
  const std::string bytes = state.encode();
  CHECK(bytes == "\1\254\2\3key\2\3app\2on\4gone\0\1\14memory.limit\3"s + "1gb");
  CHECK(SharedState::decode(bytes) == state);
  for (size_t size = 0; size < bytes.size(); ++size) {
    CHECK(!SharedState::decode(bytes.substr(0, size)));
  }
  CHECK(!SharedState::decode(bytes + "x"));
}

TEST_CASE("shared state: only settings that have changed are applied") {
  Options options;
  const SharedState::Entries first{{"memory.policy", "allkeys-lru"}, {"slowlog.max_len", "5"}};
  CHECK(apply_settings({}, first, options).size() == 2);
  options.slowlog_max_len = 7;  // as if it was set at this node alone
  SharedState::Entries second = first;
  second["memory.policy"] = "volatile-ttl";
  second["of.a.later.version"] = "1";
  second["resp.port"] = "1";
  CHECK(apply_settings(first, second, options) == std::vector{find_option("memory.policy")});
  CHECK(options.memory_policy == EvictionPolicy::kVolatileTtl);
  CHECK(options.slowlog_max_len == 7);
  CHECK(options.resp_port == Options().resp_port);
}

TEST_CASE("shared state: the processes of one server divide the memory limit") {
  Options options;
  options.mode = Mode::kStorage;
  options.machine_processes = 4;
  apply_settings({}, {{"memory.limit", "1gb"}}, options);
  CHECK(options.memory_limit == 256 << 20);
}

TEST_CASE("shared state: a user comes back from its rules, and wins over a file") {
  Acl acl(all_commands());
  const std::string_view rules[] = {"on", ">pw",    "~a*",   "%R~b",
                                    "&c", "+@read", "-keys", "(~d +set)"};
  REQUIRE(acl.set_user("app", rules).empty());
  const std::string described = acl.find("app")->describe();

  Acl other(all_commands());
  other.set_all_channels_by_default(true);
  other.put("app", described);
  CHECK(other.find("app")->describe() == described);
  REQUIRE(other
              .load("user app off\nuser gone on\nuser own on\n", "file", [](AclUser&) {},
                    Acl::no_one_minds, {{"app", described}, {"gone", ""}})
              .empty());
  CHECK(other.authenticate("app", "pw") != nullptr);
  CHECK(other.find("gone") == nullptr);
  CHECK(other.find("own") != nullptr);

  other.put("app", "on nopass +@all -of_a_later_version");
  CHECK(other.authenticate("app", "") == nullptr);
}

}  // namespace holdfast::shared_state_test
