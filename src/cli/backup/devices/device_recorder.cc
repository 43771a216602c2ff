// See device_recorder.h.
#include "cli/backup/devices/device_recorder.h"

#include <algorithm>
#include <semaphore>
#include <utility>

#include "base/assert.h"

namespace holdfast {
namespace {

constexpr size_t kDeviceObjectBytes = 8 << 20;
// Each object is a request that costs money.
constexpr Duration kPublishEvery = 2s;
constexpr int kRoundPauseMs = 100;

// Each upload may be a run of rclone, which takes much memory.
std::counting_semaphore<> device_uploads(4);

}  // namespace

DeviceRecorder::DeviceRecorder(const Work& work, DeviceCopy copy)
    : work_(work),
      copy_(std::move(copy)),
      link_(work.finder, work.credentials, copy_.device),
      wait_("the backup of " + copy_.device.text(),
            {.seconds = work.patient ? Wait::kNoDeadline : kStorePatienceS, .min_pause_ms = 100}),
      stamp_ms_(copy_.upto_ms),
      published_(copy_),
      thread_([this] { run(); }) {}

DeviceRecorder::~DeviceRecorder() {
  stops_ = true;
  thread_.join();
}

DeviceCopy DeviceRecorder::copy() const {
  const std::lock_guard lock(mutex_);
  return published_;
}

// A missing right is not waited for, because the backup goes on without the device.
void DeviceRecorder::run() {
  (void)wait_.until([this] {
    const bool is_last = finishes_;
    outcome_ = gives_up() ? Status() : record();
    const bool ends = is_last || outcome_.message().starts_with("NOPERM");
    return ends ? Status::invalid("ended") : outcome_;
  });
  if (finishes_ && outcome_.code() != Code::kIo) outcome_ = {};
  ended_ = true;
}

// Changes that follow a missing object would be of no use.
Status DeviceRecorder::check_objects() {
  const Result<std::vector<std::string>> there = work_.store.list(std::string(kDeviceFolder));
  if (!there.ok()) return there.status();
  for (const std::string& name : copy_.objects()) {
    if (!std::ranges::binary_search(there.value(), name))
      return Status::stale(name + " is missing");
  }
  return {};
}

// The round that follows a read brings the rest of the copy to a moment after that read.
Status DeviceRecorder::record() {
  Status status = copy_.whole() && !has_looked_at_store_ ? check_objects() : Status();
  has_looked_at_store_ = status.ok();
  if (status.ok()) status = link_.open();
  if (status.ok() && copy_.cursor.empty()) status = begin();
  remote_clock_ = {};  // The node may be another one.
  while (status.ok() && !gives_up()) {
    const bool is_last = finishes_ && round_ms_ == 0;
    if (status = read_round(); !status.ok() || round_ms_ != 0) break;
    if (!copy_.whole() && copy_.device.is_volume && copied_ < copy_.size) {
      status = copy_some();
      continue;
    }
    const bool is_due = is_last || RealClock().mono() - published_at_ >= kPublishEvery;
    if (is_due || !copy_.whole()) status = publish();
    if (is_last) break;
    if (!finishes_) pause_ms(kRoundPauseMs);
  }
  // All that a device had when it was dropped or restored is worth keeping.
  const bool is_over = status.code() == Code::kNotFound || status.code() == Code::kStale ||
                       status.code() == Code::kExists;
  if (is_over && copy_.whole() && round_ms_ == 0) (void)publish();
  return status;
}

Status DeviceRecorder::begin() {
  const Result<RespValue> reply = link_.ask("CHANGES");
  return reply.ok() ? take_changes(reply.value()) : reply.status();
}

Status DeviceRecorder::copy_some() {
  const Result<RespValue> map = link_.ask("MAP", {std::to_string(copied_)});
  if (!map.ok()) return map.status();
  const std::vector<RespValue>& parts = map.value().elements;
  const auto is_pair = [](const RespValue& each) { return each.elements.size() == 2; };
  if (parts.size() != 2 || !std::ranges::all_of(parts[1].elements, is_pair)) {
    return Status::invalid("the answer to VOLUME MAP is not a map");
  }
  const std::vector<RespValue>& ranges = parts[1].elements;
  for (const RespValue& range : ranges) {
    link_.queue("READ", {std::to_string(range.elements[0].number),
                         std::to_string(range.elements[1].number)});
  }
  const Result<std::vector<RespValue>> read = link_.send_queued();
  if (!read.ok()) return read.status();
  for (size_t i = 0; i < ranges.size(); ++i) {
    add({.type = DeviceChange::Type::kWrite,
         .at = static_cast<uint64_t>(ranges[i].elements[0].number),
         .bytes = read.value()[i].text});
  }
  copied_ = std::max(copied_, static_cast<uint64_t>(parts[0].number));
  return put_if(false);
}

// The times of a cluster's backup are those of this machine's clock, as for its keys.
int64_t DeviceRecorder::converted(int64_t server_ms) const {
  return std::max(stamp_ms_, link_.in_cluster() ? remote_clock_.to_local_ms(server_ms) : server_ms);
}

// Reads all that was committed when the round began. A round that fails is continued later.
Status DeviceRecorder::read_round() {
  while (!gives_up()) {
    const Result<RespValue> reply = link_.ask("CHANGES", {copy_.cursor});
    if (!reply.ok()) return reply.status();
    // The backup of the keys warns if the clock cannot be read.
    if (link_.in_cluster()) (void)remote_clock_.measure(link_.client());
    if (round_ms_ == 0) round_ms_ = converted(reply.value().field("time").number);
    if (Status taken = take_changes(reply.value()); !taken.ok()) return taken;
    (void)wait_.note({});
    if (reply.value().field("more").number == 0) {
      copy_.upto_ms = stamp_ms_ = std::max(stamp_ms_, std::exchange(round_ms_, 0));
      // A volume shrinks after the writes that a round has, and grows before them.
      const auto size = static_cast<uint64_t>(reply.value().field("size").number);
      if (size < copy_.size) add({.type = DeviceChange::Type::kSize, .count = size});
      return put_if(false);
    }
    if (Status put = put_if(false); !put.ok()) return put;
  }
  return {};
}

// Changes of the same time keep the same time, so that no moment has half of an append.
Status DeviceRecorder::take_changes(const RespValue& reply) {
  const auto size = static_cast<uint64_t>(reply.field("size").number);
  if (size > copy_.size) add({.type = DeviceChange::Type::kSize, .count = size});
  copy_.fence = std::max(copy_.fence, static_cast<uint64_t>(reply.field("fence").number));
  copy_.cursor = reply.field("cursor").text;
  return visit_changes(reply.field("changes").text, [this](const DeviceChange& change) {
    if (std::exchange(server_ms_, change.ms) != change.ms) stamp_ms_ = converted(change.ms);
    add(change);
    return Status();
  });
}

void DeviceRecorder::add(DeviceChange change) {
  if (change.type == DeviceChange::Type::kSize) copy_.size = change.count;
  change.ms = stamp_ms_;
  change.append_to(&pending_);
  bytes_ += change.bytes.size();
}

// An upload that has failed may still arrive, so an object's name never gets other bytes: the
// attempts are made here, before anything is added.
Status DeviceRecorder::put_if(bool due) {
  pace();
  if (pending_.empty() || (!due && pending_.size() < kDeviceObjectBytes)) return {};
  DeviceCopy::Run& run = copy_.runs.back();
  const std::string name = device_object_name(run.id, run.objects + 1);
  const std::string object = seal_device_object(name, pending_);
  const Status put = wait_.until([&] {
    device_uploads.acquire();
    const Status status = work_.store.put(name, object);
    device_uploads.release();
    return status.ok() || !(stops_ || (finishes_ && work_.patient)) ? status
                                                                    : Status::io(status.message());
  });
  if (!put.ok()) return Status::io(put.message());
  ++run.objects;
  pending_.clear();
  return {};
}

Status DeviceRecorder::publish() {
  HF_ASSERT(round_ms_ == 0);
  if (Status put = put_if(true); !put.ok()) return put;
  if (!copy_.whole()) copy_.from_ms = copy_.upto_ms;
  published_at_ = RealClock().mono();
  const std::lock_guard lock(mutex_);
  published_ = copy_;
  return {};
}

void DeviceRecorder::pace() {
  if (work_.bytes_per_second == 0) return;
  const double due_s = static_cast<double>(bytes_) / static_cast<double>(work_.bytes_per_second);
  while (!stops_ && !finishes_ && to_seconds(RealClock().mono() - begun_at_) < due_s) {
    pause_ms(kRoundPauseMs);
  }
}

}  // namespace holdfast
