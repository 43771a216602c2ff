// ClusterMap: its bytes, pinned, and what a decoder refuses.
#include "replica/cluster_map.h"

#include <doctest/doctest.h>

#include "base/random.h"
#include "base/sha.h"

namespace holdfast::cluster_map_test {
namespace {

std::string hex(std::string_view bytes) {
  return to_hex({reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size()});
}

// What example() has behind the version, and what elastic_example() adds.
const std::string kPlain =
    "ac02"
    "020b510000000000000005683a31313104683a3131000c520000000000000005683a31313204683a313201"
    "0101"
    "0200ff3fa846a846"
    "03020b5100000000000000020b51000000000000000c520000000000000002"
    "04"
    "000000000000000000000000"
    "00";
const std::string kElastic =
    "01110405"
    "016100"
    "01030c5200000000000000"
    "0110020200a301a846a846"
    "0111100102"
    "64a30102"
    "01040168d03aec39";

ClusterMap example() {
  ClusterMap map;
  map.revision = 300;
  map.nodes = {{11, 0x51, "h:111", "h:11", NodeState::kUp},
               {12, 0x52, "h:112", "h:12", NodeState::kDown}};
  ClusterShard shard;
  shard.id = 1;
  shard.slots = {{0, 8191}, {9000, 9000}};
  shard.record.active = {3, ViewPhase::kActive, {11, 0x51}, {{11, 0x51}, {12, 0x52}}, 2};
  shard.record.allocated = 4;
  map.shards = {shard};
  return map;
}

ClusterMap elastic_example() {
  ClusterMap map = example();
  map.elastic = map.balances = true;
  map.last_number = 17;
  map.last_shard = 4;
  map.copies = 5;
  map.nodes[0].zone = "a";
  map.shards[0].leaves = true;
  map.shards[0].copies = 3;
  map.shards[0].learner = {12, 0x52};
  map.goals = {{16, 2, {{0, 163}, {9000, 9000}}}};
  map.moves = {{17, 16, 1, 2, {100, 163}, Move::kTaken}};
  map.coordinators = {{4, "h", 7504, 7404}};
  return map;
}

ClusterMap example_with_devices() {
  ClusterMap map = elastic_example();
  map.shards.resize(3);
  map.shards[1].id = 2;
  map.shards[2].id = 3;
  map.shards[1].device = {DeviceRecord::kWal, "pg", 300};
  map.shards[2].device = {DeviceRecord::kVolume, "v", 4096};
  return map;
}

}  // namespace

TEST_CASE("cluster map: what is encoded is read back, and nothing less or more is taken") {
  ClusterMap map;
  SUBCASE("as it was") { map = example(); }
  SUBCASE("with moves") { map = elastic_example(); }
  SUBCASE("with devices") { map = example_with_devices(); }
  const std::string bytes = encode_cluster_map(map);
  REQUIRE(decode_cluster_map(bytes).ok());
  CHECK(decode_cluster_map(bytes).value() == map);
  for (size_t size = 0; size < bytes.size(); ++size) {
    CHECK(!decode_cluster_map(bytes.substr(0, size)).ok());
  }
  CHECK(!decode_cluster_map(bytes + '\0').ok());
  CHECK(decode_cluster_map(encode_cluster_map({})).value() == ClusterMap{});
}

TEST_CASE("cluster map: random bytes do no harm") {
  SeededRandom random(5);
  const std::string texts[] = {encode_cluster_map(example()),
                               encode_cluster_map(example_with_devices())};
  for (size_t i = 0; i < 20000; ++i) {
    std::string bytes = texts[i % 2];
    for (uint64_t n = random.below(4); n-- > 0;) {
      bytes[random.below(bytes.size())] = static_cast<char>(random.next());
    }
    (void)decode_cluster_map(bytes);
  }
}

TEST_CASE("cluster map: its bytes") {
  CHECK(hex(encode_cluster_map(example())) == "06" + kPlain + "00" + "0000" + "00");
  CHECK(hex(encode_cluster_map(elastic_example())) == "06" + kPlain + "01" + kElastic + "00");
  ClusterMap finished = example_with_devices();
  finished.format = StoreFormat::kOf04;
  finished.gateways = {{21, "g:1"}};
  const std::string with_devices = encode_cluster_map(finished);
  CHECK(with_devices[0] == 7);
  CHECK(hex(with_devices)
            .ends_with("020201027067ac02030201768020"
                       "011503673a31"));
  CHECK(decode_cluster_map(with_devices).value() == finished);
}

TEST_CASE("cluster map: what older releases have stored is read, and is known to be old") {
  const std::pair<std::string, ClusterMap> stored[] = {
      {"01" + kPlain, example()},
      {"02" + kPlain + kElastic, elastic_example()},
      {"03" + kPlain + kElastic + "00", elastic_example()},
      {"04" + kPlain + "00" + "00", example()},
      {"05" + kPlain + "01" + kElastic + "00", elastic_example()}};
  for (const auto& [digits, expected] : stored) {
    std::string bytes;
    for (size_t at = 0; at < digits.size(); at += 2) {
      bytes += static_cast<char>(std::stoi(digits.substr(at, 2), nullptr, 16));
    }
    const Result<ClusterMap> map = decode_cluster_map(bytes);
    REQUIRE(map.ok());
    CHECK(map.value().is_old());
    CHECK(decode_cluster_map(encode_cluster_map(map.value())).value() == expected);
  }
}

TEST_CASE("cluster map: slots have owners") {
  const SlotOwners owners(example());
  CHECK(owners.owner(0) == 1);
  CHECK(owners.owner(8191) == 1);
  CHECK(owners.owner(8192) == 0);
  CHECK(owners.owner(9000) == 1);
  CHECK(owners.owner(9001) == 0);
}

}  // namespace holdfast::cluster_map_test
