// MIGRATE: what becomes of keys that are on their way to another server, which the test plays.
#include "server/sync/migration.h"

#include <doctest/doctest.h>

#include "store/rdb/rdb_value.h"
#include "tests/support/command_fixture.h"
#include "tests/support/scripted_engine.h"

namespace holdfast::migration_test {

namespace {

struct MigrationFixture {
  explicit MigrationFixture(std::unique_ptr<Engine> engine = nullptr)
      : f({}, std::move(engine)),
        listener(std::move(f.net()
                               .listen(Address::tcp("127.0.0.1", 0), {},
                                       [this](std::unique_ptr<Conn> conn) {
                                         targets.push_back(std::make_unique<TestClient>(
                                             f.reactor(), std::move(conn)));
                                       })
                               .value())) {
    f.run({"MSET", "a", "1", "b", "2"});
  }

  // Another client's MIGRATE, and what the target got first.
  std::string migrate(const std::vector<std::string>& more, const std::string& key = "") {
    std::vector<std::string> words = {
        "MIGRATE", "127.0.0.1", std::to_string(listener->address().port), key, "0", "500"};
    words.insert(words.end(), more.begin(), more.end());
    asker.send(words);
    f.advance_ms(20);
    return targets.empty() ? "" : targets.back()->received();
  }
  void answer(std::string_view bytes) { targets.back()->send_raw(bytes); }

