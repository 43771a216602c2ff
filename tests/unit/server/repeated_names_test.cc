// Commands with an effect for each element do not multiply long names without a bound.
#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "store/rdb/rdb_value.h"
#include "store/types/stream/stream.h"
#include "tests/support/command_fixture.h"
#include "tests/support/scripted_engine.h"

namespace holdfast::repeated_names_test {
namespace {

using Words = std::vector<std::string>;

constexpr int kTooMany = 700;

std::string long_name() { return std::string(100'000, 'n'); }

// `words`, and then `each` so many times, with a falling number in place of "#".
Words repeated(Words words, const Words& each, int times = kTooMany) {
  for (int i = times; i > 0; --i) {
    for (const std::string& word : each) words.push_back(word == "#" ? std::to_string(i) : word);
  }
  return words;
}

bool is_refused(CommandFixture& f, const Words& words) {
  const Seq before = f.shard().last_seq();
  return f.run(words).starts_with("-ERR too many elements for such a long name") &&
         f.shard().last_seq() == before;
}

std::string zeros(int count) {
  std::string array = "[0";
  for (int i = 1; i < count; ++i) array += ",0";
  return array + "]";
}

}  // namespace

TEST_CASE("repeated names: a long key allows few fields, items or matches") {
  CommandFixture f;
  const std::string key = long_name();
  CHECK(is_refused(f, repeated({"BITFIELD", key}, {"INCRBY", "u8", "0", "1"})));
  CHECK(f.run(repeated({"BITFIELD", key}, {"GET", "u8", "0"})).starts_with("*700\r\n"));
  CHECK(is_refused(f, repeated({"BF.MADD", key}, {"#"})));
  CHECK(is_refused(f, repeated({"BF.INSERT", key, "ITEMS"}, {"#"})));
  CHECK(f.run(repeated({"BF.MADD", key + "b"}, {"#"}, 10)).starts_with("*10\r\n"));
  REQUIRE(f.run({"JSON.SET", key, "$", zeros(kTooMany)}) == "+OK\r\n");
  CHECK(is_refused(f, {"JSON.NUMINCRBY", key, "$[*]", "1"}));
  CHECK(is_refused(f, {"JSON.MSET", key, "$[:350]", "1", key, "$[350:]", "1"}));
}

TEST_CASE("repeated names: PFADD logs a long key once, and gives the same value") {
  auto owned = std::make_unique<ScriptedEngine>();
  ScriptedEngine& engine = *owned;
  CommandFixture f({}, std::move(owned));
  const std::string key = long_name();
  for (const std::string& name : {key, std::string("short")}) {
    f.run(repeated({"PFADD", name}, {"#"}, 3000));
    REQUIRE(f.run({"STRLEN", name}) == ":12304\r\n");  // It is dense.
    CHECK(f.run(repeated({"PFADD", name}, {"#"}, 3100)) == ":1\r\n");
  }
  CHECK(f.run({"GET", key}) == f.run({"GET", "short"}));
  engine.hold();
  f.client().send(repeated({"PFADD", key}, {"#"}, 3200));
  f.advance_ms(50);
  CHECK(f.shard().uncommitted_bytes() > key.size());
  CHECK(f.shard().uncommitted_bytes() < 2 * key.size());
}

TEST_CASE("repeated names: a long group allows few streams, unordered ids or restored claims") {
  CommandFixture f;
  const std::string name = long_name();
  f.run({"XADD", "s", "1", "f", "v"});
  REQUIRE(f.run({"XGROUP", "CREATE", "s", name, "0"}) == "+OK\r\n");
  CHECK(is_refused(f, repeated({"XCLAIM", "s", name, "c", "0"}, {"#"})));
  CHECK(is_refused(
      f, repeated(repeated({"XREADGROUP", "GROUP", name, "c", "STREAMS"}, {"s"}), {"0"})));

  Stream stream;
  StreamGroup& group = *stream.make_group(name);
  auto& owner = *Stream::make_consumer(group, "c");
  for (uint64_t ms = 1; ms <= kTooMany; ++ms) Stream::assign(group, owner, {ms, 0}, 1, 1);
  std::string payload;
  kStreamType.encode({Encoding::kStream, &stream}, &payload);
  put_dump_footer(kRdbVersionWritten, &payload);
  CHECK(is_refused(f, {"RESTORE", "s", "0", payload, "ADDGROUPS"}));
}

}  // namespace holdfast::repeated_names_test
