// What a backup's directory says of the server, group or cluster that it is of, besides its keys:
//
//   server    by which it is known again, in one line: HOST:PORT STORE STORE... identity=HEX
//             The last word is missing until a deployment with an identity has been backed up.
//             A second line, "besides", says that the next file exists. Older versions write none.
//   besides   what it has that is no key, each time that this changed, one line each:
//             MS                               nothing, since then
//             MS feed DB NAME PATTERN MAXLEN VALUES
//             MS wal NAME
//             MS volume NAME                   devices/device_index.h has their contents
//             sum CRC32C                       of all lines before; older versions write none
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "base/identity.h"
#include "base/io/disk.h"
#include "base/status.h"
#include "cli/backup/backup_files.h"
#include "cli/backup/devices/device_index.h"
#include "cli/shard_finder.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

struct BackupOrigin {
  std::string address;
  std::vector<std::string> stores;   // of its members; the address, if it has no store
  std::vector<std::string> besides;  // lines without their times
  std::vector<DeviceName> devices;
  Identity identity = 0;
  std::vector<ShardFinder::Found> shards;
  Credentials credentials;  // with which their primaries were asked
};

// Whatever has gone wrong at a server, another attempt or another node may do. Gives the error as
// kUnavailable, unless it is a denial.
Status as_passing(const Status& status);
// The error for a user who may not ask what a server has besides its keys.
Status lacks_backup_rights(std::string_view refusal);
// The error for a node that has failed, or lost its shard, since it was named as a primary.
Status primary_lost(const Address& primary, const Status& why);

// Asks the primaries of all shards.
Result<BackupOrigin> ask_origin(const std::vector<ShardFinder::Found>& shards,
                                const Credentials& credentials);
// kInvalid: the directory belongs to another one. It only reads, so any thread may call it.
// `place` is what the user has named: the directory, or the archive whose small files it has.
Status check_origin(Disk& disk, const std::string& directory, const BackupOrigin& origin,
                    const std::string& place);
// Whether the directory says whose backup it has. Removing that file hands it to the next server.
bool has_origin(Disk& disk, const std::string& directory);
// Asks each primary whether its log has the entry with which the backup of its shard ends. A clone
// that was not relabelled differs from its original in nothing else. kInvalid: one has not.
Status check_logs(const BackupOrigin& origin, const FoundBackup& backup, const std::string& place);
// Tells each primary that the backup is stored. Only then does a single backup count there.
Status tell_stored(ShardFinder& finder, const Credentials& credentials, const FoundBackup& backup);
// Whether that is a server's refusal to continue a backup of another log.
bool tells_of_fork(const Status& status);
// The error with which a backup then ends.
Status refusal_of_fork(const std::string& place);
// Writes down what was told, as of that time. kInvalid: the directory belongs to another one.
Status note_origin(Disk& disk, const std::string& directory, const BackupOrigin& origin,
                   int64_t now_ms);
// kCorrupt: the file of what there is besides keys is damaged or missing.
Status verify_besides(Disk& disk, const std::string& directory);
// Removes the lines that only moments before `oldest_ms` need. A damaged file stays as it is.
void prune_besides(Disk& disk, const std::string& directory, int64_t oldest_ms);

// The feeds that the logs of a backup's parts name at some moment.
struct LoggedFeeds {
  std::set<std::string> lines;
  int64_t since_ms = 0;  // of the newest note; 0: there is none
};
// Adds those of one part, up to that entry and that time.
Status add_logged_feeds(Disk& disk, const BackupPart& part, Seq last, int64_t last_ms,
                        LoggedFeeds* feeds);
// What there was besides keys at that moment, one line each. The file hears of a change only some
// seconds later, so the logs' feeds count unless the file is newer.
std::vector<std::string> besides_at(Disk& disk, const std::string& directory, int64_t moment_ms,
                                    const LoggedFeeds& logged = {});

}  // namespace holdfast
