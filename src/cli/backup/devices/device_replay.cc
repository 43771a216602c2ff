// See device_replay.h.
#include "cli/backup/devices/device_replay.h"

#include <algorithm>
#include <string>
#include <utility>

#include "cli/tool_output.h"
#include "cli/wait.h"
#include "replica/devices/wal_device.h"

namespace holdfast {
namespace {

using ChangeType = DeviceChange::Type;

// What a device is like at the end of its changes.
struct DeviceShape {
  uint64_t size = 0;
  uint64_t first = 1, next = 1;  // LSNs
  uint64_t complete = 1;         // There was no record from this LSN on, below `first`.

  Status take(const DeviceChange& change) {
    if (change.type == ChangeType::kSize) size = change.count;
    if (change.type == ChangeType::kRecord || change.type == ChangeType::kSkip) {
      next = change.at + 1;
    }
    if (change.type == ChangeType::kTrim && change.at >= first) {
      first = change.at;
      complete = first - change.count;
      next = std::max(next, first);
    }
    return {};
  }
};

class DeviceReplayer {
 public:
  DeviceReplayer(ObjectStore& store, DeviceLink& target, const DeviceReplay& replay)
      : store_(store),
        target_(target),
        replay_(replay),
        is_volume_(replay.copy.device.is_volume),
        highest_fence_(replay.copy.fence),
        wait_(replay.copy.device.text() + " at the target", {.seconds = 60}) {}

  Result<DeviceReplayed> run();

 private:
  Status attempt();
  Status look();
  Status make();
  Status begin();
  Status take(const DeviceChange& change);
  Status zero(uint64_t offset, uint64_t size);
  Status flush();
  Status step(const DeviceLink::Words& words);
  Status make_room();

