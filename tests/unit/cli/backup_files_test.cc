// The files of a backup: whatever ends the one who writes them, what is named there is there, and
// it goes on behind that.
#include "cli/backup/backup_files.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>

#include "base/codec.h"
#include "base/random.h"
#include "cli/backup/archive_reader.h"
#include "cli/backup/backup_writer.h"
#include "cli/backup/moment.h"
#include "resp/protocol/append_command.h"
#include "server/gateways/shared_keeper.h"
#include "store/effects/entry_text.h"
#include "store/rdb/rdb_value.h"
#include "tests/support/sim/sim_disk.h"

namespace holdfast::backup_files_test {
namespace {

constexpr std::string_view kPart = "backup/shard-0/1";

std::string copy_of_nothing() {
  std::string copy = "REDIS0010\xff";
  put_fixed(copy, crc64(copy));
  return copy;
}

LogPosition position(Seq seq) { return {1, seq, static_cast<uint32_t>(seq * 7919)}; }
int64_t clock_ms(Seq seq) { return 1'700'000'000'000 + static_cast<int64_t>(seq) * 10; }

// What a server sends for an entry. Values look like notes, too.
std::string entry(Seq seq) {
  std::string text =
      "#AT:" + position_text(position(seq)) + ":" + std::to_string(clock_ms(seq)) + "\r\n";
  const std::string value = "\r\n#AT:1:1:00000000:1\r\n" + std::string(seq % 300, 'v');
  append_command(&text, {"SET", "k" + std::to_string(seq), value});
  return text;
}

std::string note(Seq seq) {
  return "#UPTO:" + position_text(position(seq)) + ":" + std::to_string(clock_ms(seq) + 5) + "\r\n";
}

void write_new(SimDisk& disk, std::optional<BackupWriter>& writer) {
  writer.emplace(std::make_unique<PartFiles>(disk));
  REQUIRE(writer->begin(std::string(kPart)).ok());
  REQUIRE(writer->add_copy(copy_of_nothing()).ok());
}

// A whole backup.
void write_one_entry(SimDisk& disk, std::optional<BackupWriter>& writer) {
  REQUIRE(disk.make_directory("backup").ok());
  REQUIRE(save_shards(disk, "backup", {{0, {0}}}).ok());
  write_new(disk, writer);
  REQUIRE(writer->add_log("#WHOLE\r\n" + entry(1) + note(1)).ok());
  REQUIRE(writer->sync().ok());
}

// A disk on which one folder cannot be listed. A folder's name may end in a slash.
class UnlistedDisk final : public Disk {
 public:
  UnlistedDisk(Disk& disk, std::string folder) : disk_(disk), folder_(std::move(folder)) {}

  Result<std::vector<std::string>> list(const std::string& path) override {
    return path == folder_ ? Status::io("Permission denied") : disk_.list(bare(path));
  }
  bool exists(const std::string& path) override { return disk_.exists(bare(path)); }
  Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override {
    return disk_.open(path, mode);
  }
  Status make_directory(const std::string&) override { return Status::io("read-only"); }
  Status rename(const std::string&, const std::string&) override { return Status::io("read-only"); }
  Status remove(const std::string&) override { return Status::io("read-only"); }
  Status sync_directory(const std::string&) override { return {}; }

 private:
  static std::string bare(const std::string& path) {
    return path.substr(0, path.find_last_not_of('/') + 1);
  }

