// `holdfast restore`: see backup_commands.h.

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <map>
#include <optional>

#include "base/io/real_disk.h"
#include "base/text/plain_text.h"
#include "cli/backup/backup_commands.h"
#include "cli/backup/backup_origin.h"
#include "cli/backup/backup_shared.h"
#include "cli/backup/backup_source.h"
#include "cli/backup/devices/device_restore.h"
#include "cli/backup/moment.h"
#include "cli/backup/scratch_server.h"
#include "cli/backup/slot_filter.h"
#include "cli/import/import_command.h"
#include "cli/notice.h"
#include "cli/restore/chosen_backup.h"
#include "cli/restore/key_survey.h"
#include "cli/restore/rerun_command.h"
#include "cli/restore/restore_preview.h"
#include "cli/restore/restore_target.h"
#include "cli/restore/sweeper.h"
#include "cli/shared_copy.h"
#include "cli/tool_output.h"
#include "cli/wait.h"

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

class Restore {
 public:
  Restore(const RestoreCommand& command, Sweeper& sweeper) : command_(command), sweeper_(sweeper) {}

  // What import returned, which has told the rest.
  Result<ExitCode> run();
  // Says how far a run has come that has failed, and how to go on. Empty: it has changed nothing.
  std::string unfinished() const;

 private:
  // Keys of the backup with others, streams of feeds included.
  bool merges() const { return command_.replace && !command_.exact; }
  DbKeys passed_over(const RestoreTarget& target) const {
    return merges() ? DbKeys() : target.streams();
  }
  bool is_export() const { return !command_.export_path.empty(); }
  bool takes_all() const { return command_.patterns.empty(); }
  void tell_step(std::string_view step, const BackupPart* part = nullptr) const;

  Result<ExitCode> restore(RestoreTarget& target);
  Result<ExitCode> replay(const BackupPart& part, ScratchServer& scratch);
  Status narrow(const BackupPart& part, const ScratchServer& scratch);
  Status check(ExitCode replayed, const ScratchServer& scratch, RestoreTarget& target) const;
  Result<ExitCode> rehearse(const BackupPart& part, ScratchServer& scratch, RestoreTarget& target);
  Result<ExitCode> preview(RestoreTarget& target, Status refusal);
  void begin(const RestoreTarget& target, bool clears);
  Result<ExitCode> copy(const BackupPart& part, const ScratchServer& scratch,
                        RestoreTarget& target);
  Status clear(RestoreTarget& target);
  Result<ExitCode> restore_keys(RestoreTarget& target);
  Result<ExitCode> count(RestoreTarget& target) const;
  Result<ExitCode> finish(RestoreTarget& target, ExitCode worst);
  Result<ExitCode> restore_rest(RestoreTarget& target);
  Result<ExitCode> restore_shared(RestoreTarget& target) const;
  Result<ExitCode> export_file();
  RestoreTarget::Counts replayed_counts() const;

  const RestoreCommand command_;
  Sweeper& sweeper_;
  mutable RealDisk disk_;
  ChosenBackup backup_{disk_, command_};
  RestoreTarget::Counts before_;                                 // at the target
  std::map<const BackupPart*, RestoreTarget::Counts> replayed_;  // on a scratch server

  // What has happened to the target.
  std::string again_;  // the command that finishes the restore; empty until something is changed
  std::optional<NoticeKeeper> notice_;
  uint64_t restored_keys_ = 0;
};

void Restore::tell_step(std::string_view step, const BackupPart* part) const {
  if (is_export()) return;
  const std::vector<const BackupPart*> parts = backup_.parts_with_slots();
  if (part == nullptr || parts.size() == 1) return remark("{}", step);
  remark("{}, shard {} of {}", step, std::ranges::find(parts, part) - parts.begin() + 1,
         parts.size());
}

