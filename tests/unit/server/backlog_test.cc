// RENAME and SORT of a list whose pages are on the device.
#include <doctest/doctest.h>

#include "base/held_memory.h"
#include "tests/support/disk_server.h"

namespace holdfast::backlog_test {
namespace {

constexpr int kJobs = 1000;
constexpr char kOk[] = "+OK\r\n";

std::string job(int number) { return std::to_string(10'000 + number) + std::string(100, 'j'); }
std::string bulk(const std::string& text) {
  return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
}

struct Backlog : DiskServer {
  Backlog() {
    CollectionLimits limits;
    limits.large_bytes = limits.part_bytes = 1024;
    limits.list_max_listpack_size = 8;
    keyspace().set_limits(limits);
    std::vector<std::string> push = {"RPUSH", "q"};
    for (int i = 0; i < kJobs; ++i) push.push_back(job(i));
    run(push);
    cool();
    REQUIRE(keyspace().parts().cold_count() > 100);
  }
  void cool() {
    save();
    shard().cold_values().cool(UINT64_MAX, 1'000'000);
  }
  // Whether the command has logged the list's elements.
  bool copies(const std::vector<std::string>& words) {
    const uint64_t logged = shard().engine().stats().appended_bytes;
    REQUIRE(run(words)[0] != '-');
    return shard().engine().stats().appended_bytes - logged > kJobs;
  }
};

}  // namespace

TEST_CASE("backlog: RENAME reads no page, and tells those who watch or wait") {
  Backlog backlog;
  const auto old_watcher = backlog.connect(), new_watcher = backlog.connect();
  const auto popper = backlog.connect();
  new_watcher->run({"WATCH", "r"});
  backlog.run({"PEXPIREAT", "q", "4000000000000"});
  backlog.run({"SET", "s", "taken"});
  old_watcher->run({"WATCH", "q"});
  const uint64_t reads = backlog.disk().reads();
  CHECK(backlog.run({"RENAMENX", "q", "s"}) == ":0\r\n");
  CHECK_FALSE(backlog.copies({"RENAMENX", "q", "r"}));
  CHECK_FALSE(backlog.copies({"RENAME", "r", "s"}));
  CHECK(backlog.disk().reads() == reads);
  CHECK(backlog.run({"EXISTS", "q", "r"}) == ":0\r\n");
  CHECK(backlog.run({"PEXPIRETIME", "s"}) == ":4000000000000\r\n");
  for (TestClient* watcher : {old_watcher.get(), new_watcher.get()}) {
    watcher->run({"MULTI"});
    CHECK(watcher->run({"EXEC"}) == "*-1\r\n");
  }
  popper->send({"BLPOP", "t", "0"});
  CHECK(popper->received().empty());
  CHECK_FALSE(backlog.copies({"RENAME", "s", "t"}));
  CHECK(popper->received(100) == "*2\r\n" + bulk("t") + bulk(job(0)));
}

TEST_CASE("backlog: a RENAME is undone with what came before and after it") {
  Backlog backlog;
  backlog.run({"SET", "r", "old"});
  for (const std::vector<std::string>& words :
       std::vector<std::vector<std::string>>{{"MULTI"},
                                             {"ATOMIC"},
                                             {"LPOP", "q"},
                                             {"RENAME", "q", "r"},
                                             {"RPOP", "r", "20"},
                                             {"SET", "q", "new"},
                                             {"RENAME", "r", "s"},
                                             {"DEL", "s"},
                                             {"INCR", "q"}}) {
    backlog.run(words);
  }
  CHECK(backlog.run({"EXEC"})[0] == '-');
  CHECK(backlog.run({"GET", "r"}) == bulk("old"));
  CHECK(backlog.run({"LLEN", "q"}) == ":1000\r\n");
  CHECK(backlog.run({"LINDEX", "q", "-1"}) == bulk(job(kJobs - 1)));
}

TEST_CASE("backlog: RENAME logs the value for a feed") {
  Backlog backlog;
  REQUIRE(backlog.run({"FEED", "CREATE", "changes", "MATCH", "s*"})[0] != '-');
  CHECK_FALSE(backlog.copies({"RENAME", "q", "r"}));
  CHECK(backlog.copies({"RENAME", "r", "s"}));
}

TEST_CASE("backlog: while the shard is being copied RENAME waits, or in a script logs the value") {
  Backlog backlog;
  Renames::Copy copy = backlog.keyspace().renames().begin_copy();
  CHECK(backlog.copies({"EVAL", "return redis.call('RENAME', KEYS[1], KEYS[2])", "2", "q", "r"}));
  const auto client = backlog.connect();
  client->send({"RENAME", "r", "s"});
  CHECK(client->received(1000).empty());
  CHECK(backlog.run({"LLEN", "r"}) == ":1000\r\n");
  copy = nullptr;
  CHECK(client->received(1000) == kOk);
}

TEST_CASE("backlog: SORT waits for no page or value on the spot") {
  Backlog backlog;
  for (int i = 0; i < kJobs; ++i) {
    backlog.run({"SET", "weight:" + job(i), std::string(100, '0') + std::to_string(kJobs - i)});
    backlog.run({"HSET", "job:" + job(i), "text", job(i) + " text"});
  }
  const uint64_t waited_reads = backlog.shard().cold_values().stats().waited;
  backlog.cool();
  CHECK(backlog.run({"SORT", "q", "ALPHA", "DESC", "LIMIT", "0", "1"}) ==
        "*1\r\n" + bulk(job(999)));
  backlog.cool();
  REQUIRE(backlog.keyspace().cold().count() == 2 * kJobs);
  // Whatever comes into the keyspace is pushed out again at once.
  const auto hook = backlog.reactor().add_hook([&backlog] {
    if (backlog.keyspace().cold().count() == 2 * kJobs) return;
    backlog.shard().cold_values().cool(UINT64_MAX, 1'000'000);
  });
  CHECK(backlog.run({"SORT", "q", "BY", "weight:*", "GET", "job:*->text", "LIMIT", "1", "2"}) ==
        "*2\r\n" + bulk(job(998) + " text") + bulk(job(997) + " text"));
  CHECK(backlog.run({"SORT", "q", "BY", "nosort", "GET", "job:*->text", "STORE", "r"}) ==
        ":1000\r\n");
  backlog.reactor().remove_hook(hook);
  CHECK(backlog.shard().cold_values().stats().waited == waited_reads);
}

TEST_CASE("backlog: sorts take turns with their copies of pages, which are no data") {
  Backlog backlog;
  uint64_t most_held = 0;
  const auto hook = backlog.reactor().add_hook(
      [&most_held] { most_held = std::max(most_held, HeldMemory::total(HeldMemory::kRead)); });
  std::vector<std::unique_ptr<TestClient>> sorters(4);
  backlog.disk().hold_reads(1);
  for (auto& sorter : sorters) {
    sorter = backlog.connect();
    sorter->send({"SORT", "q", "ALPHA", "LIMIT", "0", "1"});
    CHECK(sorter->received().empty());
  }
  sorters.erase(sorters.begin());  // The first one leaves while the others wait for it.
  backlog.disk().hold_reads(UINT64_MAX);
  for (const auto& sorter : sorters) CHECK(sorter->received(5000) == "*1\r\n" + bulk(job(0)));
  backlog.reactor().remove_hook(hook);
  const uint64_t list_bytes = backlog.keyspace().parts().bytes();
  CHECK(most_held > list_bytes / 2);
  CHECK(most_held <= list_bytes);
}

TEST_CASE("backlog: SORT shows the changes that were made while it waited") {
  Backlog backlog;
  backlog.run({"SET", "text:" + job(1), std::string(100, 'o')});
  backlog.run({"SET", "text:" + job(2), std::string(100, 't')});
  backlog.cool();
  backlog.run({"LINDEX", "q", "0"});
  const auto sorter = backlog.connect();
  backlog.disk().hold_reads(1);
  sorter->send({"SORT", "q", "ALPHA", "GET", "text:*", "LIMIT", "0", "2"});
  CHECK(sorter->received().empty());
  REQUIRE(backlog.run({"LPOP", "q"}) == bulk(job(0)));
  REQUIRE(backlog.run({"SET", "text:" + job(1), "new"}) == kOk);
  backlog.disk().hold_reads(UINT64_MAX);
  CHECK(sorter->received(5000) == "*2\r\n" + bulk("new") + bulk(std::string(100, 't')));
}

}  // namespace holdfast::backlog_test
