// See restore_preview.h.
#include "cli/restore/restore_preview.h"

#include <algorithm>
#include <set>

#include "base/io/real_disk.h"
#include "cli/backup/file_visitors.h"
#include "cli/tool_output.h"
#include "script/functions.h"
#include "store/glob.h"
#include "store/rdb/rdb_key_command.h"

namespace holdfast {
namespace {

// What would become of the things of one kind.
struct Fates {
  NameTally added, replaced, kept, deleted;
};

void print_fates(std::string_view kind, const Fates& fates) {
  say("{}: {} to add, {} to replace, {} to keep, {} to delete", kind, fates.added.count,
      fates.replaced.count, fates.kept.count, fates.deleted.count);
  const auto name_some = [](std::string_view verb, const NameTally& those) {
    if (those.count > 0) say("  {}: {}", verb, those.text());
  };
  name_some("add", fates.added);
  name_some("replace", fates.replaced);
  name_some("keep", fates.kept);
  name_some("delete", fates.deleted);
}

void print_definitions(std::string_view kind, const std::set<std::string>& of_backup,
                       const std::set<std::string>& of_target, bool replaces, bool deletes) {
  Fates fates;
  for (const std::string& name : of_backup) {
    (!of_target.contains(name) ? fates.added : replaces ? fates.replaced : fates.kept).add(name);
  }
  for (const std::string& name : of_target) {
    if (!of_backup.contains(name)) (deletes ? fates.deleted : fates.kept).add(name);
  }
  if (!of_backup.empty() || !of_target.empty()) print_fates(kind, fates);
}

}  // namespace

bool is_chosen(const RestoreCommand& command, std::string_view key) {
  const auto matches = [key](const std::string& pattern) {
    return pattern == "*" || glob_match(pattern, key);  // As in KEYS, "*" takes the empty name too.
  };
  return command.patterns.empty() || std::ranges::any_of(command.patterns, matches);
}

RestorePreview::RestorePreview(const RestoreCommand& command, RestoreTarget& target)
    : command_(command), target_(target) {
  if (command.exact) both_have_.emplace();
}

Status RestorePreview::add_file(const std::string& path, const DbKeys& passed_over) {
  const Result<KeySurvey> survey =
      survey_keys(target_, path, passed_over, both_have_ ? &*both_have_ : nullptr);
  if (!survey.ok()) return survey.status();
  if (!survey.value().refusal.empty()) {
    return Status::unavailable("--dry-run cannot look up the keys: " + survey.value().refusal);
  }
  there_.add(survey.value().there);
  absent_.add(survey.value().absent);
  RealDisk disk;
  return visit_rdb(disk, path, [this](const RdbFile& file, RdbFile::Found found, size_t) {
    if (found == RdbFile::Found::kIndex) backup_has_.indexes.emplace(index_command(file)[1]);
    if (found != RdbFile::Found::kFunctions) return Status();
    std::string name, error;
    std::string_view body;
    if (read_library_header(file.value().payload, &name, &body, &error)) {
      backup_has_.libraries.insert(name);
    }
    return Status();
  });
}

Result<NameTally> RestorePreview::find_deleted_keys() {
  NameTally deleted;
  if (!both_have_) return deleted;
  const auto take = [&](uint64_t db, std::string_view key) {
    const bool is_restored = both_have_->has(NameSet::hash_of(static_cast<int>(db), key));
    if (!is_restored && is_chosen(command_, key)) deleted.add(key);
    return Status();
  };
  const Status scanned = target_.persist([&] {
    deleted = {};
    return target_.scan(take);
  });
  return scanned.ok() ? Result<NameTally>(deleted) : scanned;
}

Status RestorePreview::print(uint64_t target_keys) {
  const Result<NameTally> deleted = find_deleted_keys();
  if (!deleted.ok()) return deleted.status();
  const bool replaces = command_.replace || command_.exact;
  Fates keys;
  keys.added = absent_;
  (replaces ? keys.replaced : keys.kept) = there_;
  keys.deleted = deleted.value();
  print_fates("keys", keys);
  const uint64_t named = there_.count + keys.deleted.count;
  if (target_keys > named) say("  other keys of the server, which stay: {}", target_keys - named);
  if (!command_.patterns.empty()) return {};
  const RestoreTarget::Definitions& has = target_.definitions();
  print_definitions("libraries", backup_has_.libraries, has.libraries, replaces, command_.exact);
  print_definitions("indexes", backup_has_.indexes, has.indexes, replaces, command_.exact);
  print_definitions("feeds", backup_has_.feeds, has.feeds, false, false);
  return {};
}

}  // namespace holdfast
