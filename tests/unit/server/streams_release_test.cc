// Entries that are taken over while reading (XREADGROUP CLAIM) or given back (XNACK).
#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "store/types/stream/stream_tag.h"
#include "tests/support/after_restart.h"
#include "tests/support/play.h"

namespace holdfast::streams_release_test {

namespace {

using Words = std::vector<std::string>;

void play_and_restart(CommandFixture& f, const std::vector<Line>& lines) {
  play(f, lines);
  CHECK(after_restart(f) == contents(f.keyspace()));
}

std::string bulk(const std::string& text) {
  return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
}

struct Seen {
  std::string id;
  int64_t idle_ms;
  int deliveries;
};

// What XREADGROUP CLAIM replies of stream s.
std::string claimed(const std::vector<Seen>& entries) {
  std::string out = "*1\r\n*2\r\n" + bulk("s") + "*" + std::to_string(entries.size()) + "\r\n";
  for (const Seen& seen : entries) {
    out += "*4\r\n" + bulk(seen.id) + "*2\r\n" + bulk("f") + bulk("v") + ":" +
           std::to_string(seen.idle_ms) + "\r\n:" + std::to_string(seen.deliveries) + "\r\n";
  }
  return out;
}

// A row of XPENDING, without how long it has been so.
std::string row(CommandFixture& f, const std::string& id) {
  const std::string all = f.run({"XPENDING", "s", "g", id, id, "1"});
  const size_t idle = all.find("\r\n:") + 2;
  return all == "*0\r\n" ? "" : all.substr(0, idle) + all.substr(all.find(':', idle + 1));
}

std::string held(const std::string& id, const std::string& consumer, const std::string& times) {
  return "*1\r\n*4\r\n" + bulk(id) + bulk(consumer) + ":" + times + "\r\n";
}

struct Group : CommandFixture {
  Group() : CommandFixture({}, std::make_unique<MemEngine>(true)) {
    run({"XGROUP", "CREATE", "s", "g", "0", "MKSTREAM"});
    for (const char* id : {"1", "2", "3"}) run({"XADD", "s", id, "f", "v"});
    run({"XREADGROUP", "GROUP", "g", "a", "COUNT", "2", "STREAMS", "s", ">"});
  }
  std::string read(const Words& options) {
    Words words{"XREADGROUP", "GROUP", "g", "b"};
    words.insert(words.end(), options.begin(), options.end());
    words.insert(words.end(), {"STREAMS", "s", ">"});
    return run(words);
  }
};

}  // namespace

TEST_CASE("xnack: entries are nobody's, and claimed at once") {
  Group f;
  play_and_restart(f, {
                          {{"XNACK", "s", "g", "FAIL", "IDS", "3", "1", "3", "9"}, ":1\r\n"},
                          {{"XNACK", "s", "g", "silent", "IDS", "1", "2"}, ":1\r\n"},
                      });
  CHECK(row(f, "1") == held("1-0", "", "1"));
  CHECK(row(f, "2") == held("2-0", "", "0"));
  play_and_restart(
      f,
      {
          {{"XNACK", "s", "g", "FATAL", "IDS", "1", "2"}, ":1\r\n"},
          {{"XNACK", "s", "g", "FAIL", "RETRYCOUNT", "7", "FORCE", "IDS", "2", "3", "9"}, ":1\r\n"},
          {{"XCLAIM", "s", "g", "b", "1000000", "1", "JUSTID"}, "*1\r\n" + bulk("1-0")},
      });
  CHECK(row(f, "1") == held("1-0", "b", "1"));
  CHECK(row(f, "2") == held("2-0", "", "9223372036854775807"));
  CHECK(row(f, "3") == held("3-0", "", "7"));
  const Words call{"XNACK", "s", "g"};
  const auto fails = [&](const Words& words) {
    Words all = call;
    all.insert(all.end(), words.begin(), words.end());
    return f.run(all);
  };
  CHECK(fails({"SOME", "IDS", "1", "1"}) == "-ERR mode must be SILENT, FAIL, or FATAL\r\n");
  CHECK(fails({"FAIL", "IDS", "0", "1"}) == "-ERR numids must be a positive integer\r\n");
  CHECK(fails({"FAIL", "IDS", "2", "1"}) == "-ERR number of IDs doesn't match numids\r\n");
  CHECK(fails({"FAIL", "FORCE", "RETRYCOUNT", "1"}) ==
        "-ERR syntax error, expected IDS keyword\r\n");
  CHECK(fails({"FAIL", "IDS", "1", "1", "2"}) == "-ERR Unrecognized XNACK option '2'\r\n");
  CHECK(f.run({"XNACK", "s", "none", "FAIL", "IDS", "1", "1"}) ==
        "-NOGROUP No such key 's' or consumer group 'none'\r\n");
}

TEST_CASE("xreadgroup: what has been pending for long comes before what is new") {
  Group f;
  f.advance_ms(1000);
  f.run({"XNACK", "s", "g", "FAIL", "IDS", "1", "2"});
  const std::string all = f.read({"CLAIM", "1000"});
  CHECK(all.starts_with("*1\r\n*2\r\n" + bulk("s") + "*3\r\n*4\r\n" + bulk("2-0")));
  CHECK(all.find(bulk("1-0")) > all.find(bulk("2-0")));
  CHECK(all.ends_with("*4\r\n" + bulk("3-0") + "*2\r\n" + bulk("f") + bulk("v") + ":0\r\n:0\r\n"));
  CHECK(row(f, "1") == held("1-0", "b", "2"));
  CHECK(row(f, "3") == held("3-0", "b", "1"));
  // Nothing is old enough now.
  CHECK(f.read({"CLAIM", "1000"}) == "*-1\r\n");
  f.run({"XDEL", "s", "1"});
  f.advance_ms(500);
  const std::string two = f.read({"COUNT", "1", "CLAIM", "500"});
  CHECK(two.starts_with("*1\r\n*2\r\n" + bulk("s") + "*1\r\n*4\r\n" + bulk("2-0")));
  CHECK(after_restart(f) == contents(f.keyspace()));
  CHECK(f.read({"CLAIM", "x"}) == "-ERR min-idle-time is not an integer or out of range\r\n");
  CHECK(f.read({"CLAIM", "-1"}) == "-ERR min-idle-time must be a positive integer\r\n");
  CHECK(f.run({"XREAD", "CLAIM", "1", "STREAMS", "s", "0"}) ==
        "-ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.\r\n");
  CHECK(f.run({"COMMAND", "GETKEYS", "XREADGROUP", "GROUP", "g", "c", "CLAIM", "streams", "STREAMS",
               "s", ">"}) == "*1\r\n" + bulk("s"));
}

TEST_CASE("xnack: an entry that is released again waits behind the others") {
  Group f;
  f.read({});
  f.run({"XNACK", "s", "g", "FAIL", "IDS", "3", "2", "3", "1"});
  for (const std::string id : {"2-0", "3-0", "1-0", "2-0", "3-0"}) {
    CHECK(f.read({"COUNT", "1", "CLAIM", "60000"}).find(bulk(id)) != std::string::npos);
    f.run({"XNACK", "s", "g", "FAIL", "IDS", "1", id});
  }
  CHECK(after_restart(f) == contents(f.keyspace()));
}

TEST_CASE("xnack: no consumer has the entries, and none takes them with it") {
  Group f;
  f.run({"XNACK", "s", "g", "FAIL", "IDS", "1", "1"});
  const std::string nobody(kStreamNobody);
  CHECK(f.run({"XINFO", "CONSUMERS", "s", "g"}).starts_with("*1\r\n"));
  play_and_restart(f, {
                          {{"XPENDING", "s", "g", "-", "+", "1"},
                           "*1\r\n*4\r\n" + bulk("1-0") + bulk("") + ":-1\r\n:1\r\n"},
                          {{"XPENDING", "s", "g", "-", "+", "1", nobody}, "*0\r\n"},
                          {{"XGROUP", "DELCONSUMER", "s", "g", nobody}, ":0\r\n"},
                          {{"XGROUP", "DELCONSUMER", "s", "g", "released"}, ":0\r\n"},
                      });
  CHECK(row(f, "1") == held("1-0", "", "1"));
  // Entry 2 is as version 0.2.0 released it, and entry 3 belongs to a consumer of that name.
  f.run({"XCLAIM", "s", "g", "released", "0", "2", "TIME", "0", "JUSTID"});
  f.run({"XREADGROUP", "GROUP", "g", "released", "STREAMS", "s", ">"});
  play_and_restart(f, {{{"XGROUP", "DELCONSUMER", "s", "g", "released"}, ":1\r\n"}});
  CHECK(row(f, "2") == held("2-0", "", "1"));
  CHECK(row(f, "3").empty());
}

TEST_CASE("xreadgroup: a wait with CLAIM lasts until something can be claimed") {
  Group f;
  f.read({});
  f.run({"XACK", "s", "g", "2", "3"});
  TestClient& waits = f.connect();
  const auto wait = [&](const char* block_ms, const char* idle_ms) {
    waits.send({"XREADGROUP", "GROUP", "g", "c", "BLOCK", block_ms, "CLAIM", idle_ms, "STREAMS",
                "s", ">"});
  };
  const auto gets = [&](const std::string& id, int64_t ms) {
    return waits.received(ms).find(bulk(id)) != std::string::npos;
  };
  wait("0", "500");
  CHECK(waits.received(400).empty());
  CHECK(gets("1-0", 250));
  // Entries that are released, backdated or new end it at once.
  wait("0", "9000");
  CHECK(waits.received(50).empty());
  f.run({"XNACK", "s", "g", "FAIL", "IDS", "1", "1"});
  CHECK(gets("1-0", 5));
  wait("0", "9000");
  CHECK(waits.received(50).empty());
  f.run({"XCLAIM", "s", "g", "a", "0", "1", "IDLE", "9000"});
  CHECK(gets("1-0", 5));
  f.run({"XACK", "s", "g", "1"});
  wait("0", "0");
  CHECK(waits.received(1000).empty());
  f.run({"XADD", "s", "4", "f", "v"});
  CHECK(waits.received(5) == claimed({{"4-0", 0, 0}}));
  // A deleted entry is never claimed, and the timeout runs on while the reader looks again.
  f.run({"XDEL", "s", "4"});
  for (const char* idle_ms : {"100", "9223372036854775807"}) {
    wait("1000", idle_ms);
    CHECK(waits.received(900).empty());
    CHECK(waits.received(200) == "*-1\r\n");
  }
}

TEST_CASE("xread: BLOCK does not wait in a script") {
  Group f;
  const auto call = [&](const std::string& words) {
    return f.run({"EVAL", "return redis.call(" + words + ")", "1", "s"});
  };
  CHECK(call("'XREAD', 'BLOCK', 0, 'STREAMS', 's', '$'") == "$-1\r\n");
  const std::string read = "'XREADGROUP', 'GROUP', 'g', 'a', 'BLOCK', 0, 'STREAMS', 's', '>'";
  CHECK(call(read).find(bulk("3-0")) != std::string::npos);
  CHECK(call(read) == "$-1\r\n");
}

}  // namespace holdfast::streams_release_test
