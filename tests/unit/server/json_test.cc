// The JSON commands, and documents as a type like the others.
#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "server/sync/effect_commands.h"
#include "tests/support/command_fixture.h"
#include "tests/support/flat_reply.h"
#include "tests/support/random_json.h"

namespace holdfast::json_test {

namespace {

struct Fixture : CommandFixture {
  explicit Fixture(const std::string& document = {}, uint64_t tree_bytes = 16 << 10)
      : CommandFixture([=](Options& options) { options.collections.document_bytes = tree_bytes; }) {
    if (!document.empty()) REQUIRE(run({"JSON.SET", "d", "$", document}) == "+OK\r\n");
  }
  // Runs JSON.<name> on the key "d".
  std::string operator()(const std::string& name, std::vector<std::string> args = {}) {
    args.insert(args.begin(), {"JSON." + name, "d"});
    return flat(run(args));
  }
};

// A fixture that keeps the commands which a follower would get.
struct Followed : Fixture, ChangeListener {
  explicit Followed(const std::string& document) : Fixture(document) {
    server().shards().listen(kWatchedKeys, this);
  }
  ~Followed() override { server().shards().listen(kWatchedKeys, nullptr); }

  void after(Shard&, const Effect& effect, bool) override { commands.append(effect, &sent); }
  std::string take_sent() { return std::exchange(sent, {}); }

