// RDB files: every section and type of versions 1 to 15 and of Valkey 9, in any parts, with what
// becomes of them at a server that restores them; and bytes that are none.
#include "store/rdb/rdb_file.h"

#include <doctest/doctest.h>

#include <bit>
#include <string>
#include <vector>

#include "base/codec.h"
#include "base/random.h"
#include "store/rdb/rdb_codec.h"
#include "store/rdb/rdb_value.h"
#include "store/types/listpack.h"
#include "tests/support/command_fixture.h"

namespace holdfast::rdb_file_test {
namespace {

constexpr int64_t kFar = 4'000'000'000'000;  // a time of expiry

std::string length(uint64_t n) {
  std::string out;
  put_rdb_length(n, &out);
  return out;
}

std::string text(std::string_view value) {
  std::string out;
  put_rdb_string(value, &out);
  return out;
}

template <typename T>
std::string fixed(T value) {
  std::string out;
  put_fixed(out, value);
  return out;
}

std::string listpack(const std::vector<std::string>& elements) {
  Listpack pack(Listpack::create());
  for (const std::string& each : elements) pack.append(each);
  std::string out = text(pack.bytes());
  Listpack::destroy(pack.block());
  return out;
}

std::string op(int code) { return std::string(1, static_cast<char>(code)); }

std::string key(int type, std::string_view name, const std::string& value) {
  return op(type) + text(name) + value;
}

std::string file(std::string_view header, const std::string& sections) {
  std::string out = std::string(header) + sections + op(255);
  return out + fixed(crc64(out));
}

// What is found in it, given in parts of at most `part` bytes more than are needed; each key as it
// is at a server that has restored it, asked with `question` behind its name.
std::string read_with(RdbFile file, const std::string& bytes, size_t part,
                      const std::vector<std::string>& question) {
  std::string seen;
  CommandFixture server;
  const auto ask = [&] {
    const std::string& name = file.key().name;
    std::vector<std::string> command = question;
    if (question.empty()) command = {"TYPE"};
    command.insert(command.begin() + 1, name);
    std::string answer = server.run(command);
    for (size_t end = 0; (end = answer.find("\r\n")) != std::string::npos;) {
      answer.replace(end, 2, " ");
    }
    seen += std::to_string(file.key().db) + " " + name + " " + answer + "|";
  };
  size_t taken = 0, given = 0;
  while (true) {
    std::string_view input = std::string_view(bytes).substr(taken, given - taken);
    const Result<RdbFile::Found> found = file.next(&input);
    taken = given - input.size();
    if (!found.ok()) {
      seen += "error: " + found.status().message() + "|";
      return seen;
    }
    if (found.value() == RdbFile::Found::kNothing) {
      if (given == bytes.size()) break;
      given += std::min(part, bytes.size() - given);
    } else if (found.value() == RdbFile::Found::kEnd) {
      seen += "end|";
      break;
    } else if (found.value() == RdbFile::Found::kFunctions) {
      seen += "functions " + file.value().payload + "|";
    } else if (found.value() != RdbFile::Found::kKey) {
      for (const auto& command : file.piece().commands) CHECK(server.run(command)[0] != '-');
      if (found.value() == RdbFile::Found::kLastPiece) ask();
    } else if (file.value().payload.empty()) {
      seen += file.key().name + ": " + file.value().foreign + "|";
    } else {
      std::string payload = file.value().payload;
      put_dump_footer(file.version(), &payload);
      const std::string& name = file.key().name;
      const std::string restored =
          server.run({"RESTORE", name, std::to_string(file.key().expire_at_ms), payload, "ABSTTL"});
      CHECK(restored == "+OK\r\n");
      ask();
    }
  }
  return seen;
}

// The answers must not depend on whether collections come whole or in pieces.
std::string read(const std::string& bytes, size_t part = SIZE_MAX,
                 const std::vector<std::string>& question = {}) {
  std::string seen = read_with(RdbFile(), bytes, part, question);
  CHECK(read_with(RdbFile(1), bytes, part, question) == seen);
  return seen;
}

TEST_CASE("rdb file: sections of every kind, in any parts") {
  const std::string sections =
      op(250) + text("redis-ver") + text("8.10.0") + op(247) + length(1) + length(2) + length(1) +
      length(1) + length(7) + length(5) + text("notes") + length(0) + op(245) + text("#!lua") +
      op(254) + length(0) + op(251) + length(3) + length(1) + op(244) + length(1) + length(2) +
      length(0) + op(252) + fixed(kFar) + op(248) + length(20) + key(0, "a", text("1")) + op(243) +
      length(1) + fixed(uint32_t{7}) + length(2) + length(3) + length(0) + key(0, "b", text("x")) +
      op(254) + length(3) + op(253) + fixed(int32_t{2'000'000'000}) + op(249) + op(5) +
      key(1, "l", length(2) + text("x") + text("y")) + key(2, "empty", length(0));
  const std::string wanted =
      "functions #!lua|0 a :4000000000000 |0 b :-1 |3 l :2000000000000 |end|";
  for (const size_t part : {size_t{1}, size_t{7}, size_t{1000}}) {
    CHECK(read(file("REDIS0015", sections), part, {"PEXPIRETIME"}) == wanted);
  }
}

TEST_CASE("rdb file: hashes and streams in the forms of newer servers") {
  const std::string expiring =
      length(2) + length(kFar) + text("f") + text("1") + length(0) + text("g") + text("2");
  const std::string relative = fixed(kFar) + length(2) + length(1) + text("f") + text("1") +
                               length(0) + text("g") + text("2");
  const std::string packed = listpack({"f", "1", std::to_string(kFar), "g", "2", "0"});
  const std::string times = "0 h *2 :4000000000000 :-1 |end|";
  const std::vector<std::string> ask = {"HPEXPIRETIME", "FIELDS", "2", "f", "g"};
  CHECK(read(file("REDIS0012", key(22, "h", expiring)), 9, ask) == times);
  CHECK(read(file("REDIS0012", key(23, "h", packed)), 9, ask) == times);
  CHECK(read(file("REDIS0012", key(24, "h", relative)), 9, ask) == times);
  CHECK(read(file("REDIS0012", key(25, "h", fixed(kFar) + packed)), 9, ask) == times);
  const std::string valkey =
      length(2) + text("f") + text("1") + fixed(kFar) + text("g") + text("2") + fixed(int64_t{-1});
  CHECK(read(file("VALKEY080", key(22, "h", valkey)), 9, ask) == times);

  const std::string templates = op(242) + length(4) + length(2) + text("f") + text("g");
  const std::vector<std::string> get = {"HMGET", "g", "f"};
  const std::string values = "0 h *2 $1 2 $1 1 |end|";
  const auto templated = [&](int type, const std::string& value) {
    return read(file("REDIS0015", templates + key(type, "h", value)), 9, get);
  };
  CHECK(templated(30, listpack({"4", "1", "2"})) == values);
  CHECK(templated(32, length(4) + text("1") + text("2")) == values);
  CHECK(templated(29, length(0) + listpack({"f", "g"}) + listpack({"0", "1", "2"})) == values);
  CHECK(templated(31, length(1) + length(2) + text("f") + text("g") + text("1") + text("2")) ==
        values);
  CHECK(templated(32, length(5) + text("1") + text("2")) ==
        "error: at the key \"h\": a hash has a template that is not in the file|");
}

TEST_CASE("rdb file: what a stream's consumers gave back stays pending") {
  CommandFixture server;
  for (const char* id : {"1-1", "2-1"}) server.run({"XADD", "s", id, "f", "v"});
  server.run({"XGROUP", "CREATE", "s", "g", "0"});
  server.run({"XREADGROUP", "GROUP", "g", "c", "COUNT", "1", "STREAMS", "s", ">"});
  const Object* stream = server.keyspace().find(0, server.keyspace().key("s"));
  std::string saved;
  collection_type(ObjectType::kStream).encode(stream->collection(), &saved);
  REQUIRE(saved[0] == 21);
  // Its one group: a pending entry, then its consumer, which has that. As given back it is
  // nobody's.
  const std::string id = fixed(std::byteswap(uint64_t{1})) + fixed(std::byteswap(uint64_t{1}));
  const std::string consumer =
      length(1) + text("c") + saved.substr(saved.size() - 33, 16) + length(1) + id;
  REQUIRE(saved.ends_with(consumer));
  const std::string head = saved.substr(1, saved.size() - 1 - consumer.size());
  const std::string producers = length(4000000000) + length(100) + length(1) + text("p") +
                                length(1) + text("i") + length(1) + length(1) + length(5) +
                                length(6);
  const std::vector<std::string> record = {"XIDMPRECORD", "p", "i", "2-1"};
  const std::vector<std::string> ask = {"XPENDING", "g"};
  const std::string of_c = "0 s *4 :1 $3 1-1 $3 1-1 *1 *2 $1 c $1 1 |end|";
  const std::string released = "0 s *4 :1 $3 1-1 $3 1-1 *0 |end|";
  CHECK(read(file("REDIS0013", key(26, "s", head + consumer + producers)), 9, ask) == of_c);
  const std::string none = length(0);
  CHECK(read(file("REDIS0014", key(27, "s", head + consumer + none + producers)), 9, ask) == of_c);
  CHECK(read(file("REDIS0014", key(27, "s", head + none + length(1) + id + producers)), 9, ask) ==
        released);
  // What a producer has sent is known.
  CHECK(read(file("REDIS0013", key(26, "s", head + consumer + producers)), 9, record) ==
        "0 s -ERR IID already exists for this producer with a different stream ID |end|");
}

TEST_CASE("rdb file: what others write is named") {
  // "ReJSON-RL" with version 3, as 54 bits of letters and 10 of the version.
  constexpr uint64_t kJson = 0x45e25238df912c00 + 3;
  const auto module = [](uint64_t id) {
    return length(id) + length(5) + text("{\"a\":1}") + length(0);
  };
  CHECK(rdb_module_name(kJson) == "ReJSON-RL");
  CHECK(read(file("REDIS0011", key(7, "j", module(kJson))), 9, {"JSON.GET"}) ==
        "0 j $7 {\"a\":1} |end|");
  const std::string cbor = length(kJson + 1) + length(5) + text("\x82\x01\xf5") + length(0);
  CHECK(read(file("REDIS0011", key(7, "j", cbor)), 9, {"JSON.GET"}) == "0 j $8 [1,true] |end|");
  CHECK(read(file("REDIS0011", key(7, "j", module(kJson + 2)))) ==
        "j: a value of the module ReJSON-RL|end|");
  const std::string array = length(2) + length(1) + length(3) + length(0) + length(1) +
                            fixed(int64_t{5}) + length(1) + length(3) + text("x");
  CHECK(read(file("REDIS0014", key(28, "a", array))) ==
        "a: an array, which Redis has since 8.8|end|");
  CHECK(read(file("REDIS0015", key(33, "g\n", text("x")))) ==
        "error: at the key \"g\\n\": a value has type 33, whose end is not known|");
  CHECK(read(file("REDIS0011", op(246) + text("x"))) ==
        "error: it has a section of opcode 246, which is not known here: a newer Redis may have "
        "written it|");
  CHECK(read(file("VALKEY080", key(24, "h", text("x")))) ==
        "error: at the key \"h\": a value has type 24, which a newer Valkey writes|");
  CHECK(read(file("VALKEY081", "")) ==
        "error: its version 81 is of a newer Valkey than is known here|");
  CHECK(read(file("REDIS0017", "")) ==
        "error: its version 17 is of a newer Redis than is known here|");
  CHECK(read("*1\r\n$4\r\nPING\r\n") == "error: it does not begin as an RDB file does|");
}

TEST_CASE("rdb file: damage is found") {
  std::string whole = file("REDIS0011", key(0, "k", text("a value")));
  CHECK(read(whole) == "0 k +string |end|");
  CHECK(read(whole.substr(0, whole.size() - 1)) == "0 k +string |");  // has no end
  whole[14] ^= 1;
  CHECK(read(whole) == "0 k +string |error: its checksum is not that of its bytes|");
  whole.replace(whole.size() - 8, 8, 8, '\0');  // who saved it did not compute one
  CHECK(read(whole) == "0 k +string |end|");
  CHECK(read("REDIS0003" + key(0, "k", text("v")) + op(255)) == "0 k +string |end|");

  SeededRandom random(5);
  const std::string good = file("REDIS0015", key(4, "h", length(1) + text("f") + text("v")) +
                                                 key(15, "s", std::string(3, '\1')));
  for (int i = 0; i < 2000; ++i) {
    std::string bad = good;
    bad[9 + random.below(bad.size() - 9)] = static_cast<char>(random.next());
    RdbFile file;
    std::string_view input = bad;
    while (true) {
      const Result<RdbFile::Found> found = file.next(&input);
      if (!found.ok() || found.value() == RdbFile::Found::kNothing) break;
      if (found.value() == RdbFile::Found::kEnd) break;
    }
  }
}

}  // namespace
}  // namespace holdfast::rdb_file_test
