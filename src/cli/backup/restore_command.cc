// `holdfast restore`: see tools.h.

#include <algorithm>
#include <deque>
#include <filesystem>

#include "base/io/real_disk.h"
#include "base/text/parse_number.h"
#include "base/text/plain_text.h"
#include "cli/backup/backup_files.h"
#include "cli/backup/backup_origin.h"
#include "cli/backup/backup_shared.h"
#include "cli/backup/moment.h"
#include "cli/backup/scratch_server.h"
#include "cli/backup/whole_transactions.h"
#include "cli/shard_finder.h"
#include "cli/shared_copy.h"
#include "cli/tool_output.h"
#include "cli/tools.h"
#include "resp/protocol/parser.h"

namespace holdfast {
namespace {

constexpr const char* kReplayed = "/restored.rdb";  // in the directory of a scratch server

// Of what import returned: more than keys that it left out.
bool has_failed(const Result<ExitCode>& done) {
  return !done.ok() || done.value() > ExitCode::kUnhealthy;
}

uint64_t bytes_of(const BackupPart& part) {
  std::error_code error;
  const uint64_t copy = std::filesystem::file_size(part.copy(), error);
  return (error ? 0 : copy) + part.points.back().bytes;
}

// The running server, group or cluster that a backup is put into.
class RestoreTarget {
 public:
  // Connects to the primaries of all shards, and looks.
  Status open(const ServerChoice& server);

  // One server that takes the log of another as it is.
  bool takes_logs() const { return takes_logs_; }
  // Of feeds that are there, with their databases: they go on, whatever becomes of the keys.
  const std::set<std::pair<uint64_t, std::string>>& streams() const { return streams_; }
  Result<uint64_t> count_keys();
  // Deletes all keys but those streams.
  Status flush();
  // A line of besides_at(). kNotFound: it is none that can be made here.
  Status make(const std::string& line);
  // Returns a line for each user or setting that was refused.
  Result<std::vector<std::string>> share(const SharedState& state) {
    return put_shared(state, primaries_);
  }

 private:
  std::vector<std::unique_ptr<RespClient>> primaries_;
  std::set<std::pair<uint64_t, std::string>> streams_;
  bool takes_logs_ = false;
};

Status RestoreTarget::open(const ServerChoice& server) {
  constexpr int kLongestStepS = 60;  // a server may have to wait for its device
  const Result<Credentials> credentials = server.credentials();
  if (!credentials.ok()) return credentials.status();
  const auto shards = ShardFinder(server, credentials.value()).find();
  if (!shards.ok()) return shards.status();
  std::set<std::string> known;
  for (const ShardFinder::Found& shard : shards.value()) {
    if (!known.insert(shard.primary.to_string()).second) continue;
    auto client = std::make_unique<RespClient>(credentials.value());
    const Status connected = client->connect(shard.primary.host, shard.primary.port);
    if (!connected.ok()) return connected;
    client->wait_up_to(kLongestStepS);
    const Result<RespValue> feeds = client->ask({"FEED", "LIST"});
    if (!feeds.ok()) return feeds.status();
    for (const RespValue& feed : feeds.value().elements) {
      streams_.emplace(static_cast<uint64_t>(feed.field("db").number), feed.field("stream").text);
    }
    primaries_.push_back(std::move(client));
  }
  const Result<RespValue> taken = primaries_.front()->ask({"CLIENT", "IMPORT-SOURCE", "ON"});
  if (!taken.ok()) return taken.status();
  takes_logs_ = !taken.value().error();
  return primaries_.front()->ask({"CLIENT", "IMPORT-SOURCE", "OFF"}).status();
}

Result<uint64_t> RestoreTarget::count_keys() {
  uint64_t all = 0;
  for (const auto& primary : primaries_) {
    const Result<RespValue> info = primary->ask_ok({"INFO", "keyspace"});
    if (!info.ok()) return info.status();
    for (std::string_view line : lines_of(info.value().text)) {
      constexpr std::string_view kKeys = ":keys=";
      const size_t at = line.find(kKeys);
      if (at == line.npos) continue;
      line.remove_prefix(at + kKeys.size());
      uint64_t keys = 0;
      if (parse_number(line.substr(0, line.find(',')), &keys) == std::errc()) all += keys;
    }
  }
  return all;
}

Status RestoreTarget::flush() {
  for (const auto& primary : primaries_) {
    const Result<RespValue> flushed = primary->ask_ok({"FLUSHALL"});
    if (!flushed.ok()) return flushed.status();
  }
  return {};
}

// "feed DB NAME PATTERN MAXLEN VALUES"
Status RestoreTarget::make(const std::string& line) {
  constexpr size_t kWords = 6;
  std::vector<std::string_view> words;
  std::deque<std::string> storage;
  if (!split_inline(line, &words, &storage) || words.size() != kWords || words[0] != "feed") {
    return Status::not_found("backups do not include WAL devices or volumes");
  }
  const std::vector<std::string> given(words.begin(), words.end());
  for (const auto& primary : primaries_) {
    Result<RespValue> done = RespValue();
    if (given[1] != "0") done = primary->ask_ok({"SELECT", given[1]});
    if (done.ok()) {
      done = primary->ask_ok(
          {"FEED", "CREATE", given[2], "MATCH", given[3], "MAXLEN", given[4], "VALUES", given[5]});
    }
    if (done.ok() && given[1] != "0") done = primary->ask_ok({"SELECT", "0"});
    if (!done.ok()) return done.status();
  }
  return {};
}

class Restore {
 public:
  explicit Restore(const RestoreCommand& command) : command_(command) {}

