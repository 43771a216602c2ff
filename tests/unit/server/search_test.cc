// The FT commands on one server.
#include <doctest/doctest.h>
#include <utf8proc.h>

#include <algorithm>
#include <map>
#include <sstream>
#include <string>
#include <vector>

#include "search/search.h"
#include "search/words.h"
#include "tests/support/command_fixture.h"
#include "tests/support/flat_reply.h"

namespace holdfast::search_test {

namespace {

std::vector<std::string> split(const std::string& line) {
  std::vector<std::string> words;
  std::istringstream in(line);
  for (std::string word; in >> word;) words.push_back(word);
  return words;
}

std::string vector_of(float x, float y) {
  std::string bytes;
  put_fixed(bytes, x);
  put_fixed(bytes, y);
  return bytes;
}

// Segments are tiny, so that searches pause and rows are swept.
struct Fixture : CommandFixture {
  explicit Fixture(bool approximate = false, uint64_t segment_rows = 3)
      : CommandFixture([=](Options& options) {
          options.collections.segment_rows = segment_rows;
          options.search_approximate_vectors = approximate;
        }) {}

  std::string operator()(const std::string& line) { return flat(run(split(line))); }
  std::string search(const std::string& query, const std::string& options = "NOCONTENT DIALECT 2",
                     const std::string& command = "FT.SEARCH") {
    std::vector<std::string> words = {command,         "i", query, "PARAMS", "4", "v",
                                      vector_of(1, 0), "n", "20"};
    for (const std::string& word : split(options)) words.push_back(word);
    return flat(run(words));
  }
  std::string aggregate(const std::string& steps) { return search("*", steps, "FT.AGGREGATE"); }
  std::string keys(const std::string& query, const std::string& dialect = "2") {
    return search(query, "NOCONTENT SORTBY n DIALECT " + dialect);
  }
  search::Index& index() { return *server().indexing().find(shard(), "i"); }
};

struct Shop : Fixture {
  explicit Shop(bool approximate = false) : Fixture(approximate) {
    add("1", "The quick brown fox", "Red, green", "10", "13.40,52.52", vector_of(1, 0));
    add("2", "Foxes are running; e-mail them", "green", "20", "2.35 48.86", vector_of(0, 1));
    REQUIRE((*this)("FT.CREATE i PREFIX 1 k SCHEMA text TEXT tags AS tag TAG INDEXMISSING "
                    "n NUMERIC place GEO v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2") ==
            "OK");
    add("3", "Brown STRASSE, quick quick", "550e8400-e29b", "30", "13.06,52.39", vector_of(3, 0));
    run({"HSET", "k4", "text", "“Straße” café"});
    run({"HSET", "other", "text", "fox"});
    run({"SET", "k5", "fox"});
  }
  void add(const std::string& id, const std::string& text, const std::string& tags,
           const std::string& n, const std::string& place, const std::string& v) {
    run({"HSET", "k" + id, "text", text, "tags", tags, "n", n, "place", place, "v", v});
  }
  // The matching keys, by number.
};

}  // namespace

TEST_CASE("search: words") {
  Shop f;
  CHECK(f.keys("*") == "[4 k1 k2 k3 k4]");
  CHECK(f.keys("FOX") == "[2 k1 k2]");
  CHECK(f.search("fox", "NOCONTENT VERBATIM") == "[1 k1]");
  CHECK(f.keys("the runs") == "[1 k2]");
  CHECK(f.keys("the") == "[0]");
  CHECK(f.keys("straße") == "[2 k3 k4]");
  CHECK(f.keys("cafe\xcc\x81") == "[1 k4]");
  CHECK(f.keys("@text:e-mail") == "[1 k2]");
  CHECK(f.keys("\"quick brown\"") == "[1 k1]");
  CHECK(f.keys("\"brown quick\"") == "[0]");
  CHECK(f.keys("qu* -*ox") == "[1 k3]");
  CHECK(f.keys("*unn* | %caff%") == "[2 k2 k4]");
  CHECK(f.keys("w'f?x'") == "[1 k1]");
}

TEST_CASE("search: quotes are never read as text") {
  Shop f;
  f.run({"HSET", "k6", "tags", "'tis,O'Brien,$5", "text", "'tis John's"});
  for (const char* dialect : {"1", "2"}) {
    CHECK(f.keys("@tag:{'red'}", dialect) == "[1 k1]");
    CHECK(f.keys("-@tag:{ 'none' | 'green' }", dialect) == "[3 k3 k4 k6]");
    CHECK(f.keys("@tag:{'tis} @tag:{O'Brien} 'tis John's", dialect) == "[1 k6]");
    CHECK(f.keys("w'f?x'", dialect) == "[1 k1]");
  }
  CHECK(f.keys("@text:'quick brown'", "1") == "[2 k1 k3]");
  CHECK(f.keys("@text:'quick brown'", "2") == "[1 k1]");
  const std::string with = "NOCONTENT DIALECT 2 PARAMS 4 p ?re* q re";
  CHECK(f.search("@tag:{w'$p'}", with) == "[2 k1 k2]");
  CHECK(f.search("@tag:{$q*} @tag:{*$q*}", with) == "[1 k1]");
  CHECK(f.search("w'$p'", "NOCONTENT PARAMS 2 p f?x") == "[1 k1]");
  CHECK(f("FT.SEARCH i @tag:{$5} NOCONTENT") == "[1 k6]");
  CHECK(f("FT.SEARCH i w'$none'") == "-No such parameter `none`");
  for (const char* query : {"text:fox", "quick@text:fox", "%,%", "*w'a'", "@tag:{'a}b'}"}) {
    CHECK_MESSAGE(f.keys(query).starts_with("-Syntax error"), query);
  }
}

TEST_CASE("search: a part of a tag may stand in quotes") {
  Fixture f;
  REQUIRE(f("FT.CREATE i SCHEMA tag TAG n NUMERIC") == "OK");
  f.run({"HSET", "k1", "n", "1", "tag", "/a/IMG.png"});
  f.run({"HSET", "k2", "n", "2", "tag", "/{id}/a|b * c"});
  f.run({"HSET", "k3", "n", "3", "tag", "a \"x\"y,5\""});
  for (const char* dialect : {"1", "2"}) {
    const auto keys = [&](const std::string& tag) { return f.keys("@tag:{" + tag + "}", dialect); };
    for (const char* tag : {R"(*"/img."*)", R"("/a/"*)", R"(*".png")", "*'/img.'*", "'/a/'*",
                            R"( *"none"* | *"g.p"* )"}) {
      CHECK_MESSAGE(keys(tag) == "[1 k1]", tag);
    }
    for (const char* tag : {R"(*"{id}"*)", R"(*"a|b"*)", R"(*"*"*)", R"(*" c")"}) {
      CHECK_MESSAGE(keys(tag) == "[1 k2]", tag);
    }
    for (const char* tag : {R"(*"x"y)", R"(*")", R"(*"\"x\""*)"}) {
      CHECK_MESSAGE(keys(tag) == "[1 k3]", tag);
    }
    CHECK(keys(R"(*" img"*)") == "[0]");
    CHECK(keys(R"("/a/*)").starts_with("-Syntax error"));
  }
}

TEST_CASE("search: the sort key stands between score and contents") {
  Shop f;
  CHECK(
      flat(f.run3(split("FT.SEARCH i * WITHSORTKEYS WITHSCORES SORTBY n RETURN 1 n LIMIT 0 1"))) ==
      "{attributes [] format STRING results [{id k1 score 1 sortkey #10 extra_attributes {n 10} "
      "values []}] total_results 4 warning []}");
  CHECK(f.search("*=>[KNN 2 @v $v AS d]", "NOCONTENT WITHSORTKEYS SORTBY d") == "[2 k1 #0 k2 #2]");
}

TEST_CASE("search: symbols, and the Turkish i") {
  Shop f;
  f.run({"HSET", "k6", "text", "Acme® costs 100€, great❤️value", "tags", "İzmir"});
  for (const char* query : {"acme", "100", "100€", "great", "❤", "value", "@tag:{izmir}"}) {
    CHECK_MESSAGE(f.keys(query) == "[1 k6]", query);
  }
  f("FT.CREATE t PREFIX 1 t LANGUAGE turkish SCHEMA text TEXT NOSTEM");
  f.run({"HSET", "t1", "text", "İstanbul ISPARTA kır"});
  for (const char* word : {"istanbul", "İSTANBUL", "ısparta", "KIR"}) {
    CHECK_MESSAGE(f(std::string("FT.SEARCH t ") + word + " NOCONTENT") == "[1 t1]", word);
  }
  CHECK(f("FT.SEARCH t kir") == "[0]");
}

TEST_CASE("search: FILTER, GEOFILTER and FT.TAGVALS") {
  Shop f;
  CHECK(f.search("*", "NOCONTENT FILTER n (10 +inf FILTER n -inf 20") == "[1 k2]");
  CHECK(f.search("*=>[KNN 1 @v $v]", "NOCONTENT FILTER n 30 30") == "[1 k3]");
  CHECK(f.search("quick", "NOCONTENT GEOFILTER place 13.4 52.5 5 km") == "[1 k1]");
  CHECK(f.search("*", "FILTER none 1 2") == "-Property `none` not loaded nor in schema");
  CHECK(f.search("*", "FILTER place 1 2").ends_with("and `place` is GEO"));
  CHECK(f.search("*", "FILTER n 1 2]").starts_with("-Syntax error"));
  f("DEL k3");
  CHECK(f("FT.TAGVALS i tag") == "[green red]");
  CHECK(f("FT.TAGVALS i n") == "-Not a tag field");
}

TEST_CASE("search: aliases, and more fields") {
  Shop f;
  f("FT.CREATE j PREFIX 1 other SCHEMA text TEXT");
  CHECK(f("FT.ALIASADD a i") == "OK");
  CHECK(f("FT.ALIASADD a j") == "-Alias already exists");
  CHECK(f("FT.ALIASADD b a") == "-Unknown index name (or name is an alias itself)");
  CHECK(f("FT.ALIASUPDATE j i") == "-Alias conflicts with an existing index name");
  CHECK(f("FT.CREATE a SCHEMA n TAG") == "-Index already exists");
  CHECK(f("FT._LIST") == "[i j]");
  CHECK(f("FT.INFO a").starts_with("[index_name i "));
  CHECK(f("FT.ALTER a SCHEMA ADD n AS m TAG") == "OK");
  CHECK(f("FT.SEARCH a @m:{20} NOCONTENT") == "[1 k2]");
  CHECK(f("FT.ALTER i SCHEMA ADD m TAG") == "-Duplicate field in schema - m");
  CHECK(f("FT.ALTER i SCHEMA ADD sortable x TAG").starts_with("-ERR FT.ALTER cannot"));
  CHECK(f("FT.ALIASUPDATE a j") == "OK");
  CHECK(f("FT.SEARCH a fox NOCONTENT") == "[1 other]");
  CHECK(f("FT.ALIASDEL i") == "-Alias does not exist");
  CHECK(f("FT.ALIASADD b j") == "OK");
  CHECK(f("FT.ALIASDEL b") == "OK");
  CHECK(f("FT.DROPINDEX j") == "OK");
  CHECK(f.keyspace().catalog().indexes().size() == 1);
}

TEST_CASE("search: the forms that a Redis sends to its replicas may come twice") {
  Fixture f;
  f("FT.CREATE i SCHEMA t TEXT");
  f("FT.CREATE j SCHEMA t TEXT");
  f("HSET k n 20");
  for (int i = 0; i < 2; ++i) {
    CHECK(f("FT._ALIASDELIFX a") == "OK");
    CHECK(f("FT._ALIASADDIFNX a i") == "OK");
    CHECK(f("FT._ALIASADDIFNX a j") == "OK");
    CHECK(f("FT._ALTERIFNX i SCHEMA ADD n TAG") == "OK");
    CHECK(f("FT.SEARCH a @n:{20} NOCONTENT") == "[1 k]");
  }
  f("CLIENT IMPORT-SOURCE ON");
  CHECK(f("FT._DROPINDEXIFX i") == "OK");
  CHECK(f("FT._ALIASADDIFNX a j") == "OK");
  CHECK(f("FT.INFO a").starts_with("[index_name j "));
  CHECK(f("FT._ALIASDELIFX a") == "OK");
  CHECK(f.keyspace().catalog().indexes().size() == 1);
}

TEST_CASE("search: a long text that has not changed is taken from the last row") {
  Fixture f;
  f("FT.CREATE i SCHEMA t TEXT n TAG");
  std::string text = "the foxes run";
  for (int i = 0; i < 200; ++i) text += " w" + std::to_string(i);
  f.run({"HSET", "k", "t", text, "n", "0"});
  const std::string query = "fox \"foxes run\" w199",
                    scored = f.search(query, "NOCONTENT WITHSCORES");
  CHECK(scored.starts_with("[1 k "));
  for (int i = 0; i < 7; ++i) {
    f("HINCRBY k n 1");
    CHECK(f.search(query, "NOCONTENT WITHSCORES") == scored);
  }
  text[4] = 'b';
  f.run({"HSET", "k", "t", text});
  CHECK(f.search("fox") == "[0]");
  CHECK(f.search("box @n:{7}") == "[1 k]");
}

TEST_CASE("search: a key that changes often in one turn is read once") {
  Fixture f;
  f("FT.CREATE i SCHEMA t TEXT n NUMERIC");
  f.run({"HSET", "k", "t", std::string(600, 'w'), "n", "1"});
  REQUIRE(f.search("@n:[1 1]") == "[1 k]");
  for (int i = 0; i < 100; ++i) f.index().note_changed("k");
  CHECK(f.index().catch_up([] { return true; }) == 1);
}

TEST_CASE("search: numbers and expiry change without a new row beside a long text") {
  constexpr size_t kKeys = 4200;  // Most are in a sorted block of numbers.
  Fixture f(false, kKeys + 100);
  f("FT.CREATE i SCHEMA t TEXT n NUMERIC tag TAG");
  std::vector<int> numbers(kKeys, 50);
  for (size_t i = 0; i < kKeys; ++i) {
    f.run({"HSET", std::to_string(i), "t", std::string(600, ' '), "n", "50"});
  }
  SeededRandom random(1);
  for (int round = 0; round < 300; ++round) {
    const size_t i = random.below(40) * 107;
    const int number = numbers[i] = static_cast<int>(random.below(100));
    f.run({"HSET", std::to_string(i), "n", std::to_string(number)});
    const auto count = std::ranges::count_if(numbers, [=](int n) { return n >= number; });
    CHECK(f.search("@n:[" + std::to_string(number) + " inf]", "LIMIT 0 0") ==
          "[" + std::to_string(count) + "]");
  }
  f("PEXPIRE 1 100");
  f("PEXPIRE 2 100");
  CHECK(f.search("*", "LIMIT 0 0") == "[4200]");
  f("PERSIST 2");
  f.advance_ms(200);
  CHECK(f.search("*", "LIMIT 0 0") == "[4199]");
  REQUIRE(f.index().segments().size() == 1);
  CHECK(f.index().segments()[0]->size() == kKeys);

  f("HSET 3 tag new");
  f("HDEL 4 n");
  f("HSET 5 n nonsense");
  CHECK(f.search("@tag:{new}") == "[1 3]");
  CHECK(f.search("@n:[-inf inf]", "LIMIT 0 0") == "[4197]");
}

TEST_CASE("search: the dialects bind differently") {
  Shop f;
  CHECK(f.keys("@tag:{red} | @tag:{green} @n:[20 20]", "1") == "[1 k2]");
  CHECK(f.keys("@tag:{red} | @tag:{green} @n:[20 20]", "2") == "[2 k1 k2]");
  CHECK(f.keys("-quick fox", "1") == "[3 k2 k3 k4]");
  CHECK(f.keys("-quick fox", "2") == "[1 k2]");
  CHECK(f.keys("@none:{a}", "1") == "[0]");
  CHECK(f.keys("@none:{a}", "2") == "-Unknown field at offset 0 near none");
}

TEST_CASE("search: tags, numbers and places") {
  Shop f;
  CHECK(f.keys("@tag:{ GREEN | none }") == "[2 k1 k2]");
  CHECK(f.keys("@tag:{550e8400-e29b}") == "[1 k3]");
  CHECK(f.keys("@tag:{550e8400\\-e29b}") == "[1 k3]");
  CHECK(f.keys("@tag:({re*} | {\"550e8400-e29b\"})") == "[2 k1 k3]");
  CHECK(f.keys("ismissing(@tag)") == "[1 k4]");
  CHECK(f.keys("@n:[(10 +inf]") == "[2 k2 k3]");
  CHECK(f.keys("@n:[-inf ($n]") == "[1 k1]");
  CHECK(f.keys("@n>=20 @n!=30") == "[1 k2]");
  CHECK(f.keys("@place:[13.4 52.5 5 km]") == "[1 k1]");
  CHECK(f.keys("@place:[13.4 52.5 20 mi]") == "[2 k1 k3]");
}

TEST_CASE("search: vectors") {
  bool approximate = false;
  SUBCASE("exact") {}
  SUBCASE("packed") { approximate = true; }
  Shop f(approximate);
  CHECK(f.search("*=>[KNN 2 @v $v]", "RETURN 1 __v_score") ==
        "[2 k1 [__v_score 0] k2 [__v_score 2]]");
  CHECK(f.search("(quick)=>[KNN 9 @v $v AS d]", "RETURN 2 d n LIMIT 1 5") == "[2 k3 [d 4 n 30]]");
  CHECK(f.search("*=>[KNN 2 @v $v]", "NOCONTENT SORTBY n DESC") == "[2 k2 k1]");
  CHECK(f.search("@v:[VECTOR_RANGE 2 $v]=>{$YIELD_DISTANCE_AS: d}", "RETURN 1 d SORTBY d DESC") ==
        "[2 k2 [d 2] k1 [d 0]]");
  CHECK(f.search("*=>[KNN 2 @v $n]").starts_with("-ERR the query's vector has 2 bytes"));
  CHECK(f.index().segments()[0]->field(4).packed.has_value() == approximate);

  const std::string w = " PARAMS 2 w " + vector_of(3, 0);
  const std::string both =
      "@v:[VECTOR_RANGE 9 $v]=>{$YIELD_DISTANCE_AS: a} "
      "@v:[VECTOR_RANGE 9 $w]=>{$YIELD_DISTANCE_AS: b}";
  CHECK(f.search(both, "RETURN 2 a b SORTBY b" + w) == "[2 k3 [a 4 b 0] k1 [a 0 b 4]]");
  CHECK(f.search(both, "APPLY @a+2*@b AS c SORTBY 1 @c" + w, "FT.AGGREGATE") ==
        "[2 [a 4 b 0 c 4] [a 0 b 4 c 8]]");
  CHECK(f.search("(" + both + ")=>[KNN 1 @v $w AS c]", "RETURN 2 a c" + w) == "[1 k3 [a 4 c 0]]");
}

TEST_CASE("search: vectors of other types") {
  using namespace std::string_literals;
  for (const auto& [type, near, far] :
       {std::tuple("FLOAT64"s, "\0\0\0\0\0\0\xf0\x3f"s, "\0\0\0\0\0\0\0\xc0"s),
        {"FLOAT16", "\0\x3c"s, "\0\xc0"s},
        {"BFLOAT16", "\x80\x3f", "\0\xc0"s},
        {"INT8", "\1", "\xfe"},
        {"UINT8", "\x7e", "\x81"}}) {
    Fixture f;
    REQUIRE(f("FT.CREATE i SCHEMA v VECTOR FLAT 6 DIM 1 DISTANCE_METRIC L2 TYPE " + type) == "OK");
    f.run({"HSET", "k", "v", far});
    CHECK(f.search("*=>[KNN 1 @v $q AS d]", "RETURN 1 d PARAMS 2 q " + near) == "[1 k [d 9]]");
    CHECK(f("FT.INFO i").find("data_type " + type) != std::string::npos);
  }
}

TEST_CASE("search: KNN on packed vectors finds enough, though the nearest go meanwhile") {
  Fixture f(true, 8);
  f("FT.CREATE i SCHEMA v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2");
  const auto add = [&f](int i) {
    f.run({"HSET", std::to_string(i), "v", vector_of(static_cast<float>(i), 0)});
  };
  for (int i = 0; i < 200; ++i) add(i);
  TestClient& reader = f.connect();
  reader.send({"FT.SEARCH", "i", "*=>[KNN 2 @v $v EF_RUNTIME 100000]", "NOCONTENT", "PARAMS", "2",
               "v", vector_of(0, 0)});
  std::string reply = reader.received(1);
  reply += reader.received(1);
  REQUIRE(reply.empty());
  f.client().send_raw(encode_request({"DEL", "0", "1", "2"}));
  while (reply_length(reply) == 0) reply += reader.received(1);
  CHECK(flat(reply) == "[2 3 4]");
}

TEST_CASE("search: scores are BM25, and pages follow the order") {
  Shop f;
  // 4 keys have 3, 5, 4 and 2 words; "quick" is once in the first, and twice in the third.
  const double rarity = std::log(1 + (4 - 2 + 0.5) / (2 + 0.5));
  const auto score = [&](double n, double words) {
    return rarity * n * 2.2 / (n + 1.2 * (0.25 + 0.75 * words / 3.5));
  };
  const std::vector<std::string> reply = split(f.search("quick", "NOCONTENT WITHSCORES"));
  REQUIRE(reply.size() == 5);
  CHECK((reply[1] == "k3" && reply[3] == "k1"));
  CHECK(std::stod(reply[2]) == doctest::Approx(score(2, 4)));
  CHECK(std::stod(reply[4]) == doctest::Approx(score(1, 3)));
  CHECK(f.search("quick ~fox") == "[2 k1 k3]");
  CHECK(f.search("*", "NOCONTENT SORTBY n DESC LIMIT 2 5") == "[4 k1 k4]");
  CHECK(f.search("*", "NOCONTENT SORTBY text") == "[4 k3 k2 k1 k4]");
  CHECK(f.search("*", "LIMIT 0 0") == "[4]");
  CHECK(flat(f.run3({"FT.SEARCH", "i", "@n:[10 10]", "RETURN", "3", "tag", "AS", "t"})) ==
        "{attributes [] format STRING results [{id k1 extra_attributes {t Red, green} values []}] "
        "total_results 1 warning []}");
}

TEST_CASE("search: documents, with several values for a field") {
  Fixture f;
  REQUIRE(
      f("FT.CREATE i ON JSON SCHEMA $.t[*] AS t TAG $.b AS b TAG $.n AS n NUMERIC $.s AS s TEXT "
        "$.v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE") == "OK");
  f(R"(JSON.SET a $ {"t":["x,y","z"],"b":true,"n":[1,9],"s":["one","two"],"v":[5,0]})");
  f(R"(JSON.SET b $ {"t":[],"b":null,"n":5})");
  f(R"(JSON.SET c $ {"n":"five"})");
  CHECK(f.search("@t:{x,y} @b:{true} @n:[8 10] two", "RETURN 3 $.t b none") ==
        R"([1 a [$.t ["x,y","z"] b true]])");
  CHECK(f.search("\"one two\"") == "[0]");
  CHECK(f.search("@n:[2 8]", "") == R"([1 b [$ {"t":[],"b":null,"n":5}]])");
  CHECK(f.search("*=>[KNN 5 @v $v AS d]", "RETURN 1 d") == "[1 a [d 0]]");
  CHECK(f("FT.INFO i")
            .find("[indexing failures 1 last indexing error the field `n` is not a "
                  "number last indexing error key c] field statistics") != std::string::npos);
  f("JSON.SET c $.n 6");
  CHECK(f.search("@n:[2 8]") == "[2 b c]");
}

TEST_CASE("search: what has expired, was renamed or was rolled back is not found") {
  Shop f;
  f("DEBUG SET-ACTIVE-EXPIRE 0");
  f("PEXPIRE k1 100");
  f("HPEXPIRE k2 100 FIELDS 1 tags");
  f("RENAME k3 gone");
  f("RENAME other k6");
  CHECK(f.keys("@tag:{green}") == "[2 k1 k2]");
  f.advance_ms(200);
  CHECK(f.keys("@tag:{green}") == "[0]");
  CHECK(f.keyspace().find(0, f.keyspace().key("k1")) == nullptr);
  CHECK(f("EVAL return(redis.call('ft.search','i','*','nocontent')) 0") == "[3 k2 k4 k6]");
  for (const char* line : {"MULTI", "ATOMIC", "DEL k2", "HSET k7 n 1", "FT.SEARCH i *", "INCR k4"})
    f(line);
  CHECK(f("EXEC").starts_with('-'));
  CHECK(f.search("*") == "[3 k2 k4 k6]");
}

TEST_CASE("search: a long one is true at its end, though others write meanwhile") {
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    SeededRandom random(seed);
    Fixture f;
    f("FT.CREATE i SCHEMA n NUMERIC t TEXT");
    const std::string text(seed % 2 * 600, 'x');  // Rows with a long text may be amended.
    // The writer keeps the number of keys with 1, and lets them wander.
    std::vector<int> values(60);
    for (size_t i = 0; i < values.size(); ++i) {
      values[i] = static_cast<int>(i % 3 == 0);
      f.run({"HSET", std::to_string(i), "n", std::to_string(values[i]), "t", text});
    }
    TestClient& reader = f.connect();
    int turns = 0;
    for (int round = 0; round < 5; ++round) {
      reader.send({"FT.SEARCH", "i", "@n:[1 1]", "LIMIT", "0", "100", "RETURN", "1", "n"});
      std::string reply;
      for (; reply_length(reply) == 0; ++turns) {
        const size_t a = random.below(60), b = random.below(60);
        std::swap(values[a], values[b]);
        f.client().send_raw(
            encode_request({"MULTI"}) +
            encode_request({"HSET", std::to_string(a), "n", std::to_string(values[a])}) +
            encode_request({"HSET", std::to_string(b), "n", std::to_string(values[b])}) +
            encode_request({"EXEC"}));
        reply += reader.received(1);
      }
      CHECK(flat(reply).starts_with("[20 "));
      CHECK(split(flat(reply)).size() == 1 + 20 * 3);
      CHECK(flat(reply).find("[n 0]") == std::string::npos);
    }
    CHECK(turns > 20);
  }
}

TEST_CASE("search: others go on during a long query, and while a large page is read") {
  CommandFixture f;
  f.run(split("FT.CREATE i SCHEMA t TEXT"));
  for (int i = 0; i < 1000; ++i) f.run({"HSET", std::to_string(i), "t", "word"});
  TestClient& reader = f.connect();
  const auto turns_of = [&reader](const std::string& query, const std::string& count) {
    reader.send({"FT.SEARCH", "i", query, "LIMIT", "0", count, "DIALECT", "2"});
    int turns = 0;
    std::string reply;
    for (; reply_length(reply) == 0; ++turns) reply += reader.received(1);
    CHECK(flat(reply).starts_with("[1000"));
    return turns;
  };
  std::string long_query;
  for (int i = 0; i < 4000; ++i) long_query += "-w" + std::to_string(i) + " ";
  const int least = turns_of("*", "0");
  CHECK(turns_of(long_query, "0") > least + 1);
  CHECK(turns_of("*", "1000") > least + 1);
}

TEST_CASE("search: patterns and fuzzy words are compared in steps, and with each term once") {
  Fixture f(false, 10'000);
  f("FT.CREATE i SCHEMA t TEXT NOSTEM");
  f.run({"EVAL", "for i = 1000, 2999 do redis.call('HSET', i, 't', 'word' .. i) end", "0"});
  const auto begin = [&f](const std::string& query) {
    const std::vector<std::string_view> words = {query, "NOCONTENT", "DIALECT", "2"};
    const search::Request request = search::Request::parse(words).value();
    return std::move(search::Search::begin(request, {{&f.index(), nullptr}}, false).value());
  };
  const auto steps_of = [](search::Search& search) {
    int steps = 0;
    while (search.step(0, [] {})) ++steps;
    return steps;
  };
  std::string query = "%ward1000x% | %word1000x%";
  for (int i = 0; i < 50; ++i) query += "|%unknown" + std::to_string(i) + "%|*unknown*";
  search::Search many = begin(query);
  CHECK(steps_of(many) > 10);
  CHECK(many.choose(0) == 1);

  f("HSET new t unknown");
  f("HSET again t word1000");
  CHECK(steps_of(many) == 1);
  CHECK(many.choose(0) == 3);

  search::Search ruled_out = begin("absent -(" + query + ")");
  CHECK(steps_of(ruled_out) == 3);  // It counts, begins again, and matches.
}

TEST_CASE("search: a pattern scores as one word, in all its fields and windows") {
  Fixture f(false, 10'000);
  f("FT.CREATE i SCHEMA a TEXT NOSTEM WEIGHT 3 b TEXT NOSTEM");
  f.run({"EVAL",
         "for i = 1, 1500 do redis.call('HSET', i, 'a', string.rep('fox ', i % 3) .. i, "
         "'b', string.rep('fox ', i % 5)) end",
         "0"});
  const std::string options = "NOCONTENT WITHSCORES LIMIT 0 1500 DIALECT 2";
  const std::string by_term = f.search("fox", options);
  CHECK(by_term.starts_with("[1400 "));
  CHECK((f.search("fo*", options) == by_term));
  std::string in_windows = "%fix%";
  for (int i = 0; i < 600; ++i) in_windows += " -w" + std::to_string(i);
  CHECK((f.search(in_windows, options) == by_term));
}

TEST_CASE("search: the format of a time is short") {
  Fixture f;
  f("FT.CREATE i SCHEMA n NUMERIC");
  const auto formats = [&f](const std::string& format) {
    f.run({"HSET", "k", "n", "1", "f", format});
    return f.aggregate(
        "LOAD 1 f APPLY exists(timefmt(0,@f))+exists(parsetime('',@f)) AS x GROUPBY 1 @x");
  };
  std::string line_breaks;
  for (int i = 0; i < 512; ++i) line_breaks += "%n";
  CHECK(formats(line_breaks) == "[1 [x 2]]");
  CHECK(formats(line_breaks + "%n") == "[1 [x 0]]");
}

TEST_CASE("search: dead rows are swept") {
  Fixture f;
  f("FT.CREATE i SCHEMA n NUMERIC");
  for (int i = 0; i < 300; ++i)
    f.run({"HSET", "k" + std::to_string(i % 10 == 0 ? i : 1), "n", "1"});
  size_t rows = 0;
  for (const auto& segment : f.index().segments()) rows += segment->size();
  CHECK(f.search("*", "LIMIT 0 0") == "[31]");
  CHECK(rows <= 2 * 31 + 3);
}

TEST_CASE("search: making and dropping indexes") {
  Shop f;
  CHECK(f("FT.CREATE i SCHEMA a TAG") == "-Index already exists");
  CHECK(f("FT._CREATEIFNX i SCHEMA a TAG") == "OK");
  CHECK(f("FT.INFO none") == "-Unknown index name");
  CHECK(f("FT.DROPINDEX none") == "-Unknown Index name");
  CHECK(f("FT.SEARCH none *") == "-none: no such index");
  CHECK(f("FT.CREATE j SCHEMA a TAG a TEXT") == "-Duplicate field in schema - a");
  CHECK(f("FT.CREATE j FILTER x SCHEMA a TAG") == "-ERR FILTER is not supported; see LIMITS.md");
  CHECK(f("FT.CREATE j LANGUAGE klingon SCHEMA a TAG") == "-ERR no stemmer knows `klingon`");
  CHECK(f("FT.CREATE j SCHEMA v VECTOR FLAT 2 TYPE FLOAT8").starts_with("-ERR a vector needs"));
  CHECK(f("SWAPDB 0 1").starts_with("-ERR SWAPDB of database 0"));
  CHECK(f("FT.CREATE j SCHEMA a TAG") == "OK");
  CHECK(f("FT._LIST") == "[i j]");
  CHECK(f("FT.DROPINDEX i DD") == "OK");
  CHECK(f("DBSIZE") == "2");
  CHECK(f("FLUSHALL") == "OK");
  CHECK(f("FT._LIST") == "[]");
  f("SELECT 1");
  CHECK(f("FT.SEARCH i *") == "-ERR indexes cover only database 0: SELECT it");
  CHECK(f("FT.CREATE j SCHEMA a TAG") == "-Cannot create index on db != 0");
}

TEST_CASE("search: wrong queries are refused with the place") {
  Shop f;
  CHECK(f.keys("(fox") == "-Syntax error at offset 4 near (fox");
  CHECK(f.keys("@n:{a}").ends_with("this needs one TAG field, and `n` is NUMERIC"));
  CHECK(f.keys("@n:[a 1]").ends_with("`a` is not a number"));
  CHECK(f.keys("@tag:{$none}") == "-No such parameter `none`");
  CHECK(f.keys(std::string(10'000, '(')).ends_with("it nests too deep"));
  CHECK(f.keys(std::string(70'000, 'a')) == "-ERR a query may have at most 64 KiB");
  const std::string word(200, 'a');
  CHECK(f.keys(word + "*") == "[0]");
  for (const std::string& query : {"*" + word, "%" + word + "%", "-@tag:{*" + word + "*}"}) {
    CHECK(f.keys(query).ends_with("may have at most 128 bytes"));
  }
  CHECK(f.search("@tag:{$x|$x}", "DIALECT 2 PARAMS 2 x " + std::string(600'000, 'a')) ==
        "-ERR a query may use at most 1 MiB of parameters");
  std::string words;
  for (int i = 0; i < 1025; ++i) words += " n";
  CHECK(f.keys('"' + words + '"') == "-ERR a phrase may have at most 128 words");
  CHECK(f.search("*", "RETURN 1025" + words).starts_with("-ERR at most 1024 fields"));
  CHECK(f.aggregate("APPLY '" + std::string(5000, 'a') + "' AS x").ends_with("at most 4 KiB"));
  CHECK(f.search("@text|text:fox", "WITHSCORES") == f.search("@text:fox", "WITHSCORES"));
  CHECK(f.search("*", "HIGHLIGHT") == "-ERR HIGHLIGHT is not supported; see LIMITS.md");
  CHECK(f.search("*", "SORTBY none") == "-Property `none` not loaded nor in schema");
  for (int i = 0; i < 200; ++i) f.run({"HSET", "k" + std::to_string(i), "n", "1"});
  CHECK(f.search("*", "TIMEOUT 2") == "-Timeout limit was reached");
  CHECK(f.search("*", "LIMIT 0 0") == "[199]");  // k5 is a string.
}

TEST_CASE("search: a user needs rights for all keys of the index") {
  Shop f;
  f("ACL SETUSER some on nopass +@search ~k1* ~k");
  f("ACL SETUSER reader on nopass +@search %R~k*");
  f("ACL SETUSER some +auth");
  f("AUTH some x");
  CHECK(f.keys("*").starts_with("-NOPERM"));
  CHECK(f("FT.CREATE j SCHEMA a TAG").starts_with("-NOPERM"));
  f("AUTH reader x");
  CHECK(f.keys("fox") == "[2 k1 k2]");
  for (const char* drop : {"FT.DROPINDEX i", "FT.DROPINDEX i DD"}) {
    CHECK(f(drop) == "-NOPERM User reader may not write all keys of this index, which match `k*`");
  }
}

TEST_CASE("search: aggregations") {
  Shop f;
  CHECK(f.aggregate("SCORER TFIDF LOAD 1 n") == f.aggregate("LOAD 1 n"));
  CHECK(f.aggregate("SCORER TFIDF ADDSCORES") == "-ERR only SCORER BM25STD is supported");
  CHECK(f.aggregate("LOAD 2 @__key n FILTER @n>10 SORTBY 2 @n DESC MAX 1") ==
        "[2 [__key k3 n 30]]");
  CHECK(f.aggregate("APPLY floor(@n/25) AS g GROUPBY 1 @g REDUCE COUNT 0 AS c REDUCE AVG 1 n AS a "
                    "REDUCE TOLIST 1 @n AS l SORTBY 1 @g") ==
        "[3 [g 0 c 2 a 15 l [10 20]] [g 1 c 1 a 30 l [30]] [g nil c 1 a nil l []]]");
  CHECK(f.aggregate("APPLY 1+2*3^2-1e+1==9&&!('a'>'b') AS x LIMIT 0 1") == "[4 [x 1]]");
  CHECK(f.aggregate("GROUPBY 0 SORTBY 1 @n") == "-Property `n` not loaded nor in pipeline");
  CHECK(f.aggregate("APPLY title(@n) AS x") == "-ERR an expression cannot be read at `title(@n)`");
}

TEST_CASE("search: text is folded as utf8proc_map() does it") {
  const std::vector<std::string> pieces = {"a",      "E",      " ",      "ß",      "É",
                                           "İ",      "ǅ",      "ᾷ",      "ﬃ",      "각",
                                           "\u0301", "\u0316", "\u0327", "\u0344", "\u0345",
                                           "\u0f73", "\u1100", "\u1161", "\u11a8", "\U0001d160"};
  constexpr auto kOptions = static_cast<utf8proc_option_t>(UTF8PROC_CASEFOLD | UTF8PROC_COMPOSE);
  SeededRandom random(1);
  for (int round = 0; round < 3000; ++round) {
    std::string text;
    for (uint64_t i = random.below(12); i > 0; --i) text += pieces[random.below(pieces.size())];
    uint8_t* mapped = nullptr;
    const auto size = utf8proc_map(reinterpret_cast<const uint8_t*>(text.data()), std::ssize(text),
                                   &mapped, kOptions);
    const std::unique_ptr<uint8_t, void (*)(void*)> owned(mapped, std::free);
    REQUIRE(size >= 0);
    REQUIRE(search::folded(text) == std::string(mapped, mapped + size));
  }
}

}  // namespace holdfast::search_test
