// All commands with random arguments: none ends the server, and none touches a key that
// find_keys() did not name, by which rights are checked and commands find their shard.
#include <doctest/doctest.h>

#include <algorithm>
#include <cstdlib>
#include <map>

#include "tests/support/command_fixture.h"
#include "tests/support/random_commands.h"

namespace holdfast::random_commands_test {
namespace {

const std::vector<std::string> kKeys = {"text", "number", "list", "set",  "zset",    "hash",
                                        "geo",  "stream", "hll",  "none", "streams", "store"};

// How often as much as a quick test: for a long one.
uint64_t times() {
  const char* more = std::getenv("HOLDFAST_COMMANDS");
  return more == nullptr ? 1 : std::strtoull(more, nullptr, 10);
}

class Server {
 public:
  explicit Server(uint64_t seed)
      : f_([](Options& options) { options.resp_max_bulk_bytes = 1 << 20; }, nullptr, seed) {
    for (const auto& command : f_.server().commands().commands()) {
      if (command->spec.handler) commands_.push_back(command.get());
      for (const auto& sub : command->subcommands) commands_.push_back(sub.get());
    }
    run({"DEBUG", "SET-ACTIVE-EXPIRE", "0"});
  }

  const std::vector<const Command*>& commands() const { return commands_; }
  CommandFixture& fixture() { return f_; }

  // By who makes things ready.
  std::string run(const std::vector<std::string>& words) {
    if (control_ == nullptr || control_->closed()) control_ = &f_.connect();
    return control_->run(words);
  }
  // By a client that is left behind if it may be in a state of its own now, or waits.
  void call(const Command& command, const std::vector<std::string>& words) {
    if (client_ == nullptr || client_->closed()) client_ = &f_.connect();
    client_->send(words);
    const bool waits = client_->received().empty();
    if (!waits && command.spec.keys[0].has_keys() && !command.has(kBlocking)) return;
    client_ = nullptr;
    run({"CLIENT", "KILL", "TYPE", "normal"});
    run({"CLIENT", "KILL", "TYPE", "pubsub"});
    run({"CLIENT", "UNPAUSE"});
  }
  void fill() {
    for (const std::vector<std::string>& words :
         std::vector<std::vector<std::string>>{{"FLUSHALL"},
                                               {"SET", "text", "some text"},
                                               {"SET", "number", "42"},
                                               {"RPUSH", "list", "3", "1", "2", "b"},
                                               {"SADD", "set", "1", "2", "a"},
                                               {"ZADD", "zset", "1", "a", "2", "b"},
                                               {"HSET", "hash", "a", "1", "b", "2"},
                                               {"GEOADD", "geo", "1", "1", "a", "2", "2", "b"},
                                               {"XADD", "stream", "1-1", "a", "1"},
                                               {"XGROUP", "CREATE", "stream", "a", "0"},
                                               {"PFADD", "hll", "a"},
                                               {"XADD", "streams", "1-1", "a", "1"},
                                               {"RPUSH", "store", "1"}}) {
      run(words);
    }
  }

 private:
  CommandFixture f_;
  std::vector<const Command*> commands_;
  TestClient* control_ = nullptr;
  TestClient* client_ = nullptr;
};

std::string shown(const std::vector<std::string>& words) {
  std::string text;
  for (const std::string& word : words) text += "'" + word + "' ";
  return text;
}

// A key that was changed has a newer seq, and one that had expired is erased by whoever looks at
// it.
struct Trace {
  Seq seq = 0;  // 0: there is no such key
  bool expired = false;
};
std::map<std::string, Trace> traces(Server& server) {
  std::map<std::string, Trace> all;
  Keyspace& keyspace = server.fixture().keyspace();
  const int64_t now_ms = server.fixture().reactor().clock().wall_ms();
  for (const std::string& name : kKeys) {
    const Object* object = keyspace.find(0, keyspace.key(name));
    if (object == nullptr) continue;
    const int64_t at_ms = object->expire_at_ms();
    all[name] = {object->mod_seq(), at_ms != 0 && at_ms <= now_ms};
  }
  return all;
}

// What it does to a key of the call, as find_keys() says; 0: it does not name it.
uint16_t named(const Command& command, const std::vector<std::string>& words,
               const std::string& key) {
  const std::vector<std::string_view> args(words.begin(), words.end());
  std::vector<FoundKey> found;
  uint16_t flags = 0;
  if (!command.arity_ok(args.size()) || !find_keys(command.spec, args, &found)) return 0;
  for (const FoundKey& each : found) {
    if (args[each.index] == key) flags |= each.flags;
  }
  return flags;
}

// These are about all keys, or about such as others lead to.
bool has_any_keys(const Command& command) {
  for (const std::string_view name :
       {"flushall", "flushdb", "swapdb", "debug", "sort", "sort_ro", "select", "multi"}) {
    if (command.full_name == name) return true;
  }
  return false;
}

}  // namespace

TEST_CASE("random commands: only keys that find_keys() names are touched" *
          doctest::test_suite("slow")) {
  Server server(2);
  SeededRandom random(2);
  RandomCommands calls(random, kKeys);
  for (uint64_t round = 0; round < 6 * times(); ++round) {
    for (const Command* command : server.commands()) {
      if (has_any_keys(*command)) continue;
      server.fill();
      for (const std::string& key : kKeys) {
        if (random.one_in(2)) server.run({"PEXPIRE", key, "1"});
      }
      server.fixture().advance_ms(5);
      const auto before = traces(server);
      const std::vector<std::string> words = calls.call(*command);
      server.call(*command, words);
      const auto after = traces(server);
      for (const std::string& key : kKeys) {
        const auto was = before.find(key), is = after.find(key);
        const bool same = was == before.end()
                              ? is == after.end()
                              : is != after.end() && is->second.seq == was->second.seq;
        if (same) continue;
        INFO(shown(words) << "touches " << key);
        const uint16_t flags = named(*command, words, key);
        REQUIRE(flags != 0);
        const bool only_looked = was != before.end() && was->second.expired && is == after.end();
        // Redis's table calls what XREADGROUP does to a group reading.
        if (only_looked || command->full_name == "xreadgroup") continue;
        CHECK((flags & (kKeyRW | kKeyOW | kKeyRM)) != 0);
      }
    }
  }
}

TEST_CASE("random commands: none ends the server" * doctest::test_suite("slow")) {
  Server server(1);
  SeededRandom random(1);
  RandomCommands calls(random, kKeys);
  for (uint64_t round = 0; round < 12 * times(); ++round) {
    server.fill();
    for (const Command* command : server.commands()) {
      server.call(*command, calls.call(*command));
    }
  }
  CHECK(server.run({"PING"}) == "+PONG\r\n");
}

}  // namespace holdfast::random_commands_test
