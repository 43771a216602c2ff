// Manifests of append-only logs: as Redis writes them, and as people leave them.
#include "cli/backup/aof_files.h"

#include <doctest/doctest.h>

namespace holdfast::aof_files_test {
namespace {

std::string names(std::string_view text) {
  const Result<std::vector<std::string>> read = read_manifest(text);
  if (!read.ok()) return read.status().message();
  std::string all;
  for (const std::string& name : read.value()) all += name + "|";
  return all;
}

}  // namespace

TEST_CASE("manifest: the base first, then the increments; what is history is left out") {
  CHECK(names("file a.2.base.rdb seq 2 type b\n"
              "file a.1.incr.aof seq 1 type h\n"
              "file a.2.incr.aof seq 2 type i\n"
              "file a.3.incr.aof seq 3 type i startoffset 7\n") ==
        "a.2.base.rdb|a.2.incr.aof|a.3.incr.aof|");
  CHECK(names("# a comment\r\n\r\nfile \"a b.aof\" seq 1 type i\r\nfile b seq 1 type b") ==
        "b|a b.aof|");
}

TEST_CASE("manifest: what is none is refused") {
  CHECK(names("") == "the manifest names no file");
  CHECK(names("file ../../x seq 1 type b\n").starts_with("the manifest has a line that cannot"));
  CHECK(names("port 6379\n").starts_with("the manifest has a line that cannot be read: port"));
}

}  // namespace holdfast::aof_files_test
