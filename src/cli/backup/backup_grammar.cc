// The options of `holdfast backup`, `restore` and `export`, with their help texts.
#include "cli/arguments.h"
#include "cli/backup/place_argument.h"
#include "cli/grammar.h"
#include "cli/quantities.h"

namespace holdfast {

void describe_backup(CLI::App& app, BackupCommand& saving, RestoreCommand& loading) {
  CLI::App* backup = app.add_subcommand("backup", "Back up a running server, group or cluster");
  add_backup_place(*backup, saving.directory, "The backup directory");
  add_servers(*backup, "The server, or some nodes with commas between them", saving.server,
              saving.hosts);
  backup->add_flag("--follow", saving.follow, "Keep recording writes until stopped");
  add_rate(*backup, saving.bytes_per_second,
           "Read at most this much per shard and second, such as 64mb");
  add_duration(*backup, "--renew", saving.renew_s, 1,
               "With --follow: start a new full copy this often")
      ->default_str("1d");
  add_duration(*backup, "--prune", saving.keep_s, 0,
               "Delete what is needed only to restore moments older than this, such as 7d");
  backup->footer(
      "A DURATION has a unit: 90s, 30m (minutes), 12h, 7d or 2w.\n"
      "With --follow, it resumes where it stopped. 'holdfast verify DIR' checks a backup.\n"
      "s3:// needs rclone, and takes its keys and endpoint from the AWS_* variables.\n");
  CLI::App* restore =
      app.add_subcommand("restore", "Load a backup into a running server, group or cluster");
  CLI::App* to_file = app.add_subcommand("export", "Convert a backup to an RDB file");
  for (CLI::App* command : {restore, to_file}) {
    add_backup_place(*command, loading.directory, "The backup directory");
    command
        ->add_option("--to", loading.moment,
                     "Use the data as of this time, such as \"2026-12-20 07:30:00\"")
        ->type_name("TIME");
    command
        ->add_option("--entry", loading.entry,
                     "Use the data up to and including this log entry (see OPLOG, WHY)")
        ->type_name("N");
    command
        ->add_option("--match", loading.patterns, "Use only the keys that match; may be repeated")
        ->type_name("PATTERN")
        ->allow_extra_args(false)
        ->multi_option_policy(CLI::MultiOptionPolicy::TakeAll)
        ->check(is_given);
  }
  add_server(*restore, "The server's host", loading.server);
  restore->add_flag("--replace", loading.replace, "Replace existing keys instead of keeping them");
  restore->add_flag("--exact", loading.exact,
                    "Replace all keys, libraries and indexes by those of the backup");
  restore->add_flag("--missing", loading.missing, "Add only what the server lacks")
      ->excludes("--replace", "--exact");
  restore->add_flag("--shared", loading.shared,
                    "Also restore the users and settings that were set through a gateway");
  restore->add_flag("--devices", loading.devices,
                    "Restore the WAL devices and volumes with other flags too");
  restore->add_flag("--dry-run", loading.dry_run, "Say what would change, and change nothing");
  add_number(*restore, "--timeout", loading.timeout_s,
             "How long to wait for a failover; 0 is no limit", CLI::Range(0, INT32_MAX), "SECONDS");
  restore->footer(
      "With --match, --exact deletes only keys that match, and libraries, indexes and feeds stay\n"
      "as they are. An interrupted restore can be run again.\n"
      "\nExit code 1: something was left out; it is listed.\n");
  add_path(*to_file, "FILE", loading.export_path, "The file to write");
  CLI::Option* no_expiry = to_file->add_flag(
      "--no-field-expiry", loading.no_field_expiry,
      "Omit the expiry times of hash fields, for Redis before 7.4 and Valkey before 9");
  to_file
      ->add_flag("--for-valkey", loading.for_valkey,
                 "Write the format of Valkey 9, which Redis cannot read")
      ->excludes(no_expiry);
}

}  // namespace holdfast
