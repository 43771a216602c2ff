// Producers that send a message again, as they got no answer: it is added once (XADD IDMP).
#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "tests/support/after_restart.h"
#include "tests/support/play.h"

namespace holdfast::streams_producers_test {

namespace {

using Words = std::vector<std::string>;

const std::string kSyntax = "-ERR syntax error\r\n";

struct Producers : CommandFixture {
  Producers() : CommandFixture({}, std::make_unique<MemEngine>(true)) {}

  std::string add(const std::string& producer, const std::string& id, const Words& more = {}) {
    Words command = {"XADD", "s", "IDMP", producer, id};
    command.insert(command.end(), more.begin(), more.end());
    command.insert(command.end(), {"*", "f", "v"});
    return run(command);
  }
  // A number of XINFO STREAM.
  std::string fact(const std::string& name) {
    const std::string all = run({"XINFO", "STREAM", "s"});
    const size_t at = all.find(name + "\r\n:");
    if (at == std::string::npos) return {};
    const size_t from = at + name.size() + 3;
    return all.substr(from, all.find('\r', from) - from);
  }
  bool same_after_restart() { return after_restart(*this) == contents(keyspace()); }
};

}  // namespace

TEST_CASE("xadd idmp: what is sent again is added once, per producer") {
  Producers f;
  const std::string first = f.add("p", "1");
  CHECK(f.fact("iids-tracked") == "1");
  CHECK(f.add("p", "2") != first);
  CHECK(f.add("q", "1") != first);
  CHECK(f.add("p", "1", {"MAXLEN", "1"}) == first);
  CHECK(f.run({"XLEN", "s"}) == ":3\r\n");
  CHECK(f.fact("pids-tracked") == "2");
  CHECK(f.fact("iids-added") == "3");
  CHECK(f.fact("iids-duplicates") == "1");
  CHECK(f.fact("groups") == "0");
  CHECK(f.same_after_restart());

  f.run({"RENAME", "s", "t"});
  f.run({"COPY", "t", "s"});
  CHECK(f.add("p", "1") == first);
  f.run({"DEL", "s"});
  CHECK(f.add("p", "1") != first);
}

TEST_CASE("xadd idmpauto: the same fields and values are the same message") {
  Producers f;
  const auto add = [&f](const Words& pairs) {
    Words command = {"XADD", "s", "NOMKSTREAM", "IDMPAUTO", "p", "*"};
    command.insert(command.end(), pairs.begin(), pairs.end());
    return f.run(command);
  };
  CHECK(add({"f", "v"}) == "$-1\r\n");
  f.run({"XADD", "s", "*", "f", "v"});
  const std::string first = add({"a", "1", "b", "2"});
  CHECK(add({"b", "2", "a", "1"}) == first);
  CHECK(add({"a", "2", "b", "1"}) != first);
  CHECK(add({"a", "1"}) != first);
  CHECK(add({"a1", "", "b", "2"}) != first);
}

TEST_CASE("xadd idmp: the oldest are forgotten, by number and by time") {
  Producers f;
  f.add("p", "0");
  CHECK(f.run({"XCFGSET", "s", "IDMP-MAXSIZE", "2", "idmp-duration", "5"}) == "+OK\r\n");
  CHECK(f.fact("iids-tracked") == "0");
  CHECK(f.fact("iids-added") == "1");
  const std::string first = f.add("p", "1"), second = f.add("p", "2");
  f.add("q", "1");
  CHECK(f.run({"XCFGSET", "s", "IDMP-MAXSIZE", "2"}) == "+OK\r\n");  // nothing new
  CHECK(f.add("p", "1") == first);
  f.add("p", "3");
  CHECK(f.add("p", "2") == second);
  CHECK(f.add("p", "1") != first);
  CHECK(f.fact("iids-tracked") == "3");
  f.advance_ms(6000);
  CHECK(f.add("q", "1") != second);
  CHECK(f.fact("iids-tracked") == "1");
  CHECK(f.fact("pids-tracked") == "1");
  CHECK(f.same_after_restart());
}

TEST_CASE("xadd idmp, xcfgset: mistakes are answered as in Redis") {
  Producers f;
  const std::string own_id =
      "-ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs\r\n";
  const std::string twice = "-ERR IDMP/IDMPAUTO specified multiple times\r\n";
  const std::string seconds = "-ERR IDMP-DURATION must be between 1 and 86400 seconds\r\n";
  const std::string entries = "-ERR IDMP-MAXSIZE must be between 1 and 10000 entries\r\n";
  const std::string no_number = "-ERR value is not an integer or out of range\r\n";
  play(f, {
              {{"XADD", "s", "IDMP", "p", "1", "1-1", "f", "v"}, own_id},
              {{"XADD", "s", "IDMP", "p", "1", "IDMPAUTO", "p", "*", "f", "v"}, twice},
              {{"XADD", "s", "IDMP", "", "1", "*", "f", "v"},
               "-ERR IDMP requires a non-empty producer ID\r\n"},
              {{"XADD", "s", "IDMP", "p", "", "*", "f", "v"},
               "-ERR IDMP requires a non-empty idempotent ID\r\n"},
              {{"XADD", "s", "IDMPAUTO", "", "*", "f", "v"},
               "-ERR IDMPAUTO requires a non-empty producer ID\r\n"},
              {{"XADD", "s", "IDMP", "p", "*", "f", "v"},
               "-ERR Invalid stream ID specified as stream command argument\r\n"},
              {{"XCFGSET", "s", "IDMP-DURATION", "1"}, "-ERR no such key\r\n"},
              {{"XADD", "s", "1-1", "f", "v"}, "$3\r\n1-1\r\n"},
              {{"XCFGSET", "s"}, "-ERR At least one parameter must be specified\r\n"},
              {{"XCFGSET", "s", "IDMP-DURATION"}, kSyntax},
              {{"XCFGSET", "s", "IDMP", "1"}, kSyntax},
              {{"XCFGSET", "s", "IDMP-DURATION", "0"}, seconds},
              {{"XCFGSET", "s", "IDMP-DURATION", "86401"}, seconds},
              {{"XCFGSET", "s", "IDMP-MAXSIZE", "-5"}, entries},
              {{"XCFGSET", "s", "IDMP-MAXSIZE", "3.14"}, no_number},
              {{"XIDMPRECORD", "s", "p", "1", "2-1"}, "-ERR No such message in stream\r\n"},
              {{"XIDMPRECORD", "s", "p", "1", "1-1"}, "+OK\r\n"},
              {{"XGROUP", "CREATE", "s", std::string("\0producers", 10), "0"},
               "-BUSYGROUP Consumer Group name already exists\r\n"},
          });
}

TEST_CASE("xadd idmp: a source has decided, and what it sent before is known") {
  Producers f;
  play(f, {
              {{"CLIENT", "IMPORT-SOURCE", "ON"}, "+OK\r\n"},
              {{"XADD", "s", "IDMP", "p", "1", "9999999999999-0", "f", "v"},
               "$15\r\n9999999999999-0\r\n"},
              {{"XCFGSET", "s", "IDMP-DURATION", "10"}, "+OK\r\n"},
              {{"XIDMPRECORD", "s", "p", "1", "9999999999999-0"}, "+OK\r\n"},
              {{"CLIENT", "IMPORT-SOURCE", "OFF"}, "+OK\r\n"},
          });
  CHECK(f.add("p", "1") == "$15\r\n9999999999999-0\r\n");
  CHECK(f.run({"XIDMPRECORD", "s", "q", "1", "9999999999999-0"}) ==
        "-ERR this entry has an idempotent ID already\r\n");
  CHECK(f.same_after_restart());
}

}  // namespace holdfast::streams_producers_test
