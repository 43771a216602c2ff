// See restore_command.h.
#include "node/restore_command.h"

#include <algorithm>
#include <cstdio>

#include "base/real_disk.h"
#include "node/backup_files.h"
#include "node/backup_origin.h"
#include "node/exit_codes.h"
#include "node/import_command.h"
#include "node/moment.h"
#include "node/restore_target.h"
#include "node/scratch_server.h"

namespace holdfast {
namespace {

constexpr const char* kReplayed = "/restored.rdb";  // in the directory of a scratch server

// Of what import returned: more than keys that it left out.
bool has_failed(const Result<int>& done) {
  return !done.ok() || done.value() > static_cast<int>(ExitCode::kUnhealthy);
}

class Restore {
 public:
  explicit Restore(const RestoreCommand& command) : command_(command) {}

  // What import returned, which has told the rest.
  Result<int> run();

 private:
  Status choose();
  // Keys of the backup with others, streams of feeds included.
  bool merges() const { return command_.replace && !command_.exact; }
  ImportCommand import_of(const BackupPart& part, const ServerChoice& into) const;
  Result<int> restore(const ServerChoice& into);
  Result<int> replay(const BackupPart& part, ScratchServer& scratch) const;
  Result<int> restore_keys(const ServerChoice& into, RestoreTarget& target);
  Result<int> finish(RestoreTarget& target, int worst);

