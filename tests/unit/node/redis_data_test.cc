// What a Redis has left where a server of ours begins.
#include <doctest/doctest.h>

#include <initializer_list>
#include <string>

#include "node/config/config.h"
#include "tests/support/sim/sim_disk.h"

namespace holdfast::redis_data_test {
namespace {

std::string beside(std::initializer_list<const char*> files, const Options& options) {
  SimDisk disk(1);
  REQUIRE(disk.make_directory("d").ok());
  for (const char* file : files) {
    REQUIRE(disk.replace_file("d/" + std::string(file), std::string("x")).ok());
  }
  return redis_data_beside(disk, options);
}

}  // namespace

TEST_CASE("redis data: what there is, until there is a store") {
  Options options;
  options.data_dir = "d";
  CHECK(beside({}, options).empty());
  CHECK(beside({"dump.rdb"}, options) == "d/dump.rdb");
  CHECK(beside({"dump.rdb", "appendonly.aof"}, options) == "d/dump.rdb");
  CHECK(beside({"dump.rdb", "wal"}, options).empty());
  CHECK(beside({"dump.rdb", "CURRENT"}, options).empty());
  options.redis_settings["appendonly"] = "yes";
  CHECK(beside({"dump.rdb", "appendonly.aof"}, options) == "d/appendonly.aof");
  CHECK(beside({"dump.rdb", "appendonlydir"}, options) == "d/appendonlydir");
  options.redis_settings["dbfilename"] = "other.rdb";
  CHECK(beside({"dump.rdb"}, options).empty());
  CHECK(beside({"other.rdb"}, options) == "d/other.rdb");
}

}  // namespace holdfast::redis_data_test
