// See device_restore.h.
#include "cli/backup/devices/device_restore.h"

#include <algorithm>

#include "cli/backup/archive_reader.h"
#include "cli/backup/backup_origin.h"
#include "cli/backup/devices/device_replay.h"
#include "cli/backup/moment.h"
#include "cli/restore/restore_preview.h"
#include "cli/tool_output.h"
#include "cli/wait.h"

namespace holdfast {
namespace {

// A continuous backup that is killed has its devices a few seconds behind its keys.
constexpr int64_t kUsualDeviceLagMs = 10'000;

Result<ExitCode> restore_device(ObjectStore& store, DeviceLink& target,
                                const RestoreCommand& command, const DeviceCopy& copy,
                                int64_t moment_ms) {
  const std::string name = copy.device.text();
  const int64_t as_of_ms = std::min(moment_ms, copy.upto_ms);
  const Result<DeviceReplayed> done = replay_device(
      store, target, {copy, as_of_ms, command.replace || command.exact, command.dry_run});
  const Code code = done.status().code();
  if (code == Code::kCorrupt) return done.status();
  if (code == Code::kUnavailable || code == Code::kIo) return with_context(name, done.status());
  if (!done.ok() || done.value() == DeviceReplayed::kInTheWay) {
    say("left out: {}: {}", name,
        done.ok() ? "the target has one of that name; --replace overwrites it"
                  : done.status().message());
    return ExitCode::kUnhealthy;
  }
  const bool replaces = done.value() == DeviceReplayed::kReplaced;
  const bool is_old = moment_ms - as_of_ms > kUsualDeviceLagMs;
  say("{}: {}{} as of {}{}", name, command.dry_run ? "would be " : "",
      replaces ? "replaced" : "created", moment_text(as_of_ms),
      is_old ? fmt::format(", {} s before the keys: the backup has nothing later of it",
                           (moment_ms - as_of_ms) / 1000)
             : "");
  std::fflush(stdout);
  return is_old ? ExitCode::kUnhealthy : ExitCode::kOk;
}

// One device that is damaged does not keep the others from being restored.
Result<ExitCode> restore_device_copies(Disk& disk, const RestoreCommand& command,
                                       const DeviceCopies& all, int64_t moment_ms) {
  const Result<Credentials> credentials = command.server.credentials();
  if (!credentials.ok()) return credentials.status();
  ShardFinder finder(command.server, credentials.value());
  const std::unique_ptr<ObjectStore> store = open_object_store(disk, command.directory);
  ExitCode worst = ExitCode::kOk;
  Status damage;
  for (DeviceCopy& copy : device_copies_at(all, moment_ms)) {
    if (!is_chosen(command, copy.device.name)) continue;
    for (const DeviceCopy& other : all) {
      if (other.device == copy.device) copy.fence = std::max(copy.fence, other.fence);
    }
    DeviceLink target(finder, credentials.value(), copy.device);
    const Result<ExitCode> done = restore_device(*store, target, command, copy, moment_ms);
    if (done.ok()) {
      worst = std::max(worst, done.value());
    } else if (done.status().code() == Code::kCorrupt) {
      say("left out: {}: its copy is damaged", copy.device.text());
      damage = done.status();
    } else {
      return done;
    }
  }
  return damage.ok() ? Result<ExitCode>(worst) : damage;
}

// The file of names hears of a drop some seconds later than the list of copies.
std::vector<std::string> devices_without_copy(Disk& disk, const std::string& small_files,
                                              int64_t moment_ms) {
  const Result<DeviceCopies> all = read_device_copies(disk, small_files);
  std::vector<std::string> names = besides_at(disk, small_files, moment_ms);
  std::erase_if(names, [&](const std::string& name) {
    const auto has_it = [&](const DeviceCopy& copy) {
      return copy.device.text() == name && copy.whole() && copy.from_ms <= moment_ms &&
             (copy.gone_ms == 0 || copy.gone_ms > moment_ms - kUsualDeviceLagMs);
    };
    return name.starts_with("feed ") || (all.ok() && std::ranges::any_of(all.value(), has_it));
  });
  return names;
}

}  // namespace

void tell_of_devices(Disk& disk, const std::string& small_files, int64_t moment_ms) {
  for (const std::string& name : devices_without_copy(disk, small_files, moment_ms)) {
    say("not included in the backup: {}", name);
  }
  const Result<DeviceCopies> all = read_device_copies(disk, small_files);
  if (!all.ok()) return;
  for (const DeviceCopy& copy : device_copies_at(all.value(), moment_ms)) {
    say("{}: in the backup as of {}", copy.device.text(),
        moment_text(std::min(moment_ms, copy.upto_ms)));
  }
}

bool restores_a_device(Disk& disk, const RestoreCommand& command, const std::string& small_files,
                       int64_t moment_ms) {
  const Result<DeviceCopies> all = read_device_copies(disk, small_files);
  const auto is_wanted = [&](const DeviceCopy& copy) {
    return is_chosen(command, copy.device.name);
  };
  return command.devices && all.ok() &&
         std::ranges::any_of(device_copies_at(all.value(), moment_ms), is_wanted);
}

Result<ExitCode> restore_devices(Disk& disk, const RestoreCommand& command,
                                 const std::string& small_files, int64_t moment_ms) {
  const Result<DeviceCopies> all = read_device_copies(disk, small_files);
  if (!all.ok() && command.devices) return all.status();
  ExitCode worst = ExitCode::kOk;
  for (const std::string& name : devices_without_copy(disk, small_files, moment_ms)) {
    const size_t begin = name.find('"') + 1;
    if (!is_chosen(command, name.substr(begin, name.rfind('"') - begin))) continue;
    say("left out: {}: {}", name,
        all.ok() ? "the backup has no copy of it at that moment; 'holdfast verify' lists the copies"
                 : all.status().message());
    worst = ExitCode::kUnhealthy;
  }
  if (!all.ok()) return worst;
  if (!command.devices) {
    for (const DeviceCopy& copy : device_copies_at(all.value(), moment_ms)) {
      say("not restored without --devices: {}", copy.device.text());
    }
    return worst;
  }
  const Result<ExitCode> done = restore_device_copies(disk, command, all.value(), moment_ms);
  return done.ok() ? std::max(worst, done.value()) : done;
}

Status verify_devices(Disk& disk, const std::string& place, const std::string& small_files) {
  const Result<DeviceCopies> all = read_device_copies(disk, small_files);
  if (!all.ok()) return with_context(place, all.status());
  // An archive that is being written can have objects a moment before it has their list.
  const std::string list = fmt::format("{}/{}", place, kDeviceIndex);
  if (!is_archive(disk, place) && !disk.exists(list) &&
      disk.exists(fmt::format("{}/{}", place, kDeviceFolder))) {
    return Status::corrupt(list + " is missing");
  }
  const std::unique_ptr<ObjectStore> store = open_object_store(disk, place);
  Status worst;
  for (const DeviceCopy& copy : all.value()) {
    if (!copy.whole()) continue;
    const Status read =
        visit_device_copy(*store, copy, INT64_MAX, [](const DeviceChange&) { return Status(); });
    if (!read.ok() && read.code() != Code::kCorrupt) return read;
    say("{}{}", device_copy_text(copy), read.ok() ? "" : ", damaged");
    if (!read.ok()) worst = read;
  }
  return worst;
}

}  // namespace holdfast