// An empty single server can carry out the log of one shard itself. Otherwise what the keys are at
// that moment has to be known first, so that each can find its shard, and be sent again.
Result<ExitCode> Restore::restore(RestoreTarget& target) {
  // The shards of a cluster that has just been founded are still choosing their primaries.
  const auto open = [&] { return target.can_fail_over() ? Status() : target.open(); };
  const Status opened = Wait("the target", {.seconds = 10}).until(open);
  const Result<RestoreTarget::Counts> before = opened.ok() ? target.count() : opened;
  if (!before.ok()) return before.status();
  before_ = before.value();
  const bool alone = backup_.parts().size() == 1 && target.takes_logs() && !merges() && takes_all();
  Status refusal;
  if (alone && !command_.exact && !command_.missing && before_.keys > target.streams().size()) {
    refusal = Status::unavailable(
        "the server already has keys: use --exact to delete them first, or --replace to "
        "overwrite only those that are in the backup, or --missing to keep them");
  }
  if (command_.dry_run) return preview(target, refusal);
  if (!refusal.ok()) return refusal;
  const bool takes_log = alone && !command_.missing && before_.keys == 0 &&
                         target.definitions().empty() && !target.can_fail_over() &&
                         !backup_.parts().front().follows_moves();
  // Half a log leaves keys that the other half would have deleted.
  if (takes_log) begin(target, true);
  const Result<ExitCode> done =
      takes_log ? run_import(backup_.import_of(backup_.parts().front(), target.server()))
                : restore_keys(target);
  if (has_failed(done)) return done;
  const Result<ExitCode> counted = count(target);
  if (!counted.ok()) return counted;
  const ExitCode worst = std::max(done.value(), counted.value());
  return is_export() ? worst : finish(target, worst);
}

RestoreTarget::Counts Restore::replayed_counts() const {
  RestoreTarget::Counts all;
  for (const auto& [part, counts] : replayed_) {
    all.keys += counts.keys;
    all.expiring += counts.expiring;
  }
  return all;
}

Result<ExitCode> Restore::count(RestoreTarget& target) const {
  const auto [keys, expiring] = replayed_counts();
  if (!takes_all() && keys == 0) {
    if (restores_a_device(disk_, command_, backup_.small_files(), backup_.restored_ms())) {
      return ExitCode::kOk;
    }
    say("no key of the backup matches at that moment");
    return command_.exact ? ExitCode::kOk : ExitCode::kUnhealthy;
  }
  if (!replayed_.empty()) tell_step("counting the keys");
  const Result<RestoreTarget::Counts> counted = target.count();
  if (!counted.ok()) return counted.status();
  const uint64_t now = counted.value().keys;
  if (now + expiring + (merges() ? 0 : target.streams().size()) < keys) {
    say("the server has only {} of {} keys: unless clients deleted the others, see to "
        "memory.limit, and restore again with --replace",
        now, keys);
    return ExitCode::kUnhealthy;
  }
  if (before_.keys > 0 && now > keys && !command_.exact && !command_.missing && takes_all()) {
    say("other keys that are still there: {} (--exact deletes them)", now - keys);
  }
  return ExitCode::kOk;
}

// All that the part's shard had at that moment, as a file.
Result<ExitCode> Restore::replay(const BackupPart& part, ScratchServer& scratch) {
  tell_step("replaying the backup", &part);
  if (const Status started = scratch.start(bytes_of(part)); !started.ok()) return started;
  ImportCommand import = backup_.import_of(part, scratch.choice());
  import.quiet = true;
  if (part.follows_moves()) {
    const BackupPart filtered{.directory = scratch.directory()};
    const Status made = filter_part(disk_, part, import.to_entry, import.to_ms, filtered);
    if (!made.ok()) return made;
    import.path = filtered.directory;
    import.log_bytes = UINT64_MAX;
  }
  const ExitCode done = run_import(import);
  if (has_failed(done)) return done;
  Status saved = narrow(part, scratch);
  if (saved.ok()) saved = scratch.save(scratch.directory() + kReplayed);
  return saved.ok() ? Result<ExitCode>(done) : saved;
}

// Leaves on the scratch server only what is to be restored, and counts that.
Status Restore::narrow(const BackupPart& part, const ScratchServer& scratch) {
  RestoreTarget replayed(scratch.choice());
  if (!takes_all()) {
    Status status = replayed.flush(false);
    const auto goes = [this](std::string_view key) { return !is_chosen(command_, key); };
    if (status.ok()) status = replayed.delete_keys(goes);
    if (!status.ok()) return status;
  }
  const Result<RestoreTarget::Counts> counts = replayed.count();
  if (counts.ok()) replayed_[&part] = counts.value();
  return counts.status();
}

// Checks that the target would take a part that was replayed. Nothing is changed.
Status Restore::check(ExitCode replayed, const ScratchServer& scratch,
                      RestoreTarget& target) const {
  if (replayed != ExitCode::kOk && command_.exact) {
    return Status::unavailable(
        "a part of the backup cannot be restored; --replace restores the rest");
  }
  tell_step("checking the target");
  const Status taken = target.check_takes(scratch.directory() + kReplayed);
  return taken.ok() && command_.exact ? target.check_clears(takes_all()) : taken;
}

