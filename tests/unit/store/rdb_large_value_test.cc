// Large values of an RDB file: their pieces must make what one RESTORE makes.
#include "store/rdb/rdb_large_value.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "base/random.h"
#include "store/rdb/rdb_file.h"
#include "store/rdb/rdb_value.h"
#include "store/types/stream/stream.h"
#include "tests/support/command_fixture.h"

namespace holdfast::rdb_large_value_test {
namespace {

using Words = std::vector<std::string>;
using Wanted = RdbPiece::Wanted;

constexpr size_t kWholeBytes = 600;
constexpr const char* kFar = "4000000000000";  // a time of expiry

// A file in which the key "k" has this type and value.
std::string file_of(std::string_view value, std::string_view producers = {}) {
  std::string out = "REDIS0012\xfa";
  put_rdb_string(kRdbProducersField, &out);
  put_rdb_string(producers, &out);
  out += '\xfc';
  put_fixed(out, int64_t{std::stoll(kFar)});
  out += value[0];
  put_rdb_string("k", &out);
  out.append(value.substr(1)).push_back('\xff');
  put_fixed(out, crc64(out));
  return out;
}

std::string dump_of(CommandFixture& f, const char* key) {
  return dump_value(*f.keyspace().find(0, f.keyspace().key(key)));
}

std::string_view without_footer(std::string_view dump) {
  return dump.substr(0, dump.size() - kDumpFooterBytes);
}

// Runs the pieces of the file's key, whose bytes arrive a few at a time. False: it is damaged.
bool load(CommandFixture& f, std::string_view bytes, Wanted wanted = Wanted::kExact) {
  RdbFile file(kWholeBytes);
  size_t taken = 0, given = 0, pieces = 0;
  while (true) {
    std::string_view input = bytes.substr(taken, given - taken);
    const Result<RdbFile::Found> found = file.next(&input);
    taken = given - input.size();
    REQUIRE(found.ok());
    REQUIRE(found.value() != RdbFile::Found::kKey);
    if (found.value() == RdbFile::Found::kEnd) break;
    if (found.value() == RdbFile::Found::kNothing) {
      REQUIRE(given < bytes.size());
      given = std::min(given + 37, bytes.size());
    } else if (found.value() == RdbFile::Found::kLargeKey) {
      file.want(wanted);
    } else {
      ++pieces;
      CHECK(f.run({"PEXPIRETIME", "k"}).starts_with(":-"));
      CHECK(file.piece().bytes < 4 * kWholeBytes);
      for (const Words& command : file.piece().commands) REQUIRE(f.run(command)[0] != '-');
    }
  }
  if (file.piece().damaged) return false;
  CHECK(pieces > 2);
  CHECK(f.run({"PEXPIRETIME", "k"}) == ":" + std::string(kFar) + "\r\n");
  return true;
}

std::string element(Random& random) {
  const uint64_t number = random.below(100'000);
  return std::to_string(number) + std::string(number % 3 * 40, static_cast<char>(number));
}

void check_same(CommandFixture& f, const char* key, Words question) {
  question.insert(question.begin() + 1, key);
  const std::string expected = f.run(question);
  REQUIRE(expected[0] != '-');
  question[1] = "k";
  CHECK(f.run(question) == expected);
}

TEST_CASE("rdb pieces: lists, sets, sorted sets and hashes") {
  SeededRandom random(1);
  CommandFixture f;
  Words times = {"HPEXPIRETIME", "FIELDS", "200"}, values = {"HMGET"}, members = {"SMISMEMBER"};
  for (int i = 0; i < 200; ++i) {
    const std::string word = element(random);
    f.run({"RPUSH", "list", word});
    f.run({"SADD", "set", word});
    f.run({"ZADD", "zset", i == 0 ? "-inf" : std::to_string(random.below(999)) + ".1e-7", word});
    f.run({"HSET", "hash", word, element(random)});
    if (i % 3 == 0) f.run({"HEXPIRE", "hash", std::to_string(9999 + i), "FIELDS", "1", word});
    times.push_back(word);
    values.push_back(word);
    members.push_back(word);
  }
  const auto check = [&f](const char* key, const std::vector<Words>& questions) {
    f.run({"DEL", "k"});
    REQUIRE(load(f, file_of(without_footer(dump_of(f, key)))));
    for (const Words& question : questions) check_same(f, key, question);
  };
  check("list", {{"LRANGE", "0", "-1"}});
  check("set", {{"SCARD"}, members});
  check("zset", {{"ZRANGE", "0", "-1", "WITHSCORES"}});
  check("hash", {{"HLEN"}, values, times});
}

const Stream& stream_at(CommandFixture& f, const char* key) {
  return Stream::of(*f.keyspace().find(0, f.keyspace().key(key)));
}

// Everything but the entries, with all times.
std::string state_of(CommandFixture& f, const char* key) { return stream_state(stream_at(f, key)); }

void fill_stream(CommandFixture& f, Random& random, bool deletes) {
  const auto one_of = [&](const char* name) { return name + std::to_string(random.below(3)); };
  for (const char* group : {"g0", "g1", "g2", "idle"}) {
    f.run({"XGROUP", "CREATE", "s", group, "0", "MKSTREAM"});
  }
  f.run({"XGROUP", "CREATECONSUMER", "s", "g0", "never active"});
  for (int i = 1; i < 150; ++i) {
    f.advance_ms(1);
    f.run({"XADD", "s", std::to_string(i), one_of("f"), element(random)});
    const std::string id = std::to_string(1 + random.below(i)) + "-0";
    const std::vector<Words> changes = {
        {"XREADGROUP", "GROUP", one_of("g"), one_of("c"), "COUNT", "9", "STREAMS", "s", ">"},
        {"XREADGROUP", "GROUP", one_of("g"), one_of("c"), "COUNT", "2", "STREAMS", "s", "0"},
        {"XACK", "s", one_of("g"), id},
        {"XNACK", "s", one_of("g"), "FATAL", "IDS", "1", id},
        {"XIDMPRECORD", "s", one_of("p"), element(random), id},
        {"XDEL", "s", deletes ? id : "0-1"}};
    f.run(changes[random.below(changes.size())]);
  }
}

TEST_CASE("rdb pieces: streams with groups, deleted pending entries and producers") {
  for (const char* kept : {"1000", "100", "0"}) {
    SeededRandom random(std::stoul(kept));
    CommandFixture f;
    fill_stream(f, random, true);
    f.run({"XTRIM", "s", "MAXLEN", kept});
    std::string own;  // Unlike a DUMP, this form has the times when consumers were active.
    encode_stream(stream_at(f, "s"), false, &own);
    REQUIRE(load(f, file_of(own)));
    check_same(f, "s", {"XRANGE", "-", "+"});
    CHECK(state_of(f, "k") == state_of(f, "s"));

    const std::string dump = dump_of(f, "s"), producers = dump_producers(stream_at(f, "s"));
    REQUIRE(!producers.empty());
    std::string_view value = without_footer(dump);
    value.remove_suffix(producers.size());
    f.run({"DEL", "k"});
    f.run({"RESTORE", "whole", "0", dump});
    REQUIRE(load(f, file_of(value, producers)));
    CHECK(state_of(f, "k") == state_of(f, "whole"));
  }
}

TEST_CASE("rdb pieces: groups by the commands that Redis has") {
  SeededRandom random(2);
  CommandFixture f;
  fill_stream(f, random, false);
  std::string own;
  encode_stream(stream_at(f, "s"), false, &own);
  REQUIRE(load(f, file_of(own), Wanted::kStandard));
  CHECK(f.run({"XINFO", "GROUPS", "k"}) == f.run({"XINFO", "GROUPS", "s"}));
  for (const auto& [name, group] : stream_at(f, "s").groups()) {
    for (auto at = group.pending.first(); at; at.next()) {
      const StreamPending* made = stream_at(f, "k").group(name)->pending.find(at.id());
      REQUIRE(made != nullptr);
      CHECK(made->consumer->first == at.value().consumer->first);
      CHECK(made->delivered_ms == at.value().delivered_ms);
      CHECK(made->deliveries == at.value().deliveries);
    }
  }
}

TEST_CASE("rdb pieces: a damaged value does not end the file") {
  std::string list = "\x12\x01\x02";
  put_rdb_compressed(std::string(2 * kWholeBytes, 'x'), &list);  // It is large only when unpacked.
  CommandFixture f;
  CHECK(!load(f, file_of(list)));
}

TEST_CASE("RESTORE ADDGROUPS takes only a stream without entries, for a stream that exists") {
  CommandFixture f;
  f.run({"XGROUP", "CREATE", "groups", "g", "5", "MKSTREAM"});
  f.run({"XADD", "s", "1", "f", "v"});
  f.run({"RPUSH", "list", "a"});
  const auto add = [&f](const char* key, const char* from) {
    return f.run({"RESTORE", key, "0", dump_of(f, from), "ADDGROUPS"});
  };
  CHECK(add("absent", "groups") == "-ERR no such key\r\n");
  CHECK(add("list", "groups").starts_with("-WRONGTYPE"));
  CHECK(add("s", "list") == "-ERR Bad data format\r\n");
  CHECK(add("groups", "s") == "-ERR Bad data format\r\n");
  CHECK(f.run({"RESTORE", "s", "0", dump_of(f, "groups"), "ADDGROUPS", "REPLACE"}) ==
        "-ERR syntax error\r\n");
  CHECK(add("s", "groups") == "+OK\r\n");
  CHECK(stream_at(f, "s").group("g")->last_id == StreamId{5, 0});
}

}  // namespace
}  // namespace holdfast::rdb_large_value_test
