// Strings that change only if they are what the client thinks: SET IFEQ and its kin, DELEX,
// DELIFEQ, MSETEX, INCREX; and DIGEST.
#include <doctest/doctest.h>

#include <string>

#include "tests/support/after_restart.h"
#include "tests/support/play.h"

namespace holdfast::strings_conditions_test {

namespace {

using Words = std::vector<std::string>;

const std::string kNil = "$-1\r\n";
const std::string kSyntaxError = "-ERR syntax error\r\n";
const std::string kWrongType =
    "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n";
const std::string kNoDigest = "-ERR must be exactly 16 hexadecimal characters\r\n";
const std::string kHello = "9555e8555c62dcfd";  // XXH3 of "hello"

std::string bulk(const std::string& text) {
  return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
}

std::string pair(int64_t value, int64_t applied) {
  return "*2\r\n:" + std::to_string(value) + "\r\n:" + std::to_string(applied) + "\r\n";
}

}  // namespace

TEST_CASE("set: only over a value, or a digest, that is known") {
  CommandFixture f({}, std::make_unique<MemEngine>(true));
  f.run({"RPUSH", "l", "a"});
  play(f, {
              {{"SET", "k", "v", "IFEQ", "v"}, kNil},
              {{"SET", "k", "v", "IFDEQ", "short"}, kNil},
              {{"EXISTS", "k"}, ":0\r\n"},
              {{"SET", "k", "hello", "IFNE", "x"}, "+OK\r\n"},
              {{"SET", "k", "x", "IFNE", "hello"}, kNil},
              {{"SET", "k", "x", "ifeq", "Hello"}, kNil},
              {{"DIGEST", "k"}, bulk(kHello)},
              {{"SET", "k", "x", "IFDNE", kHello}, kNil},
              {{"SET", "k", "x", "IFDEQ", "5"}, kNoDigest},
              {{"SET", "k", "x", "IFDEQ", "5", "GET"}, kNoDigest},
              {{"SET", "k", "x", "GET", "IFDNE", "0000000000000000", "EX", "100"}, bulk("hello")},
              {{"SET", "k", "hello", "IFEQ", "y", "GET"}, bulk("x")},
              {{"SET", "k", "hello", "IFEQ", "x", "KEEPTTL"}, "+OK\r\n"},
              {{"TTL", "k"}, ":100\r\n"},
              {{"SET", "k", "12", "IFDEQ", "9555E8555C62DCFD"}, "+OK\r\n"},
              {{"SET", "k", "13", "IFEQ", "12"}, "+OK\r\n"},
              {{"SET", "l", "x", "IFEQ", "a"}, kWrongType},
              {{"SET", "l", "x", "IFDNE", kHello}, kWrongType},
              {{"SET", "k", "x", "IFEQ"}, kSyntaxError},
              {{"SET", "k", "x", "IFEQ", "13", "NX"}, kSyntaxError},
              {{"SET", "k", "x", "XX", "IFEQ", "13"}, kSyntaxError},
              {{"SET", "k", "x", "IFEQ", "13", "IFNE", "1"}, kSyntaxError},
              {{"GETEX", "k", "IFEQ", "13"}, kSyntaxError},
              {{"GET", "k"}, bulk("13")},
          });
  CHECK(after_restart(f) == contents(f.keyspace()));
}

TEST_CASE("digest, delex, delifeq") {
  CommandFixture f({}, std::make_unique<MemEngine>(true));
  f.run({"MSET", "a", "hello", "b", "hello", "c", "12", "d", "hello", "stays", ""});
  f.run({"RPUSH", "l", "a"});
  play(f, {
              {{"DIGEST", "none"}, kNil},
              {{"DIGEST", "l"}, kWrongType},
              {{"DIGEST", "stays"}, bulk("2d06800538d394c2")},
              {{"DELIFEQ", "a", "hell"}, ":0\r\n"},
              {{"DELIFEQ", "a", "hello"}, ":1\r\n"},
              {{"DELIFEQ", "a", "hello"}, ":0\r\n"},
              {{"DELIFEQ", "l", "a"}, kWrongType},
              {{"DELIFEQ", "a"}, "-ERR wrong number of arguments for 'delifeq' command\r\n"},
              {{"DELEX", "b", "IFNE", "hello"}, ":0\r\n"},
              {{"DELEX", "b", "IFDNE", kHello}, ":0\r\n"},
              {{"DELEX", "b", "IFDEQ", "x"}, kNoDigest},
              {{"DELEX", "b", "ifdeq", kHello}, ":1\r\n"},
              {{"DELEX", "c", "IFEQ", "12"}, ":1\r\n"},
              {{"DELEX", "d", "NX", "12"},
               "-ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE\r\n"},
              {{"DELEX", "d", "IFNE", "12"}, ":1\r\n"},
              {{"DELEX", "d", "NX", "12"}, ":0\r\n"},
              {{"DELEX", "l", "IFEQ", "a"},
               "-ERR Key should be of string type if conditions are specified\r\n"},
              {{"DELEX", "l", "IFEQ"}, "-ERR wrong number of arguments for 'delex' command\r\n"},
              {{"DELEX", "l"}, ":1\r\n"},
              {{"DELEX", "l"}, ":0\r\n"},
              {{"KEYS", "*"}, "*1\r\n" + bulk("stays")},
          });
  CHECK(after_restart(f) == contents(f.keyspace()));
}

TEST_CASE("msetex") {
  CommandFixture f({}, std::make_unique<MemEngine>(true));
  const std::string pairs = "-ERR wrong number of key-value pairs\r\n";
  play(f, {
              {{"MSETEX", "2", "a", "1", "b", "2", "XX"}, ":0\r\n"},
              {{"MSETEX", "2", "a", "1", "b", "2", "NX", "EX", "100"}, ":1\r\n"},
              {{"MSETEX", "2", "c", "1", "b", "3", "NX"}, ":0\r\n"},
              {{"EXISTS", "c"}, ":0\r\n"},
              {{"MSETEX", "3", "a", "3", "b", "4", "c", "5", "KEEPTTL"}, ":1\r\n"},
              {{"MGET", "a", "b", "c"}, "*3\r\n" + bulk("3") + bulk("4") + bulk("5")},
              {{"TTL", "b"}, ":100\r\n"},
              {{"TTL", "c"}, ":-1\r\n"},
              {{"MSETEX", "1", "b", "4", "XX"}, ":1\r\n"},
              {{"TTL", "b"}, ":-1\r\n"},
              {{"MSETEX", "2", "b", "4", "gone", "4", "PXAT", "1"}, ":1\r\n"},
              {{"EXISTS", "b", "gone"}, ":0\r\n"},
              {{"MSETEX", "0", "a", "1"}, "-ERR invalid numkeys value\r\n"},
              {{"MSETEX", "x", "a", "1"}, "-ERR invalid numkeys value\r\n"},
              {{"MSETEX", "2", "a", "1"}, pairs},
              {{"MSETEX", "2147483647", "a", "1"}, pairs},
              {{"MSETEX", "1", "a", "1", "b", "1"}, kSyntaxError},
              {{"MSETEX", "1", "a", "1", "NX", "XX"}, kSyntaxError},
              {{"MSETEX", "1", "a", "1", "GET"}, kSyntaxError},
              {{"MSETEX", "1", "a", "1", "EX", "0"},
               "-ERR invalid expire time in 'msetex' command\r\n"},
              {{"COMMAND", "GETKEYS", "MSETEX", "2", "a", "1", "b", "2", "EX", "1"},
               "*2\r\n" + bulk("a") + bulk("b")},
              {{"COMMAND", "GETKEYS", "MSETEX", "2", "a", "1", "b"},
               "-ERR Invalid arguments specified for command\r\n"},
              {{"COMMAND", "GETKEYSANDFLAGS", "DELEX", "a"},
               "*1\r\n*2\r\n" + bulk("a") + "*2\r\n+RM\r\n+delete\r\n"},
              {{"COMMAND", "GETKEYSANDFLAGS", "SET", "a", "b", "IFEQ", "c"},
               "*1\r\n*2\r\n" + bulk("a") + "*3\r\n+RW\r\n+access\r\n+update\r\n"},
          });
  CHECK(after_restart(f) == contents(f.keyspace()));
}

TEST_CASE("increx: integers") {
  CommandFixture f({}, std::make_unique<MemEngine>(true));
  const std::string most = "9223372036854775807", least = "-9223372036854775808";
  f.run({"SET", "big", "9223372036854775800"});
  play(
      f,
      {
          {{"INCREX", "k"}, pair(1, 1)},
          {{"INCREX", "k", "BYINT", "-11"}, pair(-10, -11)},
          {{"INCREX", "k", "BYINT", "20", "UBOUND", "5"}, pair(-10, 0)},
          {{"INCREX", "k", "UBOUND", "5", "SATURATE", "BYINT", "20"}, pair(5, 15)},
          {{"INCREX", "k", "LBOUND", "5", "BYINT", "0"}, pair(5, 0)},
          {{"INCREX", "k", "LBOUND", "9", "SATURATE"}, pair(9, 4)},
          {{"INCREX", "none", "BYINT", "5", "LBOUND", "10"}, pair(0, 0)},
          {{"EXISTS", "none"}, ":0\r\n"},
          {{"INCREX", "big", "BYINT", "8"}, pair(9223372036854775800, 0)},
          {{"INCREX", "big", "BYINT", "8", "SATURATE"}, pair(9223372036854775807, 7)},
          {{"INCREX", "big", "UBOUND", least, "SATURATE"},
           "-ERR applied increment would overflow\r\n"},
          {{"GET", "big"}, bulk(most)},
          {{"INCREX", "k", "BYINT", "1.5"}, "-ERR Increment is not an integer or out of range\r\n"},
          {{"INCREX", "k", "LBOUND", "x"}, "-ERR LBOUND is not an integer or out of range\r\n"},
          {{"INCREX", "k", "UBOUND", "inf"}, "-ERR UBOUND is not an integer or out of range\r\n"},
          {{"INCREX", "k", "LBOUND", "2", "UBOUND", "1"},
           "-ERR LBOUND can't be greater than UBOUND\r\n"},
          {{"INCREX", "k", "ENX"}, "-ERR ENX flag requires an expiration\r\n"},
          {{"INCREX", "k", "EX", "0"}, "-ERR invalid expire time in 'increx' command\r\n"},
      });
  for (const Words& options : std::vector<Words>{{"FOO"},
                                                 {"BYINT"},
                                                 {"BYINT", "1", "BYINT", "1"},
                                                 {"BYINT", "1", "BYFLOAT", "1"},
                                                 {"SATURATE", "SATURATE"},
                                                 {"EX", "1", "PX", "1"},
                                                 {"PERSIST", "EX", "1"},
                                                 {"ENX", "PERSIST"},
                                                 {"NX"},
                                                 {"KEEPTTL"}}) {
    Words call{"INCREX", "k"};
    call.insert(call.end(), options.begin(), options.end());
    CAPTURE(options[0]);
    CHECK(f.run(call) == kSyntaxError);
  }
  f.run({"RPUSH", "l", "a"});
  f.run({"SET", "text", "a"});
  CHECK(f.run({"INCREX", "l"}) == kWrongType);
  CHECK(f.run({"INCREX", "text"}) == "-ERR value is not an integer or out of range\r\n");
  CHECK(after_restart(f) == contents(f.keyspace()));
}

TEST_CASE("increx: with an expiry") {
  CommandFixture f({}, std::make_unique<MemEngine>(true));
  play(f, {
              {{"INCREX", "k", "EX", "100", "ENX"}, pair(1, 1)},
              {{"INCREX", "k", "EX", "10", "ENX"}, pair(2, 1)},
              {{"TTL", "k"}, ":100\r\n"},
              {{"INCREX", "k"}, pair(3, 1)},
              {{"INCREX", "k", "EX", "10", "UBOUND", "3"}, pair(3, 0)},
              {{"INCREX", "k", "PXAT", "1", "ENX"}, pair(4, 1)},
              {{"TTL", "k"}, ":100\r\n"},
              {{"INCREX", "k", "PERSIST"}, pair(5, 1)},
              {{"TTL", "k"}, ":-1\r\n"},
              {{"INCREX", "other", "PX", "5000"}, pair(1, 1)},
              {{"TTL", "other"}, ":5\r\n"},
              {{"INCREX", "k", "EXAT", "1"}, pair(6, 1)},
              {{"INCREX", "none", "EXAT", "1"}, pair(1, 1)},
              {{"KEYS", "*"}, "*1\r\n" + bulk("other")},
          });
  CHECK(after_restart(f) == contents(f.keyspace()));
}

TEST_CASE("increx: floats") {
  CommandFixture f({}, std::make_unique<MemEngine>(true));
  const auto both = [](const std::string& value, const std::string& applied) {
    return "*2\r\n" + bulk(value) + bulk(applied);
  };
  f.run({"MSET", "inf", "inf", "text", "a"});
  play(f,
       {
           {{"INCREX", "f", "BYFLOAT", "1.5"}, both("1.5", "1.5")},
           {{"INCREX", "f", "BYFLOAT", "0.25", "UBOUND", "inf"}, both("1.75", "0.25")},
           {{"INCREX", "f", "BYFLOAT", "10", "UBOUND", "5.5"}, both("1.75", "0")},
           {{"INCREX", "f", "BYFLOAT", "10", "UBOUND", "5.5", "SATURATE"}, both("5.5", "3.75")},
           {{"INCREX", "f", "BYFLOAT", "-10", "LBOUND", "-1", "SATURATE"}, both("-1", "-6.5")},
           {{"GET", "f"}, bulk("-1")},
           {{"INCREX", "f", "BYFLOAT", "x"}, "-ERR Increment is not a valid float\r\n"},
           {{"INCREX", "f", "BYFLOAT", "inf"}, "-ERR BYFLOAT increment cannot be Infinity\r\n"},
           {{"INCREX", "f", "BYFLOAT", "1", "LBOUND", "x"}, "-ERR LBOUND is not a valid float\r\n"},
           {{"INCREX", "f", "BYFLOAT", "1", "UBOUND", "x"}, "-ERR UBOUND is not a valid float\r\n"},
           {{"INCREX", "f", "BYFLOAT", "1", "LBOUND", "inf"},
            "-ERR LBOUND can't be greater than UBOUND\r\n"},
           {{"INCREX", "f", "BYFLOAT", "1", "LBOUND", "inf", "UBOUND", "inf", "SATURATE"},
            "-ERR applied increment would be Infinity\r\n"},
           {{"INCREX", "inf", "BYFLOAT", "1"}, "-ERR value cannot be Infinity\r\n"},
           {{"INCREX", "text", "BYFLOAT", "1"}, "-ERR value is not a valid float\r\n"},
       });
  CHECK(f.run3({"INCREX", "f", "BYFLOAT", "1.5"}) == "*2\r\n,0.5\r\n,1.5\r\n");
  CHECK(after_restart(f) == contents(f.keyspace()));
}

}  // namespace holdfast::strings_conditions_test