  Disk& disk_;
  const std::string folder_;
};

FoundBackup found(SimDisk& disk) {
  const Result<FoundBackup> backup = find_backup(disk, "backup");
  return backup.ok() ? backup.value() : FoundBackup();
}

}  // namespace

TEST_CASE("backup files: a long copy is flushed while it comes") {
  SimDisk disk(1);
  BackupWriter writer(std::make_unique<PartFiles>(disk));
  REQUIRE(writer.begin(std::string(kPart)).ok());
  disk.fail_sync(1);
  const std::string megabyte(1 << 20, 'x');
  int taken = 0;
  while (taken < 20 && writer.add_copy(megabyte).ok()) ++taken;
  CHECK(taken == 7);
}

TEST_CASE("backup files: times are converted, and a part ends at the entry that it is told") {
  const int64_t end_ms = clock_ms(2) - 1000;  // The server's clock says that entry 3 came later.
  for (const std::string& rest : {entry(4) + note(4), note(3) + entry(4) + note(4)}) {
    SimDisk disk(1);
    BackupWriter writer(std::make_unique<PartFiles>(disk), [](int64_t ms) { return ms - 1000; });
    REQUIRE(writer.begin(std::string(kPart)).ok());
    REQUIRE(writer.add_log("#WHOLE\r\n" + entry(1) + note(1)).ok());
    CHECK(writer.clock_ms() == clock_ms(1) + 5 - 1000);
    writer.end_at({3, end_ms});
    for (const char byte : entry(2) + entry(3) + rest) REQUIRE(writer.add_log({&byte, 1}).ok());
    CHECK((writer.at() == position(3) && writer.clock_ms() == end_ms));
    const std::string log = disk.read_file(BackupPart{0, std::string(kPart)}.log()).value();
    CHECK(log.find(position_text(position(3)) + ":" + std::to_string(end_ms - 1)) != log.npos);
    CHECK(log.find("k4") == log.npos);
  }
}

TEST_CASE("backup files: through power cuts, what is named is there, and it goes on behind it") {
  int went_on = 0;
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    CAPTURE(seed);
    SeededRandom random(seed);
    SimDisk disk(seed);
    REQUIRE(disk.make_directory("backup").ok());
    REQUIRE(save_shards(disk, "backup", {{0, {0}}}).ok());
    std::optional<BackupWriter> writer;
    write_new(disk, writer);
    std::string stream = "#WHOLE\r\n";
    Seq sent = 0;
    for (int step = 0; step < 60; ++step) {
      stream += entry(++sent);
      if (random.one_in(5)) stream += note(sent);
      const size_t size = random.below(stream.size() + 1);
      REQUIRE(writer->add_log(std::string_view(stream).substr(0, size)).ok());
      stream.erase(0, size);
      if (random.one_in(3)) REQUIRE(writer->sync().ok());
      if (!random.one_in(12)) continue;
      writer.reset();
      disk.crash();
      const std::vector<BackupPart> parts = found(disk).parts;
      if (parts.empty()) {
        write_new(disk, writer);
        stream = "#WHOLE\r\n";
        sent = 0;
        continue;
      }
      REQUIRE(parts.size() == 1);
      REQUIRE(found(disk).flaws.empty());
      REQUIRE(verify_part(disk, parts[0]).ok());
      writer.emplace(std::make_unique<PartFiles>(disk));
      REQUIRE(writer->go_on(parts[0]).ok());
      REQUIRE(writer->at() == position(writer->at().seq));
      sent = writer->at().seq;  // the server sends what follows
      stream.clear();
      ++went_on;
    }
    ++sent;
    REQUIRE(writer->add_log(stream + entry(sent) + note(sent)).ok());
    REQUIRE(writer->sync().ok());
    const std::vector<BackupPart> parts = found(disk).parts;
    REQUIRE(parts.size() == 1);
    CHECK(verify_part(disk, parts[0]).ok());
    CHECK(parts[0].points.back().at == position(sent));
    CHECK(parts[0].points.back().clock_ms == clock_ms(sent) + 5);
    const std::string log = disk.read_file(parts[0].log()).value();
    size_t at = 0;
    for (Seq seq = 1; seq <= sent; ++seq) {
      const size_t next = log.find(entry(seq), at);
      REQUIRE(next != std::string::npos);
      at = next + entry(seq).size();
    }
  }
  CHECK(went_on > 100);
}

TEST_CASE("backup files: the part that has a moment, and what is damaged") {
  SimDisk disk(1);
  std::optional<BackupWriter> writer;
  write_one_entry(disk, writer);
  REQUIRE(writer->add_log(entry(2) + note(2)).ok());
  REQUIRE(writer->sync().ok());
  const std::vector<BackupPart> parts = found(disk).parts;
  REQUIRE(parts.size() == 1);
  CHECK(newest_moment(found(disk)) == clock_ms(2) + 5);
  CHECK(parts_at(found(disk), clock_ms(2)).ok());
  CHECK(parts_at(found(disk), clock_ms(0)).status().code() == Code::kNotFound);
  CHECK(parts_at(found(disk), clock_ms(3)).status().code() == Code::kNotFound);

  writer.reset();
  const uint64_t first = parts[0].points[0].bytes;
  REQUIRE(disk.sync_directory("backup").ok());
  disk.rot(parts[0].log(), first + 3, 10);
  const Status damaged = verify_part(disk, parts[0]);
  CHECK(damaged.code() == Code::kCorrupt);
  CHECK(damaged.message().find(moment_text(clock_ms(1) + 5)) != std::string::npos);
}

