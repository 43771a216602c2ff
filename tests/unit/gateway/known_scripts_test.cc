// Which texts of scripts a gateway keeps.
#include "gateway/known_scripts.h"

#include <doctest/doctest.h>

#include "base/sha.h"

namespace holdfast::known_scripts_test {

TEST_CASE("known scripts: a text is found by its hash in either case, until a flush") {
  KnownScripts scripts;
  const uint64_t serial = scripts.add("return 1")->serial;
  CHECK(scripts.add("return 1")->serial == serial);
  CHECK(scripts.find("E0E1F9FABFC9D4800C877A703B823AC0578FF8DB")->text == "return 1");
  scripts.clear();
  CHECK(scripts.find("e0e1f9fabfc9d4800c877a703b823ac0578ff8db") == nullptr);
  CHECK(scripts.add("return 1")->serial != serial);  // so that each connection loads it again
}

TEST_CASE("known scripts: a gateway that starts gets the newest named ones") {
  KnownScripts scripts(16 * 600);
  for (const char* text : {"old", "a", "unnamed", "b"}) scripts.add(text)->named = *text != 'u';
  CHECK(scripts.to_hand_on() == std::vector<std::string_view>{"a", "b"});
}

TEST_CASE("known scripts: texts that were never named go first") {
  KnownScripts scripts(10'000);
  const auto text = [](int number) { return std::string(1000, ' ') + std::to_string(number); };
  const auto has = [&](int number) { return scripts.find(to_hex(sha1(text(number)))) != nullptr; };
  scripts.add(text(0))->named = true;
  for (int number = 1; number < 100; ++number) {
    scripts.add(text(number));
    CHECK(scripts.trim().empty());
  }
  CHECK((has(0) && !has(1) && has(99)));
  for (int number = 100; number < 110; ++number) scripts.add(text(number))->named = true;
  CHECK(scripts.trim().contains(1));
  CHECK((!has(0) && !has(99) && has(109)));
}

}  // namespace holdfast::known_scripts_test