  const RestoreCommand command_;
  RealDisk disk_;
  std::vector<BackupPart> parts_;
  int64_t moment_ms_ = 0;
  uint64_t keys_ = 0;  // that were put there one by one
};

// Of each shard the part that has the moment, and no more of its log than that needs.
Status Restore::choose() {
  Result<FoundBackup> all = find_backup(disk_, command_.directory);
  if (!all.ok()) return all.status();
  moment_ms_ = newest_moment(all.value());
  if (!command_.moment.empty() && !parse_moment(command_.moment, &moment_ms_)) {
    return Status::invalid("--to: not a time, as \"2026-12-20 07:30:00\" is: " + command_.moment);
  }
  if (command_.entry != 0) {
    std::vector<BackupPart>& parts = all.value().parts;
    std::erase_if(parts, [this](const BackupPart& part) {
      return part.points.front().at.seq > command_.entry ||
             part.points.back().at.seq < command_.entry;
    });
    if (parts.empty()) return Status::not_found("it does not have that entry");
    if (parts.front().shard != parts.back().shard) {
      return Status::invalid("--entry: there are several shards, each with a log of its own: --to");
    }
    parts_ = {parts.back()};
  } else {
    Result<std::vector<BackupPart>> found = parts_at(all.value(), moment_ms_);
    if (!found.ok()) {
      return Status::not_found(found.status().message() + ": " + moment_text(moment_ms_) +
                               "; it begins at " +
                               moment_text(all.value().parts.front().points.front().clock_ms) +
                               " and ends at " + moment_text(newest_moment(all.value())));
    }
    parts_ = std::move(found.value());
  }
  for (BackupPart& part : parts_) {
    const auto enough = std::ranges::find_if(part.points, [this](const BackupPoint& point) {
      return command_.entry != 0 ? point.at.seq >= command_.entry : point.clock_ms >= moment_ms_;
    });
    part.points.erase(enough + 1, part.points.end());
    if (const Status whole = verify_part(disk_, part); !whole.ok()) return whole;
  }
  return {};
}

ImportCommand Restore::import_of(const BackupPart& part, const ServerChoice& into) const {
  ImportCommand import;
  import.server = into;
  import.path = part.directory;
  import.log_bytes = part.points.back().bytes;
  import.quiet = !command_.export_path.empty();
  import.flush = command_.exact;
  if (command_.entry != 0) {
    import.to_entry = command_.entry;
  } else {
    import.to_ms = moment_ms_;
  }
  return import;
}

// The log of one shard can be carried out by a single server, if nothing else is there. Else keys
// have to find their shards, and what they are at that moment has to be known first.
Result<int> Restore::restore(const ServerChoice& into) {
  RestoreTarget target;
  if (const Status opened = target.open(into); !opened.ok()) return opened;
  const bool feeds = !target.streams().empty();
  const bool alone = parts_.size() == 1 && target.takes_logs() && !merges();
  if (alone && !command_.exact) {
    const Result<uint64_t> keys = target.count_keys();
    if (!keys.ok()) return keys.status();
    if (keys.value() > target.streams().size()) {
      return Status::unavailable(
          "the server has keys: --exact deletes them first, --replace keeps those that the backup "
          "does not have");
    }
  }
  const Result<int> done = alone && !feeds
                               ? Result<int>(run_import(import_of(parts_.front(), into)))
                               : restore_keys(into, target);
  if (has_failed(done)) return done;
  return command_.export_path.empty() ? finish(target, done.value()) : done;
}

// All that the part's shard had at that moment, as a file.
Result<int> Restore::replay(const BackupPart& part, ScratchServer& scratch) const {
  if (const Status started = scratch.start(); !started.ok()) return started;
  ImportCommand import = import_of(part, scratch.choice());
  import.quiet = true;
  const int done = run_import(import);
  if (has_failed(done)) return done;
  const Status saved = scratch.save(scratch.directory() + kReplayed);
  return saved.ok() ? Result<int>(done) : saved;
}

Result<int> Restore::restore_keys(const ServerChoice& into, RestoreTarget& target) {
  int worst = 0;
  // Nothing is deleted before each shard's part has shown that there is the memory and the room to
  // replay it. The first one shows it below.
  for (size_t i = 1; command_.exact && i < parts_.size(); ++i) {
    ScratchServer scratch;
    if (const Result<int> tried = replay(parts_[i], scratch); has_failed(tried)) return tried;
  }
  for (const BackupPart& part : parts_) {
    ScratchServer scratch;
    const Result<int> replayed = replay(part, scratch);
    if (has_failed(replayed)) return replayed;
    worst = std::max(worst, replayed.value());
    ImportCommand import;
    import.server = into;
    import.path = scratch.directory() + kReplayed;
    import.quiet = !command_.export_path.empty();
    import.replace = command_.replace || command_.exact;
    import.replace_libraries = true;  // all shards have the same
    if (!merges()) import.passed_over = target.streams();
    RestoreTarget restored;
    if (const Status opened = restored.open(scratch.choice()); !opened.ok()) return opened;
    const Result<uint64_t> keys = restored.count_keys();
    if (!keys.ok()) return keys.status();
    keys_ += keys.value();
    if (command_.exact && &part == parts_.data()) {
      if (const Status flushed = target.flush(); !flushed.ok()) return flushed;
    }
    worst = std::max(worst, run_import(import));
    if (has_failed(worst)) return worst;
  }
  const Result<uint64_t> there = target.count_keys();  // which not every user may
  if (there.ok() && there.value() > keys_ && !command_.exact) {
    std::printf("other keys that are still there: %llu (--exact deletes them)\n",
                static_cast<unsigned long long>(there.value() - keys_));
  }
  return worst;
}

// What is no key.
Result<int> Restore::finish(RestoreTarget& target, int worst) {
  const int64_t moment_ms =
      command_.entry != 0 ? parts_.front().points.back().clock_ms : moment_ms_;
  for (const auto& [db, stream] : target.streams()) {
    if (!merges()) std::printf("a feed goes on in its stream: %s\n", stream.c_str());
  }
  for (const std::string& line : besides_at(disk_, command_.directory, moment_ms)) {
    const Status made = target.make(line);
    if (made.ok()) continue;
    std::printf("left out: %s: %s\n", line.c_str(), made.message().c_str());
    worst = std::max(worst, static_cast<int>(ExitCode::kUnhealthy));
  }
  if (command_.entry == 0) std::printf("restored as of %s\n", moment_text(moment_ms).c_str());
  return worst;
}

Result<int> Restore::run() {
  if (const Status chosen = choose(); !chosen.ok()) return chosen;
  if (command_.export_path.empty()) return restore(command_.server);
  ScratchServer scratch;
  if (const Status started = scratch.start(); !started.ok()) return started;
  const Result<int> restored = restore(scratch.choice());
  if (has_failed(restored)) return restored;
  const Result<int64_t> expiring = scratch.count_expiring_hashes();
  const std::string unfinished = command_.export_path + ".part";
  Status saved = scratch.save(unfinished, !command_.no_field_expiry);
  if (saved.ok()) saved = disk_.rename(unfinished, command_.export_path);
  if (!saved.ok()) return saved;
  const std::string upto = command_.entry != 0 ? "up to entry " + std::to_string(command_.entry)
                                               : "as of " + moment_text(moment_ms_);
  std::printf("%s: %s\n", command_.export_path.c_str(), upto.c_str());
  if (!expiring.ok() || expiring.value() > 0) {
    std::printf("hashes with fields that expire: %s. %s\n",
                expiring.ok() ? std::to_string(expiring.value()).c_str() : "not known",
                command_.no_field_expiry
                    ? "In this file those fields never expire."
                    : "They need Redis 7.4 or later; for other servers use --no-field-expiry.");
  }
  return restored;
}

int give_up(const Status& status) {
  std::fprintf(stderr, "holdfast: %s\n", status.message().c_str());
  const bool damaged = status.code() == Code::kCorrupt;
  const bool usage = status.code() == Code::kInvalid;
  return static_cast<int>(damaged ? ExitCode::kDataError
                                  : (usage ? ExitCode::kUsage : ExitCode::kUnavailable));
}

}  // namespace

int run_restore(const RestoreCommand& command) {
  const Result<int> done = Restore(command).run();
  return done.ok() ? done.value() : give_up(done.status());
}

bool is_backup(const std::string& directory) {
  RealDisk disk;
  return disk.exists(directory + "/shards");
}

int verify_backup(const std::string& directory) {
  RealDisk disk;
  const Result<FoundBackup> found = find_backup(disk, directory);
  if (!found.ok()) return give_up(found.status());
  Status worst;
  for (const BackupPart& part : found.value().parts) {
    const Status whole = verify_part(disk, part);
    std::printf("%s: %s to %s%s\n", part.directory.c_str(),
                moment_text(part.points.front().clock_ms).c_str(),
                moment_text(part.points.back().clock_ms).c_str(), whole.ok() ? "" : ", damaged");
    if (!whole.ok()) worst = whole;
  }
  return worst.ok() ? 0 : give_up(worst);
}

}  // namespace holdfast