  ObjectStore& store_;
  DeviceLink& target_;
  const DeviceReplay& replay_;
  const bool is_volume_;
  DeviceShape shape_;
  std::string state_;  // of the target's device, as RESTORE STATE says; empty: there is none
  uint64_t size_there_ = 0;
  uint64_t highest_fence_;     // of the backup and the target
  std::string fence_;          // that this attempt writes with
  DeviceLink::Words records_;  // with their LSNs, for the next command
  size_t record_bytes_ = 0;
  uint64_t steps_ = 0, most_steps_ = 0;  // of this attempt, and of the best one
  bool has_asked_to_end_ = false;
  bool is_fresh_ = false;  // This restore has made the device.
  bool drops_ = false;     // The device cannot be changed in place.
  DeviceReplayed outcome_ = DeviceReplayed::kCreated;
  Wait wait_;
};

Result<DeviceReplayed> DeviceReplayer::run() {
  Status status = visit_device_copy(store_, replay_.copy, replay_.moment_ms,
                                    [this](const DeviceChange& each) { return shape_.take(each); });
  if (!status.ok()) return status;
  status = wait_.until([this] {
    const Status done = attempt();
    if (done.code() == Code::kNoSpace && make_room().ok())
      return Status::unavailable(done.message());
    const bool passes = done.code() == Code::kStale || done.code() == Code::kNotFound;
    return passes ? Status::unavailable(done.message()) : done;
  });
  return status.ok() ? Result<DeviceReplayed>(outcome_) : status;
}

// A cluster needs more room for the same records than a single server does.
Status DeviceReplayer::make_room() {
  drops_ = true;
  most_steps_ = 0;
  if (!is_fresh_) return {};
  if (shape_.size >= WalDevice::kMostBytes) return Status::invalid("it cannot be larger");
  shape_.size = std::min(shape_.size + shape_.size / 4, WalDevice::kMostBytes);
  remark("{} gets {} bytes, so that its records fit", replay_.copy.device.text(), shape_.size);
  return {};
}

Status DeviceReplayer::attempt() {
  if (Status looked = look(); !looked.ok()) return looked;
  if (state_ == "used" && has_asked_to_end_) return {};  // Only the reply was lost.
  if (state_ == "used") {
    outcome_ = replay_.replaces ? DeviceReplayed::kReplaced : DeviceReplayed::kInTheWay;
  }
  if (replay_.dry_run || outcome_ == DeviceReplayed::kInTheWay) return {};
  records_.clear();
  record_bytes_ = steps_ = 0;
  has_asked_to_end_ = false;
  Status status = make();
  if (status.ok()) status = begin();
  if (status.ok()) {
    status = visit_device_copy(store_, replay_.copy, replay_.moment_ms,
                               [this](const DeviceChange& each) { return take(each); });
  }
  if (status.ok()) status = flush();
  if (!status.ok()) return status;
  has_asked_to_end_ = true;
  return is_volume_
             ? step({"END", fence_})
             : step({"END", fence_, std::to_string(shape_.first), std::to_string(shape_.next)});
}

Status DeviceReplayer::look() {
  if (Status opened = target_.open(); !opened.ok()) return opened;
  const Result<RespValue> reply = target_.ask("RESTORE", {"STATE"});
  state_.clear();
  if (!reply.ok()) return reply.status().code() == Code::kNotFound ? Status() : reply.status();
  state_ = reply.value().field("state").text;
  size_there_ = static_cast<uint64_t>(reply.value().field("size").number);
  highest_fence_ =
      std::max(highest_fence_, static_cast<uint64_t>(reply.value().field("fence").number));
  return {};
}

// A WAL device cannot be resized. A new volume gets its size only when it refuses clients, so that
// nobody takes it for the real one before.
Status DeviceReplayer::make() {
  constexpr uint64_t kSmallestVolume = 4096;
  if (!state_.empty()) {
    if (is_volume_ || (size_there_ == shape_.size && !drops_)) return {};
    if (Status dropped = target_.order("DROP"); !dropped.ok()) return dropped;
  }
  drops_ = false;
  is_fresh_ = true;
  state_ = "new";
  size_there_ = is_volume_ ? kSmallestVolume : shape_.size;
  DeviceLink::Words words = {std::to_string(size_there_)};
  if (!is_volume_) words.insert(words.begin(), "SIZE");
  const Status made = target_.order("CREATE", std::move(words));
  // A restore that was killed may have ordered the same, and that has been carried out by now.
  if (made.code() == Code::kInvalid && look().ok() && !state_.empty()) {
    return Status::unavailable(made.message());
  }
  return made;
}

Status DeviceReplayer::begin() {
  DeviceLink::Words words = {"BEGIN", std::to_string(highest_fence_)};
  if (!is_volume_) words.push_back(std::to_string(shape_.complete));
  const Result<RespValue> begun = target_.ask("RESTORE", std::move(words));
  if (!begun.ok()) return begun.status();
  fence_ = std::to_string(begun.value().number);
  if (!is_volume_) return {};
  Status status = state_ == "new" ? Status() : zero(0, size_there_);
  if (status.ok()) status = flush();
  if (!status.ok() || size_there_ == shape_.size) return status;
  DeviceLink::Words size = {std::to_string(shape_.size)};
  if (shape_.size < size_there_) size.emplace_back("SHRINK");
  return target_.order("RESIZE", std::move(size));
}

Status DeviceReplayer::zero(uint64_t offset, uint64_t size) {
  constexpr uint64_t kPiece = 64 << 20;
  for (uint64_t part = 0; size > 0; offset += part, size -= part) {
    part = std::min(size, kPiece);
    target_.queue("ZERO", {std::to_string(offset), std::to_string(part), "FENCE", fence_});
    if (Status sent = part == kPiece ? flush() : Status(); !sent.ok()) return sent;
  }
  return {};
}

// A volume may have been larger before the moment than it is then.
Status DeviceReplayer::take(const DeviceChange& change) {
  constexpr size_t kBatchBytes = 512 << 10, kOverhead = 64;
  const uint64_t room = shape_.size - std::min(change.at, shape_.size);
  if (change.type == ChangeType::kRecord && change.at >= shape_.first) {
    records_.push_back(std::to_string(change.at));
    records_.emplace_back(change.bytes);
    record_bytes_ += change.bytes.size() + kOverhead;
  } else if (change.type == ChangeType::kWrite && room > 0) {
    target_.queue("WRITE", {std::to_string(change.at), std::string(change.bytes.substr(0, room)),
                            "FENCE", fence_});
  } else if (change.type == ChangeType::kZero) {
    if (Status sent = zero(change.at, std::min(change.count, room)); !sent.ok()) return sent;
  }
  return record_bytes_ >= kBatchBytes || target_.has_enough_queued() ? flush() : Status();
}

// Only an attempt that gets further than all before it is progress.
Status DeviceReplayer::flush() {
  if (++steps_ > most_steps_) {
    most_steps_ = steps_;
    wait_.extend();
  }
  if (records_.empty()) return target_.send_queued().status();
  records_.insert(records_.begin(), {"ADD", fence_});
  record_bytes_ = 0;
  return step(std::exchange(records_, {}));
}

// A WAL device needs a moment to free what the restore has trimmed.
Status DeviceReplayer::step(const DeviceLink::Words& words) {
  Status status;
  (void)Wait("room in " + replay_.copy.device.text(), {}).until([&] {
    status = target_.ask("RESTORE", words).status();
    return status.message().starts_with("TRYAGAIN") ? status : Status();
  });
  return status;
}

}  // namespace

Result<DeviceReplayed> replay_device(ObjectStore& store, DeviceLink& target,
                                     const DeviceReplay& replay) {
  return DeviceReplayer(store, target, replay).run();
}

}  // namespace holdfast
