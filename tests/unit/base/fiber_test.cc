// That a fiber keeps its stack and its exceptions to itself.
#include "base/fiber.h"

#include <doctest/doctest.h>

#include <stdexcept>
#include <string>

namespace holdfast {

TEST_CASE("fiber: two take turns, and each catches its own exceptions") {
  std::string order;
  const auto body = [&order](Fiber& own, char name) {
    try {
      order += name;
      own.suspend();
      throw name;
    } catch (const char thrown) {
      order += thrown;
    }
  };
  Fiber a([&] { body(a, 'a'); }), b([&] { body(b, 'b'); });
  a.resume();
  b.resume();
  CHECK(a.is_suspended());
  a.resume();
  b.resume();
  CHECK(order == "abab");
  CHECK(!b.is_suspended());
}

TEST_CASE("fiber: what its body throws reaches whoever has resumed it") {
  Fiber fiber([&fiber] {
    fiber.suspend();
    throw std::runtime_error("thrown");
  });
  fiber.resume();
  CHECK_THROWS_AS(fiber.resume(), std::runtime_error);
  CHECK(!fiber.is_suspended());
}

}  // namespace holdfast
