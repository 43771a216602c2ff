// Which keys an operator is told of, and for how long.
#include "server/cross_shard/queued_keys.h"

#include <doctest/doctest.h>

#include <string>

namespace holdfast {

TEST_CASE("queued keys: frequent ones are named among many rare ones, and only for a while") {
  QueuedKeys keys;
  for (int i = 0; i < 10'000; ++i) keys.count("job:" + std::to_string(i), kNsPerSecond);
  CHECK(keys.note(kNsPerSecond).empty());
  for (int i = 0; i < 1000; ++i) {
    keys.count("other:" + std::to_string(i), kNsPerSecond);
    keys.count("wait", kNsPerSecond);
    if (i % 2 == 0) keys.count("events", kNsPerSecond);
  }
  CHECK(keys.note(15 * kNsPerSecond).find(R"(queue for "wait", "events": )") != std::string::npos);
  CHECK(keys.note(25 * kNsPerSecond).empty());
}

}  // namespace holdfast