TEST_CASE("backup files: a damaged manifest is found before a restore goes by it") {
  SimDisk disk(1);
  std::optional<BackupWriter> writer;
  write_one_entry(disk, writer);
  const BackupPart part = found(disk).parts.at(0);
  const std::string manifest = disk.read_file(part.manifest()).value();
  CHECK(verify_part(disk, part).ok());
  const std::string first_line = manifest.substr(0, manifest.find('\n') + 1);
  for (const std::string& damaged : {std::string(), first_line, "file x" + manifest.substr(6)}) {
    REQUIRE(disk.replace_file(part.manifest(), damaged).ok());
    CHECK(verify_part(disk, part).code() == Code::kCorrupt);
  }
}

TEST_CASE("backup files: moments that damage hides are not taken for the end of the backup") {
  SimDisk disk(1);
  std::optional<BackupWriter> writer;
  write_one_entry(disk, writer);
  for (Seq seq = 2; seq < 5; ++seq) {
    REQUIRE(writer->add_log(entry(seq) + note(seq)).ok());
    REQUIRE(writer->sync().ok());
  }
  const BackupPart part = found(disk).parts.at(0);
  const auto is_damaged_with = [&](const std::string& path, const std::string& text) {
    const std::string before = disk.read_file(path).value();
    REQUIRE(disk.replace_file(path, text).ok());
    const std::vector<BackupFlaw> flaws = read_backup(disk, "backup").value().flaws;
    REQUIRE(disk.replace_file(path, before).ok());
    return !flaws.empty() && flaws[0].is_damage && flaws[0].is_at_end;
  };
  const std::string points = disk.read_file(part.points_file()).value();
  const size_t second = points.find('\n') + 1;

  SUBCASE("while it is written") {
    for (const char* garbage : {"x", "99"}) {
      CHECK(is_damaged_with(part.points_file(), std::string(points).insert(second, garbage)));
    }
    CHECK_FALSE(is_damaged_with(part.points_file(), points + "12"));
  }
  SUBCASE("when it has stopped") {
    REQUIRE(writer->finish().ok());
    CHECK(found(disk).flaws.empty());
    CHECK(verify_part(disk, part).ok());
    for (size_t i = 0; i < points.size(); ++i) {
      std::string flipped = points;
      flipped[i] ^= 1;
      CHECK(is_damaged_with(part.points_file(), flipped));
      CHECK(is_damaged_with(part.points_file(), points.substr(0, i)));
    }
    const std::string log = disk.read_file(part.log()).value();
    CHECK(is_damaged_with(part.log(), log.substr(0, log.size() - 1)));
  }
  SUBCASE("a file is missing") {
    REQUIRE(disk.remove(part.copy()).ok());
    CHECK(read_backup(disk, "backup").value().flaws.at(0).what == part.copy() + " is missing");
  }
}

TEST_CASE("backup files: a large value holds up nothing that follows it") {
  SimDisk disk(1);
  REQUIRE(disk.make_directory("backup").ok());
  std::optional<BackupWriter> writer;
  write_new(disk, writer);
  std::string stream = "#WHOLE\r\n" + entry(1) + note(1);
  stream += "#AT:" + position_text(position(2)) + ":" + std::to_string(clock_ms(2)) + "\r\n";
  append_command(&stream, {"SET", "large", std::string(3 << 20, 'v')});
  stream += entry(3) + note(3);
  constexpr size_t kPart = 65536;  // of a socket
  for (size_t at = 0; at < stream.size(); at += kPart) {
    REQUIRE(writer->add_log(std::string_view(stream).substr(at, kPart)).ok());
  }
  CHECK(writer->at() == position(3));
  CHECK(writer->caught_up());
  REQUIRE(writer->add_log(entry(4)).ok());
  CHECK(writer->at() == position(3));  // more may follow
  REQUIRE(writer->add_log(entry(5)).ok());
  CHECK(writer->at() == position(4));
  CHECK_FALSE(writer->caught_up());
}

