// A store's format keeps out the releases that would misread it, and what a newer program wrote is
// never given up as damaged.
#include "replica/required_format.h"

#include <doctest/doctest.h>

#include "tests/support/disk_group.h"
#include "tests/support/sim_store.h"

namespace holdfast::required_format_test {
namespace {

uint32_t format_after_crash(const SimDisk& disk) {
  const auto copy = disk.fork(1);
  copy->crash();
  return disk::inspect_disk_store(*copy, "store").value().superblock.format;
}

// Appends an entry behind the shard's back, as another release would, and stops the node.
void leave_entry(DiskGroup& group, DiskGroup::Node& node, uint8_t version) {
  const LogPosition last = node.core().last();
  std::string bytes;
  append_entry(
      {.version = version, .epoch = last.epoch, .seq = last.seq + 1, .previous_crc = last.crc}, {},
      &bytes);
  node.engine->append(0, {last.seq + 1, last.seq + 1, std::make_shared<const std::string>(bytes)},
                      [](const Status&) {});
  group.stop(node);
}

}  // namespace

TEST_CASE("required format: a checkpoint that is under way does not take it back") {
  for (int steps = 0;; ++steps) {
    SimDisk disk(3);
    SimStore store(disk, 1 << 20);
    store.put("k", 100);
    store.checkpoint();
    store.put("k", 100);
    store.turn();
    bool done = false;
    store.replica.shard.checkpoint().start([&done](const Status&) { done = true; });
    int left = steps;
    store.reactor.run_until([&] { return done || left-- <= 0; }, 60'000);
    const bool was_done = done;
    require_format(store.engine, kNewestFormat);
    CHECK(format_after_crash(disk) == disk::kMaxFormat);
    REQUIRE(store.reactor.run_until([&done] { return done; }, 60'000));
    CHECK(format_after_crash(disk) == disk::kMaxFormat);
    store.checkpoint();
    CHECK(format_after_crash(disk) == disk::kMaxFormat);
    store.engine.close();
    if (was_done) break;
  }
}

TEST_CASE("required format: a member refuses what a newer program wrote, and keeps it") {
  constexpr char kNewer = 60;
  DiskGroup group(4);
  group.put("k", "v");
  group.check_same();
  DiskGroup::Node& node = group.backup();
  SUBCASE("an entry") { leave_entry(group, node, kNewer); }
  SUBCASE("a record") {
    const std::string image(20, kNewer);
    node.engine->write_records(0, {{{0, slot_of("new"), "new"}, false, image}},
                               [](const Status&, const auto&) {});
    group.step(200);
    group.checkpoint(node);
  }
  SUBCASE("the state of a checkpoint") {
    node.engine->finish_checkpoint(0, {node.shard().last_seq(), std::string(1, kNewer)},
                                   [](const Status&) {});
    group.step(200);
  }
  group.stop(node);
  for (int start = 0; start < 2; ++start) {
    DiskEngine engine(group.reactor, node.disk, group.random, "store", DiskGroup::kEngine);
    ShardOptions options;
    options.replica.self.node = node.id;
    options.hooks.send = [](const Message&) {};
    RandomReplica member(group.reactor, engine, std::move(options));
    const Status status = open_and_recover(member.shard).status();
    CHECK(status.code() == Code::kInvalid);
    CHECK(status.message().ends_with("was written by a newer holdfast"));
    engine.close();
  }
}

}  // namespace holdfast::required_format_test
