// Fields that have expired are absent also where they may not be deleted. An import holds them back
// here, as a source does at its standby.
#include <doctest/doctest.h>

#include <algorithm>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "tests/support/command_fixture.h"

namespace holdfast::due_fields_test {
namespace {

using Words = std::vector<std::string>;

std::multiset<std::string> lines_of(const std::string& reply) {
  std::multiset<std::string> lines;
  std::istringstream in(reply);
  for (std::string line; in >> line;) lines.insert(line);
  return lines;
}

TestClient& begin_import(CommandFixture& f) {
  TestClient& importer = f.connect();
  REQUIRE(importer.run({"CLIENT", "IMPORT-SOURCE", "ON"}) == "+OK\r\n");
  f.advance_ms(200);
  return importer;
}

void fill(CommandFixture& f, int due, int live) {
  Words expiring{"HSETEX", "h", "PX", "1000", "FIELDS", std::to_string(due)};
  Words lasting{"HSETEX", "h", "PXAT", "9000000000000", "FIELDS", std::to_string(live)};
  for (int i = 0; i < due; ++i) expiring.insert(expiring.end(), {"d" + std::to_string(i), "gone"});
  for (int i = 0; i < live; ++i) lasting.insert(lasting.end(), {"l" + std::to_string(i), "here"});
  REQUIRE(f.run(expiring) == ":1\r\n");
  if (live > 0) REQUIRE(f.run(lasting) == ":1\r\n");
  f.run({"RPUSH", "list", "h"});
  f.advance_ms(2000);
}

}  // namespace

TEST_CASE("due fields: reads answer as if they were deleted") {
  const Words reads[] = {{"HGET", "h", "d0"},
                         {"HMGET", "h", "l0", "d0"},
                         {"HEXISTS", "h", "d0"},
                         {"HSTRLEN", "h", "d0"},
                         {"HLEN", "h"},
                         {"HGETALL", "h"},
                         {"HKEYS", "h"},
                         {"HVALS", "h"},
                         {"HSCAN", "h", "0", "COUNT", "10000"},
                         {"HRANDFIELD", "h", "10000", "WITHVALUES"},
                         {"HTTL", "h", "FIELDS", "1", "d0"},
                         {"HPEXPIRETIME", "h", "FIELDS", "2", "d0", "l0"},
                         {"EXISTS", "h"},
                         {"TYPE", "h"},
                         {"TTL", "h"},
                         {"SORT_RO", "list", "BY", "nosort", "GET", "*->d0", "GET", "*->l0"},
                         {"EVAL_RO", "return redis.call('HGET', KEYS[1], 'd0')", "1", "h"}};
  for (const auto& [due, live] :
       {std::pair{1, 0}, {2, 30}, {5, 1}, {600, 0}, {600, 9}, {300, 400}}) {
    CommandFixture held, plain;
    TestClient& importer = begin_import(held);
    fill(held, due, live);
    fill(plain, due, live);
    const Seq before = held.shard().last_seq();
    for (const Words& read : reads) {
      INFO(read[0], " with ", due, " due and ", live, " live");
      CHECK(lines_of(held.run(read)) == lines_of(plain.run(read)));
    }

    CHECK(held.run({"HRANDFIELD", "h"}).find(live > 0 ? "\nl" : "$-1") != std::string::npos);
    for (const int count : {8, -8, -500}) {
      const auto drawn =
          lines_of(held.run({"HRANDFIELD", "h", std::to_string(count), "WITHVALUES"}));
      const int wanted = count > 0 ? std::min(count, live) : live > 0 ? -count : 0;
      CHECK(drawn.count("here") == wanted);
      CHECK(drawn.count("gone") == 0);
      for (int i = 0; count > 0 && i < live; ++i) CHECK(drawn.count("l" + std::to_string(i)) <= 1);
    }

    const std::string dump = held.run({"DUMP", "h"});
    CHECK((dump == "$-1\r\n") == (live == 0));
    CHECK(held.shard().last_seq() == before);
    if (live > 0) {  // The importer sees all fields, of the hash and of its payload.
      const size_t at = dump.find('\n') + 1;
      importer.run({"RESTORE", "copy", "0", dump.substr(at, dump.size() - at - 2)});
      CHECK(importer.run({"HLEN", "copy"}) == ":" + std::to_string(live) + "\r\n");
    }
    CHECK(importer.run({"HLEN", "h"}) == ":" + std::to_string(due + live) + "\r\n");
  }
}

TEST_CASE("due fields: a write during an import does not build on what has expired") {
  CommandFixture f;
  begin_import(f);
  f.run({"HSETEX", "h", "PX", "1000", "FIELDS", "1", "n", "5"});
  f.run({"RPUSH", "list", "old"});
  f.run({"PEXPIRE", "list", "1000"});
  f.advance_ms(2000);
  CHECK(f.run({"HINCRBY", "h", "n", "1"}) == ":1\r\n");
  CHECK(f.run({"HTTL", "h", "FIELDS", "1", "n"}) == "*1\r\n:-1\r\n");
  CHECK(f.run({"RPUSH", "list", "new"}) == ":1\r\n");
  CHECK(f.run({"LRANGE", "list", "0", "-1"}) == "*1\r\n$3\r\nnew\r\n");
}

TEST_CASE("due fields: searches neither match nor return them") {
  const Words searches[] = {{"FT.SEARCH", "i", "@d0:gone"},
                            {"FT.SEARCH", "i", "-@d0:gone"},
                            {"FT.SEARCH", "i", "*"},
                            {"FT.SEARCH", "i", "@l0:{here}", "RETURN", "2", "d0", "l0"},
                            {"FT.SEARCH", "i", "*", "SORTBY", "d0"},
                            {"FT.AGGREGATE", "i", "*", "LOAD", "*"},
                            {"FT.TAGVALS", "i", "l0"}};
  for (const auto& [due, live] : {std::pair{1, 0}, {2, 3}, {600, 0}, {300, 400}}) {
    CommandFixture held, plain;
    begin_import(held);
    for (CommandFixture* f : {&held, &plain}) {
      REQUIRE(f->run({"FT.CREATE", "i", "SCHEMA", "d0", "TEXT", "l0", "TAG"}) == "+OK\r\n");
      fill(*f, due, live);
    }
    const Seq before = held.shard().last_seq();
    for (const Words& search : searches) {
      INFO(search[0], " ", search[2], " with ", due, " due and ", live, " live");
      const std::string reply = held.run(search);
      CHECK(reply[0] == '*');
      CHECK(lines_of(reply) == lines_of(plain.run(search)));
    }
    CHECK(held.shard().last_seq() == before);
  }
}

}  // namespace holdfast::due_fields_test