Result<ExitCode> Restore::rehearse(const BackupPart& part, ScratchServer& scratch,
                                   RestoreTarget& target) {
  const Result<ExitCode> replayed = replay(part, scratch);
  if (has_failed(replayed)) return replayed;
  const Status taken = check(replayed.value(), scratch, target);
  return taken.ok() ? replayed
                    : Status::unavailable("nothing was changed, because " + taken.message());
}

Result<ExitCode> Restore::preview(RestoreTarget& target, Status refusal) {
  RestorePreview preview(command_, target);
  ExitCode worst = ExitCode::kOk;
  for (const BackupPart* part : backup_.parts_with_slots()) {
    ScratchServer scratch;
    const Result<ExitCode> replayed = replay(*part, scratch);
    if (has_failed(replayed)) return replayed;
    worst = std::max(worst, replayed.value());
    if (refusal.ok()) refusal = check(replayed.value(), scratch, target);
    const Status added = preview.add_file(scratch.directory() + kReplayed, passed_over(target));
    if (!added.ok()) return refusal.ok() ? added : refusal;
  }
  const Result<std::vector<ChosenBackup::Feed>> feeds = backup_.feeds();
  if (!feeds.ok()) return feeds.status();
  for (const ChosenBackup::Feed& feed : feeds.value()) preview.add_feed(feed.words[2]);
  if (const Status told = preview.print(before_.keys); !told.ok())
    return refusal.ok() ? told : refusal;
  const Result<ExitCode> rest = restore_rest(target);
  if (!rest.ok()) return refusal.ok() ? rest : refusal;
  say("nothing was changed: this was a dry run {}", backup_.extent());
  if (refusal.ok()) return std::max(worst, rest.value());
  return Status::unavailable("the restore would fail, because " + refusal.message());
}

// Comes before each change to the target. `clears`: a repetition needs --exact.
void Restore::begin(const RestoreTarget& target, bool clears) {
  if (is_export()) return;
  RestoreCommand again = command_;
  again.server = target.server();
  again_ = rerun_command(again, backup_.restored_ms(), clears);
  sweeper_.say_if_interrupted("the restore was interrupted: run it again\n  " + again_);
  if (notice_) return;
  notice_.emplace(target.primary(), Notice::kRestore, command_.directory,
                  added_by_rerun(command_, backup_.restored_ms(), clears));
  notice_->begin();
}

Result<ExitCode> Restore::copy(const BackupPart& part, const ScratchServer& scratch,
                               RestoreTarget& target) {
  const auto keys = replayed_[&part].keys;
  tell_step(fmt::format("copying {} key{}", keys, keys == 1 ? "" : "s"), &part);
  const MonoTime begun_at = RealClock().mono();
  ImportCommand import;
  import.path = scratch.directory() + kReplayed;
  import.live.timeout = command_.timeout_s;
  import.replace = command_.replace || command_.exact;
  import.missing = command_.missing;
  import.replace_libraries = is_export();  // Its target has only those of other shards.
  import.indexes = &part == backup_.parts_with_slots().front();
  import.passed_over = passed_over(target);
  ImportPlace place;
  if (!import.replace && target.can_fail_over()) {
    const Result<KeySurvey> survey =
        before_.keys == 0 ? KeySurvey() : survey_keys(target, import.path, import.passed_over);
    if (!survey.ok()) return survey.status();
    if (survey.value().refusal.empty()) place.there_before = survey.value().there;
  }
  ImportReport report;
  const Status copied = target.persist([&] {
    const uint64_t read_before = place.read_bytes;
    begin(target, command_.exact);
    import.server = target.server();
    const Result<ImportReport> done = resume_import(import, &place);
    if (place.read_bytes > read_before) target.note_progress();
    if (done.ok()) report = done.value();
    return done.status();
  });
  restored_keys_ += place.confirmed;
  if (!copied.ok()) return copied;
  if (!is_export() || report.left_something_out()) {
    report.print(false, to_seconds(RealClock().mono() - begun_at));
  }
  return report.left_something_out() ? ExitCode::kUnhealthy : ExitCode::kOk;
}

Result<ExitCode> Restore::restore_keys(RestoreTarget& target) {
  ExitCode worst = ExitCode::kOk;
  const std::vector<const BackupPart*> parts = backup_.parts_with_slots();
  // Nothing is deleted before every part has been rehearsed. The first one has its turn below.
  for (size_t i = 1; command_.exact && i < parts.size(); ++i) {
    ScratchServer scratch;
    const Result<ExitCode> tried = rehearse(*parts[i], scratch, target);
    if (has_failed(tried)) return tried;
  }
  for (const BackupPart* part : parts) {
    ScratchServer scratch;
    const bool clears = command_.exact && part == parts.front();
    const Result<ExitCode> replayed =
        clears ? rehearse(*part, scratch, target) : replay(*part, scratch);
    if (has_failed(replayed)) return replayed;
    if (const Status cleared = clears ? clear(target) : Status(); !cleared.ok()) return cleared;
    const Result<ExitCode> copied = copy(*part, scratch, target);
    if (!copied.ok()) return copied;
    worst = std::max({worst, replayed.value(), copied.value()});
  }
  return worst;
}

