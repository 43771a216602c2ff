// The contract of all four kinds of copy of a live shard, over one hash tag with small keys, cold
// values and a list in parts. Each copy is whole, reads nothing on the spot, leaves cold values
// where they are, and does a bounded part of its work in a turn.
#include <doctest/doctest.h>

#include <algorithm>
#include <functional>
#include <string>

#include "replica/moves/move_source.h"
#include "replica/record_loader.h"
#include "replica/shard_copy.h"
#include "server/sync/rdb_export.h"
#include "store/parts/in_parts.h"
#include "store/rdb/rdb_file.h"
#include "store/types/list.h"
#include "tests/support/disk_group.h"

namespace holdfast::copies_test {
namespace {

constexpr int kSmall = 3000, kCold = 300;
constexpr uint64_t kColdBytes = 20'000;
constexpr uint64_t kMostInTurn = 1 << 20, kMostAhead = 1 << 20;

class Source {
 public:
  Source() {
    group.stop(late);
    node.keyspace().set_limits({.large_bytes = 64 << 10});
    for (int i = 0; i < kSmall; ++i) group.put("{q}small" + std::to_string(i), "v");
    for (int i = 0; i < kCold; ++i) {
      group.put("{q}cold" + std::to_string(i), noise(kColdBytes));
      group.push("{q}list", noise(1000));
      REQUIRE(group.until([this] { return !shard.wants_pause(); }));
      if (i % 20 == 0) group.step(5);
    }
    for (int round = 0; round < 3; ++round) {  // The log lets go of what the late member lacks.
      group.put("{q}round", std::to_string(round));
      group.step(11'000);
      group.checkpoint_all();
    }
    group.cool(node);
    REQUIRE(cold_values() == kCold);
    REQUIRE(node.keyspace().parts().count() > 10);
  }

  // Runs until the copy is done, with writes that make the tag's table grow meanwhile, and checks
  // the bounds. `copied` gives the bytes that have left the reader.
  void watch(const std::function<bool()>& done, const std::function<uint64_t()>& copied,
             bool writes = true) {
    if (writes) group.push("{q}list", "later");  // Its last page is in memory from now on.
    const ColdStats& reads = shard.cold_values().stats();
    const ColdStats before = reads;
    uint64_t last = 0, most_in_turn = 0, most_ahead = 0;
    const auto hook = group.reactor.add_hook([&] {
      const uint64_t now = std::max(last, copied());
      const uint64_t fetched = (reads.fetched - before.fetched) * kColdBytes;
      most_in_turn = std::max(most_in_turn, now - std::exchange(last, now));
      most_ahead = std::max(most_ahead, fetched - std::min(fetched, now));
    });
    for (int i = 0; !done(); ++i) {
      REQUIRE(i < 60'000);
      for (int j = 0; writes && i < 20 && j < 200; ++j) {
        group.put("{q}new" + std::to_string(200 * i + j), "n");
      }
      if (writes && i < 20) group.push("{q}list", "later");
      shard.submit();
      group.reactor.run_for(1);
    }
    group.reactor.remove_hook(hook);
    CHECK(last > kCold * kColdBytes);
    CHECK(most_in_turn <= kMostInTurn);
    CHECK(most_ahead <= kMostAhead);
    CHECK(reads.waited == before.waited);
    CHECK(cold_values() == kCold);
  }

  DiskGroup group{5};
  DiskGroup::Node& node = group.primary();
  DiskGroup::Node& late = group.backup();
  Shard& shard = node.shard();

 private:
  std::string noise(size_t bytes) {
    std::string value;
    while (value.size() < bytes) put_fixed(value, group.random.next());
    return value;
  }
  int cold_values() {
    int count = 0;
    for (int i = 0; i < kCold; ++i)
      count += group.find(node, "{q}cold" + std::to_string(i))->cold();
    return count;
  }
};

}  // namespace

TEST_CASE("copies: a snapshot keeps the contract" * doctest::test_suite("slow")) {
  Source source;
  uint64_t bytes = 0;
  bool ended = false;
  source.group.change = [&](Message* message) {
    if (const auto* chunk = std::get_if<SnapshotChunk>(&message->body)) {
      bytes += chunk->records.size();
    }
    ended = ended || std::holds_alternative<SnapshotEnd>(message->body);
    return true;
  };
  source.group.start(source.late);
  source.watch([&] { return ended; }, [&] { return bytes; });
  source.group.check_same();
}

TEST_CASE("copies: a move keeps the contract" * doctest::test_suite("slow")) {
  Source source;
  Keyspace target(1);
  uint64_t bytes = 0, chunks = 0;
  Pulled last;
  const auto take = [&](Pulled chunk) {
    const Bytes effects = chunk.effects.together();
    bytes += effects.size();
    const auto apply_one = [&](const Effect& effect) { apply(effect, chunks + 1, target); };
    REQUIRE(read_effects(*effects, target, apply_one).ok());
    ++chunks;
    last = std::move(chunk);
  };
  SimReactor& reactor = source.group.reactor;
  uint64_t sent_before = 0;  // A real link, too, has room for a few chunks at a time.
  MoveSource move(
      reactor, source.shard, {.id = 1, .slots = kAllSlots}, {.move = 1, .at = {}},
      MoveSource::kChunkBytes, [] { return 0s; }, [&] { return chunks < sent_before + 2; }, take);
  const auto hook = reactor.add_hook([&] {
    move.acknowledged(sent_before = chunks);
    move.work();
  });
  source.watch([&] { return last.next == kSlotCount && last.at.seq == source.shard.last_seq(); },
               [&] { return bytes; });
  reactor.remove_hook(hook);
  CHECK(contents(target) == contents(source.node.keyspace()));
}

TEST_CASE("copies: a large string or a hash in pages moves in short chunks while it changes" *
          doctest::test_suite("slow")) {
  for (const bool cold : {false, true}) {
    DiskGroup group(5);
    DiskGroup::Node& node = group.primary();
    Keyspace &keyspace = node.keyspace(), target(1);
    const auto change = [&](uint64_t n) {
      std::string operands;
      put_bytes(operands, std::to_string(n));
      put_bytes(operands, std::string(100, 'v'));
      node.replica->command(Effect::edit(EffectType::kHashSet, 0, keyspace.key("hash"), operands));
    };
    for (uint64_t n = 0; n < 100; ++n) change(n);
    node.replica->command(
        Effect::put_string(0, keyspace.key("string"), std::string(100'000, 's'), INT64_MAX / 2));
    for (int round = 0; round < 2; ++round) {
      group.step(50);
      group.checkpoint(node);
      if (cold) node.replica->cut_and_cool();
    }
    REQUIRE((group.find(node, "string")->cold() && paged_table(group.find(node, "hash"))) == cold);
    uint64_t chunks = 0, sent_before = 0;
    Pulled last;
    const auto take = [&](Pulled chunk) {
      CHECK(chunk.effects.size() < 5000);
      const auto apply_one = [&](const Effect& effect) { apply(effect, chunks + 1, target); };
      REQUIRE(read_effects(*chunk.effects.together(), target, apply_one).ok());
      ++chunks;
      last = std::move(chunk);
    };
    MoveSource move(
        group.reactor, node.shard(), {.id = 1, .slots = kAllSlots}, {.move = 1, .at = {}}, 1000,
        [] { return 0s; }, [&] { return chunks < sent_before + 2; }, take);
    for (int i = 0; last.next != kSlotCount || last.at.seq != node.shard().last_seq(); ++i) {
      REQUIRE(i < 2000);
      if (i % 30 == 20 && i < 120) {
        node.replica->command(Effect::write_range(0, keyspace.key("string"), 999 * i, "new"));
        change(100 + i);
      }
      move.acknowledged(sent_before = chunks);
      move.work();
      group.step(5);
    }
    CHECK(contents(target) == contents(keyspace));
  }
}

TEST_CASE("copies: an export keeps the contract" * doctest::test_suite("slow")) {
  Source source;
  Model unseen = contents(source.node.keyspace());
  source.group.cool(source.node);
  RdbExport all({&source.shard}, "", RdbDialect::kRedis74);
  std::string bytes;
  bool more = true;
  const auto hook = source.group.reactor.add_hook([&] { more = more && all.take(&bytes); });
  source.watch([&] { return source.group.reactor.post([] {}), !more; },
               [&] { return bytes.size(); });
  source.group.reactor.remove_hook(hook);
  RdbFile file;
  for (std::string_view rest = bytes;;) {
    const RdbFile::Found found = file.next(&rest).value();
    if (found == RdbFile::Found::kEnd) break;
    REQUIRE(found == RdbFile::Found::kKey);
    CHECK((unseen.erase({0, file.key().name}) == 1 || file.key().name.starts_with("{q}new")));
  }
  CHECK(unseen.empty());
}

TEST_CASE("copies: one that is set aside keeps the contract, or says that it is stale" *
          doctest::test_suite("slow")) {
  Source source;
  for (const bool writes : {false, true}) {
    DiskGroup& group = source.group;
    SimDisk disk(1);
    DiskEngine target(group.reactor, disk, group.random, "aside", DiskGroup::kEngine);
    REQUIRE(target.open().ok());
    std::optional<Status> result;
    {
      const ShardCopy copy(group.reactor, source.shard, target,
                           [&](const Status& status) { result = status; });
      if (writes) group.put("{q}changed", "v");
      if (writes) REQUIRE(group.until([&] { return result.has_value(); }));
      const auto written = [&] { return target.stats().record_bytes; };
      if (!writes) source.watch([&] { return result.has_value(); }, written, false);
    }
    target.close();
    CHECK(result.value().code() == (writes ? Code::kStale : Code::kOk));
    if (writes) continue;
    DiskEngine again(group.reactor, disk, group.random, "aside", DiskGroup::kEngine);
    Keyspace loaded(1);
    REQUIRE(again.open().ok());
    RecordLoader loader(loaded, UINT64_MAX, {});
    const auto load = [&](const RecordKey& key, std::string_view image) {
      return loader.add(key, image).ok();
    };
    REQUIRE(again.visit_records(0, load).ok());
    REQUIRE(loader.finish().ok());
    CHECK(contents(loaded) == contents(source.node.keyspace()));
    again.close();
  }
}

}  // namespace holdfast::copies_test
