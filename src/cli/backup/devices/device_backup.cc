// See device_backup.h.
#include "cli/backup/devices/device_backup.h"

#include <algorithm>
#include <chrono>
#include <set>
#include <utility>

#include "cli/tool_output.h"

namespace holdfast {
namespace {

constexpr MonoTime kNeverAgain = MonoTime::max();
constexpr int kMostDeviceCopies = 5;  // that a single backup begins

std::string why_left_out(const DeviceName& device, const Status& why) {
  if (!why.message().starts_with("NOPERM")) return why.message();
  return device.is_volume
             ? "the user needs +volume|changes +volume|map +volume|read %R~" + device.name
             : "the user needs +wal|changes %R~" + device.name;
}

}  // namespace

DeviceBackup::DeviceBackup(Disk& disk, const BackupCommand& command, BackupDestination& destination,
                           ShardFinder& finder, const Credentials& credentials)
    : disk_(disk),
      command_(command),
      destination_(destination),
      store_(open_object_store(disk, command.directory)),
      work_{finder, *store_, credentials, command.bytes_per_second, command.follow},
      saved_(encode_device_copies({})) {}

Status DeviceBackup::load() {
  Result<DeviceCopies> found = read_device_copies(disk_, destination_.directory());
  if (found.status().code() == Code::kCorrupt) {
    remark("starting new full copies of all devices: {}", found.status().message());
    found = DeviceCopies();
    saved_.clear();
  }
  if (!found.ok()) return Status::io(found.status().message());
  copies_ = std::move(found.value());
  if (!copies_.empty()) saved_ = encode_device_copies(copies_);
  for (const DeviceCopy& copy : copies_) last_run_ = std::max(last_run_, copy.runs.back().id);
  has_garbage_ = !copies_.empty();
  std::erase_if(copies_, [](const DeviceCopy& copy) { return !copy.whole(); });
  return {};
}

// A single backup copies the devices that there were at its start.
Status DeviceBackup::note(const BackupOrigin& origin) {
  if (is_loaded_ && !command_.follow) return {};
  if (Status loaded = is_loaded_ ? Status() : load(); !loaded.ok()) return loaded;
  is_loaded_ = true;
  devices_ = origin.devices;
  for (const DeviceCopy& copy : copies_) {
    if (std::ranges::count(devices_, copy.device) == 0) mark_gone(copy.device);
  }
  return {};
}

void DeviceBackup::mark_gone(const DeviceName& device) {
  for (DeviceCopy& copy : copies_) {
    if (copy.device != device || copy.gone_ms != 0 || is_recorded(copy)) continue;
    copy.gone_ms = std::max(copy.upto_ms + 1, RealClock().wall_ms());
  }
}

bool DeviceBackup::is_recorded(const DeviceCopy& copy) const {
  return std::ranges::any_of(
      recordings_, [&](const Recording& each) { return each.copy.runs[0].id == copy.runs[0].id; });
}

Status DeviceBackup::work() {
  if (Status collected = collect(); !collected.ok()) return collected;
  for (const DeviceName& device : devices_) start_if_needed(device);
  const Status saved = save();
  return saved.ok() ? sweep() : saved;
}

// The older copy of a device is recorded until the newer one is whole.
void DeviceBackup::start_if_needed(const DeviceName& device) {
  Recording* newest = nullptr;
  for (Recording& each : recordings_) {
    if (each.copy.device != device) continue;
    if (newest != nullptr && each.copy.whole()) newest->recorder->finish();
    newest = &each;
  }
  RealClock clock;
  const bool is_needed =
      newest == nullptr || (command_.follow && newest->copy.whole() &&
                            clock.wall_ms() - newest->begun_ms > command_.renew_s * 1000);
  if (is_needed && clock.mono() >= tries_[device.text()].next_at) start(device);
}

void DeviceBackup::start(const DeviceName& device) {
  const bool resumes = tries_[device.text()].count++ == 0 && command_.follow;
  DeviceCopy* copy = nullptr;
  for (DeviceCopy& each : copies_) {
    if (resumes && each.device == device) copy = each.gone_ms == 0 ? &each : nullptr;
  }
  if (copy == nullptr) copy = &copies_.emplace_back(DeviceCopy{device});
  last_run_ = std::max(last_run_ + 1, static_cast<uint64_t>(RealClock().wall_us()));
  copy->runs.push_back({last_run_});
  recordings_.push_back({std::make_unique<DeviceRecorder>(work_, *copy), *copy,
                         copy->whole() ? copy->from_ms : RealClock().wall_ms()});
}

Status DeviceBackup::collect() {
  for (auto each = recordings_.begin(); each != recordings_.end();) {
    const bool has_ended = each->recorder->ended();
    const DeviceCopy before = std::exchange(each->copy, each->recorder->copy());
    const DeviceName& device = before.device;
    if (command_.follow && before.upto_ms != each->copy.upto_ms &&
        !std::exchange(each->is_announced, true)) {
      remark("recording the writes of {}", device.text());
    }
    const auto listed = std::ranges::find(copies_, before.runs[0].id,
                                          [](const DeviceCopy& copy) { return copy.runs[0].id; });
    HF_ASSERT(listed != copies_.end());
    *listed = each->copy;
    if (!has_ended) {
      ++each;
      continue;
    }
    if (!listed->whole()) {
      has_garbage_ |= each->recorder->bytes() > 0;
      copies_.erase(listed);
    }
    const Status why = each->recorder->outcome();
    each = recordings_.erase(each);
    if (Status status = why.ok() ? why : ended(device, why); !status.ok()) return status;
  }
  return {};
}

// Decides what follows a recorder's failure. The keys are backed up whatever befalls a device.
Status DeviceBackup::ended(const DeviceName& device, const Status& why) {
  if (why.code() == Code::kIo) return with_context(device.text(), why);
  Tries& tries = tries_[device.text()];
  const MonoTime now = RealClock().mono();
  if (why.code() == Code::kNotFound) {
    std::erase(devices_, device);
    mark_gone(device);
    return {};
  }
  if (why.code() == Code::kStale && (command_.follow || tries.count < kMostDeviceCopies)) {
    remark("starting a new full copy of {}: {}", device.text(), why.message());
    tries.next_at = now + 1s;
    return {};
  }
  const bool is_restored = why.code() == Code::kExists;
  const std::string reason = why_left_out(device, why);
  if (std::exchange(tries.told, reason) != reason) {
    remark("{} is left out: {}", device.text(), reason);
  }
  tries.next_at = command_.follow ? now + (is_restored ? 2s : 60s) : kNeverAgain;
  if (!is_restored && !command_.follow) {
    failure_ =
        Status::unavailable("the backup has all keys, but lacks " + device.text() + ": " + reason);
  }
  return {};
}

int64_t DeviceBackup::first_moment() const {
  int64_t first_ms = 0;
  for (const DeviceName& device : devices_) {
    const auto tries = tries_.find(device.text());
    if (tries != tries_.end() && tries->second.next_at == kNeverAgain) continue;
    const auto found = std::ranges::find_if(recordings_, [&](const Recording& each) {
      return each.copy.device == device && each.copy.whole();
    });
    if (found == recordings_.end()) return -1;
    first_ms = std::max(first_ms, found->copy.from_ms);
  }
  return first_ms;
}

uint64_t DeviceBackup::bytes() const {
  uint64_t bytes = 0;
  for (const Recording& each : recordings_) bytes += each.recorder->bytes();
  return bytes;
}

void DeviceBackup::prune(int64_t oldest_ms) {
  const DeviceCopies all = copies_;
  std::erase_if(copies_, [&](const DeviceCopy& copy) {
    if (is_recorded(copy) || !is_outdated(copy, all, oldest_ms)) return false;
    say("removed {}", device_copy_text(copy));
    return has_garbage_ = true;
  });
}

Status DeviceBackup::save() {
  std::string file = encode_device_copies(copies_);
  if (!is_loaded_ || file == saved_) return {};
  saved_ = std::move(file);
  return disk_.replace_file(fmt::format("{}/{}", destination_.directory(), kDeviceIndex), saved_);
}

// Objects go only when the list that the destination has no longer names them. Runs that begin
// meanwhile have higher numbers.
Status DeviceBackup::sweep() {
  const bool is_busy =
      sweeper_.valid() && sweeper_.wait_for(std::chrono::seconds(0)) != std::future_status::ready;
  if (!has_garbage_ || is_busy || RealClock().mono() < sweeps_at_) return {};
  const Status flushed = destination_.flush();
  if (flushed.code() == Code::kUnavailable) {
    sweeps_at_ = RealClock().mono() + kStorePatienceS * 1s;
    return {};
  }
  if (!flushed.ok()) return flushed;
  has_garbage_ = false;
  std::set<uint64_t> needed;
  for (const DeviceCopy& copy : copies_) {
    for (const DeviceCopy::Run& run : copy.runs) needed.insert(run.id);
  }
  sweeper_ = std::async(std::launch::async, [this, needed = std::move(needed), last = last_run_] {
    Result<std::vector<std::string>> names = store_->list(std::string(kDeviceFolder));
    if (names.ok()) {
      std::erase_if(names.value(), [&](const std::string& name) {
        const uint64_t run = run_of_device_object(name);
        return run == 0 || run > last || needed.contains(run);
      });
    }
    const Status removed = names.ok() ? store_->remove(names.value()) : names.status();
    if (!removed.ok()) remark("old objects stay for now: {}", removed.message());
  });
  return {};
}

Status DeviceBackup::tidy_up() {
  if (sweeper_.valid()) sweeper_.wait();
  return sweep();
}

Status DeviceBackup::finish() {
  constexpr int kLookMs = 20;
  for (Recording& each : recordings_) each.recorder->finish();
  Status status;
  while (status.ok() && !recordings_.empty()) {
    pause_ms(kLookMs);
    status = collect();
  }
  if (const Status saved = save(); status.ok()) status = saved;
  return status.ok() ? failure_ : status;
}

}  // namespace holdfast
