// The lrm policies evict the keys that have gone longest without a change.
#include <doctest/doctest.h>

#include <string>

#include "tests/support/command_fixture.h"

namespace holdfast::eviction_by_change_test {

TEST_CASE("eviction: by an lrm policy a write keeps a key, and a read does not") {
  constexpr int kKeys = 300;
  constexpr uint64_t kLimit = 1 << 16;
  for (const std::string policy : {"allkeys-lrm", "volatile-lrm"}) {
    CAPTURE(policy);
    uint64_t used = 0;
    ServerHooks hooks;
    hooks.memory_used = [&used] { return used; };
    CommandFixture f([](Options& options) { options.memory_limit = kLimit; }, nullptr, 1, hooks);
    REQUIRE(f.run({"CONFIG", "SET", "maxmemory-policy", policy}) == "+OK\r\n");
    const auto evict = [&](uint64_t keys) {
      const uint64_t wanted = f.server().stats().evicted_keys + keys;
      used = kLimit + 1;
      REQUIRE(
          f.reactor().run_until([&] { return f.server().stats().evicted_keys >= wanted; }, 9000));
      used = 0;
      f.advance_ms(10);
    };
    const std::string value(1000, 'v');
    for (int i = 0; i < kKeys; ++i) f.run({"SET", std::to_string(i), value, "EX", "1000"});
    evict(1);  // The first sweep finds that all keys are new.
    f.advance_ms(2000);
    for (int i = 0; i < kKeys; i += 3) {
      f.run({"SET", std::to_string(i), value, "EX", "1000"});
      f.run({"GET", std::to_string(i + 1)});
    }
    CHECK(f.run({"OBJECT", "IDLETIME", "1"}) != ":0\r\n");
    evict(kKeys / 3);
    int written = 0, read = 0;
    for (int i = 0; i < kKeys; i += 3) {
      if (f.run({"EXISTS", std::to_string(i)}) == ":1\r\n") ++written;
      if (f.run({"EXISTS", std::to_string(i + 1)}) == ":1\r\n") ++read;
    }
    CHECK(written == kKeys / 3);
    CHECK(read < kKeys / 4);
  }
}

}  // namespace holdfast::eviction_by_change_test
