// Updates of a value: they are small, and change only the version that they were made from.
#include "store/difference.h"

#include <doctest/doctest.h>

namespace holdfast::difference_test {

std::string users(int count) {
  std::string all = std::to_string(count);
  for (int n = 0; n < count; ++n) all += " user" + std::to_string(n) + std::string(100, '*');
  return all + " and the settings";
}

TEST_CASE("difference: an update has what has changed, and fits only its base") {
  const std::string update = update_from(users(900), users(901));
  CHECK(update.size() < 200);
  CHECK(with_update(users(900), update) == users(901));
  CHECK(!with_update(users(901), update));
  CHECK(!with_update("", update));
  for (size_t size = 0; size < update.size(); ++size) {
    const auto torn = with_update(users(900), update.substr(0, size));
    CHECK((!torn || torn == users(901)));
  }
}

TEST_CASE("difference: the bytes of an update are pinned") {
  using namespace std::string_literals;
  CHECK(update_from("", "123456789") == "\2\0\0\0\0\x83\x92\x06\xe3\t123456789\0\0"s);
}

}  // namespace holdfast::difference_test
