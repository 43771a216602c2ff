// Host names that are looked up while everything else goes on.
#include "base/net/names.h"

#include <doctest/doctest.h>

#include <atomic>
#include <condition_variable>

#include "tests/support/worlds.h"

namespace holdfast::names_test {
namespace {

// A name server that answers when it is told to.
struct NameServer {
  std::mutex mutex;
  std::condition_variable changed;
  std::string answer;  // empty: it is silent
  std::atomic<int> asked = 0;

  void set(const std::string& to) {
    const std::lock_guard lock(mutex);
    answer = to;
    changed.notify_all();
  }
  Names::Found look_up() {
    ++asked;
    std::unique_lock lock(mutex);
    changed.wait(lock, [this] { return !answer.empty(); });
    return resolve(Address::tcp(answer, 7), false);
  }
};

}  // namespace

TEST_CASE("names: a silent name server holds up nobody, and the last address goes on") {
  RealWorld world;
  const auto server = std::make_shared<NameServer>();  // threads may outlive the test
  Names names(world.reactor, [server](const Address&) { return server->look_up(); });
  const Address name = Address::tcp("node.example", 7);
  std::string found;
  const auto note = [&](const Names::Found& addresses) {
    found = to_address(addresses.value()[0]).host;
    return false;
  };
  CHECK(names.find(name, note).empty());
  CHECK(names.find(name, note).empty());
  bool turned = false;
  world.reactor.run_after(10ms, [&] { turned = true; });
  REQUIRE(world.run_until([&] { return turned; }));
  CHECK(found.empty());
  server->set("127.0.0.1");
  REQUIRE(world.run_until([&] { return found == "127.0.0.1"; }));
  CHECK(server->asked == 1);

  server->set("");
  const auto last = names.find(name, [](const Names::Found&) { return false; });
  REQUIRE(last.size() == 1);
  CHECK(to_address(last[0]).host == "127.0.0.1");
  server->set("127.0.0.2");
  REQUIRE(world.run_until([&] { return server->asked == 2; }));
}

TEST_CASE("names: a caller that is still connecting hears of a new address" *
          doctest::test_suite("slow")) {
  RealWorld world;
  const auto server = std::make_shared<NameServer>();
  Names names(world.reactor, [server](const Address&) { return server->look_up(); });
  std::vector<std::string> heard;
  server->set("127.0.0.1");
  names.find(Address::tcp("node.example", 7), [&](const Names::Found& found) {
    heard.push_back(found.value().empty() ? "the same" : to_address(found.value()[0]).host);
    if (heard.size() == 2) server->set("127.0.0.2");
    return heard.size() < 3;
  });
  REQUIRE(world.run_until([&] { return heard.size() == 3; }));
  CHECK(heard == std::vector<std::string>{"127.0.0.1", "the same", "127.0.0.2"});
}

}  // namespace holdfast::names_test
