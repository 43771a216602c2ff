// A replica may be read only when it has all that was committed before the reader asked.
#include "replica/reads/reads.h"

#include <doctest/doctest.h>

#include <optional>

#include "tests/support/disk_group.h"

namespace holdfast::reads_test {
namespace {

// Its replica has served no read yet, and has the key "k".
struct ReadGroup : DiskGroup {
  ReadGroup() : DiskGroup(3) {
    put("k", "old");
    REQUIRE(until([this] { return settled(); }));
    replica = &backup();
  }
  void ask(std::optional<bool>* answer) {
    replica->shard().reads().confirm([answer](bool ok) { *answer = ok; });
  }
  Node* replica = nullptr;
};

}  // namespace

TEST_CASE("reads: a replica waits for the entries that the others have committed") {
  ReadGroup group;
  std::vector<Message> late;
  bool holds = true;
  group.change = [&](Message* message) {
    const bool is_held = holds && std::holds_alternative<Prepare>(message->body) &&
                         message->to == group.replica->shard().replica()->core().self();
    if (is_held) late.push_back(*message);
    return !is_held;
  };
  group.put("k", "new");
  Shard& primary = group.primary().shard();
  REQUIRE(group.until([&] { return primary.commit_seq() == primary.last_seq(); }));
  std::optional<bool> answer;
  group.ask(&answer);
  group.step(20);
  CHECK(!answer.has_value());
  holds = false;
  for (const Message& message : late) group.replica->shard().replica()->receive(message);
  CHECK(answer == true);
  CHECK(group.value(*group.replica, "k") == "new");
}

TEST_CASE("reads: one question serves all that came before it, and none that came later") {
  ReadGroup group;
  int questions = 0;
  group.change = [&questions](Message* message) {
    questions += std::holds_alternative<ReadIndex>(message->body) ? 1 : 0;
    return true;
  };
  std::optional<bool> answers[10];
  for (auto& answer : answers) group.ask(&answer);
  group.step(45);
  CHECK(std::ranges::count(answers, true) == 10);
  CHECK(questions == 2);
}

TEST_CASE("reads: a replica that gets no answer gives up, and asks again after a rest") {
  ReadGroup group;
  group.change = [](Message* message) {
    return !std::holds_alternative<ReadIndexIs>(message->body);
  };
  std::optional<bool> answer;
  group.ask(&answer);
  group.step(100);
  CHECK(answer == false);
  CHECK(!group.replica->shard().reads().may_ask_primary());
  group.step(1000);
  CHECK(group.replica->shard().reads().may_ask_primary());
}

TEST_CASE("reads: a replica with a slow clock leaves them to the primary") {
  ReadGroup group;
  group.change = [](Message* message) {
    if (auto* told = std::get_if<ReadIndexIs>(&message->body)) told->wall_ms += 1000;
    return true;
  };
  std::optional<bool> answer;
  group.ask(&answer);
  group.step(45);
  CHECK(answer == false);
}

}  // namespace holdfast::reads_test
