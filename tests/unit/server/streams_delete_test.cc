// Streams whose entries go while consumer groups know them: KEEPREF, DELREF and ACKED of XDELEX,
// XACKDEL, XADD and XTRIM.
#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "tests/support/after_restart.h"
#include "tests/support/play.h"

namespace holdfast::streams_delete_test {

namespace {

using Words = std::vector<std::string>;

void play_and_restart(CommandFixture& f, const std::vector<Line>& lines) {
  play(f, lines);
  CHECK(after_restart(f) == contents(f.keyspace()));
}

std::string numbers(const std::vector<int>& all) {
  std::string out = "*" + std::to_string(all.size()) + "\r\n";
  for (const int one : all) out += ":" + std::to_string(one) + "\r\n";
  return out;
}

// Entries 1-0 to 6-0. Group "all" has read them and has 2-0 and 3-0 pending; "some" has read three
// and has 3-0 pending.
struct Groups : CommandFixture {
  Groups() : CommandFixture({}, std::make_unique<MemEngine>(true)) {
    for (const char* id : {"1", "2", "3", "4", "5", "6"}) run({"XADD", "s", id, "f", "v"});
    run({"XGROUP", "CREATE", "s", "all", "0"});
    run({"XGROUP", "CREATE", "s", "some", "0"});
    run({"XREADGROUP", "GROUP", "all", "c", "STREAMS", "s", ">"});
    run({"XREADGROUP", "GROUP", "some", "c", "COUNT", "3", "STREAMS", "s", ">"});
    run({"XACK", "s", "all", "1", "4", "5", "6"});
    run({"XACK", "s", "some", "1", "2"});
  }
  // Ids of the entries.
  std::string left() {
    std::string ids;
    for (int id = 1; id <= 9; ++id) {
      const std::string text = std::to_string(id);
      if (run({"XRANGE", "s", text, text}) != "*0\r\n") ids += text;
    }
    return ids;
  }
  // Of a group.
  std::string pending(const std::string& group) {
    return run({"XPENDING", "s", group}).substr(0, 6);
  }
};

}  // namespace

TEST_CASE("xdelex: what becomes of pending entries") {
  Groups kept;
  play_and_restart(kept,
                   {{{"XDELEX", "s", "IDS", "4", "3", "4", "4", "9"}, numbers({1, 1, -1, -1})}});
  CHECK(kept.left() == "1256");
  CHECK(kept.pending("all") == "*4\r\n:2");

  Groups dropped;
  play_and_restart(dropped, {{{"XDELEX", "s", "delref", "ids", "2", "3", "5"}, numbers({1, 1})}});
  CHECK(dropped.left() == "1246");
  CHECK(dropped.pending("all") == "*4\r\n:1");
  CHECK(dropped.pending("some") == "*4\r\n:0");

  Groups acked;
  play_and_restart(
      acked, {
                 // 2 is pending in one group, 4 was not read by the other.
                 {{"XDELEX", "s", "IDS", "4", "1", "2", "4", "1", "ACKED"}, numbers({1, 2, 2, -1})},
                 {{"XDELEX", "none", "IDS", "2", "1", "x"}, numbers({-1, -1})},
             });
  CHECK(acked.left() == "23456");
}

TEST_CASE("xackdel") {
  Groups kept;
  play_and_restart(kept,
                   {
                       {{"XACKDEL", "s", "all", "IDS", "3", "3", "3", "4"}, numbers({1, -1, -1})},
                       {{"XACKDEL", "s", "none", "IDS", "1", "2"}, numbers({-1})},
                       {{"XACKDEL", "none", "all", "IDS", "1", "2"}, numbers({-1})},
                   });
  CHECK(kept.left() == "12456");
  CHECK(kept.pending("all") == "*4\r\n:1");
  CHECK(kept.pending("some") == "*4\r\n:1");
  // Gone already, and pending all the same.
  CHECK(kept.run({"XACKDEL", "s", "some", "IDS", "1", "3"}) == numbers({1}));
  CHECK(kept.pending("some") == "*4\r\n:0");

  Groups dropped;
  play_and_restart(dropped, {{{"XACKDEL", "s", "all", "DELREF", "IDS", "1", "3"}, numbers({1})}});
  CHECK(dropped.pending("some") == "*4\r\n:0");

  Groups acked;
  play_and_restart(acked,
                   {{{"XACKDEL", "s", "all", "ACKED", "IDS", "2", "2", "3"}, numbers({1, 2})},
                    {{"XACKDEL", "s", "some", "ACKED", "IDS", "1", "3"}, numbers({1})}});
  CHECK(acked.left() == "1456");
}

TEST_CASE("xdelex, xackdel: what is wrong with the arguments") {
  Groups f;
  f.run({"SET", "text", "v"});
  const std::string count = "-ERR Number of IDs must be a positive integer\r\n";
  play_and_restart(
      f, {
             {{"XDELEX", "s", "IDS", "0", "1"}, count},
             {{"XDELEX", "s", "IDS", "x", "1"}, count},
             {{"XDELEX", "s", "IDS", "2", "1"},
              "-ERR The `numids` parameter must match the number of arguments\r\n"},
             {{"XDELEX", "s", "IDS", "1", "1", "2"}, "-ERR syntax error\r\n"},
             {{"XDELEX", "s", "ACKED", "KEEPREF", "IDS", "1", "1"}, "-ERR syntax error\r\n"},
             {{"XDELEX", "s", "ACKED", "IDS"},
              "-ERR wrong number of arguments for 'xdelex' command\r\n"},
             {{"XACKDEL", "s", "all", "ACKED", "IDS", "1"},
              "-ERR The `numids` parameter must match the number of arguments\r\n"},
             {{"XDELEX", "s", "IDS", "1", "x"},
              "-ERR Invalid stream ID specified as stream command argument\r\n"},
             {{"XDELEX", "text", "IDS", "1", "1"},
              "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"},
             {{"COMMAND", "GETKEYS", "XACKDEL", "s", "g", "IDS", "1", "1"}, "*1\r\n$1\r\ns\r\n"},
         });
  CHECK(f.left() == "123456");
}

TEST_CASE("xtrim, xadd: entries that groups still need, and those they are to forget") {
  Groups acked;
  play_and_restart(acked,
                   {{{"XTRIM", "s", "MAXLEN", "1", "ACKED"}, ":1\r\n"},
                    {{"XTRIM", "s", "ACKED", "MINID", "6"}, ":0\r\n"},
                    {{"XACK", "s", "all", "3"}, ":1\r\n"},
                    {{"XACK", "s", "some", "3"}, ":1\r\n"},
                    // 2 is still pending, and stays before what goes.
                    {{"XADD", "s", "MAXLEN", "=", "1", "ACKED", "7", "f", "v"}, "$3\r\n7-0\r\n"}});
  CHECK(acked.left() == "24567");

  Groups dropped;
  play_and_restart(dropped,
                   {{{"XADD", "s", "DELREF", "MAXLEN", "~", "4", "7", "f", "v"}, "$3\r\n7-0\r\n"},
                    {{"XTRIM", "s", "MINID", "5", "DELREF"}, ":1\r\n"}});
  CHECK(dropped.left() == "567");
  CHECK(dropped.pending("all") == "*4\r\n:0");
  CHECK(dropped.pending("some") == "*4\r\n:0");

  Groups kept;
  play_and_restart(kept,
                   {{{"XTRIM", "s", "MINID", "5", "KEEPREF"}, ":4\r\n"},
                    {{"XADD", "s", "KEEPREF", "7", "f", "v"}, "$3\r\n7-0\r\n"},
                    {{"XTRIM", "s", "MAXLEN", "1", "KEEPREF", "ACKED"}, "-ERR syntax error\r\n"},
                    {{"XADD", "s", "ACKED", "ACKED", "8", "f", "v"},
                     "-ERR Invalid stream ID specified as stream command argument\r\n"}});
  CHECK(kept.pending("all") == "*4\r\n:2");
}

TEST_CASE("xtrim: over several blocks, around entries that stay") {
  CommandFixture f([](Options& options) { options.collections.stream_node_max_entries = 10; },
                   std::make_unique<MemEngine>(true));
  for (int i = 1; i <= 100; ++i) f.run({"XADD", "s", std::to_string(i), "f", "v"});
  f.run({"XGROUP", "CREATE", "s", "g", "100"});
  f.run({"XCLAIM", "s", "g", "c", "0", "5", "55", "FORCE", "JUSTID"});
  play_and_restart(
      f, {{{"XTRIM", "s", "MAXLEN", "20", "ACKED"}, ":80\r\n"},
          {{"XLEN", "s"}, ":20\r\n"},
          {{"XTRIM", "s", "MAXLEN", "~", "0", "LIMIT", "9", "ACKED"}, ":8\r\n"},
          {{"XTRIM", "s", "MINID", "1000", "ACKED"}, ":10\r\n"},
          {{"XRANGE", "s", "-", "+"},
           "*2\r\n*2\r\n$3\r\n5-0\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n*2\r\n$4\r\n55-0\r\n*2\r\n$1\r\nf"
           "\r\n$1\r\nv\r\n"},
          {{"XTRIM", "s", "MAXLEN", "0", "DELREF"}, ":2\r\n"},
          {{"XPENDING", "s", "g"}, "*4\r\n:0\r\n$-1\r\n$-1\r\n*-1\r\n"}});
}

}  // namespace holdfast::streams_delete_test
