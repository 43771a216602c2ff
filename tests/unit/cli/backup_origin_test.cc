// What a backup's directory says of whose it is, and of what is no key.
#include "cli/backup/backup_origin.h"

#include <doctest/doctest.h>

#include "tests/support/sim/sim_disk.h"

namespace holdfast::backup_origin_test {

namespace {

using Lines = std::vector<std::string>;

BackupOrigin origin_of(std::string address, Lines stores, Lines besides = {}) {
  BackupOrigin origin;
  origin.address = std::move(address);
  origin.stores = std::move(stores);
  origin.besides = std::move(besides);
  return origin;
}

}  // namespace

TEST_CASE("backup origin: a directory is of one server, whose members may change") {
  SimDisk disk(1);
  REQUIRE(disk.make_directory("backup").ok());
  const auto noted = [&disk](std::string address, std::vector<std::string> stores) {
    return note_origin(disk, "backup", origin_of(std::move(address), std::move(stores)), 1);
  };
  REQUIRE(noted("h:1", {"a", "b"}).ok());
  CHECK(noted("h:2", {"b", "c"}).ok());
  CHECK(noted("h:3", {"c"}).ok());
  const Status other = noted("h:4", {"a"});
  CHECK(other.code() == Code::kInvalid);
  CHECK(other.message().find("backup has the backup of h:3, and h:4 is another") == 0);
  REQUIRE(disk.remove("backup/server").ok());
  CHECK(noted("h:4", {"a"}).ok());
}

TEST_CASE("backup origin: what there was besides keys at each moment") {
  SimDisk disk(1);
  REQUIRE(disk.make_directory("backup").ok());
  const Lines one = {"wal \"a b\""}, two = {"feed 0 \"f\" \"*\" 5 6", "wal \"a b\""};
  CHECK(besides_at(disk, "backup", 5).empty());
  int64_t now_ms = 10;
  for (const Lines& lines : {Lines(), one, one, two, Lines()}) {
    REQUIRE(note_origin(disk, "backup", origin_of("h:1", {"a"}, lines), now_ms).ok());
    now_ms += 10;
  }
  CHECK(besides_at(disk, "backup", 19).empty());
  CHECK(besides_at(disk, "backup", 20) == one);
  CHECK(besides_at(disk, "backup", 39) == one);
  CHECK(besides_at(disk, "backup", 40) == two);
  CHECK(besides_at(disk, "backup", 50).empty());

  prune_besides(disk, "backup", 45);
  CHECK(disk.read_file("backup/besides").value().starts_with("40 feed"));
  CHECK(besides_at(disk, "backup", 45) == two);
  CHECK(besides_at(disk, "backup", 50).empty());

  CHECK(verify_besides(disk, "backup").ok());
  std::string text = disk.read_file("backup/besides").value();
  text[text.find('*')] = '?';
  REQUIRE(disk.replace_file("backup/besides", text).ok());
  CHECK(verify_besides(disk, "backup").code() == Code::kCorrupt);
}

}  // namespace holdfast::backup_origin_test