Status Restore::clear(RestoreTarget& target) {
  begin(target, true);
  tell_step(takes_all() ? "deleting all keys" : "deleting the keys that match");
  if (takes_all()) return target.flush(true);
  return target.delete_keys([this](std::string_view key) { return is_chosen(command_, key); });
}

// What is no key.
Result<ExitCode> Restore::finish(RestoreTarget& target, ExitCode worst) {
  for (const auto& [db, stream] : passed_over(target)) {
    if (is_chosen(command_, stream))
      say("not restored, because a feed writes to this stream: {}", stream);
  }
  if (const Status intact = verify_besides(disk_, backup_.small_files()); !intact.ok()) {
    say("{}: check the feeds with FEED LIST", intact.message());
    worst = std::max(worst, ExitCode::kUnhealthy);
  }
  const Result<std::vector<ChosenBackup::Feed>> feeds = backup_.feeds();
  if (!feeds.ok()) return feeds.status();
  for (const auto& [line, words] : feeds.value()) {
    const Result<std::string> refusal = target.make(words);
    if (!refusal.ok()) return refusal.status();
    if (refusal.value().empty()) continue;
    say("left out: {}: {}", line, refusal.value());
    worst = std::max(worst, ExitCode::kUnhealthy);
  }
  const Result<ExitCode> rest = restore_rest(target);
  if (!rest.ok()) return rest;
  if (command_.entry == 0) say("restored {}", backup_.extent());
  return std::max(worst, rest.value());
}

// Restores the devices and the shared state, or in a dry run tells of them. The users come last,
// because this one may lose its rights.
Result<ExitCode> Restore::restore_rest(RestoreTarget& target) {
  RestoreCommand at_primary = command_;
  at_primary.server = target.primary();  // The given server may have failed by now.
  const Result<ExitCode> devices =
      takes_all() || command_.devices
          ? restore_devices(disk_, at_primary, backup_.small_files(), backup_.restored_ms())
          : ExitCode::kOk;
  const Result<ExitCode> shared = devices.ok() ? restore_shared(target) : devices;
  return shared.ok() ? std::max(devices.value(), shared.value()) : shared;
}

Result<ExitCode> Restore::restore_shared(RestoreTarget& target) const {
  const size_t users = backup_.shared().users.size(), settings = count_settings(backup_.shared());
  if (!command_.shared) {
    if (users + settings > 0 && takes_all()) {
      say("not restored without --shared: {} users and {} settings", users, settings);
    }
    return ExitCode::kOk;
  }
  const Result<std::vector<std::string>> logins = target.changed_logins(backup_.shared());
  if (!logins.ok()) return logins.status();
  for (const std::string& line : logins.value()) say("{}", line);
  const Result<std::vector<std::string>> refused =
      command_.dry_run ? std::vector<std::string>() : target.share(backup_.shared());
  if (!refused.ok()) return refused.status();
  say("shared users: {}, shared settings: {}", users, settings);
  for (const std::string& line : refused.value()) say("left out: {}", line);
  return refused.value().empty() ? ExitCode::kOk : ExitCode::kUnhealthy;
}

Result<ExitCode> Restore::export_file() {
  ScratchServer scratch;
  uint64_t bytes = 0;
  for (const BackupPart& part : backup_.parts()) bytes += bytes_of(part);
  if (const Status started = scratch.start(bytes); !started.ok()) return started;
  RestoreTarget target(scratch.choice());
  const Result<ExitCode> restored = restore(target);
  if (has_failed(restored)) return restored;
  const Result<int64_t> expiring = scratch.count_expiring_hashes();
  const std::string part_path = command_.export_path + Sweeper::kUnfinished;
  RdbDialect dialect = command_.for_valkey ? RdbDialect::kValkey9 : RdbDialect::kRedis74;
  if (command_.no_field_expiry) dialect = RdbDialect::kRedis70;
  Status saved = scratch.save(part_path, dialect);
  if (saved.ok()) saved = disk_.rename(part_path, command_.export_path);
  if (!saved.ok()) return saved;
  say("{}: {}", command_.export_path, backup_.extent());
  if (!command_.for_valkey && (!expiring.ok() || expiring.value() > 0)) {
    say("hashes with fields that expire: {}. {}",
        expiring.ok() ? std::to_string(expiring.value()) : "not known",
        command_.no_field_expiry ? "In this file those fields never expire."
                                 : "They need Redis 7.4 or later. Use --for-valkey for Valkey 9, "
                                   "and --no-field-expiry for older servers.");
  }
  return restored;
}

