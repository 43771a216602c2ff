// The objects of an archive, and the names of the places that keep them.
#include <doctest/doctest.h>

#include "cli/backup/archive_format.h"
#include "cli/backup/object_store.h"

namespace holdfast::archive_test {
namespace {

using Type = ArchiveRecord::Type;

constexpr std::string_view kName = "packs/000001-00000000000000ab-0000000007";

}  // namespace

TEST_CASE("archive: an object has the documented bytes, and is valid only whole and by its name") {
  CHECK(ObjectName{{1, 0xab}, 7}.in(kPacks) == kName);
  std::string records;
  ArchiveRecord{Type::kFile, "shards", 0, "0 0\n"}.append_to(&records);
  const std::string object = seal_object(kName, records);
  using std::string_view_literals::operator""sv;
  CHECK(object.substr(0, 4) == "HFBA");
  CHECK(object.substr(8) == "\1\0\0\0\16\0\0\0\0\0\0\0\1\6shards\0\0040 0\n"sv);
  CHECK(open_object(kName, object).value().at(0).bytes == "0 0\n");
  CHECK(open_object("packs/other", object).status().code() == Code::kCorrupt);
  for (size_t at = 0; at < object.size(); ++at) {
    CAPTURE(at);
    CHECK(open_object(kName, object.substr(0, at)).status().code() == Code::kNotFound);
    std::string damaged = object;
    damaged[at] ^= 0x40;
    CHECK(open_object(kName, damaged).status().code() == Code::kCorrupt);
  }
}

TEST_CASE("archive: other files are not taken for objects, and no path leads out of the backup") {
  const std::string name(kName);
  CHECK(objects_in(kPacks, {name + ".tmp", "packs/1-ab-7", "x" + name, "packs", name}).size() == 1);
  for (const char* path : {"../x", "shard-1/../../x", "shard-1/a b", ""}) {
    for (const Type type : {Type::kFile, Type::kBegin}) {
      CHECK_FALSE(ArchiveOutline().apply(std::vector{ArchiveRecord{type, path}}));
    }
  }
}

TEST_CASE("archive: a place has one spelling, and a refusal shows no secret") {
  CHECK(typed_object_store("S3://bucket/A b//").value() == "s3://bucket/A b");
  CHECK(typed_object_store("rclone:sftp:/").value() == "rclone:sftp:/");
  CHECK(typed_object_store("file:///").value() == "file:///");
  for (const char* text :
       {"s3://", "s3:///x", "s3://key:secret@bucket/x", "s3://host:9000/x", "s3://b/x ",
        "s3://b/../x", "s3://b//x", "file://x", "rclone:remote", "rclone:--x:y",
        "rclone::sftp,pass=secret:x", "rclone:r,pass=secret:x"}) {
    CAPTURE(text);
    const Status refusal = typed_object_store(text).status();
    CHECK((!refusal.ok() && refusal.message().find("secret") == std::string::npos));
  }
}

TEST_CASE("archive: a manifest has one whole shared state, and gives back all of them") {
  std::string users;
  for (int i = 0; i < 2000; ++i) users += "user" + std::to_string(i) + " on +@read +@write ~*\n";
  ArchiveOutline written, read;
  std::map<int64_t, std::string> states, unpacked;
  for (size_t ms = 1; ms <= 20; ++ms) {
    users.insert(ms * 997, "new").erase(users.size() - ms * 991, 5);
    const std::string path = "shared/" + std::to_string(ms);
    REQUIRE(written.apply(std::vector{ArchiveRecord{Type::kFile, path, 0, users}}));
    if (ms > 3) states[static_cast<int64_t>(ms)] = users;
  }
  REQUIRE(written.apply(std::vector{ArchiveRecord{Type::kRemove, "shared/3"}}));
  const std::string manifest = seal_object(kName, written.encode());
  CHECK(manifest.size() < users.size() + 200 * states.size());
  REQUIRE(read.apply(open_object(kName, manifest).value()));
  const auto take = [&](int64_t ms, std::string_view bytes) {
    return unpacked.emplace(ms, bytes).second;
  };
  CHECK(read.shared.visit(take).ok());
  CHECK(unpacked == states);

  unpacked.clear();
  REQUIRE(read.apply(std::vector{ArchiveRecord{Type::kOlder, {}, 1, "\1x\1"}}));
  CHECK(read.shared.visit(take).code() == Code::kCorrupt);
}

}  // namespace holdfast::archive_test
