// `holdfast rescue`: see tools.h.

#include <fmt/chrono.h>

#include <algorithm>
#include <ctime>
#include <filesystem>
#include <memory>

#include "base/io/real_disk.h"
#include "base/last_words.h"
#include "base/random.h"
#include "base/reactor/libevent_reactor.h"
#include "cli/machine_data.h"
#include "cli/shared_copy.h"
#include "cli/tool_output.h"
#include "cli/tools.h"
#include "engine/disk/disk_engine.h"
#include "engine/rocks_engine.h"
#include "node/belonging/label.h"
#include "node/cluster/kept_map.h"
#include "node/machine/machine_layout.h"
#include "replica/rescue.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

void tell(const std::string& directory, const Rescued& rescued) {
  std::string nodes;
  for (const Member& member : rescued.members.voters) nodes += " " + std::to_string(member.node);
  say("{} now holds a single server's data: {} records and {} log entries.", directory,
      rescued.records, rescued.entries);
  if (!nodes.empty()) say("It was made from one copy of the group of nodes{}.", nodes);
  const std::tm time = fmt::gmtime(static_cast<std::time_t>(rescued.last_ms / 1000));
  say("It ends with entry {}{}, and lacks all later writes.", rescued.last_seq,
      rescued.last_ms == 0 ? "" : fmt::format(" of {:%Y-%m-%d %H:%M:%S} UTC", time));
  if (rescued.pledges > 0) {
    say("It lacks its part of {} transactions, which other shards may have carried out.",
        rescued.pledges);
  }
  say("Start it with data.dir: {}: alone, with cluster.replication: none, or with its group's\n"
      "settings and the other members empty. Keep clients away from the old members: they know\n"
      "nothing of what happens from now on.",
      directory);
}

ExitCode fail_with(const Status& status, const std::string& what) {
  return fail(status.code() == Code::kCorrupt ? ExitCode::kDataError : ExitCode::kUnavailable,
              what);
}

Status mark_incomplete(Disk& disk, const std::string& directory) {
  const Status made = disk.make_directory(directory);
  return made.ok() ? disk.replace_file(directory + kRescueMark, "") : made;
}

Status remove_mark(Disk& disk, const std::string& directory) {
  const Status removed = disk.remove(directory + kRescueMark);
  return removed.ok() ? disk.sync_directory(directory) : removed;
}

// Gateways follow a group to its rescued copy. One shard of a cluster continues no deployment.
Status pass_label_on(Disk& disk, const std::string& from, const std::string& to) {
  const Result<Label> old = Label::read(disk, label_path(from));
  if (!old.ok() || old.value().identity == 0 || old.value().role > Label::Role::kMember) return {};
  return disk.replace_file(label_path(to), Label{after_rescue(old.value().identity)}.encode());
}

}  // namespace

ExitCode run_rescue(const RescueCommand& command) {
  const fs::path from(command.from), to(command.to);
  std::error_code ignored;
  if (!fs::is_directory(from, ignored)) {
    return fail(ExitCode::kUnavailable, command.from + ": there is no such directory");
  }
  RealDisk disk;
  for (const std::string& directory : {command.from, command.to}) {
    const Status whole = check_no_rescue(disk, directory);
    if (!whole.ok()) return fail_with(whole, whole.message());
  }
  const bool rocks = fs::exists(from / "CURRENT", ignored);
  if (!rocks && !fs::exists(from / "wal", ignored) && !fs::exists(from / "data", ignored)) {
    const bool several = fs::exists(from / kMachineLockFile, ignored);
    return fail(ExitCode::kUnavailable,
                command.from + ": there is no store in this directory" +
                    (several ? "; each process has its own, in machine-N/node-K" : ""));
  }
  if (fs::exists(to, ignored) && !fs::is_empty(to, ignored)) {
    return fail(ExitCode::kUnavailable, command.to + ": not empty; name a new directory");
  }
  // The mark comes first, because a server would start empty in a directory without it.
  Status marked = mark_incomplete(disk, command.to);
  if (!marked.ok()) return fail_with(marked, marked.message());
  const LastWords last_words("\n" + command.to + " is incomplete: empty it, and rescue again\n");
  LibeventReactor reactor;
  SeededRandom random(secure_seed());
  const auto engine = [&](const std::string& directory) -> std::unique_ptr<Engine> {
    if (rocks) return std::make_unique<RocksEngine>(reactor, directory, RocksOptions{});
    return std::make_unique<DiskEngine>(reactor, disk, random, directory,
                                        DiskEngineOptions{.alone = directory != command.from});
  };
  const WaitUntil wait_until = [&reactor](const std::function<bool()>& done) {
    while (!done()) reactor.run_turn();
  };
  const auto source = engine(command.from);
  Result<std::vector<RecoveredShard>> found = source->open();
  if (!found.ok()) {
    (void)remove_mark(disk, command.to);
    return fail_with(found.status(), command.from + ": " + found.status().message());
  }
  std::erase_if(found.value(), [](const RecoveredShard& shard) {
    return shard.last_seq == 0 && shard.checkpoint.seq == 0;
  });
  ExitCode code = ExitCode::kOk;
  if (found.value().empty()) code = fail(ExitCode::kUnavailable, command.from + ": it has no data");
  const bool of_cluster = fs::exists(from / KeptMap::kFileName, ignored);
  std::vector<std::string> directories;
  for (const RecoveredShard& shard : found.value()) {
    // A cluster that began with a single server's store has that as shard 1.
    directories.push_back(
        of_cluster || shard.shard != 0
            ? fmt::format("{}/shard-{}", command.to, std::max<ShardId>(shard.shard, 1))
            : command.to);
    if (marked.ok()) marked = mark_incomplete(disk, directories.back());
  }
  if (marked.ok() && std::ranges::count(directories, command.to) == 0) {
    marked = remove_mark(disk, command.to);
  }
  if (!marked.ok()) code = fail_with(marked, marked.message());
  for (size_t i = 0; marked.ok() && i < directories.size(); ++i) {
    const std::string& directory = directories[i];
    const auto target = engine(directory);
    const Status opened = target->open().status();
    const Result<Rescued> rescued =
        opened.ok() ? rescue_shard(*source, found.value()[i], *target, wait_until) : opened;
    if (opened.ok()) target->close();
    Status status = rescued.status();
    if (status.ok()) status = pass_label_on(disk, command.from, directory);
    if (status.ok()) {
      // Only one shard's log has them, but each rescued server needs its passwords.
      const Status shared = copy_shared(disk, {&command.from, 1}, {&directory, 1});
      status = remove_mark(disk, directory);
      if (status.ok()) tell(directory, rescued.value());
      if (!shared.ok()) say("It may lack shared users and settings: {}", shared.message());
    }
    if (status.ok()) continue;
    code = fail_with(status, fmt::format("{}: {}; {} is incomplete, so delete it", command.from,
                                         status.message(), directory));
  }
  source->close();
  return code;
}

}  // namespace holdfast