  // What import returned, which has told the rest.
  Result<ExitCode> run();

 private:
  Status choose();
  Status choose_shared();
  int64_t restored_ms() const {
    return command_.entry != 0 ? parts_.front().points.back().clock_ms : moment_ms_;
  }
  // Keys of the backup with others, streams of feeds included.
  bool merges() const { return command_.replace && !command_.exact; }
  ImportCommand import_of(const BackupPart& part, const ServerChoice& into) const;
  Result<ExitCode> restore(const ServerChoice& into);
  Result<ExitCode> replay(const BackupPart& part, ScratchServer& scratch) const;
  Result<ExitCode> restore_keys(const ServerChoice& into, RestoreTarget& target);
  Result<ExitCode> finish(RestoreTarget& target, ExitCode worst);

  const RestoreCommand command_;
  RealDisk disk_;
  std::vector<BackupPart> parts_;
  std::vector<LogCut> cuts_;  // one for each part, if there are several
  int64_t moment_ms_ = 0;
  SharedState shared_;
  uint64_t keys_ = 0;  // that were put there one by one
};

// Of each shard the part that has the moment, and no more of its log than that needs.
Status Restore::choose() {
  Result<FoundBackup> all = find_backup(disk_, command_.directory);
  if (!all.ok()) return all.status();
  moment_ms_ = newest_moment(all.value());
  if (!command_.moment.empty() && !parse_moment(command_.moment, &moment_ms_)) {
    return Status::invalid(not_a_time(command_.moment));
  }
  if (command_.entry != 0) {
    std::vector<BackupPart>& parts = all.value().parts;
    std::erase_if(parts, [this](const BackupPart& part) {
      return part.points.front().at.seq > command_.entry ||
             part.points.back().at.seq < command_.entry;
    });
    if (parts.empty())
      return Status::not_found(
          fmt::format("--entry: the backup does not include entry {}", command_.entry));
    if (parts.front().shard != parts.back().shard) {
      return Status::invalid(
          "--entry: the backup has several shards, which number their entries separately; use "
          "--to");
    }
    parts_ = {parts.back()};
  } else {
    Result<std::vector<BackupPart>> found = parts_at(all.value(), moment_ms_);
    if (!found.ok()) {
      return Status::not_found(found.status().message() + " (" + moment_text(moment_ms_) +
                               "); it begins at " +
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
  if (parts_.size() > 1) {
    Result<std::vector<LogCut>> cuts = cut_logs(disk_, parts_, moment_ms_);
    if (!cuts.ok()) return cuts.status();
    cuts_ = std::move(cuts.value());
  }
  return choose_shared();
}

// Without --shared, the keys can be restored whatever has become of that file.
Status Restore::choose_shared() {
  const auto found = shared_at(disk_, command_.directory, restored_ms());
  if (found.ok() && found.value()) shared_ = *found.value();
  if (!command_.shared) return {};
  if (!found.ok() || found.value()) return found.status();
  return Status::invalid(
      "--shared: this backup has no users and settings: an older version made it, or the user "
      "who made it was not allowed to run SHARE LIST");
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
  } else if (!cuts_.empty()) {
    const LogCut& cut = cuts_[static_cast<size_t>(&part - parts_.data())];
    import.to_entry = cut.last;
    import.then = cut.pledged;
  } else {
    import.to_ms = moment_ms_;
  }
  return import;
}

// The log of one shard can be carried out by a single server, if nothing else is there. Else keys
// have to find their shards, and what they are at that moment has to be known first.
Result<ExitCode> Restore::restore(const ServerChoice& into) {
  RestoreTarget target;
  if (const Status opened = target.open(into); !opened.ok()) return opened;
  const bool feeds = !target.streams().empty();
  const bool alone = parts_.size() == 1 && target.takes_logs() && !merges();
  if (alone && !command_.exact) {
    const Result<uint64_t> keys = target.count_keys();
    if (!keys.ok()) return keys.status();
    if (keys.value() > target.streams().size()) {
      return Status::unavailable(
          "the server already has keys: use --exact to delete them first, or --replace to "
          "overwrite only those that are in the backup");
    }
  }
  const Result<ExitCode> done = alone && !feeds
                                    ? Result<ExitCode>(run_import(import_of(parts_.front(), into)))
                                    : restore_keys(into, target);
  if (has_failed(done)) return done;
  return command_.export_path.empty() ? finish(target, done.value()) : done;
}

// All that the part's shard had at that moment, as a file.
Result<ExitCode> Restore::replay(const BackupPart& part, ScratchServer& scratch) const {
  if (const Status started = scratch.start(bytes_of(part)); !started.ok()) return started;
  ImportCommand import = import_of(part, scratch.choice());
  import.quiet = true;
  const ExitCode done = run_import(import);
  if (has_failed(done)) return done;
  const Status saved = scratch.save(scratch.directory() + kReplayed);
  return saved.ok() ? Result<ExitCode>(done) : saved;
}

Result<ExitCode> Restore::restore_keys(const ServerChoice& into, RestoreTarget& target) {
  ExitCode worst = ExitCode::kOk;
  // Nothing is deleted before each shard's part has shown that there is the memory and the room to
  // replay it. The first one shows it below.
  for (size_t i = 1; command_.exact && i < parts_.size(); ++i) {
    ScratchServer scratch;
    if (const Result<ExitCode> tried = replay(parts_[i], scratch); has_failed(tried)) return tried;
  }
  for (const BackupPart& part : parts_) {
    ScratchServer scratch;
    const Result<ExitCode> replayed = replay(part, scratch);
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
    say("other keys that are still there: {} (--exact deletes them)",
        static_cast<unsigned long long>(there.value() - keys_));
  }
  return worst;
}

// What is no key.
Result<ExitCode> Restore::finish(RestoreTarget& target, ExitCode worst) {
  const int64_t moment_ms = restored_ms();
  for (const auto& [db, stream] : target.streams()) {
    if (!merges()) say("not restored, because a feed writes to this stream: {}", stream);
  }
  for (const std::string& line : besides_at(disk_, command_.directory, moment_ms)) {
    const Status made = target.make(line);
    if (made.ok()) continue;
    say("left out: {}: {}", line, made.message());
    worst = std::max(worst, ExitCode::kUnhealthy);
  }
  const size_t users = shared_.users.size(), settings = shared_.settings.size();
  if (command_.shared) {
    const Result<std::vector<std::string>> refused = target.share(shared_);
    if (!refused.ok()) return refused.status();
    say("shared users: {}, shared settings: {}", users, settings);
    for (const std::string& line : refused.value()) say("left out: {}", line);
    if (!refused.value().empty()) worst = std::max(worst, ExitCode::kUnhealthy);
  } else if (users + settings > 0) {
    say("not restored without --shared: {} users and {} settings", users, settings);
  }
  if (command_.entry == 0) say("restored as of {}", moment_text(moment_ms));
  return worst;
}

Result<ExitCode> Restore::run() {
  if (const Status chosen = choose(); !chosen.ok()) return chosen;
  if (command_.export_path.empty()) return restore(command_.server);
  ScratchServer scratch;
  uint64_t bytes = 0;
  for (const BackupPart& part : parts_) bytes += bytes_of(part);
  if (const Status started = scratch.start(bytes); !started.ok()) return started;
  const Result<ExitCode> restored = restore(scratch.choice());
  if (has_failed(restored)) return restored;
  const Result<int64_t> expiring = scratch.count_expiring_hashes();
  const std::string unfinished = command_.export_path + ".part";
  RdbDialect dialect = command_.for_valkey ? RdbDialect::kValkey9 : RdbDialect::kRedis74;
  if (command_.no_field_expiry) dialect = RdbDialect::kRedis70;
  Status saved = scratch.save(unfinished, dialect);
  if (saved.ok()) saved = disk_.rename(unfinished, command_.export_path);
  if (!saved.ok()) return saved;
  const std::string upto = command_.entry != 0 ? "up to entry " + std::to_string(command_.entry)
                                               : "as of " + moment_text(moment_ms_);
  say("{}: {}", command_.export_path, upto);
  if (!command_.for_valkey && (!expiring.ok() || expiring.value() > 0)) {
    say("hashes with fields that expire: {}. {}",
        expiring.ok() ? std::to_string(expiring.value()) : "not known",
        command_.no_field_expiry ? "In this file those fields never expire."
                                 : "They need Redis 7.4 or later. Use --for-valkey for Valkey 9, "
                                   "and --no-field-expiry for older servers.");
  }
  return restored;
}

ExitCode give_up(const Status& status) {
  if (status.code() == Code::kCorrupt) return fail(ExitCode::kDataError, status.message());
  const bool usage = status.code() == Code::kInvalid;
  return fail(usage ? ExitCode::kUsage : ExitCode::kUnavailable, status.message());
}

}  // namespace

ExitCode run_restore(const RestoreCommand& command) {
  const Result<ExitCode> done = Restore(command).run();
  return done.ok() ? done.value() : give_up(done.status());
}

bool is_backup(const std::string& directory) { return RealDisk().exists(directory + "/shards"); }

ExitCode verify_backup(const std::string& directory) {
  RealDisk disk;
  const Result<FoundBackup> found = find_backup(disk, directory);
  if (!found.ok()) return give_up(found.status());
  Status worst = verify_shared(disk, directory);
  for (const BackupPart& part : found.value().parts) {
    const Status whole = verify_part(disk, part);
    say("{}: {} to {}{}", part.directory, moment_text(part.points.front().clock_ms),
        moment_text(part.points.back().clock_ms), whole.ok() ? "" : ", damaged");
    if (!whole.ok()) worst = whole;
  }
  return worst.ok() ? ExitCode::kOk : give_up(worst);
}

}  // namespace holdfast