  EffectCommands commands{true};
  std::string sent;
};

// A command that changes the document somewhere, or fails.
std::vector<std::string> random_change(Random& random, const std::string& document) {
  const json::Place place = random_json_place(random, json::Value(document));
  const std::string paths[] = {json::path_of(place), json::path_of(place) + "[*]", "$..n1",
                               "$..[1]"};
  const std::string &path = paths[random.below(2) * random.below(4)],
                    value = random_json(random, 2);
  const std::string n = std::to_string(random.below(4));
  std::vector<std::vector<std::string>> all = {
      {"JSON.SET", "d", path, value},       {"JSON.SET", "d", path, random_json(random, 3)},
      {"JSON.MERGE", "d", path, value},     {"JSON.DEL", "d", path},
      {"JSON.ARRAPPEND", "d", path, value}, {"JSON.ARRINSERT", "d", path, n, value, "1"},
      {"JSON.ARRPOP", "d", path, n},        {"JSON.ARRTRIM", "d", path, n, "-2"},
      {"JSON.NUMINCRBY", "d", path, n},     {"JSON.STRAPPEND", "d", path, "\"\\n\""},
      {"JSON.TOGGLE", "d", path},           {"JSON.CLEAR", "d", path}};
  return all[random.below(all.size())];
}

}  // namespace

TEST_CASE("json commands: SET and GET") {
  Fixture f;
  CHECK(f("GET") == "nil");
  CHECK(f("SET", {"$.a", "1"}) == "-ERR new objects must be created at the root");
  CHECK(f("SET", {"$", "{}", "XX"}) == "nil");
  CHECK(f("SET", {".", R"({"a": {"b": 1}, "c": [{"b": 2}]})", "NX"}) == "OK");
  CHECK(f("SET", {"$", "1", "NX"}) == "nil");
  CHECK(f("SET", {"$..b", "3"}) == "OK");
  CHECK(f("SET", {"a.new", "[]"}) == "OK");
  CHECK(f("SET", {"$.none.x", "1"}) == "nil");
  CHECK(f("SET", {"$.c[1]", "1"}) == "-ERR array index out of range");
  CHECK(f("SET", {"$..none", "1"}).starts_with("-ERR wrong static path"));
  CHECK(f("GET") == R"({"a":{"b":3,"new":[]},"c":[{"b":3}]})");
  CHECK(f("GET", {"$..b"}) == "[3,3]");
  CHECK(f("GET", {"..b"}) == "3");
  CHECK(f("GET", {"$.none"}) == "[]");
  CHECK(f("GET", {".none"}) == "-ERR Path '$.none' does not exist");
  CHECK(f("GET", {"a.b", ".c"}) == R"({"a.b":3,".c":[{"b":3}]})");
  CHECK(f("GET", {"a.b", "$.none"}) == R"({"a.b":[3],"$.none":[]})");
  CHECK(f("GET", {"INDENT", "-", "NEWLINE", "|", "SPACE", "_", ".c"}) == R"([|-{|--"b":_3|-}|])");
  CHECK(flat(f.run({"JSON.MGET", "d", "none", "$.a.b"})) == "[[3] nil]");
}

TEST_CASE("json commands: a document is a key like others") {
  Fixture f("{}");
  CHECK(f.run({"TYPE", "d"}) == "+ReJSON-RL\r\n");
  CHECK(flat(f.run({"SCAN", "0", "TYPE", "rejson-rl"})).ends_with("[d]]"));
  f.run({"EXPIRE", "d", "100"});
  CHECK(f("SET", {"$", "[1]"}) == "OK");
  CHECK(f.run({"TTL", "d"}) == ":100\r\n");
  CHECK(f("ARRPOP") == "1");
  CHECK(f.run({"COPY", "d", "e"}) == ":1\r\n");
  CHECK(flat(f.run({"RESTORE", "r", "0", flat(f.run({"DUMP", "d"}))})) == "OK");
  CHECK(flat(f.run({"JSON.MGET", "d", "e", "r", "."})) == "[[] [] []]");
  CHECK(f.run({"GET", "d"}).starts_with("-WRONGTYPE"));
  CHECK(f("DEL") == "1");
  f.run({"SET", "d", "{}"});
  CHECK(f("SET", {"$", "{}"}).starts_with("-WRONGTYPE"));
}

TEST_CASE("json commands: MSET sets all or nothing") {
  Fixture f(R"({"a":1})");
  CHECK(f("MSET", {"$.a", "2", "e", "$.a", "1"}) == "-ERR new objects must be created at the root");
  CHECK(f("MSET", {"$.a", "2", "e", "$", "{"}).starts_with("-ERR"));
  CHECK(f("MSET", {"$", "5", "d", "$.a", "2"}).starts_with("-ERR JSON.MSET cannot set a value"));
  CHECK(f("GET") == R"({"a":1})");
  CHECK(f("MSET", {"$.a", "2", "e", "$", "[]", "d", "$.b", "3"}) == "OK");
  CHECK(flat(f.run({"JSON.MGET", "d", "e", "."})) == R"([{"a":2,"b":3} []])");
}

TEST_CASE("json commands: MERGE, DEL and CLEAR") {
  Fixture f(R"({"a":{"b":1,"c":2},"d":[1],"n":5,"s":"x"})");
  CHECK(f("MERGE", {"$", R"({"a":{"b":null,"e":{"f":null,"g":1}},"d":{"x":null},"z":null})"}) ==
        "OK");
  CHECK(f("MERGE", {"$.s", "null"}) == "OK");
  CHECK(f("GET") == R"({"a":{"c":2,"e":{"g":1}},"d":{},"n":5})");
  CHECK(f("CLEAR", {"$.*"}) == "2");
  CHECK(f("GET") == R"({"a":{},"d":{},"n":0})");
  f("SET", {"$", R"([0,{"a":{"a":1}},2,3,{"a":4}])"});
  CHECK(f("DEL", {"$..a"}) == "2");
  CHECK(f("DEL", {"$[3,0,3]"}) == "2");
  CHECK(f("GET") == "[{},2,{}]");
}

TEST_CASE("json commands: MERGE adds members in the order of the patch") {
  Fixture f(R"({"m":{},"z":0})");
  CHECK(f("MERGE", {"$", R"({"b":1,"m":{"x":1,"z":2,"y":3},"c":2,"z":null,"a":3})"}) == "OK");
  CHECK(f("GET") == R"({"m":{"x":1,"z":2,"y":3},"b":1,"c":2,"a":3})");
}

TEST_CASE("json commands: a follower gets edits under a name of any length") {
  const std::string name(70'000, 'n');
  Followed f("{}");
  Fixture copy("{}", 64);
  CHECK(f("MERGE", {"$", "{\"" + name + "\":[1]}"}) == "OK");
  CHECK(f("ARRAPPEND", {"$.*", "2"}) == "[2]");
  copy.client().send_raw(f.take_sent());
  CHECK(copy.client().received() == "+OK\r\n*1\r\n:2\r\n");
  CHECK(copy("GET", {"$." + name}) == "[[1,2]]");
  for (const char* rest : {".*", "..a", "[0,1]", "[?@]", "["}) {
    CHECK(copy("GET", {"$." + name + rest}) == "-ERR a path may have at most 64 KiB");
  }
}

TEST_CASE("json commands: a follower gets no negative position, which Valkey reads otherwise") {
  Followed f("[0,1,2,3,4,5]");
  CHECK(f("ARRTRIM", {"$", "2", "-2"}) == "[3]");
  CHECK(f("ARRTRIM", {"$", "2", "2"}) == "[1]");
  std::string wanted;
  append_command(&wanted, {"JSON.DEL", "d", "$[5]"});
  for (int i = 0; i < 2; ++i)
    append_command(&wanted, {"JSON.ARRTRIM", "d", "$", "2", "2147483647"});
  CHECK(f.take_sent() == wanted);
}

TEST_CASE("json commands: a follower gets a filter whole that Redis would not reserve alike") {
  Followed f("{}");
  Fixture copy;
  const auto sent_for = [&](const std::string& error, const std::string& expansion) {
    const std::string key = error + " " + expansion;
    f.run({"BF.INSERT", key, "ERROR", error, "EXPANSION", expansion, "ITEMS", "x"});
    const std::string sent = f.take_sent();
    copy.client().send_raw(sent);
    CHECK(copy.client().received() == "+OK\r\n:1\r\n");
    CHECK(copy.run({"DUMP", key}) == f.run({"DUMP", key}));
    return sent;
  };
  CHECK(sent_for("0.25", "32768").find("BF.RESERVE") != std::string::npos);
  CHECK(sent_for("0.3", "2").find("RESTORE") != std::string::npos);
  CHECK(sent_for("0.01", "32769").find("RESTORE") != std::string::npos);
}

TEST_CASE("json commands: arrays") {
  Fixture f(R"({"a":[1,2],"b":{"a":"no"}})");
  CHECK(f("ARRAPPEND", {"$..a", "3", R"({"x":[4]})"}) == "[4 nil]");
  CHECK(f("ARRINSERT", {".a", "-4", "0"}) == "5");
  CHECK(f("ARRINSERT", {".a", "6", "0"}) == "-ERR index out of bounds");
  CHECK(f("ARRINDEX", {"$.a", R"({"x": [4]})"}) == "[4]");
  CHECK(f("ARRINDEX", {"$.a", R"({"x": [4.0]})"}) == "[-1]");
  CHECK(f("ARRINDEX", {"$.a", "3.0"}) == "[-1]");
  CHECK(Fixture("[3,3.00]")("ARRINDEX", {"$", "3.0"}) == "[1]");
  CHECK(f("ARRINDEX", {".a", "3", "0", "-2"}) == "-1");
  CHECK(f("ARRPOP", {".a", "99"}) == R"({"x":[4]})");
  CHECK(f("ARRTRIM", {".a", "1", "-2"}) == "2");
  CHECK(f("GET", {"a"}) == "[1,2]");
  CHECK(f("ARRTRIM", {"$.a", "5", "9"}) == "[0]");
  CHECK(f("ARRPOP", {"$.a"}) == "[nil]");
  CHECK(f("ARRLEN", {".b"}) ==
        "-WRONGTYPE wrong type of path value - expected array but found object");
  CHECK(flat(f.run({"JSON.ARRLEN", "none"})) == "nil");
  CHECK(flat(f.run({"JSON.ARRLEN", "none", "$"})).ends_with("a key that doesn't exist"));
}

TEST_CASE("json commands: numbers, booleans, strings and objects") {
  Fixture f(R"({"i":9223372036854775806,"f":1.5,"t":true,"s":"é\n","o":{"\"":1}})");
  CHECK(f("NUMINCRBY", {".i", "1"}) == "9223372036854775807");
  CHECK(f("NUMINCRBY", {"$.*", "1"}) == "-ERR numeric overflow");
  CHECK(f("NUMMULTBY", {"$['f','t']", "2"}) == "[3.0,null]");
  CHECK(f.run3({"JSON.NUMINCRBY", "d", "$['f','t']", "0.5"}) == "*2\r\n,3.5\r\n_\r\n");
  CHECK(f("NUMMULTBY", {".f", "1e308"}) == "-ERR numeric overflow");
  CHECK(f("TOGGLE", {".t"}) == "false");
  CHECK(f("TOGGLE", {"$.t"}) == "[1]");
  CHECK(f("STRAPPEND", {".s", R"("\u0041")"}) == "4");
  CHECK(f("STRLEN", {"$.*"}) == "[nil nil nil 4 nil]");
  CHECK(f("OBJKEYS", {"$.o"}) == "[[\"]]");
  CHECK(f("OBJLEN") == "5");
  CHECK(f("OBJLEN", {".none"}) == "nil");
  CHECK(f("TYPE", {"$.*"}) == "[integer number boolean string object]");
  CHECK(flat(f.run3({"JSON.TYPE", "d"})) == "[object]");
}