Result<ExitCode> Restore::run() {
  RestoreTarget target(command_.server, command_.timeout_s);
  // The backup may take long to fetch, and the given server may fail before it has named others.
  if (!is_export()) (void)target.open();
  if (const Status chosen = backup_.choose(); !chosen.ok()) return chosen;
  const Result<ExitCode> done = is_export() ? export_file() : restore(target);
  if (notice_ && !has_failed(done)) notice_->finish();
  return done;
}

std::string Restore::unfinished() const {
  if (again_.empty()) return {};
  std::string text = "the restore is unfinished";
  if (!replayed_.empty()) {
    const bool knows_all = replayed_.size() == backup_.parts_with_slots().size();
    text += fmt::format(": {}the server has confirmed {} of {}{} keys",
                        command_.exact ? "the old keys may be gone, and " : "", restored_keys_,
                        knows_all ? "" : "more than ", replayed_counts().keys);
  }
  return text + ". To finish it, run\n  " + again_;
}

// An export replaces only an earlier one, or the empty file that mktemp makes. Anything else may be
// a part of a store, whose log can be anywhere.
Status check_may_replace(const std::filesystem::path& path) {
  namespace fs = std::filesystem;
  std::error_code error;
  if (!fs::exists(path, error)) return {};
  bool is_free = fs::is_regular_file(path, error);
  if (is_free && fs::is_empty(path, error)) {
    is_free =
        !equals_ignoring_case(path.filename().string(), "lock") && path.extension() != ".lock";
  } else if (is_free) {
    std::array<char, 16> begin{};
    std::ifstream(path).read(begin.data(), begin.size());
    const BackupPart part{.directory = fs::absolute(path, error).parent_path()};
    is_free =
        RdbFile::begins({begin.data(), begin.size()}) && !fs::equivalent(path, part.copy(), error);
  }
  return is_free ? Status()
                 : Status::unavailable(path.string() +
                                       " exists, and is no earlier export: name another file");
}

ExitCode give_up(const Status& status) {
  if (status.code() == Code::kCorrupt) return fail(ExitCode::kDataError, status.message());
  return fail(status);
}

}  // namespace

ExitCode run_restore(RestoreCommand command) {
  // Without flags, the target is meant to be empty, and to get all the data.
  command.devices |= command.export_path.empty() && command.patterns.empty() && !command.missing &&
                     !command.replace && !command.exact;
  if (const Status free = check_may_replace(command.export_path); !free.ok()) return give_up(free);
  Sweeper sweeper(command.export_path);
  if (command.export_path.empty()) {
    sweeper.say_if_interrupted("the restore was interrupted, and has changed nothing");
  }
  Restore restore(command, sweeper);
  const Result<ExitCode> done = restore.run();
  const ExitCode code = done.ok() ? done.value() : give_up(done.status());
  if (has_failed(done) && !restore.unfinished().empty()) remark("{}", restore.unfinished());
  return code;
}

bool is_backup(const std::string& directory) {
  RealDisk disk;
  return is_archive(disk, directory) || disk.exists(directory + "/shards");
}

ExitCode verify_backup(const std::string& directory) {
  RealDisk disk;
  BackupSource source(disk, directory);
  const Result<FoundBackup> found = source.find();
  if (!found.ok()) return give_up(found.status());
  Status worst = verify_shared(disk, source.directory());
  if (worst.ok()) worst = verify_besides(disk, source.directory());
  if (worst.ok()) worst = source.damage();
  for (const BackupFlaw& flaw : found.value().flaws) {
    say("{}", flaw.what);
    if (flaw.is_damage && worst.ok()) {
      worst = Status::corrupt(flaw.what + "; later full copies do not need it");
    }
  }
  for (const BackupPart& part : found.value().parts) {
    const Status whole = source.verify(part);
    if (!whole.ok() && whole.code() != Code::kCorrupt) return give_up(whole);
    say("{}: {} to {}{}", part.directory, moment_text(part.points.front().clock_ms),
        moment_text(part.points.back().clock_ms), whole.ok() ? "" : ", damaged");
    if (!whole.ok()) worst = whole;
  }
  const Status devices = verify_devices(disk, directory, source.directory());
  if (worst.ok()) worst = devices;
  return worst.ok() ? ExitCode::kOk : give_up(worst);
}

}  // namespace holdfast
