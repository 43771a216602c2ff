// What a Redis answers to its replica, in any parts, becomes commands for a session; and what it is
// asked.
#include "server/sync/source_conn.h"

#include <doctest/doctest.h>

#include <string>

#include "base/codec.h"
#include "resp/protocol/append_command.h"
#include "store/rdb/rdb_value.h"
#include "tests/support/bytes_conn.h"

namespace holdfast::source_conn_test {
namespace {

struct Talk {
  std::string asked, commands;
  std::shared_ptr<SourceStream> stream;
  bool refused = false;
};

Talk talk(const std::string& answers, size_t part, const Followed& at = {},
          IncomingCopy* incoming = nullptr) {
  Talk talk;
  talk.stream = std::make_shared<SourceStream>();
  talk.stream->at = at;
  SourceTerms terms;
  terms.password = "pass";
  terms.own_host = "db.example";
  terms.own_port = 6380;
  terms.incoming = incoming;
  terms.on_received = [&talk] { talk.stream->state = SourceStream::State::kCopies; };
  const SourceReader reader(answers, part, terms, talk.stream);
  talk.asked = reader.asked;
  talk.commands = reader.commands;
  talk.refused = reader.refused;
  return talk;
}

std::string commands(std::initializer_list<std::vector<std::string_view>> all) {
  std::string out;
  for (const auto& words : all) append_command(&out, words);
  return out;
}

std::string copy() {
  std::string file("REDIS0010\xfe\x00\x00\x01k\x01v\xfe\x03\x00\x01n\xc0\x07\xff", 24);
  put_fixed(file, crc64(file));
  return file;
}

constexpr std::string_view kStream = "*1\r\n$4\r\nPING\r\n*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n";

}  // namespace

TEST_CASE("source: a copy in either form, then the stream") {
  const std::string greeting = "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n\n\n+FULLRESYNC abc 17\r\n\n";
  const std::string mark(40, 'm');
  const std::string wanted = commands({{"REPLCONF", "COPY-BEGINS"},
                                       {"FLUSHALL"},
                                       {"FUNCTION", "FLUSH"},
                                       {"SET", "k", "v"},
                                       {"SELECT", "3"},
                                       {"SET", "n", "7"},
                                       {"REPLCONF", "COPY-ENDS", "abc", "17"}}) +
                             std::string(kStream);
  const std::string forms[] = {
      "$EOF:" + mark + "\r\n" + copy() + mark,
      "$" + std::to_string(copy().size()) + "\r\n" + copy(),
  };
  for (const std::string& form : forms) {
    for (const size_t part : {1, 7, 100}) {
      const Talk whole = talk(greeting + form + std::string(kStream), part);
      CHECK(whole.commands == wanted);
      CHECK(whole.stream->copied == 2);
      CHECK(whole.asked ==
            commands({{"PING"},
                      {"AUTH", "pass"},
                      {"REPLCONF", "listening-port", "6380", "ip-address", "db.example"},
                      {"REPLCONF", "capa", "eof", "capa", "psync2", "capa", "field-expiry", "capa",
                       "whole"},
                      {"REPLCONF", "version", "9.1.0"},
                      {"PSYNC", "?", "-1"}}));
    }
  }
}

TEST_CASE("source: of a copy that replaces data, nothing is carried out until all has come") {
  const std::string mark(40, 'm');
  const std::string completion = commands({{"SET", "k", "later"}});
  const std::string answers =
      "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n+FULLRESYNC abc 17\r\n$EOF:" + mark + "\r\n" + copy() +
      completion + mark;
  IncomingCopy incoming(nullptr, "");
  for (size_t size = 0; size < answers.size(); ++size) {
    CHECK(talk(answers.substr(0, size), 7, {}, &incoming).commands.empty());
    CHECK(!incoming.whole());
  }
  std::string damaged = answers;
  damaged[answers.find("\x01v") + 1] = 'w';
  const Talk refused = talk(damaged, 7, {}, &incoming);
  CHECK((refused.refused && refused.commands.empty()));

  const std::string all = answers + std::string(kStream);
  const std::string wanted = talk(all, 1000).commands;
  CHECK(wanted.ends_with(completion + commands({{"REPLCONF", "COPY-ENDS", "abc", "17"}}) +
                         std::string(kStream)));
  for (const size_t part : {1, 7, 1000}) CHECK(talk(all, part, {}, &incoming).commands == wanted);
}

TEST_CASE("source: it goes on where it was, also with a new master") {
  Followed at;
  at.master_id = "abc";
  at.offset = 41;
  const std::string greeting = "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n";
  const Talk same = talk(greeting + "+CONTINUE\r\n" + std::string(kStream), 5, at);
  CHECK(same.asked.ends_with(commands({{"PSYNC", "abc", "42"}})));
  CHECK(same.commands == commands({{"REPLCONF", "CONTINUES"}}) + std::string(kStream));
  const Talk other = talk(greeting + "+CONTINUE def\r\n" + std::string(kStream), 5, at);
  CHECK(other.commands == commands({{"REPLCONF", "CONTINUES", "def"}}) + std::string(kStream));
}

TEST_CASE("source: who does not serve us is told apart") {
  CHECK(talk("-NOAUTH needed\r\n-WRONGPASS no\r\n", 9).stream->problem == "-WRONGPASS no");
  const std::string greeting = "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n-ERR unknown\r\n";
  const Talk loading = talk(greeting + "-NOMASTERLINK Can't SYNC\r\n", 9);
  CHECK((loading.refused && loading.stream->problem == "-NOMASTERLINK Can't SYNC"));
  const Talk bad = talk(greeting + "+FULLRESYNC abc 1\r\n$9\r\nREDIS9999", 9);
  CHECK(bad.stream->problem == "its copy: its version 9999 is of a newer Redis than is known here");
}

}  // namespace holdfast::source_conn_test
