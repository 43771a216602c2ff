// How the tools wait and retry, and in which order they ask servers.
#include "cli/wait.h"

#include <doctest/doctest.h>

#include <array>

#include "cli/known_servers.h"
#include "resp/protocol/refusal_status.h"

namespace holdfast::wait_test {
namespace {

struct Waiter {
  explicit Waiter(int seconds) : wait("it", {.seconds = seconds}, output) {}
  ~Waiter() { std::fclose(output); }
  Waiter(const Waiter&) = delete;
  Waiter& operator=(const Waiter&) = delete;

  Status at(int second, const Status& outcome) { return wait.note(outcome, MonoTime(second * 1s)); }
  std::string said() {
    std::fflush(output);
    return text.data();
  }

  std::array<char, 1000> text = {};
  std::FILE* output = ::fmemopen(text.data(), text.size(), "w");
  Wait wait;
};

Status away() { return Status::unavailable("away"); }

}  // namespace

TEST_CASE("wait: a long wait tells its reason, reminds of it, and tells its end") {
  Waiter w(Wait::kNoDeadline);
  CHECK((w.at(0, away()).ok() && w.at(1, away()).ok() && w.at(1, {}).ok()));
  CHECK(w.said().empty());
  for (int second = 10; second < 80; ++second) CHECK(w.at(second, away()).ok());
  CHECK(w.at(80, Status::unavailable("loading")).ok());
  CHECK(w.at(81, {}).ok());
  CHECK(w.said() ==
        "waiting for it: away\nwaiting for it: away\nwaiting for it: loading\n"
        "the wait for it is over after 71 s\n");
}

TEST_CASE("wait: the deadline counts from the last progress") {
  Waiter w(10);
  CHECK((w.at(0, away()).ok() && w.at(9, away()).ok()));
  w.wait.extend();
  CHECK((w.at(10, away()).ok() && w.at(19, away()).ok()));
  const Status over = w.at(20, away());
  CHECK(over.code() == Code::kUnavailable);
  CHECK(over.message() == "gave up waiting for it after 20 s: away");
}

TEST_CASE("wait: an attempt that hangs counts from its start, or from its last progress") {
  Waiter hangs(10);
  hangs.wait.begin_attempt({});
  CHECK(hangs.at(30, away()).message() == "gave up waiting for it after 30 s: away");
  Waiter works(10);
  works.wait.begin_attempt({});
  works.wait.extend(MonoTime(25s));
  CHECK(works.at(30, away()).ok());
  CHECK(!works.at(35, away()).ok());
}

TEST_CASE("wait: only an error that can pass is retried") {
  for (const char* error :
       {"LOADING x", "CLUSTERDOWN x", "BUSY x", "IOERR x", "ERR max number of clients"}) {
    CHECK(Waiter(10).at(0, refusal_status(error)).ok());
  }
  for (const char* error : {"ERR LOADING", "BUSYKEY x", "OOM x", "NOVEL x", "WRONGPASS x"}) {
    CHECK(Waiter(10).at(0, refusal_status(error)).message() == error);
  }
  Waiter follows(Wait::kNoDeadline);
  const Status denied = refusal_status("NOPERM x");
  CHECK((follows.at(0, denied).ok() && follows.at(7, denied).ok()));
  CHECK(follows.at(8, denied).code() == Code::kDenied);
}

TEST_CASE("known servers: each is asked once, and the one that answered comes first") {
  KnownServers known(Address::tcp("a", 1));
  std::string asked, up = "c";
  const auto ask = [&](const Address& server) -> Result<int> {
    asked += server.host;
    for (const char* host : {"a", "b", "c"}) known.add(Address::tcp(host, 1));
    if (server.host == up) return 1;
    return server.host == "a" ? Status::denied("denied") : away();
  };
  CHECK((known.ask_any<int>(ask).ok() && known.ask_any<int>(ask).ok()));
  CHECK(asked == "abcc");
  up.clear();
  CHECK(known.ask_any<int>(ask).status().code() == Code::kDenied);
  CHECK(asked == "abcccab");
}

}  // namespace holdfast::wait_test
