// `holdfast rescue`: see tools.h.

#include <fmt/chrono.h>

#include <ctime>
#include <filesystem>
#include <memory>

#include "base/libevent_reactor.h"
#include "base/random.h"
#include "base/real_disk.h"
#include "engine/disk/disk_engine.h"
#include "engine/rocks_engine.h"
#include "node/tool_output.h"
#include "node/tools.h"
#include "replica/rescue.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

void tell(const RescueCommand& command, const Rescued& rescued) {
  std::string nodes;
  for (const Member& member : rescued.members.voters) nodes += " " + std::to_string(member.node);
  say("{} is a single server's store now, with {} records and {} entries of the log.", command.to,
      rescued.records, rescued.entries);
  if (!nodes.empty()) say("It is made of one copy of the group of nodes{}.", nodes);
  const std::tm time = fmt::gmtime(static_cast<std::time_t>(rescued.last_ms / 1000));
  say("It ends with entry {}{}. What other members answered behind that is lost.", rescued.last_seq,
      rescued.last_ms == 0 ? "" : fmt::format(" of {:%Y-%m-%d %H:%M:%S} UTC", time));
  say("Start it with data.dir: {} and cluster.replication: none. Keep clients away from the old\n"
      "members: they know nothing of what happens from now on.",
      command.to);
}

}  // namespace

ExitCode run_rescue(const RescueCommand& command) {
  const fs::path from(command.from), to(command.to);
  std::error_code ignored;
  if (!fs::is_directory(from, ignored)) {
    return fail(ExitCode::kUnavailable, command.from + ": there is no such directory");
  }
  if (fs::exists(to, ignored) && !fs::is_empty(to, ignored)) {
    return fail(ExitCode::kUnavailable, command.to + ": not empty; name a new directory");
  }
  fs::create_directories(to, ignored);
  LibeventReactor reactor;
  RealDisk disk;
  SeededRandom random(secure_seed());
  const auto engine = [&](const std::string& directory) -> std::unique_ptr<Engine> {
    if (fs::exists(from / "CURRENT"))
      return std::make_unique<RocksEngine>(reactor, directory, RocksOptions{});
    return std::make_unique<DiskEngine>(reactor, disk, random, directory, DiskEngineOptions{});
  };
  const auto source = engine(command.from), target = engine(command.to);
  const auto opened = target->open();
  if (!opened.ok()) return fail(ExitCode::kUnavailable, opened.status().message());
  const Result<Rescued> rescued =
      rescue_store(*source, *target, [&reactor](const std::function<bool()>& done) {
        while (!done()) reactor.run_turn();
      });
  source->close();
  target->close();
  if (rescued.ok()) {
    tell(command, rescued.value());
    return ExitCode::kOk;
  }
  const Status& status = rescued.status();
  return fail(status.code() == Code::kCorrupt ? ExitCode::kDataError : ExitCode::kUnavailable,
              command.from + ": " + status.message() + "; " + command.to + " is of no use");
}

}  // namespace holdfast