TEST_CASE("json commands: an edit cannot pass the limits") {
  Fixture f(R"({"a":[],"text":")" + std::string(100'000, 'x') + "\"}");
  const std::string deep = std::string(127, '[') + std::string(127, ']');
  CHECK(f("ARRAPPEND", {"$.a", deep}) == "-ERR arrays and objects nest more than 128 deep");
  CHECK(f("SET", {"$.a", deep}) == "OK");
  CHECK(f("SET", {"$.b", "1"}) == "OK");
}

TEST_CASE("json commands: matches cannot multiply a command's work without bound") {
  const std::string large = '"' + std::string(1 << 20, 'x') + '"';
  std::string zeros = "[0";
  for (int i = 0; i < 250; ++i) zeros += ",0";
  zeros += ']';
  CHECK(Fixture("{" + large + ":" + zeros + "}")("TYPE", {"$.*[*]"}).ends_with("a simpler one"));
  Fixture f("[[" + large + "],{}]");
  CHECK(f("ARRINDEX", {"$" + zeros, "1"}).starts_with("-ERR this path takes too long"));
  CHECK(f("MERGE", {"$" + zeros, large}).starts_with("-ERR this path takes too long"));
}

TEST_CASE("json commands: comparisons count what they read of an argument") {
  const auto array_of = [](const std::string& element) {
    std::string text = '[' + element;
    for (int i = 0; i < 4000; ++i) text += ',' + element;
    return text + ']';
  };
  const std::string text = '"' + std::string(60'000, 'x') + '"';
  Fixture objects(array_of(R"({"a":"x"})"));
  CHECK(objects("ARRINDEX", {"$", R"({"a":)" + text + '}'}).ends_with("a simpler one"));
  CHECK(objects("ARRINDEX", {"$", text}) == "[-1]");
  CHECK(objects("GET", {"$[?@.a<" + text + ']'}).ends_with("a simpler one"));
  CHECK(objects("GET", {"$[?length(" + text + ")==1]"}).ends_with("a simpler one"));
  CHECK(Fixture(R"([{"a":1},{"a":1,"b":[2]}])")("ARRINDEX", {"$", R"({"b":[2],"a":1})"}) == "[1]");
}

TEST_CASE("json commands: a filter needs the right to read the key") {
  Fixture f(R"({"card":{"pin":4711},"?":1})");
  f.run({"ACL", "SETUSER", "writer", "on", "nopass", "+@all", "%W~d", "~other"});
  f.run({"ACL", "SETUSER", "both", "on", "nopass", "+@all", "%W~d", "(%R~*)"});
  f.run({"AUTH", "writer", "x"});
  const std::string filter = "$[?@.pin>4000].pin";
  for (const char* name : {"TYPE", "OBJLEN", "STRLEN", "ARRLEN", "DEL", "FORGET", "CLEAR"})
    CHECK(f(name, {filter}).starts_with("-NOPERM"));
  for (const char* name : {"SET", "MSET", "MERGE", "ARRAPPEND", "STRAPPEND"})
    CHECK(f(name, {filter, "1"}).starts_with("-NOPERM"));
  for (const char* name : {"ARRINSERT", "ARRTRIM"})
    CHECK(f(name, {filter, "0", "1"}).starts_with("-NOPERM"));
  CHECK(f("TYPE", {"..[0,?(@.pin>4000)]"}).starts_with("-NOPERM"));
  CHECK(f.run({"JSON.MSET", "other", "$", "1", "d", filter, "1"}).starts_with("-NOPERM"));
  CHECK(f("SET", {R"($["?"])", "2"}) == "OK");
  f.run({"AUTH", "both", "x"});
  CHECK(f("SET", {filter, "1"}) == "OK");
}

TEST_CASE("json commands: golden bytes of the effects of documents, filters and indexes") {
  struct Log : ChangeListener {
    void after(Shard&, const Effect& effect, bool) override {
      seen += std::to_string(static_cast<int>(effect.type)) + ":" + std::string(effect.value);
    }
    std::string seen;
  } log;
  Fixture f(R"({"a":[1,"s"]})");
  f.server().shards().listen(ChangeListener::kWatchedKeys, &log);
  const auto effects_of = [&](const std::vector<std::string>& command) {
    REQUIRE_FALSE(f.run(command).starts_with('-'));
    return std::exchange(log.seen, {});
  };
  using namespace std::string_literals;
  CHECK(effects_of({"JSON.SET", "d", "$.b", "[ 1.50 ]"}) == "112:\1\3b[1.50]");
  CHECK(effects_of({"JSON.STRAPPEND", "d", "$.a[1]", "\"t\""}) == "115:\2\3a\2t");
  CHECK(effects_of({"JSON.ARRINSERT", "d", "$.a", "1", "2", "3"}) == "114:\2\3a\0022,3");
  CHECK(effects_of({"JSON.DEL", "d", "$.a[2]"}) == "113:\2\3a\4\1");
  CHECK(effects_of({"BF.RESERVE", "f", "0.5", "8"}).starts_with("128:\0\2\10"s));
  CHECK(effects_of({"BF.ADD", "f", "item"}) == "129:item");
  CHECK(effects_of({"FT.CREATE", "i", "SCHEMA", "f", "TAG"}) == "18:\1i\6SCHEMA\1f\3TAG");
  CHECK(effects_of({"FT.DROPINDEX", "i"}) == "19:i");
  f.server().shards().listen(ChangeListener::kWatchedKeys, nullptr);
}

TEST_CASE("json commands: trees, rollback and followers all agree with plain text" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    CAPTURE(seed);
    SeededRandom random(seed);
    Followed text("{}");
    Fixture tree("{}", 32), copy("{}", 64);
    for (int round = 0; round < 300; ++round) {
      const std::string before = text("GET");
      for (const auto& words : {std::vector<std::string>{"MULTI"},
                                {"ATOMIC"},
                                random_change(random, before),
                                random_change(random, before),
                                {"INCR", "d"}}) {
        REQUIRE_FALSE(tree.run(words).starts_with('-'));
      }
      REQUIRE(tree.run({"EXEC"}).starts_with('-'));
      REQUIRE(tree("GET") == before);
      const std::vector<std::string> change = random_change(random, before);
      REQUIRE(tree.run(change) == text.run(change));
      copy.client().send_raw(text.take_sent());
      REQUIRE(copy.client().received().find("-ERR") == std::string::npos);
      REQUIRE(tree("GET") == text("GET"));
      REQUIRE(copy("GET") == text("GET"));
    }
  }
}

TEST_CASE("json: all paths of a command share one budget of work") {
  CommandFixture f;
  std::string nested = "1";
  for (int i = 0; i < 100; ++i) nested = "[" + nested + "]";
  REQUIRE(f.run({"JSON.SET", "k", "$", nested}) == "+OK\r\n");
  std::vector<std::string> mget = {"JSON.MGET", "k", "$..*..*..x"};
  CHECK(f.run(mget) == "*1\r\n$2\r\n[]\r\n");
  mget.insert(mget.begin() + 1, 100, "k");
  CHECK(f.run(mget).starts_with("-ERR this path takes too long"));
  mget.back() = "$..x";
  CHECK(f.run(mget).starts_with("*101\r\n"));
}

}  // namespace holdfast::json_test
