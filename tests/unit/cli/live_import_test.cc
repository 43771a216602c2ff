// The parts of `holdfast import URL` that need no server.
#include <doctest/doctest.h>
#include <fmt/format.h>

#include <string>
#include <vector>

#include "cli/import/backlog.h"
#include "cli/import/definitions.h"
#include "cli/import/ledger.h"
#include "cli/server_url.h"

namespace holdfast {
namespace {

MonoTime at(int second) { return MonoTime(second * 1s); }

RespValue info_text(const char* text) { return {'$', text, 0, {}}; }
RespValue info_array(std::vector<RespValue> elements) { return {'*', {}, 0, std::move(elements)}; }
RespValue info_texts(std::initializer_list<const char*> texts) {
  RespValue array = info_array({});
  for (const char* text : texts) array.elements.push_back(info_text(text));
  return array;
}

TEST_CASE("import: URLs as people write them") {
  const auto read = [](const char* text) -> std::string {
    const Result<ServerUrl> parsed = ServerUrl::parse(text);
    if (!parsed.ok()) return "refused";
    const ServerUrl& url = parsed.value();
    return fmt::format("{} {}|{} {} {}", url.address.to_string(), url.user, url.password, url.db,
                       url.tls);
  };
  CHECK(read("redis://host") == "host:6379 | -1 false");
  CHECK(read("REDISS://Host:1/") == "Host:1 | -1 true");
  CHECK(read("valkey://[::1]/3") == "[::1]:6379 | 3 false");
  CHECK(read("redis://u%3A:a%2fb+c@[::1]:7/0") == "[::1]:7 u:|a/b+c 0 false");
  CHECK(read("redis://:a@b:c/d#?@host") == "host:6379 |a@b:c/d#? -1 false");
  CHECK(read("redis://secret@host") == "host:6379 |secret -1 false");
  for (const char* wrong :
       {"redis://", "redis://u:secret", "redis://host:0", "redis://host:65536", "redis://::1",
        "redis://a,b", "redis://host/x", "redis://host/-1", "redis://host?db=1", "redis://:%4@host",
        "redis://:%zz@host", "s3://bucket", "redis"}) {
    CHECK_MESSAGE(read(wrong) == "refused", wrong);
  }
}

TEST_CASE("import: a large key is replayed until a change needs a copy") {
  const DbKey key{0, "list"};
  const Backlog::Step push{.words = {"rpush", "list", "x"}};
  Backlog backlog;
  backlog.loaded(key, true);
  backlog.add(key, push, 0, at(1));
  CHECK(backlog.take(10, at(2)).replays.at(0).at("list").size() == 1);
  backlog.add(key, push, 0, at(3));
  backlog.add(key, at(4));
  backlog.add(key, push, 0, at(5));
  const Backlog::Work work = backlog.take(10, at(6));
  CHECK(work.replays.empty());
  CHECK(work.copies.at(0) == std::vector<std::string>{"list"});
}

TEST_CASE("import: only the commands that a copy is sure to lack are replayed") {
  const DbKey key{0, "list"};
  const auto after_command_at = [&key](uint64_t offset) {
    Backlog backlog;
    backlog.add(key, at(1));
    backlog.forget(key);
    backlog.copied(key, {.primary = 0, .first = 100, .last = 200});
    backlog.reached(1, 500);
    backlog.add(key, {.words = {"lpop", "list"}}, offset, at(2));
    const Backlog::Work work = backlog.take(10, at(3));
    if (!work.copies.empty()) return std::string("copied");
    return std::string(work.replays.at(0).at("list").empty() ? "dropped" : "replayed");
  };
  CHECK(after_command_at(100) == "dropped");
  CHECK(after_command_at(101) == "copied");
  CHECK(after_command_at(200) == "copied");
  CHECK(after_command_at(201) == "replayed");
}

TEST_CASE("import: a key that changes while its pieces are copied is not in step") {
  const DbKey key{0, "list"};
  const Backlog::Step pop{.words = {"lpop", "list"}};
  Backlog backlog;
  backlog.add(key, pop, 50, at(1));
  backlog.copied(key, {.last = 100});
  backlog.add(key, pop, 150, at(2));
  CHECK(backlog.take(10, at(3)).replays.empty());
}

TEST_CASE("import: a key that rests counts as lag, and is copied afterwards") {
  const DbKey key{1, "list"};
  Backlog backlog;
  backlog.rest(key, at(100));
  backlog.add(key, at(10));
  CHECK(backlog.take(10, at(20)).copies.empty());
  CHECK(backlog.oldest_at() == at(10));
  CHECK(backlog.take(10, at(100)).copies.at(1).size() == 1);
  CHECK(!backlog.oldest_at());
}

TEST_CASE("import: a ledger that is loaded has the names that the saved one had") {
  Ledger ledger, from_news, from_all;
  for (int i = 0; i < 5000; ++i) ledger.add(i % 2, std::to_string(i));
  from_news.load(ledger.take_news());
  CHECK_FALSE(ledger.is_bloated());
  for (int i = 2; i < 5000; ++i) ledger.remove(i % 2, std::to_string(i));
  from_news.load(ledger.take_news() + "torn");
  CHECK(ledger.is_bloated());
  from_all.load(ledger.take_all());
  CHECK_FALSE(ledger.is_bloated());
  for (const Ledger* each : {&ledger, &from_news, &from_all}) {
    CHECK((each->has(0, "0") && each->has(1, "1")));
    CHECK_FALSE((each->has(1, "0") || each->has(0, "2") || each->has(Ledger::kIndexes, "0")));
  }
}

TEST_CASE("import: an index keeps what Holdfast lacks, so that it is refused") {
  const RespValue info = info_array(
      {info_text("index_options"), info_texts({"NOFREQS"}), info_text("index_definition"),
       info_texts({"key_type", "JSON", "filter", "@n>0", "score_field", "__score"}),
       info_text("attributes"),
       info_array({info_texts({"identifier", "$.a", "attribute", "type", "type", "TAG", "SEPARATOR",
                               "", "SORTABLE"})})});
  CHECK(fmt::format("{}", fmt::join(index_arguments(info), " ")) ==
        "ON JSON FILTER @n>0 NOFREQS SCHEMA $.a AS type TAG SORTABLE");
}

}  // namespace
}  // namespace holdfast