  CommandFixture f;
  std::vector<std::unique_ptr<TestClient>> targets;
  std::unique_ptr<Listener> listener;
  TestClient& asker = f.connect();
};

std::string restore(const std::string& key, const std::string& number) {
  const std::string value = {'\0', '\xc0', static_cast<char>(std::stoi(number))};
  std::string payload = value;
  put_dump_footer(kRdbVersionWritten, &payload);
  return encode_request({"RESTORE", key, "0", payload});
}

}  // namespace

TEST_CASE("migrate: keys go when the target has taken them, and others are served until then") {
  MigrationFixture m;
  CHECK(m.migrate({"KEYS", "a", "no", "b"}) == restore("a", "1") + restore("b", "2"));
  CHECK(m.f.run({"MGET", "a", "b"}) == "*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
  m.answer("+OK\r\n");
  CHECK(m.asker.received(50).empty());
  CHECK(m.f.run({"DBSIZE"}) == ":2\r\n");
  m.answer("-BUSYKEY there\r\n");
  CHECK(m.asker.received(50) == "-ERR Target instance replied with error: BUSYKEY there\r\n");
  CHECK(m.f.run({"MGET", "a", "b"}) == "*2\r\n$-1\r\n$1\r\n2\r\n");
}

TEST_CASE("migrate: what was changed or deleted meanwhile stays as it is, and the answer says so") {
  MigrationFixture m;
  m.f.run({"SET", "c", "3"});
  m.migrate({"KEYS", "a", "b", "c"});
  m.f.run({"SET", "a", "1"});
  m.f.run({"DEL", "b"});
  m.answer("+OK\r\n+OK\r\n+OK\r\n");
  const std::string said = m.asker.received(50);
  CHECK(said.starts_with("-ERR 2 of the keys changed here while on their way"));
  CHECK(said.ends_with("\"a\"\r\n"));
  CHECK(m.f.run({"MGET", "a", "b", "c"}) == "*3\r\n$1\r\n1\r\n$-1\r\n$-1\r\n");
}

TEST_CASE("migrate: checkpoints meanwhile change no key") {
  MigrationFixture m;
  REQUIRE(m.f.run({"SAVE"}) == "+OK\r\n");
  m.migrate({"KEYS", "a", "b"});
  m.f.run({"SET", "b", "3"});
  REQUIRE(m.f.run({"SAVE"}) == "+OK\r\n");
  m.answer("+OK\r\n+OK\r\n");
  CHECK(m.asker.received(50).starts_with("-ERR 1 of the keys changed here"));
  CHECK(m.f.run({"MGET", "a", "b"}) == "*2\r\n$-1\r\n$1\r\n3\r\n");
}

TEST_CASE("migrate: a key whose time comes on the way has moved") {
  MigrationFixture m;
  m.f.run({"PEXPIRE", "a", "100"});
  m.migrate({}, "a");
  m.f.advance_ms(200);
  m.answer("+OK\r\n");
  CHECK(m.asker.received(50) == "+OK\r\n");
}

TEST_CASE("migrate: the target hears of nothing that is not committed") {
  auto owned = std::make_unique<ScriptedEngine>();
  ScriptedEngine& engine = *owned;
  MigrationFixture m(std::move(owned));
  engine.hold();
  m.f.client().send({"SET", "a", "3"});
  m.f.advance_ms(5);
  CHECK(m.migrate({}, "a").empty());
  m.f.reactor().post([&engine] { engine.release_all(); });
  CHECK(m.targets.back()->received() == restore("a", "3"));
  m.answer("+OK\r\n");
  CHECK(m.asker.received(50).empty());  // the key's deletion is not committed
  m.f.reactor().post([&engine] { engine.release_all(); });
  CHECK(m.asker.received(50) == "+OK\r\n");
}

TEST_CASE("migrate: without an answer, or with a strange one, everything stays") {
  MigrationFixture m;
  m.migrate({}, "a");
  CHECK(m.asker.received(800) == "-IOERR error or timeout reading to target instance\r\n");
  CHECK(m.targets.back()->closed());
  m.migrate({}, "a");
  m.answer("220 ready\r\n");
  CHECK(m.asker.received(50) == "-IOERR error or timeout reading to target instance\r\n");
  CHECK(m.f.run({"DBSIZE"}) == ":2\r\n");
}

TEST_CASE("migrate: whom the target refuses sends no key") {
  MigrationFixture m;
  CHECK(m.migrate({"AUTH2", "u", "p"}, "a") == encode_request({"AUTH", "u", "p"}));
  m.answer("-WRONGPASS no\r\n");
  CHECK(m.asker.received(50) == "-ERR Target instance replied with error: WRONGPASS no\r\n");
  CHECK(m.targets.back()->received().empty());
}

TEST_CASE("migrate: the end of its client, and of its wait, is the end of it") {
  MigrationFixture m;
  TestClient& other = m.f.connect();
  m.migrate({}, "a");
  CHECK(m.f.run({"INFO", "clients"}).find("blocked_clients:1") != std::string::npos);
  std::string waiting;
  for (const Session& session : m.f.server().sessions()) {
    if (session.blocked()) waiting = std::to_string(session.id());
  }
  CHECK(other.run({"CLIENT", "UNBLOCK", waiting}) == ":1\r\n");
  CHECK(m.asker.received() == "-IOERR error or timeout reading to target instance\r\n");
  CHECK(m.targets.back()->closed());
  m.migrate({}, "a");
  CHECK(other.run({"CLIENT", "KILL", "ID", waiting}) == ":1\r\n");
  m.f.advance_ms(20);
  CHECK(m.targets.back()->closed());
  CHECK(m.f.run({"DBSIZE"}) == ":2\r\n");
}

TEST_CASE("migrate: a pause of writes puts the deletion off") {
  MigrationFixture m;
  m.migrate({}, "a");
  m.f.run({"CLIENT", "PAUSE", "300", "WRITE"});
  m.answer("+OK\r\n");
  CHECK(m.asker.received(100).empty());
  CHECK(m.f.run({"EXISTS", "a"}) == ":1\r\n");
  CHECK(m.asker.received(400) == "+OK\r\n");
  CHECK(m.f.run({"EXISTS", "a"}) == ":0\r\n");
}

TEST_CASE("migrate: connections are kept for a while") {
  MigrationFixture m;
  const auto kept = [&m] {
    return m.f.run({"INFO", "stats"}).find("migrate_cached_sockets:1") != std::string::npos;
  };
  m.migrate({}, "a");
  m.answer("+OK\r\n");
  CHECK(m.asker.received(50) == "+OK\r\n");
  CHECK(kept());
  CHECK(m.migrate({"COPY"}, "b") == restore("b", "2"));
  m.answer("+OK\r\n");
  CHECK(m.asker.received(50) == "+OK\r\n");
  CHECK(m.targets.size() == 1);
  m.f.advance_ms(11'000);
  CHECK(!kept());
  CHECK(m.targets.back()->closed());
}

TEST_CASE("migrate: what Redis says of wrong arguments, and where it is refused") {
  CommandFixture f;
  const auto said = [&f](std::vector<std::string> words) {
    words.insert(words.begin(), "MIGRATE");
    return f.run(words);
  };
  f.run({"SET", "k", "v"});
  CHECK(said({"h", "1", "no", "0", "9"}) == "+NOKEY\r\n");
  CHECK(said({"h", "1", "", "0", "9", "KEYS"}) == "+NOKEY\r\n");
  CHECK(said({"h", "1", "k", "0", "9", "KEYS", "k"}) ==
        "-ERR When using MIGRATE KEYS option, the key argument must be set to the empty "
        "string\r\n");
  CHECK(said({"h", "1", "k", "0", "9", "AUTH"}) == "-ERR syntax error\r\n");
  CHECK(said({"h", "1", "k", "0", "9", "AUTH2", "u"}) == "-ERR syntax error\r\n");
  CHECK(said({"h", "1", "k", "x", "9"}) == "-ERR value is not an integer or out of range\r\n");
  CHECK(said({"h", "x", "k", "0", "9"}) == "-ERR Invalid port\r\n");
  f.run({"MULTI"});
  CHECK(said({"h", "1", "k", "0", "9"}) == "-ERR Command not allowed inside a transaction\r\n");
}

}  // namespace holdfast::migration_test
