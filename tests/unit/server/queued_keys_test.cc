// Which keys an operator is told of, and for how long.
#include "server/cross_shard/queued_keys.h"

#include <doctest/doctest.h>

#include <string>

namespace holdfast {

TEST_CASE("queued keys: frequent ones are named among many rare ones, and only for a while") {
  QueuedKeys keys;
  for (int i = 0; i < 10'000; ++i) keys.count("job:" + std::to_string(i), MonoTime(1s));
  CHECK(keys.note(MonoTime(1s)).empty());
  for (int i = 0; i < 1000; ++i) {
    keys.count("other:" + std::to_string(i), MonoTime(1s));
    keys.count("wait", MonoTime(1s));
    if (i % 2 == 0) keys.count("events", MonoTime(1s));
  }
  CHECK(keys.note(MonoTime(15s)).find(R"(queue for "wait", "events": )") != std::string::npos);
  CHECK(keys.note(MonoTime(25s)).empty());
}

}  // namespace holdfast