TEST_CASE("backup files: of a directory that was copied meanwhile, all that the log reaches") {
  SimDisk disk(1);
  std::optional<BackupWriter> writer;
  write_one_entry(disk, writer);
  BackupPart part = found(disk).parts.at(0);
  const std::string older = disk.read_file(part.log()).value();
  for (Seq seq = 2; seq < 5; ++seq) {
    REQUIRE(writer->add_log(entry(seq) + note(seq)).ok());
    REQUIRE(writer->sync().ok());
  }
  writer.reset();
  // The log was read first, and within an entry.
  const std::string newest = disk.read_file(part.log()).value();
  const size_t second = older.size() + (entry(2) + note(2)).size();
  REQUIRE(disk.replace_file(part.log(), std::string_view(newest).substr(0, second + 30)).ok());
  part = found(disk).parts.at(0);
  CHECK(part.points.back().at == position(2));
  CHECK_FALSE(found(disk).flaws.at(0).is_damage);
  CHECK(verify_part(disk, part).ok());
  // A backup goes on behind that, and leaves no gap.
  writer.emplace(std::make_unique<PartFiles>(disk));
  REQUIRE(writer->go_on(part).ok());
  REQUIRE(writer->add_log(entry(3) + note(3)).ok());
  REQUIRE(writer->sync().ok());
  part = found(disk).parts.at(0);
  CHECK(part.points.back().at == position(3));
  CHECK(verify_part(disk, part).ok());
  // Parts that were removed while they were copied are none.
  REQUIRE(disk.remove(part.copy()).ok());
  CHECK(find_backup(disk, "backup").status().code() == Code::kInvalid);
}

TEST_CASE("backup files: a part ends before the entry that begins the load of a copy") {
  SimDisk disk(1);
  std::optional<BackupWriter> writer;
  write_one_entry(disk, writer);
  const std::string stream = entry(2) + entry(3) + "#LOAD\r\n" + entry(4) + note(4);
  CHECK(writer->add_log(stream).code() == Code::kStale);
  REQUIRE(writer->finish().ok());
  CHECK(found(disk).parts.at(0).points.back().at == position(2));
}

TEST_CASE("backup files: an entry that broke off comes again, and is there once") {
  const std::string again = entry(2) + note(2);
  for (size_t size = 0; size < entry(2).size(); ++size) {
    SimDisk disk(1);
    REQUIRE(disk.make_directory("backup").ok());
    std::optional<BackupWriter> writer;
    write_new(disk, writer);
    REQUIRE(writer->add_log("#WHOLE\r\n" + entry(1) + note(1) + again.substr(0, size)).ok());
    writer->begin_anew();
    REQUIRE(writer->add_log(again).ok());
    REQUIRE(writer->sync().ok());
    const std::string log =
        disk.read_file(std::string(kPart) + "/appendonly.aof.1.incr.aof").value();
    CHECK(log == "#WHOLE\r\n" + entry(1) + note(1) + again);
  }
}

TEST_CASE("backup files: a moment needs all shards that there were then") {
  SimDisk disk(1);
  REQUIRE(disk.make_directory("backup").ok());
  REQUIRE(save_shards(disk, "backup", {{0, {0}}}).ok());
  std::optional<BackupWriter> writer;
  write_new(disk, writer);
  for (const std::string& part : {"#WHOLE\r\n" + entry(1) + note(1), entry(2) + note(9)}) {
    REQUIRE(writer->add_log(part).ok());
    REQUIRE(writer->sync().ok());
  }
  CHECK(newest_moment(found(disk)) == clock_ms(9) + 5);
  REQUIRE(save_shards(disk, "backup", {{0, {0}}, {clock_ms(5), {0, 1}}}).ok());
  CHECK(parts_at(found(disk), clock_ms(4)).ok());
  CHECK(parts_at(found(disk), clock_ms(6)).status().code() == Code::kNotFound);
  // The server has become a cluster, and the list is a few seconds off.
  REQUIRE(save_shards(disk, "backup", {{0, {0}}, {clock_ms(5), {1, 2}}}).ok());
  CHECK(newest_moment(found(disk)) == clock_ms(9) + 5);
  REQUIRE(save_shards(disk, "backup", {{0, {0, 1}}}).ok());
  CHECK_FALSE(find_backup(disk, "backup").ok());
}

