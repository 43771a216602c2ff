// See devices.h.
#include "replica/devices/devices.h"

#include <algorithm>

#include "base/assert.h"
#include "base/log.h"
#include "base/reactor/beacon.h"
#include "base/text/parse_number.h"

namespace holdfast {
namespace {

constexpr char kBeforeShard = '@';  // in no name

}  // namespace

Status check_device_name(std::string_view name) {
  constexpr size_t kMostLetters = 64;
  const auto is_letter = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  const bool right = !name.empty() && name.size() <= kMostLetters && is_letter(name[0]) &&
                     std::ranges::all_of(name, [&](char c) {
                       return is_letter(c) || c == '_' || c == '-' || c == '.';
                     });
  if (right) return {};
  return Status::invalid(
      "a name has up to 64 letters, digits, _, - and dots, and begins with a letter or digit");
}

std::string Devices::path(std::string_view name, ShardId shard) const {
  std::string path = directory_ + "/" + std::string(name);
  if (shard != 0) path += kBeforeShard + std::to_string(shard);
  return path;
}

Status Devices::open() {
  if (!disk_.exists(directory_)) return {};
  const Result<std::vector<std::string>> names = disk_.list(directory_);
  if (!names.ok()) return names.status();
  for (const std::string& entry : names.value()) {
    const std::string directory = directory_ + "/" + entry;
    const std::string file = directory + "/" + std::string(kSizeFile);
    if (!disk_.exists(file)) {  // it was being made, or removed, when the server ended
      if (Status status = remove(directory); !status.ok()) return status;
      continue;
    }
    const Result<std::string> text = disk_.read_file(file);
    if (!text.ok()) return text.status();
    uint64_t bytes = 0, shard = 0;
    if (parse_number(text.value(), &bytes) != std::errc()) {
      return Status::corrupt(file + " does not say how large the " + kind_ + " is");
    }
    const size_t at = entry.find(kBeforeShard);
    if (at != std::string::npos) (void)parse_number(entry.substr(at + 1), &shard);
    const Status status = open_one(entry.substr(0, at), static_cast<ShardId>(shard), bytes, true);
    if (!status.ok()) return status;
  }
  return {};
}

Status Devices::open_one(const std::string& name, ShardId shard, uint64_t bytes, bool whole) {
  std::unique_ptr<Device> device = make_(path(name, shard), shard, bytes);
  if (Status status = device->open(whole); !status.ok()) {
    return {status.code(), kind_ + " " + name + ": " + status.message()};
  }
  if (opened_) opened_(device->shard());
  log_info("opened a " + kind_, {{"name", name}, {"bytes", bytes}});
  devices_[name] = std::move(device);
  return {};
}

void Devices::close() {
  preparations_.clear();  // The next open() removes what they leave.
  unfinished_.clear();
  for (const auto& [name, device] : devices_) device->close();
}

void Devices::on_opened(std::function<void(Shard&)> hook) {
  opened_ = std::move(hook);
  if (opened_) return;
  for (const auto& [name, device] : devices_) {
    device->shard().events().on_commit = {};
    device->shard().events().on_failure = {};
    device->shard().events().on_serving = {};
  }
}

void Devices::submit() {
  for (const auto& [name, device] : devices_) device->turn_end();
}

void Devices::add_busy(std::vector<Shard*>* busy) const {
  for (const auto& [name, device] : devices_) {
    if (device->busy()) busy->push_back(&device->shard());
  }
}

Device* Devices::find_any(std::string_view name) const {
  const auto found = devices_.find(name);
  return found == devices_.end() ? nullptr : found->second.get();
}

Status Devices::check_new(const std::string& name, const std::string& directory) const {
  if (Status status = check_device_name(name); !status.ok()) return status;
  if (devices_.contains(name)) return Status::invalid("there is a " + kind_ + " of that name");
  if (count() >= kMost) {
    return Status::invalid("there are " + std::to_string(kMost) + " " + kind_ +
                           "s, which is the most");
  }
  if (directory != unfinished_ && disk_.exists(directory)) {
    return Status::unavailable("the files of the device that had this name are being removed");
  }
  return {};
}

void Devices::prepare(std::string name, uint64_t bytes, ShardId shard, Prepared prepared) {
  if (preparations_.empty()) step_soon();
  preparations_.push_back({std::move(name), bytes, shard, std::move(prepared)});
}

void Devices::step_soon() {
  reactor_.run_after(1ms, lifetime_.guard([this] { step(); }));
}

void Devices::step() {
  if (preparations_.empty()) return;  // They were closed.
  Preparation& first = preparations_.front();
  const std::string directory = path(first.name, first.shard);
  if (unfinished_.empty()) {
    const Status checked = check_new(first.name, directory);
    if (!checked.ok()) return end_preparation(checked);
    unfinished_ = directory;
    if (plan_) first.steps = plan_(directory, first.bytes);
    first.steps.emplace_front([this] { return disk_.make_directory(unfinished_); });
  }
  HF_ASSERT(unfinished_ == directory);
  if (first.steps.empty()) return end_preparation({});
  const Status status = [&first] {
    const FileWork work;
    return first.steps.front()();
  }();
  first.steps.pop_front();
  if (!status.ok())
    return end_preparation({status.code(), kind_ + " " + first.name + ": " + status.message()});
  step_soon();
}

void Devices::end_preparation(const Status& status) {
  const Prepared prepared = std::move(preparations_.front().prepared);
  preparations_.pop_front();
  if (!preparations_.empty()) step_soon();
  prepared(status);
  if (unfinished_.empty()) return;
  const FileWork work;
  (void)remove(std::exchange(unfinished_, {}));
}

Status Devices::create(const std::string& name, uint64_t bytes, ShardId shard, bool whole) {
  const std::string directory = path(name, shard);
  if (Status checked = check_new(name, directory); !checked.ok()) return checked;
  Status status;
  if (directory == unfinished_) {
    unfinished_.clear();
  } else {
    status = disk_.make_directory(directory);
  }
  if (status.ok()) status = open_one(name, shard, bytes, whole);
  if (status.ok()) status = save_size(directory, bytes);
  if (status.ok()) return {};
  if (devices_.contains(name)) {
    (void)drop(name);
  } else {
    (void)remove(directory);
  }
  return status;
}

Status Devices::save_size(const std::string& directory, uint64_t bytes) {
  return disk_.replace_file(directory + "/" + std::string(kSizeFile), std::to_string(bytes));
}

Status Devices::resize(std::string_view name, uint64_t bytes) {
  const auto found = devices_.find(name);
  const Status saved = save_size(path(found->first, *found->second), bytes);
  if (saved.ok()) found->second->set_bytes(bytes);
  return saved;
}

Status Devices::drop(std::string_view name) {
  const auto found = devices_.find(name);
  const std::string directory = path(found->first, *found->second);
  const std::string file = directory + "/" + std::string(kSizeFile);
  Status status = disk_.exists(file) ? disk_.remove(file) : Status();
  if (status.ok()) status = disk_.sync_directory(directory);
  if (!status.ok()) return status;
  Device& device = *dropped_.emplace_back(std::move(devices_.extract(found).mapped()));
  device.shard().submit();
  // Not within the engine's own call, in which a checkpoint ends.
  const auto close = lifetime_.guard([this, &device, directory] {
    device.close();
    if (device.shard().replica() != nullptr) device.shard().end();
    // Another one may have the name at once.
    const std::string gone =
        directory_ + "/" + kBeforeShard + std::to_string(reactor_.clock().wall_us());
    remove_later(disk_.rename(directory, gone).ok() ? gone : directory);
  });
  device.shard().checkpoint().stop([this, close] { reactor_.post(close); });
  return {};
}

// A piece of the files at a time: the file system takes long to give a large one up.
void Devices::remove_later(const std::string& directory) {
  constexpr uint64_t kPieceBytes = 16 << 20;
  constexpr Duration kPause = 20ms;
  const Result<std::vector<std::string>> files = disk_.list(directory);
  for (size_t i = 0; files.ok() && i < files.value().size(); ++i) {
    const auto file = disk_.open(directory + "/" + files.value()[i], {});
    const Result<uint64_t> size = file.ok() ? file.value()->size() : file.status();
    if (!size.ok() || size.value() <= kPieceBytes) continue;
    if (!file.value()->truncate(size.value() - kPieceBytes).ok()) continue;
    reactor_.run_after(kPause, lifetime_.guard([this, directory] { remove_later(directory); }));
    return;
  }
  const Status removed = remove(directory);
  if (removed.ok()) return;
  log_error("the files of a " + kind_ + " cannot be removed", {{"reason", removed.message()}});
}

Status Devices::remove(const std::string& directory) {
  const Result<std::vector<std::string>> files = disk_.list(directory);
  Status status = files.status();
  for (size_t i = 0; status.ok() && i < files.value().size(); ++i) {
    status = disk_.remove(directory + "/" + files.value()[i]);
  }
  if (status.ok()) status = disk_.remove(directory);
  return status.ok() ? disk_.sync_directory(directory_) : status;
}

}  // namespace holdfast
