// Effects as commands: another server that carries them out comes to the same data.
#include "server/sync/effect_commands.h"

#include <doctest/doctest.h>

#include "tests/support/command_fixture.h"
#include "tests/support/random_effects.h"

namespace holdfast::effect_commands_test {

TEST_CASE("effect commands: random effects of every type give the same digest elsewhere" *
          doctest::test_suite("slow")) {
  for (uint64_t seed = 1; seed <= 12; ++seed) {
    CAPTURE(seed);
    SeededRandom random(seed);
    CommandFixture from, to;
    for (CommandFixture* each : {&from, &to}) {  // nothing expires by itself
      REQUIRE(each->run({"CLIENT", "IMPORT-SOURCE", "ON"}) == "+OK\r\n");
    }
    EffectCommands commands(seed % 2 == 0);  // or by scripts, where fields expire
    Keyspace& keyspace = from.keyspace();
    const std::string name = "key";
    const KeyRef key = keyspace.key(name);
    std::string sent;
    int errors = 0;
    for (int round = 0; round < 300; ++round) {
      from.shard().begin_command(from.reactor().clock().wall_ms());
      RandomEffects effects(random, keyspace, 0, key, [&](const Effect& effect) {
        sent.clear();
        const int count = commands.append(effect, &sent);
        from.shard().emit(effect);
        TestClient& client = to.client();
        client.send_raw(sent);
        const std::string replies = client.received();
        size_t at = 0;
        for (int i = 0; i < count; ++i) at += reply_length(std::string_view(replies).substr(at));
        REQUIRE(at == replies.size());
        // A group or an entry that is not there: no server makes such effects.
        const bool of_stream =
            edits_collection(effect.type) && edited_type(effect.type) == ObjectType::kStream;
        if (replies.find("-") == 0 && !of_stream) ++errors;
      });
      const Object* object = keyspace.find_value(0, key);
      object == nullptr ? effects.make() : effects.change(*object);
      from.shard().end_command();
      REQUIRE(from.run({"DEBUG", "DIGEST"}) == to.run({"DEBUG", "DIGEST"}));
    }
    CHECK(errors == 0);
  }
}

TEST_CASE("effect commands: fields expire where they can") {
  Keyspace keyspace(1);
  const KeyRef key = keyspace.key("h");
  std::string operands, out;
  put_varint(operands, 5000);
  put_bytes(operands, "f");
  const Effect expires = Effect::edit(EffectType::kHashExpire, 0, key, operands);
  CHECK(EffectCommands(false).append(expires, &out) == 1);
  CHECK(out.starts_with("*6\r\n$4\r\nEVAL\r\n"));
  CHECK(out.find("try('HPEXPIREAT'") != std::string::npos);  // no error before Redis 7.4
  CHECK(out.ends_with("$1\r\nh\r\n$4\r\n5000\r\n$1\r\nf\r\n"));
  out.clear();
  CHECK(EffectCommands(true).append(expires, &out) == 1);
  CHECK(
      out ==
      "*6\r\n$10\r\nHPEXPIREAT\r\n$1\r\nh\r\n$4\r\n5000\r\n$6\r\nFIELDS\r\n$1\r\n1\r\n$1\r\nf\r\n");
}

TEST_CASE("effect commands: a script reports every error but that of an unknown command") {
  CommandFixture f;
  REQUIRE(f.run({"HSET", "h", "f", "v"}) == ":1\r\n");
  const auto field_expires = [](int64_t at_ms) {
    std::string sent;
    EffectCommands::append_expiries("h", {{at_ms, "f"}}, &sent);
    return sent;
  };
  const auto defines = [](std::vector<std::string_view> words) {
    std::string sent;
    EffectCommands::append_definition(std::move(words), &sent);
    return sent;
  };
  std::string drops;
  EffectCommands(false).append(Effect::erase_index("i"), &drops);
  const std::string scripts[] = {field_expires(4'000'000'000'000), field_expires(0),
                                 defines({"FT._CREATEIFNX", "i", "SCHEMA", "f", "TAG"}),
                                 defines({"FT._CREATEIFNX", "a", "ALIAS", "FOR", "i"}), drops};
  for (const std::string& script : scripts) {
    CAPTURE(script);
    f.run({"ACL", "SETUSER", "default", "-@hash", "-@search"});
    f.client().send_raw(script);
    CHECK(f.client().received().starts_with("-ERR ACL failure in script"));
    f.run({"ACL", "SETUSER", "default", "+@all"});
    f.client().send_raw(script);
    CHECK(f.client().received() == "$-1\r\n");
  }
  f.client().send_raw(defines({"FT.UNKNOWN", "i", "SCHEMA", "f", "TAG"}));
  CHECK(f.client().received() == "$-1\r\n");
}

TEST_CASE("effect commands: an index may have more words than Lua unpacks") {
  std::vector<std::string> words = {"FT._CREATEIFNX", "i", "STOPWORDS", "9000"};
  for (int i = 0; i < 9000; ++i) words.push_back("w" + std::to_string(i));
  words.insert(words.end(), {"SCHEMA", "t", "TEXT"});
  CommandFixture from, to;
  REQUIRE(from.run(words) == "+OK\r\n");
  std::string sent;
  EffectCommands::append_definition({words.begin(), words.end()}, &sent);
  to.client().send_raw(sent);
  CHECK(to.client().received(1000) == "$-1\r\n");
  CHECK(to.keyspace().catalog().indexes() == from.keyspace().catalog().indexes());
}

}  // namespace holdfast::effect_commands_test