TEST_CASE("backup files: a moment needs each slot once, whatever the list of shards says") {
  const auto part = [](ShardId shard, int64_t from_s, int64_t to_s, SlotRange slots) {
    return BackupPart{
        shard,
        "",
        {{0, 0, position(shard), from_s * 1000}, {0, 0, position(shard), to_s * 1000}},
        slot_set({slots})};
  };
  FoundBackup backup{
      {part(1, 1, 22, {0, 99}), part(1, 23, 60, kAllSlots), part(2, 1, 20, {100, kAllSlots.last})},
      {{0, {1, 2}}, {15'000, {1}}}};
  SUBCASE("with slots") { CHECK(parts_at(backup, 23'000).ok()); }
  SUBCASE("of an older version") {
    for (BackupPart& each : backup.parts) each.slots.reset();
  }
  SUBCASE("with slots in two parts") {
    backup.parts.push_back(part(3, 50, 55, {7, 8}));
    CHECK(parts_at(backup, 51'000).status().message().find("slots 7-8") != std::string::npos);
  }
  CHECK(parts_at(backup, 18'000).value().size() == 2);
  CHECK(parts_at(backup, 21'000).status().code() == Code::kNotFound);
  CHECK(parts_at(backup, 40'000).value().size() == 1);
  CHECK(part_with_entry(backup, 2).status().code() == Code::kInvalid);
}

TEST_CASE("backup files: each change of slots has a point, which older programs cannot read") {
  const auto with = [](Seq seq, const std::string& notes) {
    return entry(seq) + notes + "#HOLDS:\r\n";
  };
  const std::string stream = with(2, "#HOLDS:0-16383\r\n") + entry(3) +
                             with(4, "#HOLDS:0-99>2\r\n#HOLDS:100-16383\r\n") + note(4);
  for (const size_t size : {size_t{1}, stream.size()}) {
    SimDisk disk(1);
    std::optional<BackupWriter> writer;
    write_one_entry(disk, writer);
    const std::string points = found(disk).parts.at(0).points_file();
    CHECK_FALSE(disk.read_file(points).value().starts_with("version"));
    for (size_t at = 0; at < stream.size(); at += size) {
      REQUIRE(writer->add_log(std::string_view(stream).substr(at, size)).ok());
    }
    REQUIRE(writer->finish().ok());
    writer.emplace(std::make_unique<PartFiles>(disk));
    REQUIRE(writer->go_on(found(disk).parts.at(0)).ok());
    CHECK(disk.read_file(points).value().starts_with("version 2\n"));
    const BackupPart part = found(disk).parts.at(0);
    CHECK(verify_part(disk, part).ok());
    REQUIRE(part.changes.size() == 2);
    CHECK(part.changes[1].clock_ms == clock_ms(4));
    CHECK(part.changes[1].holds == BackupHolding{{{100, kAllSlots.last}}, {{0, 99}}, 2});
    CHECK(newest_moment(found(disk)) == clock_ms(4) - 1);  // There is nothing of shard 2.
  }
}

TEST_CASE("backup files: slots that are handed over belong to one part at each moment") {
  const auto part = [](ShardId shard, const std::map<int64_t, std::string>& holdings) {
    BackupPart made{shard, ""};
    for (const auto& [ms, text] : holdings) made.add({0, 0, {}, ms, parse_holding(text)});
    made.add({0, 0, {}, 90});
    return made;
  };
  FoundBackup backup{{part(1, {{10, "0-16383"}, {20, "0-99>2 100-16383"}, {40, "100-16383"}}),
                      part(2, {{10, ""}, {30, "0-99"}})},
                     {{0, {1}}}};
  const auto owner_at = [&backup](int64_t ms) -> ShardId {
    const Result<std::vector<BackupPart>> parts = parts_at(backup, ms);
    if (!parts.ok()) return 0;
    const auto has = [](const BackupPart& each) { return each.slots.value_or(SlotSet()).test(0); };
    REQUIRE(std::ranges::count_if(parts.value(), has) == 1);
    return std::ranges::find_if(parts.value(), has)->shard;
  };
  CHECK(std::vector{owner_at(15), owner_at(25), owner_at(35), owner_at(45)} ==
        std::vector<ShardId>{1, 1, 2, 2});
  backup.parts.pop_back();
  CHECK(std::vector{owner_at(15), owner_at(25), owner_at(45)} == std::vector<ShardId>{1, 0, 0});
}

TEST_CASE("backup files: amid a handover, the moment before it counts, but not in a real gap") {
  const auto part = [](ShardId shard, const std::map<int64_t, std::string>& holdings) {
    BackupPart made{shard, ""};
    for (const auto& [ms, text] : holdings) made.add({0, 0, {}, ms, parse_holding(text)});
    made.add({0, 0, {}, 90});
    return made;
  };
  const auto with = [&](const std::map<int64_t, std::string>& receiver) {
    return FoundBackup{
        {part(1, {{5, "0-16383"}, {20, "0-99>2 100-16383"}, {40, "100-16383"}}), part(2, receiver)},
        {{0, {1}}}};
  };
  CHECK(before_handover(with({{5, ""}, {15, "0-99"}}), 17, 0) == 14);
  CHECK(before_handover(with({{5, ""}, {45, "0-99"}}), 42, 0) == 39);
  CHECK(before_handover(with({{5, ""}, {45, "0-99"}}), 42, 40) == 0);
  CHECK(before_handover(with({{45, "0-99"}}), 42, 0) == 0);
}

TEST_CASE("backup files: a part's points stay in their file, however many they are") {
  SimDisk disk(1);
  std::optional<BackupWriter> writer;
  write_one_entry(disk, writer);
  writer.reset();
  BackupPart part = found(disk).parts.at(0);
  std::vector<BackupPoint> points(12'000, part.points.front());
  for (size_t i = 0; i < points.size(); ++i) points[i].clock_ms += static_cast<int64_t>(i);
  REQUIRE(disk.replace_file(part.points_file(), points_text(points)).ok());
  part = found(disk).parts.at(0);
  CHECK(part.points.size() == 2);
  CHECK(part.points.back().clock_ms == points.back().clock_ms);
  REQUIRE(PartFiles(disk).go_on(part).ok());
  CHECK(disk.read_file(part.points_file()).value() == points_text(points));
  ++points[11'000].crc;
  REQUIRE(disk.replace_file(part.points_file(), points_text(points)).ok());
  CHECK(verify_part(disk, part).code() == Code::kCorrupt);
}

TEST_CASE("backup files: a folder that cannot be listed does not pass for an empty one") {
  SimDisk disk(1);
  std::optional<BackupWriter> writer;
  write_one_entry(disk, writer);
  UnlistedDisk plain(disk, "backup/shard-0");
  CHECK(find_backup(plain, "backup").status().code() == Code::kIo);

  REQUIRE(open_object_store(disk, "archive")->put("packs/1", "bytes").ok());
  for (const char* folder : {"archive/", "archive/packs"}) {
    UnlistedDisk broken(disk, folder);
    const std::unique_ptr<ObjectStore> store = open_object_store(broken, "archive");
    ArchiveReader reader(*store, "archive", ArchiveReader::Retries::kByCaller);
    CHECK(reader.open().code() == Code::kIo);
  }
}

TEST_CASE("backup files: shared users that a newer program wrote are not called damaged") {
  SimDisk disk(1);
  std::string state = SharedState().encode();
  ++state[0];
  REQUIRE(SharedKeeper::write_file(disk, "shared", state).ok());
  CHECK(SharedKeeper::read_file(disk, "shared").status().message() ==
        "shared: version 2 was written by a newer holdfast");
}

TEST_CASE("backup files: a part without a manifest is kept if it is whole, and else removed") {
  SimDisk disk(1);
  std::optional<BackupWriter> writer;
  write_one_entry(disk, writer);
  writer.reset();
  const BackupPart part = found(disk).parts.at(0);
  REQUIRE(disk.remove(part.manifest()).ok());
  CHECK(verify_part(disk, found(disk).parts.at(0)).ok());
  remove_unfinished(disk, "backup");
  CHECK(disk.read_file(part.manifest()).value() == kPartManifest);

  REQUIRE(disk.remove(part.manifest()).ok());
  for (const std::string& file : {part.points_file(), part.copy(), part.log()}) {
    const std::string whole = disk.read_file(file).value();
    REQUIRE(disk.replace_file(file, whole.substr(0, whole.size() - 1)).ok());
    const FoundBackup backup = read_backup(disk, "backup").value();
    CHECK((backup.parts.empty() && !backup.flaws.at(0).is_damage));
    if (file != part.log()) REQUIRE(disk.replace_file(file, whole).ok());
  }
  remove_unfinished(disk, "backup");
  CHECK_FALSE(disk.exists(part.copy()));
}

}  // namespace holdfast::backup_files_test
